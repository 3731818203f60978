"""An under storage that takes no more, by a small file system in a mount namespace of its own."""

from __future__ import annotations

import errno
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.own_mounts import call, mount, needs_mounts

pytestmark = pytest.mark.e2e


def run(folder: Path) -> None:
    """Write more than fits, at once and later, and then to a read-only disk; check who is blamed."""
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
        with running.file_system() as fs:
            fs.delete("/later")
            fs.write_bytes("/kept", b"", write_type="THROUGH")
            subprocess.run(["mount", "-o", "remount,ro", str(disk)], check=True, timeout=10)
            changes: list[Callable[[], object]] = [
                lambda: fs.write_bytes("/new", b"x", write_type="CACHE_THROUGH"),
                lambda: fs.create_directory("/folder", write_type="CACHE_THROUGH"),
                lambda: fs.rename("/kept", "/moved"),
                lambda: fs.set_attribute("/kept", mode=0o600),
                lambda: fs.delete("/kept"),
            ]
            for change in changes:
                with pytest.raises(PermissionError) as caught:
                    change()
                assert caught.value.errno == errno.EROFS


@needs_mounts
def test_a_full_storage_is_named_and_not_a_worker(tmp_path: Path) -> None:
    """With the message that a worker failed, an operator would look for the fault on the wrong host."""
    call(run, tmp_path)
