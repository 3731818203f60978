"""A read-only mount that runs as several processes: programs must not be able to tell it from one with a single one."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import random
import re
import signal
import stat
import sys
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from uuid import uuid4

import psutil
import pytest

from pyalluxio.client import FileSystem
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes import lookups_ahead
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.fuse.kernel.routing import owner_of_path
from pyalluxio.processes.local import proc
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.mounted import PROGRAM, Host, Mounted, finish, needs_fuse
from tests.support.e2e.older_program import LAST, source_of
from tests.support.scale import IS_FULL, rounds, sample
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

COUNT = 3
SEVERAL = f"ro,processes={COUNT}"
UNCACHED = "attr_timeout=0,entry_timeout=0"
FILES = 24
# Threads read, map and list until the input ends, from a working directory and through descriptors that stay open.
READING = """
import mmap, os, random, sys, threading
os.chdir(sys.argv[1])
names = sorted(map(str, range(int(sys.argv[2]))))
rounds, failures, stop, home = [0] * 6, [], threading.Event(), os.getcwd()

def read(thread):
    contents = {name: random.Random(name).randbytes(200_000) for name in names[thread::6]}
    kept = {name: os.open(f"{name}/data", os.O_RDONLY) for name in contents}
    opened.wait()
    while not stop.is_set():
        assert (sorted(os.listdir()), os.getcwd()) == (names, home)
        for name, content in contents.items():
            os.posix_fadvise(kept[name], 0, 0, os.POSIX_FADV_DONTNEED)
            with mmap.mmap(kept[name], 0, prot=mmap.PROT_READ) as mapped:
                assert mapped[:] == content
            os.posix_fadvise(kept[name], 0, 0, os.POSIX_FADV_DONTNEED)
            with open(f"{name}/data", "rb") as file:
                assert file.read() == content and os.path.sameopenfile(file.fileno(), kept[name])
        rounds[thread] += 1

threading.excepthook = lambda failure: failures.append(repr(failure.exc_value))
opened = threading.Barrier(7, timeout=60)
threads = [threading.Thread(target=read, args=[number]) for number in range(6)]
for thread in threads:
    thread.start()
opened.wait()
for line in sys.stdin:  # answer when every reader has begun and finished a further round
    before = list(rounds)
    while not failures and any(now <= then + 1 for now, then in zip(rounds, before)):
        stop.wait(0.02)
    print(failures, flush=True)
stop.set()
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(user_file_writetype_default="MUST_CACHE") as client:
        for name in map(str, range(FILES)):
            client.write_bytes(f"/epoch/{name}/data", random.Random(name).randbytes(200_000), recursive=True)
        yield client


@pytest.fixture(scope="module")
def host(cluster: Cluster, fs: FileSystem, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as made:
        (made.folder / "reading.py").write_text(READING)
        yield made


@pytest.fixture(scope="module")
def caching(host: Host) -> Mounted:
    """The kernel keeps all that it learns, so only the mount can make it forget."""
    return host.mount(f"{SEVERAL},attr_timeout=600,entry_timeout=600,negative_timeout=600")


@pytest.fixture(scope="module")
def asking(host: Host) -> Mounted:
    """The kernel keeps nothing. Its user is not the superuser, so the cluster checks permissions."""
    return host.mount(f"{SEVERAL},{UNCACHED},default_permissions,alluxio.security.login.username=ann")


def children_of(pid: int) -> list[proc.Identity]:
    """Return them in the order of their start; for a first process, the dispatcher and then the further ones."""
    pids = map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
    return [proc.Identity(child, proc.start_ticks(child) or 0) for child in pids]


def processes_of(first: proc.Identity) -> dict[str, proc.Identity]:
    dispatcher, *further = children_of(first.pid)[:COUNT]
    return {"first": first, "dispatcher": dispatcher, "second": further[0], "third": further[1]}


def names_of_all_owners(directory: str) -> list[str]:
    """Return a name in a directory of the mount for each process."""
    return list({owner_of_path(f"{directory}/{name}", COUNT): name for name in map(str, range(50))}.values())


def outcome(call: Callable[..., object], *arguments: object) -> object:
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno or 0]


