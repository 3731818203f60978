"""Logs and lock files that two hosts share."""

from __future__ import annotations

import errno
import fcntl
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.fuse.kernel.mount_table import PID_ATTRIBUTE
from pyalluxio.fuse.rules.logs import DELAY_S
from pyalluxio.fuse.write.content import FILE_BYTES_MAX
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import Host, Mounted, needs_fuse
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

PROMISED_S = 10


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system() as client:
        yield client


@pytest.fixture(scope="module")
def host(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as made:
        yield made


@pytest.fixture(scope="module")
def job(host: Host) -> Mounted:
    return host.mount("'logs=*.out:runs/*'")


@pytest.fixture(scope="module")
def other(host: Host) -> Path:
    """The mount of another host."""
    return host.mount().here


def append(path: Path, data: bytes) -> None:
    with path.open("ab") as file:
        file.write(data)


def test_open_logs_reach_other_hosts_and_survive_their_own(
    host: Host, other: Path, fs: FileSystem, tmp_path: Path
) -> None:
    """Other hosts got EBUSY, `tail -f` froze, and the death of a host took the whole log with it."""
    mount, shown = host.mount("'logs=*.out'"), tmp_path / "shown"
    fs.write_bytes("/rerun.out", b"of the last run\n")
    flags = {"open.log": os.O_APPEND, "job.out": os.O_TRUNC, "rerun.out": os.O_TRUNC, "model": os.O_TRUNC}
    flags["shared.log"] = os.O_APPEND
    creator = os.open(mount.here / "shared.log", os.O_WRONLY | os.O_CREAT)  # as `mkstemp` leaves it
    files = {name: os.open(mount.here / name, os.O_WRONLY | os.O_CREAT | flag) for name, flag in flags.items()}
    logs = [other / name for name in flags if name not in ("model", "shared.log")]
    with shown.open("wb") as output, subprocess.Popen(["tail", "-qf", "-s", "0.1", *logs], stdout=output) as tail:
        try:
            for descriptor in files.values():
                os.write(descriptor, b"step 1\n")
            assert (mount.here / "open.log").read_bytes() == b"step 1\n"
            wait_until(lambda: shown.read_bytes() == b"step 1\n" * 3, PROMISED_S, "the lines")
            wait_until(lambda: fs.get_status("/shared.log").length > 0, PROMISED_S, "the line of the second descriptor")
        finally:
            tail.kill()
            mount.crash()
            for descriptor in (creator, *files.values()):
                os.closerange(descriptor, descriptor + 1)
    assert [log.read_bytes() for log in logs] == [b"step 1\n"] * 3
    with pytest.raises(OSError, match=os.strerror(errno.EBUSY)):
        (other / "model").read_bytes()


def test_a_writer_continues_after_crashes_of_the_mount(job: Mounted, host: Host, fs: FileSystem) -> None:
    """The crashes come in the middle of its writes and fsyncs; the large log has its tail on disk."""
    large, lines = os.urandom(FILE_BYTES_MAX + 100_000), []

    def crash_twice() -> None:
        for _ in range(2):
            count = len(lines)
            wait_until(lambda count=count: len(lines) > count + 40, 60, "further lines")
            process = host.at(job.folder).process
            assert process.signal(signal.SIGKILL) and process.wait(30)
        os.getxattr(job.here, PID_ATTRIBUTE)

    with (
        (job.here / "crashed.log").open("ab", buffering=0) as log,
        (job.here / "large.out").open("wb") as redirected,
        ThreadPoolExecutor() as threads,
    ):
        redirected.write(large)
        crashing = threads.submit(crash_twice)
        while not crashing.done():
            lines.append(b"%d " % len(lines) * 3000 + b"\n")
            assert log.write(lines[-1]) == len(lines[-1])
            if len(lines) % 30 == 0:
                os.fsync(log.fileno())
        crashing.result()
        redirected.write(b"end")
    assert fs.read_bytes("/crashed.log") == b"".join(lines)
    assert fs.read_bytes("/large.out") == large + b"end"


def test_an_open_reader_follows_appends_and_nothing_else(job: Mounted, other: Path, fs: FileSystem) -> None:
    """TensorBoard's server keeps its event files open. The kernel has the old last page, filled with zeros."""
    append(job.here / "events", b"first")
    with (other / "events").open("rb", buffering=0) as reader:
        assert reader.read() == b"first"
        append(job.here / "events", b" second")
        wait_until(lambda: os.pread(reader.fileno(), 99, 5), PROMISED_S, "the append")
        assert reader.read() == b" second"
        fs.append("/events", b" third" * 2000)
        assert (other / "events").read_bytes() == b"first second" + b" third" * 2000  # an open waits for no timeout
        assert reader.read() == b" third" * 2000
        assert os.path.samestat(os.fstat(reader.fileno()), (other / "events").stat())
        fs.write_bytes("/events", b"x" * 20_000, overwrite=True)
        assert (other / "events").read_bytes() == b"x" * 20_000
        assert (reader.read(), os.pread(reader.fileno(), 5, 0)) == (b"", b"first")


def test_concurrent_readers_get_only_bytes_that_were_written(job: Mounted, other: Path) -> None:
    """They share the kernel's last page while the file grows, on the writer's host and on another one."""
    lines = [b"%d " % number * 500 for number in range(40)]
    append(job.here / "growing", b"")

    def write() -> None:
        for line in lines:
            append(job.here / "growing", line)

    def read(folder: Path) -> None:
        while not writing.done():
            assert b"".join(lines).startswith((folder / "growing").read_bytes())
        assert (folder / "growing").read_bytes() == b"".join(lines)

    with ThreadPoolExecutor(4) as threads:
        writing = threads.submit(write)
        list(threads.map(read, [job.here, other, other]))


def test_bytes_that_were_read_stay_when_another_host_comes_first(job: Mounted, other: Path, fs: FileSystem) -> None:
    with (job.here / "shared").open("ab", buffering=0) as log, (job.here / "shared").open("rb", buffering=0) as reader:
        log.write(b"mine 1, ")
        assert reader.read() == b"mine 1, "
        append(other / "shared", b"theirs, ")
        log.write(b"mine 2, ")
        os.fsync(log.fileno())
        with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
            reader.read()
        log.write(b"mine 3")
    assert (job.here / "shared").read_bytes() == fs.read_bytes("/shared") == b"theirs, mine 1, mine 2, mine 3"


def test_a_log_that_another_host_shares_can_be_emptied_and_rotated(job: Mounted, fs: FileSystem) -> None:
    """The truncation did nothing, since the file seemed empty. After the rename, the writer's bytes were discarded."""
    with (job.here / "common").open("ab", buffering=0) as log:
        fs.append("/common", b"outdated, ")
        log.truncate(0)
        os.fsync(log.fileno())
        fs.append("/common", b"theirs, ")
        log.write(b"mine 1, ")
        os.fsync(log.fileno())
        log.write(b"mine 2, ")
        (job.here / "common").rename(job.here / "common.1")
        log.write(b"mine 3")
    assert fs.read_bytes("/common.1") == b"theirs, mine 1, mine 2, mine 3"


def test_a_full_tail_is_stored_between_two_writes(host: Host, fs: FileSystem) -> None:
    """The kernel sends the line in two parts, and only the first one fits."""
    start, here = bytes(FILE_BYTES_MAX - 3), host.mount("staging_size=0").here
    for name in (f"full{number}" for number in range(5)):
        with (here / name).open("ab", buffering=0) as log:
            began_s = time.monotonic()
            log.write(start)
            os.posix_fadvise(log.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            log.write(b"my line\n")
            fs.append(f"/{name}", b"their line\n")
            if time.monotonic() - began_s < DELAY_S:  # on a busy machine the timer has stored a part
                break
    assert fs.read_bytes(f"/{name}")[len(start) :] == b"their line\nmy line\n"


def test_whole_appends_wait_for_their_close(job: Mounted, host: Host, fs: FileSystem) -> None:
    here = host.mount("whole_appends").here
    fs.write_bytes("/report", b"old, ")
    with (
        (here / "report").open("ab", buffering=0) as report,
        (here / "download").open("ab", buffering=0) as download,
        (job.here / "report").open("ab", buffering=0) as log,
    ):
        report.write(b"mine 1, ")
        download.write(b"half")
        log.write(b"theirs, ")
        wait_until(lambda: b"theirs" in fs.read_bytes("/report"), PROMISED_S, "the later append")
        assert not fs.get_status("/download").is_completed
        report.write(b"mine 2")
    assert (fs.read_bytes("/report"), fs.read_bytes("/download")) == (b"old, theirs, mine 1, mine 2", b"half")


def test_a_log_can_be_changed_renamed_and_deleted_while_it_is_open(job: Mounted, fs: FileSystem) -> None:
    with (job.here / "rotated").open("a+b", buffering=0) as log:
        log.write(b"one two")
        log.truncate(4)
        log.write(b"three")
        os.fsync(log.fileno())
        log.write(b" four")
        (job.here / "rotated").rename(job.here / "rotated.1")
        log.write(b" five")
        os.fchmod(log.fileno(), 0o600)
        assert (fs.read_bytes("/rotated.1"), fs.get_status("/rotated.1").mode) == (b"one three four five", 0o600)
        log.write(b" six")
        (job.here / "rotated.1").unlink()
        log.write(b" seven")
        os.posix_fadvise(log.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(log.fileno(), 99, 0) == b"one three four five six seven"
    assert not fs.exists("/rotated") and not fs.exists("/rotated.1")


@pytest.mark.parametrize("flags", [os.O_RDONLY, os.O_RDWR, os.O_RDWR | os.O_TRUNC, os.O_WRONLY | os.O_APPEND])
def test_a_new_file_can_be_opened_and_locked_elsewhere(job: Mounted, other: Path, fs: FileSystem, flags: int) -> None:
    """Jobs that shared a model cache died of EBUSY. Nor may such an open cost the creator its file."""
    name = f"{flags}.lock"
    with (job.here / name).open("wb") as created:
        descriptor = os.open(other / name, flags | os.O_CREAT)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        os.close(descriptor)
        created.write(b"content")
    assert (other / name).read_bytes() == b"content"


def test_a_new_file_never_passes_for_an_empty_one(job: Mounted, other: Path) -> None:
    with (job.here / "new").open("wb") as created, (other / "new").open("r+b", buffering=0) as early:
        for call in (early.read, lambda: early.write(b"x"), lambda: early.truncate(9)):
            with pytest.raises(OSError, match=os.strerror(errno.EBUSY)):
                call()
        created.write(b"whole")
        created.close()
        assert early.read() == b"whole"


def test_hosts_create_and_delete_one_lock_file_all_the_time(job: Mounted, other: Path) -> None:
    def use(path: Path) -> None:
        for _ in range(40):
            descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
            os.fchmod(descriptor, 0o664)
            path.unlink(missing_ok=True)
            os.close(descriptor)

    with ThreadPoolExecutor() as threads:
        list(threads.map(use, [job.here / "busy.lock", other / "busy.lock"]))
    assert "busy.lock" not in [path.name for path in other.iterdir()]
