"""Whole clusters under random faults: every read is right, promised data stays, and nothing leaks.

SEED=8172 bin/test tests/sim/cluster/test_cluster.py        one seed again
SEEDS=500 bin/test tests/sim/cluster/test_cluster.py        that many, all fresh

Otherwise the seeds are fixed, so the same commit always has the same result.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress

import pytest

from pyalluxio.errors import FailedPrecondition, UfsAccessDenied, Unavailable
from pyalluxio.master.ops import live_writers
from pyalluxio.ufs.reserved_paths import overflow_path
from tests.sim.checker import Violation
from tests.sim.cluster import changed, damage, disks, leased, logs, owned, servers, shared, sockets, traffic, truth
from tests.sim.cluster.changed import ChangingCluster
from tests.sim.cluster.checker import CHECKS
from tests.sim.cluster.cluster import SETTLED, Cluster
from tests.sim.cluster.forgetful import CONTINUED, FORGOTTEN, ForgetfulCluster
from tests.sim.cluster.history import ABSENT, Content
from tests.sim.cluster.leased import LeasedCluster
from tests.sim.cluster.logs import LoggingCluster
from tests.sim.cluster.owned import OwningCluster
from tests.sim.cluster.shared import SharedCluster
from tests.sim.cluster.workload import OPERATIONS, Client, key_of
from tests.support.scale import IS_FULL

FIXED = {
    LeasedCluster: 150 if IS_FULL else 3,
    OwningCluster: 50 if IS_FULL else 3,
    ChangingCluster: 50 if IS_FULL else 3,
    LoggingCluster: 150 if IS_FULL else 2,
    Cluster: 150 if IS_FULL else 6,
    SharedCluster: 150 if IS_FULL else 3,
    ForgetfulCluster: 150 if IS_FULL else 2,
}
EXTRA_MAX = 100
FAILURES_SHOWN = 3
OUTAGE_S = 3.0
# Each has to meet a request or a process, and not only be switched on.
FAULTS = (
    "request lost",
    "reply lost",
    "chunk lost",
    "request late",
    "reply late",
    "client killed",
    "worker killed",
    "worker restarted",
    "worker paused",
    "master killed",
    "disk emptied",
    "write to a full disk",
    "no descriptor for a file",
    "no descriptor for a connection",
    "request to a slow bucket",
    "request to a bucket that is away",
    "request to a bucket that is silent",
    "request applied after its failure",
    "request applied after its repetition",
    "bit flipped",
    "object added by another program",
    "object replaced by another program",
)
# Runs in which nothing succeeds, no fault strikes or a check is idle would prove nothing.
EXPECTED = {
    Cluster: (
        *CHECKS,
        *damage.CHECKS,
        disks.PAGES_OPENED,
        disks.PAGES_DELETED,
        sockets.WINDOW_FULL,
        traffic.LEASED,
        *(
            traffic.carried(name, way)
            for name in ("ReadBlock", "WriteBlock")
            for way in (traffic.GRPC, traffic.READ_LINK)
        ),
        traffic.carried("CompleteFile", traffic.DIRECT_LINK),
        *(f"fault: {each}" for each in FAULTS),
        *(f"done: {each}" for each in OPERATIONS),
    ),
    LoggingCluster: (logs.ONE_ORDER, "done: add_record", "done: read_log"),
    OwningCluster: (
        *owned.CHECKS,
        *servers.OF_OBJECTS,
        traffic.MISSING,
        *(f"done: {each}" for each in owned.OPERATIONS),
    ),
    ChangingCluster: (*changed.CHECKS, *(f"done: {each}" for each in changed.OPERATIONS)),
    LeasedCluster: (traffic.LEASED, traffic.FETCHED, servers.OWNED, *(f"done: {each}" for each in leased.OPERATIONS)),
    ForgetfulCluster: (FORGOTTEN, CONTINUED),
    SharedCluster: (
        *truth.CHECKS,
        shared.WAITED,
        *(f"done: {each}" for each in (*shared.OPERATIONS, "refusal of a commit", "refusal of a swap")),
    ),
}


def seeds(kind: type[Cluster], seen: Counter[str]) -> Iterator[int]:
    """Yield the requested seeds; else the fixed ones, and further ones until `seen` has all that is expected."""
    if "SEED" in os.environ:
        yield int(os.environ["SEED"])
    elif "SEEDS" in os.environ:
        yield from (random.getrandbits(40) for _ in range(int(os.environ["SEEDS"])))
    else:
        for seed in itertools.count(1):
            missing = [what for what in EXPECTED[kind] if not seen[what]]
            if seed > FIXED[kind] and not missing:
                return
            assert seed <= FIXED[kind] + EXTRA_MAX, f"these never happen: {missing}"
            yield seed


@pytest.mark.parametrize("kind", FIXED)
def test_data_is_safe_at_every_step_and_nothing_leaks(kind: type[Cluster]) -> None:
    """Data is lost or mixed only in rare orders of events, such as a reply that is lost while a file is replaced."""
    reports = []
    seen: Counter[str] = Counter()
    for seed in seeds(kind, seen):
        cluster = kind(seed)
        try:
            cluster.run()
        except Violation as violation:
            reports.append(str(violation))
            if len(reports) >= FAILURES_SHOWN:
                break
        else:
            assert cluster.checker.seen[SETTLED] == 1
        seen.update(cluster.checker.seen)
    for what, count in sorted(seen.items()):
        print(f"{count:8} {what}")
    if reports:
        pytest.fail("\n\n".join(reports))


@pytest.mark.parametrize("kind", [Cluster, pytest.param(OwningCluster, marks=pytest.mark.full)])
def test_the_same_seed_gives_the_same_trace(kind: type[Cluster]) -> None:
    """A failure must replay in a new process, whatever ran before it and however strings are hashed."""
    cluster, other = kind(3), Cluster(4)
    other.run()
    cluster.run()
    assert cluster.event_hash != other.event_hash
    replay = subprocess.run(
        [sys.executable, "-m", kind.module, "3"],
        env={**os.environ, "PYTHONHASHSEED": "1", "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
        check=True,
        capture_output=True,
        text=True,
    )
    assert f"{cluster.loop.step_count} steps, {cluster.event_hash}" in replay.stdout


class _DamageBesideOverflow(Cluster):
    """The only replica of a waiting file is damaged, and its block has overflowed into the bucket, too."""

    async def _make_trouble(self) -> None:
        await self._as_admin(self._write_and_damage)

    async def _write_and_damage(self, admin: Client) -> None:
        data = self.new_version(1000)
        with admin.making(self.history.begin("/a/0", "ASYNC_THROUGH", Content(data))):
            await admin.fs.write_bytes(
                "/a/0", data, overwrite=True, write_type="ASYNC_THROUGH", persistence_wait_ms=5000
            )
        (block_id,) = self.data_checker.inodes["/a/0"].block_ids
        self.bucket.store(key := overflow_path("main", block_id), data)
        for disk in self.disks.by_host.values():
            self.damage._flip(disk, block_id)
        assert self.checker.seen["fault: bit flipped"] == 1
        assert await admin.read_whole("/a/0") == data
        self.bucket.remove(key)


def test_a_damaged_replica_is_mended_from_its_overflowed_copy() -> None:
    """The file could be neither read nor persisted, although the bucket had its bytes."""
    cluster = _DamageBesideOverflow(1)
    cluster.run()
    assert cluster.checker.seen["fault: bit flipped"] == 1


class _LostReply(Cluster):
    """Runs a script; the bucket stores the object of a path, and is then away, so that its reply is lost."""

    def __init__(self, path: str, script: Callable[[Client], Awaitable[None]], outage_s: float = OUTAGE_S) -> None:
        super().__init__(1)
        self._path, self._script, self._awaited_key, self._outage_s = path, script, "", outage_s

    async def _prepare(self, admin: Client) -> None:
        await admin.write_whole("/b/0", "CACHE_THROUGH")

    async def _make_trouble(self) -> None:
        self._awaited_key = key_of(self._path)
        await self._as_admin(self._script)
        await asyncio.sleep(self._outage_s)

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if key == self._awaited_key:
            self._awaited_key, self.bucket.is_away = "", True
            self.after(self._outage_s, setattr, self.bucket, "is_away", False)


@pytest.mark.parametrize(("source", "target"), [("/b/0", "/b/1"), ("/b", "/c")])
def test_a_rename_that_the_bucket_interrupts_is_completed(source: str, target: str) -> None:
    """Left half done, its object would count as another program's, and keep the target from ever being persisted."""
    moved = "/b/0".replace(source, target)

    async def rename(admin: Client) -> None:
        with admin.making(*admin.begin_transfer("/b/0", moved)):
            await admin.fs.rename(source, target)

    cluster = _LostReply(moved, rename)
    cluster.run()
    assert cluster.checker.seen["fault: reply of the bucket lost"]
    assert cluster.bucket.content(key_of("/b/0")) is None


