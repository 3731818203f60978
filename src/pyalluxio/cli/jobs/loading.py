"""`alluxio fs distributedLoad`: load files on chosen workers, with the options that 2.9.3 had."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pyalluxio.cli import name_lists
from pyalluxio.cli.fs.support import expand, fs_command, paths_argument, run
from pyalluxio.cli.ignored_options import accepted
from pyalluxio.cli.jobs.copying import common_options
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem
    from pyalluxio.wire.java.job_configs import LoadCliConfig

FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


@fs_command(
    "distributedLoad",
    """alluxio fs distributedLoad /data/2026
    alluxio fs distributedLoad --replication 2 --hosts w1,w2,w3 /data/2026
    alluxio fs distributedLoad --index paths.txt""",
)
@click.option(
    "--replication",
    type=click.IntRange(min=1),
    default=1,
    show_default=True,
    help="Number of workers that cache each block.",
)
@click.option("--hosts", metavar="HOST,...", help="Load only on these hosts.")
@click.option("--host-file", type=FILE, help="The same, from a file with one host per line.")
@click.option("--excluded-hosts", metavar="HOST,...", help="Do not load on these hosts.")
@click.option("--excluded-host-file", type=FILE, help="The same, from a file with one host per line.")
@click.option("--locality", metavar="NAME,...", help="Load only on workers in these localities, such as racks.")
@click.option("--locality-file", type=FILE, help="The same, from a file with one locality per line.")
@click.option("--excluded-locality", metavar="NAME,...", help="Do not load on workers in these localities.")
@click.option("--excluded-locality-file", type=FILE, help="The same, from a file with one locality per line.")
@click.option(
    "--index", "is_index", is_flag=True, help="PATH is a local file that lists the paths to load, one per line."
)
@accepted("--direct-cache", is_flag=True, because="workers always read directly")
@accepted("--passive-cache", is_flag=True, because="workers always read directly")
@common_options
@paths_argument("PATH")
@click.pass_obj
def command(
    invocation: Invocation,
    words: tuple[str, ...],
    *,
    replication: int,
    hosts: str | None,
    host_file: Path | None,
    excluded_hosts: str | None,
    excluded_host_file: Path | None,
    locality: str | None,
    locality_file: Path | None,
    excluded_locality: str | None,
    excluded_locality_file: Path | None,
    is_index: bool,
    batch_size: int,
    at_once: bool,
    form: str,
) -> int:
    """Load the files at and below a path into the cache of the workers that you choose.

    Fails if a file could not be loaded, and names it. `alluxio fs load` has other options, such as a bandwidth limit.
    """
    wanted = {
        "hosts": name_lists.both(hosts, host_file),
        "excluded_hosts": name_lists.both(excluded_hosts, excluded_host_file),
        "localities": name_lists.both(locality, locality_file),
        "excluded_localities": name_lists.both(excluded_locality, excluded_locality_file),
    }
    named = name_lists.of_file(Path(words[0])) if is_index else list(words)

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.jobs.waiting import LOAD, finished, finished_each, submitted

        await _require_known(fs, [*wanted["hosts"], *wanted["excluded_hosts"]])
        found = [path for word in named async for path in expand(fs, word)]
        if at_once:
            for path in found:
                await submitted(fs.jobs.submit(_config(path, batch_size, replication, wanted)), LOAD, form=form)
        elif len(found) == 1:
            submission = fs.jobs.submit(_config(found[0], batch_size, replication, wanted))
            await finished(fs.jobs, submission, found[0], form=form)
        else:
            configs = {path: _config(path, batch_size, replication, wanted) for path in found}
            await finished_each(fs.jobs, configs, form=form)

    return run(invocation, named, work, cluster_defaults=False)


def _config(path: str, batch_size: int, replication: int, wanted: dict[str, list[str]]) -> LoadCliConfig:
    from pyalluxio.wire.java.job_configs import LoadCliConfig

    def names(key: str) -> frozenset[str]:
        return frozenset(name.upper() for name in wanted[key])  # official job masters compare them so

    return LoadCliConfig(
        path=path,
        batch_size=batch_size,
        replication=replication,
        hosts=names("hosts"),
        excluded_hosts=names("excluded_hosts"),
        localities=names("localities"),
        excluded_localities=names("excluded_localities"),
    )


async def _require_known(fs: AsyncFileSystem, hosts: Sequence[str]) -> None:
    """Refuse hosts without a worker: a load on these hosts would wait forever.

    Raises:   InvalidArgument.
    """
    if not hosts:
        return
    known = {worker.address.host.lower() for worker in await fs.workers()}
    unknown = [host for host in hosts if host.lower() not in known]
    if unknown:
        listed = ", ".join(sorted(known)) or "none"
        raise InvalidArgument(f"No worker is registered on {', '.join(unknown)}. Hosts with workers: {listed}.")
