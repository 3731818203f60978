"""The pages of jobs: how far each is, what failed and why; nothing private, whatever the kind of the job."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Sequence
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.errors import NotFound
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.job import FailedFile, JobInfo, JobKind, JobRequest
from pyalluxio.master.jobs.jobs import SAVE_WAIT_S
from pyalluxio.web.pages import job_pages
from pyalluxio.web.views import jobs as views
from tests.support.web.activity_site import Site
from tests.support.web.cluster_facts import GB, NOW_MS, Answer, facts, pages, visit

ATTACK = "<img src=x onerror=alert(1)>"


class KnownJobs:
    """Stands in for the jobs of a leader: those that a test wrote down."""

    def __init__(self, *infos: JobInfo) -> None:
        self.infos = list(infos)

    async def submit_job(self, user: str, request: JobRequest, login: object = None) -> int:
        raise NotImplementedError

    async def cancel_job(self, user: str, number: int) -> bool:
        raise NotImplementedError

    async def job(self, user: str, number: int) -> JobInfo:
        for info in self.infos:
            if info.number == number:
                return info
        raise NotFound(f"Job {number} is not known.")

    async def jobs(self, user: str) -> Sequence[JobInfo]:
        return self.infos

    async def job_ended(self, user: str, number: int, timeout_s: float) -> JobInfo:
        raise NotImplementedError


def running(number: int = 7, kind: JobKind = JobKind.LOAD, path: str = "/data", **others: Any) -> JobInfo:
    """Return a job that has done a quarter of 4 GB."""
    known = {
        "user": "ann",
        "state": JobState.CREATED,
        "began_ms": NOW_MS - 60_000,
        "file_count": 1_000,
        "total_file_count": 5_000,
        "done_bytes": GB,
        "total_bytes": 4 * GB,
        "bytes_per_s": 100 << 20,
    }
    destination = "/copy" if kind in (JobKind.COPY, JobKind.MOVE) else ""
    return JobInfo(
        number=number, request=JobRequest(kind=kind, path=path, destination=destination), **{**known, **others}
    )


async def ask(address: str, *infos: JobInfo, site: Site | None = None, jobs: Any = None, **known: Any) -> Answer:
    site = site or Site()

    async def read() -> Any:
        return facts(**known)

    found = jobs if jobs is not None else KnownJobs(*infos)
    leads = known.get("own", 0) == known.get("leader", 0)
    return await visit(
        pages(facts().conf, read, view=site.view, jobs=lambda: found if leads else None, loads=lambda: infos), address
    )


@pytest.mark.parametrize("kind", JobKind)
async def test_every_kind_of_job_with_its_progress(kind: JobKind) -> None:
    answer = await ask("/jobs", running(kind=kind))
    assert answer.status == 200
    for text in (
        "1 running, 0 recently finished.",
        "1 GB of 4 GB",
        "(25&nbsp;%)",
        "1,000 of 5,000",
        "100 MB/s",
        "30 s",
        "ann",
    ):
        assert text in answer.text, text
    assert ("to <bdi>/<wbr>copy" in answer.text) == (kind in (JobKind.COPY, JobKind.MOVE))
    assert "/do/" not in answer.text, "a visitor cannot cancel it"
    assert (await ask("/jobs/7", running(kind=kind))).status == 200


@pytest.mark.parametrize(
    ("others", "percent", "remaining"),
    [
        pytest.param({}, 25, "30 s", id="bytes"),
        pytest.param({"total_bytes": None}, 20, "–", id="files, while the bytes are unknown"),
        pytest.param({"total_bytes": None, "total_file_count": None}, None, "–", id="not counted yet"),
        pytest.param({"total_bytes": 0}, 20, "0 s", id="files without content"),
        pytest.param({"done_bytes": 4 * GB}, 99, "0 s", id="it still runs"),
        pytest.param({"bytes_per_s": None}, 25, "–", id="the first second"),
        pytest.param({"bytes_per_s": 1}, 25, "more than 30 d", id="hardly moving"),
        pytest.param({"state": JobState.SUCCEEDED, "done_bytes": 0, "total_bytes": 0}, 100, "–", id="nothing to do"),
        pytest.param({"state": JobState.STOPPED}, 25, "–", id="cancelled"),
    ],
)
def test_how_far_a_job_is(others: dict[str, Any], percent: int | None, remaining: str) -> None:
    with Site().view() as context:
        row = views.row(context, running(**others))
    assert (row.progress.percent, row.remaining) == (percent, remaining)


def test_a_limit_that_was_just_set_counts_for_the_remaining_time() -> None:
    """The first blocks come at once, and the rest at the limit."""
    job = running()
    limited = replace(job, request=replace(job.request, bandwidth=1 << 20))
    with Site().view() as context:
        assert (views.row(context, job).remaining, views.row(context, limited).remaining) == ("30 s", "51 min 12 s")


def test_jobs_that_wait_and_that_ended() -> None:
    states = [
        ({"problem": "No worker is registered."}, "waiting"),
        ({"state": JobState.STOPPED, "ended_ms": NOW_MS - 5_000}, "cancelled"),
        ({"state": JobState.FAILED, "ended_ms": NOW_MS - 1_000}, "failed"),
        ({"state": JobState.SUCCEEDED, "ended_ms": NOW_MS - 9_000}, "succeeded"),
    ]
    with Site().view() as context:
        view = views.jobs(context, [running(number, **others) for number, (others, _) in enumerate(states)])
    assert [(row.number, row.state) for row in view.running] == [(0, "waiting")]
    assert [(row.number, row.state) for row in view.ended.rows] == [(2, "failed"), (1, "cancelled"), (3, "succeeded")]


async def test_a_job_that_succeeded_is_no_alarm() -> None:
    """Bars of disks turn red when they are almost full."""
    answer = await ask("/jobs", running(state=JobState.SUCCEEDED, done_bytes=4 * GB, ended_ms=NOW_MS))
    assert "(100&nbsp;%)" in answer.text
    assert 'class="bar full"' not in answer.text


async def test_what_failed_is_listed_by_reason() -> None:
    """Five hundred lines with one reason would hide the other one."""
    failures = [FailedFile(f"/data/f{number}", "The bucket refuses it.") for number in range(499)]
    job = running(failures=(FailedFile("/data/odd", "It was deleted."), *failures), failed_file_count=1_200)
    answer = await ask("/jobs/7", job)
    reasons = re.findall(r"<summary>(.*?) <span[^>]*>(.*?)</span>", answer.text)
    assert reasons == [("The bucket refuses it.", "499 files"), ("It was deleted.", "1 file")]
    assert answer.text.count("<li>") == 500
    assert "700 more failed" in answer.text
    assert len(answer.body) < 100_000
    assert "1,200 failed" in (await ask("/jobs", job)).text


async def test_paths_behind_a_closed_folder_stay_private() -> None:
    """A superuser loads everything; visitors must not learn names, nor texts that repeat them."""
    site = Site()
    site.namespace.completed_file("/closed/merger", [5])
    secret = FailedFile("/closed/merger", "/closed/merger cannot be read.")
    job = running(path="/", failures=(secret, FailedFile("/open", "Why not.")), failed_file_count=2)
    own = running(8, JobKind.MOVE, "/closed/merger", problem="/closed/merger is locked.")
    copy = running(9, JobKind.COPY, problem="/closed/merger is full.")
    copy = replace(copy, request=replace(copy.request, destination="/closed/merger"))
    some = running(10, path="/closed/x")
    some = replace(some, request=replace(some.request, name_pattern="merger.*"))
    jobs = (job, own, copy, some)
    api = "/api/v1/master/jobs"
    for address in ("/jobs", api, *(f"{place}/{each.number}" for place in ("/jobs", api) for each in jobs)):
        answer = await ask(address, *jobs, site=site)
        assert answer.status == 200
        assert "merger" not in answer.text, address
    assert "1 more is not readable by everyone" in (await ask("/jobs/7", job, site=site)).text


async def test_names_and_reasons_stay_text() -> None:
    path = f"/{ATTACK.replace('/', '')}"
    failure = FailedFile(path, ATTACK)
    job = running(path=path, problem=ATTACK, user=ATTACK, failures=(failure,), failed_file_count=1)
    for address in ("/jobs", "/jobs/7"):
        text = (await ask(address, job)).text
        assert "onerror=alert(1)" in text
        assert "<img src=x" not in text


async def test_a_standby_links_to_the_leader() -> None:
    answer = await ask("/jobs", running(), own=1)
    assert '<a href="http://h1:19999/jobs">h1:19998</a>' in answer.text
    for address in ("/jobs/7", "/api/v1/master/jobs", "/api/v1/master/jobs/7"):
        answer = await ask(address, running(), own=1)
        assert (answer.status, "It is h1:19998." in answer.text) == (503, True)
    assert "there is none now" in (await ask("/jobs", own=1, leader=None)).text


async def test_as_json() -> None:
    job = running(failures=(FailedFile("/data/x", "Why not."),), failed_file_count=1)
    [found] = (await ask("/api/v1/master/jobs", job)).json["jobs"]
    assert (found["id"], found["kind"], found["state"], found["path"]) == (7, "load", "RUNNING", "/data")
    assert (found["fileCount"], found["totalBytes"]) == (1_000, 4 * GB)
    assert "failures" not in found
    found = (await ask("/api/v1/master/jobs/7", job)).json
    assert found["failures"] == [{"path": "/data/x", "reason": "Why not."}]
    missing = await ask("/api/v1/master/jobs/9", job)
    assert (missing.status, missing.json["statusCode"]) == (404, "NOT_FOUND")


async def test_a_new_leader_that_is_still_loading_its_jobs(monkeypatch: pytest.MonkeyPatch) -> None:
    """The page says so; a browser that waits says nothing."""
    monkeypatch.setattr(job_pages, "TIMEOUT_S", 0.01)

    class Reading(KnownJobs):
        async def jobs(self, user: str) -> Sequence[JobInfo]:
            await asyncio.Event().wait()
            return ()

    answer = await ask("/jobs", jobs=Reading())
    assert (answer.status, "still loading its jobs" in answer.text) == (503, True)


async def test_a_slow_journal_only_delays_the_page() -> None:
    """The jobs then show their earlier progress; the page gave up just before."""

    class Waiting(KnownJobs):
        async def jobs(self, user: str) -> Sequence[JobInfo]:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(asyncio.Event().wait(), SAVE_WAIT_S)
            return self.infos

    assert (await ask("/jobs", jobs=Waiting(running()))).status == 200


async def test_the_page_of_a_folder_shows_its_load() -> None:
    site = Site()
    site.cache("/data/inner/f", [5])
    jobs = (running(3, path="/dat"), running(4, JobKind.COPY, "/data"), running(5, path="/data"))
    for path in ("/data", "/data/inner", "/data/inner/f"):
        text = (await ask(f"/browse?path={path}", *jobs, site=site)).text
        assert '<a href="/jobs/5">loaded into the cache</a>: 25 %' in text, path
    assert "/jobs/" not in (await ask("/browse", *jobs, site=site)).text


async def test_a_hundred_jobs_with_five_hundred_failures_each() -> None:
    """The event loop that serves the cluster makes the page: it must not look at 50,000 paths for it."""
    failures = tuple(FailedFile(f"/data/{number}", "The bucket refuses it.") for number in range(500))
    jobs = KnownJobs(*(running(number, failures=failures, failed_file_count=500) for number in range(100)))
    site = Site()
    answer = await ask("/jobs", jobs=jobs, site=site)
    assert answer.text.count('data-name="Progress"') == 100
    assert "The bucket refuses it." not in answer.text
    assert len(answer.body) < 250_000
