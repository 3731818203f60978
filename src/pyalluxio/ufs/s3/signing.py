"""Signature Version 4, with which direct requests are signed and the S3 endpoint checks its clients. Pure.

botocore's signer takes ten times as long.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html
"""

from __future__ import annotations

import hashlib
import hmac
import time
from collections.abc import Mapping
from functools import lru_cache
from typing import Protocol

ALGORITHM = "AWS4-HMAC-SHA256"
UNSIGNED = "UNSIGNED-PAYLOAD"  # in place of the hash of a body
KEYS_KEPT = 256


class Keys(Protocol):
    """botocore's frozen credentials."""

    access_key: str
    secret_key: str
    token: str | None


class Signer:
    """Signs one request and its chunks. `stamp` is its time, and `scope` is DATE/REGION/SERVICE/aws4_request."""

    def __init__(self, secret: str, stamp: str, scope: str) -> None:
        self._key = _key_of(secret, scope)
        self._stamp_and_scope = f"{stamp}\n{scope}"

    def sign_request(self, method: str, path: str, query: str, header_lines: str, names: str, body_hash: str) -> str:
        """Return the signature of a request, whose parts are in their canonical form."""
        request = f"{method}\n{path}\n{query}\n{header_lines}\n{names}\n{body_hash}"
        return self.sign(ALGORITHM, hashlib.sha256(request.encode()).hexdigest())

    def sign(self, algorithm: str, hashes: str) -> str:
        return hmac.digest(self._key, f"{algorithm}\n{self._stamp_and_scope}\n{hashes}".encode(), "sha256").hex()


def signed(
    method: str, path: str, headers: Mapping[str, str], body: bytes, keys: Keys, region: str, now_s: float
) -> dict[str, str]:
    """Return the signed headers of a request without a query. Their names must be lower-case, and the path quoted."""
    stamp, body_hash = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now_s)), hashlib.sha256(body).hexdigest()
    sent = {**headers, "x-amz-date": stamp, "x-amz-content-sha256": body_hash}
    if keys.token:
        sent["x-amz-security-token"] = keys.token
    names, scope = sorted(sent), f"{stamp[:8]}/{region}/s3/aws4_request"
    lines, listed = "".join(f"{name}:{' '.join(sent[name].split())}\n" for name in names), ";".join(names)
    signature = Signer(keys.secret_key, stamp, scope).sign_request(method, path, "", lines, listed, body_hash)
    sent["authorization"] = (
        f"{ALGORITHM} Credential={keys.access_key}/{scope}, SignedHeaders={listed}, Signature={signature}"
    )
    return sent


@lru_cache(KEYS_KEPT)
def _key_of(secret: str, scope: str) -> bytes:
    key = f"AWS4{secret}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key
