"""The under storages that this worker uses, by mount id, requested from the master at the first use."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from pyalluxio import ufs
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, UfsError, Unavailable
from pyalluxio.obs import waits
from pyalluxio.schemes import scheme_of
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.limited import limited
from pyalluxio.ufs.limits import UNLIMITED, Limiter, limits_of, urgently
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.patience import Throttled, briefly
from pyalluxio.ufs.registry import require_allowed
from pyalluxio.ufs.reserved_paths import overflow_path
from pyalluxio.worker.ufs.allowances import AskLeader, LeadersAllowance
from pyalluxio.worker.ufs.shared_folder import UNKNOWN_FOLDER, MastersFolder, SharedFolder
from pyalluxio.worker.ufs.storage_checks import REFUSED, Others, StorageChecks

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

PROBE_TIMEOUT_S = 10.0
MASTER_TIMEOUT_S = 2.0


class MountInfo(Struct, frozen=True):
    """The master's record of a mount."""

    uri: str
    properties: Mapping[str, str]
    folder: MastersFolder = UNKNOWN_FOLDER


class Mount(Struct, frozen=True):
    """One mount, ready for use."""

    uri: str
    ufs: Ufs
    limiter: Limiter = UNLIMITED

    @property
    def is_limited(self) -> bool:
        return self.limiter.is_limited

    def block_path(self, block_id: int) -> str:
        """Return the path of a block that did not fit into any worker."""
        return overflow_path(self.uri, block_id)

    def path_below(self, ufs_path: str) -> str:
        """Return the path from a client, without `.` and `..`.

        Raises:   InvalidArgument: it is not below this mount; a client must not reach the rest of this machine.
        """
        place, names = _parted(ufs_path)
        root, root_names = _parted(self.uri)
        if place != root or names[: len(root_names)] != root_names or len(names) == len(root_names):
            raise InvalidArgument(
                f"The under storage path {ufs_path!r} is not below {self.uri}, the address of its "
                "mount; paths outside it are refused."
            )
        if {".", ".."}.isdisjoint(ufs_path.split("/")):
            return ufs_path  # unchanged: an object's key may contain empty names
        return f"{place}/{'/'.join(names)}"


def is_same_path(one: str, other: str) -> bool:
    """Return whether two spellings name one path of an under storage."""
    return one == other or _parted(one) == _parted(other)


def _parted(path: str) -> tuple[str, list[str]]:
    """Return the root of a path (`scheme://authority`, empty for this machine) and its names, `..` resolved."""
    scheme, separator, rest = path.partition("://")
    if not separator or "/" in scheme:
        scheme, rest = ("file", path.removeprefix("file:")) if path.startswith("file:/") else ("", path)
    place = ""
    if scheme not in ("", "file"):
        authority, _, rest = rest.partition("/")
        place = f"{scheme}://{authority}"
    elif not rest.startswith("/"):
        raise InvalidArgument(f"The under storage path {path!r} is not absolute.")
    names: list[str] = []
    for name in rest.split("/"):
        if name == "..":
            del names[-1:]
        elif name not in ("", "."):
            names.append(name)
    return place, names


@contextmanager
def waiting_for(mount_id: int, request_count: int = 0) -> Iterator[None]:
    """Count the time of a block as a reader's wait for a storage. Requests count with their time, when they end."""
    began_s = now_s()
    try:
        yield
    finally:
        waits.TOTALS[waits.STORAGE, mount_id] += now_s() - began_s
        waits.TOTALS[waits.STORAGE_REQUESTS, mount_id] += request_count


