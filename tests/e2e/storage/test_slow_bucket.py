"""No deadline above a slow bucket breaks off its transfers, or has them repeated: real processes, short timeouts."""

from __future__ import annotations

import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from pyalluxio.client import silent_workers
from pyalluxio.client.masters import master_client
from pyalluxio.client.settings import Settings
from pyalluxio.errors import DeadlineExceeded
from pyalluxio.wire.owned_changes import SEND_S
from tests.support.e2e import cluster, proxy
from tests.support.e2e.bucket_front import Front
from tests.support.e2e.worker_processes import until_serving
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

MB = 1 << 20
DATA = os.urandom(5 * MB)
SMALL = DATA[:100_000]
TIMEOUT_S = 3.0  # it also limits the steps that do not wait for the bucket, on a busy machine


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("slow-bucket")
    with (
        s3_server() as service,
        odd_service(service.endpoint) as recorder,
        cluster.running(folder, worker={"alluxio.worker.serving.processes": "2"}) as servers,
        servers.file_system() as fs,
    ):
        until_serving(servers.worker, 1)
        yield Front(service, recorder, servers, fs, None)


@pytest.fixture
def front(shared):
    name = shared.service.new_bucket()
    own = {
        "alluxio.underfs.s3.endpoint": shared.recorder.endpoint,
        "alluxio.underfs.object.store.hedging.enabled": "false",
    }
    shared.fs.mount(f"/{name}", f"s3://{name}/", shared=True, properties=shared.service.options | own)
    shared.fs.write_bytes(f"/{name}/first", b"x", write_type="THROUGH")
    return replace(shared, name=name)


@pytest.fixture
def hasty(front, monkeypatch):
    """A client whose default timeouts are short. As properties, they would be the choice of a user."""
    short, of = {f"{step}_timeout_s": TIMEOUT_S for step in ("read", "write", "flush", "close")}, Settings.of
    monkeypatch.setattr(Settings, "of", lambda configuration: replace(of(configuration), **short))
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", TIMEOUT_S / 4)
    with front.servers.file_system() as fs:
        yield fs


@contextmanager
def held(front, matches):
    """Hold back the replies to some requests for the bucket; give the list of those, and a pool for the callers."""
    goes_on, seen = threading.Event(), []

    def hold(request, answer):
        seen.append(request)
        assert goes_on.wait(60)
        return answer

    front.recorder.change(lambda request: request.path.startswith(f"/{front.name}/") and matches(request), hold)
    with ThreadPoolExecutor(8) as pool:
        try:
            yield seen, pool
        finally:
            goes_on.set()


def is_transfer(request):
    return request.method in ("GET", "PUT") and "/slow" in request.path


def outlast(duration_s):
    end_s = time.monotonic() + duration_s
    wait_until(lambda: time.monotonic() > end_s, duration_s + 30, what="the end of a timeout")


def test_reads_and_writes_outlast_their_timeouts(front, hasty):
    """A file would fail after three minutes, while its bytes are moving."""
    top = f"/{front.name}"
    front.service.put(front.name, "slow-read", DATA[: 2 * MB])
    status = hasty.get_status(f"{top}/slow-read", sync_interval_ms=0)
    with hasty.open_file(status.path, status=status) as file, held(front, is_transfer) as (seen, pool):
        reading = pool.submit(file.read)
        # A mode of its own keeps the small file from its path's worker, which leaves a slow change to the leader.
        writes = [
            pool.submit(hasty.write_bytes, f"{top}/slow-{len(data)}", data, write_type="CACHE_THROUGH", mode=0o600)
            for data in (SMALL, DATA)
        ]
        wait_until(lambda: len(seen) >= 3 or any(each.done() for each in (reading, *writes)))
        outlast(2 * TIMEOUT_S)
    assert reading.result() == DATA[: 2 * MB]
    for writing, data in zip(writes, (SMALL, DATA), strict=True):
        writing.result()
        assert front.content(f"slow-{len(data)}") == data
    assert sorted(request.method for request in seen) == ["GET", "PUT", "PUT"]


def test_a_small_write_that_its_worker_gives_up_is_stored_once(front):
    """The leader's route takes over. It finds the object whose reply is late, and must not send it again."""
    with held(front, is_transfer) as (seen, pool):
        writing = pool.submit(front.fs.write_bytes, f"/{front.name}/slow", SMALL, write_type="CACHE_THROUGH")
        wait_until(lambda: seen)
        outlast(SEND_S + 2 * TIMEOUT_S)
    writing.result()
    assert [request.method for request in seen].count("PUT") == 1
    assert front.content("slow") == SMALL == front.fs.read_bytes(f"/{front.name}/slow")


