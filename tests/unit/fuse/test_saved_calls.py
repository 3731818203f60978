"""When a mount opens a file by a status that it has, and when it lists a page instead of looking names up."""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import Any

import pytest

from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo, WorkerAddress
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.errors import InvalidArgument
from pyalluxio.fuse.inodes import kept_statuses, lookups_ahead
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.kept_statuses import KeptStatuses
from pyalluxio.fuse.inodes.lookups_ahead import LookupsAhead
from pyalluxio.fuse.inodes.nodes import Node, Nodes
from pyalluxio.fuse.kernel.options import parse

CACHED = BlockInfo(1, 1, 0, (BlockLocation(1, WorkerAddress("w", 1, 1), "MEM", "MEM"),))
NAMES = [f"{number:05}" for number in range(5000)]


def status_of(name: str, **more: Any) -> FileInfo:
    return FileInfo(1, name, f"/{name}", False, 1, 0o644, "bob", "g", blocks=(CACHED,))._replace(**more)


@pytest.fixture
def nodes() -> Nodes:
    made = Nodes("/", Attributes.of(status_of("", is_directory=True)), 0)
    made.root.was_listed, made.root.opened_s = True, 10
    return made


def listed(nodes: Nodes, statuses: KeptStatuses, status: FileInfo, asked_s: float = 10) -> Node:
    node = nodes.add(nodes.root, status.name, Attributes.of(status), asked_s)
    statuses.keep(node, status, asked_s)
    return node


@pytest.mark.parametrize(
    ("facts", "since_s", "is_used"),
    [
        pytest.param({}, 9, True, id="young"),
        pytest.param({}, 10, False, id="expired"),
        pytest.param({"is_volatile": True}, 9, False, id="under a short maximum age"),
        pytest.param({"blocks": (CACHED, BlockInfo(2, 1, 1))}, 9, False, id="partly cached"),
        pytest.param({"is_completed": False}, 9, False, id="incomplete"),
        pytest.param({"mode": 0o640}, 9, False, id="only for a group"),
        pytest.param({"mode": 0o400, "owner": "ann"}, 9, True, id="the user's own"),
        pytest.param({"last_access_time_ms": -1}, 9, False, id="not read for long"),
    ],
)
def test_which_listed_files_are_opened_without_a_call(
    nodes: Nodes, facts: dict[str, Any], since_s: float, is_used: bool
) -> None:
    statuses, status = KeptStatuses(5, "ann"), status_of("f", **facts)
    assert statuses.find(listed(nodes, statuses, status), "/f", since_s, 0) == (status if is_used else None)


def test_kept_statuses_are_bounded_by_blocks_and_by_age(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    """Kernels before 6.18 do not forget nodes on request, and a status is larger than its node."""
    monkeypatch.setattr(kept_statuses, "BLOCKS_MAX", 100)
    statuses = KeptStatuses(5, "ann")
    for name in NAMES[:200]:
        listed(nodes, statuses, status_of(name, blocks=(CACHED,) * 4))
    assert len(statuses) == 25
    listed(nodes, statuses, status_of("later"), asked_s=20)
    assert len(statuses) == 1


def costs(directory: Node, names: Iterable[str], step_s: float = 0.0) -> tuple[int, int]:
    """Look names up as a mount does; return the calls, and the entries that were listed."""
    ahead, calls, entries = LookupsAhead(1.0), 0, 0
    for number, name in enumerate(names):
        now_s, run = 1 + number * step_s, ahead.follow(directory, name)
        if run is not None and (status := ahead.answer(run, directory, now_s)) is not None:
            assert status.name == name and now_s - run.asked[0] < 1.0
            continue
        calls += 1
        if run is not None and (count := ahead.entries_to_request(run)):
            run.take_page([status_of(each) for each in NAMES[int(name) + 1 :][:count]], (now_s, OwnChanges.latest))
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