@pytest.mark.parametrize("trouble", ["keys expire", "lock is lost", "leader dies", "deletion never arrives"])
def test_an_interrupted_overwrite_outlasts_further_trouble(trouble, monkeypatch):
    """Neither version was left; or the old object stayed unrecorded, and came back after the new file's deletion."""

    def refuse_in_outage(owner, name, error):
        usual, from_s = getattr(owner, name), cluster.now_s + 5

        def refusing(*arguments):
            if cluster.bucket.is_away and cluster.now_s > from_s:
                raise error
            return usual(*arguments)

        monkeypatch.setattr(owner, name, refusing)

    async def script(admin: Client) -> None:
        if trouble == "keys expire":
            refuse_in_outage(cluster.bucket, "request", UfsAccessDenied("The keys have expired."))
        elif trouble == "lock is lost":
            refuse_in_outage(live_writers, "check_file", FailedPrecondition("The lock is lost."))
        elif trouble == "leader dies":
            cluster.after(5, cluster.faults.kill_some_master)
        else:
            cluster.object_changed(key_of("/b/0"))
        with suppress(Unavailable):
            await admin.write_whole("/b/0", "MUST_CACHE")
        await asyncio.sleep(70.0)
        assert not (await admin.fs.get_status("/b/0")).is_persisted
        await admin.read_whole("/b/0")
        with admin.making(cluster.history.begin("/b/0", "delete", ABSENT)):
            await admin.fs.delete("/b/0")
        assert cluster.bucket.content(key_of("/b/0")) is None

    cluster = _LostReply("/b/0", script, 90.0)
    cluster.run()


@pytest.mark.parametrize("outage_s", [1.0, OUTAGE_S, 20.0, 90.0])
def test_an_overwrite_that_the_bucket_interrupts_is_completed(outage_s) -> None:
    """The stored version was deleted, and the new one, which only the cache was to have, was given up."""
    cluster = _LostReply("/b/0", lambda admin: admin.write_whole("/b/0", "MUST_CACHE"), outage_s)
    cluster.run()
    assert cluster.checker.seen["fault: reply of the bucket lost"]
    assert cluster.bucket.content(key_of("/b/0")) is None
