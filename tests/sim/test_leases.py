"""No fault lets a worker give an old answer, and the simulation would notice if one did."""

from __future__ import annotations

import inspect
from collections import Counter
from functools import cache
from textwrap import dedent
from types import CodeType, FunctionType

import pytest

from pyalluxio.master.leases import ledger, loans, parking
from pyalluxio.wire import leases
from pyalluxio.worker.leases import catalog, folder_leases, object_table, tenure
from pyalluxio.worker.objects import versions
from tests.sim.folder_leases import EVENTS, OwningWorld
from tests.sim.leases import World
from tests.support.scale import rounds

RULES = (ledger, loans, parking, leases, tenure, folder_leases, catalog, object_table, versions)
SEEDS = rounds("PYALLUXIO_LEASE_SEEDS", 40, 5000)
RUNS_MAX = 300

# A text in the rules, and what replaces it.
BUGS = {
    "new leader does not wait": ("Holder(now_s, now_s + LEASE_S)", "Holder(now_s, now_s)"),
    "new leader trusts its empty filter": ("self._inherited = set(self.holders_of)", "self._inherited = set()"),
    "new leader forgets the folders above": ("self._handed_out.add(above)", "pass"),
    "acknowledgement for another leader": ("while leadership == self.leadership and ", "while "),
    "any request acknowledges": (" and state.recalls[0].number <= number", ""),
    "deaf worker is renewed": ("min(arrived_s, state.recalls[0].began_s)", "arrived_s"),
    "holder ends before its lease": ("now_s >= state.expires_s and ", ""),
    "renewal has only the last recall": ("for scope in recall.scopes]", "for scope in recall.scopes][-1:]"),
    "status without a journaled lease": ("self.covers(holder, path) and ", ""),
    "status during the commit": ("scope in self._changing or ", ""),
    "scope stays vacant": ("self._vacant.pop(scope, None)", "pass"),
    "vacancy counts before its acknowledgement": ("= now_s\n            return recall", "= now_s\n            return"),
    "vacant files stand for subfolders": ("upwards(path) if is_folder else scopes_of(path)", "scopes_of(path)"),
    "trees below a folder are not recalled": ("upwards(path) + below", "upwards(path)"),
    "filter is cleared too soon": ("if not self.trees:", "if not trees:"),
    "clocks run alike": (" * CLOCK_RATE_MIN", ""),
    "table outlives its holder": ("is_other_table or ", ""),
    "table outlives the settings": (" or renewal.settings != last.settings", ""),
    "table outlives the journal": (" or is_rolled_back", ""),
    "table outlives a forced quorum": ("for holder in list(self.holders):", "for holder in ():"),
    "saved table misses its recalls": ("recalled += self.parked.missed(predecessor)", "pass"),
    "recalls of a parked holder are not journaled": (", *self.parked.unjournaled]", "]"),
    "new leader forgets what a parked holder has missed": (".add(missed.scope)", ""),
    "successor has no trees": ("sorted(self.trees.get(predecessor, ()))", "()"),
    "saved table outlives its holder": (
        "state.predecessor if state.predecessor in self.parked else 0",
        "state.predecessor",
    ),
}
OBJECT_BUGS = {
    "new leader assumes no loans": ("Loans[Recall](trees)", "Loans[Recall]()"),
    "new leader assumes no slots": ("ALL_SLOTS if self._assumed else ", ""),
    "any request ends the assumption": ("if leadership == self.leadership and (loans", "if (loans"),
    "successor has no loans": ("Loans(loans.tops)", "Loans()"),
    "ended holder gets a tree": ("in sorted(ended))", "in sorted(self.ended))"),
    "leader forgets earlier slots": ("joined_slots(self._slots, slots)", "slots"),
    "new borrower is overlooked": (
        "self._borrowers = {}\n        loans = self.loans.setdefault",
        "loans = self.loans.setdefault",
    ),
    "claim is not awaited": ("return claim.wait", "return None"),
    "earlier claim is not awaited": ("recalls.append(earlier.wait)", "pass"),
    "claim outlasts a later loan": (" and claim.number > max(numbers)", ""),
    "loans below a tree are not claimed": ("lent.items() if is_below(top, path)", "lent.items() if False"),
    "claimed name stands for its tree": (
        ", (path, is_tree)):",
        ", (path, False)):",
    ),
    "tree is claimed in one slot": ("list(self.loans) if is_tree else ", ""),
    "too many trees drop one": (
        "self.add(max(map(commonpath, pairwise(sorted(self))), key=len), number)",
        "del self[next(iter(self))]",
    ),
    "lease covers all slots": (" or not has_slot(self._slots, slot_of(path.encode()))", ""),
    "lease has no exceptions": (" and rest not in self._exceptions", ""),
    "exception has nothing below it": ('rest = rest.rpartition("/")[0]', 'rest = ""'),
    "late lease wins over a claim": ("each.stamp > claimed", "each.arrival_stamp > claimed"),
    "lease outlives the claim of a name": ("claims.get(claim_of(path, is_tree=False), 0)", "0"),
    "lease outlives the claim of a tree": ("claims.get(claim_of(above, is_tree=True), 0)", "0"),
    "lease outlives a forgotten claim": ("max(self._oldest, ", "max(0, "),
    "request outlives the claim of its name": ("self.requests.keys() & {path}", "()"),
    "request outlives the claim of its tree": ("self.requests_in(path) if is_tree", "() if is_tree"),
    "page overtakes its lease": ("self.arrival_stamp < stamp", "self.stamp < stamp"),
    "row outlives the claim of its name": (
        "rows = [] if (row := self.get(path)) is None else [(path, row)]",
        "rows = []",
    ),
    "rows outlive the claim of their tree": ("replace(row, stamp=0)", "row"),
    "only the first rows of a tree become void": ("self._void_tree(path)", "pass"),
    "void tree replaces the others": ("Trees(zip(tops, self.head.void_stamps, strict=True))", "Trees()"),
    "rows outlive their holder": ("self.claim(ROOT, is_tree=True)", "pass"),
    "rows outlive the journal of their lease": ("if sequence > self.last.sequence:", "if False:"),
    "rows outlive the settings": ("if is_void or ", "if "),
    "older catalog counts with a saved table": (" or (renewal.predecessor or renewal.holder) != state.holder", ""),
    "stamps begin anew after a restart": ("FolderLeases(state.stamp)", "FolderLeases()"),
    "worker declares only its latest trees": ("Trees(dict.fromkeys(self.state.trees, 0))", "Trees()"),
    "worker declares only its latest slots": ("joined_slots(self.state.slots, slots)", "slots"),
    "new version keeps the id": ("if old and has_content_of(old, version) and", "if old and"),
}
# Where the search for a rare bug begins. A seed that is out of date only costs time.
FIRST_SEEDS = {
    "new leader does not wait": 10,
    "new leader forgets the folders above": 10,
    "vacancy counts before its acknowledgement": 86,
    "vacant files stand for subfolders": 57,
    "table outlives the settings": 27,
    "table outlives a forced quorum": 43,
    "recalls of a parked holder are not journaled": 8,
    "new leader forgets what a parked holder has missed": 14,
    "successor has no trees": 12,
    "saved table outlives its holder": 10,
    "successor has no loans": 82,
    "claimed name stands for its tree": 18,
    "lease has no exceptions": 4,
    "exception has nothing below it": 4,
    "late lease wins over a claim": 4,
    "older catalog counts with a saved table": 18,
    "worker declares only its latest slots": 84,
    "void tree replaces the others": 42,
    "new leader assumes no slots": 5,
    "ended holder gets a tree": 44,
    "rows outlive the journal of their lease": 362,
}


