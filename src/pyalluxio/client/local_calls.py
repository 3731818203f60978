"""Calls that a local file system has and the client's own interface lacks: replacing by rename, removing attributes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import journal_file_pb2

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem


async def replace(fs: AsyncFileSystem, source: FileInfo, target: str) -> None:
    """Rename a file over another one in one step. Official masters delete the other one first.

    Raises:   AlreadyExists: the target is a directory.
    """
    paths.require_name(target)
    defaults = fs.context.defaults_at(target)
    wanted = pb.RenamePOptions(
        persist=defaults.persist_on_rename or source.persistence_state != "NOT_PERSISTED",
        s3SyntaxOptions=pb.S3SyntaxOptions(overwrite=True),
        replaceFile=True,
        # The master gives the file the TTL of the request.
        commonOptions=options.common(defaults, ttl_ms=source.ttl_ms, ttl_action=source.ttl_action, with_id=True),
    )
    await fs.context.master.rename(source.path, target, wanted)


async def remove_xattr(fs: AsyncFileSystem, path: str, *names: str) -> None:
    """Remove extended attributes; names that the path does not have are ignored."""
    wanted = options.set_attribute(fs.context.defaults_at(path))
    wanted.xattr.update(dict.fromkeys(names, b""))
    wanted.xattrUpdateStrategy = journal_file_pb2.DELETE_KEYS
    await fs.context.master.set_attribute(path, wanted)
