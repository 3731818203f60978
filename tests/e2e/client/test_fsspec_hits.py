"""What cached files cost through fsspec, in requests and changes of thread, and what must keep working for them."""

from __future__ import annotations

import contextlib
import io
import multiprocessing
import os
import pickle
import random
import signal
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from fsspec.asyn import get_loop
from fsspec.exceptions import FSTimeoutError
from fsspec.implementations.cached import CachingFileSystem

from pyalluxio.client.read import unread
from pyalluxio.fsspec import AlluxioFileSystem
from pyalluxio.fsspec.s3_paths import Cache, CachedS3FileSystem
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.links import read_link
from tests.support.e2e import cluster
from tests.support.storage import generated_bucket as generated
from tests.support.storage.generated_bucket import Folder, generated_bucket
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
FOLDERS = {
    one.name: one for one in (Folder("small", 32, 100_000), Folder("large", 1, 12 * MB), Folder("cold", 1, 12 * MB))
}
SMALL, LARGE, COLD = (f"{name}/d000/f000000" for name in FOLDERS)
REMOTE = {"alluxio.user.short.circuit.enabled": "false", "alluxio.user.hostname": "client.invalid"}
PYTHON_CALLS_MAX = 100

Costs = Callable[[Callable[[], object]], Counter[str]]


class Site(NamedTuple):
    servers: cluster.Cluster
    fs: AlluxioFileSystem
    bucket_url: str


@cache
def content(key: str) -> bytes:
    return generated.content(key, FOLDERS[key.partition("/")[0]].size_bytes)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    blocks = {"alluxio.user.block.size.bytes.default": "8MB"}
    with (
        generated_bucket(list(FOLDERS.values())) as bucket,
        cluster.running(tmp_path_factory.mktemp("hits"), master=blocks) as servers,
        servers.file_system() as admin,
    ):
        admin.mount("/b", bucket.address, read_only=True, properties=bucket.options)
        fs = AlluxioFileSystem(servers.address, properties=servers.client | REMOTE)
        paths = fs.cat([f"/b/{key}" for key in (*FOLDERS["small"].names(), LARGE)])
        wait_until(lambda: all(block.locations for path in paths for block in admin.get_status(path).blocks))
        yield Site(servers, fs, bucket.address.rstrip("/"))


@pytest.fixture
def costs(monkeypatch: pytest.MonkeyPatch) -> Costs:
    """Returns the requests on links, the other calls, and the changes to the loop's thread that some work takes."""
    counts: Counter[str] = Counter()

    def count(owner: object, method: str, name: str) -> None:
        original = getattr(owner, method)

        def counted(*arguments: Any, **options: Any) -> Any:
            counts[name] += 1
            return original(*arguments, **options)

        monkeypatch.setattr(owner, method, counted)

    def of(work: Callable[[], object]) -> Counter[str]:
        counts.clear()
        work()
        return counts.copy()

    count(read_link.ReadLink, "ask", "requests")
    count(Channel, "unary", "calls")
    count(get_loop(), "call_soon_threadsafe", "switches")
    monkeypatch.setattr(read_link, "LATE_S", 10)  # on a busy machine, any reply may be late
    return of


def wait_for_hits(costs: Costs, work: Callable[[], object], request_count: int = 1) -> None:
    """Repeat work until it takes nothing but these requests; the worker first has to get its lease."""
    wait_until(lambda: costs(work) == {"requests": request_count}, what=f"{request_count} requests for {work}")


def read(fs: Any, path: str) -> bytes:
    with fs.open(path) as file:
        return bytes(file.read())


def read_in_steps(fs: Any, path: str) -> bytes:
    buffer = bytearray(MB)
    with fs.open(path) as file:
        return b"".join(buffer[:count] for count in iter(lambda: file.readinto(buffer), 0))


def python_calls(work: Callable[[], object]) -> int:
    events: list[str] = []
    sys.setprofile(lambda _frame, event, _value: events.append(event))
    try:
        work()
    finally:
        sys.setprofile(None)
    return events.count("call")


