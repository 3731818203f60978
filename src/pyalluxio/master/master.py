"""One master's parts: state, write path, workers, services; and what happens when it gains or loses leadership."""

from __future__ import annotations

import asyncio
import logging
import random
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from typing import Any

from pyalluxio.client.admin.block_fetches import BlockFetches
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import end_tasks
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, NotLeader, Unavailable
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import Entry
from pyalluxio.journal.node import JournalNode
from pyalluxio.master.backup.restore import UNUSABLE_BACKUP, Restore
from pyalluxio.master.blocks import removals
from pyalluxio.master.blocks.block_master import BlockMaster, BlockMasterOptions
from pyalluxio.master.blocks.lost_file_watch import LostFileWatch
from pyalluxio.master.blocks.worker_drain import WorkerDrain
from pyalluxio.master.clock import Clock
from pyalluxio.master.cluster.cache_use import CacheUse
from pyalluxio.master.cluster.cluster_metrics import ClusterMetrics
from pyalluxio.master.cluster.evidence_messages import EvidenceMessages
from pyalluxio.master.cluster.masters import Masters
from pyalluxio.master.cluster.owned_bytes import owned_bytes
from pyalluxio.master.cluster.shares import Shares, pin_ledger_of
from pyalluxio.master.cluster.takeovers import Takeovers
from pyalluxio.master.cluster.unshared_root import UnsharedRoot
from pyalluxio.master.cluster.worker_news import WorkerNews
from pyalluxio.master.commit.path_locks import PathLocks
from pyalluxio.master.commit.pipeline import Pipeline
from pyalluxio.master.forgetting.forgetting import Forgetting
from pyalluxio.master.forgetting.used_inodes import UsedInodes
from pyalluxio.master.jobs.copy.copy_calls import CopyCalls
from pyalluxio.master.jobs.copy.copy_run import CopyKind, CopyParts
from pyalluxio.master.jobs.job import JobKind
from pyalluxio.master.jobs.jobs import Jobs
from pyalluxio.master.jobs.load.load_calls import LoadCalls
from pyalluxio.master.jobs.load.load_run import LoadKind, LoadParts
from pyalluxio.master.jobs.load.loads import Loads
from pyalluxio.master.jobs.load.object_loads import Ownership
from pyalluxio.master.jobs.on_master.free_run import FreeKind
from pyalluxio.master.jobs.on_master.persist_run import PersistKind
from pyalluxio.master.jobs.on_master.sync_run import SyncKind
from pyalluxio.master.jobs.scheduling.dispatcher import Dispatcher
from pyalluxio.master.jobs.scheduling.scheduler import Limits
from pyalluxio.master.leases.held_objects import HeldObjects
from pyalluxio.master.leases.owned_objects import OwnedObjects
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.namespace.operations import FileSystemMaster, settings_of
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.namespace.sync.watched_paths import WatchedPaths
from pyalluxio.master.ops import block_records, bootstrap, intents, path_properties
from pyalluxio.master.ops.context import BlockLocation
from pyalluxio.master.periodic import PeriodicChecks, PeriodicSettings
from pyalluxio.master.persist.block_copier import BlockCopier
from pyalluxio.master.persist.given_up_files import GivenUpFiles
from pyalluxio.master.persist.held_files import HeldFiles
from pyalluxio.master.persist.overflowed_blocks import OverflowedBlocks
from pyalluxio.master.persist.persistence import Persistence
from pyalluxio.master.persist.pinned_files import PinnedFiles
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.persist.reconciler import Reconciler
from pyalluxio.master.replication.replication import Replication
from pyalluxio.master.replication.worker_calls import WorkerCalls
from pyalluxio.master.restarting_task import restarted
from pyalluxio.master.rpc.calls_under_way import CallsUnderWay
from pyalluxio.master.rpc.configuration_service import CurrentConfiguration
from pyalluxio.master.rpc.files.hold_service import HoldService
from pyalluxio.master.rpc.leader_calls import LeaderCalls
from pyalluxio.master.rpc.security.audit_log import AuditLog
from pyalluxio.master.sessions.leftovers import Leftovers
from pyalluxio.master.sessions.sessions import Sessions
from pyalluxio.master.state import stale_trees
from pyalluxio.master.state.effects import (
    BlockRecorded,
    DeleteGivenUp,
    Effect,
    FileGrew,
    FreeBlocks,
    MountRemoved,
    Moved,
    PersistFile,
    UploadDeleted,
)
from pyalluxio.master.state.tx import BLOCKS, CLUSTER_ID, INODES, PATH_PROPERTIES, TEXTS, Store, View, WriteTx
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.leases import OWNED_BYTES_MAX
from pyalluxio.wire.server.call_times import CallTimes

