"""Calls to the leading master: one retry loop around every RPC, and one method for each that a client needs.

A channel is kept per leader and used by all callers. When the leader changes, the old channel is closed after its
last call has ended, since closing it earlier would cancel the calls of others. Nothing waits for that: hanging up on a
dead master takes a second.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from pyalluxio.client import file_info as info
from pyalluxio.client.masters.leader import META_MASTER, LeaderFinder, is_unreachable
from pyalluxio.client.masters.outage import Outage, Search
from pyalluxio.client.masters.percentages import with_percentages
from pyalluxio.client.masters.worker_list import WorkerList
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import JITTER, LOOK_MAX_MS, Retry, RetryPolicy, look_ms, now_s
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import (
    AlluxioError,
    ConnectionDropped,
    DeadlineExceeded,
    FileDoesNotExist,
    MethodNotFound,
    NoLeader,
    NotFound,
    Status,
    Unavailable,
    Unimplemented,
)
from pyalluxio.path import has_prefix
from pyalluxio.runtime.forks import cached_property
from pyalluxio.schemes import is_bucket
from pyalluxio.wire import hidden_keys
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.methods import Method, method

if TYPE_CHECKING:
    from pyalluxio.client.key_page import Page
    from pyalluxio.client.masters.patience import Patience
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

FILES = "alluxio.grpc.file.FileSystemMasterClientService"
JOBS = "alluxio.grpc.job.JobMasterClientService"
REASON_TIMEOUT_S = 2.0
BLOCKS = "alluxio.grpc.block.BlockMasterClientService"
CONFIGURATION = "alluxio.grpc.meta.MetaMasterConfigurationService"

CHANGES_NOTHING = frozenset(
    {
        "CheckAccess",
        "CheckConsistency",
        "Exists",
        "GetFilePath",
        "GetJobProgress",
        "GetMountTable",
        "GetStateLockHolders",
        "GetStatus",
        "GetSyncPathList",
        "GetSyncProgress",
        "ListStatusPartial",
        "NeedsSync",
        "ReverseResolve",
    }
)
_READS = CHANGES_NOTHING | {"GetBlockInfo", "GetConfiguration", "GetDeletedFile", "GetWorkerInfoList", "ListStatus"}

# Official clients set no deadline; a recursive delete may take minutes. Keepalive finds dead masters much earlier.
CALL_DEADLINE_S = 600.0
# These take a request for each object of a tree; see `wire/bucket_waits.py`.
_LONG_IN_BUCKETS = frozenset({"Rename", "Remove"})
MOUNTS_TIMEOUT_S = 30.0

# A leader that was paused or cut off answers nothing and breaks no connection, so keepalive takes a minute to notice.
# The other masters know within a second or two: a call without an answer for this long asks them. A leader that answers
# that question itself is only busy with the call, and is asked less and less often; without a leader, soon again.
SUSPECT_AFTER_S = 1.0
SUSPECT_AGAIN_MAX_S = 10.0


class OwnChanges:
    """Numbers the changes that this process makes to any namespace. A cached status is valid until the next one.

    All clients of the process share the numbers: one thread may list a folder, another replace a file in it, and the
    first one then read that file.
    """

    latest: ClassVar[int] = 0
    _numbers: ClassVar[itertools.count[int]] = itertools.count(1)

    @classmethod
    def record(cls) -> None:
        """Record that this process has changed something, or may have."""
        cls.latest = next(cls._numbers)


class _Lease:
    """A channel, the number of calls on it, and when one has last succeeded."""

    __slots__ = ("answered_s", "channel", "users")

    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        self.users = 0
        self.answered_s = float("-inf")


class MasterClient:
    """The leading master's services; safe for many tasks of one event loop."""

    def __init__(
        self,
        finder: LeaderFinder,
        options: ChannelOptions,
        policy: RetryPolicy | None = None,
        *,
        clock: Callable[[], float] = now_s,
        chance: random.Random | None = None,
        suspect_after_s: float = SUSPECT_AFTER_S,
        outage: Outage | None = None,
        patience: Patience | None = None,
    ) -> None:
        self.patience = patience  # None: this is a command or a server
        self.suspect_after_s = suspect_after_s
        self.finder = finder
        # Whether the leader of the last creation passes them on to new versions of a file; None before the first one.
        self.keeps_permissions: bool | None = None
        self.policy = policy or RetryPolicy()
        self._options = options
        self._clock = clock
        self.outage = outage or Outage(clock)
        self._chance = chance or JITTER
        self._lease: _Lease | None = None
        # Of earlier leaders: those with calls under way, and the tasks that close the idle ones.
        self._retired: set[_Lease] = set()
        self._closing = BackgroundTasks()
        self._is_closed = False
        self.answer_count = 0  # of calls that have succeeded

    @classmethod
    def of(
        cls,
        configuration: Configuration,
        addresses: Sequence[str],
        options: ChannelOptions,
        *,
        unreachable_max_ms: int | None = None,
        outage: Outage | None = None,
        service: str = META_MASTER,
        patience: Patience | None = None,
    ) -> MasterClient:
        """Return a client of the masters at `addresses` with the retry bounds of the configuration.

        service   one that they have, by which the leader is found
        """
        policy = RetryPolicy(
            base_ms=configuration.duration_ms("alluxio.user.rpc.retry.base.sleep"),
            sleep_max_ms=configuration.duration_ms("alluxio.user.rpc.retry.max.sleep"),
            duration_max_ms=configuration.duration_ms("alluxio.user.rpc.retry.max.duration"),
            unreachable_max_ms=unreachable_max_ms,
        )
        finder = LeaderFinder.of(configuration, addresses, options, service)
        return cls(finder, options, policy, outage=outage, patience=patience)

    async def close(self) -> None:
        """Hang up; calls in flight end."""
        self._is_closed = True
        leases, self._lease = [*self._retired, *filter(None, (self._lease,))], None
        self._retired.clear()
        for lease in leases:
            self._hang_up(lease)
        try:
            await asyncio.gather(*self._closing)
        finally:
            await self.finder.close()

    @property
    def needs_token(self) -> bool:
        """Whether the next call has to log in with a token, for example because the last one has expired."""
        return self._options.token is not None and not (self._lease and self._lease.channel.is_authenticated)

    # --- the loop ---------------------------------------------------------------------------------------------------

    def retry(self) -> Retry:
        """Return a fresh retry for one call."""
        return Retry(self.policy, self._clock, self._chance)

    async def call(
        self,
        rpc: Method,
        request: Any,
        *,
        authenticated: bool = True,
        before_resend: Callable[[], Awaitable[Any | None]] | None = None,
    ) -> Any:
        """Return the leader's answer; finds the leader again and resends as `retry` allows.

        `before_resend` is for calls that may not happen twice: it is asked after a failure whether the effect is there
        already, and what it returns, unless None, is the answer.
        """
        retry, search = self.retry(), Search(self.outage)
        try:
            while True:
                address = None
                try:
                    search.looks()
                    address = await self.finder.leader()
                    lease = self._acquire(address)
                    try:
                        search.found()
                        reply = await self._unary(lease, rpc, request, search, authenticated)
                        if not self.answer_count and self.patience is not None:
                            self.patience.note_answer()
                        self.answer_count += 1
                        lease.answered_s = self._clock()
                        return reply
                    finally:
                        self._release(lease)
                except AlluxioError as error:
                    await self._wait_or_raise(rpc, retry, search, error, address)
                if before_resend is not None:
                    answer = await before_resend()
                    if answer is not None:
                        return answer
        finally:
            search.ends()
            if rpc.service == FILES and rpc.name not in CHANGES_NOTHING:
                OwnChanges.record()

    async def _unary(self, lease: _Lease, rpc: Method, request: Any, search: Search, authenticated: bool) -> Any:
        """Make the call; give it up when the answer does not come and another master leads by now."""
        if rpc.service == FILES and rpc.name in _LONG_IN_BUCKETS:
            answer = self._long_call(lease.channel, rpc, request)
        else:
            answer = lease.channel.unary(rpc, request, CALL_DEADLINE_S, authenticated=authenticated)
        return await self._watched(answer, search, lease.channel.address, rpc.name)

    async def _long_call(self, channel: Channel, rpc: Method, request: Any) -> Any:
        """Make a call whose deadline is renewed as long as the leader answers that its path is in a bucket."""
        call = quiet_task(channel.unary(rpc, request, BUCKET_STEP_MAX_S))
        try:
            while not (await asyncio.wait((call,), timeout=CALL_DEADLINE_S))[0]:
                if not (await self.is_in_bucket(request.path) or call.done()):
                    raise DeadlineExceeded(f"{channel.address} did not answer {rpc.name} within {CALL_DEADLINE_S:g} s.")
            return call.result()
        finally:
            call.cancel()

    async def _pages(self, lease: _Lease, rpc: Method, request: Any, search: Search) -> AsyncIterator[Any]:
        """Yield the messages of a stream, each of them waited for like an answer."""
        address = lease.channel.address
        pages = lease.channel.server_stream(rpc, request, CALL_DEADLINE_S)
        try:
            while (page := await self._watched(anext(pages, None), search, address, rpc.name)) is not None:
                yield page
        finally:
            await pages.aclose()  # type: ignore[attr-defined]

    async def _watched(self, answer: Awaitable[Any], search: Search, address: str, name: str) -> Any:
        """Return the answer of the master at `address`.

        Raises:   Unavailable: the answer does not come, and by now another master leads.
        """
        if self.finder.is_only_one:
            return await answer
        # Nearly all answers come before the first suspicion: until then, watching costs only a timer.
        limit = asyncio.timeout(None)
        watches: list[asyncio.Future[None]] = []
        timer = asyncio.get_running_loop().call_later(
            self.suspect_after_s, lambda: watches.append(quiet_task(self._watch(search, address, limit)))
        )
        try:
            async with limit:
                reply = await answer
            if watches:
                self.finder.note_answer(address)
            return reply
        except TimeoutError:
            if not limit.expired():
                raise
            watches[0].result()
            raise Unavailable(f"{address} did not answer {name}, and is no longer the leader.") from None
        finally:
            timer.cancel()
            for watch in watches:
                watch.cancel()

    async def _watch(self, search: Search, address: str, limit: asyncio.Timeout) -> None:
        """End a call's time as soon as another master than the one at `address` leads."""
        again_s = self.suspect_after_s
        began_s = self._clock()
        try:
            while (is_still := await self._is_still(search, address)) is not False:
                if is_still:
                    search.found()
                else:
                    search.looks()
                again_s = min(SUSPECT_AGAIN_MAX_S, again_s * 2) if is_still else self.suspect_after_s
                look_s = look_ms(self._clock() - began_s) / 1000
                await asyncio.sleep(
                    again_s if is_still else self._chance.uniform(look_s, min(2 * look_s, LOOK_MAX_MS / 1000))
                )
        except Exception:
            limit.reschedule(0)
            raise
        search.looks()
        limit.reschedule(0)

    async def _is_still(self, search: Search, address: str) -> bool | None:
        """Ask the masters, but not while that one answers other calls: the handshakes would slow it down further."""
        quiet_s = self.suspect_after_s / 2
        while (
            (lease := self._lease) and lease.channel.address == address and self._clock() < lease.answered_s + quiet_s
        ):
            search.found()
            await asyncio.sleep(quiet_s / 4)
        return await self.finder.is_still(address)

    async def _wait_or_raise(
        self, rpc: Method, retry: Retry, search: Search, error: AlluxioError, address: str | None
    ) -> None:
        search.looks()
        has_refused = not is_unreachable(error)
        if isinstance(error, MethodNotFound):  # an official master knows no methods until it leads
            error = self.finder.refusal or error
        if self.patience is not None:
            self.patience.note_failure(retry, error, is_change=rpc.name not in _READS)
        delay_s = retry.delay_s(error, unreachable=is_unreachable(error))
        if delay_s is None:
            if error.status is not Status.UNAVAILABLE or retry.attempts == 1:
                raise error
            raise _final(error, retry) from error
        log.debug("Attempt %d failed, next in %.2f s: %s", retry.attempts, delay_s, error)
        if address is not None:
            self.finder.forget(address, has_refused=has_refused)
        await asyncio.sleep(delay_s)

    def _acquire(self, address: str) -> _Lease:
        """Return the channel to `address`, to be released. No `await` here: `close` may run during any."""
        if self._is_closed:
            raise AlluxioError("This file system client is closed.")
        lease = self._lease
        if lease is None or lease.channel.address != address:
            if lease is not None:
                self._retired.add(lease)
                self._close_if_unused(lease)
            lease = self._lease = _Lease(Channel(address, self._options))
        lease.users += 1
        return lease

    def _release(self, lease: _Lease) -> None:
        lease.users -= 1
        self._close_if_unused(lease)

    def _close_if_unused(self, lease: _Lease) -> None:
        if lease.users == 0 and lease in self._retired:
            self._retired.remove(lease)
            self._hang_up(lease)

    def _hang_up(self, lease: _Lease) -> None:
        self._closing.start(lease.channel.close(waits=True), "close-master-channel")

    # --- names ------------------------------------------------------------------------------------------------------

    async def get_status(self, path: str, options: Any) -> info.FileInfo:
        """Return the status of a path."""
        reply = await self.call(method(FILES, "GetStatus"), pb.GetStatusPRequest(path=path, options=options))
        return info.file_info(reply.fileInfo)

    async def exists(self, path: str, options: Any) -> bool:
        """Say whether a path exists."""
        reply = await self.call(method(FILES, "Exists"), pb.ExistsPRequest(path=path, options=options))
        return bool(reply.exists)

    async def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[info.FileInfo]]:
        """Yield the children of a directory as they arrive, many at a time, or a file itself.

        unanswered  gets the reason if the under storage could not be checked; by default it is logged

        After a failure the listing is asked for again, and what was yielded already is passed over. That needs names in
        order, as Python masters send them; with a master that has another order a failure after the first file is
        raised, since the caller has seen a part.
        """
        rpc, request = method(FILES, "ListStatus"), pb.ListStatusPRequest(path=path, options=options)
        retry, search = self.retry(), Search(self.outage)
        yielded = _Yielded()
        try:
            while True:
                address = None
                if last := yielded.start_again():
                    request.options.resumeAfter = last
                try:
                    search.looks()
                    address = await self.finder.leader()
                    lease = self._acquire(address)
                    search.found()
                    pages = self._pages(lease, rpc, request, search)
                    try:
                        async for page in pages:
                            if page.unanswered and unanswered is not None:
                                unanswered(page.unanswered)
                            elif page.unanswered:
                                log.warning("The listing of %s may be old: %s", path, page.unanswered)
                            files = with_percentages(info.listed_files(page.fileInfos), page)
                            yield [one for one in files if yielded.is_new(one.path)]
                        return
                    finally:
                        await pages.aclose()  # type: ignore[attr-defined]
                        self._release(lease)
                except AlluxioError as error:
                    if not yielded.can_go_on:
                        raise
                    if yielded.has_advanced:  # the deadlines are for waiting, not for the length of a listing
                        retry = self.retry()
                        if error.status is Status.DEADLINE_EXCEEDED:
                            continue
                    await self._wait_or_raise(rpc, retry, search, error, address)
        finally:
            search.ends()

    async def list_status_partial(
        self,
        path: str,
        options: Any,
        *,
        offset_id: int | None = None,
        start_after: str | None = None,
        offset_count: int | None = None,
        batch_size: int | None = None,
        prefix: str | None = None,
    ) -> tuple[list[info.FileInfo], bool, int]:
        """Return one page of a listing.

        Returns:  (files, more remain, direct children; -1 if recursive)
        """
        partial = pb.ListStatusPartialPOptions(options=options)
        if offset_id is not None:
            partial.offsetId = offset_id
        elif start_after is not None:
            partial.startAfter = start_after
        elif offset_count is not None:
            partial.offsetCount = offset_count
        if batch_size is not None:
            partial.batchSize = batch_size
        if prefix is not None:
            partial.prefix = prefix
        request = pb.ListStatusPartialPRequest(path=path, options=partial)
        reply = await self.call(method(FILES, "ListStatusPartial"), request)
        return with_percentages(info.listed_files(reply.fileInfos), reply), reply.isTruncated, reply.fileCount

    async def list_keys(self, path: str, options: Any) -> Page:
        """Return one page of `key_listing.page`."""
        from pyalluxio.client.key_page import page_in

        request = pb.ListStatusPartialPRequest(path=path, options=options)
        return page_in(await self.call(method(FILES, "ListStatusPartial"), request))

    async def left_out(self, folder: str) -> list[str]:
        """Return the first keys below a listed folder that cannot be paths, relative to it."""
        rpc = method(hidden_keys.SERVICE, "FindLeftOut")
        try:
            return list((await self.call(rpc, rpc.request_class(path=folder, recursive=True))).keys)
        except Unimplemented:  # the leader is an official master, or one of release 0.6
            return []

    async def create_file(self, path: str, options: Any) -> tuple[info.FileInfo, pb.CreateFilePResponse]:
        """Create an incomplete file; return its status, and the reply with the other facts of `NewFile`."""
        reply = await self.call(method(FILES, "CreateFile"), pb.CreateFilePRequest(path=path, options=options))
        self.keeps_permissions = reply.knowsDefaultMode
        return info.file_info(reply.fileInfo), reply

    async def new_block_id(self, path: str, block_count: int, options: Any) -> int:
        """Append a block to an incomplete file that has `block_count` of them, and return its id.

        Official masters do not look at the operation id. So after a lost answer the file itself is asked first whether
        the block was added; a second one would leave a hole that no writer fills. Another file may be there now.

        Raises:   FileDoesNotExist: it has; a block of that one would be overwritten.
        """

        async def already_added() -> pb.GetNewBlockIdForFilePResponse | None:
            status = await self.get_status(path, pb.GetStatusPOptions(loadMetadataType=pb.NEVER))
            if options.HasField("fileId") and status.file_id != options.fileId:
                raise FileDoesNotExist(f'Path "{path}" is another file now: the one being written was replaced.')
            if len(status.block_ids) <= block_count:
                return None
            return pb.GetNewBlockIdForFilePResponse(id=status.block_ids[block_count])

        request = pb.GetNewBlockIdForFilePRequest(path=path, options=options)
        reply = await self.call(method(FILES, "GetNewBlockIdForFile"), request, before_resend=already_added)
        return int(reply.id)

    async def complete_file(self, path: str, options: Any) -> tuple[bool, bool, info.FileInfo | None]:
        """Complete a file; return whether the master heeded `xattr` and has done `nextRename`, and any status."""
        reply = await self.call(method(FILES, "CompleteFile"), pb.CompleteFilePRequest(path=path, options=options))
        return reply.tookXattr, reply.isRenamed, info.file_info(reply.fileInfo) if reply.HasField("fileInfo") else None

    async def create_directory(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "CreateDirectory"), pb.CreateDirectoryPRequest(path=path, options=options))

    async def delete(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "Remove"), pb.DeletePRequest(path=path, options=options))

    async def rename(self, source: str, target: str, options: Any) -> bool:
        """Rename a path; return whether the master heeded `replaceFile`."""
        request = pb.RenamePRequest(path=source, dstPath=target, options=options)
        reply = await self.call(method(FILES, "Rename"), request)
        return bool(reply.replacedFile)

    async def set_attribute(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "SetAttribute"), pb.SetAttributePRequest(path=path, options=options))

    async def set_acl(self, path: str, action: Any, entries: Sequence[Any], options: Any) -> None:
        request = pb.SetAclPRequest(path=path, action=action, entries=entries, options=options)
        await self.call(method(FILES, "SetAcl"), request)

    async def check_access(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "CheckAccess"), pb.CheckAccessPRequest(path=path, options=options))

    async def takes_options(self, path: str, xattr: Mapping[str, bytes]) -> bool:
        """Return whether the leader knows the options of objects. Raises its refusal of those for a new file."""
        with suppress(NotFound):  # from an older leader, which looks for the file
            request = pb.CheckAccessPRequest(path=path, newXattr=xattr)
            return bool((await self.call(method(FILES, "CheckAccess"), request)).takesOptions)
        return False

    async def check_consistency(self, path: str, options: Any) -> Any:
        """Return a CheckConsistencyPResponse: paths that differ from the under storage."""
        request = pb.CheckConsistencyPRequest(path=path, options=options)
        return await self.call(method(FILES, "CheckConsistency"), request)

    async def needs_sync(self, path: str) -> None:
        await self.call(method(FILES, "NeedsSync"), pb.NeedsSyncRequest(path=path))

    async def start_sync(self, path: str, common: Any) -> None:
        options = pb.StartSyncPOptions(commonOptions=common)
        await self.call(method(FILES, "StartSync"), pb.StartSyncPRequest(path=path, options=options))

    async def stop_sync(self, path: str, common: Any) -> None:
        options = pb.StopSyncPOptions(commonOptions=common)
        await self.call(method(FILES, "StopSync"), pb.StopSyncPRequest(path=path, options=options))

    async def synced_paths(self) -> dict[str, str]:
        """Return the paths that are kept in sync, each with the state of its first sync."""
        reply = await self.call(method(FILES, "GetSyncPathList"), pb.GetSyncPathListPRequest())
        return {found.syncPointUri: pb.SyncPointStatus.Name(found.syncStatus) for found in reply.syncPaths}

    async def free(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "Free"), pb.FreePRequest(path=path, options=options))

    async def schedule_persistence(self, path: str, options: Any) -> None:
        request = pb.ScheduleAsyncPersistencePRequest(path=path, options=options)
        await self.call(method(FILES, "ScheduleAsyncPersistence"), request)

    async def submit_job(self, request_body: bytes) -> str:
        """Return the id of a new job; "" if there is one already, which has the new options now."""
        request = pb.SubmitJobPRequest(request_body=request_body)
        return str((await self.call(method(FILES, "submitJob"), request)).jobId)

    async def stop_load(self, path: str) -> bool:
        request = pb.StopJobPRequest(jobDescription=pb.JobDescription(type="load", path=path))
        return bool((await self.call(method(FILES, "StopJob"), request)).jobStopped)

    async def load_progress(self, path: str, *, as_json: bool, verbose: bool) -> str:
        options = pb.JobProgressPOptions(format=pb.JSON if as_json else pb.TEXT, verbose=verbose)
        request = pb.GetJobProgressPRequest(jobDescription=pb.JobDescription(type="load", path=path), options=options)
        return str((await self.call(method(FILES, "GetJobProgress"), request)).progressReport)

    async def persist_failure(self, path: str) -> str:
        """Return why the last attempt to persist a file failed; "" if that is not known."""
        return (await self.persist_failures()).get(path, "")

    async def persist_failures(self) -> dict[str, str]:
        """Return why the last attempts to persist files failed, by path; nothing from official masters."""
        from pyalluxio.wire.gen import job_master_pb2

        try:
            async with asyncio.timeout(REASON_TIMEOUT_S):
                request = job_master_pb2.GetJobServiceSummaryPRequest()
                reply = await self.call(method(JOBS, "GetJobServiceSummary"), request)
        except (AlluxioError, TimeoutError):
            return {}
        return {path: job.errorMessage for job in reversed(reply.summary.recentFailures) for path in job.affectedPaths}

    async def mount(self, path: str, ufs_uri: str, options: Any) -> None:
        """Mount; after a lost answer, check the mount table, since masters refuse a second mount."""

        async def already_mounted() -> pb.MountPResponse | None:
            found = (await self.mount_table(check_ufs=False)).get(path)
            return pb.MountPResponse() if found and found.ufs_uri.rstrip("/") == ufs_uri.rstrip("/") else None

        request = pb.MountPRequest(alluxioPath=path, ufsPath=ufs_uri, options=options)
        await self.call(method(FILES, "Mount"), request, before_resend=already_mounted)

    async def unmount(self, path: str, options: Any) -> None:
        """Unmount; after a lost answer, check the mount table."""

        async def already_gone() -> pb.UnmountPResponse | None:
            return None if path in await self.mount_table(check_ufs=False) else pb.UnmountPResponse()

        request = pb.UnmountPRequest(alluxioPath=path, options=options)
        reply = await self.call(method(FILES, "Unmount"), request, before_resend=already_gone)
        if reply.dropped:
            log.warning("%s is unmounted. %s", path, reply.dropped)

    async def update_mount(self, path: str, options: Any) -> None:
        await self.call(method(FILES, "UpdateMount"), pb.UpdateMountPRequest(alluxioPath=path, options=options))

    async def mount_table(self, check_ufs: bool = True) -> dict[str, info.MountPoint]:
        """Return the mount points by path; without `check_ufs` types and sizes stay unknown."""
        reply = await self.call(method(FILES, "GetMountTable"), pb.GetMountTablePRequest(checkUfs=check_ufs))
        return {path: info.mount_point(path, found) for path, found in sorted(reply.mountPoints.items())}

    async def is_in_bucket(self, path: str) -> bool:
        """Return whether the leader answers, and has mounted an object store at or above a path."""
        try:
            async with asyncio.timeout(MOUNTS_TIMEOUT_S):
                mounts = await self.mount_table(check_ufs=False)
        except (AlluxioError, TimeoutError):
            return False
        above = [point for top, point in mounts.items() if has_prefix(path, top)]
        return bool(above) and is_bucket(above[-1].ufs_uri)

    async def is_condition_decided(self, directory: str, length_bytes: int | None) -> bool:
        """Return whether the bucket of a directory refuses a late upload of this length; None: one in parts."""
        request = pb.CheckAccessPRequest(path=directory, lateUploadBytes=-1 if length_bytes is None else length_bytes)
        return bool((await self.call(method(FILES, "CheckAccess"), request)).isConditionDecided)

    async def reverse_resolve(self, ufs_uri: str) -> str:
        reply = await self.call(method(FILES, "ReverseResolve"), pb.ReverseResolvePRequest(ufsUri=ufs_uri))
        return str(reply.alluxioPath)

    async def file_path(self, file_id: int) -> str:
        reply = await self.call(method(FILES, "GetFilePath"), pb.GetFilePathPRequest(fileId=file_id))
        return str(reply.path)

    # --- blocks and workers -----------------------------------------------------------------------------------------

    async def block_info(self, block_id: int) -> info.BlockInfo:
        """Return where a block is now."""
        from pyalluxio.wire.gen import block_master_pb2

        request = block_master_pb2.GetBlockInfoPRequest(blockId=block_id)
        reply = await self.call(method(BLOCKS, "GetBlockInfo"), request)
        return info.block_info(reply.blockInfo)

    @cached_property
    def _worker_list(self) -> WorkerList:
        return WorkerList(lambda request: self.call(method(BLOCKS, "GetWorkerInfoList"), request))

    async def workers(self, *, with_usage: bool = True) -> list[info.WorkerInfo]:
        """Return the live workers; without `with_usage`, as `WorkerList` does."""
        from pyalluxio.wire.gen import block_master_pb2

        if not with_usage:
            return await self._worker_list.current()
        request = block_master_pb2.GetWorkerInfoListPOptions()
        reply = await self.call(method(BLOCKS, "GetWorkerInfoList"), request)
        return [info.worker_info(message) for message in reply.workerInfos]

    # --- configuration ----------------------------------------------------------------------------------------------

    async def configuration(self, request: Any) -> Any:
        """Call GetConfiguration; log in only if the cluster demands it, since the reply says how to log in."""
        from pyalluxio.wire.properties import WITHHELD

        rpc = method(CONFIGURATION, "GetConfiguration")
        reply = await self.call(rpc, request, authenticated=False)
        return await self.call(rpc, request) if reply.pathConfigHash == WITHHELD else reply

    async def advice(self, *, cluster: bool, paths: bool) -> Advice:
        """Return what the leader hands to its clients: defaults of the cluster, defaults of paths, or both."""
        from pyalluxio.wire.gen import meta_master_pb2

        request = meta_master_pb2.GetConfigurationPOptions(
            rawValue=True, ignoreClusterConf=not cluster, ignorePathConf=not paths
        )
        reply = await self.configuration(request)
        return Advice(
            [(found.name, found.value, found.source) for found in reply.clusterConfigs if found.HasField("value")],
            {
                path: {found.name: found.value for found in listed.properties}
                for path, listed in reply.pathConfigs.items()
            },
            reply.hasReadOnlyBuckets,
        )


