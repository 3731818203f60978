"""Clients add to one file under a lock, while they are paused and killed, and leaders change.

    python -m tests.sim.cluster.locking SEED

Their writes have no condition, so only the lock and its fence keep one from undoing another.
"""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Iterator
from contextlib import AsyncExitStack, suppress
from itertools import combinations
from typing import Any

from pyalluxio.client.masters.locks import LockKey, LockLost, SessionLocks
from pyalluxio.errors import AlluxioError
from pyalluxio.master.state.tx import LOCKS, SESSIONS
from pyalluxio.wire.sessions import Range, ranges_of
from tests.sim.checker import check
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.workload import Client, key_of

PATH, PARTS = "/tally/all", "/tally/parts"
TIMEOUT_S = 2.0
WHOLE = (Range(0, 9, True),)
FAULTS = ("lose_messages", "delay_messages", "partition", "ambush_message", "kill_some_client", "kill_some_master")


class LockingClient(Client):
    _cluster: LockingCluster
    locks: SessionLocks | None = None

    async def run(self) -> None:
        cluster, rng = self._cluster, self.rng
        await self.connect()
        locks = self.locks = self.fs.context.session.locks
        self._repeat_calls_late()
        while not cluster.is_calm:
            self.doing = rng.choice(["add", "add", "lock_part"])
            try:
                await getattr(self, self.doing)(locks)
            except (AlluxioError, TimeoutError) as error:
                cluster.trace(self.name, f"{self.doing} fails: {error!r}")
                cluster.count("fenced" if "has lost its lock" in str(error) else type(error).__name__)
            await asyncio.sleep(rng.random() * rng.choice([0, 0.2]))
        # This lock keeps the session alive, so that an expiry cannot clean up for the client.
        self.doing = "settle"
        with suppress(AlluxioError):
            await locks.set(LockKey(f"/tally/{self.name}", ""), WHOLE)
        await asyncio.sleep(3 * TIMEOUT_S)
        left = [key for epoch, key, _ in cluster.leader_locks() if epoch == locks.epoch and key.owner]
        check(not left, f"{self.name} blocks others with locks that it has given up: {left}")
        await self.fs.close()

    def _repeat_calls_late(self) -> None:
        """Let successful calls arrive once more, as from a connection that the client has given up."""
        master, call = self.fs.context.master, self.fs.context.master.call

        async def again(rpc: Any, request: Any) -> None:
            await asyncio.sleep(self.rng.random() * 0.5)
            with suppress(AlluxioError):
                await call(rpc, request)

        async def twice(rpc: Any, request: Any, **options: Any) -> Any:
            reply = await call(rpc, request, **options)
            if (
                rpc.name == "SetLock"
                and reply.outcome == reply.DONE
                and self.rng.random() < 0.3
                and not self._cluster.is_calm
            ):
                self.process.spawn(again(rpc, request))
            return reply

        master.call = twice  # type: ignore[method-assign]

    async def _lock(self, locks: SessionLocks, key: LockKey, ranges: tuple[Range, ...]) -> None:
        async with asyncio.timeout(self.rng.choice([0.005 * self.rng.random(), 1, 5, 5])):  # a signal
            while await locks.set(key, ranges, waits=True) is None:
                pass
        self._cluster.check_locks()

    async def _unlock(self, locks: SessionLocks, key: LockKey) -> None:
        self._cluster.check_locks()
        with suppress(LockLost):
            await locks.set(key, ())

    async def add(self, locks: SessionLocks) -> None:
        cluster, rng, key = self._cluster, self.rng, LockKey(PATH, "adder")
        options: dict[str, Any] = {"overwrite": True, "write_type": cluster.write_type}
        async with AsyncExitStack() as stack:
            early = await self.fs.create_file(PATH, **options) if rng.random() < 0.3 else None
            if early is not None:
                stack.push_async_callback(early.cancel)
            await self._lock(locks, key, WHOLE)
            stack.push_async_callback(self._unlock, locks, key)
            mark = b"%x" % rng.getrandbits(64)
            data = await cluster.read_all(self) + b" " + mark
            if rng.random() < 0.15:
                cluster.after(rng.random() * 0.02, self.process.pause, TIMEOUT_S * rng.choice([0.3, 1.7, 1.7]))
            await asyncio.sleep(0.01)
            if early is None:
                await self.fs.write_bytes(PATH, data, **options)
            else:
                await early.write(data)
                await early.close()
            cluster.acknowledged.add(mark)
            cluster.count("added")

    async def lock_part(self, locks: SessionLocks) -> None:
        rng, key = self.rng, LockKey(PARTS, f"part{self.rng.randrange(100)}")
        try:
            for _ in range(rng.randint(1, 2)):
                await self._lock(locks, key, (Range(first := rng.randrange(4), first + 2, rng.random() < 0.5),))
                await asyncio.sleep(rng.random() * 0.3)
        finally:
            if locks.granted(key).ranges:
                await self._unlock(locks, key)


