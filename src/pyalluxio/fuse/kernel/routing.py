"""Which process of a mount has which file. Pure.

A read-only mount may run as several processes, which are numbered from 0. Each name belongs to one of them, so all
lookups of a file lead to one node, and with it to one copy in the page cache. That process puts its number into the top
bits of the node's id, by which all further requests find it. The root belongs to process 0.

The owner of a name follows from the name and the owner of its directory. So the files of one directory are spread, and
so are equal names in many directories; and the owner of a path is known without any lookup.
"""

from __future__ import annotations

from zlib import crc32

NUMBER_SHIFT = 58
PROCESSES_MAX = 1 << (64 - NUMBER_SHIFT)
# A CRC is linear, so without this the owner of `17/17.wav` could depend on that of `17` in a way that leaves some idle.
_MIXER = 0x9E3779B97F4A7C15


def owner_of_node(node_id: int) -> int:
    """Return the number of the process that has made a node."""
    return node_id >> NUMBER_SHIFT


def owner_of_name(directory_id: int, name: bytes | memoryview, process_count: int) -> int:
    """Return the number of the process that answers the lookups of a name."""
    return ((directory_id >> NUMBER_SHIFT) + (crc32(name) * _MIXER >> 32)) % process_count


def owner_of_path(relative_path: str, process_count: int) -> int:
    """Like `owner_of_name`, for a path from the mounted directory, such as `train/1.jpg`."""
    owner = 0
    for name in relative_path.encode().split(b"/"):
        owner = owner_of_name(owner << NUMBER_SHIFT, name, process_count)
    return owner
