"""Writers that overlap, fail, or lose their target: acknowledged data stays, and deleted data does not reappear."""

from __future__ import annotations

import json
import random
import resource
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import Aborted, AlluxioError, AlreadyExists, NotFound
from tests.support.e2e.cluster import Cluster, environment, running
from tests.support.e2e.older_program import LAST, source_of
from tests.support.waiting import wait_until

WRITE_TYPES = ["MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH"]
THROUGH_TYPES = ["CACHE_THROUGH", "THROUGH"]
LEFT_S = 15.0  # the leader looks for forgotten files after 30 s: these must not be forgotten
BLOCK = 64 << 10
SMALL_CHUNKS = {"user_streaming_writer_chunk_size_bytes": "16KB"}
OVERLAPS = 10

pytestmark = pytest.mark.unforked  # a worker without free descriptors cannot import what it still lacks


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("writers")) as one:
        yield one


@pytest.fixture(scope="module")
def clients(cluster: Cluster) -> Iterator[tuple[FileSystem, FileSystem]]:
    with cluster.file_system(**SMALL_CHUNKS) as one, cluster.file_system(**SMALL_CHUNKS) as other:
        yield one, other


@pytest.fixture
def fs(clients: tuple[FileSystem, FileSystem]) -> FileSystem:
    return clients[0]


