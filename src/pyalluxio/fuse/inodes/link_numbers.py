"""The inode numbers of the hard links that this mount has made. Reads no clock.

`git clone` compares the number of a new link with the one that it has seen at the source, which is often a link itself.
So a link shows the number of its source for good, as on a disk. No program is misled, since neither copy can be changed
in place while the other exists.

The number of an object follows from its name and version. So an equal object that later takes the source's name would
look like another name of the link. It gets the number that the link has left unused.
"""

from __future__ import annotations

from pyalluxio.fuse.inodes.attributes import Attributes, inode_number
from pyalluxio.fuse.rules.versions import NO_FILE_ID
from pyalluxio.runtime.bounded_map import BoundedMap

# A link takes up to three entries. Without them, a file keeps its number only until the kernel forgets its node.
NUMBERS_MAX = 50_000


class LinkNumbers:
    """Says which number the new node of a file shows."""

    def __init__(self) -> None:
        self._shown: BoundedMap[int, int] = BoundedMap(NUMBERS_MAX)  # by the number that a file would have

    def note_link(self, link: Attributes, source: Attributes, shown: int) -> None:
        """Note a new link to a file that is shown with a number."""
        self._shown[link.own_number] = shown
        if source.stable_id:
            self._shown[source.own_number] = link.own_number
        if source.file_id > NO_FILE_ID:
            self._shown[inode_number(source.file_id)] = shown

    def of(self, file: Attributes) -> int:
        """Return the number of a file."""
        own = file.own_number
        if not self._shown:
            return own
        return self._shown.get(inode_number(file.file_id)) or self._shown.get(own, own)
