"""What three real masters spend on a thousand workers and ten thousand clients, which `imitation.py` plays."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from functools import partial

from tests.support.ports import free_port

from pyalluxio.ids import block_id

from bench.bucket import FOLDER_KEYS
from bench.imitation import Plan, imitate
from bench.loads.many_files import FIRST_CONTAINER, FullCache, path_of
from bench.meters import cost_of, memory_bytes
from bench.runner import Cell, Way, benchmark
from bench.site import Child, Site

WORKERS, CLIENTS, FOLDERS = 1000, 10_000, 50
WARM_UP_S, MEASURED_S, WEEK_MS = 70, 20, 7 * 86_400_000


def imitated(site: Site, load: str) -> tuple[FullCache, list[Child]]:
    """Start the masters, a process for the workers, and one for the clients."""
    cache, count = site.enter_context(FullCache(site.scale, {})), site.scaled(WORKERS)
    cache.fill(site.scaled(FOLDERS) * FOLDER_KEYS, unread_ms=WEEK_MS)
    cache.start_masters()
    cache.set_age("default" if load == "default" else "immutable")
    masters = sorted(cache.quorum.masters, key=lambda each: each is not cache.cluster.master)
    ports = [int(each.properties["alluxio.master.rpc.port"]) for each in masters]
    files = [
        {path_of(number): block_id(FIRST_CONTAINER + number, 0) for number in cache.numbers[first::count]}
        for first in range(count)
    ]
    children = []
    for plan in (
        Plan(ports, free_port(), files, 0, count, load == "default"),
        Plan(ports, 0, [], site.scaled(CLIENTS), count),
    ):
        children.append(site.child(imitate, plan))
        children[-1].receive()
        cache.fs.get_status(path_of(0))  # waits for the end of safe mode
    return cache, children


@benchmark({"ours": Way("pyalluxio", imitated)}, loads=("immutable", "default"), is_fresh=True)
def many_workers(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The masters' CPU time under 1,000 workers, 10,000 clients, and the reports of a million hits a second.

    The hard limit of open files must be 20,000 or more.
    """
    cache, children = way.start(site, load)

    def counts_after(duration_s: float) -> Counter[str]:
        time.sleep(duration_s)
        counts: Counter[str] = Counter()
        for child in children:
            counts.update(child.ask(None))
        return counts

    counts_after(0)
    counts_after(site.scaled(WARM_UP_S, 5))
    leader = cache.cluster.master
    standby = next(each for each in cache.quorum.masters if each is not leader)
    pids = {"the leader": [leader.pid], "a standby": [standby.pid], "the imitation": [each.pid for each in children]}
    cost = cost_of(partial(counts_after, site.scaled(MEASURED_S, 3)), pids)
    for role in pids:
        yield Cell(role, load, cost.cpu_s[role] / cost.wall_s, "{:.2f}", "cores")
    for name, count in sorted(cost.result.items()):
        yield Cell(name, load, count / cost.wall_s, "{:,.0f}", "each second, at all masters")
    yield Cell("the leader", load, memory_bytes(leader.pid, "RssAnon") / 1e6, "{:,.0f} MB", "memory")
