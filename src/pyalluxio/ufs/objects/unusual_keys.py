"""Requests for keys that are not paths, such as `a//b`, `a/./b` or `folder/`, which obstore can neither name nor list.

Other programs create them. Each service has its own requests for them; this is their common interface.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from urllib.parse import quote

from pyalluxio.ufs.objects.objects import Page, Stored
from pyalluxio.ufs.objects.sender import Attempt

_CONTROL = re.compile(r"[\x00-\x1f\x7f]")


class UnusualKeys(ABC):
    """One bucket."""

    @abstractmethod
    async def page(self, prefix: str, *, delimited: bool, page_max: int, after: str) -> tuple[Page, str]:
        """Return a part of a listing, like `Objects.pages`, and where the next part begins, "" after the last one."""

    @abstractmethod
    async def head(self, key: str) -> Stored | None:
        """Return an object's metadata, None if there is none."""

    @abstractmethod
    async def put_empty(self, key: str) -> None:
        """Store an object without content."""

    @abstractmethod
    async def copy(self, source: Stored, target: str, *, overwrite: bool, recheck: Attempt[None] | None) -> None:
        """Copy an object with any key; return when the copy is complete. Raises AlreadyExists.

        recheck  for `rechecking` the request that replaces the target
        """

    @abstractmethod
    async def delete(self, key: str) -> None:
        """Delete an object, if it exists."""


def is_path(key: str) -> bool:
    """Return whether obstore can name a key."""
    return not _CONTROL.search(key) and not any(name in ("", ".", "..") for name in key.split("/"))


def quoted(key: str) -> str:
    """Return a key quoted for a URL, so that no proxy changes it."""
    # URLs with the names `.` or `..` are shortened.
    has_dots = any(name in (".", "..") for name in key.split("/"))
    return quote(key, safe="" if has_dots else "/")
