"""Combines CRC32C checksums, so that bytes which were summed in pieces need not be read again."""

from __future__ import annotations

from functools import lru_cache

_POLYNOMIAL = 0x82F63B78  # of CRC32C; the highest bit stands for x^0


def joined(first: int, second: int, second_bytes: int) -> int:
    """Return the checksum of two runs of bytes, one after the other, from the checksum of each."""
    return _product(first, _shift(second_bytes)) ^ second


@lru_cache(maxsize=256)
def _shift(length_bytes: int) -> int:
    """Return x to the power of so many bytes' bits, modulo the polynomial."""
    if length_bytes <= 1:
        return 1 << 31 - 8 * length_bytes
    half = _shift(length_bytes // 2)
    return _product(_product(half, half), _shift(length_bytes % 2))


def _product(left: int, right: int) -> int:
    product = 0
    for bit in range(31, -1, -1):
        if left >> bit & 1:
            product ^= right
        right = right >> 1 ^ (_POLYNOMIAL if right & 1 else 0)
    return product
