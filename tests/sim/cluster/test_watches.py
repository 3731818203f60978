"""Random calls at watched keys, with so few contents that objects are often equal. Only late objects may be removed.

SEED=17 bin/test tests/sim/cluster/test_watches.py        one seed again

The other runs give each write its own bytes, never give up a rename, and have no private files.
"""

from __future__ import annotations

import asyncio
import os
from collections import Counter
from contextlib import suppress

import pytest

from pyalluxio.errors import AlluxioError, UfsAccessDenied
from pyalluxio.master.namespace.calls.overwritten_files import OverwrittenFiles
from pyalluxio.master.ops import older_version, publish
from pyalluxio.master.ops.publication_state import Publication
from pyalluxio.master.persist import reconciler
from pyalluxio.master.persist.reconciler import Reconciler
from pyalluxio.master.rpc.files.file_service import FileSystemMasterClientService
from pyalluxio.ufs.objects.lost_replies import note_repetition
from tests.sim.checker import Violation, check
from tests.sim.cluster.bucket import LATE_S, SimObjects
from tests.sim.cluster.scripted import Scripted
from tests.sim.cluster.system import changed
from tests.sim.cluster.workload import key_of
from tests.support.scale import IS_FULL

SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(300 if IS_FULL else 20)
FILES = ("/w/0", "/w/1", "/w/2")  # the usual checker does not follow them
CONTENTS = (b"a" * 100, b"b" * 100)
CALLS = {"write": 6, "write_back": 3, "delete": 5, "rename": 3, "give_up_rename": 2, "drop": 2, "arrive": 6, "wait": 2}
STEPS = 40


class Watched(Scripted):
    """Every write through is repeated. A late request arrives only while its key is watched for certain."""

    def __init__(self, seed):
        super().__init__(Watched._call_at_random)
        self.bucket.has_predictable_hashes = seed % 2 == 0
        self._rng = self.chance(f"watches {seed}")
        self._held = []  # requests, with the times until which they may arrive
        self._late = {}  # by key, what such a request has stored
        self._unclaimed = set()  # keys that may be left to their objects

    def is_file(self, key):
        return super().is_file(key) or key in map(key_of, FILES)

    def run(self):
        delete = Reconciler._delete

        async def delete_checked(leader, publication, found):
            key = key_of(publication.entry.path)
            is_late = self.bucket.objects.get(key) is self._late.get(key)
            self.guarded(check, is_late or not publication.is_watch, f"a watch deletes the stored file {key}")
            self.count("done: removal")
            await delete(leader, publication, found)

        with changed((Reconciler, "_delete", delete_checked), (publish, "is_private", lambda *_: self._is_private)):
            super().run()

    async def _call_at_random(self, admin):
        await admin.fs.write_bytes("/w/kept", b"", write_type="CACHE_THROUGH", recursive=True)
        for _ in range(STEPS):
            (call,) = self._rng.choices(list(CALLS), list(CALLS.values()))
            path, other = self._rng.sample(FILES, 2)
            self._is_private = self._rng.random() < 0.5
            self.trace("admin", f"{call} {path} {other}")
            with suppress(AlluxioError):
                await getattr(self, f"_{call}")(admin.fs, path, other)
                self.count(f"done: {call}")
            self._check_late_objects()
        await asyncio.sleep(30)
        for key, found in self._late.items():
            check(self.bucket.objects.get(key) is not found, f"a late request has brought back {key}")
        await admin.fs.list_status("/w", sync_interval_ms=0)
        await admin.fs.delete("/w", recursive=True, unchecked=True)

    def _check_late_objects(self):
        for path in FILES:
            inode, key = self.data_checker.inode(path), key_of(path)
            if inode is not None and key in self._late and self.bucket.objects.get(key) is self._late[key]:
                check(not older_version.is_stored(inode), f"a late request has brought back {key}")

    async def _write(self, fs, path, _):
        async def upload(store):
            self._held.append((store, self.now_s + LATE_S))
            note_repetition()
            return await self.bucket.request(store)

        with changed((self.bucket, "upload", upload)):
            await fs.write_bytes(path, self._rng.choice(CONTENTS), write_type="CACHE_THROUGH", overwrite=True)

    async def _write_back(self, fs, path, _):
        options = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 86_400_000}
        # Once the age of a missing name has run out, the leader looks for a version that the file has replaced.
        with changed(*[(FileSystemMasterClientService, "_is_free", lambda *_: False)][: self._rng.randint(0, 1)]):
            await fs.write_bytes(path, self._rng.choice(CONTENTS), overwrite=True, **options)
        await asyncio.sleep(0.1)

    async def _delete(self, fs, path, _):
        await fs.delete(path)
        self._unclaimed.discard(key_of(path))

    async def _drop(self, fs, path, _):
        if (await fs.get_status(path)).is_persisted:
            self._unclaimed.add(key_of(path))
            await fs.delete(path, alluxio_only=True)

    async def _rename(self, fs, path, other):
        try:
            await fs.rename(path, other)
        except AlluxioError:
            if key_of(path) in self._unclaimed:  # it may have begun, and suspended the watches until the next look
                await asyncio.sleep(1.5)
            raise

    async def _give_up_rename(self, fs, path, other):
        """The bucket deletes the source, and reports a refusal."""

        def refusing(usual):
            async def delete(objects, what):
                result = await usual(objects, what)
                if key_of(path) not in self.bucket.objects and key_of(other) in self.bucket.objects:
                    self._unclaimed |= {key_of(path), key_of(other)}
                    self.count("fault: rename given up")
                    raise UfsAccessDenied("One of the keys may not be deleted.")
                return result

            return delete

        if (await fs.get_status(path)).is_persisted and not await fs.exists(other):
            with changed(*((SimObjects, name, refusing(getattr(SimObjects, name))) for name in _DELETIONS)):
                await self._rename(fs, path, other)

    async def _arrive(self, *_):
        self._held = [(store, until_s) for store, until_s in self._held if self.now_s < until_s]
        for store, _ in self._held:
            if store.key not in {*self.bucket.objects, *self._unclaimed} and self._rng.random() < 0.7:
                store()
                self._late[store.key] = self.bucket.objects[store.key]

    async def _wait(self, fs, *_):
        if self._rng.random() < 0.3:
            self.kill_leader()
        await asyncio.sleep(4)
        await fs.list_status("/w", sync_interval_ms=0)


_DELETIONS = ("delete", "delete_unchanged")


def test_a_watch_removes_all_late_objects_and_no_others():
    """The copy of a rename that was given up was deleted, and a deleted file became a new one's older version."""
    seen = Counter()
    for seed in SEEDS:
        print("SEED", seed)
        cluster = Watched(seed)
        cluster.run()
        seen.update(cluster.checker.seen)
    expected = ("done: removal", "fault: rename given up", "done: drop", "done: rename", "done: write_back")
    assert "SEED" in os.environ or all(seen[what] for what in expected), seen


async def _nothing(*_):
    return False


@pytest.mark.parametrize(
    ("bug", "symptom"),
    [
        ((Reconciler, "before_copies", _nothing), "a watch deletes the stored file"),
        ((reconciler, "_has_stored_file", lambda *_: False), "a watch deletes the stored file"),
        ((OverwrittenFiles, "_was_late", _nothing), "has brought back"),
        ((Publication, "may_arrive_again", False), "has brought back"),
    ],
)
def test_a_planted_bug_is_found(bug, symptom):
    """A test that never fails could be one that never looks."""
    with changed(bug), pytest.raises(Violation, match=symptom):
        for seed in range(100):
            Watched(seed).run()
