"""Jobs of an official master that leads: data that are only in the cache survive them, and files are not mixed up."""

from __future__ import annotations

from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.client.admin import official_job_work
from pyalluxio.client.admin.official_job_work import carry_out
from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo, WorkerAddress
from pyalluxio.errors import AlluxioError, FailedPrecondition, Unavailable
from pyalluxio.wire.java.job_configs import PersistConfig, SetReplicaConfig

NOW_MS = 1_000
HOSTS = ("w1", "w2", "w3")


class Cluster:
    """A file with one block on all workers, some of which have died; in place of `AsyncFileSystem` and its context."""

    def __init__(self, *dead: str, is_persisted: bool = False) -> None:
        self.dead = dead
        self.addresses = {host: WorkerAddress(host, 1, 2) for host in HOSTS}
        places = tuple(BlockLocation(1, address, "MEM", "MEM") for address in self.addresses.values())
        block = BlockInfo(7, 5, 0, places)
        self.file = FileInfo(9, "f", "/f", False, 5, 0o644, "u", "g", is_persisted=is_persisted, blocks=(block,))
        self.later: Sequence[FileInfo] = ()  # what the path is after the first look
        self.removed: list[str] = []
        self.written: list[bytes] = []
        self._context = self

    async def get_status(self, path: str) -> FileInfo:
        found = self.file
        if self.later:
            self.file, *self.later = self.later
        return found

    async def workers(self, *, fresh: bool = False) -> list[Any]:
        return [SimpleNamespace(address=address) for address in self.addresses.values()]

    def channel(self, address: WorkerAddress) -> Any:
        async def unary(method: Any, request: Any, timeout_s: float) -> None:
            if address.host in self.dead:
                raise Unavailable(f"{address.host} does not answer.")
            if method.name == "RemoveBlock":
                self.removed.append(address.host)

        return SimpleNamespace(unary=unary)

    async def open_file(self, path: str, *, read_type: str, status: FileInfo, is_checked: bool) -> Any:
        parts = [b"12345"]

        async def read(count: int) -> bytes:
            return parts.pop() if parts else b""

        async def close() -> None:
            pass

        return SimpleNamespace(read=read, close=close)


class Writer:
    """In place of `RemoteWriter`."""

    cluster: Cluster

    @classmethod
    async def open(cls, channel: Any, command: Any, limits: Any) -> Writer:
        return cls()

    async def write(self, data: memoryview) -> None:
        self.data = bytes(data)

    async def close(self) -> None:
        self.cluster.written.append(self.data)

    def cancel(self) -> None:
        """Write nothing."""


@pytest.mark.parametrize("dead", HOSTS)
async def test_copies_are_removed_only_if_the_others_are_there(dead: str) -> None:
    """The master still lists the copy of a worker that has just died: it must not be the one that remains."""
    cluster = Cluster(dead)
    for _ in range(5):
        try:
            await carry_out(cluster, SetReplicaConfig(path="/f", block_id=7, replicas=1), NOW_MS)  # type: ignore[arg-type]
        except AlluxioError:
            pass
    assert {*HOSTS} - {dead} - {*cluster.removed}, "the data are lost"


async def test_all_masters_remove_the_same_copies() -> None:
    removed = set()
    for _ in range(10):
        cluster = Cluster()
        await carry_out(cluster, SetReplicaConfig(path="/f", block_id=7, replicas=0), NOW_MS)  # type: ignore[arg-type]
        removed |= {*cluster.removed}
    assert len(removed) == 2


async def test_a_path_that_has_become_another_file_is_not_persisted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The master would take the content of the new file for that of the old one, or lose a newer object."""
    monkeypatch.setattr(official_job_work, "RemoteWriter", Writer)
    job = PersistConfig(path="/f", ufs_path="s3://b/f", mount_id=1)
    Writer.cluster = cluster = Cluster()
    await carry_out(cluster, job, NOW_MS)  # type: ignore[arg-type]
    assert cluster.written == [b"12345"]
    for now, later in (
        (cluster.file, cluster.file._replace(file_id=10)),
        (cluster.file, cluster.file._replace(is_persisted=True)),
        (cluster.file._replace(creation_time_ms=NOW_MS + 1), cluster.file),
    ):
        cluster.file, cluster.later = now, (later,)
        with pytest.raises(FailedPrecondition):
            await carry_out(cluster, job, NOW_MS)  # type: ignore[arg-type]
    assert cluster.written == [b"12345"]
