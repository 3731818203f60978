"""Finds out whether an exception is the reason why an object is being freed.

A finalizer cannot see that, since Python hides the exception from it. There are two ways in which one frees a file:

    pickle.dump(x, fs.open(path, "wb"))    The call fails, and its arguments are freed before the caller notices.

    def save():                            The traceback keeps the frame, and so the file. Both are freed with the
        file = fs.open(path, "wb")         exception, which may be long after its handler has ended.
        raise KeyError

For the first, `after_instruction` traces the caller for one step, and so sees whether it continues or raises.

For the second, `Callers` puts a tag on each frame that is running when the file is opened. Holding the frames would
keep their variables alive, but a tag only records when its frame is freed. A function that returns frees its frame
before its variables, and a frame that a traceback has kept is freed after them. A traceback also keeps the callers of
its frames, which may have returned normally. So `failed_frames` looks at the instruction at which such frames ended.

A function that is called later, such as `json.dump`, has no tag. But its traceback refers to the frame that has caught
the exception. So `after_instruction` also notices if running frames lose references while the file is freed.
"""

from __future__ import annotations

import asyncio
import dis
import functools
import itertools
import operator
import sys
import threading
from collections.abc import Callable
from enum import Enum
from opcode import opmap
from types import CodeType, FrameType
from typing import Any

from pyalluxio.client.write.discard_on_error import callers
from pyalluxio.runtime.heap import tracked_objects
from pyalluxio.runtime.portable import at_fork

_RETURNS = frozenset(opmap[name] for name in ("RETURN_VALUE", "RETURN_CONST") if name in opmap)

# A logical clock, which orders the freeing of frames and files.
tick = itertools.count().__next__


def is_failure(error: BaseException | None) -> bool:
    """Return whether an exception means that something has gone wrong; `sys.exit(0)` does so only in a handler."""
    if isinstance(error, SystemExit) and error.code in (None, 0):
        return is_failure(error.__context__)
    return error is not None and not isinstance(error, StopIteration | StopAsyncIteration)


class _Outcome(Enum):
    UNKNOWN = "unknown"  # the function is running, or has not been inspected since it ended
    RETURNED = "returned"
    RAISED = "raised"


class _Call:
    """What is known about one frame."""

    outcome = _Outcome.UNKNOWN
    freed_at: int | None = None


class _Tag:
    """Lives as long as its frame, as the frame's trace function: that is the only attribute which can be set."""

    def __init__(self) -> None:
        self.call = _Call()

    def __call__(self, *_: object) -> None:
        return

    def __del__(self, tick: Callable[[], int] = tick) -> None:  # the module may be gone by then
        self.call.freed_at = tick()


def _call_of(frame: FrameType) -> _Call:
    """Tag a frame, and return its record. Nothing is learned about one that a debugger traces."""
    if frame.f_trace is None:
        frame.f_trace = _Tag()
    return frame.f_trace.call if isinstance(frame.f_trace, _Tag) else _Call()


class Callers:
    """The functions that may hold a file; at first those that are running in this thread."""

    def __init__(self) -> None:
        self._calls = [_call_of(frame) for frame in callers()]

    def add(self, frame: FrameType) -> None:
        """Include another one, and forget those that are long gone."""
        call = _call_of(frame)
        self._calls = [each for each in self._calls if each.freed_at is None and each is not call] + [call]

    def were_unwound(self, since: int) -> bool:
        """Return whether an exception has ended one of them, and still had its frame at that `tick`."""
        for call in self._calls:
            if call.freed_at is None:
                if call.outcome is _Outcome.RAISED:
                    return True
            elif call.freed_at > since and call.outcome is not _Outcome.RETURNED:
                return True
        return False


