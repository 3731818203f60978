"""Uploads and copies in parts, and the sizes of those parts.

The content hash of a file depends on its parts, so a copy only has the same hash if it has the same parts as its
source.

Amazon orders the versions of a key by when their uploads began. If the key was written or deleted since then, it
confirms the completion, but the later change stays in force. So each completion is followed by a look at the key.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html for Amazon's limits
          https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html for concurrent uploads
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import dataclasses
import functools
import hashlib
import logging
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from msgspec.structs import replace

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidArgument, UfsError
from pyalluxio.runtime.crc import joined
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.interface import ABSENT, Condition, ConditionFailed, Original
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown
from pyalluxio.ufs.objects.object_errors import NotOffered
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.objects.pacing import AnnouncedBody, HeadStart, Pace
from pyalluxio.ufs.objects.parted_writer import (
    GROWING,
    PART_BYTES,
    PART_BYTES_MAX,
    PARTS_AT_ONCE_MAX,
    WHOLE_BYTES_MAX,
    Cut,
    PartedWriter,
)
from pyalluxio.ufs.objects.sender import Sender
from pyalluxio.ufs.objects.upload_buffer import SpareParts, UploadBuffer
from pyalluxio.ufs.s3.encryption import KeptKeys
from pyalluxio.ufs.s3.growing_body import GrowingBody, SummedBody
from pyalluxio.ufs.s3.originals import CopyRequests, copy_equal_object, copy_equal_part

log = logging.getLogger(__name__)

MIB = 1 << 20
_COUNT = re.compile(r"-(\d+)$")
_MD5 = re.compile(r"[0-9a-f]{32}")

PART_BYTES_MIN = 5 * MIB  # of all parts but the last
CHOSEN_PART_BYTES_MAX = 128 * MIB  # a writer's own parts are buffered, too, and the last ones delay its end
SPARE_BYTES_MAX = 64 * MIB  # a longer file does not keep its parts after they are sent
UPLOADS_MAX = 3  # of a file whose completion meets a conflict each time

_OLDER_PARTS = Cut(16 * MIB, grows_after=500)  # of the objects that releases up to 0.4 have stored

COPIED_PARTS_AT_ONCE = 8


class UploadConflict(UfsError):
    """Another change of its key has ended an upload, with 409 or by taking precedence. A new upload can succeed."""


@dataclass(frozen=True, slots=True)
class PartLimits:
    """The limits of a service, and of this program's memory for it.

    part_bytes           of uploads, unless the file needs larger ones
    parts_max            parts of one file
    buffered_max_bytes   the largest part that is kept in memory
    streamed             the parts of a file whose length is unknown at the beginning
    copied_bytes         for copies that cannot keep their hash, unless the file needs larger ones
    copied_max_bytes     the largest object that one request can copy
    whole_bytes_max      the largest file that is uploaded with one request, unless its parts are larger
    doubtful_parts       beyond `parts_max`, which some installations accept; a file takes them only if it has to
    """

    part_bytes: int = PART_BYTES
    parts_max: int = 10_000
    buffered_max_bytes: int = PART_BYTES_MAX
    streamed: Cut = GROWING
    copied_bytes: int = 512 * MIB
    copied_max_bytes: int = 5 << 30
    whole_bytes_max: int = WHOLE_BYTES_MAX
    doubtful_parts: int = 0

    def with_parts(self, *, part_bytes: int | None = None, parts_max: int | None = None) -> PartLimits:
        """Return these limits for another size or number of parts. Streamed parts grow as far as memory allows."""
        size = min(max(part_bytes or self.part_bytes, PART_BYTES_MIN), self.buffered_max_bytes)
        count = parts_max or self.parts_max
        grows_after = self.streamed.grows_after and -(-count // (self.buffered_max_bytes // size))
        return dataclasses.replace(self, part_bytes=size, parts_max=count, streamed=Cut(size, grows_after))

    def of_upload(self, length_bytes: int | None) -> Cut:
        """Return the parts of a new file: equal ones if its length is known, as some services require.

        Raises:   InvalidArgument: the file is too large for the largest parts.
        """
        if length_bytes is None:
            return self.streamed
        if length_bytes > (count := self.parts_max + self.doubtful_parts) * self.buffered_max_bytes:
            raise InvalidArgument(
                f"A file of {length_bytes} bytes is too large for a bucket: {count} parts of "
                f"{self.buffered_max_bytes} bytes are the limit. Split it."
            )
        return Cut(min(self._size(length_bytes, self.part_bytes), self.buffered_max_bytes))

    def is_uploaded_here(self, length_bytes: int, content_hash: str | None) -> bool:
        """Return whether an object has the parts that this program would have given it."""
        return self._known(length_bytes, parts_in(content_hash), self.part_bytes) is not None

    def of_copy(self, length_bytes: int, content_hash: str | None, first_bytes: int | None) -> Cut:
        """Return the parts of a copy: those of the object if they can be determined, else large ones.

        first_bytes  the size of the object's first part, None if unknown
        """
        known = self._known(length_bytes, parts_in(content_hash), first_bytes or self.part_bytes)
        return known or Cut(self._size(length_bytes, self.copied_bytes))

    def _known(self, length_bytes: int, count: int, first_bytes: int) -> Cut | None:
        cuts = [Cut(first_bytes), Cut(self._size(length_bytes, self.part_bytes)), self.streamed]
        cuts += [Cut(self._size(length_bytes, _OLDER_PARTS.first_bytes)), _OLDER_PARTS]
        return next((cut for cut in cuts if count and cut.count(length_bytes) == count <= self.parts_max), None)

    def _size(self, length_bytes: int, least_bytes: int) -> int:
        """Return the size of equal parts, in whole MiB, of which a file has few enough."""
        return max(least_bytes, -(-length_bytes // (self.parts_max * MIB)) * MIB)


def parts_in(content_hash: str | None) -> int:
    """Return the number of parts in a hash, 0 if the object was uploaded as a whole."""
    found = _COUNT.search(content_hash or "")
    return int(found[1]) if found else 0


def hash_of_parts(tags: Sequence[str]) -> str | None:
    """Return the hash of a file with these parts; None if the service's hashes differ from Amazon's."""
    digests = [tag.strip('"') for tag in tags]
    if not all(_MD5.fullmatch(digest) for digest in digests):
        return None
    whole = hashlib.md5(b"".join(bytes.fromhex(digest) for digest in digests), usedforsecurity=False)
    return f"{whole.hexdigest()}-{len(digests)}"


class PartSums:
    """The CRC32Cs of the parts of an upload and of its whole content, in base64."""

    def __init__(self) -> None:
        self.of_parts: list[str] = []
        self._whole = 0

    @classmethod
    def of(cls, parts: Sequence[Digest]) -> PartSums:
        sums = cls()
        sums.of_parts, sums._whole = [crc_in_base64(part.crc32c) for part in parts], Digest.of_all(parts).crc32c
        return sums

    def add(self, part: UploadBuffer) -> str:
        """Add the next part, and return its checksum."""
        self._whole = joined(self._whole, part.crc32c, part.length)
        self.of_parts.append(crc_in_base64(part.crc32c))
        return self.of_parts[-1]

    @property
    def of_whole(self) -> str:
        return crc_in_base64(self._whole)


def crc_in_base64(crc: int) -> str:
    return base64.b64encode(crc.to_bytes(4)).decode()


class S3Requests(CopyRequests, Protocol):
    """The requests to one bucket that uploads and copies consist of; `s3.py` sends them."""

    kept_keys: KeptKeys
    sender: Sender

    @property
    def part_limits(self) -> PartLimits: ...
    async def head(self, key: str) -> Stored | None: ...
    async def compare(self, key: str, condition: Condition) -> None: ...
    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool: ...
    async def has_same_bytes(self, source: Stored, target: Stored) -> bool: ...
    async def put(
        self,
        key: str,
        data: bytes | GrowingBody,
        *,
        condition: Condition | None = None,
        attributes: Attributes = NO_ATTRIBUTES,
        md5: str = "",
    ) -> str | None: ...
    async def begin_upload(self, key: str, attributes: Attributes, source: Stored | None = None) -> str: ...
    async def begin_summed_upload(self, key: str, attributes: Attributes) -> str | None: ...
    async def attributes_of(self, key: str, reply: Any, *, with_tags: bool) -> Attributes: ...
    async def complete_upload(
        self,
        key: str,
        upload_id: str,
        tags: Sequence[str],
        condition: Condition | None = None,
        sums: PartSums | None = None,
        appended: Digest | None = None,
        numbers: Sequence[int] | None = None,
        *,
        only_compares: bool = False,
    ) -> str | None: ...
    async def tag_upload(self, key: str, attributes: Attributes) -> None: ...
    async def abort_upload(self, key: str, upload_id: str) -> None: ...


async def _require_current(
    objects: S3Requests, key: str, content_hash: str | None, condition: Condition | None
) -> None:
    """Raise UploadConflict if a completed upload has not become the object of its key.

    The condition held at the completion. If the key has neither that version nor the upload's, it has changed since.
    """
    if content_hash is None:
        return
    found = await objects.head(key)
    current = Condition(None if found is None else found.content_hash or "")
    if current != Condition(content_hash) and condition in (None, current):
        raise UploadConflict(
            f"{key} was not stored: another request changed that key during its upload, and the service has given "
            "that change precedence. Write it again."
        )


class S3Writer(PartedWriter):
    """Uploads a file to S3.

    After an `UploadConflict` it starts again if it still has all parts; else its caller has to write the file again.

    A request with a head start (`pacing.py`) for the whole file needs its condition before `close` is called. So it
    expects the version that the bucket has at the beginning, and is dropped if `close` gets another condition.
    """

    def __init__(
        self,
        objects: S3Requests,
        key: str,
        length_bytes: int | None,
        limits: PartLimits,
        attributes: Attributes = NO_ATTRIBUTES,
        *,
        can_copy_parts: bool = False,
    ) -> None:
        parts_max = limits.parts_max + limits.doubtful_parts
        super().__init__(key, limits.of_upload(length_bytes), parts_max, limits.whole_bytes_max)
        self._limits = limits
        self._objects = objects
        self._key = key
        self._expected_bytes = length_bytes
        self._attributes = attributes
        self._can_copy_parts = can_copy_parts
        self._upload_id: str | None = None
        self._spare = SpareParts()
        self._length_bytes = 0
        self._sums: PartSums | None = PartSums()  # None once the service turns out not to store them
        self._appended: Digest | None = None  # of the written bytes, if the object extends another
        self._original: Original | None = None  # of the next part
        self._pace: Pace | None = None
        self._head_starts: dict[int, HeadStart] = {}  # by the number of their part; that of the whole file has 1
        self._expected_version: Condition | None = None  # by the head start of the whole file

    def use_original(self, original: Original) -> None:
        self._original = original

    def use_parts(self, part_bytes: int) -> None:
        if part_bytes <= CHOSEN_PART_BYTES_MAX:
            self._cut, self._whole_bytes_max = Cut(max(part_bytes, PART_BYTES_MIN)), 0

    async def keep_encryption(self, content_hash: str) -> None:
        self._attributes = replace(self._attributes, kms=await self._objects.kept_keys.of(self._key, content_hash))
        self._appended = Digest()

    async def copy_start(self, length_bytes: int, content_hash: str, path: str) -> int:
        """Copy the object at this key. Its parts are equal, as some services require, so a few bytes may be left."""
        objects, count = self._objects, -(-length_bytes // CHOSEN_PART_BYTES_MAX)
        if not self._can_copy_parts or length_bytes < PART_BYTES_MIN or count > self._limits.parts_max // 2:
            return 0
        source, cut = await objects.head(self._key), Cut(length_bytes // count)
        if source is None or (source.length_bytes, source.content_hash) != (length_bytes, content_hash):
            return 0
        upload_id = await objects.begin_upload(self._key, self._attributes)
        self._on_begun(upload_id)
        copy = functools.partial(_copy_part, objects, source, self._key, upload_id)
        ranges = enumerate(cut.ranges(count * cut.first_bytes), start=1)
        try:
            parts = [functools.partial(copy, number, *ends) for number, ends in ranges]
            tags = await in_parallel(parts, COPIED_PARTS_AT_ONCE)
            await _require_unchanged(objects, source)  # Ceph ignores the condition for the source
        except BaseException as error:
            await objects.abort_upload(self._key, upload_id)
            if not isinstance(error, AlluxioError):
                raise
            log.info("%s is uploaded as a whole, since its first bytes cannot be copied: %s", self._key, error)
            return 0
        self._upload_id, self._cut, self._sums, self._is_whole = upload_id, cut, None, False
        self._spare.discard()
        self._tags = list(tags)
        self._appended = Digest(start=count * cut.first_bytes)
        return self._appended.start

    async def write(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        self._length_bytes += len(view)
        if self._appended is not None:
            await self._appended.write(view)
        if self._length_bytes > SPARE_BYTES_MAX:
            self._spare.discard()
        await super().write(view)
        if self._pace is not None:
            self._pace.note_written(len(view))
            self._send_ahead(self._pace)

    async def credit(self, body: AnnouncedBody) -> int:
        """See `PacedWriter.credit`."""
        if self._pace is None:
            self._pace = Pace(self._objects.sender.uplink)
            self._pace.note_written(self._length_bytes)
        credit = await self._pace.credit(body)
        if self._pace.is_active and body.length_bytes > self._whole_bytes_max:
            self._is_whole = False
        return credit

    def _send_ahead(self, pace: Pace) -> None:
        """Let the bytes of the unfinished buffer leave."""
        number, rest_bytes = len(self._tags) + 1, pace.body.length_bytes - self._length_bytes + self._buffer.length
        if number in self._head_starts:
            self._head_starts[number].note_written()
        elif pace.is_active and self._is_whole:
            put = functools.partial(self._put_growing, pace.body)
            self._head_starts[number] = HeadStart(pace, self._buffer, rest_bytes, put)
        elif pace.is_active and rest_bytes > 0:
            self._beginning = self._beginning or asyncio.create_task(self._begin_upload())
            send = functools.partial(self._send_growing_part, number, self._beginning)
            part_bytes = min(self._cut.part_bytes(number - 1), rest_bytes)
            self._head_starts[number] = HeadStart(pace, self._buffer, part_bytes, send)

    async def _put_growing(self, body: AnnouncedBody, head_start: HeadStart) -> str | None:
        found = await self._objects.head(self._key) if body.may_replace else None
        self._expected_version = ABSENT if found is None else Condition(found.content_hash)
        content = GrowingBody(head_start, body)
        return await self._objects.put(
            self._key, content, condition=self._expected_version, attributes=self._attributes
        )

    async def _send_growing_part(self, number: int, beginning: asyncio.Task[None], head_start: HeadStart) -> str:
        await shield(beginning)
        content = GrowingBody(head_start) if self._sums is None else SummedBody(head_start)
        arguments = {"Key": self._key, "UploadId": self._upload_id, "PartNumber": number}
        return str((await self._objects.ask("upload_part", self._key, Body=content, **arguments))["ETag"])

    def _end_pacing(self) -> None:
        while self._head_starts:
            self._head_starts.popitem()[1].cancel()
        if self._pace is not None:
            self._pace.end()

    async def _begin_upload(self) -> None:
        if self._upload_id is None:
            self._upload_id = await self._objects.begin_summed_upload(self._key, self._attributes)
        if self._upload_id is None:
            self._upload_id, self._sums = await self._objects.begin_upload(self._key, self._attributes), None
        self._on_begun(self._upload_id)
        if (limits := self._objects.part_limits).parts_max < self._limits.parts_max:
            # This reply was the first to show the service. The parts that are waiting for it keep their size.
            cut = limits.with_parts(parts_max=limits.parts_max - PARTS_AT_ONCE_MAX - 1).of_upload(self._expected_bytes)
            self._cut = cut if cut.first_bytes >= self._cut.first_bytes else self._cut

    async def _send_part(self, number: int, part: UploadBuffer) -> str:
        summed = {} if self._sums is None else {"ChecksumCRC32C": self._sums.add(part)}
        arguments = {"Key": self._key, "UploadId": self._upload_id, "PartNumber": number, **summed}
        tag = None
        if (original := self._original) is not None and self._can_copy_parts:
            self._original = Original(original.key, original.offset + part.length)
            tag = await copy_equal_part(self._objects, original, part, arguments)

        async def send(_: str | None = None) -> str:
            return str((await self._objects.ask("upload_part", self._key, Body=part.rewound(), **arguments))["ETag"])

        if tag is None:
            self._original, head_start = None, self._head_starts.pop(number, None)
            tag = await (send() if head_start is None else head_start.finish(send))
        self._spare.keep(number, part)
        return tag or ""

    async def expected_hash(self) -> str | None:
        """Return Amazon's ETag for this content; it is wrong in a bucket that encrypts with KMS."""
        return await self._buffer.md5() if self._is_whole else hash_of_parts(await self._all_parts())

    async def close(self, *, condition: Condition | None = None) -> str | None:
        try:
            content_hash = await self._store(condition)
        finally:
            self._end_pacing()
        if content_hash and self._attributes.kms is not None:
            self._objects.kept_keys.note(self._key, content_hash, self._attributes.kms)
        return content_hash

    async def _store(self, condition: Condition | None) -> str | None:
        if self._is_whole and self._head_starts and condition is not None and condition == self._expected_version:
            return await self._finish_whole(self._head_starts.pop(1), condition)
        if self._is_whole:
            self._end_pacing()
            md5 = await self._buffer.md5()
            if self._original is not None:
                copied = await copy_equal_object(
                    self._objects, self._original, self._key, self._buffer, self._attributes, condition
                )
                if copied == md5:
                    return md5
                if copied is not None:  # nothing shows that it has the right bytes, so they replace it
                    condition = Condition(copied)
            async with self._buffer.loaded() as data:
                return await self._objects.put(
                    self._key, data, condition=condition, attributes=self._attributes, md5=md5
                )
        for uploads_left in reversed(range(UPLOADS_MAX)):
            tags = await self._all_parts()
            assert self._upload_id is not None, "the first part has begun it"
            try:
                content_hash = await self._objects.complete_upload(
                    self._key, self._upload_id, tags, condition, self._sums, self._appended
                )
                await _require_current(self._objects, self._key, content_hash, condition)
                break
            except UploadConflict:
                if not uploads_left or self._spare.parts is None:
                    raise
                await self._start_again(self._spare.parts)
        self._upload_id = None
        self._spare.discard()
        await self._objects.tag_upload(self._key, self._attributes)
        return content_hash

    async def _finish_whole(self, head_start: HeadStart, condition: Condition) -> str | None:
        async def send_again(damaged_hash: str | None) -> str | None:
            return await self._store(condition if damaged_hash is None else Condition(damaged_hash))

        try:
            if not await self._objects.decides_conditions(self._key, head_start.length_bytes):
                await self._objects.compare(self._key, condition)  # the request's own comparison is old by now
            content_hash = await head_start.finish(send_again)
        finally:
            head_start.cancel()
        self._buffer.discard()
        return content_hash

    async def _start_again(self, parts: dict[int, list[bytearray | memoryview]]) -> None:
        log.info("%s is uploaded again, since another request has interfered with its completion.", self._key)
        await self.abort()
        self._spare, self._sums, self._length_bytes = SpareParts(), PartSums(), 0
        self._appended, self._original = self._appended and Digest(), None
        for number in sorted(parts):
            for chunk in parts.pop(number):
                await self.write(memoryview(chunk))

    async def abort(self) -> None:
        self._spare.discard()
        self._end_pacing()
        await super().abort()
        if self._upload_id is not None:
            upload_id, self._upload_id = self._upload_id, None
            await self._objects.abort_upload(self._key, upload_id)


