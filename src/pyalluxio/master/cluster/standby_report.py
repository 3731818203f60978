"""The reports of a standby to the leader, so that reports of the cluster show every master."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol

from msgspec import Struct

from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, NoLeader
from pyalluxio.master.cluster.evidence_messages import EvidenceMessages
from pyalluxio.master.cluster.level_rise import Progress
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import ConfigProperty, NetAddress
from pyalluxio.wire.gen.problems_pb2 import HostReport
from pyalluxio.wire.methods import method

log = logging.getLogger(__name__)

SERVICE = "alluxio.grpc.meta.MetaMasterMasterService"
INTERVAL_S = 3.0
# A new leader is found before it serves; without this, its reports would lack this master for a whole interval.
RETRY_S = 0.5
CALL_TIMEOUT_S = 5.0
BATCHES_MAX = 40  # of evidence, in one report
_GET_ID, _REGISTER, _HEARTBEAT = (
    method(SERVICE, name) for name in ("GetMasterId", "RegisterMaster", "MasterHeartbeat")
)


class Finder(Protocol):
    """Finds the leading master; `client.leader.LeaderFinder` is one."""

    async def leader(self) -> str:
        """Return the leader's RPC address. Raises NoLeader."""

    def forget(self, address: str) -> None:
        """Forget that `address` leads."""


class Identity(Struct, frozen=True):
    """What this master reports; clients reach it at `host` and `rpc_port`.

    configuration   the current one, for the comparison of configurations
    """

    host: str
    rpc_port: int
    start_time_ms: int
    version: str
    journal_address: str
    configuration: Callable[[], Sequence[ConfigProperty]]
    host_report: Callable[[], HostReport | None] = lambda: None


class StandbyReport:
    """Reports to the leader until cancelled, and at once after a change of role."""

    def __init__(
        self,
        identity: Identity,
        finder: Finder,
        open_channel: Callable[[str], Channel],
        stands_by: Callable[[], bool],
        *,
        interval_s: float = INTERVAL_S,
        evidence: EvidenceMessages | None = None,
        on_level_progress: Callable[[Progress], None] = lambda _: None,
    ) -> None:
        """stands_by   whether another master is known to lead"""
        self._identity = identity
        self._finder = finder
        self._open_channel = open_channel
        self._stands_by = stands_by
        self._interval_s = interval_s
        self._evidence = evidence
        self._on_level_progress = on_level_progress
        self._evidence_after = 0
        self._changed = asyncio.Event()
        self._channel: Channel | None = None
        self._leader = ""
        self._master_id: int | None = None

    def role_changed(self) -> None:
        """Report at once, or stop reporting if this master leads."""
        self._changed.set()

    async def run(self) -> None:
        try:
            while True:
                self._changed.clear()
                pause_s = self._interval_s
                if not self._stands_by():
                    await self._leave()
                elif not await self._has_reported():
                    pause_s = min(RETRY_S, pause_s)
                await wait_for_event(self._changed, pause_s)
        finally:
            await self._leave()

    async def _has_reported(self) -> bool:
        """Report; return whether the leader accepted it."""
        try:
            await self._report()
            return True
        except NoLeader as error:
            log.debug("There is no leader to report to: %s", error)
        except AlluxioError as error:
            log.debug("The leader %s did not accept this master's report: %s", self._leader, error)
            self._finder.forget(self._leader)
            await self._leave()
        return False

    async def _report(self) -> None:
        leader = await self._finder.leader()
        if leader != self._leader or self._channel is None:
            await self._leave()
            self._leader, self._channel = leader, self._open_channel(leader)
        if self._master_id is None:
            await self._register()
        answer = await self._heartbeat(self._master_id)
        self._on_level_progress(Progress(answer.commonLevel, answer.commonLevelMs / 1000))
        if answer.command == pb.MetaCommand.MetaCommand_Register:
            await self._register()
        for _ in range(BATCHES_MAX):
            if not answer.evidence.hasMore:
                break
            answer = await self._heartbeat(None)

    async def _heartbeat(self, master_id: int | None) -> Any:
        request = pb.MasterHeartbeatPRequest(masterId=master_id, host=self._identity.host_report())
        if self._evidence is None:
            return await self._call(_HEARTBEAT, request)
        request.evidenceAfter, sent_s = self._evidence_after, self._evidence.now_s()
        answer = await self._call(_HEARTBEAT, request)
        self._evidence.take(answer.evidence, sent_s)
        self._evidence_after = answer.evidence.position
        return answer

    async def _register(self) -> None:
        identity = self._identity
        address = NetAddress(host=identity.host, rpcPort=identity.rpc_port)
        answer = await self._call(_GET_ID, pb.GetMasterIdPRequest(masterAddress=address))
        options = pb.RegisterMasterPOptions(
            startTimeMs=identity.start_time_ms,
            version=identity.version,
            journalAddress=identity.journal_address,
            configs=identity.configuration(),
        )
        await self._call(_REGISTER, pb.RegisterMasterPRequest(masterId=answer.masterId, options=options))
        self._master_id, self._evidence_after = answer.masterId, 0

    def _call(self, rpc: Any, request: Any) -> Awaitable[Any]:
        assert self._channel is not None
        return self._channel.unary(rpc, request, CALL_TIMEOUT_S)

    async def _leave(self) -> None:
        channel, self._channel, self._master_id, self._leader = self._channel, None, None, ""
        if channel is not None:
            await channel.close()
