"""The master of one process life: the real pipeline and namespace operations over the sorted-dict store.

Answers that no commit has confirmed (reads, refusals) need a lease or a ReadIndex taken after the state was looked at.
"""

from __future__ import annotations

import asyncio
import random
from typing import TYPE_CHECKING, Any

from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.ids import Index
from pyalluxio.journal.entries import OperationId, XAttrStrategy
from pyalluxio.journal.node import LogPosition
from pyalluxio.master.commit.path_locks import PathLocks
from pyalluxio.master.commit.pipeline import Pipeline
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.operations import FileSystemMaster, settings_of
from pyalluxio.master.ops import bootstrap, create_directory, create_file, get_status, list_status, rename
from pyalluxio.master.ops import set_attribute as set_attribute_op
from pyalluxio.master.ops.changes import Operation, Planned
from pyalluxio.master.ops.create_directory import CreateDirectoryRequest
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.list_status import ListRequest
from pyalluxio.master.ops.pin_ledger import PinLedger
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.set_attribute import SetAttributeRequest
from pyalluxio.master.rpc.files.reply_cache import ReplyCache
from pyalluxio.wire.auth.groups import GroupMapping
from tests.sim.disk import Crash
from tests.support.configuration import conf_of

if TYPE_CHECKING:
    from tests.sim.member import Member

USER = "alluxio"
CONF = conf_of({"alluxio.master.hostname": "sim", "alluxio.master.mount.table.root.ufs": "/sim"}, role="master")


class Locations:
    """No workers: blocks are nowhere."""

    def locations(self, block_id: int) -> tuple[()]:
        return ()

    def partly_cached(self, block_id: int) -> tuple[int, int]:
        return 0, 0

    def in_safe_mode(self, now_ms: int) -> bool:
        return False

    def adopt(self, block_ids: Any) -> None:
        pass

    def may_lack_some(self, now_ms: int) -> bool:
        return False

    def drop(self, block_ids: Any) -> None:
        pass


