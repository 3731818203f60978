"""The directories of a worker that has gone back from 0.6 to 0.5, which has left the catalog of owned objects there."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.owning import read_owned
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e


def test_its_rows_do_not_name_the_blocks_of_other_files(tmp_path: Path, s3: S3Server) -> None:
    """Masters of 0.5 that start from a backup may give their ids to new files."""
    with cluster.running(tmp_path) as servers, servers.file_system() as fs:
        s3.put(bucket := s3.new_bucket(), "object", b"stored")
        fs.mount("/b", f"s3://{bucket}/", properties=s3.options)
        fs.write_bytes("/other", b"secret", write_type="MUST_CACHE")
        [other] = tmp_path.glob(f"**/alluxioworker/{fs.get_status('/other').block_ids[0]}")
        owned = other.with_name(str(fs._run(read_owned(fs._core, "/b/object")).block_ids[0]))
        wait_until(owned.exists)

        assert servers.worker.stop() == 0
        identity = other.with_name(".worker")
        identity.write_text(json.dumps(json.loads(identity.read_text()) | {"format": 6}))
        assert (other.parent / ".saved/objects").exists()
        owned.unlink(missing_ok=True)
        owned.hardlink_to(other)  # with its checksums

        servers.worker.start()
        assert fs._run(read_owned(fs._core, "/b/object")).block_ids[0] != int(owned.name)
        assert (fs.read_bytes("/b/object"), fs.read_bytes("/other")) == (b"stored", b"secret")
