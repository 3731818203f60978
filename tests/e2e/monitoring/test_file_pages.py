"""Files of a running cluster in a real browser: looked at, downloaded, and unable to do anything to who looks."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from tests.support import browser
from tests.support.browser import DESKTOP, Window
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.visit import LOGIN, check_layout, log_in, press
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.skipif(bool(browser.missing()) and not os.environ.get("CI"), reason=browser.missing() or "-"),
]

TIMEOUT_S = 60
# Whatever of it ran would leave its mark on the window.
SCRIPT = "<script>window.hacked=1</script>"
NAME = "<img src=x onerror=window.hacked=1>.html"
LARGE = os.urandom(1 << 20) * 3


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder, worker = tmp_path_factory.mktemp("files"), {"alluxio.worker.ramdisk.size": "256MB"}
    with cluster.running(folder, master=LOGIN, worker=worker) as running:
        with running.file_system() as fs:
            fs.write_bytes(f"/shared/{NAME}", SCRIPT.encode() * 20, recursive=True)
            fs.write_bytes("/shared/large", LARGE, write_type="MUST_CACHE")
            fs.write_bytes("/shared/private", b"hunter2", mode=0o600)
            fs.create_directory("/closed", mode=0o700)
            fs.write_bytes("/closed/open", b"hunter2", mode=0o666)
        yield running


def address(files: Cluster) -> str:
    return f"http://{HOST}:{files.master.properties['alluxio.master.web.port']}"


def follow(window: Window, words: str) -> None:
    """Click a link and wait for the page behind it."""
    here = window.run("return location.href")
    window.run("[...document.querySelectorAll('a')].find(link => link.innerText == arguments[0]).click()", words)
    wait_until(lambda: window.run("return location.href") != here, TIMEOUT_S, f"the page behind {words}")


def test_files_can_be_looked_at_and_do_nothing(files: Cluster, window: Window, tmp_path: Path) -> None:
    window.open(f"{address(files)}/browse")
    follow(window, "shared")
    assert "private" in window.text("table")
    check_layout(window, "folder")
    follow(window, NAME)
    check_layout(window, "file")
    if window.width == DESKTOP[0]:
        assert window.barriers() == []
    follow(window, "Preview")
    assert SCRIPT in window.text("#excerpt")
    check_layout(window, "excerpt")
    assert window.run("return window.hacked === undefined")

    window.command("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    for path, name, data in ((f"/shared/{NAME}", None, SCRIPT.encode() * 20), ("/shared/large", "large", LARGE)):
        window.open(f"{address(files)}/browse")
        window.run("location = '/download?path=' + encodeURIComponent(arguments[0])", path)
        wait_until(lambda data=data: data in _stored(tmp_path), TIMEOUT_S, "the download")  # type: ignore[misc]
        assert name is None or (tmp_path / name).read_bytes() == data
        # It was stored, and is not what the window shows now.
        assert window.run("return location.pathname") == "/browse"
    assert window.run("return window.hacked === undefined")


def _stored(folder: Path) -> list[bytes]:
    return [file.read_bytes() for file in folder.iterdir() if file.suffix != ".crdownload"]


@pytest.mark.full
def test_a_visitor_gets_only_what_is_for_others(files: Cluster, driver: str) -> None:
    """The leader itself refuses the bytes, whatever a page links to."""
    window = Window(driver, DESKTOP)
    for page, path in (
        ("excerpt", "/shared/private"),
        ("download", "/shared/private"),
        ("excerpt", "/closed/open"),
        ("download", "/closed/open"),
        ("browse", "/closed"),
    ):
        window.open(f"{address(files)}/{page}?path={path}")
        assert "is not readable by everyone" in window.text("main"), (page, path)
    window.close()


@pytest.mark.full
def test_a_folder_is_turned_page_by_page(files: Cluster, driver: str) -> None:
    """No page has more than a hundred names, and links lead to each one, in a folder that was never listed before."""
    names = [f"part-{number:04}" for number in range(1_050)]
    (files.ufs / "many").mkdir()
    for name in names:
        (files.ufs / "many" / name).touch()
    window = Window(driver, DESKTOP)
    window.open(f"{address(files)}/browse?path=/many")
    wait_until(lambda: "1,050 entries" in window.text(".sentence"), TIMEOUT_S, "all files in the folder")
    window.open(f"{address(files)}/browse?path=/many")
    shown: list[str] = []
    while True:
        rows = window.run("return [...document.querySelectorAll('tbody tr a')].map(link => link.innerText)")
        assert len(rows) <= 100
        shown += rows
        if not window.run("return !!document.querySelector('[rel=next]')"):
            break
        follow(window, "Next")
    assert shown == names
    window.close()


# Sends a form to the pages of the cluster as soon as it is opened, and shows them in a frame.
TRAP = """<!doctype html><title>Kittens</title><iframe src="{target}/"></iframe>
<form method="post" action="{target}/do/delete"><input name="path" value="/shared/large"></form>
<script>addEventListener("load", () => document.forms[0].submit())</script>"""


@contextmanager
def another_site(page: str) -> Iterator[int]:
    """Serve a page during the block; gives the port."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(page.encode())

        def log_request(self, code: object = 0, size: object = 0) -> None:
            """Say nothing."""

    server = ThreadingHTTPServer((HOST, 0), Handler)
    thread = Thread(target=server.serve_forever)
    thread.start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def test_another_site_cannot_use_a_login(files: Cluster, driver: str) -> None:
    """An attacker sends a logged-in administrator a link to a page on a foreign host, and on this very one."""
    window = Window(driver, DESKTOP)
    log_in(window, f"{address(files)}/")
    with another_site(TRAP.format(target=address(files))) as port, files.file_system() as fs:
        for host in ("localhost", HOST):  # to a browser the second is the same site, and so it sends the cookie
            window.open(f"http://{host}:{port}/")
            wait_until(lambda: "Nothing was done" in window.text("main"), TIMEOUT_S, "the refusal")
            assert any("frame-ancestors" in told for told in window.complaints()), "pages can be put into a frame"
        assert fs.exists("/shared/large")
        fs.write_bytes("/shared/old", b"", write_type="MUST_CACHE")
        window.open(f"{address(files)}/browse?path=/shared/old")
        press(window, "Delete …")
        wait_until(lambda: "cannot be undone" in window.text("main"), TIMEOUT_S, "the question")
        press(window, "Delete")
        wait_until(lambda: "was deleted" in window.text(".notice"), TIMEOUT_S, "the answer")
        assert not fs.exists("/shared/old"), "his own button does it"
    window.close()


