"""The process of a mount is killed or upgraded while programs use it."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import json
import os
import random
import re
import signal
import socket
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import pyalluxio
from pyalluxio.client import AsyncFileSystem, FileSystem
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol, shared_memory
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.protocol import IN_HEADER, NUMBER, OUT_HEADER, ROOT_ID, WORD, Op, Request
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.requests import Requests
from pyalluxio.processes.local import proc
from pyalluxio.processes.mount_supervisor import CRASHES_MAX
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import PROGRAM, Host, Mounted, finish, needs_fuse
from tests.support.e2e.older_program import LAST, source_of
from tests.support.unmounted import unmounted_tree
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

READERS, FILE_BYTES = 16, 3 << 20
# Threads of four kinds read until the input ends. Each compares its bytes, and drops them from the page cache.
READING = """
import mmap, os, random, sys, threading
os.chdir(sys.argv[1])
count, size = map(int, sys.argv[2:])
names, rounds, failures, stop = sorted(map(str, range(count))), [0] * count, [], threading.Event()

def read(number):
    content, choose = random.Random(number).randbytes(size), random.Random(number).randrange
    kept = os.open(str(number), os.O_RDONLY)
    mapped, directory = mmap.mmap(kept, 0, prot=mmap.PROT_READ), os.open(".", os.O_RDONLY)
    opened.wait()
    while True:
        is_last, start = stop.is_set(), choose(size)
        mapped.madvise(mmap.MADV_DONTNEED)
        os.posix_fadvise(kept, 0, 0, os.POSIX_FADV_DONTNEED)
        if number % 4 == 0:
            assert os.pread(kept, size + 1, 0) == content
        elif number % 4 == 1:
            assert os.pread(kept, 5000, start) == content[start : start + 5000]
        elif number % 4 == 2:
            assert mapped[start : start + 5000] == content[start : start + 5000]
        else:
            assert sorted(os.listdir(directory)) == names
            with open(str(number), "rb") as file:
                assert file.read() == content
        rounds[number] += 1
        if is_last:
            return

threading.excepthook = lambda failure: failures.append(repr(failure.exc_value))
opened = threading.Barrier(count + 1, timeout=60)
threads = [threading.Thread(target=read, args=[number]) for number in range(count)]
for thread in threads:
    thread.start()
opened.wait()
print(flush=True)
for line in sys.stdin:  # answer when every reader has finished a further round
    before = list(rounds)
    while not failures and any(now <= then for now, then in zip(rounds, before)):
        stop.wait(0.02)
    print(failures, flush=True)
stop.set()
for thread in threads:
    thread.join()
print(failures)
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """It lets mounts of 0.3 create files, as their own servers did before the upgrade."""
    folder = tmp_path_factory.mktemp("cluster")
    (folder / "sitecustomize.py").write_text(
        "from pyalluxio.master.cluster.programs import Programs\nPrograms.require_session = lambda *_, **__: None\n"
    )
    with clusters.running(folder, source=folder) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system() as client:
        for number in range(READERS):
            client.write_bytes(f"/epoch/{number}", random.Random(number).randbytes(FILE_BYTES), recursive=True)
        yield client


@pytest.fixture
def host(cluster: Cluster, fs: FileSystem, tmp_path: Path) -> Iterator[Host]:
    with mounted.host(tmp_path, cluster.client) as made:
        yield made


def kill(host: Host, mount: Mounted) -> Mounted:
    """Kill the serving process; return the mount once another one serves it."""
    mount.process.signal(signal.SIGKILL)
    assert mount.process.wait(30)
    continued = host.at(mount.folder)
    assert (continued.process != mount.process, continued.supervisor) == (True, mount.supervisor)
    return continued


def only_child(pid: int) -> proc.Identity:
    (child,) = map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
    return proc.Identity(child, proc.start_ticks(child) or 0)


def errno_of(call: Callable[..., object], *arguments: object) -> int | None:
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return None