class LockingCluster(Cluster):
    module = "tests.sim.cluster.locking"
    client_type = LockingClient
    worker_counts = (1,)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties["alluxio.master.session.timeout"] = f"{TIMEOUT_S:g}s"
        self.write_type = ("CACHE_THROUGH", "ASYNC_THROUGH")[seed % 2]
        self.acknowledged: set[bytes] = set()

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        return rng.sample(FAULTS, 3)

    def is_file(self, key: str) -> bool:
        return key == key_of(PATH)

    def object_changed(self, key: str) -> None:
        """The usual checks know only the usual workload's versions."""

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.write_bytes(PATH, b"start", recursive=True, write_type="CACHE_THROUGH")

    async def _read_everything(self, admin: Client) -> None:
        check(await self.read_all(admin) == self.bucket.content(key_of(PATH)), "the bucket has lost an addition")

    async def read_all(self, client: Client) -> bytes:
        expected = set(self.acknowledged)
        data = await client.fs.read_bytes(PATH)
        check(expected <= set(data.split()), f"{client.name} finds that the file has lost an addition")
        return data

    def leader_locks(self) -> Iterator[tuple[int, LockKey, set[tuple[int, bool]]]]:
        """Yield the committed locks with their epochs and bytes."""
        if (master := self.serving_master()) is not None:
            with master.committed_state() as state:
                rows = [lock for _, lock in state.scan(LOCKS)]
            yield from (
                (each.epoch, LockKey(each.path, each.owner), _bytes_of(ranges_of(each.ranges))) for each in rows
            )

    def check_locks(self) -> None:
        """No two owners conflict, and whatever a client with a session believes to hold, the leader has."""
        master = self.serving_master()
        if master is None or not master.pipeline.confirmation.holds():
            return
        rows = {(epoch, key): held for epoch, key, held in self.leader_locks()}
        for (one, ours), (other, theirs) in combinations(rows.items(), 2):
            clashes = [at for at, is_exclusive in ours if (at, not is_exclusive) in theirs]
            check(one[1].path != other[1].path or not clashes, f"two owners hold the bytes {clashes}: {one}, {other}")
        with master.committed_state() as state:
            epochs = {session.epoch for _, session in state.scan(SESSIONS) if not session.has_ended}
        for client in self.clients:
            assert isinstance(client, LockingClient)
            for of_path in () if client.locks is None else client.locks._granted.values():
                for key, (epoch, ranges) in of_path.items():
                    is_held = epoch not in epochs or _bytes_of(ranges) <= rows.get((epoch, key), set())
                    check(is_held, f"{client.name} relies on a lock that the leader lacks: {key}")


def _bytes_of(ranges: tuple[Range, ...]) -> set[tuple[int, bool]]:
    """An exclusive byte counts as a shared one, too."""
    return {(at, kind) for each in ranges for at in range(each.first, each.last + 1) for kind in {False, each[2]}}


if __name__ == "__main__":
    LockingCluster(int(sys.argv[1])).run()
