"""Programs on several mounts lock the same files, while mounts are paused and killed, and leaders change."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import os
import signal
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any, NamedTuple

import pytest

from pyalluxio.client.write.attempt import Attempt
from tests.peer.official import official_master
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, quorum
from tests.support.e2e.mounted import Host, Mounted, finish, needs, needs_fuse
from tests.support.scale import rounds
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

SHORT_SESSIONS = {"alluxio.master.session.timeout": "5s"}
FLOCK = struct.Struct("hhqqi4x")
COUNT = rounds("PYALLUXIO_LOCK_ROUNDS", 5, 40)

# Each of these adds COUNT to the file `counter` in its working directory.
COUNTING = {
    "filelock": """
import filelock
for _ in range(COUNT):
    with filelock.FileLock("counter.lock", timeout=120):
        counter.write_text(str(int(counter.read_text()) + 1 if counter.exists() else 1))
""",
    # As some versions of filelock do.
    "unlinked lock": """
while COUNT:
    with open("counter.lock", "w+") as lock, contextlib.suppress(BlockingIOError):
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(lock.fileno()).st_nlink:
            counter.write_text(str(int(counter.read_text()) + 1 if counter.exists() else 1))
            pathlib.Path(lock.name).unlink(missing_ok=True)
            COUNT -= 1
    select.select([], [], [], 0.02)
""",
    "one descriptor": """
descriptor = os.open(counter, os.O_RDWR | os.O_CREAT)
for _ in range(COUNT):
    fcntl.lockf(descriptor, fcntl.LOCK_EX)
    os.pwrite(descriptor, b"%d" % (int(os.pread(descriptor, 99, 0) or 0) + 1), 0)
    fcntl.lockf(descriptor, fcntl.LOCK_UN)
""",
    "sqlite": """
import sqlite3
database = sqlite3.connect("db", timeout=120, isolation_level=None)
for _ in range(COUNT):
    database.execute("begin immediate")
    database.execute("create table if not exists t (n)")
    database.execute("insert into t values (1)")
    counter.write_text(str(*database.execute("select count(*) from t").fetchone()))
    database.execute("commit")
""",
}
# It prints each value that it has stored. After SIGUSR1, it stops itself in the middle of its next increment.
ENDLESS = """
lock, stops = getattr(fcntl, sys.argv[1]), []
signal.signal(signal.SIGUSR1, lambda *_: stops.append(None))
while not select.select([sys.stdin], [], [], 0)[0]:
    try:
        with counter.open("r+") as file:
            lock(file, fcntl.LOCK_EX)
            value = int(file.read()) + 1
            if stops:
                stops.clear()
                signal.raise_signal(signal.SIGSTOP)
            file.seek(0)
            file.write(str(value))
    except OSError as error:
        print("failed:", error, file=sys.stderr)
    else:
        os.write(1, b"%d\\n" % value)
