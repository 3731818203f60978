"""Writes objects in the serialised form of Java, for official programs: the reverse of `java_stream.py`."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Any

from pyalluxio.errors import InvalidArgument
from pyalluxio.wire.java.java_stream import (
    FIRST_HANDLE,
    HAS_WRITER,
    HEADER,
    IS_ENUMERATION,
    PRIMITIVES,
    JavaClass,
    JavaObject,
    Tag,
    encoded_text,
)

TEXT_BYTES_MAX = 0xFFFF


def write(written: JavaObject, classes: Mapping[str, JavaClass]) -> bytes:
    """Return the stream of an object; `classes` describes its class and those of its fields, by name.

    A field whose class is an enumeration has the name of its constant. Of `extra`, bytes are written as they are, and
    everything else as an element.

    Raises:   InvalidArgument: a number or a text is too long for Java.
    """
    stream = _Stream(classes)
    stream.element(written)
    return HEADER + bytes(stream.data)


class _Stream:
    def __init__(self, classes: Mapping[str, JavaClass]) -> None:
        self.data = bytearray()
        self._classes = classes
        # Where class descriptions and names of types were written: later ones refer to them.
        self._known: dict[str, int] = {}
        self._count = 0

    def _tag(self, tag: Tag) -> None:
        self.data.append(tag)

    def _handle(self, known: str | None = None) -> None:
        if known is not None:
            self._known[known] = FIRST_HANDLE + self._count
        self._count += 1

    def _refer(self, known: str) -> bool:
        if known not in self._known:
            return False
        self._tag(Tag.REFERENCE)
        self.data += struct.pack(">i", self._known[known])
        return True

    def _text(self, text: str) -> None:
        encoded = encoded_text(text)
        if len(encoded) > TEXT_BYTES_MAX:
            raise InvalidArgument(f'"{text[:50]}..." has {len(encoded)} bytes; the limit is {TEXT_BYTES_MAX}.')
        self.data += struct.pack(">H", len(encoded)) + encoded

    def element(self, value: Any) -> None:
        match value:
            case None:
                self._tag(Tag.NULL)
            case str():
                self._tag(Tag.TEXT)
                self._handle()
                self._text(value)
            case JavaObject():
                self._object(value)
            case _:
                raise TypeError(f"{type(value).__name__} cannot be serialised")

    def _object(self, written: JavaObject) -> None:
        described = self._classes[written.class_name]
        self._tag(Tag.OBJECT)
        self._description(described)
        self._handle()
        line: list[JavaClass] = []
        ancestor: JavaClass | None = described
        while ancestor is not None:
            line.append(ancestor)
            ancestor = ancestor.parent
        for each in reversed(line):
            for name, kind in each.fields:
                self._field(name, kind, written.fields[name])
            if each.flags & HAS_WRITER:
                for extra in written.extra:
                    if isinstance(extra, bytes):
                        self.data += bytes((Tag.BLOCK_DATA, len(extra))) + extra
                    else:
                        self.element(extra)
                self._tag(Tag.END_OF_DATA)

    def _field(self, name: str, kind: str, value: Any) -> None:
        if kind in PRIMITIVES:
            try:
                self.data += struct.pack(f">{PRIMITIVES[kind]}", value)
            except struct.error:
                raise InvalidArgument(f"{name} is {value}, which is more than official programs can hold.") from None
            return
        described = self._classes.get(kind[1:-1].replace("/", "."))
        if value is None or described is None or not described.flags & IS_ENUMERATION:
            self.element(value)
            return
        self._tag(Tag.CONSTANT)
        self._description(described)
        self._handle()
        self.element(value)

    def _description(self, described: JavaClass | None) -> None:
        if described is None:
            self._tag(Tag.NULL)
            return
        if self._refer(described.name):
            return
        self._tag(Tag.DESCRIPTION)
        self._text(described.name)
        self._handle(described.name)
        self.data += struct.pack(">qBH", described.uid, described.flags, len(described.fields))
        for name, kind in described.fields:
            self.data += kind[:1].encode()
            self._text(name)
            if kind not in PRIMITIVES and not self._refer(kind):
                self._tag(Tag.TEXT)
                self._handle(kind)
                self._text(kind)
        self._tag(Tag.END_OF_DATA)
        self._description(described.parent)
