"""Regular expressions for file names, with a matching time that is linear in the length of the name.

Python's own matching takes hours for some patterns, such as `(a+)+b`, and would block the master for all users. So this
reads the common part of the syntax, builds an automaton, and keeps the steps that names have taken in it.

Source: Thompson, "Regular expression search algorithm", 1968.
"""

from __future__ import annotations

import re

from pyalluxio.errors import InvalidArgument

LENGTH_MAX = 500
DEPTH_MAX = 20
STATES_MAX = 2_000
# Of the steps that are kept: some MB for each job.
STATES_KEPT_MAX = 100_000
_COUNT = re.compile(r"\{(\d+)(?:(,)(\d*))?\}")
_CLASS = re.compile(r"\[\^?\]?(?:[^]\\[]|\\.)*\]")
_ESCAPES = "dwsDWS"


class NamePattern:
    """A pattern that a whole name has to match."""

    def __init__(self, text: str) -> None:
        """Raises:   InvalidArgument: the pattern is too large, wrong, or uses what is not supported."""
        if len(text) > LENGTH_MAX:
            raise InvalidArgument(f"The name pattern has {len(text)} characters; the limit is {LENGTH_MAX}.")
        self._text = text
        self._at = 0
        # For each state, those that follow without a character, or the characters and the state that follow.
        self._free: list[tuple[int, ...]] = [()]
        self._steps: list[tuple[re.Pattern[str], int] | None] = [None]
        self._kept: dict[tuple[frozenset[int], str], frozenset[int]] = {}
        self._kept_count = 0
        tree = self._choice(0)
        if self._at < len(text):
            raise self._wrong(f"unexpected {text[self._at]!r}")
        self._start = self._closure({self._build(tree, 0)})

    def matches(self, name: str) -> bool:
        """Return whether the pattern matches the whole name."""
        states = self._start
        for character in name:
            key = (states, character)
            following = self._kept.get(key)
            if following is None:
                following = self._after(states, character)
                self._kept_count += len(following) + 1
                if self._kept_count > STATES_KEPT_MAX:
                    self._kept.clear()
                    self._kept_count = len(following) + 1
                self._kept[key] = following
            if not following:
                return False
            states = following
        return 0 in states

    def _after(self, states: frozenset[int], character: str) -> frozenset[int]:
        steps = (self._steps[state] for state in states)
        return self._closure({step[1] for step in steps if step is not None and step[0].fullmatch(character)})

    def _closure(self, states: set[int]) -> frozenset[int]:
        found, waiting = set(states), list(states)
        while waiting:
            for state in self._free[waiting.pop()]:
                if state not in found:
                    found.add(state)
                    waiting.append(state)
        return frozenset(found)

    # --- the syntax: a tree of tuples ------------------------------------------------------------------------------

    def _wrong(self, why: str) -> InvalidArgument:
        return InvalidArgument(
            f"The name pattern {self._text!r} is not supported at character {self._at + 1}: {why}. It may have "
            r"characters, . [abc] \d \w \s (a|b) and the repetitions * + ? {2,5}."
        )

    def _next(self) -> str:
        return self._text[self._at : self._at + 1]

    def _choice(self, depth: int) -> tuple[object, ...]:
        if depth > DEPTH_MAX:
            raise self._wrong(f"more than {DEPTH_MAX} nested groups")
        branches = [self._sequence(depth)]
        while self._next() == "|":
            self._at += 1
            branches.append(self._sequence(depth))
        return ("choice", *branches)

    def _sequence(self, depth: int) -> tuple[object, ...]:
        parts = []
        while self._next() not in ("", "|", ")"):
            part = self._atom(depth)
            if part is not None:
                parts.append(self._repeated(part))
        return ("sequence", *parts)

    def _atom(self, depth: int) -> tuple[object, ...] | None:
        text, character = self._text, self._next()
        if character == "(":
            self._at += 3 if text.startswith("(?:", self._at) else 1
            inner = self._choice(depth + 1)
            if self._next() != ")":
                raise self._wrong("an unclosed group")
            self._at += 1
            return inner
        is_outer = depth == 0 and (self._at == 0 if character == "^" else self._at == len(text) - 1)
        if character in "^$" and is_outer:
            self._at += 1
            return None  # the whole name has to match anyway
        if character == "[":
            found = _CLASS.match(text, self._at)
            if found is None:
                raise self._wrong("an unclosed set of characters")
            piece = found[0]
        elif character == "\\":
            piece = text[self._at : self._at + 2]
            if len(piece) < 2 or (piece[1].isalnum() and piece[1] not in _ESCAPES):
                raise self._wrong(f"{piece!r}")
        elif character in "*+?{^$":
            raise self._wrong(f"{character!r}")
        else:
            piece = character if character == "." else re.escape(character)
        try:
            step = re.compile(piece, re.DOTALL)
        except re.error as error:
            raise self._wrong(str(error)) from error
        self._at += len(piece) if character in "[\\" else 1
        return ("step", step)

    def _repeated(self, part: tuple[object, ...]) -> tuple[object, ...]:
        character = self._next()
        if character in ("*", "+", "?"):
            self._at += 1
            part = ("repeat", part, int(character == "+"), 1 if character == "?" else None)
        elif character == "{":
            found = _COUNT.match(self._text, self._at)
            if found is None:
                raise self._wrong("'{'")
            least = int(found[1])
            most = least if found[2] is None else int(found[3]) if found[3] else None
            if most is not None and most < least:
                raise self._wrong(f"{found[0]}")
            self._at += len(found[0])
            part = ("repeat", part, least, most)
        else:
            return part
        if self._next() in ("*", "+", "?", "{"):
            raise self._wrong("a repetition of a repetition")
        return part

    # --- the automaton: state 0 is its end -------------------------------------------------------------------------

    def _state(self, free: tuple[int, ...] = (), step: tuple[re.Pattern[str], int] | None = None) -> int:
        if len(self._free) >= STATES_MAX:
            raise InvalidArgument(
                f"The name pattern {self._text!r} needs more than {STATES_MAX:,} states. Use fewer repetitions."
            )
        self._free.append(free)
        self._steps.append(step)
        return len(self._free) - 1

    def _build(self, tree: tuple[object, ...], then: int) -> int:
        """Return the first state of a part that is followed by the state `then`."""
        kind, *parts = tree
        if kind == "step":
            return self._state(step=(parts[0], then))  # type: ignore[arg-type]
        if kind == "sequence":
            for part in reversed(parts):
                then = self._build(part, then)  # type: ignore[arg-type]
            return then
        if kind == "choice":
            return self._state(tuple(self._build(part, then) for part in parts))  # type: ignore[arg-type]
        inner, least, most = parts
        assert isinstance(least, int)
        if most is None:
            again = self._state()
            self._free[again] = (self._build(inner, again), then)  # type: ignore[arg-type]
            then = again
        else:
            assert isinstance(most, int)
            last = then
            for _ in range(most - least):
                then = self._state((self._build(inner, then), last))  # type: ignore[arg-type]
        for _ in range(least):
            then = self._build(inner, then)  # type: ignore[arg-type]
        return then
