"""The documents agree with the program, and state the present: no commits, and no goals of developers."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from pyalluxio import __version__
from pyalluxio.errors import InvalidArgument
from pyalluxio.ufs import registry

ROOT = Path(__file__).resolve().parents[2]
PAGES = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
LINK = re.compile(r"\]\(([^)\s|]+)\)")


def without_code(page: Path) -> str:
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE)


def anchors(page: Path) -> set[str]:
    """Return the names that GitHub gives to the headings of a page."""
    headings = re.findall(r"^#+ (.*)", without_code(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(ROOT).as_posix())
def test_links(page: Path) -> None:
    """A reader on a bad day follows a link to a section that has moved, and finds nothing."""
    broken = []
    for link in LINK.findall(re.sub(r"`[^`]*`", "", without_code(page))):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if ":" not in link and not (target.exists() and (not anchor or anchor in anchors(target))):
            broken.append(link)
    assert not broken


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(ROOT).as_posix())
def test_pages_name_no_commits_and_no_goals(page: Path) -> None:
    """A user knows which version is installed, but neither its commit nor what its developers aimed at."""
    text = without_code(page)
    if page.name == "formats.md":
        text = text.partition("\n## Formats by release\n")[0]
    assert not re.findall(r"(?<![\w-])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,40}(?![\w-])", text)
    assert not re.findall(r"(?i)\b(?:goals?|yardsticks?)\b|\| met \|", text)


def test_a_release_is_named_alike_everywhere() -> None:
    """The commands of the manual build an image that the chart does not ask for, or the changelog lacks the version."""
    for name in ("Dockerfile", "docs/operate/containers.md"):
        assert set(re.findall(r"pyalluxio:(\d\S*)", (ROOT / name).read_text())) == {__version__}
    assert ("next" if ".dev" in __version__ else __version__.replace(".", "")) in anchors(ROOT / "CHANGELOG.md")


def test_unsupported_storages_are_refused_with_advice() -> None:
    """The manual sends users of a storage elsewhere although it works, or promises an error that names no way out."""
    page = (ROOT / "docs/operate/under-storage.md").read_text()
    table = page.partition("### Storages that are not supported")[2].partition("\n## ")[0]
    schemes = re.findall(r"`([\w-]+)`", " ".join(re.findall(r"^\|[^|]*\|([^|]*)\|", table, re.MULTILINE)))
    assert "oss" in schemes
    for scheme in schemes:
        with pytest.raises(InvalidArgument, match=r"is unknown\. (?!Use an absolute path)"):
            registry.open(f"{scheme}://host/folder")


def explained_messages(page: Path) -> list[str]:
    """Return the messages in the first column of tables with such a heading; `…` stands for what differs."""
    found = []
    for table in re.findall(r"^\| [^|\n]*message.*\n(?:\|.*\n)+", page.read_text(), re.MULTILINE):
        for row in table.splitlines()[2:]:
            found += re.findall(r"`([^`]+)`", row.split(" | ")[0])
    return found


def texts_of_the_program() -> str:
    """Return all string literals, with `…` for each value that is put in."""
    texts = [file.read_text() for file in (ROOT / "tools").glob("*.sh")]
    for folder in ("src", "tools"):
        for file in (ROOT / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.JoinedStr):
                    texts.append(
                        "".join(str(part.value) if isinstance(part, ast.Constant) else "…" for part in node.values)
                    )
                elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                    texts.append(node.value)
    return "\n".join(texts)


def test_explained_messages_exist() -> None:
    """A message that was reworded is searched for in the manual, and not found."""
    program = texts_of_the_program()
    missing = []
    for page in (ROOT / "docs/operate").glob("*.md"):
        for message in explained_messages(page):
            parts = [part.strip(" .") for part in message.split("…")]
            missing += [f"{page.name}: {message}" for part in parts if part not in program]
    assert not missing
