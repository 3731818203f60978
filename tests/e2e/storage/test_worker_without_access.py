"""Hosts have their own keys. One worker with old ones must not fail its share of everyone's reads and writes."""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from urllib.request import urlopen

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import StorageRefused, UfsAccessDenied
from tests.support.e2e.cluster import HOST, Cluster, running
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

TIMEOUT_S = 60
KEY_ID, SECRET = "s3a.accessKeyId", "s3a.secretKey"
# So many that both workers get some, but for one run in 65,000.
FILE_COUNT = 16
BLOCK_BYTES = 1 << 20
HEDGING = "alluxio.underfs.object.store.hedging.enabled"  # a busy machine would cause further requests
OLD_KEYS = s3_error(403, "InvalidAccessKeyId")


class Storage(NamedTuple):
    """A mounted bucket; `refused` are the ids of the keys that it refuses now."""

    path: str
    bucket: str
    refused: set[str]


class Site(NamedTuple):
    cluster: Cluster
    fs: FileSystem
    s3: S3Server
    service: OddService

    @property
    def options(self) -> dict[str, str]:
        shared = {key: value for key, value in self.s3.options.items() if key not in (KEY_ID, SECRET)}
        return shared | {"alluxio.underfs.s3.endpoint": self.service.endpoint, HEDGING: "false"}

    @property
    def second(self) -> str:
        return f"{HOST}:{self.cluster.workers[1].properties['alluxio.worker.rpc.port']}"

    def new_storage(self, *refused: str) -> Storage:
        storage = Storage(f"/{(bucket := self.s3.new_bucket())}", bucket, set(refused))

        def is_refused(request: Request) -> bool:
            login = request.headers.get("authorization", "")
            return bucket in request.path and any(f"Credential={key}/" in login for key in list(storage.refused))

        self.service.answer(is_refused, OLD_KEYS)
        return storage

    def problems(self, storage: Storage) -> list[dict[str, Any]]:
        report = json.loads(self.cluster.alluxio("info", "doctor", "problems", "--json").stdout)
        return [each for each in report["problems"] if storage.bucket in each["text"]]

    def first_problem(self, storage: Storage) -> dict[str, Any]:
        [problem] = first_result(lambda: self.problems(storage))
        return problem


def first_result(ask: Callable[[], list[dict[str, Any]]]) -> list[dict[str, Any]]:
    rows: list[dict[str, Any]] = []
    wait_until(lambda: rows.extend(ask()) or rows, TIMEOUT_S, "the workers' reports", 0.5)
    return rows


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, s3: S3Server) -> Iterator[Site]:
    master = {KEY_ID: "master", SECRET: "secret", "alluxio.user.block.size.bytes.default": str(BLOCK_BYTES)}
    master["alluxio.master.worker.connect.wait.time"] = "1s"
    with (
        odd_service(s3.endpoint) as service,
        running(tmp_path_factory.mktemp("keys"), master=master, workers=0) as servers,
    ):
        for key_id in ("first", "second"):
            servers.add_worker({KEY_ID: key_id, SECRET: "secret"})
        with servers.file_system() as fs:
            wait_until(lambda: len(fs.workers()) == 2, TIMEOUT_S, "both workers")
            yield Site(servers, fs, s3, service)


@pytest.fixture
def storage(site: Site) -> Iterator[Storage]:
    """It refuses the second worker, which does not know that yet."""
    storage = site.new_storage("second")
    site.fs.mount(storage.path, f"s3://{storage.bucket}/", properties=site.options)
    yield storage
    site.fs.unmount(storage.path)


def put_files(site: Site, storage: Storage) -> dict[str, bytes]:
    files = {f"d/{number}": os.urandom(1000) for number in range(FILE_COUNT)}
    for key, content in files.items():
        site.s3.put(storage.bucket, key, content)
    return {f"{storage.path}/{key}": content for key, content in files.items()}


def read_by_path(site: Site, storage: Storage) -> None:
    files = put_files(site, storage)
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(site.fs.read_bytes, files)) == list(files.values())


def read_by_block(site: Site, storage: Storage) -> None:
    site.s3.put(storage.bucket, "large", content := os.urandom(FILE_COUNT * BLOCK_BYTES))
    assert site.fs.read_bytes(f"{storage.path}/large") == content


def load(site: Site, storage: Storage) -> None:
    files = put_files(site, storage)
    loaded = site.cluster.alluxio("fs", "load", f"{storage.path}/d")
    assert loaded.returncode == 0, loaded.stdout + loaded.stderr
    site.service.requests.clear()
    assert [site.fs.read_bytes(path) for path in files] == list(files.values())
    assert not site.service.seen(lambda request: request.method == "GET" and request.path in files)


