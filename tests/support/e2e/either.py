"""A cluster of ours, or an official one of 2.9.6: what a client may expect of both."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from tests.peer.official import official_master, official_worker
from tests.support.e2e import cluster
from tests.support.waiting import wait_until

KINDS = ["ours", pytest.param("official", marks=[pytest.mark.java, pytest.mark.full])]


@contextlib.contextmanager
def running(kind: str, folder: Path) -> Iterator[dict[str, str]]:
    """Start a cluster of that kind; return the properties with which clients find it."""
    if kind == "ours":
        with cluster.running(folder / "cluster") as ours:
            yield ours.client
        return
    (folder / "master").mkdir()
    (folder / "worker").mkdir()
    with official_master(folder / "master") as master, official_worker(folder / "worker", master.properties):
        with FileSystem(properties=master.properties) as fs:
            wait_until(fs.workers, 60, "a registered worker")
        yield master.properties
