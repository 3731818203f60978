"""Shared by the calls that read and write blocks: fixed sessions, checks of arguments, errors that may end a stream."""

from __future__ import annotations

from pyalluxio.errors import AlluxioError, InvalidArgument, from_status
from pyalluxio.ids import SessionId

SERVICE = "alluxio.grpc.block.BlockWorker"

MIGRATE = SessionId(-3)
LOAD = SessionId(-9)


def for_stream(error: AlluxioError) -> AlluxioError:
    """Return the error in a form that may end a block stream: official clients pass its text to printf."""
    text = str(error)
    return from_status(error.status, text.replace("%", "%%")) if "%" in text else error


def check_block_id(block_id: int, call: str) -> None:
    """Raise InvalidArgument for an invalid block id: it must not become a file name."""
    if block_id < 0:
        raise InvalidArgument(f"{call} names block {block_id}; block ids are not negative.")
