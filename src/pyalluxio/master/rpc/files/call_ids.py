"""Operation ids of calls that 2.9 applies again when repeated: they are combined with caller, call and path.

CreateFile, CreateDirectory, CompleteFile, Remove and Rename store the client's id in the journal unchanged, since
official masters look it up there. For all other calls only our masters do. So a digest of the id with the user, the
call and the path is stored: the same id in another user's call, or for another purpose, is another operation.
"""

from __future__ import annotations

import hashlib
import struct
from typing import Any

from pyalluxio.journal.entries import OperationId
from pyalluxio.master.rpc.files.file_messages import operation_id_of

_HALVES = struct.Struct("<qq")


def call_id(common_options: Any, user: str, call: str, path: str) -> OperationId | None:
    """Return the id by which a repeated call is recognized, if the client sent one; `path` is canonical."""
    given = operation_id_of(common_options)
    if given is None:
        return None
    # Names and paths never contain a NUL.
    words = b"\0".join(word.encode("utf-8", "surrogatepass") for word in (call, user, path))
    return OperationId(*_HALVES.unpack(hashlib.blake2b(_HALVES.pack(*given) + words, digest_size=16).digest()))
