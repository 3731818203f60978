"""The S3 endpoint beside other S3 servers, under a client that does little else than sign requests."""

from __future__ import annotations

import hashlib
import http.client
import os
import re
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import quote, urlsplit

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from tests.support.e2e.cluster import PROCESSES

from bench import peers
from bench.bucket import BUCKET, KEY_ID, REGION, SECRET
from bench.interfaces import start_endpoint
from bench.meters import cost_of, in_threads, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import Site

LARGE_COUNT, CLIENTS, PARTS, ATTEMPTS = 3, 8, 4, 10
TIER = "alluxio.worker.tieredstore.level0.dirs.path"
WRITTEN_THROUGH = {"alluxio.proxy.s3.writetype": "CACHE_THROUGH"}


class Connection:
    """One connection to a server's bucket."""

    def __init__(self, url: str) -> None:
        self._url = f"{url}/{BUCKET}"
        self._path = urlsplit(self._url).path
        self._http = http.client.HTTPConnection(urlsplit(url).netloc, timeout=300)
        self._signer = S3SigV4Auth(Credentials(KEY_ID, SECRET), "s3", REGION)
        self._config = Config(s3={"payload_signing_enabled": False})

    def call(self, method: str, target: str, body: bytes = b"") -> http.client.HTTPResponse:
        request = AWSRequest(method, self._url + target)
        request.context["client_config"] = self._config
        self._signer.add_auth(request)
        typed = {"Content-Type": "application/xml"} if method == "POST" and body else {}
        for _ in range(ATTEMPTS):  # SeaweedFS fails some requests soon after its start
            self._http.request(method, self._path + target, body, {**typed, **dict(request.headers.items())})
            if (response := self._http.getresponse()).status != 500:
                break
            print(f"{method} {request.url}: {response.read()[-200:]!r}")
        assert response.status in (200, 204), (method, request.url, response.status, response.read()[:500])
        return response

    def text(self, method: str, target: str, body: bytes = b"") -> str:
        return self.call(method, target, body).read().decode()

    def close(self) -> None:
        self._http.close()


def per_second(url: str, clients: int, request: Callable[[Connection, str], object], keys: list[str]) -> float:
    def make_share(first: int) -> None:
        with closing(Connection(url)) as connection:
            for key in keys[first::clients]:
                request(connection, key)

    return len(keys) / seconds(in_threads, clients, make_share, range(clients))


def put(content: bytes, connection: Connection, key: str) -> None:
    connection.text("PUT", f"/{key}", content)


def get(buffer: bytearray, connection: Connection, key: str) -> None:
    response = connection.call("GET", f"/{key}")
    assert response.readinto(buffer) == len(buffer) and not response.read()


def list_all(count: int, connection: Connection, prefix: str) -> None:
    token = ""
    while count > 0:
        page = connection.text("GET", f"?{token}list-type=2&prefix={quote(prefix, safe='')}")
        count -= page.count("<Key>")
        if "<IsTruncated>true" not in page:
            break
        token = f"continuation-token={quoted_field(page, 'NextContinuationToken')}&"
    assert count == 0, f"The listing lacks {count} keys."


def quoted_field(document: str, name: str) -> str:
    return quote(re.findall(f"<{name}>(.+?)<", document)[0], safe="")


def completion_s(connection: Connection, key: str, part: bytes) -> float:
    """Upload an object in parts, and return the time of the last request."""
    upload = "uploadId=" + quoted_field(connection.text("POST", f"/{key}?uploads="), "UploadId")
    etag, parts = hashlib.md5(part).hexdigest(), ""
    for number in range(1, PARTS + 1):
        put(part, connection, f"{key}?partNumber={number}&{upload}")
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    cost = cost_of(partial(connection.text, "POST", f"/{key}?{upload}", document))
    assert "<Error>" not in cost.result, cost.result
    connection.text("DELETE", f"/{key}")
    return cost.wall_s


def listed_keys(site: Site) -> list[str]:
    return [f"listed/f{number:05}" for number in range(site.scaled(10_000))]


def fill(site: Site, folder: Path) -> None:
    """Put the keys to list into an under storage, which takes less time than their PUTs."""
    (folder / "listed").mkdir(parents=True)
    for key in listed_keys(site):
        (folder / key).write_bytes(b"x")


def ours(site: Site) -> str:
    cores = str(os.cpu_count())
    site.has_bucket, site.worker = False, {TIER: str(site.new_folder(in_memory=True)), PROCESSES: cores}
    fill(site, site.data)
    return start_endpoint(site, {"alluxio.proxy.processes": cores, **WRITTEN_THROUGH}).url


def official(site: Site) -> str:
    fill(site, (root := site.new_folder()) / BUCKET)
    folders = {"alluxio.master.mount.table.root.ufs": str(root), TIER: str(site.new_folder(in_memory=True))}
    return peers.official_endpoint(site, folders | WRITTEN_THROUGH)


def seaweedfs(site: Site) -> str:
    per_second(url := peers.seaweedfs(site), CLIENTS, partial(put, b"x"), listed_keys(site))
    return url


WAYS = {"ours": Way("pyalluxio", ours), "official": Way("official", official), "seaweedfs": Way("SeaweedFS", seaweedfs)}


@benchmark(WAYS, rounds=3, warms_up=True)
def endpoint(site: Site, way: Way) -> Iterator[Cell]:
    """The S3 endpoint beside the official proxy and SeaweedFS, on one disk.

    Both proxies write through to a local folder, and cache in memory. The official one does not check signatures.
    """
    url = site.once(way.start)

    def put_and_get(keys: list[str], content: bytes, clients: int, gets: int) -> dict[str, float]:
        buffer, put_rate = bytearray(len(content)), per_second(url, clients, partial(put, content), keys)
        get_rate = per_second(url, clients, partial(get, buffer), keys * gets)
        assert buffer == content
        return {"GET": get_rate, "PUT": put_rate}

    for clients in (1, CLIENTS):
        keys = [f"{site.round}-{clients}/{number}" for number in range(site.scaled(400))]
        for method, rate in put_and_get(keys, os.urandom(4096), clients, 1).items():
            yield Cell(f"{method} of 4 kB, {clients} at a time", way.title, rate, "{:,.0f}/s")

    size_mb = site.scaled(64, 5)  # S3 allows no smaller parts
    large, keys = os.urandom(size_mb << 20), [f"large-{site.round}-{number}" for number in range(LARGE_COUNT)]
    for method, rate in put_and_get(keys, large, 1, 4).items():
        yield Cell(f"{method} of {size_mb} MB", way.title, rate * len(large) / 1e6, "{:,.0f} MB/s")
    with closing(Connection(url)) as connection:
        for key in keys:
            connection.text("DELETE", f"/{key}")
        took_ms = 1000 * completion_s(connection, f"parts-{site.round}", large)
    yield Cell(f"completing an upload of {PARTS} parts of {size_mb} MB", way.title, took_ms, "{:,.0f} ms")

    count = len(listed_keys(site))
    rate = per_second(url, 1, partial(list_all, count), ["listed/f"] * 2)
    yield Cell(f"listing {count:,} keys", way.title, count * rate, "{:,.0f} keys/s")
