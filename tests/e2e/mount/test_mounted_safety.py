"""What a mount must never lose: lines of concurrent appenders, and the old version of a file that is not finished."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import json
import mmap
import os
import shlex
import signal
import stat
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.fuse.inodes import links
from pyalluxio.fuse.kernel.mount_table import PID_ATTRIBUTE
from pyalluxio.fuse.write.content import FILE_BYTES_MAX
from tests.peer.official import official_master, official_worker
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import PROGRAM, Host, in_pid_namespace, needs, needs_fuse
from tests.support.scale import IS_FULL, sample
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

MB = 1 << 20
LARGE = bytes(range(256)) * ((FILE_BYTES_MAX + 2 * MB) // 256)
LINES = 60 if IS_FULL else 8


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
def plain(host: Host) -> Path:
    """A mount with default options."""
    return host.mount().here


@pytest.fixture(scope="module")
def sidecar(host: Host) -> Iterator[Path]:
    with in_pid_namespace(host) as (folder, _):
        yield folder


IMPATIENT = """
import runpy
from pyalluxio.fuse.kernel import connection
from pyalluxio.fuse.recovery import interrupted
connection.UNSEEN_WRITER_WAIT_S = connection.KILLED_WRITER_WAIT_S = 0.2
interrupted.REPEATED_WITHIN_S = 0.5
runpy.run_module("pyalluxio", run_name="__main__")
"""


@pytest.fixture(scope="module")
def caching_sidecar(host: Host) -> Iterator[Path]:
    """A sidecar whose lookups need no master once they are cached. Outside a full run, it reacts to signals sooner."""
    program = PROGRAM if IS_FULL else shlex.join([sys.executable, "-P", "-c", IMPATIENT])
    with in_pid_namespace(host, "attr_timeout=600,entry_timeout=600,negative_timeout=600", program) as (folder, _):
        (folder / "connected").write_bytes(b"x")  # a first connection to the only worker does not outlast its pause
        yield folder


@pytest.fixture
def name(request: pytest.FixtureRequest) -> str:
    return str(request.node.name)


@contextlib.contextmanager
def fails(number: int) -> Iterator[None]:
    with pytest.raises(OSError, match=os.strerror(number)):
        yield


def start_child(descriptor: int) -> None:
    """Run a child process, which closes its copy of the descriptor."""
    subprocess.run(["true"], pass_fds=[descriptor], check=True)


# --- appending -------------------------------------------------------------------------------------------------------


def check_appenders(folders: Sequence[Path], fs: FileSystem, name: str, how: str) -> None:
    """Let three threads append lines to one file, each through its folder; all must succeed, and no line be lost."""
    lines = [[f"{writer} {number}\n".encode() for number in range(LINES)] for writer in range(3)]

    def append(folder: Path, own: list[bytes]) -> None:
        for part in [own] if how == "syncing" else [[line] for line in own]:
            with (folder / name).open("ab", buffering=0) as file:
                for line in part:
                    file.write(line)
                    if how == "syncing":
                        os.fsync(file.fileno())

    if how != "creating":
        fs.write_bytes(f"/{name}", b"")
    with ThreadPoolExecutor() as threads:
        list(threads.map(append, folders, lines))
    stored = fs.read_bytes(f"/{name}").splitlines(keepends=True)
    assert [[line for line in stored if line.startswith(b"%d " % writer)] for writer in range(3)] == lines
    assert len(stored) == 3 * LINES
    assert {(folder / name).read_bytes() for folder in folders} == {b"".join(stored)}


@pytest.mark.parametrize("how", sample(["reopening", "syncing", "creating"], "reopening"))
def test_no_line_of_concurrent_appenders_is_lost(
    plain: Path, sidecar: Path, fs: FileSystem, name: str, how: str
) -> None:
    """Each mount replaced the file by its own copy, which lacked the lines that the other one had just stored."""
    check_appenders((plain, sidecar, sidecar), fs, name, how)


@pytest.mark.full
def test_appenders_take_turns_below_the_feature_level(tmp_path: Path) -> None:
    """As during an upgrade, when the master may not check the condition."""
    properties = {"alluxio.master.feature.level.rise.enabled": "false"}
    with (
        clusters.running(tmp_path / "cluster", master=properties) as cluster,
        cluster.file_system() as fs,
        mounted.host(tmp_path / "host", cluster.client) as host,
    ):
        check_appenders([host.mount().here for _ in range(3)], fs, "log", "reopening")
        assert "this mount takes a lock" in host.log_text()


@pytest.mark.full
@pytest.mark.java
def test_appenders_take_turns_under_an_official_master(tmp_path_factory: pytest.TempPathFactory) -> None:
    """It deletes a file as soon as its next version is begun, so a large one cannot be copied while it is sent."""
    with (
        official_master(tmp_path_factory.mktemp("master")) as master,
        official_worker(tmp_path_factory.mktemp("worker"), master.properties),
        FileSystem(properties=master.properties) as fs,
    ):
        wait_until(fs.workers, 60, "a registered worker")
        client = {key: master.properties[key] for key in ("alluxio.master.hostname", "alluxio.master.rpc.port")}
        with mounted.host(tmp_path_factory.mktemp("host"), client) as host:
            folders = [host.mount("staging_size=0").here for _ in range(3)]
            check_appenders(folders, fs, "log", "reopening")
            assert [each.name for each in fs.list_status("/") if each.name.startswith("log")] == ["log"]
            with (folders[0] / "large").open("wb", buffering=0) as file:
                file.write(LARGE)
                os.fsync(file.fileno())
                with fails(errno.EOPNOTSUPP):
                    file.write(b"more")
            assert fs.read_bytes("/large") == LARGE
            staging = host.mount().here
            for each in ("new", "large"):
                with (staging / each).open("wb", buffering=0) as file:
                    file.write(LARGE[::-1])
                    os.pwrite(file.fileno(), b"header", 0)
                    assert fs.read_bytes("/large") == LARGE
                assert fs.read_bytes(f"/{each}") == b"header" + LARGE[::-1][6:]
            os.link(staging / "log", staging / "linked")
            assert fs.read_bytes("/linked") == fs.read_bytes("/log")


@pytest.mark.parametrize("is_written_first", [True, False])
def test_an_append_goes_to_the_end_of_a_rewritten_file(
    plain: Path, fs: FileSystem, name: str, is_written_first: bool
) -> None:
    """It must neither undo the other version, nor be dropped."""
    path = f"/{name}"
    fs.write_bytes(path, b"old ")
    descriptor = os.open(plain / name, os.O_WRONLY | os.O_APPEND)
    if is_written_first:
        os.write(descriptor, b"mine")
    fs.write_bytes(path, b"old theirs ", overwrite=True, mode=0o600)
    if not is_written_first:
        os.write(descriptor, b"mine")
    os.fsync(descriptor)
    assert (fs.read_bytes(path), fs.get_status(path).mode) == (b"old theirs mine", 0o600)
    os.write(descriptor, b" again")
    assert (plain / name).read_bytes() == b"old theirs mine"
    fs.write_bytes(path, b"a longer, unrelated file", overwrite=True)
    os.close(descriptor)
    assert fs.read_bytes(path) == b"a longer, unrelated file again"


def test_concurrent_changes_in_place_are_stored_or_refused(plain: Path, host: Host, fs: FileSystem, name: str) -> None:
    """They cannot be merged, but a close that succeeds must not be undone by the other mount."""
    fs.write_bytes(f"/{name}", bytes(2 * LINES))

    def mark(folder: Path, first: int) -> list[int]:
        done = []
        for offset in range(first, 2 * LINES, 2):
            try:
                with (folder / name).open("r+b", buffering=0) as file:
                    os.pwrite(file.fileno(), b"x", offset)
                done.append(offset)
            except OSError as error:
                assert error.errno == errno.ESTALE
        return done

    with ThreadPoolExecutor() as threads:
        even, odd = threads.map(mark, (plain, host.mount().here), (0, 1))
    assert [offset for offset, byte in enumerate(fs.read_bytes(f"/{name}")) if byte] == sorted(even + odd) != []


# --- closes that may not be the last ---------------------------------------------------------------------------------


@pytest.mark.parametrize("old", [b"old", None], ids=["replaced", "new"])
@pytest.mark.parametrize("half", [b"half", LARGE], ids=["small", "large"])
def test_children_of_an_unseen_writer_publish_nothing(
    sidecar: Path, fs: FileSystem, name: str, half: bytes, old: bytes | None
) -> None:
    path = f"/{name}"
    if old is not None:
        fs.write_bytes(path, old)
    with (sidecar / name).open("wb", buffering=0) as file:
        for step in range(3):
            file.write(half if step == 0 else b"+")
            if step == 2 and half is not LARGE:
                os.pwrite(file.fileno(), b"H", 0)  # what was uploaded is out of date
            start_child(file.fileno())
            assert not fs.get_status(path).is_completed if old is None else fs.read_bytes(path) == old
    whole = LARGE + b"++" if half is LARGE else b"Half++"
    wait_until(lambda: fs.get_status(path).length == len(whole), what="the release")
    assert fs.read_bytes(path) == (sidecar / name).read_bytes() == whole


def test_the_close_of_an_unseen_writer_reports_errors(sidecar: Path, fs: FileSystem, name: str) -> None:
    fs.write_bytes(f"/{name}/f", b"old", recursive=True)
    descriptor = os.open(sidecar / name / "f", os.O_WRONLY | os.O_TRUNC)
    os.write(descriptor, b"new")
    fs.delete(f"/{name}", recursive=True)
    with fails(errno.ESTALE):
        os.close(descriptor)


def test_the_close_of_an_unseen_writer_uploads(sidecar: Path, cluster: Cluster, fs: FileSystem, name: str) -> None:
    """A full cache or a missing worker would otherwise show only in the mount's log."""
    fs.write_bytes(f"/{name}", b"old")
    with (sidecar / name).open("wb", buffering=0) as file:
        file.write(b"uploaded")
        os.close(os.dup(file.fileno()))
        unfinished = (block for block in cluster.tier.glob(".tmp_blocks/**/*") if block.is_file())
        assert any(block.read_bytes().startswith(b"uploaded") for block in unfinished)
        assert fs.read_bytes(f"/{name}") == b"old"


