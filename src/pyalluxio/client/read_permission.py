"""The check of a file's read permission, for programs that serve files to others."""

from __future__ import annotations

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem


async def require_readable(fs: AsyncFileSystem, status: FileInfo, user: str) -> None:
    """Raise PermissionDenied unless a user may read a file. As in 2.9, the leader does not check that for an open."""
    needed = 0o400 if status.owner == user else 0o044
    if status.mode & needed != needed or status.has_extended_acl:
        await fs.check_access(status.path, "r--")
