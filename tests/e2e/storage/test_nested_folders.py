"""Folders of an under storage that has other file systems mounted inside, by real mounts."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from pyalluxio.errors import AlluxioError
from tests.support.e2e import cluster
from tests.support.e2e.own_mounts import call, mount, needs_mounts

pytestmark = pytest.mark.e2e

THROUGH = {"user_file_writetype_default": "CACHE_THROUGH"}


def shown(running: cluster.Cluster, path: str) -> set[str]:
    """Return what the namespace has below a path, without a look at the storage."""
    listed = running.alluxio("fs", "ls", "-R", path, user_file_metadata_load_type="NEVER")
    return {line.split()[-1] for line in listed.stdout.splitlines()}


def delete(folder: Path) -> None:
    """Delete a directory that holds a mount point, which no system removes."""
    root = folder / "disk"
    nested = root / "d/nested"
    nested.mkdir(parents=True)
    mount(nested, "4m")
    (nested / "deep").mkdir()
    with cluster.running(folder / "cluster", master={"alluxio.master.mount.table.root.ufs": str(root)}) as running:
        for name in ("/d/nested/stored", "/d/nested/deep/stored"):
            made = running.alluxio("fs", "touch", name, **THROUGH)
            assert made.returncode == 0, made.stderr
        assert running.alluxio("fs", "touch", "/d/cached", user_file_writetype_default="MUST_CACHE").returncode == 0
        refused = running.alluxio("fs", "rm", "-R", "/d")
        assert refused.returncode == 1
        assert "Device or resource busy" in refused.stderr, refused.stderr
        assert "appeared" not in refused.stderr
        assert list(nested.iterdir()) == []
        assert shown(running, "/d") == {"/d/cached", "/d/nested"}


@needs_mounts
def test_what_a_failed_delete_has_removed_is_not_shown_any_more(tmp_path: Path) -> None:
    """Files that were gone from the storage stayed in the namespace as persisted ones."""
    call(delete, tmp_path)


def persist(folder: Path) -> None:
    """Persist a file that does not fit into the file system where it belongs, and make room later."""
    root = folder / "disk"
    small = root / "small"
    small.mkdir(parents=True)
    mount(small, "2m")
    (small / "other").write_bytes(bytes(1_500_000))
    (folder / "large").write_bytes(bytes(1_000_000))
    with cluster.running(folder / "cluster", master={"alluxio.master.mount.table.root.ufs": str(root)}) as running:
        copied = running.alluxio("fs", "copyFromLocal", str(folder / "large"), "/small/large")
        assert copied.returncode == 0, copied.stderr
        refused = running.alluxio("fs", "persist", "--timeout", "12000", "/small/large")
        assert refused.returncode == 1
        assert "it stays in the cache" in refused.stderr, "the refusal ends the wait, before its limit"
        assert "No space left on device" in refused.stderr
        (small / "other").unlink()
        persisted = running.alluxio("fs", "persist", "--timeout", "120000", "/small/large")
        assert persisted.returncode == 0, persisted.stderr
        assert [path.name for path in small.iterdir()] == ["large"]


@needs_mounts
def test_who_waits_for_a_full_mount_is_given_the_reason(tmp_path: Path) -> None:
    """It took twenty minutes, and then the message named a log that did not have the reason either."""
    call(persist, tmp_path)


def move(folder: Path) -> None:
    """Move folders to a mount that is too small, to one that is large enough, and a link to a folder."""
    root, elsewhere = folder / "disk", folder / "elsewhere"
    for made in ("small", "large", "d"):
        (root / made).mkdir(parents=True)
    mount(root / "small", "1m")
    mount(root / "large", "8m")
    elsewhere.mkdir()
    (elsewhere / "f").write_text("of others")
    (root / "link").symlink_to(elsewhere)
    for name in ("a", "b"):
        (root / "d" / name).write_bytes(bytes(700_000))
    with cluster.running(folder / "cluster", master={"alluxio.master.mount.table.root.ufs": str(root)}) as running:
        assert running.alluxio("fs", "ls", "-R", "/").returncode == 0
        refused = running.alluxio("fs", "mv", "/d", "/small/d")
        assert refused.returncode == 1
        assert f"refuses writes at {root}/small/d/" in refused.stderr, refused.stderr
        assert list((root / "small").iterdir()) == []
        for source, target in (("/d", "/large/d"), ("/link", "/large/link")):
            moved = running.alluxio("fs", "mv", source, target)
            assert moved.returncode == 0, moved.stderr
        assert sorted(path.name for path in root.iterdir() if path.name[0] != ".") == ["large", "small"]
        assert {path.name for path in (root / "large/d").iterdir()} == {"a", "b"}
        assert running.alluxio("fs", "cat", "/large/link/f").stdout == "of others"
        assert (elsewhere / "f").exists()


def move_a_mount(folder: Path) -> None:
    """Move a folder with a mount inside to another file system, where the mount cannot follow."""
    root = folder / "disk"
    (root / "large").mkdir(parents=True)
    (root / "d/nested").mkdir(parents=True)
    mount(root / "large", "8m")
    (folder / "share").mkdir()
    subprocess.run(["mount", "--bind", str(folder / "share"), str(root / "d/nested")], check=True, timeout=10)
    (root / "d/nested/f").write_text("content")
    with cluster.running(folder / "cluster", master={"alluxio.master.mount.table.root.ufs": str(root)}) as running:
        assert running.alluxio("fs", "ls", "-R", "/").returncode == 0
        assert running.alluxio("fs", "touch", "/d/nested/used", **THROUGH).returncode == 0
        moved = running.alluxio("fs", "mv", "/d", "/large/d")
        assert moved.returncode == 0, moved.stderr
        (folder / "any").mkdir()
        mount(folder / "any", "1m")  # a change of the host's mounts is when the master looks for what is missing
        read = running.alluxio("fs", "cat", "/large/d/nested/f")
        assert read.stdout == "content", read.stderr
        written = running.alluxio("fs", "touch", "/large/d/nested/g", **THROUGH)
        assert written.returncode == 0, written.stderr
        assert {path.name for path in (root / "large/d/nested").iterdir()} == {"f", "g", "used"}
        assert list((root / "d/nested").iterdir()) == []


@needs_mounts
def test_a_mount_is_not_missed_where_only_its_files_have_moved(tmp_path: Path) -> None:
    """All that had moved was refused, since nothing is mounted there."""
    call(move_a_mount, tmp_path)


@needs_mounts
def test_folders_move_to_other_file_systems_as_a_whole_or_not(tmp_path: Path) -> None:
    """A full target was reported as a list of temporary names, and a moved link left its copy behind."""
    call(move, tmp_path)


def write_through_a_link(folder: Path) -> None:
    """Write through a link to a second mount of the same disk: with that mount, without it, and with it again."""
    root, share, mount_point = folder / "disk", folder / "share", folder / "nas"
    for made in (root, share, mount_point):
        made.mkdir()
    (root / "link").symlink_to(mount_point)
    bind = ["mount", "--bind", str(share), str(mount_point)]
    subprocess.run(bind, check=True, timeout=10)
    master = {"alluxio.master.mount.table.root.ufs": str(root), "alluxio.master.worker.connect.wait.time": "0s"}
    with cluster.running(folder / "cluster", master=master) as running, running.file_system(**THROUGH) as fs:
        fs.write_bytes("/link/f", b"first")
        fs.list_status("/link")  # only a listing that was whole once is given while the storage is away
        subprocess.run(["umount", str(mount_point)], check=True, timeout=10)
        for name in ("f", "new"):
            with pytest.raises(AlluxioError, match=f"nothing is mounted at {mount_point}"):
                fs.write_bytes(f"/link/{name}", b"second", overwrite=True)
        assert [info.name for info in fs.list_status("/link", sync_interval_ms=0)] == ["f"]
        assert list(mount_point.iterdir()) == []
        subprocess.run(bind, check=True, timeout=10)
        fs.write_bytes("/link/f", b"third", overwrite=True)
        assert (share / "f").read_bytes() == b"third"


@needs_mounts
def test_a_mount_behind_a_link_is_missed(tmp_path: Path) -> None:
    """An overwrite was acknowledged, and the old content was back with the mount."""
    call(write_through_a_link, tmp_path)
