"""Uploads files to a bucket: as one object, or in parts if the file is larger than a part."""

from __future__ import annotations

import asyncio

from pyalluxio.errors import AlreadyExists, InvalidArgument
from pyalluxio.ufs.interface import UfsWriter
from pyalluxio.ufs.objects.obstore_objects import PARTS_AT_ONCE
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer
from pyalluxio.ufs.s3.parts import Cut
from pyalluxio.ufs.s3.requests import S3Requests

ABORT_WAIT_S = 10.0
LARGE_PART_BYTES = 64 << 20  # larger ones are uploaded one at a time, which halves the memory


class S3Writer(UfsWriter):
    """Keeps the part that is being filled and those that are being uploaded, each in an `UploadBuffer`."""

    def __init__(self, objects: S3Requests, key: str, cut: Cut, parts_max: int) -> None:
        self._objects = objects
        self._key = key
        self._cut = cut
        self._parts_max = parts_max
        self._buffer = UploadBuffer()
        self._upload_id: str | None = None
        self._parts: list[asyncio.Task[str]] = []

    async def write(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        while view:
            size = self._cut.part_bytes(len(self._parts))
            if self._buffer.length == size:  # only when more data follows: a file of one part needs one request
                await self._send()
                continue
            taken = view[: size - self._buffer.length]
            await self._buffer.write(taken)
            view = view[len(taken) :]

    async def _send(self) -> None:
        """Begin to upload the full part; wait first if enough uploads are running."""
        if len(self._parts) == self._parts_max:
            size = sum(self._cut.part_bytes(index) for index in range(self._parts_max))
            raise InvalidArgument(
                f"{self._key} is too large to be written through: its length was not known when it began, and the "
                f"limit for such files is {size} bytes. Write it as ASYNC_THROUGH, or as several files."
            )
        if self._upload_id is None:
            self._upload_id = await self._objects.begin_upload(self._key)
        at_once = 1 if self._buffer.length >= LARGE_PART_BYTES else PARTS_AT_ONCE
        if len(self._parts) >= at_once:
            await self._parts[-at_once]
        data, self._buffer = self._buffer, UploadBuffer()
        self._parts.append(asyncio.create_task(self._upload(len(self._parts) + 1, data)))

    async def _upload(self, number: int, data: UploadBuffer) -> str:
        try:
            # botocore sends a file in pieces, each with its own timeout, but other data as a whole.
            part = await self._objects.ask(
                "upload_part",
                self._key,
                Key=self._key,
                UploadId=self._upload_id,
                PartNumber=number,
                Body=data.rewound(),
            )
        finally:
            data.discard()
        return str(part["ETag"])

    async def close(self, *, only_new: bool = False) -> str | None:
        if self._upload_id is None:
            async with self._buffer.loaded() as data:
                return await self._objects.put(self._key, data, only_new=only_new)
        if self._buffer.length:
            await self._send()
        tags = [await part for part in self._parts]
        if only_new and await self._objects.head(self._key) is not None:
            raise AlreadyExists(f"{self._key} exists in the under storage.")
        content_hash = await self._objects.complete_upload(self._key, self._upload_id, tags)
        self._upload_id = None
        return content_hash

    async def abort(self) -> None:
        self._buffer.discard()
        if self._upload_id is None:
            return
        upload_id, self._upload_id = self._upload_id, None
        # A part that arrives after the end would stay, and be billed.
        await asyncio.wait(self._parts, timeout=ABORT_WAIT_S)
        for part in self._parts:
            part.cancel()
        await asyncio.gather(*self._parts, return_exceptions=True)
        await self._objects.abort_upload(self._key, upload_id)
