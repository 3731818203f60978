"""Makes one member the whole quorum, after the majority was lost permanently.

Raft cannot continue without a majority, and only a person can know that the lost members will never return. The change
is a single entry: a configuration with only this member, in a new term, after everything in its log. The member then
elects itself, and everything in its log counts as committed, acknowledged before or not.

A log that is damaged, or does not fit the state, is first reduced to the part that the state can continue from
(`salvage.py`): the state contains everything that was applied, and no other member has the rest.

Changes are lost that were acknowledged by a majority without this member. There is also a danger: if the lost majority
returns with its old journals, it is a quorum, too, and would serve different data. So this is refused while any other
member answers, of this quorum or a newer one (`survivors.py`), and the other members have to be formatted before they
are started again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.disk import finish_restore
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.log_store import ASIDE_NAME, LogStore
from pyalluxio.journal.disk.meta_file import MetaFiles
from pyalluxio.journal.disk.recovery import prepare_to_join
from pyalluxio.journal.disk.salvage import Salvage, carry_out, examine
from pyalluxio.journal.disk.segment import SegmentName
from pyalluxio.journal.quorum.survivors import Answer, Witnesses, survey
from pyalluxio.raft.messages import (
    NO_INDEX,
    NO_PEER,
    NO_TERM,
    Configuration,
    Entry,
    EntryKind,
    HardState,
    LogPosition,
    Peer,
)
from pyalluxio.runtime import durable


class State(Protocol):
    """The state of this member, which is stopped."""

    def position(self) -> LogPosition:
        """Return the last applied entry, index -1 for an empty state."""

    def configuration(self) -> Configuration | None:
        """Return the members according to the state."""

    def secure(self) -> LogPosition:
        """Make sure that the state survives a power cut without the log; return `position`."""


class NoState:
    """There is only a log."""

    def position(self) -> LogPosition:
        return LogPosition(NO_TERM, NO_INDEX)

    def configuration(self) -> Configuration | None:
        return None

    def secure(self) -> LogPosition:
        return self.position()


class Plan(Struct, frozen=True):
    """The changes that `force` would make to the journal in `folder`.

    members       `host:port` of the quorum as this member knows it, including its own
    asked         all members that were asked; none answered
    last          the end of the log; its entries will count as committed
    commit_index  the last entry that is known to be committed
    applied       the last entry that the state has applied
    damage        why the log cannot be used unchanged, "" if it can
    salvage       the part of it that is kept then
    """

    folder: Path
    own_address: str
    members: tuple[str, ...]
    asked: tuple[str, ...]
    last: LogPosition
    commit_index: Index
    new_term: Term
    is_recovering: bool
    applied: LogPosition
    damage: str = ""
    salvage: Salvage | None = None

    @property
    def aside(self) -> Path:
        """The folder for log files that are not kept."""
        return JournalFolder(self.folder).path / f"{ASIDE_NAME}-{self.new_term}"


NO_STATE = NoState()
ASKING_JOURNALS = Witnesses()


def plan(folder: Path, own_address: str, state: State = NO_STATE, witnesses: Witnesses = ASKING_JOURNALS) -> Plan:
    """Return the plan for forcing this member.

    Changes nothing except what every start does first: it creates missing folders of the journal, cuts a torn tail, and
    completes the replacement of the log by a snapshot.

    Raises:  FailedPrecondition: a process uses the journal; other members answer; there is nothing to force, or to
             save. JournalNotFormatted; ConfigurationError: `own_address` is not part of the quorum.
    """
    with _locked(folder, state) as journal:
        return _plan(journal, own_address, state, witnesses)


def explanation(plan: Plan, *, is_shared: bool = False) -> str:
    """Return what the user must know before confirming. is_shared  old masters stop when they meet the new leader"""
    lines = [
        f"The quorum of this journal is {', '.join(plan.members)}. No answer from "
        f"{', '.join(plan.asked) or 'any other master'}."
    ]
    end = f"ends at entry {plan.last.index} of term {plan.last.term}; up to {plan.commit_index} it is known to be "
    if plan.salvage is None:
        lines.append(f"This member's log {end}committed.")
    else:
        lines += _what_is_saved(plan, plan.salvage, end)
    lines += ["", f"If you continue, {plan.own_address} becomes the only member:"]
    if open_count := plan.last.index - plan.commit_index:
        lines.append(f"  - the last {open_count} entries count as committed, also those that were never acknowledged;")
    lines += [
        "  - acknowledged changes after that entry are lost. If another member survived, run this command there, too,",
        "    answer no, and continue on the member whose log ends with the highest term, then the highest entry;",
        "  - if the other members start with their old journals, they form a quorum of their own:",
        "    keep them off until they can reach this one, and then bring each back with `alluxio join`."
        if is_shared
        else "    run `journal format` on each of them before it is started again.",
    ]
    if plan.is_recovering:
        lines.append(
            "  - this member had lost a part of its journal itself and was waiting for a leader: more may be lost. "
            f"The damaged files are in {plan.aside.with_name(ASIDE_NAME)}."
        )
    return "\n".join(lines)


def _what_is_saved(plan: Plan, salvage: Salvage, end: str) -> list[str]:
    lines = [f"This member's log cannot be used as it is: {plan.damage}"]
    if plan.applied.index == NO_INDEX:
        lines.append(f"The usable part of the log {end}committed.")
    elif salvage.parts:
        lines.append(
            f"The metadata store holds the namespace up to entry {plan.applied.index}; the usable part of the log "
            f"{end}committed."
        )
    else:
        lines.append(
            f"The metadata store holds the namespace up to entry {plan.applied.index} of term {plan.applied.term}: "
            "that is kept, and none of the log."
        )
    if salvage.lost_up_to > plan.last.index:
        lines.append(
            f"The entries {plan.last.index + 1} to {salvage.lost_up_to} are lost, acknowledged or not, and any "
            "entries after them."
        )
    else:
        lines.append(f"Every entry up to {plan.last.index} is kept; any later entries of the log are lost.")
    lines.append(f"Files of the log that are not kept are moved to {plan.aside}.")
    return lines


def force(plan: Plan, state: State = NO_STATE, witnesses: Witnesses = ASKING_JOURNALS) -> None:
    """Carry out a plan; durable on return.

    Raises:  like `plan`; FailedPrecondition: something has changed since. DiskFull, DataLoss: the state cannot be
             secured, and nothing was changed.
    """
    with _locked(plan.folder, state) as journal:
        if _plan(journal, plan.own_address, state, witnesses) != plan:
            raise errors.FailedPrecondition(f"The journal in {plan.folder} changed meanwhile: run the command again.")
        meta = MetaFiles(journal.current)
        is_recovering = plan.is_recovering or plan.salvage is not None
        # Such a log is not sufficient to rebuild the state, and there is no other member to get it from.
        if is_recovering and state.secure() != plan.applied:
            raise errors.FailedPrecondition(
                f"The metadata store is no longer at entry {plan.applied.index}: run the command again."
            )
        journal.forced_mark.touch()
        durable.sync(journal.path)
        # The term first: a log must not be ahead of it. A crash in between leaves a term without votes, and a member
        # that does not vote if its log was, or is being, shortened; running this command again completes the change.
        meta.write_hard_state(HardState(plan.new_term, NO_PEER, is_recovering=is_recovering))
        if plan.salvage is not None:
            carry_out(journal.current, plan.salvage, plan.aside)
        _make_only_member(journal, plan.own_address, plan.new_term, plan.last)
        if is_recovering:
            meta.write_hard_state(HardState(plan.new_term, NO_PEER))


def rename_only_member(folder: Path, address: str, state: State) -> None:
    """Give the stopped master of a quorum of one another address, by the same entry. Nothing is lost.

    A snapshot replaces the log, so later members get no history, such as credentials that a mount once had.

    Raises:  FailedPrecondition: the journal is in use or damaged, or has several members.
    """
    with _locked(folder, state) as journal:
        meta, found = MetaFiles(journal.current), _read(journal, state.position())
        term = _next_term_alone(folder, meta, found)
        applied = state.secure()
        _drop_log(journal, applied)
        _make_only_member(journal, address, term, applied)


def is_only_member(folder: Path) -> bool:
    """Return whether a journal, which may be in use, last recorded a quorum of one."""
    meta = MetaFiles(JournalFolder(folder).current)
    return not meta.is_joining and [len(_peers(each)) for each in _stored(meta)] == [1]


def move_only_member(folder: Path, address: str, state: State) -> None:
    """Like `rename_only_member`, but the log stays. So it also works after a power cut, when the state is behind."""
    with _locked(folder, state) as journal:
        meta, found = MetaFiles(journal.current), _read(journal, state.position())
        _make_only_member(journal, address, _next_term_alone(folder, meta, found), found.last)


def _next_term_alone(folder: Path, meta: MetaFiles, found: _Found) -> Term:
    """Begin a new term, and return it. Raises FailedPrecondition: the journal is damaged, or has several members."""
    if found.damage or any(len(_peers(each)) > 1 for each in (*found.configurations, *_stored(meta))):
        why = found.damage or "it has several members."
        raise errors.FailedPrecondition(f"The journal in {folder} cannot get another address: {why}")
    term = Term(max(meta.read_hard_state().term, found.last.term) + 1)
    meta.write_hard_state(HardState(term, NO_PEER))
    return term


def _drop_log(journal: JournalFolder, applied: LogPosition) -> None:
    """Leave an empty log after a snapshot. Raises FailedPrecondition: that lacks a change."""
    with closing(LogStore.open(journal.current)) as store:
        for index in range(applied.index + 1, store.last_index + 1):
            if store.entries(Index(index), Index(index + 1), 0)[0].kind is not EntryKind.METADATA:
                raise errors.FailedPrecondition(
                    f"The master has stopped before it applied entry {index} in {journal.root}: repeat this command."
                )
        store.restore(applied)


def _make_only_member(journal: JournalFolder, address: str, term: Term, last: LogPosition) -> None:
    alone = Configuration((Peer.at(address),))
    entry = Entry(term, Index(last.index + 1), EntryKind.CONFIGURATION, configuration=alone)
    store = LogStore.open(journal.current)
    try:
        assert store.last_index == last.index, (store.last_index, last)
        store.append([entry])
        store.sync()
    finally:
        store.close()
    MetaFiles(journal.current).write_configuration(entry)


@contextmanager
def _locked(folder: Path, state: State) -> Iterator[JournalFolder]:
    journal = JournalFolder(folder)
    if not journal.is_formatted and (state.position().index != NO_INDEX or _has_log(journal)):
        # Any one of log, vote and state may be lost. The folders created here for the lock do not count as formatted.
        prepare_to_join(journal)
        journal.take_lock()
    else:
        journal.lock()
    try:
        yield journal
    finally:
        journal.unlock()


def _has_log(journal: JournalFolder) -> bool:
    return journal.current.is_dir() and any(SegmentName.parse(path.name) for path in journal.current.iterdir())


class _Found(Struct, frozen=True):
    """The findings on disk: the end of the log, the commit index, and the members."""

    last: LogPosition
    commit_index: Index
    configurations: tuple[Configuration, ...]
    damage: str
    salvage: Salvage | None


def _plan(journal: JournalFolder, own_address: str, state: State, witnesses: Witnesses) -> Plan:
    folder, meta = journal.root, MetaFiles(journal.current)
    applied = state.position()
    try:
        hard_state = meta.read_hard_state()
    except (errors.JournalCorrupt, errors.JournalNotFormatted):
        hard_state = HardState(is_recovering=True)
    _finish_restore(journal, meta, applied)
    found = _read(journal, applied)
    configurations = [*found.configurations, *_stored(meta), *filter(None, [state.configuration()])]
    if found.last.index == NO_INDEX or not (configurations or witnesses.listed):
        raise errors.FailedPrecondition(
            f"Neither the journal in {folder} nor this master's metadata store has usable data. Use "
            "another member, or restore a backup."
        )
    # A truncated log may lack the newest list of members.
    peers = _peers(configurations[0]) if configurations else witnesses.listed
    if own_address not in peers:
        raise errors.ConfigurationError(
            f"This master is {own_address}, but the journal in {folder} belongs to the quorum of {', '.join(peers)}: "
            "set alluxio.master.hostname and alluxio.master.embedded.journal.port to that member's values."
        )
    if peers == (own_address,) and found.salvage is None and not hard_state.is_recovering:
        raise errors.FailedPrecondition(
            f"{own_address} is the only member of its quorum already: start the master, there is nothing to force."
        )
    known = dict.fromkeys(address for each in configurations for address in _peers(each))
    seen = survey(own_address, known, witnesses)
    if seen.answers:
        _refuse(own_address, peers, seen.answers)
    return Plan(
        folder=folder,
        own_address=own_address,
        members=peers,
        asked=seen.asked,
        last=found.last,
        commit_index=found.commit_index,
        new_term=Term(max(hard_state.term, found.last.term, applied.term) + 1),
        is_recovering=hard_state.is_recovering,
        applied=applied,
        damage=found.damage,
        salvage=found.salvage,
    )


def _finish_restore(journal: JournalFolder, meta: MetaFiles, applied: LogPosition) -> None:
    """Make the log match a state that was already replaced by a snapshot, after a crash between the two."""
    wanted = meta.read_restore()
    if wanted is None:
        return
    if applied.index < wanted.position.index:
        # The state was not changed yet, so the log still belongs to it.
        meta.clear_restore()
        return
    # The log is replaced completely, so damage in it does not matter.
    store = LogStore.open(journal.current, on_damage=lambda _: None)
    try:
        finish_restore(store, meta, wanted)
    finally:
        store.close()


def _read(journal: JournalFolder, applied: LogPosition) -> _Found:
    damage = ""
    try:
        store = LogStore.open(journal.current)
    except errors.JournalCorrupt as error:
        damage = str(error)
        return _salvaged(journal, applied, damage, commit_index=applied.index)
    try:
        in_log = tuple(configuration for _, configuration in reversed(store.configurations()))[:1]
        commit_index = Index(max(0, store.last_commit_index(), applied.index))
        last_term = store.term(store.last_index)
        if store.first_index - 1 > applied.index:
            damage = (
                f"it begins at entry {store.first_index}, but the metadata store ends at entry {applied.index}. "
                "If there is a copy of the store's folder, or of its snapshots, answer no and restore it."
            )
        elif applied.index > store.last_index == NO_INDEX:
            damage = f"there is none in {journal.current}. If its disk is just not mounted, answer no."
        elif applied.index > store.last_index:
            damage = f"it ends at entry {store.last_index}, but the metadata store has applied entry {applied.index}."
        elif store.last_index > NO_INDEX and last_term is None:
            damage = f"it was discarded as damaged at an earlier start, and has no entries after {applied.index}."
    finally:
        store.close()
    if damage:
        return _salvaged(journal, applied, damage, commit_index=applied.index, configurations=in_log)
    return _Found(LogPosition(last_term or NO_TERM, store.last_index), commit_index, in_log, "", None)


def _salvaged(
    journal: JournalFolder,
    applied: LogPosition,
    damage: str,
    *,
    commit_index: Index,
    configurations: tuple[Configuration, ...] = (),
) -> _Found:
    salvage = examine(journal.current, applied)
    return _Found(salvage.last, Index(max(0, commit_index)), configurations, damage, salvage)


def _stored(meta: MetaFiles) -> list[Configuration]:
    try:
        stored = meta.read_configuration()
    except errors.JournalCorrupt:
        return []
    return [] if stored is None else [stored]


def _peers(configuration: Configuration) -> tuple[str, ...]:
    peers = [*configuration.peers, *configuration.old_peers]
    return tuple(dict.fromkeys(peer.address for peer in peers))


def _refuse(own_address: str, members: Sequence[str], answers: Sequence[Answer]) -> None:
    """Refuse while other members are alive, and say what to do instead."""
    following = [answer for answer in answers if answer.leader and answer.leader != own_address]
    if following:
        leading = next((answer for answer in following if answer.leader == answer.address), following[0])
        who = f"{leading.address} leads"
        if leading.leader != leading.address:
            who = f"{leading.address} reports that {leading.leader} leads"
        own = f"{own_address} was removed from it, and the quorum has all data"
        if own_address in leading.members:
            own = "start this master, and check `quorum info`"
        raise errors.FailedPrecondition(
            f"{who} the quorum of {', '.join(leading.members)}. Nothing needs to be forced: {own}."
        )
    alive = list(dict.fromkeys(answer.address for answer in answers))
    names, is_one = ", ".join(alive), len(alive) == 1
    answer_s = "answers" if is_one else "answer"
    voting = {answer.address for answer in answers if answer.has_vote}
    for quorum_members in dict.fromkeys([tuple(members), *(answer.members for answer in answers if answer.members)]):
        living = [address for address in quorum_members if address in voting or address == own_address]
        if len(living) > len(quorum_members) // 2:
            raise errors.FailedPrecondition(
                f"{names} {answer_s}: "
                + ("together with this master that is" if own_address in living else "that is")
                + f" a majority of {len(quorum_members)}, {', '.join(quorum_members)}. Nothing needs to be forced: "
                "start this master, and check `quorum info`."
            )
    mute = [address for address in alive if address not in voting]
    if mute:
        raise errors.FailedPrecondition(
            f"{', '.join(mute)} {'answers' if len(mute) == 1 else 'answer'}, but cannot vote: a member with a full "
            "journal disk votes again when space is freed, and then nothing needs to be forced. One that lost a part "
            "of its journal (`recovering` in `quorum info`) does not: stop it, and run this on the member whose log "
            "reaches furthest."
        )
    raise errors.FailedPrecondition(
        f"{names} {answer_s}, but {'is' if is_one else 'are'} not a majority of {len(members)}. Stop "
        f"{'it' if is_one else 'them'} first: a member that continues with the old quorum could serve diverging "
        "data. Then run this on the member whose log reaches furthest."
    )
