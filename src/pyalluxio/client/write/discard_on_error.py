"""Whether `close` completes a file that is being written, or discards it because the program has failed.

Programs close their files after an exception, too. So do wrappers such as `io.TextIOWrapper`, `fsspec.open`, pandas'
handles and PyArrow's writers, which own the file below them. Half a file must not become a complete one then.

- In the file's own `with` block, a `close` after an exception is left to the end of that block: the file is discarded
  if the exception ends the block, and completed if the program has handled it.
- Elsewhere the file is discarded if the exception is ending a `with` block of a caller, which is that of a wrapper.
- Every other `close` completes the file. A program may write a report while it handles an error.

Python has no interface that tells the last two cases apart: in both, `close` has no arguments and `sys.exception()` is
the same. A simpler rule would either publish half a file or discard a whole one. So the instruction that each caller is
executing decides. Instructions may change with any release of Python, so the first such `close` tries the method out.
If it does not work, that `close` discards the file and raises. Servers never get there, because they end each file by
its own `with` block. `unclosed.py` decides about files that are not closed at all.

A forked child inherits the open files of its parent, and closes them when it leaves their `with` blocks or ends. They
still belong to the parent, so in the child they count as closed, and neither `close` nor `cancel` does anything.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import platform
import sys
from collections.abc import Awaitable, Iterator
from enum import Enum
from opcode import opmap
from types import FrameType

from pyalluxio.errors import InvalidArgument, Unimplemented
from pyalluxio.runtime.portable import at_fork

log = logging.getLogger(__name__)

_LEAVES_WITH = opmap.get("WITH_EXCEPT_START")  # calls `__exit__` or `__aexit__` with the exception
_CLOSING = frozenset({"close", "__exit__", "__del__"})

_fork_depth = 0  # each write asks for it, and the process id would take a system call


def _count_fork() -> None:
    global _fork_depth
    _fork_depth += 1


at_fork(after_in_child=_count_fork)


class OnClose(Enum):
    """What a `close` does."""

    COMPLETE = "complete"
    DISCARD = "discard"  # and then call `report_discard`
    WAIT = "wait"  # the end of the file's own `with` block decides, or the process that opened it


class DiscardOnError:
    """The exceptions around one file: create it when the file is opened."""

    __slots__ = ("_earlier", "_fork_depth", "_is_in_with", "_path", "is_waiting")

    def __init__(self, path: str) -> None:
        self._path = path
        self._earlier = sys.exception()  # it was being handled already, and says nothing about the file
        self._is_in_with = False
        self.is_waiting = False  # for the end of the block, which `close` was left to
        self._fork_depth = _fork_depth

    @property
    def is_inherited(self) -> bool:
        """Whether this process was forked from the one that opened the file."""
        return self._fork_depth != _fork_depth

    @property
    def refuses_writes(self) -> bool:
        """Whether the file counts as closed, although it is neither completed nor discarded.

        Wrappers such as `gzip.GzipFile` write a trailer when they are closed. That must not fail in a forked child, so
        there the file looks open to them, and drops what they write.
        """
        return self.is_waiting or (self._fork_depth != _fork_depth and not is_closing())

    def check_write(self) -> None:
        """Raise InvalidArgument if the file `refuses_writes`."""
        if self.refuses_writes:
            self.check_open()

    def check_open(self) -> None:
        """Raise InvalidArgument if nothing more may be sent to the workers."""
        if self.is_waiting or self.is_inherited:
            why = "it is closed" if self.is_waiting else "it was opened before this process was forked"
            raise InvalidArgument(f"{self._path} cannot be written: {why}.")

    def enter_with(self) -> None:
        """Begin the file's own `with` block."""
        self._is_in_with, self._earlier = True, sys.exception()

    def leave_with(self) -> None:
        """End that block: the caller now completes or discards the file."""
        self._is_in_with = self.is_waiting = False

    @property
    def is_in_with(self) -> bool:
        """Whether the file's own `with` block has begun, and not ended."""
        return self._is_in_with

    def new_exception(self) -> BaseException | None:
        """Return the exception that is being handled, unless that was so already when the file was opened."""
        error = sys.exception()
        return None if error is self._earlier else error

    def ignore_exception(self) -> None:
        """Let a `close` complete the file although an exception is being handled, such as that of `sys.exit(0)`."""
        self._earlier = sys.exception()

    def on_close(self) -> OnClose:
        """Return what a `close` that is called now does."""
        if self.is_waiting or self.is_inherited:
            return OnClose.WAIT
        if self.new_exception() is None:
            return OnClose.COMPLETE
        if self._is_in_with:
            self.is_waiting = True
            return OnClose.WAIT
        if _passes_self_check() and not any(map(_is_leaving_with, callers())):
            return OnClose.COMPLETE
        return OnClose.DISCARD

    def report_discard(self) -> None:
        """Log that `close` has discarded the file, or raise Unimplemented if the program may not have failed at all."""
        error = type(sys.exception()).__name__
        if not _passes_self_check():
            raise Unimplemented(
                f"{self._path} is discarded: it was closed while {error} was being handled, and on "
                f"{platform.python_implementation()} {platform.python_version()} pyalluxio cannot detect whether that "
                "error interrupted the writing. Give the file a `with` block of its own, or upgrade pyalluxio."
            )
        log.warning("%s is discarded, because %s ended the `with` block that wrote it.", self._path, error)


