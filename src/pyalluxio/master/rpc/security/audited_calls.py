"""Records calls of clients in the audit log, in the format of 2.9; tabs are shown here as blanks:

    succeeded=true allowed=true ugi=ann,staff (AUTH=SIMPLE) ip=/10.0.0.7:40118 cmd=rename src=/a dst=/b
    perm=ann:staff:rw-r--r-- executionTimeUs=4869 proto=rpc request=5f3c9a1b-2c

`perm` is owner, group and mode after the call; null if it failed, or if the path is gone. The last field is an
addition: the id by which all logs identify the request.

In secure mode three more fields follow, which say how the user of `ugi` was verified:

    connectionUser=ann method=token credential=3f9c0a1b2d4e5f60
"""

from __future__ import annotations

import inspect
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, TypeVar
from urllib.parse import unquote

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, AlluxioError, NotLeader
from pyalluxio.master.rpc.security.audit_log import AuditLog
from pyalluxio.master.state.acl import format_mode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import View
from pyalluxio.passwords import without_passwords
from pyalluxio.wire.auth.credentials import id_of
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.server.handlers import Call, Handler

T = TypeVar("T")

COMMANDS = {
    "CheckAccess": "checkAccess",
    "CheckConsistency": "checkConsistency",
    "CompleteFile": "completeFile",
    "CreateDirectory": "mkdir",
    "CreateFile": "createFile",
    "CreateKey": "createFile",
    "DeleteKey": "delete",
    "DescribeKey": "getFileInfo",
    "Exists": "exists",
    "Free": "free",
    "GetMountTable": "getMountPointInfo",
    "GetNewBlockIdForFile": "getNewBlockIdForFile",
    "GetStatus": "getFileInfo",
    "ListStatus": "listStatus",
    "Mount": "mount",
    "OpenKey": "getFileInfo",
    "Remove": "delete",
    "Rename": "rename",
    "SetAcl": "setAcl",
    "SetAttribute": "setAttribute",
    "TagKey": "setAttribute",
    "Unmount": "unmount",
    "UpdateMount": "updateMount",
    "UpdateUfsMode": "updateUfsMode",
}
# Actions on the pages of a master, which 2.9 does not record.
ADMINISTRATION = {
    "DecommissionWorker": "decommissionWorker",
    "LogLevel": "logLevel",
    "RemoveDisabledWorker": "enableWorker",
    "ScheduleAsyncPersistence": "persist",
    "TransferLeadership": "transferLeadership",
}
# Secure mode records these on every port: with `COMMANDS`, all changes that users can make, and all listings.
IN_SECURE_MODE = ADMINISTRATION | {
    "Backup": "backup",
    "Cancel": "cancelJob",
    "CancelSyncMetadata": "cancelSyncMetadata",
    "ChangeSettings": "changeSettings",
    "Checkpoint": "checkpoint",
    "ClearMetrics": "clearMetrics",
    "Collect": "collect",
    "CreateToken": "createToken",
    "DrainHost": "drainHost",
    "EndSessions": "endSessions",
    "FindLeftOut": "listStatus",
    "Invite": "invite",
    "ListHiddenKeys": "listStatus",
    "ListStatusPartial": "listStatus",
    "RemovePathConfiguration": "removePathConfiguration",
    "RemoveQuota": "removeQuota",
    "RemoveQuorumServer": "removeQuorumServer",
    "ResetPriorities": "resetPriorities",
    "RestoreCertificate": "restoreCertificate",
    "RevokeCertificate": "revokeCertificate",
    "RevokeHost": "revokeHost",
    "RevokeToken": "revokeToken",
    "Run": "submitJob",
    "SetPathConfiguration": "setPathConfiguration",
    "SetQuota": "setQuota",
    "StartSync": "startSync",
    "StopJob": "cancelJob",
    "StopSync": "stopSync",
    "Submit": "submitJob",
    "SyncMetadata": "syncMetadata",
    "SyncMetadataAsync": "syncMetadata",
    "UpdateConfiguration": "updateConfiguration",
    "submitJob": "submitJob",
}
# Calls after which the permissions are useless, or the path is gone.
_WITHOUT_PERMISSIONS = frozenset({"delete", "setAcl", "unmount", "getMountPointInfo", "updateUfsMode"})
REASON_MAX = 300  # characters
# A name may contain a newline, which must not forge a record.
_CONTROL = {code: f"\\x{code:02x}" for code in (*range(32), 127)}


