"""A run in which all clients append to a few logs, and read them.

    python -m tests.sim.cluster.logs SEED [EVENTS]       replays a run, and prints its last events

Whatever a reader or the bucket has of a log is the start of one sequence of whole records. No record is in it twice,
and none is missing that was acknowledged before.
"""

from __future__ import annotations

import random

from pyalluxio.errors import AlluxioError, NotFound
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults
from tests.sim.cluster.workload import STORED_TYPES, Client, key_of

# With the write types of their appends.
LOGS = {
    "/logs/a/later": ("ASYNC_THROUGH",),
    "/logs/now": STORED_TYPES,
    "/logs/both": ("ASYNC_THROUGH", "CACHE_THROUGH"),
}
OPERATIONS = {"add_record": 12, "read_log": 4, "store_log": 1, "free_log": 1}
ONE_ORDER = "check: a log is the start of one sequence of whole records"
REPEATED = "done: repetition of a failed append"
NAME_BYTES = 8


class LoggingClient(Client):
    _cluster: LoggingCluster

    async def add_record(self) -> None:
        cluster, rng, path = self._cluster, self.rng, self.rng.choice(list(LOGS))
        record, write_type = rng.randbytes(rng.choice([20, 20, 300, 3000, 70_000])), rng.choice(LOGS[path])
        cluster.records[record[:NAME_BYTES]] = record
        cluster.trace(self.name, f"appends {record[:NAME_BYTES].hex()}[{len(record)}] to {path} as {write_type}")
        options = {"write_type": write_type, "recursive": True, "mark": (int(self.name[1:]), len(cluster.records))}
        try:
            await self.fs.append(path, record, **options)  # type: ignore[arg-type]
        except AlluxioError:
            await self.fs.append(path, record, **options)  # type: ignore[arg-type]
            cluster.count(REPEATED)
        cluster.acknowledged[path].add(record)
        if write_type in STORED_TYPES:
            cluster.has_seen("the bucket", path, cluster.bucket.content(key_of(path)) or b"", {record})

    async def read_log(self) -> None:
        path, data = self.rng.choice(list(LOGS)), b""
        acknowledged = set(self._cluster.acknowledged[path])
        try:
            reader = await self.fs.open_file(path)
        except NotFound:
            pass
        else:
            async with reader:
                while piece := await reader.read(100_000):
                    data += piece
                    await self._pause()
        self._cluster.has_seen(self.name, path, data, acknowledged)

    async def store_log(self) -> None:
        cluster, path = self._cluster, self.rng.choice(list(LOGS))
        acknowledged = set(cluster.acknowledged[path])
        await self.fs.persist(path, wait_s=3)
        cluster.has_seen("the bucket", path, cluster.bucket.content(key_of(path)) or b"", acknowledged)

    async def free_log(self) -> None:
        await self.fs.free(self.rng.choice(list(LOGS)))


class LoggingCluster(plain.Cluster):
    module = "tests.sim.cluster.logs"
    client_type = LoggingClient
    operations = OPERATIONS

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.properties["alluxio.master.persistence.append.wait.time"] = "1s"
        self.records: dict[bytes, bytes] = {}  # by their first bytes
        self.acknowledged: dict[str, set[bytes]] = {path: set() for path in LOGS}
        self._longest = dict.fromkeys(LOGS, b"")

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        """Leave out the faults that may destroy a file before it is persisted."""
        return [kind for kind in faults.choose_kinds(rng) if kind not in faults.DESTRUCTIVE] or list(faults.OUTAGES)

    def is_file(self, key: str) -> bool:
        return key in map(key_of, LOGS)

    def has_seen(self, who: str, path: str, data: bytes, acknowledged: set[bytes]) -> None:
        self.count(ONE_ORDER)
        found, position = set[bytes](), 0
        while position < len(data):
            name = data[position : position + NAME_BYTES]
            record = self.records.get(name, b"")
            check(bool(record) and data.startswith(record, position), f"{who} has no record at {position} of {path}")
            check(record not in found, f"{who} has {name.hex()} twice in {path}")
            found.add(record)
            position += len(record)
        missing = sorted(record[:NAME_BYTES].hex() for record in acknowledged - found)
        check(not missing, f"{who} lacks the acknowledged {missing} in {path}")
        # The bucket may have an append for a while whose writer has failed, and that one in the cache has overtaken.
        if who != "the bucket":
            shorter, self._longest[path] = sorted((data, self._longest[path]), key=len)
            check(self._longest[path].startswith(shorter), f"{who} has other bytes of {path} than were read before")

    async def _prepare(self, admin: Client) -> None:
        pass

    async def _read_everything(self, admin: Client) -> None:
        for path, acknowledged in self.acknowledged.items():
            data = await admin.fs.read_bytes(path) if await admin.fs.exists(path) else b""
            self.has_seen(admin.name, path, data, acknowledged)
            check(data == (self.bucket.content(key_of(path)) or b""), f"the bucket has another {path} in the end")


if __name__ == "__main__":
    plain.main(LoggingCluster)
