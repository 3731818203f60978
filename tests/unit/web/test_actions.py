"""The actions on the pages of a whole master: who may use them, and what is recorded."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from html import unescape
from pathlib import Path
from urllib.parse import quote

import pytest

from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.metastore.journal_disk import JournalDiskWatch
from pyalluxio.master.metastore.snapshots import Snapshots
from pyalluxio.master.rpc.block_service import BlockMasterClientService
from pyalluxio.master.rpc.journal_admin_service import SERVICE as JOURNAL
from pyalluxio.master.rpc.journal_admin_service import JournalMasterClientService
from pyalluxio.master.rpc.security.audit_log import FILE_NAME
from pyalluxio.processes import process_service
from pyalluxio.processes.master.file_handlers import file_handlers, with_administration_audited
from pyalluxio.processes.master.master_pages import MasterPages
from pyalluxio.processes.process_service import ProcessService
from pyalluxio.web.actions import path_actions
from pyalluxio.web.pages import action_pages
from pyalluxio.wire.server.handlers import handlers_of
from tests.support.master.fake_quorum import FakeQuorum
from tests.support.master.master_harness import Disk, Harness
from tests.support.waiting import until_answered
from tests.support.web.cluster_facts import JOURNALS, Answer, journal
from tests.support.web.passwords import line
from tests.support.web.person import Person, hidden

ATTACK = "<img src=x onerror=alert(1)>"


async def _no_metrics() -> str:
    return ""


class Console:
    """The pages of a running master, to which root, ann, bob and eve can log in with their names."""

    def __init__(self, harness: Harness, folder: Path) -> None:
        master = harness.master
        self.harness = harness
        self.folder = folder
        self.quorum = FakeQuorum(journal())
        disk = JournalDiskWatch(folder, Snapshots(folder / "snapshots"))
        self.pages = MasterPages(
            master, journal, disk, "h1", JOURNALS[0], lambda peer: peer.replace("_19200", ":19998")
        )
        blocks = BlockMasterClientService(master.block_master, master.file_system.check_superuser)
        admin = JournalMasterClientService(
            self.quorum,
            JOURNALS[0],
            lambda: not self.quorum.acts,
            unavailable_after_ms=2_000,
            check_superuser=master.file_system.check_superuser,
        )
        process = ProcessService(master.conf, _no_metrics, master.file_system.check_superuser)
        served = [
            *handlers_of(process_service.SERVICE, process),
            *file_handlers(master),
            *master.calls.guarded(handlers_of("alluxio.grpc.block.BlockMasterClientService", blocks)),
            *handlers_of(JOURNAL, admin),
        ]
        self.pages.own_calls.serve(with_administration_audited(master, served))
        self.application = self.pages.application()

    async def person(self, user: str) -> Person:
        person = Person(self.application)
        assert (await person.log_in(user, user)).status == 303
        return person

    async def do(self, person: Person, action: str, path: str) -> Answer:
        """Press the button of an action on the page of a path; return the page that follows."""
        page = await person.get(f"/browse?path={quote(path)}")
        return await person.submit(page, f"/do/{action}")

    def audited(self) -> list[str]:
        """Return who did what from where, as far as it was written."""
        parts = [line.split("\t") for line in (self.folder / FILE_NAME).read_text().splitlines()]
        return [" ".join((each[0].partition(" - ")[2], each[2], each[3], each[4], each[5])) for each in parts]


@asynccontextmanager
async def console(folder: Path) -> AsyncIterator[Console]:
    people = folder / "people"
    people.write_text("".join(line(user, user) for user in ("root", "ann", "bob", "eve")))
    disk = Disk(
        alluxio__web__admin__password__file=str(people),
        alluxio__master__audit__logging__enabled="true",
        alluxio__logs__dir=str(folder),
    )
    async with disk.master() as harness:
        await harness.mkdir("/team", mode=0o777)
        await harness.mkdir("/team/ann", user="ann", mode=0o750)
        await harness.worker()
        opened = Console(harness, folder)
        yield opened
        await opened.pages.close()


async def test_each_action_does_what_its_command_does(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        harness, ann = opened.harness, await opened.person("ann")
        await harness.create("/team/ann/f", user="ann")
        await harness.complete("/team/ann/f", user="ann")
        answer = await opened.do(ann, "pin", "/team/ann/f")
        assert "is pinned" in answer.text
        assert (await harness.status("/team/ann/f")).pinned
        assert "is pinned" not in (await ann.get("/browse?path=/team/ann/f")).text, "it is told once"
        await opened.do(ann, "unpin", "/team/ann/f")
        assert not (await harness.status("/team/ann/f")).pinned
        assert "being persisted" in (await opened.do(ann, "persist", "/team/ann/f")).text

        async def is_persisted() -> bool:  # it is empty, so the master needs no worker for that
            return bool((await harness.status("/team/ann/f")).persisted)

        await until_answered(is_persisted, 30, "the persisted file")
        await harness.through_file("/team/ann/g", user="ann")
        assert "was freed" in (await opened.do(ann, "free", "/team/ann/g")).text

        question = await ann.get("/ask/delete?path=/team/ann/f")
        assert "/browse?path=%2Fteam%2Fann%2Ff" in question.text
        answer = await ann.submit(question, "/do/delete")
        assert "“/team/ann/f” was deleted" in answer.text
        assert '<h1 id="entries"><bdi>/<wbr>team/<wbr>ann</bdi>' in answer.text, "the folder it was in"
        assert not await harness.exists("/team/ann/f")
    by_ann = [record for record in opened.audited() if "ugi=ann" in record]
    where = "ip=/10.0.0.7:40118"
    assert by_ann == [
        f"succeeded=true ugi=ann,staff (AUTH=SIMPLE) {where} cmd={command} src={path}"
        for command, path in (
            ("setAttribute", "/team/ann/f"),
            ("setAttribute", "/team/ann/f"),
            ("listStatus", "/team/ann/f"),
            ("checkAccess", "/team/ann/f"),
            ("persist", "/team/ann/f"),
            ("free", "/team/ann/g"),
            ("delete", "/team/ann/f"),
        )
    ]


async def test_a_whole_folder_is_persisted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(path_actions, "PERSISTED_AT_ONCE_MAX", 5)
    async with console(tmp_path) as opened:
        ann = await opened.person("ann")
        for number in range(7):
            await opened.harness.create(f"/team/ann/d/f{number}", user="ann")
            await opened.harness.complete(f"/team/ann/d/f{number}", user="ann")
        assert "5 files" in (await opened.do(ann, "persist", "/team/ann")).text
        assert "2 files" in (await opened.do(ann, "persist", "/team/ann")).text
        assert "has all files" in (await opened.do(ann, "persist", "/team/ann")).text


@pytest.mark.parametrize("action", ["free", "pin", "unpin", "persist", "delete"])
async def test_the_own_permission_counts(tmp_path: Path, action: str) -> None:
    """Who may log in may not more than in a shell: the folder is ann's and her group's, and eve is a guest."""
    async with console(tmp_path) as opened:
        harness = opened.harness
        await harness.create("/team/ann/f", user="ann")
        await harness.complete("/team/ann/f", user="ann")
        before = await harness.status("/team/ann/f")
        eve = await opened.person("eve")
        assert (await eve.get("/browse?path=/team/ann")).status == 403
        fields = {**hidden(await eve.get("/browse?path=/team"), "/do/free"), "path": "/team/ann/f"}
        answer = await eve.post(f"/do/{action}", fields)
        assert answer.status == 303
        page = await eve.get(answer.headers["location"])
        assert 'class="notice failure"' in page.text
        assert await harness.status("/team/ann/f") == before
    assert any(record.startswith("succeeded=false ugi=eve,guests") for record in opened.audited())


async def test_who_is_logged_in_sees_his_own_files(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        assert (await Person(opened.application).get("/browse?path=/team/ann")).status == 403
        assert (await (await opened.person("bob")).get("/browse?path=/team/ann")).status == 200


@pytest.mark.parametrize(
    ("fields", "headers", "status"),
    [
        pytest.param({"form-token": ""}, {}, 403, id="no token"),
        pytest.param({"form-token": "guess"}, {}, 403, id="another token"),
        pytest.param({}, {"origin": "http://evil.example"}, 403, id="a page of another site"),
        pytest.param({}, {"origin": "http://localhost:19998"}, 403, id="another port of this host"),
        pytest.param({}, {"origin": "http://localhost:19999.evil.example"}, 403, id="a name that begins alike"),
        pytest.param({}, {"origin": "null"}, 403, id="a page without an address"),
        pytest.param({}, {"origin": None}, 403, id="no browser"),
        pytest.param({}, {"content_type": "text/plain"}, 415, id="a form that looks like text"),
        pytest.param({}, {"content_type": "multipart/form-data; boundary=x"}, 415, id="a form with files"),
        pytest.param({"more": "x" * 100_000}, {}, 413, id="a flood"),
    ],
)
async def test_forged_requests_change_nothing(
    tmp_path: Path, fields: dict[str, str], headers: dict[str, str | None], status: int
) -> None:
    """Some page that root has open as well sends a form here; his browser adds the cookie."""
    async with console(tmp_path) as opened:
        root = await opened.person("root")
        own = hidden(await root.get("/ask/delete?path=/team"), "/do/delete")
        answer = await root.post("/do/delete", {**own, **fields}, **headers)
        assert (answer.status, "Nothing was done" in answer.text) == (status, True)
        assert await opened.harness.exists("/team")
        assert (await root.post("/do/delete", own)).status == 303
        assert not await opened.harness.exists("/team"), "the same without the forgery"


async def test_the_token_of_another_one_is_of_no_use(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        root, eve = await opened.person("root"), await opened.person("eve")
        of_eve = hidden(await eve.get("/ask/delete?path=/team"), "/do/delete")
        assert (await root.post("/do/delete", of_eve)).status == 403
        assert (await Person(opened.application).post("/do/delete", of_eve)).status == 403
        assert await opened.harness.exists("/team")


async def test_superusers_see_the_whole_log(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        (tmp_path / "master.log").write_text("2026-12-17 21:00:01,000 INFO  pyalluxio.x - DELETE of /private/merger\n")
        for user, is_shown in (("root", True), ("ann", False)):
            person = await opened.person(user)
            for address in ("/logs", "/api/v1/master/webui_logs?path=master.log"):
                assert ("/private/merger" in (await person.get(address)).text) == is_shown, (user, address)


async def test_a_link_changes_nothing(tmp_path: Path) -> None:
    """Browsers and chat programs follow links before a user clicks."""
    async with console(tmp_path) as opened:
        root = await opened.person("root")
        for action in ("delete", "free", "elect", "remove-worker", "load", "cancel-job"):
            assert (await root.get(f"/do/{action}?path=/team")).status == 405
        assert (await root.get("/logout")).status == 405
        assert (await root.get("/logs/level?level=DEBUG")).status == 405
        assert await opened.harness.exists("/team")


@pytest.mark.parametrize(
    "path", ["/team/x/../ann/f", "/team/./ann/f", "../team", "", "team", "file:///team", "/team\0"]
)
async def test_a_path_is_one_of_the_namespace(tmp_path: Path, path: str) -> None:
    """What `..` leads to is decided before permissions are looked at, and never in an under storage."""
    async with console(tmp_path) as opened:
        eve = await opened.person("eve")
        own = hidden(await eve.get("/browse?path=/team"), "/do/free")
        await opened.harness.through_file("/team/ann/f", user="ann")
        before = opened.harness.ufs.paths()
        answer = await eve.post("/do/delete", {**own, "path": path})
        assert 'class="notice failure"' in (await eve.get(answer.headers["location"])).text
        assert await opened.harness.exists("/team/ann/f")
        assert opened.harness.ufs.paths() == before


async def test_script_in_a_name_stays_a_name(tmp_path: Path) -> None:
    """Wherever a name is repeated: in questions, buttons and the results of actions."""
    async with console(tmp_path) as opened:
        ann, path = await opened.person("ann"), f"/team/{ATTACK.replace('/', '')}\"'"
        await opened.harness.create(path, user="ann")
        await opened.harness.complete(path, user="ann")
        question = await ann.get(f"/ask/delete?path={quote(path)}")
        answers = [question, await opened.do(ann, "pin", path), await ann.submit(question, "/do/delete")]
        for answer in answers:
            assert "onerror=alert(1)" in answer.text
            assert "<img src=x" not in answer.text
        assert not await opened.harness.exists(path)


async def test_a_load_is_started_and_cancelled(tmp_path: Path) -> None:
    """As with `fs load`: whoever may read a path may load it, and only its user and superusers may cancel it."""
    async with console(tmp_path) as opened:
        jobs = opened.harness.master.jobs
        await opened.harness.through_file("/team/ann/f", user="ann")  # the worker does not answer: it keeps waiting
        bob, eve = await opened.person("bob"), await opened.person("eve")
        fields = {"path": " /team/ann ", "bandwidth": "100MB", "verify": "yes"}
        page = await bob.submit(await bob.get("/jobs"), "/do/load", **fields)
        assert "“/team/ann” is being loaded into the cache by job" in page.text
        [job] = await jobs.jobs("root")
        assert (job.request.path, job.request.bandwidth, job.request.verifies) == ("/team/ann", 100 << 20, True)
        assert job.user == "bob"
        assert "It is being" in (await bob.get("/browse?path=/team/ann/f")).text

        refused = await eve.submit(await eve.get("/jobs"), "/do/load", **fields)
        assert 'class="notice failure"' in refused.text
        assert 'value="100MB"' in refused.text, "the form keeps what was typed"
        forged = {**hidden(await eve.get("/jobs"), "/do/load"), "number": str(job.number)}
        answer = await eve.post("/do/cancel-job", forged)
        assert 'class="notice failure"' in (await eve.get(answer.headers["location"])).text
        assert len(await jobs.jobs("root")) == 1

        assert "was cancelled" in (await bob.submit(await bob.get("/jobs"), "/do/cancel-job")).text
        assert not (await jobs.job("root", job.number)).is_running
    where = "(AUTH=SIMPLE) ip=/10.0.0.7:40118"
    assert [record for record in opened.audited() if "cmd=load" in record or "cmd=cancelJob" in record] == [
        f"succeeded=true ugi=bob,staff {where} cmd=load src=/team/ann",
        f"succeeded=false ugi=eve,guests {where} cmd=load src=/team/ann",
        f"succeeded=false ugi=eve,guests {where} cmd=cancelJob src=/team/ann",
        f"succeeded=true ugi=bob,staff {where} cmd=cancelJob src=/team/ann",
    ]


@pytest.mark.parametrize(
    ("action", "fields", "reason"),
    [
        pytest.param("load", {"path": "/missing"}, "/missing", id="no such path"),
        pytest.param("load", {"path": "team"}, "team", id="not a path"),
        pytest.param("load", {"path": "/team", "bandwidth": "fast"}, "such as 64MB", id="not a rate"),
        pytest.param("load", {"path": "/team", "bandwidth": "0B"}, "above 0", id="no bandwidth at all"),
        pytest.param("load", {"path": "/team", "bandwidth": "9000000000GB"}, "is too large", id="more than 64 bits"),
        pytest.param("cancel-job", {"number": "x"}, "Invalid number of a job", id="not a number"),
        pytest.param("cancel-job", {"number": "999"}, "999", id="no such job"),
    ],
)
async def test_mistakes_in_the_forms_of_jobs(tmp_path: Path, action: str, fields: dict[str, str], reason: str) -> None:
    async with console(tmp_path) as opened:
        root = await opened.person("root")
        answer = await root.post(f"/do/{action}", {**hidden(await root.get("/jobs"), "/do/load"), **fields})
        text = (await root.get(answer.headers["location"])).text
        notice = re.search(r'<p class="notice failure"[^>]*>(.*?)</p>', text)
        assert notice is not None
        assert reason in unescape(notice[1])
        assert await opened.harness.master.jobs.jobs("root") == []


async def test_a_folder_is_loaded_from_its_page(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        root = await opened.person("root")
        page = await root.submit(await root.get("/browse?path=/team"), "/do/load")
        assert "“/team” is being loaded" in page.text
        assert "<title>/team" in page.text


async def test_a_worker_is_taken_out_and_put_back(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        registry = opened.harness.master.block_master.registry
        (worker,) = registry.in_state(WorkerState.LIVE)
        address = f"{worker.address.host}:{worker.address.web_port}"
        eve, root = await opened.person("eve"), await opened.person("root")
        refused = await eve.submit(await eve.get(f"/ask/remove-worker?address={address}"), "/do/remove-worker")
        assert 'class="notice failure"' in refused.text
        assert worker.state is WorkerState.LIVE
        page = await root.submit(await root.get(f"/ask/remove-worker?address={address}"), "/do/remove-worker")
        assert "is out of service" in page.text
        assert worker.state is WorkerState.DECOMMISSIONED
        assert "in service again" in (await root.submit(page, "/do/enable-worker")).text
        assert worker.state is WorkerState.LIVE
    told = [record.rpartition(" cmd=")[2] for record in opened.audited()]
    commands = ("decommissionWorker", "decommissionWorker", "enableWorker")
    assert [each for each in told if "Worker" in each] == [f"{command} src={address}" for command in commands]


async def test_another_master_is_let_lead(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        eve, root = await opened.person("eve"), await opened.person("root")
        address = "/ask/elect?address=h2:19200"
        assert address.replace(":", "%3A") in (await root.get("/")).text
        opened.quorum.gate.set()
        assert 'class="notice failure"' in (await eve.submit(await eve.get(address), "/do/elect")).text
        assert opened.quorum.acts == []
        nobody = await root.submit(await root.get("/ask/elect?address=h9:1"), "/do/elect")
        assert "h9:1 is not part of the quorum" in nobody.text
        assert opened.quorum.acts == []
        assert "over to h2:19200" in (await root.submit(await root.get(address), "/do/elect")).text
        assert opened.quorum.acts == [("transfer", "h2:19200")]


async def test_a_standby_names_the_leader_instead(tmp_path: Path) -> None:
    async with console(tmp_path) as opened:
        root = await opened.person("root")
        own = hidden(await root.get("/ask/delete?path=/team"), "/do/delete")
        opened.harness.journal.lose(leader="h2_19200")
        page = await root.get("/browse?path=/team")
        assert "Files can be changed on the leading master" in page.text
        assert "/do/" not in page.text
        answer = await root.post("/do/delete", own)
        assert "only the leading master can do it" in (await root.get(answer.headers["location"])).text
        assert opened.harness.ufs.paths()


async def test_a_page_is_not_waited_for_in_vain(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An under storage that hangs must not hang the browser, and the result is shown later."""
    monkeypatch.setattr(action_pages, "ANSWER_S", 0.01)
    async with console(tmp_path) as opened:
        await opened.harness.through_file("/team/f")
        gate = opened.harness.ufs.waiting["delete_file"] = asyncio.Event()
        root = await opened.person("root")
        question = await root.get("/ask/delete?path=/team/f")
        assert "This takes longer" in (await root.submit(question, "/do/delete")).text
        gate.set()

        async def is_told() -> bool:
            return "was deleted" in (await root.get("/")).text

        await until_answered(is_told, what="the end of it on a page")
