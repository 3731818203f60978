"""What a master is at: nothing private, no more work than a page is worth, and what to do about what is stuck."""

from __future__ import annotations

import re

import pytest

from pyalluxio.journal.entries import TO_BE_PERSISTED, UpdateInodeEntry
from pyalluxio.master.persist.persistence import Attempt, PersistHistory
from pyalluxio.master.rpc.calls_under_way import SlowCall
from pyalluxio.web.sources.master_facts import Persists
from pyalluxio.web.views import cached
from pyalluxio.web.views.calls import calls
from tests.support.web.activity_site import Site
from tests.support.web.cluster_facts import Answer


def shown(answer: Answer) -> list[str]:
    assert answer.status == 200
    return re.findall(r"<bdi>(/.*?)</bdi>", answer.text)


async def test_files_in_the_cache(monkeypatch: pytest.MonkeyPatch) -> None:
    """One of which a block is missing is read from the under storage, and is not there."""
    site = Site()
    for number in range(5):
        site.cache(f"/f{number}", [64 << 20, 5])
    site.cache("/closed/f", [5])
    info = site.namespace.completed_file("/half", [64 << 20, 5])
    site.blocks.add(site.place, info.block_ids[:1])
    answer = await site.ask("/data")
    assert shown(answer) == [f"/f{number}" for number in range(5)]
    assert "1 more is not readable by everyone" in answer.text
    monkeypatch.setattr(cached, "ROWS_MAX", 2)
    found, address = [], "/data"
    while address:
        answer = await site.ask(address)
        found += shown(answer)
        following = re.search(r'<a href="([^"]*)" rel="next"', answer.text)
        address = "" if following is None else following[1]
    assert found == [f"/f{number}" for number in range(5)]


async def test_files_to_be_persisted_and_why_they_are_not() -> None:
    site = Site()
    history = PersistHistory()
    for path in ("/a", "/b", "/closed/c"):
        info = site.namespace.completed_file(path, [5])
        site.namespace.emit(UpdateInodeEntry(id=info.file_id, persistence_state=TO_BE_PERSISTED))
        history.add(Attempt(info.file_id, path, site.namespace.now_ms, f"The bucket refuses {path}."))
        site.persists = Persists(3, (info.file_id,), history)
    answer = await site.ask("/persisting")
    assert "The bucket refuses /a." in answer.text
    assert "/closed/c" not in answer.text
    assert "1 more is not readable by everyone" in answer.text
    assert "3 wait." in answer.text
    site.persists = None
    answer = await site.ask("/persisting", own=1)
    assert shown(answer) == ["/a", "/b"]
    assert "Only the leader knows" in answer.text


def test_stuck_calls_say_what_to_do() -> None:
    site = Site()
    waiting = [
        SlowCall("ListStatus", "/mnt/x", "ann", 75.0, waits_for="its under storage"),
        SlowCall("GetStatus", "/closed/f", "bob", 0.1),
    ]
    with site.view() as context:
        view = calls(context, waiting, [SlowCall("Rename", "/a", "ann", 2.5, ended_s=90.0)], 2, 100.0)
    assert [(row.path, row.took, row.is_stuck) for row in view.waiting] == [
        ("/mnt/x", "1 min 15 s", True),
        ("", "0.1 s", False),
    ]
    assert (view.slow[0].took, view.slow[0].ended) == ("2.5 s", "10 s ago")
    assert "wait for an under storage" in view.advice[0]


async def test_a_standby_says_who_has_calls() -> None:
    assert "This master does not serve clients" in (await Site().ask("/calls", own=1)).text
    assert "none of them stuck" in (await Site().ask("/calls")).text
