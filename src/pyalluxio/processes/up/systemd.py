"""The unit that starts a user's cache with the host. It belongs to the user's own systemd, so it needs no root.

A unit lacks the variables of the shell, and would find no credentials, or those of another account. So it gets those
that the running cache has, from a file that `up` keeps current. A file of the user's takes precedence, and is never
written.

At a shutdown, the unit's own time limit does not count. The user's systemd runs in `user@.service`, of which all
processes get SIGKILL after 120 s, or after 5 s on Ubuntu. So `down` only uses the time that it gets: files that are not
stored yet are in the journal and on the worker's disk, and the next `up` stores them.
"""

from __future__ import annotations

import hashlib
import os
import socket
import subprocess
import sys
from pathlib import Path

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.processes.local.starting import Report
from pyalluxio.processes.setup.secure_files import write_file
from pyalluxio.processes.share.settings import CLIENT
from pyalluxio.processes.up import environment, host_cache
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.runtime import portable

TIMEOUT_S = 630.0  # longer than the unit may take to start
SAVED_FILE, OWN_FILE = "conf/shell-environment", "environment"
# Libraries find their files and the programs that print credentials by these.
_OF_THE_USER = ("HOME", "PATH")
UNIT = """\
[Unit]
Description=Cache of alluxio up
StartLimitIntervalSec=0
{condition}
[Service]
Type=oneshot
RemainAfterExit=yes
Environment={state}
EnvironmentFile=-{saved}
EnvironmentFile=-{own}
ExecStart={program} up --dir {folder}
ExecStop={program} down --force --wait 90 --dir {folder}
TimeoutStartSec=600
TimeoutStopSec=120
# Without a leader `up` cannot mount its folders. It is repeated, and its servers keep running for the other hosts.
Restart=on-failure
RestartSec=10
KillMode=process
UMask={umask:04o}

[Install]
WantedBy=default.target
"""


def unit_of(folder: Path) -> Path:
    suffix = "" if folder == host_cache.first_folder() else f"-{hashlib.sha256(bytes(folder)).hexdigest()[:8]}"
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", f"systemd/user/alluxio{suffix}.service")


def install(folder: Path, report: Report) -> None:
    """Write, enable and start the unit of a running cache. Raises FailedPrecondition."""
    unit, cache, own = unit_of(folder), HostCache.at(folder, report), folder / OWN_FILE
    if not str(folder).isprintable():
        raise FailedPrecondition(f"A unit cannot name {str(folder)!r}: choose a plain name with --dir.")
    needs_shell = _needs_shell(cache)
    if needs_shell and cache.credentials != environment.digest(cache.salt):
        raise FailedPrecondition(
            "The cache runs with other credentials than this shell's, so no unit was installed. Repeat this in a shell "
            f"whose credentials suit all storages, or put the variables for them into {own}."
        )
    _save_variables(cache)
    # All hosts that share a home folder find the unit.
    is_for_one_host = folder == host_cache.named_folder() or host_cache.is_on_network(unit)
    text = UNIT.format(
        condition=f"ConditionHost={socket.gethostname()}\n" if is_for_one_host else "",
        state=_quoted(f"XDG_STATE_HOME={Path(host_cache.state_folder()).parent}"),
        saved=str(folder / SAVED_FILE).replace("%", "%%"),
        own=str(own).replace("%", "%%"),
        program=_program(),
        umask=portable.umask(),
        folder=_quoted(str(folder)).replace("$", "$$"),
    )
    write_file(unit, text.encode())
    if failure := _run("systemctl", "--user", "enable", unit.name):
        raise FailedPrecondition(
            f"The cache runs, but systemd has not enabled {unit} ({failure}). Log in as this user, not with su or "
            "sudo, and run `alluxio up --systemd`."
        )
    if needs_shell:
        report(f"Installed {unit}, with this shell's variables for the storages in {folder / SAVED_FILE}.")
        if os.environ.get("AWS_SESSION_TOKEN"):
            report("Warning: AWS_SESSION_TOKEN expires, and later boots will lack access. Use a profile or a role.")
    else:
        report(f"Installed {unit}." + f" It takes the credentials from {own}." * _has_own_credentials(folder))
    if failure := _run("loginctl", "--no-ask-password", "enable-linger"):
        report(f"Warning: It runs only while you are logged in ({failure}). Ask for `loginctl enable-linger $USER`.")
    # Wait for it: it may restart the servers with its own variables, and a failure would otherwise show at the boot.
    if failure := _run("systemctl", "--user", "start", unit.name):
        raise FailedPrecondition(f"The unit has not started, and systemd keeps trying. {failure}")
    if needs_shell and HostCache.at(folder, report).credentials != cache.credentials:
        raise FailedPrecondition(
            "The unit has restarted the cache with other credentials than this shell's. Remove the variables for "
            f"storages from `systemctl --user show-environment` and {own}, and repeat this command."
        )


def keep_current(cache: HostCache) -> None:
    """If a cache has a unit and has taken this shell's credentials, let the next boot have them, too."""
    is_due = (cache.folder / SAVED_FILE).exists() and cache.credentials == environment.digest(cache.salt)
    if is_due and unit_of(cache.folder).exists():
        try:
            _save_variables(cache)
        except AlluxioError as error:
            cache.report(f"Warning: The next boot may use former credentials. {error}")


def _needs_shell(cache: HostCache) -> bool:
    """Return whether the unit has to get this shell's variables. Keys that no server needs are not saved."""
    is_client = cache.share is not None and cache.share.role == CLIENT
    is_remote = any(not each.uri.startswith("/") for each in cache.storages.values())
    return is_remote and not is_client and not _has_own_credentials(cache.folder)


def _has_own_credentials(folder: Path) -> bool:
    try:
        lines = (folder / OWN_FILE).read_text(errors="replace").splitlines()
    except FileNotFoundError:
        return False
    names = (line.partition("=")[0].strip() for line in lines)
    return any(environment.is_for_storages(name) and not name.upper().endswith("_PROXY") for name in names)


def _save_variables(cache: HostCache) -> None:
    variables = {name: os.environ[name] for name in _OF_THE_USER if name in os.environ}
    variables |= environment.of_storages() if _needs_shell(cache) else {}
    text = os.fsencode("".join(f'{name}="{_escaped(value)}"\n' for name, value in sorted(variables.items())))
    if not (file := cache.folder / SAVED_FILE).exists() or file.read_bytes() != text:
        write_file(file, text, mode=0o600)


def remove(folder: Path) -> None:
    if (unit := unit_of(folder)).exists():
        _run("systemctl", "--user", "disable", "--now", "--no-block", unit.name)
        unit.unlink(missing_ok=True)


def _program() -> str:
    """Return the command that runs this installation. In an archive, only the script finds the libraries."""
    root = os.environ.get("PYALLUXIO_ROOT")
    return _quoted(f"{root}/bin/alluxio") if root else f"{_quoted(sys.executable)} -P -m pyalluxio"


def _quoted(word: str) -> str:
    return f'"{_escaped(word)}"'.replace("%", "%%")


def _escaped(word: str) -> str:
    return word.replace("\\", "\\\\").replace('"', '\\"')


def _run(*words: str) -> str:
    """Run a command; return why it has failed, or ""."""
    try:
        done = subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    return (done.stderr.strip() or f"exit code {done.returncode}") if done.returncode else ""
