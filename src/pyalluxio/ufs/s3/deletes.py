"""Deletions on the condition that an object still has a certain ETag.

Amazon S3 decides that condition, also for each key of a DeleteObjects. Many other services ignore it and delete, so
their objects are compared first, which takes a second request. Once a process has paid that for several deletions, it
tests on an empty object whether the service decides `If-Match` in a DELETE.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import re
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum
from typing import Any

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import REFUSALS, AlluxioError, AlreadyExists, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs.objects.object_errors import NotOffered
from pyalluxio.ufs.objects.objects import DELETES_AT_ONCE, Objects, Stored
from pyalluxio.ufs.s3.conditions import probe_key

log = logging.getLogger(__name__)

# XML 1.0 cannot contain them, and a parser may change line breaks.
NOT_IN_XML = re.compile(r"[\x00-\x1f\ufffe\uffff]")
COMPARED_BEFORE_PROBE = 5  # so that a process that deletes only a few objects writes no probe
_WRONG_ETAG = "0" * 32


class _Support(Enum):
    """What is known about `If-Match` in a DELETE."""

    UNKNOWN = "unknown"
    DECIDED = "decided"
    UNRELIABLE = "ignored or refused"


class ConditionalDeletes:
    """Those of one bucket. Each method returns the objects that the caller still has to compare.

    ask         sends a request, like `S3Objects.ask`
    drop_probe  deletes an object, and does not fail
    """

    def __init__(
        self, objects: Objects, ask: Callable[..., Awaitable[Any]], drop_probe: Callable[[str], Awaitable[None]]
    ) -> None:
        self._objects = objects
        self._ask = ask
        self._drop_probe = drop_probe
        self._support = _Support.UNKNOWN
        self._compared_count = 0
        self._probing = asyncio.Lock()  # deletions wait for its result, or each would take two requests meanwhile

    async def in_bulk(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete the objects that are still these versions in one request, at a service that is known to decide it."""
        names = {one.key: one for one in objects if one.content_hash and not NOT_IN_XML.search(one.key)}
        others = [one for one in objects if one.key not in names]
        if not names:
            return others
        wanted = [{"Key": key, "ETag": f'"{one.content_hash}"'} for key, one in names.items()]
        try:
            answer = await self._ask("delete_objects", objects[0].key, Delete={"Objects": wanted, "Quiet": True})
        except NotOffered as error:
            log.debug("%d objects are compared before they are deleted: %s", len(objects), error)
            return list(objects)
        # If there is another reason, the next request for the same object reports it.
        return others + [names[failure["Key"]] for failure in answer.get("Errors", ())]

    async def one_by_one(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete the objects that are still these versions, if the service has shown that it decides that."""
        if self._support is _Support.UNKNOWN and objects:
            is_probed = self._probing.locked()
            async with self._probing:
                self._compared_count += not is_probed
                if self._compared_count > COMPARED_BEFORE_PROBE:
                    await self._learn(objects[0].key)
        if self._support is not _Support.DECIDED:
            return list(objects)
        steps = [functools.partial(self._delete_if, one.key, one.content_hash) for one in objects]
        are_gone = await in_parallel(steps, DELETES_AT_ONCE)
        return [one for one, is_gone in zip(objects, are_gone, strict=True) if not is_gone]

    async def _delete_if(self, key: str, content_hash: str | None) -> bool:
        """Return whether the key has no object now."""
        if not content_hash:
            return False
        try:
            await self._ask("delete_object", key, Key=key, IfMatch=f'"{content_hash}"')
        except UfsFileDoesNotExist:
            return True
        except AlreadyExists:
            return False
        return True

    async def _learn(self, beside: str) -> None:
        self._compared_count = 0
        try:
            self._support = _Support.DECIDED if await self._probe(probe_key(beside)) else _Support.UNRELIABLE
        except AlluxioError as error:
            log.debug("The condition of a DELETE cannot be tested: %s", error)
            if not isinstance(error, UfsError):
                self._support = _Support.UNRELIABLE

    async def _probe(self, key: str) -> bool:
        """Return whether a wrong ETag keeps an object, and the right one deletes it."""
        may_exist = True
        try:
            try:
                content_hash = await self._objects.put(key, b"")
            except REFUSALS:
                may_exist = False
                raise
            if await self._delete_if(key, _WRONG_ETAG) or not await self._delete_if(key, content_hash):
                return False
            may_exist = False
            return True
        finally:
            if may_exist:
                await self._drop_probe(key)
