"""Encodes and decodes journal entries, as `alluxio.proto.journal.JournalEntry`.

    batch            = JournalEntry{ journal_entries(39): [inner, inner, …] }      the data of one Raft log entry
    inner            = JournalEntry{ sequence_number(1), <one payload field>, operationId(52) }
    primacy marker   = JournalEntry{ sequence_number(1) < 0 }                      a separate log entry

Rule 1: fields are written in the order of their numbers, as protobuf for Java writes them.
Rule 2: a payload that this version does not know stops the reader: skipping it would make this member's state differ.
Rule 3: batches inside batches are read, but never written.

Protobuf does the parsing; for each class, one compiled function then reads the fields from its message in a straight
line: 11 us of CPU time for a file's entry instead of 18, including parsing. Encoding uses another such function,
without protobuf: building a message in order to serialize it takes several times as long. These run for every write of
the cluster, decoding on each standby. A test compares the bytes with protobuf's.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Any, cast

from google.protobuf.message import DecodeError, Message
from google.protobuf.unknown_fields import UnknownFieldSet
from msgspec import Struct

from pyalluxio.errors import JournalCorrupt
from pyalluxio.journal import entries as e
from pyalluxio.wire.fields import dict_of
from pyalluxio.wire.gen.acl_pb2 import AccessControlList, AclActions, AclEntry, NamedAclActions
from pyalluxio.wire.gen.common_pb2 import BlockLocation
from pyalluxio.wire.gen.journal_file_pb2 import StringPairEntry
from pyalluxio.wire.gen.journal_pb2 import JournalEntry

_SEQUENCE, _OPERATION = 1, 52
_SEQUENCE_TAG = b"\x08"  # field 1, varint
_BATCH_TAG = b"\xba\x02"  # field 39, length-delimited
_OPERATION_TAG = b"\xa2\x03"  # field 52, length-delimited
_NOT_PAYLOADS = {"sequence_number", "operationId", "journal_entries"}
# The bytes of a field's recent values are kept, except for these, which rarely repeat, and for other texts than these.
_UNIQUE = {"id", "block_id"}
_RECURRING_TEXTS = {"persistence_state"}
_RECENT_VALUES_MAX = 256


def encode_batch(entries: Iterable[e.Entry], first_sequence_number: int) -> bytes:
    """Return the data of one Raft log entry: the entries, numbered from `first_sequence_number` on."""
    return b"".join([encode_part(entry, number) for number, entry in enumerate(entries, first_sequence_number)])


def encode_part(entry: e.Entry, sequence_number: int) -> bytes:
    """Return one entry as a part of a batch; a batch is its parts, one after the other."""
    data = encode(entry, sequence_number)
    return _BATCH_TAG + _varint(len(data)) + data


def encode(entry: e.Entry, sequence_number: int | None = None) -> bytes:
    """Return one JournalEntry; entries in backups and snapshots have no number."""
    payload_codec = _BY_CLASS.get(type(entry))
    if payload_codec is None:
        assert isinstance(entry, e.CatalogEntry), f"{type(entry).__name__} is not a journal entry"
        payload, frame = entry.payload, _frame_of(_number_of(entry.variant))
    else:
        payload, frame = payload_codec.encode(entry), payload_codec.frame
    head = b"" if sequence_number is None else _SEQUENCE_TAG + _varint(sequence_number)
    operation_id = getattr(entry, "operation_id", None)
    if operation_id is None:
        return b"".join((head, frame, _varint(len(payload)), payload))
    return b"".join(
        (head, frame, _varint(len(payload)), payload, _OPERATION_TAG, _sized(_operation_bytes(operation_id)))
    )


def decode_batch(data: bytes) -> list[tuple[int, e.Entry | e.PrimacyMarker]]:
    """Return (sequence number, entry) of all entries in one log entry, in order, with nested batches flattened.

    An entry without payload and with a number >= 0 is left out: it has no meaning and does not use a number.
    Raises:   JournalCorrupt: the bytes are not a JournalEntry, or have a payload that this version does not know.
    """
    decoded: list[tuple[int, e.Entry | e.PrimacyMarker]] = []
    # Batches are queued here, not on the call stack: the log may nest them to any depth.
    waiting = [_parse(data)]
    while waiting:
        message = waiting.pop()
        if message.journal_entries:
            waiting.extend(reversed(message.journal_entries))
            continue
        entry = _entry_of(message)
        if entry is not None:
            decoded.append((message.sequence_number, entry))
        elif message.sequence_number < 0:
            decoded.append((message.sequence_number, e.PrimacyMarker()))
    return decoded


def decode(data: bytes) -> tuple[int | None, e.Entry]:
    """Return (sequence number or None, entry) of one JournalEntry that is not a batch, as in a backup.

    Raises:   JournalCorrupt: the bytes are not a JournalEntry, or have no payload, or one that this version does not
              know.
    """
    message = _parse(data)
    if message.journal_entries:
        raise JournalCorrupt(f"A journal entry of {len(data)} bytes is a batch of others. Its file is damaged.")
    entry = _entry_of(message)
    if entry is None:
        raise JournalCorrupt(f"A journal entry of {len(data)} bytes has no payload. Its file is damaged.")
    return (message.sequence_number if message.HasField("sequence_number") else None), entry


def _parse(data: bytes) -> JournalEntry:
    try:
        return JournalEntry.FromString(data)
    except DecodeError as error:
        raise JournalCorrupt(f"A log entry of {len(data)} bytes is not a journal entry: {error}.") from error


def _entry_of(message: JournalEntry) -> e.Entry | None:
    entry: e.Entry | None = None
    operation_id: e.OperationId | None = None
    for field, value in message.ListFields():
        number = field.number  # an int attribute; `name` creates a new string each time
        if number == _SEQUENCE:
            continue
        if number == _OPERATION:
            operation_id = e.OperationId(value.mostSignificantBits, value.leastSignificantBits)
            continue
        if entry is not None:
            raise JournalCorrupt(
                f"Journal entry {message.sequence_number} has both {field.name} and {type(entry).__name__}. "
                "Take this member's journal from another member."
            )
        payload_codec = _BY_NUMBER.get(number)
        if payload_codec is None:
            entry = e.CatalogEntry(field.name, value.SerializeToString())
            continue
        try:
            entry = payload_codec.decode(value)
        except TypeError as error:  # see `_texts`
            raise JournalCorrupt(
                f"Journal entry {message.sequence_number} has a text in {field.name} that is not UTF-8. Its file is "
                "damaged."
            ) from error
    if entry is None:
        unknown_fields: Any = UnknownFieldSet(message)
        unknown = [field.field_number for field in unknown_fields]
        if unknown:
            raise JournalCorrupt(
                f"Journal entry {message.sequence_number} has field {unknown[0]}, which this version does not know. "
                "Start the version that wrote it."
            )
    elif operation_id is not None and hasattr(entry, "operation_id"):
        entry.operation_id = operation_id
    return entry


# --- payloads: one codec per class, made from the class and the message's descriptor ---------------------------------


class _PayloadCodec:
    """Converts between one class and the message of a payload field; `frame` is the payload's tag in JournalEntry."""

    def __init__(self, cls: type[Struct], field: Any) -> None:
        self.cls = cls
        self.frame = _frame_of(field.number)
        attributes = {_snake_case(each.name): each for each in field.message_type.fields}
        # Compiled now: a standby has not encoded anything yet, and would lose time when it becomes leader.
        self.encode = _compiled_encoder(attributes)
        self.decode = _compiled_decoder(cls, attributes)


