"""A folder with only the files and libraries of pyalluxio-client."""

from __future__ import annotations

import runpy
import tomllib
from collections.abc import Iterable
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[3]
PROJECT = tomllib.loads((ROOT / "client/pyproject.toml").read_text())["project"]


def link_libraries(site: Path, requirements: Iterable[str]) -> None:
    """Link these libraries, and those that they need, from the environment of the tests."""
    for needed in map(Requirement, requirements):
        if needed.marker is None or needed.marker.evaluate({"extra": ""}):
            library = metadata.distribution(needed.name)
            for top in {file.parts[0] for file in library.files or ()} - {"..", "__pycache__"}:
                if not (site / top).exists():
                    (site / top).symlink_to(library.locate_file(top))
            link_libraries(site, library.requires or ())


def lay_out(site: Path, requirements: Iterable[str]) -> Path:
    for file, name in runpy.run_path(str(ROOT / "client/contents.py"))["of_wheel"]().items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).symlink_to(file)
    facts = site / "pyalluxio_client-0.dist-info"
    facts.mkdir()
    (facts / "METADATA").write_text("Name: pyalluxio-client\n")
    (facts / "entry_points.txt").write_text(
        f"[fsspec.specs]\nalluxio = {PROJECT['entry-points']['fsspec.specs']['alluxio']}"
    )
    link_libraries(site, requirements)
    return site