def failed_frames() -> list[FrameType]:
    """Record how the frames have ended that outlive their functions, and return those that have newly failed.

    The collector tracks a frame from the end of its function on, so these are among its youngest objects. Call this
    before each collection.
    """
    failed = []
    for frame in tracked_objects(functools.partial(operator.is_, FrameType), generation=0):
        if (call := _call_of(frame)).outcome is _Outcome.UNKNOWN:
            if frame.f_code.co_code[frame.f_lasti] in _RETURNS:
                call.outcome = _Outcome.RETURNED
            else:
                call.outcome = _Outcome.RAISED
                failed.append(frame)
    return failed


def excuse_running_frames() -> None:
    """Let the functions that are running count as returned, since `sys.exit(0)` is about to end them."""
    for frame in callers():
        _call_of(frame).outcome = _Outcome.RETURNED


_program: FrameType | None = None  # the outermost frame of the main thread, whose variables live on in any case


def watch_program() -> None:
    """Prepare `has_program_raised`."""
    global _program
    _program = sys._current_frames().get(threading.main_thread().ident or 0)
    while _program is not None and _program.f_back is not None:
        _program = _program.f_back


def has_program_raised() -> bool:
    """Return whether an exception has ended the main thread's code, other than that of `sys.exit(0)`."""
    if _program is None or _program in callers() or _call_of(_program).outcome is _Outcome.RETURNED:
        return False
    return _program.f_code.co_code[_program.f_lasti] not in _RETURNS


class _Step:
    """Traces the first of the running frames until its instruction has ended; then restores what a debugger has set."""

    def __init__(self, frames: list[FrameType]) -> None:
        self.waiting: list[tuple[Callable[[bool], None], list[int]]] = []  # each with the `references` at its time
        self._frames, traced = frames, frames[0]
        self._before = sys.gettrace(), traced.f_trace, traced.f_trace_opcodes
        traced.f_trace, traced.f_trace_opcodes = self._on_event, True
        sys.settrace(lambda *_: None)

    def references(self) -> list[int]:
        return list(map(sys.getrefcount, self._frames))

    def _on_event(self, frame: FrameType, event: str, argument: Any) -> None:
        # An exception may have been on its way before: the frame then enters a handler, or ends without an instruction.
        has_raised = event == "return" or frame.f_lasti in _handlers_of(frame.f_code)
        del frame  # it would count among the references
        end_step(has_raised=is_failure(argument[1]) if event == "exception" else has_raised)

    def restore(self) -> None:
        of_thread, self._frames[0].f_trace, self._frames[0].f_trace_opcodes = self._before
        sys.settrace(of_thread)


def _handlers_of(code: CodeType) -> set[int]:
    """Return the offsets of the instructions that only an exception leads to."""
    return {entry.target for entry in dis.Bytecode(code).exception_entries}  # type: ignore[attr-defined]


class _OfThread(threading.local):
    step: _Step | None = None


_of_thread = _OfThread()


def after_instruction(is_finalizer: Callable[[FrameType], bool], then: Callable[[bool], None]) -> bool:
    """Call `then` once the instruction has ended that the running finalizers have interrupted; False if there is none.

    Its argument is whether that instruction has raised an exception, or has freed one.
    """
    if _of_thread.step is None:
        frames = list(itertools.dropwhile(is_finalizer, itertools.islice(callers(), 1, None)))
        if not frames:
            return False
        _of_thread.step = _Step(frames)
        if (loop := asyncio._get_running_loop()) is not None:
            loop.call_soon(end_step)  # under uvloop, that instruction may be the one that runs the whole loop
    _of_thread.step.waiting.append((then, _of_thread.step.references()))
    return True


def end_step(*, has_raised: bool = False) -> None:
    """Stop waiting for an instruction. The program may go on within one, as in `list(map(save, paths))`."""
    step, _of_thread.step = _of_thread.step, None
    if step is not None:
        step.restore()
        now = step.references()
        for then, before in step.waiting:
            then(has_raised or any(map(operator.lt, now, before)))


def _forget_waiting() -> None:
    if _of_thread.step is not None:
        _of_thread.step.waiting.clear()


at_fork(after_in_child=_forget_waiting)
