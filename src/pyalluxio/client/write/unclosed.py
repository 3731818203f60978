"""Ends the new files that a program does not close.

Python's own files and those of s3fs are stored when they are freed, so `pickle.dump(x, fs.open(path, "wb"))` works.
Ours are, too, and also when their file system is closed or the program ends. But half a file must not replace a whole
one, so a file is discarded if the program has failed:

- an exception is being handled, or is the reason why the file is freed (`unwinding.py`);
- a write to the file has raised;
- the program ends by an exception, or by a `SystemExit` that is not known to mean success;
- it is still being written: its `with` block has not ended, or another thread has opened it and is still running.

It is also discarded if the program has since written, replaced or deleted its path (`write_order.py`).

No exception can reach the program from here. If storing fails, `exit_status.py` reports it.
"""

from __future__ import annotations

import _thread
import asyncio
import contextlib
import functools
import gc
import inspect
import io
import sys
import threading
import weakref
from collections.abc import Callable
from enum import Enum
from types import AsyncGeneratorType, CoroutineType, FrameType, GeneratorType
from typing import Any, Protocol

from pyalluxio.client.write import unwinding
from pyalluxio.client.write.discard_on_error import DiscardOnError, is_closing
from pyalluxio.client.write.exit_status import report_loss
from pyalluxio.client.write.write_order import Change
from pyalluxio.runtime.portable import at_fork

# The collector may interrupt code that holds a lock which the client needs. So another thread stores the files that it
# has found, and it waits only this long for that.
COLLECTOR_WAITS_S = 5.0
_WRAPPERS_MAX = 8  # around one file, such as text around a compressor
# Our functions between a finalizer and `Unclosed.dropped`; `call` is that of `tracebacks.py`.
_FINALIZING = frozenset({"dropped", "defers_close", "__del__", "_dealloc_warn", "close", "call"})


class Layer(Protocol):
    """What the program holds: a file, or one of our buffers, compressors and text files around it."""

    def close(self) -> object:
        """Store the file."""

    def abandon(self) -> None:
        """Discard the file with a warning, and without waiting."""


class State(Enum):
    """Where a file is on its way; it only moves down this list."""

    OPEN = "open"
    DROPPED = "dropped"  # the program has let go of it, but wrappers may still flush into it
    ENDING = "ending"
    ENDED = "ended"


