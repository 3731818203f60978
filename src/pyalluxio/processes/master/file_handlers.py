"""The handlers of the file-system service as a master serves them: status calls answer from a cache where they can."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from pyalluxio.master.master import Master
from pyalluxio.master.rpc.files import file_service
from pyalluxio.master.rpc.files.change_service import ChangeService
from pyalluxio.master.rpc.files.file_service import FileSystemMasterClientService
from pyalluxio.master.rpc.files.hidden_key_service import HiddenKeyService
from pyalluxio.master.rpc.files.info_bytes import InfoBytes
from pyalluxio.master.rpc.files.lease_service import LeaseService
from pyalluxio.master.rpc.files.reply_cache import ReplyCache, cached
from pyalluxio.master.rpc.files.session_service import SessionService
from pyalluxio.master.rpc.files.used_paths import with_paths_in_use
from pyalluxio.master.rpc.security.audited_calls import ADMINISTRATION, IN_SECURE_MODE, Audited
from pyalluxio.master.rpc.security.audited_refusals import Refusals
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.master.rpc.security.reachable_paths import only_reachable
from pyalluxio.web.actions.job_actions import Audit, without_audit
from pyalluxio.wire import hidden_keys, holds, leases, sessions
from pyalluxio.wire.auth import grants
from pyalluxio.wire.gen.file_system_master_pb2 import CreateFilePRequest
from pyalluxio.wire.owned_changes import CHANGES
from pyalluxio.wire.server.dispatcher import OnRefused
from pyalluxio.wire.server.handlers import Call, Handler, checked, handlers_of
from pyalluxio.wire.server.own_cluster import of_own_cluster


def file_handlers(master: Master, of_workers: Callable[[str, object], list[Handler]] = handlers_of) -> list[Handler]:
    """Return the handlers of `FileSystemMasterClientService`, and those of the leader's other calls on files.

    of_workers  makes the handlers of a service that only workers may call
    """
    infos = InfoBytes(master.block_master.registry.shown)
    service = FileSystemMasterClientService(
        master.file_system,
        master.metadata,
        infos,
        master.loads,
        master.jobs,
        master.are_readable,
        master.publications,
        master.sessions,
    )

    async def refuse_old_writer(request: CreateFilePRequest, call: Call) -> None:
        master.metrics.programs.require_session(call.channel_id, has_session=request.options.HasField("session"))

    handlers = [
        checked(handler, refuse_old_writer) if handler.method.name == "CreateFile" else handler
        for handler in handlers_of(file_service.SERVICE, service)
    ]
    if master.file_system.settings.is_secure:
        handlers = only_reachable(handlers, master.file_system)
    # Around that check, so that a closed folder is not forgotten before it.
    handlers = with_paths_in_use(handlers, master.metadata.in_use)
    if master.file_system.settings.is_secure:
        service.grants = GrantService(master.file_system, master.block_master.holds)
        handlers += of_own_cluster(handlers_of(grants.SERVICE, service.grants), master.cluster_id)
    handlers += handlers_of(holds.SERVICE, master.holding)
    keys = HiddenKeyService(master.file_system, master.metadata)
    handlers += handlers_of(hidden_keys.SERVICE, keys)
    handlers += handlers_of(
        sessions.SERVICE,
        SessionService(master.file_system, master.metadata, master.sessions, master.holding, master.metrics.programs),
    )
    if master.conf.duration_ms("alluxio.user.file.metadata.sync.interval") < 0:
        cache = ReplyCache(master.version)
        # With an interval every status may have to check the under storage first.
        handlers = [cached(handler, cache) if handler.method.name == "GetStatus" else handler for handler in handlers]
    # Outermost, so that a cached reply is confirmed like a new one.
    guarded = master.calls.guarded(handlers)
    leasing = LeaseService(
        master.conf, master.file_system, master.metadata, master.recalls, master.leases, master.news, service.grants
    )
    guarded += of_workers(leases.SERVICE, leasing)
    changing = ChangeService(master.file_system, master.metadata, master.recalls, master.leases)
    guarded += [each for each in of_workers(CHANGES, changing) if each.method.name == "AskAndTell"]
    guarded += [each for each in handlers_of(CHANGES, changing) if each.method.name == "ReportDoubt"]
    guarded += master.calls.guarded(of_workers(hidden_keys.TICKETS, keys))
    audited = _audited(master)
    return guarded if audited is None else audited.all(guarded)


def with_administration_audited(master: Master, handlers: Iterable[Handler]) -> list[Handler]:
    """Return handlers whose administrative calls are audited, too, unlike in 2.9.

    They are for the pages of a master. In secure mode they are for its ports as well, and every change is audited.
    """
    audited, commands = _audited(master), IN_SECURE_MODE if master.file_system.settings.is_secure else ADMINISTRATION
    return list(handlers) if audited is None else audited.all(handlers, commands)


def audit_of_refusals(master: Master) -> OnRefused | None:
    """Return what records refused logins and calls in secure mode."""
    audited = _audited(master)
    return (
        None
        if audited is None or not master.file_system.settings.is_secure
        else Refusals(audited, master.clock.monotonic_s).record
    )


def audit_of_jobs(master: Master) -> Audit:
    """Return what records the actions on jobs on the pages of a master."""
    audited = _audited(master)
    return without_audit if audited is None else audited.action


def _audited(master: Master) -> Audited | None:
    if master.audit is None:
        return None
    authentication = master.conf.enum("alluxio.security.authentication.type")
    return Audited(master.audit, master.file_system.groups, authentication, master.committed_state)