async def copy_object(
    objects: S3Requests,
    limits: PartLimits,
    source: Stored,
    target: str,
    condition: Condition | None,
    *,
    can_copy_parts: bool,
) -> str | None:
    """Copy an object within its bucket, replacing one with the target's key. No data passes through this machine.

    One request copies an object of up to 5 GiB. Larger ones are copied in parts, several at a time. So are those that
    were uploaded here in parts, since they keep their content hash that way. Services have different limits for copies
    in one request, and some cannot copy parts: if one of the two is refused, the other is tried.
    Returns the content hash of the copy.

    Raises:   AlreadyExists: the object changed meanwhile.  ConditionFailed: for the target.
    """
    length_bytes = source.length_bytes
    if not can_copy_parts or not length_bytes:
        return await _copy_whole(objects, limits, source, target, condition)
    preferred, fallback = _copy_whole, _copy_parts
    if length_bytes > limits.copied_max_bytes or limits.is_uploaded_here(length_bytes, source.content_hash):
        preferred, fallback = _copy_parts, _copy_whole
    try:
        return await preferred(objects, limits, source, target, condition)
    except (NotOffered, InvalidArgument):
        pass
    except AlreadyExists as error:
        if preferred is _copy_parts or isinstance(error, ConditionFailed):
            raise
        # The refusal may be wrong; see `_copy_part`. Parts can be checked before they replace the target.
        await _require_unchanged(objects, source)
    return await fallback(objects, limits, source, target, condition)


