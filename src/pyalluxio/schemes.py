"""What the scheme of a storage's URI says about it. Clients and short commands ask this without loading `ufs`."""

from __future__ import annotations

BUCKET_SCHEMES = frozenset({"s3", "s3a", "gs", "abfs", "abfss", "wasb", "wasbs"})


def scheme_of(uri: str) -> str:
    """Return the scheme in lower case, empty for a plain path."""
    head, separator, _ = uri.partition(":")
    return head.lower() if separator and head and "/" not in head else ""


def is_bucket(uri: str) -> bool:
    """Return whether a URI is that of an object store."""
    return scheme_of(uri) in BUCKET_SCHEMES
