"""What the commands on one host of a shared cache ask of the others: who leads, and taking workers out of service."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import conf
from pyalluxio.client.admin import quorum
from pyalluxio.client.admin.quorum import QuorumAdministration
from pyalluxio.client.admin.workers import DECOMMISSIONED, KnownWorker, WorkerAdministration, what_keeps
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.masked import shown_option
from pyalluxio.errors import AlluxioError, DeadlineExceeded, FailedPrecondition, LoginRefused, TlsRefused, Unavailable
from pyalluxio.passwords import MASK
from pyalluxio.processes.local.starting import Report
from pyalluxio.processes.local_cluster import LocalCluster, Member
from pyalluxio.processes.share import settings
from pyalluxio.wire.gen.journal_master_pb2 import AVAILABLE
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

LEADER_WAIT_S, ELECT_TIMEOUT_S, POLL_S = 8.0, 60.0, 0.2
VOTE_TIMEOUT_S = 1800.0  # a large namespace is copied first
RUNNING_WITHIN_S = 3  # workers report every second, except in large clusters


class Leaderless(Unavailable):
    """No master leads; the processes of this host keep running, since the others may be waiting for them."""


class StillNeeded(FailedPrecondition):
    """A worker has data that exists nowhere else."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"{reason}, so it stays. Give it more time with --wait.")
        self.reason = reason


class MasterState(NamedTuple):
    """A member of the quorum, as the leader sees it."""

    host: str
    journal_port: int
    answers: bool
    votes: bool


def configuration_of(cluster: LocalCluster) -> conf.Configuration:
    return conf.load("client", environ=cluster.environment_of())


@contextlib.asynccontextmanager
async def quorum_of(configuration: conf.Configuration) -> AsyncIterator[QuorumAdministration]:
    masters = QuorumAdministration(master_rpc_addresses(configuration), channel_options(configuration))
    async with contextlib.AsyncExitStack() as on_exit:
        on_exit.push_async_callback(masters.close)
        yield masters


async def masters_of(configuration: conf.Configuration, wait_s: float = LEADER_WAIT_S) -> list[MasterState]:
    """Return the members of the quorum, once one serves. Raises Leaderless, or the refusal of this host's login."""
    ends_s = time.monotonic() + wait_s
    async with quorum_of(configuration) as masters:
        while (leader := (view := await masters.view()).of_leader) is None or not quorum.serves(leader):
            refusals = [each for each in view.errors.values() if isinstance(each, LoginRefused | TlsRefused)]
            if refusals and not view.answers:
                raise refusals[0]
            if time.monotonic() > ends_s:
                raise Leaderless(quorum.why_no_master_serves(view).removesuffix(".") + ".")
            await asyncio.sleep(POLL_S)
    return [
        MasterState(row.serverAddress.host, row.serverAddress.rpcPort, row.serverState == AVAILABLE, row.votes)
        for row in leader.serverInfo
    ]


def masters(cluster: LocalCluster, wait_s: float = LEADER_WAIT_S) -> list[MasterState]:
    """`masters_of` for blocking callers."""
    return asyncio.run(masters_of(configuration_of(cluster), wait_s))


def why_no_leader(cluster: LocalCluster, wait_s: float = LEADER_WAIT_S) -> str:
    """Return "" as soon as a master serves this host, else the reason."""
    try:
        masters(cluster, wait_s)
    except Leaderless as error:
        return str(error)
    return ""


