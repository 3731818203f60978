"""The messages for failures of object stores: the value, the fix, and no secrets."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import botocore.session
import pytest
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError, CredentialRetrievalError, EndpointConnectionError, NoCredentialsError
from msgspec.structs import replace
from obstore.exceptions import GenericError, PermissionDeniedError
from obstore.store import S3Store

from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    AlreadyExists,
    ObjectArchived,
    StorageMisconfigured,
    StorageRefused,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
    UfsRefused,
    from_status,
)
from pyalluxio.ufs.objects import error_tables
from pyalluxio.ufs.objects.object_errors import ErrorReply, NotOffered, Place, translated
from pyalluxio.ufs.patience import MaybeThrottled, Throttled
from tests.support.storage.odd_service import Answer, OddService, odd_service, s3_error

KEY_ID, SIGNATURE = "AKIAIOSFODNN7EXAMPLE", "bWq2s1WEIj+Ydj0vQ697zp+IXMU="
PLACE = Place("S3", "data", "http://minio:9000", "s3a.accessKeyId and s3a.secretKey", "the.endpoint", "the.region")


def by_botocore(code: str, message: str = "", status: int = 400, **more: str) -> ClientError:
    told = {"Code": code, "Message": message, **more}
    return ClientError({"Error": told, "ResponseMetadata": {"HTTPStatusCode": status, "HTTPHeaders": {}}}, "PutObject")


def by_container_agent(status: int) -> CredentialRetrievalError:
    text = f"Error retrieving metadata: Received non 200 response {status} from container metadata: No."
    return CredentialRetrievalError(provider="container-role", error_msg=text)


def by_obstore(kind: type[Exception], status: str, code: str = "") -> Exception:
    body = (
        f"<Error><Code>{code}</Code><AWSAccessKeyId>{KEY_ID}</AWSAccessKeyId><SignatureProvided>{SIGNATURE}"
        "</SignatureProvided></Error>"
    )
    return kind(
        f"Error performing PUT http://minio:9000/data/f in 5ms - Server returned non-2xx status code: {status}: "
        f"{body if code else ''}\n\nDebug source: …"
    )


@pytest.mark.parametrize(
    ("error", "kind", "part"),
    [
        (
            by_botocore("NoSuchBucket"),
            StorageMisconfigured,
            "There is no bucket data in S3 at http://minio:9000: create",
        ),
        (by_botocore("InvalidAccessKeyId"), StorageMisconfigured, "correct s3a.accessKeyId and s3a.secretKey"),
        (
            by_obstore(PermissionDeniedError, "403 Forbidden", "SignatureDoesNotMatch"),
            StorageMisconfigured,
            "the secret is not that of the key id",
        ),
        (by_obstore(PermissionDeniedError, "403 Forbidden"), UfsAccessDenied, "denies access to data/f"),
        (by_botocore("ExpiredToken"), UfsAccessDenied, "have expired"),
        (NoCredentialsError(), StorageMisconfigured, "There are no credentials for data"),
        (
            by_botocore("AuthorizationHeaderMalformed", "the region 'us-east-1' is wrong; expecting 'eu-west-1'"),
            StorageMisconfigured,
            "set the.region=eu-west-1",
        ),
        (EndpointConnectionError(endpoint_url="http://minio:9000"), UfsError, "check that it runs, and the.endpoint"),
        (GenericError("HTTP error: error sending request\n\nkind: Connect"), UfsError, "cannot be reached"),
        (GenericError("HTTP error: error sending request\n\nkind: TimedOut"), UfsError, "does not answer in time"),
        (FileNotFoundError("Object at location f not found"), UfsFileDoesNotExist, "data/f does not exist"),
        (by_botocore("PreconditionFailed"), AlreadyExists, "changed meanwhile"),
        (by_botocore("SlowDown", f"Reduce your rate, {KEY_ID}"), Throttled, "SlowDown (Reduce your rate, …)"),
        (by_obstore(GenericError, "503 Service Unavailable"), MaybeThrottled, "failed at data/f: 503"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Exception) else None,
)
def test_one_sentence(error: Exception, kind: type[AlluxioError], part: str) -> None:
    """An operator who reads it in a log at night must know which property to look at."""
    told = translated(error, PLACE, "data/f")
    assert type(told) is kind
    assert part in str(told)
    assert KEY_ID not in str(told) and SIGNATURE not in str(told) and "\n" not in str(told)


@pytest.fixture(scope="module")
def odd() -> Iterator[OddService]:
    with odd_service("http://127.0.0.1:9") as service:  # the tests answer every request
        yield service


def store_at(endpoint: str, provider: Any = None) -> S3Store:
    config: Any = {"aws_endpoint_url_s3": endpoint, "access_key_id": "id", "secret_access_key": "secret"}
    return S3Store(
        "data",
        config=config,
        client_options={"allow_http": True},
        retry_config={"max_retries": 0},
        credential_provider=provider,
    )


@pytest.fixture(scope="module")
def libraries(odd: OddService) -> list[Callable[[], object]]:
    """One GET with each library."""
    keys = {"aws_access_key_id": "id", "aws_secret_access_key": "secret"}
    once = Config(retries={"total_max_attempts": 1})
    client = botocore.session.Session().create_client("s3", "us-east-1", endpoint_url=odd.endpoint, config=once, **keys)
    store = store_at(odd.endpoint)

    def plainly() -> None:
        with urllib3.PoolManager(retries=False) as pool:
            raise ErrorReply(pool.request("GET", f"{odd.endpoint}/data/f"))

    return [lambda: store.get("f").bytes(), lambda: client.get_object(Bucket="data", Key="f")["Body"].read(), plainly]


def failure_of(call: Callable[[], object], service: str = "S3") -> AlluxioError:
    try:
        call()
    except Exception as error:
        return translated(error, replace(PLACE, service=service), "data/f")
    raise AssertionError("The request has succeeded.")


@pytest.mark.parametrize(
    ("service", "answer", "kind", "part"),
    [
        ("S3", s3_error(403, "InvalidObjectState"), ObjectArchived, "restore it"),
        ("S3", s3_error(400, "KMS.DisabledException"), UfsAccessDenied, "encryption key"),
        ("S3", s3_error(403, "AccessDenied", "no s3:AbortMultipartUpload"), UfsAccessDenied, "s3:AbortMultipartUpload"),
        ("S3", s3_error(403, "QuotaExceeded"), UfsRefused, "quota"),
        ("S3", s3_error(403, "RequestTimeTooSkewed"), StorageRefused, "clock of this machine"),
        ("S3", s3_error(400, "RequestTimeout"), UfsError, "RequestTimeout"),
        ("S3", s3_error(501, "NotImplemented"), NotOffered, "NotImplemented"),
        ("S3", s3_error(400, "Novel", "Not so"), StorageRefused, "Novel (Not so)"),
        ("S3", s3_error(404, "NoSuchAccessPoint"), StorageRefused, "NoSuchAccessPoint"),
        ("S3", s3_error(503, "Novel"), UfsError, "Novel"),
        ("S3", Answer(429), Throttled, "429"),
        ("S3", Answer(502, b"<html><body>Bad gateway</body></html>"), UfsError, "502"),
        ("S3", Answer(418), StorageRefused, "418"),
        ("Google Cloud Storage", s3_error(403, "RetentionPolicyNotMet"), UfsAccessDenied, "protected"),
        ("Google Cloud Storage", s3_error(400, "CrcMismatch"), UfsError, "CrcMismatch"),
        ("Azure", s3_error(409, "BlobArchived"), ObjectArchived, "restore it"),
        ("Azure", s3_error(412, "LeaseIdMissing"), UfsAccessDenied, "protected"),
        ("Azure", s3_error(404, "ContainerNotFound"), StorageMisconfigured, "no bucket"),
    ],
)
def test_libraries_agree(
    odd: OddService, libraries: list[Callable[[], object]], service: str, answer: Answer, kind: type, part: str
) -> None:
    """A refusal would be repeated for minutes, or taken for a missing object, depending on the library that got it."""
    for call in libraries:
        odd.answer(bool, answer, times=1)
        error = failure_of(call, service)
        assert (type(error), part in str(error), "Generic" in str(error)) == (kind, True, False), error


def test_broken_replies_may_pass(odd: OddService, libraries: list[Callable[[], object]]) -> None:
    """A connection that ends in the middle of a body, or a load balancer's page, must not fail a job."""

    def cut() -> Iterator[bytes]:
        yield b"half"
        raise ConnectionError

    for call in libraries:
        odd.answer(bool, Answer(200, headers={"Content-Length": "8", "ETag": '"a"'}, pieces=cut()), times=1)
        assert type(error := failure_of(call)) is UfsError, error
    store = store_at(odd.endpoint)
    calls: list[Callable[[], object]] = [
        lambda: store.get_range("f", start=1, end=2),
        store.list_with_delimiter,
        lambda: store.put("f", b"x"),
    ]
    for call in calls:
        odd.answer(bool, Answer(200, b"Down for maintenance"), times=1)
        assert type(error := failure_of(call)) is UfsError, error