class Audited:
    """Wraps handlers so that each call is recorded."""

    def __init__(self, log: AuditLog, groups: GroupMapping, authentication: str, state: Callable[[], View]) -> None:
        """state   returns a view of the committed state"""
        self._log = log
        self._groups = groups
        self._authentication = authentication
        self._state = state

    def all(self, handlers: Iterable[Handler], commands: Mapping[str, str] = COMMANDS) -> list[Handler]:
        """Return the handlers, wrapping those in `commands`: by default the calls in 2.9's audit log."""
        return [self._wrapped(handler) if handler.method.name in commands else handler for handler in handlers]

    async def action(self, command: str, source: str, call: Call, work: Callable[[], Awaitable[T]]) -> T:
        """Return the result of an action that is not a call, and record it as `command` on the path `source`."""
        await self._log.room()
        began_s, error = time.perf_counter(), None
        try:
            return await work()
        except BaseException as failure:
            error = failure
            raise
        finally:
            if not isinstance(error, NotLeader):
                self._write(command, source, "", call, began_s, error, self._permissions(source))

    def refused(self, command: str, call: Call, error: AlluxioError, skipped_count: int) -> bool:
        """Record a login or call that was refused, with the reason; return False if the log has no room."""
        if not self._log.has_room():
            return False
        more = f"\treason={_safe(str(error)[:REASON_MAX])}" + (f"\tskipped={skipped_count}" if skipped_count else "")
        self._write(command, "", "", call, time.perf_counter(), AccessDenied(""), None, more)
        return True

    def _wrapped(self, handler: Handler) -> Handler:
        function, parse = handler.function, handler.method.request_class.FromString

        async def unary(request: Any, call: Call) -> Any:
            await self._log.room()
            message = parse(request) if type(request) is bytes else request
            gone = self._permissions(message.alluxioPath) if handler.method.name == "Unmount" else None
            if handler.method.name == "CreateFile":  # the record shows the new file's owner and mode
                request.options.mayBeDeferred = request.options.mayAwaitPublication = False
            if handler.method.name == "CompleteFile":  # the writer then sends SetAttribute or Rename, which get records
                request.options.ClearField("mode")
                if not request.options.HasField("ufsLength"):
                    request.options.ClearField("nextRename")
            began_s, error = time.perf_counter(), None
            try:
                response = function(request, call)
                return await response if inspect.isawaitable(response) else response
            except BaseException as failure:
                error = failure
                raise
            finally:
                self._record(handler.method.name, message, call, began_s, error, gone)

        async def streaming(request: Any, call: Call) -> AsyncIterator[Any]:
            await self._log.room()
            began_s, error = time.perf_counter(), None
            responses = function(request, call)
            try:
                async for response in responses:
                    yield response
            except BaseException as failure:
                error = failure
                raise
            finally:
                await responses.aclose()
                self._record(handler.method.name, request, call, began_s, error)

        return replace(handler, function=streaming if handler.method.server_streaming else unary)

    def _record(
        self,
        rpc: str,
        request: Any,
        call: Call,
        began_s: float,
        error: BaseException | None,
        permissions: str | None = None,
    ) -> None:
        """permissions   those before the call, if the path is gone now"""
        if isinstance(error, NotLeader):
            return  # another master handles the call, and records it
        command = command_of(rpc, request)
        source = source_of(request)
        target = request.dstPath if rpc == "Rename" else ""
        if error is None and command not in _WITHOUT_PERMISSIONS:
            permissions = self._permissions(target or source)
        self._write(command, source, target, call, began_s, error, permissions)

    def _write(
        self,
        command: str,
        source: str,
        target: str,
        call: Call,
        began_s: float,
        error: BaseException | None,
        permissions: str | None,
        more: str = "",
    ) -> None:
        identity = call.identity
        groups = self._groups.groups(identity.user) or identity.groups
        if identity.method or more:
            names = (identity.connection_user, identity.method, identity.credential)
            more = (
                "\tconnectionUser={}\tmethod={}\tcredential={}".format(*(_safe(one) or "null" for one in names)) + more
            )
        took_us = int((time.perf_counter() - began_s) * 1e6)
        self._log.record(
            f"succeeded={_word(error is None)}\tallowed={_word(not isinstance(error, AccessDenied))}\t"
            f"ugi={_safe(call.user)},{_safe(groups[0]) if groups else ''} (AUTH={self._authentication})\t"
            f"ip={address_of(call)}\tcmd={command}\tsrc={_safe(source) or 'null'}\tdst={_safe(target) or 'null'}\t"
            f"perm={permissions or 'null'}\texecutionTimeUs={took_us}\tproto=rpc\t"
            f"request={call.request_id}{more}"
        )

    def _permissions(self, path: str) -> str | None:
        try:
            with self._state() as tx:
                found = lookup(tx, paths.parse(path))
        except AlluxioError:
            return None
        if found.inode is None:
            return None  # another client has just deleted it
        acl = found.inode.acl
        return f"{acl.owner}:{acl.group}:{format_mode(acl.mode)}"


def command_of(rpc: str, request: Any) -> str:
    """Return 2.9's name for a call; calls that change attributes are named after the first one."""
    if rpc == "SetAttribute":
        for field, command in (("owner", "chown"), ("group", "chgrp"), ("mode", "chmod")):
            if request.options.HasField(field):
                return command
    return COMMANDS.get(rpc) or IN_SECURE_MODE[rpc]


def source_of(request: Any) -> str:
    """Return the target of a call: a path, a job, a quota, a credential's id, or the address of a worker or master."""
    if hasattr(request, "secret_hash"):
        return id_of(str(request.secret_hash))
    if hasattr(request, "quota"):
        request = request.quota.holder
    request = getattr(request, "job", None) or getattr(request, "jobDescription", None) or request
    for field in ("path", "alluxioPath", "ufsPath", "logger", "jobId", "taskGroupId", "id", "serial", "name"):
        if found := getattr(request, field, ""):
            return without_passwords(str(found))
    if hasattr(request, "workerHostname"):
        return f"{request.workerHostname}:{request.workerWebPort}"
    address = getattr(request, "serverAddress", None)
    return "" if address is None else f"{address.host}:{address.rpcPort}"


def address_of(call: Call) -> str:
    """Return the caller's address in Java's format, `/10.0.0.7:40118`."""
    peer = "" if call.caller is None else unquote(call.caller.peer())
    return f"/{peer.removeprefix('ipv4:').removeprefix('ipv6:')}"


def _safe(text: str) -> str:
    return text.translate(_CONTROL)


def _word(claim: bool) -> str:
    return "true" if claim else "false"