def what_survives(members: Sequence[MasterState]) -> str:
    """Return a sentence on the failures that these masters survive."""
    count = len(members)
    spare = sum(each.answers and each.votes for each in members) - (count // 2 + 1)
    if count == 2:
        return "Warning: Two masters are less available than one, since both must run. Join a third one now."
    if count == 1:
        return "The cache has one master, and stops without it. With three, any one host may fail."
    return f"The cache has {count} masters, and now survives the failure of {max(spare, 0)}."


def until_voting(cluster: LocalCluster) -> list[MasterState]:
    """Return the quorum, once this host's master votes in it, if there is one."""
    ends_s = time.monotonic() + VOTE_TIMEOUT_S
    while True:
        members = masters(cluster)
        if not cluster.masters or any(each.host == cluster.masters[0].host and each.votes for each in members):
            return members
        process = cluster.process_of(cluster.masters[0])
        identity = process.running()
        if why := "it has ended" if identity is None else process.why_unhealthy(identity):
            raise FailedPrecondition(f"This master has not entered the quorum: {why}")
        if time.monotonic() > ends_s:
            raise DeadlineExceeded(f"This master has not caught up within {VOTE_TIMEOUT_S:.0f} s: see its log.")
        time.sleep(5 * POLL_S)


def without(members: Sequence[MasterState], host: str) -> list[MasterState]:
    """Return the masters that would remain. Raises FailedPrecondition: they could not elect a leader."""
    rest = [each for each in members if each.host != host]
    if not rest:
        raise FailedPrecondition(
            f"{host} is the only master. Let another one join first; or end the cache with `alluxio down`, and remove "
            "its folder."
        )
    missing = [each.host for each in rest if not (each.answers and each.votes)]
    if len(rest) < len(members) and 2 * len(missing) >= len(rest):
        raise FailedPrecondition(
            f"Without {host} the masters would have no majority, since {', '.join(missing)} cannot vote now. Start "
            f"that, or first run `alluxio leave {missing[0]}`."
        )
    return rest


def end_vote(cluster: LocalCluster, host: str) -> list[MasterState]:
    """Remove a host's master from the quorum, and return the others; none if it has no master there."""

    async def remove(member: MasterState) -> None:
        async with quorum_of(configuration_of(cluster)) as members:
            await members.remove(member.host, member.journal_port)

    before = masters(cluster)
    rest = without(before, host)
    if len(rest) == len(before):
        return []
    asyncio.run(remove(next(each for each in before if each.host == host)))
    port = cluster.masters[0].ports["rpc"]
    settings.write_masters(cluster.folder / settings.MASTERS_FILE, [f"{each.host}:{port}" for each in rest])
    return rest


def ports_of(members: Iterable[Member]) -> list[int]:
    """Return the ports of a host that the others must reach."""
    ports = []
    for member in members:
        ports.append(member.ports["rpc"])
        if member.role == settings.MASTER:
            ports.append(member.ports["journal"])
    return ports


def shown_ports(cluster: LocalCluster) -> str:
    """Return `ports_of` for people, with those of several workers as a range."""
    of_workers = ports_of(cluster.workers)
    span = f"{min(of_workers)} to {max(of_workers)}" if cluster.is_group else of_workers[0]
    return ", ".join(map(str, [*ports_of(cluster.masters), span]))


async def lead_here(fs: AsyncFileSystem, cluster: LocalCluster) -> None:
    """Make this host's master the leader."""
    own = cluster.masters[0]
    async with quorum_of(fs.configuration) as members:
        leader = (await members.view()).of_leader
        if leader is None or leader.answeredBy != own.address("journal"):
            await members.elect(own.host, own.ports["journal"], ELECT_TIMEOUT_S)


async def ask(fs: AsyncFileSystem, name: str, **fields: object) -> Any:
    """Return the leader's answer to a call of `JoinService`."""
    rpc = method(settings.SERVICE, name)
    return await fs.context.master.call(rpc, rpc.request_class(**fields))


async def workers_at(fs: AsyncFileSystem, host: str) -> list[KnownWorker]:
    return [each for each in await WorkerAdministration(fs.context.master).workers() if each.host == host]


async def stays_heard(fs: AsyncFileSystem, host: str) -> bool:
    """Return whether a host's worker runs. One that has just been killed seems to do so for some seconds."""
    ends_s = time.monotonic() + RUNNING_WITHIN_S + 1
    while any(each.state != "LOST" and each.silent_s < RUNNING_WITHIN_S for each in await workers_at(fs, host)):
        if time.monotonic() > ends_s:
            return True
        await asyncio.sleep(POLL_S)
    return False


async def drain(fs: AsyncFileSystem, cluster: LocalCluster, wait_s: float, report: Report) -> None:
    """Take this host's workers out of service, and wait until other hosts or the storages have what only they had.

    Raises:   FailedPrecondition: one is still needed, and all are back in service.
    """
    host = cluster.workers[0].host
    workers = WorkerAdministration(fs.context.master)
    report("Moving the data that only this host has ...")
    refresh_s = fs.configuration.duration_ms("alluxio.user.worker.list.refresh.interval") / 1000
    try:
        await _take_out(fs, cluster, is_cancelled=False)
        needed = await workers.until_idle(
            await workers_at(fs, host), clients_ask_every_s=refresh_s, timeout_s=refresh_s + wait_s
        )
        if needed:
            raise StillNeeded(what_keeps(needed[0]))
    except BaseException:
        with contextlib.suppress(AlluxioError, TimeoutError):
            await wait_for(_take_out(fs, cluster, is_cancelled=True), LEADER_WAIT_S)
        raise


async def end_drain(fs: AsyncFileSystem, cluster: LocalCluster) -> None:
    """Put this host's workers back into service, if a command was killed while it waited for them."""
    workers = await workers_at(fs, cluster.workers[0].host) if cluster.workers else []
    own_ports = ports_of(cluster.workers)
    if any(each.state == DECOMMISSIONED and each.rpc_port in own_ports for each in workers):
        await _take_out(fs, cluster, is_cancelled=True)


async def _take_out(fs: AsyncFileSystem, cluster: LocalCluster, *, is_cancelled: bool) -> None:
    host = cluster.workers[0].host
    if cluster.is_shared:  # a host that is only a worker may not administer
        await ask(fs, "DrainHost", host=host, is_cancelled=is_cancelled)
        return
    workers = WorkerAdministration(fs.context.master)
    for worker in await workers_at(fs, host):
        await (workers.enable(worker) if is_cancelled else workers.remove(worker, disable=False))


def keys_among(options: Mapping[str, str]) -> list[str]:
    """Return the options of a storage that may be credentials."""
    return [key for key, value in options.items() if shown_option(key, value) != value or MASK in value]


def refuse_keys(storage: object, options: Mapping[str, str]) -> None:
    """Raise FailedPrecondition if sharing a storage would copy credentials to other hosts."""
    if keys := keys_among(options):
        raise FailedPrecondition(
            f"Every master and worker would get {', '.join(keys)} of {storage}. Add --share-keys to allow that, or "
            f"remove each with `--option {keys[0]}=`, so that every host uses the credentials of its own shell."
        )
