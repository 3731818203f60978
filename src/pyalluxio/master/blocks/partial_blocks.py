"""The blocks of which workers have only some pages.

They are not locations: no client is sent to them, and they count as neither a replica nor a loss. A master knows them
for two purposes only, the cached percentage of a file and the orders to free them.

A partial block may have no record in the journal, so its file's deletion frees nothing by itself. Instead, the leader
checks a file whenever it has changed or a worker has reported pages of it (`BlockMaster.upkeep`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec import Struct

from pyalluxio.ids import BlockId, WorkerId, file_id_of_block
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.id_map import IdMap


class Holder(Struct, eq=False, gc=False):
    """A worker, from one registration to the next or to its loss. Ending it hides all its pages at once."""

    worker_id: WorkerId
    has_ended: bool = False


class HeldPages(Struct, frozen=True, gc=False):
    """What one worker has of one block."""

    holder: Holder
    tier_alias: str
    held_bytes: int


class PartialBlocks:
    """The pages of all workers, by file and block."""

    def __init__(self, on_moved: Callable[[Sequence[int]], None]) -> None:
        """on_moved  gets the blocks whose pages have changed"""
        self._files: IdMap[dict[int, tuple[HeldPages, ...]]] = IdMap()
        self._holders: dict[WorkerId, Holder] = {}
        self._unchecked = BlockIds()  # ids of files
        self._checks_all = False
        self._on_moved = on_moved

    def of(self, block_id: int) -> tuple[HeldPages, ...]:
        """Return what each worker has of a block."""
        blocks = self._files.get(file_id_of_block(BlockId(block_id))) if self._holders else None
        if blocks is None:
            return ()
        return tuple(pages for pages in blocks.get(block_id, ()) if not pages.holder.has_ended)

    def ids(self) -> Iterator[int]:
        """Yield the ids of the blocks; they may be added and removed meanwhile."""
        for file_id in self._files.changing():
            yield from list(self._files.get(file_id) or ())

    def workers_of(self, block_id: int) -> list[WorkerId]:
        return [pages.holder.worker_id for pages in self.of(block_id)]

    def report(self, worker_id: WorkerId, reported: Iterable[tuple[int, str, int]]) -> None:
        """Record (block id, tier alias, bytes) of a worker's blocks; 0 bytes if it no longer has one in part."""
        for block_id, tier_alias, held_bytes in reported:
            held = [pages for pages in self.of(block_id) if pages.holder.worker_id != worker_id]
            if held_bytes > 0:
                held.append(HeldPages(self._holders.setdefault(worker_id, Holder(worker_id)), tier_alias, held_bytes))
                self._unchecked.add(file_id_of_block(BlockId(block_id)))
            self._set(block_id, tuple(held))
            self._on_moved((block_id,))

    def drop_worker(self, worker_id: WorkerId) -> bool:
        """Forget all pages of a worker; return whether it had reported any. `due_blocks` frees their memory."""
        holder = self._holders.pop(worker_id, None)
        if holder is not None:
            holder.has_ended = self._checks_all = True
        return holder is not None

    def files_changed(self, file_ids: Iterable[int]) -> None:
        if self._files:
            self._unchecked.update(file_id for file_id in file_ids if file_id in self._files)

    def check_all(self) -> None:
        """Have all files checked, since changes may have been missed."""
        self._checks_all = True

    def due_blocks(self) -> Iterator[int]:
        """Yield the blocks whose files have to be checked; other calls may run in between."""
        unchecked, self._unchecked = self._unchecked, BlockIds()
        file_ids, self._checks_all = self._files.changing() if self._checks_all else unchecked, False
        for file_id in file_ids:
            for block_id in list(self._files.get(file_id) or ()):
                self._set(block_id, held := self.of(block_id))
                if not held:
                    self._on_moved((block_id,))
                yield block_id

    def _set(self, block_id: int, held: tuple[HeldPages, ...]) -> None:
        file_id = file_id_of_block(BlockId(block_id))
        blocks = self._files.get(file_id) or {}
        if held:
            blocks[block_id] = held
        else:
            blocks.pop(block_id, None)
        if blocks:
            self._files[file_id] = blocks
        else:
            self._files.pop(file_id)
