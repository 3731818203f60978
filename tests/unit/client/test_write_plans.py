"""Which plan writes a file, and the options of `create_file` that are accepted without being documented."""

from __future__ import annotations

import inspect

import pytest

from pyalluxio import FileSystem
from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.write.plan import is_small
from pyalluxio.errors import Unavailable
from tests.support.client.small_cluster import small_cluster

KB = 1 << 10


@pytest.mark.parametrize(
    ("length_bytes", "more", "expected"),
    [
        pytest.param(1, {}, True, id="one byte"),
        pytest.param(256 * KB, {}, True, id="the largest small file"),
        pytest.param(256 * KB + 1, {}, False, id="one byte more"),
        pytest.param(0, {}, False, id="an empty file has no block"),
        pytest.param(KB, {"block_size_bytes": KB}, True, id="exactly one block"),
        pytest.param(KB + 1, {"block_size_bytes": KB}, False, id="two blocks"),
        pytest.param(KB, {"replicas": 2}, False, id="two replicas"),
    ],
)
def test_which_files_are_small(length_bytes: int, more: dict[str, int], expected: bool) -> None:
    """One call for the wrong file would lose a replica or a block."""
    assert is_small(length_bytes, **{"block_size_bytes": 64 << 20, "replicas": 1, **more}) is expected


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
