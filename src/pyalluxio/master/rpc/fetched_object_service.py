"""`FetchedObjectService`: files get the attributes that came with the GET by which a worker has cached them."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from pyalluxio.errors import InvalidArgument, NotFound
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import get_status, object_attributes
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs import attributes, fingerprint
from pyalluxio.ufs.objects.object_store import key_of
from pyalluxio.wire.gen.fetched_object_pb2 import ReportAttributesResponse
from pyalluxio.wire.server.handlers import Call

SERVICE = "pyalluxio.storage.FetchedObjectService"

OBJECTS_MAX = 1000
OBJECT_BYTES_MAX = 16 << 10  # services allow up to 8 kB of metadata


class FetchedObjectService:
    """Takes the reports of workers, while this master leads."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master

    async def report_attributes(self, request: Any, call: Call) -> Any:
        if len(request.objects) > OBJECTS_MAX:
            raise InvalidArgument(
                f"ReportAttributes names {len(request.objects)} objects, more than {OBJECTS_MAX}; use several calls."
            )
        now_ms = self._master.clock.now_ms()
        with self._master.view() as view:
            files = [(inode, each) for each in request.objects if (inode := _file_of(view, each)) is not None]

        def record(context: OpContext) -> None:
            for inode, fetched in files:
                as_of = attributes.as_of(fetched.lastModifiedMs, now_ms - fetched.ageMs)
                xattr = {**attributes.of_object(fetched.xattr), attributes.AS_OF: as_of}
                object_attributes.record(context, inode, xattr)

        if files:
            await self._master.write(None, record)
        return ReportAttributesResponse()


def _file_of(context: ReadContext, fetched: Any) -> Inode | None:
    """Return the file that is this version of this object, if its attributes are unknown."""
    inode: Inode | None = context.tx.get(INODES, fetched.fileId)
    if inode is None or not object_attributes.is_stored(inode) or not object_attributes.are_unknown(inode):
        return None
    version = fingerprint.parse(inode.ufs_fingerprint)
    if version is None or version.content_hash != fetched.contentHash or fetched.ByteSize() > OBJECT_BYTES_MAX:
        return None
    with suppress(NotFound):  # the path is the reader's, and another object may have the same content
        ufs_path, mount = context.mounts.resolve(get_status.file_path(context, inode.id))
        if (mount.mount_id, key_of(ufs_path)) == (fetched.mountId, key_of(fetched.ufsPath)):
            return inode
    return None