_ACTION_NUMBERS: tuple[tuple[Any, ...], ...] = tuple(
    tuple(number for number, bit in ((0, 4), (1, 2), (2, 1)) if bits & bit) for bits in range(8)
)
_ACTION_BITS = (4, 2, 1)


@lru_cache(maxsize=4096)
def _acl_bytes(acl: e.AccessControlList) -> bytes:
    """Return the message of an ACL; cached, since most inodes have one of a few ACLs."""
    message = AccessControlList(
        owningUser=acl.owning_user,
        owningGroup=acl.owning_group,
        userActions=[_named_message(named) for named in acl.user_actions],
        groupActions=[_named_message(named) for named in acl.group_actions],
        isDefault=acl.is_default,
        isEmpty=acl.is_empty,
    )
    if acl.mask_actions is not None:
        message.maskActions.SetInParent()
        message.maskActions.actions.extend(_ACTION_NUMBERS[acl.mask_actions])
    if acl.other_actions is not None:
        message.otherActions.SetInParent()
        message.otherActions.actions.extend(_ACTION_NUMBERS[acl.other_actions])
    return message.SerializeToString()


def _named_message(named: e.NamedActions) -> NamedAclActions:
    return NamedAclActions(name=named.name, actions=AclActions(actions=_ACTION_NUMBERS[named.actions]))


