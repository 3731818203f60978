"""A writer stays on its host while that has room, and asks the leader about that as seldom as it can."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

import pytest

from pyalluxio.client.context import Context
from pyalluxio.client.file_info import WorkerAddress, WorkerInfo
from pyalluxio.client.policy import WRITE_POLICY
from pyalluxio.client.write.placement import Placement
from pyalluxio.wire.client.channel import ChannelOptions
from tests.support.client.statuses import MB, worker
from tests.support.configuration import conf_of


class Leader:
    """Knows how full the workers are, and has a client on the host `here`."""

    def __init__(self, workers: list[WorkerInfo], properties: dict[str, str] | None = None) -> None:
        self.live = {one.address: one for one in workers}
        self.usage_count, self.now_s = 0, 0.0
        master: Any = self
        conf = conf_of({"alluxio.user.hostname": "here", **(properties or {})})
        self.context = Context(master, ChannelOptions(), conf, clock=lambda: self.now_s)

    async def workers(self, *, with_usage: bool) -> list[WorkerInfo]:
        self.usage_count += with_usage
        return list(self.live.values())

    async def write(self, count: int) -> Counter[str]:
        """Write files of 1 MB, and return how many each host has got."""
        hosts, settings = Counter[str](), self.context.settings
        for number in range(count):
            placement = Placement(self.context, settings, f"/{number}", settings.write_policy, ())
            await placement.prefer_room(0)
            address: WorkerAddress = await placement.open(lambda chosen: asyncio.sleep(0, chosen), MB)
            placement.count_cached(MB)
            self.live[address] = self.live[address]._replace(used_bytes=self.live[address].used_bytes + MB)
            hosts[address.host] += 1
        return hosts


async def test_the_host_is_filled_first_then_the_others_then_it_evicts() -> None:
    leader = Leader([worker("here", 800 * MB), worker("a", 400 * MB), worker("b", 400 * MB)])
    assert await leader.write(700) == {"here": 700}
    assert leader.usage_count < 100
    assert set(await leader.write(600)) == {"a", "b"}
    await leader.write(200)
    count = leader.usage_count
    assert await leader.write(100) == {"here": 100}
    assert leader.usage_count == count


async def test_a_writer_returns_to_its_host_when_that_has_room_again() -> None:
    leader = Leader([here := worker("here", used=1024 * MB), worker("far")])
    assert await leader.write(1) == {"far": 1}
    leader.live[here.address], leader.now_s = worker("here"), 3600.0
    assert await leader.write(1) == {"here": 1}


@pytest.mark.parametrize(
    ("hosts", "properties"),
    [
        pytest.param(["here", "far"], {WRITE_POLICY: "alluxio.client.block.policy.LocalFirstPolicy"}, id="configured"),
        pytest.param(["here"], {}, id="one worker"),
    ],
)
async def test_other_writers_ask_nothing_and_stay(hosts: list[str], properties: dict[str, str]) -> None:
    leader = Leader([worker(host, 8 * MB) for host in hosts], properties)
    assert (await leader.write(20), leader.usage_count) == ({"here": 20}, 0)
