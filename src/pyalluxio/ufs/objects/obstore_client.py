"""Timeouts for obstore: its default would end every transfer after 30 seconds.

A read timeout starts with the request, and the service sends nothing while it receives a file. So the timeout of an
upload allows for its size and a slow connection.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any

CONNECT_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 50.0
LOWEST_BYTES_PER_S = 50_000  # of an upload to Google Cloud or Azure


def client_options(read_timeout_s: float = READ_TIMEOUT_S) -> Any:
    """Return options for a store that ends requests without progress, but no others.

    read_timeout_s  silence that ends a request
    """
    return {
        "allow_http": True,
        "connect_timeout": timedelta(seconds=CONNECT_TIMEOUT_S),
        "read_timeout": timedelta(seconds=read_timeout_s),
        "timeout": timedelta(days=1),  # for a whole transfer, whose reader may be slow
    }


def upload_timeout_s(length_bytes: int, read_timeout_s: float = READ_TIMEOUT_S) -> float:
    """Return the read timeout for requests that together send this many bytes."""
    return read_timeout_s + length_bytes / LOWEST_BYTES_PER_S
