"""No fault lets a worker give an old answer, and the simulation would notice if one did."""

from __future__ import annotations

import inspect
from collections import Counter
from typing import Any

import pytest

from pyalluxio.master.leases import ledger, parking
from pyalluxio.worker.leases import tenure
from tests.sim.leases import World
from tests.support.scale import rounds

SEEDS = rounds("PYALLUXIO_LEASE_SEEDS", 40, 5000)

# A text in the rules, and what replaces it.
BUGS = {
    "new leader does not wait": ("Holder(now_s, now_s + LEASE_S)", "Holder(now_s, now_s)"),
    "new leader trusts its empty filter": ("self._inherited = set(self.holders_of)", "self._inherited = set()"),
    "new leader forgets the folders above": ("self._handed_out.add(above)", "pass"),
    "acknowledgement for another leader": ("leadership == self.leadership and ", ""),
    "any request acknowledges": (" and state.recalls[0].number <= number", ""),
    "deaf worker is renewed": ("min(arrived_s, state.recalls[0].began_s)", "arrived_s"),
    "holder ends before its lease": ("if now_s >= state.expires_s", "if True"),
    "renewal has only the last recall": ("for scope in recall.scopes]", "for scope in recall.scopes][-1:]"),
    "status without a journaled lease": ("self.covers(holder, path) and ", ""),
    "status during the commit": ("scope in self._changing or ", ""),
    "scope stays vacant": ("self._vacant.pop(scope, None)", "pass"),
    "vacancy counts before its acknowledgement": ("= now_s\n            return recall", "= now_s\n            return"),
    "vacant files stand for subfolders": ("upwards(path) if is_folder else scopes_of(path)", "scopes_of(path)"),
    "trees below a folder are not recalled": ("upwards(path) + below", "upwards(path)"),
    "filter is cleared too soon": ("if not self.trees:", "if not trees:"),
    "new leader knows of no tickets": ("if self._unheard:", "if False:"),
    "any request ends the tickets of the last leader": ("if leadership == self.leadership:", "if True:"),
    "leased ticket without a journaled lease": ("now_s, self.covers(holder, path))", "now_s, True)"),
    "ticket during the commit": ("self._touched = touched", "pass"),
    "second ticket hides the first": ("if path in self.tickets or ", "if "),
    "tickets below a folder stay": ("if each.startswith(inside)", "if False"),
    "recall of a ticket is not awaited": ("return ticket.recall", "return None"),
    "leader forgets a ticket too soon": ("issued_s + RETURNED_WITHIN_S", "issued_s + 1"),
    "ticket outlives its recall": (" and ticket.number >= oldest.number", ""),
    "ticket outlives its holder and leader": ("ticket[:2] == oldest[:2] and ", ""),
    "clocks run alike": (" * CLOCK_RATE_MIN", ""),
    "table outlives its holder": ("is_other_table or ", ""),
    "table outlives the settings": (" or renewal.settings != last.settings", ""),
    "table outlives the journal": (" or is_rolled_back", ""),
    "saved table misses its recalls": ("recalled += self.parked.missed(predecessor)", "pass"),
    "recalls of a parked holder are not journaled": (", *self.parked.unjournaled]", "]"),
    "new leader forgets what a parked holder has missed": (".add(path[:-1])", ""),
    "successor has no trees": ("sorted(self.trees.get(predecessor, ()))", "()"),
    "saved table outlives its holder": (
        "state.predecessor if state.predecessor in self.parked else 0",
        "state.predecessor",
    ),
}


def test_faults_never_cause_an_old_answer_or_a_long_wait() -> None:
    """A reader would get a file that was replaced or closed to it, or writers would hang."""
    counts = sum((World(seed).run() for seed in range(SEEDS)), Counter[str]())
    assert all(counts[name] > SEEDS for name in ("answers", "commits", "expiries", "leaders", "tickets")), counts
    assert counts["saved answers"] > SEEDS, counts


def test_readers_do_not_notice_a_fail_over() -> None:
    """All readers would turn to the new leader at once."""
    counts = sum((World(seed, is_calm=True).run() for seed in range(SEEDS // 4)), Counter[str]())
    assert counts["leaders"] > SEEDS
    assert counts["expiries"] == 0


@pytest.mark.parametrize("bug", BUGS)
def test_planted_bug_is_found(bug: str) -> None:
    """The simulation would pass whatever the rules do."""
    right, wrong = BUGS[bug]
    sources = [inspect.getsource(module) for module in (parking, ledger, tenure)]
    assert sum(source.count(right) for source in sources) == 1
    names: dict[str, Any] = {"__name__": __name__}
    for source in sources:
        exec(source.replace(right, wrong).replace(f"from {parking.__name__} ", "# "), names)
    with pytest.raises(AssertionError, match=r"old answer|waits too long"):
        all(World(seed, names).run() for seed in range(300))
