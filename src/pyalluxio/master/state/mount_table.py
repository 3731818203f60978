"""Mount points: maps paths to URIs in under storages, and back.

The root mount comes from the configuration and is never journaled; every other one is. Credentials in the properties
are not changed here: they are masked where they are printed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import unquote

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.passwords import shown_uri

READ_ONLY_FOLDERS = "alluxio.underfs.readonly.folders"
MAY_BE_EMPTY = "alluxio.underfs.object.store.mount.empty.enabled"


def read_only_folders(top: str, options: Mapping[str, str]) -> list[str]:
    """Return the folders that the options of a mount protect, below its path or its URI."""
    names = filter(None, map(str.strip, options.get(READ_ONLY_FOLDERS, "").split(",")))
    return [normalise_uri(f"{top}/{unquote(name)}") for name in names]


class MountInfo(Struct, frozen=True):
    """A mount point; `ufs_uri` has no trailing slash, except where it is a root such as `/` or `s3://bucket/`."""

    path: str
    ufs_uri: str
    mount_id: int
    read_only: bool = False
    shared: bool = False
    properties: tuple[tuple[str, str], ...] = ()


class Resolution(NamedTuple):
    """The URI of a path in the under storage."""

    ufs_path: str
    mount: MountInfo


class MountTable(Struct, frozen=True):
    """The mount points by path. A change creates a new table."""

    mounts: Mapping[str, MountInfo] = field(default_factory=dict)

    def with_mount(self, mount: MountInfo) -> MountTable:
        return MountTable({**self.mounts, mount.path: mount})

    def without(self, path: str) -> MountTable:
        return MountTable({key: mount for key, mount in self.mounts.items() if key != path})

    def mount_of(self, path: str) -> MountInfo:
        """Return the mount point that covers a path: the longest prefix wins; a mount point covers itself.

        Cost:    one dict lookup if only the root is mounted, else one for each component or for each mount.
        Raises:  InvalidPath: no mount covers it, since the root is not mounted.
        """
        mounts = self.mounts
        if len(mounts) > 1:
            at = path
            if len(path) > 16 * len(mounts) + 200:  # then the table is shorter than the way up
                at = max((top for top in mounts if paths.has_prefix(path, top)), key=len, default=paths.ROOT)
            while at != paths.ROOT:
                mount = mounts.get(at)
                if mount is not None:
                    return mount
                at = paths.parent(at)
        root = mounts.get(paths.ROOT)
        if root is None:
            raise InvalidPath(f'No mount point covers the path "{path}".')
        return root

    def resolve(self, path: str) -> Resolution:
        """Return the under-storage path of a path, with its mount point."""
        mount = self.mount_of(path)
        return Resolution(join_uri(mount.ufs_uri, paths.relative(path, mount.path)), mount)

    def reverse(self, ufs_uri: str) -> str:
        """Return the path at which an under-storage URI is mounted. Raises like `containing`."""
        mount = self.containing(ufs_uri)
        rest = shown_uri(normalise_uri(ufs_uri))[len(shown_uri(mount.ufs_uri)) :].strip("/")
        return paths.join(mount.path, rest) if rest else mount.path

    def containing(self, ufs_uri: str) -> MountInfo:
        """Return the mount of an under-storage URI.

        Raises:  InvalidPath: no mount point with the same scheme and authority contains it.
        """
        wanted = shown_uri(normalise_uri(ufs_uri))
        best: MountInfo | None = None
        for mount in self.mounts.values():
            is_inside = uri_is_below(wanted, shown_uri(mount.ufs_uri))
            if is_inside and (best is None or len(mount.ufs_uri) > len(best.ufs_uri)):
                best = mount
        if best is None:
            raise InvalidPath(f'No mount point contains "{ufs_uri}"; `alluxio fs mount` lists them.')
        return best

    def by_id(self, mount_id: int) -> MountInfo | None:
        for mount in self.mounts.values():
            if mount.mount_id == mount_id:
                return mount
        return None

    def below(self, path: str) -> list[MountInfo]:
        """Return the mount points strictly below a path, sorted by path."""
        if len(self.mounts) <= 1:
            return []
        return [self.mounts[key] for key in sorted(self.mounts) if paths.is_below(key, path)]


def normalise_uri(uri: str) -> str:
    """Return a URI without trailing slashes, except for a root: `/`, `file:///`, `s3://bucket/`.

    `.` and `..` are resolved without regard to symbolic links; paths above the root become the root.
    """
    head, body = split_uri(uri)
    parts: list[str] = []
    for part in body.split("/"):
        if part == "..":
            del parts[-1:]
        elif part not in ("", "."):
            parts.append(part)
    return f"{head}/{'/'.join(parts)}"


def leads_above_root(uri: str) -> bool:
    """Return whether the `..` in a URI lead above its root."""
    depth = 0
    for part in split_uri(uri)[1].split("/"):
        depth += -1 if part == ".." else part not in ("", ".")
        if depth < 0:
            return True
    return False


def split_uri(uri: str) -> tuple[str, str]:
    """Split a URI into scheme with authority (`s3://bucket`, or empty) and path (`/a/b`)."""
    scheme = uri.find("://")
    if scheme < 0:
        return "", uri
    slash = uri.find("/", scheme + 3)
    return (uri, "/") if slash < 0 else (uri[:slash], uri[slash:])


def is_local(uri: str) -> bool:
    """Return whether a URI is in the local file system: a plain path, or one with `file://`."""
    return uri.startswith(("/", "file:"))


def join_uri(base: str, rest: str) -> str:
    """Return `base/rest`; `base` if the rest is empty."""
    if not rest:
        return base
    return f"{base}{rest}" if base.endswith("/") else f"{base}/{rest}"


def uri_is_below(uri: str, base: str) -> bool:
    """Return whether a normalised URI is `base` or below it; scheme and authority have to be equal."""
    return uri == base or uri.startswith(base if base.endswith("/") else base + "/")
