"""Signature Version 4 for the direct requests, which have no query. Pure; botocore's signer takes ten times as long.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/API/sig-v4-header-based-auth.html
"""

from __future__ import annotations

import hashlib
import hmac
import time
from collections.abc import Mapping
from functools import lru_cache, reduce
from typing import Protocol


class Keys(Protocol):
    """botocore's frozen credentials."""

    access_key: str
    secret_key: str
    token: str | None


def signed(
    method: str, path: str, headers: Mapping[str, str], body: bytes, keys: Keys, region: str, now_s: float
) -> dict[str, str]:
    """Return the headers with their signature. Their names must be in lower case, and the path must be quoted."""
    stamp, body_hash = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now_s)), hashlib.sha256(body).hexdigest()
    sent = {**headers, "x-amz-date": stamp, "x-amz-content-sha256": body_hash}
    if keys.token:
        sent["x-amz-security-token"] = keys.token
    names, scope = sorted(sent), f"{stamp[:8]}/{region}/s3/aws4_request"
    lines, listed = "".join(f"{name}:{' '.join(sent[name].split())}\n" for name in names), ";".join(names)
    request_hash = hashlib.sha256(f"{method}\n{path}\n\n{lines}\n{listed}\n{body_hash}".encode()).hexdigest()
    signature = _hmac(_key_of(keys.secret_key, scope), f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{request_hash}").hex()
    sent["authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={keys.access_key}/{scope}, SignedHeaders={listed}, Signature={signature}"
    )
    return sent


@lru_cache(maxsize=64)
def _key_of(secret: str, scope: str) -> bytes:
    return reduce(_hmac, scope.split("/"), f"AWS4{secret}".encode())


def _hmac(key: bytes, text: str) -> bytes:
    return hmac.digest(key, text.encode(), "sha256")
