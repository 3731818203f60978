"""Statuses as the client reads them from messages."""

from __future__ import annotations

import pytest

from pyalluxio.client.file_info import file_info
from pyalluxio.wire.gen import file_system_master_pb2 as messages


@pytest.mark.parametrize(
    ("sent", "read", "value"),
    [
        ("fileId", "file_id", 7),
        ("name", "name", "x"),
        ("path", "path", "x"),
        ("folder", "is_directory", True),
        ("length", "length", 7),
        ("mode", "mode", 7),
        ("owner", "owner", "x"),
        ("group", "group", "x"),
        ("completed", "is_completed", True),
        ("persistenceState", "persistence_state", "x"),
        ("persisted", "is_persisted", True),
        ("pinned", "is_pinned", True),
        ("mediumType", "pinned_media", ("x",)),
        ("cacheable", "is_cacheable", True),
        ("mountPoint", "is_mount_point", True),
        ("mountId", "mount_id", 7),
        ("ufsPath", "ufs_path", "x"),
        ("ufsFingerprint", "ufs_fingerprint", "x"),
        ("blockSizeBytes", "block_size_bytes", 7),
        ("blockIds", "block_ids", (7,)),
        ("creationTimeMs", "creation_time_ms", 7),
        ("lastModificationTimeMs", "last_modification_time_ms", 7),
        ("lastAccessTimeMs", "last_access_time_ms", 7),
        ("ttl", "ttl_ms", 7),
        ("ttlAction", "ttl_action", "FREE"),
        ("replicationMin", "replication_min", 7),
        ("replicationMax", "replication_max", 7),
        ("inAlluxioPercentage", "in_alluxio_percentage", 7),
        ("inMemoryPercentage", "in_memory_percentage", 7),
        ("xattr", "xattr", {"x": b"y"}),
    ],
)
def test_each_field_arrives_under_its_own_name(sent: str, read: str, value: object) -> None:
    """The fields are passed by position: a new one in the middle would shift all later ones."""
    empty = file_info(messages.FileInfo())._asdict()
    assert file_info(messages.FileInfo(**{sent: value}))._asdict() == empty | {read: value}
