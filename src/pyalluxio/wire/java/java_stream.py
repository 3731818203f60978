"""Reads objects of Java in their serialised form: the arguments of jobs, as official clients send them.

`java_writer.py` writes them.

Rule 1: only classes of a list that the caller passes become objects. Nothing is instantiated: an object is a name and
        its fields.
Rule 2: a stream has one object, and ends with it. Sizes are checked against the bytes that are there.
Rule 3: reading takes a time in proportion to the bytes, which are limited, and so does whatever callers do with all
        elements. So an object that contains others appears only once: with references to such objects, 1 kB describes
        more elements than any memory holds. Java writes them for objects of this kind only if a program adds the same
        one twice, which official ones do not.

Source: Java Object Serialization Specification, chapter 6. Back references count over class descriptions, objects,
enumerations, arrays and texts in the order of their appearance.
"""

from __future__ import annotations

import struct
from collections.abc import Collection
from enum import IntEnum
from typing import Any

from msgspec import Struct, field

HEADER = b"\xac\xed\x00\x05"
FIRST_HANDLE = 0x7E0000
DEPTH_MAX = 50
ANCESTORS_MAX = 10
# The names of some thousand hosts. Reading that takes some tenths of a second, in which a master does nothing else.
SIZE_BYTES_MAX = 128 << 10

HAS_WRITER, IS_SERIALIZABLE, IS_ENUMERATION = 0x01, 0x02, 0x10
# Formats of `struct` by the letters for primitive types.
PRIMITIVES = {"B": "b", "C": "H", "D": "d", "F": "f", "I": "i", "J": "q", "S": "h", "Z": "?"}


class Tag(IntEnum):
    """The first byte of an element."""

    NULL = 0x70
    REFERENCE = 0x71
    DESCRIPTION = 0x72
    OBJECT = 0x73
    TEXT = 0x74
    ARRAY = 0x75
    CLASS = 0x76
    BLOCK_DATA = 0x77
    END_OF_DATA = 0x78
    CONSTANT = 0x7E


class NotReadable(ValueError):
    """The bytes are not a stream of the expected kind; the text says why."""


# In place of an object that may not be referred to.
_NOT_AGAIN = object()


class JavaClass(Struct, eq=False):
    """A class description; `fields` has the name and the type of each, such as `I` or `Ljava/lang/String;`."""

    name: str
    uid: int
    flags: int = 0
    fields: list[tuple[str, str]] = field(default_factory=list)
    parent: JavaClass | None = None


class JavaObject(Struct, eq=False):
    """An object: the name of its class, its fields, and what its class wrote after them."""

    class_name: str
    fields: dict[str, Any] = field(default_factory=dict)
    extra: list[Any] = field(default_factory=list)


def read(data: bytes, allowed: Collection[str]) -> JavaObject:
    """Return the object of a stream; `allowed` are the names of the classes that it may contain.

    Enumerations are the names of their constants, arrays of bytes are bytes.

    Raises:   NotReadable.
    """
    if len(data) > SIZE_BYTES_MAX:
        raise NotReadable(f"it has {len(data):,} bytes, and {SIZE_BYTES_MAX:,} are allowed")
    stream = _Stream(data, frozenset(allowed))
    if stream.take(len(HEADER)) != HEADER:
        raise NotReadable("it is not a serialised Java object")
    found = stream.element()
    if not isinstance(found, JavaObject):
        raise NotReadable("it does not contain an object")
    if not stream.is_at_end:
        raise NotReadable("there are further bytes after its object")
    return found


def encoded_text(text: str) -> bytes:
    """Return a text as Java writes it: characters beyond U+FFFF as two surrogates of three bytes each."""
    data = text.encode("utf-16-be", "surrogatepass")
    return "".join(map(chr, struct.unpack(f">{len(data) // 2}H", data))).encode("utf-8", "surrogatepass")


def decoded_text(data: bytes) -> str:
    """Return a text that Java wrote; U+0000 takes two bytes there.

    Raises:   UnicodeError: it is not valid.
    """
    text = data.replace(b"\xc0\x80", b"\0").decode("utf-8", "surrogatepass")
    return text.encode("utf-16-be", "surrogatepass").decode("utf-16-be")


