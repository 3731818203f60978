"""What all files of one file system share: the master, the workers and channels to them, settings, background work."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import math
import random
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast
from weakref import WeakSet, ref

from pyalluxio.client.options import Defaults
from pyalluxio.concurrency import retry
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.conf.sources import UNSHARED_ROOT
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.client.channel import Channel, ChannelOptions

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo, MountPoint, WorkerAddress, WorkerInfo
    from pyalluxio.client.hits import Hits
    from pyalluxio.client.key_page import Page
    from pyalluxio.client.masters.master_client import Advice, MasterClient
    from pyalluxio.client.masters.session import Session
    from pyalluxio.client.moved_bytes import MovedBytes
    from pyalluxio.client.policy import Policy
    from pyalluxio.client.settings import Settings
    from pyalluxio.client.silent_workers import SilentWorkers
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

SYNC_INTERVAL = "alluxio.user.conf.sync.interval"
BACKGROUND_TASKS_MAX = 64
BACKGROUND_GRACE_S = 2.0

# A worker that restarts is back within seconds; who waits for longer wants to know for what. Once for all files.
REPORT_WAIT_AFTER_S = 3.0
REPORT_WAIT_EVERY_S = 60.0
# This process, or its host, has too many open files.
_TOO_MANY_OPEN = frozenset({errno.EMFILE, errno.ENFILE})


class Unfinished(Protocol):
    """A file that is being written."""

    async def abandon(self) -> None: ...


class Part(Protocol):
    """Something that all files of a file system share, and that has work to finish."""

    async def close(self) -> None: ...


class Lookups(Protocol):
    """The calls of `MasterClient` that readers need."""

    async def get_status(self, path: str, options: Any) -> FileInfo: ...
    async def exists(self, path: str, options: Any) -> bool: ...
    async def check_access(self, path: str, options: Any) -> None: ...
    async def left_out(self, folder: str) -> list[str]: ...
    async def list_keys(self, path: str, options: Any) -> Page: ...
    async def file_path(self, file_id: int) -> str: ...
    async def workers(self, *, with_usage: bool = True) -> list[WorkerInfo]: ...
    async def advice(self, *, cluster: bool, paths: bool) -> Advice: ...
    async def mount_table(self, check_ufs: bool = True) -> dict[str, MountPoint]: ...
    def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[FileInfo]]: ...
    @property
    def list_status_partial(self) -> Callable[..., Coroutine[Any, Any, tuple[list[FileInfo], bool, int]]]: ...


class Fallback(Lookups, Protocol):
    """The lookups, and the sources of blocks, of a client that may read the under storage itself."""

    def file_sources(self, context: Context, status: FileInfo, read_type: str) -> Any: ...


P = TypeVar("P", bound=Part)


def _report_unlinked(context: ref[Context], worker: str) -> None:
    if (alive := context()) is not None:  # links must not keep a file system that its program has dropped
        alive.moved.unlinked(worker)


def names_unshared_root(advice: Advice) -> bool:
    return any(source == UNSHARED_ROOT for _, _, source in advice.cluster)


class Context:
    """Shared by the readers and writers of one event loop."""

    def __init__(
        self,
        master: MasterClient,
        worker_options: ChannelOptions,
        configuration: Configuration,
        *,
        settings: Settings | None = None,
        only_workers: Collection[str] = (),
        fallback: Fallback | None = None,
        clock: Callable[[], float] = retry.now_s,
        chance: random.Random | None = None,
    ) -> None:
        """Take the parts.

        settings:      for paths without defaults of their own, instead of those in the configuration.
        only_workers:  the `host:port` of those that count; empty: all.
        """
        self.master = master
        self.loop = asyncio.get_running_loop()
        self.fallback = fallback
        self.lookups: Lookups = fallback or master
        self._configuration = configuration
        self.only_workers = frozenset(only_workers)
        # By the longest prefix that has defaults; None: the rest.
        self._settings_at: dict[str | None, Settings] = {None: settings} if settings else {}
        self._defaults_at: dict[str | None, Defaults] = {None: settings.defaults} if settings else {}
        self._path_defaults: Mapping[str, Mapping[str, str]] = {}
        self._path_defaults_end_s = math.inf
        self._renewing: asyncio.Future[None] | None = None
        self.had_unshared_root = False  # when this client connected
        self.clock = clock
        self.chance = chance or retry.JITTER
        self.no_short_circuit: set[WorkerAddress] = set()
        self.no_local_writes: set[WorkerAddress] = set()  # workers of a secure cluster
        self.only_streams: set[WorkerAddress] = set()  # workers without PutBlock
        self._worker_options = worker_options._replace(on_unlinked=partial(_report_unlinked, ref(self)))
        self._channels: dict[str, Channel] = {}
        self.workers_known: list[WorkerInfo] = []
        self.has_seen_several_workers = False
        self._knows_usage = False
        self._workers_known_at_s: float | None = None
        self._background = BackgroundTasks(expected=AlluxioError)
        self._cleanups = BackgroundTasks(expected=Exception)
        self.writers: WeakSet[Unfinished] = WeakSet()  # of unfinished files
        self._wait_reported_at_s: float | None = None
        self._parts: dict[object, Part] = {}  # by what made them

    def shared(self, make: Callable[[Context], P]) -> P:
        """Return the part that a function makes. It is made at its first use, and closed with this context."""
        part = self._parts.get(make)
        if part is None:
            part = self._parts.setdefault(make, make(self))  # another thread may have been faster
        return cast("P", part)

    @cached_property
    def moved(self) -> MovedBytes:
        """What is counted of reads and writes that go past the workers."""
        from pyalluxio.client.moved_bytes import MovedBytes

        return self.shared(lambda _: MovedBytes(self.master, self._configuration))

    @cached_property
    def session(self) -> Session:
        """What shows the master that this client still writes, holds and locks its files."""
        from pyalluxio.client.masters.session import Session

        return self.shared(lambda _: Session(self.master))

    @cached_property
    def silent(self) -> SilentWorkers:
        """The workers that are late or do not answer, and the steps that wait for them."""
        from pyalluxio.client.silent_workers import SilentWorkers

        is_hedging = self._configuration.boolean("alluxio.user.hedging.enabled")
        return self.shared(lambda _: SilentWorkers(self, self._worker_options, is_hedging=is_hedging))

    @cached_property
    def hits(self) -> Hits:
        """What asks workers for cached files in place of the leader."""
        from pyalluxio.client.hits import Hits

        return self.shared(Hits)

    @property
    def settings(self) -> Settings:
        """How files are read and written where a path has no defaults of its own."""
        return self._settings(None)

    def settings_at(self, path: str) -> Settings:
        """Return the settings for one path: those of the longest prefix that has defaults of its own."""
        prefix = self._configuration.path_with_defaults(path)
        return self._settings_at.get(prefix) or self._settings(prefix)

    def _settings(self, prefix: str | None) -> Settings:
        found = self._settings_at.get(prefix)
        if found is None:
            from pyalluxio.client.settings import Settings

            found = self._settings_at[prefix] = Settings.of(self._configuration_at(prefix))
        return found

    def defaults_at(self, path: str | None) -> Defaults:
        """Return what calls on one path get that ask for nothing; None: where a path has no defaults of its own."""
        prefix = self._configuration.path_with_defaults(path) if path is not None else None
        found = self._defaults_at.get(prefix)
        if found is None:
            found = self._defaults_at[prefix] = Defaults.of(self._configuration_at(prefix))
        return found

    def override(self, properties: Mapping[str, str]) -> None:
        """Change the settings of later calls, and of files that are opened later. Paths keep their own defaults."""
        self._configuration = self._configuration.with_options(properties)
        self._settings_at, self._defaults_at = {}, {}

    def follow_path_defaults(self, paths: Mapping[str, Mapping[str, str]], asked_s: float) -> None:
        """Use the defaults of paths that were requested at that time. They expire only if SYNC_INTERVAL is set."""
        if paths != self._path_defaults:
            self._path_defaults, self._configuration = paths, self._configuration.with_path_defaults(paths)
            self._settings_at, self._defaults_at = {}, {}
        if self._configuration.is_set_by_user(SYNC_INTERVAL):
            self._path_defaults_end_s = asked_s + self._configuration.duration_ms(SYNC_INTERVAL) / 1000

    async def defaults_for_write(self, path: str) -> Defaults:
        """Like `defaults_at`, but renew expired defaults first: the write type of a folder may have changed."""
        if self.clock() >= self._path_defaults_end_s:
            if self._renewing is None or self._renewing.done():  # parallel writers share the call
                self._renewing = quiet_task(self._renew_path_defaults())
            await shield(self._renewing)
        return self.defaults_at(path)

    async def _renew_path_defaults(self) -> None:
        asked_s = self.clock()
        self.follow_path_defaults((await self.master.advice(cluster=False, paths=True)).paths, asked_s)

    async def with_condition(self, write_type: str) -> str:
        """Return the type of a write with a condition. Only the storage knows its other writers, so it has to decide.

        A file that is only cached never meets them.
        """
        is_too_late = write_type == "ASYNC_THROUGH" and not await self.has_unshared_root()
        return "CACHE_THROUGH" if is_too_late else write_type

    async def has_unshared_root(self) -> bool:
        """Return whether the only storage is a folder that workers lack. The master alone decides conditions there.

        The leader is asked each time, since a bucket may have been mounted meanwhile.
        """
        return self.had_unshared_root and names_unshared_root(await self.master.advice(cluster=True, paths=False))

    def _configuration_at(self, prefix: str | None) -> Configuration:
        return self._configuration if prefix is None else self._configuration.at_path(prefix)

    async def workers(self, *, fresh: bool = False, with_usage: bool = False) -> list[WorkerInfo]:
        """Return the live workers that count, at most `workers_refresh_s` old; `fresh` asks the master.

        with_usage  that age also holds for their used bytes, so the whole list travels, and not only its changes

        Raises:   Unavailable: none of those that were asked for is live.
        """
        now = self.clock()
        known_at = None if with_usage and not self._knows_usage else self._workers_known_at_s
        if fresh or not self.workers_known or known_at is None or now - known_at > self.settings.workers_refresh_s:
            self.workers_known = self._counting(await self.lookups.workers(with_usage=with_usage))
            self.has_seen_several_workers |= len(self.workers_known) > 1
            self.silent.follow_leader(self.workers_known)
            self._workers_known_at_s, self._knows_usage = now, with_usage
        return self.workers_known

    async def answering_workers(
        self, failed: Collection[WorkerAddress], policy: Policy, *, fresh: bool = False
    ) -> list[WorkerInfo]:
        """Return those of `workers` that should get new work from a file for which some have failed."""
        return self.silent.left_out(await self.workers(fresh=fresh, with_usage=policy.needs_usage), failed)

    def _counting(self, live: list[WorkerInfo]) -> list[WorkerInfo]:
        if not self.only_workers:
            return live
        found = [one for one in live if not self.only_workers.isdisjoint(one.address.names)]
        if not found:
            names = ", ".join(sorted(one.address.names[0] for one in live)) or "none"
            raise Unavailable(f"No live worker is named {' or '.join(sorted(self.only_workers))}; live are: {names}.")
        return found

    def reads_at_owners(self, path: str) -> bool:
        """Return whether cold blocks of a path are read through their owners, as the master expects."""
        from pyalluxio.client.policy import Owner

        return type(self.settings_at(path).ufs_read_policy) is Owner and not self.only_workers

    def channel(self, address: WorkerAddress) -> Channel:
        """Return the channel to a worker, one for all streams."""
        channel = self._channels.get(address.target)
        if channel is None:
            channel = self._channels[address.target] = Channel(address.target, self._worker_options)
        return channel

    def has_called(self, address: WorkerAddress) -> bool:
        """Return whether this client has a channel to a worker."""
        return address.target in self._channels

    def may_short_circuit(self, address: WorkerAddress, settings: Settings) -> bool:
        """Say whether a worker's files may be opened directly: it is on this host, and it worked so far."""
        return (
            settings.short_circuit
            and address not in self.no_short_circuit
            and settings.locality.is_local(address)
            and (settings.short_circuit_preferred or not address.domain_socket_path)
        )

    def short_circuit_failed(self, address: WorkerAddress, error: OSError) -> None:
        """Remember that this process cannot open a worker's files, and say so once.

        Too many open files do not count: that passes.
        """
        if error.errno not in _TOO_MANY_OPEN and address not in self.no_short_circuit:
            log.warning("Files of the worker at %s cannot be opened from here (%s); streaming instead.", address, error)
            self.no_short_circuit.add(address)

    def prolong_for_outage(self, reading: retry.Retry) -> None:
        """Let a read that finds no worker wait as long as a call that finds no master, unless its duration is set."""
        from pyalluxio.client.settings import BLOCK_READ_DURATION

        if self.master.patience is not None and not self._configuration.is_set_by_user(BLOCK_READ_DURATION):
            self.master.patience.prolong(reading)

    def report_wait(self, path: str, reason: str, waited_s: float, left_s: float | None) -> None:
        """Log that a file waits for a worker, once that has taken some seconds."""
        now_s, reported_at_s = self.clock(), self._wait_reported_at_s
        if waited_s < REPORT_WAIT_AFTER_S or (
            reported_at_s is not None and now_s - reported_at_s < REPORT_WAIT_EVERY_S
        ):
            return
        self._wait_reported_at_s = now_s
        limit = "" if left_s is None else f", for up to {left_s:.0f} s more"
        log.warning("%s is waiting for a worker%s: %s", path, limit, reason)

    def in_background(self, work: Coroutine[Any, Any, None]) -> bool:
        """Run work without waiting for it, such as a request to cache; False if too much of it is running."""
        if len(self._background) >= BACKGROUND_TASKS_MAX:
            work.close()
            return False
        self._background.start(work, "client-request")
        return True

    async def to_its_end(self, cleanup: Coroutine[Any, Any, object]) -> None:
        """Wait for a cleanup. If the caller is cancelled meanwhile, it continues, and `close` waits for it."""
        await shield(self._cleanups.start(cleanup, "client-cleanup"))

    async def close(self) -> None:
        """Discard unfinished files and wait briefly for background requests, then close all connections."""
        ending: list[asyncio.Future[Any]] = [asyncio.ensure_future(writer.abandon()) for writer in list(self.writers)]
        ending += self._cleanups
        if ending:
            await asyncio.wait(ending)  # each has a deadline
        await self._background.wait(BACKGROUND_GRACE_S)
        self._background.cancel()
        for part in list(reversed(self._parts.values())):  # a part may use those that were made before it
            await part.close()
        with contextlib.suppress(AlluxioError):
            await asyncio.gather(*(channel.close(waits=True) for channel in self._channels.values()))
        self._channels.clear()
        await self.master.close()
