"""Quotas and priorities of users and folders, for superusers."""

from __future__ import annotations

import os
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Any, Literal

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument, Unimplemented
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.wire.gen import quota_pb2

SERVICE = "pyalluxio.quota.QuotaService"
UNSET = "none"
_BYTES_MAX = 1 << 62

Folder = str | os.PathLike[str]


@dataclass(frozen=True, slots=True)
class Quota:
    """The quota and the usage of a user, of a folder, or the default of every user. None means no limit.

    is_set             False for a user who only has the default, or an equal share
    cached_bytes       on all workers, a second ago; they include `unevictable_bytes`
    unevictable_bytes  cached bytes that are pinned, or have no other copy
    pinned_bytes       the lengths of pinned files times their minimum of copies, cached or not
    pinned_bytes_max   the limit that applies to these, also without `pinned_quota_bytes`
    """

    kind: Literal["user", "folder", "default"]
    name: str
    is_set: bool
    priority: str
    cached_quota_bytes: int | None
    pinned_quota_bytes: int | None
    cached_bytes: int
    unevictable_bytes: int
    pinned_bytes: int
    pinned_bytes_max: int | None


class Quotas:
    """The quotas of one cluster. `set` and `remove` take exactly one of `user`, `folder` and `default`."""

    def __init__(self, master: MasterClient) -> None:
        self._master = master

    async def set(
        self,
        *,
        user: str | None = None,
        folder: Folder | None = None,
        default: bool = False,
        cached: int | str | None = None,
        pinned: int | str | None = None,
        priority: str | None = None,
    ) -> Quota | None:
        """Change the given values of a quota; return it, or None if it has no value left.

        cached, pinned  bytes for the whole cluster, or a size such as "10GB"; "none" unsets the value
        priority        "low", "normal" or "high"; "none" unsets it

        Raises:   PermissionDenied: the caller is not a superuser.  InvalidArgument.  NotFound: the folder.
        """
        from pyalluxio.wire.gen import file_system_master_pb2, quota_pb2

        holder = _holder(user, folder, default)
        quota = quota_pb2.Quota(
            holder=holder,
            cachedBytes=_size_bytes("cached", cached),
            pinnedBytes=_size_bytes("pinned", pinned),
            priority="" if priority == UNSET else priority,
        )
        if folder is not None:  # loads a folder that only the storage knows so far
            exists = method("alluxio.grpc.file.FileSystemMasterClientService", "Exists")
            await self._master.call(exists, file_system_master_pb2.ExistsPRequest(path=holder.name))
        report = await self._call("SetQuota", quota_pb2.SetQuotaRequest(quota=quota))
        return next((_quota(row) for row in report.rows if row.isSet and row.quota.holder == holder), None)

    async def remove(self, *, user: str | None = None, folder: Folder | None = None, default: bool = False) -> bool:
        """Remove a quota with its priority; return whether there was one. Raises like `set`."""
        holder = _holder(user, folder, default)
        before = await self._list()
        await self._call("RemoveQuota", holder)
        return any(row.isSet and row.quota.holder == holder for row in before.rows)

    async def all(self) -> list[Quota]:
        """Return every quota with its usage, and the 50 largest users without one. Raises PermissionDenied."""
        return [_quota(row) for row in (await self._list()).rows]

    async def report(self) -> dict[str, Any]:
        """Return the same with the figures of the whole cluster, as plain data."""
        return content(await self._list())

    async def _list(self) -> quota_pb2.QuotaReport:
        return await self._call("ListQuotas", method(SERVICE, "ListQuotas").request_class())

    async def _call(self, name: str, request: Any) -> quota_pb2.QuotaReport:
        from pyalluxio.errors import ServiceNotFound

        try:
            report: quota_pb2.QuotaReport = await self._master.call(method(SERVICE, name), request)
        except (Unimplemented, ServiceNotFound):
            raise Unimplemented("The leading master has no quotas; upgrade all masters to this version.") from None
        return report


def content(report: quota_pb2.QuotaReport) -> dict[str, Any]:
    """Return a report as plain data, for commands and pages."""
    return {
        "isOn": report.isOn,
        "capacityBytes": report.capacityBytes,
        "pinnedBytes": report.pinnedBytes,
        "pinnedBytesMax": _optional(report, "pinnedBytesMax"),
        "refusedPins": report.refusedPins,
        "quotas": [plain(_quota(row)) for row in report.rows],
    }


def plain(quota: Quota) -> dict[str, Any]:
    """Return a quota with the keys of `--json`."""
    fields = ((name.split("_"), value) for name, value in asdict(quota).items())
    return {first + "".join(map(str.title, rest)): value for (first, *rest), value in fields}


def _quota(row: quota_pb2.QuotaRow) -> Quota:
    quota = row.quota
    kind: Any = type(quota.holder).Kind.Name(quota.holder.kind).lower()
    return Quota(
        kind,
        quota.holder.name,
        row.isSet,
        quota.priority or "normal",
        _optional(quota, "cachedBytes"),
        _optional(quota, "pinnedBytes"),
        row.cachedBytes,
        row.unevictableBytes,
        row.pinnedBytes,
        _optional(row, "pinnedBytesMax"),
    )


def _optional(message: Any, field: str) -> int | None:
    return int(getattr(message, field)) if message.HasField(field) else None


def _holder(user: str | None, folder: Folder | None, default: bool) -> quota_pb2.Holder:
    from pyalluxio.wire.gen.quota_pb2 import Holder

    if (user is not None) + (folder is not None) + default != 1:
        raise InvalidArgument("A quota belongs to a user, a folder or the default: give exactly one of them.")
    if folder is not None:
        return Holder(kind=Holder.FOLDER, name=paths.parse_own(os.fspath(folder)))
    paths.require_utf8(user or "")
    return Holder(kind=Holder.DEFAULT if default else Holder.USER, name=user or "")


def _size_bytes(name: str, size: int | str | None) -> int | None:
    from pyalluxio.conf.values import parse_size_bytes

    if size is None or size == UNSET:
        return None if size is None else -1
    try:
        size_bytes = -1 if str(size).startswith("-") else parse_size_bytes(str(size))
    except ValueError as error:
        raise InvalidArgument(f"Invalid size {size!r} for {name} bytes: {error}, or {UNSET}.") from None
    if not 0 <= size_bytes < _BYTES_MAX:
        raise InvalidArgument(f"Invalid size {size!r} for {name} bytes: it must be from 0 to 4095PB, or {UNSET}.")
    return size_bytes
