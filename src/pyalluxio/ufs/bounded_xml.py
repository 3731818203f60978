"""Parses XML that a user has written, at a cost that follows from its size; pure.

Refusing entities is not enough for that. The parser repeats the namespace in every name and keeps each name, so 178 kB
with a long namespace take gigabytes. And an element of three bytes costs hundreds of bytes while it is open.
"""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element, ParseError, TreeBuilder

from defusedxml.ElementTree import DefusedXMLParser

# The largest document of S3 completes an upload: 10,000 parts, each with its number, ETag and checksums.
NODES_MAX: Final = 100_000
DEPTH_MAX: Final = 32
NAMES_MAX: Final = 256
NAME_CHARACTERS_MAX: Final = 256
# The parser reports a tag only when it has all of its attributes. So it gets the document in slices, and a tag has to
# end in each of them. The longest key fits into one, even if all its characters are escaped.
SLICE_BYTES: Final = 8192


def parse(document: bytes) -> Element:
    """Return the root of a document, without namespaces and attributes.

    Raises:  ValueError: it is invalid or exceeds a limit; the text is a clause that says which.
    """
    builder = _Builder()
    parser = DefusedXMLParser(target=builder, forbid_dtd=True)
    try:
        for offset in range(0, len(document), SLICE_BYTES):
            tag_count = builder.tag_count
            parser.feed(document[offset : offset + SLICE_BYTES])
            if builder.tag_count == tag_count and offset + SLICE_BYTES < len(document):
                raise ValueError(f"a tag or a text has more than {SLICE_BYTES} bytes")
        root: Element = parser.close()
    except (ParseError, LookupError) as error:
        raise ValueError(str(error)) from None
    return root


class _Builder:
    """The parser's target, which checks the limits before it adds to the tree."""

    def __init__(self) -> None:
        self._tree = TreeBuilder()
        self.data, self.close = self._tree.data, self._tree.close
        self.tag_count = self._node_count = self._depth = 0
        self._local_names: dict[str, str] = {}

    def start(self, name: str, attributes: dict[str, str]) -> None:
        self.tag_count += 1
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ValueError(f"its elements are nested more than {DEPTH_MAX} deep")
        for each in (name, *attributes):
            self._count(each)
        self._tree.start(self._local_names[name], {})

    def end(self, name: str) -> None:
        self.tag_count += 1
        self._depth -= 1
        self._tree.end(self._local_names[name])

    def start_ns(self, prefix: str, uri: str) -> None:
        self._count(f"{{{uri}}}{prefix}")

    def comment(self, text: str) -> None:
        self._count("")

    def pi(self, target: str, text: str) -> None:
        self._count(target)

    def _count(self, name: str) -> None:
        self._node_count += 1
        if self._node_count > NODES_MAX:
            raise ValueError(f"it has more than {NODES_MAX} elements, attributes and comments")
        if name not in self._local_names:
            if len(name) > NAME_CHARACTERS_MAX:
                raise ValueError(f"a name with its namespace has more than {NAME_CHARACTERS_MAX} characters")
            if len(self._local_names) == NAMES_MAX:
                raise ValueError(f"it has more than {NAMES_MAX} different names")
            self._local_names[name] = name.rpartition("}")[2]
