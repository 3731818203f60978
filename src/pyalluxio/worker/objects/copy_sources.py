"""Gives the S3 endpoint the source of a small copy, which so needs no inode.

A copy is of the bucket's current version, with its current tags, and neither a row nor a page proves those. So one GET
brings all of it. If that shows another version than the row, the leader's route decides what readers may see.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial

from pyalluxio.errors import AlluxioError
from pyalluxio.ufs.attributes import of_object
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.wire.blocks.read_frames import KEEPS_ACCESS_TIME, OPENS
from pyalluxio.wire.gen import owned_change_pb2 as pb
from pyalluxio.wire.leases import may_be_fetched
from pyalluxio.wire.owned_changes import SEND_S
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.lookups import Lookups
from pyalluxio.worker.objects.wishes import Get, Wish
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

# The bucket copies a longer object by itself, which spares its upload; see `ufs/s3/originals.py`.
SOURCE_BYTES_MAX = (128 << 10) - 1
_OPEN = Wish(OPENS | KEEPS_ACCESS_TIME, 0, 0)


class CopySources:
    """Those of one worker, in its main process."""

    def __init__(self, renewals: Renewals, lookups: Lookups, mounts: UfsMounts) -> None:
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._lookups = lookups
        self._mounts = mounts

    async def read(self, request: pb.SourceRequest, identity: Identity) -> pb.Source:
        """Return an object that this worker owns; an empty reply after any doubt or refusal."""
        is_own = may_be_fetched(request.path) and request.clusterId == self._catalog.state.cluster_id
        if is_own and self._small_row(request.path) is not None:
            with suppress(AlluxioError, TimeoutError):
                async with asyncio.timeout(SEND_S):
                    return await self._read(request.path, identity)
        return pb.Source()

    async def _read(self, path: str, identity: Identity) -> pb.Source:
        get = partial(versions.get_object, self._mounts)
        answer = await self._lookups.find(identity, path, _OPEN, get)  # which checks the permission
        if answer is None or answer.file is None or (row := self._small_row(path)) is None:
            return pb.Source()
        form = self._catalog.form_of(row)
        is_s3 = (await versions.bucket_of(self._mounts, form.mount_id)).type_name == "s3"  # its GET counts the tags
        if not is_s3 or form.mount_id in self._renewals.away_mounts:
            return pb.Source()
        version = await get(Get(form.mount_id, form.ufs_path(path), row.length, with_attributes=True))
        if version is None or version.xattr is None or not versions.has_content_of(row, version):
            return pb.Source()
        if len(version.content) != row.length:
            return pb.Source()
        return pb.Source(data=version.content, crc32c=crc32c(version.content), xattr=of_object(version.xattr))

    def _small_row(self, path: str) -> Row | None:
        row = self._catalog.get(path)
        return None if row is None or row.length > SOURCE_BYTES_MAX or self._catalog.is_void(path, row) else row
