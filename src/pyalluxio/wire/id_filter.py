"""A Bloom filter of stable ids, as the leader sends it to workers; see `master/leases/moved_ids.py`. Pure."""

from __future__ import annotations

# With 100,000 ids, one in 3,000 others seems to be among them; with a million, one in seven.
FILTER_BYTES = 512 << 10
_SHIFTS = (0, 20, 39)  # a stable id has 61 bits of a hash already


class IdFilter:
    """version  changes with `bits`; 0 while they are empty"""

    def __init__(self) -> None:
        self.bits, self.version = bytearray(), 0

    def __contains__(self, stable_id: object) -> bool:
        if not (self.bits and isinstance(stable_id, int)):
            return False
        return all(self.bits[index] & mask for index, mask in self._places(stable_id))

    def add(self, stable_id: int) -> None:
        if stable_id not in self:
            self.bits = self.bits or bytearray(FILTER_BYTES)
            for index, mask in self._places(stable_id):
                self.bits[index] |= mask
            self.version ^= stable_id  # equal for equal sets, also at another leader

    def _places(self, stable_id: int) -> list[tuple[int, int]]:
        return [((stable_id >> shift + 3) % len(self.bits), 1 << (stable_id >> shift & 7)) for shift in _SHIFTS]
