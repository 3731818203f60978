"""All services of a master's RPC port, and the role that each of them requires.

    leader only       calls of clients, shells and jobs; a standby answers UNAVAILABLE and names the leader
    every master      reports of workers (see `block_service`), the journal's administration, snapshots of the state
                      for other masters, checkpoints, backups, service versions

Official clients look for the leader with a service version: any answer but UNAVAILABLE from a standby would end their
search, so that question is the leader's too, unless it says that a standby may answer, or asks for what masters offer
each other. Our own clients ask who leads, and get an answer from every master that knows.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from msgspec import Struct

from pyalluxio.errors import Unavailable
from pyalluxio.journal.transport.admission import Admission
from pyalluxio.master.auth.credentials import Credentials
from pyalluxio.master.backup.backups import Backups
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster import masters
from pyalluxio.master.cluster.level_rise import Progress
from pyalluxio.master.cluster.masters import MetaMasterMasterService
from pyalluxio.master.jobs.official_jobs import OfficialJobs
from pyalluxio.master.master import Master
from pyalluxio.master.metastore import snapshot_fetch
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.credentials import LIFETIME_MAX
from pyalluxio.master.rpc import (
    configuration_service,
    fetched_object_service,
    journal_admin_service,
    meta_service,
    metrics_service,
    quota_service,
    storage_limit_service,
)
from pyalluxio.master.rpc.block_service import BlockMasterClientService, BlockMasterWorkerService
from pyalluxio.master.rpc.configuration_service import MetaMasterConfigurationService
from pyalluxio.master.rpc.files import file_worker_service
from pyalluxio.master.rpc.files.fallback_terms import may_have_mirrors
from pyalluxio.master.rpc.files.file_worker_service import FileSystemMasterJobService, FileSystemMasterWorkerService
from pyalluxio.master.rpc.jobs import job_service
from pyalluxio.master.rpc.jobs.job_quorum import JobMasterQuorum
from pyalluxio.master.rpc.jobs.job_service import JobMasterClientService
from pyalluxio.master.rpc.jobs.official_job_service import OfficialJobService
from pyalluxio.master.rpc.journal_admin_service import JournalMasterClientService
from pyalluxio.master.rpc.meta_service import MasterStatus, MetaMasterClientService, MetaMasterProxyService, Proxies
from pyalluxio.master.rpc.metrics_service import MetricsMasterClientService
from pyalluxio.master.rpc.quota_service import QuotaService, ShareService
from pyalluxio.master.rpc.security.auth_service import AuthService
from pyalluxio.master.rpc.security.node_admission import WorkerAdmission, only
from pyalluxio.master.rpc.snapshot_service import RaftJournalService
from pyalluxio.master.rpc.storage_limit_service import StorageLimitService
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import READ
from pyalluxio.obs.exposition import Numbers
from pyalluxio.processes.master import group_service
from pyalluxio.processes.master.file_handlers import file_handlers
from pyalluxio.processes.master.master_gauges import clear_counters
from pyalluxio.processes.master.official_leader import OfficialLeader
from pyalluxio.processes.share import settings as share
from pyalluxio.wire.auth import auth_messages
from pyalluxio.wire.gen.cache_use_pb2 import CacheUse, CacheUseRequest
from pyalluxio.wire.gen.problems_pb2 import Wait
from pyalluxio.wire.gen.version_pb2 import GetServiceVersionPResponse
from pyalluxio.wire.server import version_service
from pyalluxio.wire.server.handlers import Call, Handler, handlers_of
from pyalluxio.wire.server.own_cluster import of_own_cluster
from pyalluxio.wire.server.version_service import ServiceVersionService

SERVED = {
    "FILE_SYSTEM_MASTER_CLIENT_SERVICE",
    "FILE_SYSTEM_MASTER_WORKER_SERVICE",
    "FILE_SYSTEM_MASTER_JOB_SERVICE",
    "BLOCK_MASTER_CLIENT_SERVICE",
    "BLOCK_MASTER_WORKER_SERVICE",
    "META_MASTER_CONFIG_SERVICE",
    "META_MASTER_CLIENT_SERVICE",
    "META_MASTER_MASTER_SERVICE",
    "META_MASTER_PROXY_SERVICE",
    "METRICS_MASTER_CLIENT_SERVICE",
    "JOURNAL_MASTER_CLIENT_SERVICE",
    "RAFT_JOURNAL_SERVICE",
    "JOB_MASTER_CLIENT_SERVICE",
}
SERVED_ON_JOB_PORT = {"JOB_MASTER_CLIENT_SERVICE", "JOURNAL_MASTER_CLIENT_SERVICE"}
# Clients call the leader; a call to another master is intended.
OF_EVERY_MASTER = {"Checkpoint", "Backup", "GetBackupStatus"}


class Parts(Struct, frozen=True):
    """The parts that the services of a master need.

    members                           returns the RPC addresses of the quorum's members
    refusal                           returns why the quorum refuses this master; None once it is a member
    checkpoint                        takes a snapshot of the state
    numbers                           reads all metrics
    waits                             returns what readers wait for, as a user may see it
    workers_allowed, masters_allowed  decide which callers may act as one; None: there are no other masters
    """

    master: Master
    status: Callable[[], MasterStatus]
    members: Callable[[], list[str]]
    refusal: Callable[[], str | None]
    journal: JournalMasterClientService
    checkpoint: Callable[[], Awaitable[object]]
    backups: Backups
    numbers: Callable[[], Awaitable[Numbers]]
    snapshots: RaftJournalService
    credentials: Credentials
    waits: Callable[[ReadContext], Sequence[Wait]]
    workers_allowed: WorkerAdmission
    masters_allowed: Admission | None = None
    level_progress: Callable[[], Progress] = Progress


def handlers(parts: Parts) -> list[Handler]:
    """Return the handlers of a master's RPC port."""
    master, masters_allowed, workers_allowed = parts.master, parts.masters_allowed, parts.workers_allowed
    by_address = not workers_allowed.has_certificates

    def has_appends() -> bool:
        with master.file_system.view() as context:
            return features.is_on(context.tx, features.Feature.EXTENSIONS)

    def of_workers(service: str, implementation: object) -> list[Handler]:
        found = of_own_cluster(handlers_of(service, implementation), master.cluster_id)
        return only(found, workers_allowed.refusal, may_wait=by_address) if workers_allowed.is_needed else found

    def of_masters(service: str, implementation: object) -> list[Handler]:
        found = handlers_of(service, implementation)
        if masters_allowed is None:
            return found
        return only(found, lambda request, caller: masters_allowed.refusal(caller, by_address=by_address))

    def stop_journal_to(serial: str) -> None:
        if masters_allowed is not None:
            masters_allowed.revoked |= {serial}

    async def cache_use(request: CacheUseRequest, call: Call) -> CacheUse:
        figures = await master.cache_use.answer(request, lambda: master.file_system.view(call.user))
        with master.file_system.view(call.user) as context:
            figures.waits.extend(parts.waits(context))
        return figures

    conf, blocks, clock = master.conf, master.block_master, master.clock
    proxies = Proxies(
        conf.duration_ms("alluxio.master.proxy.timeout"), conf.duration_ms("alluxio.master.lost.proxy.deletion.timeout")
    )
    meta = MetaMasterClientService(
        parts.status,
        blocks,
        master.configuration,
        proxies,
        parts.checkpoint,
        parts.backups,
        master.file_system.check_superuser,
    )
    configuration = MetaMasterConfigurationService(
        master.configuration,
        master.path_configuration,
        parts.credentials.is_revoked,
        lambda: may_have_mirrors(master.file_system),
        master.unshared_root.client_defaults,
    )
    files = master.file_system
    is_secure = files.settings.is_secure
    metrics = MetricsMasterClientService(
        master.metrics,
        parts.numbers,
        clear=lambda: clear_counters(master),
        cache_use=cache_use,
        now_ms=master.clock.now_ms,
        sees_all=lambda user: not is_secure or files.is_administrator(user),
    )
    workers = FileSystemMasterWorkerService(
        master.file_system,
        master.persistence,
        master.held_files,
        master.pinned_files,
        master.publications,
        master.sessions,
    )
    jobs = JobMasterClientService(master.persistence, master.jobs, parts.status, blocks.registry.worker, files.may_know)
    of_blocks = BlockMasterClientService(
        blocks, files.check_superuser, partial(files.check_file, bits=READ) if is_secure else None, master.cluster_id
    )
    of_meta = handlers_of(meta_service.SERVICE, meta)
    auth = AuthService(
        master.file_system,
        parts.credentials.judge,
        conf.duration_ms(LIFETIME_MAX),
        stop_journal_to,
        is_shared=conf.is_set(share.FOLDER),
    )
    limits = StorageLimitService(master.file_system, lambda: len(blocks.registry.in_state(WorkerState.LIVE)))
    groups = group_service.GroupService(
        lambda: (each.address.host for each in blocks.registry.in_state(WorkerState.LIVE)), clock.now_ms
    )
    evidence = None if masters_allowed is None else master.evidence  # it names paths, and so is only for a quorum
    of_the_leader = [
        *of_workers(fetched_object_service.SERVICE, fetched_object_service.FetchedObjectService(files)),
        *of_workers(storage_limit_service.SERVICE, limits),
        *of_workers(group_service.SERVICE, groups),
        *of_workers(file_worker_service.SERVICE, workers),
        # For job workers, which also get the credentials of mounts.
        *of_workers(file_worker_service.JOB_SERVICE, FileSystemMasterJobService(workers)),
        *handlers_of("alluxio.grpc.block.BlockMasterClientService", of_blocks),
        *handlers_of(configuration_service.SERVICE, configuration, open_rpcs=configuration_service.OPEN_RPCS),
        *(handler for handler in of_meta if handler.method.name not in OF_EVERY_MASTER),
        *handlers_of(
            meta_service.PROXY_SERVICE, MetaMasterProxyService(proxies, master.metrics.programs, clock.now_ms)
        ),
        *of_masters(
            masters.SERVICE, MetaMasterMasterService(master.masters, clock.now_ms, evidence, parts.level_progress)
        ),
        *handlers_of(metrics_service.SERVICE, metrics),
        *handlers_of(job_service.SERVICE, jobs),
        *handlers_of(quota_service.SERVICE, QuotaService(master.file_system, master.metadata, master.shares)),
        *of_workers(quota_service.WORKER_SERVICE, ShareService(master.shares)),
        *handlers_of(auth_messages.SERVICE, auth),
    ]
    if is_secure and conf.is_set(share.FOLDER):
        from pyalluxio.processes.master.join_service import JoinService  # late: its libraries slow every start

        joining = JoinService(master, parts.members, parts.credentials.is_revoked)
        of_the_leader += handlers_of(share.SERVICE, joining, open_rpcs=("DescribeCluster", "Enroll"))
    return [
        *version_handlers(master, parts.members, parts.refusal),
        *file_handlers(master, of_workers),
        *master.calls.guarded(of_the_leader),
        *of_workers(
            "alluxio.grpc.block.BlockMasterWorkerService",
            BlockMasterWorkerService(
                blocks,
                master.metrics,
                master.cluster_id,
                lambda: master.masters.version,
                has_appends,
                master.unshared_root.note_worker,
                master.news,
            ),
        ),
        *handlers_of(journal_admin_service.SERVICE, parts.journal),
        *(handler for handler in of_meta if handler.method.name in OF_EVERY_MASTER),
        # The state has the credentials of mounts; a single master sends it to no other process.
        *(of_masters(snapshot_fetch.SERVICE, parts.snapshots) if masters_allowed is not None else ()),
    ]


