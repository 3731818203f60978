"""The JSON options of a file call as arguments of the Python client; pure. They are the wire's messages, in JSON."""

from __future__ import annotations

from typing import Any

from google.protobuf import json_format

from pyalluxio.errors import InvalidArgument
from pyalluxio.wire.gen import file_system_master_pb2 as pb

_TTL = {"ttl": "ttl_ms", "ttlAction": "ttl_action"}
_COPIES = {"replicationMin": "replication_min", "replicationMax": "replication_max"}
_LOADING = {"loadMetadataType": "load_metadata_type", "syncIntervalMs": "sync_interval_ms"}
_CREATING = {"recursive": "recursive", "mode": "mode", "writeType": "write_type", "xattr": "xattr", **_TTL}

# For each call its message, and the arguments for the fields that have an effect.
CALLS: dict[str, tuple[Any, dict[str, str]]] = {
    "create-directory": (pb.CreateDirectoryPOptions, {**_CREATING, "allowExists": "allow_exists"}),
    "create-file": (
        pb.CreateFilePOptions,
        {
            **_CREATING,
            **_COPIES,
            "blockSizeBytes": "block_size_bytes",
            "overwrite": "overwrite",
            "persistenceWaitTime": "persistence_wait_ms",
            "replicationDurable": "replication_durable",
        },
    ),
    "delete": (pb.DeletePOptions, {"recursive": "recursive", "alluxioOnly": "alluxio_only", "unchecked": "unchecked"}),
    "exists": (pb.ExistsPOptions, {"loadMetadataType": "load_metadata_type"}),
    "free": (pb.FreePOptions, {"recursive": "recursive", "forced": "forced"}),
    "get-status": (pb.GetStatusPOptions, _LOADING),
    "list-status": (pb.ListStatusPOptions, {**_LOADING, "recursive": "recursive"}),
    "mount": (pb.MountPOptions, {"readOnly": "read_only", "shared": "shared", "properties": "properties"}),
    "open-file": (pb.OpenFilePOptions, {"readType": "read_type"}),
    "rename": (pb.RenamePOptions, {}),
    "set-attribute": (
        pb.SetAttributePOptions,
        {
            **{name: name for name in ("owner", "group", "mode", "pinned", "recursive", "xattr")},
            **_TTL,
            **_COPIES,
            "pinnedMedia": "pinned_media",
        },
    ),
    "unmount": (pb.UnmountPOptions, {}),
}


class InvalidOptions(InvalidArgument):
    """The body is not the JSON of this call's options."""


def of(call: str, body: bytes) -> dict[str, Any]:
    """Return the arguments for the options that are set. Raises InvalidOptions."""
    kind, names = CALLS[call]
    message = kind()
    try:
        text = body.decode("utf-8-sig").strip()
        if text not in ("", "null"):
            json_format.Parse(text, message)
    except (json_format.ParseError, UnicodeDecodeError) as error:
        raise InvalidOptions(f"Invalid options of {call}: {error}") from None
    given = [*message.ListFields(), *message.commonOptions.ListFields()]
    return {names[field.name]: _plain(field, value) for field, value in given if field.name in names}


def _plain(field: Any, value: Any) -> Any:
    if field.name == "mode":  # the wire counts bits from 1
        return (value.ownerBits - 1) << 6 | (value.groupBits - 1) << 3 | (value.otherBits - 1)
    if field.enum_type is not None:
        return field.enum_type.values_by_number[value].name
    if field.message_type is not None:
        return dict(value)
    return value if isinstance(value, int | str) else list(value)
