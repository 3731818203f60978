"""Mounts in the simulated cluster: fixed seeds, or SEEDS fresh ones, and bugs that are planted in their rules."""

from __future__ import annotations

import asyncio
import os
import random
from collections import Counter

import pytest

from pyalluxio.fuse.ops.files import Files
from pyalluxio.fuse.rules import logs, versions
from pyalluxio.fuse.rules.logs import Log, Mark
from pyalluxio.fuse.rules.versions import AfterLock, Version
from pyalluxio.fuse.write.draft import Draft
from tests.sim.checker import Violation
from tests.sim.cluster import system
from tests.sim.cluster.kernel import FOLDER, Mount
from tests.sim.cluster.mounts import APPENDING, KILLED, MountedCluster

SEEDS_MAX = 60
_add, _note_stored = Log.add, Log.note_stored


def _due_at_once(log: Log, offset: int, count: int, now_s: float, **options: bool) -> None:
    _add(log, offset, count, now_s - logs.DELAY_S, **options)


def _never_overtaken(log: Log, latest: Version) -> None:
    _note_stored(log, latest)
    log.is_overtaken = False


def _forgetting_the_attempt(files: Files) -> None:
    for draft in files._drafts.values():
        if draft._appender is not None:
            log = draft._appender.log
            log.mark, log.unsettled_bytes = Mark(log.mark.writer_id + 1, 0), 0
        draft.resume()


# What is replaced, and a part of the violation that has to follow.
BUGS: dict[str, tuple[system.Change, str]] = {
    "a crash forgets the mark": ((Files, "resume_logs", _forgetting_the_attempt), " [2-9] times"),
    "each write is stored alone": ((Log, "add", _due_at_once), "lost or torn"),
    "no timer": ((Draft, "resume", lambda _: None), "has not reached its reader"),
    "never overtaken": ((Log, "note_stored", _never_overtaken), "were read have changed"),
    "readers do not follow": ((Version, "is_continued_by", lambda *_: False), "follow fails|not reached its reader"),
    "every file is a log": ((Files, "is_log_name", lambda *_: True), "appeared in part"),
    "no draft is blank": ((Draft, "_commit_blank", lambda draft: draft.copy.commit()), "lock file cannot be used"),
    "a lock keeps the old version": ((versions, "after_lock", lambda *_, **__: AfterLock.STAY), "holder reads"),
}
QUICK = ("a lock keeps the old version", "a crash forgets the mark", "every file is a log")


def test_logs_locks_and_whole_files_survive_faults() -> None:
    fresh_count, seen = int(os.environ.get("SEEDS", "0")), Counter[str]()
    for seed in random.sample(range(1 << 30), fresh_count) or (1, 2, 3):
        print(f"seed {seed}")
        cluster = MountedCluster(seed)
        cluster.run()
        seen += cluster.checker.seen
    programs = ("append", "follow", "replace", "read_whole", "increment", "probe_lock")
    assert [what for what in (KILLED, *(f"done: {name}" for name in programs)) if not seen[what]] == []


class _LostCreation(MountedCluster):
    """The workers die when the bucket gets the new log, and another host appends to it."""

    worker_counts = (2,)

    @staticmethod
    def fault_kinds(rng):
        return []

    async def _make_trouble(self):
        self.mounts = [Mount(self, f"host{number}", "CACHE_THROUGH") for number in (1, 2, 3)]
        for mount in self.mounts:
            mount.start()
        self._is_created = asyncio.Event()
        await asyncio.gather(self.append(self.mounts[1], next(self._pids)), self._append_later())
        self.is_calm = True

    async def _append_later(self):
        await self._is_created.wait()
        await self.append(self.mounts[2], next(self._pids))

    def object_changed(self, key):
        super().object_changed(key)
        if key == f"main{FOLDER}/log" and not self._is_created.is_set():
            self._is_created.set()
            for worker in self.workers.values():
                self.after(0, self.faults.kill_worker, worker)


@pytest.mark.parametrize("seed", range(1, 5))
def test_a_log_opens_although_its_creation_may_have_won(seed):
    """The repeated creation finds a file. Nobody knows whose it is, but without O_EXCL that does not matter."""
    (cluster := _LostCreation(seed)).run()
    assert len(cluster._pieces) >= 2, "both hosts have to close the log"


class _LostRotation(_LostCreation):
    """An open log is deleted. The workers die when the bucket gets its successor, and another host appends to that."""

    _is_deleted = False

    async def _make_trouble(self):
        self.mounts = [Mount(self, f"host{number}", "CACHE_THROUGH") for number in (1, 2, 3)]
        for mount in self.mounts:
            mount.start()
        self._is_created = asyncio.Event()
        await asyncio.gather(self._outlast_the_log(), self._append_later())
        self.is_calm = True

    async def _outlast_the_log(self):
        async with await self.mounts[1].open("log", APPENDING, next(self._pids)) as file:
            await self._write_line(file)
            await file.sync()
            await self.mounts[0].unlink("log", next(self._pids))
            self._is_deleted = True
            line = await self._write_line(file)
        self._pieces.append([line])

    def object_changed(self, key):
        if self._is_deleted and self.bucket.content(key) is not None:
            super().object_changed(key)
        else:
            MountedCluster.object_changed(self, key)


@pytest.mark.parametrize("seed", range(1, 5))
def test_a_deleted_log_goes_on_although_its_new_creation_may_have_won(seed):
    """Its close failed with EIO. The line has to be in the new log, once."""
    (cluster := _LostRotation(seed)).run()
    assert len(cluster._pieces) >= 2, "both hosts have to close the log"


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.full) for name in BUGS])
def test_a_bug_is_found(name: str) -> None:
    """A simulator that never fails could be one that never looks."""
    change, violation = BUGS[name]

    def run_seeds() -> None:
        for seed in range(1, SEEDS_MAX):
            print(f"seed {seed}")
            MountedCluster(seed).run()

    with system.changed(change), pytest.raises(Violation, match=violation):
        run_seeds()
