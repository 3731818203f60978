"""The commands of a page of the documentation, so that they can be typed as a reader types them.

A block marked `sh` is a piece of shell, one marked `python` a program. A block marked `console` is what terminals on
several hosts show: after `h1$ ` stands what is typed on h1, below it all that is printed. `…` in such a line stands for
anything up to its next word, and a line that is only `…` for any number of lines. Other blocks are not for typing.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PROMPT = re.compile(r"^(\w+)\$ (.+)$")
ELLIPSIS = "…"


@dataclass(frozen=True, slots=True)
class Block:
    """A fenced block: its mark, its text, the heading it stands under, and its line."""

    mark: str
    text: str
    heading: str
    line: int


@dataclass(slots=True)
class Typed:
    """One command of a `console` block, and what the page says that it prints."""

    host: str
    command: str
    printed: str = ""


def blocks(page: str) -> list[Block]:
    """Return the fenced blocks of a page in Markdown."""
    found = []
    for match in FENCE.finditer(page):
        before = page[: match.start()]
        headings = re.findall(r"^#+ (.+)$", FENCE.sub("", before), re.MULTILINE)
        found.append(Block(match[1], match[2], headings[-1] if headings else "", before.count("\n") + 1))
    return found


def typed(block: Block) -> Iterator[Typed]:
    """Return the commands of a `console` block. A command continues in the next line after a backslash."""
    present: Typed | None = None
    for line in block.text.splitlines():
        if match := PROMPT.match(line):
            if present is not None:
                yield present
            present = Typed(match[1], match[2])
        elif present is None:
            raise ValueError(f"the block of line {block.line} does not begin with a prompt such as h1$")
        elif present.command.endswith("\\"):
            present.command += f"\n{line}"
        else:
            present.printed += f"{line}\n"
    if present is not None:
        yield present


def is_as_printed(expected: str, output: str) -> bool:
    """Return whether an output is what a page shows; columns may be wider or narrower."""
    parts = []
    for line in expected.splitlines():
        if line.strip() == ELLIPSIS:
            parts.append(r"(?:.*\n)*?")
        else:
            words = [re.escape(part) for part in re.split(r"[ \t]+", line.strip())]
            parts.append(r" ?" + " ".join(words).replace(ELLIPSIS, r".*?") + r" ?\n")
    return re.fullmatch("".join(parts), re.sub(r"[ \t]+", " ", output)) is not None
