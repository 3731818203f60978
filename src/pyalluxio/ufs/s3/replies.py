"""Objects and permissions in the replies of botocore; pure."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from msgspec.structs import replace

from pyalluxio.errors import (
    UfsError,
)
from pyalluxio.ufs import content_types
from pyalluxio.ufs.object_options import STANDARD
from pyalluxio.ufs.objects.objects import Permissions, Stored
from pyalluxio.ufs.objects.packed_objects import stored_length
from pyalluxio.ufs.s3.attributes import copy_arguments_of
from pyalluxio.ufs.s3.encryption import has_opaque_etag
from pyalluxio.ufs.s3.settings import S3Settings

_ALL_USERS = ("/global/AllUsers", "/global/AuthenticatedUsers")


def headers_of(reply: Any) -> Mapping[str, str]:
    headers: Mapping[str, str] = reply["ResponseMetadata"]["HTTPHeaders"]
    return headers


def listed_object(item: Any) -> Stored:
    tag = item.get("ETag")
    return Stored(
        key=item["Key"],
        length_bytes=item["Size"],
        last_modified_ms=int(item["LastModified"].timestamp() * 1000),
        content_hash=None if tag is None else tag.strip('"'),
        storage_class="" if (storage_class := item.get("StorageClass", STANDARD)) == STANDARD else storage_class,
    )


def headed_object(key: str, reply: Any) -> Stored:
    length_bytes = stored_length(headers_of(reply)) or reply.get("ContentLength")
    if length_bytes is None:
        raise UfsError(f"The reply to a HEAD of {key} has no length: check that the endpoint is an S3 service.")
    # Like obstore, this accepts a reply without a time.
    item = {"LastModified": datetime.fromtimestamp(0, UTC), **reply, "Key": key, "Size": length_bytes}
    return replace(
        listed_object(item),
        is_hash_opaque=has_opaque_etag(reply),
        copy_arguments=copy_arguments_of(reply),
        is_untyped=content_types.is_untyped(headers_of(reply)),
        google_key=key_at_google(reply),
    )


def key_at_google(reply: Any) -> str:
    return headers_of(reply).get("x-goog-encryption-kms-key-name", "").partition("/cryptoKeyVersions/")[0]


def inherited_permissions(acl: Any, settings: S3Settings) -> Permissions:
    """Return the owner and mode from the bucket's access list; the default mode if there is none.

    Source:   Alluxio 2.9 S3AUtils.translateBucketAcl; differs: there an owner without a grant gets mode 0.
    """
    owner = acl.get("Owner", {})
    owner_id = owner.get("ID", "")
    bits = 0
    for grant in acl.get("Grants", ()):
        grantee = grant.get("Grantee", {})
        if grantee.get("ID", "") not in ("", owner_id) and not str(grantee.get("URI", "")).endswith(_ALL_USERS):
            continue
        bits |= {"READ": 0o500, "WRITE": 0o200, "FULL_CONTROL": 0o700}.get(grant.get("Permission", ""), 0)
    name = settings.user_names.get(owner_id) or owner.get("DisplayName") or owner_id
    return Permissions(name, name, bits or settings.permissions.mode)
