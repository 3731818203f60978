"""The first attempt of a small PUT, copy or DELETE as a direct request: botocore would take as long as all the rest.

It has the arguments, reply and errors of botocore's call, so that `conditions.py` need not know who has sent it.
botocore makes all further attempts.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Any
from urllib.parse import quote
from xml.etree import ElementTree as ET

from pyalluxio.ufs.attributes import USER_PREFIX
from pyalluxio.ufs.objects.sender import SMALL_BYTES
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.s3.direct_requests import DirectFailed, DirectRequests

_EMPTY_MD5 = "1B2M2Y8AsgTpgAmY7PhCfg=="
# A request with any other argument is left to botocore.
_HEADERS = {
    "ACL": "x-amz-acl",
    "AnnotationDirective": "x-amz-object-annotation-directive",
    "CacheControl": "cache-control",
    "ContentDisposition": "content-disposition",
    "ContentEncoding": "content-encoding",
    "ContentLanguage": "content-language",
    "ContentMD5": "content-md5",
    "ContentType": "content-type",
    "CopySourceIfMatch": "x-amz-copy-source-if-match",
    "IfMatch": "if-match",
    "IfNoneMatch": "if-none-match",
    "MetadataDirective": "x-amz-metadata-directive",
    "SSEKMSKeyId": "x-amz-server-side-encryption-aws-kms-key-id",
    "ServerSideEncryption": "x-amz-server-side-encryption",
    "StorageClass": "x-amz-storage-class",
    "Tagging": "x-amz-tagging",
}
# By operation: its name in botocore's errors, and the arguments that it may have besides those of `_HEADERS`.
_OPERATIONS = {
    "put_object": ("PutObject", {"Key", "Body", "Metadata"}),
    "copy_object": ("CopyObject", {"Key", "CopySource"}),
    "delete_object": ("DeleteObject", {"Key"}),
}


async def send(direct: DirectRequests, operation: str, arguments: Mapping[str, Any]) -> Any | None:
    """Return the reply to a request; None if it has done nothing, and botocore has to send it.

    Raises:   botocore's ClientError.  ConnectionResetError: the reply was lost.
    """
    from botocore.exceptions import ClientError

    if direct.is_paused or (headers := _headers_of(operation, arguments)) is None:
        return None
    method = "DELETE" if operation == "delete_object" else "PUT"
    try:
        status, replied, body = await direct.change(method, arguments["Key"], headers, arguments.get("Body", b""))
    except DirectFailed:
        return None
    document = _parsed(body)
    if status == HTTPStatus.OK and document.tag.rpartition("}")[2] == "Error":  # a copy gets its status before it ends
        status = HTTPStatus.INTERNAL_SERVER_ERROR
    about = {"HTTPStatusCode": status, "HTTPHeaders": replied, "RequestId": replied.get("x-amz-request-id", "")}
    if status < HTTPStatus.MULTIPLE_CHOICES:
        if operation == "copy_object":
            is_valid, etag = document.tag.endswith("CopyObjectResult"), document.findtext("{*}ETag")
        else:
            is_valid, etag = not body, replied.get("etag")
        if not is_valid or (method == "PUT" and status != HTTPStatus.OK):
            raise ConnectionResetError(f"The reply with the status {status} is not that to a {method}.")
        return {"ETag": etag, "VersionId": replied.get("x-amz-version-id", "null"), "ResponseMetadata": about}
    if status < HTTPStatus.NOT_FOUND:  # the service may only refuse the form of this request
        return None
    error = {"Code": document.findtext("{*}Code") or str(status), "Message": document.findtext("{*}Message") or ""}
    raise ClientError({"Error": error, "ResponseMetadata": about}, _OPERATIONS[operation][0])


def _headers_of(operation: str, arguments: Mapping[str, Any]) -> dict[str, str] | None:
    """Return the headers for botocore's arguments; None unless the request is short, and they need no encoding."""
    if operation not in _OPERATIONS or not arguments.keys() - _HEADERS.keys() <= _OPERATIONS[operation][1]:
        return None
    key, body = arguments["Key"], arguments.get("Body", b"")
    headers = {_HEADERS[name]: text for name, text in arguments.items() if name in _HEADERS}
    if operation == "put_object":
        if key.endswith("/") and body == b"":  # the marker of a directory
            key, headers["content-md5"] = key.removesuffix("/"), _EMPTY_MD5
        if "content-md5" not in headers or len(body) > SMALL_BYTES:
            return None
    if not is_path(key):
        return None
    if source := arguments.get("CopySource"):
        headers["x-amz-copy-source"] = quote(f"{source['Bucket']}/{source['Key']}")
    for name, text in arguments.get("Metadata", {}).items():
        if not (name.isascii() and name.islower() and name.replace("-", "").replace("_", "").isalnum()):
            return None
        headers[USER_PREFIX + name] = text
    return headers if all(text.isascii() and text.isprintable() for text in headers.values()) else None


def _parsed(body: bytes) -> ET.Element:
    """Return the document in a reply; an element without a name if it has none."""
    with suppress(ET.ParseError):
        if body:
            return ET.fromstring(body.strip())  # spaces keep the connection of a slow copy alive
    return ET.Element("")
