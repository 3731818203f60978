"""Content that names its version and position every 16 bytes, so that wrong bytes explain themselves."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import groupby

UNIT = 16
# `3f00a1:0000012c\n`: the version, and the number of the unit in the file.
_FORMAT = "{:06x}:{:08x}\n"
_PATTERN = re.compile(rb"([0-9a-f]{6}):([0-9a-f]{8})\n")


class WrongBytes(AssertionError):
    """What was read is not one whole version."""


def content(version: int, length: int) -> bytes:
    """Return the bytes of a version; `length` is at least `UNIT`, and may end within a unit."""
    units = range(-(-length // UNIT))
    return "".join(_FORMAT.format(version, unit) for unit in units).encode()[:length]


def version_of(data: bytes, lengths: Mapping[int, int]) -> int:
    """Return the version that `data` is, all of it.

    lengths   of all versions that were ever written

    Raises:   WrongBytes: it is cut, mixed, or was never written; the text says which bytes came from where.
    """
    match = _PATTERN.match(data)
    version = int(match[1], 16) if match else -1
    if version in lengths and data == content(version, lengths[version]):
        return version
    raise WrongBytes(f"{len(data)} bytes: " + ", ".join(_pieces(data, lengths)))


def _pieces(data: bytes, lengths: Mapping[int, int]) -> Iterator[str]:
    """Yield a phrase for each run of bytes that come from one version in their order."""

    def source(unit: re.Match[bytes]) -> tuple[int, int]:
        return int(unit[1], 16), int(unit[2], 16) * UNIT - unit.start()

    known = 0
    for (version, shift), run in groupby(_PATTERN.finditer(data), source):
        units = list(run)
        start, end = units[0].start(), units[-1].end()
        known += end - start
        yield f"[{start}..{end}) is version {version} ({lengths.get(version, 'no')} bytes) from {start + shift}"
    yield f"{len(data) - known} bytes name no version"
