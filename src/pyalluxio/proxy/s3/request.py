"""An S3 request with its user's client, and what all operations do with one."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Coroutine, Mapping
from typing import Any
from xml.etree.ElementTree import Element

from msgspec import Struct

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError, NotDirectory, NotFound
from pyalluxio.proxy.exchange import Exchange, header_lines
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, documents, hidden_objects, hosts
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.settings import Settings
from pyalluxio.proxy.signatures import Chain
from pyalluxio.proxy.users import Users
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.key_folders import FOLDER

log = logging.getLogger(__name__)

# Enough for 10,000 parts, or 1,000 keys of the longest kind.
DOCUMENT_BYTES_MAX = 4 << 20
# Clients give up on a silent connection after 30 or 60 seconds.
BLANK_EVERY_S = 10.0
NUMBER_MAX = (1 << 31) - 1


class Request(Struct):
    """What an operation works with; `fs` acts as `user`.

    may_use_parts  workers let `fs` use staged parts, which belong to the proxy: not if it has the user's token
    """

    exchange: Exchange
    address: Address
    user: str
    fs: AsyncFileSystem
    users: Users
    settings: Settings
    chain: Chain | None
    may_use_parts: bool = True

    def payload(self) -> Payload:
        """Return the body. Raises Refusal."""
        return Payload(self.exchange, self.chain)

    async def document(self, tag: str, *, has_checksums: bool = True) -> Element:
        """Return the body as XML. Raises Refusal."""
        payload = Payload(self.exchange, self.chain, has_checksums=has_checksums)
        return documents.parse(await payload.whole(DOCUMENT_BYTES_MAX), tag)

    def number(self, name: str, default: int) -> int:
        """Return a parameter of the query. Raises Refusal."""
        text = self.exchange.query.get(name) or str(default)
        if not (text.isascii() and text.isdigit() and len(text) < 19 and int(text) <= NUMBER_MAX):
            raise Refusal("InvalidArgument", f"Invalid {name}: {text[:40]!r}. Use a number from 0 to {NUMBER_MAX}.")
        return int(text)

    async def write_type(self) -> str:
        """Return the write type of the key's folder, else the endpoint's; with a condition, the storage decides."""
        defaults = await self.fs.context.defaults_for_write(self.address.text)
        kind = defaults.write_type if defaults.is_write_type_of_path else self.settings.write_type
        has_condition = self.exchange.headers.keys() & {"if-none-match", "if-match"}
        return await self.fs.context.with_condition(kind) if has_condition else kind

    # --- finding ----------------------------------------------------------------------------------------------------

    async def status(self, path: str | None, *, load_metadata_type: str | None = None) -> FileInfo | None:
        """Return the status of a path, if it exists."""
        try:
            return None if path is None else await self.fs.get_status(path, load_metadata_type=load_metadata_type)
        except (NotFound, NotDirectory):
            return None

    async def bucket(self, address: Address | None = None) -> FileInfo:
        """Return the directory of a bucket, by default the request's. Raises Refusal."""
        address = address or self.address
        found = await self.status(address.bucket_path)
        if found is None or not found.is_directory:
            how = f"add it with `alluxio up s3://{address.bucket}`"
            if self.settings.creates_buckets:
                how = f"add a stored one with `alluxio fs mount --shared s3://{address.bucket}`, create a new one"
            sentence = f'There is no bucket "{address.bucket}" in this cache: {how}, or check its name.'
            if address.bucket == self.exchange.host_bucket:
                sentence += (
                    f" It comes from the host's name; to use that name in path style, add it to {hosts.DOMAINS}."
                )
            raise Refusal("NoSuchBucket", sentence)
        return found

    async def listable_bucket(self) -> FileInfo:
        """Return the directory of the request's bucket, if the user may list it. Raises Refusal; PermissionDenied."""
        found = await self.bucket()
        await self.fs.check_access(found.path, "r--")
        return found

    async def object(
        self,
        address: Address | None = None,
        *,
        described: bool = False,
        with_tags: bool = False,
        will_read: bool = False,
    ) -> FileInfo:
        """Return the file or directory of a key, by default the request's. Raises Refusal; PermissionDenied.

        described, with_tags  with the attributes that it has in its bucket, see `get_object_status`
        will_read             its content is sent or copied next
        """
        address = address or self.address
        path, found, is_below_file = address.path, None, False
        if path is not None:
            try:
                if described and self.settings.reads_attributes:
                    found = await self.fs.get_object_status(
                        path,
                        with_tags=with_tags,
                        will_read=will_read,
                    )
                else:
                    found = await self.fs.get_status(path, confirm_absence=True, will_read=will_read)
            except (NotFound, NotDirectory) as error:
                is_below_file = isinstance(error, NotDirectory)
        return await self.require_object(address, found, is_below_file=is_below_file, with_tags=with_tags)

    async def require_object(
        self, address: Address, found: FileInfo | None, *, is_below_file: bool = False, with_tags: bool = False
    ) -> FileInfo:
        """Return the object of a key whose path has this status, if the user may read it. Raises like `object`."""
        if is_below_file or may_be_hidden(address, found):
            hidden = await hidden_objects.find(self.fs, address, with_tags=with_tags)
            if hidden is not None:
                return hidden
        if found is not None and found.is_directory == address.is_folder and is_object(found):
            if not found.is_direct:  # which only a user with all permissions gets
                await self.fs.require_readable(found, self.user)
            return found
        if found is None:
            await self.bucket(address)
        raise no_such_key(address)

    # --- answering --------------------------------------------------------------------------------------------------

    async def answer(self, tag: str, *content: str, headers: Mapping[str, str] | None = None) -> None:
        """Answer with a document."""
        body = documents.DECLARATION + documents.root(tag, *content)
        await self.exchange.answer(200, body, {**documents.HEADERS, **(headers or {})})

    async def answer_patiently(
        self, tag: str, work: Coroutine[Any, Any, str], headers: Mapping[str, str] | None = None
    ) -> None:
        """Answer with the document that `work` returns, and send blanks while it takes long.

        As at Amazon, the status is then 200 even if the document is an error.
        """
        task, exchange = asyncio.ensure_future(work), self.exchange
        try:
            if (await asyncio.wait([task], timeout=BLANK_EVERY_S))[0]:
                await self.answer(tag, task.result(), headers=headers)
                return
            exchange.begin(200, header_lines({**documents.HEADERS, **(headers or {})}))
            await exchange.send(documents.DECLARATION)
            while not (await asyncio.wait([task], timeout=BLANK_EVERY_S))[0]:
                await exchange.send(b" ")  # if the client is gone, its next attempt finds the work done
            try:
                body = documents.root(tag, task.result())
            except (AlluxioError, Refusal) as error:
                log.warning("%s %s failed: %s", exchange.method, exchange.raw_path, error)
                body = documents.of_refusal(Refusal.of(error), exchange.path, exchange.request_id)
            await exchange.send(body, is_last=True)
        finally:
            task.cancel()


def no_such_key(address: Address) -> Refusal:
    return Refusal("NoSuchKey", f'There is no key "{address.key}" in the bucket "{address.bucket}".')


def may_be_hidden(address: Address, found: FileInfo | None) -> bool:
    """Return whether the storage may have an object under a key, although the key's path has this status."""
    if found is None:
        return address.is_odd
    return (found.is_directory or address.is_folder) and is_bucket(found.ufs_path) and not found.is_direct


def is_object(status: FileInfo) -> bool:
    """Return whether S3 shows a file or directory as an object."""
    if status.is_directory:
        return attributes.is_object(status.xattr.get(FOLDER, b""), status.length)
    return status.is_completed
