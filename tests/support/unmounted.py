"""The parts of a mount in the test's process, without a kernel or a supervisor."""

from __future__ import annotations

from types import SimpleNamespace

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.options import MountOptions


class CachelessKernel(KernelChannel):
    """Replies go to the descriptor, and notifications succeed without being sent."""

    def __init__(self, descriptor: int = -1) -> None:
        super().__init__(descriptor, SimpleNamespace(kernel_minor=protocol.MINOR_WITH_EXPIRE_ONLY))

    def expire(self, node_id: int) -> None:
        pass

    async def _notify(self, kind: int, *bodies: bytes) -> bool:
        return True


def unmounted_tree(
    fs: AsyncFileSystem, root: FileInfo, options: MountOptions, user: str = "", descriptor: int = -1
) -> Tree:
    """Return a tree whose copies no supervisor keeps."""
    return Tree(fs, root, options, CachelessKernel(descriptor), lambda *_: False, user=user)