def test_the_child_of_a_writer_whose_opening_thread_has_ended_publishes_nothing(
    plain: Path, fs: FileSystem, name: str
) -> None:
    fs.write_bytes(f"/{name}", b"old")

    def begin() -> int:
        descriptor = os.open(plain / name, os.O_WRONLY | os.O_TRUNC)
        os.write(descriptor, b"half")
        return descriptor

    with ThreadPoolExecutor() as threads:
        descriptor = threads.submit(begin).result()
    start_child(descriptor)
    assert fs.read_bytes(f"/{name}") == b"old"
    os.close(descriptor)
    assert fs.read_bytes(f"/{name}") == b"half"


def test_a_sidecar_that_is_stopped_discards_the_file_that_a_child_has_closed(
    host: Host, fs: FileSystem, name: str
) -> None:
    fs.write_bytes(f"/{name}", b"old")
    with in_pid_namespace(host, "stop_timeout=0.1") as (folder, process):
        descriptor = os.open(folder / name, os.O_WRONLY | os.O_TRUNC)
        os.write(descriptor, b"half")
        start_child(descriptor)
        (child,) = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
        os.kill(int(child), signal.SIGTERM)
        process.wait(60)
        with fails(errno.ENOTCONN):
            os.close(descriptor)
    assert fs.read_bytes(f"/{name}") == b"old"


