"""`python -m bench` runs only when a figure is needed, so without these tests it would be found broken just then."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).resolve().parents[3]


def bench(temporary: Path, words: str = "") -> str:
    """Return what the command prints on a machine without peers."""
    command = [sys.executable, "-m", "bench", *words.split()]
    variables = os.environ | {"TMPDIR": str(temporary), "PATH": str(temporary)}
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_manual_names_exactly_the_benchmarks_that_exist(tmp_path: Path) -> None:
    """The list imports every benchmark, so this also fails if a name that one of them imports has moved."""
    pages = "".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
    named = set(re.findall(r"python -m bench ([a-z][a-z-]*)", pages)) - {"all"}
    assert set(re.findall(r"(?m)^\S+", bench(tmp_path))) == named


def test_a_load_is_counted_by_the_bucket_and_leaves_nothing_behind(tmp_path: Path) -> None:
    printed = bench(tmp_path, "caches --scale 0.01 --load first_read --way direct --way rclone --way python")
    table = "| bytes sent / bytes needed | direct | Python client |\n| --- | --- | --- |\n| `first_read` | 1.00 | "
    assert table in printed
    assert float(printed.partition(table)[2].split()[0]) >= 1  # more if a pause of the machine causes a hedged read
    assert "Not measured: rclone. It needs rclone" in printed
    assert not list(tmp_path.iterdir())
