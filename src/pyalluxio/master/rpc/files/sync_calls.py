"""The calls for metadata syncs in the background: `fs loadMetadata -v2` of 2.9, and paths that are kept in sync.

2.9 splits a sync into tasks by mount point and calls them a group. Here a group is one task, and has its id. A
recursive sync is a job, whose number is that id.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, NotFound
from pyalluxio.journal.entries import JobState
from pyalluxio.master.jobs.job import JobInfo, JobKind, JobMaster, JobRequest
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.sync_tasks import State, SyncTask, SyncTasks, check_sync
from pyalluxio.master.namespace.sync.ufs_sync import FirstSync, Metadata, Wanted
from pyalluxio.master.ops import checks, sync_points
from pyalluxio.master.rpc.files.call_ids import call_id
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call

LOOK_AGAIN_S = 10.0
_STATES = {
    FirstSync.SKIPPED: messages.Not_Initially_Synced,
    FirstSync.RUNNING: messages.Syncing,
    FirstSync.DONE: messages.Initially_Synced,
}


class SyncCalls:
    """Part of `FileSystemMasterClientService`."""

    _master: FileSystemMaster
    _metadata: Metadata
    _syncs: SyncTasks
    _jobs: JobMaster

    async def sync_metadata(self, request: Any, call: Call) -> Any:
        """Compare a path with its under storage, and reply at the end; the sync continues if the client goes away."""
        number = await self._start(request, call)
        if number in self._syncs:
            runner = self._syncs.get(number).runner
            assert runner is not None
            await asyncio.wait({runner})
        else:
            while (await self._jobs.job_ended(call.user, number, LOOK_AGAIN_S)).is_running:
                continue
        return messages.SyncMetadataPResponse(task=[_message(await self._task(call.user, number))])

    async def sync_metadata_async(self, request: Any, call: Call) -> Any:
        number = await self._start(request, call)
        return messages.SyncMetadataAsyncPResponse(submitted=True, taskGroupId=number, taskIds=[number])

    async def get_sync_progress(self, request: Any, call: Call) -> Any:
        return messages.GetSyncProgressPResponse(task=[_message(await self._task(call.user, request.taskGroupId))])

    async def cancel_sync_metadata(self, request: Any, call: Call) -> Any:
        number = (await self._task(call.user, request.taskGroupId)).id
        if number in self._syncs:
            return messages.CancelSyncMetadataPResponse(success=self._syncs.cancel(number))
        return messages.CancelSyncMetadataPResponse(success=await self._jobs.cancel_job(call.user, number))

    async def _task(self, user: str, number: int) -> SyncTask:
        """Return the state of a sync, whether it is a job or not. Raises NotFound."""
        self._master.check_serving()
        if number not in self._syncs:
            with suppress(NotFound):
                job = await self._jobs.job(user, number)
                if job.request.kind is JobKind.SYNC:
                    return _as_task(job, self._master.clock.now_ms())
        task = self._syncs.get(number)
        with self._master.view(user) as context:
            if not checks.may_see_work(context, task.user, task.path):
                raise NotFound(f"Task group id {number} not found")
        return task

    # --- paths that are kept in sync -------------------------------------------------------------------------------

    async def start_sync(self, request: Any, call: Call) -> Any:
        """Keep a path in sync from now on; the first comparison begins at once."""
        path = paths.parse(request.path)
        operation_id = call_id(request.options.commonOptions, call.user, "StartSync", path)
        with self._master.view(call.user) as context:
            is_there = lookup(context.tx, path).inode is not None
        if not is_there:
            await self._metadata.load_missing(path, Wanted(), even_if_absent=True)
        await self._master.write(call.user, lambda context: sync_points.start(context, path, operation_id), (path,))
        return messages.StartSyncPResponse()

    async def stop_sync(self, request: Any, call: Call) -> Any:
        path = paths.parse(request.path)
        operation_id = call_id(request.options.commonOptions, call.user, "StopSync", path)
        await self._master.write(call.user, lambda context: sync_points.stop(context, path, operation_id), (path,))
        return messages.StopSyncPResponse()

    def get_sync_path_list(self, request: Any, call: Call) -> Any:
        with self._master.view(call.user) as context:
            points = sync_points.listed(context)
        states = self._metadata.first_syncs
        return messages.GetSyncPathListPResponse(
            syncPaths=[
                messages.SyncPointInfo(syncPointUri=path, syncStatus=_STATES[states.get(path, FirstSync.RUNNING)])
                for path in points
            ]
        )

    async def _start(self, request: Any, call: Call) -> int:
        self._master.check_serving()
        path = paths.parse(request.path)
        await check_sync(self._master, self._metadata, call.user, path)
        descendants = Descendants(request.options.loadDescendantType)
        if descendants is Descendants.ALL:
            with suppress(FailedPrecondition):  # the feature level has no such jobs yet
                return await self._jobs.submit_job(call.user, JobRequest(kind=JobKind.SYNC, path=path), call.identity)
        return self._syncs.start(path, descendants, call.user if self._master.settings.is_secure else None).id


def _as_task(job: JobInfo, now_ms: int) -> SyncTask:
    states = {JobState.CREATED: State.RUNNING, JobState.SUCCEEDED: State.SUCCEEDED, JobState.STOPPED: State.CANCELED}
    problem = job.problem
    if job.failed_file_count and not problem:
        first = "".join(f" {each.path}: {each.reason}" for each in job.failures[:1])
        problem = f"{job.failed_file_count} paths were not compared; see `alluxio job job-status {job.number}`.{first}"
    times_s = job.began_ms / 1000, (job.ended_ms or now_ms) / 1000
    state = states.get(job.state, State.FAILED)
    return SyncTask(job.number, job.request.path, Descendants.ALL, *times_s, state, job.file_count, problem)


def _message(task: SyncTask) -> Any:
    depth = {Descendants.NONE: "the path alone", Descendants.ONE: "with its children", Descendants.ALL: "recursive"}
    message = messages.SyncMetadataTask(
        id=task.id,
        state=task.state.value,
        syncDurationMs=task.duration_ms,
        successOpCount=task.compared,
        taskInfoString=f"{task.path}, {depth[task.descendants]}",
        taskStatString=f"{task.compared} paths of the under storage compared",
    )
    if task.problem:
        message.exception.exceptionType = "Unavailable"
        message.exception.exceptionMessage = task.problem
        message.exception.stacktrace = ""
    return message
