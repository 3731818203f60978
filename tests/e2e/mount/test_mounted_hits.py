"""What a cached read and a large write cost a default mount, in counts, and that the savings hide no change."""

from __future__ import annotations

import ctypes
import json
import mmap
import os
import signal
import sys
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.cli.status import facts
from pyalluxio.cli.status.text import lines as status_lines
from pyalluxio.client import FileSystem
from pyalluxio.fuse.kernel import mount_table
from tests.support.configuration import conf_of
from tests.support.e2e import cluster as clusters
from tests.support.e2e import counting_mount, mounted
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.mounted import Host, Mounted, needs_fuse
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

MB, COUNT = 1 << 20, 100
SMALL = {f"set/{number % 20}/{number}": os.urandom(10_000 + number) for number in range(COUNT)}
LARGE = os.urandom(16 * MB + 5)
OPTIONS = (
    "write_type=MUST_CACHE,alluxio.security.login.username=ann,alluxio.user.metrics.heartbeat.interval=2s,"
    "alluxio.user.short.circuit.enabled=false,alluxio.user.hostname=client.invalid"
)
CHANGED = ("replaced", "deleted", "closed", "folder-closed", "folder-renamed", "rewritten")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(user_file_writetype_default="MUST_CACHE") as client:
        client.write_many({f"/{name}": content for name, content in SMALL.items()}, recursive=True)
        client.write_bytes("/set/large", LARGE, block_size_bytes=5 * MB + 4096)
        for name in CHANGED:
            client.create_directory(f"/{name}", mode=0o777)
            client.write_bytes(f"/{name}/f", b"old", mode=0o666)
        yield client


