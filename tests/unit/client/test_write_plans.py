"""Which plan writes a file, and the options of `create_file` that are accepted without being documented."""

from __future__ import annotations

import inspect
from typing import Any

import pytest

from pyalluxio import FileSystem
from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.write.attempt import WriteOptions
from pyalluxio.client.write.plan import PlanKind, choose_plan
from pyalluxio.errors import Unavailable
from pyalluxio.wire.gen.file_system_master_pb2 import CreateFilePOptions
from tests.support.client.small_cluster import small_cluster

KB = 1 << 10


@pytest.mark.parametrize(
    ("length_bytes", "more", "expected"),
    [
        pytest.param(1, {}, PlanKind.SMALL, id="one byte"),
        pytest.param(256 * KB, {}, PlanKind.SMALL, id="the largest small file"),
        pytest.param(256 * KB + 1, {}, PlanKind.STREAMED, id="one byte more"),
        pytest.param(0, {}, PlanKind.STREAMED, id="an empty file has no block"),
        pytest.param(KB, {"blockSizeBytes": KB}, PlanKind.SMALL, id="exactly one block"),
        pytest.param(KB + 1, {"blockSizeBytes": KB}, PlanKind.STREAMED, id="two blocks"),
        pytest.param(KB, {"replicas": 2}, PlanKind.STREAMED, id="two replicas"),
        pytest.param(KB, {"withAllBlocks": True}, PlanKind.LINKED, id="made of other files"),
        pytest.param(KB, {"old_workers": True}, PlanKind.STREAMED, id="an official worker"),
        pytest.param(KB, {"official": True}, PlanKind.STREAMED, id="stored under an official master"),
        pytest.param(KB, {"official": True, "write_type": "MUST_CACHE"}, PlanKind.SMALL, id="cached under one"),
        pytest.param(KB, {"write_type": "THROUGH"}, PlanKind.STREAMED, id="only stored"),
        pytest.param(KB, {"write_type": "THROUGH", "lengthBytes": KB}, PlanKind.SMALL, id="only stored, announced"),
    ],
)
def test_the_plan_of_a_file(length_bytes: int, more: dict[str, Any], expected: PlanKind) -> None:
    """One call for the wrong file would lose a replica or a block."""
    fields = {"blockSizeBytes": 64 << 20, **more}
    options = WriteOptions(fields.pop("write_type", "CACHE_THROUGH"), fields.pop("replicas", 1))
    servers = {
        "workers_need_streams": fields.pop("old_workers", False),
        "is_master_official": fields.pop("official", False),
    }
    assert choose_plan(CreateFilePOptions(**fields), options, length_bytes, **servers) is expected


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
