"""Client and servers beside the versions of protobuf and grpcio that other libraries of a program ask for."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]

# The first pair is what pyproject.toml allows at least.
PAIRS = [
    ("protobuf==5.29.*", "grpcio==1.66.*"),
    ("protobuf==6.30.*", "grpcio==1.71.*"),
    ("protobuf==6.*", "grpcio==1.76.*"),
    ("protobuf==7.*", "grpcio==1.86.*"),
]
SHOW = "import google.protobuf, grpc; print(google.protobuf.__version__, grpc.__version__, grpc.__file__)"


@pytest.mark.full
@pytest.mark.parametrize(("protobuf", "grpcio"), PAIRS)
def test_the_client_with_other_versions(protobuf: str, grpcio: str, tmp_path: Path) -> None:
    """tensorflow, apache-beam and snowflake allow only old versions of protobuf: the client could not be installed."""
    install = [sys.executable, "-m", "pip", "install", "-q", "--target", str(tmp_path), protobuf, grpcio]
    subprocess.run(install, check=True, timeout=600)
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}

    def run(*words: str) -> str:
        done = subprocess.run(
            [sys.executable, *words],
            cwd=ROOT,
            env=environment,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    found = run("-c", SHOW).split()
    assert found[0].startswith(protobuf.partition("==")[2].rstrip("*"))
    assert found[2].startswith(str(tmp_path))
    run("-m", "pytest", "-q", "-n", "0", "tests/unit/client/test_files.py", "tests/unit/client/test_other_processes.py")
    run("-m", "pytest", "-q", "-n", "0", "tests/unit/journal/test_codec.py", "tests/e2e/test_main_job.py")


def test_the_oldest_versions_are_those_of_the_package() -> None:
    """A package that promises versions that no test has seen breaks programs when it is installed."""
    allowed = (ROOT / "pyproject.toml").read_text()
    for tested in PAIRS[0]:
        lowest = re.escape(tested.replace("==", ">=").removesuffix(".*"))
        assert re.search(f'"{lowest}[",]', allowed)
