"""Reading a small range of a block with one call: a stream takes longer to set up than these bytes to arrive."""

from __future__ import annotations

from pyalluxio.client.read.block_reader import ReadRange
from pyalluxio.errors import Cancelled, OutOfRange, Unavailable
from pyalluxio.wire.channel import Channel
from pyalluxio.wire.methods import method
from pyalluxio.wire.small_blocks import SMALL_BLOCKS


class SmallRange:
    """Bytes that have arrived, with the interface of a `RemoteBlockReader`."""

    def __init__(self, data: bytes) -> None:
        self._data: memoryview | None = memoryview(data)

    @classmethod
    async def get(cls, channel: Channel, what: ReadRange, timeout_s: float) -> SmallRange:
        """Read a range.

        Raises:   OutOfRange: the block is shorter.  Unimplemented: the worker is an official or an older one.
        """
        try:
            data = (await channel.unary(method(SMALL_BLOCKS, "GetBlock"), what.message(), timeout_s)).chunk.data
        except Cancelled as error:  # the worker has stopped
            raise Unavailable(str(error)) from error
        if len(data) != what.length:
            raise OutOfRange(
                f"Block {what.block_id} ended at byte {what.offset + len(data)}, before {what.offset + what.length}: "
                "the file changed meanwhile."
            )
        return cls(data)

    async def next_chunk(self) -> memoryview | None:
        """Return all bytes, and None after that."""
        data, self._data = self._data, None
        return data

    async def close(self) -> None:
        """Do nothing: the call has ended."""

    def cancel(self) -> None:
        """Do nothing."""
