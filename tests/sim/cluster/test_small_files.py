"""Scripts for the simulated cluster, in which a small file meets a fault between its few commits.

Each runs a second time with a bug that breaks its rule, and then has to fail.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from pyalluxio.client.write.attempt import Attempt
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.small import SmallWrite
from pyalluxio.errors import AlluxioError, AlreadyExists, Unavailable
from pyalluxio.master.blocks.unknown_blocks import PATIENCE_MS
from pyalluxio.master.master import StoreBlockMetadata
from pyalluxio.master.ops import write_through
from tests.sim.checker import Violation
from tests.sim.cluster.history import Content
from tests.sim.cluster.system import Change, changed
from tests.sim.cluster.test_publishing import KEY, PATH, Scripted
from tests.sim.cluster.workload import Client


def before(owner: type, step: str, fault: Callable[[], Awaitable[object]]) -> Change:
    """Return the change by which a fault precedes the next call of a method."""
    usual, faults = getattr(owner, step), [fault]

    async def interrupted(*arguments: Any) -> Any:
        if faults:
            await faults.pop()()
        return await usual(*arguments)

    return owner, step, interrupted


async def fail_over(cluster: Scripted, pause_s: float = 30.0) -> None:
    cluster.kill_leader()
    await asyncio.sleep(pause_s)


async def a_lost_reservation_is_no_error(cluster: Scripted, admin: Client) -> None:
    for _ in ("new", "replaced"):
        with changed(before(SmallWrite, "finish", lambda: fail_over(cluster))):
            data = await cluster.write(admin, "CACHE_THROUGH")
        assert cluster.bucket.content(KEY) == await admin.fs.read_bytes(PATH) == data


async def the_loser_of_a_race_knows_that_it_has_lost(cluster: Scripted, admin: Client) -> None:
    with changed(before(SmallWrite, "finish", lambda: cluster.write(admin, "CACHE_THROUGH"))):
        assert isinstance(await error_of_new_file(cluster, admin), AlreadyExists)


async def a_writer_does_not_lose_against_itself(cluster: Scripted, admin: Client) -> None:
    """A table's writer would commit its change twice. The leader has completed the file when a second worker asks."""
    put, calls = SmallWrite._put, list[object]()

    async def lose_reply(self: SmallWrite, *arguments: Any) -> Any:
        calls.append(reply := await put(self, *arguments))
        if len(calls) == 1:
            await self._attempt.complete(1000, reply.contentHash, {})
            raise Unavailable("The reply is lost.")
        return reply

    with changed((SmallWrite, "_put", lose_reply)):
        assert isinstance(await error_of_new_file(cluster, admin), Unavailable)
    assert cluster.bucket.content(KEY) == await admin.fs.read_bytes(PATH)


async def a_block_waits_for_its_completion(cluster: Scripted, admin: Client) -> None:
    """No leader has it in its journal, and it is the only copy."""
    data = cluster.new_version(1000)
    with (
        changed(before(Attempt, "complete", lambda: fail_over(cluster, 3 * PATIENCE_MS / 1000))),
        admin.making(cluster.history.begin(PATH, "MUST_CACHE", Content(data, False))),
    ):
        async with await admin.fs.create_file(PATH, write_type="MUST_CACHE") as file:
            await file.write(data)
    assert await admin.fs.read_bytes(PATH) == data


async def error_of_new_file(cluster: Scripted, admin: Client) -> AlluxioError | None:
    try:
        await cluster.write(admin, "CACHE_THROUGH", overwrite=False)
    except AlluxioError as error:
        return error
    return None


BUGS: dict[Callable[[Scripted, Client], Awaitable[None]], Change] = {
    a_lost_reservation_is_no_error: (AsyncFileWriter, "is_refused", False),
    the_loser_of_a_race_knows_that_it_has_lost: (write_through, "before_storing", lambda error: error),
    a_writer_does_not_lose_against_itself: (SmallWrite, "_has_stored_nothing", lambda self, error: True),
    a_block_waits_for_its_completion: (StoreBlockMetadata, "is_orphan", lambda self, block: not self.is_listed(block)),
}


@pytest.mark.parametrize("script", BUGS)
def test_a_rule_holds_and_its_bug_is_found(script: Callable[[Scripted, Client], Awaitable[None]]) -> None:
    Scripted(script, 2).run()
    with changed(BUGS[script]), pytest.raises(Violation) as found:
        Scripted(script, 2).run()
    print(found.value.__cause__)
