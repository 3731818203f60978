"""What a cached object costs at the endpoint, in counts, and that its answers are those that the leader would give.

The cluster is secure, which adds the most checks. The proxy runs in this process, so that its work can be counted.
"""

from __future__ import annotations

import asyncio
import http.client
import random
import re
import socket
import ssl
import sys
import threading
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any

import pytest
import uvloop

from pyalluxio import FileSystem, conf
from pyalluxio.cli.bench.trial import REMOTE_CLIENT
from pyalluxio.client.hits import Hits
from pyalluxio.processes.proxy import proxy_service
from tests.support.e2e import proxy, secure, worker_processes
from tests.support.e2e.cluster import HOST
from tests.support.e2e.proxy import MB, Answer
from tests.support.e2e.secure import SecureCluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

OBJECTS = {"empty": b"", "small": random.Random(1).randbytes(100_000), "large": random.Random(2).randbytes(5 * MB + 1)}
BLOCK_BYTES, HITS = 2 * MB, 50
PYTHON_CALLS_MAX = 115
PERIODIC = re.compile(
    "Heartbeat|RenewLease|ReportReads|VerifyCredentials|GetWorkerInfoList|GetPinnedFileIds|SyncShares"
)


@dataclass
class Endpoint:
    loop: asyncio.AbstractEventLoop
    connection: http.client.HTTPSConnection

    def call(
        self, method: str, target: str, headers: Mapping[str, str] = {}, body: bytes = b"", user: str = "ann"
    ) -> Answer:
        """Send a request, which is signed unless it has a token."""
        if "Authorization" not in headers:
            headers = proxy.signed(method, f"https://{HOST}:{self.connection.port}{target}", body, user, headers)
        self.connection.request(method, target, body, headers)
        response = self.connection.getresponse()
        lasting = {name: value for name, value in response.getheaders() if name not in ("date", "x-amz-request-id")}
        return Answer(response.status, response.read(), lasting)

    def counted(self, method: str, target: str, headers: Mapping[str, str] = {}) -> Counter[str]:
        """Return our functions that the proxy calls or resumes for a successful request."""
        calls: Counter[str] = Counter()

        def count(frame: Any, event: str, _: object) -> None:
            if event == "call" and frame.f_globals.get("__name__", "").startswith("pyalluxio."):
                calls[frame.f_code.co_qualname] += 1

        async def profile(function: Any) -> None:
            sys.setprofile(function)

        asyncio.run_coroutine_threadsafe(profile(count), self.loop).result(30)
        answer = self.call(method, target, headers)
        asyncio.run_coroutine_threadsafe(profile(None), self.loop).result(30)
        assert answer.status in (200, 206), answer
        return calls

    def until_leased(self, target: str, headers: Mapping[str, str] = {}) -> None:
        wait_until(lambda: "Hit.__init__" in self.counted("HEAD", target, headers), 60, f"a lease for {target}")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureCluster]:
    rule = {"alluxio.master.security.impersonation.root.users": "*"}
    with secure.running(tmp_path_factory.mktemp("cluster"), master=rule, worker=rule) as running:
        yield running


@pytest.fixture(scope="module")
def fs(servers: SecureCluster) -> Iterator[FileSystem]:
    with servers.file_system("root") as files:
        for name, content in OBJECTS.items():
            files.write_bytes(
                f"/b/{name}", content, write_type="CACHE_THROUGH", recursive=True, block_size_bytes=BLOCK_BYTES
            )
        for bucket in CHANGES:
            files.write_bytes(f"/{bucket}/k", b"old", write_type="CACHE_THROUGH", recursive=True)
        yield files


@pytest.fixture(scope="module")
def endpoint(servers: SecureCluster, fs: FileSystem) -> Iterator[Endpoint]:
    keys = proxy.write_keys(servers.cluster.folder)
    own = {"alluxio.proxy.s3.keys.file": str(keys), "alluxio.proxy.web.hostname": HOST, "alluxio.proxy.processes": "1"}
    plan = proxy_service.Plan.of(
        conf.load("proxy", {**servers.anonymous(), **servers.node, **REMOTE_CLIENT, **own}, {})
    )
    listener, loop, stop = socket.create_server((HOST, 0)), uvloop.new_event_loop(), asyncio.Event()
    serving = proxy_service.serve_until(stop, plan, proxy_service.Place(0, listener, "hits", 0), lambda: None)
    thread = threading.Thread(target=loop.run_until_complete, args=(serving,), daemon=True)
    thread.start()
    context = ssl.create_default_context(cafile=servers.authority.file)
    with closing(http.client.HTTPSConnection(*listener.getsockname(), timeout=60, context=context)) as connection:
        yield Endpoint(loop, connection)
    loop.call_soon_threadsafe(stop.set)
    thread.join(60)
    loop.close()


def calls_about_files(servers: SecureCluster) -> Counter[str]:
    """Return the master's calls, without those that are repeated at intervals."""
    calls = worker_processes.calls(servers.cluster.master)
    return Counter({rpc: count for rpc, count in calls.items() if not PERIODIC.search(rpc)})


