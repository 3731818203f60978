"""The state that one version of a mount leaves for the next."""

from __future__ import annotations

import json
import os
import sys

import pytest

from pyalluxio import system_calls
from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.kernel import shared_memory
from pyalluxio.fuse.recovery import continuation
from pyalluxio.processes import mount_launch

FIELDS_OF_FORMAT_1 = {
    Attributes: "file_id kind size_bytes mode owner group accessed_ms modified_ms is_complete ufs_fingerprint xattr",
    Copy: "length upload_id is_new is_copy appended_from is_sized_ahead is_closed_in_doubt number",
    continuation._Node: "id last_parent_id is_attached name inode lookups is_deleted is_unstored attributes copy",
    continuation._File: "id node_id user pid writes has_failed is_lock_exclusive is_published",
    continuation._Directory: "id node_id user first names",
}


def test_fields_are_only_added_at_the_end() -> None:
    """They are saved by position, so after an upgrade a size could be read as a file id."""
    shared_memory.require_format(1)
    for kind, names in FIELDS_OF_FORMAT_1.items():
        assert list(kind.__struct_fields__[: len(names.split())]) == names.split()


def test_release_0_3_cannot_continue_a_new_mount() -> None:
    """It reads only format 1, and would create files with mode 0666, since the kernel no longer applies the umask."""
    descriptors = shared_memory.create()
    try:
        assert int.from_bytes(os.pread(descriptors[0], 8, 0), sys.byteorder) > 1
    finally:
        for descriptor in descriptors:
            os.close(descriptor)


def test_another_format_is_refused_before_the_old_process_ends() -> None:
    with os.fdopen(system_calls.memfd_create("launch"), "wb", buffering=0) as launch:
        launch.write(json.dumps({"format": 3}).encode())
        with pytest.raises(FailedPrecondition, match="has format 3, .* reads formats 1 to 2"):
            mount_launch.read_launch(launch.fileno())
