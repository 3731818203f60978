"""No recursive call or job keeps the event loop for longer than a bounded step, whatever the shape of its tree.

Work is counted in calls of Python functions, so the result does not depend on the machine. Trees, budgets, the
storage's pages and the limit are divided by `SCALE`; a loop without a `StepBudget` does not shrink, and stands out.
"""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections.abc import Awaitable, Callable
from itertools import product
from types import FrameType
from typing import Any

import pytest

from pyalluxio.errors import InvalidPath
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.copy.copy_calls import CopyCalls
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.loading_workers import Workers, workers
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.master.periodic_checks import checks
from tests.support.scale import sample

__all__ = ["workers"]

SCALE = 10
CALLS_MAX = 100_000 // SCALE
WIDTH, DEPTH = 6_000 // SCALE, 990 // SCALE
TOP = "/mount/t"
USER = "account"  # owns the bucket; unlike for a superuser, each path's permissions are checked
CHAIN = "t/" + "d/" * DEPTH
TREES = {
    "wide": [f"t/f{number:05}" for number in range(WIDTH)],
    "deep": [f"{CHAIN}f{number:05}" for number in range(WIDTH // 20)],
    "folders": [f"t/d{number:05}/" for number in range(WIDTH)],
}


class Meter:
    """Finds the most function calls between two turns of the event loop, and where they passed the limit."""

    def __init__(self) -> None:
        self.most = self._count = 0
        self.place = ""

    async def measure(self, work: Awaitable[object]) -> None:
        before = sys.gettrace()
        sys.settrace(self._called)
        try:
            await work
        finally:
            sys.settrace(before)
            self._turn()

    def _called(self, frame: FrameType, event: str, argument: object) -> None:
        self._count += 1
        if self._count == 100:  # not at once, or an idle loop would spin
            asyncio.get_running_loop().call_soon(self._turn)
        elif self._count == CALLS_MAX:
            self.place = " < ".join(each.name for each in reversed(traceback.extract_stack(frame, 12)))

    def _turn(self) -> None:
        self.most, self._count = max(self.most, self._count), 0


class Tree:
    """A bucket with a tree at TOP, and the calls on it that need more than a line."""

    def __init__(self, cluster: Harness, shape: str) -> None:
        self.cluster = cluster
        self.keys = TREES[shape]
        self.path_count = len(self.keys) + (DEPTH if shape == "deep" else 0)
        self.last = self.keys[-1].removeprefix("t/").rstrip("/")

    async def mount(self, *, is_loaded: bool) -> None:
        await self.cluster.worker()
        self.bucket = MemoryBucket([*self.keys, "file"], page_keys=1000 // SCALE)
        self.bucket.keeps_hashes = False
        await self.cluster.mount("/mount", self.bucket.uri)
        await self.cluster.status(TOP)
        assert not await self.cluster.exists(f"{TOP}/absent")  # each loaded path is then looked for among absent ones
        if is_loaded:
            await self.list()

    async def list(self, **options: Any) -> None:
        assert len(await self.cluster.infos(TOP, user=USER, recursive=True, **options)) == self.path_count

    async def list_from_pages(self) -> None:
        await self.list(withoutIds=True)
        await self.list()

    async def list_in_outage(self) -> None:
        self.bucket.is_away = True
        await self.list(load=messages.ALWAYS, interval_ms=-1)
        self.bucket.is_away = False

    async def list_changed(self) -> None:
        for key in self.keys:
            self.bucket.store(key)
        self.cluster.clock.ms += 3_600_000
        await self.list()

    async def list_vanished(self) -> None:
        self.bucket.store("t/")
        for key in self.keys:
            self.bucket.remove(key)
        assert await self.cluster.infos(TOP, recursive=True, interval_ms=0) == []

    async def batch(self, count: int, **options: Any) -> None:
        request = messages.ListStatusPartialPRequest(path=TOP, options={"options": _RECURSIVE, **options})
        assert len((await self.cluster.call("list_status_partial", request, USER)).fileInfos) == count

    async def list_keys(self, after: str, **options: Any) -> None:
        while True:
            keys = {"options": _RECURSIVE | options, "keys": {"count": 1 << 30, "after": after}}
            request = messages.ListStatusPartialPRequest(path=TOP, options=keys)
            if not (after := (await self.cluster.call("list_status_partial", request, USER)).keys.next):
                return
            await asyncio.sleep(0)  # each page is a call of its own

    async def call(self, name: str, request_type: Any, **fields: Any) -> None:
        await self.cluster.call(name, request_type(path=TOP, **fields), USER)

    async def job(self, kind: JobKind, **options: Any) -> None:
        jobs = self.cluster.master.jobs
        number = await jobs.submit_job(OWNER, JobRequest(kind=kind, path=TOP, **options))
        info = await jobs.job_ended(OWNER, number, timeout_s=600 / SCALE)
        assert info.state is JobState.SUCCEEDED, info

    async def replace(self, *, persist: bool) -> None:
        source = await (self.cluster.status("/mount/file") if persist else self.cluster.create("/mount/new"))
        await self.cluster.rename(source.path, TOP, persist=persist, s3SyntaxOptions={"overwrite": True})
        assert not (await self.cluster.status(TOP)).folder

    async def expire(self) -> None:
        await self.cluster.set(TOP, recursive=True, ttl=1, ttl_action=common_pb2.DELETE)
        self.cluster.clock.ms += 2
        await checks(self.cluster).expire_ttl()
        assert not await self.cluster.exists(TOP)


_RECURSIVE = {"recursive": True, "loadMetadataType": messages.ONCE}
_NO_SYNC = {"syncIntervalMs": -1}  # as in a local folder
_ACL = {"action": messages.REMOVE_ALL, "options": {"recursive": True}}

Work = Callable[[Tree], Awaitable[object]]
KEEPING: dict[str, Work] = {
    "ls": lambda tree: tree.list(),
    "ls without a sync": lambda tree: tree.list(interval_ms=-1),
    "ls with a sync": lambda tree: tree.list(interval_ms=0),
    "ls -f": lambda tree: tree.list(load=messages.ALWAYS, interval_ms=-1),
    "ls of changed files": lambda tree: tree.list_changed(),
    "a batch of everything": lambda tree: tree.batch(tree.path_count),
    "a batch at an offset": lambda tree: tree.batch(1, offsetCount=tree.path_count - 1),
    "a batch after a path": lambda tree: tree.batch(0, startAfter=tree.last),
    "a batch with a prefix": lambda tree: tree.batch(1, prefix=f"/{tree.last}"),
    "keys": lambda tree: tree.list_keys(""),
    "keys after one": lambda tree: tree.list_keys(tree.last[:-1]),
    "keys without a sync": lambda tree: tree.list_keys(tree.last, commonOptions=_NO_SYNC),
    "check": lambda tree: tree.call("check_consistency", messages.CheckConsistencyPRequest),
    "check without a sync": lambda tree: tree.call(
        "check_consistency", messages.CheckConsistencyPRequest, options={"commonOptions": _NO_SYNC}
    ),
    "chmod": lambda tree: tree.cluster.set(TOP, user=USER, mode=0o750, recursive=True),
    "setfacl": lambda tree: tree.call("set_acl", messages.SetAclPRequest, **_ACL),
    "pin": lambda tree: tree.cluster.set(TOP, user=USER, pinned=True),
    "free": lambda tree: tree.call("free", messages.FreePRequest, options={"recursive": True, "forced": True}),
    "job load, verified": lambda tree: tree.job(JobKind.LOAD, verifies=True),
    **{
        f"job {kind}": lambda tree, kind=kind: tree.job(kind)
        for kind in JobKind
        if kind not in (JobKind.COPY, JobKind.MOVE)
    },
    "job copy": lambda tree: tree.job(JobKind.COPY, destination="/copy"),
}
ENDING: dict[str, Work] = {
    "ls of names, then of ids": lambda tree: tree.list_from_pages(),
    "job move": lambda tree: tree.job(JobKind.MOVE, destination="/mount/moved"),
    "mv": lambda tree: tree.cluster.rename(TOP, "/mount/longer", persist=True),
    "mv over it": lambda tree: tree.replace(persist=False),
    "rm": lambda tree: tree.cluster.delete(TOP, recursive=True),
    "ls of vanished files": lambda tree: tree.list_vanished(),
    "TTL": lambda tree: tree.expire(),
    "unmount": lambda tree: tree.cluster.unmount("/mount"),
}
# These are refused while the storage has unknown paths.
ONLY_LOADED: dict[str, Work] = {
    "mv over it in the storage": lambda tree: tree.replace(persist=True),
    "ls in an outage": lambda tree: tree.list_in_outage(),
}


@pytest.mark.parametrize(
    ("shape", "state"), sample(product(TREES, ("loaded", "unknown")), ("folders", "loaded"), ("deep", "loaded"))
)
async def test_every_step_is_bounded(shape: str, state: str, workers: Workers, monkeypatch: pytest.MonkeyPatch) -> None:
    """A leader that is stalled for seconds loses its leadership, and the repeated call then stalls the next one."""

    async def copied(*_: object) -> dict[int, object]:
        await asyncio.sleep(0)
        return {}

    unscaled = StepBudget.__init__
    monkeypatch.setattr(StepBudget, "__init__", lambda self, paths_max: unscaled(self, max(1, paths_max // SCALE)))
    monkeypatch.setattr(CopyCalls, "copy", copied)
    stalls, is_loaded = [], state == "loaded"
    # Calls that leave a loaded tree as it is share one master.
    alone = ENDING | (ONLY_LOADED if is_loaded else KEEPING)
    for works in ([KEEPING] if is_loaded else []) + [{name: work} for name, work in alone.items()]:
        async with Disk().master() as workers.cluster:
            tree = Tree(workers.cluster, shape)
            await tree.mount(is_loaded=is_loaded)
            for name, work in works.items():
                meter = Meter()
                await meter.measure(work(tree))
                print(f"{name}: {meter.most}")
                if meter.most > CALLS_MAX:
                    stalls.append(f"{name}: {meter.most} calls in one step, in {meter.place}")
    assert not stalls, "\n".join(stalls)


async def test_one_long_path_costs_in_proportion_to_its_depth() -> None:
    """Work for each component that walks the whole path again takes seconds at a thousand levels."""
    depth = 400
    chain, half = "/d" * depth, "/d" * (depth // 2)
    async with Disk().master() as cluster:
        await cluster.mount("/mount", MemoryBucket([f"t{chain}/f"]).uri)
        await cluster.create(f"{half}/f")

        async def through_a_file() -> None:
            with pytest.raises(InvalidPath):
                await cluster.status(f"{half}/f{half}")

        for work in (
            through_a_file,
            lambda: cluster.status(f"{TOP}{chain}/f"),
            lambda: cluster.mkdir(f"/mount/new{chain}", write_type=messages.CACHE_THROUGH),
        ):
            meter = Meter()
            await meter.measure(work())
            assert meter.most <= 200 * depth, meter.place
