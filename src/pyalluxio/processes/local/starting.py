"""Starts processes, never twice, and without leaving a partial start behind.

A healthy process is "already running", a dead one is started, and an unhealthy one is an error with the reason.
Processes that ran before are never stopped. If the starter is interrupted, it stops the processes that it started.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from types import FrameType
from typing import Any

from pyalluxio.errors import AlluxioError
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.local_process import HEALTH_TIMEOUT_S, LocalProcess, StartFailed
from pyalluxio.processes.local.proc import Identity

UNDO_TIMEOUT_S = 10.0
# A younger process may still be starting: an answer on its port does not mean that it serves. An older one serves, even
# if its ready file is missing.
STARTING_S = 10.0
# A process that does not answer may be ending, such as a master that was removed from the quorum.
ENDING_S = 5.0
ENDING_CHECK_S = 0.05
REPEAT_SIGNAL_AFTER_S = 0.05

Report = Callable[[str], None]


class HasEnded(StartFailed):
    """The previous process was about to end, and has ended."""


@dataclass(frozen=True, slots=True)
class Port:
    """A port that a process is going to listen on, and what sets it."""

    host: str
    number: int
    key: str


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of `start`: the process, and whether it ran before."""

    process: LocalProcess
    identity: Identity
    ran_before: bool
    facts: dict[str, Any] = field(default_factory=dict)

    def since(self) -> str:
        """Return when the process started, for people."""
        return datetime.fromtimestamp(self.identity.since_ms() / 1000).strftime("%Y-%m-%d %H:%M:%S")


class Interrupted(KeyboardInterrupt):
    """SIGTERM or SIGHUP reached the starter, which handles them like Ctrl-C."""


def start(process: LocalProcess, ports: Sequence[Port], started: list[Outcome], timeout_s: float) -> Outcome:
    """Start `process` unless it runs, and wait until it serves; with `timeout_s` 0 do not wait.

    `started` gets the outcome as soon as the process exists, so that an interrupted starter knows what to undo.

    Raises:  StartFailed: it runs and is unhealthy, a port is in use, it ended, or it does not serve in time.
    """
    identity = process.running()
    if identity is not None:
        with contextlib.suppress(HasEnded):
            return _found(process, identity, timeout_s)
    for port in ports:
        try:
            is_free = proc.is_free(port.host, port.number)
        except OSError as error:
            # A port below 1024, or a bind host that is none of this machine's addresses.
            raise StartFailed(
                f"This user cannot listen on {port.host}:{port.number} ({port.key}): {error.strerror}."
            ) from error
        if not is_free:
            raise StartFailed(
                f"Port {port.number} ({port.key}) is in use by {proc.holder_of(port.number)}: stop that process, or "
                f"set {port.key} to a free port."
            )
    with interruptions_later():
        identity = process.start()
        started.append(Outcome(process, identity, False))
    if timeout_s <= 0:
        return started[-1]
    return Outcome(process, identity, False, _wait_until_healthy(process, identity, timeout_s))


def _wait_until_healthy(process: LocalProcess, identity: Identity, timeout_s: float) -> dict[str, Any]:
    """Wait until a process that was just started serves; return what it announced.

    Raises:  StartFailed: it ended, does not serve in time, or the quorum does not admit this master.
    """
    facts = process.wait_until_ready(identity, timeout_s)
    reason = process.why_unhealthy(identity)
    if reason is not None:
        raise _unhealthy(process, identity, reason)
    return facts


def _unhealthy(process: LocalProcess, identity: Identity, reason: str) -> StartFailed:
    return StartFailed(
        f"The {process.name} process runs (pid {identity.pid}) but is unhealthy: {reason.removesuffix('.')}. It keeps "
        f"running; `{process.stopping}` stops it."
    )


