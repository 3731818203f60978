"""Asks the bucket about an object, and turns its answer into a row. An unchanged version keeps its id."""

from __future__ import annotations

import math
import re
import time
from contextlib import aclosing

from pyalluxio.errors import Unavailable
from pyalluxio.ids import BlockId, block_id
from pyalluxio.ufs.attributes import AS_OF, as_xattr, dated
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.reserved_paths import is_backup
from pyalluxio.wire.blocks.read_frames import FETCHES, KEEPS_ACCESS_TIME, OPENS, is_opened_by_program
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.object_table import Form, Row
from pyalluxio.worker.leases.table import is_access_due
from pyalluxio.worker.objects.wishes import Get, Version, version_of
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

ROUNDING_MS = 1000  # a HEAD reports whole seconds, and a listing may not
CLOCK_S = 10.0  # by which the bucket's clock may be behind
RECENT_S = 60.0  # the leader uses listings for so long, even where the maximum age is shorter
_OF_PARTS = re.compile(r"-\d+$")  # an ETag


async def bucket_of(mounts: UfsMounts, mount_id: int) -> ObjectUfs:
    if not isinstance(ufs := (await mounts.get(mount_id)).ufs, ObjectUfs):
        raise Unavailable(f"Mount {mount_id} is not a bucket on this worker.")
    return ufs


async def get_object(mounts: UfsMounts, request: Get, *, is_brief: bool = True) -> Version | None:
    """A `Getter`. For a reader it gives up soon, since that then asks the leader, which knows of outages."""
    ufs = await bucket_of(mounts, request.mount_id)
    with briefly(is_brief):
        fetched = await ufs.fetch(request.ufs_path, request.length_max, with_attributes=request.with_attributes)
    if fetched is None:
        return None
    xattr = None if fetched.attributes is None else as_xattr(fetched.attributes)
    version = version_of(fetched.found, xattr, fetched.content or fetched.start)
    version.checksums = fetched.checksums if fetched.content is None else None
    return version


async def head_object(mounts: UfsMounts, request: Get, known: Row | None = None) -> Version | None:
    """Like `get_object`, without the content. Attributes take more processor time, and for tags a second request."""
    ufs = await bucket_of(mounts, request.mount_id)
    with briefly():
        if not request.with_attributes or (known is not None and known.xattr is not None):
            if (found := await ufs.examine(request.ufs_path)) is None:
                return None
            version = version_of(found)
            are_known = known is not None and has_content_of(known, version) and attributes_after(known, version)
            if are_known or not request.with_attributes:
                return version
        described = await ufs.describe(request.ufs_path)
    return None if described is None else version_of(described, dict(described.xattr))


async def list_objects(mounts: UfsMounts, form: Form, folder: str, after: str) -> dict[str, Version]:
    """Return about a page of a folder's objects behind a position; none if its bucket can only list all at once."""
    ufs = await bucket_of(mounts, form.mount_id)
    if not ufs.has_current_pages:
        return {}
    with briefly():
        async with aclosing(ufs.tree(form.ufs_path(folder), recursive=False, after=after)) as pages:  # type: ignore[type-var]
            entries = page.entries if (page := await anext(pages, None)) else []
    return {status.name: version_of(status) for _, status in entries if not status.is_directory}


def is_usable(version: Version | None) -> bool:
    """An empty object may be a folder, and only a hash and a time tell versions apart."""
    return bool(version and version.length > 0 and version.content_hash and version.modified_ms)


def has_content_of(row: Row, version: Version) -> bool:
    return (row.length, row.content_hash) == (version.length, version.content_hash)


def is_unchanged(row: Row, version: Version) -> bool:
    """A job that writes `_SUCCESS` again changes only its time."""
    return has_content_of(row, version) and version.modified_ms <= row.modified_ms + ROUNDING_MS


def adopt_time(row: Row, version: Version) -> None:
    """Give a written object the time of its bucket, whose clock may differ by more than a rounding."""
    if row.is_time_own and has_content_of(row, version):
        row.modified_ms = version.modified_ms
        row.is_time_own = False


