"""The first attempt of a small PutObject as a direct request: botocore would take as long as the rest of the write.

It has the arguments, reply and errors of botocore's call, so that `conditions.py` need not know who has sent it.
botocore makes all further attempts. A failed one may have stored the object, so it counts among theirs.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any
from xml.etree import ElementTree as ET

from pyalluxio.ufs.attributes import USER_PREFIX
from pyalluxio.ufs.objects.obstore_objects import SMALL_BYTES
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.s3.direct_requests import DirectFailed, DirectRequests, NotSent
from pyalluxio.ufs.s3.handlers import is_harmless_reply

# A request with any other argument is left to botocore.
_HEADERS = {
    "CacheControl": "cache-control",
    "ContentDisposition": "content-disposition",
    "ContentEncoding": "content-encoding",
    "ContentLanguage": "content-language",
    "ContentMD5": "content-md5",
    "ContentType": "content-type",
    "IfMatch": "if-match",
    "IfNoneMatch": "if-none-match",
    "SSEKMSKeyId": "x-amz-server-side-encryption-aws-kms-key-id",
    "ServerSideEncryption": "x-amz-server-side-encryption",
    "Tagging": "x-amz-tagging",
}
_KNOWN = {*_HEADERS, "Body", "Key", "Metadata"}
# The answers to a condition, which botocore would not repeat either.
_DECISIONS = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED)


async def send(direct: DirectRequests, arguments: Mapping[str, Any], by_botocore: Callable[[], Awaitable[Any]]) -> Any:
    """Return the reply to a PutObject. Raises the errors of botocore."""
    from botocore.exceptions import ClientError

    may_have_stored = False
    if not direct.is_paused and (headers := _headers_of(arguments)) is not None:
        try:
            status, replied, body = await direct.put(arguments["Key"], headers, arguments["Body"])
        except DirectFailed as failure:
            may_have_stored = not isinstance(failure, NotSent)
        else:
            about = {"HTTPStatusCode": status, "HTTPHeaders": replied, "RequestId": replied.get("x-amz-request-id", "")}
            if status == HTTPStatus.OK and not body:
                version = replied.get("x-amz-version-id", "null")
                return {"ETag": replied.get("etag"), "VersionId": version, "ResponseMetadata": about}
            error = _error_in(body, status)
            if status in _DECISIONS:
                raise ClientError({"Error": error, "ResponseMetadata": about}, "PutObject")
            may_have_stored = not is_harmless_reply(status, error["Code"])
    try:
        return await by_botocore()
    except ClientError as refusal:
        counts = refusal.response.setdefault("ResponseMetadata", {})
        counts["RetryAttempts"] = counts.get("RetryAttempts", 0) + may_have_stored
        raise


def _headers_of(arguments: Mapping[str, Any]) -> dict[str, str] | None:
    """Return the headers for botocore's arguments; None unless the object is small, and they need no encoding."""
    is_usual = arguments.keys() <= _KNOWN and "ContentMD5" in arguments and is_path(arguments["Key"])
    if not is_usual or len(arguments["Body"]) > SMALL_BYTES:
        return None
    headers = {_HEADERS[name]: text for name, text in arguments.items() if name in _HEADERS}
    for name, text in arguments.get("Metadata", {}).items():
        if not (name.isascii() and name.islower() and name.replace("-", "").replace("_", "").isalnum()):
            return None
        headers[USER_PREFIX + name] = text
    return headers if all(text.isascii() and text.isprintable() for text in headers.values()) else None


def _error_in(body: bytes, status: int) -> dict[str, str]:
    try:
        document = ET.fromstring(body)
    except ET.ParseError:
        return {"Code": str(status), "Message": ""}
    return {"Code": document.findtext("{*}Code") or str(status), "Message": document.findtext("{*}Message") or ""}
