"""Finding the leader: what decides how long a fail-over is noticed."""

from __future__ import annotations

import asyncio
import gc

import pytest

from pyalluxio.client.masters.leader import ClusterInfo, LeaderFinder, StandsBy
from pyalluxio.errors import AlluxioError, NoLeader, NotFound, Unavailable, Unreachable
from tests.support.waiting import until

MASTERS = ("m1:1", "m2:2", "m3:3")


class Masters:
    """Masters with given answers: None and `ClusterInfo` lead, an error is raised, an event makes the caller wait."""

    def __init__(self, **answers: AlluxioError | asyncio.Event | ClusterInfo | None) -> None:
        self.answers = answers
        self.asked: list[str] = []

    async def probe(self, address: str) -> ClusterInfo | None:
        self.asked.append(address)
        answer = self.answers[address.partition(":")[0]]
        if isinstance(answer, asyncio.Event):
            await answer.wait()
        elif isinstance(answer, AlluxioError):
            raise answer
        else:
            return answer
        return None


STANDBY = Unavailable("GetServiceVersion is not supported on standby master")
DEAD = Unreachable("Cannot reach m1:1: failed to connect")


async def test_a_single_address_is_never_asked() -> None:
    """A probe before each first call would double the time of every command on a one-master cluster."""
    masters = Masters(m1=STANDBY)
    assert await LeaderFinder(["m1:1"], masters.probe).leader() == "m1:1"
    assert masters.asked == []


@pytest.mark.parametrize("concurrent", [True, False])
async def test_the_leader_is_found_among_standbys_and_remembered(concurrent: bool) -> None:
    """Asking all masters before every call would load the standbys for nothing."""
    masters = Masters(m1=STANDBY, m2=NotFound("odd"), m3=None)
    finder = LeaderFinder(MASTERS, masters.probe, concurrent=concurrent)
    assert await finder.leader() == "m3:3"
    assert await finder.leader() == "m3:3"
    assert len(masters.asked) == 3


@pytest.mark.parametrize("concurrent", [True, False])
async def test_a_master_that_is_named_twice_is_asked_once(concurrent: bool) -> None:
    """Two masters on one host look like one as long as nobody lists their ports; a standby ended of that."""
    masters = Masters(m1=STANDBY, m2=STANDBY)
    finder = LeaderFinder(["m1:1", "m1:1", "m2:2"], masters.probe, concurrent=concurrent)
    with pytest.raises(NoLeader):
        await finder.leader()
    assert masters.asked == ["m1:1", "m2:2"]


async def test_a_hung_master_costs_nothing_when_all_are_asked_at_once() -> None:
    """One paused machine must not delay every client by its deadline."""
    masters = Masters(m1=asyncio.Event(), m2=None, m3=asyncio.Event())
    async with asyncio.timeout(30):
        assert await LeaderFinder(MASTERS, masters.probe).leader() == "m2:2"


