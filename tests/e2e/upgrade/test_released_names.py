"""Programs keep working: every name that the manual of the last release shows is still there.

These are commands, flags, properties, routes, metrics, mount options, values of the chart, and Python names.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.e2e import public_names
from tests.support.e2e.older_program import LAST, ROOT, source_of

pytestmark = pytest.mark.e2e

SHOWN_WITH_ALL_MEMBERS = {"FileSystem", "AsyncFileSystem", "FileInfo"}
# Without these, the collection of names is broken.
EXAMPLES = {
    "command alluxio fs ls -R",
    "python pyalluxio.AsyncFileSystem.create_file(write_type)",
    "python pyalluxio.errors.NotFound",
    "python pyalluxio.fsspec.cache_s3(only_mounted)",
    "mount nofail",
    "mount write_type",
    "chart values.master.count",
}


def names_of(root: Path) -> set[str]:
    command = [sys.executable, "-P", public_names.__file__, root]
    variables = {**os.environ, "PYTHONPATH": str(root / "src")}
    return set(subprocess.check_output(command, env=variables, text=True, timeout=300).splitlines())


def words_of_manual(root: Path) -> set[str]:
    """Return the words that a release's pages for users set as code, or list as members for the Python API."""
    pages = [page for page in root.glob("docs/**/*.md") if page.parent.name != "internals"]
    code = [part for page in pages for part in re.findall(r"(?s)```.*?```|`[^`]+`", page.read_text())]
    code += [page.read_text() for page in root.glob("docs/reference/python/*.md")]
    return set(re.findall(r"\w+", " ".join(code)))


def is_documented(name: str, manual: set[str]) -> bool:
    """Return whether the manual shows a name. Its reference has all names that are not commands or Python's."""
    kind, _, rest = name.partition(" ")
    if kind not in ("command", "python"):
        return True
    words = re.findall(r"\w+", rest.partition("(")[0])  # a function's parameters count with it
    if kind == "python" and SHOWN_WITH_ALL_MEMBERS.intersection(words):
        return True
    return manual.issuperset(words)


def test_no_documented_name_is_gone(tmp_path: Path) -> None:
    root = source_of(LAST, tmp_path, "docs", "deploy").parent
    manual = words_of_manual(root)
    documented = {name for name in names_of(root) if is_documented(name, manual)}
    assert documented >= EXAMPLES
    assert {name.split()[0] for name in documented} >= {"property", "route", "metric"}
    assert "python pyalluxio.errors.Aborted.MARKS" not in documented
    assert sorted(documented - names_of(ROOT)) == []