def test_an_unseen_program_that_waits_for_the_cluster_can_be_killed(sidecar: Path, cluster: Cluster) -> None:
    os.kill(cluster.master.pid, signal.SIGSTOP)
    with subprocess.Popen(["stat", sidecar / "anything"], env={}) as waiting:
        try:
            wchan = Path(f"/proc/{waiting.pid}/wchan")
            wait_until(lambda: "request" in wchan.read_text() or "fuse" in wchan.read_text(), what="the request")
            os.getxattr(sidecar, PID_ATTRIBUTE)  # answered after the mount has read the first
            waiting.kill()
            assert waiting.wait(15) == -signal.SIGKILL
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)


WAITS_IN_A_CALL = """
import os, sys
descriptor = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
os.write(descriptor, b" new")
print(flush=True)
sys.stdin.read()
getattr(os, sys.argv[2])(descriptor)
"""


@pytest.mark.parametrize(
    ("mount", "call"),
    [
        ("plain", "close"),
        pytest.param("plain", "fsync", marks=pytest.mark.full),
        pytest.param("sidecar", "close", marks=pytest.mark.full),
        pytest.param("sidecar", "fsync", marks=pytest.mark.full),
    ],
)
def test_a_writer_that_waits_for_the_cluster_can_be_killed(
    cluster: Cluster, fs: FileSystem, name: str, mount: str, call: str, request: pytest.FixtureRequest
) -> None:
    """Its exit closes the file, which must not wait either. The mount finishes the work when the cluster is back."""
    folder = request.getfixturevalue(mount)
    fs.write_bytes(f"/{name}", b"old")
    command = [sys.executable, "-S", "-c", WAITS_IN_A_CALL, folder / name, call]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as waiting:
        assert waiting.stdin is not None and waiting.stdout is not None and waiting.stdout.readline()
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            waiting.stdin.close()
            wchan = Path(f"/proc/{waiting.pid}/wchan")
            wait_until(lambda: "request" in wchan.read_text() or "fuse" in wchan.read_text(), what="the request")
            os.getxattr(folder, PID_ATTRIBUTE)  # answered after the mount has read the first
            waiting.kill()
            assert waiting.wait(30) == -signal.SIGKILL
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
    wait_until(lambda: fs.get_status(f"/{name}").length > len(b"old"), what="the commit")
    assert fs.read_bytes(f"/{name}") == (folder / name).read_bytes() == b"old new"


