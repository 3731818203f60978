"""The bounds of the files that wait for the rename of their temporary folder."""

from __future__ import annotations

import pytest

from pyalluxio.master.ops import complete_file, rename
from pyalluxio.master.persist import held_files
from pyalluxio.master.persist.held_files import HeldFiles
from pyalluxio.master.persist.persist_queue import PersistQueue
from pyalluxio.master.state.effects import PersistFile
from tests.support.master.mounts import mount
from tests.support.master.namespace import Namespace

WAIT_MS, CAPACITY_BYTES = 1000, 100


class Leader:
    """A namespace with a bucket at /m, and the queue that its held files go to."""

    def __init__(self) -> None:
        self.namespace = Namespace()
        mount(self.namespace, "/m")
        self.queue, self.now_ms, self.ids = PersistQueue(1 << 40), 0, {}
        self.held = HeldFiles(self, self.namespace.store.read, lambda: CAPACITY_BYTES, WAIT_MS)

    def add(self, file_id: int, wait_ms: int = 0) -> None:
        self.queue.add(file_id, self.now_ms, wait_ms)

    def __contains__(self, file_id: int) -> bool:
        return file_id in self.queue

    def write(self, path: str, length_bytes: int = 1) -> None:
        self.ids[path] = self.namespace.completed_file(path, [length_bytes]).file_id
        self.held.add(self.ids[path], self.now_ms)

    def waiting(self) -> list[str]:
        return [path for path, file_id in self.ids.items() if not self.queue.is_due(file_id, self.now_ms)]


def test_only_buckets_gain_from_a_delay() -> None:
    """Folders and HDFS rename in one step, so there the only copy would be at risk for nothing."""
    leader = Leader()
    cases = {"/tmp/f": False, "/f.tmp": False, "/m/tmp/f": True, "/m/f.tmp": True, "/m/attempt/temp.csv": False}
    for path, may_be_held in cases.items():
        file_id = leader.namespace.file(path).file_id
        leader.namespace.run(complete_file.run, complete_file.CompleteFileRequest(path, persistence_wait_ms=0))
        assert leader.namespace.effects == [PersistFile(file_id, 0, may_be_held)]


def test_a_folder_beyond_a_quarter_of_the_cache_is_uploaded_at_once() -> None:
    """Waiting files cannot be evicted, so a large job would fill the cache with them."""
    leader = Leader()
    leader.write("/m/a.tmp/f", 10)
    leader.write("/m/b.tmp/f", 10)
    leader.write("/m/b.tmp/g", 10)
    assert leader.waiting() == ["/m/a.tmp/f"]


def test_the_wait_ends_and_makes_room(monkeypatch: pytest.MonkeyPatch) -> None:
    """The files of a folder that is never renamed must reach the bucket, and must not count forever."""
    monkeypatch.setattr(held_files, "FILES_MAX", 1)
    leader = Leader()
    leader.write("/m/a.tmp/f")
    leader.write("/m/b.tmp/f")
    assert leader.waiting() == ["/m/a.tmp/f"]
    leader.now_ms += WAIT_MS
    leader.write("/m/c.tmp/f", 25)
    assert leader.waiting() == ["/m/c.tmp/f"]


def test_a_file_with_a_temporary_name_waits_for_its_rename_but_only_for_seconds() -> None:
    """Zarr's chunks were uploaded under such names, and copied. But a file may also keep its name."""
    leader = Leader()
    leader.held = HeldFiles(leader, leader.namespace.store.read, lambda: CAPACITY_BYTES, 10 * held_files.FILE_WAIT_MS)
    for path in ("/m/c/0.5f3c.partial", "/m/c/kept.part", "/m/a.tmp/f.tmp"):
        leader.write(path)
    assert leader.waiting() == list(leader.ids)
    leader.namespace.run(rename.run, rename.RenameRequest("/m/c/0.5f3c.partial", "/m/c/0"))
    leader.held.moved(leader.ids["/m/c/0.5f3c.partial"])
    assert leader.waiting() == ["/m/c/kept.part", "/m/a.tmp/f.tmp"]
    leader.now_ms += held_files.FILE_WAIT_MS
    assert leader.waiting() == ["/m/a.tmp/f.tmp"]
