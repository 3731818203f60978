"""Which plan writes a file, and the options of `create_file` that are accepted without being documented."""

from __future__ import annotations

import inspect
from typing import Any

import pytest

from pyalluxio import FileSystem
from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.write.plan import Support, WritePlan, choose_plan
from pyalluxio.errors import Unavailable
from tests.support.client.small_cluster import small_cluster

SMALL, STREAMED, LINKED = WritePlan.SMALL, WritePlan.STREAMED, WritePlan.LINKED
KB = 1 << 10
OURS, OFFICIAL_MASTER, OFFICIAL_WORKERS = Support(), Support(file_ids=False), Support(small_calls=False)


@pytest.mark.parametrize(
    ("length_bytes", "write_type", "support", "more", "plan"),
    [
        pytest.param(1, "ASYNC_THROUGH", OURS, {}, SMALL, id="one byte"),
        pytest.param(256 * KB, "MUST_CACHE", OURS, {}, SMALL, id="the largest small file"),
        pytest.param(256 * KB + 1, "MUST_CACHE", OURS, {}, STREAMED, id="one byte more"),
        pytest.param(0, "ASYNC_THROUGH", OURS, {}, STREAMED, id="an empty file has no block"),
        pytest.param(None, "ASYNC_THROUGH", OURS, {}, STREAMED, id="unknown length"),
        pytest.param(KB, "TRY_CACHE", OURS, {"block_size_bytes": KB}, SMALL, id="exactly one block"),
        pytest.param(KB + 1, "TRY_CACHE", OURS, {"block_size_bytes": KB}, STREAMED, id="two blocks"),
        pytest.param(KB, "ASYNC_THROUGH", OURS, {"replicas": 2}, STREAMED, id="two replicas"),
        pytest.param(KB, "CACHE_THROUGH", OURS, {}, SMALL, id="cached and written through"),
        pytest.param(KB, "THROUGH", OURS, {}, STREAMED, id="not cached"),
        pytest.param(KB, "ASYNC_THROUGH", OFFICIAL_WORKERS, {}, STREAMED, id="official workers know only streams"),
        pytest.param(KB, "ASYNC_THROUGH", OFFICIAL_MASTER, {}, SMALL, id="an official master does not see blocks"),
        pytest.param(KB, "CACHE_THROUGH", OFFICIAL_MASTER, {}, STREAMED, id="an official master keeps a failed file"),
        pytest.param(KB, "CACHE_THROUGH", OURS, {"is_linked": True}, LINKED, id="a small upload"),
        pytest.param(1 << 40, "MUST_CACHE", OURS, {"is_linked": True, "replicas": 3}, LINKED, id="a large upload"),
    ],
)
def test_the_choice_of_a_plan(
    length_bytes: int | None, write_type: str, support: Support, more: dict[str, Any], plan: WritePlan
) -> None:
    """A small plan for the wrong file would lose a replica or a block, or call a method that the worker lacks."""
    assert choose_plan(length_bytes, write_type, support, **{"block_size_bytes": 64 << 20, **more}) is plan


async def test_internal_options_are_accepted_but_not_documented() -> None:
    """Released versions documented them, so programs may pass them."""
    for kind in (AsyncFileSystem, FileSystem):
        assert not {"deferred", "linked", "hidden", "avoid"} & inspect.signature(kind.create_file).parameters.keys()
    async with small_cluster() as cluster:
        async with await cluster.fs.create_file("/f", deferred=True, linked=False, hidden=False, avoid=()) as file:
            await file.write(b"content")
        assert await cluster.fs.read_bytes("/f") == b"content"
        file = await cluster.fs.create_file("/g", avoid=[worker.address for worker in await cluster.fs.workers()])
        await file.write(b"content")
        with pytest.raises(Unavailable, match="worker"):
            await file.close()
        with pytest.raises(TypeError, match="unexpected keyword argument 'hiden'"):
            await cluster.fs.create_file("/h", hiden=True)
