"""The disk of the under storage disappears from a host with a master and a worker, by real mounts."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.own_mounts import call, mount, needs_mounts
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e


def mounting(root: Path) -> dict[str, str]:
    return {"alluxio.master.mount.table.root.ufs": str(root), "alluxio.master.ufs.outage.wait": "0"}


def run(folder: Path) -> None:
    """Lose the mount of a running cluster, restart its master without it, and mount it again."""
    disk = folder / "disk"
    disk.mkdir()
    mount(disk, "16m")
    with cluster.running(folder / "cluster", master=mounting(disk)) as running:
        through = {"user_file_writetype_default": "CACHE_THROUGH"}
        for name in ("a", "b"):
            assert running.alluxio("fs", "touch", f"/{name}", **through).returncode == 0
        assert running.alluxio("fs", "ls", "/").returncode == 0
        # Bound elsewhere, its files outlive the unmounting.
        kept = folder / "kept"
        kept.mkdir()
        subprocess.run(["mount", "--bind", str(disk), str(kept)], check=True, timeout=10)
        subprocess.run(["umount", str(disk)], check=True, timeout=10)
        for is_restarted in (False, True):
            if is_restarted:
                running.master.stop()
                running.master.start()
            refused = running.alluxio("fs", "rm", "/a")
            assert (refused.returncode, "nothing is mounted at" in refused.stderr) == (1, True), refused.stderr
            written = running.alluxio("fs", "touch", "/c", user_rpc_retry_max_duration="2s", **through)
            assert written.returncode == 1, "a write below the mount point was acknowledged"
            listed = running.alluxio("fs", "ls", "/", user_file_metadata_sync_interval="0")
            assert [line.split()[-1] for line in listed.stdout.splitlines()][:2] == ["/a", "/b"]
            assert list(disk.iterdir()) == []
        subprocess.run(["mount", "--bind", str(kept), str(disk)], check=True, timeout=10)
        # These calls do not wait for the master's next probe, see `mounting`.
        wait_until(lambda: running.alluxio("fs", "rm", "/a").returncode == 0, what="the deletion")
        assert [path.name for path in disk.iterdir() if not path.name.startswith(".")] == ["b"]


def run_with_a_share(folder: Path) -> None:
    """Lose a share that is mounted inside the under storage: while the cluster runs, and before it starts."""
    nas, root = folder / "nas", folder / "disk"
    share = root / "share"
    for made in (nas / "deep", share):
        made.mkdir(parents=True)

    def mount_share() -> None:
        subprocess.run(["mount", "--bind", str(nas), str(share)], check=True, timeout=10)

    mount_share()
    with cluster.running(folder / "cluster", master=mounting(root)) as running:
        through = {"user_file_writetype_default": "CACHE_THROUGH"}
        for name in ("/share/a", "/beside", "/share/deep/b"):
            assert running.alluxio("fs", "touch", name, **through).returncode == 0, name
        assert running.alluxio("fs", "ls", "-R", "/").returncode == 0
        for is_restarted in (False, True):
            subprocess.run(["umount", str(share)], check=True, timeout=10)
            if is_restarted:
                for process in running.processes:
                    process.stop()
                for process in reversed(running.processes):
                    process.start()
            for words in (("touch", "/share/c"), ("rm", "/share/a"), ("rm", "-R", "/share"), ("mkdir", "/share/d")):
                refused = running.alluxio("fs", *words, **through)
                assert refused.returncode == 1, f"{words} was acknowledged below the mount point"
                assert f"nothing is mounted at {share}" in refused.stderr, refused.stderr
            listed = running.alluxio("fs", "ls", "-R", "/", user_file_metadata_sync_interval="0")
            names = {line.split()[-1] for line in listed.stdout.splitlines()}
            assert {"/beside", "/share", "/share/a", "/share/deep", "/share/deep/b"} <= names, listed
            assert running.alluxio("fs", "touch", f"/more{is_restarted}", **through).returncode == 0
            assert list(share.iterdir()) == []
            mount_share()
            assert running.alluxio("fs", "touch", f"/share/again{is_restarted}", **through).returncode == 0
        assert sorted(path.name for path in nas.iterdir()) == ["a", "againFalse", "againTrue", "deep"]


@needs_mounts
def test_a_missing_share_takes_and_loses_nothing(tmp_path: Path) -> None:
    """The rest of the under storage continues to work, and so does the share as soon as it is back."""
    call(run_with_a_share, tmp_path)


@needs_mounts
def test_a_missing_mount_takes_and_loses_nothing(tmp_path: Path) -> None:
    """Writes would be acknowledged into the folder below, and all stored files would be taken for deleted."""
    call(run, tmp_path)


def test_a_master_starts_without_its_under_storage(tmp_path: Path) -> None:
    """A file server that is down must not take the cache down with it at the next restart of a master."""
    with cluster.running(tmp_path / "cluster") as running:
        away = running.ufs.with_name("away")
        with running.file_system(user_file_writetype_default="CACHE_THROUGH") as fs:
            fs.write_bytes("/cached", b"before")
            assert len(fs.list_status("/")) == 1
            running.ufs.rename(away)
            running.master.kill()
            running.master.start()
            assert fs.read_bytes("/cached") == b"before"
            assert fs.exists("/cached")
        listed = running.alluxio("fs", "ls", "-f", "/")
        assert (listed.returncode, "/cached" in listed.stdout) == (0, True)
        assert "The listing of / may be old" in listed.stderr, "nothing told the old listing from a new one"
        with running.file_system() as fs:
            fs.write_bytes("/later", b"meanwhile")
            assert not running.ufs.exists(), "it was made anew while it was not there"
            away.rename(running.ufs)
            fs.persist("/later", wait_s=120)
        assert (running.ufs / "later").read_bytes() == b"meanwhile"
