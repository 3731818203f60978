"""What `alluxio status` advises if readers wait for the one core of a mounted folder."""

from __future__ import annotations

import os
from unittest import mock

import pytest

from pyalluxio.cli.status import busy_mounts
from pyalluxio.conf.host import Machine
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.fuse.kernel.protocol import Op
from pyalluxio.fuse.read.busy_readers import BusyReaders
from pyalluxio.processes import mount_launch
from pyalluxio.processes.local import proc

WORDS = "allow_other,rw,write_type=THROUGH,alluxio.security.secret=hidden,open_timeout=5"
LIMIT = "its one core limits its readers (93 % busy)"
OF_UP = "alluxio up --mount '/my data-ro' -o ro,allow_other,open_timeout=5"
BY_HAND = "mkdir '/my data-ro' && alluxio fuse mount -o ro,allow_other,open_timeout=5 /lake '/my data-ro'"


@pytest.mark.parametrize(
    ("cpus", "storages", "text"),
    [
        (32, ["/lake"], f"{LIMIT}; `{OF_UP}` gives them 8"),
        (32, ["/lake", "/runs"], f"{LIMIT}; `{BY_HAND}` gives them 8"),
        (32, None, f"{LIMIT}; `{BY_HAND}` gives them 8"),
        (4, ["/lake"], LIMIT),
    ],
    ids=["up", "up would need the storage", "fuse mount", "a small host"],
)
def test_the_line_mounts_the_same_for_the_same_users(
    cpus: int, storages: list[str] | None, text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "getxattr", lambda _, name: b"93" if name == mount_table.BUSY_ATTRIBUTE else b"/lake")
    monkeypatch.setattr(busy_mounts, "Machine", lambda: Machine(cpus=cpus, memory_bytes=1 << 40))
    monkeypatch.setattr(mount_table, "read_only_count", lambda: 0)
    monkeypatch.setattr(mount_launch, "supervisor_of", lambda _: proc.current())
    monkeypatch.setattr(mount_launch, "launch_of", lambda _: mount_launch.Launch("/lake", "/my data", [WORDS], {}, ""))
    settings = {"/my data": mock.Mock(options=WORDS)}
    cache = storages and mock.Mock(folders={"/my data": "/lake"}, storages=storages, share=None, settings=settings)
    busy = busy_mounts.facts(mount_table.Mount("/lake", "/my data", "0:1"), 1, cache, "alluxio up")
    assert busy is not None and busy_mounts.text(busy) == text


def test_only_readers_that_fill_the_core_count() -> None:
    """A read-only mount would not help a job that writes."""
    readers, percents = BusyReaders(), []
    for share, reads, writes in [(0.9, 1000, 3), (0.5, 1000, 0), (0.9, 1000, 500), (0.9, 0, 0)]:
        readers.request_counts[Op.READ] += reads
        readers.request_counts[Op.WRITE] += writes
        readers.note_load(share)
        percents.append(readers.percent)
    assert percents == [90, 0, 0, 0]
