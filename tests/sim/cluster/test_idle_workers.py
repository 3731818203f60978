"""What a worker without work costs the leader, and that it still hears of everything as soon as one that polls."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable

import pytest

from pyalluxio.master.blocks.workers import WorkerRegistry
from pyalluxio.master.cluster.shares import Shares
from pyalluxio.master.cluster.worker_news import WorkerNews
from pyalluxio.master.ops.pin_ledger import FRACTION
from pyalluxio.master.persist.persistence import Persistence
from pyalluxio.obs.waits import WINDOW_S
from pyalluxio.worker.leases.renewals import IDLE_AFTER_S
from pyalluxio.worker.masters.pins import PinList
from tests.sim.cluster.data_set import OTHERS, PATHS, Site
from tests.sim.cluster.workload import key_of

POLLED = ("GetPinnedFileIds", "SyncShares", "FileSystemHeartbeat")
WITHIN_S = 1.3  # the pause of a poll, and some round trips
FILE = "/far/file"


def run(script: Callable, *, has_readers: bool) -> None:
    """With shares, as in secure mode. A worker keeps its lease running for a minute after its last reader."""

    async def prepared(site: Site) -> None:
        await site.own([*PATHS, *OTHERS])
        await asyncio.sleep(WINDOW_S if has_readers else IDLE_AFTER_S)  # it reports its waits for that long
        await script(site)

    site = Site(prepared)
    site.properties[FRACTION] = "0.5"
    site.run()


async def calls_per_s(site: Site, duration_s: float = 20.0) -> dict[str, float]:
    """Return those of one worker."""
    before = site.calls()
    await asyncio.sleep(duration_s)
    made: Counter[str] = site.calls() - before
    return {name: made[name] / duration_s / len(site.workers) for name in (*POLLED, "RenewLease", "BlockHeartbeat")}


async def soon(site: Site, what: str, is_done: Callable[[], object], within_s: float = WITHIN_S) -> None:
    until_s = site.now_s + within_s
    while not is_done():
        assert site.now_s < until_s, f"{what} takes more than {within_s} s"
        await asyncio.sleep(0.02)
    await asyncio.sleep(3.3)  # all are idle again, and the next change meets another moment of their pauses


@pytest.mark.parametrize("has_readers", [True, False])
def test_an_idle_worker_makes_one_call_at_a_time(has_readers):
    """Each made 5.4 calls a second, so the workers of some large hosts took a core of the leader."""

    async def script(site: Site) -> None:
        rates = await calls_per_s(site)
        assert not any(map(rates.get, POLLED)), rates
        assert sum(rates.values()) <= (1.65 if has_readers else 1.1), rates
        assert not any(worker.is_silent for worker in site.serving_master().block_master.registry._workers.values())

    run(script, has_readers=has_readers)


def test_a_leader_without_news_is_polled(monkeypatch):
    """During an upgrade from 0.6, nothing would be persisted or pinned, and all workers would count as lost."""
    monkeypatch.setattr(WorkerNews, "fill", lambda *_: None)

    async def script(site: Site) -> None:
        rates = await calls_per_s(site, 10.0)
        assert all(0.85 <= rates[name] <= 1.1 for name in (*POLLED, "BlockHeartbeat")), rates

    run(script, has_readers=True)


async def change_everything(site: Site) -> None:
    master = site.serving_master()
    stores = [worker.blocks.store for worker in site.workers.values()]
    registry = master.block_master.registry
    await site.fs.write_bytes(FILE, b"content", write_type="ASYNC_THROUGH")
    await soon(site, "persisting", lambda: site.bucket.content(key_of(FILE)), WITHIN_S + 0.5)
    inode = master.file_system.inode_at(FILE)
    await site.fs.set_attribute(FILE, pinned=True)
    await soon(site, "a pin", lambda: all(inode.id in store.master_pins for store in stores))
    await site.fs.set_attribute(FILE, pinned=False)
    await soon(site, "the end of a pin", lambda: not any(inode.id in store.master_pins for store in stores))
    await site.fs.quotas.set(user="ann", cached=1000)
    await soon(site, "a quota", lambda: all("ann" in store.shares.rules.users for store in stores))
    await site.fs.delete(FILE)
    await soon(site, "freeing", lambda: not any(store.has_blocks_of(inode.id) for store in stores))
    owned = sum(worker.owned.block_count for worker in registry._workers.values())
    await site.workers["w1"].blocks.remove(site.workers["w1"].catalog.rows("/")[0][1].block_id)
    await soon(site, "a report", lambda: sum(each.owned.block_count for each in registry._workers.values()) < owned)
    site.workers["w1"].process.pause(20.0)
    await soon(site, "noticing silence", lambda: any(each.is_silent for each in registry._workers.values()), 6.1)


@pytest.mark.parametrize("has_readers", [True, False])
def test_changes_take_effect_as_soon_as_with_polling(has_readers):
    """A pinned file would be evicted meanwhile, and a written one would stay on a single disk for longer."""
    run(change_everything, has_readers=has_readers)


BUGS = {
    "persisting": (Persistence, "may_have_orders", lambda self, worker_id: worker_id not in self._asked_ms),
    "a pin": (PinList, "_differs", lambda *_: False),
    "a quota": (Shares, "mark", lambda _: 1),
    "freeing": (WorkerRegistry, "needs_heartbeat", lambda *_: False),
}


@pytest.mark.parametrize("what", BUGS)
def test_news_that_leave_something_out_are_noticed(what, monkeypatch):
    """The test above would pass whatever the news say."""
    monkeypatch.setattr(*BUGS[what])
    with pytest.raises(AssertionError, match=f"{what} takes more than"):
        run(change_everything, has_readers=True)
