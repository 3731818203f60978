"""The version of a file that the master knows, for reading its blocks from the under storage.

A block id contains the id of its file, and a file id stands for one version of one file: the master gives a new id to a
file that was replaced. A client sends the path that the file had when it was opened, and only the worker sees the
current file at that path. So the worker compares the two before it sends any data, and reports a difference; the master
then compares the path with the under storage, regardless of the sync interval.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, NotFound, UfsFileChanged, Unavailable
from pyalluxio.ids import InodeId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import UfsReader
from pyalluxio.ufs.fingerprint import is_other_inode, written_hash
from pyalluxio.worker.ufs.ufs_mounts import is_same_path

log = logging.getLogger(__name__)

# A difference only counts with a new reply, so an old one does no harm.
KNOWN_FOR_S = 60.0
FILES_MAX = 2_000


class KnownFile(Struct, frozen=True):
    """The master's record of a file.

    path          in the namespace
    length_bytes  -1 if unknown
    content_hash  as fingerprints write it, None without a valid fingerprint
    stored_block_bytes  the size of its blocks if the under storage has the file, else 0
    stamp         of a file in a folder, if its fingerprint has one
    """

    path: str
    ufs_path: str
    length_bytes: int
    content_hash: str | None
    stored_block_bytes: int = 0
    stamp: str = ""


class FileMaster(Protocol):
    """The calls to the leading master that this module uses."""

    async def known_file(self, file_id: int) -> KnownFile:
        """Return a file's path and version. Raises NotFound: it was deleted or replaced."""

    async def file_path(self, file_id: int) -> str:
        """Return a file's path in the namespace. Raises NotFound."""

    async def request_hand_over(self, ufs_path: str) -> bool:
        """Have an object get its inode if another worker owns it; return whether its path has an inode now."""

    async def resync(self, path: str) -> None:
        """Make the master compare a path with its under storage now."""


class Checked(Struct, frozen=True):
    """A file that was found to be the version that the master knows; `asked_at_s` is when the master was asked."""

    file_id: InodeId
    known: KnownFile
    asked_at_s: float


