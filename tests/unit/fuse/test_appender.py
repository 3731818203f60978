"""How long a mount repeats an append while other clients get ahead of it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.write import appender


class Overtaken(appender.Appender):
    """It loses one race for each of the durations, and wins the next."""

    def __init__(self, monkeypatch, durations_s):
        self.log = SimpleNamespace(mark=SimpleNamespace(sequence=0), unsettled_bytes=0)
        self._node, self.now_s, self.durations_s = SimpleNamespace(name="job.log"), 0.0, durations_s
        monkeypatch.setattr(appender, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(appender, "PAUSE_S", 0.0)

    async def _find_base(self):
        return True

    async def _send(self, count, *, may_rewrite):
        if self.durations_s:
            self.now_s += self.durations_s.pop()
            return False
        self.log.mark.sequence += count
        return True


async def test_waiting_for_the_cluster_does_not_use_up_the_time(monkeypatch):
    """After an outage of minutes, a single lost race discarded the lines of a log."""
    await (writer := Overtaken(monkeypatch, [600.0])).store(10)
    assert writer.log.mark.sequence == 10


async def test_endless_races_end(monkeypatch):
    with pytest.raises(Refused, match="Other clients have kept writing"):
        await Overtaken(monkeypatch, [0.5] * 1000).store(10)
