"""A listing goes only to the workers that have used its folder, and still ends every old answer there."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from pyalluxio.master.leases.loans import Loans
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import folder_bit, has_slot
from pyalluxio.worker.leases import folder_leases
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.folder_leases import FolderLeases, UsedFolders
from pyalluxio.worker.objects.owner_service import OwnerService
from tests.sim.cluster.data_set import Site
from tests.sim.cluster.workload import key_of

TOP = "/far/many"
READ = [f"{TOP}/read{number}" for number in range(10)]
UNREAD = [f"{TOP}/unread{number}" for number in range(12)]
DEEP = f"{TOP}/upper/lower/0"
PAGES = 2  # of a small folder, since the simulated bucket ends each listing with an empty one


def run(script: Callable[[Site], Awaitable[None]], worker_count: int = 2) -> None:
    """Begin when all workers have a lease of the whole tree. Most folders have no object of most workers."""
    crowded = [f"{TOP}/crowd{number % 8}/{number}" for number in range(12 * worker_count)]
    read = [*crowded, *(f"{folder}/0" for folder in READ), DEEP]

    async def prepared(site: Site) -> None:
        await site.own(read)
        loans = site.serving_master().recalls.ledger.loans
        assert [each.tops for each in loans.values()] == [[TOP]] * worker_count
        await script(site)

    site = Site(prepared, "1h")
    site.worker_counts = (worker_count,)
    for path in (*read, *(f"{folder}/0" for folder in UNREAD), *(f"{each}/1" for each in (*READ, *UNREAD))):
        site.bucket.preload(key_of(path), path.encode(), age_s=3600)
    site.bucket.preload(key_of(f"{TOP}/upper/1"), b"1", age_s=3600)
    site.run()


async def calls_of_listings(site: Site, folders: list[str], *, with_ids: bool = False) -> int:
    before = site.calls()
    assert all(await asyncio.gather(*(site.listed(folder, with_ids=with_ids) for folder in folders)))
    return (site.calls() - before)["ComparePage"]


@pytest.mark.parametrize("worker_count", [2, 6])
def test_a_listing_costs_no_more_with_more_workers(worker_count):
    """Each page went to every worker, so a walk through small folders took 128 calls for each on some large hosts."""

    async def script(site: Site) -> None:
        assert await calls_of_listings(site, UNREAD[:1]) == worker_count  # each says which folders it has used
        assert [await calls_of_listings(site, [folder]) for folder in UNREAD[1:4]] == [0, 0, 0]
        assert [await calls_of_listings(site, [folder]) for folder in READ[:3]] == [PAGES] * 3
        before = site.calls()
        await calls_of_listings(site, UNREAD[4:8], with_ids=True)
        made = site.calls() - before
        assert made["HandOver"] + made["ComparePage"] <= 5, made  # for the names of the folders themselves

    run(script, worker_count)


def test_listings_share_the_calls_to_a_busy_worker():
    """A walk with many threads would cost the leader a call for each page and worker."""

    async def script(site: Site) -> None:
        await site.listed(TOP, with_ids=False)
        await asyncio.gather(*(site.fs.get_status(folder) for folder in READ))
        for worker in site.workers.values():
            worker.process.pause(1.0)
        assert await calls_of_listings(site, READ) <= PAGES * len(READ) // 2

    run(script)


async def narrow(site: Site, unread: str) -> None:
    await asyncio.sleep(2.0)
    await site.listed(unread, with_ids=False)


async def delete_and_list(site: Site, what: str, deleted: list[str], folders: list[str]) -> None:
    """Another program deletes objects that workers own. Once listings have shown that, no reader may get them."""
    for path in deleted:
        site.bucket.remove(key_of(path))
    listings = await asyncio.gather(*(site.listed(folder, with_ids=False) for folder in folders))
    assert listings == [[f"{folder}/1"] for folder in folders]
    assert await site.read(deleted) == [None] * len(deleted), f"a reader goes back {what}"


async def in_a_new_folder(site: Site) -> None:
    await narrow(site, UNREAD[0])
    await site.own([path := f"{UNREAD[1]}/0"])
    await delete_and_list(site, "in a new folder", [path], [UNREAD[1]])


async def in_a_subfolder(site: Site) -> None:
    await narrow(site, UNREAD[0])
    await delete_and_list(site, "in a subfolder", [DEEP], [f"{TOP}/upper"])


async def after_a_restart(site: Site) -> None:
    for worker in site.workers.values():
        worker.stop()
    await asyncio.sleep(1.0)
    await site.until_available()
    await narrow(site, UNREAD[0])
    await delete_and_list(site, "after a restart", [f"{folder}/0" for folder in READ], READ)


async def after_a_fail_over(site: Site) -> None:
    await narrow(site, UNREAD[0])
    await site.fail_over()
    await in_a_new_folder(site)


async def in_a_shared_call(site: Site) -> None:
    await site.listed(TOP, with_ids=False)
    await asyncio.gather(*(site.fs.get_status(folder) for folder in READ))
    for worker in site.workers.values():
        worker.process.pause(1.0)
    await delete_and_list(site, "in a shared call", [f"{folder}/0" for folder in READ], READ)


@pytest.mark.parametrize(
    "script", [in_a_new_folder, in_a_subfolder, after_a_restart, after_a_fail_over, in_a_shared_call]
)
def test_no_reader_goes_back(script):
    """A worker that has missed a listing would serve a file whose deletion a program has seen."""
    run(script)


def test_a_worker_of_the_last_release_gets_every_page(monkeypatch):
    """It ignores the further pages of a call, and would keep serving what they lack."""
    monkeypatch.setattr(OwnerService, "compare_page", lambda self, request, call: self._compare(request))
    run(in_a_shared_call)


def test_a_worker_with_too_many_folders_gets_every_page(monkeypatch):
    """Its filter lacks some of the folders in which it has objects."""
    monkeypatch.setattr(folder_leases, "USED_MAX", 4)

    async def script(site: Site) -> None:
        await narrow(site, UNREAD[0])
        await delete_and_list(site, "in a folder beyond the limit", [f"{folder}/0" for folder in READ], READ)

    run(script)


def _add_without_parents(self: UsedFolders, folder: str) -> None:
    self.folders.add(folder)
    self.bits[folder_bit(folder) >> 3] |= 1 << (folder_bit(folder) & 7)


def _may_use_by_filter(self: Loans, folder: str) -> bool:
    return not self._narrowed_number or has_slot(self._used_folders, folder_bit(folder))


def _resume_without_folders(self: Catalog, *arguments, resume=Catalog.resume) -> None:
    resume(self, *arguments)
    self.leases.used = UsedFolders()


async def _compare_only_first(self: OwnerService, request: pb.Page, call) -> pb.OwnerResponse:
    reply = await self._compare(request)
    reply.more.extend(pb.OwnerResponse() for _ in request.more)
    return reply


BUGS = {
    "leases outlive their narrowing": (in_a_new_folder, FolderLeases, "narrow", lambda self: bytes(self.used.bits)),
    "filter outlives a later lease": (in_a_new_folder, Loans, "may_use", _may_use_by_filter),
    "folders above are not used": (in_a_subfolder, UsedFolders, "add", _add_without_parents),
    "saved rows use no folders": (after_a_restart, Catalog, "resume", _resume_without_folders),
    "further pages are not compared": (in_a_shared_call, OwnerService, "compare_page", _compare_only_first),
}


@pytest.mark.parametrize("bug", BUGS)
def test_planted_bug_is_found(bug, monkeypatch):
    """The scripts would pass whatever the rules do."""
    script, *change = BUGS[bug]
    monkeypatch.setattr(*change)
    with pytest.raises(AssertionError, match="a reader goes back"):
        run(script)
