"""The other masters as the leader knows them: standbys, and masters that are silent.

Each standby requests an id, registers with its configuration, and then sends heartbeats; a leader that does not know it
asks it to register again. Nothing of this is journaled: a new leader gets a report from every master within one
interval, and until then lists those that have not reported. Pure: the time is passed in with each call.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping

from msgspec import Struct

from pyalluxio.errors import NotFound, ResourceExhausted
from pyalluxio.master.cluster.config_report import Reported, ServerConfiguration, reported_properties
from pyalluxio.master.cluster.evidence_messages import EvidenceMessages
from pyalluxio.master.cluster.level_rise import Progress
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.gen.problems_pb2 import HostReport
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.meta.MetaMasterMasterService"
MASTERS_MAX = 1_000
# A master that reports every few seconds is considered silent sooner than one that reports every two minutes, as
# official ones do.
SILENT_REPORTS = 5
SILENCE_MS_MIN = 15_000
GAP_MS = 10_000


class MasterRow(Struct, frozen=True):
    """One master in the list of all: `state` is PRIMARY, STANDBY or LOST, `start_time_ms` 0 if unknown."""

    host: str
    rpc_port: int
    state: str
    version: str
    start_time_ms: int = 0


class StandbyFacts(Struct, frozen=True):
    """A standby of ours that reports; `report` is None before 0.6.

    steady_ms  for how long it has reported without a gap, so that others have had the time to reach it
    """

    address: str
    journal_address: str
    steady_ms: int
    report: HostReport | None


class _Standby(Struct):
    id: int
    host: str
    rpc_port: int
    heard_ms: int
    interval_ms: int
    version: str = ""
    start_time_ms: int = 0
    is_registered: bool = False
    journal_address: str = ""  # official standbys do not report it
    configuration: Reported = ()
    steady_since_ms: int = 0
    has_beaten: bool = False
    report: HostReport | None = None

    @property
    def name(self) -> str:
        return f"{self.host}:{self.rpc_port}"


class Masters:
    """The standbys that report to this master while it leads."""

    def __init__(self, timeout_ms: int, rng: random.Random) -> None:
        """timeout_ms  `alluxio.master.heartbeat.timeout`: a master that is silent for longer is lost"""
        self._timeout_ms = timeout_ms
        self._rng = rng
        self._by_address: dict[tuple[str, int], _Standby] = {}
        self._by_id: dict[int, _Standby] = {}
        self._began_ms = 0
        # Increases with each registration; workers then request the list again, as in each new term.
        self.version = 0

    def clear(self, now_ms: int) -> None:
        """Forget all masters at the begin of a term."""
        self._began_ms = now_ms
        self._by_address.clear()
        self._by_id.clear()

    def id_of(self, host: str, rpc_port: int, now_ms: int) -> int:
        """Return the id of the master at an address, which stays the same while this one leads."""
        standby = self._by_address.get((host, rpc_port))
        if standby is None:
            if len(self._by_address) >= MASTERS_MAX:
                raise ResourceExhausted(
                    f"This master already knows {MASTERS_MAX} others; {host}:{rpc_port} exceeds that limit."
                )
            standby = _Standby(self._rng.getrandbits(62) + 1, host, rpc_port, now_ms, self._timeout_ms)
            self._by_address[host, rpc_port] = self._by_id[standby.id] = standby
        return standby.id

    def register(self, master_id: int, options: pb.RegisterMasterPOptions, now_ms: int) -> None:
        """Record a standby and its configuration.

        Raises:   NotFound: this leader has not given the id.
        """
        standby = self._by_id.get(master_id)
        if standby is None:
            raise NotFound(f"No master has the id {master_id}: request an id first.")
        self.version += not standby.is_registered
        standby.version, standby.is_registered, standby.heard_ms = options.version, True, now_ms
        standby.start_time_ms, standby.steady_since_ms, standby.has_beaten = options.startTimeMs, now_ms, False
        standby.journal_address, standby.configuration = options.journalAddress, reported_properties(options.configs)

    def heartbeat(self, master_id: int, now_ms: int, report: HostReport | None = None) -> bool:
        """Record the heartbeat of a standby; return whether it is known, else it has to register."""
        standby = self._by_id.get(master_id)
        if standby is None or not standby.is_registered:
            return False
        if now_ms - standby.heard_ms > max(GAP_MS, 2 * standby.interval_ms):
            standby.steady_since_ms = now_ms
        standby.interval_ms, standby.heard_ms = now_ms - standby.heard_ms, now_ms
        standby.has_beaten, standby.report = True, report
        return True

    def standbys(self, now_ms: int) -> list[StandbyFacts]:
        """Return those that report now, except for official ones."""
        return [
            StandbyFacts(each.name, each.journal_address, each.heard_ms - each.steady_since_ms, each.report)
            for _, each in sorted(self._by_address.items())
            if each.has_beaten and each.journal_address and not self._is_silent(each, now_ms)
        ]

    def rows(self, now_ms: int, others: Mapping[str, str] | None = None) -> list[MasterRow]:
        """Return the standbys, then the silent masters, both sorted by address.

        others   the RPC address of each other member of the quorum by that of its journal: one that has never reported
                 to this leader is lost after a while, too
        """
        registered = [standby for _, standby in sorted(self._by_address.items()) if standby.is_registered]
        lost = {standby.name: standby.version for standby in registered if self._is_silent(standby, now_ms)}
        if now_ms - self._began_ms > SILENCE_MS_MIN:
            lost |= {name: lost.get(name, "") for name in self.unheard(now_ms, others or {})}
        live = [
            MasterRow(s.host, s.rpc_port, "STANDBY", s.version, s.start_time_ms)
            for s in registered
            if s.name not in lost
        ]
        for name, version in sorted(lost.items()):
            host, _, port = name.rpartition(":")
            live.append(MasterRow(host, int(port), "LOST", version))
        return live

    def configurations(self, now_ms: int) -> list[ServerConfiguration]:
        """Return the configurations with which the standbys that report registered."""
        return [
            ServerConfiguration(standby.name, standby.configuration, "MASTER")
            for _, standby in sorted(self._by_address.items())
            if standby.is_registered and not self._is_silent(standby, now_ms)
        ]

    def unheard(self, now_ms: int, others: Mapping[str, str]) -> list[str]:
        """Return the RPC addresses of the members among `others` (see `rows`) that do not report to this leader."""
        live = [standby for standby in self._by_id.values() if standby.is_registered]
        live = [standby for standby in live if not self._is_silent(standby, now_ms)]
        heard = {standby.journal_address for standby in live}
        hosts = {standby.host for standby in live if not standby.journal_address}
        return sorted(
            rpc for journal, rpc in others.items() if journal not in heard and journal.rpartition(":")[0] not in hosts
        )

    def _is_silent(self, standby: _Standby, now_ms: int) -> bool:
        return now_ms - standby.heard_ms > self._silence_ms(standby)

    def _silence_ms(self, standby: _Standby) -> int:
        return min(self._timeout_ms, max(SILENCE_MS_MIN, SILENT_REPORTS * standby.interval_ms))


class MetaMasterMasterService:
    """`alluxio.grpc.meta.MetaMasterMasterService`; official standbys call it too."""

    def __init__(
        self,
        masters: Masters,
        now_ms: Callable[[], int],
        evidence: EvidenceMessages | None = None,
        level_progress: Callable[[], Progress] = Progress,
    ) -> None:
        self._level_progress = level_progress
        self._masters = masters
        self._evidence = evidence
        self._now_ms = now_ms

    def get_master_id(self, request: pb.GetMasterIdPRequest, call: Call) -> pb.GetMasterIdPResponse:
        address = request.masterAddress
        return pb.GetMasterIdPResponse(masterId=self._masters.id_of(address.host, address.rpcPort, self._now_ms()))

    def register_master(self, request: pb.RegisterMasterPRequest, call: Call) -> pb.RegisterMasterPResponse:
        self._masters.register(request.masterId, request.options, self._now_ms())
        return pb.RegisterMasterPResponse()

    def master_heartbeat(self, request: pb.MasterHeartbeatPRequest, call: Call) -> pb.MasterHeartbeatPResponse:
        evidence = None
        if self._evidence is not None and request.HasField("evidenceAfter"):
            evidence = self._evidence.after(request.evidenceAfter)
            if not request.HasField("masterId"):  # a further batch, which must not shorten the standby's interval
                return pb.MasterHeartbeatPResponse(evidence=evidence)
        is_known = self._masters.heartbeat(
            request.masterId, self._now_ms(), request.host if request.HasField("host") else None
        )
        command = pb.MetaCommand.MetaCommand_Nothing if is_known else pb.MetaCommand.MetaCommand_Register
        level, waited_s = self._level_progress()
        return pb.MasterHeartbeatPResponse(
            command=command, evidence=evidence, commonLevel=level, commonLevelMs=int(1000 * waited_s)
        )
