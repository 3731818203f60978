"""Lets a program fail whose data was lost where no exception can reach it: in a finalizer, or at its end.

An `atexit` handler cannot set the exit status, and `os._exit` would skip the other handlers and the program's local
files. But Python ends with status 120 if it cannot flush a standard stream, which it tries after all handlers have run.
So that last flush is made to fail.
"""

from __future__ import annotations

import atexit
import logging
import os
import sys
from typing import Any

from pyalluxio.runtime.portable import at_fork

log = logging.getLogger(__name__)

LOST_DATA = 120

_has_lost_data = False
_is_exiting = False


def report_loss(message: str) -> None:
    """Log a loss as an error, and let the process end with the status `LOST_DATA`."""
    global _has_lost_data
    log.error("%s The program will end with exit status %d.", message, LOST_DATA)
    _has_lost_data = True
    if _is_exiting:
        _fail_last_flush()
    if (processes := sys.modules.get("multiprocessing")) is not None and processes.parent_process() is not None:
        from multiprocessing import util

        util.Finalize(None, _leave_child, exitpriority=-sys.maxsize)


def _leave_child() -> None:
    """End a child of `multiprocessing`, which would skip Python's shutdown. This is its last finalizer."""
    for stream in filter(None, (sys.stdout, sys.stderr)):
        stream.flush()
    os._exit(LOST_DATA)


class _FailingAtShutdown:
    """A stream that works as the given one, except for the flush with which the interpreter ends."""

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        if self._stream is not None:
            self._stream.flush()
        if sys.is_finalizing():
            raise OSError("A file was not stored.")


@atexit.register
def _fail_last_flush() -> None:
    global _is_exiting
    _is_exiting = True
    if _has_lost_data and not isinstance(sys.stderr, _FailingAtShutdown):
        sys.stderr = _FailingAtShutdown(sys.stderr)


def _forget_losses() -> None:
    global _has_lost_data
    _has_lost_data = False


at_fork(after_in_child=_forget_losses)
