"""Combines CRCs, so that bytes which were summed in pieces need not be read again."""

from __future__ import annotations

from functools import lru_cache

_CRC32C = 0x82F63B78  # its polynomial; the highest bit stands for x^0


def joined(first: int, second: int, second_bytes: int, polynomial: int = _CRC32C) -> int:
    """Return the checksum of two runs of bytes, one after the other, from the checksum of each."""
    return _product(first, _shift(second_bytes, polynomial), polynomial) ^ second


@lru_cache(maxsize=256)
def _shift(length_bytes: int, polynomial: int) -> int:
    """Return x to the power of so many bytes' bits, modulo the polynomial."""
    if length_bytes <= 1:
        return 1 << polynomial.bit_length() - 1 - 8 * length_bytes
    half = _shift(length_bytes // 2, polynomial)
    return _product(_product(half, half, polynomial), _shift(length_bytes % 2, polynomial), polynomial)


def _product(left: int, right: int, polynomial: int) -> int:
    product = 0
    for bit in range(polynomial.bit_length() - 1, -1, -1):
        if left >> bit & 1:
            product ^= right
        right = right >> 1 ^ (polynomial if right & 1 else 0)
    return product