def test_faults_never_cause_an_old_answer_or_a_long_wait() -> None:
    """A reader would get a file that was replaced or closed to it, or writers would hang."""
    counts = sum((World(seed).run() for seed in range(SEEDS)), Counter[str]())
    assert all(counts[name] > SEEDS for name in ("answers", "commits", "expiries", "leaders")), counts
    assert counts["saved answers"] > SEEDS, counts


def test_readers_do_not_notice_a_fail_over() -> None:
    """All readers would turn to the new leader at once."""
    counts = sum((World(seed, is_calm=True).run() for seed in range(SEEDS // 2)), Counter[str]())
    assert counts["leaders"] > SEEDS
    assert counts["expiries"] == 0


def test_faults_never_cause_an_old_answer_for_an_object() -> None:
    """A deleted file would return, or a reader would get an object in a folder that was closed to it."""
    counts = sum((OwningWorld(seed).run(50) for seed in range(SEEDS // 2)), Counter[str]())
    assert all(counts[name] > SEEDS // 2 for name in EVENTS), counts


@cache
def sources() -> dict[FunctionType, str]:
    """Return the functions and methods of the rules."""
    members = [each for module in RULES for each in vars(module).values()]
    members += [
        getattr(each, "fget", each) for kind in members if isinstance(kind, type) for each in vars(kind).values()
    ]
    functions, files = filter(inspect.isfunction, members), {module.__file__ for module in RULES}
    return {each: inspect.getsource(each) for each in functions if each.__code__.co_filename in files}


@pytest.mark.parametrize("bug", BUGS | OBJECT_BUGS)
def test_planted_bug_is_found(bug: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulation would pass whatever the rules do."""
    kind, (right, wrong) = (World, BUGS[bug]) if bug in BUGS else (OwningWorld, OBJECT_BUGS[bug])
    (function,) = [each for each, source in sources().items() for _ in range(source.count(right))]
    module = compile(dedent(sources()[function].replace(right, wrong)), bug, "exec")
    monkeypatch.setattr(function, "__code__", next(each for each in module.co_consts if isinstance(each, CodeType)))
    first = FIRST_SEEDS.get(bug, 0)
    with pytest.raises(AssertionError, match=r"old answer|waits too long") as failure:
        all((world := kind(seed)).run() for seed in range(first, first + RUNS_MAX))
    print(f"{bug}: {failure.value}")
    monkeypatch.undo()
    kind(world.seed).run(world.now_s)  # or that seed proves nothing
