"""The files of pyalluxio-client, and where they are installed.

pip does not know that two distributions own the same file: removing or upgrading one would damage the other. So this
one keeps its copy of the package in `pyalluxio_client/`, and installs `entry.py` as the module `pyalluxio.py`. Python
prefers a package to a module, so the folder `pyalluxio/` of the full distribution wins whenever it is there.
"""

from __future__ import annotations

import re
from pathlib import Path

HERE = Path(__file__).resolve().parent
# A source distribution has its own copy of the clone's files.
ROOT = HERE if (HERE / "src").is_dir() else HERE.parent
PACKAGE = ROOT / "src/pyalluxio"
FOLDERS = ("client", "concurrency", "conf", "fairness", "fsspec", "hedging", "obs", "runtime", "ufs", "wire")
SUFFIXES = (".py", ".pyi", ".tsv", ".typed")
LEGAL = ("LICENSE", "NOTICE")


def version() -> str:
    """Return the version of the package."""
    return re.findall(r'(?m)^__version__ = "(.+)"$', (PACKAGE / "__init__.py").read_text(encoding="utf-8"))[0]


def package_files() -> list[Path]:
    """Return the files of the package that a client needs."""
    files = [*PACKAGE.iterdir(), *(file for name in FOLDERS for file in (PACKAGE / name).rglob("*"))]
    return sorted(file for file in files if file.suffix in SUFFIXES and file.name != "__main__.py")


def of_wheel() -> dict[Path, str]:
    """Return the name of each file in the wheel."""
    files = {file: f"pyalluxio_client/{file.relative_to(PACKAGE.parent).as_posix()}" for file in package_files()}
    files |= {ROOT / name: f"pyalluxio_client/{name}" for name in LEGAL}
    # Editors and type checkers do not run `entry.py`, but they follow a .pth file. That alone would not do: Python
    # ignores it after `pip install --target`, and in a notebook that is already running.
    return files | {HERE / "entry.py": "pyalluxio.py", HERE / "pyalluxio_client.pth": "pyalluxio_client.pth"}


def of_source_distribution() -> dict[Path, str]:
    """Return the names of the files that a source distribution needs from outside this folder."""
    return {file: file.relative_to(ROOT).as_posix() for file in (*package_files(), *(ROOT / name for name in LEGAL))}
