"""`alluxio cache`: free, persist and expire cached paths, or empty the cache of this host."""

from __future__ import annotations

import click

from pyalluxio.cli.cluster.formatting import check_option, format_here, yes_option
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place

group = LazyGroup(
    "cache",
    "Manage the cache.",
    {
        "free": Place("pyalluxio.cli.cache:free", "Drop cached copies of a path"),
        "persist": Place("pyalluxio.cli.fs.persist:command", "Write files to the under storage"),
        "ttl": Place("pyalluxio.cli.cache:ttl", "Set or remove a path's TTL"),
    },
)


@group.command("format", context_settings=HELP_NAMES)
@yes_option
@check_option
@click.pass_obj
def format_command(invocation: Invocation, yes: bool, check: bool) -> None:
    """Delete everything that this host's worker has cached.

    \b
    Example:
      alluxio cache format
    """
    format_here(invocation, "worker", yes=yes, check=check)


@click.command(context_settings=HELP_NAMES)
@click.option("--path", metavar="PATH", help="Free a file, or everything below a directory.")
@click.option("--worker", metavar="HOST", help="Free all blocks on this worker.")
@click.pass_obj
def free(invocation: Invocation, path: str | None, worker: str | None) -> int:
    """Drop cached copies; the under storage keeps the data.

    \b
    Examples:
      alluxio cache free --path /data/2025
      alluxio cache free --worker w1
    """
    if (path is None) == (worker is None):
        raise click.UsageError("Give either --path PATH or --worker HOST.")
    return _run(invocation, "free", path) if path is not None else _run(invocation, "freeWorker", str(worker))


@click.command(context_settings=HELP_NAMES)
@click.option("--set", "set_path", metavar="PATH", help="Set the TTL of this path.")
@click.option("--unset", "unset_path", metavar="PATH", help="Remove the TTL of this path.")
@click.option("--duration", metavar="TIME", help="With --set: the TTL, such as 10m or 7d.")
@click.option("--action", type=click.Choice(["delete", "free"]), default="delete", show_default=True)
@click.pass_obj
def ttl(invocation: Invocation, set_path: str | None, unset_path: str | None, duration: str | None, action: str) -> int:
    """Set or remove the TTL of a path.

    \b
    Examples:
      alluxio cache ttl --set /tmp/report --duration 10m
      alluxio cache ttl --unset /tmp/report
    """
    if (set_path is None) == (unset_path is None):
        raise click.UsageError("Give either --set PATH or --unset PATH.")
    if unset_path is not None:
        warn_if_given("--duration", "--action", because="it belongs to --set")
        return _run(invocation, "unsetTtl", unset_path)
    if set_path is None or duration is None:
        raise click.UsageError("--set needs --duration.")
    return _run(invocation, "setTtl", "--action", action, set_path, duration)


def _run(invocation: Invocation, *words: str) -> int:
    from pyalluxio.cli.main import run_words

    return run_words(["fs", *words], invocation)
