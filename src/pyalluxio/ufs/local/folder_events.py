"""Reports which folders of a local tree change, by Linux's inotify.

The kernel watches single folders, so each one takes a watch; a host allows a limited number of them to each user
(`fs.inotify.max_user_watches`). Changes that other hosts make in a shared file system are not reported. Three functions
of the C library are all that is needed, so this module uses no other library.
"""

from __future__ import annotations

import asyncio
import ctypes
import errno
import os
import struct
from collections import deque
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct, field

from pyalluxio.errors import ResourceExhausted, UfsError
from pyalluxio.path import is_temporary, parent
from pyalluxio.ufs.blocking import to_the_end
from pyalluxio.ufs.local.thread_pool import threads
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER

WATCHES_MAX = 100_000
FOLDERS_MAX = 10_000  # whose changes are remembered until they are taken
NAMES_MAX = 200  # in one folder
FOLDERS_AT_ONCE = 1000
ENDED_AT_ONCE = 200  # the kernel takes about 10 us for each
_READ_BYTES = 64 << 10

_ATTRIB, _CLOSE_WRITE, _MOVED_FROM, _MOVED_TO, _CREATE, _DELETE = 0x4, 0x8, 0x40, 0x80, 0x100, 0x200
_CHANGES = _ATTRIB | _CLOSE_WRITE | _MOVED_FROM | _MOVED_TO | _CREATE | _DELETE
_ONLY_FOLDERS, _IS_FOLDER = 0x1000000, 0x40000000
_UNMOUNTED, _OVERFLOW, _IGNORED = 0x2000, 0x4000, 0x8000
_EVENT = struct.Struct("iIII")


class Changes(Struct):
    """What has changed below a folder.

    names     by the path of each folder: the names in it that changed; an empty set for more than `NAMES_MAX`
    appeared  folders that are new, so that everything in them may be new
    is_lost   some changes were not reported: anything may have changed
    """

    names: dict[str, set[str]] = field(default_factory=dict)
    appeared: set[str] = field(default_factory=set)
    is_lost: bool = False

    def add(self, folder: str, name: str) -> None:
        known = self.names.get(folder)
        if known is None and len(self.names) >= FOLDERS_MAX:
            self.is_lost = True
        elif known is None:
            self.names[folder] = {name}
        elif known:
            known.add(name)
            if len(known) > NAMES_MAX:
                known.clear()

    def appear(self, folder: str) -> None:
        if len(self.appeared) < FOLDERS_MAX:
            self.appeared.add(folder)
        else:
            self.is_lost = True


