"""Translates errors of obstore, botocore and urllib3 to one sentence each, with the wrong value and the remedy.

A failure is first reduced to the same parts for all libraries. `error_tables` then gives its cause, and the cause gives
the class and the sentence. Only a `UfsError` is worth another attempt.

The libraries' own texts are never passed on completely: they contain requests with keys and signatures.
"""

from __future__ import annotations

import html
import re
from collections.abc import Awaitable
from http import HTTPStatus
from typing import Any, NamedTuple, TypeVar

from msgspec import Struct

from pyalluxio.conf.masked import shown_address
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DirectoryNotEmpty,
    InvalidArgument,
    ObjectArchived,
    StorageMisconfigured,
    StorageRefused,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
    UfsRefused,
)
from pyalluxio.ufs.objects.error_tables import Cause, cause_of
from pyalluxio.ufs.patience import MaybeThrottled, Throttled

T = TypeVar("T")

MESSAGE_CHARACTERS_MAX = 400

_CODE = re.compile(r"<Code>([\w.]+)</Code>")
_MESSAGE = re.compile(r"<Message>([^<]*)</Message>")
_DETAILS = re.compile(r"<Details>([^<]*)</Details>")  # where Google names the missing permission
_REPLY = re.compile(r".*Server returned (?:non-2xx status code: (\d{3})|error response)(.*)", re.DOTALL)
_REGION = re.compile(r"<Region>([\w-]+)</Region>|expecting '([\w-]+)'")
# obstore reports the exception of a credential provider as text.
_OF_PROVIDER = re.compile(r"External \w+ credential provider: (?:\w+\.)*(\w+): (.*)")
_CODE_IN_BOTOCORE_TEXT = re.compile(r"An error occurred \(([\w.]+)\)")
# A long word may be a key or a signature, unless it names a permission or a field.
_LIKE_A_SECRET = re.compile(
    r"(\b(?:s3|kms):[A-Z][A-Za-z]+\b|\b[a-z]+(?:_[a-z]+)+\b)|https?://\S+|[A-Za-z0-9+/=%_-]{16,}"
)

