"""Real disks fill up: clients keep reading, the problem is shown, and everything recovers when space returns."""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import urllib.request
from pathlib import Path

import pytest

from pyalluxio.cli.cluster import process_status
from pyalluxio.client import FileSystem
from pyalluxio.errors import AlluxioError, ResourceExhausted
from tests.support.configuration import conf_of
from tests.support.e2e import cluster, own_mounts, quorum
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.members import same_state
from tests.support.scale import IS_FULL
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, own_mounts.needs_mounts]

MB = 1 << 20
SHOWN_WITHIN_S = 60
EVERY_ACCESS = {"alluxio.master.file.access.time.update.precision": "0"}


def small_disk(folder: Path, size: str = "40m") -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    own_mounts.mount(folder, size)
    return folder


def fill(disk: Path) -> None:
    """Take every free byte, as another program would."""
    with contextlib.suppress(OSError), (disk / "core").open("ab", buffering=0) as file:
        while True:
            file.write(bytes(MB))


def errors_of(around: Cluster) -> dict[tuple[str, str], str]:
    """Return the errors below the table of `process status`, by kind and subject."""
    [row] = process_status.with_problems([{"pid": 1, "role": None}], conf_of(around.client))
    errors = (each for each in row["problems"] or () if each["severity"] == "error")  # type: ignore[attr-defined]
    return {(each["kind"], each["subject"]): each["text"] for each in errors}


def until_errors(around: Cluster, *kinds: str) -> None:
    def is_shown() -> bool:
        return sorted(kind for kind, _ in errors_of(around)) == sorted(kinds)

    wait_until(is_shown, SHOWN_WITHIN_S, f"the errors {kinds}")


def overview(around: Cluster) -> str:
    with urllib.request.urlopen(f"http://{HOST}:{around.master.properties['alluxio.master.web.port']}/") as page:
        return str(page.read().decode())


def store_files(around: Cluster, fs: FileSystem) -> None:
    for name in ("known/cached", "known/cold", "unlisted/f"):
        (around.ufs / name).parent.mkdir(exist_ok=True)
        (around.ufs / name).write_text(name)
    assert [len(fs.list_status(path)) for path in ("/", "/known")] == [2, 2]
    assert fs.read_bytes("/known/cached") == b"known/cached"
    (around.ufs / "known/new").write_text("new")


def check_reads_without_space(around: Cluster, fs: FileSystem) -> None:
    with pytest.raises(ResourceExhausted, match="free space"):
        fs.create_directory("/refused")
    with around.file_system(user_file_metadata_sync_interval="0") as syncing:
        for client in (fs, syncing):
            for name in ("known/cached", "known/cold"):
                assert client.read_bytes(f"/{name}") == name.encode()
            for load in ("ONCE", "ALWAYS"):
                assert [each.name for each in client.list_status("/known", load_metadata_type=load)] == [
                    "cached",
                    "cold",
                ]
            assert not client.exists("/known/absent")
            # What cannot be loaded must not look absent or empty.
            for call, path in ((client.get_status, "/known/new"), (client.list_status, "/unlisted")):
                with pytest.raises(ResourceExhausted, match="free space"):
                    call(path)


def check_recovery(around: Cluster, fs: FileSystem) -> None:
    until_errors(around)
    fs.write_bytes("/after", b"after")
    assert [fs.read_bytes(path) for path in ("/known/new", "/unlisted/f")] == [b"new", b"unlisted/f"]


def create_until_refused(fs: FileSystem, disks: list[Path]) -> set[str]:
    """Create folders while the disks fill up; return those that were acknowledged."""
    fs.create_directory("/burst", write_type="MUST_CACHE")
    for disk in disks:
        fill(disk)
    acknowledged: set[str] = set()
    with pytest.raises(AlluxioError, match="free space"):
        for number in range(100_000):
            fs.create_directory(path := f"/burst/{number:0200}", write_type="MUST_CACHE")
            acknowledged.add(path)
    return acknowledged


