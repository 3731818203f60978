"""`make full`: every test at its largest size, in named parts. It goes on after a failure, and ends with one table.

Each part is one run of pytest. Its output and its result are kept in build/full, so a run can be resumed.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
PART_MINUTES = 30  # the table marks a part that takes longer, and should be split
DEADLINE_S = 3 * 60 * PART_MINUTES
CLEAN_UP_S = 120
# With other versions, these run beside the tests of `bin/test`, which hardly use click, starlette, hpack or urllib3.
USING_OTHER_LIBRARIES = (
    "tests/contract/test_s3.py",
    "tests/contract/test_s3_checksums.py",
    "tests/contract/test_s3_conditions.py",
    "tests/contract/test_storage_network.py",
    "tests/e2e/client/test_fsspec.py",
    "tests/e2e/install/test_up_seaweedfs.py",
    "tests/unit/cli",
    "tests/unit/test_shielding.py",
    "tests/unit/web",
    "tests/wire",
)


class Part(NamedTuple):
    words: Sequence[str]  # for pytest
    variables: Mapping[str, str] = {}
    runner: Sequence[str] = ("pytest",)  # the module that takes the words, and its own arguments


class Result(NamedTuple):
    has_passed: bool
    minutes: float
    commit: str
    summary: str


def all_parts() -> dict[str, Part]:
    """Return a part for each folder of tests, and the long runs of single files."""
    # A folder's part leaves out those below it that are parts themselves.
    folders = sorted({file.parent.name for file in ROOT.glob("tests/*/test_*.py")})
    paths = {name: f"tests/{name}" for name in folders} | {
        "unit-master": "tests/unit/master",
        "sim-cluster": "tests/sim/cluster",
        "kubernetes-rare": "tests/e2e/kubernetes/rare",
        "mutants": "tests/sim/test_mutants.py",
        "mutants-cluster": "tests/sim/cluster/test_mutants.py",
    }
    paths |= {file.parent.name: f"tests/e2e/{file.parent.name}" for file in sorted(ROOT.glob("tests/e2e/*/test_*.py"))}
    parts = {
        name: Part([path, *(f"--ignore={other}" for other in paths.values() if other.startswith(f"{path}/"))])
        for name, path in paths.items()
    }
    for name in ("kubernetes", "kubernetes-rare"):  # further processes would only wait for the one node
        parts[name] = Part([*parts[name].words, "-n0"])
    parts["soak"] = Part([*parts["soak"].words, "-n0", "-s"])
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["pytest"]["ini_options"]
    for name in ("lowest", "newest"):  # at the size of the gate
        words = [*settings["testpaths"], *USING_OTHER_LIBRARIES]
        parts[f"versions-{name}"] = Part(words, {"PYALLUXIO_FULL": "", "ALL_MUTANTS": ""}, ("tests.versions", name))
    return parts


def run_part(part: Part, log: Path, deadline_s: float) -> Result:
    command = [sys.executable, "-m", *part.runner, "-q", "--timeout=3600", "--durations=10", *part.words]
    variables = {**os.environ, "PYALLUXIO_FULL": "1", "ALL_MUTANTS": "1", **part.variables}
    commit, began_s = _commit(), time.monotonic()
    with log.open("w") as output:
        process = subprocess.Popen(
            command, cwd=ROOT, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
        )
    try:
        has_passed = process.wait(deadline_s) == 0
        last_line = log.read_text(errors="replace").strip().rpartition("\n")[2]
        summary = re.sub(r" in [\d.]+s.*", "", last_line)
    except subprocess.TimeoutExpired:
        has_passed, summary = False, "stopped at its deadline"
    finally:
        _stop(process)
    return Result(has_passed, (time.monotonic() - began_s) / 60, commit, summary)


def _stop(process: subprocess.Popen[bytes]) -> None:
    """Interrupt a pytest that still runs, so that its fixtures stop their servers; kill it if that takes too long."""
    for number in (signal.SIGINT, signal.SIGKILL):
        if process.poll() is None:
            os.killpg(process.pid, number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(CLEAN_UP_S)


def _commit() -> str:
    command = ["git", "-C", ROOT, "describe", "--always", "--dirty"]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout.strip()


def table(names: Sequence[str], results: Mapping[str, Result]) -> str:
    rows = [("part", "result", "minutes", "commit", "tests"), ("---",) * 5]
    for name in names:
        if (result := results.get(name)) is None:
            rows.append((name, "not run", "", "", ""))
        else:
            minutes = f"{result.minutes:.1f}" + (f" (over {PART_MINUTES})" if result.minutes > PART_MINUTES else "")
            verdict = "FAILED" if not result.has_passed else "passed" if "passed" in result.summary else "skipped"
            rows.append((name, verdict, minutes, result.commit, result.summary))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths))} |" for row in rows)


def main(words: Sequence[str], parts: Mapping[str, Part], folder: Path, deadline_s: float = DEADLINE_S) -> int:
    """Run the parts that the command line asks for; return the exit code."""
    parser = argparse.ArgumentParser("python -m tests.full", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PART", help=f"run only these, of: {' '.join(parts)}")
    parser.add_argument("--resume", action="store_true", help="skip the parts that have passed")
    asked = parser.parse_args(words)
    if unknown := [name for name in asked.names if name not in parts]:
        parser.error(f"there is no part {unknown[0]}; choose from: {' '.join(parts)}")
    folder.mkdir(parents=True, exist_ok=True)
    files = {name: folder / f"{name}.json" for name in parts}
    results = {name: Result(*json.loads(file.read_text())) for name, file in files.items() if file.exists()}
    due = [name for name in asked.names or parts if not (asked.resume and name in results and results[name].has_passed)]
    for name in due:  # or a run that is resumed would count the results of the run before it
        files[name].unlink(missing_ok=True)
        results.pop(name, None)
    with contextlib.suppress(KeyboardInterrupt):
        for name in due:
            log = files[name].with_suffix(".log")
            print(f"{name}: running, with its output in {log}", flush=True)
            results[name] = run_part(parts[name], log, deadline_s)
            files[name].write_text(json.dumps(results[name]))
            print(f"{name}: {results[name].summary}", flush=True)
    left = [name for name in due if name not in results or not results[name].has_passed]
    if left:
        print(f'\nTo run what has not passed: make full PARTS="{" ".join(left)}"')
    print(f"\n{table(list(parts), results)}")
    return 1 if left else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:], all_parts(), ROOT / "build/full"))
