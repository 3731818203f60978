"""Recognises one folder of a storage behind two mount points, such as `s3://bucket` and `s3a://bucket`.

A move between them would copy each object onto itself and then delete it. No comparison of versions notices that,
because the copy has the ETag of its source.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pyalluxio.errors import InvalidPath

ENDPOINT = "alluxio.underfs.s3.endpoint"


class StoredPath(NamedTuple):
    """A path of the cluster, its URI in the under storage, and the properties of its mount."""

    path: str
    uri: str
    properties: Mapping[str, str]


def refuse_move_to_alias(source: StoredPath, target: StoredPath) -> None:
    """Raise InvalidPath if the same objects may be at or below two paths on different mount points."""
    one, other = (end.uri.partition("://")[2].rstrip("/") + "/" for end in (source, target))
    if one.startswith("/") or other.startswith("/"):  # a local folder: the copy gets a new modification time
        return
    is_same_service = source.properties.get(ENDPOINT) == target.properties.get(ENDPOINT)
    if is_same_service and (one.startswith(other) or other.startswith(one)):
        raise InvalidPath(
            f"{source.path} cannot be moved to {target.path}: both seem to be the same folder of the storage, mounted "
            "with different schemes, and the only copy would be deleted."
        )
