"""The unit that starts a user's cache with the host. It belongs to the user's own systemd, so it needs no root."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
from pathlib import Path

from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.local.starting import Report
from pyalluxio.processes.setup.secure_files import write_file
from pyalluxio.processes.up import host_cache

TIMEOUT_S = 630.0  # longer than the unit may take to start
UNIT = """\
[Unit]
Description=Cache of alluxio up
StartLimitIntervalSec=0

[Service]
Type=oneshot
RemainAfterExit=yes
Environment={state}
EnvironmentFile=-{variables}
ExecStart={program} up --dir {folder}
ExecStop={program} down --force --dir {folder}
TimeoutStartSec=600
TimeoutStopSec=600
# Without a leader `up` cannot mount its folders. It is repeated, and its servers keep running for the other hosts.
Restart=on-failure
RestartSec=10
KillMode=process

[Install]
WantedBy=default.target
"""


def unit_of(folder: Path) -> Path:
    suffix = "" if folder == host_cache.first_folder() else f"-{hashlib.sha256(bytes(folder)).hexdigest()[:8]}"
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", f"systemd/user/alluxio{suffix}.service")


def install(folder: Path, report: Report) -> None:
    """Write, enable and start the unit. Raises FailedPrecondition."""
    unit, variables = unit_of(folder), folder / "environment"
    if not str(folder).isprintable():
        raise FailedPrecondition(f"A unit cannot name {str(folder)!r}: choose a plain name with --dir.")
    text = UNIT.format(
        state=_quoted(f"XDG_STATE_HOME={Path(host_cache.state_folder()).parent}"),
        variables=str(variables).replace("%", "%%"),
        program=_program(),
        folder=_quoted(str(folder)).replace("$", "$$"),
    )
    write_file(unit, text.encode())
    if failure := _run("systemctl", "--user", "enable", unit.name):
        raise FailedPrecondition(
            f"The cache runs, but systemd has not enabled {unit} ({failure}). Log in as this user, not with su or "
            "sudo, and run `alluxio up --systemd`."
        )
    report(f"Installed {unit}. It lacks this shell's variables: put any that the storage needs into {variables}.")
    if failure := _run("loginctl", "--no-ask-password", "enable-linger"):
        report(f"Warning: It runs only while you are logged in ({failure}). Ask for `loginctl enable-linger $USER`.")
    # Wait for it: it may restart the servers with its own variables, and a failure would otherwise show at the boot.
    if failure := _run("systemctl", "--user", "start", unit.name):
        raise FailedPrecondition(f"The unit has not started, and systemd keeps trying. {failure}")


def remove(folder: Path) -> None:
    if (unit := unit_of(folder)).exists():
        _run("systemctl", "--user", "disable", "--now", "--no-block", unit.name)
        unit.unlink(missing_ok=True)


def _program() -> str:
    """Return the command that runs this installation. In an archive, only the script finds the libraries."""
    root = os.environ.get("PYALLUXIO_ROOT")
    return _quoted(f"{root}/bin/alluxio") if root else f"{_quoted(sys.executable)} -P -m pyalluxio"


def _quoted(word: str) -> str:
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'


def _run(*words: str) -> str:
    """Run a command; return why it has failed, or ""."""
    try:
        done = subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    return (done.stderr.strip() or f"exit code {done.returncode}") if done.returncode else ""
