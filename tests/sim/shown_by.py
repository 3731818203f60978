"""The seed that last showed each planted bug. The gate tries it first, and searches if it no longer does.

    python -m tests.sim.shown_by           renews the seeds in shown_by.json; run it when the tests of bugs become slow
    python -m tests.sim.shown_by cluster   only those of the simulated cluster
    python -m tests.sim.shown_by NAME...   only these, which it adds to the gate

Any change of the product or of a simulator can change what a seed does. A seed that is out of date only costs time.
"""

from __future__ import annotations

import json
import sys
import time
from functools import partial
from pathlib import Path

from tests.sim import mutants as of_quorum
from tests.sim.cluster import mutants as of_cluster

# A bug of the cluster that needs more has lost its place in the product, or needs other faults and calls.
RUNS_MAX = 12
FILE = Path(__file__).with_suffix(".json")
SHOWN_BY: dict[str, int] = json.loads(FILE.read_text())


def first_seeds(name: str) -> tuple[int, ...]:
    return (SHOWN_BY[name],) if name in SHOWN_BY else ()


def main() -> None:
    """Renew the seeds of the bugs that the gate looks for, or of the named ones."""
    seeds = {name: seed for name, seed in SHOWN_BY.items() if name in of_quorum.MUTANTS or name in of_cluster.MUTANTS}
    names, is_missed = sys.argv[1:] or list(seeds), False
    if names == ["cluster"]:
        names = [name for name in seeds if name in of_cluster.MUTANTS]
    for name in names:
        find = of_quorum.find if name in of_quorum.MUTANTS else partial(of_cluster.find, runs_max=RUNS_MAX)
        began_s, found = time.process_time(), find(name, first_seeds(name))
        result = "NOT FOUND" if found is None else f"seed {found[0]}"
        print(f"{name}: {result} ({time.process_time() - began_s:.0f} s)", flush=True)
        is_missed |= found is None
        if found is not None:
            seeds[name] = found[0]
            FILE.write_text(json.dumps(seeds, indent=2) + "\n")
    sys.exit(1 if is_missed else 0)


if __name__ == "__main__":
    main()
