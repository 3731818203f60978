"""A file system in other processes: pickled, inherited by a fork, or in a child that never uses it."""

from __future__ import annotations

import asyncio
import sys

import pytest

from tests.support.client.small_cluster import small_cluster

SHARED = """
import multiprocessing, os, sys, threading
import pyalluxio

PROPERTIES = {"alluxio.user.conf.cluster.default.enabled": "false", "alluxio.user.short.circuit.enabled": "false"}

def connect():
    return pyalluxio.FileSystem(sys.argv[1], properties=PROPERTIES)
"""

POOL = """
def read(fs, path):
    return fs.read_bytes(path)

def read_inherited(path):
    return inherited.read_bytes(path)

if __name__ == "__main__":
    inherited = connect()
    assert inherited.read_bytes("/f") == b"data"
    with multiprocessing.get_context(sys.argv[2]).Pool(2) as pool:
        answers = pool.starmap_async(read, [(inherited, "/f")] * 4).get(60)
        if sys.argv[2] == "fork":
            answers += pool.map_async(read_inherited, ["/f"] * 4).get(60)
    assert answers == [b"data"] * len(answers), answers
    assert inherited.read_bytes("/f") == b"data"
    inherited.close()
    print("done")
"""

GRANDCHILD = """
def in_child(work):
    process = os.fork()
    if process == 0:
        work()
        sys.exit(0)
    assert os.waitpid(process, 0)[1] == 0

fs = connect()
file = fs.open("/f")

def child():
    try:
        file.read()
    except pyalluxio.errors.InvalidArgument as error:
        assert "open it again" in str(error), error
    else:
        raise AssertionError("the streams of the parent cannot be read here")
    assert fs.read_bytes("/f") == b"data"
    in_child(lambda: fs.write_bytes("/grandchild", b"x"))
    assert fs.read_bytes("/grandchild") == b"x"

in_child(child)
assert (file.read(), fs.read_bytes("/grandchild")) == (b"data", b"x")
print("done")
"""

# Some children died while another thread of the parent was making calls.
UNUSED = """
fs = connect()
is_over = threading.Event()

def read():
    while not is_over.is_set():
        fs.read_bytes("/large")

fs.read_bytes("/large")
reading = threading.Thread(target=read)
reading.start()
children = []
for _ in range(20):
    children.append(os.fork())
    if not children[-1]:
        sys.exit(0)
codes = [os.waitpid(child, 0)[1] for child in children]
is_over.set()
reading.join()
assert codes == [0] * 20, codes
print("done")
"""

WITH_ANOTHER_GRPCIO = """
import threading

from pyalluxio.errors import FailedPrecondition
from pyalluxio.wire.client import grpc_after_fork

fs = connect()
file = fs.open("/of-parent", "wb", write_type="MUST_CACHE")
file.write(bytes(3_000_000))
for fault in ("shared core", "silent copy", "other layout", None):
    if os.fork() == 0:
        if fault == "shared core":  # this program has the name libgrpc.so.50 in it, as conda-forge's library has
            grpc_after_fork._library_file = __file__
        elif fault == "silent copy":
            grpc_after_fork._load_copy, grpc_after_fork.CHECK_TIMEOUT_S = lambda: None, 0.3
            grpc_after_fork.tls.connect = lambda *_: threading.Event().wait()
        elif fault == "other layout":
            grpc_after_fork._LIBRARY = "grpc._moved"
        else:
            grpc_after_fork.system_calls.memfd_create = lambda name: os.close(-1)  # as on an old system
            assert fs.exists("/f")
            grpc = sys.modules["grpc"]
            for name, module in list(sys.modules.items()):
                for value in vars(module).values() if name.startswith("pyalluxio.") else ():
                    origin = getattr(value, "__name__" if type(value) is type(os) else "__module__", None)
                    if origin == "grpc":
                        assert value is grpc or value in vars(grpc).values(), f"{name} uses the parent's gRPC"
            os._exit(0)
        for attempt in range(2):
            try:
                fs.write_bytes("/f", b"of a child", overwrite=True)
            except FailedPrecondition as error:
                assert "grpcio 1." in str(error) and "spawn or forkserver" in str(error)
                assert ("shared library libgrpc" in str(error)) == (fault == "shared core")
            else:
                os._exit(1)
        os._exit(0)
    assert os.wait()[1] == 0, fault
file.close()
assert (fs.read_bytes("/f"), fs.get_status("/of-parent").length) == (b"data", 3_000_000)
print("done")
"""


@pytest.mark.parametrize(
    ("program", "word"),
    [(POOL, "fork"), (POOL, "spawn"), (POOL, "forkserver"), (GRANDCHILD, ""), (UNUSED, ""), (WITH_ANOTHER_GRPCIO, "")],
    ids=["fork", "spawn", "forkserver", "child of a child", "children that do not use it", "an unknown grpcio"],
)
async def test_a_file_system_in_other_processes(program: str, word: str, tmp_path) -> None:
    """PyTorch's DataLoader forks, dask pickles: both hung, or died by a signal."""
    script = tmp_path / "program.py"
    script.write_text(SHARED + program)
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", b"data", write_type="MUST_CACHE")
        await cluster.fs.write_bytes("/large", bytes(3_000_000), write_type="MUST_CACHE")
        target = f"127.0.0.1:{cluster.masters[0].port}"
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            str(script),
            target,
            word,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        try:
            output, errors = await asyncio.wait_for(process.communicate(), 120)
        finally:
            if process.returncode is None:
                process.kill()
    assert (output, process.returncode) == (b"done\n", 0), errors.decode()
    # Not every run has a crash, but gRPC reports each time that it could not stop its threads before a fork.
    assert b"fork() handlers" not in errors
