"""Each kind of client writes more than a cache of 256 MB holds, in front of a bucket that takes 10 MB/s."""

from __future__ import annotations

import hashlib
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import mounted, proxy
from tests.support.e2e.cluster import PROCESSES, Cluster, running
from tests.support.storage.odd_service import Answer, Request, odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

MB = 1 << 20
BYTES_PER_S = 10 * MB
FILE = random.Random(41).randbytes(20 * MB)
NAMES = [f"f{number}" for number in range(20)]
LARGE_COUNT = 15  # times FILE


class Setting(NamedTuple):
    """The cluster, and its bucket, which is mounted at /b."""

    cluster: Cluster
    s3: S3Server
    bucket: str

    def check(self, names: list[str], data: bytes) -> None:
        with self.cluster.file_system() as fs:
            wait_until(lambda: all(fs.get_status(f"/b/{name}").is_persisted for name in names), 300, "persisting")
        for name in names:
            stored = self.s3.client.get_object(Bucket=self.bucket, Key=name)["Body"].read()
            assert hashlib.sha256(stored).digest() == hashlib.sha256(data).digest(), name
            self.s3.client.delete_object(Bucket=self.bucket, Key=name)


@pytest.fixture
def setting(tmp_path: Path, s3: S3Server) -> Iterator[Setting]:
    line, ended = threading.Lock(), threading.Event()
    worker = {"alluxio.worker.ramdisk.size": "256MB", PROCESSES: "2"}
    with odd_service(s3.endpoint) as service, running(tmp_path / "cluster", worker=worker) as cluster:

        def slowly(request: Request) -> Answer:
            with line:
                ended.wait(len(request.body) / BYTES_PER_S)
            service.requests.clear()
            return service.forwarded(request)

        service.serve(lambda request: request.body, slowly)
        bucket = s3.new_bucket()
        with cluster.file_system() as fs:
            fs.mount("/b", f"s3://{bucket}/", properties=s3.options | {"alluxio.underfs.s3.endpoint": service.endpoint})
        yield Setting(cluster, s3, bucket)
        ended.set()


@pytest.mark.parametrize(("is_local", "writers"), [("true", 1), ("false", 20)])
def test_python_client(setting: Setting, is_local: str, writers: int) -> None:
    """Eight of the files failed."""
    with setting.cluster.file_system(user_short_circuit_enabled=is_local) as fs, ThreadPoolExecutor(writers) as threads:
        list(threads.map(lambda name: fs.write_bytes(f"/b/{name}", FILE), NAMES))
    setting.check(NAMES, FILE)


@mounted.needs_fuse
def test_mount(setting: Setting, tmp_path: Path) -> None:
    """Programs got ENOSPC, although the bucket has no limit."""
    (tmp_path / "file").write_bytes(FILE)
    with mounted.host(tmp_path / "host", setting.cluster.client) as host:
        folder = host.mount().folder / "b"
        each = f"echo {' '.join(NAMES)} | xargs -n 1 -P 20 -I NAME -d ' ' sh -c 'cat {tmp_path}/file > {folder}/NAME'"
        host.run(each.replace("echo", "echo -n"), timeout_s=300)
        setting.check(NAMES, FILE)
        host.run(f"for _ in $(seq {LARGE_COUNT}); do cat {tmp_path}/file; done | cat > {folder}/large", timeout_s=300)
    setting.check(["large"], FILE * LARGE_COUNT)


@mounted.needs_fuse
def test_open_files_on_the_mount_reserve_what_they_need(setting: Setting, tmp_path: Path) -> None:
    """Four of eight files of 12 MB got ENOSPC from an empty worker."""
    data = FILE[: 12 * MB]
    with mounted.host(tmp_path / "host", setting.cluster.client) as host:
        files = [(host.mount().here / "b" / NAMES[0]).open("wb", buffering=0)]
        files += [(Path(files[0].name).parent / name).open("wb", buffering=0) for name in NAMES[1:8]]
        for file in files:
            assert file.write(data) == len(data)
        for file in files:
            file.close()
    assert "written to the under storage" not in setting.cluster.worker.log_text()
    setting.check(NAMES[:8], data)


def test_s3_endpoint(setting: Setting, tmp_path: Path) -> None:
    """Uploads got SlowDown until their clients gave up."""
    (tmp_path / "large").write_bytes(FILE * LARGE_COUNT)
    later = {"alluxio.proxy.s3.writetype": "ASYNC_THROUGH"}
    with proxy.running(tmp_path / "proxy", setting.cluster.client, properties=later) as endpoint:
        client = endpoint.s3()
        for name in NAMES:
            client.put_object(Bucket="b", Key=name, Body=FILE)
        client.upload_file(str(tmp_path / "large"), "b", "large")
    setting.check(NAMES, FILE)
    setting.check(["large"], FILE * LARGE_COUNT)


@pytest.mark.java
@pytest.mark.parametrize("is_local", ["true", "false"])
def test_official_client(setting: Setting, shells: OfficialShells, tmp_path: Path, is_local: str) -> None:
    """On the worker's host it writes the block's file itself, and only a property lets it continue elsewhere."""
    properties = {**setting.cluster.client, "alluxio.user.short.circuit.enabled": is_local}

    def fs(*words: str) -> None:
        outcome = shells.fs(properties, *words)
        assert outcome.code == 0, outcome.text

    (tmp_path / "many").mkdir()
    for name in NAMES:
        (tmp_path / "many" / name).write_bytes(FILE)
    fs("copyFromLocal", str(tmp_path / "many"), "/b")
    setting.check(NAMES, FILE)
    (tmp_path / "large").write_bytes(FILE * LARGE_COUNT)
    properties["alluxio.user.file.ufs.tier.enabled"] = is_local
    fs("copyFromLocal", str(tmp_path / "large"), "/b/large")
    fs("copyToLocal", "/b/large", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == FILE * LARGE_COUNT
    setting.check(["large"], FILE * LARGE_COUNT)
