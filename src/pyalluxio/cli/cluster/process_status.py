"""The rows of `process status`, and the cluster's problems below them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast

from pyalluxio.cli.forms import printable
from pyalluxio.cli.master_calls import problems_at
from pyalluxio.client.admin.problems import Problem, merged
from pyalluxio.errors import ConfigurationError

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.processes.local.local_process import LocalProcess

LEADER, STANDBY = "LEADER", "STANDBY"
# A standby without a leader for this long is unhealthy; a fail-over takes less.
LEADER_WAIT_S = 3.0
POLL_S = 0.1


def row_of(process: LocalProcess, conf: Configuration) -> dict[str, object]:
    """Return the state of a process of this host as plain data.

    `version` is that of the running program, not of the one on disk, and `rpc` its advertised address. `role` is LEADER
    or STANDBY for a master that answers, and `journal` its address in the quorum; else both are None. A standby without
    a leader is unhealthy, and so is a leader that refuses every call: clients get no answer from either.
    """
    row: dict[str, object] = dict.fromkeys(("process", "pid", "since", "role", "version", "journal", "rpc"))
    row["process"] = process.name
    identity = process.running()
    if identity is None:
        return {**row, "health": "not running"}
    reason = process.why_unhealthy(identity)
    started = datetime.fromtimestamp(identity.since_ms() / 1000).strftime("%Y-%m-%d %H:%M:%S")
    facts = process.facts(identity) or {}
    address = str(facts.get("rpc", process.rpc))
    row["rpc"], row["version"] = address or None, facts.get("version")
    if process.role == "master" and reason is None and address:
        row["role"], row["journal"], reason = asyncio.run(_standing(address, conf))
    health = "healthy" if reason is None else f"unhealthy: {reason}"
    return {**row, "pid": identity.pid, "since": started, "health": health}


def why_no_leader(address: str, conf: Configuration) -> str | None:
    """Return why the master at `address` has no leader now; None: it has one, or does not say."""
    role, _, reason = asyncio.run(_standing(address, conf, wait_s=0.0))
    return reason if role == STANDBY else None


async def _standing(
    address: str, conf: Configuration, wait_s: float = LEADER_WAIT_S
) -> tuple[str | None, str | None, str | None]:
    """Return what the master at `address` reports: its role, its journal's address, why it does not do its part."""
    from pyalluxio.client.admin.quorum import QuorumAdministration, leader_of, leads, serves
    from pyalluxio.client.masters.connection import channel_options

    quorum = QuorumAdministration([address], channel_options(conf))
    ends_s = time.monotonic() + wait_s
    try:
        while True:
            answer = (await quorum.view()).answers.get(address)
            if answer is None:
                return None, None, None
            role = LEADER if leads(answer) else STANDBY
            if serves(answer) if role == LEADER else leader_of(answer):
                return role, answer.answeredBy, None
            if time.monotonic() > ends_s:
                if role == LEADER:
                    return role, answer.answeredBy, f"it refuses every call. {answer.noLeaderReason}".rstrip(". ")
                return role, answer.answeredBy, answer.noLeaderReason or "it knows no leader"
            await asyncio.sleep(POLL_S)
    finally:
        await quorum.close()


def with_problems(rows: Sequence[dict[str, object]], conf: Configuration) -> list[dict[str, object]]:
    """Return the rows of this host, each with the `problems` of the whole cluster; None where these are unknown.

    They do not change a row's `health`, which says whether the process itself needs a restart or a repair.
    """
    from pyalluxio.conf.addresses import master_rpc_addresses

    problems = None
    if any(row["pid"] for row in rows):
        addresses = [str(row["rpc"]) for row in rows if row["role"]]
        with suppress(ConfigurationError):  # the masters are not configured here
            addresses += master_rpc_addresses(conf)
        problems = asyncio.run(problems_at([*dict.fromkeys(addresses)], conf))
    return [{**row, "problems": problems} for row in rows]


def problem_lines(rows: Sequence[dict[str, object]]) -> Iterator[str]:
    """Yield the problems that the rows of one or many hosts report, after an empty line; nothing if there are none."""
    reported = (Problem.of(each) for row in rows for each in cast("list[Any]", row.get("problems") or []))
    problems = merged(reported, has_leader=any(row.get("role") == LEADER for row in rows))
    if problems:
        yield ""
        yield from (printable(problem.line()) for problem in problems)


def table_of(rows: Sequence[dict[str, object]]) -> str:
    """Return the rows as a table, with a column for the host if there are several."""
    heads = [*(["host"] if any("host" in row for row in rows) else []), "process", "pid", "since", "role", "version"]
    widths = {"process": 10, "pid": 8, "since": 20, "role": 8}
    for head, least in (("host", 10), ("version", 8)):
        widths[head] = max([least, *(len(str(row.get(head) or "")) + 1 for row in rows)])
    lines = [" ".join(f"{head.upper():<{widths[head]}}" for head in heads) + " HEALTH"]
    for row in rows:
        cells = (f"{row.get(head) or '-'!s:<{widths[head]}}" for head in heads)
        lines.append(" ".join(cells) + f" {row['health']}")
    return "\n".join(lines)
