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

from pyalluxio.errors import AlluxioError, FailedPrecondition, UfsAccessDenied
from pyalluxio.master.namespace.calls.overwritten_files import OverwrittenFiles
from pyalluxio.master.ops import older_version, publish, unmount, watches
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.publication_state import Publication
from pyalluxio.master.persist.closer import Closer
from pyalluxio.master.persist.reconciler import Reconciler
from pyalluxio.master.rpc.files.file_service import FileSystemMasterClientService
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.ufs.objects.lost_replies import note_repetition
from tests.sim.checker import Violation, check
from tests.sim.cluster.bucket import LATE_S, SCHEME, SimObjects
from tests.sim.cluster.scripted import Scripted
from tests.sim.cluster.system import changed
from tests.sim.cluster.workload import key_of
from tests.support.scale import IS_FULL

SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(300 if IS_FULL else 20)
FILES = ("/far/w/0", "/far/w/1", "/far/w/2")  # the usual checker does not follow them
CONTENTS = (b"a" * 100, b"b" * 100)
CALLS = {"write": 6, "write_back": 3, "delete": 5, "rename": 3, "drop": 2, "arrive": 6, "wait": 2}
CALLS |= {"give_up_rename": 2, "refuse_deletion": 1, "interrupt_unmount": 1, "redo_directly": 1}
STEPS = 40


class Watched(Scripted):
    """Every write through is repeated. A late request arrives only while its key is watched for certain."""

    def __init__(self, seed):
        super().__init__(Watched._call_at_random)
        self.bucket.has_predictable_hashes = seed % 2 == 0
        self._rng = self.chance(f"watches {seed}")
        self._held = []  # requests, with the times until which they may arrive
        self._late = {}  # by key, what such a request has stored
        self._removed = set()  # keys whose file a user has ever tried to delete or rename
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
        self.bucket.store("far/", b"")
        await admin.fs.mount("/far", f"{SCHEME}://bucket/far")
        await admin.fs.write_bytes("/far/w/kept", b"", write_type="CACHE_THROUGH", recursive=True)
        for _ in range(STEPS):
            (call,) = self._rng.choices(list(CALLS), list(CALLS.values()))
            path, other = self._rng.sample(FILES, 2)
            self._is_private = self._rng.random() < 0.5
            if call in ("delete", "refuse_deletion", "rename", "give_up_rename"):
                self._removed.add(key_of(path))
            self.trace("admin", f"{call} {path} {other}")
            with suppress(AlluxioError):
                await getattr(self, f"_{call}")(admin.fs, path, other)
                self.count(f"done: {call}")
            self._check_late_objects()
        await asyncio.sleep(30)
        for key, found in self._late.items():
            check(self.bucket.objects.get(key) is not found, f"a late request has brought back {key}")
        await admin.fs.list_status("/far/w", sync_interval_ms=0)
        await admin.fs.delete("/far/w", recursive=True, unchecked=True)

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
        await fs.rename(path, other)

    async def _refuse_deletion(self, fs, path, _):
        async def refuse(*_):
            raise UfsAccessDenied("The key may not be deleted.")

        await fs.get_status(path, sync_interval_ms=0)
        with changed(*((SimObjects, name, refuse) for name in _DELETIONS)):
            await fs.delete(path)

    async def _interrupt_unmount(self, fs, path, _):
        """It ends after the chunk that has removed one file."""

        def first_chunk(context, *_):
            remove_inode(context, inode_at(context.tx, path), path)
            yield
            raise FailedPrecondition("Its leader has died, and its client does not repeat it.")

        if (await fs.get_status(path)).is_persisted:
            self._unclaimed |= set(map(key_of, FILES))
            with changed((unmount, "run", first_chunk)):
                await fs.unmount("/far")

    async def _redo_directly(self, fs, path, _):
        """Another program deletes an object, and stores it again once the cluster has noticed that."""
        if (key := key_of(path)) not in self._removed and (await fs.get_status(path)).is_persisted:
            self._unclaimed.add(key)
            data = self.bucket.content(key)
            self.bucket.remove(key)
            await fs.list_status("/far/w", sync_interval_ms=0)
            self.bucket.store(key, data)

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
                await fs.rename(path, other)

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
        await fs.list_status("/far/w", sync_interval_ms=0)


_DELETIONS = ("delete", "delete_unchanged")


def test_a_watch_removes_all_late_objects_and_no_others():
    """The copy of a rename that was given up was deleted, and a deleted file became a new one's older version."""
    seen = Counter()
    for seed in SEEDS:
        print("SEED", seed)
        cluster = Watched(seed)
        cluster.run()
        seen.update(cluster.checker.seen)
    expected = ("done: removal", "fault: rename given up", "done: drop", "done: rename", "done: redo_directly")
    assert "SEED" in os.environ or all(seen[what] for what in expected), seen


async def _nothing(*_):
    return False


@pytest.mark.parametrize(
    ("bug", "symptom"),
    [
        ((Reconciler, "before_copies", _nothing), "a watch deletes the stored file"),
        ((watches, "has_stored_file", lambda *_, **__: False), "a watch deletes the stored file"),
        ((Closer, "suspend_at_files", _nothing), "a watch deletes the stored file"),
        ((Reconciler, "before_steps", _nothing), "has brought back"),
        ((OverwrittenFiles, "_was_late", _nothing), "has brought back"),
        ((Publication, "may_arrive_again", False), "has brought back"),
    ],
)
def test_a_planted_bug_is_found(bug, symptom):
    """A test that never fails could be one that never looks."""
    with changed(bug), pytest.raises(Violation, match=symptom):
        for seed in range(100):
            Watched(seed).run()
