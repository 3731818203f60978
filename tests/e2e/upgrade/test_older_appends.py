"""Appends and workers of 0.3, which know nothing of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.client.write.attempt import Attempt
from pyalluxio.errors import PermissionDenied
from tests.support.e2e import cluster
from tests.support.e2e.older_program import source_of

pytestmark = pytest.mark.e2e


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
