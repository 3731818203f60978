"""Large files of a remote writer on their way through three workers into a bucket: who sends what, and when."""

from __future__ import annotations

import json
import os
import random
import signal
from pathlib import Path
from urllib.request import urlopen

import pytest

from pyalluxio.client.policy import RoundRobin
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.links.link_stream import LinkStream
from tests.support.e2e import cluster, proxy
from tests.support.e2e.bucket_front import Front
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

MB = 1 << 20
DATA = random.Random(5).randbytes(26 * MB + 17)
REMOTE = {"user_hostname": "client.invalid", "user_short_circuit_enabled": "false"}
BLOCKS = {"user_block_size_bytes_default": "10MB"}


def serving_pids(servers):
    paths = [Path(f"/proc/{worker.pid}/task/{worker.pid}/children") for worker in servers.workers]
    return [int(pid) for path in paths for pid in path.read_text().split()]


def sockets_of(pid):
    return {os.path.realpath(each).rpartition("/")[2] for each in Path(f"/proc/{pid}/fd").iterdir()}


def connections():
    """Return the remote port and the state of each TCP socket, by its name among descriptors."""
    lines = [line for path in Path("/proc/net").glob("tcp*") for line in path.read_text().splitlines()[1:]]
    return {f"socket:[{row[9]}]": (int(row[2][-4:], 16), row[3]) for row in map(str.split, lines)}


def wait_until_serving(servers):
    def listening_count():
        listening = {name for name, (_, state) in connections().items() if state == "0A"}
        return sum(bool(listening & sockets_of(pid)) for pid in serving_pids(servers))

    wait_until(lambda: listening_count() == len(servers.workers), 120, "the serving processes")


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("uploads")
    with (
        s3_server() as service,
        odd_service(service.endpoint) as recorder,
        cluster.running(folder, workers=3, worker={cluster.PROCESSES: "2"}) as servers,
        servers.file_system(**REMOTE, **BLOCKS) as fs,
        proxy.running(folder / "proxy", servers.client) as endpoint,
    ):
        yield Front(service, recorder, servers, fs, endpoint.s3())


@pytest.fixture
def front(shared):
    wait_until_serving(shared.servers)
    shared.name = shared.service.new_bucket()
    options = shared.service.options | {"alluxio.underfs.s3.endpoint": shared.recorder.endpoint}
    shared.fs.mount(f"/{shared.name}", f"s3://{shared.name}/", properties=options)
    shared.recorder.requests.clear()
    yield shared
    wait_until(lambda: not shared.service.unfinished_uploads(shared.name), 60, "the end of all uploads")
    shared.fs.unmount(f"/{shared.name}")


def is_part(request):
    return request.method == "PUT" and "partNumber" in request.query


def uploaded_bytes(front):
    return sum(len(request.body) for request in front.recorder.seen(is_part))


def workers_of(front, key):
    return {place.address for block in front.fs.get_status(f"/{front.name}/{key}").blocks for place in block.locations}


def write_two_parts(front, file):
    file.write(DATA[: 20 * MB])
    wait_until(lambda: uploaded_bytes(front) == 16 * MB, 60, "the parts of an open file")


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "THROUGH"])
def test_each_byte_travels_once_through_a_serving_process_before_the_close(front, write_type, monkeypatch):
    """Otherwise the network or one core of the worker limits a write, and the upload only begins at its end."""
    sent, write = [], LinkStream.write
    monkeypatch.setattr(LinkStream, "write", lambda *args: sent.extend(map(len, args[2:])) or write(*args))
    with front.fs.open(f"/{front.name}/f", "wb", write_type=write_type) as file:
        write_two_parts(front, file)
        assert not [key for key in front.stored() if ".alluxio_probe" not in key]
        bucket_port = int(front.recorder.endpoint.rpartition(":")[2])
        to_bucket = {name for name, (port, _) in connections().items() if port == bucket_port}
        assert any(to_bucket & sockets_of(pid) for pid in serving_pids(front.servers))
        assert not any(to_bucket & sockets_of(worker.pid) for worker in front.servers.workers)
        file.write(DATA[20 * MB :])
    front.wait_for("f")
    assert sum(sent) == uploaded_bytes(front) == len(DATA)
    assert front.content("f") == DATA
    assert len(workers_of(front, "f")) == (write_type != "THROUGH")


def test_a_worker_uploads_the_blocks_of_its_peers(front):
    """The leader would copy every large file of official clients, and of those with a policy."""
    front.fs.write_bytes(f"/{front.name}/f", DATA, write_type="ASYNC_THROUGH", policy=RoundRobin())
    front.wait_for("f")
    assert (len(workers_of(front, "f")), uploaded_bytes(front)) == (3, len(DATA))
    assert front.content("f") == DATA
    port = front.servers.master.properties["alluxio.master.web.port"]
    with urlopen(f"http://127.0.0.1:{port}/metrics/json/", timeout=30) as reply:
        assert json.load(reply)["counters"]["Master.AsyncPersistBytesCopied"]["count"] == 0


