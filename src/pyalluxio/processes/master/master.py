"""The master process: folders, journal, store, ports and signals around one `Master`.

The process changes between leader and standby without a restart: ports, store and journal stay open throughout, and
only `Master` depends on the role.
"""

from __future__ import annotations

import asyncio
import dataclasses
import functools
import logging
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import uvloop
from msgspec.structs import replace

from pyalluxio.client.admin.quorum import QuorumAdministration
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import journal_addresses, own_host, own_journal_address, split
from pyalluxio.conf.host import process_user
from pyalluxio.conf.validate import journal_type_problem
from pyalluxio.errors import AlluxioError, ConfigurationError, RemovedFromQuorum
from pyalluxio.ids import Index
from pyalluxio.journal.disk.format import require_formatted
from pyalluxio.journal.node import JournalNode, JournalOptions, Role, RoleChange
from pyalluxio.journal.quorum.introductions import Introductions
from pyalluxio.journal.quorum.joining import Joining
from pyalluxio.journal.quorum.own_name import name_in_quorum
from pyalluxio.journal.quorum.survivors import ask_journal
from pyalluxio.journal.quorum.who_may_join import WhoMayJoin
from pyalluxio.journal.transport.admission import ALLOWED as JOURNAL_ALLOWED
from pyalluxio.journal.transport.admission import Admission
from pyalluxio.journal.transport.grpc_transport import GrpcTransport
from pyalluxio.journal.transport.interface import Transport
from pyalluxio.journal.transport.options import TransportOptions
from pyalluxio.journal.transport.ratis_services import RatisServices
from pyalluxio.master.auth.credentials import Credentials
from pyalluxio.master.backup.backups import Backups
from pyalluxio.master.backup.daily_backup import DailyBackup
from pyalluxio.master.clock import SystemClock
from pyalluxio.master.cluster.level_rise import LevelRise
from pyalluxio.master.cluster.masters import MasterRow
from pyalluxio.master.cluster.standby_report import INTERVAL_S as REPORT_INTERVAL_S
from pyalluxio.master.cluster.standby_report import Identity, StandbyReport
from pyalluxio.master.master import Master
from pyalluxio.master.metastore.catch_up import CatchUp
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.journal_disk import JournalDiskWatch
from pyalluxio.master.metastore.snapshot_fetch import FetchOptions, SnapshotFetch
from pyalluxio.master.metastore.snapshot_policy import purgeable, take_snapshots
from pyalluxio.master.restarting_task import restarted
from pyalluxio.master.rpc.journal_admin_service import JournalMasterClientService
from pyalluxio.master.rpc.meta_service import MasterStatus
from pyalluxio.master.rpc.security.host_paths import HostPaths
from pyalluxio.master.rpc.security.node_admission import ALLOWED as WORKERS_ALLOWED
from pyalluxio.master.rpc.security.node_admission import WorkerAdmission
from pyalluxio.master.rpc.snapshot_service import RaftJournalService
from pyalluxio.master.state import features
from pyalluxio.processes import process_service
from pyalluxio.processes.freed_memory import giving_back, use_one_arena
from pyalluxio.processes.installation import job_port_of
from pyalluxio.processes.local import proc, ready
from pyalluxio.processes.master.file_handlers import audit_of_refusals, with_administration_audited
from pyalluxio.processes.master.host_facts import HostFacts
from pyalluxio.processes.master.job_port import JobPort
from pyalluxio.processes.master.leader_seen import LeaderSeen
from pyalluxio.processes.master.listed_journals import ListedJournals
from pyalluxio.processes.master.master_gauges import MasterNumbers
from pyalluxio.processes.master.master_pages import MasterPages
from pyalluxio.processes.master.master_services import Parts, handlers, job_handlers
from pyalluxio.processes.master.official_leader import OfficialLeader
from pyalluxio.processes.master.root_storage import check_root_storage
from pyalluxio.processes.process_service import ProcessService
from pyalluxio.processes.setup.master_addresses import rpc_address_of, rpc_addresses
from pyalluxio.processes.share import settings as share
from pyalluxio.raft.messages import Peer
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.server import WebServer, bind
from pyalluxio.wire.auth.tls import SECURE, Tls
from pyalluxio.wire.auth.verifier import Verifier, check_interval_s
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.properties import OF_A_MASTER, properties_of
from pyalluxio.wire.server.access import Access
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.options import authenticator, direct_port, group_mapping, server_options
from pyalluxio.wire.server.server import Server

