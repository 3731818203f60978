"""The inode number that `stat` has shown for a name, just before the mount learned that the name has another file.

`stat` may be outdated, and an open is not. `cp`, `tar` and `install` compare the numbers that they get before and after
their open, and would skip a file that was replaced long before they began. The new file cannot simply take the old
number: the old file may live on under another name, and programs notice the rotation of a log by that change.

So only a thread that opens the new file right away, and has not seen its number, gets the former one, until it closes
the file. The holder of a newer lock does not, since its `stat` is current; locks of other programs make no difference.
Reads no clock.
"""

from __future__ import annotations

from dataclasses import dataclass, field

# The longest time that is expected between a program's `stat` and the end of its open, on a busy host.
OPENED_WITHIN_S = 5.0


@dataclass(slots=True)
class FormerNumber:
    """known_s  when the former file was last confirmed
    until_s  the end of the time in which an open may follow an outdated `stat`
    """

    node_id: int
    inode: int
    known_s: float
    until_s: float
    _informed: set[int] = field(default_factory=set)  # the threads that have seen the new number
    _openers: dict[int, int] = field(default_factory=dict)  # the threads that see the former one, by handle

    def is_in_use(self, now_s: float) -> bool:
        """Return whether the number depends on the thread, so that the kernel must ask for each `stat`."""
        return now_s < self.until_s or bool(self._openers)

    def note_open(self, handle_id: int, pid: int, now_s: float) -> None:
        if pid in self._openers.values() or (now_s < self.until_s and pid not in self._informed):
            self._openers[handle_id] = pid

    def note_close(self, handle_id: int) -> None:
        self._openers.pop(handle_id, None)

    def note_stat(self, pid: int, now_s: float) -> bool:
        """Return whether a thread's `stat` shows the former number."""
        if pid in self._openers.values():
            return True
        if now_s < self.until_s:
            self._informed.add(pid)
        return False
