"""Masters and workers as simulated processes.

A worker is the product's own `processes.worker`, without its web pages and further serving processes. A master is the
product's `Master` with the handlers of its RPC port, on the journal and disk of the quorum's simulation.
"""

from __future__ import annotations

import asyncio
import gc
import itertools
import math
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest.mock import NonCallableMock

import pytest

from pyalluxio import schemes
from pyalluxio.client.masters import session
from pyalluxio.client.ownership import PATH_SLOTS
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.ids import Index
from pyalluxio.master.auth.credentials import Credentials
from pyalluxio.master.cluster.level_rise import LevelRise
from pyalluxio.master.leases import path_owners
from pyalluxio.master.leases.path_owners import Ring
from pyalluxio.master.master import Master
from pyalluxio.master.rpc.meta_service import MasterStatus
from pyalluxio.master.rpc.security.node_admission import WorkerAdmission
from pyalluxio.master.state import features
from pyalluxio.obs import request_id
from pyalluxio.obs.waits import LoopTime
from pyalluxio.path import ROOT
from pyalluxio.processes.master.master_services import Parts, handlers
from pyalluxio.processes.worker import disks as worker_disks
from pyalluxio.processes.worker import master_sync, worker_port
from pyalluxio.processes.worker import worker as worker_process
from pyalluxio.runtime import system_calls
from pyalluxio.ufs import registry
from pyalluxio.wire.auth import groups
from pyalluxio.wire.client import channel, grpc_after_fork, tls_trouble
from pyalluxio.wire.links import read_link, read_links
from pyalluxio.wire.server import listener, open_files, read_port
from pyalluxio.wire.server.direct_port import _Link
from pyalluxio.wire.server.http2.engine import _Client
from pyalluxio.wire.server.options import authenticator, direct_port, server_options
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.disk import block_index, saved_folder
from pyalluxio.worker.disk import blocks as block_files
from pyalluxio.worker.disk import disk as disk_threads
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.startup import Saved
from pyalluxio.worker.hits import hit_log
from pyalluxio.worker.leases import catalog, renewals, saved_catalog
from pyalluxio.worker.leases.tenure import CLOCK_RATE_MIN
from tests.sim import node
from tests.sim.cluster.bucket import SCHEME
from tests.sim.cluster.disks import SimThreads, WorkerDisk
from tests.sim.cluster.process import CURRENT, Process, current
from tests.sim.cluster.rpc import SimChannel
from tests.sim.cluster.system import Change, StandIn
from tests.sim.disk import Crash
from tests.sim.member import Member
from tests.support.configuration import ImaginedMachine

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

USER = "alluxio"
MASTER_PORT = 19998
OWNED, CLAIMED, HANDED_OVER, CONFIRMED = OF_OBJECTS = (
    "object: a worker owns it",
    "object: the leader claims it",
    "object: its worker hands it over",
    "object: it is owned again after a claim or a crash",
)


class _Machine(ImaginedMachine):
    """Compares host names without a name service."""

    def same_host(self, one: str, other: str) -> bool:
        return one == other


def configuration(cluster: Cluster, role: str, host: str, properties: dict[str, str]) -> Configuration:
    """Return the cluster's properties, and those of one process."""
    empty = Configuration(role=role, machine=_Machine(host_name=host))  # type: ignore[arg-type]
    return empty.with_overrides(
        {**cluster.properties, f"alluxio.{role.replace('client', 'user')}.hostname": host} | properties
    )


def rpc_address(peer_id: str) -> str:
    return f"{peer_id.rpartition('_')[0]}:{MASTER_PORT}"


