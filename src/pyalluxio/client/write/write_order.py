"""The order in which one client has changed a path. A file that it has left open must not undo a later change."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from weakref import WeakValueDictionary

_next_number = itertools.count(1).__next__


class _Path:
    """Lives as long as a change of it does."""

    latest_done = 0


_paths: WeakValueDictionary[tuple[int, str], _Path] = WeakValueDictionary()
_continued: ContextVar[Change | None] = ContextVar("continued change", default=None)


class Change:
    """A write, rename or deletion, which counts from its beginning."""

    __slots__ = ("_number", "_path")

    def __init__(self, client: object, path: str) -> None:
        self._path = _paths.setdefault((id(client), path), _Path())
        begun = _continued.get()
        self._number: int = begun._number if begun is not None and begun._path is self._path else _next_number()

    @contextmanager
    def continued(self) -> Iterator[None]:
        """Let the changes of its path that begin in the block count as this one."""
        token = _continued.set(self)
        try:
            yield
        finally:
            _continued.reset(token)

    def note_done(self) -> None:
        self._path.latest_done = max(self._path.latest_done, self._number)

    @property
    def is_overtaken(self) -> bool:
        """Whether a change that began later is done."""
        return self._path.latest_done > self._number
