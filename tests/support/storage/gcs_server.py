"""Google Cloud Storage for tests: fake-gcs-server on loopback, with a bucket of its own for each test.

It knows the JSON interface and half of the XML one, which obstore uses. A server in front translates the rest.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path
from urllib.parse import quote, unquote, urlencode
from urllib.request import Request as Asked
from urllib.request import urlopen

from tests.support.ports import free_port
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.waiting import wait_until

VARIABLE = "PYALLUXIO_FAKE_GCS"
WHY_MISSING = f"needs fake-gcs-server: go install github.com/fsouza/fake-gcs-server@v1.56.1, or {VARIABLE}"
TIMEOUT_S = 30.0


def program() -> str | None:
    """Return the path of the server, or None where it is missing."""
    return os.environ.get(VARIABLE) or shutil.which(
        "fake-gcs-server", path=f"{os.environ['PATH']}:{Path.home()}/go/bin"
    )


class GcsServer:
    """One that runs; its methods are another program that uses the same buckets.

    endpoint  of the server that translates
    """

    def __init__(self, address: str, endpoint: str) -> None:
        self.endpoint = endpoint
        self._address = address

    def new_bucket(self) -> str:
        name = f"bucket-{secrets.token_hex(4)}"
        self._ask("/storage/v1/b?project=tests", json.dumps({"name": name}).encode())
        return name

    def put(self, bucket: str, key: str, data: bytes = b"x") -> None:
        query = urlencode({"uploadType": "media", "name": key})
        self._ask(f"/upload/storage/v1/b/{bucket}/o?{query}", data)

    def keys(self, bucket: str) -> list[str]:
        return [item["name"] for item in json.loads(self._ask(f"/storage/v1/b/{bucket}/o")).get("items", ())]

    def _ask(self, target: str, body: bytes | None = None) -> bytes:
        with urlopen(Asked(self._address + target, body), timeout=TIMEOUT_S) as answer:
            found: bytes = answer.read()
            return found


@contextmanager
def gcs_server(log_folder: Path) -> Iterator[GcsServer]:
    found = program()
    assert found is not None, WHY_MISSING
    port = free_port()
    host = f"127.0.0.1:{port}"
    command = [found, "-backend", "memory", "-scheme", "http", "-host", "127.0.0.1", "-port", str(port)]
    with (log_folder / "gcs.log").open("wb") as log:
        running = subprocess.Popen([*command, "-public-host", host], stdout=log, stderr=log)
        try:
            wait_until(lambda: _answers(f"http://{host}"), timeout_s=TIMEOUT_S)
            with odd_service(f"http://{host}") as service:
                service.serve(lambda _: True, lambda request: _translated(service, request, host))
                yield GcsServer(f"http://{host}", service.endpoint)
        finally:
            running.terminate()
            running.wait(TIMEOUT_S)


def _answers(address: str) -> bool:
    try:
        with urlopen(f"{address}/_internal/healthcheck", timeout=TIMEOUT_S) as answer:
            return bool(answer.status == HTTPStatus.OK)
    except OSError:
        return False


def _translated(service: OddService, request: Request, host: str) -> Answer:
    """Return the answer to a request of the XML interface."""
    assert request.headers.get("authorization", "").startswith("Bearer ")
    request = replace(request, headers={**request.headers, "host": host})
    if request.method != "PUT":
        return service.forwarded(request)
    bucket, _, key = unquote(request.path).removeprefix("/").partition("/")
    target = f"/storage/v1/b/{bucket}/o/{quote(key, safe='')}"
    if source := request.headers.get("x-goog-copy-source"):
        old = unquote(source).removeprefix("/").partition("/")[2]
        target = f"/storage/v1/b/{bucket}/o/{quote(old, safe='')}/rewriteTo/b/{bucket}/o/{quote(key, safe='')}"
        return service.forwarded(replace(request, method="POST", target=target, body=b"{}"))
    query = {"uploadType": "media", "name": key}
    if (generation := request.headers.get("x-goog-if-generation-match")) is not None:
        query["ifGenerationMatch"] = generation
    target = f"/upload/storage/v1/b/{bucket}/o?{urlencode(query)}"
    answer = service.forwarded(replace(request, method="POST", target=target))
    if answer.status != HTTPStatus.OK:
        return answer
    made = json.loads(answer.body)
    return Answer(answer.status, headers={"ETag": made["etag"], "x-goog-generation": made["generation"]})
