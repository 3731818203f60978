"""`remove-worker` calls a host safe to stop only when none of its workers has an only copy."""

from __future__ import annotations

import random
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from pyalluxio.cli.cluster import remove_worker
from pyalluxio.client.admin import workers as admin
from pyalluxio.client.admin.workers import DECOMMISSIONED, IN_SERVICE, SILENT_S, KnownWorker
from tests.support.scale import rounds


class Leader:
    """A divided host whose further workers are silent or unknown for some looks, and one other host."""

    def __init__(self, rng: random.Random) -> None:
        self.rng, self.looks = rng, 0
        ports = range(30000, 30000 + 2 * rng.randint(2, 4), 2)
        self.all = [KnownWorker(port, "large", port - 1, port, IN_SERVICE, None, 0, 0, 0, group="g") for port in ports]
        self.all.append(KnownWorker(1, "other", 29999, 30000, IN_SERVICE, None, 0, 0, 0))
        self.blocks = {each.name: rng.randrange(4) for each in self.all}
        self.heard_from = {each.name: rng.choice((0, 0, 3, 4, 1000)) for each in self.all[1:-1]}
        self.unknown = {name for name, look in self.heard_from.items() if look < 1000 and rng.random() < 0.5}
        self.removed: set[str] = set()

    async def workers(self) -> list[KnownWorker]:
        self.looks += 1
        heard = [each.name for each in self.all if self.heard_from.get(each.name, 0) <= self.looks]
        for name in sorted(self.removed.intersection(heard)):
            if self.blocks[name]:
                self.blocks[name] -= 1
                self.blocks[self.rng.choice([each for each in heard if each not in self.removed])] += 1
        return [
            replace(
                each,
                silent_s=0 if each.name in heard else SILENT_S,
                state=DECOMMISSIONED if each.name in self.removed else IN_SERVICE,
                only_there=self.blocks[each.name] if each.name in self.removed else None,
            )
            for each in self.all
            if each.name in heard or each.name not in self.unknown
        ]

    async def remove(self, worker: KnownWorker, *, disable: bool) -> None:
        self.removed.add(worker.name)


@pytest.mark.parametrize("is_own", [False, True])
async def test_success_means_that_the_host_has_no_only_copy(is_own: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """It skipped a worker that was silent or still starting, and `cache format` then destroyed that one's files."""
    monkeypatch.setattr(admin, "POLL_S", 0)
    monkeypatch.setattr(remove_worker, "master_client", lambda _: AsyncMock())
    invocation, codes = Mock(**{"configuration.return_value.duration_ms.return_value": 0}), set()
    name = "large:30000" if is_own else "large"
    for seed in range(rounds("PYALLUXIO_SEEDS", 200, 5000)):
        leader = Leader(random.Random(seed))
        monkeypatch.setattr(admin.WorkerAdministration, "workers", leader.workers)
        monkeypatch.setattr(admin.WorkerAdministration, "remove", leader.remove)
        code = await remove_worker._remove(invocation, [name], name if is_own else None, 60, disable=False)
        assert code or not any(leader.blocks[each.name] for each in leader.all[:-1]), f"seed {seed}"
        codes.add(code)
    assert codes == {0, remove_worker.LOST_WORKERS}
