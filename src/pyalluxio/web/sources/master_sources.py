"""The data sources of a master's pages, except for the facts that every page needs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from pyalluxio.master.blocks.block_locations import BlockLocations
from pyalluxio.master.cluster.config_report import ServerConfiguration
from pyalluxio.master.jobs.job import JobInfo, JobMaster
from pyalluxio.master.namespace.calls.owned_files import CachedFiles
from pyalluxio.master.rpc.calls_under_way import CallsUnderWay
from pyalluxio.web.actions.job_actions import Audit
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.web.auth.visitor import VisitorView
from pyalluxio.web.sources.contents import Contents
from pyalluxio.web.sources.log_files import LogFiles
from pyalluxio.web.sources.master_facts import Persists
from pyalluxio.wire.server.call_times import CallTimes


class KnownLeader(Struct, frozen=True):
    """Whether this master serves, and the leader's RPC address or the reason why there is none."""

    is_serving: bool
    address: str | None
    reason: str


class MasterSources(Struct, frozen=True):
    """The sources that a page reads when it is requested.

    view      the namespace as a visitor may read it
    contents  the bytes of its files
    blocks    the blocks of the workers
    owned     for a user, so many cached files without inodes behind a path; none unless this master leads
    persists  the files that are being persisted; None unless this master leads
    own_calls  the handlers of actions
    servers    the configurations of all servers; none on a master that does not lead
    path_properties  the defaults of paths
    call_times  the durations of calls to this master
    jobs        the jobs of users; None unless this master leads
    loads       the loads that run, for the pages of files: how far each is, as known without a wait
    audit       records actions on jobs
    hits        hits and cached bytes as a user may see them, after waiting so many seconds for a new count of the
                cached bytes (None: it is not needed); None unless this master leads
    leadership  who leads, as known without a call or a wait
    """

    view: VisitorView
    contents: Contents
    blocks: BlockLocations
    owned: Callable[[str, str, int], Awaitable[CachedFiles]]
    persists: Callable[[], Persists | None]
    calls: CallsUnderWay
    logs: LogFiles
    own_calls: OwnCalls
    servers: Callable[[], Sequence[ServerConfiguration]]
    path_properties: Callable[[], Mapping[str, Mapping[str, str]]]
    call_times: CallTimes
    jobs: Callable[[], JobMaster | None]
    loads: Callable[[], Sequence[JobInfo]]
    audit: Audit
    hits: Callable[[str, float | None], Awaitable[Mapping[str, Any] | None]]
    leadership: Callable[[], KnownLeader]
