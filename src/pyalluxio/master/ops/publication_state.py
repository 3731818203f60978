"""The state machine of a publication: one attempt to store a file under its name in an under storage. Pure.

The namespace and the storage cannot be changed in one step. So a worker announces its object, the leader locks the path
and journals the attempt, the worker sends one request, and a last commit closes the attempt. Any of these steps may be
the last that a process lives to see, and a request may take effect after its sender has seen it fail.

Two tables decide everything. `TRANSITIONS` follows what the writer says. `RULES` compares the storage with the
namespace, and names the step that makes them agree. For example, a bucket stores a file, its reply is lost, and a user
deletes the file. The attempt is UNKNOWN, the key has its OWN object, and NOBODY has the path: the object is deleted.

A writer may repeat its request, so an object does not prove that no other is on its way. Unless the writer has said
that it has sent only one, a closed attempt leaves a watch: an UNKNOWN publication that belongs to no file. It is
final, and deletes nothing, until a user deletes or renames the file. From then on it deletes an equal object.

`persist/publications.py` turns calls into events, and `persist/reconciler.py` carries out the steps.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.journal.entries import PublicationEntry
from pyalluxio.ufs.fingerprint import written_hash


class Kind(StrEnum):
    """What is stored. The values are journaled."""

    IN_PLACE = "in place"  # a file that is written through at its own path
    HIDDEN = "hidden"  # one at a temporary path, whose object goes to the key of the path that it is to get
    PERSISTED = "persisted"  # a complete file that is only cached so far
    OVERFLOWED = "overflowed"  # a block for which no cache has space, or its checksums; it needs no lock
    WATCH = "watch"  # further requests of an attempt that is closed


class State(Enum):
    """What the leader knows of the request."""

    ANNOUNCED = auto()  # the writer waits for the permission to send it
    GRANTED = auto()  # it is on its way, and the path is locked
    STORED = auto()  # it has taken effect
    REFUSED = auto()  # its condition has failed
    UNKNOWN = auto()  # it may have taken effect, or may still do so
    CLOSED = auto()  # namespace and storage agree


class Event(Enum):
    """What happens between the writer and the leader."""

    GRANT = auto()
    ASK_AGAIN = auto()  # an overwrite has met another version than expected, and needs a new condition
    STORE = auto()
    STORE_ONCE = auto()  # and its writer knows that no other request is on its way
    REFUSE = auto()
    LOSE_TRACK = auto()  # the request has failed, its sender or the storage is silent, or the leader has changed


# Calls may be repeated or late, so an event that is not listed changes nothing.
TRANSITIONS: dict[State, dict[Event, State]] = {
    State.ANNOUNCED: {Event.GRANT: State.GRANTED, Event.LOSE_TRACK: State.UNKNOWN},
    State.GRANTED: {
        Event.ASK_AGAIN: State.ANNOUNCED,
        Event.STORE: State.STORED,
        Event.STORE_ONCE: State.STORED,
        Event.REFUSE: State.REFUSED,
        Event.LOSE_TRACK: State.UNKNOWN,
    },
    State.UNKNOWN: {Event.STORE: State.STORED, Event.STORE_ONCE: State.STORED, Event.REFUSE: State.REFUSED},
}


class Found(Enum):
    """What the storage has at the key."""

    OWN = auto()  # the announced content
    NOTHING = auto()
    OLDER = auto()  # the version that the request was to replace
    OTHER = auto()


class Holder(Enum):
    """What the namespace has at the path."""

    WAITING = auto()  # the file itself, complete and not persisted; or what appends have made of it
    WRITING = auto()  # the file itself, which its writer has yet to complete
    OTHER_WRITER = auto()  # another file that is being written through, perhaps with the same bytes
    OWNER = auto()  # a file that knows the object at the key as its own, or as its older version
    SUCCESSOR = auto()  # a later file that is only cached, and replaces the stored one
    OUTDATED = auto()  # what was there before a write that cannot be undone: an older file, or none
    NOBODY = auto()  # no file needs the object


class Step(Enum):
    """What the leader does. Several attempts at one key take their steps in this order: claims before deletions."""

    NONE = auto()
    PERSIST = auto()  # the file counts as persisted, or its first bytes if it has grown
    RECORD = auto()  # the inode records the object, which is renamed and deleted with it from now on
    ADOPT = auto()  # the path gets a file for the object, with the owner, permissions and attributes of its writer
    INHERIT = auto()  # the object becomes the older version of the file at its path
    DELETE = auto()
    DISOWN = auto()  # the object is another program's, and stays when the file is deleted
    REPEAT = auto()  # the file is persisted again, on a new condition
    SET_ASIDE = auto()  # both versions are kept; see `conflicts.py`


ANY = SAME = None
# The first row that matches counts.
# fmt: off
RULES: tuple[tuple[State | None, Found | None, Holder | None, Step, State | None], ...] = (
    # state         storage      namespace            step            next state
    (ANY,           Found.OWN,   Holder.WAITING,      Step.PERSIST,   State.CLOSED),
    (State.REFUSED, Found.OTHER, Holder.WAITING,      Step.SET_ASIDE, State.CLOSED),
    (State.REFUSED, ANY,         Holder.WAITING,      Step.REPEAT,    State.CLOSED),
    (State.REFUSED, ANY,         Holder.WRITING,      Step.DISOWN,    State.CLOSED),
    (State.REFUSED, ANY,         ANY,                 Step.NONE,      State.CLOSED),
    (ANY,           Found.OWN,   Holder.WRITING,      Step.RECORD,    State.STORED),
    (ANY,           Found.OWN,   Holder.OUTDATED,     Step.ADOPT,     State.CLOSED),
    (ANY,           Found.OWN,   Holder.SUCCESSOR,    Step.INHERIT,   State.CLOSED),
    (ANY,           Found.OWN,   Holder.NOBODY,       Step.DELETE,    State.CLOSED),
    (ANY,           Found.OWN,   Holder.OTHER_WRITER, Step.NONE,      SAME),
    (State.STORED,  ANY,         Holder.WAITING,      Step.REPEAT,    State.CLOSED),
    (State.STORED,  ANY,         ANY,                 Step.NONE,      State.CLOSED),
)
# fmt: on


class Content(Struct, frozen=True):
    """An object as its worker reports it, and as the under storage describes it."""

    length_bytes: int
    content_hash: str


class Publication:
    """One attempt: what the journal has of it, and its state."""

    def __init__(self, entry: PublicationEntry, state: State | None = None) -> None:
        """Without a state, it is an attempt that this leader has not followed."""
        self.entry = entry
        self.state = state or (State.STORED if entry.is_stored else State.UNKNOWN)
        self.key = (entry.file_id, entry.number)
        # For the reconciler: when it looks at the key next, how often it has, and the writer that it waits for.
        self.due_s: float | None = None
        self.look_count = 0
        self.awaited_id: int | None = None
        self.unattended_since_s: float | None = None
        self.next_abort_s = 0.0
        self.is_upload_aborted = False  # or the bucket has refused its parts
        self._is_stored_once = False

    @property
    def needs_abort(self) -> bool:
        """Whether it completes a multipart upload, and can take effect until that is aborted."""
        is_over = self.entry.is_stored or self.state is State.REFUSED or self.is_upload_aborted
        return bool(self.entry.upload_id) and not is_over

    @property
    def may_arrive_again(self) -> bool:
        """Whether another of its requests may arrive, and be recognized. An upload is completed only once."""
        is_over = self._is_stored_once or self.state in (State.REFUSED, State.CLOSED)
        return bool(self.entry.digest) and not (is_over or self.entry.upload_id)

    @property
    def content(self) -> Content:
        return Content(self.entry.length, self.entry.content_hash)

    def on(self, event: Event, stored: Content | None = None) -> None:
        """Follow an event; STORE and STORE_ONCE come with the object."""
        if event is Event.REFUSE and self.needs_abort and self.entry.is_unconditional:
            event = Event.LOSE_TRACK  # an earlier request, which had no condition, may still be on its way
        state = TRANSITIONS.get(self.state, {}).get(event)
        if state is State.STORED and stored is not None:
            length, content_hash = stored.length_bytes, stored.content_hash
            self.entry = replace(self.entry, length=length, content_hash=content_hash, is_stored=True)
            self.spare(False)
            self._is_stored_once = event is Event.STORE_ONCE
        self.state = state or self.state

    def spare(self, is_spared: bool) -> None:
        """Say whether the object stays without its file, if it is one that could be taken back.

        A writer that has seen its write fail may store the same bytes without the cluster, and they have no author. So
        they are spared, until the request is reported after all or the write is repeated through the cluster.
        """
        if self.entry.may_overwrite and not self.entry.replaced_hash:
            self.entry = replace(self.entry, is_final=is_spared)

    @property
    def is_watch(self) -> bool:
        return self.entry.kind == Kind.WATCH

    def recognize(self, there: Content | None) -> Found | None:
        """Return what the object at the key is; None if only its bytes can tell.

        A hash cannot always be predicted: not in Google Cloud or Azure, and not with KMS.
        """
        entry = self.entry
        if there is None:
            return Found.NOTHING
        if entry.is_stored and there == self.content:
            return Found.OWN
        if entry.replaced_hash and written_hash(entry.replaced_hash) == written_hash(there.content_hash):
            return Found.OLDER
        if entry.is_stored or there.length_bytes != entry.length:
            return Found.OTHER
        return Found.OWN if entry.content_hash and there == self.content else None

    def decide(self, found: Found, holder: Holder, *, may_still_arrive: bool) -> tuple[Step, State]:
        """Return the step to take, and the state after it."""
        for state, in_storage, in_namespace, step, then in RULES:
            if state in (ANY, self.state) and in_storage in (ANY, found) and in_namespace in (ANY, holder):
                return step, then or self.state
        # No trace of an unknown request. An equal object that has an OWNER is none: another attempt has stored it.
        return Step.NONE, self.state if may_still_arrive or self.needs_abort else State.CLOSED
