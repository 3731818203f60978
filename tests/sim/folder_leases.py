"""The simulation of `leases.py` with objects that workers own: the real `Loans`, `FolderLeases` and `Catalog`.

Leases, pages, hand-overs and the bucket's replies travel apart from the claims, so they arrive in any order. An object
has two versions: that of its content, and that of its *look*, which stands for all that a folder lease says about it.
A look is negative while the path has an inode. After every event, a worker whose lease runs may have only the committed
versions: in its valid rows, in the leases under which it would ask the bucket, and in the pages that it would use.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial, reduce
from itertools import islice
from typing import Any
from unittest.mock import patch

from msgspec import msgpack
from msgspec.structs import replace

from pyalluxio.client.ownership import PATH_SLOTS, slot_of
from pyalluxio.master.leases import loans
from pyalluxio.master.leases.ledger import Ledger
from pyalluxio.path import ROOT, has_prefix, is_below, parent, relative
from pyalluxio.wire import leases
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import Renewal, joined_slots
from pyalluxio.worker.leases import catalog as catalogs
from pyalluxio.worker.leases import folder_leases
from pyalluxio.worker.leases.catalog import Catalog, State
from pyalluxio.worker.leases.object_table import Form, ObjectsHead
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.wishes import Version
from pyalluxio.worker.store import BlockStore, DirectorySpec
from tests.sim.leases import Batch, Worker, World

OBJECTS = ["/a/p", "/a/q", "/a/x/p", "/b/p", "/b/q", "/b/r", "/c/p"]
TREES = [ROOT, "/a", "/a/x", "/b", "/c"]
SLOTS = [(1 << slot_of(path.encode())).to_bytes(PATH_SLOTS // 8, "little") for path in OBJECTS]
# So low that a few objects reach them.
LIMITS = (
    (loans, "CLAIMS_MAX", 4),
    (folder_leases, "CLAIMS_MAX", 4),
    (leases, "TREES_MAX", 2),
    (catalogs, "STEP_ROWS", 2),
)
EVENTS = ("leases", "rows", "pages", "hand-overs", "vacated trees", "void requests", "saved rows", "expiries")


@dataclass
class Owner:
    """What a worker has for its objects. answers  the versions that they stand for; None after a change"""

    catalog: Catalog
    slots: bytes
    page: tuple[int, dict[str, int]] = (0, {})  # with the stamp from before its request
    is_asking: bool = False
    answers: set[tuple[str, int]] | None = None
    declared: dict[tuple[int, int], Any] = field(default_factory=dict)  # by holder and leadership


def look_of(path: str) -> str:
    return f"look of {path}"


class OwningWorld(World):
    status_counts = (0,)  # a change that waits for their recalls would also get its claims through

    def run(self, duration_s: float = 40) -> Counter[str]:
        self.versions |= {key: 1 for path in OBJECTS for key in (path, look_of(path))}
        self.owners: dict[Worker, Owner] = {}
        self.grants: list[tuple[Ledger, int, str, Callable[[], None]]] = []  # they wait for a batch
        self.surveys: list[tuple[Batch, Callable[[], None]]] = []  # and these for its commit
        self.change_share = self.chance.choice((0.1, 0.3, 0.8))
        with ExitStack() as stack:
            for limit in LIMITS:
                stack.enter_context(patch.object(*limit))
            stack.enter_context(patch.dict(Catalog.rows.__kwdefaults__, count_max=catalogs.STEP_ROWS))
            for worker in self.workers:
                catalog = Catalog(BlockStore([DirectorySpec(0, "MEM", "MEM", 1 << 20)]))
                stack.callback(catalog.close)
                catalog.open(1 << 20)
                catalog.resume(State(), ObjectsHead())
                self.owners[worker] = Owner(catalog, self.new_slots())
            return super().run(duration_s)

    def new_slots(self) -> bytes:
        return reduce(joined_slots, self.chance.sample(SLOTS, self.chance.choice((3, 6, 7))))

    def check(self, worker: Worker) -> None:
        owner = self.owners[worker]
        if owner.answers is None:
            owner.answers = self.answers_of(owner)
        self.require(owner.answers <= self.versions.items(), "a worker has an old answer for an object")

    def answers_of(self, owner: Owner) -> set[tuple[str, int]]:
        catalog, (stamp, page), answers = owner.catalog, owner.page, set()

        def add_look(path: str, form: Form) -> None:
            answers.add((look_of(path), msgpack.decode(form.acls)[path]))

        for path in OBJECTS:
            if (row := catalog.get(path)) and not catalog.is_void(path, row):
                answers.add((path, int(row.content_hash)))
                add_look(path, catalog.form_of(row))
            if lease := catalog.leases.covering(path):
                add_look(path, lease.form)
                if path in page and lease.precedes(stamp):
                    self.counts["pages"] += 1
                    answers.add((path, page[path]))
        return answers

    def delay_s(self) -> float:
        return self.chance.uniform(0, self.chance.choice((0.01, 0.01, 0.2, 1.5)))

    def tick(self) -> None:
        super().tick()
        chance = self.chance
        worker, path = chance.choice(self.workers), chance.choice(OBJECTS)
        if worker.paused_until_s <= self.now_s < worker.tenure.until_s / worker.rate:
            self.read(worker, path)
        if chance.random() < 0.02:  # a worker has joined or left
            self.owners[worker].slots = self.new_slots()
        if self.ledger is not None and chance.random() < 0.05:
            self.call_owner(worker, chance.choice(OBJECTS + TREES))

    # --- workers ---------------------------------------------------------------------------------------------------

    def to_worker(self, worker: Worker, event: Callable[..., None]) -> Callable[..., None]:
        """Return a function that sends a message to the present process of a worker."""
        tenure = worker.tenure

        def arrive(*arguments: Any) -> None:
            if worker.tenure is tenure and self.now_s < worker.paused_until_s:
                self.later(0.2, arrive, *arguments)
            elif worker.tenure is tenure:
                event(*arguments)
                self.owners[worker].answers = None

        return lambda *arguments: self.later(self.delay_s(), arrive, *arguments)

    def read(self, worker: Worker, path: str) -> None:
        owner, holder = self.owners[worker], worker.tenure.last.holder
        catalog, stamp = owner.catalog, owner.catalog.leases.next_stamp()
        if catalog.leases.covering(path):
            for each in OBJECTS:
                self.fetch(worker, each)
        elif not owner.is_asking:
            owner.is_asking = True
            reply = self.to_worker(worker, partial(self.take_lease, worker, holder, stamp))
            self.later(self.delay_s(), self.lend, holder, path, owner.slots, reply)
        elif self.chance.random() < 0.5:
            page = {each: self.versions[each] for each in OBJECTS if self.versions[look_of(each)] > 0}
            self.to_worker(worker, partial(setattr, owner, "page"))((stamp, page))

    def take_lease(self, worker: Worker, holder: int, stamp: int, reply: Any) -> None:
        self.owners[worker].is_asking = False
        if (holder, reply.leadership) == worker.tenure.last[:2]:
            self.counts["leases"] += 1
            worker.tenure.note_sequence(reply.sequence)
            self.owners[worker].catalog.take_leases(reply, stamp, self.now_s)

    def fetch(self, worker: Worker, path: str) -> None:
        catalog = self.owners[worker].catalog
        requests, row, void = catalog.leases.requests, catalog.get(path), partial(self.counts.update, ["void requests"])
        if path in requests or (row and not catalog.is_void(path, row)) or not (lease := catalog.leases.covering(path)):
            return

        def record(number: int) -> None:
            if requests.get(path) is void:
                del requests[path]
                self.counts["rows"] += bool(versions.record(catalog, lease, path, Version(1, 1, str(number), False), 0))

        requests[path] = void
        self.to_worker(worker, record)(self.versions[path])

    def renewed(self, worker: Worker, renewal: Renewal, *, is_void: bool) -> None:
        owner = self.owners[worker]
        owner.catalog.renewed(renewal, "cluster", is_void=is_void)
        if renewal[:2] not in owner.declared:
            owner.declared[renewal[:2]], owner.answers = owner.catalog.declaration(), None
        elif renewal.recalled:
            owner.answers = None
        self.counts["saved rows"] += owner.catalog.row_count if renewal.predecessor else 0

    def restart(self, worker: Worker) -> None:
        self.load_catalog(worker, is_final=False)
        super().restart(worker)

    def restart_with_table(self, worker: Worker, until_s: float) -> None:
        self.load_catalog(worker, is_final=self.chance.random() < 0.8)
        super().restart_with_table(worker, until_s)

    def load_catalog(self, worker: Worker, *, is_final: bool) -> None:
        """Without a final copy, it names no holder, and has rows of which the log has missed the claim."""
        catalog, slots = self.owners[worker].catalog, self.owners[worker].slots
        if not is_final:
            catalog.update((path, replace(row, stamp=catalog.leases.stamp)) for path, row in catalog.rows(ROOT))
        state = replace(catalog.state, stamp=catalog.leases.stamp, holder=catalog.state.holder if is_final else 0)
        catalog.resume(state, catalog.head)
        self.owners[worker] = Owner(catalog, slots, declared=self.owners[worker].declared)

    # --- the leader ------------------------------------------------------------------------------------------------

    def arrive(self, worker: Worker, call: int, asked_s: float, last: Renewal, wait_s: float) -> None:
        ledger, declared = self.ledger, self.owners[worker].declared
        if ledger and last.holder in ledger.holders and (owned := declared.get(last[:2])):
            declared[last[:2]] = None
            for top in owned.trees:
                ledger.lend(last.holder, top, owned.slots)
        super().arrive(worker, call, asked_s, last, wait_s)

    def lend(self, holder: int, path: str, slots: bytes, reply: Callable[[Any], None]) -> None:
        self.later(2, reply, pb.OpenResponse())  # its timeout
        if (ledger := self.ledger) is not None and holder in ledger.holders:
            top = self.chance.choices((path, parent(path), parent(parent(path))), (1, 8, 1))[0]
            tree = ledger.lend(holder, parent(path) if top == path else top, slots)
            self.grants.append((ledger, holder, tree, partial(self.survey, ledger, holder, top, slots, reply)))

    def survey(self, ledger: Ledger, holder: int, top: str, slots: bytes, reply: Callable[[Any], None]) -> None:
        """Its first step makes the form, and a later one finds the exceptions."""
        if not ledger.covers(holder, top) or self.versions.get(look_of(top), 0) < 0:
            return
        looks = msgpack.encode({path: abs(self.versions[look_of(path)]) for path in OBJECTS})
        response = pb.OpenResponse(slots=slots, leadership=ledger.leadership, containers=islice(self.numbers, 8))
        lease = response.leases.add(top=top, isName=top in OBJECTS, base=ROOT, form={"acls": looks})

        def walk() -> None:
            inodes = [path for path in OBJECTS if is_below(path, top) and self.versions[look_of(path)] < 0]
            lease.exceptions.extend(relative(path, top).partition("/")[0] for path in inodes)
            if self.ledger is ledger:
                response.sequence = self.sequence
                reply(response)

        self.later(self.chance.choice((0, 0, 0.3)), walk)

    def call_owner(self, worker: Worker, path: str) -> None:
        """Have an object handed over, or an empty tree given back. The reply takes the place of a claim."""
        holder, catalog, is_tree = worker.tenure.last.holder, self.owners[worker].catalog, path in TREES
        if (lent := self.ledger.loans.get(holder)) is None:
            return

        def answer(claim: loans.Claim[Any]) -> None:
            is_holder = worker.tenure.last.holder == holder and not worker.tenure.is_saved
            if is_holder and not (is_tree and (catalog.rows(path) or catalog.leases.requests_in(path))):
                self.counts["vacated trees" if is_tree else "hand-overs"] += 1
                catalog.leases.claim(path, is_tree=is_tree)
                catalog.remove([(path, row)] if (row := catalog.get(path)) else [], keeps_blocks=True)
                self.later(self.delay_s(), partial(lent.claimed, path, claim, is_tree=is_tree))

        self.to_worker(worker, answer)(loans.Claim(lent.next_number(), None))

    def begin_batch(self) -> None:
        chance, ledger, batch = self.chance, self.ledger, Batch(self.now_s, {}, [])
        grants, self.grants = [each[1:] for each in self.grants if each[0] is ledger], []
        batch.leases = [(holder, tree, True) for holder, tree, _ in grants if not ledger.covers(holder, tree)]
        self.batch, self.surveys = batch, [(batch, survey) for *_, survey in grants]
        if chance.random() < self.change_share:
            top = chance.choice(TREES if chance.random() < 0.3 else OBJECTS)
            if chance.random() < 0.3:  # for the operation, or for a file that was loaded
                ledger.claim({top: False}, self.now_s)
            batch.recalls = ledger.claim({top: top in TREES}, self.now_s)
            for path in (path for path in OBJECTS if has_prefix(path, top)):
                sign = -1 if path == top and chance.random() < 0.2 else 1
                batch.versions |= {path: next(self.numbers), look_of(path): sign * next(self.numbers)}

    def commit(self, batch: Batch) -> None:
        if self.batch is batch:
            super().commit(batch)
            for survey in (survey for own, survey in self.surveys if own is batch):
                survey()
