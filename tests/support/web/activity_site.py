"""The pages about a master's activity, with data that the test sets."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pyalluxio.ids import WorkerId
from pyalluxio.master.blocks.block_locations import BlockLocations, Location, LocationState
from pyalluxio.master.blocks.unknown_blocks import UnknownBlocks
from pyalluxio.master.ops.context import BlockLocation, ReadContext
from pyalluxio.master.persist.persistence import PersistHistory
from pyalluxio.master.rpc.calls_under_way import CallsUnderWay
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.web.sources.master_facts import Persists
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from tests.support.master.namespace import Namespace
from tests.support.web.cluster_facts import Answer, facts, pages, visit


class Site:
    """The pages of a master with files, some of them behind a closed folder."""

    def __init__(self) -> None:
        self.namespace = Namespace()
        self.namespace.directory("/closed", mode=0o700)
        self.blocks = BlockLocations(UnknownBlocks(), lambda block_ids: None)
        self.place = Location(WorkerId(1), "MEM", "MEM", LocationState.LIVE)
        self.persists: Persists | None = Persists(0, (), PersistHistory())
        self.calls = CallsUnderWay(lambda: 100.0)

    def cache(self, path: str, sizes: list[int]) -> None:
        info = self.namespace.completed_file(path, sizes)
        self.blocks.add(self.place, info.block_ids)
        for block_id in info.block_ids:
            self.namespace.locations[block_id] = [BlockLocation(1, WorkerNetAddress(host="w"), "MEM", "MEM", 0)]

    @contextmanager
    def view(self, user: str = VISITOR) -> Iterator[ReadContext]:
        with self.namespace.reading(user, ()) as context:
            yield context

    async def ask(self, address: str, **known: Any) -> Answer:
        async def read() -> Any:
            return facts(**known)

        sources = {"view": self.view, "blocks": self.blocks, "persists": lambda: self.persists, "calls": self.calls}
        return await visit(pages(facts().conf, read, **sources), address)
