"""The addresses of pages that views and actions both lead to."""

from __future__ import annotations

from urllib.parse import urlencode


def browse_link(path: str, **others: str) -> str:
    """Return the address of the page of a path."""
    return "/browse?" + urlencode({"path": path, **others})
