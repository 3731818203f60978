"""What the mount concludes about the kernel's page cache, whose hits it never sees. No I/O, and reads no clock.

Rule 1: the open of a small file brings its content along, if the kernel requested all of the last such file. That is
        remembered separately for files that it has read before, which it may still have, and for others.
Rule 2: if a file was read before and is now closed without a read, the page cache has served it. The program is taken
        to have read the same bytes again, as far as it had time to.
"""

from __future__ import annotations

from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX

# Of the contents that open files hold.
HELD_BYTES_MAX = 64 << 20
# About the speed of memory. A look at the footer of a large file must not count as a read of all of it.
BYTES_PER_S_MAX = 10e9


class PageCache:
    """The conclusions of one mount. `held_bytes` is kept up to date by its owner."""

    def __init__(self) -> None:
        self.held_bytes = 0
        self._is_read_whole = {False: True, True: False}  # by whether the file was read before

    def bytes_to_bring(self, node: Node | None) -> int:
        """Return the length of the content that an open should request, also for an unknown file; 0 for none."""
        size_bytes = DATA_BYTES_MAX if node is None else node.attributes.size_bytes
        fits = size_bytes <= DATA_BYTES_MAX and self.held_bytes < HELD_BYTES_MAX
        return size_bytes if fits and self._is_read_whole[node is not None and node.read_bytes > 0] else 0

    def note_close(self, node: Node, bytes_before: int, open_s: float) -> int:
        """Return how many bytes the page cache has probably served to a reader that was open for so long.

        bytes_before  the node's `read_bytes` when it was opened
        """
        size_bytes, read_bytes = node.attributes.size_bytes, node.read_bytes - bytes_before
        if 0 < size_bytes <= DATA_BYTES_MAX:
            self._is_read_whole[bytes_before > 0] = read_bytes >= size_bytes
        return 0 if read_bytes else min(bytes_before, size_bytes, int(open_s * BYTES_PER_S_MAX))
