"""One record of a log segment: a log entry as Ratis 2.4.1 writes it, between its length and its checksum.

    | varint32 length | LogEntryProto (length bytes) | CRC32C, 4 bytes big-endian, over length and entry |

`LogEntryProto` begins with term (tag 0x08) and index (tag 0x10), each left out when 0, then one body: state machine
data (0x1a), configuration (0x22) or metadata (0x2a). `peek` reads just these, so that a start does not build objects
for a whole log.
"""

from __future__ import annotations

import struct

import google_crc32c
from msgspec import Struct

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, Peer, PeerId
from pyalluxio.wire.blocks.frames import read_varint, varint
from pyalluxio.wire.gen import ratis_pb2

CHECKSUM_BYTES = 4
LENGTH_BYTES_MAX = 5

_CHECKSUM = struct.Struct(">I")
_TAG_TERM, _TAG_INDEX = 0x08, 0x10
_KIND_BY_TAG = {0x1A: EntryKind.DATA, 0x22: EntryKind.CONFIGURATION, 0x2A: EntryKind.METADATA}
_KIND_BY_FIELD = {
    "stateMachineLogEntry": EntryKind.DATA,
    "configurationEntry": EntryKind.CONFIGURATION,
    "metadataEntry": EntryKind.METADATA,
}


class Head(Struct):
    """What identifies an entry without decoding its body."""

    term: Term
    index: Index
    kind: EntryKind


class DamagedRecord(errors.JournalCorrupt):
    """The bytes of a complete record do not match its checksum, or are not a log entry."""


def encode(entry: Entry) -> bytes:
    """Return the record of an entry."""
    body = to_proto(entry).SerializeToString()
    framed = varint(len(body)) + body
    return framed + _CHECKSUM.pack(google_crc32c.value(framed))


def stored_checksum(data: bytes, end: int) -> int:
    """Return the checksum stored in a record that ends at `end`."""
    checksum: int = _CHECKSUM.unpack_from(data, end - CHECKSUM_BYTES)[0]
    return checksum


def found_checksum(data: bytes, start: int, end: int) -> int:
    """Return the checksum of the bytes of the record in `data[start:end]`."""
    checksum: int = google_crc32c.value(data[start : end - CHECKSUM_BYTES])
    return checksum


def peek(data: bytes, at: int) -> Head:
    """Return the head of the entry whose protobuf bytes start at `at`. Raises DamagedRecord."""
    term = index = 0
    if data[at] == _TAG_TERM and (read := read_varint(data, at + 1)):
        term, at = read
    if data[at] == _TAG_INDEX and (read := read_varint(data, at + 1)):
        index, at = read
    kind = _KIND_BY_TAG.get(data[at])
    if kind is None:
        raise DamagedRecord(f"the record has an unknown kind of log entry (tag {data[at]:#x})")
    return Head(Term(term), Index(index), kind)


def decode(body: bytes) -> Entry:
    """Parse an entry from protobuf bytes. Raises DamagedRecord."""
    try:
        proto = ratis_pb2.LogEntryProto.FromString(body)
    except Exception as error:  # the decoder's error class differs between protobuf's implementations
        raise DamagedRecord(f"the record is not a log entry: {error}") from error
    return from_proto(proto)


def to_proto(entry: Entry) -> ratis_pb2.LogEntryProto:
    """Return the entry as the message that is sent and stored."""
    # Assigning fields takes half the time of constructors, which copy nested messages.
    proto = ratis_pb2.LogEntryProto()
    proto.term, proto.index = entry.term, entry.index
    if entry.kind is EntryKind.DATA:
        body = proto.stateMachineLogEntry
        body.logData, body.clientId, body.callId = entry.data, entry.client_id, entry.call_id
    elif entry.kind is EntryKind.METADATA:
        proto.metadataEntry.commitIndex = entry.commit_index
    else:
        assert entry.configuration is not None
        members = proto.configurationEntry
        members.SetInParent()
        members.peers.extend(map(peer_to_proto, entry.configuration.peers))
        members.oldPeers.extend(map(peer_to_proto, entry.configuration.old_peers))
    return proto


def from_proto(proto: ratis_pb2.LogEntryProto) -> Entry:
    """Return the entry of a received or stored message. Raises DamagedRecord."""
    kind = _KIND_BY_FIELD.get(proto.WhichOneof("LogEntryBody") or "")
    term, index = Term(proto.term), Index(proto.index)
    if kind is EntryKind.DATA:
        body = proto.stateMachineLogEntry
        return Entry(term, index, kind, body.logData, client_id=body.clientId, call_id=body.callId)
    if kind is EntryKind.METADATA:
        return Entry(term, index, kind, commit_index=Index(proto.metadataEntry.commitIndex))
    if kind is EntryKind.CONFIGURATION:
        conf = proto.configurationEntry
        peers = tuple(_peer_from_proto(peer) for peer in conf.peers)
        old_peers = tuple(_peer_from_proto(peer) for peer in conf.oldPeers)
        return Entry(term, index, kind, configuration=Configuration(peers, old_peers))
    raise DamagedRecord(f"log entry {index} of term {term} has an unknown kind")


def peer_to_proto(peer: Peer) -> ratis_pb2.RaftPeerProto:
    return ratis_pb2.RaftPeerProto(
        id=peer.id.encode(), address=peer.address, priority=peer.priority, startupRole=ratis_pb2.FOLLOWER
    )


def _peer_from_proto(proto: ratis_pb2.RaftPeerProto) -> Peer:
    return Peer(PeerId(proto.id.decode(errors="replace")), proto.address, proto.priority)
