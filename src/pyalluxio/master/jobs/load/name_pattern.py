"""Regular expressions for file names, with a matching time that is linear in the length of the name.

Python's own matching takes hours for some patterns, such as `(a+)+b`, and would block the master for all users. RE2
never backtracks, and takes at most 8 MB for a pattern.
"""

from __future__ import annotations

import re

from pyalluxio.errors import InvalidArgument

LENGTH_MAX = 500
# In RE2, `\d`, `\s` and `\w` match only ASCII. These are the characters that they match in Python.
_CLASSES = {"d": r"\p{Nd}", "s": r"\pZ\t-\r\x1c-\x1f\x85", "w": r"\pL\pN_"}
_ESCAPE = r"\\."
_SET_OR_ESCAPE = r"(?P<set>\[\^?\]?(?:[^]\\]|\\.)*\])|\\."


class NamePattern:
    """A pattern that a whole name has to match."""

    def __init__(self, text: str) -> None:
        """Raises:   InvalidArgument: the pattern is too large, wrong, or uses what is not supported."""
        import re2  # most masters never need it

        if len(text) > LENGTH_MAX:
            raise InvalidArgument(f"The name pattern has {len(text)} characters; the limit is {LENGTH_MAX}.")
        options = re2.Options()
        options.dot_nl = True
        options.never_capture = True
        options.log_errors = False
        try:
            self._compiled = re2.compile(re.sub(_SET_OR_ESCAPE, _for_all_scripts, text).encode(), options)
        except re2.error as error:
            raise InvalidArgument(
                f"The name pattern {text!r} is not supported: {error.args[0].decode(errors='replace')}. It may have "
                r"characters, . [abc] \d \w \s (a|b) and the repetitions * + ? {2,5}, with counts of up to 1,000."
            ) from None
        re2.purge()  # or it would keep the last 128 patterns

    def matches(self, name: str) -> bool:
        """Return whether the pattern matches the whole name; a byte that is not UTF-8 counts as `?`."""
        return self._compiled.fullmatch(name.encode(errors="replace")) is not None


def _for_all_scripts(part: re.Match[str]) -> str:
    """Return a set or an escape of a pattern, with the classes of `_CLASSES` spelled out."""
    if part["set"]:
        return re.sub(_ESCAPE, _in_set, part[0])
    letter = part[0][1]
    if letter.lower() not in _CLASSES:
        return part[0]
    return f"[{'^' if letter.isupper() else ''}{_CLASSES[letter.lower()]}]"


def _in_set(escape: re.Match[str]) -> str:
    letter = escape[0][1]
    if letter in "DSW":
        raise InvalidArgument(f"A name pattern cannot have {escape[0]} inside a set: write it as an alternative.")
    return _CLASSES.get(letter, escape[0])
