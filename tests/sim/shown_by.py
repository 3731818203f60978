"""The seed that last showed each planted bug. The gate tries it first, and searches if it no longer does.

    python -m tests.sim.shown_by       renews the seeds in shown_by.json; run it when the tests of bugs become slow

Any change of the product or of a simulator can change what a seed does. A seed that is out of date only costs time.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

from tests.sim import mutants as of_quorum
from tests.sim.cluster import mutants as of_cluster

FILE = Path(__file__).with_suffix(".json")
SHOWN_BY: dict[str, int] = json.loads(FILE.read_text())


def first_seeds(name: str) -> tuple[int, ...]:
    return (SHOWN_BY[name],) if name in SHOWN_BY else ()


def main() -> None:
    """Renew the seeds of the bugs that the gate looks for, or of the named ones."""
    names = sys.argv[1:] or [name for name in SHOWN_BY if name in of_quorum.MUTANTS or name in of_cluster.MUTANTS]
    seeds, is_missed = dict(SHOWN_BY) if sys.argv[1:] else {}, False
    for name in names:
        found = (of_quorum.find if name in of_quorum.MUTANTS else of_cluster.find)(name, first_seeds(name))
        is_missed |= found is None
        if found is not None or name in SHOWN_BY:
            seeds[name] = SHOWN_BY[name] if found is None else found[0]
        if found is None or seeds[name] != SHOWN_BY.get(name):
            print(f"{name}: {'NOT FOUND' if found is None else f'seed {found[0]}'}", flush=True)
    FILE.write_text(json.dumps(seeds, indent=2) + "\n")
    sys.exit(1 if is_missed else 0)


if __name__ == "__main__":
    main()