# Failures without an error reply. The first match in the library's text counts, else the nearest class.
_BY_TEXT = {
    re.compile(r"InvalidCertificate\(|CERTIFICATE_VERIFY_FAILED|SSLCertVerificationError"): Cause.UNTRUSTED,
    re.compile(r"WRONG_VERSION_NUMBER|InvalidMessage\(\s*InvalidContentType"): Cause.NOT_TLS,
    re.compile(r"Tunnel connection failed: 40[0-7]|ProxyAuthRequired"): Cause.PROXY_REFUSES,
    re.compile(r"HTTP error: .*(TimedOut|kind: Timeout)", re.DOTALL): Cause.SILENT,
    re.compile(r"Connection aborted\.', TimeoutError"): Cause.SILENT,
    re.compile(r"HTTP error: .*kind: (Request|Interrupted|Decode|Body),\s+source", re.DOTALL): Cause.BROKEN,
    re.compile(r"HTTP error: |error sending request"): Cause.UNREACHABLE,
    re.compile(r"source: (Header|Metadata|NotPartial|\w*Range\w*|Invalid\w*Response|Missing[A-Z]\w+)\b"): Cause.GARBLED,
}
# The agent of ECS and EKS may restart. botocore raises the same class then as for a failed `credential_process`.
_OF_CONTAINER_AGENT = "credentials from container-role"
_STATUS_OF_AGENT = re.compile(r"Received non 200 response \(?(\d{3})")
_BY_CLASS = {
    "AlreadyExistsError": Cause.CONDITION,
    "PreconditionError": Cause.CONDITION,
    "PermissionDeniedError": Cause.DENIED,
    "UnauthenticatedError": Cause.UNKNOWN_CREDENTIALS,
    "FileNotFoundError": Cause.ABSENT,
    "NoCredentialsError": Cause.NO_CREDENTIALS,
    "PartialCredentialsError": Cause.NO_CREDENTIALS,
    "CredentialRetrievalError": Cause.NO_CREDENTIALS,
    "TokenRetrievalError": Cause.EXPIRED,
    "UnauthorizedSSOTokenError": Cause.EXPIRED,
    "ConnectTimeoutError": Cause.UNREACHABLE,
    "ReadTimeoutError": Cause.SILENT,
    "TimeoutError": Cause.SILENT,
    "ConnectionClosedError": Cause.BROKEN,
    "ConnectionResetError": Cause.BROKEN,
    "IncompleteReadError": Cause.BROKEN,
    "ProtocolError": Cause.BROKEN,
    "ResponseStreamingError": Cause.BROKEN,
    "ConnectionError": Cause.UNREACHABLE,  # also botocore's
    "HTTPClientError": Cause.UNREACHABLE,  # botocore's
    "HTTPError": Cause.UNREACHABLE,  # urllib3's
    "HTTPException": Cause.UNREACHABLE,
    "OSError": Cause.PASSING,  # such as too many open files
    "FlexibleChecksumError": Cause.GARBLED,
    "ResponseParserError": Cause.GARBLED,
    "ParseError": Cause.GARBLED,
    "InvalidPathError": Cause.BAD_KEY,
    "ValueError": Cause.BAD_KEY,
}
_REPEATED = (Cause.PASSING, Cause.THROTTLED, Cause.UNREACHABLE, Cause.BROKEN, Cause.SILENT)
# What may succeed after these statuses and codes is another request, such as a new upload.
_LEFT_TO_CALLER = {404, 409, 416, "ConditionalRequestConflict", "InvalidBlockList", "NoSuchUpload"}
# These show that a request has done nothing: it was never sent, or it was refused.
_NOT_SENT = {"ConnectTimeoutError", "EndpointConnectionError", "NewConnectionError", "ConnectionRefusedError"}
_REFUSING = {400, 403, 429, "SlowDown"}
_CODE_OF_STATUS = {401: "AccessDenied", 403: "AccessDenied", 404: "NoSuchKey", 412: "PreconditionFailed"}
_CODE_OF_STATUS |= {301: "PermanentRedirect", 307: "PermanentRedirect", 409: "ConditionalRequestConflict"}


class NotOffered(StorageRefused):
    """The service does not support this request; a simpler one may work."""


