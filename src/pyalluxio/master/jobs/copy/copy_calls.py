"""Calls workers to copy and move files; for workers without this service, a process beside the master does the work.

Official workers cannot copy. The leader then starts a process that does what a Python worker does, and reads and writes
through the official ones.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Any

from pyalluxio.client.copy_process import CopyProcess
from pyalluxio.conf import Configuration
from pyalluxio.errors import DeadlineExceeded, Unimplemented
from pyalluxio.master.jobs.copy.file_job import File, FileJob, PieceKind
from pyalluxio.master.jobs.scheduling.task_queue import Refusal
from pyalluxio.wire.auth.users import text_of
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import copy_pb2 as pb
from pyalluxio.wire.methods import method

log = logging.getLogger(__name__)

# A worker reports every few seconds, however long a file takes.
SILENCE_S = 30.0
# Batches that the leader's own process handles at a time; further ones wait.
OWN_BATCHES_MAX = 2


class CopyCalls:
    """Keeps one connection for each worker, and the process for those that cannot copy."""

    def __init__(self, conf: Configuration, options: ChannelOptions) -> None:
        self._options = options
        self._channels: dict[str, Channel] = {}
        self._process = CopyProcess(conf)
        self._own = asyncio.Semaphore(OWN_BATCHES_MAX)
        self._unable: set[str] = set()

    async def copy(self, address: str, job: FileJob, files: Sequence[File]) -> dict[int, Refusal]:
        """Make the worker at `address` copy files; return those that it did not copy, by key.

        Raises:   AlluxioError: the worker did not answer, or ended before it was done.
        """
        request = pb.CopyRequest(
            jobId=job.job_id,
            user=text_of(job.user),  # the name with which the copying process logs in
            overwrites=job.overwrites,
            moves=job.moves,
            beganMs=job.began_ms,
            paths=[
                pb.CopiedPath(
                    key=file.key,
                    source=file.path,
                    target=file.target,
                    isDirectory=file.kind is PieceKind.DIRECTORY,
                    isLast=file.kind is PieceKind.LEFTOVERS,
                )
                for file in files
            ],
        )
        if address not in self._unable:
            try:
                return await _refusals(self._on_worker(address, request), address)
            except Unimplemented:
                log.info("Worker %s cannot copy files; a process of this master copies for it.", address)
                self._unable.add(address)
        async with self._own:
            return await _refusals(self._process.copy(request), "of this master")

    def _on_worker(self, address: str, request: Any) -> AsyncGenerator[Any, None]:
        channel = self._channels.get(address)
        if channel is None:
            channel = self._channels[address] = Channel(address, self._options)
        return channel.server_stream(method("pyalluxio.copy.CopyService", "Copy"), request, None)  # type: ignore[return-value]

    async def close(self) -> None:
        """Close all connections and the process; later calls open new ones."""
        channels, self._channels = self._channels, {}
        self._unable.clear()
        await asyncio.gather(self._process.close(), *(channel.close() for channel in channels.values()))


async def _refusals(reports: AsyncGenerator[Any, None], who: str) -> dict[int, Refusal]:
    """Return the failures that a worker reports until it is done."""
    refused: dict[int, Refusal] = {}
    async with aclosing(reports):
        while True:
            try:
                async with asyncio.timeout(SILENCE_S):
                    progress = await anext(reports, None)
            except TimeoutError:
                raise DeadlineExceeded(f"Worker {who} has not reported for {SILENCE_S:g} s while it copied.") from None
            if progress is None:
                return refused
            for failed in progress.failed:
                refused[failed.key] = Refusal(failed.reason, failed.code, failed.mayPass)