# It prepares a call, and makes it when a line arrives. After a harmless signal it repeats the call.
INTERRUPTED = """
import os, signal, sys
call = sys.argv[2]
os.chdir(sys.argv[1])
signal.signal(signal.SIGUSR1, lambda *_: os.write(1, b"signalled\\n"))
if call == "write":
    file = os.open("f", os.O_WRONLY | os.O_TRUNC)
    os.write(file, b"a" * (8 << 20))
elif call == "rename":
    file = os.open("whole", os.O_WRONLY | os.O_CREAT)
    os.write(file, b"whole")
os.path.exists("new")
print(flush=True)
sys.stdin.readline()
if call == "write":
    for letter in b"bcde":
        assert os.write(file, bytes([letter]) * 4096) == 4096
elif call == "create":
    file = os.open("new", os.O_WRONLY | os.O_CREAT)
    os.write(file, b"created")
else:
    while True:
        try:
            os.rename("whole", "f") if call == "rename" else os.symlink("f", "new")
            break
        except InterruptedError:
            continue
if call != "symlink":
    os.fsync(file)
"""
# The kernel function in which each call waits, and the server that is paused to make it wait. The kernel looks up the
# target of a rename or link each time, which needs the master.
WAITS_IN = {
    "write": ("fuse_file_write_iter", "master"),
    "create": ("fuse_atomic_open", "master"),
    "rename": ("fuse_rename", "worker"),
    "symlink": ("fuse_symlink", "worker"),
}
needs_stacks = pytest.mark.skipif(not Path("/proc/self/stack").exists(), reason="the kernel does not show its stacks")


@contextlib.contextmanager
def waiting_in(call: str, folder: Path, cluster: Cluster) -> Iterator[subprocess.Popen[bytes]]:
    """Give a program that waits in a call, because a server is paused until the end of the block."""
    function, server = WAITS_IN[call]
    paused = getattr(cluster, server).pid
    command = [sys.executable, "-S", "-c", INTERRUPTED, folder, call]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        assert program.stdin is not None and program.stdout is not None and program.stdout.readline()
        os.kill(paused, signal.SIGSTOP)
        try:
            program.stdin.close()
            stack = Path(f"/proc/{program.pid}/stack")
            wait_until(lambda: function in stack.read_text(), what="the request")
            os.getxattr(folder.parent, PID_ATTRIBUTE)  # answered after the mount has read the first
            yield program
        finally:
            os.kill(paused, signal.SIGCONT)


def contents(fs: FileSystem, folder: str) -> dict[str, bytes | None]:
    """Return the content or link target of each file in a folder; None if it is incomplete, or was just deleted."""
    found: dict[str, bytes | None] = {}
    for status in fs.list_status(folder):
        found[status.name] = None
        with contextlib.suppress(FileNotFoundError):
            if status.is_completed:
                content = fs.read_bytes(status.path)
                found[status.name] = links.target_in(content) or content
    return found


def shown(folder: Path) -> dict[str, bytes] | None:
    """Return the same through a mount; None while a file cannot be read."""
    try:
        return {
            each.name: bytes(each.readlink()) if each.is_symlink() else each.read_bytes() for each in folder.iterdir()
        }
    except OSError:
        return None


