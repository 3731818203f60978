"""A quorum whose answers to administration the test decides."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pyalluxio.errors import (
    AlluxioError,
    ReconfigurationInProgress,
)
from pyalluxio.journal.status import JournalStatus


@dataclass
class FakeQuorum:
    """A leading member of three whose acts are written down; `gate` holds a transfer, `error` fails every act."""

    state: JournalStatus
    acts: list[tuple[str, Any]] = field(default_factory=list)
    error: AlluxioError | None = None
    changes_under_way: int = 0
    after_them: JournalStatus | None = None
    gate: asyncio.Event = field(default_factory=asyncio.Event)

    def status(self) -> JournalStatus:
        return self.state

    def _act(self, name: str, value: Any) -> None:
        self.acts.append((name, value))
        if self.error is not None:
            raise self.error

    async def transfer_leadership(self, target: str | None, timeout_s: float) -> None:
        await self.gate.wait()
        self._act("transfer", target)

    async def change_members(self, addresses: Sequence[str], *, instead_of: Sequence[str]) -> None:
        assert instead_of == [peer.address for peer in self.state.configuration.peers]
        if self.changes_under_way:
            self.changes_under_way -= 1
            if not self.changes_under_way and self.after_them is not None:
                self.state = self.after_them
            raise ReconfigurationInProgress("Another change of the quorum's members is in progress; try again.")
        self._act("members", list(addresses))

    async def set_priorities(self, priorities: Mapping[str, int]) -> None:
        self._act("priorities", dict(priorities))
