"""The calls for hidden keys (`ops/hidden_keys.py`), which pass to the storage uncached.

The leader checks the permissions, and sends the requests without content itself. For a transfer it gives the caller a
*ticket*. A worker exchanges that for the place of the key, so it never takes a place from a client.
"""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, TypeVar

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileReplaced, InvalidArgument, UnknownTicket
from pyalluxio.master.namespace.calls import hidden_listing, object_options, unseen_versions
from pyalluxio.master.namespace.freshness.path_times import NEVER_S, Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted
from pyalluxio.master.namespace.sync import hidden_marks
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import hidden_keys
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.hidden_keys import Place
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import attributes, key_marks, stored_etag
from pyalluxio.ufs.interface import UfsStatus
from pyalluxio.ufs.raw_keys import RawKeys
from pyalluxio.ufs.storage_keys import keys_of
from pyalluxio.wire.gen import hidden_keys_pb2 as pb
from pyalluxio.wire.gen import key_listing_pb2
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.server.handlers import Call

T = TypeVar("T")

TICKETS_MAX: Final = 10_000
TICKET_VALID_S: Final = 30.0
TICKET_BYTES: Final = 16
XATTR_BYTES_MAX: Final = 80 << 10  # metadata and tags
ABSENCES_MAX: Final = 10_000

Check = Callable[[ReadContext, Place, FoundStatus | None], None]


