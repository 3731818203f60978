"""A proxy process beside a cluster of the tests, and clients for it."""

from __future__ import annotations

import contextlib
import http.client
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import botocore.loaders
import botocore.session
import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from tests.support.e2e.cluster import HOST, ServerProcess
from tests.support.ports import free_port

# By user: access key and secret.
KEYS = {"root": ("ROOTKEY", "root/secret+1"), "ann": ("ANNKEY", "secret-of-ann"), "bob": ("BOBKEY", "secret-of-bob")}
MB = 1 << 20
# Each session would parse the description of the service again, which takes longer than most tests.
_MODELS = botocore.loaders.create_loader()


@dataclass(slots=True)
class Proxy:
    process: ServerProcess
    port: int
    keys_file: Path

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    def s3(
        self,
        user: str = "root",
        *,
        base: str = "",
        attempts: int = 1,
        key: Any = None,
        token: str | None = None,
        authority: Path | None = None,
        **options: Any,
    ) -> Any:
        """Return a client of boto3, which by default repeats nothing: that would hide failures."""
        access_key, secret = key or KEYS[user]
        config = Config(retries={"total_max_attempts": attempts, "mode": "standard"}, proxies={}, **options)
        url = self.url if authority is None else self.url.replace("http", "https", 1)
        session = botocore.session.Session()
        session.register_component("data_loader", _MODELS)
        return boto3.session.Session(
            access_key, secret, token, region_name="us-east-1", botocore_session=session
        ).client("s3", endpoint_url=url + base, config=config, verify=authority and str(authority))

    def signed(
        self, method: str, target: str, body: bytes = b"", user: str = "root", headers: Mapping[str, str] | None = None
    ) -> dict[str, str]:
        """Return the headers of a request with its signature."""
        return signed(method, self.url + target, body, user, headers)

    def send(
        self, method: str, target: str, body: Any = b"", headers: Mapping[str, str] | None = None, timeout_s: float = 60
    ) -> Answer:
        """Send a request as it is, on a connection of its own."""
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=timeout_s)) as connection:
            connection.request(method, target, body, dict(headers or {}))
            response = connection.getresponse()
            return Answer(response.status, response.read(), dict(response.getheaders()))

    def call(self, method: str, target: str, body: bytes = b"", user: str = "root", timeout_s: float = 60) -> Answer:
        """Send a signed request."""
        return self.send(method, target, body, self.signed(method, target, body, user), timeout_s)


@dataclass(frozen=True, slots=True)
class Answer:
    status: int
    body: bytes
    headers: dict[str, str]


def signed(method: str, url: str, body: bytes, user: str, headers: Mapping[str, str] | None) -> dict[str, str]:
    request = AWSRequest(method, url, headers, data=body)
    S3SigV4Auth(Credentials(*KEYS[user]), "s3", "us-east-1").add_auth(request)
    return dict(request.headers.items())


def write_keys(home: Path) -> Path:
    (home / "keys").write_text("".join(f"{key} {secret} {user}\n" for user, (key, secret) in KEYS.items()))
    return home / "keys"


@contextlib.contextmanager
def running(
    home: Path,
    client: Mapping[str, str],
    *,
    with_keys: bool = True,
    properties: Mapping[str, str] | None = None,
    source: Path | None = None,
) -> Iterator[Proxy]:
    """Run a proxy with one process for the cluster that `client` names; a bug in its log fails the test."""
    home.mkdir(parents=True, exist_ok=True)
    port, keys_file = free_port(), home / "keys"
    own = {"alluxio.home": str(home), "alluxio.proxy.web.port": str(port), "alluxio.proxy.processes": "1"}
    if with_keys:
        write_keys(home)
        own |= {"alluxio.proxy.s3.keys.file": str(keys_file), "alluxio.proxy.web.bind.host": HOST}
    process = ServerProcess("proxy", home, {**client, **own, **(properties or {})}, source=source)
    try:
        process.start()
        yield Proxy(process, port, keys_file)
    finally:
        print(f"--- proxy\n{process.last_words()}")
        code = process.stop() if process.is_running else 0
    assert code == 0
    assert "Traceback" not in process.log_text()


@contextlib.contextmanager
def refused(code: str, words: str = "") -> Iterator[None]:
    """Expect an error of S3."""
    with pytest.raises(ClientError) as caught:
        yield
    error = caught.value.response["Error"]
    assert error["Code"] == code and words in error["Message"], error


def keys_of(s3: Any, bucket: str, operation: str = "list_objects_v2", **parameters: Any) -> list[str]:
    """Return the keys and common prefixes of all pages, each page in order."""
    found: list[str] = []
    for page in s3.get_paginator(operation).paginate(Bucket=bucket, **parameters):
        keys = [each["Key"] for each in page.get("Contents", ())]
        prefixes = [each["Prefix"] for each in page.get("CommonPrefixes", ())]
        assert (keys, prefixes) == (sorted(keys), sorted(prefixes))
        found += sorted([*keys, *prefixes])
    return found


def content(s3: Any, bucket: str, key: str, **parameters: Any) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key, **parameters)["Body"].read())
