"""The reports of the other masters, fetched in the background while pages are in use.

A member of the quorum only hears from the leader. The web addresses and the progress of the other members have to be
requested from all of them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct, field

from pyalluxio.client.admin.problems import Problem, reported
from pyalluxio.client.admin.quorum import VISITOR, QuorumAdministration, QuorumView, address_of
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.wire.client.channel import ChannelOptions

REFRESH_S = 5.0
# The first visitor after a while waits at most this long; masters normally answer within a few milliseconds.
ANSWER_S = 0.2


class Follower(Struct, frozen=True):
    """The leader's report of a member; None if unknown."""

    lag: int | None
    last_contact_ms: int | None


class PeerReports(Struct, frozen=True):
    """The answers of the masters.

    pages      the web address of each by its RPC address
    followers  the report of the leader of `term` about each member, by its journal address
    problems   those that they see
    """

    pages: Mapping[str, str] = field(default_factory=dict)
    followers: Mapping[str, Follower] = field(default_factory=dict)
    term: int = 0
    problems: Sequence[Problem] = ()


class OtherMasters:
    """Asks the current members; `close` it in the end."""

    def __init__(self, options: ChannelOptions, clock: Callable[[], float]) -> None:
        self._options = options
        self._clock = clock
        self._administration: QuorumAdministration | None = None
        self._requested_s = float("-inf")
        self._asking: asyncio.Task[None] | None = None
        self._reports = PeerReports()
        self._reports_s = float("-inf")

    async def peer_reports(self, addresses: Sequence[str]) -> PeerReports:
        """Return the known reports of the masters at these RPC addresses, and refresh them if they are old.

        Lags and last contacts are only returned if recent: old ones would show a dead master as healthy.
        """
        if not addresses:
            return PeerReports()
        is_idle = self._asking is None or self._asking.done()
        if is_idle and self._clock() - self._requested_s >= REFRESH_S:
            self._requested_s = self._clock()
            self._asking = asyncio.create_task(self._ask(tuple(addresses)), name="other-masters")
        if self._is_old() and self._asking is not None:
            await asyncio.wait([self._asking], timeout=ANSWER_S)
        return PeerReports(self._reports.pages) if self._is_old() else self._reports

    def _is_old(self) -> bool:
        return self._clock() - self._reports_s >= 2 * REFRESH_S

    async def _ask(self, addresses: tuple[str, ...]) -> None:
        if self._administration is None or self._administration.addresses != addresses:
            await self._leave()
            self._administration = QuorumAdministration(addresses, self._options)
        self._reports = reports_from(await self._administration.view(VISITOR), self._reports)
        self._reports_s = self._clock()

    async def _leave(self) -> None:
        if self._administration is not None:
            await self._administration.close()
            self._administration = None

    async def close(self) -> None:
        await cancel_and_wait(self._asking)
        await self._leave()


def reports_from(view: QuorumView, earlier: PeerReports | None = None) -> PeerReports:
    """Interpret the answers of the masters; web addresses are remembered while their master is silent."""
    pages = dict(earlier.pages) if earlier is not None else {}
    for asked, answer in view.answers.items():
        if answer.webPort:
            # Either all pages of a cluster are encrypted, or none: the browser keeps the scheme.
            pages[asked] = f"//{asked.rpartition(':')[0]}:{answer.webPort}/"
    leader, problems = view.of_leader, reported(view) or ()
    if leader is None:
        return PeerReports(pages, problems=problems)
    followers = {
        address_of(row): Follower(
            row.lagEntries if row.HasField("lagEntries") else None,
            row.lastContactMs if row.HasField("lastContactMs") else None,
        )
        for row in leader.serverInfo
    }
    return PeerReports(pages, followers, leader.term, problems)