def job_handlers(parts: Parts, served: Iterable[Handler], official: OfficialLeader) -> list[Handler]:
    """Return the handlers of the port where official programs expect a job master; `served` are those of the RPC port.

    The quorum of the job service is that of the masters.
    """
    quorum = JobMasterQuorum(parts.journal)
    return [
        *official.served(
            [
                *version_handlers(parts.master, parts.members, parts.refusal, SERVED_ON_JOB_PORT),
                *(handler for handler in served if handler.method.service == job_service.SERVICE),
            ],
            official_handlers(official.jobs, parts.master.file_system.check_superuser),
        ),
        *handlers_of(journal_admin_service.SERVICE, quorum),
    ]


def official_handlers(jobs: OfficialJobs, check_superuser: Callable[[str], None]) -> list[Handler]:
    """Return the handlers of the job port for an official master that leads."""
    versions = ServiceVersionService({"JOB_MASTER_CLIENT_SERVICE"})
    return [
        *handlers_of(version_service.SERVICE, versions, authenticated=False),
        *handlers_of(job_service.SERVICE, OfficialJobService(jobs, check_superuser)),
    ]


def version_handlers(
    master: Master,
    members: Callable[[], list[str]],
    refusal: Callable[[], str | None],
    served: Collection[str] = frozenset(SERVED),
) -> list[Handler]:
    """Return the handlers of `ServiceVersionClientService`."""

    def describe(response: GetServiceVersionPResponse) -> None:
        response.leader, response.clusterId = master.other_leader(), master.cluster_id()
        response.masters.extend(members())

    service = ServiceVersionService(served, lambda: not master.pipeline.stands_by, describe)
    handlers = handlers_of(version_service.SERVICE, service, authenticated=False)
    return [
        _leader_only(handler, guarded, lambda: master.pipeline.stands_by, refusal)
        for handler, guarded in zip(handlers, master.calls.guarded(handlers), strict=True)
    ]


def _leader_only(
    of_all: Handler, of_the_leader: Handler, stands_by: Callable[[], bool], refusal: Callable[[], str | None]
) -> Handler:
    def answer(request: Any, call: Call) -> Any:
        # Clients ask for versions to find a usable master.
        if why := refusal():
            raise Unavailable(why)
        names_leader = request.tellsOfCluster and stands_by()
        handler = of_all if names_leader or version_service.is_for_all(request) else of_the_leader
        return handler.function(request, call)

    return replace(of_all, function=answer)
