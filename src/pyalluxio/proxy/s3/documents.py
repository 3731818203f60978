"""The XML of requests and responses; pure."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable
from functools import lru_cache
from wsgiref.handlers import format_date_time
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape

from pyalluxio.proxy.refusal import Refusal
from pyalluxio.ufs import bounded_xml

DECLARATION = b'<?xml version="1.0" encoding="UTF-8"?>\n'
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
HEADERS = {"content-type": "application/xml"}
_SPECIAL = re.compile("[&<>\0-\x08\x0b-\x1f\ud800-\udfff\ufffe\uffff]")
# As Amazon does; XML 1.0 has no way to carry most of them, and clients ask for `encoding-type=url`.
_REFERENCES = {chr(code): f"&#x{code:x};" for code in (*range(9), *range(11, 32), 0xFFFE, 0xFFFF)}


def escaped(text: str) -> str:
    """Return text as the content of an element."""
    if _SPECIAL.search(text) is None:
        return text
    return escape(text.encode("utf-8", "replace").decode(), _REFERENCES)


def fields(**values: str | int | bool | None) -> str:
    """Return an element for each value that is not None."""
    return "".join(f"<{tag}>{_text(value)}</{tag}>" for tag, value in values.items() if value is not None)


def group(tag: str, *content: str) -> str:
    """Return an element around other elements."""
    return f"<{tag}>{''.join(content)}</{tag}>"


def person(tag: str, user: str) -> str:
    """Return an owner or initiator."""
    return group(tag, fields(ID=user, DisplayName=user))


def root(tag: str, *content: str) -> bytes:
    """Return a document without its declaration."""
    return f'<{tag} xmlns="{NAMESPACE}">{"".join(content)}</{tag}>'.encode()


def of_refusal(refusal: Refusal, resource: str, request_id: str) -> bytes:
    """Return the document of an error, without its declaration."""
    sentence = "".join(character if character.isprintable() else " " for character in f"{refusal}")
    where = ascii(resource)[1:-1] if not resource.isprintable() else resource
    content = fields(Code=refusal.code, Message=sentence, **refusal.details, Resource=where, RequestId=request_id)
    return group("Error", content).encode()


def _text(value: str | int | bool) -> str:
    return escaped(value) if isinstance(value, str) else str(value).lower()


def parse(body: bytes, tag: str) -> Element:
    """Return a document without its namespaces. Raises Refusal: it is not one with this root, within the limits."""
    try:
        found = bounded_xml.parse(body)
    except ValueError as error:
        raise Refusal("MalformedXML", f"The body is not an XML document <{tag}>: {error}.") from None
    if found.tag != tag:
        raise Refusal("MalformedXML", f"The body is a document <{found.tag[:40]}>, not <{tag}>.")
    return found


def texts(element: Element, *tags: str) -> Iterable[str]:
    """Yield the text of some children. Raises Refusal: one is missing."""
    for tag in tags:
        text = element.findtext(tag)
        if text is None:
            raise Refusal("MalformedXML", f"A <{element.tag}> has no <{tag}>.")
        yield text


def iso_time(time_ms: int) -> str:
    """Return a time for documents. It has whole seconds, as in headers: clients compare the two."""
    return _iso_time(time_ms // 1000)


@lru_cache(maxsize=256)
def _iso_time(time_s: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time_s))


@lru_cache(maxsize=256)
def http_time(time_ms: int) -> str:
    """Return a time for headers."""
    return format_date_time(time_ms // 1000)
