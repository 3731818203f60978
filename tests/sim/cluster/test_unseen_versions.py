"""A deletion of a file that another program has replaced, after a listing, or while its leader dies at any moment."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from pyalluxio.errors import NotFound, OtherVersionKept
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from tests.sim.cluster.bucket import SCHEME
from tests.sim.cluster.scripted import Scripted
from tests.sim.cluster.workload import Client
from tests.support.scale import IS_FULL

KEY = "far/d/f"  # the usual checker does not follow it
DELAYS_MS = range(0, 60, 2 if IS_FULL else 10)


class InFront(Scripted):
    """The object that stays is no leak."""

    def is_file(self, key: str) -> bool:
        return key == KEY or super().is_file(key)


def delete_replaced(age: str, delay_s: float, *, recursive: bool, has_inode: bool) -> None:
    """Kill the leader so long after the call begins."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.bucket.store(KEY, b"old")
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far", properties={MAX_AGE: age})
        await admin.fs.read_bytes(f"/{KEY}")
        if has_inode:
            await admin.fs.get_status(f"/{KEY}")
        cluster.bucket.store(KEY, b"newer")
        cluster.after(delay_s, cluster.faults.kill, cluster.leader().process)
        with suppress(OtherVersionKept):
            await admin.fs.delete("/far/d" if recursive else f"/{KEY}", recursive=recursive)
        assert cluster.bucket.content(KEY) == b"newer", "the newer version is destroyed"

    InFront(script).run()


@pytest.mark.parametrize(("age", "recursive"), [("1min", False), ("immutable", True)])
def test_no_repetition_deletes_the_newer_version(age: str, recursive: bool) -> None:
    """The next leader completes the intent, and the client repeats its call, both without the user."""
    for delay_ms in DELAYS_MS:
        print("delay", delay_ms)
        delete_replaced(age, delay_ms / 1000, recursive=recursive, has_inode=True)


@pytest.mark.parametrize("recursive", [False, True])
@pytest.mark.parametrize("age", ["1min", "immutable"])
def test_a_new_leader_learns_what_a_worker_has_shown(age: str, recursive: bool) -> None:
    """Such an object has no inode, and its record no longer counts after a fail-over."""
    delete_replaced(age, 0.0, recursive=recursive, has_inode=False)


@pytest.mark.parametrize("recursive", [False, True])
@pytest.mark.parametrize("has_inode", [False, True])
@pytest.mark.parametrize(
    ("replaced_after_s", "is_read_again", "is_kept"), [(1, False, True), (1, True, False), (100, False, False)]
)
def test_a_listing_between_a_read_and_its_deletion_shows_no_version(
    replaced_after_s: float, is_read_again: bool, is_kept: bool, has_inode: bool, recursive: bool
) -> None:
    """A job had copied the old version, the leader listed its busy folder, and the job then destroyed the new one."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.bucket.store(KEY, b"old")
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far", properties={MAX_AGE: "1min"})
        await admin.fs.read_bytes(f"/{KEY}")
        if has_inode:
            await admin.fs.get_status(f"/{KEY}")
        await asyncio.sleep(replaced_after_s)
        cluster.bucket.store(KEY, b"newer")
        await asyncio.sleep(10)
        assert [each.length for each in await admin.fs.list_status("/far/d")] == [len(b"newer")]
        if is_read_again:
            assert await admin.fs.read_bytes(f"/{KEY}") == b"newer"
        for is_left in (is_kept, False):
            with suppress(OtherVersionKept, NotFound):
                await admin.fs.delete("/far/d" if recursive else f"/{KEY}", recursive=recursive)
            assert (KEY in cluster.bucket.objects) == is_left

    InFront(script).run()
