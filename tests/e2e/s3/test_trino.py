"""Trino's own S3 file system, configured as in the manual, uses the endpoint. The engine does not run."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.support.e2e import cluster, proxy
from tests.support.e2e.up import user_in
from tests.support.hosts import pages

ROOT = Path(__file__).resolve().parents[3]
TRINO = Path(os.environ.get("PYALLUXIO_PEER_TRINO") or ROOT / ".peer/trino")
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.skipif(not (TRINO / ".complete").exists(), reason="needs `sh tests/peer/fetch_trino.sh .peer/trino`"),
]


@pytest.fixture(params=["up", "with keys"])
def replacements(request, tmp_path, s3):
    """Run a cache with the bucket `trino-lake`; provide what a reader replaces in the manual's catalog."""
    if request.param == "up":
        with user_in(tmp_path / "home", s3.endpoint) as user:
            s3.client.create_bucket(Bucket="trino-lake")
            user.up("s3://trino-lake")
            yield {"http://127.0.0.1:39999": user.endpoint}
        return
    key, secret = proxy.KEYS["root"]
    with cluster.running(tmp_path) as servers, proxy.running(tmp_path / "proxy", servers.client) as endpoint:
        endpoint.s3().create_bucket(Bucket="trino-lake")
        yield {"http://127.0.0.1:39999": endpoint.url, "ACCESS_KEY": key, "SECRET_KEY": secret}


def test_the_file_system_of_trino(replacements, tmp_path: Path) -> None:
    """Its Java SDK frames uploads and checks replies in ways that no Python client does."""
    blocks = pages.blocks((ROOT / "docs/operate/clients.md").read_text())
    (catalog,) = (block.text for block in blocks if block.heading == "Trino")
    for placeholder, value in replacements.items():
        assert placeholder in catalog
        catalog = catalog.replace(placeholder, value)
    (tmp_path / "lake.properties").write_text(catalog)
    java = [TRINO / "jdk/bin/java", "-XX:TieredStopAtLevel=1", "-cp", TRINO / "jars/*"]
    done = subprocess.run(
        [*java, ROOT / "tests/peer/TrinoFiles.java", tmp_path / "lake.properties", "trino-lake"],
        env={"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"},
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line for line in done.stdout.splitlines() if not line.startswith("# WARNING")] == [
        f"length {40 << 20}",
        "tail true",
        "range true",
        "seek true",
        "exclusive first",
        "overwritten third",
        "files [table/_delta_log/0.json, table/day=2024-01-01 00%3A00/large.parquet]",
        "folders [table/_delta_log/, table/day=2024-01-01 00%3A00/]",
        "is folder true",
        "deleted true",
        "left []",
    ]