@pytest.mark.parametrize("protocol", ["alluxio", "s3"])
def test_a_hit_is_one_request_in_the_callers_thread(site: Site, costs: Costs, protocol: str) -> None:
    """PyArrow asks several things about each file, and each took a call to the leader and two changes of thread."""
    fs, top = site.fs, "alluxio:///b"
    if protocol == "s3":
        wanted = Cache(site.servers.address, site.servers.client | REMOTE, only_mounted=True)
        fs, top = CachedS3FileSystem(alluxio=wanted), site.bucket_url
    small, large = f"{top}/{SMALL}", f"{top}/{LARGE}"
    works: list[tuple[Callable[[], object], object]] = [
        (partial(read, fs, small), content(SMALL)),
        (lambda: fs.open(small).read(5), content(SMALL)[:5]),
        (partial(fs.cat, small), content(SMALL)),
        (partial(fs.cat_file, large, 9 * MB + 1, 9 * MB + 70_000), content(LARGE)[9 * MB + 1 : 9 * MB + 70_000]),
        (partial(fs.cat_file, large, -8), content(LARGE)[-8:]),
        (lambda: fs.info(small)["type"], "file"),
        (partial(fs.size, large), 12 * MB),
        (partial(fs.exists, small), True),
        (partial(fs.isfile, small), True),
    ]
    for work, expected in works:
        wait_for_hits(costs, work)
        assert work() == expected
        assert min(python_calls(work) for _ in range(3)) <= PYTHON_CALLS_MAX
    assert fs.info(small) in fs.ls(small.rpartition("/")[0], detail=True)
    wait_for_hits(costs, partial(read_in_steps, fs, large), 4)  # the open, the first read, and a stream for each block
    is_right = read_in_steps(fs, large) == content(LARGE)
    assert is_right


def test_slices_are_those_of_python(site: Site, costs: Costs) -> None:
    """A worker cuts the range by itself, and sends none that crosses a block."""
    ends = [None, 0, 7, -7, 100_000, -100_001, 1 << 70, -(1 << 70)]
    slices = [(SMALL, start, end) for start in ends for end in ends]
    for key in (SMALL, LARGE):
        wait_for_hits(costs, partial(site.fs.cat_file, f"/b/{key}", 1, 2))
    for key, start, end in [*slices, (LARGE, 8 * MB - 5, 8 * MB + 5), (LARGE, 1, 3 * MB)]:
        is_right = site.fs.cat_file(f"/b/{key}", start, end) == content(key)[start:end]
        assert is_right, (key, start, end)


@pytest.mark.parametrize("key", [SMALL, LARGE, COLD])
def test_reads_through_the_buffer_and_past_it(site: Site, key: str) -> None:
    """A large read takes its start from the buffer of the small ones, and lines end anywhere in that."""
    seed = int(os.environ.get("SEED", random.getrandbits(32)))
    print(f"SEED={seed}")
    chance, model = random.Random(seed), io.BytesIO(content(key))
    with site.fs.open(f"/b/{key}", **({"read_type": "NO_CACHE"} if key == COLD else {})) as file:
        for _ in range(80):
            if chance.random() < 0.3:
                at = chance.choice([model.tell() - 9, model.tell() + 9, 8 * MB - 9, file.size - 9000, 0])
                file.seek(model.seek(max(0, at)))
            how, count = chance.choice(["read", "readline", "readinto"]), chance.choice([0, 1, 9000, 131_072, 700_000])
            ours, theirs = (bytearray(count), bytearray(count)) if how == "readinto" else (count, count)
            is_right = getattr(file, how)(ours) == getattr(model, how)(theirs) and ours == theirs
            assert is_right and file.tell() == model.tell(), (how, count)
        with pickle.loads(pickle.dumps(file)) as copy:
            assert copy.read(9) == model.read(9)
    with pytest.raises(ValueError, match="closed file"):
        file.read(1)