log = logging.getLogger(__name__)

OVERDUE_HEARTBEATS = 2

# Delay before a new leader that cannot begin to serve, because of a full disk or a lost quorum, tries again.
SERVE_RETRY_S = 0.2
# How long a new leader delays its service to complete earlier changes; paths of unfinished ones stay locked.
COMPLETE_WAIT_S = 1.0


class StoreBlockMetadata:
    """Block records of the committed state, for the block master."""

    def __init__(self, store: Store, is_reserved: Callable[[int], bool]) -> None:
        """is_reserved  whether the file with an id is yet to be created"""
        self._store = store
        self._is_reserved = is_reserved

    def block_length(self, block_id: int) -> int | None:
        with self._store.read() as tx:
            return tx.get(BLOCKS, block_id)

    def unknown_blocks(self, block_ids: Sequence[int]) -> list[int]:
        with self._store.read() as tx:
            return [block_id for block_id in block_ids if tx.get(BLOCKS, block_id) is None]

    def is_reserved(self, block_id: int) -> bool:
        return self._is_reserved(file_id_of_block(block_id))

    def is_listed(self, block_id: int) -> bool:
        with self._store.read() as tx:
            inode = tx.get(INODES, file_id_of_block(block_id))
        return inode is not None and block_id in inode.block_ids

    def is_orphan(self, block_id: int) -> bool:
        if self.is_reserved(block_id):
            return False
        with self._store.read() as tx:
            inode = tx.get(INODES, file_id_of_block(block_id))
        return inode is None or (inode.completed and block_id not in inode.block_ids)

    def removals(self) -> Mapping[str, removals.Removal]:
        with self._store.read() as tx:
            return removals.recorded(tx)


class StorePathConfiguration:
    """The journaled defaults of paths, for the configuration service."""

    def __init__(self, store: Store, master: Master) -> None:
        self._store = store
        self._master = master

    def path_properties(self) -> Mapping[str, Mapping[str, str]]:
        with self._store.read() as tx:
            return dict(tx.scan(PATH_PROPERTIES))

    async def add_path_properties(self, path: str, properties: Mapping[str, str]) -> None:
        await self._master.pipeline.prepare((path,))
        await self._master.file_system.write(None, lambda context: path_properties.add(context, path, properties))
        if properties.get("alluxio.user.file.writetype.default") == "ASYNC_THROUGH":
            self._master.file_system.costly_writes.forget(path)

    async def remove_path_properties(self, path: str, keys: Sequence[str]) -> None:
        await self._master.pipeline.prepare((path,))
        await self._master.file_system.write(None, lambda context: path_properties.remove(context, path, keys))