async def test_a_forgotten_leader_is_looked_for_again() -> None:
    """After a fail-over the old leader must not be asked for ever."""
    masters = Masters(m1=None, m2=STANDBY, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    assert await finder.leader() == "m1:1"
    masters.answers.update(m1=STANDBY, m2=None)
    finder.forget("m3:3")
    assert await finder.leader() == "m1:1", "somebody else's old leader is no news"
    finder.forget("m1:1")
    assert await finder.leader() == "m2:2"


async def test_callers_share_a_round() -> None:
    """A thousand waiting calls must not become three thousand probes."""
    masters = Masters(m1=STANDBY, m2=None, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    assert await asyncio.gather(*(finder.leader() for _ in range(20))) == ["m2:2"] * 20
    assert len(masters.asked) == 3


@pytest.mark.parametrize(
    ("second", "nobody"), [pytest.param(STANDBY, False, id="a standby"), pytest.param(DEAD, True, id="none")]
)
async def test_no_leader_reports_what_each_master_answered(second: AlluxioError, nobody: bool) -> None:
    """`Cannot connect` alone leaves the operator guessing which machine to look at."""
    masters = Masters(m1=DEAD, m2=second, m3=DEAD)
    with pytest.raises(NoLeader) as caught:
        await LeaderFinder(MASTERS, masters.probe).leader()
    assert caught.value.no_master_answered is nobody
    assert all(f"{address}: {masters.answers[address[:2]]}" in str(caught.value) for address in MASTERS)


async def test_a_cancelled_caller_does_not_cancel_the_others_round() -> None:
    """One impatient request must not make all others start again."""
    gate = asyncio.Event()
    masters = Masters(m1=gate, m2=STANDBY, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    impatient, patient = asyncio.ensure_future(finder.leader()), asyncio.ensure_future(finder.leader())
    await until(lambda: masters.asked, what="the round")
    impatient.cancel()
    gate.set()
    assert await asyncio.wait_for(patient, 30) == "m1:1"


async def test_a_round_that_every_caller_has_left_fails_silently() -> None:
    """A program that ended after its cluster printed the traceback of a NoLeader that no call of its own had raised."""
    logged: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context))

    async def program() -> None:
        finder = LeaderFinder(MASTERS, Masters(m1=asyncio.Event(), m2=STANDBY, m3=STANDBY).probe)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await finder.leader()
        await until(lambda: finder._round is not None and finder._round.done(), what="the end of the round")
        await finder.close()

    await program()
    gc.collect()
    assert logged == []


async def test_a_hung_master_does_not_keep_the_others_from_being_asked_again() -> None:
    """The leader was paused and the next one is not elected yet: waiting for the paused one would cost its deadline."""
    hung = asyncio.Event()
    masters = Masters(m1=None, m2=STANDBY, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    assert await finder.leader() == "m1:1"
    masters.answers["m1"] = hung
    assert await finder.is_still("m1:1") is None
    masters.answers["m3"] = None
    async with asyncio.timeout(30):
        assert await finder.leader() == "m3:3"
    assert masters.asked.count("m1:1") == 2, "the open question is not asked twice"


async def test_a_single_standby_leads_to_a_leader_that_is_slow_to_answer() -> None:
    """A token names one master. Each round hung up on the leader before its handshake was over, so `join` failed."""
    far, cluster = asyncio.Event(), ClusterInfo("ours", MASTERS[:2])

    async def probe(address: str) -> ClusterInfo:
        if address == "m1:1":
            raise StandsBy("m2:2", cluster)
        await far.wait()
        return cluster

    finder = LeaderFinder(["m1:1"], probe)
    finder.forget("m1:1", has_refused=True)
    with pytest.raises(NoLeader):
        await finder.leader()
    far.set()
    assert await finder.leader() == "m2:2"


async def test_an_answer_that_comes_between_two_rounds_counts() -> None:
    """A master that answers slower than the pause between rounds would never be found."""
    slow = asyncio.Event()
    masters = Masters(m1=STANDBY, m2=slow, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    with pytest.raises(NoLeader, match="m2:2: no answer yet"):
        await finder.leader()
    slow.set()
    assert await finder.leader() == "m2:2"
    assert masters.asked.count("m2:2") == 1


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        pytest.param({"m1": None}, True, id="it leads"),
        pytest.param({"m1": STANDBY, "m2": None}, False, id="another leads"),
        pytest.param({"m1": STANDBY}, None, id="nobody leads"),
    ],
)
async def test_a_suspected_leader_is_checked(now: dict[str, AlluxioError | None], expected: bool | None) -> None:
    """A call may take minutes on a healthy leader; only another leader is a reason to send it again."""
    masters = Masters(m1=None, m2=STANDBY, m3=STANDBY)
    finder = LeaderFinder(MASTERS, masters.probe)
    assert await finder.leader() == "m1:1"
    masters.answers.update(now)
    assert await finder.is_still("m1:1") is expected


async def test_closing_withdraws_open_questions() -> None:
    """A program that ends while a master hangs must not be told of destroyed tasks, nor wait."""
    masters = Masters(m1=asyncio.Event(), m2=STANDBY, m3=STANDBY)
    rested = []

    async def rest() -> None:
        rested.append(True)

    finder = LeaderFinder(MASTERS, masters.probe, rest=rest)
    with pytest.raises(NoLeader):
        await finder.leader()
    await finder.close()
    assert rested and len(asyncio.all_tasks()) == 1


OURS = ClusterInfo("ours", ("m1:1", "m2:2", "m3:3", "m4:4"))
FOLLOWS_M4 = StandsBy("m4:4", OURS)


@pytest.mark.parametrize("concurrent", [True, False])
async def test_a_leader_that_the_list_does_not_have_is_followed(concurrent: bool) -> None:
    """A master was added and took over; every client would fail until somebody changed its configuration."""
    masters = Masters(m1=DEAD, m2=FOLLOWS_M4, m3=FOLLOWS_M4, m4=OURS)
    finder = LeaderFinder(MASTERS, masters.probe, concurrent=concurrent)
    assert await finder.leader() == "m4:4"
    assert masters.asked == ["m1:1", "m2:2", "m3:3", "m4:4"]
    assert finder.addresses == MASTERS, "what a person configured stays what it is"
    masters.answers.update(m2=OURS, m4=StandsBy("m2:2", OURS))
    assert await finder.is_still("m4:4") is False
    assert await finder.leader() == "m2:2"


async def test_a_leader_of_another_cluster_is_not_followed() -> None:
    """A host that left this cluster may have been given to another one: its files are not those that were asked for."""
    masters = Masters(m1=DEAD, m2=FOLLOWS_M4, m3=FOLLOWS_M4, m4=ClusterInfo("theirs", ("m4:4",)))
    finder = LeaderFinder(MASTERS, masters.probe)
    with pytest.raises(NoLeader, match="m4:4: It leads another cluster"):
        await finder.leader()
    masters.answers.update(m4=None)
    with pytest.raises(NoLeader, match="m4:4: It leads another cluster"):
        await finder.leader()


async def test_masters_that_the_last_leader_named_are_asked_when_no_one_of_the_list_answers() -> None:
    """All hosts of the list were replaced, one by one, under a service that runs for months."""
    masters = Masters(m1=OURS, m2=FOLLOWS_M4, m3=FOLLOWS_M4, m4=OURS)
    finder = LeaderFinder(MASTERS, masters.probe)
    assert await finder.leader() == "m1:1"
    masters.answers.update(m1=DEAD, m2=DEAD, m3=DEAD)
    finder.forget("m1:1")
    assert await finder.leader() == "m4:4"


async def test_a_single_master_that_refuses_names_the_leader() -> None:
    """The cluster began with one master, and clients still know only that one."""
    masters = Masters(m1=FOLLOWS_M4, m4=OURS)
    finder = LeaderFinder(["m1:1"], masters.probe)
    assert await finder.leader() == "m1:1"
    finder.forget("m1:1")
    assert await finder.leader() == "m1:1", "one that does not answer may be restarting"
    finder.forget("m1:1", has_refused=True)
    assert await finder.leader() == "m4:4"
    masters.answers.update(m1=STANDBY, m4=STANDBY)
    finder.forget("m4:4")
    with pytest.raises(NoLeader):
        await finder.leader()


async def test_a_single_master_that_refuses_and_names_no_one_stays() -> None:
    """Its own words, such as why it does not serve yet, say more than that there is no leader."""
    masters = Masters(m1=STANDBY)
    finder = LeaderFinder(["m1:1"], masters.probe)
    finder.forget("m1:1", has_refused=True)
    assert await finder.leader() == "m1:1"
