"""`alluxio quickstart`: a first cluster on this host, made, started and tried by one command."""

from __future__ import annotations

import asyncio
import os
import signal
import tempfile
from pathlib import Path

import click

from pyalluxio import conf
from pyalluxio.cli import basic_io_test, interruptions
from pyalluxio.cli import exec as exec_group
from pyalluxio.cli.cluster import failover_trial, process, slow_storage
from pyalluxio.cli.cluster.cluster_folder import DEFAULT_FOLDER
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local.local_process import START_TIMEOUT_S

MASTERS = 3
WORKERS = 2
SAMPLE_MB = 8


@click.command(context_settings=HELP_NAMES)
@click.option(
    "--dir",
    "folder",
    type=click.Path(path_type=Path),
    default=Path(DEFAULT_FOLDER),
    show_default=True,
    help="The folder for all files of the cluster.",
)
@click.option("--secure", is_flag=True, help="Create certificates, and turn on secure mode.")
@click.pass_obj
def quickstart(invocation: Invocation, folder: Path, secure: bool) -> int:
    """Start a cluster on this host and try it.

    Three masters and two workers on 127.0.0.1, everything in one folder. A new cluster is formatted, started and
    tested: with all read and write types, by reading a file of a slow storage twice, and by killing the leading master
    while a client writes. A cluster that already runs is only reported.

    \b
    Examples:
      alluxio quickstart
      alluxio quickstart --dir /tmp/alluxio
      alluxio quickstart --secure
    """
    interruptions.guard()
    existing = local_cluster.open_existing(folder.absolute())
    if existing is not None and all(existing.process_of(member).running() for member in existing.members):
        cluster = process.start_cluster(invocation, folder, None, None, START_TIMEOUT_S, secure=secure)
        click.echo("\nThe cluster is running:\n")
        click.echo(process.table_of(cluster))
        return 0
    masters, workers = (MASTERS, WORKERS) if existing is None else (None, None)
    cluster = process.start_cluster(invocation, folder, masters, workers, START_TIMEOUT_S, secure=secure)
    environ = cluster.environment_of()
    client = Invocation(invocation.overrides, invocation.debug)
    client.use(conf.load("client", overrides=invocation.overrides, environ=environ))
    chosen = list(
        basic_io_test.runs(basic_io_test.OPERATIONS, basic_io_test.READ_TYPES, basic_io_test.WRITE_TYPES_OF_2_9)
    )
    # One event loop for all calls: gRPC reports late results to any running loop, and fails if the loop of the call is
    # closed.
    with asyncio.Runner() as runner:
        failures = runner.run(exec_group.run_all(client, chosen, "/"))
        click.echo(f"\n{len(chosen) - failures} of {len(chosen)} tests passed.")
        with tempfile.TemporaryDirectory(prefix="trial-", dir=cluster.folder) as temporary:
            sample = slow_storage.write_sample(Path(temporary, "slow"), SAMPLE_MB)
            reads = runner.run(try_slow_storage(client.configuration(), sample.parent, sample.read_bytes()))
        click.echo(f"\n{reads.describe()}\n")
        failures += not reads.is_intact
        if len(cluster.masters) >= MASTERS:
            trial = runner.run(try_failover(client.configuration(), cluster))
            click.echo(trial.describe())
            failures += len(trial.wrong)
            process.start_cluster(invocation, folder, None, None, START_TIMEOUT_S)
    click.echo("\nRunning processes:\n")
    click.echo(process.table_of(cluster))
    return failures


async def try_slow_storage(configuration: conf.Configuration, folder: Path, content: bytes) -> slow_storage.Trial:
    from pyalluxio.client.file_system import AsyncFileSystem

    async with await AsyncFileSystem.connect(configuration=configuration, may_fall_back=False) as fs:
        return await slow_storage.read_twice(fs, folder, content)


async def try_failover(configuration: conf.Configuration, cluster: local_cluster.LocalCluster) -> failover_trial.Trial:
    """Kill the leading master of a cluster under a writing client."""
    from pyalluxio.client.file_system import AsyncFileSystem
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.client.masters.leader import LeaderFinder

    of_address = {member.address("rpc"): cluster.process_of(member) for member in cluster.masters}
    finder = LeaderFinder.of(configuration, list(of_address), channel_options(configuration))

    async def kill() -> str:
        address = await finder.leader()
        identity = of_address[address].running()
        if identity is not None:
            os.kill(identity.pid, signal.SIGKILL)
        return address

    try:
        async with await AsyncFileSystem.connect(configuration=configuration, may_fall_back=False) as fs:
            return await failover_trial.run(fs, kill)
    finally:
        await finder.close()
