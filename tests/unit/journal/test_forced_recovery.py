"""Forcing a quorum: the last resort must not be taken too early, must not lie, and must work."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.support.waiting import until

from pyalluxio.errors import AlluxioError, ConfigurationError, FailedPrecondition, JournalCorrupt
from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.journal.disk.log_store import LogStore
from pyalluxio.journal.disk.meta_file import MetaFiles
from pyalluxio.journal.node import JournalNode, Role
from pyalluxio.journal.quorum import forced_recovery
from pyalluxio.journal.quorum.forced_recovery import NO_STATE, Plan, State
from pyalluxio.journal.quorum.survivors import Answer, Witnesses, ask_journal
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, HardState, LogPosition, Peer, PeerId, Restore

M1, M2, M3, M4, M5 = (f"m{number}:19200" for number in range(1, 6))


def journal(root: Path, *members: str, hard_state: HardState | None = None) -> Path:
    """Make the journal of a member that held 20 entries of term 3, of which 10 are known to be committed."""
    format_journal(root)
    folder = JournalFolder(root)
    peers = tuple(Peer.at(address) for address in members)
    store = LogStore.open(folder.current)
    entries = [Entry(Term(3), Index(0), EntryKind.CONFIGURATION, configuration=Configuration(peers))]
    entries += [Entry(Term(3), Index(index), EntryKind.DATA, data=b"%d" % index) for index in range(1, 11)]
    entries += [Entry(Term(3), Index(11), EntryKind.METADATA, commit_index=Index(10))]
    entries += [Entry(Term(3), Index(index), EntryKind.DATA, data=b"%d" % index) for index in range(12, 20)]
    store.append(entries)
    store.sync()
    store.close()
    MetaFiles(folder.current).write_hard_state(hard_state or HardState(Term(5), PeerId("m2_19200")))
    return root


def alive(*answers: Answer | str) -> Witnesses:
    """Return witnesses of whom these answer: at length, or by listening only."""
    given = {each.address: each for each in (each if isinstance(each, Answer) else Answer(each) for each in answers)}
    return Witnesses(ask=given.get)


NOBODY = alive()


def planned(root: Path, own_address: str, witnesses: Witnesses = NOBODY, state: State = NO_STATE) -> Plan:
    return forced_recovery.plan(root, own_address, state, witnesses)


def forced(plan: Plan, witnesses: Witnesses = NOBODY, state: State = NO_STATE) -> None:
    forced_recovery.force(plan, state, witnesses)


def test_the_plan_reports_what_is_at_stake(tmp_path: Path) -> None:
    """The user must know before confirming what may be lost, and which members must not return."""
    plan = planned(journal(tmp_path, M1, M2, M3), M1)
    assert (plan.members, plan.last, plan.commit_index, plan.new_term) == (
        (M1, M2, M3),
        LogPosition(Term(3), Index(19)),
        10,
        6,
    )
    text = forced_recovery.explanation(plan)
    assert "ends at entry 19 of term 3; up to 10 it is known" in text
    assert "No answer from m2:19200, m3:19200" in text
    assert "the last 9 entries count as committed" in text
    assert "journal format" in text
    of_shared_cache = forced_recovery.explanation(plan, is_shared=True)
    assert "alluxio join" in of_shared_cache and "journal format" not in of_shared_cache


@pytest.mark.parametrize(
    ("members", "living", "text"),
    [
        pytest.param((M1, M2, M3), {M2}, "m2:19200 answers: together with this master that is a majority of 3", id="3"),
        pytest.param((M1, M2, M3, M4, M5), {M2, M3}, "m2:19200, m3:19200 answer: together .* majority of 5", id="5"),
    ],
)
def test_nothing_is_forced_while_a_majority_lives(
    tmp_path: Path, members: tuple[str, ...], living: set[str], text: str
) -> None:
    """Two quorums would each acknowledge changes that the other one never sees."""
    with pytest.raises(FailedPrecondition, match=text):
        planned(journal(tmp_path, *members), M1, alive(*living))


@pytest.mark.parametrize(
    ("witnesses", "text"),
    [
        pytest.param(
            replace(alive(Answer(M4, (M1, M4, M5), M5)), listed=(M1, M4, M5)),
            "m4:19200 reports that m5:19200 leads the quorum of m1:19200, m4:19200, m5:19200. .*: start this master",
            id="by the properties",
        ),
        pytest.param(
            alive(Answer(M3, (M3, M4, M5), M5), Answer(M5, (M4, M5, M2), M5)),
            "m5:19200 leads the quorum of m4:19200, m5:19200, m2:19200. Nothing .*: m1:19200 was removed",
            id="by what a member tells",
        ),
        pytest.param(
            Witnesses(ask=lambda _: None, ask_others=lambda: [Answer(M4, (M1, M4, M5), M4)]),
            "m4:19200 leads the quorum of m1:19200, m4:19200, m5:19200",
            id="by an RPC port",
        ),
        pytest.param(
            replace(alive(Answer(M4, (M1, M4, M5))), listed=(M4,)),
            "m4:19200 answers: together with this master that is a majority of 3, m1:19200, m4:19200, m5:19200",
            id="without a leader yet",
        ),
        pytest.param(
            replace(alive("rpc-of-java:19998"), listed=("rpc-of-java:19998",)), "Stop it first", id="who says nothing"
        ),
    ],
)
def test_nothing_is_forced_while_a_newer_quorum_lives(tmp_path: Path, witnesses: Witnesses, text: str) -> None:
    """Members 2 and 3 were replaced while this one was down: its log names two that are gone, and no other ones."""
    with pytest.raises(FailedPrecondition, match=text):
        planned(journal(tmp_path, M1, M2, M3), M1, witnesses)


def test_who_cannot_vote_is_no_part_of_a_majority(tmp_path: Path) -> None:
    """The advice would have been "Start this master", but the two of them can never elect a leader."""
    root = journal(tmp_path, M1, M2, M3)
    with pytest.raises(FailedPrecondition, match=r"m2:19200 answers, but cannot vote: .* stop it, and run this on"):
        planned(root, M1, alive(Answer(M2, (M1, M2, M3), has_vote=False)))


def test_a_leader_that_was_this_master_is_no_other_one(tmp_path: Path) -> None:
    """For some seconds the others still believe that the master that was stopped for this leads."""
    root = journal(tmp_path, M1, M2, M3, M4, M5)
    with pytest.raises(FailedPrecondition, match="m2:19200 answers, but is not a majority of 5"):
        planned(root, M1, alive(Answer(M2, (M1, M2, M3, M4, M5), M1)))


def test_a_minority_that_lives_has_to_be_stopped_first(tmp_path: Path) -> None:
    """Its log may reach further, and it would go on with the old quorum."""
    root = journal(tmp_path, M1, M2, M3, M4, M5)
    with pytest.raises(FailedPrecondition, match=r"m4:19200 answers, but is not a majority of 5\. Stop it first"):
        planned(root, M1, alive(M4))
    plan = planned(root, M1)
    with pytest.raises(FailedPrecondition, match="Stop it first"):
        forced(plan, alive(M4))


@pytest.mark.parametrize(
    ("members", "own", "error", "text"),
    [
        pytest.param((M1,), M1, FailedPrecondition, "the only member of its quorum already", id="alone already"),
        pytest.param((M1, M2, M3), M4, ConfigurationError, "belongs to the quorum of m1:19200", id="a stranger"),
    ],
)
def test_where_there_is_nothing_to_force(
    tmp_path: Path, members: tuple[str, ...], own: str, error: type[AlluxioError], text: str
) -> None:
    with pytest.raises(error, match=text):
        planned(journal(tmp_path, *members), own)


def test_an_empty_journal_saves_nothing(tmp_path: Path) -> None:
    """Forcing the member with the empty disk would throw everything away that another one has."""
    format_journal(tmp_path)
    with pytest.raises(FailedPrecondition, match="Neither the journal .* has usable data"):
        planned(tmp_path, M1)


def test_a_journal_in_use_is_refused(tmp_path: Path) -> None:
    folder = JournalFolder(journal(tmp_path, M1, M2, M3))
    folder.lock()
    with pytest.raises(FailedPrecondition, match="in use"):
        planned(tmp_path, M1)
    folder.unlock()


def test_a_journal_that_changed_since_the_question_is_left_alone(tmp_path: Path) -> None:
    """The operator said yes to something else."""
    plan = planned(journal(tmp_path, M1, M2, M3), M1)
    older = replace(plan, last=LogPosition(Term(3), Index(18)))
    with pytest.raises(FailedPrecondition, match="changed meanwhile"):
        forced(older)


@pytest.mark.parametrize("recovering", [False, True])
async def test_the_forced_member_leads_with_everything_it_holds(tmp_path: Path, recovering: bool) -> None:
    """The point of it all: the namespace is served again, the entries without a known commit included."""
    hard_state = HardState(Term(5), PeerId("m2_19200"), is_recovering=recovering)
    plan = planned(journal(tmp_path, M1, M2, M3, hard_state=hard_state), M1)
    assert ("was waiting for a leader" in forced_recovery.explanation(plan)) is recovering
    forced(plan)
    node = JournalNode.open(tmp_path, self_address=M1, peers=[M1, M2, M3])
    seen: list[bytes] = []
    roles: list[Role] = []

    def on_committed(entries: list[Entry]) -> None:
        seen.extend(entry.data for entry in entries if entry.kind is EntryKind.DATA)
        node.applied(entries[-1].index)

    failures: list[BaseException] = []
    node.start(asyncio.get_running_loop(), on_committed, lambda change: roles.append(change.role), failures.append)
    try:
        await until(lambda: len(seen) == 18 and Role.LEADER in roles, what="the forced member leading")
        assert seen == [b"%d" % index for index in range(1, 20) if index != 11]
        await node.propose(b"new")
    finally:
        await node.stop()
    assert failures == []


def test_a_port_that_listens_is_a_member_that_lives() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert ask_journal(f"127.0.0.1:{port}") == Answer(f"127.0.0.1:{port}")
    assert ask_journal(f"127.0.0.1:{port}") is None


class Applied:
    """A state that has applied the log up to an entry."""

    def __init__(self, index: int, term: int = 3) -> None:
        self.index, self.term = index, term
        self.secured = 0

    def position(self) -> LogPosition:
        return LogPosition(Term(self.term), Index(self.index))

    def configuration(self) -> Configuration | None:
        return Configuration(tuple(map(Peer.at, (M1, M2, M3))))

    def secure(self) -> LogPosition:
        self.secured += 1
        return self.position()


async def led(root: Path, applied: int) -> list[int]:
    """Start the forced member behind its state; return the data entries that it applies until it leads."""
    node = JournalNode.open(root, self_address=M1, peers=[M1, M2, M3])
    seen: list[int] = []
    roles: list[Role] = []

    def on_committed(entries: list[Entry]) -> None:
        seen.extend(entry.index for entry in entries if entry.kind is EntryKind.DATA)
        node.applied(entries[-1].index)

    failures: list[BaseException] = []
    node.start(
        asyncio.get_running_loop(),
        on_committed,
        lambda change: roles.append(change.role),
        failures.append,
        applied_index=Index(applied),
    )
    try:
        await until(lambda: Role.LEADER in roles, what="the forced member leading")
        await node.propose(b"new")
    finally:
        await node.stop()
    assert failures == []
    return seen[:-1]


def flip(root: Path, offset: int) -> None:
    (path,) = JournalFolder(root).current.glob("log_*")
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)


@pytest.mark.parametrize(
    ("applied", "expected"),
    [pytest.param(19, "none of the log", id="the state has all"), pytest.param(3, "the usable part", id="a part")],
)
async def test_a_damaged_log_is_no_obstacle(tmp_path: Path, applied: int, expected: str) -> None:
    """The last survivor has a byte wrong in its log, and everything in its store: that is a namespace to be saved."""
    state = Applied(applied)
    root = journal(tmp_path, M1, M2, M3)
    flip(root, JournalFolder(root).current.joinpath("log_inprogress_0").stat().st_size - 100)
    before = {path.name: path.read_bytes() for path in JournalFolder(root).current.iterdir()}
    plan = planned(root, M1, state=state)
    text = forced_recovery.explanation(plan)
    assert "log cannot be used as it is" in text
    assert "expected checksum" in text
    assert f"holds the namespace up to entry {applied}" in text
    assert expected in text
    assert "format" not in text.partition("If you continue")[0]
    assert {path.name: path.read_bytes() for path in JournalFolder(root).current.iterdir()} == before
    assert plan.last.index >= applied
    forced(plan, state=state)
    assert state.secured == 1
    assert (plan.aside / "log_inprogress_0").read_bytes() == before["log_inprogress_0"]
    expected_entries = [index for index in range(applied + 1, plan.last.index + 1) if index != 11]
    assert await led(root, applied) == expected_entries


async def test_the_only_master_of_a_cluster_is_saved_as_well(tmp_path: Path) -> None:
    """Only this master has ever had its log, and its store contains all of it."""
    root, state = journal(tmp_path, M1, hard_state=HardState(Term(3))), Applied(19)
    flip(root, 300)
    with pytest.raises(JournalCorrupt, match=r"is damaged.* `alluxio journal force-quorum` shows what"):
        JournalNode.open(root, self_address=M1, peers=[M1])
    forced(planned(root, M1, state=state), state=state)
    assert await led(root, 19) == []


async def test_a_log_that_was_given_up_at_a_start_is_no_obstacle(tmp_path: Path) -> None:
    """So it is when the operator starts the survivor before the command: it waits for a leader, with no log at all."""
    root = journal(tmp_path, M1, M2, M3)
    folder = JournalFolder(root)
    store = LogStore.open(folder.current)
    store.restore(LogPosition(Term(0), Index(19)))
    store.close()
    meta = MetaFiles(folder.current)
    meta.write_configuration(
        Entry(Term(3), Index(0), EntryKind.CONFIGURATION, configuration=Applied(0).configuration())
    )
    meta.write_hard_state(HardState(Term(5), is_recovering=True))
    state = Applied(19)
    plan = planned(root, M1, state=state)
    assert (plan.members, plan.last) == ((M1, M2, M3), LogPosition(Term(3), Index(19)))
    assert "Every entry up to 19 is kept" in forced_recovery.explanation(plan)
    forced(plan, state=state)
    assert await led(root, 19) == []


async def test_a_lost_journal_is_no_obstacle(tmp_path: Path) -> None:
    """Journal and metadata store often have a disk each."""
    state = Applied(19)
    plan = planned(tmp_path / "journal", M1, state=state)
    assert "If its disk is just not mounted, answer no" in forced_recovery.explanation(plan)
    assert not JournalFolder(tmp_path / "journal").is_formatted, "whoever answers no has changed nothing"
    assert plan.last == LogPosition(Term(3), Index(19))
    forced(plan, state=state)
    assert await led(tmp_path / "journal", 19) == []


async def test_a_snapshot_that_was_taking_the_place_of_the_log_takes_it_first(tmp_path: Path) -> None:
    """The next start would do so, and put the lost members back into force."""
    root = journal(tmp_path, M1, M2, M3)
    members = Configuration(tuple(map(Peer.at, (M1, M4, M5))))
    meta = MetaFiles(JournalFolder(root).current)
    meta.write_restore(Restore(LogPosition(Term(4), Index(45)), members))
    plan = planned(root, M1, state=Applied(45, term=4))
    assert (plan.last, plan.members, plan.damage) == (LogPosition(Term(4), Index(45)), (M1, M4, M5), "")
    forced(plan, state=Applied(45, term=4))
    assert await led(root, 45) == []
    with pytest.raises(FailedPrecondition, match="the only member of its quorum already"):
        planned(root, M1, state=Applied(46, term=6))


async def test_a_snapshot_that_the_state_never_took_is_forgotten(tmp_path: Path) -> None:
    root = journal(tmp_path, M1, M2, M3)
    meta = MetaFiles(JournalFolder(root).current)
    meta.write_restore(Restore(LogPosition(Term(4), Index(45)), Configuration((Peer.at(M4),))))
    plan = planned(root, M1, state=Applied(12))
    assert (plan.last, plan.members) == (LogPosition(Term(3), Index(19)), (M1, M2, M3))
    forced(plan, state=Applied(12))
    assert await led(root, 12) == list(range(13, 20))


async def test_a_forced_member_that_stopped_half_way_is_finished(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Killed after its log was shortened it must not vote as the member that it was."""
    root, state = journal(tmp_path, M1, M2, M3), Applied(15)
    flip(root, 300)
    for name in ("append", "sync"):
        plan = planned(root, M1, state=state)
        with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
            patched.setattr(LogStore, name, interrupted)
            forced(plan, state=state)
        assert MetaFiles(JournalFolder(root).current).read_hard_state().is_recovering
    forced(planned(root, M1, state=state), state=state)
    assert await led(root, 15) == []


def interrupted(*_: object) -> None:
    raise KeyboardInterrupt
