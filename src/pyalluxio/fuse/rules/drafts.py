"""The rules for a file that is being changed. The cluster's files are immutable, so each commit is a new version.

Rule 1: the old version stays until a commit has completed the new one. Only the last close commits.
Rule 2: a change that fails discards everything since the last commit, and all later calls fail with its errno. A file
        with a part missing is never stored. So after a refused write, later changes are refused, too, even if there was
        nothing to discard.
Rule 3: a draft can be changed after a commit. It then starts from a copy of what was committed.
Rule 4: changes to a copy are refused if the path no longer has the original: they would undo another client's work.
        The master checks that in the step that replaces the file.
Rule 5: a draft is blank if it has only created a file, or truncated one that was empty, as programs do with lock files.
        It has nothing to lose and replaces no other version: whatever another client does to the path counts as later.
        Its own version it replaces only to give the storage the new time, and never if a program has asked for a lock.
Rule 6: a draft that began by emptying its file owes nothing to any version, so the last close wins. That also holds if
        its open has created the file, unless it did so exclusively.

Appends to a stored file need no copy, and have their own rules in `logs`.
"""

from __future__ import annotations

import errno
import os
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple

from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.rules.versions import Version

# The cluster has no sparse files, so every zero is stored.
GAP_BYTES_MAX = 64 << 30
# The RELEASE after a last close arrives within this time.
RELEASE_WITHIN_S = 2.0


class AtClose(Enum):
    """What the close of one descriptor does."""

    NOTHING = auto()
    FAIL = auto()
    UPLOAD = auto()  # which finds most errors; the release commits
    COMMIT = auto()


class AtRestart(Enum):
    """How a mount's next process continues a draft."""

    CONTINUE = auto()
    ADOPT = auto()  # its commit has stored the file. Another one sets the attributes, and replaces only that version
    CREATE_AGAIN = auto()  # the writer of the new file has ended with the process
    YIELD = auto()  # it is blank, and another client has replaced or deleted its file
    GIVE_UP = auto()


class Write:
    """Whether one write takes place. It waits for the cluster before it begins, and until then it can be withdrawn."""

    has_begun = False
    is_withdrawn = False

    def begin(self) -> bool:
        """Pass the point of no return; return False if the write was withdrawn."""
        self.has_begun = not self.is_withdrawn
        return self.has_begun


class WritePlan(NamedTuple):
    """What a write says about its program.

    sets_size     it writes the last byte of a file in order to map it
    is_temporary  it will read a deleted file back
    needs_copy    it will read the file, so it had better fail now than after the file has been streamed
    """

    sets_size: bool
    is_temporary: bool
    needs_copy: bool


def plan_write(
    offset: int, size_bytes: int, flags: int, *, is_mapped: bool, is_deleted: bool, is_staged: bool, can_stage: bool
) -> WritePlan:
    """Return the plan for a write through a descriptor with these flags."""
    reads = flags & os.O_ACCMODE == os.O_RDWR
    sets_size, is_temporary = reads and offset > size_bytes, reads and is_deleted
    will_be_mapped = is_mapped or (sets_size and not is_staged)
    return WritePlan(sets_size, is_temporary, is_temporary or (will_be_mapped and can_stage))


def at_close(*, is_still_written: bool | None, lacks_a_write: bool, only_appends: bool) -> AtClose:
    """Return what a close does with a file that has changes.

    is_still_written  another descriptor is open. None: unknown, so a commit could store half a file. Appends replace
                      no bytes, and are stored all the same
    lacks_a_write     one was interrupted and not repeated. Only the release discards the draft for that: this may be
                      a child's close, while its parent repeats the write
    """
    if is_still_written:
        return AtClose.NOTHING
    if lacks_a_write:
        return AtClose.FAIL
    return AtClose.UPLOAD if is_still_written is None and not only_appends else AtClose.COMMIT


