"""A pipeline over a journal and a store whose every step the test decides."""

from __future__ import annotations

import asyncio
from typing import Any, TypeVar, cast

from pyalluxio.ids import Index, Term
from pyalluxio.journal.entries import BlockInfoEntry
from pyalluxio.journal.node import CommittedEntry, EntryKind, LogPosition, Role, RoleChange
from pyalluxio.master.commit.path_locks import PathLocks
from pyalluxio.master.commit.pipeline import Batch, Pipeline
from pyalluxio.master.state.tx import BLOCKS, StoreFailed, Table
from pyalluxio.raft.messages import PeerId
from tests.support.master.dict_store import DictStore, DictTx

K = TypeVar("K")
V = TypeVar("V")


class FakeJournal:
    """Keeps proposals until the test commits or fails them."""

    def __init__(self) -> None:
        self.pending: list[tuple[bytes, asyncio.Future[LogPosition]]] = []
        self.log: list[CommittedEntry] = []
        self.applied_to = -1
        self.told: list[str] = []
        self.refuse: Exception | None = None
        self.leases = True
        self.rounds: list[asyncio.Future[Index]] = []
        self.pipeline: Pipeline

    def has_lease(self) -> bool:
        return self.leases

    def read_index(self) -> asyncio.Future[Index]:
        self.rounds.append(asyncio.get_running_loop().create_future())
        return self.rounds[-1]

    def propose(self, data: bytes, *, makes_room: bool = False) -> asyncio.Future[LogPosition]:
        if self.refuse is not None:
            raise self.refuse
        future: asyncio.Future[LogPosition] = asyncio.get_running_loop().create_future()
        self.pending.append((data, future))
        return future

    def applied(self, index: Index) -> None:
        self.applied_to = index

    def state_failing(self, why: str) -> None:
        self.told.append(why)

    def deliver(self, kind: EntryKind, term: int, data: bytes = b"") -> CommittedEntry:
        entry = CommittedEntry(term=Term(term), index=Index(len(self.log)), kind=kind, data=data)
        self.log.append(entry)
        self.pipeline.on_committed([entry])
        return entry

    def commit(self, term: int = 1) -> None:
        data, future = self.pending.pop(0)
        entry = self.deliver(EntryKind.DATA, term, data)
        if not future.done():
            future.set_result(LogPosition(entry.term, entry.index))


class ScriptedStore(DictStore):
    """Fails where the test says: "begin", "put" or "commit"; None: nowhere."""

    def __init__(self) -> None:
        super().__init__()
        self.fails: str | None = None

    def check(self, step: str) -> None:
        if self.fails == step:
            raise StoreFailed("The namespace in /full cannot be written: free space on its disk.")

    def begin(self) -> DictTx:
        self.check("begin")
        super().begin()
        return ScriptedTx(self, writable=True)


class ScriptedTx(DictTx):
    def put(self, table: Table[K, V], key: K, value: V) -> None:
        cast("ScriptedStore", self._store).check("put")
        super().put(table, key, value)

    def commit(self) -> frozenset[int]:
        cast("ScriptedStore", self._store).check("commit")
        return super().commit()


class Cluster:
    """One pipeline over a dict store and a fake journal."""

    def __init__(self, **arguments: Any) -> None:
        self.store = ScriptedStore()
        self.journal = FakeJournal()
        self.locks = PathLocks()
        self.commits: list[bool] = []
        self.fatal: list[BaseException] = []
        # Time stands still: what shares a batch must not depend on how fast this machine is.
        arguments.setdefault("monotonic_s", lambda: 0.0)
        self.pipeline = Pipeline(
            self.store,
            self.journal,
            self.locks,
            on_proposal=lambda tx: None,
            on_commit=lambda entries, changed, effects, leads: self.commits.append(leads),
            on_fatal=self.fatal.append,
            **arguments,
        )
        self.journal.pipeline = self.pipeline

    def role(self, role: Role, term: int, first_index: int | None = None) -> None:
        first = Index(first_index) if first_index is not None else None
        self.pipeline.on_role(RoleChange(role=role, term=Term(term), leader=PeerId("m_1"), term_first_index=first))

    def lead(self, term: int = 1) -> None:
        self.role(Role.LEADER, term, len(self.journal.log))
        self.journal.deliver(EntryKind.CONFIGURATION, term)

    def length(self, block: int) -> int | None:
        with self.store.read() as view:
            return view.get(BLOCKS, block)


def add(block: int, length: int = 7) -> Any:
    def operation(batch: Batch) -> str:
        batch.emit(BlockInfoEntry(block_id=block, length=length))
        return f"added {block}"

    return operation


def look(block: int) -> Any:
    return lambda batch: batch.tx.get(BLOCKS, block)


async def settle() -> None:
    for _ in range(10):
        await asyncio.sleep(0)