def one_master(folder: Path) -> None:
    disk, tier = small_disk(folder / "c/master1/metastore"), small_disk(folder / "tier", "24m")
    worker = {"alluxio.worker.ramdisk.size": "16MB", "alluxio.worker.tieredstore.level0.dirs.path": str(tier)}
    with (
        cluster.running(folder / "c", master=EVERY_ACCESS, worker=worker) as one,
        one.file_system(user_block_size_bytes_default="1MB", user_rpc_retry_max_duration="20s") as fs,
    ):
        store_files(one, fs)
        acknowledged = create_until_refused(fs, [disk])
        assert {each.path for each in fs.list_status("/burst", recursive=True)} == acknowledged
        check_reads_without_space(one, fs)
        if IS_FULL:
            assert one.master.stop() == 0
            fill(disk)
            one.master.start()
            check_reads_without_space(one, fs)
        (disk / "core").unlink()
        check_recovery(one, fs)

        fs.write_bytes("/only", bytes(15 * MB), write_type="MUST_CACHE")
        until_errors(one, "cache-full")
        shutil.rmtree(tier / "alluxioworker")  # as a cleaner of temporary files does
        until_errors(one, "lost-files")
        fill(tier)
        fill(disk)
        until_errors(one, "lost-files", "metastore-disk-full", "worker-disk-full")
        doctor = one.alluxio("info", "doctor", "--strict", "--json")
        assert doctor.returncode == 1
        texts = {each["kind"]: each["text"] for each in json.loads(doctor.stdout)["problems"]}
        assert texts["lost-files"].endswith(": /only.")
        page = overview(one)
        assert all(texts[kind] in page for kind in ("lost-files", "metastore-disk-full", "worker-disk-full"))
        for full in (disk, tier):
            (full / "core").unlink()
        until_errors(one, "lost-files")
        fs.delete("/only")
        until_errors(one)


def test_an_only_master_with_a_full_disk_serves_reads_and_shows_its_problems(tmp_path: Path) -> None:
    """Jobs that only read must not stop because of a core dump on the master's host, nor after a restart there."""
    own_mounts.call(one_master, tmp_path)


def own_inodes(folder: Path) -> None:
    disk = small_disk(folder / "c/master1", "128m")
    # The store shrinks in steps of 4 MB, and may do so between the two commands. So the last one frees a whole step.
    for name, count in (("removed", 1000), ("unmounted", 7000)):
        (folder / name / "all").mkdir(parents=True)
        for number in range(count):
            (folder / name / "all" / f"{number:0250}").touch()
    with cluster.running(folder / "c", workers=0) as one, one.file_system() as fs:
        for name in ("removed", "unmounted"):
            fs.mount(f"/{name}", str(folder / name))
        fs.create_directory("/own", write_type="MUST_CACHE")
        fs.list_status("/", recursive=True)
        (disk / "core").write_bytes(bytes(shutil.disk_usage(disk).free - 64 * MB + 4096))
        until_errors(one, "journal-disk-full", "no-workers")
        assert not can_write(fs)
        for command in (("rm", "-R", "--alluxioOnly", "/removed/all"), ("unmount", "/unmounted")):
            result = one.alluxio("fs", *command)
            assert result.returncode == 0, result.stdout + result.stderr
        wait_until(lambda: can_write(fs), SHOWN_WITHIN_S, "room from the deletions alone")
        one.master.kill()
        one.master.start()
        left = [each.path for each in fs.list_status("/", recursive=True, load_metadata_type="NEVER")]
        assert sorted(left) == ["/own", "/own/new", "/removed"]
    assert len(list((folder / "removed/all").iterdir())) == 1000


def can_write(fs: FileSystem) -> bool:
    try:
        fs.create_directory("/own/new", write_type="MUST_CACHE")
    except ResourceExhausted:
        return False
    return True


def test_removing_inodes_works_on_a_full_disk_and_makes_room(tmp_path: Path) -> None:
    """If the namespace has filled the disk itself, there is no other file that an operator could delete."""
    own_mounts.call(own_inodes, tmp_path)


def three_masters(folder: Path) -> None:
    disks = [small_disk(folder / f"master{number}/metastore") for number in (1, 2, 3)]
    with quorum.running(folder, properties=EVERY_ACCESS) as three:
        around = Cluster(folder, three.client, three.masters[0])
        worker = around.add_worker()
        try:
            with around.file_system() as fs:
                store_files(around, fs)
                first = asyncio.run(three.leader())
                fill(disks[three.masters.index(first)])
                wait_until(lambda: asyncio.run(three.leader()) is not first, what="a leader with space")
                assert [*errors_of(around)] == [("metastore-disk-full", three.address(first))]
                acknowledged = create_until_refused(fs, disks)
                until_errors(around, *["metastore-disk-full"] * 3)
                check_reads_without_space(around, fs)
                leader = asyncio.run(three.leader())
                leader.kill()
                check_reads_without_space(around, fs)
                assert {each.path for each in fs.list_status("/burst")} == acknowledged
                leader.start()
                fs.delete("/burst", recursive=True, alluxio_only=True)
                for disk in disks:
                    (disk / "core").unlink()
                check_recovery(around, fs)
        finally:
            worker.stop()
        asyncio.run(same_state(three.masters))


def test_three_masters_with_full_disks_serve_reads_through_a_fail_over(tmp_path: Path) -> None:
    """Masters have disks of the same size, so they tend to fill up together."""
    own_mounts.call(three_masters, tmp_path)
