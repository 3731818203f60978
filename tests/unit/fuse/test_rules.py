"""The decisions about drafts, logs and locks that random runs seldom reach."""

from __future__ import annotations

import errno
from mmap import PAGESIZE

import pytest

from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.rules import logs
from pyalluxio.fuse.rules.drafts import AtRestart, DraftState
from pyalluxio.fuse.rules.logs import DELAY_S, Log, Mark, Step
from pyalluxio.fuse.rules.versions import NO_FILE_ID, AfterLock, Version, after_lock

BASE = Version(file_id=2, origin_id=1, size_bytes=100)


def log_with(count: int) -> Log:
    log = Log(BASE, Mark(7, 1000))
    log.add(100, count, 0.0)
    return log


def test_the_timer_does_not_cut_a_write_that_the_kernel_has_split() -> None:
    """Another host's line could land in the middle of it."""
    log = log_with(10)
    log.add(110, PAGESIZE - 110, DELAY_S)
    assert (log.take_due(DELAY_S), log.due_s) == (10, 2 * DELAY_S)
    assert (log.take_due(2 * DELAY_S), log.due_s) == (PAGESIZE - 100, None)


def test_a_split_write_stays_whole_after_one_that_has_ended_with_its_page() -> None:
    log = log_with(PAGESIZE - 100)
    log.add(PAGESIZE, TRANSFER_BYTES_MAX, DELAY_S)
    assert log.take_due(DELAY_S) == PAGESIZE - 100


def test_a_split_write_stays_whole_while_the_mount_restarts() -> None:
    log = log_with(10)
    log.add(110, PAGESIZE - 110, DELAY_S - 2)
    assert log.take_due(DELAY_S) == 10


def test_a_line_after_a_write_of_almost_a_whole_request_stays_whole() -> None:
    log = log_with(PAGESIZE - 100)
    log.add(PAGESIZE, TRANSFER_BYTES_MAX - 3, 0)
    log.add(log.next_offset, 3, 0)
    assert log.bytes_to_free() == log.length - 3


def test_direct_io_splits_a_write_at_the_pages_of_its_buffer() -> None:
    log = log_with(10)
    log.add(110, TRANSFER_BYTES_MAX - 48, DELAY_S, is_direct=True)
    assert log.take_due(DELAY_S) == 10


def test_an_attempt_in_doubt_is_repeated_without_later_bytes() -> None:
    """If the first one arrived late, its bytes would be stored twice."""
    log = log_with(10)
    assert log.begin_attempt(10)
    log.add(110, 5, 1.0)
    assert not log.begin_attempt(15) and log.next_mark == Mark(7, 1010)
    log.note_stored(Version(3, 1, 110))
    assert (log.length, log.is_overtaken) == (5, False)


@pytest.mark.parametrize(
    ("latest", "sequence", "has_all_marks", "step"),
    [
        (BASE, 1000, True, Step.SEND),
        (Version(3, 1, 150), 1010, True, Step.DONE),
        (Version(3, 1, 150), None, True, Step.SEND),
        (Version(3, 1, 150), None, False, Step.COMPARE_SENT),
        (Version(3, 3, 150), None, True, Step.COMPARE_SENT),
        (Version(3, 3, 105), None, True, Step.SEND),
        (Version(3, 3, 99), None, True, Step.SEND),
        (Version(3, 3, 0, is_complete=False), None, True, Step.WAIT),
    ],
)
def test_how_a_lost_reply_is_settled(latest: Version, sequence: int | None, has_all_marks: bool, step: Step) -> None:
    log = log_with(10)
    log.begin_attempt(10)
    assert log.next_step(latest, sequence, has_all_marks=has_all_marks) is step


def test_only_appends_continue_a_version() -> None:
    assert BASE.is_continued_by(Version(3, 1, 101))
    assert not any(map(BASE.is_continued_by, [Version(3, 3, 101), Version(3, 1, 99), Version(2, 1, 101)]))
    assert not BASE._replace(file_id=NO_FILE_ID).is_continued_by(Version(3, 1, 101))


def test_a_lock_never_mixes_versions_for_a_reader_without_one() -> None:
    appended, rewritten = Version(3, 1, 101), Version(3, 3, 100)
    assert after_lock(BASE, rewritten, has_changes=False, has_other_readers=True) is AfterLock.WAIT
    assert after_lock(BASE, appended, has_changes=False, has_other_readers=True) is AfterLock.SWITCH
    assert after_lock(BASE, rewritten, has_changes=True, has_other_readers=False) is AfterLock.STAY


def test_a_file_that_had_content_is_not_blank_after_a_second_truncation() -> None:
    """Its commit would leave the old content in place."""
    state = DraftState()
    state.note_truncation(9, 0, was_dirty=False)
    state.note_truncation(0, 0, was_dirty=True)
    assert not state.is_blank


def test_a_refused_write_stops_changes_until_the_file_is_emptied() -> None:
    state = DraftState()
    state.note_error(errno.ENOSPC, is_dirty=False, leaves_gap=True)
    with pytest.raises(Refused):
        state.check_gap(0, 9)
    state.note_truncation(9, 0, was_dirty=False)
    state.check_gap(0, 0)


def test_a_restored_draft_replaces_no_file_of_another_client() -> None:
    assert DraftState().at_restart(5, 6, BASE) is AtRestart.GIVE_UP
    assert DraftState().at_restart(5, 2, BASE) is AtRestart.ADOPT
    assert DraftState(is_new=True).at_restart(2, 2, BASE._replace(is_complete=False)) is AtRestart.CREATE_AGAIN


def test_patterns_are_for_names_unless_they_have_a_slash() -> None:
    paths = ["a/job.out", "job.out/model", "runs/1/x", "a/runs/x"]
    assert [path for path in paths if logs.matches(["*.out", "/runs/*"], path)] == ["a/job.out", "runs/1/x"]