class _Stream:
    def __init__(self, data: bytes, allowed: frozenset[str]) -> None:
        self._data = data
        self._allowed = allowed
        self._position = 0
        self._handles: list[Any] = []
        self._depth = 0

    @property
    def is_at_end(self) -> bool:
        return self._position == len(self._data)

    def take(self, count: int) -> bytes:
        end = self._position + count
        if count < 0 or end > len(self._data):
            raise NotReadable(f"it ends early, after {len(self._data)} bytes")
        taken = self._data[self._position : end]
        self._position = end
        return taken

    def _number(self, form: str) -> Any:
        form = f">{form}"
        return struct.unpack(form, self.take(struct.calcsize(form)))[0]

    def _text(self) -> str:
        try:
            return decoded_text(self.take(self._number("H")))
        except UnicodeError:
            raise NotReadable("it contains an invalid string") from None

    def element(self) -> Any:
        """Return the next element of any kind."""
        self._go_deeper()
        tag = self._number("B")
        match tag:
            case Tag.NULL:
                found: Any = None
            case Tag.REFERENCE:
                found = self._reference()
            case Tag.DESCRIPTION:
                self._position -= 1
                found = self._description()
            case Tag.OBJECT:
                found = self._object()
            case Tag.TEXT:
                found = self._text()
                self._handles.append(found)
            case Tag.ARRAY:
                found = self._array()
            case Tag.CLASS:
                found = self._description()
                self._handles.append(found)
            case Tag.CONSTANT:
                found = self._constant()
            case _:
                raise NotReadable(f"it contains an element of kind {tag:#x}, which no job has")
        self._depth -= 1
        return found

    def _go_deeper(self) -> None:
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise NotReadable(f"its elements are nested more than {DEPTH_MAX} deep")

    def _reference(self) -> Any:
        number = self._number("I") - FIRST_HANDLE
        if not 0 <= number < len(self._handles):
            raise NotReadable("it refers to an element that it does not contain")
        found = self._handles[number]
        if found is _NOT_AGAIN:
            raise NotReadable("it refers to an object that contains others")
        return found

    def _description(self) -> JavaClass | None:
        tag = self._number("B")
        if tag == Tag.NULL:
            return None
        if tag == Tag.REFERENCE:
            known = self._reference()
            if not isinstance(known, JavaClass):
                raise NotReadable("it refers to a class that it does not describe")
            return known
        if tag != Tag.DESCRIPTION:
            raise NotReadable(f"it has an element of kind {tag:#x} in place of a class")
        self._go_deeper()
        found = JavaClass(self._text(), self._number("q"))
        self._handles.append(found)
        found.flags = self._number("B")
        for _ in range(self._number("H")):
            letter = chr(self._number("B"))
            name = self._text()
            kind = self.element() if letter in "[L" else letter
            if not isinstance(kind, str) or (kind[:1] != letter if letter in "[L" else letter not in PRIMITIVES):
                raise NotReadable(f"a field of {found.name} has the unknown type {kind!r}")
            found.fields.append((name, kind))
        self._annotations()
        found.parent = self._description()
        self._depth -= 1
        return found

    def _annotations(self) -> list[Any]:
        """Return what a class wrote by its own code, up to the mark of its end."""
        found: list[Any] = []
        while (tag := self._number("B")) != Tag.END_OF_DATA:
            if tag == Tag.BLOCK_DATA:
                found.append(self.take(self._number("B")))
            else:
                self._position -= 1
                found.append(self.element())
        return found

    def _checked(self) -> JavaClass:
        described = self._description()
        if described is None or described.name not in self._allowed:
            name = "" if described is None else described.name
            raise NotReadable(f"it contains an object of class {name!r}, which no job has")
        return described

    def _object(self) -> JavaObject:
        described = self._checked()
        found = JavaObject(described.name)
        position = len(self._handles)
        self._handles.append(_NOT_AGAIN)
        line: list[JavaClass] = []
        ancestor: JavaClass | None = described
        while ancestor is not None:
            if len(line) == ANCESTORS_MAX:
                raise NotReadable(f"class {described.name} has more than {ANCESTORS_MAX} ancestors")
            line.append(ancestor)
            ancestor = ancestor.parent
        for each in reversed(line):
            if not each.flags & IS_SERIALIZABLE:
                raise NotReadable(f"class {each.name} is written in a way that no job has")
            for name, kind in each.fields:
                found.fields[name] = self._number(PRIMITIVES[kind]) if kind in PRIMITIVES else self.element()
            if each.flags & HAS_WRITER:
                found.extra += self._annotations()
        if not any(isinstance(each, JavaObject | list) for each in found.fields.values()) and len(found.extra) <= 1:
            self._handles[position] = found
        return found

    def _array(self) -> Any:
        described = self._description()
        letter = "" if described is None else described.name[1:2]
        position = len(self._handles)
        self._handles.append(None)
        count = self._number("i")
        if letter == "B":
            found: Any = self.take(count)
        elif letter in ("L", "["):
            if not 0 <= count <= len(self._data) - self._position:
                raise NotReadable("an array in it is longer than the stream")
            found = [self.element() for _ in range(count)]
        else:
            raise NotReadable(f"it contains an array of type {letter!r}, which no job has")
        self._handles[position] = found
        return found

    def _constant(self) -> str:
        self._checked()
        position = len(self._handles)
        self._handles.append(None)
        name = self.element()
        if not isinstance(name, str):
            raise NotReadable("a constant in it has no name")
        self._handles[position] = name
        return name
