"""New files that a program does not close: stored as Python's own are, unless the program has failed."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import gzip
import io
import json
import pickle
import subprocess
import sys
import uuid
import zipfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import fsspec
import pytest
from fsspec.asyn import get_loop

from pyalluxio import FileSystem
from pyalluxio.client.blocking.session import SharedLoop
from pyalluxio.client.write.exit_status import LOST_DATA
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import until, wait_until

pytestmark = pytest.mark.e2e

OLD = b"old"
THROUGH = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}
# Each expression opens `path`. The last three have wrappers that are not ours.
WAYS = {
    "client": "own.open(path, 'wb')",
    "client_raw": "own.create_file(path, overwrite=True)",
    "client_text": "own.open(path, 'wt')",
    "fsspec": "fs.open(path, 'wb', block_size=100)",
    "fsspec_text": "fs.open(path, 'w')",
    "fsspec_text_gzip": "fs.open(path, 'wt', compression='gzip')",
    "wrapped_text": "io.TextIOWrapper(own.open(path, 'wb'))",
    "url_text": "fsspec.core.OpenFile(fs, path, 'w').open()",
    "url_text_gzip": "fsspec.core.OpenFile(fs, path, 'w', compression='gzip').open()",
}
NEW = "new" * 100


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster")) as started:
        yield started


@pytest.fixture(scope="module")
def own(running: Cluster) -> Iterator[FileSystem]:
    with FileSystem(properties=running.client | THROUGH) as fs:
        yield fs


@pytest.fixture(scope="module")
def fs(running: Cluster) -> AlluxioFileSystem:
    return AlluxioFileSystem(properties=running.client | THROUGH)


@pytest.fixture
def path(own: FileSystem) -> str:
    own.write_bytes(path := f"/{uuid.uuid4().hex}", OLD)
    return path


@pytest.fixture(params=WAYS)
def opened(request: pytest.FixtureRequest, own: FileSystem, fs: AlluxioFileSystem, path: str) -> Callable[[], Any]:
    """Return a function that opens the file in one way, and writes to it."""
    return lambda: filled(eval(WAYS[request.param], {"io": io, "fsspec": fsspec, "own": own, "fs": fs, "path": path}))


def filled(file: Any) -> Any:
    file.write(NEW if isinstance(file, io.TextIOBase) else NEW.encode())
    return file


def stored(running: Cluster, path: str) -> bytes:
    data = (running.ufs / path[1:]).read_bytes()
    return gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data


# --- a file is dropped ------------------------------------------------------------------------------------------------


def test_a_dropped_file_is_stored_before_the_next_line(running: Cluster, opened: Any, path: str) -> None:
    """Programs that forget `close` work with local files and s3fs, and lost their output here."""
    tracer = sys.gettrace()
    opened()
    assert stored(running, path) == NEW.encode()
    assert sys.gettrace() is tracer


def as_argument(opened: Any) -> None:
    with contextlib.suppress(TypeError):
        len(opened())


def beside_an_argument(opened: Any) -> None:
    with contextlib.suppress(KeyError):
        print(opened(), {}["missing"])


def without_a_handler(opened: Any) -> None:
    with contextlib.suppress(KeyError):
        (lambda: [opened(), {}["missing"]])()


def in_a_function(opened: Any) -> None:
    def save() -> None:
        _file = opened()
        raise KeyboardInterrupt

    with contextlib.suppress(KeyboardInterrupt):
        save()


def refuse(_file: Any) -> None:
    raise KeyError


def in_a_callee(opened: Any) -> None:
    try:
        refuse(opened())
    except KeyError as error:
        assert error


def in_a_kept_callee(opened: Any) -> None:
    with pytest.raises(KeyError) as _kept:
        refuse(opened())


def in_the_handler(opened: Any) -> None:
    file = opened()
    try:
        raise KeyError
    except KeyError:
        del file


def in_a_future(opened: Any) -> None:
    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(lambda: (_file := opened(), {}["missing"]))
    assert future.exception()


def in_a_cycle(opened: Any) -> None:
    def save() -> None:
        _file = opened()
        error = KeyError()
        raise error

    with contextlib.suppress(KeyError):
        save()


FAILURES = [
    *(as_argument, beside_an_argument, without_a_handler),
    *(in_a_function, in_a_callee, in_a_kept_callee, in_the_handler, in_a_future, in_a_cycle),
]


@pytest.mark.parametrize("fail", FAILURES)
def test_a_file_that_an_exception_drops_is_discarded(
    running: Cluster, opened: Any, path: str, fail: Any, caplog: pytest.LogCaptureFixture
) -> None:
    """Half a checkpoint would replace the last good one."""
    gc.disable()  # its young objects are then those of this test
    try:
        fail(opened)
    finally:
        gc.enable()
    gc.collect(0)
    wait_until(lambda: f"{path} was not closed, and is discarded." in caplog.text, what="the warning")
    assert stored(running, path) == OLD


def test_pickle_and_json(running: Cluster, fs: AlluxioFileSystem, path: str) -> None:
    """One is written in C, and has no frame that holds the file."""
    with pytest.raises(TypeError):
        pickle.dump([bytes(1 << 20), sys], fs.open(path, "wb"))
    with contextlib.suppress(TypeError):
        json.dump([1, sys], fs.open(path, "w"))
    assert stored(running, path) == OLD
    json.dump([1], fs.open(path, "w"))
    assert stored(running, path) == b"[1]"
    try:
        raise KeyError
    except KeyError:
        pickle.dump("a report", fs.open(path, "wb"))
    assert pickle.loads(stored(running, path)) == "a report"


@pytest.mark.parametrize("opened", list(WAYS)[:6], indirect=True)
def test_a_function_that_has_handled_an_error_stores_its_file(running: Cluster, opened: Any, path: str) -> None:
    """That error keeps the function's frame in a cycle, as each error of fsspec does."""

    def save() -> None:
        _file = opened()
        try:
            raise KeyError
        except KeyError as error:
            _kept = error

    save()
    gc.collect()
    wait_until(lambda: stored(running, path) == NEW.encode(), what="the file")