# A final error keeps its class between processes by the `MARKS` of that class, so its sentence has one of them.
_SENTENCES: dict[Cause, tuple[type[AlluxioError], str]] = {
    Cause.PASSING: (UfsError, "{at} failed at {what}: {reply}."),
    Cause.THROTTLED: (
        Throttled,
        "{at} failed at {what}: {reply}. It throttles these requests: send fewer, or ask for a higher limit.",
    ),
    Cause.BROKEN: (UfsError, "The connection to {at} broke during a request for {what}: check it, and the network."),
    Cause.UNREACHABLE: (
        UfsError,
        "{at} cannot be reached: check that it runs, and {endpoint}, which sets it for {bucket}.",
    ),
    Cause.SILENT: (UfsError, "{at} does not answer in time for {what}: check that it runs, and {endpoint}."),
    Cause.GARBLED: (UfsError, "{at} sent an invalid reply for {what} ({reply}): check {endpoint}, and any proxy."),
    Cause.ABSENT: (UfsFileDoesNotExist, "Under storage path {what} does not exist."),
    Cause.CONDITION: (AlreadyExists, "{what} exists in the under storage, or changed meanwhile."),
    Cause.NOT_EMPTY: (DirectoryNotEmpty, "Cannot delete {what}: the directory is not empty in the under storage."),
    Cause.ARCHIVED: (
        ObjectArchived,
        "{what} is archived in {at}, and cannot be read or copied: restore it there, and try again when that is done.",
    ),
    Cause.BAD_ATTRIBUTES: (InvalidArgument, "{at} refuses the tags or the user metadata of {what}: {reply}."),
    Cause.BAD_KEY: (InvalidArgument, "{what!r} cannot be the key of an object in {at}."),
    Cause.BAD_SIGNATURE: (
        StorageMisconfigured,
        "{at} refuses the signature for {bucket}: the secret is not that of the key id; correct {keys}.",
    ),
    Cause.CLOCK: (
        StorageRefused,
        "{at} refuses requests because the clock of this machine is wrong: correct the time.",
    ),
    Cause.DENIED: (
        UfsAccessDenied,
        "{at} denies access to {what}: allow {permission} in the bucket's policy, or correct {keys}. "
        "It answers {reply}.",
    ),
    Cause.DISABLED: (UfsAccessDenied, "{at} denies access to {bucket}: {reply}. Ask the owner of its account."),
    Cause.ENCRYPTION_KEY: (
        UfsAccessDenied,
        "{at} denies access to {what}: {reply}. Enable its encryption key, and let these credentials use it.",
    ),
    Cause.EXPIRED: (UfsAccessDenied, "{at} denies access to {bucket}: the credentials have expired; renew {keys}."),
    Cause.FULL: (
        UfsRefused,
        "Under storage refuses writes at {what} in {at}: {reply}. Free space there, or raise the quota.",
    ),
    Cause.LOCKED: (
        UfsAccessDenied,
        "{at} denies access to {what}, which is protected from changes: {reply}. Remove that protection first.",
    ),
    Cause.NO_BUCKET: (StorageMisconfigured, "There is no bucket {bucket} in {at}: create it, or correct the address."),
    Cause.NO_CREDENTIALS: (StorageMisconfigured, "There are no credentials for {bucket} in {at}: set {keys}."),
    Cause.NOT_OFFERED: (NotOffered, "{at} failed at {what}: {reply}. Check the settings of the bucket and its mount."),
    Cause.NOT_TLS: (
        StorageMisconfigured,
        "{at} answers in plain HTTP, without TLS: write http:// in {endpoint}, or correct its port.",
    ),
    Cause.PROXY_REFUSES: (
        StorageMisconfigured,
        "A proxy refuses the requests to {at}: correct its user and password, or name the service in NO_PROXY.",
    ),
    Cause.OTHER_REGION: (
        StorageMisconfigured,
        "The bucket {bucket} is in another region than requested in {at}: set {region}.",
    ),
    Cause.TOO_LARGE: (InvalidArgument, "{what} is too large for {at}."),
    Cause.UNKNOWN: (StorageRefused, "{at} failed at {what}: {reply}. Check the settings of the bucket and its mount."),
    Cause.UNKNOWN_CREDENTIALS: (
        StorageMisconfigured,
        "{at} does not know the credentials for {bucket}: correct {keys}.",
    ),
    Cause.UNTRUSTED: (
        StorageMisconfigured,
        "{at} has no certificate that this machine trusts: name its authority in SSL_CERT_FILE, or check {endpoint}.",
    ),
}


class Place(Struct, frozen=True):
    """The location of the objects, for messages, and the properties that set it.

    service      its name, which also selects its table of errors
    address      of the service, such as `http://minio:9000`
    keys         the properties with the credentials
    endpoint_key the property with the address
    proxy        through which the requests go, without its user and password
    """

    service: str
    bucket: str
    address: str
    keys: str
    endpoint_key: str
    region_key: str = "the region"
    proxy: str = ""


class Verdict(NamedTuple):
    """What a failed attempt means for the next one.

    may_be_throttled   it has the status of throttling, but no reason, like every reply to a HEAD
    is_broken          its connection has ended in the middle
    may_have_happened  the service may have carried it out
    """

    may_pass: bool
    is_throttled: bool = False
    may_be_throttled: bool = False
    is_broken: bool = False
    may_have_happened: bool = False


