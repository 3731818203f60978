"""The S3 endpoint next to SeaweedFS and the official proxy, in one run on one disk.

    sh tests/peer/fetch.sh .peer/jars && sh tests/peer/fetch_s3.sh .peer/s3
    python bench/s3_endpoint.py [--rounds 3] [--only ours,seaweedfs,official] [--write-type CACHE_THROUGH]

Each Alluxio has one master and one worker, with its cache in memory and its under storage on the disk that SeaweedFS
uses. All three get the same signed requests, from a client that does little else; the official proxy does not check
them. The servers take turns in each round, after a round that warms them up, and the table shows the medians.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import http.client
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.peer import official
from tests.support.e2e import cluster, proxy
from tests.support.ports import free_port
from tests.support.waiting import wait_until

FETCHED = Path(__file__).resolve().parent.parent / ".peer/s3"
KEY, SECRET = "root", "secret-of-the-bench"
SMALL, LARGE = os.urandom(4096), os.urandom(64 << 20)
SMALL_COUNT, LARGE_COUNT, LISTED_COUNT, CLIENTS, PARTS = 400, 3, 10_000, 8, 4
WRITE_TYPE = "alluxio.proxy.s3.writetype"


class Client:
    """One connection."""

    def __init__(self, port: int, base: str = "") -> None:
        self.address = port, base
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
        self._signer = S3SigV4Auth(Credentials(KEY, SECRET), "s3", "us-east-1")
        self._config = Config(s3={"payload_signing_enabled": False})

    def call(self, method: str, target: str, body: bytes = b"", into: bytearray | None = None) -> bytes:
        port, base = self.address
        request = AWSRequest(method, f"http://127.0.0.1:{port}{base}{target}")
        request.context["client_config"] = self._config
        self._signer.add_auth(request)
        typed = {"Content-Type": "application/xml"} if method == "POST" and body else {}
        for attempts_left in reversed(range(10)):  # SeaweedFS fails some requests soon after its start
            self._connection.request(method, base + target, body, {**typed, **dict(request.headers.items())})
            response = self._connection.getresponse()
            if response.status != 500 or not attempts_left:
                break
            print(f"repeating {method} {target} on port {port}: {response.read()[-200:]!r}", file=sys.stderr)
        assert response.status in (200, 204), (method, target, response.status, response.read()[:500])
        if into is None:
            return response.read()
        assert response.readinto(into) == len(into) and not response.read()
        return b""

    def close(self) -> None:
        self._connection.close()


@contextlib.contextmanager
def ours(folder: Path, memory: Path, write_type: str) -> Iterator[Client]:
    tier = {"alluxio.worker.tieredstore.level0.dirs.path": str(memory), cluster.PROCESSES: str(os.cpu_count())}
    keys = folder / "keys"
    with cluster.running(folder, worker=tier) as servers:
        keys.write_text(f"{KEY} {SECRET} root\n")
        properties = {"alluxio.proxy.processes": str(os.cpu_count()), "alluxio.proxy.s3.keys.file": str(keys)}
        with proxy.running(folder / "proxy", servers.client, properties=properties | {WRITE_TYPE: write_type}) as found:
            assert Client(found.port).call("PUT", "/bench") == b""
            yield Client(found.port)


@contextlib.contextmanager
def process(
    command: list[str], folder: Path, client: Client, environment: dict[str, str] | None = None
) -> Iterator[None]:
    """Run a server, and wait until it has stored an object."""

    def stores() -> bool:
        assert server.poll() is None, (folder / "output").read_text()[-3000:]
        with contextlib.suppress(OSError, AssertionError):
            client.call("PUT", "/bench")
        client.close()
        with contextlib.suppress(OSError, AssertionError), contextlib.closing(client):
            return client.call("PUT", "/bench/probe", b"x") is not None
        return False

    with (folder / "output").open("wb") as output:
        server = subprocess.Popen(command, stdout=output, stderr=output, cwd=folder, env=environment)
    try:
        wait_until(stores, 180, command[0])
        yield
    finally:
        server.kill()
        server.wait(30)


@contextlib.contextmanager
def seaweedfs(folder: Path, memory: Path, write_type: str) -> Iterator[Client]:
    ports = {name: free_port() for name in ("master.port", "volume.port", "filer.port", "s3.port")}
    identity = {"name": "bench", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    command = [str(FETCHED / "programs/bin/weed"), "server", f"-dir={folder}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"]
    command += ["-s3", f"-s3.config={folder / 's3.json'}", "-s3.port.iceberg=0", "-master.telemetry=false"]
    command += ["-volume.max=50", "-master.volumeSizeLimitMB=1024"]
    command += [f"-{name}{end}={free_port() if end else port}" for name, port in ports.items() for end in ("", ".grpc")]
    client = Client(ports["s3.port"])
    with process(command, folder, client):
        yield client


@contextlib.contextmanager
def official_proxy(folder: Path, memory: Path, write_type: str) -> Iterator[Client]:
    official.BRIEF = ()  # type: ignore[assignment]  # the tests give up Java's best compiler for a quicker start
    with official.official_master(folder) as master, official.official_worker(memory, master.properties):
        port = free_port()
        own = {"alluxio.proxy.web.port": str(port), "alluxio.proxy.web.bind.host": "127.0.0.1", WRITE_TYPE: write_type}
        environment = official.environment(master.properties | own, "2g") | {"CLASS_PATH": f"{FETCHED}/proxy/*"}
        client = Client(port, "/api/v1/s3")
        with process(official.command(folder / "proxy", "alluxio.proxy.AlluxioProxy"), folder, client, environment):
            yield client


def per_second(client: Client, count: int, clients: int, request: Callable[[Client, int], object]) -> float:
    def some(first: int) -> None:
        with contextlib.closing(Client(*client.address)) as own:
            for number in range(first, count, clients):
                request(own, number)

    began_s = time.perf_counter()
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(some, range(clients)))
    return count / (time.perf_counter() - began_s)


def list_all(client: Client, _: int) -> None:
    count, token = 0, ""
    while True:
        page = client.call("GET", f"/bench?{token}list-type=2&prefix=listed%2Ff").decode()
        count += page.count("<Key>")
        found = re.search("<NextContinuationToken>(.+?)<", page)
        if found is None or "<IsTruncated>true" not in page:
            assert count == LISTED_COUNT, count
            return
        token = f"continuation-token={quote(found[1], safe='')}&"


def completion_s(client: Client, key: str) -> float:
    """Upload an object in parts, and return the time of the last request."""
    found = re.search("<UploadId>(.+?)<", client.call("POST", f"{key}?uploads=").decode())
    assert found is not None
    upload, etag, parts = f"uploadId={quote(found[1], safe='')}", hashlib.md5(LARGE).hexdigest(), ""
    for number in range(1, PARTS + 1):
        client.call("PUT", f"{key}?partNumber={number}&{upload}", LARGE)
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    began_s = time.perf_counter()
    answer = client.call("POST", f"{key}?{upload}", document)
    took_s = time.perf_counter() - began_s
    assert b"<Error>" not in answer, answer
    client.call("DELETE", key)
    return took_s


def one_round(client: Client, number: int) -> dict[str, float]:
    buffer, rows = bytearray(len(LARGE)), {}

    def get_small(own: Client, key: str) -> None:
        assert own.call("GET", key) == SMALL

    for clients in (1, CLIENTS):
        top, words = f"/bench/{number}-{clients}", f"4 kB, {clients} at a time (/s)"
        rows[f"PUT {words}"] = per_second(
            client, SMALL_COUNT, clients, lambda c, n, top=top: c.call("PUT", f"{top}/{n}", SMALL)
        )
        rows[f"GET {words}"] = per_second(
            client, SMALL_COUNT, clients, lambda c, n, top=top: get_small(c, f"{top}/{n}")
        )
    large, megabytes = f"/bench/large-{number}-", len(LARGE) / 1e6
    rows["PUT 64 MB (MB/s)"] = megabytes * per_second(
        client, LARGE_COUNT, 1, lambda c, n: c.call("PUT", f"{large}{n}", LARGE)
    )
    rows["GET 64 MB (MB/s)"] = megabytes * per_second(
        client, 4 * LARGE_COUNT, 1, lambda c, n: c.call("GET", f"{large}{n % LARGE_COUNT}", into=buffer)
    )
    assert buffer == LARGE
    per_second(client, LARGE_COUNT, 1, lambda c, n: c.call("DELETE", f"{large}{n}"))
    rows["complete 4 parts of 64 MB (ms)"] = 1000 * completion_s(client, f"/bench/parts-{number}")
    rows["list 10,000 keys (keys/s)"] = LISTED_COUNT * per_second(client, 2, 1, list_all)
    return rows


def fill(client: Client, stored: Path) -> None:
    """Create the keys to list; Alluxio finds them in its under storage, which takes less time than 10,000 PUTs."""
    if not stored.is_dir():
        per_second(client, LISTED_COUNT, CLIENTS, lambda c, n: c.call("PUT", f"/bench/listed/f{n:05}", b"x"))
        return
    (stored / "bench/listed").mkdir(parents=True)
    for number in range(LISTED_COUNT):
        (stored / f"bench/listed/f{number:05}").write_bytes(b"x")


def main() -> None:
    starters = {"ours": ours, "seaweedfs": seaweedfs, "official": official_proxy}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default=",".join(starters) if (FETCHED / ".complete").exists() else "ours")
    parser.add_argument("--write-type", default="CACHE_THROUGH")
    arguments = parser.parse_args()
    figures: dict[str, dict[str, list[float]]] = {}
    with contextlib.redirect_stdout(sys.stderr), contextlib.ExitStack() as stack:
        clients = {}
        for name in arguments.only.split(","):
            folder, memory = (
                Path(stack.enter_context(tempfile.TemporaryDirectory(dir=at))) for at in (None, "/dev/shm")
            )
            clients[name] = stack.enter_context(starters[name](folder, memory, arguments.write_type))
            fill(clients[name], folder / "ufs")
        for number in range(arguments.rounds + 1):
            for name, client in clients.items():
                for row, figure in one_round(client, number).items():
                    figures.setdefault(row, {}).setdefault(name, []).append(figure)
    print(f"{'':<32}" + "".join(f"{name:>26}" for name in clients))
    for row, by_name in figures.items():
        cells = (
            f"{statistics.median(of[1:]):,.0f} ({min(of[1:]):,.0f} to {max(of[1:]):,.0f})" for of in by_name.values()
        )
        print(f"{row:<32}" + "".join(f"{cell:>26}" for cell in cells))


if __name__ == "__main__":
    main()
