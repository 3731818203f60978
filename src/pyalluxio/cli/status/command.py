"""The command `alluxio status`."""

from __future__ import annotations

import asyncio
from pathlib import Path

import click

from pyalluxio.cli.forms import form_options, printable, show
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.status import facts, text
from pyalluxio.client.admin.problems import ERROR
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.up import host_cache, orphans


@click.command("status", context_settings=HELP_NAMES)
@click.option("--dir", "folder", type=click.Path(path_type=Path), help="The folder that was given to `up --dir`.")
@form_options()
@click.pass_obj
def command(invocation: Invocation, folder: Path | None, form: str) -> None:
    """Show the hosts, storages, hits, versions and problems of the cache on one screen.

    It describes the cluster that your programs use: that of the configuration, or else that of `up`. The exit code is 1
    if a problem is an error, such as a cache that does not run.

    \b
    Examples:
      alluxio status
      alluxio status --json
    """
    orphans.require_none(folder.expanduser().resolve() if folder else host_cache.default_folder())
    if folder is None:
        cache = host_cache.used_by(invocation.configuration())
    elif (cache := host_cache.HostCache.at(folder.expanduser().resolve(), click.echo)).cluster is None:
        raise ConfigurationError(f"{folder} has no cache: name the folder that `up` has printed.")
    if cache is not None:
        invocation.use(cache.client_configuration().with_overrides(invocation.overrides))
    status = facts.of_this_host(cache, invocation.configuration())
    if cache is None or cache.running():
        asyncio.run(facts.add_cluster(status, invocation))
    facts.compare_versions(status)
    status["problems"].sort(key=lambda problem: problem["severity"] != ERROR)
    show(form, status, lambda: map(printable, text.lines(status)))
    if any(problem["severity"] == ERROR for problem in status["problems"]):
        click.get_current_context().exit(1)
