"""When the open of a mounted file brings its content, and when a page is listed instead of single lookups."""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import Any

import pytest

from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo, WorkerAddress
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.errors import InvalidArgument
from pyalluxio.fuse.inodes import lookups_ahead
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.lookups_ahead import LookupsAhead
from pyalluxio.fuse.inodes.nodes import Node, Nodes
from pyalluxio.fuse.inodes.page_cache import HELD_BYTES_MAX, PageCache
from pyalluxio.fuse.kernel.options import parse

CACHED = BlockInfo(1, 1, 0, (BlockLocation(1, WorkerAddress("w", 1, 1), "MEM", "MEM"),))
NAMES = [f"{number:05}" for number in range(5000)]


def status_of(name: str, **more: Any) -> FileInfo:
    return FileInfo(1, name, f"/{name}", False, 1, 0o644, "bob", "g", blocks=(CACHED,))._replace(**more)


@pytest.fixture
def nodes() -> Nodes:
    made = Nodes("/", Attributes.of(status_of("", is_directory=True)), 0)
    made.root.was_listed = True
    return made


def test_opens_bring_contents_only_while_the_kernel_reads_them(nodes: Nodes) -> None:
    """An epoch from the page cache would transfer every file, or one beyond it need two round trips for each."""
    cache = PageCache()
    files = [nodes.add(nodes.root, name, Attributes.of(status_of(name, length=9)), 0) for name in NAMES[:3]]

    def epoch(read_bytes: int) -> list[tuple[int, int]]:
        brought_and_served = []
        for node in files:
            brought, before = cache.bytes_to_bring(node), node.read_bytes
            node.read_bytes += read_bytes
            brought_and_served.append((brought, cache.note_close(node, before, 0.001)))
        return brought_and_served

    assert epoch(9) == [(9, 0)] * 3
    assert epoch(0) == [(0, 9)] * 3
    assert epoch(9) == [(0, 0), (9, 0), (9, 0)]
    cache.held_bytes = HELD_BYTES_MAX
    assert epoch(9) == [(0, 0)] * 3


def test_a_short_look_at_a_large_file_does_not_count_as_all_of_it(nodes: Nodes) -> None:
    cache, node = PageCache(), nodes.add(nodes.root, "f", Attributes.of(status_of("f", length=1 << 30)), 0)
    assert cache.bytes_to_bring(node) == cache.note_close(node, 0, 1) == 0
    node.read_bytes = 3 << 30
    assert [cache.note_close(node, node.read_bytes, open_s) for open_s in (0.0001, 1)] == [1_000_000, 1 << 30]


def costs(directory: Node, names: Iterable[str], step_s: float = 0.0) -> tuple[int, int]:
    """Look names up as a mount does; return the calls, and the entries that were listed."""
    ahead, calls, entries = LookupsAhead(1.0), 0, 0
    for number, name in enumerate(names):
        now_s, run = 1 + number * step_s, ahead.follow(directory, name)
        if run is not None and (kept := ahead.answer(run, directory, f"/{name}", now_s)) is not None:
            assert kept.status.name == name and now_s - kept.asked_s < 1.0
            continue
        calls += 1
        if run is not None and (count := ahead.entries_to_request(run)):
            run.take_page([status_of(each) for each in NAMES[int(name) + 1 :][:count]], now_s, OwnChanges.latest)
            calls, entries = calls + 1, entries + count
    return calls, entries


def test_a_walk_takes_few_calls_and_other_readers_waste_little(nodes: Nodes) -> None:
    assert costs(nodes.root, NAMES)[0] < 40
    calls, entries = costs(nodes.root, NAMES, step_s=0.02)  # pages expire before their end
    assert calls < len(NAMES) / 15 and entries < 2.5 * len(NAMES)
    assert costs(nodes.root, random.Random(1).sample(NAMES, len(NAMES)))[1] <= 2 * lookups_ahead.PAGE_ENTRIES_MIN
    assert costs(nodes.root, NAMES[::50])[1] <= 2 * len(NAMES[::50])
    nodes.root.was_listed = False  # the master might have to load all of it from a bucket
    assert costs(nodes.root, NAMES) == (len(NAMES), 0)


def test_no_page_hides_a_change_of_this_process(nodes: Nodes) -> None:
    def changing() -> Iterable[str]:
        for name in NAMES[:100]:
            OwnChanges.record()
            yield name

    assert costs(nodes.root, changing())[0] >= 100


def test_open_timeout_is_the_default_of_the_kernels_timeouts() -> None:
    options = parse(["open_timeout=600,attr_timeout=2"])
    assert (options.open_timeout, options.entry_timeout, options.attr_timeout) == (600, 600, 2)
    assert parse(["ro,attr_timeout=600,entry_timeout=600"]).open_timeout == 0
    with pytest.raises(InvalidArgument, match="open_timeout cannot be used with impersonate"):
        parse(["impersonate,open_timeout=5"])