@pytest.mark.parametrize("loop", [get_loop, lambda: SharedLoop.shared().loop], ids=["of fsspec", "of the client"])
def test_a_file_that_is_freed_on_a_loops_thread(running: Cluster, opened: Any, path: str, loop: Any) -> None:
    """That thread would wait for itself."""
    loop().call_soon_threadsafe([opened()].clear)
    wait_until(lambda: stored(running, path) == NEW.encode(), what="the file")


def test_a_forgotten_attempt_does_not_replace_a_later_one(running: Cluster, opened: Any, path: str) -> None:
    forgotten = [opened()]
    with opened() as file:
        filled(file)
    forgotten.clear()
    assert stored(running, path) == 2 * NEW.encode()


def test_closing_the_file_system(running: Cluster, path: str) -> None:
    with contextlib.suppress(KeyError), FileSystem(properties=running.client | THROUGH) as own:
        _half = filled(own.open(path, "wb"))
        raise KeyError
    assert stored(running, path) == OLD
    with FileSystem(properties=running.client | THROUGH) as own:
        archive = zipfile.ZipFile(own.open(path, "wb"), "w")
        archive.writestr("name", NEW)
    assert zipfile.ZipFile(io.BytesIO(stored(running, path))).read("name") == NEW.encode()


@pytest.mark.parametrize("size", [3, 3 << 20])
def test_async_files(running: Cluster, path: str, size: int) -> None:
    """`asyncio.run` cancels all tasks at its end, and closes their loop."""
    fs = AlluxioFileSystem(properties=running.client | THROUGH, asynchronous=True, skip_instance_cache=True)

    async def save(byte: bytes, *, fails: bool = False) -> None:
        file = await fs.open_async(path, "wb")
        await file.write(byte * size)
        if fails:
            raise KeyError

    async def go_on() -> None:
        await save(b"2")
        await until(lambda: stored(running, path) == b"2" * size, what="the file")

    with contextlib.suppress(KeyError):
        asyncio.run(save(b"0", fails=True))
    gc.collect(0)
    assert stored(running, path) == OLD
    asyncio.run(save(b"1"))
    assert stored(running, path) == b"1" * size
    asyncio.run(go_on())


# --- the program ends -------------------------------------------------------------------------------------------------

PROGRAM = """
import asyncio, atexit, io, multiprocessing, os, sys, threading, time
import fsspec, pyalluxio

atexit.register(print, "the last handler")
own, fs = pyalluxio.FileSystem(properties=properties), fsspec.filesystem("alluxio", properties=properties)

def opened(prefix):
    files = [eval(way, globals() | {"path": f"{folder}/{prefix}-{name}"}) for name, way in ways.items()]
    for file in files:
        file.write(new if isinstance(file, io.TextIOBase) else new.encode())
    return files

async def opened_async():
    fs = fsspec.filesystem("alluxio", properties=properties, asynchronous=True)
    await (file := await fs.open_async(f"{folder}/async", "wb")).write(new.encode())
    return file

def main(end):
    local = opened("local")
    end()
"""


def run_program(running: Cluster, lines: str) -> tuple[subprocess.CompletedProcess[str], dict[str, bytes]]:
    """Return how a program has ended, and the files that it has stored."""
    folder = f"/{uuid.uuid4().hex}"
    with running.file_system() as own:
        own.create_directory(folder, write_type="CACHE_THROUGH")
    values = f"properties, folder, ways, new = {running.client | THROUGH!r}, {folder!r}, {WAYS!r}, {NEW!r}"
    command = [sys.executable, "-W", "ignore:This process:DeprecationWarning", "-c", values + PROGRAM + lines]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.stdout.endswith("the last handler\n"), done.stderr
    files = [each for each in Path(running.ufs, folder[1:]).iterdir() if each.is_file()]
    return done, {each.name: stored(running, f"{folder}/{each.name}") for each in files}


