"""Log files: what they look like, and what never gets into them."""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.conf.text_file import read_lines
from pyalluxio.errors import ConfigurationError, InvalidArgument, NotFound
from pyalluxio.obs import log
from pyalluxio.obs.log import Settings
from pyalluxio.obs.request_id import Named, current_request


@pytest.fixture(autouse=True)
def untouched_logging() -> Iterator[None]:
    """Give pytest its own handlers back."""
    root = logging.getLogger()
    handlers, level = list(root.handlers), root.level
    for handler in handlers:
        root.removeHandler(handler)
    yield
    for handler in list(root.handlers):
        root.removeHandler(handler)
        handler.close()
    for handler in handlers:
        root.addHandler(handler)
    root.setLevel(level)


def test_lines_look_as_in_2_9(tmp_path: Path) -> None:
    path = log.to_file(tmp_path / "logs", "master")
    logging.getLogger("pyalluxio.master").warning("space is short: %d bytes", 7)
    pattern = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} WARNING pyalluxio\.master - space is short: 7 bytes\n"
    assert re.fullmatch(pattern, path.read_text())


def test_what_belongs_to_a_request_names_it(tmp_path: Path) -> None:
    """Out of ten thousand lines a minute one wants those of the call that failed."""
    path = log.to_file(tmp_path, "master")
    token = current_request.set(Named("5f3c9a1b-2c"))
    try:
        logging.getLogger("pyalluxio.master").info("one")
    finally:
        current_request.reset(token)
    logging.getLogger("pyalluxio.master").info("two")
    assert [line.partition("pyalluxio.")[2] for line in path.read_text().splitlines()] == [
        "master [5f3c9a1b-2c] - one",
        "master - two",
    ]


def test_a_name_cannot_pretend_to_be_a_line(tmp_path: Path) -> None:
    """Users name files, and operators believe logs; a traceback keeps its lines."""
    path = log.to_file(tmp_path, "master")
    forged = "/a\n2026-01-31 12:00:00,123 ERROR pyalluxio.master - The disk is full"
    try:
        raise ValueError("why")
    except ValueError:
        logging.getLogger("pyalluxio.master").exception("Cannot load %s", forged)
    lines = path.read_text().splitlines()
    assert lines[0].endswith(r"Cannot load /a\n2026-01-31 12:00:00,123 ERROR pyalluxio.master - The disk is full")
    assert (lines[1], lines[-1]) == ("Traceback (most recent call last):", "ValueError: why")


def test_programs_get_objects(tmp_path: Path) -> None:
    """What collects logs tears a traceback of many lines apart; and secrets stay hidden in this form, too."""
    path = log.to_file(tmp_path, "master", Settings(is_json=True), secrets=['a"key'])
    token = current_request.set(Named("5f3c9a1b-2c"))
    try:
        raise ValueError('a"key is wrong')
    except ValueError:
        logging.getLogger("x").exception('with %s\n"quoted"', 'a"key')
    finally:
        current_request.reset(token)
    [line] = path.read_text().splitlines()
    found = json.loads(line)
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\+00:00", found.pop("time"))
    assert found.pop("exception").endswith("ValueError: ****** is wrong")
    assert found == {"level": "ERROR", "logger": "x", "request": "5f3c9a1b-2c", "message": 'with ******\n"quoted"'}


def test_credentials_are_masked_in_messages_and_tracebacks(tmp_path: Path) -> None:
    """An exception of a storage library repeats the key it was given."""
    path = log.to_file(tmp_path, "master", secrets=["hidden-key", "hidden-key-and-more"])
    refusal = "the key hidden-key-and-more was refused"
    try:
        raise ValueError(refusal)
    except ValueError:
        logging.getLogger("x").exception("mount with %s", "hidden-key")
    text = path.read_text()
    assert "hidden" not in text
    assert text.count("******") == 2


def test_files_are_kept_small(tmp_path: Path) -> None:
    """A log that fills the disk stops the journal beside it."""
    log.to_file(tmp_path, "worker", Settings(file_size_max_bytes=2_000, file_count_max=2))
    for number in range(200):
        logging.getLogger("x").info("line %d", number)
    files = sorted(tmp_path.iterdir())
    assert [file.name for file in files] == ["worker.log", "worker.log.1", "worker.log.2"]
    assert all(file.stat().st_size <= 2_000 for file in files)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_settings_are_read(tmp_path: Path, encoding: str) -> None:
    """Saved by an editor on Windows, too."""
    path = tmp_path / "log.properties"
    path.write_text(
        "level=warn\n# text\nlevel.pyalluxio.raft = DEBUG\nfile.size.max=1MB\nfile.count.max=3\nformat=json\n", encoding
    )
    assert log.read_settings(path, read_lines) == Settings(
        {"": "WARNING", "pyalluxio.raft": "DEBUG"}, 1 << 20, 3, is_json=True
    )


def test_without_a_file_the_defaults_hold(tmp_path: Path) -> None:
    assert log.read_settings(tmp_path / "none", read_lines) == Settings()


@pytest.mark.parametrize("line", ["level=LOUD", "level", "colour=red", "file.size.max=big", "format=xml"])
def test_mistakes_are_reported_with_file_and_line(tmp_path: Path, line: str) -> None:
    path = tmp_path / "log.properties"
    path.write_text(f"level=INFO\n{line}\n")
    with pytest.raises(ConfigurationError, match=r"log\.properties, line 2"):
        log.read_settings(path, read_lines)


def test_once_is_once(tmp_path: Path) -> None:
    """Said at every call, a standing condition hides everything else."""
    path = log.to_file(tmp_path, "master")
    logger = logging.getLogger("test_once")
    for _ in range(3):
        log.once(logger, logging.INFO, "no wheel of %s", "this platform")
    assert path.read_text().count("no wheel of this platform") == 1


def test_levels_change_while_a_process_runs() -> None:
    """A name without a logger would change nothing, and the user would wait for lines in vain."""
    name = "pyalluxio.test_levels.part"
    logger = logging.getLogger(name)
    try:
        log.set_level("pyalluxio.test_levels", "warn")
        assert (log.level_of(name), logger.isEnabledFor(logging.INFO)) == ("WARN", False)
        log.set_level(name, "TRACE")
        assert logger.isEnabledFor(logging.DEBUG)
        with pytest.raises(NotFound, match="pyalluxio.test_lev"):
            log.level_of("pyalluxio.test_lev")
        with pytest.raises(InvalidArgument, match="LOUD"):
            log.set_level("root", "LOUD")
    finally:
        log.set_level("pyalluxio.test_levels", "INFO")