@pytest.mark.parametrize("kills", [3, pytest.param(10, marks=pytest.mark.full)], ids=["few", "ten"])
def test_readers_get_no_error_and_the_right_bytes(host: Host, kills: int) -> None:
    """A training job would end with "Transport endpoint is not connected", or with SIGBUS."""
    mount = host.mount()
    (host.folder / "reading.py").write_text(READING)
    readers = host.start(f"exec {sys.executable} reading.py {mount.folder}/epoch {READERS} {FILE_BYTES}")
    assert readers.stdin is not None and readers.stdout is not None
    assert readers.stdout.readline() == "\n"
    for _ in range(kills):
        mount = kill(host, mount)
        print(file=readers.stdin, flush=True)
        assert readers.stdout.readline() == "[]\n"
    assert finish(readers) == "[]\n"
    assert host.log_text().count("ended with signal 9") == kills


def test_open_files_keep_their_version_and_writers_lose_nothing_silently(host: Host, fs: FileSystem) -> None:
    """Two crashes, since the second process has to pass on what it has taken over."""
    names = [f"{number:03}{'x' * 200}" for number in range(200)]  # more than one call of getdents returns
    for name in names:
        fs.create_directory(f"/many/{name}", recursive=True, write_type="MUST_CACHE")
    for name in ("moved/file", "rewritten", "synced"):
        fs.write_bytes(f"/open/{name}", b"old", recursive=True)
    fs.write_bytes("/open/replaced", bytes(3 << 20), write_type="THROUGH")  # its open caches only the start
    mount = host.mount()
    here = mount.here / "open"
    replaced, moved = (os.open(here / name, os.O_RDONLY) for name in ("replaced", "moved/file"))
    (here / "moved").rename(here / "elsewhere")
    rewritten, synced = os.open(here / "rewritten", os.O_RDWR), os.open(here / "synced", os.O_WRONLY | os.O_APPEND)
    created = os.open(here / "created", os.O_WRONLY | os.O_CREAT)
    for descriptor in (rewritten, synced, created):
        os.write(descriptor, b"N")
    os.fsync(synced)
    linked = os.open(here / "linked", os.O_WRONLY | os.O_CREAT)
    os.link(here / "linked", here / "published")
    inode = os.fstat(moved).st_ino
    with os.scandir(mount.here / "many") as entries:
        listed = [next(entries).name]
        fs.delete(f"/many/{listed[0]}")  # as `rm -r` does
        fs.write_bytes("/open/replaced", b"new", overwrite=True)
        kill(host, kill(host, mount))
        assert listed + [entry.name for entry in entries] == names

    assert (errno_of(os.pread, replaced, 3, 2 << 20), (here / "replaced").read_bytes()) == (errno.ESTALE, b"new")
    assert (os.read(moved, 9), os.fstat(moved).st_ino) == (b"old", inode)
    os.write(synced, b"2")
    assert errno_of(os.write, linked, b"the link would lack this") == errno.EPERM
    for descriptor in (replaced, moved, synced, linked):
        os.close(descriptor)
    for descriptor in (rewritten, created):
        calls = errno_of(os.write, descriptor, b"2"), errno_of(os.fsync, descriptor), errno_of(os.close, descriptor)
        assert calls == (errno.EIO,) * 3
    assert [(here / name).read_bytes() for name in ("rewritten", "synced")] == [b"old", b"oldN2"]
    assert not fs.exists("/open/created")
    assert "The changes of /open/rewritten are discarded" in host.log_text()


def test_in_a_sidecar_closed_files_are_stored_and_replaced_ones_stay_readable(host: Host, fs: FileSystem) -> None:
    """There a close succeeds before the commit, so no call could report the loss. A duplicate delays the commit."""
    large = os.urandom(10 << 20)
    contents = {"new": b"small", "large": large, "existing": b"newer"}
    for name, content in {"existing": b"old", "model": large, "model.tmp": b"next"}.items():
        fs.write_bytes(f"/sidecar/{name}", content, recursive=True)
    with mounted.in_pid_namespace(host) as (folder, unshare), (folder / "sidecar/model").open("rb") as model:
        (folder / "sidecar/model.tmp").rename(folder / "sidecar/model")
        duplicates = []
        for name, content in contents.items():
            with (folder / "sidecar" / name).open("wb") as file:
                file.write(content)
                duplicates.append(os.dup(file.fileno()))
        for _ in range(2):
            process = only_child(only_child(unshare.pid).pid)
            assert process.signal(signal.SIGKILL) and process.wait(30)
            assert os.pread(model.fileno(), 10, 0) == large[:10] and (folder / "sidecar/model").read_bytes() == b"next"
        assert model.read() == large
        for descriptor in duplicates:
            os.close(descriptor)
        wait_until(lambda: all(fs.get_status(f"/sidecar/{n}").length == len(c) for n, c in contents.items()), 60)
    assert {name: fs.read_bytes(f"/sidecar/{name}") for name in contents} == contents


