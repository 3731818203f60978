"""Writes a part of a multipart upload: it is passed on to the upload's bucket, or else staged in the cluster."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Mapping
from typing import Any

from pyalluxio.client.copy.file_copy import Source
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.passed_parts import Content, Credit, PartWrite, ReceiptWrite, Sums, Write
from pyalluxio.errors import AlreadyExists, NotFound, ResourceExhausted, Unimplemented
from pyalluxio.proxy import checksums
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import upload_checksums, writing
from pyalluxio.proxy.s3.attributes import ETAG
from pyalluxio.proxy.s3.uploads import Upload, Uploads
from pyalluxio.wire.gen.block_worker_pb2 import CopyOf
from pyalluxio.wire.key_folders import RECEIPT


class NewPart:
    """A part to be written; afterwards it has its `etag`.

    is_repeatable  `content` can be called again, if a worker fails
    sums           returns the checksums of the content by their algorithms, once that is written
    """

    def __init__(
        self,
        number: int,
        length: int | None,
        content: Content,
        *,
        is_repeatable: bool,
        copy_of: CopyOf | None = None,
        sums: Callable[[], Mapping[str, str]] = dict,
    ) -> None:
        self.etag = ""
        self.sums = sums
        self._number = number
        self._length = length
        self._content = content
        self._copy_of = copy_of
        self._is_repeatable = is_repeatable
        self._is_used_up = False

    @classmethod
    async def of_body(cls, number: int, payload: Payload) -> NewPart:
        write_body, is_repeatable = await writing.body_writer(payload)

        async def content(write: Write, credit: Credit) -> Sums:
            await write_body(write, credit)
            return Sums(payload.md5, payload.sha256)

        return cls(number, payload.length, content, is_repeatable=is_repeatable, sums=lambda: payload.sums)

    @classmethod
    def of_copy(
        cls, number: int, source: Source, algorithms: Collection[str], copy_of: CopyOf | None = None
    ) -> NewPart:
        sums: dict[str, str] = {}

        async def content(write: Write, _: Credit) -> Sums:
            md5 = hashlib.md5(usedforsecurity=False)
            hashes = {algorithm: checksums.new(algorithm) for algorithm in algorithms}
            try:
                await source.copy_to(checksums.Summing((md5, *hashes.values())).beside(write))
            except NotFound as error:
                raise Refusal("ServiceUnavailable", f"A file was deleted during the copy: try again. {error}") from None
            sums.update({algorithm: checksums.value_of(summed) for algorithm, summed in hashes.items()})
            return Sums(md5.hexdigest())

        return cls(number, source.size_bytes, content, is_repeatable=True, copy_of=copy_of, sums=lambda: sums)

    async def write(self, store: Uploads, upload: Upload) -> None:
        """Add it to an upload, in place of an earlier part with its number. Raises Refusal."""
        try:
            if upload.passes_parts and self._length is not None:
                try:
                    await self.pass_on(store, upload)
                    return
                except Unimplemented as error:
                    if self._is_used_up:
                        raise Refusal("NoSuchUpload", str(error)) from None
            if upload.passes_parts:  # it may be a remembered one, which does not show whether the cache was full
                upload = await store.get(upload.id, upload.address, upload.user)
            await self._stage(store, upload)
        except (NotFound, AlreadyExists) as error:
            await store.get(upload.id, upload.address, upload.user)
            raise Refusal(
                "ServiceUnavailable", f"Part {self._number} was sent twice at a time: send it again. {error}"
            ) from None

    async def pass_on(self, store: Uploads, upload: Upload, staged: FileInfo | None = None) -> None:
        """Send it to the bucket, in place of the file `staged` if it is a copy of that. Raises Unimplemented."""
        assert self._length is not None, "the lengths of its blocks are journaled before they are written"
        is_cached = await store.has_room(upload, self._number, self._length)
        options = store.passed_part_options(upload, self._length) | {"if_file_id": staged and staged.file_id}
        options["copy_of"] = self._copy_of
        sent: PartWrite | None = None
        sender: AsyncFileWriter | None = None

        async def fill(writer: AsyncFileWriter) -> None:
            nonlocal sent, sender
            if sent is None:
                sent = await writer.fill_by(
                    lambda attempt: PartWrite(attempt, upload.folder_id, self._number, self._send, is_cached=is_cached)
                )
                sender = writer
            else:
                await writer.fill_by(ReceiptWrite)
            writer.set_xattr({**self._xattr(), RECEIPT: sent.receipt.encode()})

        try:
            await self._write_file(store, upload, fill, options | {"deferred": staged is None})
        except (NotFound, AlreadyExists):
            if self._is_repeatable or sender is None or not sender.is_refused:  # a repeatable one has started over
                raise
            await self._write_file(store, upload, fill, options)

    async def _stage(self, store: Uploads, upload: Upload) -> None:
        async def fill(writer: AsyncFileWriter) -> None:
            await self._send(writer.write, writer.credit)
            writer.set_xattr(self._xattr())

        try:
            await self._write_file(store, upload, fill, await store.part_options(upload, self._number, self._length))
        except ResourceExhausted:
            if not upload.is_uncached:
                await store.stop_caching(upload)  # clients repeat a request after SlowDown
            raise

    def _xattr(self) -> dict[str, bytes]:
        return {ETAG: self.etag.encode(), **upload_checksums.as_xattr(self.sums())}

    async def _send(self, write: Write, credit: Credit) -> Sums:
        self._is_used_up = not self._is_repeatable
        sums = await self._content(write, credit)
        self.etag = sums.md5
        return sums

    async def _write_file(self, store: Uploads, upload: Upload, fill: writing.Fill, options: dict[str, Any]) -> None:
        writer = await store.fs.create_file(upload.path_of(self._number), **options)
        await writing.complete_file(store.fs, writer, fill, options, is_repeatable=self._is_repeatable)
