"""A master between the begin of its stop and the end of its journal."""

from __future__ import annotations

from tests.support.master.master_harness import Disk, settle


async def test_a_master_that_is_elected_while_it_stops_begins_nothing() -> None:
    """The tasks of a leader would outlive the store, and fail with CRITICAL in the log of an orderly stop."""
    async with Disk().master(leads=False) as standby:
        await standby.master.stop()
        standby.journal.lead()
        await settle()
        assert not standby.master.is_serving
        assert len(standby.journal.log) == 1, "only the first entry of its term"
