"""A file that is closed by a wrapper detects whether the program failed."""

from __future__ import annotations

import asyncio
import contextlib
import io
import opcode
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from types import TracebackType

import pytest

from pyalluxio.client.write import discard_on_error
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose
from pyalluxio.errors import Unimplemented
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.client.small_cluster import SmallCluster, small_cluster


class File(io.RawIOBase):
    """Notes at its first `close` what the program would make of it."""

    def __init__(self) -> None:
        self.is_failed: bool | None = None
        self.on_error = DiscardOnError("/f")

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        return len(data)  # type: ignore[arg-type]

    def close(self) -> None:
        if self.is_failed is None:
            self.is_failed = self.on_error.on_close() is OnClose.DISCARD
        super().close()


class Owner:
    """Closes its file after success and failure alike, as `fsspec.open` and pandas do."""

    def __init__(self, file: File) -> None:
        self.file = file

    def __enter__(self) -> File:
        return self.file

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.file.close()


@contextlib.contextmanager
def generated(file: File) -> Iterator[File]:
    try:
        yield file
    finally:
        file.close()


@pytest.mark.parametrize("wrapped", [Owner, generated, io.TextIOWrapper, contextlib.closing])
def test_a_failed_block_is_noticed(wrapped: type) -> None:
    good, bad = File(), File()
    with wrapped(good):
        pass
    with pytest.raises(KeyError), wrapped(bad):
        raise KeyError
    assert (good.is_failed, bad.is_failed) == (False, True)


@contextlib.asynccontextmanager
async def generated_later(file: File) -> AsyncIterator[File]:
    try:
        yield file
    finally:
        await asyncio.sleep(0)
        file.close()


def stacked(file: File) -> contextlib.AsyncExitStack:
    stack = contextlib.AsyncExitStack()
    stack.enter_context(io.TextIOWrapper(file))
    return stack


@pytest.mark.parametrize("wrapped", [generated_later, stacked])
async def test_a_failed_async_block_is_noticed(wrapped: type) -> None:
    """Half a file would replace the old one."""
    good, bad = File(), File()
    async with wrapped(good):
        pass
    with pytest.raises(KeyError):
        async with wrapped(bad):
            raise KeyError
    assert (good.is_failed, bad.is_failed) == (False, True)


async def test_an_await_in_a_handler_fails_nothing() -> None:
    """It runs the same instructions as the end of an `async with` block, except for the first."""
    file = File()
    try:
        raise KeyError
    except KeyError:
        await stacked(file).aclose()
    assert file.is_failed is False


def test_a_handled_exception_fails_nothing() -> None:
    """Programs that fall back on other data, and write them, must find the file."""
    file = File()
    try:
        raise KeyError
    except KeyError:
        file.close()
    assert file.is_failed is False


def test_an_exception_from_before_the_file_fails_nothing() -> None:
    """A report that is written while a block fails is complete."""
    found = []

    class Reports:
        def __enter__(self) -> None:
            return

        def __exit__(self, kind: object, error: BaseException | None, at: object) -> None:
            found.append(DiscardOnError("/f").on_close())

    with pytest.raises(KeyError), Reports():
        raise KeyError
    assert found == [OnClose.COMPLETE]


@pytest.fixture
def unchecked() -> Iterator[None]:
    """A process that has not checked its interpreter yet."""
    discard_on_error._passes_self_check.cache_clear()
    yield
    discard_on_error._passes_self_check.cache_clear()


@pytest.mark.usefixtures("unchecked")
def test_the_self_check_passes_while_a_block_fails() -> None:
    """That is when it usually runs."""
    with pytest.raises(KeyError), contextlib.ExitStack() as stack:
        stack.callback(discard_on_error._passes_self_check)
        raise KeyError
    assert discard_on_error._passes_self_check()


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize(
    ("name", "value"),
    [("_LEAVES_WITH", None), ("_LEAVES_WITH", opcode.opmap["CALL"]), ("_awaiting", frozenset), ("_awaiting", None)],
    ids=["no such instruction", "every call looks like it", "another await", "the check raises"],
)
async def test_an_unknown_python_refuses_only_an_ambiguous_close(
    monkeypatch: pytest.MonkeyPatch, name: str, value: object
) -> None:
    """A guess would store half-written files, or silently discard whole ones."""
    monkeypatch.setattr(discard_on_error, name, value)
    async with small_cluster() as cluster:
        fs = cluster.fs
        files = [await fs.create_file(path, write_type="MUST_CACHE") for path in ("/plain", "/with", "/ambiguous")]
        for file in files:
            await file.write(b"data")
        plain, with_block, ambiguous = files
        await plain.close()
        try:
            raise KeyError
        except KeyError:
            await fs.write_bytes("/report", b"data", write_type="MUST_CACHE")
            async with with_block:  # as servers end their files
                pass
            with pytest.raises(Unimplemented, match=r"/ambiguous is discarded: .* KeyError .* CPython 3\."):
                await ambiguous.close()
        await ambiguous.close()
        assert [await fs.read_bytes(path) for path in ("/plain", "/with", "/report")] == [b"data"] * 3
        assert not is_complete(cluster, "/ambiguous")


def is_complete(cluster: SmallCluster, path: str) -> bool:
    return path in cluster.names.files and cluster.names.files[path].completed


WRAPPED = """
import io, sys, fsspec, pyalluxio
from pyalluxio.client.write import discard_on_error
from pyalluxio.errors import Unimplemented

discard_on_error._LEAVES_WITH = None
target = sys.argv[1]
for name, fs in ("own", pyalluxio.FileSystem(target)), ("fsspec", fsspec.filesystem("alluxio", target=target)):
    with io.TextIOWrapper(fs.open(f"/{name}-whole", "wb")) as text:
        text.write("whole")
    try:
        with io.TextIOWrapper(fs.open(f"/{name}-half", "wb")) as text:
            text.write("half")
            raise KeyError
    except Unimplemented as error:
        print(type(error.__context__).__name__)
    text.close()
"""


async def test_wrapped_files_on_an_unknown_python() -> None:
    """A refused file must stay discarded: wrappers close it again when they are freed."""
    async with small_cluster() as cluster:
        command = [sys.executable, "-c", WRAPPED, f"127.0.0.1:{cluster.masters[0].port}"]
        output = await asyncio.to_thread(subprocess.check_output, command, text=True, timeout=120)
        assert output.split() == ["KeyError"] * 2
        for name in ("own", "fsspec"):
            assert await cluster.fs.read_bytes(f"/{name}-whole") == b"whole"
            assert not is_complete(cluster, f"/{name}-half")


async def test_an_async_file_of_fsspec_leaves_close_to_its_own_block() -> None:
    """A `close` in a `finally` clause would store half of the file."""
    async with small_cluster() as cluster:
        fs = AlluxioFileSystem(f"127.0.0.1:{cluster.masters[0].port}", asynchronous=True, skip_instance_cache=True)
        with pytest.raises(KeyError):
            async with await fs.open_async("/half", "wb") as file:
                try:
                    await file.write(b"half")
                    raise KeyError
                finally:
                    await file.close()
        await (await fs.client()).close()
        assert not is_complete(cluster, "/half")
