"""Searches among all objects, beside other threads."""

from __future__ import annotations

import io
import multiprocessing
import threading
import weakref
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial

import pytest

from pyalluxio.client.append import files
from pyalluxio.runtime.heap import tracked_objects
from tests.support.soak.on_hosts import census


@pytest.mark.parametrize(
    ("search", "times"),
    [(partial(files._empty_wrappers, set()), 10), (census.take, 1)],
    ids=["unclosed logs", "census"],
)
def test_a_search_of_the_heap_lets_other_threads_finish_their_tuples(search, times):
    """Closing a file system with an open log would raise SystemError in any other thread of the program."""
    # In a new process: this one holds all tests, and their census takes ten times as long.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        pool.submit(search_beside_tuples, search, times).result(120)


def search_beside_tuples(search, times):
    has_begun, is_over = threading.Event(), threading.Event()
    _many = [[] for _ in range(200_000)]  # a search takes longer than a thread's turn

    def make_tuples():
        while not is_over.is_set():
            tuple(has_begun.set() for _ in range(1000))

    with ThreadPoolExecutor(1) as pool:
        making = pool.submit(make_tuples)
        try:
            assert has_begun.wait(60)
            for _ in range(times):
                search()
        finally:
            is_over.set()
        assert making.exception(60) is None


def test_objects_are_chosen_by_their_real_type_and_none_is_asked():
    """A lazy proxy would load its target, and a dead one would raise."""

    class Lazy:
        def __getattribute__(self, name):
            raise AssertionError(name)

    class Text(io.StringIO):
        pass

    wanted, _others = Text(), (Lazy(), weakref.proxy(Text()))
    assert tracked_objects(partial(type.__subclasscheck__, Text)) == [wanted]
