"""`QuotaService` for superusers, and `ShareService` for workers."""

from __future__ import annotations

from typing import Any, get_args

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument
from pyalluxio.master.cluster.shares import KINDS, Shares
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import limits, quotas
from pyalluxio.master.state.quotas import Holder, Kind, Priority
from pyalluxio.wire.gen import quota_pb2 as pb
from pyalluxio.wire.server.handlers import Call

SERVICE = "pyalluxio.quota.QuotaService"
WORKER_SERVICE = "pyalluxio.quota.ShareService"

UNSET = -1
_KINDS = {number: kind for kind, number in KINDS.items()}


class QuotaService:
    """Every call is answered with all quotas, as they are after it."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, shares: Shares) -> None:
        self._master = master
        self._metadata = metadata
        self._shares = shares

    async def set_quota(self, request: pb.SetQuotaRequest, call: Call) -> pb.QuotaReport:
        holder, values = _holder(request.quota.holder), _values(request.quota)
        if holder.kind is Kind.FOLDER:
            self._master.check_superuser(call.user)
            await self._metadata.bring_back(holder.name)
        await self._master.write(call.user, lambda context: quotas.change(context, holder, values))
        return await self._report()

    async def remove_quota(self, request: pb.Holder, call: Call) -> pb.QuotaReport:
        holder = _holder(request)
        await self._master.write(call.user, lambda context: quotas.remove(context, holder))
        return await self._report()

    async def list_quotas(self, request: pb.ListQuotasRequest, call: Call) -> pb.QuotaReport:
        self._master.check_superuser(call.user)
        return await self._report()

    async def _report(self) -> pb.QuotaReport:
        await self._shares.until_counted()
        return self._shares.report()


class ShareService:
    def __init__(self, shares: Shares) -> None:
        self._shares = shares

    async def sync_shares(self, request: pb.SyncSharesRequest, call: Call) -> pb.SyncSharesResponse:
        return await self._shares.sync(request)


def _holder(message: pb.Holder) -> Holder:
    if not message.HasField("kind"):
        raise InvalidArgument("A quota needs a user, a folder or the default; none was given.")
    kind = _KINDS[message.kind]
    if kind is Kind.FOLDER:
        return Holder(kind, paths.parse(message.name))
    limits.check_text("The name of a user", message.name)
    if kind is Kind.USER and not (message.name.isprintable() and message.name.strip()):
        raise InvalidArgument(f"Invalid user name {message.name!r}: it is empty, or has control characters.")
    return Holder(kind, message.name if kind is Kind.USER else "")


def _values(message: pb.Quota) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for name, field in (("cached_bytes", "cachedBytes"), ("pinned_bytes", "pinnedBytes")):
        if message.HasField(field):
            if (size_bytes := getattr(message, field)) < UNSET:
                raise InvalidArgument(f"A quota cannot have {size_bytes} bytes; the minimum is 0.")
            values[name] = None if size_bytes == UNSET else size_bytes
    if message.HasField("priority"):
        if message.priority not in ("", *get_args(Priority)):
            raise InvalidArgument(f"Invalid priority {message.priority[:50]!r}; use low, normal or high.")
        values["priority"] = message.priority or None
    if not values:
        raise InvalidArgument("A quota needs cached bytes, pinned bytes or a priority; none was given.")
    return values
