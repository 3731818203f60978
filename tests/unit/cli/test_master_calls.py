"""How long a command waits while no master leads: the user sees why, and until when."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Coroutine
from typing import Any

import pytest

from pyalluxio.cli import master_calls
from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.client.masters.outage import Outage, Search
from pyalluxio.errors import AlluxioError, Unavailable, Unreachable
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress


class Clock:
    now_s = 100.0

    def __call__(self) -> float:
        return self.now_s


def view_of(reason: str) -> QuorumView:
    return QuorumView({"m1:19998": pb.GetQuorumInfoPResponse(answeredBy="m1:19200", noLeaderReason=reason)})


async def waiting(clock: Clock, capsys: pytest.CaptureFixture[str], *, prints_wait: bool, steps: list[float]) -> str:
    """Look for a master that never comes, the clock at each of `steps` in turn; return the messages."""
    outage = Outage(clock)
    asked = asyncio.Event()

    async def work() -> None:
        search = Search(outage)
        search.looks()
        for waited_s in steps:
            clock.now_s = 100.0 + waited_s
            await asyncio.wait_for(asked.wait(), 30)
            asked.clear()
        await asyncio.Event().wait()

    async def look() -> QuorumView:
        asked.set()
        return view_of("No leader: 1 of 3 members can be reached, 2 are needed; m2:19200, m3:19200 do not answer.")

    with pytest.raises(AlluxioError) as caught:
        await master_calls.patiently(work(), outage, look, gives_up_after_s=30.0, prints_wait=prints_wait)
    assert isinstance(caught.value, Unavailable)
    assert str(caught.value).startswith("No master leads: 1 of 3 members can be reached")
    return capsys.readouterr().err


async def test_who_waits_is_reported_why_and_until_when(capsys: pytest.CaptureFixture[str]) -> None:
    """`fs ls` without a majority was silent for two minutes."""
    told = await waiting(Clock(), capsys, prints_wait=True, steps=[3.5, 30.0])
    assert told.count("\n") == 1
    assert told.startswith(
        "No master leads: 1 of 3 members can be reached, 2 are needed; m2:19200, m3:19200 do not answer; "
    )
    assert "; retrying until " in told
    assert told.endswith(" (Ctrl-C stops).\n")


@pytest.mark.parametrize(
    ("is_serving", "expected"),
    [
        (False, "m1:19200 leads, but does not serve yet: it is bringing its state up to date."),
        (True, "m1:19200 leads and serves, but did not answer this command in time; try again."),
    ],
)
async def test_a_leader_that_serves_no_one_is_named(*, is_serving: bool, expected: str) -> None:
    """One that replays its log for long "follows" itself: `No master leads: m1 follows m1, which is not named`."""
    clock = Clock()
    outage = Outage(clock)
    row = pb.QuorumServerInfo(serverAddress=NetAddress(host="m1", rpcPort=19200), isLeader=True)
    answer = pb.GetQuorumInfoPResponse(answeredBy="m1:19200", isServing=is_serving, serverInfo=[row])

    async def work() -> None:
        Search(outage).looks()
        clock.now_s += 8.0
        await asyncio.Event().wait()

    async def look() -> QuorumView:
        return QuorumView({"m1:19998": answer}, {"m2:19998": Unreachable("Cannot reach m2:19998")})

    with pytest.raises(Unavailable) as caught:
        await master_calls.patiently(work(), outage, look, gives_up_after_s=4.0, prints_wait=False)
    assert str(caught.value) == expected


async def test_a_report_only_gives_the_reason(capsys: pytest.CaptureFixture[str]) -> None:
    assert await waiting(Clock(), capsys, prints_wait=False, steps=[30.0]) == ""


async def test_the_answer_is_passed_on(capsys: pytest.CaptureFixture[str]) -> None:
    async def work() -> int:
        return 7

    async def look() -> QuorumView:
        raise AssertionError("nobody has to be asked")

    assert await master_calls.patiently(work(), Outage(), look, gives_up_after_s=1.0, prints_wait=True) == 7
    assert capsys.readouterr().err == ""


async def interrupted(work: Coroutine[Any, Any, None], began: asyncio.Event) -> None:
    """Let Ctrl-C reach a command once `began` is set."""

    async def look() -> QuorumView:
        raise AssertionError("a master serves")

    command = asyncio.create_task(master_calls.patiently(work, Outage(), look, gives_up_after_s=30.0, prints_wait=True))
    await began.wait()
    command.cancel()
    with pytest.raises(asyncio.CancelledError):
        await command


async def test_what_is_cleaned_up_after_ctrl_c_has_its_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """`fs cp` left half a file when removing it took longer than a look around."""
    monkeypatch.setattr(master_calls, "CHECK_INTERVAL_S", 0.001)
    began, deleted, done = asyncio.Event(), asyncio.Event(), []

    async def copy() -> None:
        try:
            began.set()
            await asyncio.Event().wait()
        finally:
            asyncio.get_running_loop().call_later(0.05, deleted.set)
            await deleted.wait()
            done.append("removed")

    await interrupted(copy(), began)
    assert done == ["removed"]


async def test_a_cancellation_that_is_swallowed_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(master_calls, "CLEANS_UP_WITHIN_S", 0.001)
    began = asyncio.Event()

    async def deaf() -> None:
        with contextlib.suppress(asyncio.CancelledError):
            began.set()
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    await asyncio.wait_for(interrupted(deaf(), began), 30)


def test_masters_that_refuse_at_once_are_one_outage() -> None:
    """A standby that is named alone answers each attempt; the time since the first one counts."""
    clock = Clock()
    outage = Outage(clock)
    search = Search(outage)
    for _ in range(5):
        search.looks()
        clock.now_s += 1.0
        search.found()
        assert outage.waited_s() == 0.0
    search.looks()
    assert outage.waited_s() == 5.0
    search.ends()
    assert outage.waited_s() == 0.0


def test_a_master_that_worked_on_a_call_for_long_ended_the_outage() -> None:
    """A recursive delete of a minute that a fail-over interrupts begins to wait then, not a minute ago."""
    clock = Clock()
    outage = Outage(clock)
    search = Search(outage)
    search.looks()
    clock.now_s += 2.0
    search.found()
    clock.now_s += 60.0
    search.looks()
    assert outage.waited_s() == 0.0