"""


class Site(NamedTuple):
    host: Host
    first: Mounted
    second: Mounted
    cluster: clusters.Cluster

    def paths(self, name: str) -> tuple[Path, Path]:
        return self.first.here / name, self.second.here / name


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("locks")
    with (
        clusters.running(folder, master=SHORT_SESSIONS) as cluster,
        mounted.host(folder / "host", cluster.client) as host,
    ):
        yield Site(host, host.mount(), host.mount("attr_timeout=600,entry_timeout=600,negative_timeout=600"), cluster)


def python(host: Host, folder: Path, code: str, rest: str = "") -> subprocess.Popen[str]:
    """Start a program in a folder; `rest` continues its command line."""
    head = (
        f'import contextlib, fcntl, os, pathlib, select, signal, sys\nCOUNT, counter = {COUNT}, pathlib.Path("counter")'
    )
    return host.start(f"cd {folder}; exec {sys.executable} -P -c '{head}{code}' {rest}")


def takes(lock: Any, file: IO[Any], kind: int = fcntl.LOCK_EX, *length_and_start: int) -> bool:
    try:
        lock(file, kind | fcntl.LOCK_NB, *length_and_start)
    except BlockingIOError:
        return False
    return True


@contextlib.contextmanager
def paused(mount: Mounted) -> Iterator[None]:
    mount.process.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        mount.process.signal(signal.SIGCONT)


def test_flock_excludes_on_a_new_file_and_follows_a_rename(site: Site) -> None:
    """Jobs died of EBUSY on a new lock file, and both got the lock of an old one."""
    here, there = site.paths("new.lock")
    with here.open("w") as one:
        with there.open("w") as other:
            assert takes(fcntl.flock, one) and not takes(fcntl.flock, other, fcntl.LOCK_SH)
            assert takes(fcntl.flock, one, fcntl.LOCK_SH) and takes(fcntl.flock, other, fcntl.LOCK_SH)
            assert not takes(fcntl.flock, other) and takes(fcntl.lockf, other)
        here.rename(here.with_name("moved.lock"))
        with there.with_name("moved.lock").open() as moved, there.open("w") as new:
            assert not takes(fcntl.flock, moved) and takes(fcntl.flock, new)
            one.close()
            wait_until(lambda: takes(fcntl.flock, moved), what="the end of the lock")


def test_byte_ranges_exclude_until_their_file_is_closed(site: Site) -> None:
    here, there = site.paths("ranges")
    here.write_text("data")
    with there.open("r+") as other:
        with here.open("r+") as one:
            fcntl.lockf(one, fcntl.LOCK_EX, 30, 10)
            fcntl.lockf(one, fcntl.LOCK_UN, 10, 20)
            assert takes(fcntl.lockf, other, fcntl.LOCK_EX, 10, 20) and not takes(
                fcntl.lockf, other, fcntl.LOCK_SH, 1, 30
            )
            in_the_way = FLOCK.unpack(fcntl.fcntl(other, fcntl.F_GETLK, FLOCK.pack(fcntl.F_RDLCK, 0, 25, 0, 0)))
            assert in_the_way == (fcntl.F_WRLCK, 0, 30, 10, 0)
        with here.open() as reader:
            assert takes(fcntl.lockf, reader, fcntl.LOCK_SH, 5) and not takes(fcntl.lockf, other)
        wait_until(lambda: takes(fcntl.lockf, other), what="the end of the reader's lock")


def test_a_deadlock_within_a_mount_is_refused(site: Site) -> None:
    """The kernel did that as long as it kept these locks."""
    code = """
file = open("deadlock", "a")
fcntl.lockf(file, fcntl.LOCK_EX, 1, int(sys.argv[1]))
print(flush=True)
input()
try:
    fcntl.lockf(file, fcntl.LOCK_EX, 2)
except OSError as error:
    print(error.errno)
