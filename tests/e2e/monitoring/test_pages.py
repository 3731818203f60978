"""The status pages in a real browser, as an operator sees them while the leader dies."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.support import browser
from tests.support.browser import DESKTOP, PHONE, Window
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.quorum import Quorum
from tests.support.e2e.visit import LOGIN, check_layout, log_in, press
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    # In CI a missing browser is a failure of the set-up.
    pytest.mark.skipif(bool(browser.missing()) and not os.environ.get("CI"), reason=browser.missing() or "-"),
]

REFRESH = {"alluxio.web.refresh.interval": "1s"}
TIMEOUT_S = 60
PAGES = ("hits", "browse", "data", "persisting", "jobs", "workers", "mounttable", "calls", "numbers", "logs", "config")
OF_LEADER = (*PAGES, "config?show=all", "login")
OF_STANDBY = (*PAGES, "login")
OF_WORKER = ("numbers", "config", "login")
LOGGED_IN = ("", "browse", "jobs", "workers", "logs", "ask/elect?address=h:1")


@pytest.fixture(scope="module")
def masters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Quorum]:
    with quorum.running(tmp_path_factory.mktemp("masters"), properties=REFRESH | LOGIN) as running:
        yield running


@pytest.fixture(scope="module")
def worker(masters: Quorum, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    cluster = Cluster(tmp_path_factory.mktemp("worker"), masters.client, masters.masters[0])
    running = cluster.add_worker({**REFRESH, **LOGIN, "alluxio.worker.ramdisk.size": "64MB"})
    yield running
    running.kill()


def page(process: ServerProcess) -> str:
    return f"http://{HOST}:{process.properties[f'alluxio.{process.role}.web.port']}/"


def check(window: Window, address: str, name: str) -> None:
    """Open a page; it fits the window, loads all that it wants, and keeps no one out."""
    window.open(address)
    check_layout(window, name)
    assert window.barriers() == [], address


async def test_leader_standby_and_worker(masters: Quorum, worker: ServerProcess, window: Window) -> None:
    """Users of screen readers, with little contrast vision or without a mouse run clusters, too; also on a phone."""
    scheme = "dark" if window.width == PHONE[0] else "light"
    window.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
    leader = await masters.leader()
    standby = next(master for master in masters.masters if master is not leader)
    window.open(page(leader))
    wait_until(lambda: "1 live" in window.text(".figures"), TIMEOUT_S, "the worker on the leader's page")
    # After its election a leader waits for workers to report.
    wait_until(lambda: "leads and serves." in window.text(".sentence"), TIMEOUT_S, "the end of the leader's safe mode")
    drawn = "return document.querySelectorAll('.plot canvas').length"
    wait_until(lambda: window.run(drawn) == 4, TIMEOUT_S, "the charts")
    for path in ("", *OF_LEADER):
        check(window, page(leader) + path, f"leader/{path}")
    window.open(page(leader) + "nothing")
    assert all("Failed to load resource" in told for told in window.complaints())
    check_layout(window, "leader/nothing")
    assert window.barriers() == []

    for path in (*OF_STANDBY, ""):
        check(window, page(standby) + path, f"standby/{path}")
    wait_until(lambda: window.run(drawn) == 1, TIMEOUT_S, "the chart of the cache on a standby")
    # Where the leader has its page is asked in the background.
    wait_until(lambda: window.run("return !!document.querySelector('.leader-is a')"), TIMEOUT_S, "the link")
    window.run("document.querySelector('.leader-is a').click()")
    wait_until(lambda: window.run("return location.href") == page(leader), TIMEOUT_S, "the link leading to the leader")

    for path in OF_WORKER:
        check(window, page(worker) + path, f"worker/{path}")
    check(window, page(worker) + "logs", "worker/logs")
    assert "Serving blocks" in window.text(".log")
    window.open(page(worker))
    wait_until(lambda: "which leads" in window.text(".sentence"), TIMEOUT_S, "the worker having reported")
    check(window, page(worker), "worker")
    assert window.run("return document.querySelectorAll('#masters ~ table tbody tr').length") == 3

    log_in(window, page(leader))
    for path in (*LOGGED_IN, "ask/delete?path=/x"):
        check(window, page(leader) + path, f"logged-in/{path.partition('?')[0]}")
    window.run("document.querySelector('main').append(document.createElement('button'))")
    assert "button-name" in str(window.barriers()), "axe finds nothing at all"


async def test_somebody_lets_another_master_lead(masters: Quorum, driver: str) -> None:
    """By the buttons of the pages alone; then the old leader's page names the new one."""
    window = Window(driver, DESKTOP)
    leader = await masters.leader()
    log_in(window, page(leader))
    window.open(page(leader))
    press(window, "Make leader …")
    wait_until(lambda: "Clients wait briefly" in window.text(".sentence"), TIMEOUT_S, "the question")
    press(window, "Make it the leader")
    wait_until(lambda: "handed the leadership over" in window.text(".notice"), TIMEOUT_S, "the end of it")
    assert await masters.leader() is not leader
    wait_until(lambda: "leads." in window.text(".leader-is"), TIMEOUT_S, "the old leader naming the new one")
    window.close()


async def test_a_page_follows_the_failover(masters: Quorum, driver: str) -> None:
    """Pages that are open while the leader dies must not keep showing the old state."""
    leader = await masters.leader()
    standby = next(master for master in masters.masters if master is not leader)
    of_leader, of_standby, without_script = (Window(driver, DESKTOP) for _ in range(3))
    without_script.command("Emulation.setScriptExecutionDisabled", value=True)
    of_leader.open(page(leader))
    for window in (of_standby, without_script):
        window.open(page(standby))
        assert masters.address(leader) in window.text(".leader-is")
    assert not of_leader.text("#stale")
    leader.kill()
    wait_until(
        lambda: "is no longer responding" in of_leader.text("#stale"), TIMEOUT_S, "the dead leader's page saying so"
    )
    for window in (of_standby, without_script):
        wait_until(
            lambda window=window: (
                masters.address(leader) not in window.text(".leader-is")  # type: ignore[misc]
                and "does not answer" in window.text("#masters ~ table")
            ),
            TIMEOUT_S,
            "the page showing who leads now and who is missing",
        )
    check_layout(of_standby, "after-failover")
    leader.spawn()
    leader.wait_until_ready()
    wait_until(lambda: not of_leader.text("#stale"), TIMEOUT_S, "the page of the master that came back")
    wait_until(
        lambda: "This master is a standby." in of_leader.text(), TIMEOUT_S, "that master following the new leader"
    )

    others = [master for master in masters.masters if master is not standby]
    for master in others:
        master.kill()
    wait_until(lambda: "No leader: 1 of 3 members" in of_standby.text(".sentence"), TIMEOUT_S, "the reason")
    check_layout(of_standby, "no-leader")
    for window in (of_leader, of_standby, without_script):
        window.close()
