"""`alluxio-env.sh`: the assignments of a shell file, read without running anything.

What counts: `NAME=value`, `NAME+=value`, `export` before either, several on a line, single and double quotes, also over
several lines, backslashes, comments, and `$NAME`, `${NAME}`, `${NAME:-text}` of variables known so far (an unknown one
is empty, as in a shell).

All else is skipped with a warning that names the line and the affected variables: commands, `$(…)`, and everything
between `if` and `fi`, `for` and `done`, or the braces of a function, since conditions are not evaluated. A variable
that a command would set is unknown in the lines below, too.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from pyalluxio.conf.problem import Problem

_ASSIGNMENT = re.compile(r"([A-Za-z_][A-Za-z0-9_]*)(\+?)=")
_REFERENCE = re.compile(r"\$(?:([A-Za-z_][A-Za-z0-9_]*)|\{([A-Za-z_][A-Za-z0-9_]*)(?::-([^{}]*))?\})")
_ASSIGNED = re.compile(r"(?:^|[\s;({])([A-Za-z_][A-Za-z0-9_]*)\+?=")
_QUOTED = re.compile(r"\\.|'[^']*'|\"(?:\\.|[^\"\\])*\"|(?:^|(?<=\s))#[^\n]*", re.DOTALL)
# Where a command begins: at the start, after `;`, `&`, `|`, and after the words that precede a command.
_COMMAND = r"(?:^|[;&|]|\b(?:then|do|else)\b)\s*"
_OPENING = re.compile(
    rf"{_COMMAND}(?:(?:if|for|while|until|case|select)(?=\s)|(?:function\s+)?[^\s=;]*\s*(?:\(\))?\s*\{{(?=\s|$))"
)
_CLOSING = re.compile(r"(?:^|[;&|])\s*(?:fi|done|esac|\})(?=[\s;&|)]|$)")


# A quote or an `if` that is still open after so many lines is a mistake.
_PIECE_LINES_MAX = 200
# Linux starts no program with a longer variable. Without a limit, each `A=$A$A` would double the memory.
_VALUE_CHARACTERS_MAX = 128 << 10


class _Piece(NamedTuple):
    """Some lines of the file that belong together; `line` is the number of the first."""

    line: int
    text: str
    is_compound: bool = False


class _Variables(dict[str, str]):
    """Values by name, and the names whose values only a shell would know."""

    def __init__(self, values: Mapping[str, str], unknown: frozenset[str] = frozenset()) -> None:
        super().__init__(values)
        self.unknown = unknown

    def value(self, name: str) -> str:
        """Return a value, "" for an unset variable. ValueError: it is not known here."""
        if name in self.unknown:
            raise ValueError(f"${name} is not known here")
        return self.get(name, "")


def parse(text: str, file: str, environ: Mapping[str, str]) -> tuple[dict[str, str], list[Problem]]:
    """Return the variables that the file sets (on top of `environ`) and a warning for each part not understood."""
    known = _Variables(environ)
    assigned: dict[str, str] = {}
    warnings: list[Problem] = []
    for piece in _pieces(text):
        try:
            found = _parse_line(piece.text, known)
        except ValueError as reason:
            names = tuple(dict.fromkeys(_ASSIGNED.findall(_QUOTED.sub("''", piece.text))))
            warnings.append(Problem(_ignored(names, str(reason)), where=f"{file}:{piece.line}"))
            # Behind a condition the value from before may be the right one.
            known.unknown |= {name for name in names if not (piece.is_compound and known.get(name))}
            continue
        for name, value in found:
            known[name] = assigned[name] = value
            known.unknown -= {name}
    return assigned, warnings


def _ignored(names: tuple[str, ...], reason: str) -> str:
    if not names:
        return f"Ignored, since this file is read and never executed: {reason}."
    verb = "is" if len(names) == 1 else "are"
    return (
        f"{', '.join(names)} {verb} ignored, since this file is read and never executed: {reason}. Write NAME=value, "
        "with the value itself."
    )


def _pieces(text: str) -> Iterator[_Piece]:
    """Yield what a shell reads as one command: lines joined by backslashes or quotes, and whole compound commands."""
    lines = _joined_lines(text)
    at = 0
    while at < len(lines):
        number, line = lines[at]
        end, whole = _until(lines, at, lambda so_far: not _has_open_quote(so_far))
        is_compound = _depth(whole) > 0
        if is_compound:
            end, whole = _until(lines, at, lambda so_far: _depth(so_far) <= 0)
        # An unclosed quote or block is a mistake in one line, and the other lines are read.
        is_closed = not _has_open_quote(whole) and _depth(whole) <= 0
        yield _Piece(number, whole if is_closed else line, is_compound and is_closed)
        at = end if is_closed else at + 1


def _until(lines: list[tuple[int, str]], at: int, is_complete: Callable[[str], bool]) -> tuple[int, str]:
    """Return the first lines from `at` on that are complete, joined, and the position behind them; else the rest."""
    whole = lines[at][1]
    end = at + 1
    while not is_complete(whole) and end < min(len(lines), at + _PIECE_LINES_MAX):
        whole += "\n" + lines[end][1]
        end += 1
    return end, whole


def _has_open_quote(text: str) -> bool:
    return re.search(r"['\"]", _QUOTED.sub("", text)) is not None


def _depth(text: str) -> int:
    """Return how many compound commands are open behind a text."""
    bare = _QUOTED.sub("''", text)
    return sum(
        len(_OPENING.findall(line)) - len(_CLOSING.findall(line))
        for line in (part.strip() for part in bare.split("\n"))
    )


def _joined_lines(text: str) -> list[tuple[int, str]]:
    joined: list[tuple[int, str]] = []
    pending, first = "", 0
    for number, line in enumerate(text.splitlines(), start=1):
        first = first if pending else number
        if line.endswith("\\") and not line.lstrip().startswith("#"):
            pending += line[:-1]
            continue
        joined.append((first, pending + line))
        pending = ""
    if pending:
        joined.append((first, pending))
    return joined


def _parse_line(line: str, known: _Variables) -> list[tuple[str, str]]:
    """Return the assignments of one line; ValueError names the part that is not an assignment."""
    rest = line.strip()
    if not rest or rest.startswith("#"):
        return []
    exported = rest.startswith("export ")
    if exported:
        rest = rest[len("export ") :].lstrip()
    scope = _Variables(known, known.unknown)
    found: list[tuple[str, str]] = []
    while rest and not rest.startswith("#"):
        match = _ASSIGNMENT.match(rest)
        if match is None:
            if exported and re.fullmatch(r"[A-Za-z_]\w*(\s+[A-Za-z_]\w*)*", rest):
                return found  # `export NAME` alone changes nothing here
            raise ValueError(f"{rest.split()[0]!r} is not an assignment NAME=value")
        name = match.group(1)
        # `NAME+=value` is useful even if the old value is unknown.
        scope.unknown = known.unknown - {name}
        parts, rest = _parse_word(rest[match.end() :], scope)
        if match.group(2):
            parts.insert(0, scope.get(name, ""))
        if (length := sum(map(len, parts))) > _VALUE_CHARACTERS_MAX:
            raise ValueError(f"its value has {length} characters, and the limit is {_VALUE_CHARACTERS_MAX}")
        scope[name] = "".join(parts)
        found.append((name, scope[name]))
        if rest[:1] == ";":
            rest = rest[1:]
        elif rest and not rest[0].isspace():
            raise ValueError(f"{rest[0]!r} after a value")
        rest = rest.lstrip()
        if rest.startswith("export "):
            rest = rest[len("export ") :].lstrip()
    return found


def _parse_word(text: str, scope: _Variables) -> tuple[list[str], str]:
    """Return the parts of the value at the start of `text` and what follows it."""
    out: list[str] = []
    at = 0
    if text[:1] == "~" and text[1:2] in ("", "/"):
        out.append(scope.get("HOME", "~"))
        at = 1
    while at < len(text):
        char = text[at]
        if char.isspace() or char == ";":
            break
        if char in "&|<>()":
            raise ValueError(f"{char!r} outside quotes")
        if char == "'":
            end = text.find("'", at + 1)
            if end < 0:
                raise ValueError("an unclosed quote")
            out.append(text[at + 1 : end])
            at = end + 1
        elif char == '"':
            at = _parse_double_quoted(text, at + 1, scope, out)
        elif char == "\\":
            out.append(text[at + 1 : at + 2])
            at += 2
        else:
            at = _parse_plain(text, at, scope, out)
    return out, text[at:]


def _parse_double_quoted(text: str, at: int, scope: _Variables, out: list[str]) -> int:
    while at < len(text):
        char = text[at]
        if char == '"':
            return at + 1
        if char == "\\" and text[at + 1 : at + 2] in ("$", "`", '"', "\\"):
            out.append(text[at + 1])
            at += 2
        else:
            at = _parse_plain(text, at, scope, out)
    raise ValueError("an unclosed quote")


def _parse_plain(text: str, at: int, scope: _Variables, out: list[str]) -> int:
    """Take one ordinary character or one reference; return where the next one starts."""
    char = text[at]
    if char == "`":
        raise ValueError("a command in backquotes")
    if char != "$":
        out.append(char)
        return at + 1
    reference = _REFERENCE.match(text, at)
    if reference is None:
        following = text[at + 1 : at + 2]
        if following == "(":
            raise ValueError("a command in $( )")
        if following and not following.isspace() and following not in "\"'":
            raise ValueError(f"the expansion ${following}…")
        out.append("$")
        return at + 1
    name = reference.group(1) or reference.group(2)
    value = scope.value(name)
    out.append(value if value else (reference.group(3) or ""))
    return reference.end()
