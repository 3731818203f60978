"""Closes publications, in the journal and in the leader's memory, and leaves watches where a request may still arrive.

`ops/publication_state.py` says what a watch does; `reconciler.py` looks at its key like at that of any publication.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from pyalluxio.errors import DiskFull
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import publish, watches
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Publication, State
from pyalluxio.master.ops.ufs_steps import DeleteDirectory, DeleteFile, Rename, UfsStep
from pyalluxio.master.state import features
from pyalluxio.master.state.tx import PUBLICATIONS


class Closer:
    """Ends the publications of one master.

    looks_max  after so many looks at its key, no request of a publication is expected any more
    on_idle    gets each path whose last publication has ended
    """

    def __init__(self, master: FileSystemMaster, looks_max: int, on_idle: Callable[[str], None]) -> None:
        self._master = master
        self._published = master.published
        self._looks_max = looks_max
        self._on_idle = on_idle

    async def close(self, publications: list[Publication]) -> None:
        """Close publications without leaving watches."""

        def close(context: OpContext) -> None:
            for each in publications:
                publish.close(context, each.key)

        if publications:
            await self._master.write(None, close)
            self.ended(*publications)

    def end_written(self, context: OpContext, publication: Publication, found: FoundStatus | None) -> None:
        """Like `end`, for a write that has succeeded. Its failed attempts no longer have a reason to stay.

        found  what the key has; None will do if the file at its path knows that
        """
        entry = publication.entry
        repeated = [each for each in self._published.at(entry.path) if each.entry.digest == entry.digest]
        publish.spare(context, repeated, is_spared=False)
        for each in repeated:
            is_retried = (each.entry.file_id, each.state) == (entry.file_id, State.UNKNOWN)
            is_retried = is_retried and self._may_follow(context, each)
            if each is not publication and (each.is_watch or is_retried or self._is_only_watching(context, each)):
                self.end(context, each, found, entry.file_id)
        self.end(context, publication, found, entry.file_id)

    def end(self, context: OpContext, publication: Publication, found: FoundStatus | None, written_id: int) -> None:
        """Close a publication in the journal, and leave a watch if a request may follow. Call `ended` afterwards."""
        entry = publication.entry
        if self._may_follow(context, publication):
            is_final = watches.has_stored_file(context, publication) or watches.is_unclaimed(context, entry, found)
            watches.begin(context, entry, is_final=is_final, written_id=written_id)
        else:
            publish.close(context, publication.key)

    def ended(self, *publications: Publication) -> None:
        """Forget publications that have left the journal, and take over the watches that their commit has begun."""
        closed = dict.fromkeys(publications)
        paths = dict.fromkeys(each.entry.path for each in closed)
        with self._master.view() as context:
            for each in closed | dict.fromkeys(each for path in paths for each in self._published.at(path)):
                watch = context.tx.get(PUBLICATIONS, watches.key_of(each.entry))
                if watch is not None and each.is_watch:
                    each.entry = watch
                    continue
                is_replaced = watch and each.state is State.UNKNOWN and context.tx.get(PUBLICATIONS, each.key) is None
                if each in closed or is_replaced:
                    each.state = State.CLOSED
                    self._published.remove(each)
                    if watch is not None:
                        self._published.add(Publication(watch))
        for path in paths:
            if not self._published.at(path):
                self._on_idle(path)

    def _may_follow(self, context: ReadContext, publication: Publication) -> bool:
        entry = publication.entry
        is_expected = publication.may_arrive_again and publication.look_count < self._looks_max
        if not (is_expected and features.is_on(context.tx, features.Feature.EXTENSIONS)):
            return False
        has_its_mount = context.mounts.mount_of(entry.path).mount_id == entry.mount_id
        return has_its_mount and self._master.under_storages.of_mount(entry.mount_id).is_object_store

    def _is_only_watching(self, context: ReadContext, attempt: Publication) -> bool:
        is_failed = attempt.state is State.UNKNOWN and not attempt.is_watch
        return is_failed and self._may_follow(context, attempt) and watches.has_lost_its_file(context, attempt.entry)

    # --- before a user's change --------------------------------------------------------------------------------------

    async def arm(self, steps: Sequence[UfsStep]) -> None:
        """Let watches delete late objects from now on, if these steps remove the objects of their files."""
        emptied = [step.path for step in steps if isinstance(step, DeleteDirectory) and not step.was_empty]
        removed = [step.path for step in steps if isinstance(step, DeleteFile | Rename)]
        with self._master.view() as context:
            of_files = [
                each for each in self._published.below(removed) if watches.has_stored_file(context, each, is_whole=True)
            ]
        found = dict.fromkeys((*of_files, *self._published.below(emptied)))
        with suppress(DiskFull):  # deletions must work while the masters' disks are full
            await self._watch([each for each in found if each.is_watch and each.entry.is_final], is_final=False)

    async def suspend_at_files(self, lock: PathLock) -> None:
        """Like `suspend`, for the publications that a lock covers and whose paths have stored files."""
        with self._master.view() as context:
            at_files = [each for each in self._published.below(lock.paths) if watches.has_stored_file(context, each)]
        await self.suspend(at_files)

    async def suspend(self, publications: Iterable[Publication]) -> None:
        """Turn publications into final watches: the caller may leave objects at their keys without a file."""
        with self._master.view() as context:
            deleting = [
                each
                for each in publications
                if not each.entry.is_final and (each.is_watch or self._is_only_watching(context, each))
            ]
        await self._watch(deleting, is_final=True)

    async def _watch(self, publications: list[Publication], *, is_final: bool) -> None:
        def begin(context: OpContext) -> None:
            for each in publications:
                watches.begin(context, each.entry, is_final=is_final)

        if publications:
            await self._master.write(None, begin)
            self.ended(*publications)
