"""Statuses that a process may reuse, and the files that it may open by them."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.client import status_cache
from pyalluxio.client.file_info import AclEntry, BlockInfo, BlockLocation, FileInfo, WorkerAddress
from pyalluxio.client.status_cache import Kept, StatusCache

CACHED = BlockInfo(1, 1, 0, (BlockLocation(1, WorkerAddress("w", 1, 1), "MEM", "MEM"),))
FILE = FileInfo(1, "f", "/f", False, 1, 0o644, "bob", "g", blocks=(CACHED,))


@pytest.mark.parametrize(
    ("facts", "may_open"),
    [
        pytest.param({}, True, id="readable by all"),
        pytest.param({"blocks": (CACHED, BlockInfo(2, 1, 1))}, False, id="partly cached"),
        pytest.param({"is_completed": False}, False, id="incomplete"),
        pytest.param({"mode": 0o640}, False, id="only for a group"),
        pytest.param({"acl": (AclEntry("user", "ann", "---"),)}, False, id="with an access control list"),
        pytest.param({"mode": 0o400, "owner": "ann"}, True, id="the user's own"),
        pytest.param({"last_access_time_ms": -1}, False, id="not read for long"),
    ],
)
def test_which_listed_files_may_be_opened(facts: dict[str, Any], may_open: bool) -> None:
    """A listing proves neither that the user may read a file, nor that it may pass through the directory."""
    kept = Kept(FILE._replace(**facts), 0)
    assert kept.may_open("ann", 0, was_opened=False, was_directory_entered=True) == may_open
    assert not kept.may_open("ann", 0, was_opened=False, was_directory_entered=False)


def test_no_late_answer_brings_an_old_status_back() -> None:
    """Replies overtake each other, and one that was requested before a chmod would undo it."""
    cache = StatusCache(5)
    cache.keep(FILE, 10)
    cache.keep(FILE._replace(length=2), 9)
    assert (cache.find("/f", 14), cache.find("/f", 15)) == ((FILE, 10), None)
    cache.keep(FILE._replace(is_volatile=True), 11)
    assert cache.find("/f", 11) is None
    cache.clear(13)
    cache.keep(FILE, 12)
    assert cache.find("/f", 13) is None


def test_a_cache_is_bounded_by_blocks_and_by_age(monkeypatch: pytest.MonkeyPatch) -> None:
    """A walk through millions of files must not fill the memory."""
    monkeypatch.setattr(status_cache, "BLOCKS_MAX", 100)
    cache = StatusCache(5)
    for number in range(200):
        cache.keep(FILE._replace(path=f"/{number}", blocks=(CACHED,) * 4), 10)
    assert len(cache) == 25
    cache.keep(FILE, 20)
    assert len(cache) == 1