def _acl_of(message: AccessControlList) -> e.AccessControlList:
    return _acl_of_bytes(message.SerializeToString())


@lru_cache(maxsize=4096)
def _acl_of_bytes(data: bytes) -> e.AccessControlList:
    message = AccessControlList.FromString(data)
    _texts([message.owningUser, message.owningGroup, *(n.name for n in (*message.userActions, *message.groupActions))])
    return e.AccessControlList(
        owning_user=message.owningUser,
        owning_group=message.owningGroup,
        user_actions=tuple(e.NamedActions(n.name, _bits_of(n.actions.actions)) for n in message.userActions),
        group_actions=tuple(e.NamedActions(n.name, _bits_of(n.actions.actions)) for n in message.groupActions),
        other_actions=_bits_of(message.otherActions.actions) if message.HasField("otherActions") else None,
        mask_actions=_bits_of(message.maskActions.actions) if message.HasField("maskActions") else None,
        is_default=message.isDefault,
        is_empty=message.isEmpty,
    )


def _texts(values: Iterable[str]) -> tuple[str, ...]:
    """Return texts; raise TypeError for one that is not UTF-8, which protobuf returns as bytes.

    Adding an empty text is the cheapest check, so this module does that to every text that it reads.
    """
    return tuple([value + "" for value in values])


def _text_map(field: Any) -> dict[str, str]:
    return {key + "": value + "" for key, value in _bytes_map(field).items()}


def _bytes_map(field: Any) -> dict[str, Any]:
    try:
        found: dict[str, Any] = dict_of(field)
    except (UnicodeError, LookupError) as error:
        raise TypeError("a key is not UTF-8") from error
    _texts(found)
    return found


def _bits_of(actions: Iterable[int]) -> int:
    bits = 0
    for number in actions:
        bits |= _ACTION_BITS[number]
    return bits


def _acl_entry_bytes(entry: e.AclEntry) -> bytes:
    return AclEntry(
        type=cast("Any", entry.type.value),
        subject=entry.subject,
        actions=_ACTION_NUMBERS[entry.actions],
        isDefault=entry.is_default,
    ).SerializeToString()


def _acl_entries_of(messages: Iterable[Any]) -> tuple[e.AclEntry, ...]:
    return tuple(e.AclEntry(e.AclEntryType(m.type), m.subject + "", _bits_of(m.actions), m.isDefault) for m in messages)


def _pair_bytes(pair: tuple[str, str]) -> bytes:
    return StringPairEntry(key=pair[0], value=pair[1]).SerializeToString()


def _pairs_of(messages: Iterable[Any]) -> tuple[tuple[str, str], ...]:
    return tuple((m.key + "", m.value + "") for m in messages)


# Payload fields that are not just a number or a text, by message type: how to write and read them.
_COMPOUND: dict[str, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    "alluxio.proto.shared.AccessControlList": (_acl_bytes, _acl_of),
    "alluxio.proto.shared.AclEntry": (_acl_entry_bytes, _acl_entries_of),
    "alluxio.proto.journal.StringPairEntry": (_pair_bytes, _pairs_of),
    "alluxio.grpc.BlockLocation": (bytes, BlockLocation.SerializeToString),
}
_ENUMS: dict[str, Callable[[Any], Any]] = {
    "alluxio.proto.journal.PTtlAction": {kind.value: kind for kind in e.TtlAction}.__getitem__,
    "alluxio.proto.journal.PSetAclAction": {kind.value: kind for kind in e.SetAclAction}.__getitem__,
    "alluxio.proto.journal.UfsMode": {kind.value: kind for kind in e.UfsMode}.__getitem__,
    "alluxio.proto.journal.XAttrUpdateStrategy": {kind.value: kind for kind in e.XAttrStrategy}.__getitem__,
    "alluxio.proto.journal.PJobState": {kind.value: kind for kind in e.JobState}.__getitem__,
}


