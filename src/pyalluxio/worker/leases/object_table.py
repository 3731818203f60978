"""The objects that this worker owns, as each of its processes reads them; `catalog.py` writes them.

They are in a second LMDB file in memory. Unlike the table of statuses, it is never emptied: it says what the cached
blocks are. A claim of a tree, or the loss of the lease, only makes its rows *void* until the bucket confirms them.

    HEAD            see `ObjectsHead`
    a path          its `Row`
    `id_key(…)`     the path of a block
    `Form.key`      an ObjectForm
"""

from __future__ import annotations

import math
from functools import lru_cache
from hashlib import blake2b
from typing import Any, Final

from msgspec import Struct, msgpack

from pyalluxio.client.ownership import slot_of
from pyalluxio.ids import SEQUENCE_MAX, BlockId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.stored_etag import ETAG, etag_of
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.gen.grant_pb2 import Grant
from pyalluxio.wire.leases import has_slot

HEAD: Final = b"#"
IDS = b"@"
FORMS = b"%"
PARSED_FORMS_MAX: Final = 4096


class Row(Struct, array_like=True, gc=False):
    """One version of an object, which need not be cached.

    xattr        None until its attributes have been seen
    stamp        rises with each row that is written, and with each claim; 0 if it is void
    confirmed_s  when the bucket was asked, by `ObjectsHead.shift_s` later than on the host's clock
    is_listed    that was a listing of the leader, which goes on as long as it hears of uses
    is_unopened  only lookups and guesses have asked for it; see `master/namespace/sync/missed_files.py`
    is_written   by this worker
    is_time_own  that has not yet seen which time the bucket's clock has given it
    """

    block_id: BlockId
    length: int
    modified_ms: int
    content_hash: str
    is_hash_opaque: bool
    xattr: dict[str, bytes] | None
    created_ms: int
    accessed_ms: int
    stable_id: int
    form: bytes
    stamp: int = 0
    confirmed_s: float = -math.inf
    is_listed: bool = False
    is_unopened: bool = False
    is_written: bool = False
    is_time_own: bool = False


class ObjectsHead(Struct, array_like=True, gc=False):
    """void_trees, void_stamps  prefixes of paths, and up to which stamp their rows are void
    places                   for each directory, a serialized BlockLocation, and whether it is in the top tier
    shift_s                  grows by years with each reboot, which ends all maximum ages
    moved_slots, moved_s     slots that other workers have had; their rows are void unless confirmed after that time
    """

    void_trees: tuple[bytes, ...] = ()
    void_stamps: tuple[int, ...] = ()
    places: tuple[tuple[bytes, bool], ...] = ()
    shift_s: float = 0.0
    moved_slots: bytes = b""
    moved_s: float = -math.inf

    def has_moved(self, path: bytes, row: Row) -> bool:
        return row.confirmed_s <= self.moved_s and has_slot(self.moved_slots, slot_of(path))

    def is_void(self, path: bytes, row: Row) -> bool:
        if self.moved_slots and self.has_moved(path, row):
            return True
        if row.stamp > (self.void_stamps[-1] if self.void_stamps else 0):
            return False
        trees = zip(self.void_trees, self.void_stamps, strict=True) if path.startswith(self.void_trees) else ()
        return not row.stamp or any(row.stamp <= stamp and path.startswith(tree) for tree, stamp in trees)


class Form:
    """A parsed ObjectForm."""

    def __init__(self, serialized: bytes) -> None:
        form = pb.ObjectForm.FromString(serialized)
        info = FileInfo.FromString(form.info)
        self.serialized = serialized
        self.key = FORMS + blake2b(serialized, digest_size=10).digest()
        self.acls = form.acls
        self.age_s = form.ageS
        self.length_max = form.lengthMax
        self.access_precision_ms = form.accessPrecisionMs
        self.mount_point = form.mountPoint
        self.mount_uri = form.mountUri
        self.mount_id = info.mountId
        self.block_size = info.blockSizeBytes
        self.permissions = form.permissions
        self.mount_point_id = form.mountPointId
        self._info = form.info
        self._fingerprint = form.fingerprint
        self._base = form.mountUri.removesuffix("/")
        self._cut = len(form.mountPoint.removesuffix("/"))

    def ufs_path(self, path: str) -> str:
        return self._base + path[self._cut :]

    def path_of(self, ufs_path: str) -> str:
        return self.mount_point[: self._cut] + ufs_path.removeprefix(self._base)

    def fingerprint(self, content_hash: str) -> str:
        return f"{self._fingerprint}CONTENT_HASH|{fingerprint.escaped(content_hash)} "

    def status(self, path: str, row: Row, place: tuple[bytes, bool] | None) -> bytes:
        """Return the FileInfo that the leader would send if the object had an inode."""
        info = FileInfo(
            fileId=row.block_id | SEQUENCE_MAX,
            name=path.rpartition("/")[2],
            path=path,
            ufsPath=self.ufs_path(path),
            length=row.length,
            creationTimeMs=row.created_ms,
            lastModificationTimeMs=row.modified_ms,
            lastAccessTimeMs=row.accessed_ms,
            inAlluxioPercentage=100 if place else 0,
            inMemoryPercentage=100 if place and place[1] else 0,
            ufsFingerprint=self.fingerprint(row.content_hash),
            stableId=row.stable_id,
            isOwned=True,
            blockIds=(row.block_id,),
            xattr=row.xattr,
        )
        info.xattr[ETAG] = etag_of(row.content_hash, is_opaque=row.is_hash_opaque)
        block = info.fileBlockInfos.add(offset=0).blockInfo
        block.blockId = row.block_id
        block.length = row.length
        if place:
            block.locations.add().ParseFromString(place[0])
        return self._info + info.SerializeToString()

    def grant(self, path: str, row: Row) -> Grant:
        """Return the Grant to read an object, without its end."""
        return Grant(
            fileId=row.block_id | SEQUENCE_MAX,
            mountId=self.mount_id,
            ufsPath=self.ufs_path(path),
            lengthBytes=row.length,
            blockBytes=self.block_size,
            contentHash=fingerprint.written_hash(row.content_hash),
        )


decode_row = msgpack.Decoder(Row).decode
decode_head = lru_cache(maxsize=2)(msgpack.Decoder(ObjectsHead).decode)
# A key is a hash of its content, so no entry gets stale.
_forms: BoundedMap[bytes, Form] = BoundedMap(PARSED_FORMS_MAX)


def id_key(block_id: int) -> bytes:
    return IDS + block_id.to_bytes(8, signed=True)


def form_in(tx: Any, row: Row) -> Form:
    if (form := _forms.get(row.form)) is None:
        form = _forms[row.form] = Form(tx.get(row.form))
    return form
