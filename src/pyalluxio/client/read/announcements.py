"""A program says which files it will read, and `scheduler.py` has them fetched a window ahead of it.

The window of an `Announcement` moves as this client opens the files. That of a `PrefetchingSampler` moves as its items
are taken, so the files may be read by other processes.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import sys
import threading
from collections import OrderedDict, deque
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Iterable, Iterator, Sized
from itertools import chain
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from pyalluxio.client.options import READ_TYPES, one_of
from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.runtime.bounded_map import BoundedMap

if TYPE_CHECKING:
    from pyalluxio.client.read.prefetching import Prefetcher

log = logging.getLogger(__name__)

T = TypeVar("T")
StrPath = str | os.PathLike[str]

AHEAD_MAX = 4096
ANNOUNCEMENTS_MAX = 16
EARLY_OPENS_MAX = 1024

# Gets the paths that have entered the window, and those that have left it.
Advance = Callable[[list[StrPath], list[StrPath]], None]


def check_order(order: object, ahead: int) -> None:
    """Raise an error for arguments that would only fail in the background."""
    if isinstance(order, str | bytes | os.PathLike) or not isinstance(order, Iterable | AsyncIterable):
        raise TypeError(f"Cannot prefetch {order!r}: pass a list or an iterator, even for a single file.")
    if not 1 <= ahead <= AHEAD_MAX:
        raise InvalidArgument(f"Cannot prefetch {ahead} files ahead; choose 1 to {AHEAD_MAX}.")


def valid_paths(named: Iterable[StrPath], parse: Callable[[StrPath], str]) -> Iterator[str]:
    """Yield the paths that are valid. The read of any other one will raise its error."""
    for one in named:
        with contextlib.suppress(AlluxioError):
            yield parse(one)


class Announcement:
    """Files that a program will read. It ends when all have been opened, with `close`, or with its `with` block."""

    def __init__(
        self,
        prefetcher: Prefetcher,
        paths: Iterable[StrPath] | AsyncIterable[StrPath],
        parse: Callable[[StrPath], str],
        ahead: int,
        read_type: str | None,
    ) -> None:
        check_order(paths, ahead)
        self._scheduler = scheduler = prefetcher.scheduler
        self._parse = parse
        self._ahead = ahead
        self._read_type = None if read_type is None else one_of(read_type, READ_TYPES, "Read type")
        self._loop, self._process_id = asyncio.get_running_loop(), os.getpid()
        self._window: OrderedDict[int, str] = OrderedDict()  # by the number in the announcement
        self._numbers: dict[str, deque[int]] = {}  # a path may be announced several times
        self._taken_count = 0
        self._reached_count = 0  # the files up to the furthest one that was opened
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._early_opens = BoundedMap[str, None](EARLY_OPENS_MAX)  # the reader may be faster than the iterator
        self._is_exhausted = False
        scheduler.catch_up()
        if len(scheduler.followers) >= ANNOUNCEMENTS_MAX:
            scheduler.followers[0].end()
        scheduler.followers.append(self)
        self._task = scheduler.tasks.start(self._take_all(paths), "announcement")

    def close(self) -> None:
        """Fetch no further files, and take no further paths. Any thread may call it."""
        if self._process_id == os.getpid():
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(self.end)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def end(self) -> None:
        """Do what `close` does, on the client's event loop."""
        if self in self._scheduler.followers:
            self._scheduler.followers.remove(self)
            self._task.cancel()
            for path in self._numbers:
                self._scheduler.release(path)
            self._window.clear()
            self._numbers.clear()

    def is_due_at(self, path: str, open_count: int) -> bool:
        """Return whether the window moves or ends with this open, the last of so many new ones; from any thread."""
        if self._is_exhausted:
            return open_count >= len(self._window)
        numbers = tuple(self._numbers.get(path, ()))
        return bool(numbers) and self._is_worth_moving(numbers[min(open_count, len(numbers)) - 1] + 1)

    def _is_worth_moving(self, reached_count: int) -> bool:
        """Return whether a quarter of the window is free, so that several files share a call."""
        return reached_count + self._ahead - self._taken_count >= max(1, self._ahead // 4)

    def opened(self, path: str) -> None:
        """Move the window, if this client opens a file in it."""
        if path in self._numbers:
            self._reach(self._leave_window(path))
        elif self._has_room.is_set() and not self._is_exhausted:
            self._early_opens[path] = None

    def _leave_window(self, path: str) -> int:
        numbers = self._numbers[path]
        number = numbers.popleft()
        if not numbers:
            del self._numbers[path]
        del self._window[number]
        return number

    def _reach(self, number: int) -> None:
        self._reached_count = max(self._reached_count, number + 1)
        while self._window and (oldest := next(iter(self._window))) < self._reached_count - self._ahead:
            skipped = self._window[oldest]
            self._leave_window(skipped)
            if skipped not in self._numbers:
                self._scheduler.release(skipped)
        if self._is_worth_moving(self._reached_count):
            self._has_room.set()
        if self._is_exhausted and not self._window:
            self.end()

    async def _take_all(self, paths: Iterable[StrPath] | AsyncIterable[StrPath]) -> None:
        if isinstance(paths, _Blocking):
            paths = _from_thread(iter(paths), lambda: self._reached_count + self._ahead - self._taken_count)
        try:
            if isinstance(paths, AsyncIterable):
                async for path in paths:
                    await self._take(path)
            else:
                for path in paths:
                    await self._take(path)
        except Exception as error:
            log.warning("No further files are prefetched: their iterator has raised %r.", error)
        finally:
            if isinstance(paths, AsyncGenerator):
                await paths.aclose()
        self._is_exhausted = True
        self._scheduler.catch_up()
        if not self._window:
            self.end()

    async def _take(self, named: StrPath) -> None:
        """Add a path to the window, and wait until that has room for the next."""
        number, self._taken_count = self._taken_count, self._taken_count + 1
        for path in list(valid_paths([named], self._parse)):
            if path in self._early_opens:
                del self._early_opens[path]
                self._reach(number)
            else:
                self._window[number] = path
                self._numbers.setdefault(path, deque()).append(number)
                self._scheduler.want(path, self._read_type)
        self._scheduler.catch_up()
        if self._taken_count >= self._reached_count + self._ahead:
            self._has_room.clear()
            self._early_opens.clear()
            await self._has_room.wait()


class _Blocking(chain[T]):
    """An iterator that must not run on the event loop."""


def off_the_loop(paths: Iterable[T]) -> Iterable[T]:
    """Return the paths of a synchronous program, whose generator may block, or use the file system itself."""
    check_order(paths, 1)
    return tuple(paths) if isinstance(paths, list | tuple) else _Blocking(iter(paths))


async def _from_thread(items: Iterator[T], room: Callable[[], int]) -> AsyncGenerator[T, None]:
    """Yield items, taken as there is `room` for them, by a thread that does not keep the program from ending."""
    loop, is_ended = asyncio.get_running_loop(), False
    requests, results = threading.Semaphore(0), asyncio.Queue[T | Exception]()

    def serve() -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            try:
                while requests.acquire() and not is_ended:
                    loop.call_soon_threadsafe(results.put_nowait, next(items))
            except Exception as error:
                loop.call_soon_threadsafe(results.put_nowait, error)

    threading.Thread(target=serve, name="pyalluxio-prefetch", daemon=True).start()
    try:
        while True:
            requests.release(count := max(1, room()))
            for _ in range(count):
                if isinstance(result := await results.get(), StopIteration):
                    return
                if isinstance(result, Exception):
                    raise result
                yield result
    finally:
        is_ended = True
        requests.release()


def move_window(
    prefetcher: Prefetcher, parse: Callable[[StrPath], str], entered: list[StrPath], left: list[StrPath]
) -> None:
    """Follow the window of a `PrefetchingSampler`, from any thread."""
    prefetcher.scheduler.move_window(list(valid_paths(entered, parse)), list(valid_paths(left, parse)))


class PrefetchingSampler(Generic[T]):
    """Yields the items of a sampler unchanged, and has the files of the following ones fetched meanwhile.

    Each iteration is one of the sampler. Its length and its attributes, such as `set_epoch`, are the sampler's.
    """

    def __init__(self, sampler: Iterable[T], path_of: Callable[[T], Any] | None, ahead: int, advance: Advance) -> None:
        check_order(sampler, ahead)
        self.sampler = sampler
        self._path_of = path_of
        self._ahead = ahead
        self._advance = advance

    def __len__(self) -> int:
        if not isinstance(self.sampler, Sized):
            raise TypeError(f"A {type(self.sampler).__name__} has no length.")
        return len(self.sampler)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or name == "sampler":
            raise AttributeError(name)
        return getattr(self.sampler, name)

    def __iter__(self) -> Iterator[T]:
        items, window = iter(self.sampler), deque[tuple[T, list[StrPath]]]()
        file_count, failure, is_exhausted, process_id = 0, None, False, os.getpid()
        try:
            while True:
                entered: list[StrPath] = []
                # A quarter of the window at a time, so that several files share a call.
                is_due = file_count <= self._ahead - max(1, self._ahead // 4) or len(window) < 2
                try:
                    while is_due and not is_exhausted and (file_count < self._ahead or len(window) < 2):
                        item = next(items)
                        window.append((item, files := self._files_of(item)))
                        file_count += max(1, len(files))
                        entered += files
                except StopIteration:
                    is_exhausted = True
                except Exception as error:  # raised at its place in the order
                    is_exhausted, failure = True, error
                if not window:
                    break
                item, files = window.popleft()
                file_count -= max(1, len(files))
                self._advance(entered, files)
                yield item
        finally:
            if window and process_id == os.getpid() and not sys.is_finalizing():  # the garbage collector gets here
                self._advance([], [file for _, files in window for file in files])
        if failure is not None:
            raise failure

    def _files_of(self, item: T) -> list[StrPath]:
        files: Any = item if self._path_of is None else self._path_of(item)
        files = [files] if isinstance(files, str | os.PathLike) or not isinstance(files, Iterable) else list(files)
        for file in files:
            if not isinstance(file, str | os.PathLike):
                raise TypeError(f"Cannot prefetch {file!r}, which is not a path; `path_of` must return paths.")
        return list(files)