def forget_names(host: Host, mount: Mounted) -> None:
    """Have the kernel drop the unused names of a mount, which it does whenever that is remounted."""
    host.run(f"mount --internal-only --options-mode ignore -o remount,ro,nosuid,nodev {mount.folder}")


@contextlib.contextmanager
def readers(host: Host, folder: Path) -> Iterator[Callable[[], str]]:
    """Give a function that returns the failures of `READING`, once all its threads have made a further round."""
    program = host.start(f"exec {sys.executable} reading.py {folder}/epoch {FILES}")

    def failures() -> str:
        assert program.stdin is not None and program.stdout is not None
        print(file=program.stdin, flush=True)
        return program.stdout.readline().strip()

    try:
        assert failures() == "[]"
        yield failures
    finally:
        finish(program)


# --- what programs see ------------------------------------------------------------------------------------------------


def described(path: Path) -> object:
    facts = path.lstat()
    return facts.st_mode, facts.st_ino, facts.st_uid, None if stat.S_ISDIR(facts.st_mode) else facts[6:9:2]


def listed(path: Path) -> object:
    with os.scandir(path) as entries:
        return [(entry.name, entry.is_dir(), entry.inode()) for entry in entries]


def change_at_random(fs: FileSystem, path: str, other: str, choose: random.Random) -> None:
    match choose.choice(["write", "write", "write", "mkdir", "delete", "rename", "chmod"]):
        case "write":
            data = choose.randbytes(choose.choice([0, 10, 5000, 300_000, 1_500_000]))
            fs.write_bytes(path, data, overwrite=True, recursive=True, mode=0o644)
        case "mkdir":
            fs.create_directory(path, recursive=True, mode=0o755)
        case "delete":
            fs.delete(path, recursive=True)
        case "rename":
            fs.rename(path, other)
        case "chmod":
            fs.set_attribute(path, mode=choose.choice([0o755, 0o755, 0o744, 0o711, 0o700]))


@pytest.mark.parametrize("round_number", range(rounds("SEVERAL_PROCESSES_ROUNDS", 1, 10)))
def test_it_answers_as_a_single_process_while_others_change_files(
    host: Host, fs: FileSystem, asking: Mounted, round_number: int
) -> None:
    """Few names at three levels, so that files and folders often replace each other, also across upgrades."""
    print("seed", seed := int(os.environ.get("SEED") or random.getrandbits(32)))
    choose, top, seen = random.Random(seed), uuid4().hex, Counter[object]()
    single = host.mount(f"ro,processes=1,{UNCACHED},default_permissions,alluxio.security.login.username=ann")
    fs.create_directory(f"/{top}", mode=0o755)

    def any_path() -> str:
        return "/".join([top, *choose.choices("abc", k=choose.choice([1, 2, 2, 3, 3]))])

    for step in range(300 if IS_FULL else 100):
        with contextlib.suppress(AlluxioError):
            change_at_random(fs, f"/{(changed := any_path())}", f"/{any_path()}", choose)
        if step % 40 == 20:
            forget_names(host, asking)
        if step == 50:
            host.run(f"alluxio fuse upgrade {asking.folder}")
        for path in (changed, changed.rpartition("/")[0], any_path()):
            for look in choose.sample([Path.read_bytes, described, listed], 2):
                expected = outcome(look, single.here / path)
                assert outcome(look, asking.here / path) == expected, (step, path, look.__name__)
                seen[expected if isinstance(expected, str) else look.__name__] += 1
    single.crash()
    assert seen.keys() >= {"read_bytes", "described", "listed", "ENOENT"}, seen


