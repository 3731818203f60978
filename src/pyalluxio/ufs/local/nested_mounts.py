"""Tracks disks and network shares that are mounted inside a folder, and detects missing ones.

Without this, a file below a missing mount would be written to the folder that the mount hides, and stored files would
look deleted. The kernel reports changes of its mount table; until then a path only needs the system call for that
check, and on a host with further mounts a look for links: a mount outside the folder counts for paths that lead to it.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator, Mapping
from threading import RLock

from msgspec import Struct

from pyalluxio.path import has_prefix, is_below, parent
from pyalluxio.ufs.local.host_mounts import mount_points
from pyalluxio.ufs.local.known_folder import number_of

# Ignored, since their files are temporary, or they contain no user data.
_SYSTEM = {
    *("autofs", "binder", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "debugfs", "devpts", "devtmpfs"),
    *("efivarfs", "fuse.gvfsd-fuse", "fuse.lxcfs", "fuse.portal", "fusectl", "hugetlbfs", "mqueue", "nfsd", "nsfs"),
    *("proc", "pstore", "resctrl", "rpc_pipefs", "securityfs", "selinuxfs", "sysfs", "tracefs"),
}
_MEMORY = {"ramfs", "tmpfs"}
_CONTAINERS_AND_PACKAGES = {"aufs", "erofs", "fuse.fuse-overlayfs", "fuse.snapfuse", "overlay", "squashfs"}
_STICKS_AND_DISCS = {"exfat", "iso9660", "msdos", "udf", "vfat"}
_PASSING = frozenset(_SYSTEM | _MEMORY | _CONTAINERS_AND_PACKAGES | _STICKS_AND_DISCS)
# A host with more has a program that creates and removes them, for example for container volumes.
KNOWN_MAX = 1000
USED_MAX = 100


class KnownMount(Struct, frozen=True):
    """A file system that was mounted inside a folder."""

    path: str
    inode: int  # of its root folder; 0 until a path in it is used
    kind: str  # such as `nfs4`


def text_of(mounts: Iterable[KnownMount]) -> str:
    """Return mounts as text for the journal and for workers."""
    return json.dumps([[mount.path, mount.inode, mount.kind] for mount in mounts], ensure_ascii=False)


def mounts_of(text: str) -> tuple[KnownMount, ...]:
    """Parse a list of mounts; empty if it cannot be parsed."""
    try:
        return tuple(KnownMount(str(path), int(inode), str(kind)) for path, inode, kind in json.loads(text))
    except (ValueError, TypeError):
        return ()


class NestedMounts:
    """The current, former and missing mounts inside one folder. Thread-safe.

    A mount with used paths counts as missing while nothing is mounted there. One that was only seen no longer counts
    once its folder is removed, too, as for container volumes.
    """

    def __init__(self, root: str, known: Iterable[KnownMount] = ()) -> None:
        self._root = self._real_root = root
        self._lock = RLock()
        self._table: Mapping[str, str] | None = None
        self._known: dict[str, KnownMount] = {}
        # Replaced as a whole, so they can be read without the lock:
        self._mounted: Mapping[str, str] = {}
        self._new: Mapping[str, str] = {}  # new ones, in which no path was used yet
        self._away: Mapping[str, KnownMount] = {}  # known, but not in the table: missing, or an automount
        self.remember(known)

    def remember(self, mounts: Iterable[KnownMount]) -> None:
        """Add mounts that other hosts know."""
        with self._lock:
            for mount in mounts:
                if not has_prefix(self._root, mount.path) and not self._is_used(mount.path):
                    self._learn(mount)
            self._update_away()

    def replace(self, mounts: Iterable[KnownMount]) -> None:
        """Replace the known mounts by those that other hosts know."""
        with self._lock:
            self._known = {at: known for at, known in self._known.items() if at in self._mounted or not known.inode}
            self.remember(mounts)

    @property
    def used(self) -> tuple[KnownMount, ...]:
        """The mounts with used paths."""
        with self._lock:
            return tuple(sorted((mount for mount in self._known.values() if mount.inode), key=lambda it: it.path))

    @property
    def known(self) -> tuple[KnownMount, ...]:
        """The mounts that were used, or seen inside the folder."""
        with self._lock:
            return tuple(mount for at, mount in self._known.items() if mount.inode or is_below(at, self._root))

    @property
    def has_new(self) -> bool:
        """Whether there is a mount in which no path was used yet."""
        return bool(self._new)

    def is_settled(self, paths: Iterable[str]) -> bool:
        """Return whether all mounts for these paths are present, and recorded as used. Blocks."""
        self._follow()
        if not self._away and not self._new:
            return True
        return not any(at in self._away or at in self._new for path in paths for at in self._upwards(path))

    def missing(self, path: str, *, is_whole: bool = False) -> KnownMount | None:
        """Return the outermost missing mount of a path; triggers automounts. Blocks.

        is_whole  include mounts below the path

        Raises:   OSError: a file system does not answer.
        """
        self._follow()
        away = self._away
        needed = [away[at] for at in self._upwards(path) if at in away] if away else []
        if is_whole:
            needed += [mount for at, mount in away.items() if is_below(at, path)]
        for mount in sorted(needed, key=lambda it: len(it.path)):
            if self._is_missing(mount):
                return mount
        return None

    def use(self, paths: Iterable[str]) -> None:
        """Record the mounts of these paths as used. Blocks."""
        for mount_point in {at for path in paths for at in self._upwards(path) if at in self._new}:
            try:
                inode = number_of(mount_point)[1]
            except OSError:
                inode = 0  # a file can be mounted, too, or a folder that is closed to this user
            with self._lock:
                kind = self._new.get(mount_point)
                if kind is None:
                    continue
                self._new = {at: kind for at, kind in self._new.items() if at != mount_point}
                if inode and (self._is_used(mount_point) or len(self.used) < USED_MAX):
                    self._known[mount_point] = KnownMount(mount_point, inode, kind)

    def new_in(self, folder: str) -> list[str]:
        """Return the new mount points in a folder, which count as used once a listing has shown them."""
        return [at for at in self._new if parent(at) == folder]

    def links_to_new(self, paths: Iterable[str]) -> list[str]:
        """Return the paths that are links into new mounts. Blocks."""
        links = filter(os.path.islink, paths)
        return [link for link in links if any(at in self._new for at in self._upwards(link))]

    def away_in(self, folder: str) -> dict[str, bool]:
        """Return the names in a folder that lead to missing used mounts; True: the name is the mount point itself."""
        start = len(folder.rstrip("/")) + 1
        found: dict[str, bool] = {}
        for at, mount in self._away.items():
            if mount.inode and is_below(at, folder):
                name, _, rest = at[start:].partition("/")
                found[name] = found.get(name, False) or not rest
        return found

    def is_mounted(self, mount_point: str) -> bool:
        return mount_point in self._mounted

    def forget(self, mount_point: str) -> None:
        """Forget a mount."""
        with self._lock:
            self._known.pop(mount_point, None)
            self._update_away()

    def moved(self, source: str, target: str) -> bool:
        """Update the mounts after a rename of a folder, which moves them without a report of the kernel. Blocks.

        After a move to another file system, only their files have moved; the mount points stay.

        Returns whether any mount has moved.
        """
        with self._lock:
            inside = [at for at in (*self._known, *self._mounted) if is_below(at, source)]
        # Without the lock: a server that does not respond would block all threads.
        if not inside or any(os.path.lexists(at) for at in inside):
            return False

        def place(at: str) -> str:
            return target + at[len(source) :] if is_below(at, source) else at

        with self._lock:
            self._mounted = {place(at): kind for at, kind in self._mounted.items()}
            self._new = {place(at): kind for at, kind in self._new.items()}
            self._known = {
                place(at): KnownMount(place(at), mount.inode, mount.kind) for at, mount in self._known.items()
            }
            self._update_away()
            return True

    # --- parts -----------------------------------------------------------------------------------------------------

    def _upwards(self, path: str) -> Iterator[str]:
        """Yield a path and the folders above it, without the root; if it has a link, also those of its target.

        Outside the root they end at the first mount, since hosts may mount the same files at different depths.
        """
        has_link, at = False, path
        while is_below(at, self._root):
            yield at
            has_link, at = has_link or os.path.islink(at), parent(at)  # noqa: PTH114
        at = self._name_of(os.path.realpath(path)) if has_link else at
        while not has_prefix(self._root, at):
            yield at
            if at in self._mounted and not is_below(at, self._root):
                return
            at = parent(at)

    def _name_of(self, real: str) -> str:
        """Return how a path without links is known here; the root itself may have links in its name."""
        if not has_prefix(real, self._real_root):
            return real
        return self._root.rstrip("/") + real[len(self._real_root.rstrip("/")) :] or "/"

    def _follow(self) -> None:
        """Read the mount table if it has changed."""
        table = mount_points()
        if table is self._table:
            return
        real = os.path.realpath(self._root)
        with self._lock:
            if table is self._table:
                return
            self._real_root = real
            mounted = {
                self._name_of(point): kind
                for point, kind in table.items()
                if kind != "autofs" and not has_prefix(real, point)
            }
            lasting = {at: kind for at, kind in mounted.items() if kind not in _PASSING}
            self._new = {at: kind for at, kind in lasting.items() if at in self._new or at not in self._mounted}
            self._mounted = mounted
            for at, kind in lasting.items():
                if at not in self._known:
                    self._learn(KnownMount(at, 0, kind))
            self._update_away()
            self._table = table

    def _learn(self, mount: KnownMount) -> None:
        if len(self._known) >= KNOWN_MAX:
            oldest = next((at for at, known in self._known.items() if not known.inode), None)
            if oldest is None:
                return
            del self._known[oldest]
        self._known[mount.path] = mount

    def _is_used(self, mount_point: str) -> bool:
        known = self._known.get(mount_point)
        return known is not None and known.inode != 0

    def _update_away(self) -> None:
        self._away = {at: mount for at, mount in self._known.items() if at not in self._mounted}

    def _is_missing(self, mount: KnownMount) -> bool:
        try:
            inode = number_of(mount.path)[1]
        except (FileNotFoundError, NotADirectoryError):
            if mount.inode:
                return True
            self.forget(mount.path)
            return False
        self._follow()
        if mount.path in self._mounted:
            return False
        if inode != mount.inode:
            return True
        # The same folder, mounted in another way: this host may be the file server.
        with self._lock:
            self._away = {at: known for at, known in self._away.items() if at != mount.path}
        return False
