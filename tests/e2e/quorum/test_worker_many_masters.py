"""A real worker and several masters: who leads next knows its blocks, and masters that are gone cost it nothing."""

from __future__ import annotations

import signal
import socket
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster, quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess, worker_info
from tests.support.ports import free_port
from tests.support.waiting import until, wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

FILES = 20
# Reports go out every second; a call that waited for a hung master would take five at least.
SILENCE_MAX_MS = 3_000
WATCHED_S = 8.0


def knows_all(worker: ServerProcess, count: int) -> Callable[[], bool]:
    def known() -> bool:
        return sum(master["isRegistered"] for master in worker_info(worker)["masters"]) == count

    return known


@pytest.mark.parametrize(
    "how", [signal.SIGKILL, pytest.param(signal.SIGSTOP, marks=pytest.mark.full)], ids=["killed", "paused"]
)
async def test_the_next_leader_knows_every_block(tmp_path: Path, how: signal.Signals) -> None:
    """Files that are in memory only must be readable at once, and stay; a safe mode would refuse for five seconds."""
    with quorum.running(tmp_path / "masters") as masters:
        around = Cluster(tmp_path, masters.client, masters.masters[0])
        worker = around.add_worker()
        try:
            wait_until(knows_all(worker, 3), 60, "the worker being registered with all masters")
            async with await AsyncFileSystem.connect(properties=masters.client) as fs:
                contents = {f"/f{number}": bytes([number]) * 100_000 for number in range(FILES)}
                for path, content in contents.items():
                    await fs.write_bytes(path, content, write_type="MUST_CACHE")
                leader = await masters.leader()
                leader.process.send_signal(how)  # type: ignore[union-attr]
                began_s = time.monotonic()
                for path, content in contents.items():
                    assert await fs.read_bytes(path) == content
                print(f"all files read {time.monotonic() - began_s:.2f} s after the leader was sent {how.name}")
                others = [master.log_text() for master in masters.masters if master is not leader]
                assert any("1 of 1 workers report to this master already: no safe mode" in log for log in others)
                await fs.write_bytes("/after", b"x" * 100_000, write_type="MUST_CACHE")
                assert await fs.read_bytes("/after") == b"x" * 100_000
                if how is signal.SIGSTOP:
                    leader.process.send_signal(signal.SIGCONT)  # type: ignore[union-attr]
                    await until(knows_all(worker, 3), 60, "the woken master being reported to")
                assert worker_info(worker)["blockCount"] == FILES + 1
                assert "Traceback" not in worker.log_text()
        finally:
            worker.process.send_signal(signal.SIGCONT)  # type: ignore[union-attr]
            assert worker.stop() == 0


@pytest.mark.java
async def test_files_on_a_worker_that_the_next_leader_has_to_hear_of(tmp_path: Path, shells: OfficialShells) -> None:
    """Official workers report to the leader only, ours to all: a new leader knows some workers, and lacks the others.

    An official client that got no worker for a file in memory would keep that answer for five minutes.
    """
    with quorum.running(tmp_path / "masters") as masters:
        around = Cluster(tmp_path, masters.client, masters.masters[0])
        as_official = {
            "alluxio.worker.register.to.all.masters": "false",
            "alluxio.worker.block.heartbeat.interval": "3s",
        }
        workers = [around.add_worker(as_official)]
        try:
            async with await AsyncFileSystem.connect(properties=masters.client) as fs:
                await fs.write_bytes("/f", b"content", write_type="MUST_CACHE")
                workers.append(around.add_worker())
                wait_until(knows_all(workers[1], 3), 60, "the other worker being registered with all masters")
                assert shells.fs(masters.client, "cat", "/f").output == b"content"
                (await masters.leader()).process.kill()  # type: ignore[union-attr]
                began_s = time.monotonic()
                assert shells.fs(masters.client, "cat", "/f").output == b"content"
                print(f"read {time.monotonic() - began_s:.1f} s after the leader was killed")
        finally:
            for worker in workers:
                assert worker.stop() == 0


def test_dead_and_hung_masters_do_not_slow_a_worker_down(tmp_path: Path) -> None:
    """Two of three machines are gone, one of them silently: the last one must not lose its workers too."""
    with cluster.running(tmp_path / "cluster", workers=0) as running, socket.create_server((HOST, 0)) as black_hole:
        hung, dead = f"{HOST}:{black_hole.getsockname()[1]}", f"{HOST}:{free_port()}"
        began_s = time.monotonic()
        worker = running.add_worker({"alluxio.master.rpc.addresses": f"{hung},{dead},{running.address}"})
        print(f"ready after {time.monotonic() - began_s:.2f} s")
        quiet_since_s = time.monotonic()

        def is_heard_all_the_time() -> bool:
            nonlocal quiet_since_s
            masters = {master["address"]: master for master in worker_info(worker)["masters"]}
            assert masters[running.address]["isRegistered"]
            assert not masters[hung]["isRegistered"] and not masters[dead]["isRegistered"]
            if masters[running.address]["lastContactMs"] >= SILENCE_MAX_MS:
                # Once on a busy machine; a worker that waits for others is silent again and again.
                quiet_since_s = time.monotonic()
            return time.monotonic() - quiet_since_s > WATCHED_S

        wait_until(is_heard_all_the_time, 90)
        with running.file_system() as fs:
            fs.write_bytes("/f", b"content", write_type="MUST_CACHE")
            assert fs.read_bytes("/f") == b"content"
