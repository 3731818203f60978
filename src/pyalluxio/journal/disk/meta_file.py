"""The small files next to the log, in Ratis 2.4.1's format: the term and vote, and the members.

    raft-meta       Java properties text with the keys `term` and `votedFor`; `recovering=true` only while this member
                    must not vote, `new=true` while it has a term but never took part (Ratis ignores both)
    raft-meta.conf  the last committed configuration entry, one LogEntryProto without a frame
    raft-meta.restore  the same format, only while a snapshot replaces the log: its position, and the members then
    raft-meta.joining  empty; exists from the first entry of a newcomer until it is a member

All are replaced atomically: written to a new file, fsynced, renamed, and the folder fsynced.
"""

from __future__ import annotations

from pathlib import Path

from pyalluxio import errors
from pyalluxio.conf import properties_file
from pyalluxio.ids import Term
from pyalluxio.journal.disk import record
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, HardState, PeerId, Restore
from pyalluxio.runtime import durable

HARD_STATE_NAME = "raft-meta"
CONFIGURATION_NAME = "raft-meta.conf"
RESTORE_NAME = "raft-meta.restore"
JOINING_NAME = "raft-meta.joining"
TERM_DIGITS_MAX = 18  # a term has 63 bits in messages


class MetaFiles:
    """Reads and replaces the meta files of one `current` folder."""

    def __init__(self, current: Path) -> None:
        self._hard_state_path = current / HARD_STATE_NAME
        self._configuration_path = current / CONFIGURATION_NAME
        self._restore_path = current / RESTORE_NAME
        self._joining_path = current / JOINING_NAME

    def read_hard_state(self) -> HardState:
        """Return term and vote. Raises JournalNotFormatted (no file), JournalCorrupt (it cannot be parsed)."""
        path = self._hard_state_path
        try:
            values = read_values(path)
        except FileNotFoundError:
            raise errors.JournalNotFormatted(
                f"The journal has no {path}. Run `alluxio journal format` to create an empty journal."
            ) from None
        term = values.get("term", "")
        if not term.isascii() or not term.isdigit() or len(term) > TERM_DIGITS_MAX:
            raise errors.JournalCorrupt(
                f'{path}: the term is "{term}", which is not a number of up to {TERM_DIGITS_MAX} digits. Restore a '
                "copy of the file."
            )
        voted_for = PeerId(values.get("votedFor", ""))
        is_recovering = values.get("recovering") == "true"
        # A newly formatted journal has term 0: a member that voted or followed has a higher one.
        is_new = not is_recovering and not voted_for and (int(term) == 0 or values.get("new") == "true")
        return HardState(Term(int(term)), voted_for, is_recovering, is_new)

    def write_hard_state(self, hard_state: HardState) -> None:
        """Replace term and vote; durable on return."""
        durable.replace_file(self._hard_state_path, hard_state_text(hard_state).encode("latin-1"))

    def read_configuration(self) -> Configuration | None:
        """Return the last committed configuration, None if none was ever written. Raises JournalCorrupt."""
        entry = _read_entry(self._configuration_path)
        return None if entry is None else entry.configuration

    def write_configuration(self, entry: Entry) -> None:
        """Replace the configuration by that of a committed entry; durable on return."""
        durable.replace_file(self._configuration_path, record.to_proto(entry).SerializeToString())

    def read_restore(self) -> Restore | None:
        """Return the snapshot that was replacing the log when the member stopped, if any. Raises JournalCorrupt."""
        entry = _read_entry(self._restore_path)
        if entry is None or entry.configuration is None:
            return None
        return Restore(entry.position, entry.configuration)

    def write_restore(self, restore: Restore) -> None:
        """Record that a snapshot is about to replace the log; durable on return."""
        position = restore.position
        entry = Entry(position.term, position.index, EntryKind.CONFIGURATION, configuration=restore.configuration)
        durable.replace_file(self._restore_path, record.to_proto(entry).SerializeToString())

    def clear_restore(self) -> None:
        """Delete that record; durable on return."""
        self._restore_path.unlink(missing_ok=True)
        durable.sync(self._restore_path.parent)

    @property
    def is_joining(self) -> bool:
        """Return whether the log is that of a newcomer: its members may be outdated."""
        return self._joining_path.exists()

    def begin_joining(self) -> None:
        """Record that the log will be that of a newcomer; durable on return."""
        durable.replace_file(self._joining_path, b"")

    def end_joining(self) -> None:
        """Delete that record; durable on return."""
        self._joining_path.unlink(missing_ok=True)
        durable.sync(self._joining_path.parent)


def _read_entry(path: Path) -> Entry | None:
    try:
        body = path.read_bytes()
        return record.decode(body) if body else None
    except FileNotFoundError:
        return None
    except record.DamagedRecord as error:
        raise errors.JournalCorrupt(f"{path}: {error}.") from error


def hard_state_text(hard_state: HardState) -> str:
    """Return the text of `raft-meta`."""
    pairs = [("term", str(hard_state.term)), ("votedFor", hard_state.voted_for)]
    if hard_state.is_recovering:
        pairs.append(("recovering", "true"))
    if hard_state.is_new and hard_state.term:
        pairs.append(("new", "true"))
    return "#pyalluxio\n" + properties_file.write(pairs)


def read_values(path: Path) -> dict[str, str]:
    """Return the values in a small properties file of the journal. Raises FileNotFoundError, JournalCorrupt."""
    try:
        return {entry.key: entry.value for entry in properties_file.parse(path.read_text("latin-1"), str(path))}
    except errors.ConfigurationError as error:
        raise errors.JournalCorrupt(f"{error} Restore a copy of the file.") from error
