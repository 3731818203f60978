"""Threads that take the work of users in turns, so that a user with a long backlog keeps no other from a disk."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from functools import partial
from time import monotonic
from typing import Any, Generic, ParamSpec, TypeVar

from pyalluxio.fairness.queue import FairQueue
from pyalluxio.fairness.turns import current_name

P = ParamSpec("P")
T = TypeVar("T")

# Python's pools keep the threads of their largest burst. So one that is idle is replaced once it is this old.
RENEWAL_S = 60.0


class Backlog(Generic[T]):
    """Work that waits for a thread, by the user of the call that has added it."""

    def __init__(self) -> None:
        self._queue: FairQueue[T] = FairQueue()
        self._lock = threading.Lock()

    def add(self, work: T, user: str = "") -> None:
        with self._lock:
            self._queue.push(user or current_name(), work)

    def take(self) -> T:
        """Return the next piece of work. Raises IndexError: there is none."""
        with self._lock:
            return self._queue.pop(1.0)[1]


class FairThreads(Executor):
    """A pool in which each submission only reserves a place; the backlog decides whose work gets that place."""

    def __init__(self, threads_max: int, thread_name_prefix: str) -> None:
        self._new_pool = partial(ThreadPoolExecutor, threads_max, thread_name_prefix)
        self._pool, self._renews_s = self._new_pool(), monotonic() + RENEWAL_S
        self._places: set[Future[Any]] = set()  # the unfinished ones
        self._lock = threading.Lock()
        self._backlog: Backlog[tuple[Future[Any], Callable[[], Any]]] = Backlog()

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        work = partial(function, *args, **kwargs)
        if not current_name():
            return self._reserve(work)
        result: Future[T] = Future()
        self._backlog.add((result, work))
        self._reserve(self._run_next).add_done_callback(self._cancel_if_dropped)
        return result

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._lock:
            self._renews_s = math.inf
        self._pool.shutdown(wait, cancel_futures=cancel_futures)

    def _reserve(self, work: Callable[[], T]) -> Future[T]:
        with self._lock:
            if not self._places and monotonic() >= self._renews_s:
                self._pool.shutdown(wait=False)
                self._pool, self._renews_s = self._new_pool(), monotonic() + RENEWAL_S
            self._places.add(place := self._pool.submit(work))
        place.add_done_callback(self._places.discard)
        return place

    def _run_next(self) -> None:
        result, work = self._backlog.take()
        if result.set_running_or_notify_cancel():
            try:
                result.set_result(work())
            except BaseException as error:
                result.set_exception(error)
                del result, work  # the error's traceback has this frame

    def _cancel_if_dropped(self, place: Future[None]) -> None:
        if place.cancelled():  # by `shutdown`
            self._backlog.take()[0].cancel()
