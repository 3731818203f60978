"""A snapshot of a master's state for its pages and its JSON."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Any

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio.conf import Configuration
from pyalluxio.journal.status import JournalStatus
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.cluster.masters import StandbyFacts
from pyalluxio.master.cluster.programs import Program
from pyalluxio.master.cluster.takeovers import Leadership
from pyalluxio.master.metastore.journal_disk import JournalDisk
from pyalluxio.master.namespace.storage.costly_writes import Pattern
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.persist.persistence import PersistHistory
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.raft.messages import Peer
from pyalluxio.web.sources.history import Step
from pyalluxio.web.sources.other_masters import PeerReports
from pyalluxio.wire.gen.problems_pb2 import ExpiringCertificate, HostReport


class MasterFacts(Struct, frozen=True):
    """The state of one master. Rows are the master's own objects: read them at once, and never keep them.

    is_serving       whether this master leads and answers clients
    in_safe_mode     it leads, but still waits for its workers
    journal_address  `host:port` of this member's journal
    rpc_addresses    where clients reach each member, by the address of its journal
    peer_reports     the reports of the other masters
    silent_after_ms  a member counts as silent when the leader has not heard from it for this time
    spaces           (total, used) bytes of under storages by mount id, if known
    storage_types    `local`, `s3`, … by mount id, "" if unknown
    configured_ms    when the configuration changed last
    system_status    how busy the process is, in the words of 2.9
    block_count      blocks that workers hold, each counted once
    gauges, counters  the cluster's numbers by their 2.9 names, only of a leader
    steps            the last hour, for charts
    leaders          recent leaders, the latest first
    stuck_calls      calls that have waited for more than 10 s
    is_persisting    whether files are being written to the under storage now
    outages          why under storages are unavailable, by mount
    persists_fail    whether persisting files has failed recently
    lost_file_count  files that cannot be read, since no worker and no under storage has one of their blocks
    lost_paths       some of these, which the reader may see
    damaged_count    files that cannot be persisted, since their only copy is damaged
    damaged_paths    some of these, which the reader may see
    conflict_count   files that met another program's when they were persisted, and are still kept aside
    conflict_paths   where some of them are, as far as the reader may see them
    costly_renames   of files that were written through, as `costly_appends`; a hidden folder is ""
    hiding_count     files and folders that hide another one with the same name in the under storage
    hiding_paths     some of these, which the reader may see
    leftover_count   old incomplete files whose writers have no session
    leftover_paths   some of these, which the reader may see
    reverted_count   files that were reverted to their stored version, and whose lost version still exists
    lost_version_paths  the hidden paths of some of these lost versions, as far as the reader may see them
    unshared_root    what follows from a root folder that each host has for itself, and the next step
    unshared_folders  the same for the folders that are mounted below the root
    slow_clients     hosts that cannot open links, each with the address of such a worker
    journal_disk     None while it does not respond
    host_reports     of the leader, its standbys and the live workers, by their addresses
    standbys         those that report to this leader
    programs         mounted folders, endpoints and clients of another version than this master
    differing_settings  the servers on which a property is not as on the leader, by its name
    certificates     those of this master that expire soon
    open_ports       what anyone can do to this master without secure mode, and the next step
    """

    now_ms: int
    host: str
    rpc_port: int
    web_port: int
    started_ms: int
    cluster_id: str
    conf: Configuration
    is_serving: bool
    in_safe_mode: bool
    journal: JournalStatus
    journal_address: str
    rpc_addresses: Mapping[str, str]
    peer_reports: PeerReports
    silent_after_ms: int
    workers: Sequence[Worker]
    mounts: Sequence[MountInfo]
    spaces: Mapping[int, tuple[int, int]]
    path_count: int
    block_count: int
    gauges: Mapping[str, float] = field(default_factory=dict)
    counters: Mapping[str, float] = field(default_factory=dict)
    steps: Sequence[Step] = ()
    leaders: Sequence[Leadership] = ()
    stuck_calls: int = 0
    is_persisting: bool = False
    persists_fail: bool = False
    outages: Mapping[int, str] = field(default_factory=dict)
    lost_file_count: int = 0
    lost_paths: Sequence[str] = ()
    damaged_count: int = 0
    damaged_paths: Sequence[str] = ()
    conflict_count: int = 0
    conflict_paths: Sequence[str] = ()
    costly_renames: Pattern | None = None
    costly_appends: Pattern | None = None
    hiding_count: int = 0
    hiding_paths: Sequence[str] = ()
    leftover_count: int = 0
    leftover_paths: Sequence[str] = ()
    reverted_count: int = 0
    lost_version_paths: Sequence[str] = ()
    age_costs: Sequence[Mapping[str, Any]] = ()  # see `client.admin.cache_use.age_cost`
    slow_clients: Sequence[tuple[str, str]] = ()
    journal_disk: JournalDisk | None = None
    storage_types: Mapping[int, str] = field(default_factory=dict)
    configured_ms: int = 0
    system_status: str = "IDLE"
    host_reports: Mapping[str, HostReport] = field(default_factory=dict)
    standbys: Sequence[StandbyFacts] = ()
    programs: Sequence[Program] = ()
    differing_settings: Mapping[str, Sequence[str]] = field(default_factory=dict)
    certificates: Sequence[ExpiringCertificate] = ()
    open_ports: tuple[str, str] | None = None
    unshared_root: tuple[str, str] | None = None
    unshared_folders: tuple[str, str] | None = None

    @property
    def rpc_addresses_by_id(self) -> Mapping[str, str]:
        """Where clients reach each member, by its id in the journal."""
        return {Peer.at(journal).id: rpc for journal, rpc in self.rpc_addresses.items()}

    @property
    def address(self) -> str:
        return f"{self.host}:{self.rpc_port}"

    @property
    def pages(self) -> Mapping[str, str]:
        """The web address of masters by their RPC address.

        Until a master has reported it, it is assumed to have the port of this one, which is wrong only if masters share
        a host.
        """
        hosts = {rpc: rpc.rpartition(":")[0] for rpc in self.rpc_addresses.values()}
        likely = {rpc: f"//{host}:{self.web_port}/" for rpc, host in hosts.items() if host != self.host}
        return {**likely, **self.peer_reports.pages}

    @property
    def is_shared(self) -> bool:
        """Whether this is a shared cache of `up`, whose hosts have other commands than an installed cluster."""
        return bool(self.conf.text_or_none("alluxio.master.share.folder"))

    @property
    def version(self) -> str:
        return self.conf.text("alluxio.version")

    def known_to(self, context: ReadContext) -> MasterFacts:
        """Return the facts without the mounts and the paths that a secure cluster hides from the context's user."""
        may_know, is_limited = partial(checks.may_know, context), bool(context.terms.paths)
        lists = (name for name in self.__struct_fields__ if name.endswith("_paths"))
        return replace(
            self,
            mounts=[mount for mount in self.mounts if may_know(mount.path)],
            # The texts of other masters name paths that everyone may list.
            peer_reports=replace(self.peer_reports, problems=()) if is_limited else self.peer_reports,
            **{name: list(filter(may_know, getattr(self, name))) for name in lists},
        )

    def in_state(self, state: WorkerState) -> list[Worker]:
        return [worker for worker in self.workers if worker.state is state]

    def on_tiers(self) -> tuple[dict[str, int], dict[str, int]]:
        """Return (used, capacity) bytes of the live workers by tier."""
        used: dict[str, int] = {}
        capacity: dict[str, int] = {}
        for worker in self.in_state(WorkerState.LIVE):
            for alias, size in worker.capacity_on_tiers.items():
                capacity[alias] = capacity.get(alias, 0) + size
                used[alias] = used.get(alias, 0) + worker.used_on_tiers.get(alias, 0)
        return used, capacity


class Persists(Struct, frozen=True):
    """The leader's data: the number of waiting files, the ids of those being written, and recent results."""

    waiting: int
    running: Collection[int]
    history: PersistHistory