def test_a_file_that_came_with_its_open_serves_other_caches(site: Site, costs: Costs, tmp_path: Path) -> None:
    """It has no reader, from which fsspec's `blockcache` and `details` would take what they need."""
    path = f"/b/{SMALL}"
    wait_for_hits(costs, partial(read, site.fs, path))
    assert read(CachingFileSystem(fs=site.fs, cache_storage=str(tmp_path)), path) == content(SMALL)
    with site.fs.open(path, block_size=1000, cache_type="bytes") as file:
        assert file.read(5) + file.read() == content(SMALL)
    assert file.details == site.fs.info(path)


@pytest.mark.parametrize("way", ["prefetch", "prefetching"])
def test_announced_files_that_are_cached_cost_no_call_and_few_switches(site: Site, costs: Costs, way: str) -> None:
    """A training loop announces its files in every epoch, not only in the first."""
    fs, paths = site.fs, [f"/b/{key}" for key in FOLDERS["small"].names()]

    def epoch() -> None:
        with fs.prefetch(paths, ahead=24) if way == "prefetch" else contextlib.nullcontext():
            for path in paths if way == "prefetch" else fs.prefetching(paths, ahead=24):
                assert fs.cat_file(path) == content(path.removeprefix("/b/"))

    wait_until(lambda: costs(epoch) <= Counter(requests=2 * len(paths), switches=len(paths) // 4))


@pytest.mark.parametrize("has_links", [True, False])
@pytest.mark.parametrize("key", [LARGE, COLD])
def test_resting_files_give_up_their_requests_and_read_on(
    site: Site, key: str, has_links: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Sixty open shards held 680 MB that their program had not asked for."""
    monkeypatch.setattr(unread.UNREAD, "bytes_max", 10 * MB)
    monkeypatch.setattr(unread, "RESTING_AFTER_S", 0.0)
    links = {"alluxio.network.direct.calls.enabled": str(has_links).lower()}
    fs = AlluxioFileSystem(site.servers.address, properties=site.servers.client | REMOTE | links)
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(fs.open(f"/b/{key}", read_type="NO_CACHE")) for _ in range(3)]
        starts, readers = [file.read(MB) + file.read(MB) for file in files], [file._reader for file in files]
        is_last = [False, False, True]
        wait_until(lambda: [bool(one._cached._resting) or one._in_sequence.has_requests for one in readers] == is_last)
        assert all(start + file.read() == content(key) for start, file in zip(starts, files, strict=True))


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_parent_and_child_read_on_in_a_stream(site: Site) -> None:
    """A data loader's child inherits the socket in which the next bytes wait."""

    def read_on() -> None:
        is_right = file.read() == content(LARGE)[2 * MB :] and site.fs.cat(f"/b/{SMALL}") == content(SMALL)
        assert is_right

    with site.fs.open(f"/b/{LARGE}") as file:
        assert len(file.read(MB) + file.read(MB)) == 2 * MB
        child = multiprocessing.get_context("fork").Process(target=read_on, daemon=True)
        child.start()
        child.join(60)
        assert child.exitcode == 0
        read_on()


def test_timeouts_and_ctrl_c_end_the_wait_for_a_paused_worker(site: Site) -> None:
    """An interrupted read must not go on writing into memory that its program uses for something else."""
    buffer, pid = bytearray(MB), site.servers.worker.pid
    with site.fs.open(f"/b/{LARGE}") as file:
        os.kill(pid, signal.SIGSTOP)
        handler = signal.signal(signal.SIGINT, signal.default_int_handler)
        ctrl_c = threading.Timer(0.2, signal.pthread_kill, (threading.get_ident(), signal.SIGINT))
        try:
            with pytest.raises(FSTimeoutError):
                site.fs.cat_file(f"/b/{SMALL}", timeout=0.1)
            with pytest.raises(KeyboardInterrupt):
                ctrl_c.start()
                file.readinto(buffer)
        finally:
            ctrl_c.cancel()
            signal.signal(signal.SIGINT, handler)
            os.kill(pid, signal.SIGCONT)
        is_right = file.read(MB) == content(LARGE)[:MB]
        assert is_right and not any(buffer)