class ErrorReply(Exception):
    """An error reply that urllib3 has received, in the form of botocore's errors."""

    def __init__(self, reply: Any) -> None:
        body = reply.data.decode(errors="replace")
        self.code: str = reply.headers.get("x-ms-error-code") or _first(_CODE, body)
        super().__init__(self.code or reply.status)
        self.response = {
            "Error": {"Code": self.code, "Message": _message_in(body)},
            "ResponseMetadata": {"HTTPStatusCode": reply.status},
        }


class Failure(Struct, frozen=True):
    """The parts of a library's error; `cause` is set if the service has not sent an error reply."""

    code: str = ""
    status: int = 0
    message: str = ""
    region: str = ""
    cause: Cause | None = None

    @property
    def may_be_throttled(self) -> bool:
        return self.status == HTTPStatus.SERVICE_UNAVAILABLE and not self.code


def translated(error: BaseException, place: Place, what: str, permission: str = "") -> AlluxioError:
    """Translate an error of a library; `what` is the path or key of the request, `permission` what that needs."""
    if isinstance(error, AlluxioError):
        return error
    provider = _OF_PROVIDER.search(str(error))
    for own in (UfsError, StorageMisconfigured):
        if provider and provider[1] == own.__name__:
            return own(provider[2])
    failure = decoded(error)
    reason = _worded(failure, place, what, permission)
    vars(reason).update(service_code=failure.code, follows_lost_reply=follows_lost_reply(error))
    return reason


def judged(error: BaseException, service: str) -> Verdict:
    """Return the verdict on an error of a library. Our own errors come from before a request, such as for its token."""
    if isinstance(error, AlluxioError):
        return Verdict(may_pass=isinstance(error, UfsError), is_throttled=isinstance(error, Throttled))
    failure = decoded(error)
    cause, signs = failure.cause or cause_of(service, failure.code, failure.status), {failure.code, failure.status}
    return Verdict(
        may_pass=cause in _REPEATED and not signs & _LEFT_TO_CALLER,
        is_throttled=cause is Cause.THROTTLED,
        may_be_throttled=failure.may_be_throttled,
        is_broken=cause is Cause.BROKEN,
        may_have_happened=not signs & _REFUSING and type(error).__name__ not in _NOT_SENT,
    )


def note_lost_reply(error: BaseException) -> None:
    vars(error)["follows_lost_reply"] = True


def follows_lost_reply(error: BaseException) -> bool:
    """Return whether an earlier attempt of the failed request may have taken place; also after `translated`."""
    return bool(getattr(error, "follows_lost_reply", False))


def error_of(cause: Cause, place: Place, what: str) -> AlluxioError:
    """Return the error for a request that is not sent, since its answer is known."""
    return _worded(Failure(cause=cause), place, what)


def _worded(failure: Failure, place: Place, what: str, permission: str = "") -> AlluxioError:
    kind, sentence = _SENTENCES[failure.cause or cause_of(place.service, failure.code, failure.status)]
    name, message = failure.code or failure.status, without_secrets(failure.message)
    through = f" (through the proxy {place.proxy})" if place.proxy else ""
    return (MaybeThrottled if failure.may_be_throttled else kind)(
        sentence.format(
            at=f"{place.service} at {shown_address(place.address)}{through}",
            what=what,
            permission=permission or "it",
            bucket=place.bucket,
            keys=place.keys,
            endpoint=place.endpoint_key,
            region=f"{place.region_key}={failure.region}" if failure.region else place.region_key,
            reply=f"{name} ({message})" if name and message else name or message or "no reason was given",
        )
    )


async def listed(request: Awaitable[T], place: Place) -> T:
    """Return the reply to a request for a listing. A prefix without objects has an empty one, so 404 is a failure."""
    try:
        return await request
    except UfsFileDoesNotExist:
        raise foreign_reply(place, "a listing with 404") from None


def foreign_reply(place: Place, what: str) -> UfsError:
    """Return the error for a reply that the service would not give, and a load balancer without the service does."""
    return UfsError(
        f"{place.service} at {shown_address(place.address)} answers {what}: check that it runs behind that address, "
        f"that it has the bucket {place.bucket}, and {place.endpoint_key}."
    )


