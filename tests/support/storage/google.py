"""Google Cloud, imitated in front of the S3 server of the tests."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import quote, unquote, urlsplit

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

NO_GENERATION = "x-goog-if-generation-match"


@pytest.fixture(scope="module")
def google(s3: S3Server) -> Iterator[OddService]:
    def translated(request: Request) -> Answer:
        assert request.headers["authorization"].startswith("Bearer ")
        md5 = base64.b64encode(hashlib.md5(request.body).digest()).decode()
        if request.headers.get("content-md5", md5) != md5:
            return s3_error(400, "BadDigest")
        headers = {name.replace("x-goog-", "x-amz-"): text for name, text in request.headers.items()}
        if request.headers.get(NO_GENERATION) == "0":
            headers["if-none-match"] = "*"
        elif NO_GENERATION in request.headers:
            headers["if-match"] = request.headers[NO_GENERATION]
        for name in ("authorization", "host"):
            headers.pop(name, None)
        _, mark, query = request.target.partition("?")
        target = quote(unquote(request.path)) + mark + query  # obstore escapes more than moto expects
        signed = AWSRequest(request.method, s3.endpoint + target, headers, request.body)
        S3SigV4Auth(Credentials(KEY_ID, SECRET), "s3", "us-east-1").add_auth(signed)
        headers = {name.lower(): text for name, text in signed.headers.items()}
        answer = service.forwarded(
            replace(request, target=target, headers={**headers, "host": urlsplit(s3.endpoint).netloc})
        )
        # The ETag stands in for the generation.
        etag = next((text for name, text in answer.headers.items() if name.lower() == "etag"), "")
        return replace(answer, headers={**answer.headers, "x-goog-generation": etag})

    with odd_service(s3.endpoint) as service:
        service.serve(lambda _: True, translated)
        yield service