class Unclosed:
    """Watches one file from `open` until it is closed. Create it in the program's thread, and then call `follow`.

    loop   that of the file's client, whose thread cannot wait for the file
    owner  for `end_unclosed`
    """

    def __init__(self, path: str, change: Change, on_error: DiscardOnError, loop: object, owner: object = None) -> None:
        unwinding.end_step()
        _install_hooks()
        self.path, self.owner = path, owner
        self.state = State.OPEN
        self.has_failed = False
        self._change, self._on_error, self._loop = change, on_error, loop
        self.callers, self._thread = unwinding.Callers(), threading.current_thread()
        self._layer: Callable[[], Layer | None] = lambda: None
        self._parts: object = None
        self._dropped_at = 0
        self._ending = threading.RLock()
        _OPEN[self] = None

    def follow(self, layer: Layer, parts: object) -> None:
        """Name the outermost layer, and what it consists of.

        The collector finalizes all objects of a cycle, in any order. It must not get those that hold the content.
        """
        if self.state is State.OPEN:
            self._layer, self._parts = weakref.ref(layer), parts

    # --- what the file reports --------------------------------------------------------------------------------------

    def closed(self) -> None:
        """Stop watching."""
        if self.state is not State.ENDING:
            self._forget()

    def write_failed(self) -> None:
        """Note that a write has raised. The program knows that, unless the finalizer of a wrapper has swallowed it."""
        self.has_failed |= not is_closing()

    @property
    def must_not_wait(self) -> bool:
        """Whether the file has to keep what is written now in memory, because the caller is a finalizer."""
        return self.state is State.DROPPED or asyncio._get_running_loop() is self._loop

    def defers_close(self, layer: Layer) -> bool:
        """Return whether a `close` that is called now has to be left to this object."""
        if self.state is State.OPEN and self.must_not_wait:
            self.dropped(layer)
        return self.state is State.DROPPED

    def dropped(self, layer: Layer, _open: State = State.OPEN) -> None:  # the module may be gone by then
        """Take over from the program; the layer's finalizer calls this, or a method that a finalizer has called."""
        if self.state is not _open or self._on_error.is_inherited:
            return
        self.state, self._layer = State.DROPPED, lambda: layer
        self.has_failed |= self._is_handling_failure()
        collection = _collection
        if collection is not None and collection.thread_id == _thread.get_ident():
            self._dropped_at = collection.began_at
            collection.files.append(self)
            return
        self._dropped_at = unwinding.tick()
        if unwinding.after_instruction(_is_finalizer, self._after_drop):
            return
        if sys.is_finalizing() or threading.current_thread() is not threading.main_thread():
            self._after_drop(False)
        # Otherwise the main thread has no more code to run, and `end_unclosed` follows.

    # --- ending -----------------------------------------------------------------------------------------------------

    def _is_handling_failure(self) -> bool:
        return unwinding.is_failure(self._on_error.new_exception())

    def _was_unwound(self, since: int) -> bool:
        _inspect_ended_frames()
        return self.callers.were_unwound(since)

    def _after_drop(self, has_raised: bool) -> None:
        self.has_failed |= has_raised or self._was_unwound(self._dropped_at)
        if asyncio._get_running_loop() is self._loop and not self.has_failed:
            self._end_in_thread(wait_s=0)
        else:
            self._end()

    def after_collection(self) -> None:
        """End a file that the garbage collector has found."""
        self.has_failed |= self._was_unwound(self._dropped_at)
        self._end_in_thread(wait_s=0 if asyncio._get_running_loop() else COLLECTOR_WAITS_S)

    def _end_in_thread(self, wait_s: float) -> None:
        self._dropped_at = sys.maxsize  # it is decided: frames that are freed from now on say nothing about it
        running = _thread.allocate_lock()
        running.acquire()

        def end() -> None:
            try:
                self._end()
            finally:
                running.release()

        # `threading` takes locks that the interrupted code may hold. Without a thread, `end_unclosed` does the work.
        with contextlib.suppress(RuntimeError):
            _thread.start_new_thread(end, ())
            running.acquire(timeout=wait_s)

    def end_with_owner(self, *, has_failed: bool, is_status_unknown: bool) -> None:
        """End the file, since its file system is about to be closed.

        is_status_unknown  a SystemExit ends the program, and `sys.exit` has not seen it
        """
        self.has_failed |= has_failed or self._is_handling_failure() or self._change.is_overtaken
        if self.state is State.OPEN:
            is_of_other = self._thread is not threading.current_thread() and self._thread.is_alive()
            self.has_failed |= is_of_other or self._on_error.is_in_with
            if is_status_unknown:
                self._give_up("the program")
            self.has_failed |= self._was_unwound(unwinding.tick())
        elif self.state is State.DROPPED and self._was_unwound(self._dropped_at):
            self._give_up("the function")  # only such a SystemExit frees frames this late
        self._end()

    def _give_up(self, ended: str) -> None:
        if not self.has_failed:
            self.has_failed = True
            report_loss(f"{self.path} is not stored: SystemExit ended {ended} that had it open. Close it first.")

    def _end(self) -> None:
        with self._ending:  # the program must not end while another thread is here
            layer = self._layer()
            if layer is None or self.state not in (State.OPEN, State.DROPPED):
                return
            is_held, self.state = self.state is State.OPEN, State.ENDING
            try:
                if self.has_failed or self._change.is_overtaken:
                    layer.abandon()
                else:
                    self._store([*_wrappers_of(layer), layer] if is_held else [layer])
            finally:
                self._forget()

    def _store(self, layers: list[Any]) -> None:
        try:
            if sys.is_finalizing():
                raise RuntimeError("Python is shutting down.")
            self._on_error.ignore_exception()
            for layer in layers:
                layer.close()
        except BaseException as error:
            layers[-1].abandon()
            report_not_stored(self.path, error)
            if not isinstance(error, Exception):  # such as Ctrl-C
                raise

    def _forget(self) -> None:
        self.state, self._layer, self._parts = State.ENDED, lambda: None, None
        _OPEN.pop(self, None)