def _found(process: LocalProcess, identity: Identity, timeout_s: float) -> Outcome:
    """Return the outcome for a process that runs; one that is still starting is waited for."""
    facts = process.facts(identity)
    starting_s = STARTING_S - identity.age_s()
    if facts is None and starting_s > 0:
        if timeout_s <= 0:
            return Outcome(process, identity, True)
        try:
            facts = process.wait_until_ready(identity, min(timeout_s, starting_s))
        except StartFailed:
            if not identity.is_alive():
                raise
    reason = process.why_unhealthy(identity, min(timeout_s, HEALTH_TIMEOUT_S) if timeout_s > 0 else HEALTH_TIMEOUT_S)
    if reason is not None and facts is None and timeout_s > 0:
        facts = process.wait_until_ready(identity, timeout_s)
    elif reason is not None:
        if timeout_s > 0 and _ends(identity, min(timeout_s, ENDING_S)):
            raise HasEnded(f"The {process.name} process (pid {identity.pid}) has ended; start it again.")
        raise _unhealthy(process, identity, reason)
    return Outcome(process, identity, True, facts or {})


def _ends(identity: Identity, timeout_s: float) -> bool:
    """Wait for the end of a process; return whether it came."""
    ends_s = time.monotonic() + timeout_s
    while identity.is_alive():
        if time.monotonic() >= ends_s:
            return False
        time.sleep(ENDING_CHECK_S)
    return True


def finish(outcome: Outcome, timeout_s: float) -> Outcome:
    """Wait until a process that `start` did not wait for serves; with `timeout_s` 0 do not wait.

    Raises:  StartFailed: it ended, or does not serve in time.
    """
    if timeout_s <= 0:
        return outcome
    if outcome.ran_before:
        return outcome if outcome.facts else _found(outcome.process, outcome.identity, timeout_s)
    facts = _wait_until_healthy(outcome.process, outcome.identity, timeout_s)
    return Outcome(outcome.process, outcome.identity, False, facts)


@contextlib.contextmanager
def interrupted_by_signals() -> Iterator[None]:
    """Handle SIGTERM and SIGHUP like Ctrl-C, so that a partial start is undone. What `nohup` ignores stays ignored."""

    def interrupt(number: int, frame: FrameType | None) -> None:
        raise Interrupted(signal.Signals(number).name)

    def repeat_if_lost(lost: sys.UnraisableHookArgs) -> None:
        """Python drops an exception that is raised in a destructor or in the callback of a weak reference."""
        if isinstance(lost.exc_value, KeyboardInterrupt):
            threading.Timer(REPEAT_SIGNAL_AFTER_S, os.kill, (os.getpid(), signal.SIGTERM)).start()
        else:
            hook_before(lost)

    heard = [signal.SIGTERM] if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN else [signal.SIGTERM, signal.SIGHUP]
    before = {number: signal.signal(number, interrupt) for number in heard}
    hook_before, sys.unraisablehook = sys.unraisablehook, repeat_if_lost
    try:
        yield
    finally:
        sys.unraisablehook = hook_before
        for number, handler in before.items():
            signal.signal(number, handler)


@contextlib.contextmanager
def undone_when_interrupted(report: Report) -> Iterator[list[Outcome]]:
    """If the block is interrupted, stop the processes appended to the yielded list, and re-raise.

    A process that is only slow (replaying a journal, waiting for a master) is not stopped.
    """

    started: list[Outcome] = []
    with interrupted_by_signals():
        try:
            yield started
        except KeyboardInterrupt:
            with without_interruptions():
                for outcome in reversed(started):
                    report(f"stopping {outcome.process.name} (pid {outcome.identity.pid}) again ...")
                    with contextlib.suppress(AlluxioError):
                        outcome.process.stop(timeout_s=UNDO_TIMEOUT_S)
            raise


@contextlib.contextmanager
def without_interruptions() -> Iterator[None]:
    """Ignore signals during a cleanup, which a second Ctrl-C must not interrupt."""
    before = {
        number: signal.signal(number, signal.SIG_IGN) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextlib.contextmanager
def interruptions_later() -> Iterator[None]:
    """Delay signals until the block ends: the cleanup must know a process that was just created."""
    if threading.current_thread() is not threading.main_thread():  # no signal interrupts it
        yield
        return
    pending: list[int] = []
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    before = {number: signal.signal(number, lambda number, frame: pending.append(number)) for number in numbers}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        for delayed in pending:  # the first may be an ignored one
            signal.raise_signal(delayed)
