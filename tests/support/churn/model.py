"""What files there may be after concurrent calls, given how each of them ended.

Rule 1: a call takes effect at one moment between its begin and its end, as a whole.
Rule 2: a refused call changes nothing.
Rule 3: a call whose answer was lost has taken effect or not.

A state is the version of each file that exists; directories are there when files need them. All orders of the calls
that their times allow are tried; a read is a call that allows only the states in which it is right.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

State = frozenset[tuple[str, int]]
# Returns the states that a call may lead to; none if it cannot have ended so.
Effect = Callable[[State], Iterable[State]]


@dataclass(frozen=True, slots=True)
class Call:
    """One call and its end, by a monotonic clock."""

    what: str
    effect: Effect
    began_ns: int
    ended_ns: int


class Impossible(AssertionError):
    """No order of the calls explains how they ended."""


def following(states: Iterable[State], calls: Sequence[Call]) -> set[State]:
    """Return all states that the calls may have led to from one of `states`.

    Raises:   Impossible.
    """
    everything = (1 << len(calls)) - 1
    # The calls that have ended before another one begins come before it.
    earlier = [sum(1 << number for number, one in enumerate(calls) if one.ended_ns < call.began_ns) for call in calls]
    stack = [(0, state) for state in states]
    seen = set(stack)
    while stack:
        done, state = stack.pop()
        for number, call in enumerate(calls):
            if done >> number & 1 or earlier[number] & ~done:
                continue
            for after in call.effect(state):
                reached = (done | 1 << number, after)
                if reached not in seen:
                    seen.add(reached)
                    stack.append(reached)
    final = {state for done, state in seen if done == everything}
    if not final:
        raise Impossible("No order of the calls explains how they ended.")
    return final


# --- effects --------------------------------------------------------------------------------------------------------


def nothing(state: State) -> Iterable[State]:
    """Return the effect of a call that was refused, or says nothing."""
    yield state


def holds(path: str, version: int | None) -> Effect:
    """Return the effect of a read that found a version, or no file."""

    def effect(state: State) -> Iterable[State]:
        if dict(state).get(path) == version:
            yield state

    return effect


def no_file_at(path: str) -> Effect:
    """Return the effect of a call that found neither a file at a path nor any below it."""

    def effect(state: State) -> Iterable[State]:
        if not any(is_at(file, path) for file, _ in state):
            yield state

    return effect


def put(path: str, version: int) -> Effect:
    """Return the effect of writing a file, in place of an older one or not."""

    def effect(state: State) -> Iterable[State]:
        yield frozenset({**dict(state), path: version}.items())

    return effect


def create(path: str, version: int) -> Effect:
    """Return the effect of writing a file where there is none."""

    def effect(state: State) -> Iterable[State]:
        if path not in dict(state):
            yield state | {(path, version)}

    return effect


def drop(path: str) -> Effect:
    """Return the effect of deleting a file or directory."""

    def effect(state: State) -> Iterable[State]:
        yield frozenset(entry for entry in state if not is_at(entry[0], path))

    return effect


def drop_in_part(path: str, kept: Callable[[str], bool]) -> Effect:
    """Return the effect of a recursive delete that failed for the `kept` files; the others may be gone."""

    def effect(state: State) -> Iterable[State]:
        return lose(path, {version: (True,) if kept(file) else (True, False) for file, version in state})(state)

    return effect


def move(source: str, target: str) -> Effect:
    """Return the effect of renaming a file or directory; what was not there yet may have been in the making."""

    def effect(state: State) -> Iterable[State]:
        if not any(is_at(file, target) for file, _ in state):
            yield frozenset(
                (target + file[len(source) :] if is_at(file, source) else file, version) for file, version in state
            )

    return effect


def lose(path: str, fates: Mapping[int, Iterable[bool]]) -> Effect:
    """Return the effect of a directory that disappears from the under storage.

    fates   whether a version may stay (True), may go (False), or either, by version
    """

    def effect(state: State) -> Iterable[State]:
        states = [state]
        for file, version in state:
            if is_at(file, path):
                without = [one - {(file, version)} for one in states]
                states = [one for stays in fates[version] for one in (states if stays else without)]
        return states

    return effect


def maybe(effect: Effect) -> Effect:
    """Return the effect of a call whose answer was lost."""

    def either(state: State) -> Iterable[State]:
        yield state
        yield from effect(state)

    return either


def is_at(file: str, path: str) -> bool:
    """Say whether a file is at a path or below it."""
    return file == path or file.startswith(f"{path}/")