def report_not_stored(path: str, error: BaseException) -> None:
    """Report that a file which was not closed could not be stored either."""
    why = str(error).rstrip(".") or type(error).__name__
    report_loss(f"{path} was not closed, and storing it has failed: {why}. Use a `with` block to get such errors.")


def end_unclosed(owner: object = None) -> None:
    """End the files of a file system that is about to be closed; by default all, since the program ends."""
    unwinding.end_step()
    is_interactive = hasattr(sys, "ps1")
    has_crashed = owner is None and hasattr(sys, "last_value") and not is_interactive
    is_status_unknown = owner is None and bool(_OPEN) and not is_interactive and unwinding.has_program_raised()
    for file in list(_OPEN):
        if owner is None or file.owner is owner:
            file.end_with_owner(has_failed=has_crashed, is_status_unknown=is_status_unknown)


def _wrappers_of(layer: object) -> list[Any]:
    """Return the objects that would write their last bytes to a file when they are freed, the outermost first.

    Programs put text files, compressors and archives around a file without telling it, so only the collector knows
    them. Python would free them after the client has ended.
    """
    found, level = {id(layer): layer}, [layer]
    while level and len(found) <= _WRAPPERS_MAX:
        holders = gc.get_referrers(*level)
        if attributes := [each for each in holders if type(each) is dict and each is not found]:
            holders += gc.get_referrers(*attributes)
        level = [each for each in holders if _is_wrapper(type(each)) and id(each) not in found]
        found |= {id(each): each for each in level}
    return list(found.values())[:0:-1]


def _is_wrapper(kind: Any) -> bool:
    is_code = kind in (GeneratorType, CoroutineType, AsyncGeneratorType)
    return (
        hasattr(kind, "__del__") and hasattr(kind, "close") and not (is_code or inspect.iscoroutinefunction(kind.close))
    )


def _is_finalizer(frame: FrameType) -> bool:
    return frame.f_code.co_name in _FINALIZING and str(frame.f_globals.get("__name__")).startswith("pyalluxio.")


def _inspect_ended_frames() -> None:
    """Let a failed function that holds a file, such as `json.dump`, count like those that have opened it."""
    for frame in unwinding.failed_frames():
        objects = [each for each in gc.get_referents(frame) if issubclass(type(each), io.IOBase)]
        for _ in range(_WRAPPERS_MAX):
            parts = gc.get_referents(*objects)
            parts += gc.get_referents(*(each for each in parts if type(each) is dict))
            for file in (each for each in parts if type(each) is Unclosed):
                file.callers.add(frame)
            objects = [each for each in parts if issubclass(type(each), io.IOBase)]


class _Collection:
    """A run of the garbage collector. Its files are ended afterwards, when their wrappers have been finalized."""

    def __init__(self) -> None:
        self.thread_id, self.began_at = _thread.get_ident(), unwinding.tick()
        self.files: list[Unclosed] = []


_OPEN: dict[Unclosed, None] = {}  # in the order of opening
_collection: _Collection | None = None


def _on_collection(phase: str, _details: object) -> None:
    global _collection
    if phase == "start" and _OPEN:
        if not all(file._on_error.is_in_with for file in list(_OPEN)):  # else their blocks will end them
            _inspect_ended_frames()
        _collection = _Collection()
    elif _collection is not None:
        files, _collection = _collection.files, None
        for file in files:
            file.after_collection()


def _forget_parents_files() -> None:
    global _collection
    _collection = None
    _OPEN.clear()


at_fork(after_in_child=_forget_parents_files)


@functools.cache
def _install_hooks() -> None:
    """Observe the collector and `sys.exit`. Python does not tell `atexit` handlers with which status it ends."""
    gc.callbacks.append(_on_collection)
    unwinding.watch_program()
    original = sys.exit

    @functools.wraps(original)
    def exit_and_note(status: Any = None, /) -> Any:
        if status in (None, 0) and not unwinding.is_failure(sys.exception()):
            unwinding.excuse_running_frames()
        elif threading.current_thread() is threading.main_thread():
            for file in list(_OPEN):
                file.has_failed |= status not in (None, 0) or file._is_handling_failure()
        original(status)

    sys.exit = exit_and_note