class UfsMounts:
    """Mounts by id, cached until the process ends: ids are never reused.

    others   in the main process of a worker, which then checks the storages that fail; see `storage_checks.py`
    schemes  of the storages that this worker has heard of
    """

    def __init__(
        self,
        ask_master: Callable[[int], Awaitable[MountInfo]],
        conf: Configuration | None = None,
        ask_allowance: AskLeader | None = None,
        others: Others | None = None,
    ) -> None:
        self.checks = None if others is None else StorageChecks(self, others)
        self.schemes: set[str] = set()
        self._ask_allowance = ask_allowance
        self.ask_master = ask_master
        self._conf = conf
        self._mounts: dict[int, Mount] = {}
        self._uris: dict[int, str] = {}
        self._locks: dict[int, asyncio.Lock] = {}

    async def get(self, mount_id: int) -> Mount:
        """Return a mount. Raises NotFound if the master does not know the id, and the errors of the request."""
        mount = self._mounts.get(mount_id)
        if mount is not None:
            return mount
        async with self._locks.setdefault(mount_id, asyncio.Lock()):
            mount = self._mounts.get(mount_id)
            if mount is None:
                info = await self.record_of(mount_id)
                if not info.uri:
                    raise NotFound(f"Mount {mount_id} no longer exists: it was unmounted.")
                limiter = self._limiter(mount_id, info)
                mount = Mount(info.uri, limited(self._open(mount_id, info), limiter), limiter)
                self._mounts[mount_id] = mount
        self._locks.pop(mount_id, None)
        return mount

    def is_open(self, mount_id: int) -> bool:
        return mount_id in self._mounts

    def require_in_use(self, mount_id: int) -> None:
        """Raise WorkerOutOfUse if a storage refuses this worker, and accepts others."""
        if self.checks is not None:
            self.checks.require_in_use(mount_id)

    @asynccontextmanager
    async def using(self, mount_id: int, *, is_read: bool = False) -> AsyncIterator[None]:
        """Watch the requests of a block to a storage. Raises WorkerOutOfUse, also in place of its refusal."""
        if (checks := self.checks) is None:
            yield
            return
        (checks.admit_read if is_read else checks.require_in_use)(mount_id)
        try:
            yield
        except REFUSED:
            await checks.judge_refusal(mount_id)
            raise
        except (Unavailable, TimeoutError) as error:
            # The subclasses of Unavailable are about masters and workers. A serving process sends no exact class.
            if type(error) in (UfsError, Unavailable, TimeoutError):
                checks.note_failure(mount_id)
            raise
        checks.note_success(mount_id)

    @asynccontextmanager
    async def reading(self, mount_id: int) -> AsyncIterator[None]:
        """Like `using`, for one request that a reader waits for."""
        async with self.using(mount_id, is_read=True):
            with waiting_for(mount_id, request_count=1):
                yield

    async def probe(self, mount_id: int) -> AlluxioError | None:
        """Return why a storage does not answer for its mounted folder. Raises as `get`."""
        try:
            mount = await self.get(mount_id)
        except REFUSED as error:
            return error
        request = mount.ufs.check if isinstance(mount.ufs, SharedFolder) else partial(mount.ufs.status, mount.uri)
        try:
            with briefly():
                async with asyncio.timeout(PROBE_TIMEOUT_S):
                    await urgently(request)
        except TimeoutError:
            return UfsError(f"It has not answered for {PROBE_TIMEOUT_S:.0f} s.")
        except AlluxioError as error:
            return None if isinstance(error, Throttled) else error
        return None

    async def is_unmounted(self, mount_id: int) -> bool:
        """Return True if the leader says so soon. Changed options make a new mount, too."""
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(MASTER_TIMEOUT_S):
                return not (await self.ask_master(mount_id)).uri
        return False

    def uri_of(self, mount_id: int) -> str:
        """Return the address of a mount that any process of this worker has used."""
        return self._uris.get(mount_id, "")

    async def record_of(self, mount_id: int) -> MountInfo:
        """Ask the master, for this process or a serving one."""
        if (info := await self.ask_master(mount_id)).uri:
            self._uris[mount_id] = info.uri
            self.schemes.add(scheme_of(info.uri))
        return info

    async def is_limited(self, mount_id: int) -> bool:
        """Return whether the readers of a mount may have to wait for its limits; raises as `get`."""
        return (await self.get(mount_id)).is_limited

    def _limiter(self, mount_id: int, info: MountInfo) -> Limiter:
        if self._ask_allowance is None or self._conf is None:
            return UNLIMITED
        ask, (requests_per_s, bytes_per_s, _) = self._ask_allowance, limits_of(info.properties, self._conf)
        return Limiter(
            [LeadersAllowance(ask, info.uri, requests_per_s, is_bytes=False)] if requests_per_s else [],
            [LeadersAllowance(ask, info.uri, bytes_per_s, is_bytes=True)] if bytes_per_s else [],
            mount_id,
        )

    def _open(self, mount_id: int, info: MountInfo) -> Ufs:
        async def ask() -> MastersFolder:
            return (await self.ask_master(mount_id)).folder

        require_allowed(info.uri, self._conf)
        storage = ufs.open(info.uri, dict(info.properties), self._conf)
        if isinstance(storage, LocalUfs):
            return SharedFolder(info.uri, info.folder, ask)
        return storage

    async def close(self) -> None:
        if self.checks is not None:
            await self.checks.close()
        for mount in self._mounts.values():
            await mount.ufs.close()
