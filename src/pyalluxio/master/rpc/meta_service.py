"""`MetaMasterClientService` and `MetaMasterProxyService`: the state of masters and proxies, and backups."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from msgspec import Struct

from pyalluxio.errors import ResourceExhausted, Unavailable, reworded
from pyalluxio.master.backup.backups import Backup, Backups
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster.config_report import ServerConfiguration, answer, servers_of
from pyalluxio.master.cluster.masters import MasterRow
from pyalluxio.master.cluster.programs import ENDPOINT, Programs
from pyalluxio.master.rpc.configuration_service import CurrentConfiguration
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import BuildVersion, NetAddress
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.meta.MetaMasterClientService"
PROXY_SERVICE = "alluxio.grpc.meta.MetaMasterProxyService"
PROXIES_MAX = 10_000
PROXY_HEARTBEAT_MS = 10_000  # the default of alluxio.proxy.master.heartbeat.interval


class MasterStatus(Struct, frozen=True):
    """The masters as known to this one.

    leader_address   printed unchanged; official masters send `host/ip:port`
    masters          the leader first, then the standbys, then the lost ones
    raft_addresses   host:port of the journal of each member
    configurations   those of the standbys
    unheard          RPC addresses of members that do not report to this leader, or not yet
    """

    leader_address: str
    rpc_port: int
    web_port: int
    start_time_ms: int
    cluster_id: str
    masters: Sequence[MasterRow]
    raft_addresses: Sequence[str]
    configurations: Sequence[ServerConfiguration] = ()
    unheard: Sequence[str] = ()


class MetaMasterClientService:
    """`alluxio.grpc.meta.MetaMasterClientService`."""

    def __init__(
        self,
        status: Callable[[], MasterStatus],
        blocks: BlockMaster,
        current: CurrentConfiguration,
        proxies: Proxies,
        checkpoint: Callable[[], Awaitable[object]],
        backups: Backups,
        check_superuser: Callable[[str], None],
    ) -> None:
        """`checkpoint` takes a snapshot of the state; it returns once that is on disk."""
        self._status = status
        self._backups = backups
        self._check_superuser = check_superuser
        self._checkpoint = checkpoint
        self._blocks = blocks
        self._current = current
        self._proxies = proxies

    async def get_master_info(self, request: pb.GetMasterInfoPOptions, call: Call) -> pb.GetMasterInfoPResponse:
        """Return the requested fields; all if the filter is empty."""
        self._blocks.check_leads()
        field = pb.MasterInfoField
        wanted: set[int] = {*request.filter} or {*field.values()}
        status = self._status()
        now_ms = self._blocks.clock.now_ms()
        info = pb.MasterInfo()
        if field.LEADER_MASTER_ADDRESS in wanted:
            info.leaderMasterAddress = status.leader_address
        if field.MASTER_ADDRESSES in wanted:
            info.masterAddresses.extend(_net_address(row) for row in status.masters)
        if field.RPC_PORT in wanted:
            info.rpcPort = status.rpc_port
        if field.SAFE_MODE in wanted:
            info.safeMode = not self._blocks.safe_mode.is_over(now_ms)
        if field.START_TIME_MS in wanted:
            info.startTimeMs = status.start_time_ms
        if field.UP_TIME_MS in wanted:
            info.upTimeMs = max(0, now_ms - status.start_time_ms)
        if field.VERSION in wanted:
            info.version = self._current.conf.text("alluxio.version")
        if field.WEB_PORT in wanted:
            info.webPort = status.web_port
        if field.WORKER_ADDRESSES in wanted:
            for worker in self._blocks.registry.in_state(WorkerState.LIVE):
                info.workerAddresses.add(host=worker.address.host, rpcPort=worker.address.rpc_port)
        if field.CLUSTER_ID in wanted:
            info.clusterId = status.cluster_id
        if field.RAFT_JOURNAL in wanted:
            info.raftJournal = True
        if field.RAFT_ADDRESSES in wanted:
            info.raftAddress.extend(status.raft_addresses)
        if field.MASTER_VERSION in wanted:
            for row in status.masters:
                info.masterVersions.add(addresses=_net_address(row), version=row.version, state=row.state)
        return pb.GetMasterInfoPResponse(masterInfo=info)

    async def checkpoint(self, request: pb.CheckpointPOptions, call: Call) -> pb.CheckpointPResponse:
        """Take a snapshot, so that the log can be shortened; it may take minutes, while writes continue.

        Each master takes its own. If it fails, the previous snapshot is unchanged.

        Raises:   DiskFull.  Unavailable: this master stops, or its disk fails.
        """
        try:
            await self._checkpoint()
        except OSError as error:
            raise Unavailable(f"No snapshot could be written: {error}.") from error
        return pb.CheckpointPResponse(masterHostname=self._status().leader_address.rpartition(":")[0])

    async def backup(self, request: pb.BackupPRequest, call: Call) -> pb.BackupPStatus:
        """Take a backup, and reply when it is complete, or at once if requested.

        `allowLeader` and `bypassDelegation` have no effect: writes continue during a backup, on the leader, too.

        Raises:   AccessDenied: the backup contains the names of all files.  FailedPrecondition: one is running. The
                  error of the backup.
        """
        self._check_superuser(call.user)
        backup = self._backups.begin(request.targetDirectory, on_this_host=request.options.localFileSystem)
        if not request.options.runAsync:
            await self._backups.finished()
        return self._backup_status(backup)

    async def get_backup_status(self, request: pb.BackupStatusPRequest, call: Call) -> pb.BackupPStatus:
        """Return the state of a backup; `None` if this master does not know it.

        Raises:   the error of the backup. 2.9 sends a Java object in `backupError` instead.
        """
        backup = self._backups.of_id(request.backupId)
        if backup is None:
            return pb.BackupPStatus(backupId=request.backupId, backupState="None")
        return self._backup_status(backup)

    def _backup_status(self, backup: Backup) -> pb.BackupPStatus:
        if backup.error is not None:
            raise reworded(backup.error, str(backup.error))  # the kept one would collect the frames of all calls
        return pb.BackupPStatus(
            backupId=backup.id,
            backupState=backup.state.value,
            backupHost=self._status().leader_address.rpartition(":")[0],
            backupUri=backup.uri,
            entryCount=backup.entry_count,
        )

    async def get_config_report(self, request: pb.GetConfigReportPOptions, call: Call) -> pb.GetConfigReportPResponse:
        """Compare the configurations of this master, of the standbys and of the live workers.

        The reply also lists all servers with the requested values, including servers whose configuration is unknown.
        """
        self._blocks.check_leads()
        status = self._status()
        name = f"{status.masters[0].host}:{status.masters[0].rpc_port}"
        workers = self._blocks.registry.in_state(WorkerState.LIVE)
        servers = servers_of(name, self._current.conf, status.configurations, workers)
        return answer(servers, status.unheard, request)

    async def list_proxy_status(self, request: pb.ListProxyStatusPRequest, call: Call) -> pb.ListProxyStatusPResponse:
        self._blocks.check_leads()
        return pb.ListProxyStatusPResponse(proxyStatuses=self._proxies.statuses(self._blocks.clock.now_ms()))


class _Proxy(Struct):
    address: NetAddress
    version: BuildVersion
    start_time_ms: int
    last_heartbeat_ms: int


class Proxies:
    """The proxies that send heartbeats; one that stops is shown as lost, and forgotten after `timeout_ms` more."""

    def __init__(self, lost_after_ms: int, timeout_ms: int) -> None:
        """The times are `alluxio.master.proxy.timeout` and `alluxio.master.lost.proxy.deletion.timeout`."""
        self._lost_after_ms = lost_after_ms
        self._timeout_ms = timeout_ms
        self._proxies: dict[tuple[str, int], _Proxy] = {}

    def heartbeat(self, options: pb.ProxyHeartbeatPOptions, now_ms: int) -> None:
        self._forget_old(now_ms)
        key = (options.proxyAddress.host, options.proxyAddress.rpcPort)
        if key not in self._proxies and len(self._proxies) >= PROXIES_MAX:
            raise ResourceExhausted(
                f"This master already knows {PROXIES_MAX} proxies; {key[0]}:{key[1]} exceeds that limit."
            )
        address, version = NetAddress(host=key[0], rpcPort=key[1]), BuildVersion()
        version.CopyFrom(options.version)
        self._proxies[key] = _Proxy(address, version, options.startTime, now_ms)

    def statuses(self, now_ms: int) -> list[pb.ProxyStatus]:
        self._forget_old(now_ms)
        return [
            pb.ProxyStatus(
                address=proxy.address,
                state="LOST" if now_ms - proxy.last_heartbeat_ms > self._lost_after_ms else "ACTIVE",
                startTime=proxy.start_time_ms,
                lastHeartbeatTime=proxy.last_heartbeat_ms,
                version=proxy.version,
            )
            for _, proxy in sorted(self._proxies.items())
        ]

    def _forget_old(self, now_ms: int) -> None:
        oldest_ms = now_ms - self._lost_after_ms - self._timeout_ms
        self._proxies = {key: proxy for key, proxy in self._proxies.items() if proxy.last_heartbeat_ms >= oldest_ms}


class MetaMasterProxyService:
    """`alluxio.grpc.meta.MetaMasterProxyService`."""

    def __init__(self, proxies: Proxies, programs: Programs, now_ms: Callable[[], int]) -> None:
        self._proxies = proxies
        self._programs = programs
        self._now_ms = now_ms

    async def proxy_heartbeat(self, request: pb.ProxyHeartbeatPRequest, call: Call) -> pb.ProxyHeartbeatPResponse:
        self._proxies.heartbeat(request.options, self._now_ms())
        address, build = request.options.proxyAddress, request.options.version
        if not build.revision:  # which only official proxies have
            name = f"{address.host}:{address.rpcPort}"
            self._programs.report(ENDPOINT, name, build.version, call.caller, self._now_ms(), PROXY_HEARTBEAT_MS)
        return pb.ProxyHeartbeatPResponse()


def _net_address(row: MasterRow) -> NetAddress:
    return NetAddress(host=row.host, rpcPort=row.rpc_port)