def _snake_case(name: str) -> str:
    """Return the attribute for a message's field name: `ttlAction` is `ttl_action`, and `xAttr` is `xattr`."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name.replace("xAttr", "xattr")).lower()


def _payload_codec(field: Any) -> _PayloadCodec | None:
    """Return the codec of one payload field of JournalEntry; None for those of the catalogue, which stay bytes."""
    cls: type[Struct] | None = getattr(e, field.message_type.name, None)
    return None if cls is None else _PayloadCodec(cls, field)


class _FieldBytes(dict[Any, bytes]):
    """The bytes of one field, with its tag, by recent values; None has none. Most values repeat from entry to entry."""

    __slots__ = ("_tag", "_write")

    def __init__(self, tag: bytes, write: Callable[[Any], bytes]) -> None:
        super().__init__()
        self._tag = tag
        self._write = write

    def __missing__(self, value: Any) -> bytes:
        if len(self) >= _RECENT_VALUES_MAX:
            self.clear()
        data = self[value] = b"" if value is None else self._tag + self._write(value)
        return data


def _compiled_encoder(attributes: dict[str, Any]) -> Callable[[Any], bytes]:
    """Return a function that writes an entry's fields in the order of their numbers; None and () are left out.

    For example:          def encode(entry):
                              return b"".join((
                                  b"" if (value := entry.id) is None else b"\\x08" + write_id(value),
                                  recent_parent_id[entry.parent_id],
                                  …
                              ))
    """
    parts: list[str] = []
    known: dict[str, Any] = {"sized": _sized}
    for attribute, field in sorted(attributes.items(), key=lambda item: item[1].number):
        tag = _tag(field)
        if field.message_type is not None and field.message_type.GetOptions().map_entry:
            items = f"[{tag!r} + sized({_map_item(field)}) for item in value.items()]"
            parts.append(f'b"".join({items}) if (value := entry.{attribute}) else b""')
            continue
        write = known[f"write_{attribute}"] = _writer(field)
        if _is_repeated(field):
            items = f"[{tag!r} + write_{attribute}(item) for item in value]"
            parts.append(f'b"".join({items}) if (value := entry.{attribute}) else b""')
        elif attribute in _UNIQUE or (field.type == field.TYPE_STRING and attribute not in _RECURRING_TEXTS):
            parts.append(f'b"" if (value := entry.{attribute}) is None else {tag!r} + write_{attribute}(value)')
        else:
            known[f"recent_{attribute}"] = _FieldBytes(tag, write)
            parts.append(f"recent_{attribute}[entry.{attribute}]")
    exec(f'def encode(entry):\n    return b"".join([{", ".join(parts)}])', known)
    return known["encode"]  # type: ignore[no-any-return]


def _writer(field: Any) -> Callable[[Any], bytes]:
    """Return the function that encodes one value of a field, without its tag."""
    if field.message_type is not None:
        write, _ = _COMPOUND[field.message_type.full_name]
        return lambda value: _sized(write(value))
    return _text_bytes if field.type == field.TYPE_STRING else _varint


def _compiled_decoder(cls: type[Struct], attributes: dict[str, Any]) -> Callable[[Message], Any]:
    """Return a function that converts a message to an entry.

    A missing field gets the class's default, or if there is none, protobuf's, converted to the class's type.

    For example:          def decode(m):
                              return cls(m.id, read_ttl_action(m.ttlAction),
                                         m.path if m.HasField("path") else default_path, …)
    """
    names = cls.__struct_fields__
    surplus = set(attributes) - set(names)
    assert not surplus, f"{cls.__name__} has no place for {surplus}"
    # The defaults are those of the last fields.
    defaults = dict(zip(reversed(names), reversed(cls.__struct_defaults__), strict=False))
    known: dict[str, Any] = {"cls": cls}
    arguments: list[str] = []
    for position, name in enumerate(names):
        field = attributes.get(name)
        if field is None:
            continue
        value = f"m.{field.name}"
        read = _reader(field)
        if read is not None:
            known[f"read_{name}"] = read
            value = f"read_{name}({value})"
        elif field.type == field.TYPE_STRING:
            value += ' + ""'
        if name in defaults or field.message_type is not None:
            known[f"default_{name}"] = defaults.get(name)
            is_given = f"m.{field.name}" if _is_repeated(field) else f'm.HasField("{field.name}")'
            value = f"{value} if {is_given} else default_{name}"
        arguments.append(value if len(arguments) == position else f"{name}={value}")
    exec(f"def decode(m):\n    return cls({', '.join(arguments)})", known)
    return known["decode"]  # type: ignore[no-any-return]


def _map_item(field: Any) -> str:
    """Return the expression for one pair of a map: a message of key (1) and value (2), texts or bytes."""
    value = field.message_type.fields_by_name["value"]
    encoded = "item[1]" if value.type == value.TYPE_BYTES else "item[1].encode()"
    return f'b"\\x0a" + sized(item[0].encode()) + b"\\x12" + sized({encoded})'


def _is_repeated(field: Any) -> bool:
    """Return whether a field is a list or map. protobuf 5.29 and 6.30 have only `label`, which version 7 lacks."""
    return bool(field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED)


def _tag(field: Any) -> bytes:
    """Return the tag of a field: its number, and whether a length follows."""
    is_varint = field.type in (field.TYPE_INT32, field.TYPE_INT64, field.TYPE_BOOL, field.TYPE_ENUM)
    assert is_varint or field.message_type or field.type == field.TYPE_STRING, f"{field.full_name} has a new type"
    return _varint(field.number << 3 | (0 if is_varint else 2))


def _reader(field: Any) -> Callable[[Any], Any] | None:
    """Return the function that converts a field's value to an attribute; None if they are equal."""
    if field.message_type is not None:
        if not field.message_type.GetOptions().map_entry:
            return _COMPOUND[field.message_type.full_name][1]
        return _text_map if field.message_type.fields_by_name["value"].type == field.TYPE_STRING else _bytes_map
    if field.enum_type is not None:
        return _ENUMS[field.enum_type.full_name]
    if not _is_repeated(field):
        return None
    return _texts if field.type == field.TYPE_STRING else tuple


