"""An S3 service for tests: moto's server in this process, with a bucket of its own for each test.

`PYALLUXIO_S3=http://key-id:secret@host:port` runs the same tests against another one, such as MinIO.
"""

from __future__ import annotations

import base64
import logging
import os
import secrets
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from typing import Any
from urllib.parse import urlsplit

import google_crc32c

VARIABLE = "PYALLUXIO_S3"
_given = urlsplit(os.environ.get(VARIABLE) or "http://tester:a-secret-that-nobody-may-read@127.0.0.1:0")
KEY_ID, SECRET = _given.username or "", _given.password or ""


class S3Server:
    """A service that runs; `client` is another program that uses the same buckets."""

    def __init__(self, endpoint: str) -> None:
        from botocore.session import Session

        self.endpoint = endpoint
        self.client: Any = Session().create_client(
            "s3",
            endpoint_url=endpoint,
            region_name="us-east-1",
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=SECRET,
        )

    @property
    def options(self) -> dict[str, str]:
        """What a mount of this service needs."""
        return {"alluxio.underfs.s3.endpoint": self.endpoint, "s3a.accessKeyId": KEY_ID, "s3a.secretKey": SECRET}

    def new_bucket(self) -> str:
        name = f"bucket-{secrets.token_hex(4)}"
        self.client.create_bucket(Bucket=name)
        return name

    def encrypt(self, bucket: str, kind: str) -> None:
        """Set the default encryption of a bucket."""
        rules = [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": kind}}]
        self.client.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": rules})

    def put(self, bucket: str, key: str, data: bytes = b"x") -> None:
        self.client.put_object(Bucket=bucket, Key=key, Body=data)

    def put_many(self, bucket: str, keys: Iterable[str]) -> None:
        """Store small objects."""
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda key: self.put(bucket, key), keys))

    def keys(self, bucket: str) -> list[str]:
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        return [item["Key"] for page in pages for item in page.get("Contents", ())]

    def unfinished_uploads(self, bucket: str) -> list[str]:
        return [item["Key"] for item in self.client.list_multipart_uploads(Bucket=bucket).get("Uploads", ())]


class _MotoServer(S3Server):
    def put_many(self, bucket: str, keys: Iterable[str]) -> None:
        """Store small objects past the HTTP server, which takes some 10 ms for each."""
        from moto.core import DEFAULT_ACCOUNT_ID
        from moto.s3.models import s3_backends

        backend = s3_backends[DEFAULT_ACCOUNT_ID]["aws"]
        for key in keys:
            backend.put_object(bucket, key, b"x")


@cache
def _correct_crc32c() -> None:
    """Without the optional package `crc32c`, moto reports a CRC32 under that name."""
    from moto.s3 import models

    of_moto = models.compute_checksum

    def compute(body: bytes, algorithm: str, encode_base64: bool = True) -> bytes:
        if algorithm != "CRC32C":
            return of_moto(body, algorithm, encode_base64)
        crc = google_crc32c.value(bytes(body)).to_bytes(4)
        return base64.b64encode(crc) if encode_base64 else crc

    models.compute_checksum = compute


@cache
def _list_services_once() -> None:
    """Moto lists the folders of its package twice for each request, which takes a fifth of its time."""
    from moto import backends

    services = list(backends.list_of_moto_modules())
    backends.list_of_moto_modules = lambda: services


@contextmanager
def s3_server() -> Iterator[S3Server]:
    if _given.port:
        yield S3Server(f"{_given.scheme}://{_given.hostname}:{_given.port}")
        return
    with moto_server("127.0.0.1") as server:
        yield server


@contextmanager
def moto_server(address: str) -> Iterator[S3Server]:
    from moto.server import ThreadedMotoServer

    _correct_crc32c()
    _list_services_once()
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    server = ThreadedMotoServer(address, port=0, verbose=False)
    server.start()
    try:
        host, port = server.get_host_and_port()
        yield _MotoServer(f"http://{host}:{port}")
    finally:
        server.stop()
