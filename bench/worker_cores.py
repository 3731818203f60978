"""Throughput and CPU time of a worker with one process and with several, under Python clients over loopback.

    python bench/worker_cores.py [--processes 2] [--seconds 3]

A real master and worker, with blocks in /dev/shm. Each client is a process with one connection, and moves blocks of 64
MB in chunks of 1 MB, or reads at random positions. The kernel distributes the connections, or all are steered to one
process. Prints the rate of all clients, and the CPU time of all processes of the worker and of the main one alone. The
clients need cores, too: the worker can only gain where the machine has more cores than the worker has processes.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import random
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import uvloop

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.support.e2e import cluster, worker_processes
from tests.support.e2e.cluster import HOST, PROCESSES, Cluster
from tests.support.e2e.worker_processes import FIRST_SERVING, KERNELS_CHOICE, MAIN, cpu_s

from pyalluxio.processes.freed_memory import keep_freed_memory
from pyalluxio.wire.blocks.frames import write_request
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.worker.rpc.stream_calls import SERVICE

MB = 1 << 20
BLOCK_BYTES = 64 * MB
CLIENTS_MAX = 8


class Load(NamedTuple):
    """length  of each read; 0 for writes"""

    name: str
    clients: int
    length: int


LOADS = (
    Load("read, 2 clients", 2, BLOCK_BYTES),
    Load("read, 8 clients", 8, BLOCK_BYTES),
    Load("write, 2 clients", 2, 0),
    Load("write, 8 clients", 8, 0),
    Load("256 kB at random, 8 clients", 8, 256 << 10),
    Load("4 kB at random, 8 clients", 8, 4 << 10),
)


async def read(channel: Channel, block_id: int, length: int) -> None:
    offset = random.randrange(BLOCK_BYTES - length + 1)
    request = pb.ReadRequest(block_id=block_id, offset=offset, length=length, chunk_size=MB)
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


def client(port: int, block_id: int, length: int, seconds: float) -> int:
    """Return how many calls one client has made."""

    async def run() -> int:
        channel = Channel(f"{HOST}:{port}", ChannelOptions(extra=(("connection", random.getrandbits(30)),)))
        chunk, count, ends_s = write_request(os.urandom(MB)), 0, time.monotonic() + seconds
        while time.monotonic() < ends_s:
            await (read(channel, block_id, length) if length else write(channel, chunk))
            count += 1
        await channel.close(waits=True)
        return count

    return uvloop.run(run())


def measure(running: Cluster, clients: ProcessPoolExecutor, processes: int, seconds: float) -> None:
    worker = running.add_worker({PROCESSES: str(processes)})
    pids = [worker.pid, *worker_processes.until_serving(worker, processes - 1)]
    print(f"processes: {processes}, idle: {worker_processes.memory_bytes(pids[0], pids[1:]) / MB:.0f} MB")
    with running.file_system() as fs:
        fs.write_bytes(f"/{processes}", os.urandom(BLOCK_BYTES), write_type="MUST_CACHE")
        block_id = fs.get_status(f"/{processes}").block_ids[0]
    port = worker_processes.port_of(worker)
    places = {"by the kernel": KERNELS_CHOICE, "all on the main one": MAIN, "all on a serving one": FIRST_SERVING}
    for place, position in places.items() if processes > 1 else [("", MAIN)]:
        if processes > 1:
            worker_processes.steer(worker, position)
        for load in LOADS if position != MAIN or processes == 1 else LOADS[1:2]:
            before, began_s = list(map(cpu_s, pids)), time.monotonic()
            calls = [clients.submit(client, port, block_id, load.length, seconds) for _ in range(load.clients)]
            count = sum(each.result() for each in calls)
            took_s, used = (
                time.monotonic() - began_s,
                [cpu_s(pid) - then for pid, then in zip(pids, before, strict=True)],
            )
            if 0 < load.length < MB:
                figures = f"{count / took_s:6.0f} /s    {1000 * sum(used) / count:5.2f} CPU-ms each"
            else:
                gigabytes = count * BLOCK_BYTES / 1e9
                figures = f"{gigabytes / took_s:6.2f} GB/s  {sum(used) / gigabytes:5.2f} CPU-s/GB   "
            print(f"  {load.name:28} {place:21} {figures}  main process {used[0] / sum(used):4.0%}", flush=True)
    worker.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--processes", type=int, default=max(2, min(4, len(os.sched_getaffinity(0)))))
    parser.add_argument("--seconds", type=float, default=3)
    arguments = parser.parse_args()
    spawn = multiprocessing.get_context("spawn")
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as folder,
        ProcessPoolExecutor(CLIENTS_MAX, spawn, keep_freed_memory) as clients,
        cluster.running(Path(folder), workers=0) as running,
    ):
        list(clients.map(time.sleep, [2] * CLIENTS_MAX))  # all clients have started before the first measurement
        for processes in (1, arguments.processes):
            measure(running, clients, processes, arguments.seconds)
        running.workers.clear()


if __name__ == "__main__":
    main()
