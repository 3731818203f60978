"""Scripts of commands that people type on several hosts, with what they must see; as `tests/e2e/install/guide.txt`.

    row 10 `info report` names the leading master      a row: what follows belongs to it, up to the next one
    in ~/alluxio                                       the folder in which commands are typed from here on
    h1$ ./bin/alluxio info report                      typed on h1, by the ordinary user; exit code 0 is expected
        "masterAddress": "h[123]:19998"                a regular expression that the output must match
        not: ERROR                                     one that it must not match
        [1]                                            another exit code
    h2? ./bin/alluxio fs ls /                          typed again and again until it is as expected, for a minute
    h1,h2$ true                                        typed on both, one after the other
    h3: power off                                      what happens to a host, see `EVENTS`
    elsewhere tests/e2e/official/test_spark.py                  the test that shows the rest of the row

`{leader}` and `{standby}` stand for the hosts that are just that when the line is reached; in what is expected, for
those that are after the command.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.hosts.network import COMMAND_TIMEOUT_S, HOME, Host, Network
from tests.support.waiting import wait_until

UNTIL_TIMEOUT_S = 60.0
# What the program says of a command that it does not have.
UNKNOWN_COMMAND = re.compile(r"Unknown command|No such option|is not supported")

EVENTS: dict[str, Callable[[Host], None]] = {
    # At the place that the program takes by itself, so that the guide's two properties are enough.
    "the under storage is mounted": lambda host: host.mount_at(f"{HOME}/alluxio/underFSStorage"),
    "power off": Host.power_off,
    "power on": Host.power_on,
    "unplug": Host.unplug,
    "plug in": Host.plug_in,
    "a firewall closes the journal port": lambda host: host.close_port(19200),
    "no firewall": Host.open_ports,
}

LINE = re.compile(r"(?P<hosts>[\w,{}]+)(?P<kind>[$?:]) (?P<text>.+)")


class NotThereYet(Exception):
    """The program does not know a command of the script; the text names it."""


@dataclass(slots=True)
class Step:
    """One line with what is expected of it. `kind` is `$`, `?` or `:` as above."""

    line: int
    hosts: list[str]
    kind: str
    text: str
    folder: str
    exit_code: int = 0
    seen: list[str] = field(default_factory=list)
    unseen: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Row:
    """A row of the script, or a part of it."""

    number: int
    title: str
    steps: list[Step] = field(default_factory=list)
    elsewhere: list[str] = field(default_factory=list)

    def has_check(self) -> bool:
        """Return whether more is checked than that a command exists and succeeds."""
        return any(step.seen or step.unseen or step.exit_code for step in self.steps) or bool(self.elsewhere)


def parse(text: str) -> list[Row]:
    """Return the rows of a script. ValueError: a line that is none of the above."""
    rows: list[Row] = []
    folder = HOME
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        if line.startswith("    "):
            expect(rows[-1].steps[-1], line.strip())
        elif match := re.fullmatch(r"row (\d+) (.+)", line):
            rows.append(Row(int(match[1]), match[2]))
        elif match := re.fullmatch(r"in (.+)", line):
            folder = match[1]
        elif match := re.fullmatch(r"elsewhere (.+)", line):
            rows[-1].elsewhere.append(match[1])
        elif match := LINE.fullmatch(line):
            rows[-1].steps.append(Step(number, match["hosts"].split(","), match["kind"], match["text"], folder))
        else:
            raise ValueError(f"line {number} cannot be read: {line}")
    return rows


def expect(step: Step, text: str) -> None:
    if match := re.fullmatch(r"\[(\d+)\]", text):
        step.exit_code = int(match[1])
    elif text.startswith("not: "):
        step.unseen.append(text.removeprefix("not: "))
    else:
        step.seen.append(text)


@dataclass(slots=True)
class Telling:
    """A script that is being carried out on a network."""

    network: Network
    masters: list[str]
    asked: str  # the host on which is asked who leads
    folder: str = ""

    def carry_out(self, row: Row) -> None:
        """Do the steps of a row. AssertionError: something is not as expected. NotThereYet: a command is missing."""
        for step in row.steps:
            for name in step.hosts:
                self.folder = step.folder
                if step.text == "a new host":
                    self.network.add(name)
                elif step.kind == ":":
                    EVENTS[step.text](self.network[self.fill_in(name)])
                else:
                    self.type(self.network[self.fill_in(name)], step)

    def type(self, host: Host, step: Step) -> None:
        wrong: str | None = ""

        def is_as_expected() -> bool:
            nonlocal wrong
            command = self.fill_in(step.text)
            done = host.run(command, COMMAND_TIMEOUT_S, step.folder)
            if done.returncode and UNKNOWN_COMMAND.search(done.stdout):
                raise NotThereYet(command)
            wrong = self.why_wrong(step, done.returncode, done.stdout)
            if wrong is not None:
                wrong = f"line {step.line}: {host.name}$ {command}\n{done.stdout}\n{wrong}"
            return wrong is None

        if step.kind == "$":
            assert is_as_expected(), wrong
            return
        try:
            wait_until(is_as_expected, UNTIL_TIMEOUT_S)
        except AssertionError as late:
            raise AssertionError(f"still so after {UNTIL_TIMEOUT_S:.0f} s: {wrong}") from late

    def why_wrong(self, step: Step, exit_code: int, output: str) -> str | None:
        """Return what is not as expected of a command, or None."""
        if exit_code != step.exit_code:
            return f"exit code {exit_code}, expected {step.exit_code}"
        for expression in map(self.fill_in, step.seen):
            if not re.search(expression, output, re.MULTILINE):
                return f"the output does not match: {expression}"
        for expression in map(self.fill_in, step.unseen):
            if re.search(expression, output, re.MULTILINE):
                return f"the output must not match: {expression}"
        return None

    def fill_in(self, text: str) -> str:
        if "{leader}" in text:
            text = text.replace("{leader}", self.leader())
        if "{standby}" in text:
            leader = self.leader()
            standby = next(name for name in self.masters if name != leader and self.network[name].process)
            text = text.replace("{standby}", standby)
        return text

    def leader(self) -> str:
        """Return the host of the leading master; an election is waited for."""
        found = ""

        def is_known() -> bool:
            nonlocal found
            done = self.network[self.asked].run("./bin/alluxio info report", cwd=self.folder)
            if done.returncode == 0:
                found = json.loads(done.stdout[done.stdout.index("{") :])["masterAddress"].rpartition(":")[0]
            return found != ""

        wait_until(is_known, UNTIL_TIMEOUT_S, "a leading master")
        return found


def read(path: Path) -> list[Row]:
    return parse(path.read_text())
