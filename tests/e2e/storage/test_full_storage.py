"""An under storage that takes no more, by a small file system in a mount namespace of its own."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.own_mounts import call, mount, needs_mounts

pytestmark = pytest.mark.e2e


def run(folder: Path) -> None:
    """Write more than fits, at once and later; check who is blamed."""
    disk, large = folder / "disk", folder / "large"
    disk.mkdir()
    mount(disk, "1m")
    large.write_bytes(bytes(3_000_000))
    root = {"alluxio.master.mount.table.root.ufs": str(disk)}
    with cluster.running(folder / "cluster", workers=2, master=root) as running:
        copied = running.alluxio("fs", "copyFromLocal", str(large), "/now", user_file_writetype_default="CACHE_THROUGH")
        assert copied.returncode == 1
        assert "No space left on device" in copied.stderr, copied.stderr
        assert "worker" not in copied.stderr, "another one would fail as well"
        assert running.alluxio("fs", "copyFromLocal", str(large), "/later").returncode == 0
        persisted = running.alluxio("fs", "persist", "--timeout", "8000", "/later")
        assert persisted.returncode == 1
        assert "The last attempt failed: Under storage refuses writes" in persisted.stdout + persisted.stderr


@needs_mounts
def test_a_full_storage_is_named_and_not_a_worker(tmp_path: Path) -> None:
    """With the message that a worker failed, an operator would look for the fault on the wrong host."""
    call(run, tmp_path)
