"""The archive that tests install on their hosts: made once in a run of tests, for the Python of this machine."""

from __future__ import annotations

import fcntl
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
OUT = ROOT / "dist/tests"
# What the hosts find first in their PATH.
PYTHON = "/usr/bin/python3"
# All processes of a parallel run have the first; a process that runs tests alone is a run of its own.
RUN = os.environ.get("PYTEST_XDIST_TESTRUNUID") or f"{os.getpid()} {Path('/proc/self/stat').read_text().split()[21]}"


def make() -> Path:
    """Return the archive of this clone as it is now. The libraries in it are fetched when they were not before."""
    OUT.mkdir(parents=True, exist_ok=True)
    with (OUT / "made-by").open("a+") as made_by:
        fcntl.flock(made_by, fcntl.LOCK_EX)
        made_by.seek(0)
        if made_by.read() != RUN:
            _make()
            made_by.truncate(0)
            made_by.write(RUN)
    (archive,) = OUT.glob("*.tar.gz")
    return archive


def _make() -> None:
    for of_another_version in OUT.glob("*.tar.gz"):
        of_another_version.unlink()
    version = subprocess.run(
        [PYTHON, "-c", "import sys; print('{}.{}'.format(*sys.version_info))"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout.strip()
    subprocess.run(
        [sys.executable, ROOT / "tools/make_archive.py", "--python", version, "--out", OUT], check=True, timeout=900
    )
