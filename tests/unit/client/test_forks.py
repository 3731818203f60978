"""A fork at the worst moment: while another thread holds a lock that belongs to the whole process."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.client.small_cluster import small_cluster
from tests.support.stacks import run_python

TIMEOUT_S = 60.0

SHARED = """
import os, sys, threading

def fork_inside(file, function, begin, in_child):
    "Call `begin`, and fork when a thread that it starts has entered that function."
    has_entered, has_forked = threading.Event(), threading.Event()

    def pause(frame, event, _):
        if frame.f_code.co_name == function and frame.f_code.co_filename.endswith(file) and not has_entered.is_set():
            has_entered.set()
            has_forked.wait()

    threading.settrace(pause)
    begin()
    has_entered.wait()
    threading.settrace(None)
    if not os.fork():
        threading.stack_size(64 << 20)  # a thread that reused the paused one's stack would have its id, and its locks
        print(in_child(), flush=True)
        os._exit(0)
    has_forked.set()
    assert os.wait()[1] == 0
"""

DATA_LOADER = """
import pyalluxio

interface, file, function, target = sys.argv[1:]
properties = {"alluxio.user.conf.cluster.default.enabled": "false", "alluxio.user.short.circuit.enabled": "false"}

def begin():
    global fs, sampler
    if interface == "fsspec":
        import fsspec
        fs = fsspec.filesystem("alluxio", target=target, properties=properties)
    else:
        fs = pyalluxio.FileSystem(target, properties=properties)
    next(sampler := iter(fs.prefetching(["/first", "/f"])))

fork_inside(file, function, begin, lambda: fs.read_bytes("/f"))
print(fs.read_bytes("/f"))
"""

LOOP_OF_FSSPEC = """
import fsspec.asyn, signal

def read():
    return fsspec.filesystem("alluxio", target=sys.argv[2]).cat("/f")

exec(sys.argv[1])
if not os.fork():
    signal.alarm(50)
    print(read(), flush=True)
    os._exit(0)
assert os.wait()[1] == 0
"""

CERTIFICATES = """
from pyalluxio.wire.auth.tls import Tls, files_of

read = files_of(Tls(sys.argv[1], "", "")).read
fork_inside("tls.py", "_stamp", threading.Thread(target=read).start, lambda: read().ca.decode())
"""

PACKAGE = """
import pyalluxio.runtime.forks

def use():
    import library
    return library.first.VALUE + library.second.VALUE

fork_inside("second.py", "<module>", threading.Thread(target=use).start, use)
"""

INSIDE_AN_IMPORT = """
import os, sys, threading
import pyalluxio.runtime.forks

def fork():
    if not os.fork():
        print(__name__ in sys.modules, flush=True)
        os._exit(0)
    os.wait()

fork()
(thread := threading.Thread(target=fork)).start()
thread.join()
"""


@pytest.mark.parametrize(
    "place",
    [("fsspec", "client/context.py", "hits"), ("blocking", "file_sources.py", "<module>")],
    ids=["in a cached property", "in an import"],
)
async def test_a_fork_while_prefetching_begins(place: tuple[str, str, str]) -> None:
    """A data loader forks right after it takes the first batch, and its workers' first read waited for ever."""
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", b"data", write_type="MUST_CACHE")
        target = f"127.0.0.1:{cluster.masters[0].port}"
        printed = await asyncio.to_thread(run_python, "-c", SHARED + DATA_LOADER, *place, target, timeout_s=TIMEOUT_S)
    assert printed == "b'data'\n" * 2


@pytest.mark.parametrize(
    "in_parent",
    ["read()", "fsspec.asyn.get_loop()", "import pyalluxio.fsspec; fsspec.asyn.get_lock().acquire()"],
    ids=["used by us", "used by another file system", "being created"],
)
async def test_a_child_does_not_wait_for_the_loop_of_fsspec(in_parent: str) -> None:
    """Its thread stays in the parent. With fsspec 2025.3.0, which `datasets` 4.0 requires, loaders would hang."""
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", b"data", write_type="MUST_CACHE")
        words = ("-c", SHARED + LOOP_OF_FSSPEC, in_parent, f"127.0.0.1:{cluster.masters[0].port}")
        assert await asyncio.to_thread(run_python, *words, timeout_s=TIMEOUT_S) == "b'data'\n"


def test_a_fork_while_certificates_are_checked(tmp_path: Path) -> None:
    """Every new connection checks them, so the child could not open any."""
    authority = Authority(tmp_path).file
    assert run_python("-c", SHARED + CERTIFICATES, authority, timeout_s=TIMEOUT_S) == authority.read_text() + "\n"


def test_a_half_imported_package_is_complete_in_the_child(tmp_path: Path) -> None:
    """The client imports the libraries of storages in the background."""
    (library := tmp_path / "library").mkdir()
    (library / "__init__.py").write_text("import library.first, library.second")
    (library / "first.py").write_text("VALUE = 1")
    (library / "second.py").write_text("VALUE = 2")
    assert run_python("-c", SHARED + PACKAGE, cwd=tmp_path, timeout_s=TIMEOUT_S) == "3\n"


def test_a_program_that_runs_inside_an_import_stays_imported(tmp_path: Path) -> None:
    """Its children would run it a second time."""
    (tmp_path / "program.py").write_text(INSIDE_AN_IMPORT)
    assert run_python("-c", "import program", cwd=tmp_path, timeout_s=TIMEOUT_S) == "True\n" * 2