def _condition(source: Stored) -> dict[str, str]:
    return {"CopySourceIfMatch": f'"{source.content_hash}"'} if source.content_hash else {}


async def _copy_whole(
    objects: S3Requests, limits: PartLimits, source: Stored, target: str, condition: Condition | None
) -> str | None:
    request = functools.partial(objects.copy_whole, source, target, condition)
    try:
        return await request(**_condition(source))
    except (NotOffered, AlreadyExists) as error:
        # Some services support no conditions. Others refuse wrongly, and an empty object cannot use `_copy_part`.
        may_be_wrong = not source.length_bytes and not isinstance(error, ConditionFailed)
        if source.content_hash is None or not (isinstance(error, NotOffered) or may_be_wrong):
            raise
        await _require_unchanged(objects, source)
        return await request()


async def _require_unchanged(objects: S3Requests, source: Stored, *, with_time: bool = False) -> Stored:
    """Return the source as a HEAD shows it now. Raises AlreadyExists: it is another version.

    with_time  also compare the times, which tell if it was replaced and restored; listings round them differently
    """
    found = await objects.head(source.key)
    if (
        found is None
        or found.content_hash != source.content_hash
        or (with_time and found.last_modified_ms != source.last_modified_ms)
    ):
        raise AlreadyExists(f"{source.key} changed in the under storage while it was copied.") from None
    return found


