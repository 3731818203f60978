"""Decides whether the state on disk may be trusted at start, since its commits are not fsynced.

A file next to it records when it was last written: the machine's boot id, the device, and `dirty` or `clean`. It is
fsynced, with its folder, before the first commit.

    no marker            a new folder                        trusted: it is empty
    clean                closed properly, after a sync       trusted
    dirty, this boot     the process died, the machine not   trusted: the page cache has every commit
    dirty, another boot  the machine went down               not trusted: pages may be lost or torn
    dirty, other device  the folder was copied or moved      not trusted: a copy of a live file is torn
    replacing            a snapshot was about to replace it  not trusted: the newest snapshot is to be used
"""

from __future__ import annotations

import errno
import json
from enum import Enum
from pathlib import Path

from pyalluxio.runtime import durable
from pyalluxio.runtime.descriptor_reserve import using_reserve

FILE_NAME = "marker.json"
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class Trust(Enum):
    """EMPTY: there is no state yet. TRUSTED: use it. LOST: remove it and rebuild it from the snapshot and the log."""

    EMPTY = "empty"
    TRUSTED = "trusted"
    LOST = "lost"


class StoreMarker:
    """The marker file in `folder`, the state's own folder or its parent."""

    def __init__(self, folder: Path, boot_id: str | None = None) -> None:
        self._folder = folder
        self._path = folder / FILE_NAME
        self._boot_id = read_boot_id() if boot_id is None else boot_id

    def judge(self, has_state: bool) -> Trust:
        """Return whether the state next to the marker can be used."""
        if not has_state:
            return Trust.EMPTY
        try:
            found = json.loads(self._path.read_text())
            is_clean, boot_id, device = found["state"] == "clean", found["boot_id"], found["device"]
        except (FileNotFoundError, ValueError, KeyError, TypeError):
            return Trust.LOST
        if is_clean:
            return Trust.TRUSTED
        if found["state"] == "replacing":
            return Trust.LOST
        same_life = bool(self._boot_id) and boot_id == self._boot_id and device == self._device()
        return Trust.TRUSTED if same_life else Trust.LOST

    def set_dirty(self) -> None:
        """Record, durably, that commits may be lost from now on; call it before the first one."""
        self._write("dirty")

    def set_replacing(self) -> None:
        """Record, durably, that the newest snapshot replaces the state, whatever state is found."""
        self._write("replacing")

    def is_replacing(self) -> bool:
        """Return whether a replacement was begun and not completed."""
        try:
            return bool(json.loads(self._path.read_text())["state"] == "replacing")
        except (FileNotFoundError, ValueError, KeyError, TypeError):
            return False

    def set_lost(self) -> None:
        """Record that the state must not be used again; this also works on a full disk."""
        self._path.unlink(missing_ok=True)

    def set_clean(self) -> None:
        """Record that the state is complete on disk; call it after the last write and sync."""
        self._write("clean")

    def _device(self) -> int:
        return self._folder.stat().st_dev

    def _write(self, state: str) -> None:
        self._folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        text = json.dumps({"state": state, "boot_id": self._boot_id, "device": self._device()})
        try:
            durable.replace_file(self._path, f"{text}\n".encode())
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT) or not self._path.exists():
                raise
            # A master must start on a full disk, too. Writing in place needs no space, and is safe: the text is less
            # than a sector, and a marker that cannot be parsed is not trusted.
            with using_reserve(self._path.open, "r+") as file:
                file.write(text.ljust(self._path.stat().st_size - 1) + "\n")
            durable.sync(self._path)


def read_boot_id() -> str:
    """Return the boot id of the machine, "" if the kernel has none: then no dirty state is trusted."""
    try:
        return BOOT_ID.read_text().strip()
    except OSError:
        return ""
