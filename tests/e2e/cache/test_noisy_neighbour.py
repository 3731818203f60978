"""One user scans three times the cache, pins all he can and floods the master; a benchmark has the times."""

from __future__ import annotations

import asyncio
import os
import signal
import urllib.request
from collections.abc import Iterator
from contextlib import AsyncExitStack

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.wire.auth.tls import Tls, client_context
from tests.support.e2e import cluster, neighbours
from tests.support.e2e.neighbours import Neighbours, calls, pipe

pytestmark = pytest.mark.e2e

CACHE_MB = 16
LINKS, CALLS_PER_LINK = 4, 300


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Neighbours]:
    with neighbours.running(tmp_path_factory.mktemp("neighbours"), CACHE_MB, {cluster.PROCESSES: "2"}) as running:
        yield running


def test_scan_and_pins_leave_another_user_her_hits(site: Neighbours) -> None:
    """One team's job would empty the cache of all others."""
    hits = []
    with FileSystem(properties=site.properties("bob")) as bob:
        assert 0 < neighbours.pin_all(bob, site.bobs) < CACHE_MB
        for begin in range(0, len(site.bobs), CACHE_MB):
            for path in site.bobs[begin : begin + CACHE_MB] * 2:  # twice, so that the cache admits them
                bob.read_bytes(path)
            for path in site.anns:
                hits.append(site.is_cached(path))
                site.ann.read_bytes(path)
    assert sum(hits) >= 0.9 * len(hits)


async def test_change_overtakes_a_flood_of_changes(site: Neighbours) -> None:
    """A user's commit would wait for the whole backlog of another one, in the sockets and in the commit queue.

    The master is paused while all calls arrive, hers last. The ids of the directories show the order of its work.
    """
    servers = site.site.cluster
    async with AsyncExitStack() as stack:
        bobs = [await stack.enter_async_context(pipe(servers.address, site.properties("bob"))) for _ in range(LINKS)]
        ann = await stack.enter_async_context(pipe(servers.address, site.properties("ann")))
        os.kill(servers.master.pid, signal.SIGSTOP)
        try:
            for link, bob in enumerate(bobs):
                bob.send(calls("CreateDirectory", [{"path": f"/bob/d{link}-{each}"} for each in range(CALLS_PER_LINK)]))
            ann.send(calls("CreateDirectory", [{"path": "/ann/d"}]))
        finally:
            os.kill(servers.master.pid, signal.SIGCONT)
        await asyncio.gather(ann.receive(1), *(bob.receive(CALLS_PER_LINK) for bob in bobs))
        assert not any(each.error_count for each in (ann, *bobs))
    hers = site.ann.get_status("/ann/d").file_id
    his = [each.file_id for each in site.ann.list_status("/bob") if each.is_directory]
    assert len(his) == LINKS * CALLS_PER_LINK
    assert sum(each < hers for each in his) <= len(his) // 10
    port = servers.master.properties["alluxio.master.web.port"]
    tls = Tls.named(site.site.node.get)
    assert tls is not None
    address = f"https://{cluster.HOST}:{port}/metrics/prometheus/"
    with await asyncio.to_thread(urllib.request.urlopen, address, timeout=30, context=client_context(tls)) as page:
        assert 'alluxio_rpc_queue_wait_seconds_total{user="bob"}' in page.read().decode()
