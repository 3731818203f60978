"""A run of many files keeps only the temporary files that are still needed, or that explain a failure."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.full import ROOT

CONFTEST = """
import pytest
from tests.support.temporary_folders import Emptying
def pytest_sessionstart(session):
    session.config.pluginmanager.register(Emptying(session.config._tmp_path_factory))
@pytest.fixture(scope="session")
def server(tmp_path_factory):
    (tmp_path_factory.mktemp("server") / "of the session").touch()
"""
FILES = {
    "conftest.py": CONFTEST,
    "test_a.py": "def test_a(tmp_path, server): (tmp_path / 'passed').touch()",
    "test_b.py": "def test_b(tmp_path): (tmp_path / 'before').touch()\ndef test_fails(): assert False",
    "test_c.py": "def test_c(tmp_path): (tmp_path / 'passed later').touch()",
    "test_d.py": "def test_d(): pass",
    "pytest.ini": "",
}


def test_folders_of_passed_files_are_emptied(tmp_path: Path) -> None:
    """Otherwise the gate fills the disk, and tests of a healthy cluster fail."""
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    variables = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "--basetemp", "base"]
    done = subprocess.run(
        command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=120, check=False
    )
    assert "1 failed, 4 passed" in done.stdout, done.stdout + done.stderr
    assert {file.name for file in tmp_path.glob("base/*/*")} == {"of the session", "before"}