async def _copy_parts(
    objects: S3Requests, limits: PartLimits, source: Stored, target: str, condition: Condition | None
) -> str | None:
    for _ in range(UPLOADS_MAX - 1):
        with contextlib.suppress(UploadConflict):
            return await _copy_parts_once(objects, limits, source, target, condition)
    return await _copy_parts_once(objects, limits, source, target, condition)


async def _copy_parts_once(
    objects: S3Requests, limits: PartLimits, source: Stored, target: str, condition: Condition | None
) -> str | None:
    about, first_bytes = await _about(objects, source)
    cut = limits.of_copy(source.length_bytes, source.content_hash, first_bytes)
    attributes = await objects.attributes_of(source.key, about, with_tags=True)
    upload_id = await objects.begin_upload(target, attributes, source)

    copy = functools.partial(_copy_part, objects, source, target, upload_id)
    ranges = enumerate(cut.ranges(source.length_bytes), start=1)
    parts = [functools.partial(copy, number, *ends) for number, ends in ranges]
    try:
        tags = await in_parallel(parts, COPIED_PARTS_AT_ONCE)
        if source.content_hash not in (None, hash_of_parts(tags)):
            # Ceph ignores the condition for the source, so the parts may be those of two versions.
            await _require_unchanged(objects, source)
        content_hash = await _complete_copy(objects, source, target, upload_id, tags, condition)
    except BaseException:
        await objects.abort_upload(target, upload_id)
        raise
    await objects.tag_upload(target, attributes)
    if content_hash != source.content_hash:
        # The source may be deleted next, and only an equal hash proves that the copy is complete.
        found = await objects.head(target)
        if found is None or found.length_bytes != source.length_bytes:
            there = "nothing" if found is None else f"{found.length_bytes} bytes"
            raise UfsError(f"The copy {target} of {source.key} has {there} instead of {source.length_bytes} bytes.")
    return content_hash


