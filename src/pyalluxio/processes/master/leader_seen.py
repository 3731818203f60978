"""When this master last knew a leader, kept across restarts, to measure outages that end with a restart."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

STEP_S = 5.0


class LeaderSeen:
    """An empty file whose modification time is the record; `folder` exists."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / "leader-seen"

    def last_ms(self) -> int | None:
        """Return ms since the epoch, None when there never was a leader."""
        try:
            return int(self._file.stat().st_mtime * 1000)
        except OSError:
            return None

    async def keep(self, is_known: Callable[[], bool]) -> None:
        """Renew the record for as long as there is a leader."""
        while True:
            if is_known():
                await asyncio.to_thread(self._file.touch)
            await asyncio.sleep(STEP_S)
