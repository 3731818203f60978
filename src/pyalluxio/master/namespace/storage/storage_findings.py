"""The requests of operations to under storages, and the replies in the form that the operations need."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.namespace.storage.storage_health import StorageFailed
from pyalluxio.master.namespace.storage.under_storages import fingerprint_text
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.ufs.interface import MODE_UNKNOWN, Ufs, UfsStatus

__all__ = ["Loading", "Reader", "StorageFailed", "Wanted", "found_status"]


class Loading(Enum):
    """Whether a call may, or must, look for new names in the under storage; the values are those on the wire."""

    NEVER = 0
    ONCE = 1
    ALWAYS = 2


class Reader(Struct):
    """A caller that is about to read the file whose status it asks for; see `key_lookups`.

    needs_attributes  its status has the attributes of the object
    """

    path: str
    user: str
    needs_attributes: bool = False


class Wanted(Struct, frozen=True):
    """How one access uses the under storage.

    interval_ms        None: the properties on the master apply
    is_read            the call returns what it finds. A change can go on without the storage's answer.
    unanswered         gets the first error of a storage that could not be checked as it should have been
    saw                gets the number of paths in each listing that is compared
    is_revalidation    the storage is asked because of a maximum age
    keeps_permissions  existing paths keep their owner, group and mode: a bucket has none of its own
    """

    interval_ms: int | None = None
    ttl_ms: int = NO_TTL
    ttl_action: TtlAction = TtlAction.FREE
    unanswered: list[str] = field(default_factory=list)
    saw: Callable[[int], object] = int
    loading: Loading = Loading.ONCE
    is_revalidation: bool = False
    keeps_permissions: bool = False
    reader: Reader | None = None
    is_read: bool = False

    def require_may_go_on(self, error: AlluxioError) -> None:
        """Raise a refusal if this is a read: it would get the same old answer for as long as the keys are refused."""
        if self.is_read and isinstance(error, StorageFailed) and error.is_refusal:
            raise error

    def note(self, error: AlluxioError) -> None:
        """Go on with what is known, although the storage has not confirmed it. Raises like `require_may_go_on`."""
        self.require_may_go_on(error)
        if not self.unanswered:
            self.unanswered.append(str(error))


def found_status(ufs: Ufs, status: UfsStatus, name: str) -> FoundStatus:
    """Convert a storage's status for the operations."""
    return FoundStatus(
        name=name,
        is_directory=status.is_directory,
        length_bytes=status.length_bytes,
        owner=status.owner,
        group=status.group,
        mode=None if status.mode == MODE_UNKNOWN else status.mode,
        last_modified_ms=status.last_modified_ms,
        fingerprint=fingerprint_text(ufs, status),
        content_hash=status.content_hash,
        xattr=status.xattr,
        is_hash_opaque=status.is_hash_opaque,
        is_object=ufs.is_object_store,
    )