@pytest.mark.parametrize("credential", ["key", "token"])
@pytest.mark.parametrize(
    ("method", "name", "headers"),
    [("GET", "small", {}), ("HEAD", "large", {}), ("GET", "large", {"Range": "bytes=3000000-3065535"})],
    ids=["object", "head", "range"],
)
def test_a_hit_is_one_request_to_a_worker(
    servers: SecureCluster, endpoint: Endpoint, method: str, name: str, headers: dict[str, str], credential: str
) -> None:
    """A call to the leader would limit the whole cluster, and each call in Python costs some microseconds."""
    if credential == "token":
        headers = {**headers, "Authorization": f"Bearer {servers.token('ann').secret}"}
    endpoint.until_leased(f"/b/{name}", headers)
    before = calls_about_files(servers)
    counts = sorted((endpoint.counted(method, f"/b/{name}", headers) for _ in range(HITS)), key=Counter.total)
    assert (calls_about_files(servers) - before) == {}
    usual = counts[HITS // 2]
    assert not usual["Verifier._answer"], "the masters have verified the credential again"
    assert (usual["ReadLink.ask"], usual["Exchange.send"]) == (1, 1)
    print(usual.total(), "calls in Python")
    assert usual.total() <= PYTHON_CALLS_MAX, str(usual)


def test_a_long_response_needs_no_master(servers: SecureCluster, endpoint: Endpoint) -> None:
    """Its blocks need a grant, which must come with the worker's status."""
    endpoint.until_leased("/b/large")
    before = calls_about_files(servers)
    for _ in range(5):
        assert endpoint.call("GET", "/b/large").body == OBJECTS["large"]
    assert (calls_about_files(servers) - before) == {}


@pytest.mark.parametrize("name", OBJECTS)
def test_a_hit_is_answered_as_the_leader_would(endpoint: Endpoint, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The bytes are requested before the length and the ETag are known, so they may be the wrong ones."""
    target, length = f"/b/{name}", len(OBJECTS[name])
    endpoint.until_leased(target)
    known = endpoint.call("HEAD", target).headers
    ranges = ["0-0", "7-", "0-", "-9", "-0", "-200000", "-9999999", "0-8388607", "5-8388607", "9-3", "1-2,4-5"]
    ranges += [f"{length}-{length + 9}", f"{max(0, length - 3)}-{length + 9}", f"{'9' * 19}-{'9' * 19}"]
    ranges += [f"{BLOCK_BYTES - 5}-{BLOCK_BYTES + 5}", f"1-{MB}"]
    cases = [("", {"Range": f"bytes={text}"}) for text in ranges]
    for condition in ("If-Match", "If-None-Match", "If-Range"):
        cases += [("", {condition: etag, "Range": "bytes=1-2"}) for etag in (known["etag"], '"other"')]
    cases += [("", {"If-Modified-Since": known["last-modified"]})]
    cases += [(more, {}) for more in ("", "/", "?partNumber=1", "?partNumber=2", "?response-content-type=a%2Fb")]

    def answers() -> list[object]:
        sent = [endpoint.call(method, target + more, headers) for more, headers in cases for method in ("GET", "HEAD")]
        return [(each.status, each.headers, hash(each.body)) if each.status < 400 else each.status for each in sent]

    async def miss(*_: object) -> None:
        return None

    of_hits = answers()
    assert endpoint.call("GET", target).body == OBJECTS[name]
    monkeypatch.setattr(Hits, "look_up", miss)
    assert of_hits == answers()


# By bucket: a change, and the status and a part of the body that follow it.
CHANGES: dict[str, tuple[Any, int, bytes]] = {
    "replaced": (lambda fs: fs.write_bytes("/replaced/k", b"new", overwrite=True), 200, b"new"),
    "deleted": (lambda fs: fs.delete("/deleted/k"), 404, b"NoSuchKey"),
    "moved": (lambda fs: fs.rename("/moved", "/elsewhere"), 404, b"NoSuchBucket"),
    "private": (lambda fs: fs.set_attribute("/private/k", mode=0o600), 403, b"AccessDenied"),
    "closed": (lambda fs: fs.set_attribute("/closed", mode=0o700), 403, b"AccessDenied"),
}


def test_a_hit_needs_the_right_to_read(servers: SecureCluster, endpoint: Endpoint) -> None:
    """The proxy checks no permission of a hit itself, so it must ask the worker as the caller."""
    endpoint.until_leased("/b/small")
    limited = {"Authorization": f"Bearer {servers.token('ann', paths=['/b/large']).secret}"}
    endpoint.until_leased("/b/large", limited)
    assert [endpoint.call(method, "/b/small", limited).status for method in ("GET", "HEAD")] == [403, 403]


@pytest.mark.parametrize("bucket", CHANGES)
def test_the_next_request_sees_a_change(endpoint: Endpoint, fs: FileSystem, bucket: str) -> None:
    change, status, words = CHANGES[bucket]
    endpoint.until_leased(f"/{bucket}/k")
    assert endpoint.call("GET", f"/{bucket}/k").body == b"old"
    change(fs)
    answer = endpoint.call("GET", f"/{bucket}/k")
    assert answer.status == endpoint.call("HEAD", f"/{bucket}/k").status == status and words in answer.body


def test_a_range_has_the_current_attributes(endpoint: Endpoint) -> None:
    """The headers of an object that is read in ranges are kept, and its attributes can change without its content."""
    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    given = {"content-type": "text/csv", "x-amz-meta-note": "kept"}
    for query, body, count in (("", b"content", None), ("?tagging", tags, "1")):
        assert endpoint.call("PUT", f"/b/tagged{query}", given, body, "root").status == 200
        endpoint.until_leased("/b/tagged")
        answer = endpoint.call("GET", "/b/tagged", {"Range": "bytes=1-2"})
        assert (answer.body, answer.headers.get("x-amz-tagging-count")) == (b"on", count)
        assert given.items() <= answer.headers.items()
