"""Keeps a forked child from waiting for the threads of its parent.

A fork copies every lock, but only the calling thread, so a lock that another thread holds is never released in the
child. A data loader may fork at any moment of the client's background work. The child makes a client of its own, which
leaves the locks that belong to the whole process:

    ours                              are a `ProcessLock`
    of `functools.cached_property`    are avoided by the `cached_property` here
    of modules being imported         are dropped in the child, which imports those modules again
    of gRPC                           see `wire/client/grpc_after_fork.py`
"""

from __future__ import annotations

import _thread
import functools
import os
import sys
from typing import TYPE_CHECKING, Any, TypeVar

from pyalluxio.runtime.portable import at_fork

T = TypeVar("T")

_main_thread_id: int | None = None  # before the latest fork


class ProcessLock:
    """A lock of which each process has its own. What it guards must be usable after any step of its holder."""

    def __init__(self) -> None:
        self._by_process: dict[int, _thread.LockType] = {}

    def __enter__(self) -> None:
        self._by_process.setdefault(os.getpid(), _thread.allocate_lock()).acquire()

    def __exit__(self, *_: object) -> None:
        self._by_process[os.getpid()].release()


class cached_property(functools.cached_property[T]):  # noqa: N801, TID251
    """As in `functools`, but without the lock that Python 3.11 shares among all instances of a class.

    Two threads may compute the value at the same time. Both then get the one that was ready first.
    """

    if not TYPE_CHECKING:  # which keeps the inherited overloads

        def __get__(self, instance: object, owner: type | None = None) -> Any:
            return self if instance is None else vars(instance).setdefault(self.attrname, self.func(instance))


def _record_main_thread() -> None:
    import threading  # short commands have no use for it

    global _main_thread_id
    _main_thread_id = threading.main_thread().ident


def _abandon_imports() -> None:
    """Undo the imports that background threads had begun, much as Python does when one fails.

    Those of the main thread stay: a whole program may be running inside one, and must not start again.

    Python has no public list of imports. Letting the parent wait for them would need its import lock to keep new ones
    from beginning, and holding that during the fork handlers of other libraries could deadlock.
    """
    locks = getattr(sys.modules.get("_frozen_importlib"), "_module_locks", {})
    for name, reference in list(locks.items()):
        if getattr(reference(), "owner", None) in (_thread.get_ident(), _main_thread_id):
            continue
        locks.pop(name, None)
        if getattr(getattr(sys.modules.get(name), "__spec__", None), "_initializing", False):
            # Also its submodules: only their import makes them attributes of the new package.
            for unfinished in [each for each in sys.modules if f"{each}.".startswith(f"{name}.")]:
                del sys.modules[unfinished]


at_fork(before=_record_main_thread, after_in_child=_abandon_imports)
