"""All masters and workers of the cluster, each called directly, with or without a leader.

Without a leader, which knows the workers, those of `conf/workers` are called on the default port.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, NotFound

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.wire.client.channel import Channel

ANSWER_S = 5.0
SIDE_BY_SIDE_MAX = 16


class Running(NamedTuple):
    """A listed process; it may have ended.

    address   host:port of its RPC
    web_port  0 if unknown
    """

    role: str
    address: str
    web_port: int = 0
    leads: bool = False

    def __str__(self) -> str:
        return f"{self.role} {self.address}"


class Answers(NamedTuple):
    """The answers, and the errors of the processes that did not answer."""

    given: list[tuple[Running, Any]]
    refused: list[tuple[Running, AlluxioError]]


async def all_running(conf: Configuration) -> list[Running]:
    """Return the masters of the configuration, then the workers that the leader knows as live."""
    from pyalluxio.client.admin.quorum import QuorumAdministration
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.conf.addresses import master_rpc_addresses

    quorum = QuorumAdministration(master_rpc_addresses(conf), channel_options(conf))
    try:
        view = await quorum.view()
    finally:
        await quorum.close()
    leader = "" if view.of_leader is None else view.asked_of(view.of_leader)
    masters = [
        Running("master", address, view.answers[address].webPort if address in view.answers else 0, address == leader)
        for address in quorum.addresses
    ]
    return [*masters, *(await _workers(conf, leader))]


async def _workers(conf: Configuration, leader: str) -> list[Running]:
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.processes.hosts import host_files
    from pyalluxio.wire.client.channel import Channel
    from pyalluxio.wire.gen import block_master_pb2 as pb
    from pyalluxio.wire.methods import method

    if leader:
        channel = Channel(leader, channel_options(conf))
        request = pb.GetWorkerReportPOptions(fieldRanges=pb.WorkerInfoField.keys(), workerRange="LIVE")
        try:
            rpc = method("alluxio.grpc.block.BlockMasterClientService", "GetWorkerReport")
            infos = (await channel.unary(rpc, request, ANSWER_S)).workerInfos
            addresses = [info.address for info in infos]
            return [Running("worker", f"{each.host}:{each.rpcPort}", each.webPort) for each in addresses]
        except AlluxioError:
            # It lost the leadership just now; the file knows them as well.
            pass
        finally:
            await channel.close()
    port = conf.integer("alluxio.worker.rpc.port")
    return [Running("worker", f"{host}:{port}") for host in await asyncio.to_thread(host_files.read, conf, "workers")]


def chosen(known: Sequence[Running], targets: str) -> list[Running]:
    """Return the processes that a list such as `master,workers` or `host1:19999` selects, each once.

    master, masters, workers   the leading master, all masters, all workers
    host, host:port[:role]     all on a host, or the one with this RPC or web port

    Raises:   NotFound: a word matches none of them.
    """
    groups: dict[str, Callable[[Running], bool]] = {
        "master": lambda each: each.leads,
        "masters": lambda each: each.role == "master",
        "workers": lambda each: each.role == "worker",
    }
    found: list[Running] = []
    for target in filter(None, (word.strip() for word in targets.split(","))):
        place = target.removesuffix(":master").removesuffix(":worker")
        named: Callable[[Running], bool] = lambda each, place=place: place in _names(each)  # type: ignore[misc]  # noqa: E731
        matching = [each for each in known if groups.get(target, named)(each)]
        if not matching:
            what = "No master leads now" if target == "master" else f'No process is called "{target}"'
            raise NotFound(f"{what}; there are {', '.join(map(str, known))}.")
        found += [each for each in matching if each not in found]
    return found


def _names(each: Running) -> set[str]:
    host = each.address.rpartition(":")[0]
    return {host, each.address, f"{host}:{each.web_port}"}


async def ask_each(
    conf: Configuration, processes: Sequence[Running], question: Callable[[Running, Channel], Awaitable[Any]]
) -> Answers:
    """Ask several at a time; the failure of one does not affect the rest."""
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.wire.client.channel import Channel

    answers = Answers([], [])

    async def ask(process: Running) -> None:
        async with Channel(process.address, channel_options(conf)) as channel:
            try:
                answers.given.append((process, await question(process, channel)))
            except AlluxioError as error:
                answers.refused.append((process, error))

    await for_each(processes, ask, SIDE_BY_SIDE_MAX)
    for rows in answers:
        rows.sort(key=lambda row: processes.index(row[0]))
    return answers
