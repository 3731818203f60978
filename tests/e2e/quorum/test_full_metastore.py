"""A commit of the namespace fails despite the reserve: the master steps down, reports why, and recovers by itself.

`test_full_disks.py` has the usual case, in which the reserve prevents that.
"""

from __future__ import annotations

import asyncio
import resource
import time
from pathlib import Path

import pytest

from pyalluxio.cli.cluster import process_status
from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import AlluxioError
from tests.support.configuration import conf_of
from tests.support.e2e import cluster, quorum
from tests.support.e2e.cluster import ServerProcess
from tests.support.e2e.members import same_state
from tests.support.e2e.quorum import answers
from tests.support.waiting import until_answered

pytestmark = pytest.mark.e2e

# So that the namespace's file is longer than any other the master writes.
FILES = 800
PAGES = 8 * 4096


def store_file(master: ServerProcess) -> Path:
    return Path(master.properties["alluxio.master.metastore.dir"]) / "store" / "data.mdb"


def leave_no_room(master: ServerProcess) -> None:
    """Let LMDB write a few more pages and no further, as on a full disk that does not keep the reserve."""
    soft = len(store_file(master).read_bytes().rstrip(b"\0")) + PAGES
    resource.prlimit(master.pid, resource.RLIMIT_FSIZE, (soft, resource.RLIM_INFINITY))


def leave_room(master: ServerProcess) -> None:
    resource.prlimit(master.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))


async def create(fs: AsyncFileSystem, name: str, count: int) -> list[str]:
    """Create folders, 20 at a time; return their paths."""
    paths = [f"/{name}-{number}" for number in range(count)]
    for begin in range(0, count, 20):
        await asyncio.gather(*(fs.create_directory(path) for path in paths[begin : begin + 20]))
    return paths


async def test_an_only_master_waits_for_room_and_serves_again(tmp_path: Path) -> None:
    """It has no other master to hand over to. No acknowledged change is lost, and it needs no restart."""
    quickly = {"alluxio.user.rpc.retry.max.duration": "500ms"}
    with cluster.running(tmp_path / "cluster", workers=0) as one:
        pid = one.master.pid
        async with await AsyncFileSystem.connect(properties={**one.client, **quickly}) as fs:
            acknowledged = await create(fs, "before", FILES)
            leave_no_room(one.master)
            refusal: AlluxioError | None = None
            for number in range(FILES):
                try:
                    acknowledged += await create(fs, f"full{number}", 1)
                except AlluxioError as error:
                    refusal = error
                    break
            assert str(store_file(one.master).parent) in str(refusal)
            assert "free space" in str(refusal)
            assert not await answers(one.address)
            shown = await asyncio.to_thread(one.alluxio, "quorum", "info", "-domain", "MASTER")
            assert "free space" in shown.stdout, shown.stdout + shown.stderr
            shown = await asyncio.to_thread(one.alluxio, "info", "doctor")
            assert (shown.returncode, "refuses every call" in shown.stdout) == (1, True), shown.stdout + shown.stderr
            role, _, why = await process_status._standing(one.address, conf_of(one.client), wait_s=0.0)
            assert (role, str(why).startswith("it refuses every call. The namespace")) == ("LEADER", True)
            leave_room(one.master)
            await until_answered(lambda: answers(one.address), 30, "a master that serves again")
            found = {status.path for status in await fs.list_status("/")}
            assert found >= set(acknowledged)
            acknowledged += await create(fs, "after", 20)
        assert (one.master.is_running, one.master.pid) == (True, pid)
        assert one.master.stop() == 0


async def test_a_leader_without_room_hands_over(tmp_path: Path) -> None:
    """The others have space: clients continue there, and the first one catches up once it has some, too."""
    with quorum.running(tmp_path / "cluster") as three:
        async with await AsyncFileSystem.connect(properties=three.client) as fs:
            acknowledged = await create(fs, "before", FILES)
            full = await three.leader()
            leave_no_room(full)
            began_s = time.monotonic()
            number = 0
            while await three.leader() is full:
                number += 1
                acknowledged += await create(fs, f"full{number}", 100)
            print(f"{100 * number} changes in {time.monotonic() - began_s:.2f} s until another master led")
            acknowledged += await create(fs, "elsewhere", 200)
            assert await three.leader() is not full
            assert "cannot be written" in full.log_text()
            leave_room(full)
            found = {status.path for status in await fs.list_status("/")}
            assert found == set(acknowledged)
        assert all(master.is_running for master in three.masters)
        await same_state(three.masters)