@pytest.fixture(scope="module")
def host(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as made:
        yield made


@pytest.fixture(scope="module")
def mount(host: Host, fs: FileSystem) -> Mounted:
    folder = host.new_folder()
    host.run(f"{sys.executable} -P {counting_mount.__file__} fuse mount -o {OPTIONS} / {folder}")
    return host.at(folder)


def counts(mount: Mounted) -> Counter[str]:
    """Return what the mount has done since the last call. `os.getxattr` would ask twice for a long value."""
    text = ctypes.create_string_buffer(4096)
    assert ctypes.CDLL(None).getxattr(bytes(mount.here), counting_mount.COUNTS.encode(), text, len(text)) > 0
    return Counter(json.loads(text.value))


def once_leased(mount: Mounted, work: Callable[[], object]) -> Counter[str]:
    """Repeat some work until it calls no master, and return the counts of that round."""
    rounds = []

    def calls_no_master() -> bool:
        counts(mount)
        work()
        rounds.append(counts(mount))
        print(rounds[-1])
        return not rounds[-1]["masters"]

    wait_until(calls_no_master, 60, "a round without a call to a master")
    return rounds[-1]


def read_small(mount: Mounted, names: Iterable[str] = SMALL, *, keeps_pages: bool) -> None:
    for name in names:
        with (mount.here / name).open("rb") as file:
            if not keeps_pages:
                drop_pages(file.fileno())
            assert file.read() == SMALL[name]


def forget_names(host: Host, mount: Mounted) -> None:
    host.run(f"mount --internal-only --options-mode ignore -o remount,nosuid,nodev {mount.folder}")


def drop_pages(descriptor: int) -> None:
    os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


def test_a_small_file_takes_one_round_trip_with_its_lookup(host: Host, mount: Mounted) -> None:
    """As in a long epoch, the kernel has forgotten all names, also those of the folders."""

    def epoch() -> None:
        forget_names(host, mount)
        counts(mount)  # without the work of that command
        read_small(mount, keeps_pages=False)

    used = once_leased(mount, epoch)
    assert used["LOOKUP"] > used["OPEN"] == used["READ"] == COUNT and not used["FLUSH"]
    assert used["replies"] - used["LOOKUP"] < 4.2 * COUNT  # OPEN, IOCTL, READ, RELEASE
    assert used["workers"] <= used["LOOKUP"] + used["GETATTR"] + COUNT / 2  # the first opens have to earn that
    assert used["tasks"] < COUNT / 10
    assert used["Python calls"] < 400 * COUNT


def test_the_open_of_an_uncached_file_is_its_only_check(mount: Mounted, fs: FileSystem) -> None:
    """The mode alone does not show that this user may read the first file, which used to cost a further call."""
    fs.write_bytes("/stored/open", b"open", mode=0o604, write_type="THROUGH", recursive=True)
    fs.write_bytes("/stored/closed", b"closed", mode=0o600, write_type="THROUGH")
    counts(mount)
    assert content_or_error(mount.here / "stored/open") == b"open"
    assert content_or_error(mount.here / "stored/closed") is PermissionError
    assert not counts(mount)["CheckAccess"]


def test_opens_that_the_page_cache_serves_count_as_hits(mount: Mounted, cluster: Cluster) -> None:
    def page(name: str) -> str:
        port = cluster.master.properties["alluxio.master.web.port"]
        with urllib.request.urlopen(f"http://{HOST}:{port}/{name}", timeout=30) as answer:
            return str(answer.read().decode())

    def served() -> Counter[str]:
        return Counter(json.loads(page("api/v1/master/hits")).get("pageCache", {}))

    read_small(mount, keeps_pages=True)
    used = once_leased(mount, lambda: read_small(mount, keeps_pages=True))
    assert used["READ"] < COUNT / 2  # some kernels reclaim idle pages early
    assert used["Python calls"] < 300 * COUNT
    wait_until(lambda: served()["opens"] >= COUNT / 2, what="the mount's report")
    assert 10_000 <= (sums := served())["hitBytes"] / sums["opens"] <= 10_000 + COUNT
    assert "page cache has served" in page("hits")


def test_a_range_is_one_request_and_threads_answer_a_stream(mount: Mounted) -> None:
    with (mount.here / "set/large").open("rb", buffering=0) as file:

        def ranges() -> None:
            drop_pages(file.fileno())
            for offset in range(COUNT << 17, 0, -1 << 17):
                assert os.pread(file.fileno(), 4096, offset) == LARGE[offset : offset + 4096]

        ranges()
        used = once_leased(mount, ranges)
        assert COUNT == used["READ"] <= used["workers"] <= COUNT + used["GETATTR"] + used["LOOKUP"]
        assert used["tasks"] < COUNT / 10 and not used["in threads"]
        assert used["Python calls"] < 70 * COUNT
        drop_pages(file.fileno())
        assert file.read() == LARGE
        assert counts(mount)["in threads"] >= 8


def test_small_reads_in_order_share_their_requests(mount: Mounted) -> None:
    """On a mount without root's read-ahead, a stream would wait for a round trip every 128 kB."""
    step = 64 << 10
    with (mount.here / "set/large").open("rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)  # the kernel requests only what is read
        drop_pages(file.fileno())
        counts(mount)
        for offset in (*range(0, 3 * MB, step), *range(4 * MB, len(LARGE), step)):
            assert os.pread(file.fileno(), step, offset) == LARGE[offset : offset + step]
        used = counts(mount)
    assert used["workers"] < 60 and used["READ"] > 200


@pytest.fixture
def small_read_ahead(mount: Mounted) -> Iterator[Path]:
    """The kernel's setting, with the value that it keeps unless root mounts."""
    setting = Path(f"/sys/class/bdi/0:{os.minor(mount.here.stat().st_dev)}/read_ahead_kb")
    before = setting.read_text()
    setting.write_text("128")
    yield setting
    setting.write_text(before)


@pytest.mark.usefixtures("small_read_ahead")
def test_threads_fetch_a_mapped_file_without_roots_read_ahead(mount: Mounted) -> None:
    with (mount.here / "set/large").open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        drop_pages(file.fileno())
        counts(mount)
        for offset in range(0, len(LARGE), 4096):
            assert mapped[offset : offset + 4096] == LARGE[offset : offset + 4096]
        used = counts(mount)
    assert used["READ"] >= 128 and used["in threads"] >= 12 and used["workers"] < 50


def test_status_names_the_line_that_raises_the_read_ahead(
    small_read_ahead: Path, monkeypatch: pytest.MonkeyPatch, mount: Mounted
) -> None:
    listed = mount_table.Mount("/", str(mount.here), small_read_ahead.parent.name)
    monkeypatch.setattr(mount_table, "mounts", lambda: [listed])  # it is in another namespace
    assert f"`echo 4096 | sudo tee {small_read_ahead}`" in "".join(status_lines(facts.of_this_host(None, conf_of({}))))
    small_read_ahead.write_text("4096")
    assert "sudo" not in "".join(status_lines(facts.of_this_host(None, conf_of({}))))


def test_two_runs_in_one_descriptor_are_both_read_ahead(mount: Mounted) -> None:
    """As when threads copy from one memory map. These reads straddle the ends of pieces and of blocks."""
    step = 60 << 10
    with (mount.here / "set/large").open("rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        drop_pages(file.fileno())
        counts(mount)
        for first in range(0, 8 * MB, step):
            for offset in (first, first + 8 * MB):
                assert os.pread(file.fileno(), step, offset) == LARGE[offset : offset + step]
        used = counts(mount)
    assert used["workers"] < used["READ"] / 2


def test_bytes_that_were_read_ahead_do_not_outlive_a_write(mount: Mounted, fs: FileSystem) -> None:
    fs.write_bytes("/rewritten/large", LARGE[: 3 * MB], mode=0o666)
    file, step = mount.here / "rewritten/large", 64 << 10
    with file.open("rb", buffering=0) as reader:
        os.posix_fadvise(reader.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        for offset in range(0, MB + step, step):
            assert reader.read(step) == LARGE[offset : offset + step]
        file.write_bytes(b"n" * 2 * MB)
        drop_pages(reader.fileno())
        assert reader.read(step) + reader.read(step) == b"n" * 2 * step


@pytest.mark.parametrize(
    ("name", "change", "expected"),
    [
        ("replaced", lambda fs, at: fs.write_bytes(f"{at}/f", b"new", overwrite=True), b"new"),
        ("deleted", lambda fs, at: fs.delete(f"{at}/f"), FileNotFoundError),
        ("closed", lambda fs, at: fs.set_attribute(f"{at}/f", mode=0o600), PermissionError),
        ("folder-closed", lambda fs, at: fs.set_attribute(at, mode=0o700), PermissionError),
        ("folder-renamed", lambda fs, at: fs.rename(at, "/elsewhere"), FileNotFoundError),
    ],
)
def test_the_next_open_sees_a_change_by_another_client(
    mount: Mounted, fs: FileSystem, name: str, change: Callable[[FileSystem, str], object], expected: object
) -> None:
    file = mount.here / name / "f"
    once_leased(mount, file.read_bytes)
    change(fs, f"/{name}")
    assert content_or_error(file) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda fs, path: fs.write_bytes(path, b"new", overwrite=True), b"new"),
        (lambda fs, path: fs.set_attribute(path, mode=0o600), PermissionError),
    ],
    ids=["replaced", "closed"],
)
def test_the_answer_for_a_stat_serves_no_later_open(
    host: Host, mount: Mounted, fs: FileSystem, change: Callable[[FileSystem, str], object], expected: object
) -> None:
    """After many opens, the mount takes that lookup for the beginning of a further one."""
    fs.write_bytes("/set/guessed", b"old", mode=0o644, overwrite=True)
    file = mount.here / "set/guessed"
    once_leased(mount, file.read_bytes)
    forget_names(host, mount)
    read_small(mount, keeps_pages=False)
    file.stat()
    change(fs, "/set/guessed")
    assert content_or_error(file) == expected


def test_the_answer_for_a_lookup_serves_no_other_thread(host: Host, mount: Mounted, fs: FileSystem) -> None:
    """A container opens a bind-mounted file without a lookup, and would get the answer for any program's `stat`."""
    fs.write_bytes("/set/nameless", b"old", mode=0o644)
    file = mount.here / "set/nameless"
    once_leased(mount, file.read_bytes)
    forget_names(host, mount)
    read_small(mount, keeps_pages=False)
    with ThreadPoolExecutor(1) as thread:
        descriptor = thread.submit(os.open, file, os.O_PATH).result()
    try:
        fs.set_attribute("/set/nameless", mode=0o600)
        assert content_or_error(Path(f"/proc/self/fd/{descriptor}")) is PermissionError
    finally:
        os.close(descriptor)


def test_threads_outside_the_pid_namespace_share_no_answer(host: Host, fs: FileSystem) -> None:
    """The kernel gives all of them the id 0."""
    with mounted.in_pid_namespace(host, options=OPTIONS) as (folder, _), ThreadPoolExecutor(1) as thread:
        for number in range(3):
            fs.write_bytes(path := f"/outside{number}/f", b"old", mode=0o644, recursive=True)
            for name in SMALL:  # so that lookups may open, and the worker gets a lease
                (folder / name).read_bytes()
                fs.read_bytes(path)
            descriptor = thread.submit(os.open, folder / path[1:], os.O_PATH).result()
            try:
                fs.set_attribute(path, mode=0o600)
                assert content_or_error(Path(f"/proc/self/fd/{descriptor}")) is PermissionError
            finally:
                os.close(descriptor)


def content_or_error(file: Path) -> object:
    try:
        return file.read_bytes()
    except OSError as error:
        return type(error)


def test_a_content_that_came_with_an_open_does_not_outlive_a_write(mount: Mounted) -> None:
    """All descriptors of a mount share their pages, so the old bytes would come back for every reader."""
    file = mount.here / "rewritten/f"
    once_leased(mount, file.read_bytes)
    read_small(mount, ["set/0/0"] * 3, keeps_pages=False)  # from now on, opens bring contents
    with file.open("rb", buffering=0) as reader:
        file.write_bytes(b"newer")
        drop_pages(reader.fileno())
        assert reader.read() == b"newer"


def test_a_hung_worker_delays_only_the_reads_that_need_it(mount: Mounted, cluster: Cluster) -> None:
    """The large reads have begun in threads, and go on as tasks."""
    with (mount.here / "set/large").open("rb", buffering=0) as file, ThreadPoolExecutor(1) as pool:
        assert file.read() == LARGE
        drop_pages(file.fileno())
        counts(mount)
        os.kill(cluster.worker.pid, signal.SIGSTOP)
        try:
            waiting = pool.submit(os.pread, file.fileno(), len(LARGE), 0)
            wait_until(lambda: counts(mount)["in threads"], what="a late read")
            assert (mount.here / "set/1/1").stat().st_size == len(SMALL["set/1/1"])
            (mount.here / "rewritten/folder").mkdir()
            assert not waiting.done()
        finally:
            os.kill(cluster.worker.pid, signal.SIGCONT)
        assert waiting.result(60) == LARGE


def test_a_megabyte_of_a_checkpoint(mount: Mounted, fs: FileSystem) -> None:
    """It takes one request, one step on a thread for the staged copy, and goes to the worker's socket as it came."""
    fs.create_directory("/step", mode=0o777)
    size_mb, content = 48, LARGE * 3

    def uses_a_link() -> bool:
        (mount.here / "step/first").write_bytes(LARGE[:MB])
        return not counts(mount)["steps of gRPC"]

    counts(mount)
    wait_until(uses_a_link, what="a link to the worker")
    with (mount.here / "step/shard").open("wb", buffering=0) as file:
        file.write(b"a header, as in safetensors")
        file.write(content)
    print(used := counts(mount))
    assert used["WRITE"] <= size_mb + 3 and used["thread switches"] <= size_mb
    assert not used["steps of gRPC"] and not used["copies of staged bytes"]
    assert used["masters"] < 20 and used["Python calls"] < 400 * size_mb
    assert fs.read_bytes("/step/shard") == b"a header, as in safetensors" + content
