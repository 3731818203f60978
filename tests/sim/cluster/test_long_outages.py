"""An outage of the bucket begins with the reply to a random change, and may outlast all retries of the clients."""

from __future__ import annotations

import os
import random

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.master.commit import whole_changes
from pyalluxio.master.ops.ufs_steps import StalePlan
from tests.sim.checker import Violation
from tests.sim.cluster import system
from tests.sim.cluster.cluster import Cluster, main
from tests.support.scale import IS_FULL

LOST = "fault: reply of the bucket lost"


class LongOutage(Cluster):
    """Clients replace and delete files; the reply to one of the deletions in the bucket is lost."""

    module = "tests.sim.cluster.test_long_outages"
    operations = {"write_whole": 20, "write_stream": 6, "read_whole": 4, "delete": 1}  # noqa: RUF012

    def __init__(self, seed):
        super().__init__(seed)
        self._rng = self.chance("outage")
        self._passing = self._rng.randrange(3)

    @staticmethod
    def fault_kinds(rng):
        return rng.sample(["slow_bucket", "kill_some_client", "kill_some_master", "lose_messages"], 1)

    def object_changed(self, key):
        super().object_changed(key)
        if self.is_file(key) and self.bucket.content(key) is None and not self.is_calm:
            if not self._passing:
                self.faults.remove_bucket(at_least_s=self._rng.choice([5, 25, 90]))
            self._passing -= 1


def run(seeds, kind=LongOutage, is_brief=False):
    """Return how many replies were lost. A brief search ends with the first run that loses one."""
    count = 0
    for seed in seeds:
        print(f"seed {seed}")
        (cluster := kind(seed)).run()
        count += cluster.checker.seen.get(LOST, 0)
        if is_brief and count:
            break
    return count


def test_a_file_keeps_its_old_version_or_gets_the_new_one():
    fresh = random.sample(range(1 << 30), int(os.environ.get("SEEDS", "0")))
    assert run(fresh or range(1, 40), is_brief=not (fresh or IS_FULL))


class ShortRefusal(LongOutage):
    """Instead of the bucket, the journal fails after a deletion: it refuses one batch, as without a majority.

    `REFUSALS=1` replays its seeds.
    """

    def object_changed(self, key):
        def refuse(*_, **__):
            del journal.propose
            self.checker.count(LOST)
            raise Unavailable("No majority has answered.")

        Cluster.object_changed(self, key)
        if self.is_file(key) and self.bucket.content(key) is None and (master := self.serving_master()):
            journal = master.pipeline._journal
            journal.propose = refuse


def test_no_file_is_lost_between_its_bucket_and_a_refused_batch():
    assert run(range(1 if IS_FULL else 7, 40), ShortRefusal, is_brief=not IS_FULL)


def test_an_overwrite_is_no_conflict_after_others_have_restored_the_version_that_it_knew():
    """It recorded a version in between as the stored one, and took that of its own cluster for a rival."""
    (cluster := ShortRefusal(12)).run()
    assert not [path for path in cluster.data_checker.inodes if path.endswith(".conflict")]


@pytest.mark.full
def test_an_overwrite_that_is_given_up_is_found():
    """A simulator that never fails could be one that never looks."""
    with system.changed((whole_changes, "Interrupted", StalePlan)), pytest.raises(Violation, match="does not find"):
        run(range(1, 20))


if __name__ == "__main__":
    main(ShortRefusal if os.environ.get("REFUSALS") else LongOutage)
