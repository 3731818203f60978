"""The documentation site, built as `make site` builds it, and read in Chromium."""

from __future__ import annotations

import inspect
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from pyalluxio import FileSystem
from tests.support import browser
from tests.support.browser import DESKTOP, PHONE, Window
from tests.support.ports import free_port
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.skipif(bool(browser.missing()) and not os.environ.get("CI"), reason=browser.missing()),
]

ROOT = Path(__file__).resolve().parents[3]
TIMEOUT_S = 600
# With pictures, the widest tables, signatures, and a file from outside docs/.
PAGES = (
    "index",
    "compared",
    "architecture",
    "operate/guarantees",
    "reference/properties",
    "reference/python/file-system",
    "repository/examples/pandas_tables.py",
)
# The theme's search box has no name.
THEME_BARRIER = "aria-dialog-name"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The site in a subfolder of its server, since it has to work at any address."""
    folder = tmp_path_factory.mktemp("served") / "manual"
    command = [sys.executable, "-m", "mkdocs", "build", "--site-dir", str(folder)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr
    return folder


@pytest.fixture(scope="module")
def address(site: Path) -> Iterator[str]:
    handler = partial(SimpleHTTPRequestHandler, directory=str(site.parent))
    with ThreadingHTTPServer(("127.0.0.1", free_port()), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        server.shutdown()


@pytest.fixture(scope="module")
def driver() -> Iterator[str]:
    with browser.browser() as started:
        yield started


@pytest.fixture
def window(driver: str, request: pytest.FixtureRequest) -> Iterator[Window]:
    opened = Window(driver, getattr(request, "param", DESKTOP))
    yield opened
    opened.close()


@pytest.mark.parametrize(
    ("window", "scheme"), [(DESKTOP, "light"), (PHONE, "dark")], indirect=["window"], ids=["desktop", "phone"]
)
def test_pages(address: str, window: Window, scheme: str) -> None:
    """A page is wider than the screen, lacks a picture, is hard to read, or reports its readers to another host."""
    window.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
    for page in PAGES:
        window.open(f"{address}{page}.html")
        assert window.run("return document.body.dataset.mdColorScheme") == {"light": "default", "dark": "slate"}[scheme]
        assert window.run("return document.documentElement.scrollWidth") <= window.width, page
        assert window.run("return [...document.images].every(image => image.naturalWidth > 0)"), page
        loaded = window.run("return performance.getEntriesByType('resource').map(entry => entry.name)")
        assert loaded
        assert [name for name in loaded if not name.startswith(address)] == []
        assert window.complaints() == []
    window.open(f"{address}concepts.html")
    assert [found for found in window.barriers() if not found.startswith(THEME_BARRIER)] == []


def test_search(address: str, window: Window) -> None:
    """A reader types a term, a property or a method, and has to look through many pages that only mention it."""
    window.open(f"{address}index.html")
    script = (
        "return [...document.querySelectorAll('.md-search-result__item')].slice(0, 3)"
        ".flatMap(page => [...page.querySelectorAll(':scope > a')]).map(link => link.pathname + link.hash)"
    )
    for query, place in {
        "write types": "concepts.html#write-types",
        "alluxio up": "start.html",
        "juicefs": "compared.html#juicefs",
        "alluxio.user.file.writetype.default": "reference/properties.html#alluxio.user.file.writetype.default",
        "read_many": "FileSystem.read_many",
    }.items():
        window.run("const box = document.querySelector('.md-search__input'); box.focus(); box.select()")
        window.command("Input.insertText", text=query)
        window.command("Input.dispatchKeyEvent", type="keyUp", key="a")
        wait_until(
            lambda place=place: any(link.endswith(place) for link in window.run(script)),
            browser.TIMEOUT_S,
            f"{place} among the first results for {query}",
        )


def test_api_reference(site: Path) -> None:
    """Most methods of the blocking client are made at import, so a reference from the source alone would lack them."""
    page = (site / "reference/python/file-system.html").read_text()
    public = {name for name, _ in inspect.getmembers(FileSystem) if not name.startswith("_")}
    assert set(re.findall(r'<h3 id="[\w.]+\.FileSystem\.(\w+)"', page)) == public
    assert 'href="errors.html#pyalluxio.errors.AlreadyExists"' in page
    for file in (site / "reference/python").glob("*.html"):
        assert not re.search(r"Raises: +\w", file.read_text()), file.name


def test_pages_have_the_structure_that_github_shows(site: Path) -> None:
    """Python-Markdown reads some lists, tables and blocks of code as running text, without a warning."""
    github = MarkdownIt("commonmark").enable("table")
    blocks = re.compile(r"<(h[1-6]|ul|ol|li|pre|table|tr|blockquote)\b")
    differing = []
    for source in (ROOT / "docs").rglob("*.md"):
        if source.parent.name != "python":
            built = (site / source.relative_to(ROOT / "docs")).with_suffix(".html").read_text()
            article = built.partition("<article")[2].partition("</article>")[0]
            if blocks.findall(article) != blocks.findall(github.render(source.read_text())):
                differing.append(source.name)
    assert differing == []