def write(site: Site, storage: Storage, write_type: str, length_bytes: int) -> None:
    keys = sorted(map(str, range(FILE_COUNT)))
    for key in keys:
        site.fs.write_bytes(f"{storage.path}/{key}", bytes(length_bytes), write_type=write_type)
    for key in keys if write_type == "ASYNC_THROUGH" else ():
        site.fs.persist(f"{storage.path}/{key}", wait_s=TIMEOUT_S)
    assert [key for key in site.s3.keys(storage.bucket) if key.isdigit()] == keys


WORK: dict[str, Callable[[Site, Storage], None]] = {
    "by path": read_by_path,
    "by block": read_by_block,
    "load": load,
    "small writes": lambda site, storage: write(site, storage, "CACHE_THROUGH", 1000),
    "streamed writes": lambda site, storage: write(site, storage, "CACHE_THROUGH", 300_000),
    "persists": lambda site, storage: write(site, storage, "ASYNC_THROUGH", 1000),
}


@pytest.mark.parametrize(
    "name",
    [
        name if name in ("by path", "small writes", "persists") else pytest.param(name, marks=pytest.mark.full)
        for name in WORK
    ],
)
def test_nothing_fails_from_the_first_refusal_on_and_the_worker_is_named(
    site: Site, storage: Storage, name: str
) -> None:
    WORK[name](site, storage)
    problem = site.first_problem(storage)
    assert (problem["kind"], problem["servers"]) == ("workers-without-access", [site.second])
    assert "does not know the credentials" in problem["text"]


def test_a_new_storage_is_checked_on_every_worker_and_a_repair_needs_no_command(site: Site) -> None:
    storage = site.new_storage("second")
    options = [f"--option={key}={value}" for key, value in site.options.items()]
    mounted = site.cluster.alluxio("fs", "mount", *options, storage.path, f"s3://{storage.bucket}/")
    assert mounted.returncode == 0 and mounted.stderr.count("Warning") == 1
    assert f"The worker at {site.second} cannot use s3://{storage.bucket}" in mounted.stderr
    site.first_problem(storage)
    assert "worker (without access to a storage)" in site.cluster.alluxio("status").stdout
    storage.refused.clear()
    wait_until(lambda: not site.problems(storage), TIMEOUT_S, "the end of the problem", 1)
    read_by_path(site, storage)
    assert site.service.seen(
        lambda one: f"{storage.path}/d/" in one.path and "=second/" in one.headers["authorization"]
    )


def test_a_refusal_that_all_would_get_is_final(site: Site, storage: Storage) -> None:
    """A client would repeat any other error for minutes. The leader has no request of its own that could fail."""
    denied, other, *_ = put_files(site, storage)
    storage.refused.clear()
    site.service.answer(lambda request: request.path == denied, s3_error(403, "AccessDenied"))
    with pytest.raises(UfsAccessDenied):
        site.fs.read_bytes(denied)
    assert not site.problems(storage)
    storage.refused.update(("first", "second"))
    with pytest.raises(StorageRefused, match="does not know the credentials"):
        site.fs.read_bytes(other)
    problem = site.first_problem(storage)
    assert (problem["kind"], problem["severity"]) == ("storage-unavailable", "error")


def test_status_says_that_readers_wait_for_a_slow_bucket(site: Site, storage: Storage) -> None:
    def delay(request: Request) -> Answer:
        threading.Event().wait(1)  # the bucket's latency, of which nothing is expected
        return site.service.forwarded(request)

    storage.refused.clear()
    files = put_files(site, storage)
    site.service.answer(lambda one: one.method == "GET" and one.path in files, s3_error(503, "SlowDown"), times=2)
    site.service.serve(lambda request: request.path in files, delay)
    with ThreadPoolExecutor(FILE_COUNT) as pool:

        def waits() -> list[dict[str, Any]]:
            site.fs.free(storage.path, recursive=True)
            list(pool.map(site.fs.read_bytes, files))
            status = json.loads(site.cluster.alluxio("status", "--json").stdout)
            return [each for each in status["cache"]["waits"] if storage.bucket in each["subject"]]

        [wait] = first_result(waits)
    assert wait["kind"] == "storage" and wait["load"] >= 0.25
    ports = (worker.properties["alluxio.worker.web.port"] for worker in site.cluster.workers)
    lines = [line for port in ports for line in page(port, "/metrics").splitlines() if storage.bucket in line]
    assert sum(float(line.split()[-1]) for line in lines if line.startswith("alluxio_storage_throttled_total")) == 2


def page(port: str, path: str) -> str:
    with urlopen(f"http://{HOST}:{port}{path}", timeout=TIMEOUT_S) as reply:
        return reply.read().decode()