def check_nothing_is_left(cluster: Cluster) -> None:
    """Check that unfinished writers leave nothing in the under storage.

    A worker may have been storing a file of an earlier test that was replaced; its next heartbeat ends that.
    """
    wait_until(
        lambda: not any(path.name.endswith(".tmp") for path in cluster.ufs.rglob("*")),
        LEFT_S,
        "the under storage without temporary files",
    )


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_an_acknowledged_file_is_whole_whoever_wrote_at_the_same_time(
    clients: tuple[FileSystem, FileSystem], write_type: str
) -> None:
    """Two jobs write the same output: a reader gets what the last one that succeeded has written, and all of it."""
    rng = random.Random(write_type)
    fs = clients[0]
    wrong = []
    for number in range(OVERLAPS):
        path = f"/two/{write_type}{number}"
        wanted = {"write_type": write_type, "block_size_bytes": BLOCK, "recursive": True, "overwrite": True}
        steps = [(writer, part) for writer in (0, 1) for part in range(5)]
        order = sorted((rng.random() + part, writer) for writer, part in steps)
        writers: dict[int, object] = {}
        content = {writer: rng.randbytes(rng.randrange(1, 4 * BLOCK)) for writer in (0, 1)}
        done = {0: 0, 1: 0}
        last = None
        for _, writer in order:
            step = done[writer]
            done[writer] += 1
            if step == 0:
                writers[writer] = clients[writer].create_file(path, **wanted)
                continue
            file = writers.get(writer)
            if file is None:
                continue
            try:
                if step < 4:
                    size = len(content[writer])
                    file.write(content[writer][(step - 1) * size // 3 : step * size // 3])  # type: ignore[attr-defined]
                else:
                    file.close()  # type: ignore[attr-defined]
                    last = writer
            except AlluxioError:
                del writers[writer]
        assert last is not None, "one of them has to succeed"
        try:
            if fs.read_bytes(path) != content[last]:
                wrong.append((number, "another content"))
        except AlluxioError as error:
            wrong.append((number, str(error)))
    assert not wrong


@pytest.mark.parametrize("size", [10, BLOCK], ids=["sent-at-the-end", "sent-before"])
@pytest.mark.parametrize("write_type", THROUGH_TYPES)
def test_a_deleted_directory_stays_deleted_while_a_file_in_it_is_written(
    cluster: Cluster, fs: FileSystem, write_type: str, size: int
) -> None:
    """A job is stopped and its output removed; a task that still writes must not bring it back."""
    top = f"/deleted-{write_type}-{size}"
    file = fs.create_file(f"{top}/below/file", write_type=write_type, recursive=True)
    file.write(b"x" * size)
    fs.delete(top, recursive=True, unchecked=True)
    with pytest.raises(AlluxioError):
        file.close()
    assert not (cluster.ufs / top[1:]).exists()
    fs.load_metadata("/")
    assert not fs.exists(top, load_metadata_type="ALWAYS")
    check_nothing_is_left(cluster)


@pytest.mark.parametrize("write_type", THROUGH_TYPES)
def test_a_file_does_not_appear_under_the_old_name_of_its_directory(
    cluster: Cluster, fs: FileSystem, write_type: str
) -> None:
    """A job renames its folder of temporary output while a late task still writes into it."""
    old, new = f"/old-{write_type}", f"/new-{write_type}"
    file = fs.create_file(f"{old}/file", write_type=write_type, recursive=True)
    file.write(b"x" * BLOCK)
    fs.rename(old, new)
    with pytest.raises(AlluxioError):
        file.close()
    assert not (cluster.ufs / old[1:]).exists()
    assert not fs.exists(old, load_metadata_type="ALWAYS")
    check_nothing_is_left(cluster)


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_a_file_that_moves_while_it_is_written_leaves_nothing(fs: FileSystem, write_type: str) -> None:
    """An unfinished file at the new path would stay there forever, in the way of the next rename."""
    old, new = f"/leaving-{write_type}", f"/left-{write_type}"
    file = fs.create_file(f"{old}/file", write_type=write_type, recursive=True)
    file.write(b"x" * BLOCK)
    fs.rename(old, new)
    with pytest.raises(AlluxioError):
        file.close()
    assert fs.list_status(new) == []


@pytest.mark.parametrize("write_type", THROUGH_TYPES)
def test_a_stored_file_that_was_never_listed_is_not_replaced(cluster: Cluster, fs: FileSystem, write_type: str) -> None:
    """Another program's data is in the storage; creating a file there without `overwrite` has to be refused."""
    folder = cluster.ufs / f"unlisted-{write_type}"
    folder.mkdir()
    (folder / "file").write_bytes(b"theirs")
    with pytest.raises(AlreadyExists):
        fs.write_bytes(f"/{folder.name}/file", b"ours", write_type=write_type)
    assert (folder / "file").read_bytes() == b"theirs"
    fs.write_bytes(f"/{folder.name}/file", b"ours", write_type=write_type, overwrite=True)
    assert (folder / "file").read_bytes() == b"ours"


@pytest.mark.parametrize("write_type", THROUGH_TYPES)
def test_a_stored_file_that_appears_is_not_replaced(cluster: Cluster, fs: FileSystem, write_type: str) -> None:
    """Another program stores a file after its directory was listed, or while one of that name is written here."""
    folder = cluster.ufs / f"appearing-{write_type}"
    folder.mkdir()
    assert fs.list_status(f"/{folder.name}") == []
    (folder / "before").write_bytes(b"theirs")
    with pytest.raises(AlreadyExists, match='before" already exists'):  # at the open, not only at the close
        fs.create_file(f"/{folder.name}/before", write_type=write_type)
    file = fs.create_file(f"/{folder.name}/during", write_type=write_type)
    file.write(b"x" * BLOCK)
    (folder / "during").write_bytes(b"theirs")
    with pytest.raises(AlreadyExists, match="another program"):
        file.close()
    assert [status.name for status in fs.list_status(f"/{folder.name}")] == ["before", "during"]
    for path in (folder / "before", folder / "during"):
        assert path.read_bytes() == fs.read_bytes(f"/{folder.name}/{path.name}") == b"theirs"
        fs.write_bytes(f"/{folder.name}/{path.name}", b"ours", write_type=write_type, overwrite=True)
        assert path.read_bytes() == b"ours"
    assert sorted(path.name for path in folder.iterdir()) == ["before", "during"]


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_the_old_content_stays_until_the_new_one_is_complete(fs: FileSystem, write_type: str) -> None:
    """A program fails half-way through rewriting its only copy."""
    path = f"/rewritten-{write_type}"
    fs.write_bytes(path, b"old" * BLOCK, write_type=write_type)
    with pytest.raises(ZeroDivisionError), fs.open(path, "wb", write_type=write_type) as file:
        file.write(b"new" * BLOCK)
        assert fs.read_bytes(path) == b"old" * BLOCK
        print(1 // 0)
    assert fs.read_bytes(path) == b"old" * BLOCK
    with fs.open(path, "wb", write_type=write_type) as file:
        file.write(b"new")
    assert fs.read_bytes(path) == b"new"


def test_a_file_that_could_not_be_written_is_not_there(cluster: Cluster, fs: FileSystem) -> None:
    """The storage is away; a copy to it fails and must not leave an empty file that counts as stored."""
    fs.create_directory("/away", write_type="CACHE_THROUGH")
    (cluster.ufs / "away").rmdir()
    (cluster.ufs / "away").write_bytes(b"not a directory")
    try:
        with pytest.raises(AlluxioError):
            fs.write_bytes("/away/file", b"content", write_type="CACHE_THROUGH")
        with pytest.raises(NotFound):
            fs.get_status("/away/file", load_metadata_type="NEVER")
    finally:
        (cluster.ufs / "away").unlink()


@pytest.mark.parametrize("is_there", [True, False])
def test_a_computer_that_slept_before_anything_was_sent(fs: FileSystem, is_there: bool) -> None:
    """The master deletes what a silent writer has open; one that wakes up has all of its data still."""
    fs.write_bytes("/slept/file", b"old", recursive=True, overwrite=True, write_type="MUST_CACHE")
    file = fs.create_file("/slept/file", overwrite=True, recursive=True, write_type="MUST_CACHE")
    file.write(b"newer")
    beside = file._core._attempt.file.created
    fs.delete(beside.path)
    if is_there:
        file.close()
        assert fs.read_bytes("/slept/file") == b"newer"
    else:
        fs.delete("/slept", recursive=True)
        with pytest.raises(NotFound):
            file.close()
        assert not fs.exists("/slept")


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_a_conditional_write_replaces_only_the_file_that_was_read(
    clients: tuple[FileSystem, FileSystem], cluster: Cluster, write_type: str
) -> None:
    """Of two clients that update one file, the slower one would undo the other's change."""
    (slow, fast), path = clients, f"/conditional-{write_type}"
    slow.write_bytes(path, b"old", write_type=write_type)
    wanted = {"write_type": write_type, "if_file_id": slow.get_status(path).file_id}
    writer = slow.create_file(path, **wanted)
    writer.write(b"slow")
    fast.write_bytes(path, b"fast", **wanted)
    for call in (writer.close, lambda: slow.write_bytes(path, b"slow", **wanted)):
        with pytest.raises(Aborted, match="is no longer file"):
            call()
    assert slow.read_bytes(path) == b"fast"
    if write_type in THROUGH_TYPES:
        assert (cluster.ufs / path[1:]).read_bytes() == b"fast"
    check_nothing_is_left(cluster)


@pytest.mark.parametrize(
    ("write_type", "size", "short_circuit"),
    [
        pytest.param("ASYNC_THROUGH", 100, "true", id="small"),
        pytest.param("ASYNC_THROUGH", 300_000, "true", id="local block"),
        pytest.param("MUST_CACHE", 300_000, "false", id="remote block"),
        pytest.param("CACHE_THROUGH", 100, "true", id="small, written through"),
        pytest.param("THROUGH", 300_000, "true", id="stream to the storage"),
    ],
)
def test_a_write_waits_for_a_worker_that_is_out_of_descriptors(
    cluster: Cluster, caplog: pytest.LogCaptureFixture, write_type: str, size: int, short_circuit: str
) -> None:
    """Readers of another job hold them for a short time. The writer cannot start over, so nothing may be lost."""
    path, data = f"/descriptors-{write_type}-{size}", random.Random(size).randbytes(size)

    def write(target: str) -> None:
        with fs.open(target, "wb", write_type=write_type) as file:
            file.write(data)

    with cluster.file_system(user_short_circuit_enabled=short_circuit) as fs, ThreadPoolExecutor(1) as pool:
        write(f"{path}-first")  # the client is connected afterwards
        soft, hard = resource.prlimit(cluster.worker.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(cluster.worker.pid, resource.RLIMIT_NOFILE, (3, hard))
        try:
            writing = pool.submit(write, path)
            wait_until(lambda: "waits for a worker" in caplog.text or writing.done(), 30, "the worker's refusal")
            assert not writing.done(), writing.exception()
        finally:
            resource.prlimit(cluster.worker.pid, resource.RLIMIT_NOFILE, (soft, hard))
        writing.result(60)
        assert fs.read_bytes(path) == data


def test_a_released_client_writes_in_all_its_ways(cluster: Cluster, fs: FileSystem, tmp_path: Path) -> None:
    """Jobs keep their library when the cluster is upgraded."""
    source = source_of(LAST, tmp_path)
    done = subprocess.run(
        [
            sys.executable,
            "-P",
            Path(__file__).parents[2] / "support/e2e/released_writer.py",
            json.dumps(cluster.client),
        ],
        env={**environment({}), "PYTHONPATH": str(source)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    library, written = json.loads(done.stdout)
    assert Path(library).is_relative_to(source)
    assert {info.path for info in fs.list_status("/released")} == written.keys()
    for path, (write_type, size) in written.items():
        content, status = random.Random(size).randbytes(size), fs.get_status(path)
        assert (fs.read_bytes(path), status.xattr.get("user.mark")) == (content, b"1"), path
        if write_type in THROUGH_TYPES:
            assert status.is_persisted and (cluster.ufs / path[1:]).read_bytes() == content, path
    check_nothing_is_left(cluster)
