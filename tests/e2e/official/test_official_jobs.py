"""Official programs use our masters as their job service: the shells of 2.9.6, with a fail-over of three masters."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import quorum
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.quorum import Quorum
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.java]


@pytest.fixture(scope="module")
def masters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Quorum]:
    with quorum.running(tmp_path_factory.mktemp("masters")) as running:
        yield running


@pytest.fixture(scope="module")
def around(masters: Quorum, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three masters with one worker, as any client finds them."""
    found = Cluster(tmp_path_factory.mktemp("around"), masters.client, masters.masters[0])
    worker = found.add_worker()
    try:
        yield found
    finally:
        worker.stop()


async def test_official_shells_see_and_cancel_jobs(masters: Quorum, around: Cluster, shells: OfficialShells) -> None:
    """Scripts that were written for 2.9 keep working, and find the job service again after a fail-over."""
    client = masters.client
    folder = Path(masters.masters[0].properties["alluxio.master.mount.table.root.ufs"]) / "d"
    folder.mkdir(parents=True)
    # At 1 KB/s, each leader loads one file at once and waits for minutes before the next.
    for number in range(20):
        (folder / f"f{number}").write_bytes(b"x" * 200_000)
    submitted = shells.fs(client, "load", "/d", "--submit", "--bandwidth", "1KB")
    assert submitted.code == 0 and "is successfully submitted" in submitted.text, submitted.text

    listed = shells.job(client, "ls")
    assert listed.code == 0, listed.text
    [number] = re.findall(r"(\d+)\s+Load\s+RUNNING", listed.text)
    shown = shells.job(client, "stat", "-v", number)
    assert (shown.code, shown.text.splitlines()[:4]) == (
        0,
        [f"ID: {number}", "Name: Load", "Description: Load /d", "Status: RUNNING"],
    )
    assert shells.job(client, "leader").text == "127.0.0.1\n"

    report = shells.fsadmin(client, "report", "jobservice")
    assert report.code == 0 and number in report.text, report.text
    quorum_info = shells.fsadmin(client, "journal", "quorum", "info", "-domain", "JOB_MASTER")
    assert quorum_info.code == 0 and "JOB_MASTER" in quorum_info.text, quorum_info.text

    leader = await masters.leader()
    leader.kill()
    await masters.leader()
    wait_until(lambda: number in shells.job(client, "ls").text, 60, "the job on the next leader")
    leader.start()
    assert shells.job(client, "cancel", number).code == 0
    assert "Status: CANCELED" in shells.job(client, "stat", number).text
    ended = shells.job(client, "getCmdStatus", number)
    assert (ended.code, "Get command status information below:" in ended.text) == (0, True), ended.text
    unknown = shells.job(client, "stat", "5")
    assert (unknown.code, unknown.text) == (-1, "Failed to get status of the job 5\n")


def test_the_official_copy_names_what_failed(around: Cluster, masters: Quorum, shells: OfficialShells) -> None:
    """An official job master without workers says "Successfully copied", and nothing was copied."""
    client = masters.client
    ufs = Path(masters.masters[0].properties["alluxio.master.mount.table.root.ufs"])
    (ufs / "from/sub").mkdir(parents=True)
    for name in ("a", "x,y", "sub/b"):
        (ufs / "from" / name).write_text(name * 1000)
    copied = shells.fs(client, "distributedCp", "/from", "/to")
    assert copied.code == 0, copied.text
    lines = copied.text.splitlines()
    assert {f"Successfully copied path /from/{name}" for name in ("a", "x%2Cy", "sub/b")} <= set(lines), copied.text
    assert "Total completed file count is 3, failed file count is 0" in lines
    with around.file_system() as fs:
        for name in ("a", "x,y", "sub/b"):
            assert fs.read_bytes(f"/to/{name}") == (name * 1000).encode()

        (ufs / "from/a").unlink()
        again = shells.fs(client, "distributedCp", "/from", "/again")
        assert "Total completed file count is 2, failed file count is 1" in again.text, again.text
        assert "Here are failed files: \n/from/a," in again.text
        assert not fs.exists("/again/a")

    missing = shells.fs(client, "distributedCp", "/none", "/e")
    assert missing.code == -1 and "/none" in missing.text, missing.text
