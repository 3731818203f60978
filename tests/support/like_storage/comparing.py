"""Finds where an answer or a storage is unlike its twin's, and says so in words. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.support.like_storage.allowed import Mismatch, Situation
from tests.support.like_storage.calls import Failure
from tests.support.like_storage.programs import LISTINGS
from tests.support.like_storage.twins import Contents

_NO_FILE = {"ENOENT", "ENOTDIR", "EISDIR", "ELOOP", "ENAMETOOLONG", "NoSuchKey", "404", "ObjectExistsAsDirectory"}
_WITHOUT_REASON = {"EIO", "Timeout", "Internal", "InternalError", "Unknown", "500"}
_BEFORE_OPTIONS = {"NoSuchKey", "PreconditionFailed", "BadDigest"}
_DELETIONS = {"delete", "delete_many", "delete_tree"}


def of_answers(situation: Situation, found: Any, expected: Any) -> Iterator[Mismatch]:
    call = situation.step.call
    if not situation.is_same_api:
        found, expected = (_as_in_any_api(call, each) for each in (found, expected))
    if isinstance(found, Failure) and isinstance(expected, Failure):
        if not _mean_the_same(situation, found, expected):
            yield Mismatch("answer", "", "", found, expected)
    elif isinstance(found, dict) and isinstance(expected, dict):
        if call in LISTINGS:
            names = sorted(found.keys() | expected.keys())
            pairs = (Mismatch("answer", name, "", found.get(name), expected.get(name)) for name in names)
        else:  # a status, of which each interface shows other parts
            parts = sorted(found.keys() & expected.keys() - {"etag"})
            pairs = (Mismatch("answer", "", part, found[part], expected[part]) for part in parts)
        yield from (each for each in pairs if each.found != each.expected)
    elif found != expected:
        yield Mismatch("answer", "", "", found, expected)


def _as_in_any_api(call: str, answer: Any) -> Any:
    """S3 lists a missing folder as empty, deletes a missing key without an error, and lists a folder's own marker."""
    is_missing = isinstance(answer, Failure) and answer.name in _NO_FILE
    if call in _DELETIONS and is_missing:
        return None
    if call in LISTINGS and is_missing:
        return {}
    if call in LISTINGS and isinstance(answer, dict):
        return {name: value for name, value in answer.items() if name and (call == "list" or not name.endswith("/"))}
    return answer


def _mean_the_same(situation: Situation, found: Failure, expected: Failure) -> bool:
    if situation.step.event == "expired":
        return found.name not in _NO_FILE
    is_faulty = expected.name == "NotImplemented" or any(each.startswith("wrong_") for each in situation.step.options)
    if is_faulty and found.name in _BEFORE_OPTIONS:
        return True  # the request has two faults, and S3 does not say which one it reports
    if situation.is_same_api:
        return found.name == expected.name
    if (found.name, expected.name) == ("ObjectExistsAsDirectory", "EEXIST"):  # O_EXCL does not say what has the name
        return True
    return (found.name in _NO_FILE) == (expected.name in _NO_FILE) and found.name not in _WITHOUT_REASON


def of_contents(found: Contents, expected: Contents) -> Iterator[Mismatch]:
    for name in sorted(found.keys() | expected.keys()):
        if name not in found or name not in expected:
            yield Mismatch("storage", name, "", found.get(name), expected.get(name))
            continue
        for part in sorted(found[name].keys() | expected[name].keys()):
            if found[name].get(part) != expected[name].get(part):
                yield Mismatch("storage", name, part, found[name].get(part), expected[name].get(part))


def in_words(wrong: Mismatch) -> str:
    subject = " of ".join(filter(None, [wrong.part, wrong.name and _short(wrong.name)]))
    if wrong.where == "storage" and not wrong.part:
        return f"the storage {'lacks' if wrong.found is None else 'has'} {_short(wrong.name)}"
    verb = "the storage has" if wrong.where == "storage" else "answers"
    return f"{verb} {_short(wrong.found)} instead of {_short(wrong.expected)}" + (f" as {subject}" if subject else "")


def _short(value: object) -> str:
    if isinstance(value, bytes) and len(value) > 30:
        return f"{value[:12]!r}…{value[-6:]!r} ({len(value)} bytes)"
    text = f"{value.name} ({value.text.strip()})" if isinstance(value, Failure) else repr(value)
    return text.replace("n" * 300, "n…n")[:400]
