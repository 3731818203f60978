"""Run tests with other versions than the locked ones: `python -m tests.versions ENVIRONMENT [WORDS FOR PYTEST]`.

The gate sees one Python and one version of each library, but users install the program beside whatever their jobs pin.

    lowest   the oldest supported Python, and the lowest version that pyproject.toml allows of each library
    newest   the newest Python of conda-forge, and the newest allowed libraries
    3.N      that Python, and the locked libraries, as in a clone

Environments stay in build/versions, and each run brings its own up to date. It needs micromamba, and a C compiler
for libraries that have no wheel for a new Python yet.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterable
from pathlib import Path

from packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[1]
FOLDER = ROOT / "build/versions"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
STEP_TIMEOUT_S = 900
# Tools that the parts of `make full` do not need here. grpcio-tools would also rule out the lowest grpcio and protobuf.
UNUSED_TOOLS = re.compile(r"grpcio-tools|mkdocs|ruff|uv\b")
# Flask refuses the lowest click and jinja2, and datasets refuses each new fsspec for a while.
OVERRIDDEN = ("click", "jinja2", "fsspec")
RESOLUTIONS = {"lowest": "lowest-direct", "newest": "highest"}


def make_environment(name: str) -> Path:
    """Create or update an environment with this clone's source in it; return its Python."""
    folder = FOLDER / name
    version = {"lowest": PROJECT["requires-python"].removeprefix(">="), "newest": "3"}.get(name, name)
    python = _virtual_environment(folder, version)
    tools = [tool for tool in PROJECT["optional-dependencies"]["dev"] if not UNUSED_TOOLS.match(tool)]
    tools.append("pip")  # some tests install libraries
    if name == "lowest":
        tools.append("pandas<3")  # later ones refuse the lowest fsspec, but only at run time
    if name in RESOLUTIONS:
        # The program's libraries are resolved alone, since the ranges of the tools would silently move some of them.
        resolved = _resolve(python, PROJECT["dependencies"], f"--resolution={RESOLUTIONS[name]}")
        direct = {Requirement(line).name for line in PROJECT["dependencies"]}
        libraries = [pin for pin in resolved if Requirement(pin).name in direct]
        overrides = folder / "overrides.txt"
        overrides.write_text("\n".join(pin for pin in libraries if Requirement(pin).name in OVERRIDDEN))
        pins = _resolve(python, [*libraries, *tools], f"--overrides={overrides}")
    else:
        locks = [f"--constraints=requirements/{lock}.txt" for lock in ("runtime", "dev")]
        pins = _resolve(python, [*PROJECT["dependencies"], *tools], *locks)
    _uv("pip", "sync", f"--python={python}", "-", lines=[*pins, f"--editable {ROOT.as_uri()}"])
    print(_run(python, "--version").strip(), "with", *pins, flush=True)
    return python


def _virtual_environment(folder: Path, version: str) -> Path:
    base, python = folder / "python", folder / "venv/bin/python"
    source = ["--no-rc", f"--root-prefix={FOLDER / 'conda'}", "--override-channels", "--channel=conda-forge"]
    _run("micromamba", "create", "--quiet", "--yes", *source, f"--prefix={base}", f"python={version}")
    _uv("venv", "--allow-existing", f"--python={base / 'bin/python3'}", str(folder / "venv"))
    return python


def _resolve(python: Path, ranges: Iterable[str], *options: str) -> list[str]:
    """Return `name==version` for these libraries and all that they need."""
    plain = ["--no-annotate", "--no-header"]
    return _uv("pip", "compile", "-", f"--python={python}", *plain, *options, lines=ranges).splitlines()


def _uv(*words: str, lines: Iterable[str] = ()) -> str:
    return _run(sys.executable, "-m", "uv", *words, lines=lines)


def _run(*command: str | Path, lines: Iterable[str] = ()) -> str:
    done = subprocess.run(
        command, input="\n".join(lines), cwd=ROOT, capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False
    )
    if done.returncode:
        raise SystemExit(f"$ {' '.join(map(str, command))}\n{done.stdout}{done.stderr}\nThe set-up failed.")
    return done.stdout


def main(name: str = "", *words: str) -> None:
    if not re.fullmatch(r"lowest|newest|3\.\d+", name):
        raise SystemExit(__doc__)
    python = make_environment(name)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # as in bin/test
    os.execv(python, [str(python), "-m", "pytest", *words])


if __name__ == "__main__":
    main(*sys.argv[1:])
