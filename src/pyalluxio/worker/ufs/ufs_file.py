"""A file that a worker writes through to the under storage for a client."""

from __future__ import annotations

import asyncio
from typing import Any

from pyalluxio.errors import AlreadyExists
from pyalluxio.shielding import shield
from pyalluxio.ufs import CreateOptions, UfsWriter
from pyalluxio.ufs.digest import Digest
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.block_source import BlockSource
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.ufs.publishing import Publication, Published
from pyalluxio.worker.ufs.ufs_mounts import Mount, is_same_path


class UfsFile:
    """A file of the under storage, created by the first write, flush or commit."""

    def __init__(
        self,
        mount: Mount,
        path: str,
        options: Any,
        metrics: WorkerMetrics,
        publication: Publication | None,
        source: BlockSource,
    ) -> None:
        """publication  the publication at the master; None if the master leaves it to the worker"""
        self._mount = mount
        self._path = path if publication is None else publication.stored_path
        self._options = options
        self._publication = publication
        self._source = source
        self._metrics = metrics
        self._writer: UfsWriter | None = None
        self._digest = Digest() if mount.ufs.is_object_store else None
        self.position = 0
        self.length_bytes: int | None = None  # of the whole file, if that is known before its first byte
        self.part_bytes: int | None = None  # of the client's upload, if the file is made of one

    async def write(self, data: memoryview) -> None:
        self._source.close()
        await self._append(data)

    async def _append(self, data: memoryview) -> None:
        if self._writer is None:
            self._writer = await self._create()
        await self._writer.write(data)
        if self._digest is not None:
            await self._digest.write(data)
        self.position += len(data)
        self._metrics.add(counters.BYTES_WRITTEN_PER_UFS, len(data), self._mount.uri)

    async def copy(self, part: Any) -> None:
        options = self._options
        if options.extended_hash and part.block_id == options.if_file_id and not self.position:
            self._writer = self._writer or await self._create()
            old_path = self._mount.path_below(options.target_ufs_path)
            self.position = await self._writer.copy_start(part.length, options.extended_hash, old_path)
            self._digest = self._digest and Digest(start=self.position)
            return
        async for piece in self._source.pieces(part):
            await self._append(memoryview(piece))

    async def _create(self) -> UfsWriter:
        writer = await self._mount.ufs.create(self._path, self._wanted())
        if self.part_bytes is not None:
            writer.use_parts(self.part_bytes)
        return writer

    def _wanted(self) -> CreateOptions:
        options = self._options
        mode = options.mode & 0o777 if options.HasField("mode") else 0o644
        unfinished = "" if self._publication is None else self._publication.unfinished_path
        return CreateOptions(
            options.owner,
            options.group,
            mode,
            unfinished_path=unfinished,
            length_bytes=self.length_bytes,
            xattr=dict(options.xattr),
            extended_hash=options.extended_hash if options.HasField("extended_hash") else None,
        )

    async def continue_from(
        self, writer: UfsWriter, mount: Mount, path: str, position: int, digest: Digest | None
    ) -> bool:
        """Take over a writer for `path` that has the first bytes of this file; return whether that is possible."""
        if mount is not self._mount:
            return False
        # The key of an upload is fixed when it begins, and an object has no owner.
        is_ready = mount.ufs.is_object_store and is_same_path(path, self._path)
        if not (is_ready or await writer.redirect(self._path, self._wanted())):
            return False
        self._writer, self.position, self._digest = writer, position, digest
        return True

    async def flush(self) -> None:
        """Open the file if no byte has done that yet, so that a client learns of EMFILE before it sends any.

        Nothing is synced: the file is only published when it is complete.
        """
        if self._writer is None:
            self._writer = await self._create()

    async def commit(self, *, is_completed_at_once: bool = False) -> str | None:
        """Publish the file; see `Publication.is_completed_at_once`."""
        if self._writer is None:
            self._writer = await self._create()
        if self._publication is None:
            content_hash = await self._publish()
        else:
            self._publication.is_completed_at_once = is_completed_at_once
            expected_hash = await self._writer.expected_hash()
            async with self._publication.agreed(self.position, expected_hash, self._digest) as published:
                publishing = asyncio.ensure_future(self._publish_agreed(published))
                try:
                    await shield(publishing)
                except asyncio.CancelledError:
                    # The client has died. The storage may still name the file, and the master has to learn of that.
                    await asyncio.gather(publishing, return_exceptions=True)
                    raise
            content_hash = published.content_hash
        return content_hash if self._mount.ufs.is_object_store else None

    async def _publish_agreed(self, published: Published) -> None:
        published.content_hash = await self._publish(published)
        published.length_bytes = self.position

    async def _publish(self, published: Published | None = None) -> str | None:
        writer, self._writer = self._writer, None
        assert writer is not None, "published once"
        try:
            if self._publication is None or published is None:
                return await writer.close()
            return await self._publication.close(writer, published)
        except AlreadyExists as error:
            await writer.abort()
            raise AlreadyExists(
                f"{self._path} already exists: another program has stored it, and it is not replaced. Choose another "
                "name, or write with `overwrite`."
            ) from error
        except BaseException:
            await writer.abort()
            raise

    async def discard(self) -> None:
        self._source.close()
        if self._writer is not None:
            writer, self._writer = self._writer, None
            await writer.abort()
