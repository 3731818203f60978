"""Official journals that go on behind a snapshot: they are of no use here, and must stay of use there."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.support.journal import behind_snapshot

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.recovery import fit_to_state, open_journal
from pyalluxio.journal.options import JournalOptions
from pyalluxio.raft.messages import Configuration, LogPosition, Peer

MEMBERS = tuple(Peer.at(f"127.0.0.1:{port}") for port in (1, 2, 3))


@pytest.mark.parametrize("members", [MEMBERS[:1], MEMBERS], ids=["alone", "one of three"])
def test_the_log_is_left_as_it_is(tmp_path: Path, members: tuple[Peer, ...]) -> None:
    """Three masters started on such journals would each give up their log for that of a leader, and there is none."""
    folder = JournalFolder(behind_snapshot.make(tmp_path))
    before = {path.name: path.read_bytes() for path in folder.current.iterdir()}
    journal = open_journal(folder, Configuration(members), JournalOptions(), may_join=False)
    with pytest.raises(errors.FailedPrecondition, match=r"official master: .*snapshot\.1_132.* Use a backup"):
        fit_to_state(journal, LogPosition(Term(0), Index(-1)))
    journal.close()
    assert {path.name: path.read_bytes() for path in folder.current.iterdir()} == before


def test_a_state_that_reaches_the_log_needs_no_snapshot(tmp_path: Path) -> None:
    """A master that has taken over an official journal keeps its old snapshots in the folder."""
    folder = JournalFolder(behind_snapshot.make(tmp_path))
    journal = open_journal(folder, Configuration(MEMBERS[:1]), JournalOptions(), may_join=False)
    fit_to_state(journal, LogPosition(Term(1), Index(behind_snapshot.FIRST - 1)))
    assert journal.store.first_index == behind_snapshot.FIRST
    journal.close()
