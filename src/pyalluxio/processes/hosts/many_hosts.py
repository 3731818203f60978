"""Runs a command on many hosts at once, with timeouts.

    hosts = host_files.read(conf, "workers")
    there = ManyHosts.of(conf, invocation.overrides)
    results = there.run([there.alluxio(host, "process", "start", "worker") for host in hosts], timeout_s=70)
    failed = [result for result in results if result.problem]

A `Job` is any command; `ManyHosts.alluxio` makes one that calls this program, installed at the same path there. The job
of this host is a plain process without ssh, so that a single machine needs no sshd. Properties given with `-D` are sent
on standard input, since a command line is readable by every user of either host.

`run` returns a `Result` for each job, in their order; failures of a host are not raised. Pass a `Watcher` to show
progress.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.conf import shell_variables
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.hosts import side_by_side, ssh
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.side_by_side import Command
from pyalluxio.processes.local import handover

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
from pyalluxio.conf.configuration import UNREAD

SSH_OPTIONS_VARIABLE = "ALLUXIO_SSH_OPTS"
# `bin/alluxio` stores here how it was called.
CALLED_AS_VARIABLE = "PYALLUXIO_CALLED_AS"
# Variables for the folders of an installation: the same on each host, and not secret.
PLACES = ("ALLUXIO_HOME", "ALLUXIO_CONF_DIR", "ALLUXIO_LOGS_DIR")
# Each ssh takes some ms of processor time; more at once would delay each other.
PARALLEL_MAX = 32
LOG_BYTES_MAX = 10 << 20


@dataclass(frozen=True, slots=True)
class Job:
    """One command for one host.

    words      program and arguments; they need no quoting
    stdin      its standard input, or a file with that
    name       what it works on, for messages: "worker"
    runs_here  the command connects to the host itself, as rsync does
    """

    host: Host
    words: tuple[str, ...]
    stdin: bytes | Path = b""
    name: str = ""
    runs_here: bool = False


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a job.

    exit_code  None: it did not run, or did not end in time
    output     its standard output
    lines      the last lines of its standard error
    problem    why it failed, one sentence with the fix if known; "" on success
    """

    job: Job
    exit_code: int | None
    output: str = ""
    lines: tuple[str, ...] = ()
    problem: str = ""

    @property
    def last_line(self) -> str:
        return self.lines[-1] if self.lines else ""


class Watcher:
    """Gets the progress of jobs; does nothing by default."""

    def began(self, job: Job) -> None:
        """A job that waited for its turn runs now."""

    def printed(self, job: Job, line: str) -> None:
        """A job wrote a line to standard error."""

    def ended(self, result: Result) -> None:
        """A job is over."""