def test_a_replaced_folder_is_closed_to_those_who_had_the_old_one(fs: FileSystem, asking: Mounted) -> None:
    """They have passed the old one's permissions. Other processes have copies of its node, which have to go, too."""
    top = uuid4().hex
    names = names_of_all_owners(f"{top}/shared")

    def fill(mode: int) -> None:
        for name in names:
            fs.write_bytes(f"/{top}/shared/{name}/file", b"%o" % mode, recursive=True)
        fs.set_attribute(f"/{top}/shared", mode=mode)

    fill(0o755)
    with contextlib.ExitStack() as stack:
        inner = [os.open(asking.here / top / "shared" / name, os.O_PATH) for name in names]
        for descriptor in inner:
            stack.callback(os.close, descriptor)

        def looks() -> list[object]:
            return [outcome(lambda at: os.stat("file", dir_fd=at).st_size, descriptor) for descriptor in inner]

        assert looks() == [3] * COUNT
        fs.delete(f"/{top}/shared", recursive=True)
        fill(0o751)
        (asking.here / top / "shared").stat()
        wait_until(lambda: looks() == ["ESTALE"] * COUNT, 30, "the end of the old folder")
    assert [(asking.here / top / "shared" / name / "file").read_bytes() for name in names] == [b"751"] * COUNT


def test_a_lock_shows_the_changes_of_its_last_holder_in_all_processes(
    host: Host, fs: FileSystem, caching: Mounted
) -> None:
    """Each process has lent names, sizes and missing names to the kernel, and only one of them sees the lock."""
    top, writer = uuid4().hex, host.mount("write_type=MUST_CACHE")
    old, new = ([f"{top}/{part}/{name}" for name in names_of_all_owners(f"{top}/{part}")] for part in ("old", "new"))
    for path in (*old, f"{top}/new/lock"):
        fs.write_bytes(f"/{path}", b"1", recursive=True)

    def sizes() -> list[object]:
        return [outcome(os.path.getsize, caching.here / path) for path in old + new]

    assert sizes() == [1] * COUNT + ["ENOENT"] * COUNT
    with (writer.here / top / "new/lock").open("rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for path in old + new:
            (writer.here / path).write_bytes(b"22")
        fcntl.flock(lock, fcntl.LOCK_UN)
    with (caching.here / top / "new/lock").open("rb") as lock, (caching.here / top / "new/lock").open("rb") as rival:
        assert sizes() == [1] * COUNT + ["ENOENT"] * COUNT
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert sizes() == [2] * 2 * COUNT
        assert outcome(fcntl.flock, rival, fcntl.LOCK_SH | fcntl.LOCK_NB) == "EAGAIN"
        # The kernel's report of a signal names no node, and has to reach the process that has the waiting request.
        host.run(f"timeout 0.5 flock {caching.folder}/{top}/new/lock true", code=124)
    writer.crash()


def test_a_remount_does_not_make_it_writable(host: Host, fs: FileSystem, caching: Mounted) -> None:
    """No process could rename the node of another one."""
    file = caching.here / "epoch/0/data"
    host.run(f"mount --internal-only --options-mode ignore -o remount,rw,nosuid,nodev {caching.folder}")
    try:
        changes = (file.unlink, lambda: file.write_bytes(b""), lambda: file.chmod(0), file.with_name("new").touch)
        assert [outcome(change) for change in changes] == ["EROFS"] * 4
    finally:
        forget_names(host, caching)
    assert fs.get_status("/epoch/0/data").length == 200_000


# --- what it costs ----------------------------------------------------------------------------------------------------


def status_calls(cluster: Cluster) -> float:
    port = cluster.master.properties["alluxio.master.web.port"]
    with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/prometheus/", timeout=30) as page:
        return float(*re.findall(r"^Master_GetFileInfoOps\w* (\S+)", page.read().decode(), re.MULTILINE))


def test_a_listing_spares_the_leader_a_call_for_each_file(
    host: Host, cluster: Cluster, fs: FileSystem, caching: Mounted
) -> None:
    """Only a third of the entries belong to the process that lists them. Empty folders have no worker to ask."""
    top, names = uuid4().hex, [f"{number:03}" for number in range(200)]
    for name in names:
        fs.create_directory(f"/{top}/{name}", recursive=True)
    directory = os.open(caching.here / top, os.O_RDONLY)
    try:
        before = status_calls(cluster)
        assert os.listdir(directory) == names  # noqa: PTH208 - by its descriptor
        inodes = [os.stat(name, dir_fd=directory).st_ino for name in names]
        assert status_calls(cluster) - before <= 1
        forget_names(host, caching)
        before = status_calls(cluster)
        assert [os.stat(name, dir_fd=directory).st_ino for name in names] == inodes
        assert status_calls(cluster) - before <= 2 * lookups_ahead.RUN_MIN * COUNT
    finally:
        os.close(directory)


@pytest.mark.parametrize("layout", ["{}.jpg", pytest.param("{}/image.jpg", marks=pytest.mark.full)])
def test_the_work_is_spread(fs: FileSystem, caching: Mounted, layout: str) -> None:
    """The busiest process is the limit of the mount. Its work is counted in system calls, which no load changes."""
    top = uuid4().hex
    contents = {f"{top}/{layout.format(number)}": os.urandom(1000) for number in range(150)}
    for path, content in contents.items():
        fs.write_bytes(f"/{path}", content, recursive=True)
    servers = [psutil.Process(one.pid) for kind, one in processes_of(caching.process).items() if kind != "dispatcher"]
    before = [server.io_counters().read_count for server in servers]
    assert {path: (caching.here / path).read_bytes() for path in contents} == contents
    calls = [server.io_counters().read_count - count for server, count in zip(servers, before, strict=True)]
    assert len(contents) < max(calls) <= 1.5 * min(calls), calls


@pytest.mark.parametrize(("lists", "step"), sample([(True, 1), (True, 3), (False, 1)], (True, 3), (False, 1)))
def test_files_are_prefetched_in_listed_order(s3: S3Server, fs: FileSystem, host: Host, lists: bool, step: int) -> None:
    """No process sees enough opens to notice the order, least of all that of a rank which reads every third file."""
    bucket, names = s3.new_bucket(), [f"{number:03}" for number in range(40 * step)]
    for name in names:
        s3.put(bucket, f"set/{name}", name.encode())
    read_names, later_names = names[: 12 * step : step], names[12 * step :: step]
    with odd_service(s3.endpoint) as recorder:
        options = s3.options | {"alluxio.underfs.s3.endpoint": recorder.endpoint}
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=options, shared=True)
        mount = host.mount(SEVERAL, f"/{bucket}")
        here = mount.here

        def fetched() -> set[str]:
            gets = (each.target.partition("?")[0] for each in list(recorder.requests) if each.method == "GET")
            return {target.rpartition("/")[2] for target in gets if "/set/" in target}

        if lists:
            assert [path.name for path in (here / "set").iterdir()] == names
        for name in read_names:
            assert (here / "set" / name).read_bytes() == name.encode()
        wait_until(lambda: fetched() >= set(later_names[:8]), 30, "the next files")
        assert {owner_of_path(f"set/{name}", COUNT) for name in later_names[:8]} == set(range(COUNT))
        assert fetched() <= {*read_names, *later_names}
        for name in later_names:
            assert (here / "set" / name).read_bytes() == name.encode()
        mount.crash()
        fs.unmount(f"/{bucket}")