class Advice(NamedTuple):
    """Defaults that the leader gives: (name, value, source) of the cluster, {path: {name: value}}; unresolved."""

    cluster: list[tuple[str, str, str]]
    paths: dict[str, dict[str, str]]
    has_read_only_buckets: bool = False


class _Yielded:
    """How far a listing has come, as long as its paths come in order, parents first."""

    def __init__(self) -> None:
        self.can_go_on = True
        self._last: list[str] | None = None
        self._until: list[str] | None = None

    def start_again(self) -> str:
        """Begin another attempt; return the last path so far."""
        self._until = self._last
        return "/".join(self._last or ())

    @property
    def has_advanced(self) -> bool:
        return self._last != self._until

    def is_new(self, path: str) -> bool:
        """Note a path; say whether it has not been yielded before."""
        key = path.split("/")
        if self._until is not None and key <= self._until:
            return False
        if self._last is not None and key <= self._last:
            self.can_go_on = False
        self._last = key
        return True


def _final(error: AlluxioError, retry: Retry) -> AlluxioError:
    seconds = retry.elapsed_s()
    fix = ". Start a master there, or name another address" if is_unreachable(error) else ""
    answers = error.answers if isinstance(error, NoLeader) else (error,)
    dropping_hosts = {each.address.rpartition(":")[0] for each in answers if isinstance(each, ConnectionDropped)}
    if dropping_hosts & {"127.0.0.1", "localhost"}:
        fix = (
            ". A server runs there, but closes the connection, as the `alluxio up` of another user does. Ask its owner "
            "for `alluxio up --share`, or start your own with `alluxio up --port PORT`"
        )
    return Unavailable(f"Failed after {retry.attempts} attempts in {seconds:.0f} s: {error}{fix}")
