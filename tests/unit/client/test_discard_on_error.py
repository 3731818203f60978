"""A file that is closed by a wrapper detects whether the program failed."""

from __future__ import annotations

import asyncio
import contextlib
import io
import opcode
from collections.abc import AsyncIterator, Iterator
from types import TracebackType

import pytest

from pyalluxio.client.write import discard_on_error
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose, require_known_python
from pyalluxio.errors import Unimplemented
from tests.support.client.small_cluster import small_cluster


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
    """The first file of a program may be the report of a failure."""
    with pytest.raises(KeyError), contextlib.ExitStack() as stack:
        stack.callback(require_known_python)
        raise KeyError


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize(
    ("name", "value"),
    [("_LEAVES_WITH", None), ("_LEAVES_WITH", opcode.opmap["CALL"]), ("_AWAITING", ()), ("_AWAITING", None)],
    ids=["no such instruction", "every call looks like it", "another await", "the check raises"],
)
async def test_an_unknown_python_writes_nothing(monkeypatch: pytest.MonkeyPatch, name: str, value: object) -> None:
    """It would store half-written files, or discard whole ones."""
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", b"old", write_type="MUST_CACHE")
        discard_on_error._passes_self_check.cache_clear()
        monkeypatch.setattr(discard_on_error, name, value)
        for path in ("/f", "/new"):
            with pytest.raises(Unimplemented, match=r"Cannot write files with CPython 3\..* Use CPython 3\.11"):
                await cluster.fs.create_file(path, overwrite=True)
        assert await cluster.fs.read_bytes("/f") == b"old"
        assert not await cluster.fs.exists("/new")
