"""A file that is closed by a wrapper detects whether the program failed."""

from __future__ import annotations

import contextlib
import io
from collections.abc import Iterator
from types import TracebackType

import pytest

from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose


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
