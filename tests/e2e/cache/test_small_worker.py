"""Writes at the limits of size: a worker that is smaller than one block, and a file with too many blocks."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pyalluxio.errors import InvalidArgument, ResourceExhausted, Unavailable
from pyalluxio.ids import BLOCKS_MAX
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def small(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("small"), worker={"alluxio.worker.ramdisk.size": "16MB"}) as running:
        yield running


@pytest.mark.parametrize("is_local", ["true", "false"])
@pytest.mark.parametrize("write_type", ["MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH"])
def test_a_file_needs_only_room_for_its_bytes(small: Cluster, write_type: str, is_local: str) -> None:
    """A first try in a small container would fail with 20 bytes, because a block may have 64 MB."""
    with small.file_system(user_short_circuit_enabled=is_local) as fs:
        for content in (b"x" * 20, b"y" * 300_000):
            path = f"/{write_type}-{is_local}-{len(content)}"
            fs.write_bytes(path, content, write_type=write_type)
            with fs.create_file(f"{path}-streamed", write_type=write_type) as file:
                file.write(content)
                file.flush()
            assert fs.get_status(path).in_alluxio_percentage == 100
            assert fs.read_bytes(path) == fs.read_bytes(f"{path}-streamed") == content


def test_too_many_blocks_are_refused_before_the_first_one(small: Cluster) -> None:
    """The writer would learn it after hours, at the end."""
    with small.file_system() as fs:
        fs.write_bytes("/kept", b"old", write_type="CACHE_THROUGH")
        with pytest.raises(InvalidArgument, match="at most 200,000 blocks"):
            fs.write_bytes("/kept", bytes(2 * BLOCKS_MAX + 1), block_size_bytes=2, overwrite=True)
        with pytest.raises(InvalidArgument, match="at most 200,000 blocks"):
            fs.create_file("/kept", expected_bytes=1 << 50, overwrite=True)
        assert fs.read_bytes("/kept") == b"old"


@pytest.mark.parametrize("is_local", ["true", "false"])
def test_a_block_that_outgrows_the_worker_is_stored_or_refused(small: Cluster, is_local: str) -> None:
    content = bytes(20 << 20)
    with small.file_system(user_short_circuit_enabled=is_local) as fs:
        with pytest.raises(Unavailable, match="enlarge the worker"):
            fs.write_bytes("/refused", content, write_type="MUST_CACHE")
        with pytest.raises(ResourceExhausted), fs.create_file("/refused", write_type="MUST_CACHE") as file:
            file.write(content)
        for write_type in ("ASYNC_THROUGH", "CACHE_THROUGH"):
            with fs.create_file(f"/{write_type}-{is_local}", write_type=write_type) as file:
                file.write(content)
            assert fs.read_bytes(f"/{write_type}-{is_local}") == content
