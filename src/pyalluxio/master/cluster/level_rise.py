"""Raises the journaled feature level once all members of the quorum support a higher one.

Rule 1: every member counts, with or without a vote. One that does not answer may come back with an older version, so
        the level does not rise without it.
Rule 2: an upgrade can be undone until the level has risen. So it rises only after all members have supported the next
        level for a while. That time stands still while a member is silent, and begins anew if one is older. Standbys
        get it with each heartbeat, so the next leader continues it. A cluster that is younger than the leading process,
        and has had no older member since, need not wait. Its level rises before its first client is served, if all
        members answer by then.
Rule 3: a member that returns with an older version after the level has risen is refused: the entry is repeated, and the
        older version ends there and names it. This must not cost the majority: then it is only reported.
Rule 4: the leader's property `alluxio.master.feature.level.rise.enabled` can keep the level where it is.
Rule 5: a leader cannot serve at the levels 1 to 7 of earlier releases. It first raises them to the level of 0.6, to
        which the cluster can still return; rules 1, 2 and 4 do not apply. If older members would then end and leave no
        majority, it ends instead.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple, Protocol

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, ConfigurationError, DiskFull
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import FeatureLevelEntry
from pyalluxio.journal.status import JournalStatus, PeerStatus
from pyalluxio.master.clock import Clock
from pyalluxio.master.commit.batch import Batch
from pyalluxio.master.state import features
from pyalluxio.master.state.tx import INODES, View

log = logging.getLogger(__name__)

ENABLED: Final = "alluxio.master.feature.level.rise.enabled"
DELAY: Final = "alluxio.master.feature.level.rise.delay"
LOOK_S: Final = 1.0
# The process of a member that was silent for longer may be another one by now.
SILENT_MS: Final = 5_000
# A standby that has not heard from a leader for longer may have missed an older member.
INHERITED_MAX_S: Final = 60.0


class Progress(NamedTuple):
    """The highest level that all members support, and for how long they have; it may be the current one."""

    level: int = 0
    waited_s: float = 0.0


class Leader(Protocol):
    """This master; `Master` is one."""

    start_time_ms: int

    @property
    def is_serving(self) -> bool: ...
    def committed_state(self) -> View: ...


class LevelRise:
    """Watches what the members support while this master leads."""

    def __init__(
        self,
        master: Leader,
        submit: Callable[[Callable[[Batch], None]], Awaitable[None]],
        status: Callable[[], JournalStatus],
        conf: Callable[[], Configuration],
        clock: Clock,
        supported: int = features.HIGHEST,
    ) -> None:
        """
        submit     runs an operation in a write transaction
        status     returns the status of this master's journal
        supported  the highest level of this master
        """
        self._master = master
        self._submit = submit
        self._status = status
        self._conf = conf
        self._clock = clock
        self._supported = supported
        self.progress = Progress()
        self._updated_s = 0.0
        self._is_counting = False  # at the last look, this master has led, and all members have answered
        self._had_older = False
        self._refused: set[str] = set()

    async def run(self) -> None:
        """Raise the level whenever it may rise, until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            try:
                await self.look()
            except AlluxioError as error:
                log.info("The feature level could not be raised yet; retrying: %s", error)

    async def look(self) -> None:
        """Look at the members once, and raise the level if it may rise.

        Raises:   NotLeader, DiskFull, …: it was not raised.
        """
        if not self._master.is_serving:
            self._is_counting = self._had_older = False
            self._refused.clear()
            if self._clock.monotonic_s() - self._updated_s > INHERITED_MAX_S:
                self.progress = Progress()
            return
        await self._refuse_older()
        await self._raise_if_due()

    def inherit(self, progress: Progress) -> None:
        """Take over the progress that the leader has reported to this standby."""
        if not self._master.is_serving:
            self.progress = progress
            self._updated_s = self._clock.monotonic_s()

    async def before_serving(self) -> None:
        """Take a new leader's first look. A cluster that is stopped before its first rise would count as upgraded.

        Raises:   NotLeader, …: it was not raised; ConfigurationError: other masters are too old for this one to lead.
        """
        if self.level() not in features.LEVELS:
            await self._leave_earlier_level()
        with suppress(DiskFull):  # a leader with a full disk still serves reads and deletions
            await self._raise_if_due()

    async def _leave_earlier_level(self) -> None:
        before, level = self.level(), features.Feature.EXTENSIONS.level
        older = self._older_than(level)
        if older and not self._has_majority(level):
            raise ConfigurationError(
                f"This master cannot lead at feature level {before}, and the masters at {', '.join(sorted(older))} "
                f"do not support level {level}. Stop all masters and start them with this version, or use 0.6 first."
            )
        await self._submit(lambda batch: batch.emit(FeatureLevelEntry(level)))
        log.info("The feature level has risen from %d to %d. Versions before 0.6 cannot join.", before, level)

    async def _raise_if_due(self) -> None:
        levels = [_level_of(peer) for peer in self._others()]
        self._had_older |= any(level is not None and level < self._supported for level in levels)
        self._count_time(levels)
        if self._wait_s() == 0:
            before = self.level()
            await self._submit(self._raise)
            if (level := self.level()) > before:
                log.info("The feature level is now %d, which all masters support. Older versions cannot join.", level)

    def _count_time(self, levels: Sequence[int | None]) -> None:
        now_s, have_all_answered = self._clock.monotonic_s(), None not in levels
        common = features.usable(min([self._supported, *(level for level in levels if level is not None)]))
        if common < self.progress.level or (have_all_answered and common > self.progress.level):
            self.progress = Progress(common)
        elif have_all_answered and self._is_counting:
            self.progress = Progress(common, self.progress.waited_s + now_s - self._updated_s)
        self._updated_s = now_s
        self._is_counting = have_all_answered

    def _raise(self, batch: Batch) -> None:
        level, levels = self.progress.level, [_level_of(peer) for peer in self._others()]
        if features.level_of(batch.tx) < level and all(each is not None and each >= level for each in levels):
            batch.emit(FeatureLevelEntry(level))

    async def _refuse_older(self) -> None:
        level = self.level()
        older = self._older_than(level)
        if older - self._refused and self._has_majority(level):
            log.warning("%s", self.outlook())
            await self._submit(lambda batch: batch.emit(FeatureLevelEntry(level)))
            self._refused = older
        # One that has ended may return.
        self._refused &= older

    def _older_than(self, level: int) -> set[str]:
        """Return the addresses of the members that answer, and do not support a level."""
        return {peer.address for peer in self._others() if (known := _level_of(peer)) is not None and known < level}

    def _has_majority(self, level: int) -> bool:
        """Return whether most members are known to support a level."""
        others = self._others()
        fit = 1 + sum((_level_of(peer) or 0) >= level for peer in others)
        return 2 * fit > 1 + len(others)

    def _wait_s(self) -> float | None:
        """Return in how many seconds the level rises; None: not as long as nothing changes."""
        with self._master.committed_state() as tx:
            level, root = features.level_of(tx), tx.get(INODES, ROOT_INODE_ID)
        if not self._is_counting or self.progress.level <= level or not self._conf().boolean(ENABLED):
            return None
        if root is not None and root.creation_time_ms >= self._master.start_time_ms and not self._had_older:
            return 0
        return max(0.0, self._conf().duration_ms(DELAY) / 1000 - self.progress.waited_s)

    def _others(self) -> Sequence[PeerStatus]:
        return [peer for peer in self._status().peers if not peer.is_leader]

    # --- for reports -----------------------------------------------------------------------------------------------

    def level(self) -> int:
        """Return the level that is in force."""
        with self._master.committed_state() as tx:
            return features.level_of(tx)

    def outlook(self) -> str:
        """Return whether the level will rise, and which members prevent it; "" if there is nothing to report."""
        if not self._master.is_serving:
            return ""
        level, wanted = self.level(), self._supported
        others = [(peer.address, _level_of(peer)) for peer in self._others()]
        if level >= wanted:
            behind = [
                f"{address} supports only {known}" for address, known in others if known is not None and known < level
            ]
            return f"{', '.join(behind)}: install the version there that the other masters run." if behind else ""
        if not self._conf().boolean(ENABLED):
            return f"{ENABLED}=false keeps it there."
        missing = [
            f"{address} {'does not answer' if known is None else f'supports only {known}'}"
            for address, known in others
            if known is None or known < wanted
        ]
        if missing:
            return f"Level {wanted} needs a newer version on all masters: {', '.join(missing)}."
        if (wait_s := self._wait_s()) is None:  # the last member has answered since the last look
            waited_s = self.progress.waited_s if self.progress.level == wanted else 0.0
            wait_s = max(0.0, self._conf().duration_ms(DELAY) / 1000 - waited_s)
        return f"It rises to {wanted} in {wait_s:.0f} s, unless a master returns to an older version."


def _level_of(peer: PeerStatus) -> int | None:
    """Return the highest level that a member supports; None: unknown."""
    is_silent = peer.last_contact_ms is None or peer.last_contact_ms > SILENT_MS
    return None if is_silent else peer.feature_level
