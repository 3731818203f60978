"""The namespace as the under storages alone show it, to a client with credentials of its own.

The mount table says where a path is. With the fallback turned on, it is saved in the user's cache folder, with the
cluster's defaults, for programs that start while no master answers. Older and official masters mask fewer secrets, so
all are masked again here.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import logging
import os
import tempfile
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from pyalluxio import path as paths
from pyalluxio.client.file_info import BlockInfo, FileInfo, MountPoint
from pyalluxio.client.read import fallback_rules
from pyalluxio.conf.masked import masked, passed_on, shown_option
from pyalluxio.errors import (
    AlluxioError,
    ConfigurationError,
    FileDoesNotExist,
    UfsFileDoesNotExist,
    Unavailable,
)
from pyalluxio.passwords import MASK
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import Ufs, UfsStatus, fingerprint, key_marks, registry
from pyalluxio.ufs.interface import MODE_UNKNOWN, TreePage
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER
from pyalluxio.ufs.stored_etag import ETAG, etag_of

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

MOUNTS = "alluxio.user.ufs.fallback.mounts"
NO_BLOCK_ID = -1
ETAGS_MAX = 10_000
_OF_STORAGES = "alluxio.underfs."
_ON_THE_SERVERS = "fs.gcs.credential.path"
_ENDPOINT = "alluxio.underfs.s3.endpoint"
_NO_OWNER = {"alluxio.underfs.s3.inherit.acl": "false"}  # it would cost a request, and a permission


class Mount(msgspec.Struct, frozen=True):
    """A mount point, with the options that are not secret."""

    ufs_uri: str
    options: dict[str, str] = {}
    is_shared: bool = False
    is_read_only: bool = True

    @classmethod
    def of(cls, point: MountPoint) -> Mount:
        options = {name: passed_on(name, shown_option(name, value)) for name, value in point.properties.items()}
        usable = {name: value for name, value in options.items() if _is_usable(name, value)}
        return cls(masked(point.ufs_uri), usable, point.is_shared, point.is_read_only)


class Saved(msgspec.Struct):
    """What a client has last heard from a cluster; the defaults are as in `Advice`."""

    mounts: dict[str, Mount] = {}
    cluster_defaults: list[tuple[str, str, str]] = []
    path_defaults: dict[str, dict[str, str]] = {}


def file_of(addresses: Sequence[str]) -> Path:
    """Return where the facts of a cluster are saved."""
    folder = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")  # noqa: PTH111 - needs no home
    return Path(folder, "pyalluxio", f"cluster-{hashlib.sha256(','.join(sorted(addresses)).encode()).hexdigest()[:16]}")


def load(file: Path) -> Saved:
    """Return what was saved; nothing if the file is missing or damaged."""
    try:
        return msgspec.json.decode(file.read_bytes(), type=Saved)
    except (OSError, UnicodeDecodeError, msgspec.DecodeError):
        return Saved()


def save(file: Path, saved: Saved) -> None:
    """Replace the file in one step, since many programs may start at once; a failure is only logged."""
    name = ""
    try:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor, name = tempfile.mkstemp(dir=file.parent)
        with os.fdopen(descriptor, "wb") as new:
            new.write(msgspec.json.encode(saved))
        Path(name).replace(file)
    except OSError as error:
        log.warning("Cannot save the mount table in %s (%s); set %s instead.", file, error, MOUNTS)
        with contextlib.suppress(OSError):
            os.unlink(name)  # noqa: PTH108 - it may be empty


def mounts_in(configuration: Configuration) -> dict[str, Mount]:
    """Return the mounts that the configuration names. Raises ConfigurationError."""
    mounts = {}
    for item in configuration.items(MOUNTS) if configuration.is_set(MOUNTS) else ():
        path, _, uri = item.partition("=")
        if not path.startswith("/") or not uri:
            raise ConfigurationError(f"{MOUNTS} has an item without a path or a URI: write /data=s3://bucket/folder.")
        mounts[paths.parse_own(path)] = Mount(uri)
    return mounts


class DirectStorage:
    """Statuses and listings, which raise FileDoesNotExist only on the word of a storage, and else Unavailable."""

    def __init__(self, configuration: Configuration, user: str, saved: Saved) -> None:
        self.configure(configuration)
        self.mirrors: dict[str, str] = {}  # the address of each, or "", by its path; see `fallback_rules.py`
        self.mirror_ids: list[int] = []  # of their mounts
        self.saved = saved
        self._user = user
        self._named = mounts_in(configuration)
        self._open: dict[bytes, Ufs] = {}  # by the encoded mount
        self._etags: BoundedMap[str, tuple[str, str]] = BoundedMap(ETAGS_MAX)  # by path: fingerprint and ETag
        self._left_out: list[str] = []  # `key_marks` for what listings have not shown, behind the paths of their mounts

    def left_out(self, folder: str) -> list[str]:
        """Return how the keys begin, relative to a folder, that listings below it have not shown."""
        top = f"{folder.rstrip('/')}/"
        return [mark[len(top) :].removesuffix(key_marks.EXACT) for mark in key_marks.overlapping(self._left_out, top)]

    def note_etag(self, path: str, ufs_fingerprint: str, etag: str) -> None:
        """Remember the ETag that the cluster has for a stored version, unless the storage has the same one."""
        if self._choice is not False and ufs_fingerprint and etag not in ufs_fingerprint:
            self._etags[path] = ufs_fingerprint, etag

    def configure(self, configuration: Configuration) -> None:
        self.configuration, self._choice = configuration, fallback_rules.choice(configuration)

    def covers(self, path: str, *, recursive: bool = False) -> bool:
        """Return whether the property allows a path to be read here. A directory above a mirror has a status."""
        if self._choice is not None or not self.mirrors:
            return bool(self._choice)
        below = {point for point in self.mounts if paths.is_below(point, path)}
        if recursive:
            return {self._point_of(path), *below} <= self.mirrors.keys()
        return not self.mirrors.keys().isdisjoint({self._point_of(path), *below})

    def _point_of(self, path: str) -> str | None:
        return max((point for point in self.mounts if paths.has_prefix(path, point)), key=len, default=None)

    @property
    def mounts(self) -> Mapping[str, Mount]:
        """The mount table; the configuration completes it, and may name another address of a storage."""
        mounts = dict(self.saved.mounts)
        for path, named in self._named.items() if self._choice else ():
            if path not in mounts or mounts[path].ufs_uri.rstrip("/") != named.ufs_uri.rstrip("/"):
                mounts[path] = named
        return mounts

    async def close(self) -> None:
        for ufs in self._open.values():
            await ufs.close()

    async def locate(self, path: str) -> tuple[Ufs, str, Mount]:
        """Return the storage of a path, the path there, and its mount. Raises Unavailable."""
        point = self._point_of(path)
        if point is None:
            raise Unavailable(f"This client does not know the under storage of {path}: set {MOUNTS}.")
        mount, below = self.mounts[point], paths.relative(path, point)
        if not self._choice:
            if point not in self.mirrors:
                raise Unavailable(f"{mount.ufs_uri} is read directly only with {fallback_rules.ENABLED}=true.")
            if address := self.mirrors[point]:  # this process's environment may name another service
                mount = msgspec.structs.replace(mount, options=mount.options | {_ENDPOINT: address})
        key = msgspec.json.encode(mount)
        if key not in self._open:
            try:
                opened = await self._opened(mount)
            except AlluxioError as error:
                raise Unavailable(f"{mount.ufs_uri} cannot be read from here: {error}") from error
            self._open.setdefault(key, opened)
        return self._open[key], f"{mount.ufs_uri.rstrip('/')}/{below}" if below else mount.ufs_uri, mount

    async def _opened(self, mount: Mount) -> Ufs:
        conf = self.configuration
        of_site = {
            name: value
            for name, value, _ in self.saved.cluster_defaults
            if name.startswith(_OF_STORAGES) and _is_usable(name, value) and not conf.is_set_by_user(name)
        }
        # On a thread: the first bucket imports its libraries.
        ufs = await asyncio.to_thread(registry.open, mount.ufs_uri, of_site | mount.options | _NO_OWNER, conf)
        # This host may have an empty folder where the servers have mounted a shared one.
        if ufs.type_name == "local" and not await anext(ufs.children(mount.ufs_uri), None):
            raise Unavailable("that folder is empty on this host.")
        return ufs

    async def status(self, path: str) -> FileInfo:
        """Return the status of a path."""
        if any(paths.has_prefix(point, path) for point in self.mounts):
            return self._directory(path)
        ufs, ufs_path, mount = await self.locate(path)
        with _unless_absent(path):
            found = await ufs.status(ufs_path)
        if found is None or not _is_shown(path[1:]):
            raise _missing(path)
        return self._info(path, ufs, ufs_path, mount, found)

    async def object_status(self, path: str, *, with_tags: bool) -> FileInfo:
        """Return a status with the attributes of its object. A directory has the length 0 only if it is empty."""
        if not any(paths.has_prefix(point, path) for point in self.mounts):
            ufs, ufs_path, mount = await self.locate(path)
            with _unless_absent(path):
                found = await ufs.describe(ufs_path, with_tags=with_tags)
            # An empty object may stand for a directory.
            if (
                found is not None
                and _is_shown(path[1:])
                and (found.length_bytes or not (await self.status(path)).is_directory)
            ):
                return self._info(path, ufs, ufs_path, mount, found)
        status = await self.status(path)
        if status.is_directory:
            async with contextlib.aclosing(self.stored_pages(path, recursive=False)) as pages:
                async for page in pages:
                    if page:
                        return status._replace(length=len(page))
        return status

    async def stored_pages(
        self, path: str, *, recursive: bool, after: str = ""
    ) -> AsyncGenerator[list[FileInfo], None]:
        """Yield what the storage of a directory has in it, in the order of keys; `after` is a position."""
        ufs, ufs_path, mount = await self.locate(path)
        with _unless_absent(path), contextlib.suppress(UfsFileDoesNotExist):
            async for page in ufs.tree(ufs_path, recursive=recursive, after=after):
                for reason in page.unreadable.values():
                    raise Unavailable(reason)
                self._note_left_out(path, ufs, ufs_path, page)
                yield [
                    self._info(paths.join(path, below), ufs, f"{ufs_path.rstrip('/')}/{below}", mount, found)
                    for at, found in page.entries
                    if _is_shown(below := at.removesuffix("/"))
                ]

    def _note_left_out(self, path: str, ufs: Ufs, ufs_path: str, page: TreePage) -> None:
        from pyalluxio.ufs.objects.object_store import ObjectUfs, key_of

        marks = [key_marks.mark_of(at) for at, _ in page.entries if paths.problem_of_name(at)]
        marks += ufs.left_out.marks_below(key_of(ufs_path)) if isinstance(ufs, ObjectUfs) else ()
        self._left_out = key_marks.including(self._left_out, (paths.join(path, mark) for mark in marks))

    async def pages(self, path: str, *, recursive: bool) -> AsyncIterator[list[FileInfo]]:
        """Yield what a directory contains, parents first; or a file itself."""
        top = await self.status(path)
        if not top.is_directory:
            yield [top]
            return
        # The directories that lead to other mounts are listed by themselves.
        others = {paths.relative(point, path).partition("/")[0] for point in self.mounts if paths.is_below(point, path)}
        async for page in self.stored_pages(path, recursive=recursive):
            yield [found for found in page if paths.relative(found.path, path).partition("/")[0] not in others]
        for name in sorted(others):
            yield [self._directory(paths.join(path, name))]
            if recursive:
                async for deeper in self.pages(paths.join(path, name), recursive=True):
                    yield deeper

    def _directory(self, path: str) -> FileInfo:
        """Return the status of a mount point, or of a directory above one."""
        name, is_point = paths.name(path), path in self.mounts
        return FileInfo(direct_id(path, ""), name, path, True, 0, 0o755, self._user, "", is_mount_point=is_point)

    def _info(self, path: str, ufs: Ufs, ufs_path: str, mount: Mount, found: UfsStatus) -> FileInfo:
        block_bytes, length = self.configuration.size_bytes("alluxio.user.block.size.bytes.default"), found.length_bytes
        blocks = tuple(
            BlockInfo(NO_BLOCK_ID, min(block_bytes, length - at), at) for at in range(0, length, block_bytes)
        )
        mode, modified_ms = 0o700 if found.mode == MODE_UNKNOWN else found.mode, found.last_modified_ms or 0
        etag = {ETAG: etag_of(found.content_hash, is_opaque=found.is_hash_opaque)} if found.content_hash else {}
        version = fingerprint.text_of(ufs.type_name, found)
        if (noted := self._etags.get(path)) is not None and fingerprint.is_same_content(noted[0], version):
            etag = {ETAG: noted[1].encode()}
        return FileInfo(
            direct_id(path, found.content_hash or ""),
            paths.name(path),
            path,
            found.is_directory,
            length,
            mode | mode >> 6 if mount.is_shared else mode,
            self._user if ufs.is_object_store else found.owner,
            found.group,
            persistence_state="PERSISTED",
            is_persisted=True,
            ufs_path=ufs_path,
            ufs_fingerprint=version,
            block_size_bytes=block_bytes,
            blocks=blocks,
            xattr={**found.xattr, **etag},
            creation_time_ms=modified_ms,
            last_modification_time_ms=modified_ms,
            last_access_time_ms=modified_ms,
        )


@contextlib.contextmanager
def _unless_absent(path: str) -> Iterator[None]:
    """Turn every failure of a storage into Unavailable: the cluster has other credentials, and may succeed."""
    try:
        yield
    except AlluxioError as error:
        raise Unavailable(f"{path} cannot be read directly from its under storage: {error}") from error


def _missing(path: str) -> FileDoesNotExist:
    return FileDoesNotExist(f'Path "{path}" does not exist in the under storage, and no master answers.')


def direct_id(path: str, content_hash: str) -> int:
    """Return the negative id of a version, see `FileInfo.is_direct`; -1 stands for no file."""
    version = f"{path}\0{fingerprint.written_hash(content_hash)}"
    return -2 - (int.from_bytes(hashlib.blake2b(version.encode(errors="replace"), digest_size=8).digest()) >> 2)


def _is_shown(below: str) -> bool:
    """Return whether the master would load a path: it hides the cluster's own files, and cannot name some others."""
    names = below.split("/")
    return not any(
        name == PERSISTENCE_FOLDER or paths.is_temporary(name) or paths.problem_of_name(name) for name in names
    )


def _is_usable(name: str, value: str) -> bool:
    return MASK not in value and "${" not in value and name != _ON_THE_SERVERS