@pytest.mark.parametrize(
    ("raised", "kind"),
    [
        (EndpointConnectionError(endpoint_url="http://login"), UfsError),
        (by_botocore("Throttling"), Throttled),
        (CredentialRetrievalError(provider="container-role", error_msg="429"), UfsError),
        (by_container_agent(503), UfsError),
        (by_container_agent(429), UfsError),
        (by_container_agent(403), StorageRefused),
        (CredentialRetrievalError(provider="custom-process", error_msg="no such profile"), StorageMisconfigured),
        (FileNotFoundError("token"), StorageMisconfigured),
        (UfsError("No token."), UfsError),
    ],
)
def test_failed_renewals(odd: OddService, raised: Exception, kind: type) -> None:
    """obstore reports all of them as wrong credentials, which would make a short outage of the login service final."""

    def provider() -> None:
        raise raised

    assert type(failure_of(lambda: store_at(odd.endpoint, provider).get("f"))) is kind


def test_final_errors_keep_their_class_on_the_wire() -> None:
    """A sentence without the mark of its class would give the wrong errno, and a persist would keep waiting."""
    tables = {"S3": error_tables.S3, "Google Cloud Storage": error_tables.GOOGLE, "Azure": error_tables.AZURE}
    for service, table in tables.items():
        for code in table:
            sent = translated(by_botocore(code), replace(PLACE, service=service), "data/f")
            received = from_status(sent.status, f"Cannot go on: {sent}")
            assert [isinstance(received, kind) for kind in REFUSALS] == [isinstance(sent, kind) for kind in REFUSALS]
