"""The names of one worker in a page of the leader's listing. Pure."""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.client.ownership import slot_of
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import has_slot
from pyalluxio.worker.objects.wishes import Version


class Page:
    """The message with this name. stamp  from before its request"""

    def __init__(self, message: pb.Page, confirmed_s: float, stamp: int = 0) -> None:
        self.folder = message.listing.folder
        self.after = message.listing.after
        self.upto = message.listing.upto
        self.confirmed_s = confirmed_s
        self.stamp = stamp
        self._slots = message.slots
        rows = map(Version, message.lengths, message.modifiedMs, message.hashes, message.areHashesOpaque)
        self.versions: dict[str, Version] = dict(zip(message.names, rows, strict=True))
        self.folders = frozenset(message.folders)
        self._others = set(message.others)
        self.name_count = 1 + len(self.versions) + len(self._others)

    def has_slot_of(self, path: str) -> bool:
        return has_slot(self._slots, slot_of(path.encode()))

    def reaches(self, name: str) -> bool:
        """As a folder, a name would have a later position."""
        return name in self.versions or (self.after < name and f"{name}/" <= self.upto)

    def position_of(self, path: str, *, recursive: bool) -> str | None:
        """Return the name under which this page has a path, or lacks it; None if it says nothing about the path."""
        if not paths.is_below(path, self.folder):
            return None
        name = paths.relative(path, self.folder)
        subfolder, slash, _ = name.partition("/")
        if slash and not recursive:
            if subfolder in self.folders:
                return None
            name = subfolder + slash
        return name if self.after < name <= self.upto else None

    def forget(self, name: str) -> None:
        """Say nothing about a deleted object, which may have hidden a folder."""
        if self.versions.pop(name, None) is not None:
            self._others.add(name)

    def lacks(self, name: str) -> bool:
        return name not in self.versions and name not in self._others
