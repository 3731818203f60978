"""What may interrupt a command that starts or stops servers: a signal, but not the end of the program that reads it."""

from __future__ import annotations

import contextlib
import io
import os
import stat
import sys
from collections.abc import Iterator
from typing import Any

import click

from pyalluxio.processes.local import starting


def guard() -> None:
    """Until the current command ends, let signals undo its work like Ctrl-C, and let it finish under `| head -1`."""
    context = click.get_current_context()
    context.with_resource(starting.interrupted_by_signals())
    for name in ("stdout", "stderr"):
        context.with_resource(_outliving_reader(name))


class _Pipe(io.FileIO):
    """Discards what is written after its reader has gone."""

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except BrokenPipeError:
            return memoryview(data).nbytes


@contextlib.contextmanager
def _outliving_reader(name: str) -> Iterator[None]:
    before = getattr(sys, name)
    try:
        mode = os.fstat(before.fileno()).st_mode
    except (AttributeError, OSError):  # the program has no such stream, or one in memory
        mode = 0
    if not (stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)):
        yield
        return
    before.flush()
    pipe = io.BufferedWriter(_Pipe(before.fileno(), "w", closefd=False))
    with io.TextIOWrapper(pipe, before.encoding, before.errors, line_buffering=True) as stream:
        setattr(sys, name, stream)
        try:
            yield
        finally:
            setattr(sys, name, before)
