"""The mode of `open`, such as `rb` or `xt`."""

from __future__ import annotations

import warnings
from typing import NamedTuple

from pyalluxio.errors import InvalidArgument

_ACTIONS = "rwx"
# From a warning to the program's call: here, `FileSystem.open`, and what shortens its tracebacks.
_CALLER = 4


class OpenMode(NamedTuple):
    """`action` is r (read), w (create or replace) or x (create)."""

    action: str
    is_text: bool


def open_mode(mode: str, *, has_text_options: bool) -> OpenMode:
    """Return what a mode means. Without `b` or `t` it is text if an encoding, for example, is given.

    Otherwise a file opened with `r`, `w` or `x` has bytes, which Python's own `open` does differently: this is
    deprecated.
    """
    letters = set(mode)
    action = "".join(letters & set(_ACTIONS))
    if len(letters) != len(mode) or len(action) != 1 or letters - {action} not in (set(), {"b"}, {"t"}):
        raise InvalidArgument(
            f'Mode "{mode}" is not one of rb, wb, xb, rt, wt, xt: files are written once, from start to end.'
        )
    if "b" in letters and has_text_options:
        raise InvalidArgument(
            f'Mode "{mode}" is for bytes, which have no encoding, errors or newline: use "{action}t".'
        )
    if mode == action and not has_text_options:
        warnings.warn(
            f'Mode "{mode}" opens the file for bytes, unlike in Python: write "{action}b" for bytes, "{action}t" for '
            "text.",
            DeprecationWarning,
            stacklevel=_CALLER,
        )
    return OpenMode(action, "t" in letters or (mode == action and has_text_options))
