"""Cached files for the holders of `leasing`, and each kind of change that has to recall them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.journal.entries import UpdateInodeEntry
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.state.tx import LEASES
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.leasing import Holder
from tests.support.master.master_harness import OWNER, Harness

FILE = "/m/set/0"


async def cached(cluster: Harness, holder: Holder, count: int = 6, **properties: str) -> list[str]:
    """Mount a storage at /m, whose files in /m/set the worker has cached."""
    storage = await cluster.new_mount("/m", properties=properties)
    await storage.make_directory("/top/set")
    for number in range(count):
        await storage.put(f"/top/set/{number}", b"12345")
    infos = await cluster.infos("/m/set")
    for info in infos:
        cluster.master.block_master.registry.commit_block(
            holder.id, info.blockIds[0], "MEM", "MEM", 0, cluster.clock.ms
        )
    return [info.path for info in infos]


async def undeclared_chmod(cluster: Harness) -> None:
    entry = UpdateInodeEntry(id=(await cluster.status(FILE)).fileId, mode=0o600)
    await cluster.master.pipeline.submit(lambda batch: batch.emit(entry))


async def free_by_job(cluster: Harness) -> None:
    jobs = cluster.master.jobs
    number = await jobs.submit_job(OWNER, JobRequest(kind=JobKind.FREE, path="/m"))
    await jobs.job_ended(OWNER, number, timeout_s=30)


def journaled(cluster: Harness) -> list[str]:
    with cluster.store.read() as tx:
        return [tree for (_, tree), _ in tx.scan(LEASES)]


CHANGES: dict[str, Callable[[Harness], Awaitable[Any]]] = {
    "delete": lambda it: it.delete(FILE),
    "overwrite": lambda it: it.create(FILE, overwrite=True),
    "rename": lambda it: it.rename(FILE, "/m/other"),
    "chmod": lambda it: it.set(FILE, mode=0o600),
    "attribute": lambda it: it.set(FILE, xattr={"user.a": b"b"}),
    "rename of the folder": lambda it: it.rename("/m/set", "/m/moved"),
    "deletion of the folder": lambda it: it.delete("/m/set", recursive=True),
    "chmod of the root": lambda it: it.set("/", mode=0o700),
    "unmount": lambda it: it.unmount("/m"),
    "options of the mount": lambda it: it.call(
        "update_mount", messages.UpdateMountPRequest(alluxioPath="/m", options={"properties": {MAX_AGE: "0"}})
    ),
    "path property": lambda it: it.master.path_configuration.add_path_properties("/m", {MAX_AGE: "0"}),
    "needs sync": lambda it: it.call("needs_sync", messages.NeedsSyncRequest(path="/m")),
    "free": lambda it: it.call("free", messages.FreePRequest(path="/m/set", options={"recursive": True})),
    "free job": free_by_job,
    "an operation that names no path": undeclared_chmod,
}
