"""Text for a new file, which is written from start to end."""

from __future__ import annotations

import codecs
import io
import sys
from typing import Any

# Python writes no byte order mark where it cannot seek, and then refuses to read the text.
_WITH_MARK = frozenset({"utf-16", "utf-32"})


class NewText(io.TextIOWrapper):
    """What Python's own `open` returns, except that a file that the program does not close never becomes complete."""

    def __init__(
        self, file: Any, encoding: str | None = None, errors: str | None = None, newline: str | None = None
    ) -> None:
        name = codecs.lookup(encoding).name if encoding else ""
        if name in _WITH_MARK:
            super().__init__(file, f"{name}-{sys.byteorder[0]}e", errors, newline)
            self.write("\ufeff")
        else:
            super().__init__(file, encoding, errors, newline)

    def close(self) -> None:
        """Close the file. A forked child may do that: `discard_on_error` looks for this method among its callers."""
        super().close()

    def __del__(self) -> None:
        return  # Python would flush and close here; the file below notices that it was not closed