def replacements(cluster: Cluster, after_run: ExitStack) -> list[Change]:
    """Return the changes that connect the product to the simulated network, disks and bucket."""
    open_blocks = worker_disks._open_blocks

    def remembering_blocks(conf: Configuration, saved: Saved) -> LocalBlocks:
        blocks = cluster.workers[current().host].blocks = open_blocks(conf, saved)
        return blocks

    def announce(**addresses: str) -> None:
        cluster.workers[current().host].is_ready = True

    def memory_for_leases(name: str) -> int:
        after_run.callback(os.close, descriptor := system_calls.memfd_create(name))
        return descriptor

    def serial(link: object) -> int:
        """In the place of its address, so that a set of links has the same order in every run."""
        return vars(link).get("serial") or vars(link).setdefault("serial", next(cluster.loop.serials))

    return [
        (channel, "connect_async", SimChannel),
        # The lengths of messages decide where segments end.
        (request_id, "_numbers", itertools.count(1)),
        (session, "os", StandIn(os, getpid=lambda: 1)),
        (listener, "_listeners", _SetOfProcess()),
        (read_links, "_ALL", set()),
        (read_links, "_links_max", lambda: read_links.LINKS_MAX),
        (open_files, "limit", lambda: 1 << 30),  # above all simulated descriptors
        *((kind, "__hash__", serial) for kind in (read_link.ReadLink, read_port.ReadLink, _Link, _Client)),
        *((module, "memfd_create", memory_for_leases) for module in (renewals, catalog, saved_catalog)),
        *((module, "os", StandIn(os, close=_nothing)) for module in (renewals, catalog, saved_catalog)),
        (worker_process, "Catalog", _CountingCatalog),
        (path_owners, "Ring", _RememberingRing),
        (node, "BEAT_S", 0.25),  # as in the product
        (grpc_after_fork, "keep_in_children", _nothing),
        (tls_trouble, "may_be_tls", lambda text: False),
        (groups, "system_groups", lambda user: (user,)),
        (registry, "_factories", {SCHEME: cluster.bucket.open}),
        (schemes, "BUCKET_SCHEMES", {SCHEME}),
        (disk_threads, "_Threads", SimThreads),
        (block_files, "file_system_type", cluster.disks.file_system_type),
        (block_index, "os", os),  # its descriptor is that of shared memory, and on no simulated disk
        (system_calls, "open_unnoticed", lambda path, flags, _: cluster.disks.system_calls()["open"](path, flags)),
        (system_calls, "is_in_page_cache", lambda *_: True),
        (system_calls, "map_file", lambda *_: 0),
        (LoopTime.__init__, "__defaults__", (Path(os.devnull),)),  # or workers would report this machine's load
        (hit_log, "os", os),
        (saved_folder, "os", os),  # LMDB writes to its descriptors
        (worker_port, "die", lambda error: cluster.fail(error, current().name)),
        (worker_disks, "_open_blocks", remembering_blocks),
        (worker_process, "bind", lambda *_: _NoPages()),
        (worker_process, "WebServer", lambda *_: _NoPages()),
        (worker_process, "worker_app", StandIn(worker_process.worker_app, build=_nothing)),
        (worker_process, "ready", StandIn(worker_process.ready, announce=announce)),
        (worker_disks, "gc", StandIn(gc, freeze=_nothing)),
        (worker_disks, "blocks_after_logout", StandIn(worker_disks.blocks_after_logout, warning=_nothing)),
        (master_sync, "properties_of", lambda *_: []),  # only for reports, and slow
        (worker_process, "refuse_foreign", _nothing),
        (worker_process, "OF_THIS_PROCESS", NonCallableMock()),
    ]


def _nothing(*_: object) -> None:
    pass


class _RememberingRing:
    """Every leader computes the owners of all slots, although many runs have the same workers under other ids."""

    def __init__(self, members: Sequence[path_owners.Member]) -> None:
        self._ids = [0, *(member.worker_id for member in members)]
        self._place_of = _owners(tuple(member._replace(worker_id=place) for place, member in enumerate(members, 1)))

    def owner(self, number: int) -> int:
        return self._ids[self._place_of(number)]


@lru_cache(32)
def _owners(members: tuple[path_owners.Member, ...]) -> Callable[[int], int]:
    ring = Ring(members)
    return ring.owner if len(members) < 2 else lru_cache(2 * PATH_SLOTS)(ring.owner)


class _CountingCatalog(catalog.Catalog):
    """Lets a run show that its objects take each of these ways."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        current().cluster.workers[current().host].catalog = self

    def _count(self, what: str, path: str) -> None:
        current().cluster.count(what)
        current().cluster.trace(current().name, f"{path}, {what}")

    def put(self, path: str, *arguments: Any) -> None:
        if (old := self.get(path)) is None or self.is_void(path, old):
            self._count(OWNED if old is None else CONFIRMED, path)
        super().put(path, *arguments)

    def claim(self, path: str, *, is_tree: bool) -> None:
        if path != ROOT and (self.get(path) or (is_tree and self.rows(path))):
            self._count(CLAIMED, path)
        super().claim(path, is_tree=is_tree)

    def remove(self, rows: Any, *, keeps_blocks: bool = False) -> None:
        for path, _ in rows if keeps_blocks else ():
            self._count(HANDED_OVER, path)
        super().remove(rows, keeps_blocks=keeps_blocks)


class _SetOfProcess:
    """In the place of a global set: each process sees its own members."""

    def __init__(self) -> None:
        self._owners: dict[object, Process] = {}

    def add(self, member: object) -> None:
        self._owners[member] = current()

    def discard(self, member: object) -> None:
        self._owners.pop(member, None)

    def __iter__(self) -> Iterator[object]:
        return (member for member, owner in self._owners.items() if owner is current())


class _NoPages:
    """In the place of a worker's web server and its socket."""

    start = close = _nothing

    def getsockname(self) -> tuple[str, int]:
        return "", 30000

    async def stop(self) -> None:
        pass


