"""The simulator finds bugs that are put in: all of them with every change.

Each is looked for first where it showed last. With ALL_MUTANTS=1 (`make sim-mutants`) from the first seed on, which
tells how soon chance would have found it.
"""

from __future__ import annotations

import os

import pytest

from tests.sim.mutants import MUTANTS, find

# A change of the product or of the simulator moves them. Then they only cost time; see `python -m tests.sim.mutants`.
SHOWN_BY = {
    "skipped_fsync": 2,
    "vote_not_persisted": 82,
    "sent_before_persisted": 1,
    "emptied_voter_votes": 4,
    "emptied_voter_counted": 4,
    "promise_ignored_on_votes": 12,
    "promise_forgotten_at_start": 23,
    "lease_from_receive_time": 16,
    "lease_survives_transfer": 5,
    "read_without_lease_check": 2,
    "reads_confirmed_by_old_answers": 4,
    "old_terms_committed_by_counting": 2,
    "late_append_shortens_log": 48,
    "shorter_log_wins": 5,
    "joint_phase_counts_new_members_only": 2,
    "members_changed_in_one_step": 2,
    "reply_before_commit": 1,
    "cache_filled_during_open_batch": 2,
    "cache_kept_after_commit": 6,
    "sequence_number_from_memory": 5,
    "served_before_own_term": 5,
    "operation_id_not_stored": 1,
}


@pytest.mark.parametrize("name", MUTANTS)
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    first = () if "ALL_MUTANTS" in os.environ or name not in SHOWN_BY else (SHOWN_BY[name],)
    assert find(name, first) is not None, f"{name} is not found"


def test_there_are_enough_bugs() -> None:
    assert len(MUTANTS) >= 20
    assert set(SHOWN_BY) <= set(MUTANTS)