@pytest.mark.full
def test_a_hung_process_is_replaced_and_one_that_waits_is_not(host: Host, cluster: Cluster) -> None:
    """Programs waited for ever, and no signal could end them."""
    mount = host.mount("hang_timeout=5")
    with (mount.here / "epoch/1").open("rb") as reader, ThreadPoolExecutor() as threads:
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            waiting = threads.submit(os.listdir, mount.here / "epoch")
            assert not mount.process.wait(7)
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
        assert len(waiting.result(60)) == READERS
        mount.process.signal(signal.SIGSTOP)
        try:
            assert threads.submit(reader.read).result(120) == random.Random(1).randbytes(FILE_BYTES)
        finally:
            mount.process.signal(signal.SIGCONT)
    assert not mount.process.is_alive() and "longer than hang_timeout" in host.log_text()


# Python's own maps keep a descriptor, whose close would store the changes.
WRITING_A_MAP = """
import ctypes, mmap, os, sys
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
descriptor = os.open(sys.argv[1], os.O_RDWR)
address = libc.mmap(None, ctypes.c_size_t(3), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, descriptor, None)
os.pwrite(descriptor, b"OLD", 0)  # from now on the mount has the content, and needs no master to change it
os.close(descriptor)
ctypes.memmove(address, b"new", 3)
print(flush=True)
sys.stdin.read()
assert libc.munmap(ctypes.c_void_p(address), ctypes.c_size_t(3)) == 0
"""


def test_changes_of_a_map_survive_a_crash_during_their_commit(host: Host, fs: FileSystem, cluster: Cluster) -> None:
    """The program has closed and unmapped its file, so no call could report their loss."""
    fs.write_bytes("/mapped", b"old")
    mount = host.mount()
    assert mount.supervisor is not None
    (host.folder / "writing.py").write_text(WRITING_A_MAP)
    writer = host.start(f"exec {sys.executable} writing.py {mount.folder}/mapped")
    assert writer.stdout is not None and writer.stdout.readline() == "\n"
    descriptors = Path(f"/proc/{mount.supervisor.pid}/fd")
    before = len(list(descriptors.iterdir()))
    os.kill(cluster.master.pid, signal.SIGSTOP)
    try:
        finish(writer)
        wait_until(lambda: len(list(descriptors.iterdir())) > before, what="the copy")
        mount.process.signal(signal.SIGKILL)
    finally:
        os.kill(cluster.master.pid, signal.SIGCONT)
    wait_until(lambda: fs.read_bytes("/mapped") == b"new", 60, "the stored change")


def until_the_leader_names(host: Host, mount: str) -> None:
    """Wait until `status` on any host would show that a mounted folder has another version."""
    wait_until(lambda: mount in host.run("alluxio info doctor problems"), 60, f"a problem with {mount}", 0.5)