@dataclass(slots=True)
class ManyHosts:
    """How to reach the hosts of a cluster.

    program    the path of this program, which is the same on all hosts
    overrides  properties for each call of this program
    options    further options of ssh
    log        file for the output of all hosts; None: no file
    """

    program: tuple[str, ...]
    overrides: Mapping[str, str] = field(default_factory=dict)
    options: tuple[str, ...] = ()
    log: Path | None = None
    user: str = ""

    @classmethod
    def of(cls, conf: Configuration, overrides: Mapping[str, str]) -> ManyHosts:
        """Return the connection settings of this installation. ConfigurationError: ALLUXIO_SSH_OPTS is invalid."""
        variables = shell_variables(conf.text("alluxio.conf.dir"))
        text = variables.get(SSH_OPTIONS_VARIABLE, "")
        try:
            options = tuple(shlex.split(text))
        except ValueError as error:
            raise ConfigurationError(f'{SSH_OPTIONS_VARIABLE}="{text}" cannot be read: {error}.') from None
        log = Path(conf.text("alluxio.logs.dir")) / "task.log"
        return cls(program_of(), overrides, options, log, conf.machine.user_name)

    def alluxio(self, host: Host, *words: str, name: str = "") -> Job:
        """Return the job that calls this program on a host, with the properties of this call."""
        program = (sys.executable, "-P", "-m", "pyalluxio") if host.is_local else self.program
        if not self.overrides:
            return Job(host, (*program, *words), name=name)
        UNREAD.clear()  # the other host may read them
        return Job(host, (*program, handover.FLAG, *words), handover.line_of(self.overrides), name)

    def run(self, jobs: Sequence[Job], timeout_s: float, watcher: Watcher | None = None) -> list[Result]:
        """Run all jobs, at most `PARALLEL_MAX` at once, and return their results in the same order.

        timeout_s   for each job from its start; then the connection is closed, but its command may keep running
        """
        watcher = watcher or Watcher()
        results: dict[int, Result] = {}
        commands = {id(command): (job, command) for job in jobs for command in [self._command(job, watcher)]}

        def began(command: Command) -> None:
            watcher.began(commands[id(command)][0])

        def ended(command: Command) -> None:
            job, _ = commands[id(command)]
            result = self._result(job, command, timeout_s)
            results[id(command)] = result
            self._note(result)
            watcher.ended(result)

        side_by_side.run([command for _, command in commands.values()], PARALLEL_MAX, timeout_s, began, ended)
        return [results[key] for key in commands]

    def _command(self, job: Job, watcher: Watcher) -> Command:
        is_here = job.host.is_local or job.runs_here
        words = job.words if is_here else ssh.command_line(job.host.name, job.words, self.options)
        return Command(words, job.stdin, partial(watcher.printed, job))

    def _result(self, job: Job, command: Command, timeout_s: float) -> Result:
        lines = tuple(command.lines)
        if command.error is not None:
            problem = _why_not_run(command.words[0], command.error, job.host)
        elif command.exit_code is None:
            last = f"; its last output: {lines[-1]}" if lines else "."
            problem = f"did not finish within {timeout_s:.0f} s{last}"
        else:
            problem = self._why_failed(job, command.exit_code, lines) if command.exit_code else ""
        return Result(job, command.exit_code, command.output.decode("utf-8", "replace"), lines, problem)

    def _why_failed(self, job: Job, code: int, lines: Sequence[str]) -> str:
        printed = "\n".join(lines)
        if not job.host.is_local and code == ssh.NO_CONNECTION:
            there = ssh.target(job.host.name, self.user, self.options)
            last = lines[-1] if lines else "no output from ssh"
            return ssh.why_no_connection(printed, there, job.host.where) or f"{there}: {last}"
        program = self.program[-1] if self.program else ""
        if code in (126, 127) and program and program in printed:
            return (
                f"{program} cannot be run there ({lines[-1]}): the program must have the same path on every host; "
                "`alluxio init copy-dir` copies it."
            )
        return lines[-1] if lines else f"{shlex.join(job.words)} ended with exit code {code} and no output"

    def _note(self, result: Result) -> None:
        """Log the output of a host. An unwritable folder must not prevent the start of a cluster."""
        if self.log is None or not (result.lines or result.problem):
            return
        with contextlib.suppress(OSError):
            self.log.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
            if self.log.exists() and self.log.stat().st_size > LOG_BYTES_MAX:
                self.log.replace(self.log.with_suffix(".log.1"))
            now = datetime.now().strftime("%Y-%m-%d %H:%M:%S")
            job = result.job
            with self.log.open("a", encoding="utf-8") as file:
                for line in (f"{shlex.join(job.words)}: exit code {result.exit_code}", *result.lines, result.problem):
                    if line:
                        file.write(f"{now} [{job.host}] {line}\n")


def program_of() -> tuple[str, ...]:
    """Return the words that call this program by its path, with the environment for its folders."""
    program = _program()
    # Set by the user, and not by our own script, which sets ALLUXIO_HOME to its parent folder.
    root = program.parent.parent.resolve()
    places = [
        f"{name}={os.environ[name]}" for name in PLACES if os.environ.get(name) and Path(os.environ[name]) != root
    ]
    return ("env", *places, str(program)) if places else (str(program),)


def _program() -> Path:
    """Return the file that was called. Links to it are followed, since other hosts need not have them."""
    path = Path(os.environ.get(CALLED_AS_VARIABLE) or sys.argv[0]).absolute()
    while path.is_symlink():
        path = path.parent / path.readlink()
    return Path(os.path.normpath(path))


def _why_not_run(program: str, error: OSError, host: Host) -> str:
    if program == ssh.PROGRAM and isinstance(error, FileNotFoundError):
        return f"ssh is needed to reach {host}, and is not installed here: install openssh-client."
    return f"{program} cannot be run here: {error.strerror}."