# --- crashes and upgrades ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("round_count", [1, pytest.param(4, marks=pytest.mark.full)])
def test_readers_outlive_the_crash_of_each_process_and_an_upgrade(host: Host, round_count: int) -> None:
    """A request that is lost between two processes would block its program for ever. In the end, all processes go."""
    mount = host.mount(f"{SEVERAL},{UNCACHED}")
    assert mount.supervisor is not None
    with readers(host, mount.folder) as failures:
        for victim in ["dispatcher", "second", "first", "upgrade"] * round_count:
            processes = processes_of(mount.process)
            if victim == "upgrade":
                assert "Upgraded" in host.run(f"alluxio fuse upgrade {mount.folder}/")
            else:
                processes[victim].signal(signal.SIGKILL)
            assert all(process.wait(60) for process in processes.values())
            assert failures() == "[]", victim
            mount = host.at(mount.folder)
    assert {os.getxattr(mount.here / f"epoch/{n}", mount_table.PID_ATTRIBUTE) for n in range(FILES)} == {
        b"%d" % mount.process.pid
    }
    processes = processes_of(mount.process)
    host.run(f"alluxio fuse unmount {mount.folder}")
    assert not any(process.is_alive() for process in processes.values())


@pytest.mark.full
@pytest.mark.parametrize("victim", ["dispatcher", "third"])
def test_a_hung_process_is_replaced(host: Host, victim: str) -> None:
    """The first process, which is the only one that the supervisor hears, is still alive."""
    mount = host.mount(f"{SEVERAL},hang_timeout=3")
    with readers(host, mount.folder) as failures:
        assert not mount.process.wait(5)
        (hung := processes_of(mount.process)[victim]).signal(signal.SIGSTOP)
        assert failures() == "[]"
    assert not hung.is_alive() and f"Process {hung.pid} has hung" in host.log_text()
    host.at(mount.folder).crash()


