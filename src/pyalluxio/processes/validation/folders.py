"""Checks whether the folders of this host's processes can be created and written, and have the space they need."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.errors import ConfigurationError
from pyalluxio.journal.options import JournalOptions
from pyalluxio.processes.setup.memory_folder import refuse_foreign
from pyalluxio.web.views.words import size
from pyalluxio.worker.disk.tier_config import tier_directories

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

JOURNAL = "alluxio.master.journal.folder"
METASTORE = "alluxio.master.metastore.dir"
LOGS = "alluxio.logs.dir"


def findings(confs: Mapping[str, Configuration]) -> Iterator[str]:
    """Yield the problems of this host's processes with their folders, a sentence each.

    confs  the configuration of each role that this host has

    Raises:   ConfigurationError: the properties of the tiers are inconsistent.
    """
    wanted: dict[tuple[str, str], None] = {}
    for role, conf in confs.items():
        wanted |= dict.fromkeys(_needed(role, conf))
        if role == "worker":
            refuse_foreign(conf)
            for each in tier_directories(conf):
                wanted[each.path, f"alluxio.worker.tieredstore.level{each.spec.tier}.dirs.path"] = None
    yield from _unusable(wanted)
    if "master" in confs:
        # Late: it brings in the journal, of which workers need nothing.
        from pyalluxio.processes.setup import official_journal

        yield from _full_journal(confs["master"])
        if text := official_journal.why_unusable(confs["master"]):
            yield text
    if "worker" in confs:
        yield from _small_disks(confs["worker"])


def require_usable(role: str, conf: Configuration) -> None:
    """Check the folders that a process requires; a worker can run without one of its directories.

    Raises:  ConfigurationError: one cannot be created or written.
    """
    why = next(_unusable(_needed(role, conf)), None)
    if why is not None:
        raise ConfigurationError(why)


def _needed(role: str, conf: Configuration) -> list[tuple[str, str]]:
    """Return the folders that a process of this role cannot do without, each with the property that sets it."""
    keys = (LOGS, JOURNAL, METASTORE) if role == "master" else (LOGS,)
    return [(conf.text(key), key) for key in keys]


def existing(folder: str) -> Path:
    """Return the folder, or its nearest existing parent."""
    path = Path(folder)
    while not os.path.lexists(path) and path != path.parent:
        path = path.parent
    return path


def _unusable(folders: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield a sentence for each place where folders, given with the properties that set them, cannot be made."""
    places: dict[Path, list[str]] = {}
    for folder, key in folders:
        places.setdefault(existing(folder), []).append(key)
    for there, keys in places.items():
        named = ", ".join(keys)
        if not there.is_dir():
            yield f"{there} is not a folder, so {named} cannot be there: remove it, or choose another folder."
        elif not os.access(there, os.W_OK | os.X_OK):
            yield (
                f"This user cannot write to {there}, where {named} {'is' if len(keys) == 1 else 'are'} to be: make "
                "the user who runs the processes its owner (`chown`), or choose another folder."
            )


def _small_disks(conf: Configuration) -> Iterator[str]:
    disks: dict[int, tuple[str, int]] = {}
    for directory in tier_directories(conf):
        device = existing(directory.path).stat().st_dev
        folder, sum_bytes = disks.get(device, (directory.path, 0))
        disks[device] = (folder, sum_bytes + directory.spec.capacity_bytes)
    for folder, sum_bytes in disks.values():
        room_bytes = conf.machine.room_bytes(folder)
        if sum_bytes > room_bytes:
            yield (
                f"{folder} is configured for {size(sum_bytes)}, but its disk has space for {size(room_bytes)}: lower "
                "alluxio.worker.tieredstore.level*.dirs.quota (alluxio.worker.ramdisk.size for memory), or free "
                "space."
            )


def _full_journal(conf: Configuration) -> Iterator[str]:
    folder = conf.text(JOURNAL)
    figures = os.statvfs(existing(folder))
    free_bytes = figures.f_bavail * figures.f_frsize
    # Below that nothing is written; a journal and the snapshots behind it grow to some GB.
    least_bytes = JournalOptions.of(conf).free_space_min_bytes + conf.size_bytes(
        "alluxio.master.embedded.journal.snapshot.log.size"
    )
    if free_bytes < least_bytes:
        yield (
            f"The disk of {folder} ({JOURNAL}) has {size(free_bytes)} free, and the journal needs at least "
            f"{size(least_bytes)}: free space, or set {JOURNAL} to another disk."
        )
