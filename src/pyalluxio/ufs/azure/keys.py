"""Azure's blobs whose keys are not paths, accessed by separate requests."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import unquote
from xml.etree import ElementTree as ET

from pyalluxio.ufs.objects.objects import Page, Stored
from pyalluxio.ufs.objects.sender import Attempt
from pyalluxio.ufs.objects.unusual_keys import UnusualKeys

IS_FOLDER = "hdi_isfolder"  # metadata that Hadoop's driver sets, and the service for real directories


class AzureKeys(UnusualKeys):
    """One container.

    ask         sends a request, and returns the headers of its reply; None if there is no such blob
    list_blobs  returns the document of a listing
    copy        copies a blob, and waits until the copy is complete
    """

    def __init__(
        self,
        ask: Callable[..., Awaitable[Mapping[str, str] | None]],
        list_blobs: Callable[..., Awaitable[ET.Element]],
        copy: Callable[[Stored, str, bool, Attempt[None] | None], Awaitable[None]],
    ) -> None:
        self._ask = ask
        self._list = list_blobs
        self._copy = copy

    async def page(self, prefix: str, *, delimited: bool, page_max: int, after: str) -> tuple[Page, str]:
        query = {"restype": "container", "comp": "list", "include": "metadata", "prefix": prefix}
        query |= {"maxresults": str(page_max)} | ({"delimiter": "/"} if delimited else {})
        query |= {"marker": after} if after else {}
        root = await self._list(prefix, query)
        blobs = [_blob(item) for item in root.iter("Blob")]
        prefixes = {_name(item) for item in root.iter("BlobPrefix")}
        if delimited:  # the blob that marks a directory is listed like a file
            prefixes |= {blob.key for blob in blobs if blob.key.endswith("/") and blob.key != prefix}
        page = Page([blob for blob in blobs if blob.key not in prefixes], sorted(prefixes))
        return page, root.findtext("NextMarker") or ""

    async def head(self, key: str) -> Stored | None:
        found = await self._ask("HEAD", key)
        if found is None:
            return None
        return _stored(key, found["Content-Length"], found["Last-Modified"], found.get("ETag"))

    async def put_empty(self, key: str) -> None:
        await self._ask("PUT", key, {"x-ms-blob-type": "BlockBlob"})

    async def copy(self, source: Stored, target: str, *, overwrite: bool, recheck: Attempt[None] | None) -> None:
        await self._copy(source, target, overwrite, recheck)

    async def delete(self, key: str) -> None:
        await self._ask("DELETE", key)


def _blob(item: Any) -> Stored:
    about = item.find("Properties")
    key = _name(item)
    is_folder = item.findtext(f"Metadata/{IS_FOLDER}") == "true" or about.findtext("ResourceType") == "directory"
    if is_folder and not key.endswith("/"):
        return Stored(f"{key}/", 0)
    return _stored(key, about.findtext("Content-Length"), about.findtext("Last-Modified"), about.findtext("Etag"))


def _name(item: Any) -> str:
    found = item.find("Name")
    text = found.text or ""
    return unquote(text) if found.get("Encoded") == "true" else text


def _stored(key: str, length: str | None, modified: str, tag: str | None) -> Stored:
    modified_ms = int(parsedate_to_datetime(modified).timestamp() * 1000)
    return Stored(key, int(length or 0), modified_ms, None if tag is None else tag.strip('"'))
