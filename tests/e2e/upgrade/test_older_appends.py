"""Appends and workers of 0.3, which know nothing of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.client.write.attempt import Attempt
from pyalluxio.errors import AlluxioError, PermissionDenied
from tests.support.e2e import cluster
from tests.support.e2e.older_program import source_of
from tests.support.storage.s3_server import s3_server

pytestmark = pytest.mark.e2e

NO_WAIT = {"alluxio.master.worker.connect.wait.time": "1s"}


@pytest.fixture(scope="module")
def older(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return source_of("100f9ef8", tmp_path_factory.mktemp("older"))


def test_it_does_not_start_with_a_grown_file(tmp_path: Path, older: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It deleted the only copy of a block whose file a failed append had lengthened."""

    async def refuse(*_: object) -> None:
        raise PermissionDenied("Refused.")

    with cluster.running(tmp_path) as servers, servers.file_system() as fs:
        for _ in range(2):
            fs.append("/log", bytes(100_000), write_type="MUST_CACHE")
        with monkeypatch.context() as patch, pytest.raises(PermissionDenied):
            patch.setattr(Attempt, "complete", refuse)
            fs.append("/log", b"more", write_type="MUST_CACHE")
        [file] = tmp_path.glob(f"**/alluxioworker/{fs.get_status('/log').block_ids[0]}")
        assert file.stat().st_size == 200_004
        for _ in range(2):  # a start of this version must keep the record
            servers.worker.kill()
            servers.worker.source = older
            with pytest.raises(AssertionError, match=r"Install pyalluxio 0\.4 or later"):
                servers.worker.start()
            servers.worker.kill()
            servers.worker.source = None
            servers.worker.start()
        assert fs.read_bytes("/log") == bytes(200_000)


def test_it_never_drops_the_key_of_an_object(tmp_path: Path, older: Path) -> None:
    """The old bytes became readable without that key."""
    with (
        s3_server() as s3,
        cluster.running(tmp_path, workers=0, master=NO_WAIT) as servers,
        servers.file_system() as fs,
    ):
        servers.add_worker(source=older)
        place = {"Bucket": (bucket := s3.new_bucket()), "Key": "log"}
        s3.client.put_object(**place, Body=b"old", ServerSideEncryption="aws:kms", SSEKMSKeyId="payroll")
        s3.put(bucket, "plain", b"old")
        fs.mount("/b", f"s3://{bucket}/", properties=s3.options)
        assert fs.append("/b/plain", b"+", write_type="CACHE_THROUGH").length == 4
        with pytest.raises(AlluxioError, match="would drop the encryption key"):
            fs.append("/b/log", b"refused", write_type="CACHE_THROUGH")
        fs.append("/b/log", b"+", write_type="ASYNC_THROUGH")
        fs.persist("/b/log", wait_s=60)
        found = s3.client.get_object(**place)
        assert (found["Body"].read(), found.get("SSEKMSKeyId")) == (b"old+", "payroll")
