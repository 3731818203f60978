"""An official master that leads a quorum with one of ours uses that one's job service: to persist, and for copies."""

from __future__ import annotations

import signal
from collections.abc import Iterator

import pytest

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.journal.disk.format import format_journal
from tests.peer import official
from tests.peer.official import OfficialMaster
from tests.peer.shells import OfficialShells
from tests.support.e2e.cluster import HOST, master_process
from tests.support.e2e.python_worker import PythonWorker
from tests.support.ports import free_port
from tests.support.waiting import until_answered

pytestmark = [pytest.mark.e2e, pytest.mark.java, pytest.mark.full]

LONG_S = 120


@pytest.fixture(scope="module")
def master(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OfficialMaster]:
    """An official master that leads, one of ours that stands by, and two of our workers."""
    folder = tmp_path_factory.mktemp("official")
    rpc, journals = free_port(), (free_port(), free_port())
    members = {"alluxio.master.embedded.journal.addresses": ",".join(f"{HOST}:{port}" for port in journals)}
    # Ours waits longer, so that the official one asks for the vote.
    timeout = "alluxio.master.embedded.journal.election.timeout"
    patient = {f"{timeout}.min": "60s", f"{timeout}.max": "90s"}
    client, standby = master_process(folder, {**members, **patient})
    own_rpc, job_port = client["alluxio.master.rpc.port"], client["alluxio.job.master.rpc.port"]
    standby.properties |= {
        "alluxio.master.embedded.journal.port": str(journals[1]),
        "alluxio.master.rpc.addresses": f"{HOST}:{rpc},{HOST}:{own_rpc}",
    }
    properties = {
        **members,
        "alluxio.master.embedded.journal.port": str(journals[0]),
        f"{timeout}.min": "1s",
        # Ratis steps down after a pause, or a silence, of this length; ours would then lead for good.
        f"{timeout}.max": "15s",
        "alluxio.master.rpc.port": str(rpc),
        "alluxio.job.master.rpc.addresses": f"{HOST}:{job_port}",
        "alluxio.master.replication.check.interval": "1s",
    }
    for name in ("theirs", "ufs"):
        (folder / name).mkdir()
    format_journal(standby.properties["alluxio.master.journal.folder"])
    workers: list[PythonWorker] = []
    standby.spawn()
    try:
        with official.official_master(folder / "theirs", folder / "ufs", properties) as running:
            standby.wait_until_ready()
            running.properties["alluxio.job.master.rpc.port"] = job_port
            try:
                for number in (1, 2):
                    worker = PythonWorker(folder / f"worker{number}", running)
                    worker.folder.mkdir()
                    workers.append(worker)
                    worker.start()
                yield running
            finally:
                for worker in workers:
                    worker.end(signal.SIGTERM)
    finally:
        print(standby.last_words())
        standby.kill()


async def test_files_are_persisted_and_copied(master: OfficialMaster, shells: OfficialShells) -> None:
    """Without a job service, an official leader never writes files to the under storage, and says so to no one."""
    content = bytes(range(256)) * 20_000
    async with await AsyncFileSystem.connect(properties=master.properties) as files:
        await files.create_directory("/d")
        await files.write_bytes("/d/later", content, write_type="ASYNC_THROUGH")

        async def is_persisted() -> bool:
            return (await files.get_status("/d/later")).is_persisted

        await until_answered(is_persisted, LONG_S, "the file in the under storage")
        assert (master.ufs / "d/later").read_bytes() == content

        await files.write_bytes("/d/twice", content, write_type="MUST_CACHE")

        async def has_copies(count: int) -> bool:
            [block] = (await files.get_status("/d/twice")).blocks
            return len(block.locations) == count

        assert await has_copies(1)
        await files.set_attribute("/d/twice", replication_min=2)
        await until_answered(lambda: has_copies(2), LONG_S, "two copies")
        assert await files.read_bytes("/d/twice") == content

    listed = shells.job(master.properties, "ls")
    assert listed.code == 0 and "Persist" in listed.text and "Replicate" in listed.text, listed.text
    report = shells.fsadmin(master.properties, "report", "jobservice")
    assert report.code == 0 and "Status: COMPLETED Count: " in report.text, report.text
    refused = shells.fs(master.properties, "distributedCp", "/d", "/e")
    assert refused.code == -1 and "While an official master leads" in refused.text, refused.text
