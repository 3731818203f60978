"""A member of a quorum whose answers the test decides."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from concurrent import futures
from dataclasses import dataclass, field

import grpc
from msgspec.structs import replace

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.journal.quorum.membership import check_unchanged
from pyalluxio.journal.quorum.who_may_join import WhoMayJoin
from pyalluxio.journal.status import JournalStatus
from pyalluxio.journal.transport.ratis_services import RatisServices
from pyalluxio.raft.messages import Configuration, Peer, PeerId, Role

STRANGER = "n5:19200"


def status_of(configuration: Configuration, leader: PeerId, role: Role) -> JournalStatus:
    return JournalStatus(
        role=role,
        term=Term(3),
        leader=leader,
        commit_index=Index(7),
        first_index=Index(0),
        last_index=Index(7),
        applied_index=Index(7),
        log_size_bytes=1,
        configuration=configuration,
        is_disk_full=False,
    )


@dataclass
class FakeMember:
    """A member that follows its script, or fails as scripted."""

    status_now: JournalStatus
    failures: list[errors.AlluxioError] = field(default_factory=list)
    acts: list[object] = field(default_factory=list)

    def status(self) -> JournalStatus:
        return self.status_now

    async def change_members(self, addresses: Sequence[str], *, instead_of: Sequence[str]) -> None:
        if self.failures:
            raise self.failures.pop(0)
        check_unchanged(self.status_now.configuration.peers, {*instead_of})
        self.acts.append(list(addresses))
        peers = tuple(map(Peer.at, addresses))
        self.status_now = replace(self.status_now, configuration=Configuration(peers))

    async def set_priorities(self, priorities: Mapping[str, int]) -> None:
        self.acts.append(dict(priorities))

    async def transfer_leadership(self, target: str | None, timeout_s: float) -> None:
        self.acts.append((target, timeout_s))


@contextlib.asynccontextmanager
async def served(
    member: FakeMember | None, own: Peer, invited: Collection[str] = (), again: list[str] | None = None, level: int = 0
) -> AsyncIterator[str]:
    """Serve a member's Ratis services; None: one that is still starting. Gives the address.

    again  gets who may ask again, since it could not be added
    level  the feature level of the quorum
    """
    again = [] if again is None else again
    who_may_join = WhoMayJoin(lambda address: address != STRANGER or address in invited, str.__eq__, lambda: level)
    services = RatisServices(own, who_may_join.check, again.append)
    if member is not None:

        async def checkpoint() -> None:
            member.acts.append("checkpoint")

        services.serve(member, asyncio.get_running_loop(), checkpoint)
    server = grpc.server(futures.ThreadPoolExecutor(4), handlers=services.handlers())
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        await asyncio.to_thread(server.stop(0).wait, 10)
