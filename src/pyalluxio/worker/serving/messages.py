"""What a serving process (S) and the main process (M) say in each kind of exchange.

    READ     S: ReadRequest        M: LentFile + descriptor    S: bytes sent
                                   or, for a fetch, any number of
                                   ReadResponse                S may end early
                                   LentFile of an extent       S: bytes sent; after too few, M verifies the rest
    PART     a READ that does not wait for the commit of its block
    RIGHT    S: block id, grant    M: until when the caller may read it
    PATH     S: subject, flags     M: an empty message, when the bucket was asked for an expired status
    FIND     S: a path, a Wish     M: a Get  S: its Version or error  …  M: the Answer; see `objects/wishes.py`
    HITS     see `hit_sharing`
    WRITE    S: command            M: LentFile + descriptor    S: RESERVE  M: bytes reserved  …  S: COMMIT or DISCARD
    STORE    S: its pid, command   M: the number of a transfer S: COUNT or COPY  M: nothing  …  S: COMMIT  M: a hash
    TRANSFERS  see `transfers`
    RANGES   see `ranges`
    MOUNT    see `mounts`
    MEND     S: block id, start, end                           M ends the exchange when these bytes are mended
    LOGIN    M: an empty message, once it knows the login; S cancels the exchange when the login ends
    WHO      M: the identity of a channel, if it knows one; M ends the exchange when the login ends
    SILENT   S: a peer, its channel ids                        M ends the exchange when that client has to be dropped
    UPKEEP   see `upkeep`
    a path   S: requests …         M: responses …              any other call, for the main process's handler

Values are tuples in the format of `marshal`, which is the fastest one: both sides are the same program.
"""

from __future__ import annotations

import marshal
from typing import Any, NamedTuple

from pyalluxio.obs.request_id import HEADER
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.server.handlers import Call

READ, PART, PATH, WRITE, UPKEEP = "read", "part", "path", "write", "upkeep"
LOGIN, WHO, MEND, RIGHT, HITS, SILENT = "login", "who", "mend", "right", "hits", "silent"
STORE, TRANSFERS, MOUNT, COUNT, COPY = "store", "transfers", "mount", "count", "copy"
FIND, RANGES = "find", "ranges"
RESERVE, CLEAR, CHUNK, COMMIT, DISCARD = "reserve", "clear", "chunk", "commit", "discard"


class LentFile(NamedTuple):
    """The file behind a descriptor.

    directory  of its disk
    end        for a reader, where its bytes end; for a writer, how many bytes are reserved
    checksums  for a reader, their record; empty if the block has none
    extent     where that of a fetch begins, and the length of its block; `checksums` is then a `spans_record`
    """

    path: str
    directory: str
    is_in_memory: bool
    end: int
    checksums: bytes = b""
    extent: tuple[int, int] | None = None


class Progress(NamedTuple):
    """A request of a writer: RESERVE, CLEAR after the disk has refused bytes, CHUNK, COMMIT or DISCARD.

    The reply to the first three is the number of reserved bytes, or None if the block has overflowed into the under
    storage. From then on each chunk is passed to the main process, in the message after a CHUNK.

    checksums  the record of the bytes in the file, which the main process commits, or reads if the block overflows
    """

    verb: str
    written_bytes: int
    wanted_bytes: int = 0
    checksums: bytes = b""


class _Caller(NamedTuple):
    """The client, as the serving process sees it."""

    address: str
    certificate: Any

    def peer(self) -> str:
        return self.address

    def auth_context(self) -> Any:
        return self.certificate


def packed(values: tuple[Any, ...]) -> bytes:
    return marshal.dumps(tuple(values))


def unpacked(payload: bytes) -> Any:
    return marshal.loads(payload)


def opening(subject: str, call: Call) -> bytes:
    """Return the beginning of an exchange for a call, with everything that a handler may know about it."""
    caller = None if call.caller is None else (call.caller.peer(), dict(call.caller.auth_context()))
    # A call without a request id gets it here, so that the log lines of both processes have the same one.
    metadata = ((HEADER, call.request_id), *((key, value) for key, value in call.metadata if key != HEADER))
    return packed((subject, tuple(call.identity), call.channel_id, metadata, caller))


def opened(payload: bytes) -> tuple[str, Call]:
    """Return the subject and the call of an `opening`."""
    subject, identity, channel_id, metadata, caller = unpacked(payload)
    return subject, Call(Identity(*identity), channel_id, metadata, None if caller is None else _Caller(*caller))
