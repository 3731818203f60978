"""The pages of a master: what they say in each role, what they never show, and what they cost."""

from __future__ import annotations

import re
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import KnownLeader
from pyalluxio.web.sources.other_masters import Follower, PeerReports
from pyalluxio.web.views.master import master
from tests.support.configuration import conf_of
from tests.support.web.cluster_facts import JOURNALS, facts, journal, pages, visit, workers

SECRET = "hunter2"


def application(known: MasterFacts) -> Any:
    async def read() -> MasterFacts:
        return known

    return pages(known.conf, read)


async def page(known: MasterFacts, address: str = "/") -> str:
    answer = await visit(application(known), address)
    assert answer.status == 200
    return answer.text


def words(html: str) -> str:
    """Return what a reader sees, without the head."""
    return re.sub(r"\s+", " ", re.sub(r"<[^>]+>", " ", html.partition("<main")[2]))


def test_the_leader_reports_everything() -> None:
    view = master(facts())
    assert (view.role, view.sentence) == ("leader", "This master leads and serves.")
    assert [(row.address, row.role, row.lag) for row in view.quorum.members] == [
        ("h1:19998", "leader", "0"),
        ("h2:19998", "voter", "1"),
        ("h3:19998", "voter", "2"),
    ]
    assert (view.quorum.term, view.quorum.leading_for) == ("7", "1 min 5 s")
    assert (view.workers.counts, view.cache.text, view.cache.percent) == ("2 live", "2 GB of 8 GB", 25)
    assert view.mounts.rows[0].space.text == "25 GB of 100 GB"
    assert not view.problems


async def test_a_standby_names_the_leader_with_a_link() -> None:
    """A user who opens any master finds the one that serves."""
    html = await page(facts(own=1))
    assert '<a href="http://h1:19999/">h1:19998</a> leads' in html
    assert "This master is a standby." in html


@pytest.mark.parametrize(
    ("path", "targets"), [("/", "workers mounttable"), ("/workers", "workers"), ("/mounttable", "mounttable")]
)
async def test_a_standby_sends_its_reader_to_the_leader_for_workers_and_storages(path: str, targets: str) -> None:
    """Workers need not report to it, and its root is that of its own configuration."""
    html = await page(facts(own=1, workers=[]), path)
    for target in targets.split():
        assert f'<a href="http://h1:19999/{target}">h1:19998</a>' in html
    assert "To start one" not in html
    assert "own view" not in await page(facts(), path)


def test_a_standby_does_not_show_its_own_contact_with_another_standby() -> None:
    """That dates from the last election, so a healthy master would look dead until the leader has answered."""
    status = journal(1)
    status = replace(status, peers=tuple(replace(peer, last_contact_ms=7_200_000) for peer in status.peers))
    leader, _, other = master(facts(own=1, journal=status, peer_reports=PeerReports())).quorum.members
    assert (leader.last_contact, other.last_contact) == ("2 h ago", "–")


def test_the_link_is_there_before_the_leader_has_reported_its_port() -> None:
    """The first visitor wants it most. Masters that share a host have several ports, and none is guessed."""
    assert [row.page for row in master(facts(own=1, peer_reports=PeerReports())).quorum.members] == [
        "//h1:19999/",
        "",
        "//h3:19999/",
    ]
    shared = {address: f"h2:{port}" for address, port in zip(JOURNALS, (1, 2, 3), strict=True)}
    assert not any(
        row.page for row in master(facts(own=1, peer_reports=PeerReports(), rpc_addresses=shared)).quorum.members
    )


def test_a_standby_knows_the_lag_from_the_leader() -> None:
    """Followers do not hear each other; a lag from an earlier term, or of a dead leader, would be wrong."""
    followers = {"h3:19200": Follower(lag=12, last_contact_ms=5_000)}
    for leader, term, lag, is_silent in ((0, 7, "12", True), (0, 6, "–", False), (None, 7, "–", False)):
        known = facts(own=1, journal=journal(1, leader), peer_reports=PeerReports(followers=followers, term=term))
        row = master(known).quorum.members[2]
        assert (row.lag, row.is_silent) == (lag, is_silent)


async def test_without_a_leader_the_page_says_why() -> None:
    reason = "No leader: 1 of 3 members can be reached, 2 are needed; h1:19200, h3:19200 do not answer."
    html = await page(facts(own=1, leader=None, journal=journal(1, None, reason=reason)))
    assert reason in words(html)
    assert "no leader" in words(html)


def test_what_needs_somebody_is_said_first() -> None:
    known = facts(journal=journal(silent=[2]), workers=workers(3, lost=1))
    view = master(known)
    assert [problem.text for problem in view.problems] == [
        "h3:19998 does not answer the leader.",
        "w2:29999 is lost.",
    ]
    assert all("alluxio process start" in problem.fix for problem in view.problems)
    assert view.workers.counts == "2 live, 1 lost"
    assert view.workers.rows.rows[0].state == "lost"


async def test_no_credential_is_shown_anywhere() -> None:
    """Every user in the network can read these pages."""
    conf = conf_of(
        {
            "s3a.secretKey": SECRET,
            "alluxio.master.mount.table.root.option.s3a.accessKeyId": SECRET,
            "alluxio.master.mount.table.root.ufs": f"https://reader:{SECRET}@store/data?sig={SECRET}",
            "alluxio.job.worker.throttling": f"-Ds3a.secretKey={SECRET}",
        },
        role="master",
    )
    mounts = [MountInfo("/", f"s3://u:{SECRET}@b/", 1, properties=(("aws.secretKey", SECRET), ("fs.defaultFS", "e1")))]
    app = application(facts(conf=conf, mounts=mounts))
    for address in (
        "/",
        "/mounttable",
        "/config?show=all",
        f"/config?q={SECRET[:4]}",
        "/api/v1/master/info",
        "/api/v1/master/info?raw_configuration=true",
        "/api/v1/master/webui_mounttable",
        "/api/v1/master/webui_config",
    ):
        answer = await visit(app, address)
        assert answer.status == 200
        assert SECRET not in answer.text, address
    assert "fs.defaultFS=e1" in (await visit(app, "/mounttable")).text


