"""Mount points in the namespace of the operations' tests."""

from __future__ import annotations

from pyalluxio.journal.entries import (
    PERSISTED,
    AddMountPointEntry,
    UpdateInodeDirectoryEntry,
    UpdateInodeEntry,
)
from tests.support.master.namespace import Namespace


def mount(namespace: Namespace, path: str, *, read_only: bool = False) -> None:
    info = namespace.directory(path)
    namespace.emit(
        UpdateInodeDirectoryEntry(info.file_id, mount_point=True),
        UpdateInodeEntry(info.file_id, persistence_state=PERSISTED),
        AddMountPointEntry(path, f"s3://bucket{path}", 77, read_only, False),
    )
