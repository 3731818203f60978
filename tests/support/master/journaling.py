"""Runs operations on one transaction, without a pipeline."""

from __future__ import annotations

from pyalluxio.journal.entries import Entry
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.effects import Effect
from pyalluxio.master.state.tx import COUNTERS, NEXT_SEQUENCE, Tx


class Journaling:
    """Applies and collects entries on one transaction: the part of a batch that operations use, without a pipeline."""

    def __init__(self, tx: Tx) -> None:
        self.tx = tx
        self.first_sequence = tx.get(COUNTERS, NEXT_SEQUENCE) or 0
        self.entries: list[Entry] = []
        self.effects: list[Effect] = []

    def emit(self, entry: Entry) -> None:
        self.effects += apply(self.tx, self.first_sequence + len(self.entries), entry)
        self.entries.append(entry)
