"""What a program prints when a call fails: its own line, then the error, without the client's insides."""

from __future__ import annotations

import asyncio
import logging
import pickle
import traceback
from collections.abc import Callable

import pytest

import pyalluxio
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.tracebacks import FRAMES_MAX, cut
from pyalluxio.errors import AlluxioError, OutOfSpace
from tests.support.client.connections import connect
from tests.support.client.small_cluster import small_cluster
from tests.support.ports import free_port


def printed(error: BaseException) -> list[str]:
    """Return the lines that Python prints for an error; a line of code is marked by the function that holds it."""
    lines = "".join(traceback.format_exception(error)).splitlines()
    lines = [line for line in lines if not line or line.strip(" ~^")]  # without those that underline code
    return [line.rpartition(" in ")[2] if line.startswith("  File ") else line for line in lines]


def failure(call: Callable[[], object]) -> AlluxioError:
    with pytest.raises(AlluxioError) as raised:
        call()
    return raised.value


async def test_a_traceback_ends_at_the_line_that_called(caplog: pytest.LogCaptureFixture) -> None:
    """A missing file is the program's affair: two pages of gRPC's frames would hide which line asked for it."""
    caplog.set_level(logging.DEBUG, "pyalluxio.client.tracebacks")

    def use(fs: pyalluxio.FileSystem) -> None:
        def read_missing() -> None:
            fs.open("/missing")

        def list_missing() -> None:
            list(fs.iterate_status("/missing"))

        def read_backwards() -> None:
            with fs.open("/full") as file:
                file.pread(-1, 5)

        def write() -> None:
            with fs.open("/f", "wb") as file:
                file.write(b"x" * (3 << 20))

        def write_at_the_end() -> None:
            with fs.open("/g", "wb") as file:
                file.write(b"x")

        ends = {
            read_missing: ['    fs.open("/missing")', 'pyalluxio.errors.NotFound: Path "/missing" does not exist.'],
            list_missing: [
                '    list(fs.iterate_status("/missing"))',
                'pyalluxio.errors.NotFound: Path "/missing" does not exist.',
            ],
            read_backwards: [
                "    file.pread(-1, 5)",
                "pyalluxio.errors.InvalidArgument: Cannot read 5 bytes at -1: both must be 0 or more.",
            ],
            write: [
                '    file.write(b"x" * (3 << 20))',
                "pyalluxio.errors.ResourceExhausted: Cannot write /f: The worker is full.",
            ],
            write_at_the_end: [
                '    with fs.open("/g", "wb") as file:',
                "pyalluxio.errors.ResourceExhausted: Cannot write /g: The worker is full.",
            ],
        }
        for call, end in ends.items():
            lines = printed(failure(call))
            assert lines[:3] == ["Traceback (most recent call last):", "failure", "    call()"], call
            assert lines[3] == call.__name__
            assert lines[4:6] == end
            assert all(line.startswith("This was request ") for line in lines[6:])

    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/full", b"x", write_type="MUST_CACHE")
        cluster.workers[0].refuses_blocks = OutOfSpace("The worker is full.")
        fs = await asyncio.to_thread(connect, cluster)
        try:
            await asyncio.to_thread(use, fs)
        finally:
            await asyncio.to_thread(fs.close)
    # A developer of the client finds the rest in its log.
    assert "AioRpcError" in caplog.text
    assert "master_client.py" in caplog.text


async def test_so_it_does_in_asyncio_programs() -> None:
    """An `await` adds frames of its own, and the cause of a final error was the last attempt's."""

    async def ask() -> None:
        await fs.exists("/a")

    address = f"127.0.0.1:{free_port()}"
    properties = {
        "alluxio.user.conf.cluster.default.enabled": "false",
        "alluxio.user.rpc.retry.max.duration": "100ms",
    }
    async with await AsyncFileSystem.connect(address, properties=properties) as fs:
        with pytest.raises(AlluxioError) as raised:
            await ask()
    lines = printed(raised.value)
    assert lines[3:5] == ["ask", '    await fs.exists("/a")']
    assert lines[5].startswith("pyalluxio.errors.Unavailable: Failed after ")
    assert len(lines) == 6


def test_so_it_does_for_a_client_that_cannot_connect() -> None:
    """The first call of all is the constructor, which asks the leader for defaults."""
    properties = {"alluxio.user.rpc.retry.max.duration": "100ms"}

    def begin() -> None:
        pyalluxio.FileSystem(f"127.0.0.1:{free_port()}", properties=properties)

    lines = printed(failure(begin))
    assert lines[3] == "begin"
    assert "pyalluxio.errors.Unavailable: " in lines[5]
    assert len(lines) == 6


def test_the_cause_stays_reachable_for_a_bug_report() -> None:
    """A failure may not come again once the debug log is on, and it may have happened in another process."""
    properties = {"alluxio.user.rpc.retry.max.duration": "100ms"}

    def begin() -> None:
        pyalluxio.FileSystem(f"127.0.0.1:{free_port()}", properties=properties)

    error = failure(begin)
    assert ", in begin\n" in error.full_traceback()
    for report in (error.full_traceback(), pickle.loads(pickle.dumps(error)).full_traceback()):
        causes, _, own = report.rpartition("The above error led to the following one:")
        assert "ConnectionRefused: Cannot reach " in causes
        assert own.index("blocking/session.py") < own.index("client/masters/") < own.index(str(error))


def test_a_bug_report_has_no_passwords_and_a_bounded_length() -> None:
    """Users paste it into public trackers, and a failed writer raises one error again and again."""
    error, url = OutOfSpace("The worker is full."), "http://user:hunter2@proxy"
    for _ in range(2 * FRAMES_MAX):
        try:
            raise error from OSError(f"Cannot reach {url}")
        except AlluxioError:
            cut(error)
    report = error.full_traceback()
    assert "OSError: Cannot reach http://" in report and "hunter2" not in report
    assert len(error.hidden_frames) <= FRAMES_MAX
