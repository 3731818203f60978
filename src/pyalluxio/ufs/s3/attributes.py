"""The attributes of an object in the arguments and replies of botocore; pure."""

from __future__ import annotations

from collections.abc import Mapping
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import quote, urlencode

from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.objects import metadata_names

# A copy gets the metadata and the tags of its source, but the bucket's defaults for these.
_NOT_INHERITED = ("ServerSideEncryption", "SSEKMSKeyId", "BucketKeyEnabled", "StorageClass", "WebsiteRedirectLocation")


def copy_arguments_of(reply: Mapping[str, Any]) -> tuple[tuple[str, str | bool], ...]:
    """Return `Stored.copy_arguments` from the reply to a HEAD request."""
    return tuple((name, reply[name]) for name in _NOT_INHERITED if reply.get(name))


def arguments_of(attributes: Attributes, type_name: str) -> dict[str, Any]:
    """Return the arguments of a request that creates an object, or begins an upload."""
    stored = metadata_names.as_stored(attributes, type_name)
    arguments: dict[str, Any] = {name.title().replace("-", ""): value for name, value in stored.headers.items()}
    if "Expires" in arguments:
        try:
            arguments["Expires"] = parsedate_to_datetime(arguments["Expires"])
        except (ValueError, OverflowError):
            del arguments["Expires"]  # botocore sends only dates
    if stored.metadata:
        arguments["Metadata"] = dict(stored.metadata)
    if stored.tags:
        arguments["Tagging"] = urlencode(stored.tags, quote_via=quote)
    return arguments


def of_reply(reply: Mapping[str, Any], type_name: str) -> Attributes:
    """Return the attributes in the reply to a HEAD request, which has no tags."""
    return metadata_names.of_stored(reply["ResponseMetadata"]["HTTPHeaders"], reply.get("Metadata", {}), type_name)
