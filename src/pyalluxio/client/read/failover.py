"""The one loop that reads a range of a block, and fails over from one source to the next.

Rule 1: the next source continues at the byte where the last one failed, so the caller gets no byte twice.
Rule 2: `policy.after_failure` decides whether an error ends the read, selects the next source, or calls for a pause.
Rule 3: the retry policy's deadline counts from the last progress, so a long read survives any number of restarts.
Rule 4: only a source's own errors count against it. Neither a cancelled read nor a failure of the caller does.
Rule 5: a late source may be overtaken by a detour, which then replaces it. A detour only saves time: if it fails, the
        read goes on with the usual source.

Sequential reads, positioned reads and the master's block copier differ only in their `Sources`, and in how long they
keep a `BlockRead`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any

from pyalluxio.client.policy import NextStep, after_failure
from pyalluxio.client.read.block_sources import NOTHING, BlockSource, UnusableFile
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError, BlockHasNoCopy, DownloadDamaged, LoginRefused, Status
from pyalluxio.hedging.waits import Overtaken

if TYPE_CHECKING:
    from pyalluxio.client.file_info import BlockInfo
    from pyalluxio.concurrency.retry import Retry


class Sources(ABC):
    """Knows where blocks are, and which places have failed. Concurrent reads may share one."""

    def __init__(self) -> None:
        self.failed: set[Any] = set()  # names of sources
        self.last_error: AlluxioError | None = None
        self.damage = ""  # why the bytes that were read so far may be wrong; no further read succeeds

    @abstractmethod
    async def choose(self, read: BlockRead) -> BlockSource:
        """Return a source for the rest of a read, not yet opened. Raises an AlluxioError if there is none."""

    @abstractmethod
    def has_other_replica(self, block: BlockInfo, source: BlockSource) -> bool:
        """Return whether a place other than `source` stores the block, and has not failed."""

    async def release(self, read: BlockRead, source: BlockSource) -> None:
        """Close a source that has not failed."""
        await source.close()

    def has_got_inode(self, read: BlockRead) -> bool:
        """Return whether all workers can look the file up now, while only its owner could when a source was chosen."""
        return False

    async def check_version(self, error: AlluxioError, block: BlockInfo, *, is_last: bool) -> BlockInfo:
        """Raise a better error than that of a source whose block ended early, if the file has changed.

        is_last   no other place stores the block, so the read ends with this error
        Returns:  the block as it is now. It has another id if the master had forgotten the file.
        """
        return block

    def new_retry(self) -> Retry | None:
        """Return the bounds for `pause`, or None if a read ends as soon as every source has failed."""
        return None

    async def pause(self, retry: Retry, error: AlluxioError) -> None:
        """Wait, and then give all sources another chance. Raises the error of the read if it is time to give up."""
        raise error


class BlockRead:
    """The bytes from `offset` to `end` of one block, in order. One task uses it, and ends it by `close` or `abort`.

    is_positioned  the caller reads this range alone, and not the file in order
    is_optional    the source is opened for bytes that may never be needed, so it is left instead of hedged
    is_window      `end` limits what a worker fetches from the storage for it; see `read_ahead`
    """

    __slots__ = (
        "_pending",
        "_sources",
        "block",
        "end",
        "is_optional",
        "is_positioned",
        "is_window",
        "may_detour",
        "may_open_file",
        "offset",
        "source",
        "was_owned",
    )

    def __init__(
        self, sources: Sources, block: BlockInfo, offset: int, end: int, *, is_positioned: bool = False
    ) -> None:
        self._sources = sources
        self.was_owned = False  # its file, when the latest source was chosen
        self.block = block
        self.offset = offset  # of the next byte that the caller gets
        self.end = end
        self.is_positioned = is_positioned
        self.is_optional = self.is_window = False
        self.may_detour = True
        self.may_open_file = True
        self.source: BlockSource | None = None
        self._pending = NOTHING  # received, and not yet returned

    @property
    def is_done(self) -> bool:
        """Whether the caller has got the whole range."""
        return self.offset == self.end

    async def open(self) -> None:
        """Open a source that works, without waiting for its bytes. Reading does this, too."""
        await self._receive(0)

    async def open_only(self, source: BlockSource) -> None:
        """Open this source, and raise its error instead of failing over. For bytes that may never be needed."""
        self.is_optional = True
        try:
            await source.open()
        finally:
            self.is_optional = False
        self.source = source

    def continue_with(self, source: BlockSource, data: memoryview) -> None:
        """Take over a hedge that has won, and its first bytes."""
        self.source, self._pending = source, data[: self.end - self.offset]

    async def read(self, size_max: int) -> memoryview:
        """Return the next 1 to `size_max` bytes; the read must not be done."""
        if not self._pending:
            await self._receive(min(size_max, self.end - self.offset))
        return self._take(size_max)

    async def read_into(self, view: memoryview) -> int:
        """Fill `view`, or as much of it as the range has left; return the number of bytes."""
        count, done = min(len(view), self.end - self.offset), 0
        while done < count:
            if self._pending:
                piece = self._take(count - done)
                view[done : done + len(piece)] = piece
                done += len(piece)
            else:
                done += await self._receive(count - done, view[done:count])
        return count

    async def close(self) -> None:
        """Release the source, at the end of the range or before it."""
        source, self.source, self._pending = self.source, None, NOTHING
        if source is not None:
            await self._sources.release(self, source)

    async def abort(self) -> None:
        """Release the source at once. A later read chooses one again."""
        source, self.source, self._pending = self.source, None, NOTHING
        if source is not None:
            await source.abort()

    def _take(self, size_max: int) -> memoryview:
        piece, self._pending = self._pending[:size_max], self._pending[size_max:]
        self.offset += len(piece)
        return piece

    async def _receive(self, size: int, view: memoryview | None = None) -> int:
        """Get the next bytes from any source that works, or only open one if `size` is 0.

        Returns:  how many bytes the source wrote straight into `view`; with 0, the bytes are in `_pending`.
        """
        sources = self._sources
        retry = sources.new_retry()
        while True:
            if sources.damage:  # the error of a read ahead may not have reached the program
                raise DownloadDamaged(sources.damage)
            source, had_failed = self.source, False
            try:
                if source is None:
                    source = self.source = await sources.choose(self)
                    had_failed = source.name in sources.failed
                    await source.open()
                if not size:
                    return 0
                if view is not None and source.fills_buffers and (count := await source.read_into(view)):
                    self.offset += count
                    return count
                if (view is None or not source.fills_buffers) and (data := await source.read(size)):
                    self._pending = data[: self.end - self.offset]
                    return 0
                await self.abort()  # the source was closed without any fault
            except Overtaken as overtaken:
                self.continue_with(*overtaken.result)
                assert source is not None, "only a source's waits are hedged"
                await source.abort()
                return 0
            except UnusableFile:
                await self.abort()
                self.may_open_file = False
            except AlluxioError as error:
                await self.abort()
                await self._recover(error, source, retry, had_failed=had_failed)
            except BaseException:
                await self.abort()
                raise

    async def _recover(
        self, error: AlluxioError, source: BlockSource | None, retry: Retry | None, *, had_failed: bool
    ) -> None:
        """Return when the next source may be chosen, or raise the error of the read.

        source      the one that failed; None if none could be chosen
        had_failed  it had failed before it was chosen, so there was no better one
        """
        sources = self._sources
        if isinstance(error, DownloadDamaged):
            sources.damage = str(error)
            raise error
        if source is not None and source.is_detour:
            self.may_detour = False
            return
        if isinstance(error, (LoginRefused, *FINAL_IN_STORAGE)):  # every worker asks the same master and storage
            raise error
        if source is not None and error.status is Status.OUT_OF_RANGE:
            before, is_last = self.block, not sources.has_other_replica(self.block, source)
            self.block = await sources.check_version(error, before, is_last=is_last)
            if self.block.block_id != before.block_id or sources.has_got_inode(self):
                return
        step = after_failure(
            error.status,
            was_last_resort=source is None or had_failed,
            has_other_replica=source is not None and sources.has_other_replica(self.block, source),
        )
        if step is NextStep.GIVE_UP:
            raise error
        if source is not None:
            sources.failed.add(source.name)
            sources.last_error = error.with_traceback(None)  # its frames would keep the caller's buffer exported
        elif sources.failed and sources.last_error is not None and not isinstance(error, BlockHasNoCopy):
            error = sources.last_error  # it says more than that no source is left
        if step is NextStep.PAUSE:
            if retry is None:
                raise error
            await sources.pause(retry, error)
            self.may_open_file = True
