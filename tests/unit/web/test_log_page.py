"""The log on a page: the right part of the right files, and of no others."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from pyalluxio.obs import log
from pyalluxio.web.sources import log_files
from pyalluxio.web.sources.log_files import LogFiles, LogRecord
from tests.support.web.cluster_facts import Answer, facts, pages, visit

LINE = "2026-12-17 21:00:0{},000 {:5} pyalluxio.x - {}"
OPEN = facts().conf.with_overrides({"alluxio.security.authorization.permission.enabled": "false"})


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    lines = [
        LINE.format(1, "INFO", "began"),
        LINE.format(2, "WARNING", "<b>slow</b> disk"),
        LINE.format(3, "ERROR", "failed"),
        "Traceback:",
        "  ValueError: cause",
        LINE.format(4, "INFO", "ended"),
    ]
    (tmp_path / "master.log").write_text("\n".join(lines) + "\n")
    (tmp_path / "master.log.1").write_text(LINE.format(0, "INFO", "older") + "\n")
    for name in ("master_audit.log", "worker.log", "secret", "xmaster.log"):
        (tmp_path / name).write_text("hunter2\n")
    (tmp_path / "master.out").symlink_to(tmp_path / "secret")
    return tmp_path


async def ask(folder: Path, query: str = "", *, address: str = "/logs", **known: Any) -> Answer:
    async def read() -> Any:
        return facts(**known)

    return await visit(pages(facts(**known).conf, read, logs=LogFiles(folder, "master")), f"{address}{query}")


async def test_the_latest_stands_first(folder: Path) -> None:
    text = (await ask(folder, conf=OPEN)).text
    assert text.index("ended") < text.index("failed") < text.index("slow") < text.index("began")
    assert "&lt;b&gt;slow&lt;/b&gt;" in text


async def test_search_and_level(folder: Path) -> None:
    """A traceback belongs to its entry: who looks for its last line wants to know when it was."""
    logs = LogFiles(folder, "master")
    error = LogRecord("ERROR", LINE.format(3, "ERROR", "failed") + "\nTraceback:\n  ValueError: cause")
    assert logs.last("master.log", searched="valueerror") == [error]
    assert [record.level for record in logs.last("master.log", level="WARNING")] == ["WARNING", "ERROR"]
    assert "No such entries" in (await ask(folder, "?q=nowhere")).text
    assert "began" not in (await ask(folder, "?level=ERROR")).text


async def test_only_own_files(folder: Path) -> None:
    """The folder has the logs of others, and any user who can write there could create a link to any file."""
    assert LogFiles(folder, "master").names() == ["master.log", "master.log.1"]
    assert "older" in (await ask(folder, "?file=master.log.1")).text
    for name in ("worker.log", "master_audit.log", "master.out", "../secret", str(folder / "secret"), "master.log/.."):
        answer = await ask(folder, f"?file={quote(name, safe='')}")
        assert (answer.status, "hunter2" in answer.text) == (404, False)


async def test_a_large_file_is_read_from_its_end(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_files, "READ_BYTES_MAX", 1_000)
    lines = [LINE.format(number % 10, "INFO", f"entry {number}") for number in range(10_000)]
    (folder / "master.log").write_text("\n".join(lines))
    found = LogFiles(folder, "master").last("master.log")
    assert found[-1].text == lines[-1]
    assert 5 < len(found) < 20
    assert {record.level for record in found} == {"INFO"}


async def test_entries_that_name_files_are_for_superusers(folder: Path) -> None:
    """`/private` is closed, but the log showed its content to all users: the name of a contract can be a secret."""
    named = LINE.format(5, "INFO", "DELETE of /private/merger, whose TTL had expired")
    with (folder / "master.log").open("a") as file:
        file.write(named + "\n")
    for query in ("", "?q=merger", "?level=INFO"):
        text = (await ask(folder, query)).text
        assert "/private" not in text
        assert "Entries with file names are left out" in text
    address = "/api/v1/master/webui_logs?path=master.log"
    assert (await ask(folder, address=address)).status == 403
    # Without permissions nothing is closed.
    assert "/private/merger" in (await ask(folder, conf=OPEN)).text
    assert "/private/merger" in (await ask(folder, address=address, conf=OPEN)).json["fileData"]


async def test_a_process_without_log_files_says_so(tmp_path: Path) -> None:
    assert "has no log file" in (await ask(tmp_path / "missing")).text


async def test_the_log_names_files_and_closes_with_them(folder: Path) -> None:
    conf = facts().conf.with_overrides({"alluxio.web.file.info.enabled": "false"})
    assert (await ask(folder, conf=conf)).status == 403


@pytest.mark.parametrize("is_json", [False, True])
def test_what_the_process_writes_is_understood(tmp_path: Path, is_json: bool) -> None:
    """The page knows the form of lines that `obs.log` gives them."""
    root = logging.getLogger()
    before, level = list(root.handlers), root.level
    try:
        root.handlers.clear()
        log.to_file(tmp_path, "master", log.Settings(is_json=is_json))
        logging.getLogger("pyalluxio.test").warning("careful")
    finally:
        for handler in root.handlers:
            handler.close()
        root.handlers[:] = before
        root.setLevel(level)
    (record,) = LogFiles(tmp_path, "master").last("master.log")
    assert record.level == "WARNING"
    assert "pyalluxio.test" in record.text
    assert "careful" in record.text