class Worker:
    """A host with a disk and, while `process` is alive, a worker."""

    def __init__(self, cluster: Cluster, name: str, disk: WorkerDisk, quota_bytes: int) -> None:
        self.name = name
        self.disk = disk
        self.quota_bytes = quota_bytes
        self.blocks: LocalBlocks | None = None
        self.is_ready = False
        self._cluster = cluster
        tier = "alluxio.worker.tieredstore.level0"
        properties = {f"{tier}.dirs.path": str(disk.path), f"{tier}.dirs.quota": str(quota_bytes)}
        self._conf = configuration(cluster, "worker", name, properties)
        self.process: Process
        self.catalog: catalog.Catalog

    def owned_path(self, block_id: int) -> str | None:
        """Return the path of a block that this worker keeps from the masters, since it owns its object."""
        return self.catalog.path_of(block_id) if self.is_ready else None

    def start(self) -> None:
        self._cluster.trace(self.name, "starts")
        self.process = Process(self._cluster, self.name, self.name)
        self._serving = self.process.spawn(self._serve())

    def stop(self) -> None:
        """As SIGTERM does. The worker starts again a while after its end."""
        self.is_ready = False
        self.process.call(self._serving.cancel)

    def kill(self) -> None:
        self.process.kill()
        self.blocks, self.is_ready = None, False

    async def _serve(self) -> None:
        cluster = self._cluster
        try:
            await worker_process._serve(self._conf)
        except asyncio.CancelledError:
            cluster.after(0.0, cluster.faults.kill_worker, self)
        except Exception as error:
            reasons = ("Too many open files", "All storage directories")
            if isinstance(error, ConfigurationError) and any(each in str(error) for each in reasons):
                cluster.after(0.0, cluster.faults.kill_worker, self)  # it cannot start, says why, and is restarted
            else:
                cluster.fail(error, self.name)


class MasterHost(Member):
    """A member of the quorum whose steps belong to a simulated process."""

    sim: Cluster
    master: ServingMaster  # type: ignore[assignment]
    process: Process

    def start(self) -> None:
        self.rate = min(self.rate, 1 / CLOCK_RATE_MIN)  # leases allow for no more
        self.process = Process(self.sim, self.id, self.id.rpartition("_")[0])
        self.process.call(super().start)

    def crash(self, *, is_power_cut: bool) -> None:
        super().crash(is_power_cut=is_power_cut)
        self.process.kill()

    def _arm(self) -> None:
        # The timer outlives a process, so it must not belong to the one that happens to set it.
        token = CURRENT.set(None)
        super()._arm()
        CURRENT.reset(token)

    def _pump(self) -> None:
        self.process.call(super()._pump)


class _Clock:
    def __init__(self, member: Member) -> None:
        self.now_ms: Callable[[], int] = member.now_ms
        self.monotonic_s: Callable[[], float] = member.monotonic_s


class _Journal:
    """The member's journal node, which is created after its master."""

    def __init__(self, member: Member) -> None:
        self._member = member

    def __getattr__(self, name: str) -> Any:
        return lambda *arguments, **options: getattr(self._member.node, name)(*arguments, **options)


class ServingMaster:
    """The master of one process life, with the interface that `Member` expects."""

    def __init__(self, member: MasterHost) -> None:
        self._member = member
        cluster = member.sim
        conf = configuration(cluster, "master", member.process.host, {})
        user_groups = groups.GroupMapping()
        journal: Any = _Journal(member)
        self.real = Master(
            conf,
            member.store,
            journal,
            user_groups,
            _Clock(member),
            USER,
            self._failed,
            member.rng,
            rpc_address,
            free_bytes=lambda: math.inf,
        )
        self.pipeline = self.real.pipeline
        absent: Any = None  # backups, snapshots, metrics and the quorum's administration are not simulated
        parts = Parts(
            master=self.real,
            status=lambda: MasterStatus(rpc_address(member.id), MASTER_PORT, 0, 0, self.real.cluster_id(), (), ()),
            members=lambda: [rpc_address(peer_id) for peer_id in cluster.members],
            refusal=lambda: None,
            journal=absent,
            checkpoint=absent,
            backups=absent,
            numbers=absent,
            waits=lambda context: (),
            snapshots=absent,
            credentials=Credentials(self.real.file_system, self.real.committed_state, conf),
            workers_allowed=WorkerAdmission([], has_certificates=False),
        )
        server = Server(
            "0.0.0.0",
            MASTER_PORT,
            handlers(parts),
            authenticator=authenticator(conf, user_groups),
            options=server_options(conf, "master"),
            on_fatal=self._failed,
            direct_port=direct_port(conf, "master"),
        )
        member.spawn(self._start(server))

    async def _start(self, server: Server) -> None:
        await server.start()
        master = self.real
        master.start()
        level = LevelRise(master, master.pipeline.submit, self._member.node.status, lambda: master.conf, master.clock)
        master.look_after(level.run(), "rise of the feature level")

    def _failed(self, error: BaseException) -> None:
        assert not isinstance(error, Crash), "masters are only killed between steps"
        self._member.sim.fail(error, self._member.id)

    @property
    def applied_index(self) -> Index:
        return self.pipeline.applied_index


def stay_at_level_0(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the masters of the next cluster work as they do in a quorum with official ones."""
    monkeypatch.setattr(features, "HIGHEST", 0)
    monkeypatch.setattr(f"{__name__}.LevelRise", partial(LevelRise, supported=0))
