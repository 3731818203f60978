"""The blocks of objects without inodes. No master knows them, so the store itself sums them by folder.

The path of such an object never changes, since a rename first gives it an inode. So counters are enough here, where the
leader needs a census. Folders are written as `top_folder` returns them.
"""

from __future__ import annotations

from collections import Counter
from functools import lru_cache
from typing import Any, cast

from pyalluxio.worker.store.file_ids import GROUP_BITS, FileIds


def top_folder(path: str, mount_point: str) -> str:
    """Return the folder right below its mount point that has a file: "/m/a" for "/m/a/b/f", and "/m/" for "/m/f"."""
    base = mount_point.removesuffix("/")
    name, slash, _ = path[len(base) + 1 :].partition("/")
    return _joined(base, name if slash else "")


@lru_cache(maxsize=4096)  # so that the files of a folder share one string
def _joined(base: str, name: str) -> str:
    return f"{base}/{name}"


def mount_point_of(folder: str) -> str:
    """Return the mount point of a `top_folder`."""
    return folder.rpartition("/")[0] or "/"


class WithheldBlocks(FileIds):
    """Ids of blocks, cached or not, each with its folder. The sums are of what is cached.

    block_count   of whole blocks
    change_count  rises whenever a sum changes
    """

    def __init__(self) -> None:
        super().__init__()
        self._folders = cast("dict[int, dict[int, Any]]", self._groups)
        self.block_count = self.change_count = 0
        self.folder_bytes: Counter[str] = Counter()
        self.mount_bytes: Counter[str] = Counter()

    def add(self, block_id: int, folder: str) -> None:
        self.add_all((block_id,))
        self._folders[block_id >> GROUP_BITS][block_id] = folder

    def folder_of(self, block_id: int) -> str:
        """Return "" for a block that is not withheld."""
        group = self._folders.get(block_id >> GROUP_BITS)
        return "" if group is None else group.get(block_id, "")

    def count(self, block_id: int, more_blocks: int, more_bytes: int) -> None:
        """Follow a change of what is cached of a block, if it is withheld."""
        if folder := self.folder_of(block_id):
            self.block_count += more_blocks
            self.change_count += 1
            for sums, key in ((self.folder_bytes, folder), (self.mount_bytes, mount_point_of(folder))):
                if total := sums.get(key, 0) + more_bytes:
                    sums[key] = total
                else:
                    sums.pop(key, None)
