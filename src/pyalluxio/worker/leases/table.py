"""The statuses with which a worker may answer, as each of its processes reads them."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.wire.auth.sasl import Identity


class Leased(Struct, array_like=True, gc=False):
    """A complete file that the caller may read.

    has_replicas  several workers have one of its blocks
    stamp         a hash of `status`; never 0
    status        a serialized FileInfo, for this caller
    """

    file_id: int
    length: int
    block_size: int
    block_ids: tuple[int, ...]
    has_replicas: bool
    ufs_path: str
    stamp: int
    status: bytes


class LeaseTable:
    """One for each process. It is empty until it is attached to the worker's shared table."""

    def find(self, path: bytes, identity: Identity, flags: int) -> Leased | None:
        """Return the file at a path; None if the leader has to answer. Call it on the event loop.

        flags  of a PATH in `read_frames`
        """
        return None
