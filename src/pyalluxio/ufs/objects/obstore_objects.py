"""What S3, Google Cloud and Azure share: reads by obstore, which transfers data outside the interpreter's lock.

Its keys are paths: it cannot name one that ends with a slash, lists `folder/` as `folder`, and fails to list if there
is a key such as `a//b`. So the marker of a directory is a hidden object in it; `s3.py` writes those of Alluxio 2.9.
Storing an empty object, or deleting one, whose key ends with a slash refers to the directory's marker, whatever its key
is. `unusual_keys.py` has requests for keys that are not paths, and for listings with all keys.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, TypeVar

import obstore

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import (
    AlreadyExists,
    ConfigurationError,
    PermissionDenied,
    UfsError,
    UfsFileChanged,
    UfsFileDoesNotExist,
    UfsRefused,
)
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.checked_reader import CheckedReader
from pyalluxio.ufs.checksums import Checksum
from pyalluxio.ufs.interface import ABSENT, Condition, UfsChecksums, UfsReader, warn_of_gap
from pyalluxio.ufs.objects import hedged_requests, metadata_names
from pyalluxio.ufs.objects.download_check import OBJECT_BYTES_MAX, DownloadCheck, expecting_whole
from pyalluxio.ufs.objects.error_tables import Cause
from pyalluxio.ufs.objects.lost_replies import failure_after
from pyalluxio.ufs.objects.object_errors import Place, Verdict, error_of, follows_lost_reply, judged, listed, translated
from pyalluxio.ufs.objects.objects import DELETES_AT_ONCE, Fetched, Objects, Page, Permissions, Stored, is_unchanged
from pyalluxio.ufs.objects.packed_objects import PackedReply, is_sign_of_unpacking, is_weak, stored_length
from pyalluxio.ufs.objects.sender import Sender, rechecking
from pyalluxio.ufs.objects.tokens import Tokens
from pyalluxio.ufs.objects.unusual_keys import UnusualKeys, is_path
from pyalluxio.ufs.patience import Patience, briefly, is_brief

READ_BYTES = 1 << 20
RESUMED_BYTES = 64 << 10  # at a time after a failure, since obstore loses the piece that it was collecting
# Under a limit, a range up to this size waits before its request, so that no connection is open meanwhile.
PREPAID_BYTES = 4 << 20
PAGE_KEYS = 1000
MARKER = ".directory.alluxio.0x0000000000000000.tmp"
_HEADERS_OF_OBSTORE = frozenset({"Storage-Class", *(name.title() for name in metadata_names.HEADERS)})

_T = TypeVar("_T")


class ObstoreObjects(Objects):
    """One bucket or container."""

    def __init__(
        self,
        type_name: str,
        place: Place,
        open_store: Callable[[], Any],
        permissions: Permissions,
        patience: Patience,
    ) -> None:
        self.type_name = type_name
        self._place = place
        self._open_store = open_store
        self._permissions = permissions
        self._opening: asyncio.Future[Any] | None = None
        self._opened: Any = None
        self._unusual_keys: UnusualKeys | None = None
        self._tokens: Tokens | None = None
        self._downloads = DownloadCheck(place.bucket, self.checksums)
        self.sender = Sender(place.service, patience, lambda: self.limiter)
        self.hedged = self.sender.hedged

    async def _store(self) -> Any:
        """Return obstore's store, opened at first use: that reads certificates, and may request credentials."""
        if self._opened is None or self._tokens is not None:
            try:
                self._opened = await self.sender.prepare(self._try_to_open)
            except Exception as error:
                raise translated(error, self._place, self._place.bucket) from None
        return self._opened

    async def _try_to_open(self) -> Any:
        if self._tokens is not None:
            await self._tokens.prepare()
        if self._opening is None:
            self._opening = asyncio.ensure_future(asyncio.to_thread(self._open_store))
        try:
            return await shield(self._opening)
        except Exception:
            self._opening = None
            raise

    def marker(self, directory: str) -> str:
        return f"{directory}/{MARKER}"

    async def head(self, key: str) -> Stored | None:
        if self._unusual_keys is not None and not is_path(key):
            return await self._unusual_keys.head(key)
        try:
            return stored((await self._head_with_attributes(key)).meta)
        except UfsFileDoesNotExist:
            return None

    async def _head_with_attributes(self, key: str) -> Any:
        """Return obstore's result for an object, without its content. Raises UfsFileDoesNotExist."""
        return await self._call(self._read("HEAD", key), key)

    async def _read(self, method: str, key: str, offset: int = 0, end: int | None = None, paid_bytes: int = 0) -> Any:
        """Return obstore's result for the stored bytes of an object. Raises the errors of the libraries."""
        options: Any = {"head": True} if method == "HEAD" else {}
        if offset or end:
            options["range"] = {"offset": offset} if end is None else (offset, end)

        def attempt() -> Awaitable[Any]:
            return self._with_store(lambda store: obstore.get_async(store, key, options=options))

        await self._store()
        if not is_path(key):  # obstore cannot name it
            await self.limiter.transfer(paid_bytes)
            if reply := await self._read_packed(method, key, offset, end):
                return reply
            raise UfsError(f"{self._place.bucket}/{key!r} cannot be read as it is stored. Give it a usual name.")
        try:
            kind = hedged_requests.HEAD if method == "HEAD" else hedged_requests.GET
            result = await self.sender.read(kind, attempt, paid_bytes)
        except Exception as error:
            if is_sign_of_unpacking(error) and (packed := await self._read_packed(method, key, offset, end)):
                return packed
            raise
        if is_weak(result.meta["e_tag"]):
            return await self._read_packed(method, key, offset, end) or result
        return result

    async def _with_store(self, send: Callable[[Any], Awaitable[_T]]) -> _T:
        """Send a request with obstore's store. A service may repeat it with another one."""
        return await send(self._opened)

    async def _read_packed(self, method: str, key: str, offset: int, end: int | None) -> PackedReply | None:
        """Request an object without obstore, as if it were packed; None if that does not get the stored bytes."""
        byte_range = f"bytes={offset}-{'' if end is None else end - 1}" if offset or end else ""
        headers, body = await self._send_accepting_gzip(method, key, byte_range)
        if stored_length(headers) is not None:
            return PackedReply(key, headers, body, offset, end)
        if body is not None:
            body.close()
        return None

    async def _send_accepting_gzip(self, method: str, key: str, byte_range: str) -> tuple[Mapping[str, str], Any]:
        """Return the headers and the body for a `PackedReply`; none from a service that never unpacks objects."""
        return {}, None

    async def _page(self, prefix: str, *, delimited: bool, page_max: int, after: str) -> tuple[Page, str]:
        """Return `UnusualKeys.page`."""
        assert self._unusual_keys is not None
        request = self._unusual_keys.page(prefix, delimited=delimited, page_max=page_max, after=after)
        return await listed(request, self._place)

    async def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        """List with the service's own requests: obstore leaves keys out, and takes a web page for no keys."""
        after = ""
        while True:
            page, after = await self._page(prefix, delimited=delimited, page_max=page_max, after=after)
            yield page
            if not after:
                return

    async def open_reader(self, key: str, offset: int, length: int | None) -> UfsReader | None:
        reader = await self._open_reader(key, offset, length, min(length or 1, PREPAID_BYTES))
        return self._compared(reader, offset, length)

    async def open_checked(self, key: str, length: int) -> UfsReader | None:
        checksums = await self.checksums(key)
        if (reader := await self._open_reader(key, 0, length, min(length or 1, PREPAID_BYTES))) is None:
            return None
        if checksums is not None and checksums.content_hash == reader.content_hash:
            reader.checksums = checksums
        self._compared(reader, 0, length)
        expected = reader.checksums.best if reader.checksums else None
        if expected is None or not OBJECT_BYTES_MAX < reader.file_bytes <= length:
            return reader
        reopen = None if expected.is_certain else functools.partial(self._open_reader, key, 0, None)
        return CheckedReader(f"{self._place.bucket}/{key}", reader, expected, reopen)

    async def open_described(self, key: str, offset: int, length: int) -> tuple[UfsReader | None, Fetched | None]:
        reader, attributes = await self._open_described(key, offset, length, min(length or 1, PREPAID_BYTES))
        described = None
        if reader is not None and (attributes is not None or reader.checksums is not None):
            described = Fetched(reader.found, None, attributes, checksums=reader.checksums)
        return self._compared(reader, offset, length), described

    async def _open_described(
        self, key: str, offset: int, length: int, paid_bytes: int
    ) -> tuple[ObjectReader | None, Attributes | None]:
        reader = await self._open_reader(key, offset, length, paid_bytes)
        return reader, None if reader is None or reader.attributes is None else self._attributes(reader.attributes)

    def _compared(self, reader: ObjectReader | None, offset: int, length: int | None) -> ObjectReader | None:
        if reader is not None and not offset and (length is None or length >= reader.file_bytes):
            reader.compare_whole()
        return reader

    async def _open_reader(
        self, key: str, offset: int, length: int | None, paid_bytes: int = 1, piece_bytes: int = READ_BYTES
    ) -> ObjectReader | None:
        try:
            result = await self._read(
                "GET", key, offset, None if length is None else offset + max(length, 1), paid_bytes
            )
        except Exception as error:
            problem = await self._explained(error, key)
            if isinstance(problem, UfsFileDoesNotExist):
                return None
            is_refusal = isinstance(problem, (ConfigurationError, PermissionDenied, UfsRefused))
            is_about_range = not is_refusal and not judged(error, self._place.service).may_pass
            found = await self.head(key) if is_about_range else None
            if found is not None and offset >= found.length_bytes:  # services reject empty ranges
                return ObjectReader(self, found, None)
            raise problem from None
        attributes = result.attributes
        if self._is_directory(attributes):
            return None
        reader = ObjectReader(self, stored(result.meta), result.stream(piece_bytes), offset, length)
        reader.attributes, reader.paid_until = attributes, offset + paid_bytes
        reader.has_ranges = not isinstance(result, PackedReply)
        return reader

    async def fetch(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        with expecting_whole():
            reader, attributes = await self._open_described(key, 0, length_max, 1)
        if reader is None:
            return None
        if with_attributes and attributes is None and reader.attributes is not None:
            attributes = self._attributes(reader.attributes)
        content, start = await self._content_or_start(reader, length_max)
        return Fetched(reader.found, content, attributes, start)

    async def _content_or_start(self, reader: ObjectReader, length_max: int) -> tuple[bytes | None, bytes]:
        async with reader:
            if reader.file_bytes > length_max:
                return None, await reader.read(length_max) if reader.has_ranges else b""
            reader.compare_whole()
            return await reader.read(reader.file_bytes), b""

    async def open_continued(self, found: Stored, start: bytes, offset: int, length: int) -> UfsReader | None:
        reader = ObjectReader(self, found, None, offset, length)
        try:
            await reader.begin_with(memoryview(start)[offset : offset + length])
        except UfsFileChanged:
            return None
        self._compared(reader, offset, length)
        reader.is_unchecked = reader.expected is None  # it takes two requests, and the second one has no checksum
        return reader

    def _is_directory(self, attributes: Mapping[str, str]) -> bool:
        """Return whether an object with these attributes marks a directory, although its key has no slash."""
        return False

    async def put(
        self, key: str, data: bytes, *, condition: Condition | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> str | None:
        if key.endswith("/"):
            if self._unusual_keys is not None and not is_path(key[:-1]):
                await self._unusual_keys.put_empty(key)
                return None
            key = self.marker(key[:-1])
        writer = await self.create(key, len(data), attributes)
        try:
            await writer.write(data)
            return await writer.close(condition=condition)
        finally:
            await writer.abort()

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        try:
            found = await self._head_with_attributes(key)
        except UfsFileDoesNotExist:
            return None
        return stored(found.meta), self._attributes(found.attributes)

    def _attributes(self, of_reply: Mapping[str, str]) -> Attributes:
        # obstore returns both in one dictionary, and only the names of headers with capitals.
        headers = {name: value for name, value in of_reply.items() if name in _HEADERS_OF_OBSTORE}
        metadata = {name: value for name, value in of_reply.items() if name not in _HEADERS_OF_OBSTORE}
        return metadata_names.of_stored(headers, metadata, self.type_name)

    async def compare_instead(self, key: str, condition: Condition) -> None:
        """Check a condition that cannot be sent with a copy or an upload in parts."""
        warn_of_gap(f"For renames and large files, the bucket {self._place.bucket}", condition)
        await self.compare(key, condition)

    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        assert self._unusual_keys is not None
        is_decided, compare = condition == ABSENT and is_path(source.key), None
        if condition is not None and not is_decided:
            await (compare := functools.partial(self.compare_instead, target, condition))()
        try:
            await self._unusual_keys.copy(source, target, overwrite=not is_decided, recheck=compare)
        except AlreadyExists as refusal:
            there = await self.head(target) if follows_lost_reply(refusal) else None
            if there is None or not await self.has_same_bytes(source, there):
                raise failure_after(refusal, condition or ABSENT, f"{self._place.bucket}/{target}") from None
        return None

    async def delete(self, keys: Sequence[str]) -> None:
        for key in keys:
            if key.endswith("/") and is_path(key[:-1]):
                await self._delete_marker(key[:-1])
            else:
                await self._delete(key)

    async def _delete_same(self, known: Stored) -> Stored | None:
        return next(iter(await self._delete_compared([known])), None)

    async def _delete_compared(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete the objects that a HEAD shows to be these versions; return the current versions of the others."""
        same, changed = {one.key: one for one in objects}, dict[str, Stored]()
        comparing = asyncio.Lock()

        async def compare() -> None:
            async with comparing:
                known = list(same.values())
                found = await in_parallel([functools.partial(self.head, one.key) for one in known], DELETES_AT_ONCE)
                for old, now in zip(known, found, strict=True):
                    if now is None or not is_unchanged(old, now):
                        del same[old.key]
                        changed.update({} if now is None else {old.key: now})

        async def require_same(keys: Sequence[str]) -> None:
            await compare()
            if len(same) < len(keys):
                raise UfsFileChanged(f"{keys[0]} or an object beside it has changed while its deletion waited.")

        await compare()
        while keys := list(same):  # each round has fewer
            with contextlib.suppress(UfsFileChanged), rechecking(functools.partial(require_same, keys)):
                await self.delete(keys)
                break
        return list(changed.values())

    async def _delete(self, key: str) -> None:
        """obstore would send Azure a batch for the whole container, which a SAS for one directory does not allow."""
        assert self._unusual_keys is not None
        await self._unusual_keys.delete(key)

    async def _delete_marker(self, directory: str) -> None:
        """Delete all markers of an empty directory; services have others besides the hidden object."""
        await self._delete(self.marker(directory))

    async def permissions(self) -> Permissions:
        return self._permissions

    async def close(self) -> None:
        """Do nothing: the connections end with the store."""

    async def _call(self, running: Awaitable[_T], key: str) -> _T:
        try:
            return await running
        except Exception as error:
            raise await self._explained(error, key) from None  # the cause may contain secrets

    async def _explained(self, error: Exception, key: str) -> Exception:
        return translated(error, self._place, f"{self._place.bucket}/{key}")


class ObjectReader(UfsReader):
    """A stream of pieces, split as requested.

    All of them belong to the same version: they come from one request, or from a later one for the rest that has found
    that version. Such a request replaces a stream that stalls or breaks.
    """

    def __init__(
        self, objects: ObstoreObjects, found: Stored, stream: Any, offset: int = 0, length: int | None = None
    ) -> None:
        self.file_bytes = found.length_bytes
        self.content_hash = found.content_hash
        # For those, 2.9 uses a checksum (Google Cloud), or length and modification time (Azure).
        self.is_own_hash = objects.type_name != "s3"
        self._objects = objects
        self.found = found
        self.attributes: Mapping[str, str] | None = None  # as obstore returns them
        self.checksums: UfsChecksums | None = None  # as in `Fetched`
        self.expected: Checksum | None = None  # the first read compares the whole object with it
        self.is_unchecked = True
        self.has_ranges = True  # False: a request for the rest may bring the whole object again
        self._is_brief = is_brief.get()
        self.paid_until = offset  # the position up to which the mount's bandwidth is paid
        self._stream = stream
        self._received = offset  # the position of the stream in the object
        self._end = found.length_bytes if length is None else min(found.length_bytes, offset + length)
        self._rest = memoryview(b"")

    @property
    def stream(self) -> Any:
        """The reply from which the next bytes come."""
        return self._stream

    @property
    def md5(self) -> str:
        return self._objects._downloads.md5_of(self.found)

    def distrust_md5(self) -> None:
        self._objects._downloads.pause_md5(self.found.key)

    def compare_whole(self) -> None:
        """Note that it reads the whole object. A small one without a checksum is not worth a request for one."""
        self.expected = self._objects._downloads.checksum_for(
            self.found, self.checksums.best if self.checksums else None
        )
        self.is_unchecked = self.file_bytes > OBJECT_BYTES_MAX

    async def begin_with(self, received: memoryview) -> None:
        """Take the first bytes of the range from an earlier request, and request the others. Raises UfsFileChanged."""
        self._rest = received
        self._received = self.paid_until = self._received + len(received)
        if self._received < self._end:
            self._stream = await self._request_rest(READ_BYTES)

    async def read(self, length: int) -> bytes:
        pieces = []
        while length > 0 and (piece := await self.read_some(length)):
            pieces.append(piece)
            length -= len(piece)
        return b"".join(pieces)

    async def read_some(self, length_max: int) -> memoryview:
        if (expected := self.expected) is not None:
            self.expected = None
            data = await self.read(self.file_bytes)
            data = await self._objects._downloads.intact(self.found, expected, data, self._fetch_again)
            self._rest = memoryview(data)
        if not self._rest and self._stream is not None:
            self._rest = await self._next_piece()
        piece, self._rest = self._rest[:length_max], self._rest[length_max:]
        return piece

    async def _next_piece(self) -> memoryview:
        """Return the next piece, which is empty at the end."""
        if (left := self._end - self._received) <= 0:
            stream, self._stream = self._stream, None
            with contextlib.suppress(UfsError):  # only a reply that was read to its end frees its connection
                await self._objects._call(anext(stream, None), self.found.key)
            return memoryview(b"")
        if (unpaid_bytes := self._received + min(left, READ_BYTES) - self.paid_until) > 0:
            await self._objects.limiter.transfer(unpaid_bytes)
            self.paid_until += unpaid_bytes
        if self.content_hash is None:  # nothing would show that another request has found the same version
            _, piece = await self._receive(self._stream)
        else:
            kind, receive = hedged_requests.body(min(left, READ_BYTES)), functools.partial(self._receive, self._stream)
            quiet_s = getattr(self._stream, "quiet_s", None)  # only direct requests know it
            try:
                self._stream, piece = await self._objects.hedged.send(kind, receive, self._hedge, quiet_s)
            except UfsError as error:
                with briefly(self._is_brief):
                    self._stream, piece = await self._resume(error)
        self._received += len(piece)
        return piece

    async def _receive(self, stream: Any) -> tuple[Any, memoryview]:
        objects = self._objects
        if (piece := await objects._call(anext(stream, None), self.found.key)) is None:
            raise error_of(Cause.BROKEN, objects._place, f"{objects._place.bucket}/{self.found.key}")
        return stream, memoryview(piece)

    async def _hedge(self) -> tuple[Any, memoryview]:
        return await self._receive(await self._request_rest(READ_BYTES))

    async def _resume(self, failure: UfsError) -> tuple[Any, memoryview]:
        """Request the rest until a piece arrives. Each piece renews the patience, so a lossy line gets to the end."""
        failures = self._objects.sender.failures(now_s())
        while await failures.wait(Verdict(may_pass=True)):
            stream = await self._request_rest(RESUMED_BYTES)
            try:
                return await self._receive(stream)
            except UfsError as error:
                failure = error
        raise failure

    async def _request_rest(self, piece_bytes: int) -> Any:
        key, left = self.found.key, self._end - self._received
        again = await self._objects._open_reader(key, self._received, left, piece_bytes=piece_bytes)
        if again is None or (again.file_bytes, again.content_hash) != (self.file_bytes, self.content_hash):
            raise UfsFileChanged(f"{key} was replaced while it was being read. Open it again.")
        return again.stream

    async def _fetch_again(self) -> bytes:
        again = await self._objects._open_reader(self.found.key, 0, None)
        if again is None or again.content_hash != self.content_hash:
            raise UfsFileChanged(f"{self.found.key} was replaced while it was being read. Open it again.")
        async with again:
            return await again.read(self.file_bytes)

    async def close(self) -> None:
        self._stream = None
        self._rest = memoryview(b"")


def stored(meta: Any) -> Stored:
    return Stored(
        key=meta["path"],
        length_bytes=meta["size"],
        last_modified_ms=int(meta["last_modified"].timestamp() * 1000),
        content_hash=_hash(meta["e_tag"]),
    )


def _hash(etag: str | None) -> str | None:
    """Return an entity tag without quotes, like 2.9."""
    return None if etag is None else etag.strip('"')