def test_replicas_and_policies_hold_for_a_file_that_is_written_through(front):
    path = f"/{front.name}/f"
    front.fs.write_bytes(path, DATA, write_type="CACHE_THROUGH", policy=RoundRobin(), replication_min=2)
    assert [len(block.locations) for block in front.fs.get_status(path).blocks] == [2, 2, 2]
    assert front.content("f") == front.fs.read_bytes(path) == DATA


def test_a_file_in_a_temporary_folder_is_only_uploaded_under_its_final_name(front):
    """Checkpoints are published by a rename, and an upload cannot change its key."""
    front.fs.write_bytes(f"/{front.name}/tmp-7/f", DATA, write_type="ASYNC_THROUGH", recursive=True)
    front.fs.rename(f"/{front.name}/tmp-7", f"/{front.name}/step-7")
    front.wait_for("step-7/f")
    assert {request.path for request in front.recorder.seen(is_part)} == {f"/{front.name}/step-7/f"}


def test_a_discarded_file_leaves_the_old_version_and_no_parts(front):
    front.service.put(front.name, "f", b"old")
    front.fs.get_status(f"/{front.name}/f")
    with pytest.raises(KeyError), front.fs.open(f"/{front.name}/f", "wb", write_type="CACHE_THROUGH") as file:
        write_two_parts(front, file)
        raise KeyError
    assert front.content("f") == b"old"


def test_a_file_that_is_deleted_under_its_writer_leaves_no_parts(front):
    with pytest.raises(AlluxioError), front.fs.open(f"/{front.name}/f", "wb", write_type="CACHE_THROUGH") as file:
        write_two_parts(front, file)
        front.fs.delete(f"/{front.name}/f")
    wait_until(lambda: not front.service.unfinished_uploads(front.name), 60, "the end of its upload")


def test_limits_and_metrics_cover_the_serving_processes(front):
    """Operators would see no request and no wait for any but the smallest files."""

    def total(name):
        ports = [worker.properties["alluxio.worker.web.port"] for worker in front.servers.workers]
        pages = [urlopen(f"http://127.0.0.1:{port}/metrics/prometheus/", timeout=30).read().decode() for port in ports]
        return sum(float(line.split()[-1]) for page in pages for line in page.splitlines() if line.startswith(name))

    limit = front.service.options | {"alluxio.underfs.bandwidth.max": "2MB"}
    front.fs.mount("/limited", f"s3://{front.service.new_bucket()}/", properties=limit)
    front.fs.write_bytes("/limited/f", DATA[: 5 * MB], write_type="THROUGH")
    assert total("alluxio_ufs_limit_wait_seconds_total") > 1


def test_a_refused_part_fails_the_write_with_its_reason(front):
    front.service.put(front.name, "f", b"old")
    front.recorder.answer(
        lambda request: request.query.get("partNumber") == "2", s3_error(403, "AccessDenied"), times=1
    )
    with pytest.raises(AlluxioError, match="s3:PutObject"):
        front.fs.write_bytes(f"/{front.name}/f", DATA, write_type="CACHE_THROUGH", overwrite=True)
    assert front.content("f") == b"old"


def test_the_parts_of_a_replacement_at_the_endpoint_go_on_as_they_arrive(front):
    """A job that stores its checkpoint under the same key each time would wait for all of it at the end."""
    front.service.put(front.name, "f", b"old")
    upload = {"Bucket": front.name, "Key": "f"}
    upload["UploadId"] = front.s3.create_multipart_upload(**upload)["UploadId"]
    parts = []
    for number in (1, 2):
        etag = front.s3.upload_part(**upload, PartNumber=number, Body=DATA[: 5 * MB])["ETag"]
        parts.append({"PartNumber": number, "ETag": etag})
        wait_until(lambda: uploaded_bytes(front) == len(parts) * 5 * MB, 60, "the part in the bucket")
    assert front.content("f") == b"old"
    front.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert uploaded_bytes(front) == 10 * MB
    assert front.content("f") == 2 * DATA[: 5 * MB]


def test_an_asynchronous_file_outlives_the_process_that_uploads_it(front):
    killed = []

    def kill(request):
        for pid in serving_pids(front.servers):
            os.kill(pid, signal.SIGKILL)
        killed.append(request.query["uploadId"])
        return s3_error(500, "InternalError")

    front.recorder.serve(is_part, kill, times=1)
    front.fs.write_bytes(f"/{front.name}/f", DATA, write_type="MUST_CACHE")
    front.fs.persist(f"/{front.name}/f", wait_s=120)
    assert front.content("f") == DATA
    assert killed
