"""Where the keys of S3 are in a cluster, by its mount table; pure. A key is written `bucket/folder/name`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.file_info import MountPoint
from pyalluxio.fsspec.details import Details

ENDPOINT = "alluxio.underfs.s3.endpoint"


class Mounted(NamedTuple):
    """The `path` of a key, below the mount `point` of the key `prefix`; `others` are mount points below that one."""

    path: str
    point: str
    prefix: str
    others: tuple[str, ...]

    def key_of(self, path: str) -> str:
        below = paths.relative(path, self.point)
        return f"{self.prefix}/{below}" if below else self.prefix

    def named(self, details: Details) -> Details:
        """Return the details of a path with its key as name."""
        key = self.key_of(details["name"])
        return {**details, "name": key, "Key": key}

    def all_named(self, found: Iterable[Details]) -> list[Details]:
        """Return the details of those paths that belong to this bucket."""
        return [self.named(one) for one in found if self.owns(one["name"])]

    def level_named(self, level: tuple[str, Any, Any]) -> tuple[str, Any, Any]:
        """Convert a step of a walk, in place: the caller may remove directories from it."""
        top, directories, files = level
        for name in [name for name in directories if not self.owns(paths.join(top, name))]:
            directories.pop(name) if isinstance(directories, dict) else directories.remove(name)
        for entries in (directories, files):
            if isinstance(entries, dict):
                entries.update({name: self.named(details) for name, details in entries.items()})
        return self.key_of(top), directories, files

    def owns(self, path: str) -> bool:
        return not any(paths.has_prefix(path, other) for other in self.others)


class BucketMounts:
    """The mounts of S3 buckets.

    endpoint  the service that the program means, "" if it names none. A bucket of another one only has the same name.
    default   the service of mounts that name none; "": Amazon's
    """

    def __init__(self, table: Iterable[MountPoint], endpoint: str, default: str) -> None:
        points = list(table)
        self.are_saved = not any(point.mount_id for point in points)  # the fallback knows no ids
        self._by_bucket: dict[str, list[Mounted]] = {}
        for point in points:
            scheme, _, prefix = point.ufs_uri.rstrip("/").partition("://")
            own = point.properties.get(ENDPOINT) or default or "s3.amazonaws.com"
            if scheme.lower() in ("s3", "s3a") and not (endpoint and _host(own) != _host(endpoint)):
                others = tuple(other.path for other in points if paths.is_below(other.path, point.path))
                mounted = Mounted(point.path, point.path, prefix, others)
                self._by_bucket.setdefault(prefix.partition("/")[0], []).append(mounted)

    def find(self, key: str) -> Mounted | None:
        """Return the place of a key; None if it is not mounted, or cannot be a path."""
        names = key.split("/")
        if not {"", ".", ".."}.isdisjoint(names) or paths.problem_of_name(key):
            return None
        for mount in self._by_bucket.get(names[0], ()):
            if paths.has_prefix(f"/{key}", f"/{mount.prefix}"):
                below = key[len(mount.prefix) + 1 :]
                path = paths.join(mount.point, below) if below else mount.point
                if not mount.others or mount.owns(path):
                    return Mounted(path, *mount[1:])
        return None


def _host(endpoint: str) -> str:
    host = endpoint.rpartition("://")[2].rstrip("/").lower().removesuffix(":443").removesuffix(":80")
    return "amazon" if host.endswith(".amazonaws.com") else host.replace("localhost", "127.0.0.1")
