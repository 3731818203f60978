"""The faults of one run. Each run has only some kinds, so that rare ones are not drowned by the others.

Most faults strike at a random time. An ambush waits for a certain message instead, and then loses it, or kills its
sender or receiver: the gaps between the steps of a protocol are too short to be hit often by chance.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from typing import TYPE_CHECKING

from pyalluxio.journal.entries import TO_BE_PERSISTED
from pyalluxio.processes.worker.worker_port import STOP_GRACE_S
from pyalluxio.wire.leases import LEASE_S
from tests.sim.cluster.disks import SIZE_BYTES
from tests.sim.cluster.history import ABSENT, Change, Content, Outcome
from tests.sim.cluster.process import Process
from tests.sim.cluster.workload import PATHS, SHARED, key_of

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster
    from tests.sim.cluster.servers import Worker
    from tests.sim.cluster.traffic import Call

OUTLASTING_LEASES = ("pause_worker", "cut_off_worker")
KINDS = (
    "lose_messages",
    "delay_messages",
    "partition",
    "ambush_message",
    "ambush_process",
    "kill_some_client",
    "kill_some_worker",
    "restart_worker",
    "kill_some_master",
    "replace_disk",
    "fill_disk",
    "exhaust_descriptors",
    "slow_bucket",
    "remove_bucket",
    "silence_bucket",
    "hold_up_uploads",
    "change_bucket",
    "flip_bit",
    *OUTLASTING_LEASES,
)
OUTAGES = ("remove_bucket", "silence_bucket")
DESTRUCTIVE = ("replace_disk", "flip_bit", "change_bucket")
# Calls that servers make all the time; an ambush would catch nothing else.
PERIODIC = ("BlockHeartbeat", "GetPinnedFileIds", "FileSystemHeartbeat", "getServiceVersion", "RenewLease")


def choose_kinds(rng: random.Random) -> list[str]:
    return rng.sample(KINDS, rng.choice([2, 4, 4, 7, len(KINDS)]))


class Faults:
    """Strikes until the cluster is calm."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self.kinds = cluster.fault_kinds(rng)
        self._ambushes: list[tuple[int, Callable[[str, Call], None]]] = []  # with the messages that may pass first
        self._foreign: dict[str, Change] = {}  # by key: objects of the other program that are in the bucket
        self._over_s = 0.0
        self.master_is_full_until_s = float("-inf")
        cluster.sockets.on_send = self._on_send

    async def run(self) -> None:
        cluster, rng = self._cluster, self._rng
        pause_s = rng.choice(cluster.fault_pauses_s)
        while self.kinds:
            await asyncio.sleep(pause_s * rng.random())
            if cluster.is_calm:
                return
            getattr(self, rng.choice(self.kinds))()

    def heal(self) -> None:
        """End the faults that would last; the others end by their timers."""
        self._ambushes.clear()
        self._cluster.bucket.late_count = self._cluster.bucket.repeated_count = 0
        self._cluster.network.weather.clear()

    async def until_over(self) -> None:
        """Wait until the last fault has ended, and masters have noticed that their disks have space."""
        await asyncio.sleep(self._over_s + 2.0 - self._cluster.now_s)

    def _for_a_while(
        self,
        what: str,
        owner: object,
        name: str,
        value: object,
        usual: object,
        stretch: float = 1,
        at_least_s: float = 0,
    ) -> float:
        """Set an attribute, and return when it gets its usual value again."""
        seconds = self._duration_s(stretch, at_least_s)
        self._cluster.trace("fault", f"{what} for {seconds:.2f} s")
        setattr(owner, name, value)
        self._cluster.after(seconds, setattr, owner, name, usual)
        return self._cluster.now_s + seconds

    def _duration_s(self, stretch: float = 1, at_least_s: float = 0.0) -> float:
        seconds = at_least_s + self._rng.random() * self._rng.choice([0.3, 1.5, 4.0]) * stretch
        self._over_s = max(self._over_s, self._cluster.now_s + seconds)
        return seconds

    def _living(self) -> list[Process]:
        return [process for process in self._cluster.processes if process.is_alive and process.name != "admin"]

    def _worker(self) -> Worker:
        return self._rng.choice(list(self._cluster.workers.values()))

    # --- the network -------------------------------------------------------------------------------------------------

    def lose_messages(self) -> None:
        share = self._rng.choice([0.01, 0.05])
        self._for_a_while(f"{share:.0%} of messages are lost", self._cluster.network.weather, "loss", share, 0.0)

    def delay_messages(self) -> None:
        share = self._rng.choice([0.02, 0.1])
        self._for_a_while(f"{share:.0%} of messages are late", self._cluster.network.weather, "very_late", share, 0.0)

    def partition(self) -> None:
        """Cut one process off from some others, perhaps in one direction only."""
        rng = self._rng
        one, *others = rng.sample([process.name for process in self._living()], min(len(self._living()), 4))
        ways = [(one, other) for other in others] + [(other, one) for other in others]
        self._block(ways if rng.random() < 0.6 else rng.sample(ways, len(others)), self._duration_s())

    def cut_off_worker(self) -> None:
        """A worker hears no master until after the end of its lease, while clients still reach it."""
        name = self._worker().name
        self._block([(master, name) for master in self._cluster.members], self._duration_s(at_least_s=LEASE_S))

    def _block(self, ways: list[tuple[str, str]], seconds: float) -> None:
        cluster = self._cluster
        cluster.trace("fault", f"partition {ways} for {seconds:.2f} s")
        for way in ways:
            cluster.network.weather.blocked[way] = True
            cluster.after(seconds, cluster.network.weather.blocked.pop, way, None)

    def ambush_message(self) -> None:
        def lose(kind: str, call: Call) -> None:
            call.loses_next = True

        self._ambushes += [(self._rng.randrange(60), lose) for _ in range(3)]

    def ambush_process(self) -> None:
        def kill(kind: str, call: Call) -> None:
            victim = self._rng.choice([call.client, call.server])
            self._cluster.after(self._rng.choice([0.0, 0.004]) * self._rng.random(), self.kill, victim)

        self._ambushes.append((self._rng.randrange(30), kill))

    def _on_send(self, kind: str, call: Call) -> None:
        if self._ambushes and call.name not in PERIODIC:
            passing, strike = self._ambushes.pop()
            if passing:
                self._ambushes.append((passing - 1, strike))
            else:
                strike(kind, call)

    # --- processes ---------------------------------------------------------------------------------------------------

    def kill(self, process: Process) -> None:
        cluster = self._cluster
        if not process.is_alive or cluster.is_calm:
            return
        if process.name in cluster.workers:
            self.kill_worker(cluster.workers[process.name])
        elif process.name in cluster.members:
            cluster.count("fault: master killed")
            cluster.crashed(cluster.members[process.name], is_power_cut=self._rng.random() < 0.3)
        else:
            cluster.count("fault: client killed")
            cluster.trace(process.name, "is killed")
            process.kill()
            cluster.add_client()

    def kill_some_client(self) -> None:
        self.kill(self._rng.choice([each.process for each in self._cluster.clients if each.process.is_alive]))

    def kill_some_worker(self) -> None:
        self.kill(self._worker().process)

    def kill_some_master(self) -> None:
        cluster = self._cluster
        member = cluster.leader() if self._rng.random() < 0.7 else None
        self.kill((member or self._rng.choice(list(cluster.members.values()))).process)

    def kill_worker(self, worker: Worker) -> None:
        if worker.process.is_alive:
            self._cluster.count("fault: worker killed")
            self._cluster.trace(worker.name, "is killed")
            worker.kill()
            self._cluster.after(self._duration_s(), worker.start)

    def restart_worker(self) -> None:
        """A worker stops cleanly, and returns with its index and its table of leases."""
        if (worker := self._worker()).is_ready:
            self._cluster.count("fault: worker restarted")
            self._cluster.trace(worker.name, "is stopped")
            self._duration_s(at_least_s=STOP_GRACE_S)
            worker.stop()

    def pause_worker(self) -> None:
        """A worker stops, often beyond the end of its lease, and then finds old requests and replies in its sockets."""
        self._cluster.count("fault: worker paused")
        self._worker().process.pause(self._duration_s(at_least_s=self._rng.choice([0.0, LEASE_S])))

    def exhaust_descriptors(self) -> None:
        process = self._worker().process if self._rng.random() < 0.6 else self._rng.choice(self._living())
        self._for_a_while(f"{process.name} has no descriptors", process, "has_free_descriptors", False, True)

    # --- disks -------------------------------------------------------------------------------------------------------

    def replace_disk(self) -> None:
        """A worker returns with an empty disk, as after a restart of a host whose cache is in memory."""
        cluster, worker = self._cluster, self._worker()
        self.kill_worker(worker)
        cluster.count("fault: disk emptied")
        cluster.trace(worker.name, "loses its blocks")
        cluster.data_checker.destroyed |= worker.disk.block_ids()
        worker.disk.wipe()
        cluster.data_changed()

    def remove_disk(self, worker: Worker, at_least_s: float) -> None:
        """A disk fails, and returns with its blocks. Not in `KINDS`: see `test_absent_disks`."""
        self._for_a_while(f"the disk of {worker.name} is away", worker.disk, "is_away", True, False, 1, at_least_s)

    def flip_bit(self) -> None:
        self._cluster.damage.strike()

    def fill_disk(self) -> None:
        """Another program takes the space of a worker's disk, or a master's disk is full."""
        if self._rng.random() < 0.2:
            member = self._rng.choice(list(self._cluster.members.values()))
            ends_s = self._for_a_while(f"the disk of {member.id} is full", member.disk, "is_full", True, False)
            self.master_is_full_until_s = max(self.master_is_full_until_s, ends_s)
            return
        worker = self._worker()
        room_bytes = worker.disk.used_bytes() + self._rng.choice([0, 0, 50_000, 400_000])
        self._for_a_while(f"the disk of {worker.name} is full", worker.disk, "room_bytes", room_bytes, SIZE_BYTES)

    # --- the bucket --------------------------------------------------------------------------------------------------

    def slow_bucket(self) -> None:
        self._for_a_while("the bucket is slow", self._cluster.bucket, "delay_s", self._rng.choice([0.1, 1.0]), 0.0)

    def remove_bucket(self, at_least_s: float = 0) -> None:
        self._for_a_while("the bucket is away", self._cluster.bucket, "is_away", True, False, at_least_s=at_least_s)

    def silence_bucket(self) -> None:
        """Requests get no reply until they time out. It may last long enough for the leader to notice."""
        bucket = self._cluster.bucket
        if not bucket.is_silent:
            self._for_a_while("the bucket is silent", bucket, "is_silent", True, False, stretch=2.5)

    def hold_up_uploads(self) -> None:
        self._cluster.trace("fault", "the next uploads take effect later, after their failure or repetition")
        self._cluster.bucket.late_count = count = self._rng.randint(1, 3)
        self._cluster.bucket.repeated_count = 3 * count

    def change_bucket(self) -> None:
        """Another program stores, replaces or deletes an object; a new version often has the length of the old one."""
        cluster, rng = self._cluster, self._rng
        path = rng.choice(SHARED)
        key = key_of(path)
        old = cluster.bucket.content(key)
        cluster.trace("fault", f"another program changes {key}")
        if old is not None and rng.random() < 0.25:
            cluster.count("fault: object deleted by another program")
            self._delete_object(path)
            return
        cluster.count(f"fault: object {'added' if old is None else 'replaced'} by another program")
        data = cluster.new_version(len(old) if old and rng.random() < 0.6 else rng.randint(8, 700_000))
        cluster.bucket.store(key, data)
        self.count_as_foreign(path)

    def count_as_foreign(self, path: str) -> None:
        """Record that the cluster may come across the object of a path, as long as it is in the bucket."""
        cluster, key = self._cluster, key_of(path)
        content = Content(cluster.bucket.content(key), True)
        if key not in self._foreign:
            self._foreign[key] = cluster.history.begin(path, "foreign", content, outcome=Outcome.UNANNOUNCED)

    def resolve_conflicts(self) -> None:
        """Remove the other program's objects that keep files from being persisted, as the leader's warning asks."""
        cluster = self._cluster
        # By content: such an object is renamed with a file that takes it for its older version.
        foreign = {each.content for path in PATHS for each in cluster.history.changes[path] if each.kind == "foreign"}
        for path in PATHS:
            inode, stored = cluster.data_checker.inode(path), Content(cluster.bucket.content(key_of(path)), True)
            if inode is not None and inode.persistence_state == TO_BE_PERSISTED and stored in foreign:
                self._delete_object(path)

    def _delete_object(self, path: str) -> None:
        history = self._cluster.history
        history.end(history.begin(path, "foreign", ABSENT), Outcome.UNANNOUNCED)
        self._cluster.bucket.remove(key_of(path))

    def object_changed(self, key: str) -> None:
        if (change := self._foreign.pop(key, None)) is not None:
            self._cluster.history.end(change, Outcome.UNANNOUNCED)