@dataclass(slots=True)
class DraftState:
    """What has happened to one draft."""

    is_new: bool = False  # no version of it was stored yet
    is_blank: bool = False
    is_copy: bool = False  # it began with the bytes of a stored version
    may_replace: bool = False  # it is new, and rule 6 applies
    is_conditional: bool = False  # if it is new, its program relies on being the only creator; see `conditions`
    has_committed: bool = False
    is_sequential: bool = True  # each write has continued the one before
    is_sized_ahead: bool = False  # it was extended without bytes, as for a memory map, and no map has written yet
    closed_in_doubt_s: float | None = None  # the time of a close that may be the last, if no change followed
    failure: int | None = None  # the errno that has discarded changes
    refusal: int | None = None  # that of a write that failed while nothing was changed

    @property
    def may_stream_along(self) -> bool:
        """Whether bytes that are sent to the workers now will probably be those of the commit."""
        return self.is_sequential and not self.is_copy

    @property
    def needs_free_name(self) -> bool:
        """Whether the storage has to decide that the next version is the first one."""
        return self.is_new and self.is_conditional

    def note_lost_name(self, number: int) -> bool:
        """Return whether an upload has lost its path to another client, and rule 6 lets it begin again."""
        if number not in (errno.ENOENT, errno.EEXIST, errno.ESTALE) or self.is_copy or self.is_blank:
            return False
        self.is_new &= not self.may_replace
        return not self.is_new

    def check(self) -> None:
        """Raise the error that has discarded changes, if one has."""
        if self.failure is not None:
            raise Refused(self.failure)

    def check_gap(self, offset: int, size_bytes: int) -> None:
        """Raise if a change at this offset would follow a refused one, or too many zeros."""
        if self.refusal is not None:
            raise Refused(self.refusal)
        if offset - size_bytes > GAP_BYTES_MAX:
            raise Refused(errno.EFBIG, f"Byte {offset} is more than {GAP_BYTES_MAX >> 30} GB behind the file's end.")

    def note_write(self, plan: WritePlan, *, is_mapped: bool) -> None:
        """Note that a write has changed bytes."""
        self.is_sized_ahead = (self.is_sized_ahead or plan.sets_size) and not is_mapped
        self.is_blank, self.closed_in_doubt_s = False, None

    def note_truncation(self, old_bytes: int, new_bytes: int, *, was_dirty: bool) -> None:
        """Note a new size. An emptied file owes nothing to its former content."""
        self.is_blank = old_bytes == new_bytes == 0 and (self.is_blank or not was_dirty)
        self.is_sized_ahead, self.closed_in_doubt_s = new_bytes > old_bytes, None
        if new_bytes == 0:
            self.is_copy, self.refusal, self.is_sequential = False, None, True

    def note_commit(self) -> None:
        """Note that the cluster has all changes."""
        self.has_committed = self.is_copy = True
        self.is_new = self.is_blank = self.is_sequential = self.is_sized_ahead = False

    def start_over(self) -> None:
        """Forget all but a failure, since the draft goes on with another version."""
        self.is_new = self.is_blank = self.is_copy = self.may_replace = self.has_committed = self.is_sized_ahead = False
        self.is_sequential, self.closed_in_doubt_s, self.refusal = True, None, None

    def note_error(self, number: int, *, is_dirty: bool, leaves_gap: bool) -> None:
        """Note the errno of a change. `leaves_gap`: later changes would make a file with a part missing."""
        if is_dirty:  # the file exists for the program, so "no such file" would mislead it
            self.failure = errno.ESTALE if number == errno.ENOENT else number
        elif leaves_gap:
            self.refusal = number

    def is_closed_by(self, unmounted_s: float | None) -> bool:
        """Return whether the kernel has probably dropped the RELEASE after the last close, when it disconnected."""
        closed_s = self.closed_in_doubt_s
        return closed_s is not None and unmounted_s is not None and unmounted_s - closed_s < RELEASE_WITHIN_S

    def at_restart(self, file_id: int, upload_id: int | None, stored: Version | None) -> AtRestart:
        """Return how to continue, given the file that the draft began with, its upload, and what the path has now."""
        if stored is None or stored.file_id not in (file_id, upload_id):
            return AtRestart.YIELD if self.is_blank else AtRestart.GIVE_UP
        if stored.is_complete and (self.is_new or stored.file_id == upload_id):
            return AtRestart.ADOPT
        return AtRestart.CREATE_AGAIN if self.is_new else AtRestart.CONTINUE
