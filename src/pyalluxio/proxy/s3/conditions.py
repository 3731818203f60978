"""Conditions and ranges of requests, as RFC 9110 defines them; pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from enum import Enum, auto

from pyalluxio.proxy.refusal import Refusal

_RANGE = re.compile(r"bytes=[ \t]*(\d{0,19})-(\d{0,19})", re.ASCII)
TO_THE_END = 1 << 64

# An offset, from the end if it is negative, and a length, which may reach beyond the object.
AskedRange = tuple[int, int]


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


def listed_etags(headers: Mapping[str, str], prefix: str = "") -> str:
    """Return the ETags that the conditions of a read name."""
    names = f"{prefix}if-match", f"{prefix}if-none-match", f"{prefix}if-range"
    return ",".join(headers[name] for name in names if name in headers)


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


def asked_range(headers: Mapping[str, str]) -> AskedRange | None:
    """Return the range of a request; None for everything, also for several ranges or invalid ones."""
    if "range" not in headers or (found := _RANGE.fullmatch(headers["range"])) is None:
        return None
    first, last = found.groups()
    if not first:
        return (-int(last), int(last)) if last else None
    offset = int(first)
    length = int(last) + 1 - offset if last else TO_THE_END
    return (offset, length) if length > 0 else None


def range_to_send(
    asked: AskedRange, headers: Mapping[str, str], length: int, etag: str, modified_ms: int
) -> tuple[int, int] | None:
    """Return the start and end of a range in an object; None for everything, if it was meant for another version.

    Raises:  Refusal: the range is outside of the object.
    """
    only_of = headers.get("if-range")
    if only_of is not None and only_of.strip('"') != etag and _seconds(only_of) != modified_ms // 1000:
        return None
    offset, count = asked
    start = offset if offset >= 0 else max(0, length + offset)
    end = min(length, start + count)
    if start >= end:
        sentence = f"The range {headers['range']} is outside of the object, which has {length} bytes."
        # AWS's CRT client asks for a range of every object, and recognises an empty one by ActualObjectSize.
        answered = {"content-range": f"bytes */{length}"}
        raise Refusal("InvalidRange", sentence, answered, RangeRequested=headers["range"], ActualObjectSize=length)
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