@needs_stacks
@pytest.mark.parametrize(
    ("mount", "call", "expected"),
    [
        ("caching_sidecar", "write", {"f": b"old"}),
        ("caching_sidecar", "create", {"f": b"old"}),
        ("caching_sidecar", "rename", {"f": b"whole"}),
        pytest.param("caching_sidecar", "symlink", {"f": b"old", "new": b"f"}, marks=pytest.mark.full),
        pytest.param("plain", "write", {"f": b"old"}, marks=pytest.mark.full),
        pytest.param("plain", "rename", {"f": b"whole"}, marks=pytest.mark.full),
    ],
)
def test_a_program_that_waits_in_a_change_can_be_killed(
    cluster: Cluster,
    host: Host,
    fs: FileSystem,
    name: str,
    mount: str,
    call: str,
    expected: dict[str, bytes],
    request: pytest.FixtureRequest,
) -> None:
    """Its pod could not be deleted while the cluster was away. The half file that its exit closes must be dropped."""
    folder = request.getfixturevalue(mount) / name
    fs.write_bytes(f"/{name}/f", b"old", recursive=True)
    with waiting_in(call, folder, cluster) as program:
        program.kill()
        assert program.wait(30) == -signal.SIGKILL
    if call in ("write", "create"):  # the cluster looks right before the mount has decided, too
        wait_until(lambda: f"The changes of /{name}/" in host.log_text(), 30, "the end of the draft")
    wait_until(lambda: contents(fs, f"/{name}") == shown(folder) == expected, 30, "the end of the call")
    for each in ("new", "whole", "f"):  # every name is usable again
        (folder / each).write_bytes(b"next")
        assert (folder / each).read_bytes() == b"next"


@needs_stacks
@pytest.mark.parametrize(
    ("call", "expected"),
    [
        ("write", {"f": b"a" * (8 * MB) + b"".join(bytes([letter]) * 4096 for letter in b"bcde")}),
        ("create", {"f": b"old", "new": b"created"}),
        ("rename", {"f": b"whole"}),
        ("symlink", {"f": b"old", "new": b"f"}),
    ],
    ids=WAITS_IN,
)
def test_an_unseen_program_can_repeat_a_change_after_a_harmless_signal(
    caching_sidecar: Path, cluster: Cluster, fs: FileSystem, name: str, call: str, expected: dict[str, bytes]
) -> None:
    """The mount cannot tell it from SIGKILL. No byte may be written twice, and no call may fail on its own work."""
    folder = caching_sidecar / name
    fs.write_bytes(f"/{name}/f", b"old", recursive=True)
    with waiting_in(call, folder, cluster) as program:
        assert program.stdout is not None
        for _ in range(2):  # the repetition is interrupted, too
            program.send_signal(signal.SIGUSR1)
            assert program.stdout.readline() == b"signalled\n"
            wait_until(
                lambda: WAITS_IN[call][0] in Path(f"/proc/{program.pid}/stack").read_text(), what="the repetition"
            )
    assert program.returncode == 0
    assert contents(fs, f"/{name}") == shown(folder) == expected


# --- memory maps and refused writes ----------------------------------------------------------------------------------


def test_a_large_array_is_written_through_a_memory_map(plain: Path, fs: FileSystem, name: str) -> None:
    """NumPy stores the header, writes the last byte, and maps the file. It died of SIGBUS, and left zeros."""
    count = (24 if IS_FULL else 10) * MB
    fs.write_bytes(f"/{name}", b"good")
    program = f"import numpy, sys; numpy.lib.format.open_memmap(sys.argv[1], 'w+', 'u1', ({count},))[:] = 7"
    subprocess.run([sys.executable, "-c", program, plain / name], check=True)
    assert fs.read_bytes(f"/{name}")[128:] == b"\7" * count


def test_a_map_that_is_filled_after_its_close_is_not_stored_as_zeros(plain: Path, fs: FileSystem, name: str) -> None:
    """C programs close the descriptor as soon as they have the map."""
    fs.write_bytes(f"/{name}", b"good")
    libc, size = ctypes.CDLL(None), ctypes.c_size_t(len(LARGE))
    libc.mmap.restype = ctypes.c_void_p
    with (plain / name).open("w+b") as file:
        file.truncate(len(LARGE))
        access = mmap.PROT_READ | mmap.PROT_WRITE
        address = ctypes.c_void_p(libc.mmap(None, size, access, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0)))
    try:
        assert fs.get_status(f"/{name}").length == len(b"good")
        ctypes.memmove(address, LARGE, len(LARGE))
    finally:
        assert libc.munmap(address, size) == 0
    wait_until(lambda: fs.get_status(f"/{name}").length == len(LARGE), what="the release")
    assert fs.read_bytes(f"/{name}") == LARGE


