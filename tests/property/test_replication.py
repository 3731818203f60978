"""Copies of blocks while workers die, return and lose disks: enough of them within a minute, and never none."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.support.master.master_harness import Disk
from tests.support.master.replicated import FakeWorkers

from pyalluxio.master.replication.next_step import (
    Block,
    CopyTo,
    Lacking,
    LoadOn,
    MoveTo,
    RemoveFrom,
    Site,
    Wanted,
    next_step,
    separate_count,
)

MEDIA = ("MEM", "SSD")
WORKERS = range(1, 7)

sites = st.builds(
    Site,
    free_bytes=st.sampled_from([0, 100]),
    capacity_bytes=st.just(100),
    places=st.tuples(st.sampled_from(["h1", "h2", "h3"]), st.sampled_from(["", "r1", "r2"])),
    media=st.sampled_from([frozenset({"MEM"}), frozenset(MEDIA)]),
    group=st.sampled_from(["", "", "g1", "g2"]),
)
wishes = st.builds(
    lambda least, more, media, is_stored: Wanted(least, None if more is None else least + more, media, is_stored),
    least=st.integers(0, 4),
    more=st.none() | st.integers(0, 2),
    media=st.sampled_from([(), ("SSD",), MEDIA]),
    is_stored=st.booleans(),
)


@given(
    wanted=wishes,
    in_service=st.dictionaries(st.sampled_from(WORKERS), sites),
    copies=st.dictionaries(st.sampled_from(WORKERS), st.sampled_from(MEDIA)),
)
def test_every_block_comes_to_rest_with_the_copies_it_can_have(
    wanted: Wanted, in_service: Mapping[int, Site], copies: Mapping[int, str]
) -> None:
    """A rule that undoes what another one did would copy the same block for ever."""
    block = Block(1 << 24, 7, 50, dict(copies))
    for _ in range(30):
        step = next_step(block, wanted, in_service)
        if step is None or isinstance(step, Lacking):
            break
        held = dict(block.copies)
        counted = len(held.keys() & in_service.keys())
        separate = separate_count(held.keys() & in_service.keys(), in_service)
        match step:
            case CopyTo():
                assert step.source in held and step.target not in held
                held[step.target] = "MEM"
                assert separate_count(held.keys() & in_service.keys(), in_service) == separate + 1
            case LoadOn():
                assert wanted.is_stored and not held
                held[step.target] = "MEM"
            case MoveTo():
                assert held[step.target] != step.medium and step.medium in wanted.media
                held[step.target] = step.medium
            case RemoveFrom():
                del held[step.target]
                assert set(step.others) == held.keys() & in_service.keys()
                assert counted - 1 >= max(wanted.least, 0 if wanted.is_stored else 1)
                assert separate_count(step.others, in_service) >= wanted.least
        block = replace(block, copies=held)
    else:
        raise AssertionError(f"no end: {block}")
    counted = len(block.copies.keys() & in_service.keys())
    if copies or wanted.is_stored:
        separate = separate_count(block.copies.keys() & in_service.keys(), in_service)
        assert separate >= min(wanted.least, separate_count(in_service, in_service))
    if wanted.most is not None:
        assert counted <= max(wanted.most, wanted.least, 0 if wanted.is_stored else 1)


HOSTS = ("w1", "w2", "w3", "w4", "w5")
FILES = ("/a", "/b", "/c")
LEAST_MAX = 3
events = st.tuples(
    st.sampled_from(["die", "die", "stop", "return", "return empty", "lose disk", "replicate"]),
    st.sampled_from(HOSTS),
    st.sampled_from(FILES),
    st.integers(0, LEAST_MAX),
    st.sampled_from([-1, 0, 1]),
    st.sampled_from([0, 1, 7, 25, 61]),
)


@settings(deadline=None, max_examples=60)
@given(st.lists(events, min_size=1, max_size=12))
def test_copies_are_restored_within_a_minute_and_the_last_one_stays(
    happened: list[tuple[str, str, str, int, int, int]],
) -> None:
    """Files that were written to the cache only cannot be had again."""
    asyncio.run(_live_through(happened))


async def _live_through(happened: list[tuple[str, str, str, int, int, int]]) -> None:
    async with Disk().master() as cluster:
        workers = FakeWorkers(cluster)
        await workers.join(*HOSTS)
        blocks = {path: await workers.file(path, [host]) for path, host in zip(FILES, HOSTS, strict=False)}
        least = dict.fromkeys(FILES, 0)

        def is_spare(host: str) -> bool:
            """Return whether everything that a worker has is elsewhere, too."""
            others = [worker.blocks.keys() for name, worker in workers.by_host.items() if name != host]
            return all(any(block in held for held in others) for block in workers.by_host[host].blocks)

        def check_minimum() -> None:
            for path, block in blocks.items():
                holders = workers.holders(block)
                assert not holders or len(holders) >= least[path], f"{path} has {len(holders)} of {least[path]}"

        for what, host, path, minimum, more, pause_s in happened:
            worker = workers.by_host[host]
            alive_count = sum(each.is_alive for each in workers.by_host.values())
            if what in ("die", "stop") and worker.is_alive and alive_count > LEAST_MAX:
                worker.is_alive = False
                if what == "stop":
                    workers.registry.leave(workers.registry.live(worker.id))
            elif what.startswith("return") and not worker.is_alive:
                if what == "return empty" and is_spare(host):
                    worker.blocks.clear()
                await workers.join(host)
            elif what == "lose disk" and worker.is_alive and is_spare(host):
                worker.blocks.clear()
                await workers.join(host)
            elif what == "replicate":
                least[path] = minimum
                await cluster.set(
                    path, replicationMin=minimum, replicationMax=-1 if more == -1 else max(1, minimum + more)
                )
            for _ in range(pause_s):
                await workers.pass_time(1)
                for name, block in blocks.items():
                    assert any(block in each.blocks for each in workers.by_host.values()), f"{name} was deleted"
            if pause_s > 60:
                check_minimum()
        await workers.pass_time(61)
        check_minimum()