KEEP = "kept = opened('global'), asyncio.new_event_loop().run_until_complete(opened_async())\n"


@pytest.mark.parametrize("end", ["int", "sys.exit"])
def test_a_normal_end_stores_all_files_once(running: Cluster, end: str) -> None:
    """A forked child must leave the files of its parent alone, which has more to write."""
    forks = "if not os.fork(): sys.exit()\nassert os.wait()[1] == 0\nkept[0][3].write(b'more')\n"
    done, files = run_program(running, f"{KEEP}{forks}main({end})")
    assert (done.returncode, done.stderr) == (0, "")
    assert files.pop("global-fsspec") == f"{NEW}more".encode()
    assert list(files.values()) == [NEW.encode()] * 2 * len(WAYS)


@pytest.mark.parametrize(
    ("end", "code"),
    [("lambda: 1 / 0", 1), ("lambda: os.kill(os.getpid(), 2) or time.sleep(60)", -2), ("lambda: sys.exit(3)", 3)],
    ids=["exception", "Ctrl-C", "error status"],
)
def test_a_failure_stores_nothing(running: Cluster, end: str, code: int) -> None:
    done, files = run_program(running, f"{KEEP}main({end})")
    assert (done.returncode, files) == (code, {})
    assert "was not closed, and is discarded" in done.stderr


def test_a_daemon_thread_is_cut_off(running: Cluster) -> None:
    thread = "threading.Thread(target=main, args=[lambda: (ready.set(), time.sleep(120))], daemon=True).start()"
    done, files = run_program(running, f"ready = threading.Event()\n{thread}\nready.wait()")
    assert (done.returncode, files) == (0, {})


LOSES = """
def lose():
    own.write_bytes(path := f"{folder}/gone/f", b"", recursive=True)
    (file := own.open(path, "wb")).write(b"lost")
    own.delete(f"{folder}/gone", recursive=True)
    return file
"""
IN_A_CHILD = """
(child := multiprocessing.get_context("fork").Process(target=lose)).start()
child.join()
sys.exit(child.exitcode)
"""


@pytest.mark.parametrize("lines", ["lose()", "kept = lose()", IN_A_CHILD], ids=["dropped", "at the end", "in a child"])
def test_a_file_that_cannot_be_stored_fails_the_program(running: Cluster, lines: str) -> None:
    """The next step of a pipeline would read yesterday's file."""
    done, _ = run_program(running, LOSES + lines)
    assert done.returncode == LOST_DATA
    assert "/gone/f was not closed, and storing it has failed: " in done.stderr


@pytest.mark.parametrize(
    ("lines", "ended"),
    [("def end(): raise SystemExit\nmain(end)", "function"), (f"{KEEP}raise SystemExit('failed')", "program")],
    ids=["local", "global"],
)
def test_an_exit_with_an_unknown_status_is_not_guessed_at(running: Cluster, lines: str, ended: str) -> None:
    done, files = run_program(running, lines)
    assert (done.returncode, files) == (LOST_DATA, {})
    assert f"SystemExit ended the {ended} that had it open" in done.stderr


def test_a_file_that_outlives_our_modules_is_quiet(running: Cluster) -> None:
    """Python empties `os` after them. A traceback at the end makes a successful job look failed."""
    done, files = run_program(running, "os.kept = opened('global')")
    assert (done.returncode, done.stderr, len(files)) == (0, "", len(WAYS))


LATER_CHANGES = """
def write(path): fs.open(path, "wb").write(b"later")
def move(path): fs.pipe(f"{folder}/temporary", b"later"), fs.mv(f"{folder}/temporary", path)
changes = {"pipe": lambda path: fs.pipe(path, b"later"), "write": write, "move": move, "rm": fs.rm}
kept = []
for name in random.Random(seed).choices(list(changes), k=8) + list(changes):
    fs.pipe(path := f"{folder}/{name}", b"old")
    kept.append(fs.open(path, "wb"))
    kept[-1].write(b"half")
    changes[name](path)
"""


def test_a_file_that_is_left_open_undoes_no_later_change(running: Cluster) -> None:
    """At the end of the program, half a file replaced the one that `pipe` had stored since."""
    print("seed", seed := uuid.uuid4().int)
    done, files = run_program(running, f"import random\nseed = {seed}{LATER_CHANGES}")
    assert (done.returncode, files) == (0, dict.fromkeys(["pipe", "write", "move"], b"later"))


CLOSES_THE_LAST = """
import gc
def pollers(): return {thread for thread in threading.enumerate() if "poll" in thread.name}
own.exists("/")
assert len(first := pollers()) == 1
for _ in range(5):
    own.close()
    own = gc.collect()
    own = pyalluxio.FileSystem(properties=properties)
    own.exists("/")
    assert pollers() == first
"""


def test_grpc_outlasts_its_last_channel(running: Cluster) -> None:
    """Its end closed a socket that the loop of another thread was about to read, which printed a traceback."""
    done, _ = run_program(running, CLOSES_THE_LAST)
    assert (done.returncode, done.stderr) == (0, "")
