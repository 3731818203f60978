"""A worker alone: whole blocks by gRPC, from clients that do nothing else with them."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Iterator
from functools import partial
from multiprocessing.connection import Connection

import uvloop
from tests.support.e2e import cluster, worker_processes
from tests.support.e2e.cluster import HOST, PROCESSES

from pyalluxio.cli.bench.loads import MB
from pyalluxio.processes.freed_memory import keep_freed_memory
from pyalluxio.wire.blocks.frames import write_request
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc.stream_calls import SERVICE

from bench.meters import cost_of
from bench.runner import Cell, Way, benchmark
from bench.site import Child, Site

BLOCK_BYTES = 64 * MB
CLIENTS = (2, 8)


async def read(channel: Channel, block_id: int) -> None:
    request = pb.ReadRequest(block_id=block_id, offset=0, length=BLOCK_BYTES, chunk_size=MB)
    stream = await channel.stream(method(SERVICE, "ReadBlock"), 60, raw=True)
    await stream.write(request)
    while await stream.read() is not None:
        await stream.write_unless_ended(request)  # official clients acknowledge every chunk


async def write(channel: Channel, chunk: bytes) -> None:
    """Write a block and give it up, so that the tier does not fill."""
    command = pb.WriteRequestCommand(id=random.getrandbits(62), space_to_reserve=BLOCK_BYTES)
    stream = await channel.stream(method(SERVICE, "WriteBlock"), 60)
    await stream.write(pb.WriteRequest(command=command))
    for _ in range(BLOCK_BYTES // MB):
        await stream.write(chunk)
    command.flush = True
    await stream.write(pb.WriteRequest(command=command))
    await stream.read()
    stream.cancel()


async def move_blocks(port: int, block_id: int, load: str, duration_s: float) -> int:
    """Return how many blocks one connection has moved."""
    channel = Channel(f"{HOST}:{port}", ChannelOptions(extra=(("connection", random.getrandbits(30)),)))
    chunk, count, end_s = write_request(os.urandom(MB)), 0, time.monotonic() + duration_s
    while not count or time.monotonic() < end_s:
        await (read(channel, block_id) if load == "read" else write(channel, chunk))
        count += 1
    await channel.close(waits=True)
    return count


def be_client(parent: Connection) -> None:
    keep_freed_memory()
    parent.send("ready")
    while True:
        parent.send(uvloop.run(move_blocks(*parent.recv())))


def start_clients(site: Site) -> list[Child]:
    clients = [site.child(be_client) for _ in range(max(CLIENTS))]
    for client in clients:
        client.receive()
    return clients


def start_worker(site: Site, processes: int) -> tuple[cluster.ServerProcess, int]:
    """Return a worker, and the id of a block in its memory."""
    servers = site.enter_context(cluster.running(site.new_folder(in_memory=True), worker={PROCESSES: str(processes)}))
    worker_processes.until_serving(servers.worker, processes - 1)
    with servers.file_system() as fs:
        fs.write_bytes("/file", os.urandom(BLOCK_BYTES), write_type="MUST_CACHE")
        return servers.worker, fs.get_status("/file").block_ids[0]


SEVERAL = max(2, min(4, len(os.sched_getaffinity(0))))
WAYS = {
    "one": Way("one process", partial(start_worker, processes=1)),
    "several": Way(f"{SEVERAL} processes", partial(start_worker, processes=SEVERAL)),
}


@benchmark(WAYS, loads=("read", "write"))
def worker(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The throughput and CPU time of a worker, for blocks of 64 MB in chunks of 1 MB.

    Each client is a process, so further processes of the worker gain only on a machine with cores to spare.
    """
    server, block_id = site.once(way.start)

    def move_gigabytes(clients: list[Child]) -> float:
        for client in clients:
            client.pipe.send((worker_processes.port_of(server), block_id, load, 3 * site.scale))
        return sum(client.receive() for client in clients) * BLOCK_BYTES / 1e9

    for count in CLIENTS:
        cost = cost_of(partial(move_gigabytes, site.once(start_clients)[:count]), {"worker": [server.pid]})
        cell = partial(Cell, f"{load}, {count} clients", way.title)
        yield cell(cost.result / cost.wall_s, "{:.2f} GB/s")
        yield cell(cost.cpu_s["worker"] / cost.result, "{:.2f} s/GB", "the worker's CPU time")
