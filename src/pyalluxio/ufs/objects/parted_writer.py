"""Cuts a file into parts and sends many of them at a time: the upload to S3, Google Cloud and Azure alike.

One connection to a bucket carries 50 to 100 MB/s, so a fast upload needs a dozen, and each holds a part in memory. A
file therefore gets further connections while memory is plentiful. Once other files need that memory, it waits for its
own parts instead, and never for theirs. So a lone file has 16 connections, and each of a hundred files has two.
"""

from __future__ import annotations

import asyncio
from abc import abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import InvalidArgument
from pyalluxio.ufs.interface import UfsWriter
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer

PART_BYTES = 8 << 20
PART_BYTES_MAX = 512 << 20  # of an upload, whose parts are buffered
# A file of up to this length takes one request: every service decides its condition, and its ETag is its MD5.
WHOLE_BYTES_MAX = 16 << 20
PARTS_AT_ONCE_MAX = 16
# A file may always send two parts at a time, unless they are this large.
LARGE_PART_BYTES = 64 << 20
# Of the memory for buffers, kept for files that are just beginning.
RESERVED_SHARE = 1 / 3
PART_THREADS = 64  # of one bucket in one process
ABORT_WAIT_S = 10.0


@dataclass(frozen=True, slots=True)
class Cut:
    """The sizes of a file's parts, of which the last may be smaller.

    grows_after  after every this many parts, they grow by `first_bytes`, up to `PART_BYTES_MAX`; 0 if all are equal
    """

    first_bytes: int
    grows_after: int = 0

    def part_bytes(self, index: int) -> int:
        """Return the size of a part, the first being 0."""
        if not self.grows_after:
            return self.first_bytes
        return min(self.first_bytes * (1 + index // self.grows_after), PART_BYTES_MAX)

    def ranges(self, length_bytes: int) -> Iterator[tuple[int, int]]:
        """Yield (begin, end) of the parts of a file."""
        begin = index = 0
        while begin < length_bytes:
            end = min(begin + self.part_bytes(index), length_bytes)
            yield begin, end
            begin, index = end, index + 1

    def count(self, length_bytes: int) -> int:
        """Return how many parts a file has."""
        done = 0
        while self.grows_after and length_bytes > (step := self.part_bytes(done) * self.grows_after):
            length_bytes -= step
            done += self.grows_after
        return done + -(-length_bytes // self.part_bytes(done))


# For a file of unknown length: a small one needs little memory, and 1.7 TB fit into 10,000 parts.
GROWING = Cut(PART_BYTES, grows_after=240)


class PartedWriter(UfsWriter):
    """An upload, to which a service adds requests.

    Its `close` sends `_buffer` if `_is_whole`, else lists `_all_parts`.
    """

    def __init__(self, name: str, cut: Cut, parts_max: int, whole_bytes_max: int) -> None:
        """name  of the object, for messages"""
        self._name = name
        self._cut = cut
        self._parts_max = parts_max
        self._whole_bytes_max = max(cut.first_bytes, whole_bytes_max)
        self._is_whole = True
        self._buffer = UploadBuffer()
        self._tags: list[str] = []  # of all parts that were begun; "" until one has arrived
        self._beginning: asyncio.Task[None] | None = None
        self._in_order = asyncio.Lock()
        self._sending: set[asyncio.Task[None]] = set()  # a part that has failed stays here
        self._on_begun: Callable[[str], None] = lambda upload_id: None

    def watch_parts(self, on_begun: Callable[[str], None]) -> None:
        self._on_begun = on_begun

    @abstractmethod
    async def _begin_upload(self) -> None:
        """Prepare the service for the first part."""

    @abstractmethod
    async def _send_part(self, number: int, part: UploadBuffer) -> str:
        """Send a part, the first being 1, and return its name for the list of parts. The calls begin in order."""

    async def write(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        if self._is_whole and self._buffer.length + len(view) > self._whole_bytes_max:
            held, self._buffer, self._is_whole = self._buffer, UploadBuffer(), False
            async for chunk in held.drain():
                await self._fill_parts(chunk)
        await (self._buffer.write(view) if self._is_whole else self._fill_parts(view))

    async def _fill_parts(self, data: memoryview) -> None:
        while data:
            missing_bytes = self._cut.part_bytes(len(self._tags)) - self._buffer.length
            await self._buffer.write(data[:missing_bytes])
            if len(data) >= missing_bytes:
                await self._begin_part()
            data = data[missing_bytes:]

    async def _begin_part(self) -> None:
        """Begin to send the buffer, once this file may have another connection. Raises the error of any part."""
        if len(self._tags) == self._parts_max:
            size = sum(map(self._cut.part_bytes, range(self._parts_max)))
            raise InvalidArgument(
                f"{self._name} is too large for its {self._parts_max} parts, which were chosen without knowing its "
                f"length: the limit is {size} bytes. Write it as ASYNC_THROUGH, or as several files."
            )
        self._beginning = self._beginning or asyncio.create_task(self._begin_upload())
        while self._unfinished_count() >= self._parts_at_once():
            await asyncio.wait(self._sending, return_when=asyncio.FIRST_COMPLETED)
        part, self._buffer = self._buffer, UploadBuffer()
        self._tags.append("")
        self._sending.add(asyncio.create_task(self._send(len(self._tags), part, self._beginning)))

    def _parts_at_once(self) -> int:
        memory, part_bytes = upload_buffer.OF_THIS_PROCESS, self._buffer.length
        if memory.free_bytes - part_bytes >= memory.buffered_bytes_max * RESERVED_SHARE:
            return PARTS_AT_ONCE_MAX
        return 1 if part_bytes >= LARGE_PART_BYTES else 2

    def _unfinished_count(self) -> int:
        for task in [task for task in self._sending if task.done()]:
            task.result()
            self._sending.remove(task)
        return len(self._sending)

    async def _send(self, number: int, part: UploadBuffer, beginning: asyncio.Task[None]) -> None:
        try:
            async with AsyncExitStack() as held:
                async with self._in_order:
                    await beginning
                    await held.enter_async_context(part.being_read())
                self._tags[number - 1] = await self._send_part(number, part)
        finally:
            part.discard()

    async def _all_parts(self) -> list[str]:
        """Send the last part, and return the names of all when they have arrived."""
        if self._buffer.length:
            await self._begin_part()
        while self._unfinished_count():
            await asyncio.wait(self._sending, return_when=asyncio.FIRST_EXCEPTION)
        return self._tags

    async def expected_hash(self) -> str | None:
        """Wait for all parts, since the caller locks the path next. Most services' hashes cannot be predicted."""
        if not self._is_whole:
            await self._all_parts()
        return None

    async def abort(self) -> None:
        """End all parts; the service then drops its upload."""
        self._buffer.discard()
        tasks, self._sending = self._sending, set()
        try:
            if self._beginning is not None:  # its upload can only be dropped once it has an id
                tasks.add(self._beginning)
            if tasks:  # a part that arrives after the end of its upload would stay, and be billed
                await asyncio.wait(tasks, timeout=ABORT_WAIT_S)
        finally:
            await cancel_and_wait(*tasks)
            self._tags, self._beginning = [], None