@pytest.mark.parametrize(
    "release",
    [
        pytest.param("", id="this version"),
        "0014dcfe",
        "612c462d",
        "6d7f78d7",
        "100f9ef8",
        pytest.param("28190f90", id="format 2", marks=pytest.mark.full),
    ],
)
def test_an_upgrade_runs_the_callers_version_and_writers_continue(host: Host, fs: FileSystem, release: str) -> None:
    """In the foreground, where the service manager watches the first process.

    The saved state exists only in memory, so the release writes it here, and its supervisor stays.
    """
    older = f"PYTHONPATH={source_of(release, host.folder / 'older')} " if release else ""
    newer, ours = host.folder / "newer/pyalluxio", Path(pyalluxio.__file__).parent
    newer.mkdir(parents=True)
    for each in ours.iterdir():
        if not each.name.startswith(("__init__", "__pycache__")):
            (newer / each.name).symlink_to(each)
    (newer / "__init__.py").write_text((ours / "__init__.py").read_text().replace(pyalluxio.__version__, "99.0"))
    folder = host.new_folder()
    service = host.start(f"{older}exec {PROGRAM} fuse mount -f / {folder}")
    assert service.stdout is not None and "Mounted" in service.stdout.readline()
    mount, large = host.at(folder), os.urandom(10 << 20)
    fs.write_bytes("/log", b"old ", overwrite=True)
    host.run(f"rm -f {folder}/small {folder}/large")
    firsts = {"small": b"first", "large": large, "log": b"first"}
    with contextlib.ExitStack() as files:
        reader = files.enter_context((mount.here / "epoch/1").open("rb"))
        writers = {name: files.enter_context((mount.here / name).open("ab", buffering=0)) for name in firsts}
        temporary = files.enter_context(tempfile.TemporaryFile(dir=mount.here, buffering=0))
        temporary.write(b"temporary")
        for name, writer in writers.items():
            writer.write(firsts[name])
        fcntl.lockf(reader, fcntl.LOCK_SH)
        if release == LAST:
            until_the_leader_names(host, f"{folder} (0.6 or older)")
        assert "Upgraded" in host.run(f"PYTHONPATH=newer alluxio fuse upgrade {folder}")
        if release == LAST:
            until_the_leader_names(host, f"{folder} (99.0)")
        lock = f"from fcntl import *; lockf(open('{folder}/epoch/1', 'r+'), LOCK_EX | LOCK_NB)"
        assert "BlockingIOError" in host.run(f'{sys.executable} -c "{lock}"', code=1)
        for writer in writers.values():
            writer.write(b" second")
        os.posix_fadvise(temporary.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(temporary.fileno(), 99, 0) == b"temporary"
        assert reader.read() == random.Random(1).randbytes(FILE_BYTES)
    assert [fs.read_bytes(f"/{name}") for name in firsts] == [b"first second", large + b" second", b"old first second"]
    assert not mount.process.is_alive()
    kill(host, host.at(folder))
    assert host.log_text().count("of pyalluxio 99.0 continues") == 2
    rows = json.loads(host.run("alluxio fuse list --json"))
    assert [row["supervisor"] for row in rows if row["mount_point"] == str(folder)] == [service.pid]
    service.terminate()
    finish(service)
    assert host.folders() == []


@pytest.mark.full
def test_an_upgrade_ends_a_stream_only_by_force(host: Host, fs: FileSystem) -> None:
    mount = host.mount("staging_size=0")
    descriptor = os.open(mount.here / "forced", os.O_WRONLY | os.O_CREAT)
    os.write(descriptor, bytes(10 << 20))
    assert "no whole copy: /forced. Wait" in host.run(f"alluxio fuse upgrade --wait 0.1 {mount.folder}", code=1)
    os.write(descriptor, b"more")
    host.run(f"alluxio fuse upgrade --force --wait 0 {mount.folder}")
    assert (errno_of(os.close, descriptor), fs.exists("/forced")) == (errno.EIO, False)


@pytest.mark.full
def test_a_process_that_cannot_start_ends_the_mount_with_the_reason(host: Host) -> None:
    """Its programs would wait for ever. An upgrade that cannot start leaves the mount as it is."""
    (host.folder / "conf").mkdir()
    mount = host.mount(f"conf={host.folder}/conf")
    (host.folder / "conf/alluxio-site.properties").write_text("alluxio.user.block.size.bytes.default=much\n")
    assert "block.size.bytes.default" in host.run(f"alluxio fuse upgrade {mount.folder}", code=1)
    assert host.at(mount.folder) == mount
    mount.process.signal(signal.SIGKILL)
    assert errno_of(os.listdir, mount.here) in (errno.ENOTCONN, errno.ECONNABORTED)
    last_line = host.log_text().splitlines()[-1]
    assert "did not start in 5 attempts" in last_line and "block.size.bytes.default" in last_line
    assert host.states() == {str(mount.folder): "crashed"}


@pytest.mark.full
def test_a_crash_loop_ends(host: Host) -> None:
    mount = host.mount()
    for _ in range(CRASHES_MAX - 1):
        mount = kill(host, mount)
    mount.process.signal(signal.SIGKILL)
    assert errno_of(os.listdir, mount.here) in (errno.ENOTCONN, errno.ECONNABORTED)
    assert f"has crashed {CRASHES_MAX} times in a row" in host.log_text()


@pytest.mark.full
def test_sigterm_unmounts_while_a_new_process_waits_for_the_cluster(host: Host, cluster: Cluster) -> None:
    mount = host.mount()
    assert mount.supervisor is not None
    os.kill(cluster.master.pid, signal.SIGSTOP)
    try:
        mount.process.signal(signal.SIGKILL)
        wait_until(lambda: "A new one continues" in host.log_text(), what="the restart")
        mount.supervisor.signal(signal.SIGTERM)
        assert (mount.supervisor.wait(60), host.folders()) == (True, [])
    finally:
        os.kill(cluster.master.pid, signal.SIGCONT)


# --- a process that ends at a chosen step of a request; a pair of sockets takes the place of /dev/fuse ----------------

TAKEN, APPLIED, SAVED = "taken", "applied", "saved"


class Process:
    """The parts of a serving process."""

    def __init__(self, tree: Tree, descriptors: list[int]) -> None:
        self.memory = shared_memory.SharedMemory(descriptors)
        self.channel = tree.kernel
        self.requests = Requests(tree, self.memory)

    async def run(self, op: Op, body: bytes, until: str, node_id: int = ROOT_ID, pid: int = 0) -> bytes:
        """Take a request as from the kernel, and stop after a step; return the result if there is one by then."""
        request = Request(op, random.getrandbits(60), node_id, os.geteuid(), os.getegid(), pid, body)
        data = IN_HEADER.pack(IN_HEADER.size + len(body), *request[:-1]) + body
        self.memory.inbox[: len(data)] = data
        handler = self.requests.handler(request)
        assert handler is not None
        try:
            result = b"" if until == TAKEN else await handler(request)
        except Refused as error:
            if until == SAVED:
                self.requests.save(request, error.errno, b"")
            raise
        if until == SAVED:
            self.requests.save(request, 0, result)
        return result

    async def take_over(self) -> int:
        """Continue after a process that has left one request; return the errno of its reply."""
        taken = self.memory.take_over()
        last_reply = await self.requests.continuation.restore((each.request for each in taken), {})
        kernel, ours = socket.socketpair(type=socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self.channel.descriptor = ours.detach()
        connection = Connection(self.channel, self.requests, self.memory, 0)
        with kernel:
            connection.take_over(taken, last_reply)
            await connection.close(30)
            replies = [OUT_HEADER.unpack_from(reply) for reply in iter(lambda: kernel.recv(4096), b"")]
        (error,) = (error for _, error, request_id in replies if request_id == taken[0].request.id)
        await self.requests.close(is_unused=True, unmounted_s=None)
        return int(-error)


@contextlib.asynccontextmanager
async def processes(cluster: Cluster, path: str) -> AsyncIterator[tuple[AsyncFileSystem, Callable[[], Process]]]:
    """Give a client, and what makes the next process of one mount."""
    descriptors = shared_memory.create()
    async with await AsyncFileSystem.connect(properties=cluster.client) as fs:
        await fs.create_directory(path, recursive=True)
        root = await fs.get_status(path)
        yield fs, lambda: Process(unmounted_tree(fs, root, MountOptions()), descriptors)
    for descriptor in descriptors:
        os.close(descriptor)


@pytest.mark.parametrize("until", [TAKEN, APPLIED, SAVED])
@pytest.mark.parametrize(
    ("op", "body", "names"),
    [
        (Op.UNLINK, b"file\0", {"directory"}),
        (Op.RMDIR, b"directory\0", {"file"}),
        (Op.RENAME, NUMBER.pack(ROOT_ID) + b"file\0new\0", {"directory", "new"}),
        (Op.RENAME, NUMBER.pack(ROOT_ID) + b"directory\0new\0", {"file", "new"}),
        (Op.MKDIR, WORD.pack(0o755) + b"new\0", {"directory", "file", "new"}),
        (
            Op.CREATE,
            protocol.CREATE_IN.pack(os.O_WRONLY | os.O_EXCL, 0o644, 0) + b"new\0",
            {"directory", "file", "new"},
        ),
    ],
    ids=["unlink", "rmdir", "rename", "rename-directory", "mkdir", "create"],
)
def test_a_change_is_applied_once(cluster: Cluster, op: Op, body: bytes, names: set[str], until: str) -> None:
    """A second run would report a missing or existing file, or remove the one that has taken the name since."""
    path = f"/once/{random.getrandbits(60)}"

    async def check() -> None:
        async with processes(cluster, path) as (fs, next_process):
            await fs.write_bytes(f"{path}/file", b"first")
            await fs.create_directory(f"{path}/directory")
            first = next_process()
            for name in (b"file\0", b"directory\0"):
                await first.run(Op.LOOKUP, name, SAVED)
            await first.run(op, body, until)
            taken_since = set() if until == TAKEN else {"file", "directory"} - names
            for name in taken_since:
                await fs.write_bytes(f"{path}/{name}", b"of another client")
            assert await next_process().take_over() == 0
            # Creating a file is a change that is not stored yet, so its writer gets an error later.
            lost = {"new"} if (op, until) == (Op.CREATE, SAVED) else set()
            assert {status.name for status in await fs.list_status(path)} == (names | taken_since) - lost

    asyncio.run(check())


@pytest.mark.parametrize(
    ("attempts", "error"),
    [
        ((APPLIED,), errno.ESTALE),
        ((SAVED, TAKEN), 0),
        ((SAVED, APPLIED), 0),
        ((SAVED, SAVED, TAKEN), errno.ESTALE),
    ],
    ids=["first", "second", "second, applied", "first of the next open"],
)
async def test_only_the_first_attempt_of_an_open_is_sent_back(cluster, attempts, error):
    """Another host changes the file after each lookup. The kernel starts again once, and then tells the program."""
    async with processes(cluster, path := f"/attempts/{random.getrandbits(60)}") as (fs, next_process):
        await fs.write_bytes(f"{path}/counter", b"0")
        first = next_process()
        for until in attempts:
            (node_id,) = NUMBER.unpack_from(await first.run(Op.LOOKUP, b"counter\0", SAVED))
            await fs.write_bytes(f"{path}/counter", b"1", overwrite=True)
            with contextlib.suppress(Refused):
                await first.run(Op.OPEN, WORD.pack(os.O_RDWR), until, node_id, os.getpid())
        await next_process().requests.continuation.restore((), {})  # it ends after its snapshot
        assert await next_process().take_over() == error


def test_an_answered_part_of_a_listing_does_not_run_again(cluster: Cluster) -> None:
    """The kernel may have the reply, and ask for more meanwhile. Its program would miss entries, or get them twice."""
    names = [f"entry-{number}" for number in range(6)]
    reply_bytes = 5 * (len(protocol.NO_ENTRY) + protocol.directory_entry_bytes(b"entry-0"))  # with `.` and `..`

    async def check() -> None:
        async with processes(cluster, "/listed") as (fs, next_process):
            for name in names:
                await fs.create_directory(f"/listed/{name}")
            first = next_process()
            (handle,) = NUMBER.unpack_from(await first.run(Op.OPENDIR, bytes(8), SAVED))
            start = await first.run(Op.READDIRPLUS, protocol.TRANSFER_IN.pack(handle, 0, reply_bytes), SAVED)
            await fs.delete(f"/listed/{names[0]}")
            assert await next_process().take_over() == 0
            third = next_process()
            await third.requests.continuation.restore([], {})
            rest = await third.run(Op.READDIRPLUS, protocol.TRANSFER_IN.pack(handle, 5, reply_bytes), SAVED)
            assert re.findall(r"entry-\d", (start + rest).decode("latin-1")) == names

    asyncio.run(check())


def test_a_repeated_creation_does_not_take_the_lock_of_another_client(cluster: Cluster) -> None:
    async def check() -> None:
        async with processes(cluster, "/locks") as (fs, next_process):
            await next_process().run(Op.MKDIR, WORD.pack(0o755) + b"lock\0", TAKEN)
            await fs.create_directory("/locks/lock")
            assert await next_process().take_over() == errno.EEXIST

    asyncio.run(check())


def test_the_saved_state_does_not_grow_with_the_number_of_requests(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """And a snapshot has what the records before it had."""
    monkeypatch.setattr(shared_memory, "LOG_SLACK_BYTES", 1000)

    async def check() -> None:
        async with processes(cluster, "/bounded") as (_, next_process):
            first = next_process()
            kept = (await first.run(Op.OPENDIR, WORD.pack(0), SAVED))[: NUMBER.size]
            for _round in range(1000):
                await first.run(Op.RELEASEDIR, await first.run(Op.OPENDIR, WORD.pack(0), SAVED), SAVED)
            assert sum(map(len, first.memory.records())) < 2000
            await first.run(Op.READDIRPLUS, protocol.TRANSFER_IN.pack(*NUMBER.unpack(kept), 0, 4096), TAKEN)
            assert await next_process().take_over() == 0

    asyncio.run(check())