class HiddenKeyService:
    """`HiddenKeyService` for clients, and `KeyTicketService` for workers."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        self._tickets: BoundedMap[bytes, tuple[pb.Transfer, float]] = BoundedMap(TICKETS_MAX)  # with their ends
        # When the bucket had no object with the name of a folder. Programs ask for those all the time.
        self._absent_s: BoundedMap[str, float] = BoundedMap(ABSENCES_MAX)

    # --- listing ---------------------------------------------------------------------------------------------------

    async def list_hidden_keys(self, request: pb.ListRequest, call: Call) -> key_listing_pb2.Page:
        folder = request.path[: request.path.rfind("/") + 1]
        after = folder + request.after if request.after else ""
        page = await hidden_listing.page(self._master, call.user, request.path, after, recursive=request.recursive)
        statuses = [status for _, status in page.entries]
        return key_listing_pb2.Page(
            positions=[text[len(folder) :] for text, _ in page.entries],
            ids=[0] * len(statuses),
            lengths=[status.length_bytes for status in statuses],
            modifiedMs=[status.last_modified_ms or 0 for status in statuses],
            owners=[status.owner for status in statuses],
            attributes=map(_etag_of, statuses),
            storageClasses={at: attributes.storage_class_of(one.xattr) for at, one in enumerate(statuses) if one.xattr},
            next=page.next[len(folder) :] if page.next is not None and page.next.startswith(folder) else None,
        )

    async def find_left_out(self, request: pb.ListRequest, call: Call) -> pb.LeftOut:
        folder = paths.parse(request.path)
        keys = await hidden_listing.left_out(self._master, call.user, folder, recursive=request.recursive)
        return pb.LeftOut(keys=keys)

    # --- one key ---------------------------------------------------------------------------------------------------

    async def describe_key(self, request: pb.DescribeRequest, call: Call) -> pb.Description:
        if request.forChange:
            place = await self._checked(request.path, call, hidden_keys.check_changing)
            return _description(await self._describe(place), with_attributes=False)
        with self._master.view() as context:
            place = hidden_keys.place_of(context, request.path)
            is_expected = self._is_expected(context, place)
            if not is_expected and self._is_known_absent(context, place):
                return pb.Description()
        await self._checked(request.path, call, hidden_keys.check_reaching)
        asked_s = self._master.freshness.now_s()
        try:
            status = await self._describe(place, with_tags=request.withTags)
        except StorageFailed as failure:
            if is_expected or not failure.may_pass:
                raise
            return pb.Description()  # in an outage the last answer holds, which was that the name is a folder
        if status is None and is_expected and place.key.endswith("/"):
            return pb.Description(isBarePrefix=True)
        # The namespace knows the markers of its folders.
        if status is None or (not is_expected and place.key.endswith("/") and not status.length_bytes):
            self._absent_s[place.text] = asked_s
            return pb.Description()
        await self._checked(request.path, call, hidden_keys.check_reading)
        return _description(status, with_attributes=True)

    def _is_expected(self, context: ReadContext, place: Place) -> bool:
        """Return False if the namespace shows a folder under this name, and nothing hints at an object there."""
        twin = hidden_keys.twin_of(context, place)
        is_below_file = twin is not None and not twin[1].is_directory
        marks = hidden_keys.marks_in(context, place.mount)
        inside = place.key if place.key.endswith("/") else place.key + key_marks.EXACT
        return place.is_odd or is_below_file or bool(key_marks.overlapping(marks, inside))

    def _is_known_absent(self, context: ReadContext, place: Place) -> bool:
        path = place.aliases[0]
        if path in context.mounts.mounts or not self._master.is_bucket(place.mount):
            return True
        freshness = self._master.freshness
        ages, _ = freshness.ages_at(context, path, Wanted())
        since_s = freshness.times.since_s(path, Descendants.NONE, freshness.now_s() - ages.known_s)
        return self._absent_s.get(place.text, NEVER_S) > since_s

    async def open_key(self, request: pb.OpenRequest, call: Call) -> pb.Ticket:
        place = await self._checked(request.path, call, hidden_keys.check_reading)
        await unseen_versions.note_key_shown(self._metadata, place.text)
        return self._ticket(pb.Transfer(path=place.text, mountId=place.mount.mount_id, key=place.key))

    async def create_key(self, request: pb.CreateRequest, call: Call) -> pb.Ticket:
        if (size := request.ByteSize()) > XATTR_BYTES_MAX:
            raise InvalidArgument(f"The attributes of the object have {size} bytes, and may have {XATTR_BYTES_MAX}.")
        place = await self._checked(request.path, call, hidden_keys.check_changing)
        keys = self._changeable(place)
        with self._master.view(call.user) as context:
            twin = hidden_keys.twin_of(context, place)
            if twin is not None and not keys.has_twins:
                raise FailedPrecondition(f'This storage cannot have both {place.text!r} and "{twin[0]}".')
            hidden_keys.check_twin(context, place)
        object_options.require_new_objects(self._master, place.folder)
        xattr = await object_options.admitted(self._master, call, place.folder, attributes.of_object(request.xattr))
        await self._mark(place)
        return self._ticket(
            pb.Transfer(path=place.text, mountId=place.mount.mount_id, key=place.key, isWrite=True, xattr=xattr)
        )

    async def delete_key(self, request: pb.DeleteRequest, call: Call) -> pb.Done:
        place = await self._checked(request.path, call, hidden_keys.check_changing)
        if (status := await self._describe(place)) is None:
            return pb.Done()
        is_named = not request.HasField("contentHash") or request.contentHash == status.content_hash
        try:
            await unseen_versions.require_key_shown(self._master, self._metadata, place.text, status)
            if not (is_named and await self._changeable(place).delete(place.key, status)):
                raise FileReplaced(f"{place.text!r} was not deleted, since another program has replaced it.")
        finally:
            await self._note_change(place)
        return pb.Done()

    async def tag_key(self, request: pb.TagRequest, call: Call) -> pb.Done:
        place = await self._checked(request.path, call, hidden_keys.check_changing)
        await self._changeable(place).set_tags(place.key, dict(request.tags))
        await self._note_change(place)
        return pb.Done()

    # --- for workers -----------------------------------------------------------------------------------------------

    def use_ticket(self, request: pb.Ticket, call: Call) -> pb.Transfer:
        transfer, end_s = self._tickets.pop(request.secret, (None, NEVER_S))
        if transfer is None or end_s < self._master.clock.monotonic_s():
            raise UnknownTicket(
                f"this ticket is unknown, or older than {TICKET_VALID_S:g} s: {UnknownTicket.MARKS[0]}."
            )
        return transfer

    async def report_stored(self, request: pb.Transfer, call: Call) -> pb.Done:
        with self._master.view() as context:
            place = hidden_keys.place_of(context, request.path)
        await self._mark(place)  # a listing may have removed the mark, since it found nothing under it
        await self._note_change(place)
        await unseen_versions.note_key_shown(self._metadata, place.text)
        return pb.Done()

    # --- steps -----------------------------------------------------------------------------------------------------

    async def _checked(self, text: str, call: Call, check: Check) -> Place:
        with self._master.view() as context:
            place = hidden_keys.place_of(context, text)
        like = await hidden_listing.like_objects(self._master, place.mount)
        with self._master.view(call.user) as context:
            check(context, place, like)
        return place

    def _keys(self, place: Place) -> RawKeys:
        return keys_of(self._master.under_storages.of_mount(place.mount.mount_id), place.mount.ufs_uri)

    def _changeable(self, place: Place) -> RawKeys:
        keys = self._keys(place)
        keys.require_changeable(place.key)
        return keys

    async def _describe(self, place: Place, *, with_tags: bool = False) -> UfsStatus | None:
        return await self._ask(place, partial(self._keys(place).describe, place.key, with_tags=with_tags))

    async def _ask(self, place: Place, request: Callable[[], Awaitable[T]]) -> T:
        health, what = self._master.under_storages.health(place.mount.mount_id), f"{place.text!r} cannot be looked up"
        health.check(what)
        return await health.ask(request, what)

    def _ticket(self, transfer: pb.Transfer) -> pb.Ticket:
        secret = secrets.token_bytes(TICKET_BYTES)
        self._tickets[secret] = transfer, self._master.clock.monotonic_s() + TICKET_VALID_S
        return pb.Ticket(secret=secret)

    async def _mark(self, place: Place) -> None:
        self._master.clashes.hidden_write_count += 1
        with self._master.view() as context:
            twin = hidden_keys.twin_of(context, place)
        marks = [key_marks.mark_of(place.key)]
        if twin is not None:
            marks += key_marks.marks_of_twins(twin[0].removeprefix(hidden_keys.top_of(place.mount)))
        await hidden_marks.add(self._master, place.mount, marks)

    async def _note_change(self, place: Place) -> None:
        """Let masters and workers forget what they know of the paths that may have changed with a key."""
        for path in filter(paths.is_plain, place.aliases):
            await self._metadata.stale.declare(path)


async def left_out_entries(master: FileSystemMaster, user: str, folder: str, after: str) -> list[FileInfo]:
    """Return entries for the names in a folder that cannot be paths, in order. A slash in one is written as `%2F`.

    after  the name behind which the listing has begun
    """
    with master.view() as context:
        if not hidden_keys.may_have_names(context, folder):
            return []
    names = [key.replace("/", "%2F") for key in await hidden_listing.left_out(master, user, folder, recursive=False)]
    names = [name if name.strip(".") else name.replace(".", "%2E") or "%2F" for name in names]
    names = names[names.index(after) + 1 :] if after in names else names
    return [FileInfo(fileId=0, name=name, path=paths.join(folder, name)) for name in dict.fromkeys(names)]


def _etag_of(status: UfsStatus) -> bytes:
    """A key has no id from which the endpoint could make up an ETag. So one of another form is made up here."""
    etag = stored_etag.etag_of(status.content_hash or "", is_opaque=status.is_hash_opaque)
    return etag if stored_etag.is_like_s3(etag) else stored_etag.made_up(f"{status.content_hash} {status.stamp}")


def _description(status: UfsStatus | None, *, with_attributes: bool) -> pb.Description:
    if status is None:
        return pb.Description()
    return pb.Description(
        length=status.length_bytes,
        modifiedMs=status.last_modified_ms or 0,
        contentHash=status.content_hash or "",
        owner=status.owner,
        xattr={**(status.xattr if with_attributes else {}), stored_etag.ETAG: _etag_of(status)},
    )
