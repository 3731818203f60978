"""Decides the next step of a lookup from what its worker knows. Pure: `lookups.py` gathers facts, and takes the step.

The row of a path is in one of four states:

| from | event | to |
| --- | --- | --- |
| any | the bucket shows another version | CURRENT, with a new id |
| OLD, VOID | the bucket shows the same version | CURRENT, with its id and its bytes |
| CURRENT | the maximum age passes | OLD |
| CURRENT, OLD | a claim; the end of the holder; a page that differs | VOID |
| any | the bucket lacks it; a hand-over | ABSENT |

Rule 1: only a CURRENT row answers a reader.
Rule 2: the bucket is asked only under a folder lease, and for a user who may read the object.
Rule 3: one request is under way for a path. Further readers wait for it, and share its content.
Rule 4: a lookup asks once for a page, and once for a permit. It sends no second GET.
Rule 5: after any doubt the reader asks the leader, which has the rules for outages, folders and large files.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from msgspec import Struct

from pyalluxio.wire.blocks.read_frames import CONFIRMS_ABSENCE, LOOKS, PASSES_FOLDER
from pyalluxio.wire.leases import OWNED_BYTES_MAX
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.object_table import Form, Row
from pyalluxio.worker.objects.page import Page


class RowState(Enum):
    """What a row is worth to one reader."""

    ABSENT = auto()
    VOID = auto()  # the cluster may have changed the object, or shown a newer version
    OLD = auto()  # beyond the maximum age, or without the attributes that the reader needs
    CURRENT = auto()


class Outcome(Enum):
    """Of the last request to the bucket that a lookup has sent, or has shared with another one."""

    NO_REQUEST = auto()
    OWN = auto()
    OWN_MISSING = auto()
    SHARED = auto()
    SHARED_MISSING = auto()


class Known(Struct, gc=False):
    """A row, and what it has in common with others."""

    row: Row
    form: Form


class Facts(Struct, gc=False):
    """What a worker knows about a path at one moment. Each wait ends them."""

    name: str
    flags: int  # of the reader's `Wish`
    outcome: Outcome
    may_ask_page: bool
    state: RowState
    known: Known | None  # None if ABSENT
    fetched_bytes: int  # what a GET should bring; 0 if a HEAD will do
    lease: FolderLease | None
    unpermitted: bytes | None  # the ACLs for which the reader lacks a permit
    is_folder: bool = False  # the lease has the path as a folder with an inode
    page: Page | None = None  # a young one that reaches the name
    is_requested: bool = False  # by another lookup
    has_room: bool = True  # for a row
    has_id: bool = True
    has_had_misses: bool = False  # other names near it were missing
    is_folder_missing: bool = False  # as the leader has said
    must_probe: bool = False  # a page does not prove to this reader that a name is missing


# --- steps that end a lookup -----------------------------------------------------------------------------------------


class Serve(Struct):
    """Answer with a row."""

    known: Known


class PassFolder(Struct):
    """Answer that the name is a folder."""

    lease: FolderLease
    page: Page


class Missing(Struct):
    """Answer that the name does not exist."""


class ConfirmAbsence(Struct):
    """The same, if the bucket has neither an object nor a folder there."""

    lease: FolderLease


class AskLeader(Struct):
    """Send the reader to the leader."""


# --- steps after which it looks again ---------------------------------------------------------------------------------


class GetLease(Struct):
    """Ask the leader for a folder lease. For a file with an inode it sends a status, which ends the lookup."""


class GetPermit(Struct):
    """Ask the leader whether the reader may pass some ACLs."""

    acls: bytes


class GetIds(Struct):
    """Ask the leader for ids of new rows."""


class GetPage(Struct):
    """Count the lookup, and ask the leader for a page if that pays."""

    lease: FolderLease


class RecordListed(Struct):
    """Write the row from a page."""

    lease: FolderLease
    page: Page


class ShareRequest(Struct):
    """Wait for the request of another lookup."""


class SendRequest(Struct):
    """Send a GET or a HEAD, and write the row from its reply."""

    lease: FolderLease


Step = (
    Serve | PassFolder | Missing | ConfirmAbsence | AskLeader
    | GetLease | GetPermit | GetIds | GetPage | RecordListed | ShareRequest | SendRequest
)  # fmt: skip


def next_step(facts: Facts) -> Step:
    """Return the first of these that applies: a hit, a shared request, a page, a request, the leader."""
    if facts.unpermitted is not None:
        return GetPermit(facts.unpermitted)
    if facts.known is not None and facts.state is RowState.CURRENT and not facts.fetched_bytes:
        return Serve(facts.known)
    if (lease := facts.lease) is None:
        return GetLease() if facts.outcome is Outcome.NO_REQUEST else AskLeader()
    if facts.is_folder:
        return _for_folder(facts, lease)
    if facts.is_requested:
        return ShareRequest()
    if not facts.has_room or facts.is_folder_missing:
        return AskLeader()
    if not facts.has_id:
        return GetIds()
    if facts.page is not None:
        return _by_page(facts, lease, facts.page)
    if facts.may_ask_page and _is_page_useful(facts):
        return GetPage(lease)
    return _by_request(facts, lease)


def _for_folder(facts: Facts, lease: FolderLease) -> Step:
    if facts.page is not None:
        return PassFolder(lease, facts.page)
    return GetPage(lease) if facts.may_ask_page else AskLeader()


def _is_page_useful(facts: Facts) -> bool:
    """A page confirms many void rows at once. It saves nothing where a GET is needed anyway, and finds its object."""
    if facts.state is RowState.ABSENT:
        return not facts.fetched_bytes or facts.has_had_misses
    return facts.state is RowState.VOID


def _by_page(facts: Facts, lease: FolderLease, page: Page) -> Step:
    if facts.name in page.versions:
        return RecordListed(lease, page) if facts.outcome is Outcome.NO_REQUEST else _by_request(facts, lease)
    if facts.name in page.folders and facts.flags & PASSES_FOLDER:
        return PassFolder(lease, page)
    if not (page.lacks(facts.name) and facts.flags & LOOKS):
        return AskLeader()
    if not facts.must_probe:
        return Missing()
    if facts.flags & CONFIRMS_ABSENCE:
        return ConfirmAbsence(lease)
    return Missing() if facts.outcome is Outcome.OWN_MISSING else SendRequest(lease)


def _by_request(facts: Facts, lease: FolderLease) -> Step:
    match facts.outcome:
        case Outcome.OWN_MISSING | Outcome.SHARED_MISSING:
            return AskLeader()  # the name may be a folder
        case Outcome.OWN if facts.state is not RowState.CURRENT:
            return AskLeader()  # a claim has followed the reply
        case _:
            return SendRequest(lease)


def expected_bytes(latest: Sequence[int], limit: int) -> int:
    """Return how much to request of a file, by the lengths of the latest ones; 0 if most were beyond the limit."""
    fitting = [length for length in latest if length <= limit]
    if 2 * len(fitting) < len(latest):
        return 0
    # Even beyond the limit: an image that is somewhat larger than the others should not take a second request.
    return min(OWNED_BYTES_MAX, max(min(limit, 1 << 20), 4 * max(fitting, default=0)))
