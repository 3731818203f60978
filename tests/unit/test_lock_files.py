"""The lock files agree with pyproject.toml and with the source, and the gate checks what CONTRIBUTING.md says."""

from __future__ import annotations

import hashlib
import os
import re
import runpy
import subprocess
import sys
import tomllib
import zipfile
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from tools import lock_files

ROOT = Path(__file__).resolve().parents[2]
SETTINGS = tomllib.loads((ROOT / "pyproject.toml").read_text())
RANGES = {
    "runtime": SETTINGS["project"]["dependencies"],
    "dev": SETTINGS["project"]["optional-dependencies"]["dev"],
    "build": SETTINGS["build-system"]["requires"],
}


@pytest.mark.parametrize("name", RANGES)
def test_every_range_has_a_locked_version_with_hashes(name: str) -> None:
    """A library that was added to pyproject.toml alone is missing in every clone, image and archive."""
    versions: dict[str, list[str]] = {}
    for line in lock_files.read(ROOT, name):
        locked = re.fullmatch(r"([a-z0-9-]+)==(\S+)( ; .*?)?( --hash=sha256:[0-9a-f]{64})+", line)
        assert locked is not None, line
        versions.setdefault(locked[1], []).append(locked[2])
    for allowed in map(Requirement, RANGES[name]):
        locked_versions = versions.get(canonicalize_name(allowed.name))
        assert locked_versions, f"{allowed} is not locked: run `make lock`"
        assert all(version in allowed.specifier for version in locked_versions), f"{allowed}: run `make lock`"


def test_every_imported_library_is_declared() -> None:
    """One that only another library brings along is gone when that one no longer needs it."""
    source = "\n".join(file.read_text() for file in (ROOT / "src").rglob("*.py"))
    statements = re.findall(r"(?m)^ *(?:import (\w+)[\w.]*(?: as \w+)?(?:  #.*)?$|from (\w+)[\w.]* import )", source)
    imported = {plain or origin for plain, origin in statements} - sys.stdlib_module_names - {"pyalluxio"}
    declared = {canonicalize_name(Requirement(line).name) for line in RANGES["runtime"]}
    providers = metadata.packages_distributions()
    undeclared = [name for name in imported if declared.isdisjoint(map(canonicalize_name, providers.get(name, [name])))]
    assert len(imported) > 15
    assert not undeclared


UNBUILDABLE = """
import pathlib

def prepare_metadata_for_build_wheel(folder, config_settings=None):
    (info := pathlib.Path(folder, "native-1.dist-info")).mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\\nName: native\\nVersion: 1\\n")
    return info.name

def build_wheel(*_):
    raise SystemExit("No such file or directory: 'gcc'")
"""


def test_a_library_without_a_wheel_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A user with a new Python and no compiler would be sent to check the network."""
    source = tmp_path / "native-1.zip"
    with zipfile.ZipFile(source, "w") as archive:
        archive.writestr("pyproject.toml", "[build-system]\nrequires=[]\nbuild-backend='own'\nbackend-path=['.']")
        archive.writestr("own.py", UNBUILDABLE)
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/python").write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@" --no-index --no-cache-dir')
    (tmp_path / "bin/python").chmod(0o755)
    monkeypatch.syspath_prepend(ROOT / "tools")
    install = runpy.run_path(str(ROOT / "tools/environment.py"))["install"]
    line = f"native @ {source.as_uri()} --hash=sha256:{hashlib.sha256(source.read_bytes()).hexdigest()}"
    with (tmp_path / "lock").open("w") as lock, pytest.raises(SystemExit):
        install(tmp_path, [line], tmp_path / "log", lock.fileno(), again=False)
    assert re.search(r"native has no wheel for Python 3.*\n.* Install a C compiler", capsys.readouterr().err)


@pytest.mark.parametrize(("lint", "tests", "simulations"), [(0, 0, 0), (1, 0, 0), (0, 1, 0), (0, 0, 1)])
def test_the_gate_fails_if_lint_or_a_test_does(tmp_path: Path, lint: int, tests: int, simulations: int) -> None:
    """Lint and the simulations run in the background, where an exit code is easily lost."""
    scripts = {f"tests/peer/{file.name}": "" for file in ROOT.glob("tests/peer/fetch*.sh")} | {
        ".ci/run": (ROOT / ".ci/run").read_text(),
        "bin/test": f'echo "$*"; case $* in --version) ;; *--ignore*) exit {tests} ;; *) exit {simulations} ;; esac',
        "bin/make": f'echo "report of $1"; [ "$1" != lint ] || exit {lint}',
        "bin/apt-get": "",
    }
    for name, text in scripts.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "tests/background.py").symlink_to(ROOT / "tests/background.py")
    variables = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
    done = subprocess.run(
        [tmp_path / ".ci/run"], env=variables, capture_output=True, text=True, timeout=600, check=False
    )
    assert (done.returncode, "report of lint" in done.stdout) == (lint | tests | simulations, bool(lint)), done.stderr
    assert re.findall(r"--ignore=(\S+)", done.stdout) == re.findall(r" (tests/\w+)", done.stdout) != []


def test_lint_has_all_checks() -> None:
    """Without one, errors of format, types or layers land unnoticed."""
    recipe = (ROOT / "Makefile").read_text().partition("\nlint:")[2].partition("\n\n")[0]
    assert [
        tool for tool in ("ruff format --check .", "ruff check .", "mypy", "importlinter") if tool not in recipe
    ] == []