class BlockPlaces:
    """The live copies of blocks, as operations and statuses see them."""

    def __init__(self, blocks: BlockMaster) -> None:
        self._blocks = blocks

    def locations(self, block_id: int) -> Sequence[BlockLocation]:
        tiers = self._blocks.options.global_tiers
        return [
            BlockLocation(
                message.workerId,
                message.workerAddress,
                message.tierAlias,
                message.mediumType,
                tiers.index(message.tierAlias) if message.tierAlias in tiers else len(tiers),
            )
            for message in self._blocks.locations(block_id)
        ]

    def partly_cached(self, block_id: int) -> tuple[int, int]:
        held = self._blocks.registry.partial.of(block_id)
        if not held:
            return 0, 0
        in_memory = (pages.held_bytes for pages in held if pages.tier_alias == self._blocks.options.global_tiers[0])
        return max(pages.held_bytes for pages in held), max(in_memory, default=0)

    def in_safe_mode(self, now_ms: int) -> bool:
        return not self._blocks.safe_mode.is_over(now_ms)

    def may_lack_some(self, now_ms: int) -> bool:
        return not self._blocks.safe_mode.is_settled(now_ms)

    def drop(self, block_ids: Sequence[int]) -> None:
        self._blocks.registry.free_blocks(block_ids)

    def adopt(self, block_ids: Sequence[int]) -> None:
        registry = self._blocks.registry
        for block_id in block_ids:
            registry.unknown.forget(block_id)
            if not registry.blocks.workers_of(block_id):  # it has vanished during the commit
                registry.blocks.lose(block_id)