@functools.cache
def _passes_self_check() -> bool:
    """Close a probe in each way that `on_close` has to tell apart, and return whether all were recognized."""
    probe = _Probe()

    async def close_in_each_way() -> None:
        with probe:
            pass
        with probe:
            raise LookupError
        async with probe:
            pass
        async with probe:
            raise LookupError
        try:
            raise LookupError
        except LookupError:
            probe.close()

    try:
        with contextlib.suppress(StopIteration):
            close_in_each_way().send(None)
    except Exception:
        log.warning("This interpreter does not show the instructions of callers.", exc_info=True)
        return False
    return probe.verdicts == [False, True, False, True, False]


class _Probe:
    """Records for each close whether its direct caller seems to be leaving a `with` block by an exception."""

    def __init__(self) -> None:
        self.verdicts: list[bool] = []

    def close(self, *_: object) -> bool:
        self.verdicts.append(_is_leaving_with(sys._getframe(1)))
        return True  # as `__exit__`, it swallows the exception

    def __enter__(self) -> None:
        return

    __exit__ = close

    async def __aenter__(self) -> None:
        return

    async def __aexit__(self, *_: object) -> bool:
        self.verdicts.append(_is_leaving_with(sys._getframe(1)))
        return True


def _is_leaving_with(frame: FrameType) -> bool:
    """Return whether a frame is leaving a `with` or `async with` block by an exception."""
    code, offset = frame.f_code.co_code, frame.f_lasti
    while offset > 0 and code[offset] in _awaiting():
        offset -= 2  # the size of an instruction
    return offset >= 0 and code[offset] == _LEAVES_WITH


@functools.cache
def _awaiting() -> frozenset[int]:
    """Return the instructions that this interpreter compiles an `await` to, such as that of `__aexit__`."""

    async def sample(work: Awaitable[None]) -> None:
        await work

    instructions = sample.__code__.co_code[::2]
    first = instructions.index(opmap["GET_AWAITABLE"])
    return frozenset(instructions[first : instructions.index(opmap["YIELD_VALUE"], first) + 1])


def is_closing() -> bool:
    """Return whether a caller is closing something."""
    return any(frame.f_code.co_name in _CLOSING for frame in callers())


def callers() -> Iterator[FrameType]:
    """Yield the running frames of this thread, the innermost first."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        yield frame
        frame = frame.f_back