def test_a_sidecar_outlives_a_crash_and_ends_with_its_last_reader(host: Host) -> None:
    """Its supervisor inherits the dead processes. SIGTERM may reach all of them, and open files have to go on."""
    with mounted.in_pid_namespace(host, SEVERAL) as (here, unshare):
        (supervisor,) = children_of(unshare.pid)
        with contextlib.ExitStack() as stack:
            files = [stack.enter_context((here / f"epoch/{number}/data").open("rb")) for number in range(FILES)]
            processes = processes_of(*children_of(supervisor.pid))
            processes["third"].signal(signal.SIGKILL)
            assert processes["first"].wait(30) and len(list((here / "epoch").iterdir())) == FILES
            wait_until(lambda: len(children_of(supervisor.pid)) == 1, 30, "the end of the zombies")
            for process in (supervisor, *processes_of(*children_of(supervisor.pid)).values()):
                process.signal(signal.SIGTERM)
            wait_until(lambda: here not in map(host.seen_here, host.folders()), 30, "the unmount")
            assert [file.read() for file in files] == [random.Random(str(n)).randbytes(200_000) for n in range(FILES)]
        assert supervisor.wait(25)


def test_a_mount_of_the_last_release_is_upgraded_and_stays_single(host: Host, caching: Mounted) -> None:
    """Its nodes do not have the numbers of several processes. And that release must not take over a part of a mount."""
    older, folder = f"PYTHONPATH={source_of(LAST, host.folder / 'older')}", host.new_folder()
    large_host = host.folder / "large"
    large_host.mkdir()
    (large_host / "sitecustomize.py").write_text(
        "from pyalluxio.processes import mount_group\nmount_group.affordable_count = lambda *_: 4\n"
    )
    host.run(f"{older} {PROGRAM} fuse mount -o ro / {folder}")
    with readers(host, folder) as failures:
        assert "Upgraded" in host.run(f"PYTHONPATH={large_host} alluxio fuse upgrade {folder}")
        assert failures() == "[]"
    assert children_of(host.at(folder).process.pid) == []
    host.at(folder).crash()
    assert "has format 4" in host.run(f"{older} {PROGRAM} fuse upgrade {caching.folder}", code=1)
    assert host.at(caching.folder) == caching


@pytest.mark.full
def test_a_later_read_only_mount_counts_the_earlier_ones(host: Host, caching: Mounted) -> None:
    """By that number it gets fewer processes. A bind mount, as the CSI driver makes one, is not a further mount."""
    count = f"{sys.executable} -c 'from pyalluxio.fuse.kernel import mount_table; print(mount_table.read_only_count())'"
    before, target = int(host.run(count)), host.new_folder()
    assert before >= 1
    assert int(host.run(f"mount --bind {caching.folder} {target}; {count}; umount {target}")) == before
    for options, expected in (("rw", before), ("ro", before + 1)):
        mount = host.mount(options)
        assert int(host.run(count)) == expected
        host.run(f"umount {mount.folder}")


def test_a_start_that_fails_leaves_nothing_behind(host: Host) -> None:
    folder = host.new_folder()
    assert "/missing does not exist" in host.run(f"alluxio fuse mount -o {SEVERAL} /missing {folder}", code=1)

    def left() -> list[psutil.Process]:
        return [each for each in psutil.process_iter(["cmdline"]) if str(folder) in (each.info["cmdline"] or ())]

    wait_until(lambda: not left(), 30, "the end of its processes")
    assert folder not in host.folders()
