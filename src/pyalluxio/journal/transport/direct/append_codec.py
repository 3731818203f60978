"""Appends and their replies as MessagePack arrays: version 1 of the direct protocol.

    request  [term, previous [term, index] or nil, entries, leader commit, call id, initializing, admitted recovery]
    entry    [term, index, kind, data, commit index, client id, call id]; the data of a configuration is Ratis' entry
    reply    [term, result, next index, match index, call id, follower commit, promise in ms, recovery, feature level]

Sender and receiver are those of the connection. Any change here needs a new `VERSION`; masters of different versions
use gRPC with each other.
"""

from __future__ import annotations

from typing import Annotated, Any, Final

from msgspec import DecodeError, Meta, msgpack

from pyalluxio.errors import RemoteProtocolError
from pyalluxio.journal.disk import record
from pyalluxio.journal.options import TICK_MS
from pyalluxio.journal.transport.raft_wire import check_entries
from pyalluxio.raft.messages import AppendReply, AppendRequest, AppendResult, Entry, EntryKind, LogPosition, PeerId

VERSION: Final = 1

_Count = Annotated[int, Meta(ge=0)]
_Term = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
_Index = Annotated[int, Meta(ge=-1, le=(1 << 63) - 1)]
_Entry = tuple[_Term, _Index, EntryKind, bytes, _Index, bytes, _Count]
_REQUEST: Any = msgpack.Decoder(tuple[_Term, tuple[_Term, _Index] | None, list[_Entry], _Index, _Count, bool, _Count])
_REPLY: Any = msgpack.Decoder(tuple[_Term, AppendResult, _Index, _Index, _Count, _Index, _Count, _Count, _Count])


def encode_request(request: AppendRequest) -> bytes:
    """Return the bytes of an append."""
    entries = [
        (
            entry.term,
            entry.index,
            entry.kind,
            entry.data if entry.configuration is None else record.to_proto(entry).SerializeToString(),
            entry.commit_index,
            entry.client_id,
            entry.call_id,
        )
        for entry in request.entries
    ]
    previous = None if request.previous is None else (request.previous.term, request.previous.index)
    rest = (request.leader_commit, request.call_id, request.initializing, request.admits_recovery)
    return msgpack.encode((request.term, previous, entries, *rest))


def decode_request(data: bytes | bytearray, sender: PeerId, to: PeerId) -> AppendRequest:
    """Return an append. Raises RemoteProtocolError: it is invalid, or its entries cannot follow each other."""
    try:
        leader_term, position, rows, *rest = _REQUEST.decode(data)
        entries = [
            record.decode(content)
            if kind is EntryKind.CONFIGURATION
            else Entry(term, index, kind, content, None, commit_index, client_id, call_id)
            for term, index, kind, content, commit_index, client_id, call_id in rows
        ]
    except (DecodeError, UnicodeDecodeError, record.DamagedRecord) as error:
        raise RemoteProtocolError(f"Invalid append of {sender}: {error}.") from None
    previous = None if position is None else LogPosition(*position)
    check_entries(sender, leader_term, previous, entries)
    return AppendRequest(sender, to, leader_term, previous, tuple(entries), *rest)


def encode_reply(reply: AppendReply) -> bytes:
    """Return the bytes of a reply to an append with entries."""
    return msgpack.encode(
        (
            reply.term,
            reply.result,
            reply.next_index,
            reply.match_index,
            reply.call_id,
            reply.follower_commit,
            reply.promise_ticks * TICK_MS,
            reply.recovery,
            reply.feature_level,
        )
    )


def decode_reply(data: bytes | bytearray, sender: PeerId, to: PeerId) -> AppendReply:
    """Return a reply. Raises RemoteProtocolError: it is invalid."""
    try:
        term, result, next_index, match_index, call_id, commit, promise_ms, recovery, level = _REPLY.decode(data)
    except (DecodeError, UnicodeDecodeError) as error:
        raise RemoteProtocolError(f"Invalid reply of {sender}: {error}.") from None
    promise = promise_ms // TICK_MS
    return AppendReply(
        sender, to, term, result, next_index, match_index, call_id, False, commit, promise, recovery, level
    )
