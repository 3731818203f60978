"""One run of a whole cluster from one seed: clients work while faults strike, then the cluster has to settle.

    python -m tests.sim.cluster.cluster SEED [EVENTS]       replays a run, and prints its last events

The product's longest timers are shortened (`TIMERS`), so that a run sees them expire.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import random
import sys
import tempfile
import weakref
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import Any

from pyalluxio.concurrency.retry import JITTER
from pyalluxio.errors import AlluxioError, FileIncomplete, NotFound
from pyalluxio.journal.options import JournalOptions
from pyalluxio.master.master import Master
from pyalluxio.master.state import features
from pyalluxio.master.state.validate import validate
from pyalluxio.raft.messages import Configuration, Message, PeerId
from tests.sim.checker import Violation, check
from tests.sim.cluster import leaks, servers, system, transport
from tests.sim.cluster.bucket import SCHEME, Bucket
from tests.sim.cluster.checker import DataChecker, QuorumChecker, is_only_cached
from tests.sim.cluster.damage import Damage
from tests.sim.cluster.disks import Disks
from tests.sim.cluster.faults import Faults, choose_kinds
from tests.sim.cluster.history import History, Outcome
from tests.sim.cluster.process import CURRENT, ClusterLoop, Process
from tests.sim.cluster.servers import MasterHost, ServingMaster, Worker
from tests.sim.cluster.sockets import Sockets
from tests.sim.cluster.workload import OPERATIONS, PATHS, Client, key_of
from tests.sim.member import Member
from tests.sim.node import SimNode
from tests.sim.world import World, peer_of

TROUBLE_S = 10.0
SETTLED_WITHIN_S = 200.0
SETTLED = "check: the cluster settles, every file can be read, and nothing leaks"
JOURNAL = JournalOptions(
    election_timeout_min_ms=1000,
    election_timeout_max_ms=2000,
    heartbeat_ms=200,
    promise_ms=600,
    free_space_min_bytes=1 << 20,
    feature_level=features.HIGHEST,
)
PROPERTIES = {
    "alluxio.security.login.username": servers.USER,
    "alluxio.master.mount.table.root.ufs": f"{SCHEME}://bucket/main",
    "alluxio.user.file.writetype.default": "ASYNC_THROUGH",
    "alluxio.master.session.timeout": "6s",
    "alluxio.master.worker.timeout": "30s",
    "alluxio.master.lost.worker.file.detection.interval": "2s",
    "alluxio.master.periodic.block.integrity.check.interval": "20s",
    "alluxio.master.ufs.outage.wait": "1500ms",
    "alluxio.worker.serving.processes": "1",
    "alluxio.user.rpc.retry.max.duration": "15s",
    "alluxio.user.block.read.retry.max.duration": "5s",
}
# By module. Each keeps its relation to the others, such as a renewal to the deadline that it extends.
TIMERS: dict[str, dict[str, object]] = {
    "journal.options": {"TICK_MS": 100},
    "wire.links.direct_link": {"CALLS_BEFORE_LINK": 2, "OPEN_AGAIN_AFTER_S": 2.0},
    "journal.driver": {"TICK_S": 0.1},
    "client.masters.renewals": {"INTERVAL_S": 3.0, "AGAIN_S": 1.0, "SILENT_MS": 20_000},
    "master.ops.live_writers": {"SILENT_MS": 20_000, "TAKEOVER_MS": 10_000},
    "master.namespace.reserved_files": {"USABLE_S": 10.0, "PROTECTED_S": 20.0},
    "master.persist.given_up_files": {"LOOK_INTERVAL_S": 3.0},
    "master.persist.persist_leftovers": {"INTERVAL_S": 15.0, "SOON_S": 5.0, "UNWANTED_MS": 4_000},
    "master.persist.reconciler": {"PAUSES_S": (3.0, 4.0, 8.0)},
    "master.persist.persist_queue": {"ORDER_TIMEOUT_MS": 35_000},
    "worker.objects.owner_service": {"SETTLED_S": 0.2},
}


class Cluster(World):
    """One or three masters, up to three workers, and some clients."""

    module = "tests.sim.cluster.cluster"
    client_type = Client
    operations = OPERATIONS
    master_counts: tuple[int, ...] = (1, 1, 1, 3)
    worker_counts: tuple[int, ...] = (1, 2, 2, 2, 3, 3)
    fault_pauses_s: tuple[float, ...] = (0.6, 1.2, 2.5)  # the longest, between two faults
    quotas: tuple[int, ...] = (1_200_000, 2_500_000, 8_000_000)
    loop: ClusterLoop
    members: dict[PeerId, MasterHost]  # type: ignore[assignment]

    def __init__(self, seed: int) -> None:
        super().__init__(seed, ClusterLoop(self._after_step))
        rng = self.rng
        self.checker = QuorumChecker(self, (), ())
        self.network._count = self.count = self.checker.count
        self.loop.set_exception_handler(self._on_exception)
        self.processes: list[Process] = []
        self.workers: dict[str, Worker] = {}
        self.clients: list[Client] = []
        self.idle_tasks: Counter[str] = Counter()
        self.last_path = ""
        self.write_options: dict[str, Any] = {}
        self.peers = tuple(peer_of(number) for number in range(1, rng.choice(self.master_counts) + 1))
        self.block_bytes = rng.choice([128 << 10, 300_000, 1 << 20])
        self.weights = {name: weight * rng.choice([0.3, 1, 1, 2.5]) for name, weight in self.operations.items()}
        chunk_bytes = str(rng.choice([64 << 10, 200_000]))
        self.properties = PROPERTIES | {
            "alluxio.master.rpc.addresses": ",".join(servers.rpc_address(peer.id) for peer in self.peers),
            "alluxio.user.block.size.bytes.default": str(self.block_bytes),
            "alluxio.user.streaming.reader.chunk.size.bytes": chunk_bytes,
            "alluxio.user.streaming.writer.chunk.size.bytes": chunk_bytes,
        }
        if seed % 2:  # no file here is read often enough to earn a local copy
            self.properties["alluxio.user.file.passive.cache.enabled"] = "true"
        self.history = History(PATHS, self.loop.time, self.data_changed)
        self.data_checker = DataChecker(self)
        self.damage = Damage(self, self.chance("damage"))
        self.sockets = Sockets(self, self.chance("sockets"))
        self.bucket = Bucket(self, self.chance("bucket"))
        self.faults = Faults(self, self.chance("faults"))
        self.disks: Disks
        self._working: dict[Client, asyncio.Task[None]] = {}

    # --- parts -------------------------------------------------------------------------------------------------------

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        """Choose the kinds of faults of a run, with the first numbers of the generator for faults."""
        return choose_kinds(rng)

    def is_file(self, key: str) -> bool:
        """Return whether a key is that of a file which users have, and so may stay in the bucket."""
        return key in map(key_of, PATHS)

    def is_being_renamed(self, key: str) -> bool:
        """Return whether the leader may be moving an object from or to a key."""
        master = self.serving_master()
        return master is not None and any(
            change.kind.startswith(("rename", "move"))
            and change.outcome is Outcome.UNKNOWN
            and master.file_system.locks.is_held(path)
            for path, changes in self.history.changes.items()
            if key_of(path) == key
            for change in changes
        )

    def new_master(self, member: Member) -> ServingMaster:
        assert isinstance(member, MasterHost)
        return ServingMaster(member)

    def new_node(self, member: Member) -> SimNode:
        return SimNode(member, member.peer, JOURNAL)

    def plan_restart(self, member: Member, restart_s: float | None) -> None:
        self.after(self.rng.random() * self.rng.choice([0.3, 3.0]), member.start)

    def serving_master(self) -> Master | None:
        masters = (member.master.real for member in self.members.values() if member.is_alive)
        return next((master for master in masters if master.is_serving), None)

    def add_client(self) -> None:
        """Start a client, on a host of its own or on that of a worker. Some have only gRPC, as behind a firewall."""
        name = f"c{len(self.clients) + 1}"
        host = name if not self.clients else self.rng.choice([name, self.rng.choice(list(self.workers))])
        client = self.client_type(self, name, host, self.chance(name))
        client.uses_links = self.rng.random() < 0.85
        self.clients.append(client)
        self._working[client] = client.process.spawn(self._guard(client.run(), name))

    def new_length(self, rng: random.Random) -> int:
        """Choose a length: empty, tiny, for one call, at the end of a block, or of several blocks."""
        lengths = [0, rng.randint(8, 2000), rng.randint(8, 260_000), self.block_bytes, rng.randint(260_000, 900_000)]
        return rng.choices(lengths, [1, 6, 7, 1, 7])[0]

    def new_version(self, length_bytes: int, beginning: bytes = b"") -> bytes:
        """Return content that differs from all earlier ones in every part."""
        name = f"v{len(self.history.names) + 1}"
        data = beginning + self.chance(name).randbytes(length_bytes)
        self.history.names.setdefault(data, f"{name}[{len(data)}]")
        return data

    # --- events ------------------------------------------------------------------------------------------------------

    def _at(self, due_s: float, function: Callable[..., None], *arguments: Any) -> None:
        # Events of the world outlive the process that causes them.
        token = CURRENT.set(None)
        super()._at(due_s, function, *arguments)
        CURRENT.reset(token)

    def guarded(self, function: Callable[..., None], *arguments: Any) -> None:
        if not self.loop.is_over:
            super().guarded(function, *arguments)

    def trace_message(self, message: Message) -> None:
        """Leave the messages of the journal out of the events: they would push all others out."""

    def fail(self, error: BaseException, who: str) -> None:
        if not self.loop.is_over:
            super().fail(error, who)
            if self.loop.is_running():
                self.loop.stop()

    def data_changed(self) -> None:
        self.data_checker.is_due = True

    def object_changed(self, key: str) -> None:
        self.faults.object_changed(key)
        self.data_changed()
        if (data := self.bucket.content(key)) is not None:
            self.guarded(self.damage.stored, key, data)

    def _after_step(self) -> None:
        if self.data_checker.is_due and self.failure is None:
            self.guarded(self.data_checker.check_data)

    def _on_exception(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if error is not None and not isinstance(error, AlluxioError):
            self.fail(error, "loop")

    async def _guard(self, work: Coroutine[Any, Any, None], who: str) -> None:
        try:
            await work
        except Exception as error:
            self.fail(error, who)

    # --- the run -----------------------------------------------------------------------------------------------------

    def run(self) -> None:
        with ExitStack() as stack:
            self.disks = Disks(self, Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cluster-"))))
            timers = [
                (import_module(f"pyalluxio.{module}"), name, value)
                for module, values in TIMERS.items()
                for name, value in values.items()
            ]
            changes = [*system.replacements(self), *transport.replacements(self), *servers.replacements(self, stack)]
            # A worker freezes what it has loaded, which here would keep 20 MB of each run for good.
            stack.enter_context(system.changed(*changes, *timers, (gc, "freeze", lambda: None)))
            JITTER.seed(self.seed)
            stack.callback(JITTER.seed)
            # When the collector runs depends on what the process did before, and finalizers have effects.
            if gc.isenabled():
                gc.disable()
                stack.callback(gc.enable)
            super().run()

    def _logging(self) -> Any:
        logger = logging.getLogger("pyalluxio")
        return system.changed((logger, "handlers", [_Log(self)]), (logger, "propagate", False))

    def _close(self) -> None:
        self.loop.end_all_tasks()
        for process in self.processes:
            self.disks.close_files(process)
        # Killed processes have not closed their channels, whose finalizers would keep the whole run in memory.
        for finalizer in list(weakref.finalize._registry):
            if (call := finalizer.peek()) and getattr(getattr(call[1], "__self__", None), "_loop", None) is self.loop:
                finalizer.detach()
        super()._close()

    async def _run(self) -> None:
        await self._start()
        await self._make_trouble()
        await self._settle()

    async def _start(self) -> None:
        rng = self.rng
        for peer in self.peers:
            member = self.members[peer.id] = MasterHost(self, peer, Configuration(self.peers), self.chance(peer.id))
            member.snapshot_every = 1 << 30  # catching up by a snapshot is the subject of the quorum's simulation
            member.start()
        for number in range(1, rng.choice(self.worker_counts) + 1):
            name = f"w{number}"
            disk = self.disks.add(name, is_in_memory=rng.random() < 0.4)
            self.workers[name] = Worker(self, name, disk, rng.choice(self.quotas))
            self.workers[name].start()
        self.trace("cluster", f"{len(self.peers)} masters, {len(self.workers)} workers, faults: {self.faults.kinds}")
        await self._until_none(leaks.unavailable, "the cluster does not start")
        await self._as_admin(self._prepare)
        for server in (*self.members.values(), *self.workers.values()):
            self.idle_tasks |= leaks.tasks_of(server.process)

    async def _make_trouble(self) -> None:
        """Let clients work while faults strike. A scripted test overrides this."""
        for _ in range(self.rng.randint(3, 4)):
            self.add_client()
        striking = asyncio.create_task(self._guard(self.faults.run(), "faults"))
        await asyncio.sleep(TROUBLE_S)
        self.is_calm = True
        self.trace("cluster", "the trouble ends")
        self.faults.heal()
        await self._until_none(self._busy_clients, "a call has no end")
        await striking

    async def _settle(self) -> None:
        self.is_calm = True
        await self.faults.until_over()
        self.faults.resolve_conflicts()
        await self._until_none(leaks.unfinished_work, "the cluster does not settle")
        await self._as_admin(self._read_everything)
        await self._until_none(leaks.leaks, "something leaks")
        self.count(SETTLED)

    async def _until_none(self, find: Callable[[Cluster], Iterator[str]], failure: str) -> None:
        until_s = self.now_s + SETTLED_WITHIN_S
        while next(find(self), None) is not None:
            if self.now_s >= until_s:
                raise Violation(f"{failure} within {SETTLED_WITHIN_S:g} s: {'; '.join(find(self))}")
            await asyncio.sleep(0.5 + 0.1 * self.rng.random())

    def _busy_clients(self, _: Cluster) -> Iterator[str]:
        for client, task in self._working.items():
            if client.process.is_alive and not task.done():
                yield f"{client.name} is in {client.doing}"

    async def _as_admin(self, work: Callable[[Client], Coroutine[Any, Any, None]]) -> None:
        """Use a client that no fault strikes, and whose calls must succeed."""
        admin = Client(self, "admin", "admin", self.chance("admin"))

        async def run() -> None:
            await admin.connect()
            async with admin.fs, asyncio.timeout(SETTLED_WITHIN_S):
                await work(admin)

        await admin.process.spawn(self._guard(run(), "admin"))

    async def _prepare(self, admin: Client) -> None:
        self.bucket.store("far/", b"")
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far")
        for directory in ("/a", "/b", "/shared"):
            await admin.fs.create_directory(directory)
        for path in admin.rng.sample(PATHS, 3):
            await admin.write_whole(path, "CACHE_THROUGH")

    async def _read_everything(self, admin: Client) -> None:
        """Read every file, and delete those that dead writers and lost disks have left, as a user would."""
        unread = list(PATHS)
        while unread:
            admin.doing, path = "last read", unread.pop(0)
            opened = self.data_checker.inode(path)
            try:
                # Only a metadata sync finds changes of the bucket that the leader has not made, or not seen confirmed.
                if "change_bucket" in self.faults.kinds or self.data_checker.may_be_half_deleted(path):
                    await admin.fs.get_status(path, sync_interval_ms=0)
                data = await admin.read_whole(path)
            except AlluxioError as error:
                inode = self.data_checker.inode(path)
                if inode is None:
                    check(isinstance(error, NotFound), f"{path} cannot be read: {error}")
                    self.data_checker.missed(admin.name, path, self.now_s)
                    self.data_checker.check_left_object(path)
                    continue
                if opened and opened.id != inode.id and self.data_checker.destroyed.intersection(opened.block_ids):
                    unread.append(path)  # it was given up as lost meanwhile, and has its stored version again
                    continue
                is_lost = is_only_cached(inode) and self.data_checker.missing_blocks(inode)
                check(bool(is_lost) or isinstance(error, FileIncomplete), f"{path} cannot be read: {error}")
                await admin.delete(path, unchecked=True)
                continue
            inode, stored = self.data_checker.inode(path), self.bucket.content(key_of(path))
            if inode is not None and not is_only_cached(inode):
                name = self.history.name
                check(data == stored, f"{path} is persisted and has {name(data)}, but the bucket has {name(stored)}")
        await admin.write_whole(PATHS[0], "CACHE_THROUGH")

    def _check_end(self) -> None:
        for member in self.members.values():
            with member.store.read() as view:
                validate(view)


class _Log(logging.Handler):
    """Adds the product's warnings to the events. An exception that it logs as unexpected fails the run."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self._cluster = cluster

    def emit(self, record: logging.LogRecord) -> None:
        process = CURRENT.get()
        who = "log" if process is None else process.name
        self._cluster.events.append((self._cluster.now_s, who, f"{record.levelname} {record.getMessage()}"))
        error = record.exc_info[1] if record.exc_info else None
        if error is not None and not isinstance(error, AlluxioError):
            self._cluster.fail(error, who)


def main(kind: type[Cluster] = Cluster) -> None:
    cluster = kind(int(sys.argv[1]))
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 60
    try:
        cluster.run()
    except Violation:
        print(cluster.report(count))
        sys.exit(1)
    print(f"seed {cluster.seed}: fine, {cluster.now_s:.1f} s, {cluster.loop.step_count} steps, {cluster.event_hash}")
    for what, number in sorted(cluster.checker.seen.items()):
        print(f"  {number:6} {what}")


if __name__ == "__main__":
    main()
