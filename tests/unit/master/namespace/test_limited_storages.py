"""Changes of a storage that wait for the limit of their mount while the leadership ends."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import NotLeader
from pyalluxio.journal.entries import PublicationEntry
from pyalluxio.master.ops.publication_state import Kind, Publication
from pyalluxio.ufs.limits import REQUESTS_KEY
from tests.support.master.master_harness import Disk
from tests.support.waiting import until

PER_S = 100


@pytest.mark.parametrize("change", ["delete", "rename", "clean up"])
async def test_a_former_leader_does_not_send_what_has_waited_for_a_limit(change: str) -> None:
    """The next leader repeats the change, and a user writes the path again: the late request would destroy his file."""
    disk = Disk(**{REQUESTS_KEY: str(PER_S)})
    async with disk.master() as cluster:
        info = await cluster.through_file("/f", b"12345")
        master = cluster.master.file_system
        stored = await disk.ufs.status("/data/f")
        assert stored is not None
        orphan = Publication(
            PublicationEntry(info.fileId, 7, Kind.IN_PLACE, info.mountId, "/f", 5, stored.content_hash or "")
        )
        if change == "clean up":
            await cluster.delete("/f", alluxioOnly=True)
            master.published.add(orphan)
        throttle = master.under_storages.throttles(info.mountId).requests
        assert throttle is not None
        take, waits = throttle.take, []

        async def take_slowly(user: str, amount: int) -> None:
            """Lose the leadership while the change waits; all but a deletion look at the file first."""
            waits.append(user)
            await take(user, amount)
            if len(waits) == (1 if change == "delete" else 2):
                cluster.journal.lose()

        throttle.take = take_slowly  # type: ignore[method-assign]
        if change == "clean up":
            call = asyncio.ensure_future(cluster.master.reconciler.look(orphan))
        else:
            call = asyncio.ensure_future(cluster.delete("/f") if change == "delete" else cluster.rename("/f", "/g"))
        await until(call.done)
        assert "/data/f" in disk.ufs.paths()
        assert isinstance(call.exception(), NotLeader)
