"""The program as an earlier commit has it, taken from this clone, to run beside the current one."""

from __future__ import annotations

import io
import subprocess
import tarfile
from pathlib import Path

import pytest

from tests.support import archives

ROOT = Path(__file__).resolve().parents[3]


def source_of(commit: str, folder: Path, *further: str) -> Path:
    """Unpack the packages of a commit, and return the folder to import them from; skip the test without the commit.

    further  other folders of the project to unpack
    """
    found = subprocess.run(
        ["git", "-C", str(ROOT), "archive", commit, "src", *further], capture_output=True, check=False
    )
    if found.returncode != 0:
        pytest.skip(f"commit {commit} is not in this clone, which `git fetch --unshallow` changes: {found.stderr!r}")
    with tarfile.open(fileobj=io.BytesIO(found.stdout)) as archive:
        archives.unpack(archive, folder)
    _share_bytecode(folder / "src", ROOT / "build/bytecode" / commit)
    # Release 0.2 needs this name, which conda's Python lacks; with 0 its reads may only wait a little longer.
    if not any((folder / "src").rglob("system_calls.py")):
        (folder / "src/sitecustomize.py").write_text('import os\nvars(os).setdefault("RWF_NOWAIT", 0)\n')
    return folder / "src"


def _share_bytecode(source: Path, shared: Path) -> None:
    """Let all copies of a commit use the same compiled modules; compiling those of a cluster takes several seconds."""
    for package in {file.parent for file in source.glob("pyalluxio/**/*.py")}:
        link = package / "__pycache__"
        target = shared / link.relative_to(source)
        target.mkdir(parents=True, exist_ok=True)
        if not link.exists():
            link.symlink_to(target)


# The commits of the releases, with their highest feature levels.
LEVELS = {"3ea65ff": 0, "f4286669": 2, "100f9ef8": 3, "6d7f78d7": 5, "612c462d": 6, "0014dcfe": 8}
FIRST, *_, LAST = LEVELS
