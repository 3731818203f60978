"""What a client tells of the bytes that no worker sees."""

from __future__ import annotations

from typing import Any, cast

from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.moved_bytes import MovedBytes
from pyalluxio.errors import Unavailable
from tests.support.configuration import conf_of
from tests.support.waiting import until


class Master:
    """Adds up what it is told; while it is away, it is told nothing."""

    def __init__(self) -> None:
        self.is_away = False
        self.calls = 0
        self.sums: dict[str, int] = {}

    async def call(self, rpc: Any, request: Any) -> None:
        self.calls += 1
        if self.is_away:
            raise Unavailable("nobody leads")
        for client in request.options.clientMetrics:
            for metric in client.metrics:
                assert (metric.instance, metric.source) == ("Client", "python")
                self.sums[metric.name] = self.sums.get(metric.name, 0) + int(metric.value)


def moved_bytes(master: Master, name: str, value: str) -> MovedBytes:
    return MovedBytes(cast(MasterClient, master), conf_of({f"alluxio.user.metrics.{name}": value}))


async def test_each_byte_is_reported_once_although_a_master_was_away() -> None:
    master = Master()
    moved = moved_bytes(master, "heartbeat.interval", "1ms")
    moved.written(10)
    await until(lambda: master.sums == {"BytesWrittenLocal": 10}, 10)
    master.is_away = True
    moved.written(5)
    moved.read(7)
    calls = master.calls
    await until(lambda: master.calls > calls + 1, 10)
    master.is_away = False
    await moved.close()
    assert master.sums == {"BytesWrittenLocal": 15, "BytesReadLocal": 7}


async def test_client_that_moved_nothing_or_may_not_report_makes_no_call() -> None:
    master = Master()
    await moved_bytes(master, "collection.enabled", "true").close()
    silent = moved_bytes(master, "collection.enabled", "false")
    silent.written(10)
    await silent.close()
    assert master.calls == 0
