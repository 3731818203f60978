"""What commands for jobs print: failures with their reasons, and how to return to a job after Ctrl-C."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable

import pytest

from pyalluxio.cli.jobs import waiting
from pyalluxio.cli.jobs.output import failure_of, outcome_lines, progress_text
from pyalluxio.cli.main import run as run_program
from pyalluxio.client.admin.jobs import FailedFile, Outcome, Progress
from pyalluxio.wire.gen import job_master_pb2 as pb
from tests.support.client.small_job_master import NUMBER, SmallJobMaster, client_of

DONE = Outcome(NUMBER, "COMPLETED", "copied", ("/a",), 1, (), 0)


async def test_a_copy_with_a_failure_fails(capsys: pytest.CaptureFixture[str]) -> None:
    """The official command ends with 0 and hides the reason."""
    master = SmallJobMaster([pb.RUNNING, pb.FAILED])
    async with client_of(master) as client:
        address = (await client.finder.leader()).rpartition(":")
        words = ["-Dalluxio.master.hostname=127.0.0.1", f"-Dalluxio.master.rpc.port={address[2]}"]
        words += ["-Dalluxio.user.conf.cluster.default.enabled=false", "fs", "distributedCp", "/x", "/y"]
        code = await asyncio.to_thread(run_program, words)
        out, err = capsys.readouterr()
        assert code == 1
        assert out.splitlines() == [
            "Please wait for command submission to finish..",
            f"Submitted successfully, jobControlId = {NUMBER}",
            "Waiting for the command to finish ...",
            "Get command status information below:",
            "Successfully copied path /a,b",
            "Total completed file count is 1, failed file count is 1",
            f"Finished running the command, jobControlId = {NUMBER}",
        ]
        assert err == "1 file of /x could not be copied:\n  /c: It is gone.\n"
        master.steps.append(pb.FAILED)
        assert await asyncio.to_thread(run_program, [*words, "--json"]) == 1
        assert json.loads(capsys.readouterr().out)["failures"] == [{"path": "/c", "reason": "It is gone."}]


@pytest.mark.parametrize(
    ("outcome", "text"),
    [
        (DONE, None),
        (DONE._replace(state="RUNNING"), None),
        (DONE._replace(state="CANCELED"), f"Job {NUMBER} was cancelled; 1 file of /d was copied."),
        (DONE._replace(state="FAILED", error="No worker."), f"Job {NUMBER} failed. No worker."),
        (
            DONE._replace(state="FAILED", failed_file_count=700, failures=(FailedFile("/b", "full"),) * 500),
            "700 files of /d could not be copied:\n"
            + "  /b: full\n" * 20
            + f"  ... and 680 more; `alluxio job cmd-status {NUMBER} --json` has 500.",
        ),
    ],
)
def test_why_a_job_is_not_complete(outcome: Outcome, text: str | None) -> None:
    failure = failure_of(outcome, "/d")
    assert (None if failure is None else str(failure)) == text


def test_a_large_job_prints_its_last_files() -> None:
    lines = list(outcome_lines(DONE._replace(file_count=1_000_000)))
    assert lines[1:] == [
        "Successfully copied path /a",
        "... and 999,999 more",
        "Total completed file count is 1000000, failed file count is 0",
    ]
    progress = Progress(12, 1, 40, 3 << 20, 8 << 20, 1 << 20)
    assert progress_text(progress) == "12 of 40 files, 1 failed; 3072.00KB of 8.00MB, 1024.00KB/s"


class Endless:
    """A job that never ends."""

    async def ended(self, number: int, show: Callable[[Progress, str], None]) -> Outcome:
        show(Progress(0, 0, None, 0, None, None), "No worker is registered.")
        show(Progress(0, 0, None, 0, None, None), "")
        await asyncio.Event().wait()
        raise AssertionError


async def test_an_interrupted_command_says_how_to_return(capsys: pytest.CaptureFixture[str]) -> None:
    """The cluster is still busy, which the user has to know."""
    task = asyncio.create_task(waiting.watched(Endless(), NUMBER, "/d"))  # type: ignore[arg-type]
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert capsys.readouterr().err.splitlines() == [
        "No worker is registered.",
        f"Job {NUMBER} continues.",
        f"The cluster continues with /d. `alluxio job cmd-status {NUMBER}` shows the progress, "
        f"`alluxio job cancel {NUMBER}` ends it.",
    ]
