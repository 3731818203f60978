"""What a master of a small cluster knows, for tests of its pages; and a visitor without a network."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pyalluxio.conf import Configuration
from pyalluxio.ids import Index, Term
from pyalluxio.journal.status import JournalStatus, PeerStatus
from pyalluxio.master.blocks.block_locations import BlockLocations
from pyalluxio.master.blocks.unknown_blocks import UnknownBlocks
from pyalluxio.master.blocks.workers import RegisterFacts, Worker, WorkerAddress, WorkerRegistry, WorkerState
from pyalluxio.master.namespace.calls.owned_files import CachedFiles
from pyalluxio.master.ops.context import OpSettings, ReadContext
from pyalluxio.master.persist.persistence import PersistHistory
from pyalluxio.master.rpc.calls_under_way import CallsUnderWay
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.raft.messages import NO_PEER, Peer, PeerId, Role
from pyalluxio.raft.messages import Configuration as Members
from pyalluxio.web import master_app
from pyalluxio.web.actions.job_actions import without_audit
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.web.sources.contents import Contents
from pyalluxio.web.sources.log_files import LogFiles
from pyalluxio.web.sources.master_facts import MasterFacts, Persists
from pyalluxio.web.sources.master_sources import KnownLeader, MasterSources
from pyalluxio.web.sources.other_masters import PeerReports
from pyalluxio.wire.server.call_times import CallTimes
from tests.support.configuration import conf_of
from tests.support.master.dict_store import DictStore

NOW_MS = 1_800_000_000_000
JOURNALS = ("h1:19200", "h2:19200", "h3:19200")
GB = 1 << 30
HOST = "localhost:19999"


def journal(own: int = 0, leader: int | None = 0, *, reason: str = "", silent: Sequence[int] = ()) -> JournalStatus:
    """Return what member `own` knows while `leader` leads; a leader has not heard those that are `silent`."""
    leads = own == leader
    peers = tuple(
        PeerStatus(
            address=address,
            match_index=Index(9) if leads else None,
            lag=number if leads else None,
            last_contact_ms=60_000 if number in silent else 40 if leads or number == leader else None,
            votes=True,
            is_recovering=False,
            is_leader=number == leader,
        )
        for number, address in enumerate(JOURNALS)
    )
    return JournalStatus(
        role=Role.LEADER if leads else Role.FOLLOWER,
        term=Term(7),
        leader=NO_PEER if leader is None else PeerId(JOURNALS[leader].replace(":", "_")),
        commit_index=Index(9),
        first_index=Index(0),
        last_index=Index(9),
        applied_index=Index(9),
        log_size_bytes=100,
        configuration=Members(tuple(map(Peer.at, JOURNALS))),
        is_disk_full=False,
        leader_since_ms=None if leader is None else NOW_MS - 65_000,
        no_leader_reason=reason,
        peers=peers,
    )


def workers(count: int, lost: int = 0) -> list[Worker]:
    """Return live workers with 1 GB of 4 in use, the last ones lost."""
    registry = WorkerRegistry(lambda block_ids: None, lambda block_ids: None)
    for number in range(count):
        worker_id = registry.worker_id_for(WorkerAddress(f"w{number}", 29999, 30000), NOW_MS - 2_000)
        facts = RegisterFacts(("MEM",), {"MEM": 4 * GB}, {"MEM": GB}, version="2.9.6")
        registry.finish_registration(registry.begin_registration(worker_id, facts, NOW_MS - 2_000), NOW_MS - 2_000)
    found = registry.in_state(WorkerState.LIVE)
    for worker in found[count - lost :]:
        worker.contact = WorkerState.LOST
    return found


def facts(own: int = 0, leader: int | None = 0, **others: Any) -> MasterFacts:
    """Return the facts of one of three masters; `others` replace fields."""
    known: dict[str, Any] = {
        "now_ms": NOW_MS,
        "host": f"h{own + 1}",
        "rpc_port": 19998,
        "web_port": 19999,
        "started_ms": NOW_MS - 3_600_000,
        "cluster_id": "c1",
        "conf": conf_of({"alluxio.master.hostname": f"h{own + 1}"}, role="master"),
        "is_serving": own == leader,
        "in_safe_mode": False,
        "journal": journal(own, leader),
        "journal_address": JOURNALS[own],
        "rpc_addresses": {address: address.replace("19200", "19998") for address in JOURNALS},
        "peer_reports": PeerReports(pages={f"h{number}:19998": f"http://h{number}:19999/" for number in (1, 2, 3)}),
        "silent_after_ms": 2_000,
        "workers": workers(2),
        "mounts": [MountInfo("/", "/data", 1)],
        "spaces": {1: (100 * GB, 25 * GB)},
        "path_count": 1_234,
        "block_count": 56,
    }
    return MasterFacts(**{**known, **others})


async def _no_objects(user: str, after: str, count_max: int) -> CachedFiles:
    return CachedFiles()


async def _no_hits(user: str, wait_s: float | None) -> None:
    return None


def sources(conf: Configuration, **others: Any) -> MasterSources:
    """Return the sources of a master that has no files and does nothing; `others` replace some."""
    known: dict[str, Any] = {
        "view": _empty,
        "contents": Contents(conf),
        "blocks": BlockLocations(UnknownBlocks(), lambda block_ids: None),
        "owned": _no_objects,
        "persists": lambda: Persists(0, (), PersistHistory()),
        "calls": CallsUnderWay(time.monotonic),
        "logs": LogFiles(Path("/nowhere"), "master"),
        "own_calls": OwnCalls(),
        "servers": lambda: (),
        "path_properties": dict,
        "call_times": CallTimes(),
        "jobs": lambda: None,
        "loads": lambda: (),
        "audit": without_audit,
        "hits": _no_hits,
        "leadership": lambda: KnownLeader(True, "h1:19998", ""),
    }
    return MasterSources(**{**known, **others})


def pages(conf: Configuration, read: Callable[[], Awaitable[MasterFacts]], **others: Any) -> Any:
    """Return the application of a master; `others` are sources."""
    return master_app.build(conf, read, sources(conf, **others))


def _empty(user: str = VISITOR) -> Any:
    return nullcontext(ReadContext(DictStore().read(), VISITOR, (), OpSettings(MountInfo("/", "/data", 1)), NOW_MS))


@dataclass(slots=True)
class Answer:
    """What a visitor gets."""

    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    cookies: list[str] = field(default_factory=list)

    @property
    def text(self) -> str:
        return self.body.decode()

    @property
    def json(self) -> Any:
        return json.loads(self.body)


async def visit(
    application: Any,
    address: str,
    method: str = "GET",
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes = b"",
    client: str = "10.0.0.7",
    scheme: str = "http",
    is_unfinished: bool = False,
) -> Answer:
    """Ask an ASGI application for `/path?query`, from the host `client`."""
    path, _, query = address.partition("?")
    answer = Answer()
    scope = {
        "type": "http",
        "method": method,
        "path": path,
        "raw_path": path.encode(),
        "root_path": "",
        "scheme": scheme,
        "query_string": query.encode(),
        "headers": [(name.encode(), value.encode()) for name, value in {"host": HOST, **(headers or {})}.items()],
        "client": (client, 40118),
        "server": ("h1", 19999),
    }

    requests = iter([{"type": "http.request", "body": body, "more_body": is_unfinished}])

    async def receive() -> Any:
        return next(requests, None) or await asyncio.Event().wait()

    async def send(message: Any) -> None:
        if message["type"] == "http.response.start":
            answer.status = message["status"]
            answer.headers = {name.decode(): value.decode() for name, value in message["headers"]}
            answer.cookies = [value.decode() for name, value in message["headers"] if name == b"set-cookie"]
        else:
            answer.body += message.get("body", b"")

    try:
        await application(scope, receive, send)
    except Exception:
        # The server logs it; the visitor has got an answer before.
        assert answer.status == 500
    return answer
