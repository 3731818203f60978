"""Processes of releases before the last one are told that they are too old, and what to do."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.older_program import LAST, LEVELS, source_of

pytestmark = pytest.mark.e2e

BEFORE_LAST = list(LEVELS)[-2]
WITHOUT_SESSIONS = "100f9ef8"
REFUSAL = "is too old: this version of pyalluxio works only with 0.6 and later"
WRITER = """
import json, sys
from pyalluxio.client import FileSystem

with FileSystem(properties=json.loads(sys.argv[1])) as fs:
    fs.write_bytes(sys.argv[2], b"content")
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


def test_a_worker_is_refused(servers: Cluster, tmp_path: Path) -> None:
    """The leader would give it work that it cannot do."""
    with pytest.raises(AssertionError, match=rf"This worker \(0\.5\.0\) {REFUSAL}"):
        servers.add_worker(source=source_of(BEFORE_LAST, tmp_path))
    with servers.file_system() as fs:
        assert len(fs.workers()) == 1


def test_a_new_worker_refuses_an_old_master(tmp_path: Path) -> None:
    """Workers are upgraded first, so a rolling upgrade ends at its first step."""
    with (
        cluster.running(tmp_path / "cluster", workers=0, source=source_of(BEFORE_LAST, tmp_path)) as old,
        pytest.raises(AssertionError, match=f"A master of this worker {REFUSAL}"),
    ):
        old.add_worker()


@pytest.mark.parametrize("release", [WITHOUT_SESSIONS, LAST])
def test_only_an_old_writer_is_refused(servers: Cluster, tmp_path: Path, release: str) -> None:
    """Its ways of writing are no longer served. Neither client states a version."""
    command = [sys.executable, "-P", "-c", WRITER, json.dumps(servers.client), f"/{release}"]
    variables = cluster.environment({}) | {"PYTHONPATH": str(source_of(release, tmp_path))}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120, check=False)
    with servers.file_system() as fs:
        assert fs.exists(f"/{release}") == (release == LAST), done.stderr
    assert (f"This client or mounted folder {REFUSAL}" in done.stderr) == (release != LAST)
