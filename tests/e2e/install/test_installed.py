"""The distributions in environments of their own, far from any clone: what `pip install` gives a data engineer."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

from pyalluxio import __version__
from tests.support.e2e import cluster, mounted
from tests.support.e2e.main_job import cache_of_a_bucket
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.full]

ROOT = Path(__file__).resolve().parents[3]
TIMEOUT_S = 900.0
WHEEL, CLIENT_WHEEL = (f"{name}-{__version__}-py3-none-any.whl" for name in ("pyalluxio", "pyalluxio_client"))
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


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder with the wheels and sdists: that of `make release`, or else a new one."""
    if of_release := os.environ.get("PYALLUXIO_DISTRIBUTIONS"):
        return Path(of_release)
    folder = tmp_path_factory.mktemp("built")
    run(sys.executable, ROOT / "tools/make_release.py", "--distributions", folder, cwd=tmp_path_factory.mktemp("home"))
    return folder


def test_main_job(built: Path, s3: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A wheel lacks a file, or needs a library that only developers have. The job's Python has the client alone."""
    assert mounted.why_impossible() is None, "skipping this test would let an untested release pass"
    monkeypatch.delenv("PYTHONPATH", raising=False)
    servers, job = tmp_path / "servers", tmp_path / "job"
    for folder, wheel in ((servers, WHEEL), (job, CLIENT_WHEEL)):
        folder.mkdir()
        run(sys.executable, "-m", "venv", "venv", cwd=folder)
        run("pip", "install", built / wheel, cwd=folder)
    alluxio = f"{servers}/venv/bin/alluxio"
    with cache_of_a_bucket(s3, tmp_path / "home", [alluxio]) as cache:
        user = cache.user
        for role in ("master", "worker", "proxy"):
            assert f"{servers}/venv/" in Path(f"/proc/{user.pids()[role]}/maps").read_text()
        for interface in ("python", "fsspec"):
            cache.check_program(interface, lambda text: user.run([f"{job}/venv/bin/python", "-c", text]))
        cache.check_program("endpoint", user.python)
        with urlopen(user.cache().existing.web_page, timeout=TIMEOUT_S) as page:
            assert b"<html" in page.read()
        with mounted.host(user.home, {}) as host:
            host.environment = user.variables
            host.run(f"mkdir files; {alluxio} fuse mount -o direct_io / files")
            cache.check("mount", lambda source, target: host.run(f"cd files; cp {source} {target}"))
        assert "Stopped the cache" in user.alluxio("down")


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_quickstart_then_pandas(source: str, built: Path, tmp_path: Path) -> None:
    """A file that only a clone has would be missed first here."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    package = built / WHEEL if source == "wheel" else f"git+file://{ROOT}"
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
def test_the_client_alone(source: str, built: Path, tmp_path: Path) -> None:
    """It is built from a folder above its own, which a source distribution does not have."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    package = {
        "wheel": built / CLIENT_WHEEL,
        "git": f"git+file://{ROOT}#subdirectory=client",
        "sdist": built / f"pyalluxio_client-{__version__}.tar.gz",
    }[source]
    before, empty_bytes = libraries(tmp_path), disk_bytes(tmp_path)
    run("pip", "install", package, cwd=tmp_path)
    size_bytes = disk_bytes(tmp_path) - empty_bytes
    print(f"{size_bytes / 1e6:.1f} MB")
    assert size_bytes <= CLIENT_BYTES_MAX
    assert libraries(tmp_path) - before == {"pyalluxio-client", *CLIENT_LIBRARIES}
    with cluster.running(tmp_path / "cluster") as servers:
        program = Path(__file__).parents[2] / "support/e2e/light_program.py"
        assert run("python", "-P", program, "linux", "work", json.dumps(servers.client), cwd=tmp_path) == "done\n"


def test_both_in_one_environment(built: Path, tmp_path: Path) -> None:
    """If they shared files, upgrading one would mix two versions, and uninstalling one would break the other."""
    run(sys.executable, "-m", "venv", "venv", cwd=tmp_path)
    full, client = built / WHEEL, built / CLIENT_WHEEL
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