if TYPE_CHECKING:
    from pyalluxio.processes.master.recovery_service import OwnRecovery

log = logging.getLogger(__name__)

# A worker on the same disk evicts copies within a second, and the metastore notices that within another.
WAIT_FOR_SPACE_S = 4.0
STOP_GRACE_S = 2.0
# How long a leader that stops waits for another one to take over; in a healthy quorum this takes about 20 ms.
HAND_OVER_S = 2.0
# A standby reports that it is ready when it knows the leader, or after this time: an incomplete quorum is not a failure
# of this process, and its starter may be about to start its peers. A standby without a formatted journal waits for a
# leader: without one it exits, and its starter has to get the reason.
ANNOUNCE_AFTER_S = 3.0
# For a live member that is catching up, the leader keeps up to this many times the log between two snapshots.
KEPT_SNAPSHOTS = 4
# How long the event loop's thread may hold the interpreter's lock while the journal's threads wait for it. With
# Python's own 5 ms a busy namespace would delay heartbeats and their answers. A quorum of one has none, and creates
# cost it some 5 % less processor time with 5 ms.
SWITCH_INTERVAL_S = 0.0005
ANSWER_LOOK_S = 0.05
# The fraction of the descriptors that connections to the job port may take.
JOB_PORT_SHARE = 1 / 16


def run(conf: Configuration) -> int:
    """Be a master until SIGTERM or SIGINT; return the exit code."""
    use_one_arena()
    return uvloop.run(giving_back(MasterProcess(conf).run()))


