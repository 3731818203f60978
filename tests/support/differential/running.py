"""Runs the groups of a program side by side, and reports a difference with a short program that shows it."""

from __future__ import annotations

import contextlib
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.support.differential.logs import Logs
from tests.support.differential.programs import FOREIGN, Group, Program, as_source, shrink
from tests.support.differential.races import Races
from tests.support.differential.site import Difference, Place, Site, outcome
from tests.support.differential.turns import Turns
from tests.support.scale import rounds

SHRINKING_S = rounds("PYALLUXIO_SHRINKING_S", 90)
# A race does not show in every run.
ATTEMPTS = 2


def differences(site: Site, program: Program) -> list[tuple[Group, Difference]]:
    """Return the first difference of each group that has one."""
    with ThreadPoolExecutor(len(program)) as threads:
        results = zip(program, threads.map(partial(_run_group, site), program), strict=True)
        return [(group, difference) for group, difference in results if difference is not None]


def _run_group(site: Site, group: Group) -> Difference | None:
    place, files = Place(site), contextlib.ExitStack()
    try:
        for name in FOREIGN[group.kind] if group.is_foreign else ():
            (local := place.local / name).parent.mkdir(exist_ok=True)
            local.write_bytes(data := f"foreign-{name}\n".encode())
            mode = place.put_foreign(name, data).mode
            for path in {local, local.parent} - {place.local}:
                path.chmod(mode)
        {"log": Logs, "race": Races}.get(group.kind, Turns)(place, group, files).run()
    except Difference as difference:
        return difference
    finally:
        outcome(files.close)
    site.fs.delete(place.path, recursive=True)
    shutil.rmtree(place.local)
    return None


def shrunk(site: Site, program: Program, group: Group, difference: Difference) -> Program:
    """Return a short program in which the same call differs as in that group."""
    ends_s = time.monotonic() + SHRINKING_S

    def still_fails(candidate: Program) -> bool:
        runs = (differences(site, candidate) for _ in range(ATTEMPTS) if time.monotonic() < ends_s)
        return any(each.call == difference.call for run in runs for _, each in run)

    return shrink([group] if still_fails([group]) else program, still_fails)


def report(site: Site, program: Program) -> str:
    """Run a program; return "" if it shows no difference."""
    for group, difference in differences(site, program):
        return f"{difference}\nThis program shows it:\n{as_source(shrunk(site, program, group, difference))}"
    return ""
