"""Commands for files, and the files of a small cluster."""

from __future__ import annotations

import asyncio

from pyalluxio.cli.main import run as run_program
from tests.support.client.small_cluster import SmallCluster

PROPERTIES = ("-Dalluxio.user.conf.cluster.default.enabled=false", "-Dalluxio.user.short.circuit.enabled=false")


def address(cluster: SmallCluster) -> list[str]:
    return ["-Dalluxio.master.hostname=127.0.0.1", f"-Dalluxio.master.rpc.port={cluster.masters[0].port}"]


async def alluxio(cluster: SmallCluster, *words: str) -> int:
    """Run the program in a thread, as it starts an event loop of its own; return its exit code."""
    return await asyncio.to_thread(run_program, ["fs", *address(cluster), *PROPERTIES, *words])


async def write(cluster: SmallCluster, *names: str) -> None:
    """Write files that hold their own names."""
    for name in names:
        await cluster.fs.write_bytes(name, name.encode(), write_type="MUST_CACHE", recursive=True)


async def content_of(cluster: SmallCluster, directory: str) -> dict[str, str]:
    found = [status async for status in cluster.fs.iterate_status(directory, recursive=True)]
    files = [status.path for status in found if not status.is_directory]
    return {path.removeprefix(f"{directory}/"): (await cluster.fs.read_bytes(path)).decode() for path in files}
