"""Running the leader's periodic checks from a test."""

from __future__ import annotations

from pyalluxio.master.periodic import PeriodicChecks, PeriodicSettings
from tests.support.master.master_harness import Harness

HOUR_MS = 3_600_000


def checks(cluster: Harness, *, repair: bool = True) -> PeriodicChecks:
    settings = PeriodicSettings(HOUR_MS, HOUR_MS, HOUR_MS, repair)
    return PeriodicChecks(settings, cluster.master.file_system, cluster.master.metadata, cluster.master.block_master)
