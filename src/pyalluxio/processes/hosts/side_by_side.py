"""Runs several commands at once as local processes with a timeout, in one thread.

Each has its own session, so that a signal also reaches its children (ssh's proxies), and Ctrl-C reaches it only through
this program. A command ends with its process, since ssh may leave a shared connection that keeps its pipes open for
hours (`ControlPersist`).
"""

from __future__ import annotations

import codecs
import contextlib
import os
import selectors
import signal
import subprocess
import tempfile
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from pyalluxio.processes.local.starting import interruptions_later

# Output beyond this is dropped: a report has some kB.
OUTPUT_BYTES_MAX = 16 << 20
LINES_MAX = 200
LINE_LENGTH_MAX = 4096
CHUNK_BYTES = 1 << 16
# The ends of processes are polled, since not every Linux has descriptors for them.
POLL_S = 0.02
# The last output of a process may arrive after its end.
OUTPUT_DELAY_S = 0.5
# A terminated process has this long to undo its work; then it is killed.
END_TIMEOUT_S = 15.0


@dataclass(slots=True)
class Command:
    """One command and its state.

    words      program and arguments
    stdin      what it can read, or a file with that
    on_line    gets each line of its standard error
    exit_code  None: it did not run, or was ended after its timeout
    output     its standard output
    lines      the last lines of its standard error
    error      why it could not be run
    """

    words: Sequence[str]
    stdin: bytes | Path = b""
    on_line: Callable[[str], None] = lambda line: None
    exit_code: int | None = None
    output: bytearray = field(default_factory=bytearray)
    lines: deque[str] = field(default_factory=lambda: deque(maxlen=LINES_MAX))
    error: OSError | None = None


def run(
    commands: Sequence[Command],
    parallel_max: int,
    timeout_s: float,
    began: Callable[[Command], None],
    ended: Callable[[Command], None],
) -> None:
    """Run all commands, at most `parallel_max` at once, each for at most `timeout_s`.

    Leaves no process behind, whatever happens. `began` and `ended` are called in this thread.
    """
    waiting = deque(commands)
    running: list[_Running] = []
    with selectors.DefaultSelector() as selector:
        try:
            while waiting or running:
                while waiting and len(running) < parallel_max:
                    command = waiting.popleft()
                    began(command)
                    try:
                        with interruptions_later():
                            running.append(_Running(command, selector, timeout_s))
                    except OSError as error:
                        command.error = error
                        ended(command)
                _wait(selector, running)
                for each in [each for each in running if each.is_over()]:
                    each.close()
                    running.remove(each)
                    ended(each.command)
        finally:
            for each in running:
                each.signal(signal.SIGTERM)
            for each in running:
                each.close()


def _wait(selector: selectors.BaseSelector, running: Sequence[_Running]) -> None:
    if running:
        for key, _ in selector.select(POLL_S):
            key.data()
        for each in running:
            each.note_end()


class _Running:
    """A command with its process and its descriptors."""

    def __init__(self, command: Command, selector: selectors.BaseSelector, timeout_s: float) -> None:
        self.command = command
        self._selector = selector
        with contextlib.ExitStack() as files:
            given: int | IO[bytes] = subprocess.DEVNULL
            if isinstance(command.stdin, Path):
                given = files.enter_context(command.stdin.open("rb"))
            elif command.stdin:
                # Without a name: other processes cannot open it.
                given = files.enter_context(tempfile.TemporaryFile())
                given.write(command.stdin)
                given.seek(0)
            self._process = subprocess.Popen(
                list(command.words),
                stdin=given,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        assert self._process.stdout is not None
        assert self._process.stderr is not None
        self._open = {self._process.stdout.fileno(): self._read_output, self._process.stderr.fileno(): self._read_lines}
        for descriptor, read in self._open.items():
            selector.register(descriptor, selectors.EVENT_READ, read)
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._rest = ""
        self.ends_s = time.monotonic() + timeout_s

    def _read_output(self) -> None:
        assert self._process.stdout is not None
        chunk = self._read(self._process.stdout.fileno())
        self.command.output += chunk[: OUTPUT_BYTES_MAX - len(self.command.output)]

    def _read_lines(self) -> None:
        assert self._process.stderr is not None
        chunk = self._read(self._process.stderr.fileno())
        *lines, self._rest = (self._rest + self._decoder.decode(chunk, final=not chunk)).split("\n")
        self._rest = self._rest[:LINE_LENGTH_MAX]
        for line in lines if chunk else [*lines, self._rest]:
            self._add_line(line)

    def _add_line(self, line: str) -> None:
        # Unprintable characters could control the reader's terminal.
        plain = "".join(letter if letter.isprintable() else " " for letter in line[:LINE_LENGTH_MAX]).strip()
        if plain:
            self.command.lines.append(plain)
            self.command.on_line(plain)

    def _read(self, descriptor: int) -> bytes:
        chunk = os.read(descriptor, CHUNK_BYTES)
        if not chunk:
            del self._open[descriptor]
            self._selector.unregister(descriptor)
        return chunk

    def note_end(self) -> None:
        """Record the exit code if the process has just ended."""
        if self.command.exit_code is None and self._process.poll() is not None:
            self.command.exit_code = self._process.returncode
            self.ends_s = time.monotonic() + OUTPUT_DELAY_S

    def is_over(self) -> bool:
        """Return whether all output has arrived, or the time for it is over."""
        return (self.command.exit_code is not None and not self._open) or time.monotonic() >= self.ends_s

    def signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)

    def close(self) -> None:
        """End the process if it still runs, with SIGTERM first, and release its resources."""
        if self.command.exit_code is None:
            self.signal(signal.SIGTERM)
            try:
                self._process.wait(END_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                self.signal(signal.SIGKILL)
                self._process.wait(END_TIMEOUT_S)
        while self._open:  # after an interruption, this runs again
            self._selector.unregister(self._open.popitem()[0])
        for stream in (self._process.stdout, self._process.stderr):
            assert stream is not None
            stream.close()
