"""Build all files of a release in `dist/release`, and run the main job from its wheels; `make release` calls it.

The folder appears only after that test has passed. Nothing is published.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from make_archive import ROOT, build, for_everybody

from pyalluxio import __version__

RELEASE = ROOT / "dist/release"
MAIN_JOB = "tests/e2e/install/test_installed.py::test_main_job"
STEP_TIMEOUT_S = 1800


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--distributions", type=Path, metavar="DIR", help="build only wheels and sdists, into DIR")
    if folder := parser.parse_args().distributions:
        build_distributions(folder.resolve())
        return
    folder = RELEASE.with_suffix(".new")
    for earlier in (RELEASE, folder):
        shutil.rmtree(earlier, ignore_errors=True)
    folder.mkdir(parents=True)
    run(find_helm(), "package", "deploy/helm/alluxio", "--destination", folder)
    build_site(folder)
    build_distributions(folder)
    run(sys.executable, "tools/make_archive.py", "--out", folder)
    run(sys.executable, "-m", "pytest", "-q", MAIN_JOB, PYALLUXIO_DISTRIBUTIONS=str(folder))
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(folder.iterdir())]
    (folder / "SHA256SUMS").write_text("".join(sums))
    for file in sorted(folder.rename(RELEASE).iterdir()):
        print(f"{file.stat().st_size / 1e6:6.1f} MB  {file.relative_to(ROOT)}")


def build_distributions(folder: Path) -> None:
    """Build pyalluxio and pyalluxio-client. Each wheel is made from its sdist, so a test of the wheel covers both."""
    for project in (ROOT, ROOT / "client"):
        with tempfile.TemporaryDirectory() as scratch:
            run("tar", "-xzf", build(project, "sdist", folder), "-C", scratch, "--strip-components=1")
            build(Path(scratch), "wheel", folder)


def build_site(folder: Path) -> None:
    run("make", "site", f"PYTHON={sys.executable}")
    name = f"site-{__version__}"
    with tarfile.open(folder / f"{name}.tar.gz", "w:gz") as tar:
        tar.add(ROOT / "build/site", name, filter=for_everybody)


def find_helm() -> str | Path:
    if installed := shutil.which("helm"):
        return installed
    run("sh", "tests/peer/fetch_helm.sh", ".peer/helm")
    return ROOT / ".peer/helm/bin/helm"


def run(*command: str | Path, **variables: str) -> None:
    if subprocess.run(command, cwd=ROOT, env=os.environ | variables, timeout=STEP_TIMEOUT_S, check=False).returncode:
        raise SystemExit(f"No release was made: `{' '.join(map(str, command))}` failed, see above.")


if __name__ == "__main__":
    main()
