"""The S3 endpoint while servers and its own processes die; and its command line."""

from __future__ import annotations

import asyncio
import io
import json
import os
import random
import resource
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import BotoCoreError, ClientError

from pyalluxio.processes.local import proc
from tests.support.e2e import cluster, proxy, quorum
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.proxy import MB, content, keys_of, refused
from tests.support.e2e.uploads import data_of, upload
from tests.support.ports import free_port
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

SMALL_PARTS = {"alluxio.proxy.s3.complete.multipart.upload.min.part.size": "1"}


def children_of(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@pytest.mark.full
def test_no_request_fails_when_the_leader_is_killed(tmp_path: Path) -> None:
    """The clients repeat nothing here, so the proxy must bridge the election by itself."""
    seed = random.randrange(1 << 32)
    print(f"SEED={seed}")
    with quorum.running(tmp_path) as masters:
        servers = Cluster(tmp_path, masters.client, asyncio.run(masters.leader()))
        worker = servers.add_worker()
        try:
            with proxy.running(tmp_path / "proxy", masters.client) as endpoint, ThreadPoolExecutor(3) as pool:
                s3, written, enough = endpoint.s3(), {}, threading.Event()
                s3.create_bucket(Bucket="b")

                def use(length: int) -> None:
                    config, chance = TransferConfig(5 * MB, multipart_chunksize=5 * MB), random.Random(seed + length)
                    while not enough.is_set():
                        key, data = f"{length}/{chance.randrange(3)}/k", chance.randbytes(length)
                        s3.upload_fileobj(io.BytesIO(data), "b", key, Config=config)
                        assert content(s3, "b", key) == data and key in keys_of(s3, "b", Prefix=f"{length}/")
                        written[key], rounds[length] = data, rounds[length] + 1

                def until_all_went_on() -> None:
                    before = dict(rounds)
                    wait_until(
                        lambda: all(rounds[n] > before[n] + 1 for n in rounds) or any(u.done() for u in uses), 120
                    )

                rounds = {4096: 0, 2 * MB: 0, 11 * MB: 0}
                uses = [pool.submit(use, length) for length in rounds]
                try:
                    until_all_went_on()
                    servers.master.kill()
                    until_all_went_on()
                finally:
                    enough.set()
                assert [each.result() for each in uses] == [None] * 3
                assert {key: content(s3, "b", key) for key in keys_of(s3, "b")} == written
        finally:
            worker.stop()


@pytest.mark.full
def test_an_upload_outlives_its_proxy_and_a_restart_of_its_worker(tmp_path: Path) -> None:
    """Behind a load balancer, each request may reach another proxy."""
    with cluster.running(tmp_path) as servers:
        parts = {number: data_of(2 * MB, number) for number in (1, 2, 3)}
        with proxy.running(tmp_path / "first", servers.client, properties={"alluxio.proxy.processes": "2"}) as first:
            s3 = first.s3(attempts=3)
            s3.create_bucket(Bucket="b")
            killed = children_of(first.process.pid)
            for pid in killed:
                os.kill(pid, signal.SIGKILL)
            named = upload(s3, "b", "k", parts)
            serving = [proc.Identity(pid, proc.start_ticks(pid) or 0) for pid in children_of(first.process.pid)]
            assert len(serving) == 2 and not {each.pid for each in serving} & set(killed)
            first.process.kill()
            assert all(each.wait(30) for each in serving)
        servers.worker.kill()
        servers.worker.start()
        with proxy.running(tmp_path / "second", servers.client, properties=SMALL_PARTS) as second:
            s3 = second.s3()
            s3.complete_multipart_upload(**named)
            assert (servers.ufs / "b/k").read_bytes() == content(s3, "b", "k") == b"".join(parts.values())


@pytest.mark.full
def test_an_upload_goes_on_at_another_worker_when_its_own_hangs(tmp_path: Path) -> None:
    """Its id chooses the worker, so every repetition of a part could end at the same one."""
    parts = {number: data_of(5 * MB, number) for number in (1, 2)}
    with (
        s3_server() as service,
        cluster.spread(tmp_path) as servers,
        servers.file_system() as fs,
        proxy.running(tmp_path / "proxy", servers.client) as endpoint,
    ):
        bucket, s3 = service.new_bucket(), endpoint.s3(attempts=3)
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=service.options)
        named = upload(s3, bucket, "k", {1: parts[1]})
        where = {name: named[name] for name in ("Bucket", "Key", "UploadId")}
        for worker in servers.workers:  # one of them is the upload's
            worker.process.send_signal(signal.SIGSTOP)
            try:
                etag = s3.upload_part(**where, PartNumber=2, Body=parts[2])["ETag"]
            finally:
                worker.process.send_signal(signal.SIGCONT)
        named["MultipartUpload"]["Parts"].append({"PartNumber": 2, "ETag": etag})
        s3.complete_multipart_upload(**named)
        assert content(service.client, bucket, "k") == content(s3, bucket, "k") == parts[1] + parts[2]


