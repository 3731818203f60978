"""Handlers of botocore's events, which change the requests of a client and what it makes of replies."""

from __future__ import annotations

import base64
import hashlib
from functools import partial
from http import HTTPStatus
from typing import Any

from pyalluxio.retry import RetryPolicy
from pyalluxio.ufs.objects.error_tables import Cause, cause_of
from pyalluxio.ufs.objects.obstore_objects import SMALL_BYTES
from pyalluxio.ufs.objects.packed_objects import ACCEPT_GZIP
from pyalluxio.ufs.objects.request_threads import stop_if_cancelled
from pyalluxio.ufs.s3 import listing
from pyalluxio.ufs.s3.settings import EXPRESS, S3Settings

HARMLESS_ATTEMPTS = "HarmlessAttempts"
AS_STORED = "AsStored"  # an argument of reads: do not unpack the object, see `packed_objects.py`
_HASHED_AT_ONCE_BYTES = 256 << 10
_PAUSES = RetryPolicy.endless(100, 5_000)
# What may succeed after these is another request, such as a new upload.
_LEFT_TO_CALLER = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)


def register(events: Any, settings: S3Settings) -> None:
    """Add all handlers to the events of a client. It signs between the first and the last of `request-created`."""
    if not settings.bucket.endswith(EXPRESS):  # those take no MD5
        for operation in ("DeleteObjects", "PutObjectTagging"):
            events.register_first(f"request-created.s3.{operation}", _replace_checksum_by_md5)
        for operation in ("PutObject", "UploadPart"):
            events.register_first(f"request-created.s3.{operation}", _add_md5)
    if settings.requester_pays:
        events.register_first("request-created.s3", _accept_charges)
    for operation in ("ListObjects", "ListObjectsV2"):
        events.register(f"before-parse.s3.{operation}", listing.take_objects)
    events.register("provide-client-params.s3", _take_own_arguments)
    events.register("before-call.s3", _follow_no_redirect)
    events.register_first("request-created.s3.PutObject", _send_small_body_at_once)
    events.register_first("request-created.s3.UploadPart", _send_body_at_once)  # its upload was accepted already
    events.register_last("request-created.s3", _accept_gzip)
    events.register_first("needs-retry.s3", _count_harmless_attempts)
    events.register_last("needs-retry.s3", partial(_repeat_by_table, settings))
    events.register("before-send.s3", stop_if_cancelled)


def _follow_no_redirect(context: dict[str, Any], **_: Any) -> None:
    """Keep botocore from changing the region by itself, of which obstore would not learn."""
    context.setdefault("s3_redirect", {})["redirected"] = True


def _accept_charges(request: Any, **_: Any) -> None:
    request.headers["x-amz-request-payer"] = "requester"


def _take_own_arguments(params: dict[str, Any], context: dict[str, Any], **_: Any) -> None:
    context[AS_STORED] = params.pop(AS_STORED, False)


def _accept_gzip(request: Any, **_: Any) -> None:
    if request.context.get(AS_STORED):
        for name, text in ACCEPT_GZIP.items():
            request.headers[name] = text


def _repeat_by_table(settings: S3Settings, response: Any, attempts: int, **_: Any) -> float | None:
    """Return the pause before the next attempt after a passing error, of which botocore knows only some."""
    if response is None or attempts > settings.retries:
        return None
    status, code = response[0].status_code, response[1].get("Error", {}).get("Code") or ""
    is_repeated = status not in _LEFT_TO_CALLER and cause_of(settings.place.service, code, status) is Cause.PASSING
    return _PAUSES.pause_s(attempts) if is_repeated else None


def _count_harmless_attempts(response: Any, caught_exception: Any, request_dict: Any, **_: Any) -> None:
    """Note in each reply how many earlier attempts certainly did nothing: they were refused, or never sent."""
    from botocore.exceptions import ConnectTimeoutError, EndpointConnectionError

    context = request_dict["context"]
    count = context.get(HARMLESS_ATTEMPTS, 0)
    if response is None:
        is_harmless = isinstance(caught_exception, (ConnectTimeoutError, EndpointConnectionError))
    else:
        http, parsed = response
        parsed.setdefault("ResponseMetadata", {})[HARMLESS_ATTEMPTS] = count
        is_harmless = is_harmless_reply(http.status_code, parsed.get("Error", {}).get("Code"))
    context[HARMLESS_ATTEMPTS] = count + is_harmless


def is_harmless_reply(status: int, code: str | None) -> bool:
    """Return whether a reply shows that its request has done nothing."""
    return code == "SlowDown" or status in (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS)


def _send_small_body_at_once(request: Any, **_: Any) -> None:
    """Do not wait for "100 Continue": that round trip takes longer than sending a small object in vain."""
    from botocore.utils import determine_content_length

    if "Expect" in request.headers and (determine_content_length(request.data) or 0) <= SMALL_BYTES:
        del request.headers["Expect"]


def _send_body_at_once(request: Any, **_: Any) -> None:
    del request.headers["Expect"]


def _replace_checksum_by_md5(request: Any, **_: Any) -> None:
    """Replace botocore's checksum by the one that all services support, and some require."""
    for name in [name for name in request.headers if name.lower().startswith(("x-amz-checksum-", "x-amz-sdk-"))]:
        del request.headers[name]
    _add_md5(request)


def _add_md5(request: Any, **_: Any) -> None:
    """Give a checksum to a body that has none. A bucket with a default retention stores nothing without one."""
    if any(name.lower().startswith(("x-amz-checksum-", "content-md5")) for name in request.headers):
        return
    body, digest = request.data, hashlib.md5(usedforsecurity=False)
    if hasattr(body, "read"):
        while piece := body.read(_HASHED_AT_ONCE_BYTES):
            digest.update(piece)
        body.seek(0)
    else:
        digest.update(body)
    request.headers["Content-MD5"] = base64.b64encode(digest.digest()).decode()
