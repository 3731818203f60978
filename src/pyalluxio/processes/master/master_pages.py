"""Reads the data for the web pages of a master from the running process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace
from starlette.routing import BaseRoute

from pyalluxio.client.admin import cache_use
from pyalluxio.client.admin.problems import Problem
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.errors import NotLeader
from pyalluxio.journal.status import JournalStatus
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.jobs.job import JobInfo, JobKind, JobRequest
from pyalluxio.master.master import BlockPlaces, Master
from pyalluxio.master.metastore.journal_disk import JournalDiskWatch
from pyalluxio.master.namespace.calls.owned_files import CachedFiles, OwnedFiles
from pyalluxio.master.namespace.storage.costly_writes import Pattern
from pyalluxio.master.ops.checks import may_know
from pyalluxio.master.ops.conflicts import unresolved
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.rpc.files.file_service import SERVICE as FILES_OF_CLIENTS
from pyalluxio.master.rpc.metrics_service import cluster_gauges
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT, INODES, MOUNTS
from pyalluxio.obs.histogram import together
from pyalluxio.path import ROOT
from pyalluxio.processes.host_watch import expiring_certificates
from pyalluxio.processes.master.file_handlers import audit_of_jobs
from pyalluxio.processes.master.host_facts import HostFacts
from pyalluxio.processes.master.master_gauges import (
    journal_gauges,
    master_gauges,
    own_counters,
    own_gauges,
    storage_counters,
)
from pyalluxio.processes.security_warnings import open_ports
from pyalluxio.raft.messages import Peer
from pyalluxio.web import master_app
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.auth.visitor import VISITOR, Listed
from pyalluxio.web.pages.site import FILES
from pyalluxio.web.sources.contents import Contents
from pyalluxio.web.sources.history import STEP_S, History, Reading
from pyalluxio.web.sources.log_files import LogFiles
from pyalluxio.web.sources.master_facts import MasterFacts, Persists
from pyalluxio.web.sources.master_sources import KnownLeader, MasterSources
from pyalluxio.web.sources.other_masters import OtherMasters, PeerReports
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.sources.storage_spaces import StorageSpaces
from pyalluxio.web.views.master import quorum_of
from pyalluxio.web.views.problems import problems
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.auth.users import terms_of
from pyalluxio.wire.methods import methods_of

# Calls that programs wait for; heartbeats and reports of masters and workers are none.
OF_CLIENTS = {method.name for method in methods_of(FILES_OF_CLIENTS)}
FAILURE_SHOWN_MS = 300_000
# This many lost files are tried to find a few that the reader may see.
LOST_EXAMPLES_MAX = 50
PROBLEMS_MAX_AGE_S = 30.0


class MasterPages:
    """Reads the facts of one master for its web application; `close` it before the master stops."""

    def __init__(
        self,
        master: Master,
        status: Callable[[], JournalStatus],
        disk: JournalDiskWatch,
        host: str,
        journal_address: str,
        rpc_address: Callable[[str], str],
        tls: Tls | None = None,
    ) -> None:
        """rpc_address  gives where clients reach the member of the quorum with this id"""
        self._master = master
        self._status = status
        self._disk = disk
        self._tls = tls
        self._host = host
        self._journal_address = journal_address
        self._rpc_address = rpc_address
        self._others = OtherMasters(channel_options(master.conf), master.clock.monotonic_s)
        self._spaces = StorageSpaces(self._space, master.clock.monotonic_s)
        self._places = BlockPlaces(master.block_master)
        self._contents = Contents(master.conf)
        self._history = History()
        self._recent_problems: Sequence[Problem] = ()
        self._problems_stamp: tuple[object, ...] = ()
        self.own_calls = OwnCalls()
        self.hosts = HostFacts(master, status, journal_address, lambda: f"{host}:{self.rpc_port}")
        # Known once the ports are open.
        self.rpc_port = self.web_port = 0

    def application(self, more: Sequence[BaseRoute] = (), guard: Guard | None = None) -> Any:
        """Return the ASGI application, with `more` routes that need no facts of the pages."""
        master = self._master
        sources = MasterSources(
            view=self.for_visitors,
            contents=self._contents,
            blocks=master.block_master.registry.blocks,
            owned=self._owned,
            persists=self._persists,
            calls=master.calls.under_way,
            logs=LogFiles(Path(master.conf.text("alluxio.logs.dir")), "master"),
            own_calls=self.own_calls,
            servers=self.hosts.configurations,
            path_properties=master.path_configuration.path_properties,
            call_times=master.call_times,
            jobs=lambda: master.jobs if master.is_serving else None,
            loads=self._loads,
            audit=audit_of_jobs(master),
            hits=self._hits,
            leadership=self._leadership,
        )
        return master_app.build(master.conf, self.read, sources, more, guard)

    async def _owned(self, user: str, after: str, count_max: int) -> CachedFiles:
        with suppress(NotLeader):
            owned = OwnedFiles(self._master.file_system, self._master.metadata, None, ROOT)
            return await owned.cached(partial(self.for_visitors, user), after.removeprefix(ROOT), count_max)
        return CachedFiles()

    def _leadership(self) -> KnownLeader:
        journal = self._status()
        leader = self._rpc_address(journal.leader) if journal.leader else None
        return KnownLeader(self._master.is_serving, leader, journal.no_leader_reason)

    async def _hits(self, user: str, wait_s: float | None) -> dict[str, Any] | None:
        master = self._master
        if not master.is_serving:
            return None
        if wait_s is not None:
            await master.cache_use.refresh(wait_s)
        with self.for_visitors(user) as context:
            figures = master.cache_use.figures(context, shows_paths=master.conf.boolean(FILES))
            figures.waits.extend(self.hosts.waits(context))
        return cache_use.content(figures)

    def _loads(self) -> list[JobInfo]:
        return [
            JobInfo(
                number=job.record.number,
                request=JobRequest(kind=JobKind.LOAD, path=job.record.path),
                user=job.user or "",
                state=job.record.state,
                file_count=job.shown.file_count,
                total_file_count=job.shown.total_file_count,
                done_bytes=job.shown.done_bytes,
                total_bytes=job.shown.total_bytes,
            )
            for job in (self._master.jobs.known if self._master.is_serving else ())
            if job.is_running and job.record.kind == JobKind.LOAD
        ]

    def _persists(self) -> Persists | None:
        persistence = self._master.persistence
        if not self._master.is_serving:
            return None
        running = {task.file_id for task in persistence.running()}
        return Persists(len(persistence), running, persistence.history)

    @contextmanager
    def for_visitors(self, user: str = VISITOR) -> Iterator[ReadContext]:
        """Give the committed state of this master, leading or not, as a visitor or a user may read it."""
        master = self._master
        with master.committed_state() as tx:
            settings, now_ms = master.file_system.settings, master.clock.now_ms()
            name, terms, places = str(user), terms_of(user), self._places
            groups = () if user == VISITOR else (*master.file_system.groups.groups(name), *terms.groups)
            yield ReadContext(
                tx, name, groups, settings, now_ms, places.locations, partly_cached=places.partly_cached, terms=terms
            )

    async def read(self) -> MasterFacts:
        """Return the current state of the master, with the reports of the other masters."""
        others = [rpc for address, rpc in self._addresses(self._status()).items() if address != self._journal_address]
        facts = await self._facts(await self._others.peer_reports(others), VISITOR)
        return replace(facts, spaces=self._spaces.of(mount.mount_id for mount in facts.mounts))

    async def problems(self, user: str | None) -> Sequence[Problem]:
        """Return the problems that this master sees by itself, for a user or (None) for a visitor."""
        user = VISITOR if user is None else user
        facts = await self._facts(PeerReports(), user)
        with self.for_visitors(user) as context:
            facts = replace(facts, mounts=[mount for mount in facts.mounts if may_know(context, mount.path)])
        return problems(facts, quorum_of(facts))

    async def recent_problems(self) -> Sequence[Problem]:
        """Return the same as a superuser sees them, for metrics.

        No rule walks the namespace, but some read thousands of inodes or send a few requests to a bucket. So scrapes
        share one result for PROBLEMS_MAX_AGE_S, or until the leader changes.
        """
        master = self._master
        stamp = (master.clock.monotonic_s() // PROBLEMS_MAX_AGE_S, master.is_serving, self._status().leader)
        if stamp != self._problems_stamp:
            self._problems_stamp = stamp
            facts = await self._facts(PeerReports(), None)
            self._recent_problems = problems(facts, quorum_of(facts))
        return self._recent_problems

    def _addresses(self, journal: JournalStatus) -> dict[str, str]:
        return {peer.address: self._rpc_address(Peer.at(peer.address).id) for peer in journal.peers}

    async def _facts(self, peer_reports: PeerReports, user: str | None) -> MasterFacts:
        """Return the facts with only those paths that a user may see; None is the master's own user."""
        disk = await self._disk.read()
        hiding_ids: list[int] = []
        with suppress(NotLeader):
            hiding_ids = await self._master.file_system.clashes.hiding() if self._master.is_serving else []
        master, journal = self._master, self._status()
        blocks, now_ms = master.block_master, master.clock.now_ms()
        leftovers = await master.sessions.leftovers.old_ones(now_ms) if master.is_serving else []
        with master.committed_state() as tx:
            mounts = list(master.file_system.settings.mounts(tx.get(MOUNTS, 0)).mounts.values())
            path_count = tx.get(COUNTERS, INODE_COUNT) or 0
            is_serving, context = master.is_serving, master.file_system.read_context(tx, user)
            version_ids = master.lost_files.lost_versions.some(0, LOST_EXAMPLES_MAX)
            versions = filter(None, (tx.get(INODES, file_id) for file_id in version_ids))
            version_paths = sorted(filter(None, map(Listed(context).path_of, versions)))
            missing = blocks.registry.blocks.missing
            lost = filter(None, (tx.get(INODES, file_id) for file_id in missing.some_files(LOST_EXAMPLES_MAX)))
            lost_paths = sorted(filter(None, map(Listed(context).path_of, lost)))
            damaged_ids = master.persistence.damaged_files() if is_serving else ()
            damaged = list(filter(None, (tx.get(INODES, file_id) for file_id in damaged_ids)))
            damaged_paths = sorted(filter(None, map(Listed(context).path_of, damaged[:LOST_EXAMPLES_MAX])))
            conflicts = unresolved(context)
            conflict_paths = sorted(filter(None, map(Listed(context).path_of, conflicts.examples)))
            hiding = list(filter(None, (tx.get(INODES, inode_id) for inode_id in hiding_ids)))
            hiding_paths = sorted(filter(None, map(Listed(context).path_of, hiding[:LOST_EXAMPLES_MAX])))
            left = filter(None, (tx.get(INODES, inode.id) for inode in leftovers[:LOST_EXAMPLES_MAX]))
            leftover_paths = sorted(filter(None, map(Listed(context).path_of, left)))
            patterns = master.file_system.costly_writes.patterns(master.clock.monotonic_s())
            costly_renames, costly_appends = (each and _as_visible(context, each) for each in patterns)
            is_outsider = master.file_system.settings.is_secure and (user == VISITOR or bool(context.terms.paths))
            age_costs = master.cache_use.age_costs(context) if is_serving else []
        gauges = {**own_gauges(master), **journal_gauges(journal, disk)}
        if is_serving:
            master.metrics.refresh(now_ms)
            gauges |= {**master.metrics.throughputs, **cluster_gauges(master.metrics, blocks), **master_gauges(master)}
        return MasterFacts(
            now_ms=now_ms,
            host=self._host,
            rpc_port=self.rpc_port,
            web_port=self.web_port,
            started_ms=master.start_time_ms,
            cluster_id=master.cluster_id(),
            conf=master.configuration.conf,
            is_serving=is_serving,
            in_safe_mode=is_serving and not blocks.safe_mode.is_over(now_ms),
            journal=journal,
            journal_address=self._journal_address,
            rpc_addresses=self._addresses(journal),
            peer_reports=peer_reports,
            silent_after_ms=master.conf.duration_ms("alluxio.master.embedded.journal.election.timeout.max"),
            workers=blocks.registry.in_state(*WorkerState),
            mounts=mounts,
            spaces={},  # no problem depends on them, and they cost requests
            path_count=path_count,
            block_count=len(blocks.registry.blocks) + blocks.registry.owned_count,
            gauges=gauges,
            steps=self._history.steps,
            leaders=master.takeovers.leaders,
            stuck_calls=master.calls.under_way.stuck_count(),
            is_persisting=is_serving and bool(master.persistence.running()),
            outages=master.file_system.under_storages.outages(),
            persists_fail=self._persists_fail(now_ms),
            lost_file_count=missing.file_count,
            lost_paths=lost_paths,
            damaged_count=len(damaged),
            damaged_paths=damaged_paths,
            conflict_count=conflicts.file_count if is_serving else 0,
            conflict_paths=conflict_paths,
            costly_renames=costly_renames,
            costly_appends=costly_appends,
            hiding_count=len(hiding),
            hiding_paths=hiding_paths,
            leftover_count=len(leftovers),
            leftover_paths=leftover_paths,
            reverted_count=len(master.lost_files.lost_versions),
            lost_version_paths=version_paths,
            unshared_root=master.unshared_root.problem(),
            unshared_folders=master.unshared_root.folders.problem(),
            age_costs=[cache_use.age_cost(cost) for cost in age_costs],
            slow_clients=master.metrics.slow_clients.recent(now_ms),
            journal_disk=disk,
            storage_types={
                mount.mount_id: master.file_system.under_storages.type_of(mount.mount_id) for mount in mounts
            },
            configured_ms=master.configuration.changed_ms,
            system_status=OF_THIS_PROCESS.state,
            counters=self._counters() if is_serving else {},
            host_reports=self.hosts.reports() if is_serving else {},
            standbys=master.masters.standbys(now_ms) if is_serving else (),
            programs=master.metrics.programs.of_other_versions(now_ms, shows_folders=not is_outsider),
            differing_settings=self.hosts.differing_settings() if is_serving else {},
            certificates=expiring_certificates(self._tls),
            open_ports=open_ports(master.conf),
        )

    def _counters(self) -> dict[str, float]:
        master = self._master
        storages = master.file_system.under_storages.call_times.values()
        return {**master.metrics.counters, **own_counters(master), **storage_counters(storages)}

    def _persists_fail(self, now_ms: int) -> bool:
        """Return whether an attempt failed lately, and files still wait."""
        known = self._persists()
        failures = known.history.failures if known is not None and known.waiting else ()
        return any(now_ms - failure.ended_ms < FAILURE_SHOWN_MS for failure in failures)

    async def keep_history(self) -> None:
        """Record the data of the charts at each step, as long as the master runs."""
        while True:
            self._history.add(self._reading())
            await asyncio.sleep(STEP_S)

    def _reading(self) -> Reading:
        master, counters = self._master, self._master.metrics.counters
        read, written = (
            sum(counters.get(f"Cluster.Bytes{verb}{source}", 0) for source in ("Local", "Remote", "Domain"))
            for verb in ("Read", "Written")
        )
        of_clients = [calls for rpc, calls in master.call_times.by_rpc.items() if rpc in OF_CLIENTS]
        live = master.block_master.registry.in_state(WorkerState.LIVE)
        return Reading(
            master.clock.now_ms(),
            master.is_serving,
            read,
            written,
            together(of_clients),
            sum(sum(worker.used_on_tiers.values()) for worker in live),
            sum(sum(worker.capacity_on_tiers.values()) for worker in live),
        )

    async def _space(self, mount_id: int) -> tuple[int, int]:
        return await self._master.file_system.under_storages.of_mount(mount_id).space()

    async def close(self) -> None:
        await self._others.close()
        await self._spaces.close()
        await self._contents.close()


def _as_visible(context: ReadContext, pattern: Pattern) -> Pattern:
    """Return a pattern without its folder, unless that still exists and the reader may see it."""
    folder = inode_at(context.tx, pattern.folder)
    return pattern if folder is not None and Listed(context).path_of(folder) else pattern._replace(folder="")