def test_lost_data_is_an_error_and_never_a_short_object(tmp_path: Path) -> None:
    """A part that was only in a worker's memory is gone with it; so is a block of a file that is not stored."""
    impatient = {**SMALL_PARTS, "alluxio.user.block.read.retry.max.duration": "1s"}
    with (
        cluster.running(tmp_path) as servers,
        proxy.running(tmp_path / "proxy", servers.client, properties=impatient) as endpoint,
        servers.file_system() as fs,
    ):
        s3 = endpoint.s3()
        s3.create_bucket(Bucket="b")
        s3.put_object(Bucket="b", Key="k", Body=b"old")
        fs.write_bytes("/b/cached", data_of(6 * MB), write_type="MUST_CACHE", block_size_bytes=3 * MB)
        (servers.tier / str(fs.get_status("/b/cached").block_ids[1])).unlink()
        with pytest.raises(BotoCoreError, match="(?i)incomplete"):
            content(s3, "b", "cached")
        named = upload(s3, "b", "k", {1: b"first", 2: b"other"})
        part = fs.get_status(f"/.alluxio_s3_api_metadata/multipart/{named['UploadId']}/00002")
        (servers.tier / str(part.block_ids[0])).unlink()
        with refused("InvalidPart", "Part 2"):
            s3.complete_multipart_upload(**named)
        assert content(s3, "b", "k") == b"old"
        s3.upload_part(Bucket="b", Key="k", UploadId=named["UploadId"], PartNumber=2, Body=b"other")
        s3.complete_multipart_upload(**named)
        assert content(s3, "b", "k") == b"firstother"


def test_the_old_object_stays_until_the_new_one_is_stored(tmp_path: Path) -> None:
    """If the worker died in between, neither version could be read."""
    with (
        cluster.running(tmp_path) as servers,
        proxy.running(tmp_path / "proxy", servers.client, properties=SMALL_PARTS) as endpoint,
    ):
        s3, pid = endpoint.s3(), servers.worker.process.pid
        s3.create_bucket(Bucket="b")
        s3.put_object(Bucket="b", Key="k", Body=b"old")
        usual = resource.prlimit(pid, resource.RLIMIT_FSIZE)
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (7, usual[1]))  # enough for a part, not for the object
        named = upload(s3, "b", "k", {1: b"first", 2: b"other"})
        with pytest.raises(ClientError, match="File too large"):
            s3.complete_multipart_upload(**named)
        assert content(s3, "b", "k") == (servers.ufs / "b/k").read_bytes() == b"old"
        resource.prlimit(pid, resource.RLIMIT_FSIZE, usual)
        s3.complete_multipart_upload(**named)
        assert content(s3, "b", "k") == b"firstother"
        assert {path.name: path.read_bytes() for path in (servers.ufs / "b").iterdir()} == {"k": b"firstother"}


@pytest.mark.full
def test_a_proxy_joins_a_local_cluster(tmp_path: Path) -> None:
    """That is the first thing that a user tries after `quickstart`."""
    folder, port = tmp_path / "local", free_port()
    ports = [
        f"-Dalluxio.{name}.port={free_port()}" for name in ("master.rpc", "master.web", "worker.rpc", "worker.web")
    ]

    def run(*words: str, code: int = 0) -> str:
        done = cluster.alluxio(*words, variables={"ALLUXIO_CONF_DIR": str(folder / "conf")})
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr

    start = ("process", "start", "proxy", f"-Dalluxio.proxy.web.port={port}")
    assert cluster.alluxio("process", "start", "local", "--dir", folder, *ports).returncode == 0
    try:
        assert "no-such-file" in run(*start, "-Dalluxio.proxy.s3.keys.file=/no-such-file", code=1)
        assert f"S3 endpoint: http://127.0.0.1:{port}" in run(*start)
        assert "already running" in run(*start)
        assert proxy.Proxy(None, port, tmp_path).send("PUT", "/b").status == 200  # type: ignore[arg-type]
        rows = json.loads(run("process", "status", "--json"))
        assert (rows[-1]["process"], rows[-1]["health"]) == ("proxy", "healthy")
    finally:
        stopped = run("process", "stop", "local")
    assert "Stopped proxy" in stopped and proc.is_free("127.0.0.1", port)


@pytest.mark.full
def test_an_upload_goes_on_when_the_cache_is_full(tmp_path: Path) -> None:
    """Several uploads at a time fill a worker with parts that it may not evict."""
    with (
        cluster.running(tmp_path, worker={"alluxio.worker.ramdisk.size": "12MB"}) as servers,
        proxy.running(tmp_path / "proxy", servers.client, properties=SMALL_PARTS) as endpoint,
        servers.file_system() as fs,
    ):
        fs.write_bytes("/only-copy", bytes(11 * MB), write_type="MUST_CACHE", block_size_bytes=MB)
        s3, data = endpoint.s3(attempts=2), data_of(2 * MB)
        s3.create_bucket(Bucket="b")
        s3.complete_multipart_upload(**upload(s3, "b", "k", {1: data, 2: data[:-1]}))
        assert content(s3, "b", "k") == data + data[:-1]
