"""The distributions in environments of their own, far from any clone: what `pip install` gives a data engineer."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from pyalluxio import __version__
from tests.support.e2e import cluster

pytestmark = [pytest.mark.e2e, pytest.mark.full]

ROOT = Path(__file__).resolve().parents[3]
TIMEOUT_S = 900.0
CLIENT_BYTES_MAX = 40_000_000
CLIENT_LIBRARIES = {"fsspec", "google-crc32c", "grpcio", "msgspec", "protobuf", "typing-extensions"}
WHICH = (
    "import pathlib, pyalluxio.fsspec; print(pathlib.Path(pyalluxio.__file__).parents[1].name, pyalluxio.__version__)"
)
FIRST_LINES = """
import pandas
pandas.DataFrame({"total": [10, 20]}).to_parquet("alluxio:///orders.parquet")
print(pandas.read_parquet("alluxio:///orders.parquet").total.sum())
"""


def run(*command: str | Path, cwd: Path, **variables: str) -> str:
    """Run a program in a fresh login with the settings of pip that this machine needs; return what it prints."""
    kept = {
        name: text for name, text in os.environ.items() if name.startswith("PIP_") or name.lower().endswith("proxy")
    }
    path = f"{cwd}/venv/bin:{os.environ['PATH']}"
    done = subprocess.run(
        command,
        env={**kept, "HOME": str(cwd), "PATH": path, "LANG": "C.UTF-8", **variables},
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_quickstart_then_pandas(source: str, tmp_path: Path) -> None:
    """A file that only a clone has would be missed first here."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    package = f"git+file://{ROOT}"
    if source == "wheel":
        run("pip", "wheel", "--no-deps", "--wheel-dir", "wheels", ROOT, cwd=tmp_path)
        (wheel,) = (tmp_path / "wheels").glob("*.whl")
        package = str(wheel)
    run("pip", "install", package, "pandas", "pyarrow", cwd=tmp_path)
    try:
        assert "24 of 24 tests passed." in run("alluxio", "quickstart", cwd=tmp_path)
        conf = tmp_path / "local/conf"
        assert run("python", "-c", FIRST_LINES, cwd=tmp_path, ALLUXIO_CONF_DIR=str(conf)) == "30\n"
    finally:
        run("alluxio", "process", "stop", "local", "--dir", tmp_path / "local", cwd=tmp_path)


def libraries(folder: Path) -> set[str]:
    listed = json.loads(run("pip", "list", "--format=json", cwd=folder))
    return {each["name"].lower().replace("_", "-") for each in listed}


def disk_bytes(folder: Path) -> int:
    return int(run("du", "-s", "--block-size=1", "venv", cwd=folder).split()[0])


@pytest.mark.parametrize("source", ["wheel", "git", "sdist"])
def test_the_client_alone(source: str, tmp_path: Path) -> None:
    """It is built from a folder above its own, which a source distribution does not have."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    package = f"git+file://{ROOT}#subdirectory=client"
    if source == "wheel":
        run("pip", "wheel", "--no-deps", "--wheel-dir", "built", ROOT / "client", cwd=tmp_path)
    elif source == "sdist":
        build = "import os, hatchling.build as b; top = os.getcwd(); os.chdir(%r); b.build_sdist(top + '/built')"
        run("pip", "install", "--target", "backend", "hatchling", cwd=tmp_path)
        run("python", "-c", build % str(ROOT / "client"), cwd=tmp_path, PYTHONPATH=f"{tmp_path}/backend")
    if source != "git":
        (package,) = map(str, (tmp_path / "built").iterdir())
    before, empty_bytes = libraries(tmp_path), disk_bytes(tmp_path)
    run("pip", "install", package, cwd=tmp_path)
    size_bytes = disk_bytes(tmp_path) - empty_bytes
    print(f"{size_bytes / 1e6:.1f} MB")
    assert size_bytes <= CLIENT_BYTES_MAX
    assert libraries(tmp_path) - before == {"pyalluxio-client", *CLIENT_LIBRARIES}
    with cluster.running(tmp_path / "cluster") as servers:
        program = Path(__file__).parents[2] / "support/e2e/light_program.py"
        assert run("python", "-P", program, "linux", "work", json.dumps(servers.client), cwd=tmp_path) == "done\n"


def test_both_in_one_environment(tmp_path: Path) -> None:
    """If they shared files, upgrading one would mix two versions, and uninstalling one would break the other."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    run("pip", "wheel", "--no-deps", "--wheel-dir", "built", ROOT, ROOT / "client", cwd=tmp_path)
    (full,), (client,) = ((tmp_path / "built").glob(f"{name}-*") for name in ("pyalluxio", "pyalluxio_client"))
    for name in ("client", "src"):
        shutil.copytree(ROOT / name, tmp_path / "newer" / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("LICENSE", "NOTICE"):
        shutil.copy(ROOT / name, tmp_path / "newer")
    changed = tmp_path / "newer/src/pyalluxio/__init__.py"
    changed.write_text(changed.read_text().replace(__version__, "99.0"))

    def after(*words: str | Path) -> list[str]:
        run("pip", *words, cwd=tmp_path)
        return run("python", "-c", WHICH, cwd=tmp_path).split()

    assert after("install", "--no-compile", client) == ["pyalluxio_client", __version__]
    assert after("install", "--no-compile", "--no-deps", full) == ["site-packages", __version__]
    assert after("install", "--no-compile", "--upgrade", "newer/client") == ["site-packages", __version__]
    assert after("uninstall", "--yes", "pyalluxio") == ["pyalluxio_client", "99.0"]
    assert after("install", "--no-compile", "--no-deps", full) == ["site-packages", __version__]
    assert after("uninstall", "--yes", "pyalluxio-client") == ["site-packages", __version__]
