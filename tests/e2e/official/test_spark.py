"""Row 14 of the guide: a Spark job that knows the masters by `extraJavaOptions` alone."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.peer import spark
from tests.support.e2e import quorum
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

# A JVM, its first task and its first file take their time on a busy machine.
STEP_TIMEOUT_S = 180.0
ROWS = 1000


@pytest.mark.skipif(spark.home() is None and not os.environ.get("CI"), reason=spark.why_missing())
async def test_spark_job_reads_and_writes_through_a_killed_leader(tmp_path: Path) -> None:
    """The job of the night must not fail because a master's host does; plain `alluxio:///` names no master at all."""
    enough = tmp_path / "enough"
    with quorum.running(tmp_path / "cluster") as masters:
        around = Cluster(tmp_path, masters.client, masters.masters[0])
        worker = around.add_worker()
        addresses = masters.client["alluxio.master.rpc.addresses"]
        try:
            with spark.submitted(
                tmp_path / "spark",
                f"-Dalluxio.master.rpc.addresses={addresses}",
                Path(spark.__file__).with_name("spark_job.py"),
                [str(enough), str(ROWS)],
            ) as job:

                def has_written(count: int) -> bool:
                    assert job.process.poll() is None, job.last_words()
                    return f"written {count}\n" in job.text()

                await until(lambda: has_written(1), STEP_TIMEOUT_S, "the first set of rows")
                (await masters.leader()).kill()
                killed_at = job.text().count("written")
                # One may have been done when the leader died; the next began without it.
                await until(lambda: has_written(killed_at + 2), STEP_TIMEOUT_S, "a set written under the next leader")
                enough.touch()
                await until(lambda: job.process.poll() is not None, STEP_TIMEOUT_S, "the end of the job")
                assert job.process.returncode == 0, job.last_words()
                rows = job.text().count("written") * ROWS
                assert f"read {rows} {rows * (rows - 1) // 2}\n" in job.text()
        finally:
            worker.kill()
