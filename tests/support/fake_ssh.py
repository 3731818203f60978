"""A program `ssh` for tests: it writes down how it was called, and does what the test says for the host."""

from __future__ import annotations

import json
import os
import shlex
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

# Options come first, as for the real one; then the host, then one word that the shell of the host reads.
PROGRAM = """#!{python}
import json, os, subprocess, sys
folder = os.path.dirname(os.path.abspath(__file__))
words = sys.argv[1:]
options = []
while words[0].startswith("-"):
    takes_value = words[0] in ("-o", "-p", "-l", "-i", "-F")
    options += words[: 1 + takes_value]
    words = words[1 + takes_value :]
if "-G" in options:
    print("user ebj\\nhostname " + words[0] + "\\nport 2222")
    sys.exit()
host, command = words
with open(folder + "/calls", "a") as file:
    file.write(json.dumps([host, command, options]) + "\\n")
script = folder + "/" + host
sys.exit(subprocess.call(["sh", script if os.path.exists(script) else folder + "/any", command]))
"""


@dataclass(frozen=True, slots=True)
class Call:
    """One call of the program: the words of the command are what the host's shell makes of it."""

    host: str
    command: str
    options: list[str]

    @property
    def words(self) -> list[str]:
        return shlex.split(self.command)


class FakeSsh:
    """The program in a folder of its own, which comes first in PATH."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder = folder
        folder.mkdir()
        program = folder / "ssh"
        program.write_text(PROGRAM.replace("{python}", sys.executable))
        program.chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
        self.does('exec sh -c "$1"')

    def does(self, script: str, *hosts: str) -> None:
        """Let these hosts, or all others, run a shell script; its `$1` is the command that ssh was given."""
        for host in hosts or ("any",):
            (self.folder / host).write_text(script)

    @property
    def calls(self) -> list[Call]:
        """The calls so far, in their order."""
        file = self.folder / "calls"
        return [Call(*json.loads(line)) for line in file.read_text().splitlines()] if file.exists() else []
