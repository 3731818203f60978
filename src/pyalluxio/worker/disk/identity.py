"""What a worker stores on its disks about itself: its id, its cluster, and its directories.

The file `.worker` in each storage directory is written whenever the worker registers. It lets a worker whose host got
another name or address keep its id, so that masters do not also list the old one as lost. The masters decide: if a disk
was copied and the original worker is still alive, the copy gets its own id.

A directory that is no longer configured but still has blocks is reported, since its space is wasted.
"""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from pyalluxio.errors import ConfigurationError
from pyalluxio.runtime import durable
from pyalluxio.wire.server.own_cluster import HEADER
from pyalluxio.worker.disk.blocks import FORMAT, IDENTITY_FILE
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.tier_config import TierDirectory

log = logging.getLogger(__name__)

# Releases 0.4 to 0.6 have stored this behind the id of the cluster, on disks with appended files.
_OLD_SUFFIX = " (needs pyalluxio 0.4)"


def _now(path: str, function: Callable[[], None]) -> None:
    function()


class Identity:
    """The remembered facts of one worker; `keep` writes them to all its directories."""

    def __init__(self, directories: Sequence[TierDirectory], lost: Collection[str] = ()) -> None:
        """Read the files in the directories; unreadable or invalid ones are ignored.

        lost  the paths of directories that must not be accessed: their disks may hang
        """
        self._directories = {directory.path: directory.spec.tier_alias for directory in directories}
        self.worker_id = 0  # 0: unknown
        self.cluster_id = ""  # "": unknown, as from official masters
        self._earlier: dict[str, str] = {}  # path -> tier alias
        self._left: dict[str, str] = {}  # those of the earlier ones that still have blocks
        for path in self._directories:
            if path not in lost:
                self._read(Path(path, IDENTITY_FILE))

    def _read(self, file: Path) -> None:
        try:
            stored = json.loads(file.read_bytes())
            worker_id = int(stored["workerId"])
            cluster_id = str(stored.get("clusterId", ""))
            earlier = {str(path): str(alias) for path, alias in stored["directories"].items()}
        except FileNotFoundError:
            return
        except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
            log.warning("Cannot read from %s which worker this disk belongs to: %s", file, error)
            return
        if self.worker_id and worker_id != self.worker_id:
            log.warning("%s belongs to worker %d, earlier directories to worker %d", file, worker_id, self.worker_id)
        self.worker_id = self.worker_id or worker_id
        self.cluster_id = self.cluster_id or cluster_id.removesuffix(_OLD_SUFFIX)
        self._earlier |= earlier

    def require_same_cluster(self, path: str) -> None:
        """Check a directory that comes back, which may be on another disk now. Raises ConfigurationError."""
        stored = Identity(())
        with suppress(FileNotFoundError):
            Path(path, IDENTITY_FILE).read_bytes()  # an unreadable file must not pass for a missing one
            stored._read(Path(path, IDENTITY_FILE))
        if stored.cluster_id not in ("", self.cluster_id) and _has_blocks(path):
            raise ConfigurationError(f"{path} has blocks of another cluster, {stored.cluster_id}. Empty it.")

    def abandoned(self) -> dict[str, list[str]]:
        """Return, by tier alias, the directories that are no longer configured, but still contain blocks."""
        found: dict[str, list[str]] = {}
        self._left = self._left_behind()
        for path, alias in self._left.items():
            log.warning(
                "%s is no longer a directory of this worker, but still has blocks, which cannot be read. "
                "Configure it again, or delete it.",
                path,
            )
            found.setdefault(alias, []).append(path)
        return found

    def _left_behind(self) -> dict[str, str]:
        return {
            path: alias for path, alias in self._earlier.items() if path not in self._directories and _has_blocks(path)
        }

    def keep(self, worker_id: int, cluster_id: str, post: Callable[[str, Callable[[], None]], None] = _now) -> None:
        """Write both ids into every directory, unless they are there; a failing disk is not an error.

        post  runs a function on the disk of a path; by default at once
        """
        self.worker_id, self.cluster_id = worker_id, cluster_id or self.cluster_id
        for path in self._directories:
            post(path, partial(_write_if_possible, path, self._text()))

    def _text(self) -> str:
        directories = {**self._left, **self._directories}
        facts = {"format": FORMAT, "workerId": self.worker_id, "clusterId": self.cluster_id, "directories": directories}
        return json.dumps(facts, indent=1)


def cluster_of(folder: Path) -> str:
    """Return the id of the cluster that a storage directory belongs to; "" if that is unknown."""
    stored = Identity(())
    stored._read(folder / IDENTITY_FILE)
    return stored.cluster_id


def are_missing(directories: Sequence[TierDirectory]) -> bool:
    """Return whether no worker has created any of the directories yet. Raises OSError if a disk fails."""
    for directory in directories:
        with suppress(FileNotFoundError):
            Path(directory.path).lstat()
            return False
    return True


def _write(path: str, text: str) -> None:
    """Replace the file durably: after a power cut, an empty one would let any cluster take the directory's blocks."""
    file = Path(path, IDENTITY_FILE)
    if not file.exists() or file.read_text() != text:
        durable.replace_file(file, text.encode())


def _write_if_possible(path: str, text: str) -> None:
    try:
        _write(path, text)
    except (OSError, UnicodeError) as error:
        log.warning("Cannot store in %s which worker the disk belongs to: %s", path, error)


def _has_blocks(path: str) -> bool:
    try:
        with os.scandir(path) as entries:
            return any(entry.name.isascii() and entry.name.isdigit() for entry in entries)
    except OSError:
        return False


class Membership:
    """Adds the id of this worker's cluster to each call to a master, so that no other cluster accepts its blocks.

    There is none before the disks are read, and while they are empty: then this worker may join any cluster.
    """

    def __init__(self) -> None:
        self._identity: Identity | None = None
        self._blocks: LocalBlocks | None = None

    def begin(self, identity: Identity, blocks: LocalBlocks) -> None:
        self._identity, self._blocks = identity, blocks

    def headers(self) -> tuple[tuple[str, str], ...]:
        if self._identity is None or self._blocks is None or not self._identity.cluster_id:
            return ()
        store = self._blocks.store
        has_blocks = store.block_count or store.partial_count or self._blocks.beyond_quota
        return ((HEADER, self._identity.cluster_id),) if has_blocks else ()
