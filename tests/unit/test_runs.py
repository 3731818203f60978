"""What the gate and `make full` run: a test that silently drops out of them guards nothing."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests import full
from tests.full import ROOT, Part


def test_the_guards_of_data_and_access_are_in_the_gate() -> None:
    """The easiest way to make the gate faster is to mark its slowest tests, and these are among them."""
    section = (ROOT / "docs/testing.md").read_text().partition("## What the gate guards")[2].partition("\n## ")[0]
    rows = [re.findall(r"`(\w+)/(\w+)`", line) for line in section.splitlines() if line.startswith("|")][2:]
    assert len(rows) >= 10 and all(rows)
    files = [ROOT / f"tests/e2e/{folder}/test_{name}.py" for row in rows for folder, name in row]
    on_file_or_test = re.compile(r"(?m)^(@|pytestmark = (\[[^]]*)?)pytest\.mark\.full")
    assert [file.name for file in files if on_file_or_test.search(file.read_text())] == []


def test_every_file_is_in_one_part() -> None:
    def has(part: Part, file: Path) -> bool:
        top, *ignored = (file.is_relative_to(ROOT / word.removeprefix("--ignore=")) for word in part.words)
        return top and not any(ignored)

    parts = [part for part in full.all_parts().values() if not part.variables]
    assert [file for file in ROOT.glob("tests/**/test_*.py") if sum(has(part, file) for part in parts) != 1] == []


def test_a_run_goes_on_after_a_failure_and_is_resumed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "test_it.py").write_text("import os\ndef test_it(): assert os.path.exists(os.environ['NEEDED'])")
    alone = {"PYTEST_ADDOPTS": "-p pytest_timeout", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    parts = {name: Part([str(tmp_path)], {**alone, "NEEDED": str(tmp_path / name)}) for name in ("first", "second")}

    def run(*words: str, deadline_s: float = 300) -> tuple[int, list[str], list[str]]:
        code, output = full.main(words, parts, tmp_path / "results", deadline_s), capsys.readouterr().out
        results = [row.split("|")[2].strip() for row in output.splitlines()[-2:]]
        return code, re.findall(r"(\w+): running", output), results

    (tmp_path / "second").touch()
    assert run() == (1, ["first", "second"], ["FAILED", "passed"])
    (tmp_path / "first").touch()
    assert run("--resume") == (0, ["first"], ["passed", "passed"])
    assert run("second", deadline_s=0) == (1, ["second"], ["passed", "FAILED"])
    with pytest.raises(SystemExit):
        run("third")
    assert "no part third; choose from: first second" in capsys.readouterr().err
