"""`alluxio-start.sh` and `alluxio-stop.sh`, with the options that users of 2.9 type: other words for `process`.

The scripts in `bin/` pass their arguments on to the commands here.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from pyalluxio.cli.cluster.process_target import start_argument, target_argument
from pyalluxio.cli.ignored_options import accepted, warn, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import Unimplemented

# These start only failed processes, which `process start` always does.
RESTARTS = {"restart_worker": "worker", "restart_workers": "workers"}
MOUNTS = ("Mount", "SudoMount", "NoMount")


class Start(click.Command):
    """Accepts 2.9's two other names for starting, which are not targets here."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, [RESTARTS.get(word, word) for word in args])


@click.command("alluxio-start.sh", cls=Start, hidden=True, context_settings=HELP_NAMES)
@click.option("-a", "at_once", is_flag=True, help="Do not wait until the processes serve.")
@accepted("-N", is_flag=True, because="a running process is never killed")
@click.option("-w", "wait", is_flag=True, help="master, worker, proxy: run in the foreground.")
@click.option("-m", "monitor", is_flag=True, help="Start nothing; report whether the processes are healthy.")
@click.option("-i", "backup", metavar="BACKUP", help="Start a new journal from this backup.")
@click.option("-c", "cache", metavar="FOLDER", hidden=True)
@click.option("-f", "formats", is_flag=True, help="Format journals and worker storage first.")
@start_argument
@click.argument("mount", required=False, type=click.Choice(MOUNTS))
@click.pass_obj
def start(
    invocation: Invocation,
    at_once: bool,
    wait: bool,
    monitor: bool,
    backup: str | None,
    cache: str | None,
    formats: bool,
    target: str,
    mount: str | None,
) -> int:
    """Start processes, as in Alluxio 2.9; the same as `alluxio process start`.

    \b
    Examples:
      alluxio-start.sh all
      alluxio-start.sh local NoMount
    """
    if cache is not None:
        raise Unimplemented("-c: workers find their cached blocks again by themselves; leave it out.")
    if mount in ("Mount", "SudoMount"):
        warn(f"{mount} has no effect: workers mount no RAM disk.")
    if monitor:
        warn_if_given("-a", "-w", "-i", "-f", because="-m starts nothing")
        return _run(invocation, ["process", "status", target])
    if formats:
        _run(invocation, ["init", "format"])
    if backup is not None:
        from pyalluxio.cli.cluster.process import start_from_backup

        start_from_backup(invocation, target, backup)
    if wait and target in ("master", "worker", "proxy"):
        warn_if_given("-a", because="-w runs the process in the foreground")
        return _run(invocation, ["process", "run", target])
    warn_if_given("-w", because="only a single process can run in the foreground")
    return _run(invocation, ["process", "start", target, *(["--async"] if at_once else [])])


@click.command("alluxio-stop.sh", hidden=True, context_settings=HELP_NAMES)
@click.option("-s", "soft", is_flag=True, help="Never send SIGKILL.")
@click.option("-c", "cache", metavar="FOLDER", hidden=True)
@target_argument
@click.pass_obj
def stop(invocation: Invocation, soft: bool, cache: str | None, target: str) -> int:
    """Stop processes, as in Alluxio 2.9; the same as `alluxio process stop`.

    \b
    Example:
      alluxio-stop.sh all
    """
    if cache is not None:
        raise Unimplemented("-c: workers keep their cached blocks by themselves; leave it out.")
    return _run(invocation, ["process", "stop", target, *(["--soft"] if soft else [])])


def _run(invocation: Invocation, words: Sequence[str]) -> int:
    from pyalluxio.cli.main import run_words

    return run_words(list(words), invocation)
