"""Azure's blobs for tests: Azurite on loopback, with a container of its own for each test."""

from __future__ import annotations

import base64
import hashlib
import hmac
import http.client
import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from email.utils import formatdate
from pathlib import Path
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree as ET

from tests.support.ports import free_port
from tests.support.waiting import wait_until

FOLDER = Path(__file__).parents[3] / ".peer" / "azurite"
PROGRAM = FOLDER / "node_modules" / "azurite" / "dist" / "src" / "blob" / "main.js"
WHY_MISSING = "needs Node.js and Azurite: sh tests/peer/fetch_azurite.sh .peer/azurite"
ACCOUNT = "tester"
KEY = base64.b64encode(b"a secret that nobody may read").decode()
HOST = f"{ACCOUNT}.dfs.core.windows.net"
TIMEOUT_S = 30.0
START_TIMEOUT_S = 180.0  # Node.js reads thousands of files, on a busy machine from a cold disk


def is_there() -> bool:
    return shutil.which("node") is not None and PROGRAM.exists()


class AzureServer:
    """A service that runs; its methods are another program that uses the same containers."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint

    @staticmethod
    def options_at(endpoint: str) -> dict[str, str]:
        """Return what a mount needs that finds the service at an address."""
        return {f"fs.azure.account.key.{HOST}": KEY, "fs.azure.abfs.endpoint": urlsplit(endpoint).netloc}

    @staticmethod
    def sas(container: str, permissions: str = "rwdl") -> str:
        """Return a shared access signature for a container."""
        version, expiry = "2020-12-06", "2099-01-01T00:00:00Z"
        text = "\n".join([permissions, "", expiry, f"/blob/{ACCOUNT}/{container}", "", "", "", version, "c", *[""] * 7])
        signature = base64.b64encode(hmac.digest(base64.b64decode(KEY), text.encode(), hashlib.sha256)).decode()
        return urlencode({"sv": version, "sr": "c", "sp": permissions, "se": expiry, "sig": signature})

    def new_container(self) -> str:
        name = f"container-{secrets.token_hex(4)}"
        self.ask("PUT", name, restype="container")
        return name

    def put(self, container: str, key: str, data: bytes = b"x", metadata: Mapping[str, str] | None = None) -> None:
        own = {f"x-ms-meta-{name}": text for name, text in (metadata or {}).items()}
        self.ask("PUT", f"{container}/{key}", data, {"x-ms-blob-type": "BlockBlob", **own})

    def keys(self, container: str) -> list[str]:
        found = ET.fromstring(self.ask("GET", container, restype="container", comp="list"))
        return [blob.findtext("Name") or "" for blob in found.iter("Blob")]

    def ask(
        self, method: str, path: str, body: bytes = b"", headers: Mapping[str, str] | None = None, **query: str
    ) -> bytes:
        """Return what the service answers to a request that is signed with the account's key."""
        target = f"/{ACCOUNT}/{quote(path)}"
        own = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2021-12-02", **(headers or {})}
        signed = "".join(f"{name}:{own[name]}\n" for name in sorted(own))
        resource = f"/{ACCOUNT}{target}" + "".join(f"\n{name}:{query[name]}" for name in sorted(query))
        text = f"{method}\n\n\n{len(body) or ''}\n\n\n\n\n\n\n\n\n{signed}{resource}"
        signature = base64.b64encode(hmac.digest(base64.b64decode(KEY), text.encode(), hashlib.sha256)).decode()
        connection = http.client.HTTPConnection(urlsplit(self.endpoint).netloc, timeout=TIMEOUT_S)
        try:
            own["Authorization"] = f"SharedKey {ACCOUNT}:{signature}"
            connection.request(method, f"{target}?{urlencode(query)}", body, own)
            response = connection.getresponse()
            answer = response.read()
            assert response.status < http.client.BAD_REQUEST, (method, path, response.status, answer)
            return answer
        finally:
            connection.close()


@contextmanager
def azure_server(home: Path) -> Iterator[AzureServer]:
    """Run one that keeps its files in `home`."""
    assert is_there(), WHY_MISSING
    port = free_port()
    command = ["node", str(PROGRAM), "--blobPort", str(port), "--location", str(home), "--silent"]
    command += ["--disableTelemetry", "--skipApiVersionCheck"]
    with (home / "azurite.log").open("wb") as log:
        running = subprocess.Popen(
            command, stdout=log, stderr=log, env={**os.environ, "AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"}
        )
        try:
            server = AzureServer(f"http://127.0.0.1:{port}")
            wait_until(lambda: _answers(port), START_TIMEOUT_S, "Azurite")
            yield server
        finally:
            running.terminate()
            running.wait(TIMEOUT_S)


def _answers(port: int) -> bool:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status > 0
    except ConnectionError:
        return False
    finally:
        connection.close()
