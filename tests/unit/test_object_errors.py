"""The messages for failures of object stores: the value, the fix, and no secrets."""

from __future__ import annotations

import pytest
from botocore.exceptions import ClientError, EndpointConnectionError, NoCredentialsError
from obstore.exceptions import GenericError, PermissionDeniedError

from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    ConfigurationError,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs.objects.object_errors import Place, translated

KEY_ID, SIGNATURE = "AKIAIOSFODNN7EXAMPLE", "bWq2s1WEIj+Ydj0vQ697zp+IXMU="
PLACE = Place("S3", "data", "http://minio:9000", "s3a.accessKeyId and s3a.secretKey", "the.endpoint", "the.region")


def by_botocore(code: str, message: str = "", status: int = 400, **more: str) -> ClientError:
    told = {"Code": code, "Message": message, **more}
    return ClientError({"Error": told, "ResponseMetadata": {"HTTPStatusCode": status, "HTTPHeaders": {}}}, "PutObject")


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
        (by_botocore("NoSuchBucket"), ConfigurationError, "There is no bucket data in S3 at http://minio:9000: create"),
        (by_botocore("InvalidAccessKeyId"), ConfigurationError, "correct s3a.accessKeyId and s3a.secretKey"),
        (
            by_obstore(PermissionDeniedError, "403 Forbidden", "SignatureDoesNotMatch"),
            ConfigurationError,
            "the secret is not that of the key id",
        ),
        (by_obstore(PermissionDeniedError, "403 Forbidden"), UfsAccessDenied, "denies access to data/f"),
        (by_botocore("ExpiredToken"), UfsAccessDenied, "have expired"),
        (NoCredentialsError(), ConfigurationError, "There are no credentials for data"),
        (
            by_botocore("AuthorizationHeaderMalformed", "the region 'us-east-1' is wrong; expecting 'eu-west-1'"),
            ConfigurationError,
            "set the.region=eu-west-1",
        ),
        (EndpointConnectionError(endpoint_url="http://minio:9000"), UfsError, "check that it runs, and the.endpoint"),
        (GenericError("HTTP error: error sending request\n\nkind: Connect"), UfsError, "cannot be reached"),
        (GenericError("HTTP error: error sending request\n\nkind: TimedOut"), UfsError, "does not answer in time"),
        (FileNotFoundError("Object at location f not found"), UfsFileDoesNotExist, "data/f does not exist"),
        (by_botocore("PreconditionFailed"), AlreadyExists, "changed meanwhile"),
        (by_botocore("SlowDown", f"Reduce your rate, {KEY_ID}"), UfsError, "SlowDown (Reduce your rate, …)"),
        (by_obstore(GenericError, "503 Service Unavailable"), UfsError, "failed at data/f: 503"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, Exception) else None,
)
def test_one_sentence(error: Exception, kind: type[AlluxioError], part: str) -> None:
    """An operator who reads it in a log at night must know which property to look at."""
    told = translated(error, PLACE, "data/f")
    assert type(told) is kind
    assert part in str(told)
    assert KEY_ID not in str(told) and SIGNATURE not in str(told) and "\n" not in str(told)