def test_a_rename_outlasts_the_deadline_of_calls(front, monkeypatch):
    """The rename of a large folder would report a failure after ten minutes, and go on."""
    monkeypatch.setattr(master_client, "CALL_DEADLINE_S", 2 * TIMEOUT_S)
    with held(front, is_transfer) as (seen, pool):
        renaming = pool.submit(front.fs.rename, f"/{front.name}/first", f"/{front.name}/slow")
        wait_until(lambda: seen)
        outlast(2.5 * TIMEOUT_S)
    renaming.result()
    assert front.content("slow") == b"x"
    assert not front.fs._run(front.fs._core.context.master.is_in_bucket(f"/{front.name}-folder"))


def test_a_timeout_that_is_set_limits_the_wait(front):
    """A program that prefers an error to a long wait would hang."""
    with (
        front.servers.file_system(user_streaming_writer_close_timeout="1s") as fs,
        held(front, is_transfer) as (seen, pool),
    ):
        file = fs.create_file(f"/{front.name}/slow", write_type="THROUGH")
        file.write(DATA)
        writing = pool.submit(file.close)
        wait_until(lambda: seen or writing.done())
        outlast(2 * TIMEOUT_S)
    assert isinstance(writing.exception(), DeadlineExceeded)


def test_a_slow_first_read_keeps_its_request(front):
    """Each object would be fetched twice, or the reader of a new version would get the bytes of the old request."""
    fs, keys = front.fs, [f"slow{number}/file" for number in (7, 2, 9, 4)]
    for key in keys:
        front.service.put(front.name, key, SMALL)
    paths = [f"/{front.name}/{key}" for key in keys]
    with held(front, is_transfer) as (seen, pool):
        reads = pool.map(fs.read_bytes, paths)
        wait_until(lambda: len(seen) == len(keys))
        front.service.put(front.name, keys[0], SMALL[::-1])
        wait_until(lambda: all(fs.exists(path, load_metadata_type="NEVER") for path in paths), what="the lookups")
        outlast(TIMEOUT_S)
    assert list(reads)[1:] == [SMALL] * 3
    assert sorted(request.path for request in seen if request.path != paths[0]) == sorted(paths[1:])
    fs.get_status(paths[0], sync_interval_ms=0)
    assert fs.read_bytes(paths[0]) == SMALL[::-1]


@pytest.mark.full
def test_the_endpoint_keeps_its_clients_waiting(front, tmp_path):
    """boto3 would send an upload again, and fail in the middle of a download."""
    front.service.put(front.name, "slow-start", SMALL)
    front.service.put(front.name, "middle", DATA)

    def is_slow(request):
        return is_transfer(request) or request.headers.get("range", "").startswith(f"bytes={4 * MB}-")

    through = {"alluxio.proxy.s3.writetype": "CACHE_THROUGH"}
    with proxy.running(tmp_path, front.servers.client, properties=through) as endpoint:
        s3 = endpoint.s3(read_timeout=15)
        with held(front, is_slow) as (seen, pool):
            reads = [pool.submit(proxy.content, s3, front.name, key) for key in ("slow-start", "middle")]
            writing = pool.submit(s3.put_object, Bucket=front.name, Key="slow-put", Body=DATA)
            wait_until(lambda: len(seen) >= 3)
            outlast(23)  # also the time after which an outage would be reported
    assert [each.result() for each in reads] == [SMALL, DATA]
    assert writing.result()["ETag"] and front.content("slow-put") == DATA
    assert len(seen) == 3


def test_a_paused_worker_is_still_given_up(front, hasty, monkeypatch):
    """A writer would wait for hours."""
    file = hasty.create_file(f"/{front.name}/paused", write_type="THROUGH")
    file.write(DATA)
    monkeypatch.setattr(silent_workers, "ANSWERS_WITHIN_S", TIMEOUT_S / 2)
    pids = [front.servers.worker.pid, *until_serving(front.servers.worker, 1)]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        with pytest.raises(DeadlineExceeded, match=f"has not answered for {TIMEOUT_S:g} s"):
            file.close()
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
