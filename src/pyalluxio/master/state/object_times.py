"""Up to which time an object is the one that its file knows, if their hashes are equal.

A job that writes `_SUCCESS` again changes only the object's time, and programs wait for exactly that. But the cluster's
own uploads and renames also make an object younger than its file, and must not change the file's time: `make` and
`rsync` would take it for a new version. So they record their own time, in `STORED_AT`. `ops/rewritten_objects.py` has
the changes.
"""

from __future__ import annotations

from collections.abc import Mapping

from pyalluxio.master.state.intents import STORED_AT

ROUNDING_MS = 1000  # a HEAD reports whole seconds, and a listing may not


def stored_at_ms(xattr: Mapping[str, bytes] | None) -> int:
    """Return the time in `STORED_AT`; 0 if there is none."""
    text = xattr.get(STORED_AT, b"") if xattr else b""
    return int(text) if text.isdigit() and len(text) < 16 else 0


def known_upto_ms(modified_ms: int, xattr: Mapping[str, bytes] | None) -> int:
    """Return the latest time of an object that needs no change of its file."""
    return max(modified_ms, stored_at_ms(xattr)) + ROUNDING_MS
