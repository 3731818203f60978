"""The system's `ssh`: its command lines, and what its failures mean.

User, port, keys, host keys and proxies come from `~/.ssh/config` and `ALLUXIO_SSH_OPTS`, as for an interactive command.
Questions cannot be answered here, so `BatchMode` is on, and every step has a timeout.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass

PROGRAM = "ssh"
# ssh takes the first value that it gets for an option, so these follow the user's own. The last two end a connection to
# a host that died meanwhile.
OPTIONS = ("BatchMode=yes", "ConnectTimeout=5", "ServerAliveInterval=5", "ServerAliveCountMax=3")
# The exit code of ssh itself if there was no connection, or it broke.
NO_CONNECTION = 255
QUESTION_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True)
class Target:
    """The target of ssh for a host name, according to its files and options."""

    user: str
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.user}@{self.host}, port {self.port}"

    @property
    def options(self) -> str:
        """The arguments for `ssh` or `ssh-copy-id` to reach it."""
        return f"{'' if self.port == 22 else f'-p {self.port} '}{self.user}@{self.host}"


def command_line(host: str, words: Sequence[str], options: Sequence[str] = ()) -> list[str]:
    """Return the local command that runs `words` on `host`; blanks and quotes in them arrive as they are."""
    return [*connection(options), host, shlex.join(words)]


def connection(options: Sequence[str] = ()) -> list[str]:
    """Return ssh with its options, without a host, for `rsync -e`."""
    return [PROGRAM, *options, *(part for option in OPTIONS for part in ("-o", option))]


def target(host: str, user: str, options: Sequence[str] = ()) -> Target:
    """Return where ssh would go for `host`. Asks ssh itself, without a connection; falls back to `user` and port 22."""
    try:
        asked = subprocess.run(
            [PROGRAM, *options, "-G", host],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=QUESTION_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired):
        return Target(user, host, 22)
    facts = dict(line.split(" ", 1) for line in asked.stdout.splitlines() if " " in line)
    port = facts.get("port", "")
    return Target(facts.get("user", user), facts.get("hostname", host), int(port) if port.isdigit() else 22)


# Messages of ssh, with cause and fix. `{t}` is the target for people, `{o}` for ssh, `{h}` the host, `{p}` the port,
# `{u}` the user, `{w}` the line that lists the host.
_CAUSES = [
    (
        r"REMOTE HOST IDENTIFICATION HAS CHANGED",
        "{t}: the key of this host has changed; if the host was reinstalled, run `ssh-keygen -R {h}`, then `ssh "
        "{o}` once, and confirm the key.",
    ),
    (
        r"Host key verification failed|host key is known for",
        "{t}: the key of this host is not known yet; run `ssh {o}` once and confirm it.",
    ),
    (
        r"Permission denied|Too many authentication failures|No more authentication methods",
        "{t}: requires a password for {u}; run `ssh-copy-id {o}` once, as the user who runs this command.",
    ),
    (
        r"Could not resolve hostname",
        "{t}: this host name is unknown; correct {w}, or add the name to DNS or /etc/hosts.",
    ),
    (
        r"Connection refused",
        "{t}: no ssh server listens there; start sshd on that host, or name its port in ~/.ssh/config or "
        'ALLUXIO_SSH_OPTS="-p PORT".',
    ),
    (
        r"timed out|Timeout, server",
        "{t}: does not answer; check whether the host runs, and whether a firewall blocks port {p}.",
    ),
    (
        r"No route to host|Network is unreachable",
        "{t}: there is no route to this host; check whether it runs, and that its name resolves to the right network.",
    ),
    (
        r"Connection closed|Connection reset|Broken pipe|closed by remote host",
        "{t}: closed the connection; its sshd log (`journalctl -u ssh`) says why.",
    ),
]


def why_no_connection(output: str, there: Target, where: str) -> str | None:
    """Return cause and fix of a failure of ssh itself, from its output; None if unknown.

    where  the line of the file that lists the host
    """
    for pattern, sentence in _CAUSES:
        if re.search(pattern, output):
            return sentence.format(
                t=there, o=there.options, h=there.host, p=there.port, u=there.user, w=where or "the name"
            )
    return None
