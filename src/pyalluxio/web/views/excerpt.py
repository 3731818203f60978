"""The first or last bytes of a file as harmless text."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.web.links import browse_link
from pyalluxio.web.views.file import download_link
from pyalluxio.web.views.plain_text import dump, looks_like_text, plain

EXCERPT_BYTES = 5 << 10  # as much as 2.9 shows


class ExcerptView(Struct, frozen=True):
    """`other` leads to the other end of the file; `is_text` is false where bytes are shown as numbers."""

    path: str
    title: str
    text: str
    is_text: bool
    browse: str
    download: str
    other: str
    other_title: str


def excerpt(path: str, data: bytes, *, from_end: bool) -> ExcerptView:
    """Return the page of an excerpt."""
    is_text = looks_like_text(data)
    address = "/excerpt?" + browse_link(path).partition("?")[2]
    return ExcerptView(
        path=path,
        title="The end" if from_end else "The beginning",
        text=plain(data) if is_text else dump(data),
        is_text=is_text,
        browse=browse_link(path),
        download=download_link(path),
        other=address if from_end else f"{address}&end=true",
        other_title="The beginning" if from_end else "The end",
    )