async def _complete_copy(
    objects: S3Requests, source: Stored, target: str, upload_id: str, tags: Sequence[str], condition: Condition | None
) -> str | None:
    try:
        content_hash = await objects.complete_upload(target, upload_id, tags, condition)
    except OutcomeUnknown:
        there = await objects.head(target)
        if there is None or not await objects.has_same_bytes(source, there):
            raise
        await objects.abort_upload(target, upload_id)  # in case it is still open
        return there.content_hash
    await _require_current(objects, target, content_hash, condition)
    return content_hash


async def _copy_part(
    objects: S3Requests, source: Stored, target: str, upload_id: str, number: int, begin: int, end: int
) -> str:
    """Copy a range of this version of the source into an upload, and return the part's ETag.

    SeaweedFS 4.18 refuses the correct ETag of an object that was uploaded in parts. So if a refused source turns out to
    be unchanged, it is copied without the condition, and compared again afterwards.
    """
    request = functools.partial(
        objects.ask,
        "upload_part_copy",
        source.key,
        Key=target,
        UploadId=upload_id,
        PartNumber=number,
        CopySource=objects.place_of(source.key),
        CopySourceRange=f"bytes={begin}-{end - 1}",
    )
    try:
        part = await request(**_condition(source))
    except AlreadyExists:
        before = await _require_unchanged(objects, source)
        part = await request()
        await _require_unchanged(objects, before, with_time=True)
    if "ETag" not in part.get("CopyPartResult", {}):
        # The service has treated the request as the upload of an empty part.
        raise NotOffered(f"{source.key} was not copied: the service does not support copying parts.")
    return str(part["CopyPartResult"]["ETag"])


async def _about(objects: S3Requests, source: Stored) -> tuple[dict[str, Any], int | None]:
    """Return the attributes of an object, and the size of its first part if the service knows it."""
    if "-" in (source.content_hash or ""):
        try:
            found = await objects.ask("head_object", source.key, Key=source.key, PartNumber=1)
            return found, found["ContentLength"] if found.get("PartsCount") else None
        except AlluxioError:
            # Services without part numbers have different errors for this; if the object is the reason, the next
            # request fails as well.
            log.debug("The first part of %s is not known", source.key)
    return await objects.ask("head_object", source.key, Key=source.key), None