class KnownFiles:
    """The master's replies by file id, limited in number and age."""

    def __init__(self, master: FileMaster, clock: Callable[[], float] = time.monotonic) -> None:
        self._master = master
        self.clock = clock
        self._files: BoundedMap[InodeId, Checked] = BoundedMap(FILES_MAX)
        self._syncing: dict[str, asyncio.Task[None]] = {}
        self._asking: dict[InodeId, asyncio.Task[None]] = {}

    def ask_ahead(self, file_id: InodeId, ufs_path: str) -> None:
        """Ask the master for a file while a bucket answers the request for it, so that `check` need not wait."""
        found = self._files.get(file_id)
        is_fresh = found is not None and self.clock() - found.asked_at_s < KNOWN_FOR_S
        if not is_fresh and file_id not in self._asking and len(self._asking) < FILES_MAX:
            self._asking[file_id] = asyncio.create_task(self._ask_ahead(file_id, ufs_path), name="known-file")

    async def _ask_ahead(self, file_id: InodeId, ufs_path: str) -> None:
        try:
            with suppress(AlluxioError):  # `check` asks again
                # Without a hash, only a reply from after the open shows that the path had this file.
                if (await self._ask(file_id, ufs_path)).known.content_hash is None:
                    self._files.pop(file_id, None)
        finally:
            del self._asking[file_id]

    async def check(self, file_id: InodeId, ufs_path: str, source: UfsReader) -> Checked:
        """Return the file with this id, if `source` reads the same version.

        Raises:   UfsFileChanged: the file was replaced, moved or deleted.  Unavailable: the master compared the path
                  with the under storage and found no change; another worker may see the same file as the master.
        """
        if (asking := self._asking.get(file_id)) is not None:
            await asyncio.wait((asking,))
        found = self._files.get(file_id)
        is_fresh = found is not None and self.clock() - found.asked_at_s < KNOWN_FOR_S
        if found is not None and is_fresh and _difference(found.known, ufs_path, source) is None:
            self._files.move_to_end(file_id)
            return found
        try:
            found = await self._ask(file_id, ufs_path)
        except UfsFileChanged:  # clients before 0.6 ask any worker for an owned object, and give up after this error
            if not await self._master.request_hand_over(ufs_path):
                raise
            found = await self._ask(file_id, ufs_path)
        difference = _difference(found.known, ufs_path, source)
        if difference is None:
            return found
        if not is_same_path(found.known.ufs_path, ufs_path):
            raise UfsFileChanged(f"{ufs_path} is not the file that was opened: {difference}. Open it again.")
        await self.report(found)
        before, found = found.known, await self._ask(file_id, ufs_path)
        if _difference(found.known, ufs_path, source) is None:
            return found
        if _difference(found.known, ufs_path, source, with_change_time=False) is None:
            # The master has found no write, and over NFS it may see a `chmod` later than this host.
            return self._remember(Checked(file_id, replace(found.known, stamp=source.stamp), found.asked_at_s))
        if (
            source.is_own_hash
            and source.content_hash
            and found.known == before
            and before.length_bytes == source.file_bytes
        ):
            # An official master has found its own hash unchanged, so both hashes mean the same version.
            known = replace(before, content_hash=written_hash(source.content_hash))
            return self._remember(Checked(file_id, known, found.asked_at_s))
        raise Unavailable(
            f"This worker sees another version of {ufs_path} than the master does: {difference}. Check that both have "
            "the same under storage mounted. A network file system may show a change up to a minute later."
        )

    async def is_version_of(self, file_id: InodeId, ufs_path: str, source: UfsReader) -> bool:
        """Return whether hashes prove that `source` has the bytes of a file. A difference is not reported."""
        known = (self._files.get(file_id) or await self._ask(file_id, ufs_path)).known
        is_same = _difference(known, ufs_path, source, with_change_time=False) is None
        return bool(known.content_hash and source.content_hash) and is_same

    async def stored(self, file_id: InodeId) -> KnownFile | None:
        """Return a file if it is in the under storage by now, according to the master."""
        try:
            known = await self._master.known_file(file_id)
        except NotFound:
            return None
        return known if known.stored_block_bytes else None

    async def look_for_missing(self, file_id: InodeId, ufs_path: str) -> None:
        """Make the master check a file that is missing in the under storage, if the master expects it there."""
        with suppress(UfsFileChanged):  # the master already knows
            found = await self._ask(file_id, ufs_path)
            if is_same_path(found.known.ufs_path, ufs_path):
                await self.report(found)

    async def confirm(self, checked: Checked, since_s: float) -> None:
        """Check that a file still has its path, before a copy of a block is kept.

        since_s  when the file was opened; later replies of the master are recent enough

        Raises:   UfsFileChanged.
        """
        if checked.asked_at_s >= since_s:
            return
        path = checked.known.path
        try:
            now = await self._master.file_path(checked.file_id)
        except NotFound:
            now = ""
        if now != path:
            self._files.pop(checked.file_id, None)
            became = f"moved to {now}" if now else "deleted or replaced"
            raise UfsFileChanged(f"{path} was {became} while it was being read. Open it again.")

    async def report(self, checked: Checked) -> None:
        """Report that the under storage has another version; return when the master has checked it, or failed to."""
        self._files.pop(checked.file_id, None)
        path = checked.known.path
        syncing = self._syncing.get(path)
        if syncing is None:
            syncing = self._syncing[path] = asyncio.create_task(self._resync(path))
            syncing.add_done_callback(lambda _: self._syncing.pop(path, None))
        await shield(syncing)

    async def _resync(self, path: str) -> None:
        log.info("%s changed in the under storage; the master compares it now", path)
        try:
            await self._master.resync(path)
        except AlluxioError as error:
            log.warning("The master could not compare %s with the under storage: %s", path, error)

    async def _ask(self, file_id: InodeId, ufs_path: str) -> Checked:
        asked_at_s = self.clock()
        try:
            known = await self._master.known_file(file_id)
        except NotFound:
            self._files.pop(file_id, None)
            raise UfsFileChanged(f"{ufs_path} was deleted or replaced after it was opened. Open it again.") from None
        return self._remember(Checked(file_id, known, asked_at_s))

    def _remember(self, found: Checked) -> Checked:
        self._files[found.file_id] = found
        return found


def _difference(known: KnownFile, ufs_path: str, source: UfsReader, *, with_change_time: bool = True) -> str | None:
    """Return how an open file differs from the master's record, None if it does not."""
    if not is_same_path(known.ufs_path, ufs_path):
        return f"{known.path} is now at {known.ufs_path}"
    if known.length_bytes not in (-1, source.file_bytes):
        return f"it has {source.file_bytes} bytes, the master knows {known.length_bytes}"
    if is_other_inode(known.stamp, source.stamp):
        return "it is another file with the same length"
    if with_change_time and known.stamp and source.stamp and known.stamp.split(",")[1:] != source.stamp.split(",")[1:]:
        return "it has another change time"
    if known.content_hash is None or source.content_hash is None:
        return None
    there = written_hash(source.content_hash)
    return None if there == known.content_hash else f"its version is {there}, the master knows {known.content_hash}"
