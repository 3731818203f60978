"""Conditions and ranges of requests, as RFC 9110 defines them; pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from enum import Enum, auto

from pyalluxio.proxy.refusal import Refusal

_RANGE = re.compile(r"bytes=[ \t]*(\d{0,19})-(\d{0,19})", re.ASCII)


class Verdict(Enum):
    GO_ON = auto()
    NOT_MODIFIED = auto()
    FAILED = auto()


def verdict(headers: Mapping[str, str], etag: str, modified_ms: int, prefix: str = "") -> Verdict:
    """Return what the headers `If-…` say about an object; those of a copy have a prefix."""
    modified_s = modified_ms // 1000
    if (wanted := headers.get(f"{prefix}if-match")) is not None:
        if not matches(wanted, etag):
            return Verdict.FAILED
    elif (until_s := _seconds(headers.get(f"{prefix}if-unmodified-since"))) is not None and modified_s > until_s:
        return Verdict.FAILED
    if (unwanted := headers.get(f"{prefix}if-none-match")) is not None:
        return Verdict.NOT_MODIFIED if matches(unwanted, etag) else Verdict.GO_ON
    since_s = _seconds(headers.get(f"{prefix}if-modified-since"))
    return Verdict.NOT_MODIFIED if since_s is not None and modified_s <= since_s else Verdict.GO_ON


def of_write(headers: Mapping[str, str]) -> tuple[bool, str | None]:
    """Return whether an existing object must stay, and the `If-Match` that it must meet to be replaced.

    Raises:  Refusal: a condition that S3 does not have.
    """
    only_new, if_match = "if-none-match" in headers, headers.get("if-match")
    if only_new and (if_match is not None or headers["if-none-match"].strip('"') != "*"):
        raise Refusal("NotImplemented", "A write has one condition: send either If-None-Match: * or If-Match.")
    return only_new, if_match


def failure(etag: str) -> Refusal:
    """Return the error for a condition that is not met."""
    return Refusal("PreconditionFailed", f'A condition of the request is not met; the object has the ETag "{etag}".')


def matches(listed: str, etag: str) -> bool:
    """Return whether a list of ETags, with or without quotes, names one."""
    return any(each.strip().removeprefix("W/").strip('"') in ("*", etag) for each in listed.split(","))


def wanted_range(headers: Mapping[str, str], length: int, etag: str, modified_ms: int) -> tuple[int, int] | None:
    """Return the start and end of the range to send; None for everything, also for several ranges or invalid ones.

    Raises:  Refusal: the range is outside of the object.
    """
    found = _RANGE.fullmatch(headers.get("range", ""))
    if found is None or not any(found.groups()):
        return None
    only_of = headers.get("if-range")
    if only_of is not None and only_of.strip('"') != etag and _seconds(only_of) != modified_ms // 1000:
        return None
    first, last = found.groups()
    if first and last and int(last) < int(first):
        return None
    start = int(first) if first else max(0, length - int(last))
    end = min(length, int(last) + 1) if first and last else length
    if start >= end:
        sentence = f"The range {found[0]} is outside of the object, which has {length} bytes."
        # AWS's CRT client asks for a range of every object, and recognises an empty one by ActualObjectSize.
        answered = {"content-range": f"bytes */{length}"}
        raise Refusal("InvalidRange", sentence, answered, RangeRequested=found[0], ActualObjectSize=length)
    return start, end


def copied_range(header: str | None, length: int) -> tuple[int, int]:
    """Return the start and end of `x-amz-copy-source-range`. Raises Refusal."""
    if header is None:
        return 0, length
    found = _RANGE.fullmatch(header)
    if found is None or not all(found.groups()) or int(found[1]) > int(found[2]):
        raise Refusal("InvalidArgument", f"Invalid x-amz-copy-source-range: {header[:60]!r}. Write bytes=FIRST-LAST.")
    if int(found[2]) >= length:
        raise Refusal("InvalidRange", f"The range {header} is outside of the source, which has {length} bytes.")
    return int(found[1]), int(found[2]) + 1


def _seconds(date: str | None) -> int | None:
    if date is None:
        return None
    try:
        found = parsedate_to_datetime(date)
        return int(found.replace(tzinfo=found.tzinfo or UTC).timestamp())
    except (ValueError, OverflowError):
        return None
