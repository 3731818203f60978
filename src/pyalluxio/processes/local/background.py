"""Continuing in the background once a start has succeeded, as programs that mount(8) calls must."""

from __future__ import annotations

import logging
import os
import select
import signal
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from pyalluxio.errors import AlluxioError

log = logging.getLogger(__name__)

Work = Callable[[Callable[[], None]], None]

_STARTED = b"\0"


def start(work: Work, output: Path, timeout_s: float) -> int:
    """Run `work` in a child with its own session; return the child's id once `work` has called its argument.

    The caller must not have imported gRPC, which does not survive a fork.

    Raises:   AlluxioError: with the sentence of the child's error; or it took too long, and was ended.
    """
    reader, writer = os.pipe()
    streams = os.open(os.devnull, os.O_RDONLY), os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o640)
    pid = os.fork()
    if pid == 0:
        _continue(work, writer, *streams)
    for descriptor in (writer, *streams):
        os.close(descriptor)
    answer = None
    try:
        if select.select([reader], [], [], timeout_s)[0]:
            answer = os.read(reader, 1 << 16)
    finally:
        os.close(reader)
        if answer is None:  # also after Ctrl-C
            os.kill(pid, signal.SIGTERM)
    if answer == _STARTED:
        return pid
    if answer is None:
        raise AlluxioError(f"The process did not start within {timeout_s:g} s, and was ended; see {output}.")
    raise AlluxioError(answer.decode(errors="replace") or f"The process ended while it started; see {output}.")


def _continue(work: Work, writer: int, nothing: int, output: int) -> NoReturn:
    code, is_awaited = 1, True

    def report(answer: bytes) -> None:
        nonlocal is_awaited
        if is_awaited:
            is_awaited = False
            os.write(writer, answer)
            os.close(writer)

    try:
        os.setsid()
        for source, target in ((nothing, 0), (output, 1), (output, 2)):
            os.dup2(source, target)
        # A caller that waits for the end of a pipe or a lock would wait as long as this process has it.
        os.closerange(3, writer)
        os.closerange(writer + 1, os.sysconf("SC_OPEN_MAX"))
        work(lambda: report(_STARTED))
        code = 0
    except AlluxioError as error:
        log.error("The process ends: %s", error)
        report(str(error).encode(errors="replace"))
    except Exception:
        log.critical("The process ends", exc_info=True)
    finally:
        os._exit(code)