"""
    programs = [python(site.host, site.first.folder, code, start) for start in "01"]
    assert [each.stdout.readline() for each in programs] == ["\n"] * 2
    for each in programs:
        print(file=each.stdin, flush=True)
    assert sorted(map(finish, programs)) == ["", f"{errno.EDEADLK}\n"]


@needs("flock")
def test_a_wait_can_be_interrupted_and_a_lock_outlives_its_mounts_process(site: Site) -> None:
    mount, (_, there) = site.host.mount(), site.paths("waited")
    there.touch()
    with (mount.here / "waited").open("r+") as holder, there.open("r+") as other:
        assert takes(fcntl.flock, holder) and takes(fcntl.lockf, holder)
        mount.process.signal(signal.SIGKILL)
        # For longer than the session's timeout.
        assert subprocess.run(["flock", "--timeout", "7", there, "true"], check=False, timeout=60).returncode == 1
        holder.write("kept")
        holder.flush()
        assert not takes(fcntl.lockf, other)
        fcntl.flock(holder, fcntl.LOCK_UN)
        assert takes(fcntl.flock, other) and other.read() == "kept"


def test_the_next_holder_sees_other_files_despite_long_timeouts(site: Site) -> None:
    (here, there), (written, seen) = site.paths("guard"), site.paths("guarded")
    written.write_text("old")
    new_file, new_folder = site.paths("n" * 255), site.paths("new-folder")
    assert seen.stat().st_size == 3 and not new_file[1].exists() and not new_folder[1].exists()
    with here.open("w") as one, there.open("w") as other:
        fcntl.flock(one, fcntl.LOCK_EX)
        written.write_text("longer")
        new_file[0].write_text("new")
        new_folder[0].mkdir()
        assert not new_file[1].exists()
        fcntl.flock(one, fcntl.LOCK_UN)
        fcntl.flock(other, fcntl.LOCK_EX)
        assert seen.stat().st_size == 6 and new_file[1].read_text() == "new" and new_folder[1].is_dir()


@pytest.mark.parametrize(("mode", "content"), [("w+b", b"pid"), ("r+b", b""), ("ab", b"")])
def test_a_lock_file_is_unlinked_between_lookup_and_open(site: Site, mode: str, content: bytes) -> None:
    """The open failed with ESTALE. As on a local disk it gets the deleted file, and leaves the next one alone."""
    (path := site.first.here / f"gone-{mode}.lock").write_bytes(content)
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, looked_up := os.open(path, os.O_PATH))
        path.unlink()
        path.write_bytes(b"next")
        lock = stack.enter_context(Path(f"/proc/self/fd/{looked_up}").open(mode))
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert os.fstat(lock.fileno()).st_nlink == 0
        lock.write(b"late")
    assert (site.second.here / path.name).read_bytes() == b"next"


@pytest.mark.parametrize("way", COUNTING)
def test_programs_count_under_a_lock(site: Site, way: str) -> None:
    """Two ranks on each of two hosts begin without a counter or a lock file, as in a shared HF_HOME."""
    (folder := site.first.here / way.replace(" ", "-")).mkdir()
    (folder / "db").touch()  # SQLite reads it before it locks it
    programs = [python(site.host, mount.folder / folder.name, COUNTING[way]) for mount in (site.first, site.second) * 2]
    assert [finish(each, timeout_s=300) for each in programs] == [""] * 4
    assert int((folder / "counter").read_text()) == 4 * COUNT


def test_a_paused_host_loses_its_lock_and_names_but_not_its_other_files(site: Site) -> None:
    """It would overwrite the work of the next holder, or the files of a dead host would stay busy."""
    (here, there), (log, seen_log) = site.paths("fenced"), site.paths("fenced.log")
    here.write_text("1")
    log.write_text("1")
    code = '\nwith open("unlocked", "w") as file: print(file.write("whole"), flush=True); sys.stdin.read()'
    writer = python(site.host, site.first.folder, code)
    assert writer.stdout.readline() == "5\n"
    with here.open("rb") as holder, there.open("r+") as other:
        fcntl.flock(holder, fcntl.LOCK_EX)
        with paused(site.first):
            fcntl.flock(other, fcntl.LOCK_EX)
            assert "unlocked" not in [each.name for each in site.second.here.iterdir()]
            other.write("2")
            other.close()
        for path, mode in ((here, "w"), (here, "a"), (log, "w"), (log, "a")):
            with pytest.raises(OSError, match="Input/output"), path.open(mode) as file:
                file.write("stale")
        with pytest.raises(OSError, match="Input/output"):
            fcntl.flock(holder, fcntl.LOCK_UN)
        finish(writer)
        assert takes(fcntl.flock, holder) and holder.read() == b"2"
    assert (seen_log.read_text(), there.with_name("unlocked").read_text()) == ("1", "whole")
    assert "has lost its lock" in site.host.log_text()


def test_a_paused_sidecar_cannot_change_what_its_lock_has_guarded(site: Site) -> None:
    """It sees no process ids, and commits a file only after its close has returned."""
    with mounted.in_pid_namespace(site.host) as (pod, process):
        result, seen = pod / "built", site.first.here / "built"
        with (pod / "built.lock").open("w") as holder, seen.with_suffix(".lock").open("w") as other:
            fcntl.flock(holder, fcntl.LOCK_EX)
            pids = [process.pid]
            for pid in pids:
                pids.extend(map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
            with contextlib.ExitStack() as stack:
                for pid in pids[2:]:  # those below `unshare` and the supervisor
                    os.kill(pid, signal.SIGSTOP)
                    stack.callback(os.kill, pid, signal.SIGCONT)
                wait_until(lambda: takes(fcntl.flock, other), 60, "the end of the session")
                seen.write_text("next")
            with pytest.raises(OSError, match="Input/output"):
                result.unlink()
            with contextlib.suppress(OSError):
                result.write_text("stale")
            with pytest.raises(OSError, match="Input/output"):
                fcntl.flock(holder, fcntl.LOCK_UN)
            with pytest.raises(OSError, match="Input/output"):
                holder.close()  # the new lock file was not stored either
        assert result.read_text() == seen.read_text() == "next"
        result.unlink()


def test_a_silent_writers_file_is_completed_if_a_folder_has_it(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """It was deleted there, and its writer got an error."""
    complete = Attempt.complete

    async def complete_late(attempt: Attempt, *arguments: Any) -> None:
        # This blocks the client's event loop, and so its renewals.
        wait_until(lambda: (site.first.here / "stored").stat().st_size == 5, 60, "the completion by the leader")
        await complete(attempt, *arguments)

    monkeypatch.setattr(Attempt, "complete", complete_late)
    with site.cluster.file_system() as fs:
        with fs.create_file("/stored", write_type="THROUGH", mode=0o444) as file:
            file.write(b"whole")
        assert fs.read_bytes("/stored") == b"whole"


@pytest.mark.full
@pytest.mark.java
def test_locks_stay_local_with_an_official_master(tmp_path_factory: pytest.TempPathFactory) -> None:
    """It knows no locks, so every program that takes one would fail."""
    with official_master(tmp_path_factory.mktemp("master")) as master:
        client = {key: master.properties[key] for key in ("alluxio.master.hostname", "alluxio.master.rpc.port")}
        with mounted.host(tmp_path_factory.mktemp("host"), client) as host:
            first, second = (host.mount("write_type=MUST_CACHE") for _ in range(2))
            here, there = first.here / "counter", second.here / "counter"
            here.touch()
            with here.open("r+") as one, here.open() as neighbour, there.open("r+") as other:
                assert takes(fcntl.flock, one) and takes(fcntl.flock, other) and not takes(fcntl.flock, neighbour)
                assert takes(fcntl.lockf, one) and takes(fcntl.lockf, other)
                rival = python(host, first.folder, "\nfcntl.lockf(counter.open(), fcntl.LOCK_SH | fcntl.LOCK_NB)")
                assert "BlockingIOError" in finish(rival, code=1)
                fcntl.flock(one, fcntl.LOCK_UN)
                assert takes(fcntl.flock, neighbour)
            assert "Locks exclude only the programs of this mount" in host.log_text()


def test_an_option_keeps_locks_local(site: Site) -> None:
    here, there = site.host.mount("local_locks").here / "local", site.first.here / "local"
    here.touch()
    with here.open() as one, here.open() as neighbour, there.open() as other:
        assert takes(fcntl.flock, one) and takes(fcntl.flock, other) and not takes(fcntl.flock, neighbour)


@pytest.mark.full
@pytest.mark.parametrize(("lock", "write_type"), [("flock", "ASYNC_THROUGH"), ("lockf", "CACHE_THROUGH")])
def test_no_increment_is_lost_with_fail_overs_and_paused_and_killed_holders(
    tmp_path: Path, lock: str, write_type: str
) -> None:
    """An increment that undoes another one stores a value for the second time."""
    (record := tmp_path / "acknowledged").touch()

    def acknowledged() -> list[int]:
        return [int(word) for word in record.read_text().split()]

    def go_on() -> None:
        count = len(acknowledged())
        wait_until(lambda: len(acknowledged()) > count + 2 * COUNT, 120, "further increments")

    def stop_as_holder(program: subprocess.Popen[str]) -> None:
        program.send_signal(signal.SIGUSR1)
        wait_until(lambda: "(stopped)" in Path(f"/proc/{program.pid}/status").read_text(), 120, "its turn")

    def fail_over() -> None:
        leader = asyncio.run(masters.leader())
        leader.kill()
        asyncio.run(masters.leader())
        leader.start()

    with contextlib.ExitStack() as stack:
        masters = stack.enter_context(quorum.running(tmp_path / "masters", properties=SHORT_SESSIONS))
        cluster = clusters.Cluster(tmp_path / "masters", masters.client, asyncio.run(masters.leader()))
        stack.callback(cluster.add_worker().kill)
        host = stack.enter_context(mounted.host(tmp_path / "host", masters.client))
        mounts = [host.mount(f"write_type={write_type}") for _ in range(4)]
        (mounts[0].here / "counter").write_text("0")
        programs = [stack.enter_context(python(host, each.folder, ENDLESS, f"{lock} >> {record}")) for each in mounts]
        for program in programs:
            stack.callback(program.kill)
        go_on()
        fail_over()
        go_on()
        stop_as_holder(programs[0])
        with paused(mounts[0]):
            fail_over()
            go_on()
        programs[0].send_signal(signal.SIGCONT)
        stop_as_holder(programs[1])
        mounts[1].process.signal(signal.SIGKILL)
        fail_over()
        programs[1].send_signal(signal.SIGCONT)
        stop_as_holder(programs[2])
        programs[2].kill()
        stop_as_holder(programs[3])
        mounts[3].crash()
        programs[3].kill()
        go_on()
        assert [finish(each).count("failed:") for each in programs[:2]] == [1, 0]
        assert sorted(acknowledged()) == list(range(1, int((mounts[2].here / "counter").read_text()) + 1))