def is_listed(found: Row | Version | None, listed: Version | None) -> bool:
    """Return whether a version is the one in a listing of the leader, whose hash may come from a fingerprint."""
    if found is None or listed is None or abs(found.modified_ms - listed.modified_ms) > ROUNDING_MS:
        return False
    return found.length == listed.length and written_hash(found.content_hash) == written_hash(listed.content_hash)


def attributes_after(row: Row, version: Version) -> dict[str, bytes] | None:
    """Return the known attributes of an object, unless they may have been replaced by the time of a version."""
    return row.xattr if row.xattr and version.modified_ms <= int(row.xattr[AS_OF]) else None


def may_be_news(row: Row | None, version: Version | None, page_age_s: float) -> bool:
    """Return whether a listing of the leader, of up to some age, may contradict an answer of the bucket."""
    if row is None:
        return version is not None and _appeared_by_s(version) > time.time() - max(page_age_s, RECENT_S)
    return version is None or not is_unchanged(row, version)


def _appeared_by_s(version: Version) -> float:
    """Return a time by which listings have had a version. Parts get the time at which their upload began."""
    return math.inf if _OF_PARTS.search(version.content_hash) else version.modified_ms / 1000 + CLOCK_S


def note_open(row: Row, form: Form, flags: int) -> None:
    """Record in a row what a request with some flags says about its use."""
    if is_opened_by_program(flags):
        row.is_unopened = False
    if is_access_due(row, form, flags):
        row.accessed_ms = max(int(time.time() * 1000), row.modified_ms)


def record_written(catalog: Catalog, lease: FolderLease, path: str, version: Version, new_id: BlockId) -> Row | None:
    """Like `record`, for a version that this worker has just stored, and whose block has an id already."""
    if not (stable_id := lease.stable_id(path, version.content_hash, version.length)):
        return None
    now_ms = int(time.time() * 1000)
    found = version.length, version.modified_ms, version.content_hash, version.is_hash_opaque
    xattr = None if version.xattr is None else dated(version.xattr, version.modified_ms, now_ms)
    row = Row(new_id, *found, xattr, now_ms, now_ms, stable_id, b"", confirmed_s=catalog.now_s())
    row.is_written = row.is_time_own = True
    catalog.put(path, row, lease.form)
    return row


def record(
    catalog: Catalog, lease: FolderLease, path: str, version: Version, confirmed_s: float, *, flags: int = 0
) -> Row | None:
    """Write the row of a usable version; None if there is no id for it. See `Catalog.put`.

    flags  of the reader, for `note_open`; a load has only FETCHES
    """
    if not (stable_id := lease.stable_id(path, version.content_hash, version.length)):
        return None
    now_ms = int(time.time() * 1000)
    form = lease.form
    old = catalog.get(path)
    if old and has_content_of(old, version) and catalog.form_of(old).ufs_path(path) == form.ufs_path(path):
        row = old
        adopt_time(row, version)
        row.xattr = attributes_after(old, version)
        row.modified_ms = row.modified_ms if is_unchanged(row, version) else version.modified_ms
    elif catalog.containers and not is_backup(path):  # ACLs do not decide who may read a backup
        found = version.length, version.modified_ms, version.content_hash, version.is_hash_opaque
        row = Row(block_id(catalog.containers.popleft(), 0), *found, None, now_ms, version.modified_ms, 0, b"")
        row.is_unopened = flags != FETCHES
        if flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS:
            row.accessed_ms = max(now_ms, row.modified_ms)
    else:
        return None
    if version.xattr is not None:
        row.xattr = dated(version.xattr, version.modified_ms, now_ms - int((catalog.now_s() - confirmed_s) * 1000))
    note_open(row, form, flags)
    row.stable_id = stable_id
    row.confirmed_s = confirmed_s
    catalog.put(path, row, form)
    return row