class FolderEvents:
    """Watches the folders below `top`, on one event loop."""

    def __init__(self, top: str, watches_max: int = WATCHES_MAX) -> None:
        """Raises:   UfsError: this host has no inotify, or no free instance of it."""
        self.top = top
        self._changes = Changes()
        self.has_changed = asyncio.Event()
        self._watches_max = watches_max
        self._folders: dict[int, str] = {}
        self._watches: dict[str, int] = {}
        self._below: dict[str, set[str]] = {}  # the keys of `_watches` by the folder above
        self._ended: deque[int] = deque()  # watches to remove
        self._top_id: tuple[int, int] | None = None  # of the folder that is watched as `top`
        self._library = ctypes.CDLL(None, use_errno=True)
        try:
            self._descriptor = self._library.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        except AttributeError:
            raise UfsError("This system does not report changes of folders.") from None
        if self._descriptor < 0:
            raise UfsError(f"This host does not report changes of folders: {os.strerror(ctypes.get_errno())}.")
        asyncio.get_running_loop().add_reader(self._descriptor, self._read)

    async def watch(self, folder: str) -> None:
        """Watch a folder with all folders below it; links are not followed.

        Raises:   ResourceExhausted: there are more than may be watched.
        """
        if folder == self.top:
            self._top_id = await to_the_end(threads, lambda: _id_of(folder))
        folders = _folders(folder)
        while part := await to_the_end(threads, lambda: _take(folders)):
            for each in part:
                self._watch_one(each)
            await asyncio.sleep(0)

    async def watch_again(self) -> None:
        """Watch everything anew, since events were lost, or the path has another folder.

        Raises:   ResourceExhausted, like `watch`.
        """
        if await self.is_exchanged():
            self._forget(self.top)
        await self.watch(self.top)

    async def is_exchanged(self) -> bool:
        """Return whether `top` is another folder now: one was renamed, or a link was changed. No event reports that."""
        return await to_the_end(threads, lambda: _id_of(self.top)) != self._top_id

    def _watch_one(self, folder: str) -> None:
        if len(self._folders) >= self._watches_max:
            raise ResourceExhausted(f"{self.top} has more than {self._watches_max:,} folders, which is the limit.")
        number = self._library.inotify_add_watch(self._descriptor, os.fsencode(folder), _CHANGES | _ONLY_FOLDERS)
        if number >= 0:
            old = self._folders.get(number)
            if old is not None:
                self._drop(old)
            self._folders[number], self._watches[folder] = folder, number
            self._below.setdefault(parent(folder), set()).add(folder)
            return
        error = ctypes.get_errno()
        if error == errno.ENOSPC:
            raise ResourceExhausted(
                f"This host allows only {len(self._folders):,} watched folders here; raise fs.inotify.max_user_watches."
            )
        if error not in (errno.ENOENT, errno.ENOTDIR, errno.EACCES):
            raise UfsError(f"{folder} cannot be watched: {os.strerror(error)}.")

    def _read(self) -> None:
        try:
            data = os.read(self._descriptor, _READ_BYTES)
        except BlockingIOError:
            return
        position = 0
        while position < len(data):
            number, mask, _, length = _EVENT.unpack_from(data, position)
            position += _EVENT.size + length
            name = data[position - length : position].rstrip(b"\0")
            self._note(number, mask, os.fsdecode(name))
        self.has_changed.set()

    def _note(self, number: int, mask: int, name: str) -> None:
        if mask & (_OVERFLOW | _UNMOUNTED):
            self._changes.is_lost = True
            return
        if mask & _IGNORED:
            folder = self._folders.pop(number, None)
            if folder is not None and self._watches.get(folder) == number:
                self._drop(folder)
            if folder == self.top:
                self._changes.is_lost = True
            return
        folder = self._folders.get(number)
        # Without a name, it is about the folder itself, which its parent reports, too.
        if folder is None or not name or _is_reserved(name):
            return
        self._changes.add(folder, name)
        if mask & _IS_FOLDER:
            path = f"{folder}/{name}"
            if mask & (_CREATE | _MOVED_TO):
                self._changes.appear(path)
            elif mask & _MOVED_FROM:
                self._forget(path)

    def _forget(self, folder: str) -> None:
        """Stop watching a folder that was moved: its events would have the old path."""
        is_ending = bool(self._ended)
        pending = [folder]
        while pending:
            path = pending.pop()
            pending += self._below.get(path, ())
            number = self._drop(path)
            if number is not None:
                self._folders.pop(number, None)
                self._ended.append(number)
        if not is_ending:
            self._end_some()

    def _drop(self, folder: str) -> int | None:
        above = parent(folder)
        siblings = self._below.get(above, set())
        siblings.discard(folder)
        if not siblings:
            self._below.pop(above, None)
        return self._watches.pop(folder, None)

    def _end_some(self) -> None:
        """Remove watches, some in each step of the loop; one that was moved within the tree may be in use again."""
        for _ in range(min(ENDED_AT_ONCE, len(self._ended))):
            number = self._ended.popleft()
            if number not in self._folders and self._descriptor >= 0:
                self._library.inotify_rm_watch(self._descriptor, number)
        if self._ended:
            asyncio.get_running_loop().call_soon(self._end_some)

    def take(self) -> Changes:
        """Return the changes since the last call."""
        taken, self._changes = self._changes, Changes()
        self.has_changed.clear()
        return taken

    def close(self) -> None:
        """Stop watching all folders."""
        if self._descriptor >= 0:
            asyncio.get_running_loop().remove_reader(self._descriptor)
            os.close(self._descriptor)
            self._descriptor = -1


def _folders(top: str) -> Iterator[str]:
    """Yield a folder and all below it; unreadable and deleted ones are left out. Blocks."""
    pending = [top]
    while pending:
        folder = pending.pop()
        yield folder
        try:
            with os.scandir(folder) as entries:
                pending += [
                    entry.path
                    for entry in entries
                    if entry.is_dir(follow_symlinks=False) and not _is_reserved(entry.name)
                ]
        except OSError:
            continue


def _id_of(folder: str) -> tuple[int, int] | None:
    """Return what identifies a folder, whatever its path; None if there is none. Blocks."""
    try:
        found = Path(folder).stat()
    except OSError:
        return None
    return found.st_dev, found.st_ino


def _is_reserved(name: str) -> bool:
    return name == PERSISTENCE_FOLDER or is_temporary(name)


def _take(folders: Iterator[str]) -> list[str]:
    return [folder for _, folder in zip(range(FOLDERS_AT_ONCE), folders, strict=False)]