DIES_IN_ITS_MAP = f"""
import mmap, os, resource, sys
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
descriptor = os.open(sys.argv[1], os.O_RDWR | os.O_TRUNC)
os.write(descriptor, bytes({len(LARGE)}))
os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
mmap.mmap(descriptor, 0)[0] = 1
"""


@pytest.mark.parametrize("is_sidecar", sample([False, True], False), ids=["plain", "sidecar"])
def test_the_old_version_stays_when_a_program_dies_in_its_map(
    host: Host, fs: FileSystem, name: str, is_sidecar: bool
) -> None:
    """The page is only on the workers, so the mount refuses to read it. The program's exit closes the file."""
    options = "staging_size=0"
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(in_pid_namespace(host, options))[0] if is_sidecar else host.mount(options).here
        fs.write_bytes(f"/{name}", b"good")
        program = subprocess.run([sys.executable, "-c", DIES_IN_ITS_MAP, folder / name], check=False, timeout=60)
        assert program.returncode == -signal.SIGBUS
        assert (folder / name).read_bytes() == fs.read_bytes(f"/{name}") == b"good"


def test_nothing_is_stored_after_a_refused_first_write(plain: Path, fs: FileSystem, name: str) -> None:
    """The later writes alone would make a file with a part missing."""
    fs.write_bytes(f"/{name}", b"good")
    with (plain / name).open("r+b", buffering=0) as file:
        for offset in (1 << 50, 0):
            with fails(errno.EFBIG):
                os.pwrite(file.fileno(), b"bad", offset)
    assert fs.read_bytes(f"/{name}") == b"good"
    with (plain / name).open("r+b") as file:
        file.write(b"f")
    assert fs.read_bytes(f"/{name}") == b"food"


# --- names -----------------------------------------------------------------------------------------------------------


def test_a_name_that_the_kernel_refuses_hides_no_other(plain: Path, fs: FileSystem, host: Host, name: str) -> None:
    """The listing ended at such a name, or failed. Keys of S3 have up to 1,024 bytes, and can be used."""
    usable = ["a", "k" * 1024, "z"]
    for each in (*usable, "l" * 1025, "m" * 4200):
        fs.write_bytes(f"/{name}/{each}", b"content", write_type="MUST_CACHE", recursive=True)
    assert [(file.name, file.read_bytes()) for file in (plain / name).iterdir()] == [
        (each, b"content") for each in usable
    ]
    assert f"The listing of /{name} lacks names with more than 1024 bytes" in host.log_text()
    (plain / name / usable[1]).rename(plain / name / "short")
    with fails(errno.ENAMETOOLONG):
        (plain / name / usable[1]).stat()


# --- options ---------------------------------------------------------------------------------------------------------


@pytest.mark.full
@needs("setpriv")
def test_the_usual_options_of_fstab_have_their_meaning(host: Host, fs: FileSystem, name: str) -> None:
    fs.write_bytes(f"/{name}/f", b"", mode=0o600, recursive=True)
    mount = host.mount("sync,dirsync,lazytime,noatime,fsname=cache,umask=002,fmask=026,allow_root", f"/{name}")
    source, flags = host.run(f"findmnt -no SOURCE,OPTIONS {mount.folder}").split()
    assert source == "cache" and {"sync", "dirsync", "lazytime", "noatime"} <= set(flags.split(","))
    listed = {row["mount_point"]: row["alluxio_path"] for row in json.loads(host.run("alluxio fuse list --json"))}
    assert listed[str(mount.folder)] == f"/{name}"
    assert [stat.S_IMODE(path.stat().st_mode) for path in (mount.here, mount.here / "f")] == [0o775, 0o751]
    assert os.access(mount.here / "f", os.X_OK)
    with (mount.here / "f").open("wb", buffering=0) as file:
        file.write(b"at once")
        assert (fs.read_bytes(f"/{name}/f"), fs.get_status(f"/{name}/f").mode) == (b"at once", 0o600)
    other_user = "setpriv --reuid 54321 --regid 54321 --clear-groups"
    assert "Permission denied" in host.run(f"cd {mount.folder}; {other_user} cat f", code=1)