class MasterProcess:
    """One master with its files and ports."""

    def __init__(self, conf: Configuration) -> None:
        self._conf = conf
        self._host = own_host(conf)
        self._own_journal_address = ""
        self._tls: Tls | None = None
        self._admission: Admission | None = None
        self._stop = asyncio.Event()
        self._knows_leader = asyncio.Event()
        self._ratis: RatisServices | None = None
        self._recovery: OwnRecovery | None = None
        self._failure: BaseException | None = None

    async def run(self) -> int:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._stop.set)
        conf = self._conf
        if text := journal_type_problem(conf):  # also where the checks of the configuration are off
            raise ConfigurationError(text)
        listed = await asyncio.to_thread(own_journal_address, conf)
        own = self._own_journal_address = await asyncio.to_thread(
            name_in_quorum, conf.text("alluxio.master.journal.folder"), listed, conf.machine.is_local
        )
        members = journal_addresses(conf)
        self._tls = Tls.of_server(conf, self._host, split(own)[0])
        if conf.is_set(share.FOLDER):
            from pyalluxio.processes.master.recovery_service import OwnRecovery  # late: its libraries slow every start

            self._recovery = OwnRecovery(conf, self._tls)
            await self._recovery.check_before_start()
        state = DurableState(
            Path(conf.text("alluxio.master.metastore.dir")),
            conf.size_bytes("alluxio.master.embedded.journal.snapshot.bandwidth"),
        )
        if len(members) > 1 or conf.is_set(share.FOLDER):  # others may join a shared cache at any time
            sys.setswitchinterval(SWITCH_INTERVAL_S)
            self._admission = Admission(
                ListedJournals(conf),
                conf.items(JOURNAL_ALLOWED),
                has_certificates=self._tls is not None,
                is_secure=conf.boolean(SECURE),
            )
            who_may_join = WhoMayJoin(self._admission.may_join, conf.machine.same_host, state.feature_level)
            self._ratis = RatisServices(Peer.at(own), who_may_join.check, self._admission.invite)
        if len(members) == 1:
            # Before anything is created for a missing journal. With several masters the other ones may have it.
            require_formatted(conf.text("alluxio.master.journal.folder"))
        state.open()
        try:
            node = await asyncio.to_thread(
                JournalNode.open,
                conf.text("alluxio.master.journal.folder"),
                self_address=own,
                peers=members,
                transport=self._transport(),
                options=replace(
                    JournalOptions.of(conf), feature_level=features.HIGHEST, wait_for_space_s=WAIT_FOR_SPACE_S
                ),
                may_join=len(members) > 1,
            )
            try:
                await self._serve(state, node)
            finally:
                await node.stop()
        finally:
            state.close()
        if self._failure is not None:
            raise self._failure
        return 0

    def _transport(self) -> Transport | None:
        """Return the transport of the journal between this member and its peers; None for a single master."""
        if self._ratis is None:
            return None
        conf, own = self._conf, self._own_journal_address
        limit = conf.size_bytes("alluxio.master.embedded.journal.transport.max.inbound.message.size")
        return GrpcTransport(
            Peer.at(own),
            conf.text("alluxio.master.bind.host"),
            split(own)[1],
            options=TransportOptions(message_size_max_bytes=limit, tls=self._tls),
            more_handlers=self._ratis.handlers(),
            holder_of=proc.holder_of,
            admission=self._admission,
        )

    async def _serve(self, state: DurableState, node: JournalNode) -> None:
        conf = self._conf
        groups = group_mapping(conf)
        user = conf.text_or_none("alluxio.security.login.username") or process_user()
        addresses = rpc_addresses(conf)
        rpc_address = functools.partial(rpc_address_of, conf, addresses)
        master = Master(
            conf,
            state.store,
            node,
            groups,
            SystemClock(),
            user,
            self._fail,
            address_of=rpc_address,
            free_bytes=state.store.free_bytes,
        )
        await check_root_storage(conf, master.file_system, is_new=node.is_new)
        await master.unshared_root.start()
        master.prepare_with(master.unshared_root.before_serving)
        listener = bind(
            conf.text("alluxio.master.web.bind.host"),
            conf.integer("alluxio.master.web.port"),
            "alluxio.master.web.port",
        )
        metastore = Path(conf.text("alluxio.master.metastore.dir"))
        disk = JournalDiskWatch(Path(conf.text("alluxio.master.journal.folder")), state.snapshots, metastore)
        pages = MasterPages(master, node.status, disk, self._host, self._own_journal_address, rpc_address, self._tls)
        backups = Backups(conf, lambda: state.frozen(self._shorten(node)), master.clock.now_ms)
        numbers = MasterNumbers(master, node, state, disk, backups, rpc_address, pages.recent_problems, self._tls)
        level = LevelRise(master, master.pipeline.submit, node.status, lambda: master.configuration.conf, master.clock)
        master.prepare_with(level.before_serving)
        has_certificates = self._tls is not None and (self._tls.is_mutual or self._tls.is_secure)
        workers_allowed = WorkerAdmission(conf.items(WORKERS_ALLOWED), has_certificates=has_certificates)
        process = ProcessService(conf, numbers.text, master.file_system.check_superuser)
        credentials = Credentials(master.file_system, master.committed_state, conf)
        verifier = Verifier(credentials.judge, check_interval_s(conf), caches=False)
        is_secure = self._tls is not None and self._tls.is_secure
        if is_secure and self._admission is not None:
            self._admission.revoked = credentials.revoked()  # before the journal's port opens
        guard = Guard(conf, verifier, master.file_system.check_superuser) if is_secure else None
        web = WebServer(pages.application(numbers.routes(), guard), listener, self._tls)
        parts = Parts(
            master=master,
            status=lambda: self._status(master, node, rpc_address),
            members=lambda: [rpc_address(peer.id) for peer in node.status().configuration.peers],
            refusal=lambda: node.refusal,
            journal=self._journal_administration(node, master, web.port, level, pages, rpc_address),
            waits=pages.hosts.waits,
            checkpoint=lambda: state.checkpoint(self._shorten(node)),
            backups=backups,
            numbers=numbers.read,
            snapshots=self._snapshot_service(state, node, master),
            credentials=credentials,
            workers_allowed=workers_allowed,
            masters_allowed=self._admission,
            level_progress=lambda: level.progress,
        )
        served = [*handlers(parts), *handlers_of(process_service.SERVICE, process)]
        if not is_secure:
            host_paths = HostPaths(conf, master.file_system, backups, parts.members, self._options_to_masters(user))
            served = host_paths.guarded(served)
        if self._recovery is not None:
            from pyalluxio.processes.master.recovery_service import SERVICE, RecoveryService

            recoveries = RecoveryService(self._recovery, master, parts.members, credentials.is_revoked, self._fail)
            served += handlers_of(SERVICE, recoveries, authenticated=False)
        access = Access(master.file_system.check_superuser, audit_of_refusals(master))
        of_pages = with_administration_audited(master, served)
        if conf.boolean(SECURE):
            served, of_pages = of_pages, access.enforced(of_pages)
        pages.own_calls.serve(of_pages, times=master.call_times, on_fatal=self._fail)
        options = server_options(conf, "master", self._tls)
        server_of = functools.partial(
            Server,
            authenticator=dataclasses.replace(
                authenticator(conf, groups, verifier), on_login=master.metrics.programs.login
            ),
            on_fatal=self._fail,
            times=master.call_times,
            access=access,
        )
        server = server_of(
            conf.text("alluxio.master.bind.host"),
            conf.integer("alluxio.master.rpc.port"),
            served,
            options=options,
            direct_port=direct_port(conf, "master"),
        )
        await server.start()
        official = OfficialLeader(conf, master.other_leader, self._options_to_masters(user), master.clock.now_ms)
        job_server_of = functools.partial(
            server_of, options=dataclasses.replace(options, descriptors_share=JOB_PORT_SHARE)
        )
        job_port = JobPort(job_port_of(conf), job_handlers(parts, served, official), job_server_of)
        self._rpc_port, self._web_port = pages.rpc_port, pages.web_port = server.port, web.port
        report = self._standby_report(master, user, pages.hosts, level)
        catch_up = self._catch_up(state, node, master, user, rpc_address)
        try:
            web.start()
            seen = LeaderSeen(metastore)
            master.takeovers.begin(seen.last_ms())
            reserve = state.store.keep_reserve(node.state_full, state.installing().locked)
            master.look_after(reserve.run(), "reserve of the metastore")
            node.start(
                asyncio.get_running_loop(),
                master.pipeline.on_committed,
                self._on_role(master, node, report),
                self._fail,
                applied_index=master.pipeline.applied_index,
                applied_term=master.pipeline.applied_term,
                on_snapshot_wanted=catch_up.wanted,
            )
            master.start()
            await job_port.start()
            master.look_after(
                take_snapshots(
                    state,
                    lambda: node.status().log_size_bytes,
                    self._shorten(node),
                    conf.size_bytes("alluxio.master.embedded.journal.snapshot.log.size"),
                    # Whole segments are deleted, and the newest one stays.
                    retained_bytes=conf.size_bytes("alluxio.master.embedded.journal.log.retained.size")
                    + 2 * conf.size_bytes("alluxio.master.journal.log.size.bytes.max"),
                ),
                "snapshots of the namespace",
            )
            master.look_after(catch_up.run(), "catching up by a snapshot")
            master.look_after(restarted(level.run, "rise of the feature level"), "rise of the feature level")
            if conf.boolean(SECURE):
                master.look_after(restarted(credentials.remove_expired, "expired tokens"), "expired tokens")
                if self._admission is not None:
                    following = functools.partial(_follow_revocations, self._admission, credentials, conf)
                    master.look_after(restarted(following, "revoked masters"), "revoked masters")
            if self._recovery is not None:
                master.look_after(restarted(recoveries.watch, "later recoveries"), "later recoveries")
            daily = DailyBackup(conf, backups, lambda: master.is_serving, master.clock.now_ms)
            if daily.is_wanted:
                master.look_after(restarted(daily.run, "daily backups"), "daily backups")
            # The other tasks are essential; this one only fills a row of a report.
            master.look_after(restarted(report.run, "reports of a standby"), "reports of a standby")
            master.look_after(restarted(pages.keep_history, "history for charts"), "history for charts")
            master.look_after(restarted(pages.hosts.run, "watch of this host"), "watch of this host")
            keeping = functools.partial(seen.keep, lambda: bool(node.status().leader))
            master.look_after(restarted(keeping, "record of leaders"), "record of leaders")
            if self._ratis is not None:
                self._ratis.serve(node, asyncio.get_running_loop(), lambda: state.checkpoint(self._shorten(node)))
                joining = Joining(
                    node,
                    self._own_journal_address,
                    journal_addresses(conf),
                    self._tls,
                    functools.partial(self._have_this_one_admitted, user),
                    features.HIGHEST,
                )
                master.look_after(joining.run(), "joining the quorum")
                assert self._admission is not None, "a master with peers always has an admission"
                introductions = Introductions(
                    node,
                    self._own_journal_address,
                    ListedJournals(conf),
                    self._admission,
                    functools.partial(ask_journal, tls=self._tls),
                )
                master.look_after(restarted(introductions.run, "introductions"), "introductions")
            announcement = asyncio.create_task(self._announce(master, node, server.port, web.port))
            await self._stop.wait()
            announcement.cancel()
            if self._failure is None:
                await hand_over(node)
        finally:
            log.info("The master stops.")
            # Time for running calls to end; a call that waits for a storage would delay the exit.
            master.recalls.stop()
            giving_up = asyncio.get_running_loop().call_later(STOP_GRACE_S, master.file_system.give_up)
            await asyncio.gather(server.stop(STOP_GRACE_S), job_port.stop(STOP_GRACE_S))
            await official.close()
            giving_up.cancel()
            await web.stop()
            await pages.close()
            await verifier.close()
            await backups.stop()
            await numbers.close()
            await master.stop()

    def _on_role(self, master: Master, node: JournalNode, report: StandbyReport) -> Any:
        exits = self._conf.boolean("alluxio.master.journal.exit.on.demotion")
        led = False

        def on_role(change: RoleChange) -> None:
            nonlocal led
            log.info(
                "This master is %s in term %d; leader: %s.", change.role.value, change.term, change.leader or "none"
            )
            clock = master.clock
            master.takeovers.role_changed(change, node.status().peers, clock.monotonic_s(), clock.now_ms())
            master.pipeline.on_role(change)
            if change.leader:
                self._knows_leader.set()
            report.role_changed()
            if change.is_removed:
                self._fail(RemovedFromQuorum(self._removed_text()))
            leads = change.role is Role.LEADER
            if exits and led and not leads:
                log.info("This master exits, as set by alluxio.master.journal.exit.on.demotion.")
                self._stop.set()
            led = leads

        return on_role

    async def _announce(self, master: Master, node: JournalNode, rpc_port: int, web_port: int) -> None:
        """Notify the starter once this master serves or is a standby."""
        serving = asyncio.create_task(master.wait_until_serving())
        others = asyncio.create_task(self._knows_leader.wait())
        try:
            if self._ratis is None:
                await serving
            else:
                while not (await asyncio.wait([others], timeout=ANNOUNCE_AFTER_S))[0]:
                    if not node.is_joining or node.refusal is not None:
                        break
                # A newcomer follows a leader before it is let in, or not.
                until_s = time.monotonic() + ANNOUNCE_AFTER_S
                while node.refusal is None and time.monotonic() < until_s:  # noqa: ASYNC110 - the driver knows
                    await asyncio.sleep(ANSWER_LOOK_S)
                if master.pipeline.leads:
                    await serving
        finally:
            serving.cancel()
            others.cancel()
        ready.announce(
            rpc=f"{self._host}:{rpc_port}",
            web=f"{self._host}:{web_port}",
            journal=self._own_journal_address,
        )

    def _removed_text(self) -> str:
        start = "process start master" if self._recovery is None else "up"
        return (
            f"This master, {self._own_journal_address}, was removed from the quorum and exits. To add it again, run "
            f"`alluxio journal format` on this host, then `alluxio {start}`."
        )

    def _standby_report(self, master: Master, user: str, hosts: HostFacts, level: LevelRise) -> StandbyReport:
        conf = self._conf
        key = "alluxio.master.standby.heartbeat.interval"
        options = self._options_to_masters(user)
        identity = Identity(
            self._host,
            self._rpc_port,
            master.start_time_ms,
            conf.text("alluxio.version"),
            self._own_journal_address,
            lambda: properties_of(master.configuration.conf, *OF_A_MASTER),
            hosts.of_standby,
        )
        return StandbyReport(
            identity,
            LeaderFinder.of(conf, list(rpc_addresses(conf).values()), options),
            lambda address: Channel(address, options),
            lambda: master.pipeline.stands_by,
            interval_s=conf.duration_ms(key) / 1000 if conf.is_set_by_user(key) else REPORT_INTERVAL_S,
            evidence=master.evidence,
            on_level_progress=level.inherit,
        )

    def _options_to_masters(self, user: str) -> ChannelOptions:
        authentication = self._conf.enum("alluxio.security.authentication.type")
        return ChannelOptions(user=user, authentication=authentication, tls=self._tls)

    def _shorten(self, node: JournalNode) -> Callable[[Index], None]:
        """Return the callback that gets the index of each snapshot."""
        kept_bytes_max = KEPT_SNAPSHOTS * self._conf.size_bytes("alluxio.master.embedded.journal.snapshot.log.size")
        return lambda index: node.state_durable(purgeable(node.status(), index, kept_bytes_max))

    def _snapshot_service(self, state: DurableState, node: JournalNode, master: Master) -> RaftJournalService:
        return RaftJournalService(
            state.snapshots,
            lambda: state.checkpoint(self._shorten(node)),
            state.pace,
            applied_index=lambda: master.pipeline.applied_index,
            leads=lambda: master.pipeline.leads,
            chunk_bytes=self._conf.size_bytes("alluxio.master.embedded.journal.snapshot.replication.chunk.size"),
        )

    def _catch_up(
        self, state: DurableState, node: JournalNode, master: Master, user: str, rpc_address: Callable[[str], str]
    ) -> CatchUp:
        """Return the function that fetches a snapshot when the log alone is not enough to catch up."""
        conf = self._conf
        options = self._options_to_masters(user)

        def others() -> list[str]:
            # A member that is only joining may not know the quorum yet, and knows the list that it was given.
            addresses = {peer.address for peer in node.status().peers} | {*journal_addresses(conf)}
            return [rpc_address(Peer.at(address).id) for address in sorted(addresses - {self._own_journal_address})]

        fetch = SnapshotFetch(
            state.snapshots,
            others,
            lambda address: Channel(address, options),
            FetchOptions(
                conf.duration_ms("alluxio.master.journal.request.info.timeout") / 1000,
                conf.duration_ms("alluxio.master.journal.request.data.timeout") / 1000,
            ),
        )
        return CatchUp(state, node, fetch, master.state_replaced)

    def _journal_administration(
        self,
        node: JournalNode,
        master: Master,
        web_port: int,
        level: LevelRise,
        pages: MasterPages,
        rpc_address: Callable[[str], str],
    ) -> JournalMasterClientService:
        """Return the service that shows the quorum and changes it."""
        return JournalMasterClientService(
            node,
            self._own_journal_address,
            lambda: master.is_serving,
            unavailable_after_ms=self._conf.duration_ms("alluxio.master.embedded.journal.election.timeout.max"),
            web_port=web_port,
            leader_rpc_address=master.other_leader,
            rpc_address=rpc_address,
            admit=None if self._admission is None else functools.partial(self._admit, master),
            check_superuser=master.file_system.check_superuser,
            feature_level=level.level,
            feature_level_outlook=level.outlook,
            problems=pages.problems,
            leaders=master.takeovers.leaders,
        )

    def _admit(self, master: Master, user: str, address: str) -> None:
        master.file_system.check_superuser(user)
        assert self._admission is not None
        self._admission.invite(address)
        log.info("%s may join the quorum: %s allowed it.", address, user or "a user without a name")

    async def _have_this_one_admitted(self, user: str) -> None:
        """Ask the other masters, as the user that runs this one, to admit it: the leader has not done so."""
        own = f"{self._host}:{self._rpc_port}".lower()
        others = [each for each in rpc_addresses(self._conf).values() if each.lower() != own]
        quorum = QuorumAdministration(others, self._options_to_masters(user))
        try:
            await quorum.admit(self._own_journal_address)
        finally:
            await quorum.close()

    def _fail(self, error: BaseException) -> None:
        """End the process: after an internal error or on a broken disk nothing may be served."""
        if self._failure is None:
            log.critical("The master must stop: %s", error, exc_info=None if isinstance(error, AlluxioError) else error)
            self._failure = error
        self._stop.set()

    def _status(self, master: Master, node: JournalNode, rpc_address: Callable[[str], str]) -> MasterStatus:
        own = MasterRow(self._host, self._rpc_port, "PRIMARY", self._conf.text("alluxio.version"), master.start_time_ms)
        now_ms, peers = master.clock.now_ms(), node.status().configuration.peers
        others = {peer.address: rpc_address(peer.id) for peer in peers if peer.address != self._own_journal_address}
        return MasterStatus(
            leader_address=f"{self._host}:{self._rpc_port}",
            rpc_port=self._rpc_port,
            web_port=self._web_port,
            start_time_ms=master.start_time_ms,
            cluster_id=master.cluster_id(),
            masters=[own, *master.masters.rows(now_ms, others)],
            raft_addresses=[peer.address for peer in peers],
            configurations=master.masters.configurations(now_ms),
            unheard=master.masters.unheard(now_ms, others),
        )


async def _follow_revocations(admission: Admission, credentials: Credentials, conf: Configuration) -> None:
    while True:
        await asyncio.sleep(check_interval_s(conf))
        admission.revoked = credentials.revoked()


async def hand_over(node: JournalNode) -> None:
    """If this member leads, transfer the leadership to one that answers; a bounded attempt."""
    status = node.status()
    if status.role is not Role.LEADER or len(status.configuration.voters) == 1:
        return
    try:
        await node.transfer_leadership(None, HAND_OVER_S)
    except AlluxioError as error:
        log.warning("No other master took over the leadership before this one stopped: %s", error)
    else:
        log.info("Another master has taken over.")