class Master:
    """The parts of one master on one event loop; `processes.master` gives it sockets, files and signals.

    Each part is built after those that it uses. Events that go the other way, such as commits, moved blocks and
    changes of the leadership, come to this class, which passes them on.
    """

    def __init__(
        self,
        conf: Configuration,
        store: Store,
        node: JournalNode,
        groups: GroupMapping,
        clock: Clock,
        user: str,
        on_fatal: Callable[[BaseException], None],
        rng: random.Random | None = None,
        address_of: Callable[[str], str] = lambda peer: peer,
        *,
        free_bytes: Callable[[], float],
    ) -> None:
        """address_of  the RPC address of the member with this id of the journal's quorum
        free_bytes  the free space on the disk of the store
        """
        self.conf = conf
        self.clock = clock
        self._commits = 0
        self.start_time_ms = clock.now_ms()
        self._on_fatal = on_fatal
        self._address_of = address_of
        self._store = store
        locks = PathLocks()
        self.recalls = Recalls(store, clock.monotonic_s, self._properties_changed)
        self.pipeline = Pipeline(
            store,
            node,
            locks,
            on_proposal=self._proposing,
            on_commit=self._committed,
            on_fatal=on_fatal,
            on_leading=self._leading,
            monotonic_s=clock.monotonic_s,
            address_of=address_of,
            gate=self.recalls,
        )
        self.block_master = BlockMaster(
            BlockMasterOptions.of(conf),
            metadata=StoreBlockMetadata(store, lambda file_id: self.file_system.reserved.protects(file_id)),
            journal=self,
            clock=clock,
            leads=lambda: self.file_system.is_serving,
            term=lambda: self.pipeline.term,
            confirm=self.pipeline.confirmation.wait,
            on_moved=self._blocks_moved,
            on_removed=lambda block_ids: self.replication.copies_removed(block_ids),
        )
        self.masters = Masters(conf.duration_ms("alluxio.master.heartbeat.timeout"), rng or random.Random())
        self.metrics = ClusterMetrics(self.start_time_ms)
        self.call_times = CallTimes()
        self.audit = AuditLog.of(conf)
        self.takeovers = Takeovers()
        self.configuration = CurrentConfiguration(conf, clock.now_ms)
        self.path_configuration = StorePathConfiguration(store, self)
        self._used_inodes, under_way = UsedInodes(), CallsUnderWay(clock.monotonic_s)
        settings = settings_of(conf, pin_ledger_of(conf, self.block_master), self._used_inodes.note)
        self.shares = Shares(store.read, self.block_master, settings)
        self.pinned_files = PinnedFiles(store, lambda: self.shares.is_on)
        self.file_system = FileSystemMaster(
            conf,
            settings,
            store,
            self.pipeline,
            locks,
            BlockPlaces(self.block_master),
            groups,
            clock,
            user,
            rng,
            recalls=self.recalls,
            choose_container=lambda path, draw: self.leases.container_for(path, draw),
            on_listed=lambda folder, span, recursive: self.leases.listed(folder, span, recursive),
            had_calls=under_way.had_calls,
            has_unshared_root=lambda: bool(self.unshared_root.client_defaults()),
        )
        self.unshared_root: UnsharedRoot = UnsharedRoot(conf, self.file_system, store.read)
        self.calls = LeaderCalls(self.file_system.check_serving, self.pipeline.confirmation, under_way)
        options = ChannelOptions(user=user, tls=Tls.of(conf))
        self.metadata = Metadata(self.file_system, conf, lambda: self.owned)
        self.cache_use = CacheUse(
            self.metrics.reads,
            self.block_master,
            store.read,
            self.version,
            self.shares.report_for_visitor,
            self.metadata.revalidation,
            lambda shown: owned_bytes(self.block_master.registry, self.leases.worker_ids, self.owner_calls, shown),
        )
        self.evidence = EvidenceMessages(self.metadata.freshness.inheritance, store.read, clock.monotonic_s)
        self.leases = Supply(
            self.file_system, self.block_master.registry, self.recalls, self.block_master.options.grants_read_leases
        )
        block_size_bytes = conf.size_bytes("alluxio.user.block.size.bytes.default")
        self.owner_calls = OwnerCalls(self.recalls, self.leases, self.block_master.registry, options)
        self.owned: OwnedObjects = OwnedObjects(
            self.file_system, self.metadata, self.recalls, self.owner_calls, block_size_bytes
        )
        held_objects = HeldObjects(self.recalls, self.leases, self.owner_calls, self.owned)
        self.holding = HoldService(self.file_system, self.block_master, held_objects)
        self.watched_paths = WatchedPaths(self.file_system, self.metadata, conf)
        self.overflowed = OverflowedBlocks(self.file_system)
        leftovers = Leftovers(store.read)
        self.lost_files = LostFileWatch(store, self.block_master, self.overflowed, conf, leftovers.add)
        self.copier = BlockCopier(
            self.file_system.under_storages, self._holder_addresses, options, stored_at=self.overflowed.path
        )
        fetches = BlockFetches(options)
        self.persistence = Persistence(
            self.file_system,
            self.block_master.registry.blocks.workers_of,
            self.copier.write,
            conf.duration_ms("alluxio.master.persistence.max.total.wait.time"),
            self._registration_count,
            self.overflowed.__contains__,
            conf.duration_ms("alluxio.master.persistence.append.wait.time"),
            self._is_python_worker,
            self.block_master.host_reports,
        )
        self.news = WorkerNews(
            self.block_master, self.pinned_files, self.shares, self.persistence, lambda: self.masters.version
        )
        self.held_files = HeldFiles(
            self.persistence,
            self._store.read,
            lambda: sum(self.block_master.registry.capacity_on_tiers().values()),
            conf.duration_ms("alluxio.master.persistence.temporary.folder.wait.time"),
        )
        limits = Limits(
            batch_blocks=max(1, conf.integer("alluxio.job.batch.size")),
            batches_per_worker=max(1, conf.integer("alluxio.job.batches.per.worker.max")),
            batches=max(1, conf.integer("alluxio.job.batches.max")),
            bytes_per_s=max(0, conf.size_bytes("alluxio.job.bandwidth.max")) or None,
        )
        dispatcher = Dispatcher(self.block_master, limits, clock.now_ms)
        load_calls = LoadCalls(options)
        owned_bytes_max = min(OWNED_BYTES_MAX, block_size_bytes)
        ownership = Ownership(load_calls, lambda: self.leases.current_owners().of_slot, owned_bytes_max)
        loads = LoadKind(
            LoadParts(
                self.file_system,
                self.metadata,
                self.block_master,
                load_calls,
                dispatcher,
                self.leases.loading,
                ownership,
            )
        )
        copy_calls = CopyCalls(conf.with_overrides({"alluxio.security.login.username": user}), options)
        copies = CopyKind(CopyParts(self.file_system, self.metadata, self.block_master, copy_calls, dispatcher))
        self.jobs = Jobs(
            self.file_system,
            self.metadata,
            {
                JobKind.LOAD: loads,
                JobKind.COPY: copies,
                JobKind.MOVE: copies,
                JobKind.PERSIST: PersistKind(self.file_system, self.persistence, self.held_files),
                JobKind.FREE: FreeKind(self.file_system, self.metadata, self.block_master),
                JobKind.SYNC: SyncKind(self.file_system, self.metadata),
            },
            dispatcher,
            (load_calls, copy_calls),
            conf.duration_ms("alluxio.job.retention.time"),
        )
        self.loads = Loads(self.jobs, loads)
        self.replication = Replication(
            self.file_system,
            self.block_master,
            WorkerCalls(options),
            conf.duration_ms("alluxio.master.replication.check.interval"),
        )
        self.reconciler = Reconciler(self.file_system, self.persistence, self.overflowed.needs, block_size_bytes)
        self.publications = Publications(
            self.file_system, self.reconciler, self.persistence, self.metadata.path_sync.resync
        )
        self.persistence.publications = self.publications
        self.given_up_files = GivenUpFiles(self.file_system, self.publications)
        session_timeout_s = conf.duration_ms("alluxio.master.session.timeout") / 1000
        self.sessions = Sessions(self.file_system, self.publications, leftovers, session_timeout_s)
        self.forgetting = Forgetting(
            conf,
            self.file_system,
            self.metadata,
            self.block_master.holds,
            self.recalls,
            self.jobs.running_paths,
            self.block_master.registry.blocks.is_parked,
            self._used_inodes,
            free_bytes,
        )
        self.restore = Restore(conf, store, self.pipeline, self.recalls, user)
        self._drain = WorkerDrain(self.file_system, self.block_master, fetches.copy, self.persistence)
        # `_end_if_failed` logs their errors.
        self._tasks = BackgroundTasks(expected=Exception)
        self._leading_tasks = BackgroundTasks(expected=Exception)
        self._serving = asyncio.Event()
        self._preparations: list[Callable[[], Awaitable[None]]] = []

    def _blocks_moved(self, block_ids: Sequence[int]) -> None:
        self.leases.blocks_moved(block_ids)
        self._used_inodes.note_all(map(file_id_of_block, block_ids))

    def _properties_changed(self) -> None:
        self.metadata.revalidation.properties_changed()

    @property
    def is_serving(self) -> bool:
        return self.file_system.is_serving and self.pipeline.is_leading

    # --- life ------------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start the background work that does not depend on the role: tracking workers."""
        self._spawn(self.block_master.run(), "block-master", self._tasks)
        self._spawn(restarted(self.cache_use.run, "cache-use"), "cache-use", self._tasks)
        self._spawn(restarted(self.cache_use.take_censuses, "cache-census"), "cache-census", self._tasks)
        self._spawn(restarted(self.shares.run, "shares"), "shares", self._tasks)
        # So that a new leader has the list when all workers ask for it at once.
        self._spawn(self.pinned_files.read(), "pinned-files", self._tasks)

    def look_after(self, work: Coroutine[Any, Any, None], name: str) -> None:
        """Run a background task of the surrounding process until this master stops; if it fails, the process ends."""
        self._spawn(work, name, self._tasks)

    def prepare_with(self, step: Callable[[], Awaitable[None]]) -> None:
        """Run a step of the surrounding process whenever this master begins to lead, until it succeeds; then serve."""
        self._preparations.append(step)

    async def stop(self) -> None:
        """End every background task and close the under storages."""
        self.file_system.is_serving = False
        self.file_system.give_up()
        self.recalls.stop()
        await end_tasks([*self._tasks, *self._leading_tasks])
        await self.owner_calls.close()
        await self.file_system.under_storages.close()
        if self.audit is not None:
            await asyncio.to_thread(self.audit.close)

    def _spawn(self, work: Coroutine[Any, Any, None], name: str, tasks: BackgroundTasks) -> asyncio.Task[None]:
        """Run a background task; if it fails, the process ends, since nothing else does its work."""
        task = tasks.start(work, name)
        task.add_done_callback(self._end_if_failed)
        return task

    def _end_if_failed(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            log.critical("The background task %s failed.", task.get_name(), exc_info=error)
            self._on_fatal(error)

    # --- leadership ------------------------------------------------------------------------------------------------

    def _leading(self, leads: bool) -> None:
        self.file_system.reset_ids()
        if leads and self.recalls.is_stopping:  # the journal runs until the end, and may win an election
            return
        if leads:
            self.recalls.take_over()
            self.leases.reset()
            self._spawn(self._begin_to_serve(), "begin-to-serve", self._leading_tasks)
            return
        self.file_system.is_serving = False
        self._serving.clear()
        self.block_master.lost_leadership()
        self.metadata.freshness.inheritance.clear(self.clock.monotonic_s())
        reason = self.pipeline.not_leading()
        self.recalls.step_down(reason)
        self.leases.reset()
        for task in self._leading_tasks:
            task.cancel(reason)
        self.calls.end(reason, spared=self.pipeline.awaiting_outcome())
        self._spawn(self.owner_calls.close(), "close-owner-calls", self._tasks)

    async def wait_until_serving(self) -> None:
        """Return once this master leads and serves."""
        await self._serving.wait()

    async def _begin_to_serve(self) -> None:
        """Prepare the state of a new leader, then serve.

        Raises:   ConfigurationError, DataLoss, …: the journal is to begin with a backup that cannot be used.
        """
        cluster_id = str(uuid.uuid4())
        while True:
            try:
                await self.restore.run()
                self.file_system.reset_ids()
                await self.pipeline.submit(
                    lambda batch: bootstrap.run(self.file_system.context_of(batch), cluster_id),
                )
                for step in self._preparations:
                    await step()
                break
            except NotLeader:
                if not self.pipeline.is_leading:
                    return
            except UNUSABLE_BACKUP:
                raise
            except AlluxioError as error:
                log.warning("This master leads and cannot serve yet: %s", error)
            await asyncio.sleep(SERVE_RETRY_S)
        self.metadata.reset()
        with self._store.read() as tx:
            self.metadata.stale.take_over(stale_trees.stored_in(tx))
        self.masters.clear(self.clock.now_ms())
        self.block_master.gained_leadership()
        self.reconciler.take_over()
        self.sessions.take_over()
        await self._complete_changes()
        self.persistence.finish_publications()
        await asyncio.sleep(0)  # lets them take their locks
        self.file_system.is_serving = True
        self._serving.set()
        self.takeovers.serves(self.clock.monotonic_s())
        self._spawn(self.persistence.run(), "persistence", self._leading_tasks)
        checks = PeriodicChecks(
            PeriodicSettings.of(self.conf), self.file_system, self.metadata, self.block_master, self.overflowed.may_have
        )
        self._spawn(checks.run(), "periodic-checks", self._leading_tasks)
        self._spawn(restarted(self._drain.run, "worker-drain"), "worker-drain", self._leading_tasks)
        self._spawn(restarted(self.metadata.stale.run, "stale-marks"), "stale-marks", self._leading_tasks)
        self._spawn(restarted(self.reconciler.run, "reconciler"), "reconciler", self._leading_tasks)
        self._spawn(restarted(self.given_up_files.run, "given-up-files"), "given-up-files", self._leading_tasks)
        self._spawn(restarted(self.sessions.run, "sessions"), "sessions", self._leading_tasks)
        self._spawn(restarted(self.overflowed.run, "overflowed-blocks"), "overflowed-blocks", self._leading_tasks)
        self._spawn(restarted(self.lost_files.run, "lost-files"), "lost-files", self._leading_tasks)
        self._spawn(restarted(self.forgetting.run, "forgetting"), "forgetting", self._leading_tasks)
        self._spawn(restarted(self.jobs.run, "jobs"), "jobs", self._leading_tasks)
        self._spawn(restarted(self.watched_paths.run, "watched-paths"), "watched-paths", self._leading_tasks)
        self._spawn(restarted(self.replication.run, "replication"), "replication", self._leading_tasks)
        self._spawn(restarted(self.leases.run, "leases"), "leases", self._leading_tasks)
        access_times = self.file_system.access_times
        self._spawn(access_times.run(self.file_system.write_access_times), "access-times", self._leading_tasks)
        log.info("This master leads and serves.")

    async def _complete_changes(self) -> None:
        """Complete the changes that an earlier leader began, or at least lock their paths.

        This comes first: files that were moved in a storage have to be moved in the namespace, too.
        """
        with self.file_system.view() as context:
            unfinished = intents.unfinished(context.tx)
        tasks = [
            self._spawn(self.file_system.whole_changes.finish(one), "complete-change", self._leading_tasks)
            for one in unfinished
        ]
        if tasks:
            log.info("%d changes that an earlier leader began are to be completed.", len(tasks))
            # Workers call only a leader that serves, so a change that waits for a recall cannot end before that.
            ends = [asyncio.create_task(each) for each in (asyncio.wait(tasks), self.recalls.has_waited.wait())]
            try:
                await asyncio.wait(ends, timeout=COMPLETE_WAIT_S, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for end in ends:
                    end.cancel()

    async def state_replaced(self) -> None:
        """Drop everything derived from the previous state: the store now holds another one, from a snapshot.

        Raises:   InvariantViolated: this master leads.
        """
        self.pipeline.restored()
        self._commits += 1
        self.pinned_files.state_replaced()
        self.shares.state_replaced()
        self._spawn(self.pinned_files.read(), "pinned-files", self._tasks)
        self.metadata.reset()
        self.metadata.freshness.inheritance.clear(self.clock.monotonic_s())
        self.block_master.state_replaced()
        # Mounts may have other targets now; each is opened again at its first use.
        await self.file_system.under_storages.close()

    def cluster_id(self) -> str:
        with self._store.read() as tx:
            return tx.get(TEXTS, CLUSTER_ID) or ""

    def other_leader(self) -> str:
        """Return the RPC address of the other master that leads; "" if there is none."""
        return self._address_of(self.pipeline.leader) if self.pipeline.stands_by else ""

    def committed_state(self) -> View:
        """Return a view of the last committed state, whatever this master's role; close it, preferably using `with`."""
        return self._store.read()

    def version(self) -> int:
        """Return a number that rises with every change that a status call can show."""
        return self._commits + self.block_master.registry.blocks.version + self.metadata.times.version

    # --- commits ---------------------------------------------------------------------------------------------------

    def _proposing(self, batch: WriteTx) -> None:
        if self.file_system.settings.is_secure:
            self.holding.check_deletions(batch)

    def _committed(
        self, entries: Sequence[Entry], changed: frozenset[int], effects: Sequence[Effect], led: bool
    ) -> None:
        """Carry out the effects of a committed batch outside the state."""
        self._commits += 1
        self.pinned_files.committed(effects)
        self.shares.committed(changed, effects)
        self.lost_files.changed(changed)
        self.block_master.registry.partial.files_changed(changed)
        if led:
            self.metadata.freshness.committed(entries)
            self.leases.inodes_changed(changed)
            self._used_inodes.note_all(changed)
            self.replication.changed(changed)
        else:
            self.metadata.freshness.applied(entries)
        for effect in effects:
            match effect:
                case BlockRecorded():
                    # On standbys, too: the loss of an unknown block would go unnoticed once they lead.
                    self.block_master.registry.unknown.forget(effect.block_id)
                case FreeBlocks():
                    self.block_master.delete_blocks(effect.block_ids)
                case PersistFile() if led and effect.may_be_held:
                    self.held_files.add(effect.inode_id, self.clock.now_ms())
                case Moved() if led:
                    self.held_files.moved(effect.inode_id)
                case PersistFile() if led:
                    self.persistence.add(effect.inode_id, effect.wait_ms)
                case FileGrew() if led:
                    self.persistence.follow(effect)
                    self.file_system.append_turns.ended(effect.inode_id)
                case DeleteGivenUp() if led:
                    self.given_up_files.add(effect.inode_id)
                case UploadDeleted() if led:
                    self.publications.uploads.folder_deleted(effect.inode_id, effect.record)
                case MountRemoved():
                    self._spawn(
                        self.file_system.under_storages.forget(effect.mount.mount_id),
                        "close-under-storage",
                        self._tasks,
                    )
        if led:
            self.persistence.forget_deleted(changed, self._store.read)

    async def are_readable(self, block_ids: Sequence[int]) -> bool:
        """Return whether each block has overflowed, or is on a worker that has shown a sign of life since this call.

        Raises:   Unavailable: a block's workers are silent, but not for long enough to tell. Clients repeat the call.
        """
        blocks, began_ms = self.block_master.registry.blocks, self.clock.now_ms()
        cached = [block_id for block_id in block_ids if block_id not in self.overflowed]
        if any(block_id in blocks.missing or not self.block_master.locations(block_id) for block_id in cached):
            return False
        interval_ms = self.conf.duration_ms("alluxio.worker.block.heartbeat.interval")
        interval_ms = max(interval_ms, self.block_master.heartbeat_pace_ms())
        for block_id in {frozenset(blocks.workers_of(block_id)): block_id for block_id in cached}.values():
            silent_ms = began_ms - self._heard_ms(block_id)
            if 0 < silent_ms <= OVERDUE_HEARTBEATS * interval_ms:
                if await self.copier.can_read(block_id):
                    continue
                await asyncio.sleep(interval_ms / 1000)  # a firewall may let workers call masters, but not the reverse
            if self._heard_ms(block_id) < began_ms:
                raise Unavailable(
                    f"The workers with block {block_id} have been silent for {silent_ms / 1000:.0f} s, so it is not "
                    "known whether the newest version of its file can still be read; try again."
                )
        return True

    def _heard_ms(self, block_id: int) -> int:
        registry = self.block_master.registry
        holders = filter(None, map(registry.worker, registry.blocks.workers_of(block_id)))
        return max((worker.last_contact_ms for worker in holders), default=0)

    def _holder_addresses(self, block_id: int) -> list[Any]:
        return [location.workerAddress for location in self.block_master.locations(block_id)]

    def _is_python_worker(self, worker_id: int) -> bool:
        worker = self.block_master.registry.worker(worker_id)
        return worker is not None and "." in worker.revision  # an official worker has the id of a commit

    def _registration_count(self, worker_id: int) -> int:
        worker = self.block_master.registry.worker(worker_id)
        return 0 if worker is None else worker.registration_count

    async def commit_block(self, block_id: int, length: int) -> None:
        """Record a block and its length; for the block master."""
        await self.file_system.write(None, lambda context: block_records.commit(context, block_id, length))

    async def commit_block_in_ufs(self, block_id: int, length: int) -> None:
        """Record a block that is stored in the under storage by itself; for the block master."""
        self.overflowed.add(block_id)
        await self.overflowed.journal(block_id)
        await self.commit_block(block_id, length)

    async def record_removal(self, name: str, removal: removals.Removal | None) -> None:
        """Record that a worker is out of service, or (None) in service again; for the block master."""
        await self.pipeline.submit(lambda batch: removals.record(batch.emit, name, removal))
