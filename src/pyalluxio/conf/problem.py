"""A problem of a configuration, as data; the caller decides where to print it."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.runtime.forks import cached_property


class Problem:
    """One mistake. `text` is a whole sentence or two, with the fix; `where` is `file:line`, a variable, or empty.

    A text that takes milliseconds to find is given as a function: most commands never print it.
    """

    def __init__(self, text: str | Callable[[], str], key: str = "", where: str = "", is_error: bool = False) -> None:
        self._text = text
        self.key = key
        self.where = where
        self.is_error = is_error

    @cached_property
    def text(self) -> str:
        return self._text if isinstance(self._text, str) else self._text()

    def __reduce__(self) -> tuple[type[Problem], tuple[str, str, str, bool]]:
        """Pickle the text instead of its function: configurations are sent to other processes."""
        return Problem, (self.text, self.key, self.where, self.is_error)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Problem) and (str(self), self.is_error) == (str(other), other.is_error)

    def __hash__(self) -> int:
        return hash(str(self))

    def __str__(self) -> str:
        return f"{self.where}: {self.text}" if self.where else self.text

    def __repr__(self) -> str:
        return f"Problem({str(self)!r}, is_error={self.is_error})"