class SimMaster:
    """Serves the calls of simulated clients."""

    def __init__(self, member: Member, rng: random.Random) -> None:
        self.member = member
        locks = PathLocks()
        self.version = 0
        self.pipeline = self.new_pipeline(locks)
        groups = GroupMapping(resolve=lambda user: (user,), monotonic_s=member.monotonic_s)
        self.file_system = FileSystemMaster(
            CONF,
            settings_of(CONF, PinLedger(lambda: 0, 1.0, 1.0, is_always_on=False), lambda inode_id: None),
            member.store,
            self.pipeline,
            locks,
            Locations(),
            groups,
            member,
            USER,
            rng,
            recalls=Recalls(member.store, member.monotonic_s, lambda: None),
            choose_container=lambda path, draw: draw(),
            on_listed=lambda folder, span, recursive: None,
            had_calls=lambda: False,
        )
        self.replies = ReplyCache(lambda: self.version, monotonic_s=member.monotonic_s)

    def new_pipeline(self, locks: PathLocks) -> Pipeline:
        member = self.member
        return Pipeline(
            member.store,
            self,
            locks,
            on_proposal=lambda tx: None,
            on_commit=self._committed,
            on_fatal=self._failed,
            on_leading=self._leading,
            monotonic_s=member.monotonic_s,
        )

    @property
    def _is_running(self) -> bool:
        """Whether the process has not ended; a store that failed is tried again by a timer that does not know."""
        return self.member.is_alive and self.member.master is self

    def _failed(self, error: BaseException) -> None:
        if isinstance(error, Crash):
            self.member.crashed_at_write()
        elif self._is_running:
            self.member.sim.fail(error, self.member.id)

    @property
    def applied_index(self) -> Index:
        return self.pipeline.applied_index

    def restored(self) -> None:
        """The store holds another state now."""
        self.pipeline.restored()
        self.version += 1

    # --- the journal, as the pipeline sees it ----------------------------------------------------------------------

    def propose(self, data: bytes, *, makes_room: bool = False) -> asyncio.Future[LogPosition]:
        return self.member.node.propose(data, makes_room=makes_room)

    def applied(self, index: Index) -> None:
        if self._is_running:
            self.member.node.applied(index)

    def state_failing(self, why: str) -> None:
        if self._is_running:
            self.member.node.state_failing(why)

    def has_lease(self) -> bool:
        return self.member.node.has_lease()

    def read_index(self) -> asyncio.Future[Index]:
        return self.member.node.read_index()

    # --- leadership ------------------------------------------------------------------------------------------------

    def _leading(self, leads: bool) -> None:
        self.file_system.reset_ids()
        if leads:
            self.member.spawn(self._begin_to_serve())
        else:
            self.file_system.is_serving = False

    async def _begin_to_serve(self) -> None:
        try:
            await self.pipeline.submit(lambda batch: bootstrap.run(self.file_system.context_of(batch), "cluster"))
        except AlluxioError:
            return
        self.file_system.is_serving = True

    def _committed(self, entries: Any, changed: frozenset[int], effects: Any, led: bool) -> None:
        self.version += 1

    # --- calls -----------------------------------------------------------------------------------------------------

    async def call(self, kind: str, arguments: tuple[Any, ...], operation_id: OperationId | None) -> Any:
        """Run one call to its end.

        Raises:  errors of the namespace, confirmed like any other answer; NotLeader, Unavailable and the like.
        """
        self.file_system.check_serving()
        try:
            result = await self._run(kind, arguments, operation_id)
        except NotLeader:
            raise
        except AlluxioError:
            await self.confirm_leadership()
            raise
        if kind in ("status", "list"):
            await self.confirm_leadership()
        return result

    async def confirm_leadership(self) -> None:
        """Return once it is certain that no other member led when the state was read.

        Raises:  NotLeader; Unavailable.
        """
        if self.pipeline.confirmation.holds():
            self.member.sim.checker.relies_on_lease(self.member)
            return
        self.member.sim.checker.count("read by heartbeats")
        await self.pipeline.confirmation.wait()

    async def _run(self, kind: str, arguments: tuple[Any, ...], operation_id: OperationId | None) -> Any:
        master = self.file_system
        if kind == "status":
            return self._status(*arguments)
        if kind == "list":
            with master.view() as context:
                page = list_status.page(context, ListRequest(*arguments))
            return tuple(sorted(info.name for info in page.infos))
        if kind == "set":
            path, value = arguments
            wanted = SetAttributeRequest(
                path, xattr={"v": value}, xattr_strategy=XAttrStrategy.TRUNCATE, operation_id=operation_id
            )
            operation = Operation(set_attribute_op.plan_in_pages, set_attribute_op.run, is_long=True)
            await master.write_planned(Planned(None, (path,), operation, wanted))
        elif kind == "delete":
            asked = DeleteRequest(arguments[0], recursive=arguments[1], operation_id=operation_id)
            await master.delete(None, asked)
        else:
            module, request = _request(kind, arguments, operation_id)
            paths = (request.path, request.new_path) if kind == "rename" else (request.path,)
            await master.write_planned(Planned(None, paths, Operation(module.plan, module.run), request))
        return None

    def _status(self, path: str) -> tuple[int, bool, bytes]:
        known = self.replies.get(path)
        if known is not None:
            return known  # type: ignore[return-value]
        with self.file_system.view() as context:
            info = get_status.run(context, path)
        value = (info.file_id, info.is_directory, (info.xattr or {}).get("v", b""))
        self.replies.put(path, value)  # type: ignore[arg-type]
        return value


def _request(kind: str, arguments: tuple[Any, ...], operation_id: OperationId | None) -> tuple[Any, Any]:
    if kind == "create":
        return create_file, CreateFileRequest(
            arguments[0],
            recursive=arguments[1],
            mode=0o644,
            block_size_bytes=1 << 20,
            operation_id=operation_id,
            replication_max=-1,
        )
    if kind == "mkdir":
        return create_directory, CreateDirectoryRequest(
            arguments[0], mode=0o755, allow_exists=arguments[1], operation_id=operation_id
        )
    assert kind == "rename", kind
    return rename, RenameRequest(*arguments, operation_id=operation_id)
