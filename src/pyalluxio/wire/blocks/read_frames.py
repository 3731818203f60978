"""The requests and replies with which Python programs read from a worker, and write to it. Pure: no I/O.

A *read link* is a TCP connection to the port that a worker offers at a login. Its client sends `PREFACE` and waits for
the same bytes. Then come the handshake of TLS, if that is on, and a GREETING. A link carries one request at a time, so
a thread can use it without a lock, and TCP alone paces a long reply. Within a host, a Unix socket then takes the
place of TLS (`wire/links/local_socket.py`).

    request   REQUEST | id of the request, for the log | subject
    reply     frames, the last one marked: HEAD | text | data

    kind       subject                              reply
    GREETING   SaslMessage, as on a direct link     empty
    BLOCK      ReadRequest, whose range is ignored  the range; less of it at the end of the block
    PATH       cluster's id and a path, in UTF-8    the file's status as text, and the range if that is cached there
    STOP       none                                 none; ends the reply that is under way, if any, after a whole frame
    CALL       the head of a direct call            MISS; or an empty frame, one with each response as text, and a last

A CALL carries a streaming RPC, such as WriteBlock, without the copies of gRPC. After the first frame, the client sends
each request behind its length (`MESSAGE`), and then `END_OF_REQUESTS`. Closing the link cancels the call, and a link
is not used again after an error.

A worker chooses a link's process before the handshake, so the preface is all that it knows. A *call link* therefore
begins with `CALL_PREFACE`; the answer and all the rest are the same.

A range of a few bytes and the stream of a whole block are the same request. The range of a PATH counts in the file,
from its end if the offset is negative, and is cut at that end. It is sent only if it lies in one block and fits into
one frame; a length of 0 asks for the status alone. The id of another cluster gets a MISS; an empty one matches any.

The data of a frame consists of *runs*: the first has the length that the head names, and the others are spans. The head
has the checksum that the first run continues, and the one at the end of each run. These are the checksums that a worker
stores (`checksums.py`), so it sends a file's bytes without reading them. Only the reader verifies them.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Final

from pyalluxio.wire.blocks.checksums import SPAN_BYTES, Bytes, crc32c

# Neither a frame of a direct call nor HTTP/2 or TLS begins like this. The digit is the version.
PREFACE: Final = b"\xff\xff\xff\xffrd2\n"
CALL_PREFACE: Final = b"\xff\xff\xff\xffcl1\n"

# kind, flags, length of the id, length of the subject, block id or stamp, offset, length
REQUEST: Final = struct.Struct("<BHHIqqq")
GREETING, BLOCK, PATH, STOP, CALL = range(5)
MESSAGE: Final = struct.Struct("<I")
END_OF_REQUESTS: Final = 0xFFFFFFFF
SUBJECT_BYTES_MAX: Final = 64 << 10

# The flags of BLOCK.
CACHED_ONLY: Final = 1  # answer MISS, and neither fetch nor count anything, unless all of the range is cached here
CHECKED: Final = 2  # the last attempt has failed: verify the bytes before they are sent, and mend them
# The flags of PATH.
OPENS: Final = 1  # the caller opens the file; otherwise it only looks at it
ONLY_WHOLE: Final = 2  # send the range only if it is the whole file
WITH_STATUS: Final = 4  # even if the range is sent
WITH_ATTRIBUTES: Final = 8  # answer MISS unless the status has the attributes of the object
NO_CACHE: Final = 16  # the read type
KEEPS_ACCESS_TIME: Final = 32
FOLDERS: Final = 64  # answer for a folder, too; its times and its number of children may be a moment old
CHECKS: Final = 128  # have the bucket confirm a status that has reached its maximum age
FETCHES: Final = 256  # answer also without a lease; ONLY_WHOLE then sends a fetched file whatever the length says
IS_AHEAD: Final = 512  # no reader waits for the answer
ONLY_HEADERS: Final = 1024  # if the range is sent, the status needs only the length, the time and the attributes
LOOKS: Final = 2048  # look the path up if there is no status, and answer IS_ABSENT if it does not exist
CONFIRMS_ABSENCE: Final = 4096  # like an open: a young listing does not prove that
IS_GUESS: Final = 8192  # with OPENS: perhaps only a `stat`, so a name that a young listing lacks counts as missing
PASSES_FOLDER: Final = 1 << 15  # the status of a folder needs only its stable id; its file id is then -1

DATA_BYTES_MAX: Final = 1 << 20
TEXT_BYTES_MAX: Final = 16 << 20
_SUMS_MAX: Final = DATA_BYTES_MAX // SPAN_BYTES + 2
# code, marks, length of the text, of the data and of its first run, length of the file, stamp, checksums
HEAD: Final = struct.Struct(f"<BB2xIIIqq{_SUMS_MAX}I")
FIRST_SUM: Final = 7  # its place among the fields
MARKS_AT: Final = 1  # their place among the bytes

# Any other code is a gRPC status, whose text is the error. It ends the reply, and the link can be used again.
OK: Final = 0
MISS: Final = 0xFF  # to a PATH also for every doubt and refusal: the leader decides, and has the words for it

# The marks of a frame.
LAST: Final = 1
HAS_RANGE: Final = 2  # of the first frame for a PATH: the range follows, even if it is empty
HAS_REPLICAS: Final = 4  # of the same: other workers have that block, too, and the status is sent as for WITH_STATUS
ASKS_STORAGE: Final = 8  # of an empty frame before that: the reply waits for others, at most STORAGE_WAIT_S
IS_FETCHED: Final = 16  # of the frame after it: the file was not cached
MOVES: Final = 32  # with IS_FETCHED: close the link after this reply, since a new one may get a less busy process

IS_ABSENT: Final = 64  # of an empty last frame: the path does not exist
IS_OWNED: Final = 128  # of the frame with a file: it has no inode, so only this worker knows whether it is cached
STORAGE_WAIT_S: Final = 3.0

_UNUSED: Final = (0,) * _SUMS_MAX


def is_opened_by_program(flags: int) -> bool:
    """Return whether a PATH request is certainly for a program that reads the file."""
    return flags & (OPENS | IS_GUESS) == OPENS


def needs_id(flags: int) -> bool:
    """Return whether the caller of a PATH keeps the status, and may read the file in parts."""
    return flags & (WITH_STATUS | ONLY_HEADERS) == WITH_STATUS


def request(
    kind: int,
    flags: int = 0,
    number: int = 0,
    offset: int = 0,
    length: int = 0,
    subject: bytes = b"",
    name: bytes = b"",
) -> bytes:
    """Return a request.

    number  the id of a block; for a path the stamp of the status that the caller has, which is not sent again, or 0
    name    the id of the request
    """
    return REQUEST.pack(kind, flags, len(name), len(subject), number, offset, length) + name + subject


def head(
    marks: int,
    data_bytes: int = 0,
    first_run_bytes: int = 0,
    sums: Sequence[int] = (),
    text: bytes = b"",
    file_bytes: int = 0,
    stamp: int = 0,
) -> bytes:
    """Return a frame without its data.

    text   a serialized FileInfo, only in the first frame for a path
    stamp  a hash of that status, also if it is not sent; 0 only for a file that has none yet
    """
    unused = _UNUSED[len(sums) :]
    return HEAD.pack(OK, marks, len(text), data_bytes, first_run_bytes, file_bytes, stamp, *sums, *unused) + text


def head_for(data: Bytes, marks: int = 0, text: bytes = b"", file_bytes: int = 0, stamp: int = 0) -> bytes:
    """Return the head for bytes that have no stored checksums; at most `DATA_BYTES_MAX`."""
    view = memoryview(data)
    sums = [crc32c(view[start : start + SPAN_BYTES]) for start in range(0, len(view), SPAN_BYTES)]
    return head(marks, len(view), min(len(view), SPAN_BYTES), (0, *sums), text, file_bytes, stamp)


def refusal(code: int, text: str = "") -> bytes:
    """Return the frame that ends a reply with an error, or with MISS."""
    encoded = text.encode(errors="replace")
    return HEAD.pack(code, LAST, len(encoded), 0, 0, 0, 0, *_UNUSED) + encoded
