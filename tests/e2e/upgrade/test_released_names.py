"""Programs keep working: every command, flag, property, route, metric, option and Python name of a release is there."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from pyalluxio.client.path_calls import _InternalOptions
from tests.support.e2e import public_names
from tests.support.e2e.older_program import LEVELS, ROOT, source_of

pytestmark = pytest.mark.e2e


@cache
def names_of(root: Path) -> set[str]:
    command = [sys.executable, "-P", public_names.__file__, root]
    variables = {**os.environ, "PYTHONPATH": str(root / "src")}
    return set(subprocess.check_output(command, env=variables, text=True, timeout=300).splitlines())


@pytest.mark.parametrize("release", LEVELS)
def test_no_name_is_gone(release: str, tmp_path: Path) -> None:
    released = names_of(source_of(release, tmp_path, "docs/reference", "deploy").parent)
    kinds = {"command", "property", "route", "metric", "python", *(("mount", "chart") if LEVELS[release] >= 3 else ())}
    assert {name.split()[0] for name in released} >= kinds
    # These parameters are still accepted, but the signature does not show them.
    hidden = tuple(f".create_file({name})" for name in _InternalOptions._fields)
    assert sorted(name for name in released - names_of(ROOT) if not name.endswith(hidden)) == []