async def test_names_are_escaped() -> None:
    """A user who may mount chooses names that an administrator's browser then shows."""
    nasty = "<script>alert(1)</script>"
    known = facts(mounts=[MountInfo(f"/{nasty}", f'/x"{nasty}', 1)])
    for address in ("/", "/mounttable", f"/config?q={nasty}"):
        html = await page(known, address)
        assert nasty not in html, address
        assert "&lt;script&gt;" in html, address


async def test_large_clusters_come_in_parts() -> None:
    """The loop that makes the page also serves the cluster."""
    known = facts(workers=workers(250), mounts=[MountInfo(f"/m{n:03}", "/x", n) for n in range(150)])
    front = await page(known)
    assert front.count('data-name="Worker"') == 20
    assert "All 250 workers" in words(front)
    assert "All 150 mounts" in words(front)
    last = await page(known, "/workers?page=3")
    assert last.count('data-name="Worker"') == 50
    assert "201 to 250 of 250" in words(last)
    assert 'href="?page=2"' in last
    assert (await page(known, "/workers?page=999")).count('data-name="Worker"') == 50
    assert "101 to 150 of 150" in words(await page(known, "/mounttable?page=2"))


async def test_configuration_with_sources() -> None:
    conf = facts().conf
    html = await page(facts(), "/config")
    assert html.count('data-name="Property"') == len(conf.settings())
    assert "RUNTIME" in html
    everything = await page(facts(), "/config?show=all&page=2")
    assert everything.count('data-name="Property"') == 100
    assert "show=all&amp;page=3" in everything
    found = await page(facts(), "/config?q=master.web.port")
    assert "19999" in words(found)
    assert found.count('data-name="Property"') < 5


async def test_pages_renew_themselves_unless_reported_not_to() -> None:
    html = await page(facts())
    assert '<noscript><meta http-equiv="refresh" content="15"></noscript>' in html
    assert 'http-equiv="refresh"' not in await page(facts(), "/?refresh=off")
    assert 'http-equiv="refresh"' not in await page(facts(), "/config")  # the user may be typing there


async def test_who_leads_for_load_balancers() -> None:
    """They ask often and without a login, and must not wait for other masters, a disk or a bucket."""

    async def read() -> MasterFacts:
        raise AssertionError("all facts were gathered")

    leader = pages(facts().conf, read)
    standby = pages(facts().conf, read, leadership=lambda: KnownLeader(False, "h1:19998", ""))
    assert (await visit(leader, "/leader")).status == 200
    answer = await visit(standby, "/leader")
    assert (answer.status, answer.json["leader"]) == (503, "h1:19998")


async def test_pages_can_be_switched_off() -> None:
    """Monitoring continues, and the answer names the property."""
    conf = conf_of({"alluxio.web.ui.enabled": "false"}, role="master")
    answer = await visit(application(facts(conf=conf)), "/workers")
    assert (answer.status, "alluxio.web.ui.enabled is false" in answer.text) == (403, True)
    assert (await visit(application(facts(conf=conf)), "/api/v1/master/info")).status == 200
    conf = conf_of({"alluxio.standby.master.web.enabled": "false"}, role="master")
    assert [(await visit(application(facts(own=own, conf=conf)), "/")).status for own in (0, 1)] == [200, 403]


async def test_every_answer_protects_its_reader() -> None:
    app = application(facts())
    for address, status in (
        ("/", 200),
        ("/api/v1/master/info", 200),
        ("/static/pages.css", 200),
        ("/nothing", 404),
        ("/api/nothing", 404),
        ("/static/../site.py", 404),
    ):
        answer = await visit(app, address)
        assert answer.status == status, address
        assert answer.headers["content-security-policy"].startswith("default-src 'self'")
        assert answer.headers["x-content-type-options"] == "nosniff"
    assert (await visit(app, "/", "POST")).status == 405
    assert (await visit(app, "/api/nothing")).json["statusCode"] == "NOT_FOUND"


async def test_a_failing_page_is_an_answer() -> None:
    """A mistake of ours must not show its insides."""

    async def read() -> MasterFacts:
        raise ValueError(SECRET)

    app = pages(facts().conf, read)
    answer = await visit(app, "/")
    assert answer.status == 500
    assert SECRET not in answer.text
    assert "content-security-policy" in answer.headers
    assert (await visit(app, "/api/v1/master/info")).json["statusCode"] == "INTERNAL"


@pytest.mark.parametrize("address", ["/", "/workers", "/mounttable", "/config", "/nothing"])
async def test_pages_need_nothing_from_elsewhere(address: str) -> None:
    """A cluster's network often has no way out; and the policy forbids inline scripts and styles."""
    html = (await visit(application(facts()), address)).text
    assert not re.search(r"(?:src|srcset)=\"(?:https?:)?//", html)
    assert not re.search(r"<style|\sstyle=|\son\w+=|<script>", html)
    for file in re.findall(r'(?:src|href)="(/static/[^"?]+)', html):
        assert (await visit(application(facts()), file)).status == 200