def code_of(error: BaseException) -> str:
    """Return the store's code for a failure, else the usual one for its HTTP status; "" if there was no reply."""
    if isinstance(error, AlluxioError):
        return str(getattr(error, "service_code", ""))
    failure = decoded(error)
    return failure.code or _CODE_OF_STATUS.get(failure.status, str(failure.status or ""))


def without_secrets(message: str) -> str:
    """Return the first line of a service's or library's message, without URLs and words that may be keys."""
    line = message.strip().partition("\n")[0]
    return _LIKE_A_SECRET.sub(lambda word: word[1] or "…", line)[:MESSAGE_CHARACTERS_MAX].rstrip(".\r")


def decoded(error: BaseException) -> Failure:
    """Return the parts of a library's error, so that no caller has to read its text."""
    response = getattr(error, "response", None)
    if isinstance(response, dict):
        details, about = response.get("Error", {}), response.get("ResponseMetadata", {})
        code, message = str(details.get("Code") or ""), str(details.get("Message") or "")
        region = details.get("Region") or about.get("HTTPHeaders", {}).get("x-amz-bucket-region")
        return _of_reply(code, about.get("HTTPStatusCode", 0), message, region or _first(_REGION, message))
    text = str(error)
    summary = text.partition("\n\nDebug source:")[0]
    if (at := summary.find(_OF_CONTAINER_AGENT)) >= 0:
        return _of_container_agent(summary[at:])
    if provider := _OF_PROVIDER.search(summary):
        return _of_provider(provider[1], provider[2])
    if reply := _REPLY.match(summary):
        body = reply[2]
        return _of_reply(_first(_CODE, body), int(reply[1] or 0), _message_in(body), _first(_REGION, body))
    if "Received redirect without LOCATION" in summary:
        return Failure(status=301)
    text += str(getattr(error, "kwargs", {}).get("error", ""))  # botocore hides the reason there
    causes = [cause for pattern, cause in _BY_TEXT.items() if pattern.search(text)]
    causes += [_BY_CLASS[kind.__name__] for kind in type(error).__mro__ if kind.__name__ in _BY_CLASS]
    return Failure(message=re.sub(r"Generic \w+ error: ", "", summary), cause=next(iter(causes), Cause.UNKNOWN))


def _of_reply(code: str, status: int, message: str, region: str = "") -> Failure:
    """botocore uses the status as the code of a reply that has none."""
    return Failure("", int(code), message, region) if code.isdecimal() else Failure(code, status, message, region)


def _of_container_agent(text: str) -> Failure:
    """Return why the agent has given no credentials. Its reply is judged by its status, like that of any service."""
    status = _first(_STATUS_OF_AGENT, text)
    is_refused = bool(status) and cause_of("", "", int(status)) not in _REPEATED
    return Failure(message=f"it gets no {text}", cause=Cause.UNKNOWN if is_refused else Cause.PASSING)


def _of_provider(class_name: str, text: str) -> Failure:
    """Return why botocore could not renew the credentials that obstore has asked for. That is never an absence."""
    if class_name == UfsError.__name__ or "Connect" in class_name or "Timeout" in class_name:
        return Failure(message=f"its credentials cannot be renewed: {text}", cause=Cause.PASSING)
    reply = _of_reply(_first(_CODE_IN_BOTOCORE_TEXT, text), 0, text)
    cause = _BY_CLASS.get(class_name) or cause_of("S3", reply.code, reply.status)
    is_about_login = cause in (Cause.PASSING, Cause.THROTTLED, Cause.EXPIRED, Cause.DENIED, Cause.UNKNOWN_CREDENTIALS)
    return Failure(message=text, cause=cause if is_about_login else Cause.NO_CREDENTIALS)


def _message_in(body: str) -> str:
    return html.unescape(_first(_DETAILS, body) or _first(_MESSAGE, body))


def _first(pattern: re.Pattern[str], text: str) -> str:
    found = pattern.search(text)
    return next((group for group in found.groups() if group), "") if found is not None else ""
