"""Azure's blobs: obstore downloads the data; separate requests cover what obstore does not support.

A copy may continue after the service has accepted it. Until it ends, the target is empty, and its source is needed.

A directory may be an empty blob `directory` that Hadoop's driver has marked, an empty blob `directory/`, or a real one
in accounts with hierarchical namespaces. Those are deleted after everything in them, other real directories included.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import logging
import re
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from functools import cache, partial
from io import BytesIO
from typing import Any, BinaryIO
from urllib.parse import unquote, urlsplit

import obstore
from msgspec.structs import replace

from pyalluxio.errors import (
    REFUSALS,
    AlreadyExists,
    StorageRefused,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs import content_types
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes, tag_set, tags_in
from pyalluxio.ufs.azure.credentials import credentials_of
from pyalluxio.ufs.azure.keys import IS_FOLDER, AzureKeys
from pyalluxio.ufs.azure.requests import AzureRequests
from pyalluxio.ufs.azure.settings import AzureSettings
from pyalluxio.ufs.azure.uploads import SCOPE, BlobWriter
from pyalluxio.ufs.interface import UfsChecksums, UfsWriter
from pyalluxio.ufs.object_options import shown_by
from pyalluxio.ufs.objects import metadata_names
from pyalluxio.ufs.objects.default_key import DefaultKey
from pyalluxio.ufs.objects.error_tables import Cause
from pyalluxio.ufs.objects.http_connections import lazy_requests
from pyalluxio.ufs.objects.network import ONE_ATTEMPT, READ_TIMEOUT_S, Network
from pyalluxio.ufs.objects.object_errors import code_of, error_of, note_lost_reply
from pyalluxio.ufs.objects.objects import Page, Permissions, Stored
from pyalluxio.ufs.objects.obstore_objects import (
    ObstoreObjects,
    stored,
)
from pyalluxio.ufs.objects.sender import Attempt, rechecking
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.s3.conditions import probe_key

log = logging.getLogger(__name__)

COPY_SILENCE_S = 900.0  # without progress
_MD5 = re.compile(r"[A-Za-z0-9+/]{22}==")
PAUSE_MIN_S, PAUSE_MAX_S = 0.1, 5.0  # between two checks of a copy


def _is_marked(headers: Mapping[str, str]) -> bool:
    return headers.get("x-ms-resource-type") == "directory" or headers.get(f"x-ms-meta-{IS_FOLDER}") == "true"


class AzureObjects(ObstoreObjects):
    """One container.

    copy_silence_s  a copy without progress for this long has failed
    read_timeout_s  silence that ends a request
    """

    def __init__(
        self, settings: AzureSettings, copy_silence_s: float = COPY_SILENCE_S, read_timeout_s: float = READ_TIMEOUT_S
    ) -> None:
        permissions = Permissions("", "", 0o700)
        place = replace(settings.place, proxy=Network.shown_proxy(settings.config["endpoint"]))
        super().__init__(settings.type_name, place, self._open, permissions, settings.patience)
        self._settings = settings
        self._copy_silence_s = copy_silence_s
        self._read_timeout_s = read_timeout_s
        self._has_real_directories: bool | None = None  # not known yet
        self._network = cache(partial(Network.of_environment, settings.config["endpoint"]))
        send = lazy_requests(self._network, read_timeout_s)
        self._credentials = credentials_of(settings.config, settings.place, send)
        self._tokens = self._credentials.tokens
        self._requests = AzureRequests(settings, self._credentials, send, self.sender)
        self._unusual_keys = self._keys = AzureKeys(self._ask, self._list, self._copy)
        self._default_scope = DefaultKey(self._probe_scope)

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        return True

    def _open(self) -> Any:
        from obstore.store import AzureStore

        provider = self._credentials.provider()
        config: Any = {name: self._settings.config[name] for name in ("account_name", "endpoint")}
        return AzureStore(
            self._settings.container,
            config=config | {"skip_signature": provider is None, "use_emulator": False},
            client_options=self._network().client_options(self._read_timeout_s),
            retry_config=ONE_ATTEMPT,
            credential_provider=provider,
        )

    async def _ask(
        self, method: str, key: str, headers: Mapping[str, str] | None = None, **query: str
    ) -> Mapping[str, str] | None:
        """Return the headers of the reply; None if there is no such blob."""
        try:
            return await self._call(self._requests.ask(method, key, headers, **query), key)
        except UfsFileDoesNotExist:
            return None

    async def _list(self, prefix: str, query: Mapping[str, str]) -> Any:
        return await self._call(self._requests.list(query), prefix)

    # --- directories -----------------------------------------------------------------------------------------------

    def _is_directory(self, attributes: Mapping[str, str]) -> bool:
        return any(name.lower() == IS_FOLDER and text == "true" for name, text in attributes.items())

    async def head(self, key: str) -> Stored | None:
        if not is_path(key):
            return await self._keys.head(key)
        try:
            found = await self._head_with_attributes(key)
        except UfsFileDoesNotExist:
            return None
        return None if self._is_directory(found.attributes) else stored(found.meta)

    async def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        """Yield the blobs below a prefix, and at the end the directory's own marker, which is not below it."""
        directory = prefix.rstrip("/")
        is_whole = not delimited and page_max > 1
        if is_whole and await self._is_hierarchical(directory) and (not directory or await self._has_marker(directory)):
            async for page in self._walk(prefix):
                yield page
            return
        is_empty = True
        async for page in super().pages(prefix, delimited=delimited, page_max=page_max):
            is_empty = is_empty and not page.objects and not page.prefixes
            yield page
        if directory and (is_empty or is_whole) and await self._has_marker(directory):
            yield Page([Stored(prefix, 0)])

    async def _walk(self, prefix: str) -> AsyncIterator[Page]:
        """Yield everything below a real directory, which comes after its content."""
        async for page in super().pages(prefix, delimited=True):
            yield Page(page.objects)
            for below in page.prefixes:
                async for deeper in self._walk(below):
                    yield deeper
        if prefix:
            yield Page([Stored(prefix, 0)])

    async def _is_hierarchical(self, directory: str) -> bool:
        """Return whether directories are real here; checked until a directory shows it."""
        if self._has_real_directories is None:
            if not directory:
                async for page in super().pages("", delimited=True):
                    if directory := next(iter(page.prefixes), "").rstrip("/"):
                        break
            with contextlib.suppress(UfsAccessDenied):  # as in `_has_marker`
                if directory and (found := await self._look_at(directory)) is not None:
                    self._has_real_directories = "x-ms-resource-type" in found  # of files, too
        return bool(self._has_real_directories)

    async def _look_at(self, key: str) -> Mapping[str, str] | None:
        """Return the headers of a blob or real directory; None if there is none."""
        return await self._ask("HEAD", key)

    async def _has_marker(self, directory: str) -> bool:
        """Credentials that may list a directory may lack the right to its own name, which is above their prefix."""
        with contextlib.suppress(UfsAccessDenied):
            async for _ in self._own_markers(directory):
                return True
        return False

    async def _own_markers(self, directory: str) -> AsyncIterator[str]:
        """Yield the keys of the empty blobs, or of the real directory, that mark a directory."""
        for key in (directory, f"{directory}/"):
            found = await self._look_at(key)
            if found is not None and (key.endswith("/") or _is_marked(found)):
                yield key

    async def _delete_marker(self, directory: str) -> None:
        await super()._delete_marker(directory)
        async for key in self._own_markers(directory):
            await self._ask("DELETE", key)

    async def delete_listed(self, objects: Sequence[Stored]) -> list[Stored]:
        return await self.delete_unchanged(objects)

    async def _delete_same(self, known: Stored) -> Stored | None:
        try:
            if known.content_hash is not None:
                await self._ask("DELETE", known.key, {"If-Match": f'"{known.content_hash}"'})
                return None
        except AlreadyExists as error:
            log.debug("%s is compared before it is deleted: %s", known.key, error)
        return await super()._delete_same(known)

    # --- content ---------------------------------------------------------------------------------------------------

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        stored_form, name = metadata_names.as_stored(attributes, self.type_name), f"{self._place.bucket}/{key}"
        return BlobWriter(name, stored_form, partial(self._upload, key), partial(self._look_at, key))

    async def _upload(
        self, key: str, body: Callable[[], BinaryIO], headers: Mapping[str, str], query: Mapping[str, str]
    ) -> Mapping[str, str]:
        return await self._call(self._requests.upload(key, body, headers, query), key)

    async def checksums(self, key: str) -> UfsChecksums | None:
        found = await self._look_at(key)
        if found is None:
            return None
        md5 = base64.b64decode(text).hex() if _MD5.fullmatch(text := found.get("Content-MD5", "")) else ""
        return UfsChecksums(int(found["Content-Length"]), found.get("ETag", "").strip('"'), md5=md5)

    async def close(self) -> None:
        self._requests.close()

    # --- tags ------------------------------------------------------------------------------------------------------

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        found = await super().describe(key, with_tags=with_tags)
        if found is None or not with_tags:
            return found
        kept = shown_by(await self._look_at(key) or {}, self.type_name)  # obstore hides these headers
        return found[0], replace(found[1], tags=await self._tags(key), kept=kept)

    async def _tags(self, key: str) -> dict[str, str] | None:
        """Return the index tags of a blob; None if the account has none, or the credentials may not read them."""
        try:
            return tags_in(await self._call(self._requests.tags(key), key))
        except (UfsFileDoesNotExist, *REFUSALS) as error:
            log.debug("The tags of %s are unknown: %s", key, error)
            return None

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:
        document = f'<?xml version="1.0" encoding="utf-8"?><Tags>{tag_set(tags)}</Tags>'.encode()
        await self._call(self._requests.tags(key, document), key)

    # --- copies ----------------------------------------------------------------------------------------------------

    async def _copy(self, source: Stored, target: str, overwrite: bool, recheck: Attempt[None] | None) -> None:
        if not await self._begin_copy(source.key, target, overwrite, recheck):
            # An interrupted master has begun a copy, perhaps of another version. This one follows in any case.
            with contextlib.suppress(UfsError):
                await self._end_copy(source, target)
            try:
                has_begun = await self._begin_copy(source.key, target, overwrite, recheck)
            except AlreadyExists as refusal:
                note_lost_reply(refusal)  # the copy that has just ended may be this one's first attempt
                raise
            if not has_begun:
                raise UfsError(f"{self._place.bucket}/{target} is the target of another copy: try again later.")
        await self._end_copy(source, target)
        if tags := await self._tags(source.key):  # a copy has the metadata of its source, but not its tags
            await self.set_tags(target, tags)
        if content_type := content_types.after_rename(source.key, target):
            await self._give_type(target, content_type)

    async def _give_type(self, key: str, content_type: str) -> None:
        """Set the type of a blob that has none. The request replaces all its properties, so it repeats the MD5."""
        if (found := await self._look_at(key)) is None or not content_types.is_untyped(found):
            return
        headers = {"x-ms-blob-content-type": content_type, "If-Match": found["ETag"], "Content-Length": "0"}
        headers |= {"x-ms-blob-content-md5": found["Content-MD5"]} if "Content-MD5" in found else {}
        with contextlib.suppress(AlreadyExists):  # another program has replaced it
            await self._upload(key, BytesIO, headers, {"comp": "properties"})

    async def is_copy(self, source: Stored, target: Stored) -> bool:
        # The service stores the source of a copied blob until the blob is replaced.
        found = await self._look_at(target.key) or {}
        copied_from = unquote(urlsplit(found.get("x-ms-copy-source", "")).path)
        return copied_from.endswith(f"/{self._place.bucket}/{source.key}") or await super().is_copy(source, target)

    async def _begin_copy(self, source: str, target: str, overwrite: bool, recheck: Attempt[None] | None) -> bool:
        """Return False if the target still waits for another copy."""
        about = await self._look_at(source)
        if about is None:
            raise UfsFileDoesNotExist(f"Under storage path {self._place.bucket}/{source} does not exist.")
        headers = {"x-ms-copy-source": self._requests.url(source)} | ({} if overwrite else {"If-None-Match": "*"})
        tier = about.get("x-ms-access-tier")
        if tier == "Archive":  # a copy would restore it, which takes hours and is billed
            raise error_of(Cause.ARCHIVED, self._place, f"{self._place.bucket}/{source}")
        if (scope := about.get(SCOPE)) and not await self._default_scope.matches(scope, target):
            raise StorageRefused(
                f"Renaming {self._place.bucket}/{source} would drop its encryption scope {scope}, which is not the "
                "container's default. Move it with a tool that can name a scope, such as AzCopy."
            )
        if tier and about.get("x-ms-access-tier-inferred") != "true":
            headers["x-ms-access-tier"] = tier
        try:
            with rechecking(recheck):
                if self._requests.encryption:  # such blobs need another kind of copy
                    store = await self._store()
                    await self.sender.copy(lambda: obstore.copy_async(store, source, target, overwrite=overwrite))
                else:
                    await self._requests.ask("PUT", target, headers)
        except Exception as error:
            if code_of(error) == "PendingCopyOperation":
                return False
            if (
                code_of(error) == "BlobAlreadyExists"
                and (await self._look_at(target) or {}).get("x-ms-copy-status") == "pending"
            ):
                return False  # perhaps the copy of this request, which was repeated
            raise await self._explained(error, source) from None
        return True

    async def _probe_scope(self, beside: str) -> str:
        await self._keys.put_empty(probe := probe_key(beside))
        try:
            return (await self._look_at(probe) or {}).get(SCOPE, "")
        finally:
            await self._keys.delete(probe)

    async def _end_copy(self, source: Stored, target: str) -> None:
        """Wait until the target is complete. Raises UfsError: the copy has failed, and is deleted."""
        progress, since_s, pause_s = "", time.monotonic(), PAUSE_MIN_S
        while True:
            found = await self._look_at(target) or {"x-ms-copy-status": "aborted"}
            state = found.get("x-ms-copy-status", "success")
            if state == "success":
                return
            if found.get("x-ms-copy-progress", "") != progress:
                progress, since_s = found.get("x-ms-copy-progress", ""), time.monotonic()
            is_silent = time.monotonic() - since_s > self._copy_silence_s
            if state != "pending" or is_silent:
                await self._drop_copy(target, found.get("x-ms-copy-id", "") if state == "pending" else "")
                why = found.get("x-ms-copy-status-description") or f"the service reports it as {state}"
                why = f"there was no progress for {self._copy_silence_s:g} s" if is_silent else why
                raise UfsError(
                    f"Azure did not copy {source.key} to {target}: {why}. The source is unchanged; try again."
                )
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    async def _drop_copy(self, target: str, copy_id: str) -> None:
        if copy_id:
            try:
                await self._ask("PUT", target, {"x-ms-copy-action": "abort"}, comp="copy", copyid=copy_id)
            except (UfsError, StorageRefused):
                pass  # it has ended meanwhile; if the target is still in use, deleting it fails, which is logged
        await self.delete([target])
