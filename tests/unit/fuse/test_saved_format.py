"""The state that one version of a mount leaves for the next."""

from __future__ import annotations

import json
import os
import sys

import pytest

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.kernel import shared_memory
from pyalluxio.fuse.kernel.protocol import IN_HEADER, Op, Request
from pyalluxio.fuse.recovery import continuation
from pyalluxio.processes import mount_launch
from pyalluxio.runtime import system_calls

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
        launch.write(json.dumps({"format": 5}).encode())
        with pytest.raises(FailedPrecondition, match="has format 5, .* reads formats 1 to 4"):
            mount_launch.read_launch(launch.fileno())


def test_long_appends_outlive_the_process() -> None:
    """Their writer would get EIO. The last request may not have left the inbox."""
    descriptors = shared_memory.create()
    try:
        memory = shared_memory.SharedMemory(descriptors)
        requests = [Request(Op.WRITE, number, 2, 0, 0, 0, os.urandom(50_001)) for number in (1, 2, 3, 4)]
        for request in requests:
            data = IN_HEADER.pack(IN_HEADER.size + len(request.body), *request[:-1]) + request.body
            memory.inbox[: len(data)] = data
            memory.keep(request.id, len(data))
            memory.clear_inbox()
            if request is not requests[-1]:
                memory.keep_body(request)
            memory.drop(1)
        taken = shared_memory.SharedMemory(descriptors).take_over()
        assert [each.request for each in taken if each.is_whole] == requests[1:]
    finally:
        for descriptor in descriptors:
            os.close(descriptor)
