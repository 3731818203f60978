"""Which client writes the file at a path: official clients only send the path to request blocks or complete it.

When a second client replaces a file that is still being written, the first one continues with the same path and would
write into the new file. Their connections distinguish them: a client process has one to the master. After a fail-over
or a reconnect the master cannot know this, and allows the calls, as 2.9 does.
"""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.server.handlers import Call

PATHS_MAX = 10_000
REPLACED_MAX = 16


class _Writer(Struct):
    """The connection that created the incomplete file at a path, and those whose files it replaced."""

    peer: str
    replaced: tuple[str, ...] = ()


class Writers:
    """The writers of the latest incomplete files."""

    def __init__(self) -> None:
        self._by_path: BoundedMap[str, _Writer] = BoundedMap(PATHS_MAX)

    def created(self, path: str, call: Call) -> None:
        """Record that a client has created a file."""
        peer = _peer(call)
        before = self._by_path.pop(path, None)
        if not peer:
            return
        earlier = () if before is None else (before.peer, *before.replaced)
        self._by_path[path] = _Writer(peer, tuple(each for each in earlier if each != peer)[:REPLACED_MAX])

    def check(self, path: str, call: Call) -> None:
        """Refuse a call of a client whose file at the path was replaced.

        Raises:   FileDoesNotExist.
        """
        writer = self._by_path.get(path)
        if writer is not None and writer.replaced and _peer(call) in writer.replaced:
            raise FileDoesNotExist(f'File "{path}" was replaced by another client while it was being written.')

    def completed(self, path: str) -> None:
        """Record that the file at a path is complete. Writers of replaced files are still refused."""
        writer = self._by_path.get(path)
        if writer is not None and not writer.replaced:
            del self._by_path[path]


def _peer(call: Call) -> str:
    return "" if call.caller is None else call.caller.peer()
