"""Completes a listing without ids by what the workers have said about the objects that they own."""

from __future__ import annotations

from typing import Any

from pyalluxio.client.file_info import FileInfo, block_info
from pyalluxio.wire.gen.common_pb2 import BlockInfo


def with_percentages(files: list[FileInfo], reply: Any) -> list[FileInfo]:
    """Return the files of a response after applying its `cachedObjects`."""
    if not reply.cachedObjects:
        return files
    from pyalluxio.wire.gen.lease_pb2 import CachedObjects

    by_path = {file.path: file for file in files}
    for cached in map(CachedObjects.FromString, reply.cachedObjects):
        places = BlockInfo()
        for location in cached.locations:
            places.locations.add().ParseFromString(location)
        block = block_info(places)
        rows = zip(cached.paths, cached.heldBytes, cached.lengths, cached.directories, strict=True)
        for number, (path, held_bytes, length, directory) in enumerate(rows):
            file, percentage = by_path[path], held_bytes * 100 // length
            blocks = file.blocks
            if block.locations and held_bytes == length:
                locations = (*(blocks[0].locations if blocks else ()), block.locations[directory])
                blocks = (block._replace(block_id=cached.blockIds[number], length=length, locations=locations),)
            by_path[path] = file._replace(
                in_alluxio_percentage=max(file.in_alluxio_percentage, percentage),
                in_memory_percentage=max(file.in_memory_percentage, percentage * cached.areInTopTier[directory]),
                blocks=blocks,
            )
    return list(by_path.values())
