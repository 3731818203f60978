"""Files that are replaced while they are read or half cached: a reader gets one version or an error, no mixture."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import InvalidPath, NotFound, OutOfRange
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.root_bucket import master_options
from tests.support.scale import sample
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

BLOCK = 64 << 10
BLOCK_SIZE = {"alluxio.user.block.size.bytes.default": str(BLOCK)}
OLD = b"o" * (4 * BLOCK - 7)

Put = Callable[[str, bytes], object]


@pytest.fixture(scope="module", params=sample(["local", "s3"], "s3"))
def served(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, Put]]:
    """A cluster, and how another program writes to its under storage."""
    folder = tmp_path_factory.mktemp(request.param)
    if request.param == "local":
        with cluster.running(folder, master=BLOCK_SIZE) as running:
            yield running, lambda path, data: (running.ufs / path[1:]).write_bytes(data)
        return
    s3: S3Server = request.getfixturevalue("s3")
    bucket = s3.new_bucket()
    # The tests read new objects at once; known ones keep their default age.
    options = master_options(s3, f"s3://{bucket}/root") | {"alluxio.underfs.listing.max.age": "0"}
    with cluster.spread(folder, master=BLOCK_SIZE | options) as running:
        yield running, lambda path, data: s3.put(bucket, f"root{path}", data)


@pytest.fixture
def files(served: tuple[Cluster, Put]) -> Iterator[FileSystem]:
    with served[0].file_system() as opened:
        yield opened


def replace_half_cached(files: FileSystem, put: Put, path: str, new: bytes) -> None:
    """Let another program replace a file of which two blocks are cached."""
    put(path, OLD)
    with files.open_file(path) as file:
        assert file.read(2 * BLOCK) == OLD[: 2 * BLOCK]
    put(path, new)


@pytest.mark.parametrize("blocks", [2, 4, 6], ids=["shorter", "as long", "longer"])
def test_a_file_replaced_by_another_program(served: tuple[Cluster, Put], files: FileSystem, blocks: int) -> None:
    """Readers got old blocks with new ones, a longer file without its end, and exit code 0."""
    path, new = f"/replaced-{blocks}", b"n" * (blocks * BLOCK - 7)
    replace_half_cached(files, served[1], path, new)
    with files.open_file(path) as begun:
        assert begun.read(BLOCK) == OLD[:BLOCK]
        with pytest.raises(OutOfRange, match="was replaced"):
            begun.read()
    assert files.read_bytes(path) == new
    replace_half_cached(files, served[1], f"{path}-again", new)
    assert files.read_bytes(f"{path}-again") == new, "by a reader that had returned nothing yet"


@pytest.mark.parametrize("new", [b"n" * 10, b"n" * 5 * BLOCK], ids=["shorter", "longer"])
def test_the_end_of_a_replaced_file(served: tuple[Cluster, Put], files: FileSystem, new: bytes) -> None:
    """`fs tail` and reading a footer failed once after every rotation of a log."""
    running, put = served
    paths = [f"/end-{len(new)}-{way}" for way in ("tail", "seek")]
    for path in paths:
        replace_half_cached(files, put, path, new)
    tail = running.alluxio("fs", "tail", "-c", "100", paths[0])
    assert (tail.returncode, tail.stdout) == (0, new[-100:].decode()), tail.stderr
    with files.open(paths[1]) as file:
        file.seek(-7, 2)
        assert file.read() == new[-7:]
        assert file.tell() == len(new)


def test_a_file_that_was_renamed_before_its_first_read(files: FileSystem) -> None:
    """The reader got the file that had taken the name, although the one that it had opened was still there."""
    files.write_bytes("/rotated", OLD, write_type="THROUGH")  # a small one comes with its open
    with files.open("/rotated") as file:
        files.rename("/rotated", "/rotated.1")
        files.write_bytes("/rotated", b"new", write_type="THROUGH")
        with pytest.raises(OutOfRange, match="was replaced"):
            file.read()
    assert (files.read_bytes("/rotated.1"), files.read_bytes("/rotated")) == (OLD, b"new")


@pytest.mark.parametrize("way", ["read", "readinto"])
def test_a_buffered_read_of_the_old_length(served: tuple[Cluster, Put], files: FileSystem, way: str) -> None:
    """It returned the beginning of a longer successor, which looked like the whole file."""
    path, new = f"/buffered-{way}", b"n" * 5 * BLOCK
    replace_half_cached(files, served[1], path, new)
    length = files.get_status(path).length
    with files.open(path) as file, pytest.raises(OutOfRange, match="was replaced"):
        file.read(length) if way == "read" else file.readinto(bytearray(length))
    with files.open(path) as file:
        assert file.read(files.get_status(path).length) == new


def test_persisting_what_another_program_deleted(served: tuple[Cluster, Put], files: FileSystem) -> None:
    """ "Found 0 files to persist", and exit code 0, for files that were no longer stored anywhere."""
    running, _ = served
    if files.mount_table()["/"].ufs_type != "local":
        pytest.skip("the buckets of this test are written to only")
    for name in ("cached", "stored"):
        files.write_bytes(f"/persist/{name}", b"data", write_type="CACHE_THROUGH", recursive=True)
    files.free("/persist/stored")
    wait_until(lambda: not files.get_status("/persist/stored").in_alluxio_percentage, what="the file being freed")
    assert running.alluxio("fs", "persist", "/persist").stdout == "Found 0 files to persist.\n"
    for name in ("cached", "stored"):
        (running.ufs / "persist" / name).unlink()
    for path in ("/persist", "/persist/stored"):
        done = running.alluxio("fs", "persist", path)
        assert done.returncode == 1
        assert 'File "/persist/stored" cannot be persisted' in done.stderr
    assert (running.ufs / "persist" / "cached").read_bytes() == b"data"


def test_a_file_that_another_program_deletes(served: tuple[Cluster, Put], files: FileSystem) -> None:
    """With half of it cached, it stayed listed, and every read of the rest failed: the master did not know."""
    if files.mount_table()["/"].ufs_type != "local":
        pytest.skip("the buckets of this test are written to only")
    root = served[0].ufs
    for name in ("gone", "folder"):
        replace_half_cached(files, served[1], f"/{name}", b"new")
        (root / name).unlink()
    (root / "folder").mkdir()
    served[1]("/folder/in", b"in")
    for _ in range(2):
        with pytest.raises(NotFound):
            files.read_bytes("/gone")
        with pytest.raises(InvalidPath, match="must be a file"):
            files.read_bytes("/folder")
    assert files.read_bytes("/folder/in") == b"in"


def test_a_file_that_moves_under_a_reader(served: tuple[Cluster, Put], files: FileSystem) -> None:
    """The blocks of the file that took its place were cached as its own, and stayed so for everyone."""
    served[1]("/open", OLD)
    with files.open_file("/open") as file:
        assert file.read(BLOCK) == OLD[:BLOCK]
        files.rename("/open", "/moved")
        files.write_bytes("/open", b"n" * len(OLD), write_type="CACHE_THROUGH")
        with pytest.raises(OutOfRange, match="was replaced"):
            file.read()
    assert files.read_bytes("/moved") == OLD
    assert files.read_bytes("/open") == b"n" * len(OLD)


def test_a_file_overwritten_under_a_reader(served: tuple[Cluster, Put], files: FileSystem) -> None:
    """The rest of the new file followed the beginning of the old one."""
    served[1]("/over", OLD)
    with files.open_file("/over") as file:
        assert file.read(BLOCK) == OLD[:BLOCK]
        files.write_bytes("/over", b"n" * len(OLD), write_type="CACHE_THROUGH", overwrite=True)
        with pytest.raises(OutOfRange, match="was replaced"):
            file.read()
    assert files.read_bytes("/over") == b"n" * len(OLD)


@pytest.mark.java
def test_the_official_client_gets_one_version(
    served: tuple[Cluster, Put], files: FileSystem, shells: OfficialShells
) -> None:
    """It takes what a worker sends; only the worker's error keeps it from mixing."""
    running, put = served
    new = b"n" * (5 * BLOCK)
    replace_half_cached(files, put, "/java", new)
    first = shells.fs(running.client, "cat", "/java")
    assert first.code != 0 and b"nnn" not in first.output, first.output[-1000:]
    second = shells.fs(running.client, "cat", "/java")
    assert (second.code, second.output) == (0, new)