@pytest.mark.full
def test_a_load_is_started_watched_and_cancelled(files: Cluster, window: Window) -> None:
    """By the forms of the pages alone, also on a phone; a limit of one kilobyte a second keeps it running."""
    folder, pages = f"/warm-{window.width}", f"{address(files)}/"
    with files.file_system() as fs:
        for number in range(3):
            fs.write_bytes(f"{folder}/f{number}", LARGE, write_type="THROUGH", recursive=True)
    log_in(window, pages)
    window.open(f"{pages}jobs")
    for field, value in (("path", folder), ("bandwidth", "1KB")):
        window.run("document.getElementById(arguments[0]).value = arguments[1]", field, value)
    press(window, "Load into the cache")
    wait_until(lambda: "is being loaded" in window.text(".notice"), TIMEOUT_S, "the start of it")
    wait_until(lambda: folder in window.text("#running ~ table"), TIMEOUT_S, "the load in the list")
    check_layout(window, "jobs")
    assert window.barriers() == []
    window.open(f"{pages}browse?path={folder}")
    assert "It is being loaded into the cache" in window.text("main")
    press(window, "loaded into the cache")
    wait_until(lambda: "/jobs/" in window.run("return location.pathname"), TIMEOUT_S, "the page of the job")
    check_layout(window, "job")
    assert window.barriers() == []
    press(window, "Cancel the job")
    wait_until(lambda: "was cancelled" in window.text(".notice"), TIMEOUT_S, "the end of it")
    assert "cancelled" in window.text("#ended ~ table")
