"""The targets of `process start|stop|status`."""

from __future__ import annotations

from typing import Any

import click

from pyalluxio.errors import Unimplemented

LOCAL_TARGETS = ("master", "worker", "proxy", "local")
# Those of the hosts that conf/masters and conf/workers list.
GROUP_TARGETS = ("masters", "workers", "proxies", "all")
# Only `process start` has it.
SAFE = "safe"
# Processes of Alluxio 2.9 that are not needed here, by their names in both of its command lines, and why.
NOT_NEEDED = {
    "job_master": "the masters run the jobs",
    "job_worker": "the workers run the jobs",
}
# Processes that do not exist here, and why.
MISSING = {
    "logserver": "no log server: it stores events of Java's log4j; `alluxio info collect` gathers all logs",
    "secondary_master": "no secondary master: start several masters, which replicate the journal",
}
PLURALS = {"job_masters": "job_master", "job_workers": "job_worker"}


class Target(click.Choice):  # type: ignore[type-arg]  # click 8.1 cannot subscript it
    """One of the targets; processes that only Alluxio has are skipped or refused with an explanation."""

    def __init__(self, *more: str) -> None:
        super().__init__([*LOCAL_TARGETS, *GROUP_TARGETS, *more])

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        name = str(value).replace("-", "_")
        name = PLURALS.get(name, name)
        if name in MISSING:
            raise Unimplemented(f"There is {MISSING[name]}.")
        if name in NOT_NEEDED and ctx is not None:
            # Scripts of 2.9 start and stop it along with masters and workers.
            click.echo(f"Nothing to do for {value}: {NOT_NEEDED[name]}.", err=True)
            ctx.exit(0)
        return str(super().convert(value, param, ctx))


METAVAR = "[all|masters|workers|proxies|master|worker|proxy|local]"
target_argument = click.argument("target", type=Target(), metavar=METAVAR)
start_argument = click.argument("target", type=Target(SAFE), metavar=f"{METAVAR[:-1]}|{SAFE}]")
target_or_local = click.argument("target", required=False, default="local", type=Target(), metavar=METAVAR)
