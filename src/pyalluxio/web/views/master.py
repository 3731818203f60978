"""The first page of a master: the leader, problems, and the cluster at a glance."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.client.admin.problems import Problem
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views import words
from pyalluxio.web.views.activity import Chart, LeaderRow, charts, leaders
from pyalluxio.web.views.host_cache import HostCacheView, host_cache
from pyalluxio.web.views.mounts import MountRow, mounts
from pyalluxio.web.views.problems import problems
from pyalluxio.web.views.quorum import QuorumView, quorum
from pyalluxio.web.views.slices import Slice
from pyalluxio.web.views.space import Space, Tier, cache_space, tiers
from pyalluxio.web.views.workers import WorkersView, workers

ROWS_MAX = 20


class MasterView(Struct, frozen=True):
    """The content of the page.

    role      `leader`, `standby` or `no leader`, which a mark beside the title repeats
    sentence  one line: what this master does, or why there is no leader
    problems  those of the whole cluster, and their fixes
    charts    of the last hour; on a standby only the cache, since it has no calls
    leaders   recent leaders
    up        under `alluxio up`, what the page shows in place of leaders and terms
    """

    address: str
    role: str
    sentence: str
    problems: tuple[Problem, ...]
    charts: tuple[Chart, ...]
    leaders: tuple[LeaderRow, ...]
    quorum: QuorumView
    workers: WorkersView
    mounts: Slice[MountRow]
    cache: Space
    tiers: tuple[Tier, ...]
    paths: str
    version: str
    started: str
    running_for: str
    up: HostCacheView | None


def master(facts: MasterFacts) -> MasterView:
    """Return the first page of a master."""
    members = quorum_of(facts)
    used, capacity = facts.on_tiers()
    role, sentence = _standing(facts, members)
    return MasterView(
        address=facts.address,
        role=role,
        sentence=sentence,
        problems=problems(facts, members),
        charts=charts(facts.steps, leads=facts.is_serving),
        leaders=leaders(facts.leaders, facts.rpc_addresses_by_id),
        quorum=members,
        workers=workers(facts.workers, facts.now_ms, rows_max=ROWS_MAX),
        mounts=mounts(facts.mounts, facts.spaces, rows_max=ROWS_MAX),
        cache=cache_space(sum(used.values()), sum(capacity.values())),
        tiers=tuple(tiers(used, capacity)),
        paths=f"{facts.path_count:,}",
        version=facts.version,
        started=words.time_text(facts.started_ms),
        running_for=words.span(facts.now_ms - facts.started_ms),
        up=host_cache(facts, ROWS_MAX),
    )


def quorum_of(facts: MasterFacts) -> QuorumView:
    return quorum(
        facts.journal,
        facts.journal_address,
        now_ms=facts.now_ms,
        rpc_addresses=facts.rpc_addresses,
        peer_reports=replace(facts.peer_reports, pages=facts.pages),
        silent_after_ms=facts.silent_after_ms,
    )


def _standing(facts: MasterFacts, members: QuorumView) -> tuple[str, str]:
    leader = members.leader
    if leader is None:
        return "no leader", members.reason or "No leader is known yet."
    if not leader.is_this:
        return "standby", "This master is a standby."
    if not facts.is_serving:
        return "leader", "This master leads, and serves as soon as its state is up to date."
    if facts.in_safe_mode:
        return "leader", "This master leads. It waits a few seconds for its workers to report before it serves."
    return "leader", "This master leads and serves."