def _operation_bytes(operation_id: e.OperationId) -> bytes:
    most, least = operation_id
    return b"".join((b"\x08", _varint(most), b"\x10", _varint(least)))


def _sized(data: bytes) -> bytes:
    length = len(data)
    return (_LAST[length] if length < 1 << 14 else _varint(length)) + data


def _text_bytes(text: str) -> bytes:
    length = len(data := text.encode())
    return (_LAST[length] if length < 1 << 14 else _varint(length)) + data


def _varint(value: int) -> bytes:
    """Return protobuf's encoding of an int64, composed of pieces of 14 bits; a negative number takes ten bytes.

    It runs for every field of every write, in half the time of `wire.frames.varint`; creating its tables takes 2 ms.
    """
    if 0 <= value < 1 << 14:
        return _LAST[value]
    if 0 <= value < 1 << 28:
        return _MORE[value & 16383] + _LAST[value >> 14]
    if 0 <= value < 1 << 42:
        return _MORE[value & 16383] + _MORE[value >> 14 & 16383] + _LAST[value >> 28]
    if value == -1:
        return _MINUS_ONE
    assert -(1 << 63) <= value < 1 << 63, f"{value} does not fit a field of 64 bits"
    value &= 0xFFFF_FFFF_FFFF_FFFF
    low = _MORE[value & 16383] + _MORE[value >> 14 & 16383] + _MORE[value >> 28 & 16383]
    if value < 1 << 56:
        return low + _LAST[value >> 42]
    return low + _MORE[value >> 42 & 16383] + _LAST[value >> 56]


# Pieces of 14 bits: those followed by others, and last ones, where leading zeros are left out.
_ENDS = [bytes((value,)) for value in range(128)]
_GOES_ON = [bytes((value | 128,)) for value in range(128)]
_MORE = tuple([low + high for high in _GOES_ON for low in _GOES_ON])
_LAST = (*_ENDS, *[low + high for high in _ENDS[1:] for low in _GOES_ON])
_MINUS_ONE = b"\xff" * 9 + b"\x01"


def _frame_of(number: int) -> bytes:
    return _varint(number << 3 | 2)


def _number_of(variant: str) -> int:
    return JournalEntry.DESCRIPTOR.fields_by_name[variant].number


_BY_NUMBER: dict[int, _PayloadCodec] = {
    field.number: codec
    for field in JournalEntry.DESCRIPTOR.fields
    if field.name not in _NOT_PAYLOADS and (codec := _payload_codec(field)) is not None
}
_BY_CLASS: dict[type, _PayloadCodec] = {codec.cls: codec for codec in _BY_NUMBER.values()}
