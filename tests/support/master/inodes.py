"""Inodes for tests of the stores."""

from __future__ import annotations

from typing import Any

from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode import Inode


def inode(inode_id: int = 7, **changes: Any) -> Inode:
    values: dict[str, Any] = {
        "id": inode_id,
        "parent_id": 0,
        "name": f"n{inode_id}",
        "is_directory": False,
        "creation_time_ms": 1,
        "last_modified_ms": 2,
        "last_accessed_ms": 3,
        "acl": Acl("ann", "staff", 0o640),
        "persistence_state": "NOT_PERSISTED",
        **changes,
    }
    return Inode(**values)
