"""Whole installations with their defaults, ours and Alluxio 2.9.6: under its own benchmarks, faults, and h2load."""

from __future__ import annotations

import asyncio
import json
import re
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

from tests.peer import official
from tests.support.e2e.cluster import HOST, environment
from tests.support.e2e.worker_processes import memory_bytes

from pyalluxio import FileSystem
from pyalluxio.processes.local import proc
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPRequest, SetAttributePRequest

from bench import peers
from bench.interfaces import NO_SHORT_CIRCUIT, WRITE_TYPE, Properties, connect
from bench.meters import cost_of, seconds, serving_for
from bench.peers import Installation
from bench.runner import Cell, Way, benchmark
from bench.site import START_TIMEOUT_S, Site, output_of, program

PATIENT = {"alluxio.user.rpc.retry.max.duration": f"{START_TIMEOUT_S}s"}
FAULTS = {"killed": signal.SIGKILL, "stopped": signal.SIGTERM}
VALUE, CALLS_PER_CONNECTION, FRAME_BYTES = b"x" * 200, 16, 5


def local_cluster(site: Site, masters: int = 1) -> Installation:
    """Start our cluster as `peers.official_cluster` starts the official one."""
    folder = site.new_folder(in_memory=site.in_memory) / "cluster"
    process = partial(output_of, sys.executable, "-m", "pyalluxio", "process", env=environment({}))
    sizes = f"--masters={masters}", "-Dalluxio.worker.ramdisk.size=4GB"
    as_official = f"-D{WRITE_TYPE}=ASYNC_THROUGH", "-Dalluxio.underfs.metadata.max.age=immutable"
    started = json.loads(process("start", "local", "--dir", folder, "--json", *sizes, *as_official))
    site.callback(process, "stop", "local", "--dir", folder)
    return Installation(folder, [master["rpc"] for master in started["masters"]])


SIDES = {"official": Way("official", peers.official_cluster), "ours": Way("pyalluxio", local_cluster)}
MASTER_PORTS = {peers.official_cluster: peers.OFFICIAL_MASTERS, local_cluster: (19998, 20000, 20002)}


def report_first_answer(parent: Connection, properties: Properties) -> None:
    parent.send("asking")
    with FileSystem(properties=properties) as fs:
        fs.get_status("/")
        parent.send(time.time())


@benchmark(SIDES, loads=FAULTS, rounds=2, is_fresh=True)
def fail_over(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """How long a Python client waits for three masters to start, and to replace their leader."""
    peers.require_free(ports := MASTER_PORTS[way.start])  # the client begins before the masters, so it must know them
    addresses = [f"{HOST}:{port}" for port in ports]
    (early := site.child(report_first_answer, peers.client_of(addresses) | PATIENT)).receive()
    servers = way.start(site, len(ports))
    assert servers.addresses == addresses, f"The masters are at {servers.addresses}, since a port is in use."
    began_s = min(file.stat().st_mtime for file in servers.pid_files("master"))
    yield Cell("from the start of the first process to the first answer", way.title, early.receive() - began_s)

    fs = connect(site, servers.client | PATIENT)
    pid = servers.pids("master")[addresses.index(fs.leader())]
    leader = proc.Identity(pid, proc.start_ticks(pid) or 0)
    assert leader.signal(FAULTS[load])
    longest_s, began_s = 0.0, time.monotonic()
    while time.monotonic() < began_s + 1 or leader.is_alive():
        assert time.monotonic() < began_s + START_TIMEOUT_S, "The leader has not ended."
        longest_s = max(longest_s, seconds(fs.get_status, "/"))
    yield Cell(f"longest call when the leader is {load}", way.title, longest_s)


def stress(site: Site, properties: Properties, main: str, arguments: str) -> dict:
    """Run one of Alluxio's benchmarks, and return its report."""
    options = peers.java_options({**properties, "alluxio.user.metrics.collection.enabled": "false"})
    java = official.command(site.new_folder(), f"alluxio.stress.cli.{main}", "--in-process", *arguments.split())
    text = output_of("env", f"EXTRA={options}", *java)
    return json.loads(text[text.index("{") :])


def lasting(site: Site, duration_s: int) -> str:
    return f"--duration {site.scaled(duration_s, 3)}s --warmup {site.scaled(5)}s"


def stream_rates(site: Site, client: Properties, threads: int, random_kb: Sequence[int]) -> Iterator[tuple[str, float]]:
    """Yield the MB/s of `StressClientIOBench`, whose threads write a file each, and then read it."""
    files = f"--threads {threads} --file-size {site.scaled(min(512, 2048 // threads))}m"
    timed = lasting(site, 8 if threads == 1 else 10)
    steps = {"write": "Write --write-type MUST_CACHE --buffer-size 1m", "read": f"ReadArray --buffer-size 1m {timed}"}
    steps |= {f"random reads of {kb} kB": f"PosRead --read-random --buffer-size {kb}k {timed}" for kb in random_kb}
    properties = {**client, WRITE_TYPE: "MUST_CACHE"}
    for title, operation in steps.items():
        report = stress(site, properties, "client.StressClientIOBench", f"{files} --operation {operation}")
        (task,) = report["nodeResults"].values()
        errors = task["errors"] + task["threadCountResults"][str(threads)]["errors"]
        assert not errors, f"{operation} has failed: {errors}"
        yield title, float(report["threadCountIoMbps"][str(threads)])


@benchmark(SIDES, rounds=2, is_fresh=True)
def official_clients(site: Site, way: Way) -> Iterator[Cell]:
    """Alluxio's own benchmarks on the worker's host: metadata with 32 threads, and bytes with one."""
    peers.jars()
    servers = way.start(site)
    time.sleep(2)  # the further processes of our worker start after it is ready
    idle = {role: memory_bytes(pid, serving_for(pid)) for role in ("master", "worker") for pid in servers.pids(role)}
    calls = {"create a file, `MUST_CACHE`": "CreateFile --write-type MUST_CACHE", "get a status": "GetFileStatus"}
    calls["list a folder of 100 files"] = "ListDir"
    for title, operation in calls.items():
        arguments = f"--operation {operation} --threads 32 --target-throughput 1000000 {lasting(site, 15)}"
        report = stress(site, servers.client, "StressMasterBench", arguments)
        yield Cell(title, way.title, 1000 * report["statistics"]["mNumSuccesses"] / report["durationMs"], "{:,.0f}/s")
    for title, rate in stream_rates(site, servers.client, 1, ()):
        yield Cell(f"{title} on the worker's host", way.title, rate, "{:,.0f} MB/s")
    for role, size_bytes in idle.items():
        yield Cell(f"memory of an idle {role}", way.title, size_bytes >> 20, "{:,.0f} MB")


class StreamSettings(NamedTuple):
    reads: int = 1  # 0: only the write


@benchmark(SIDES, loads=("1", "8"), settings=StreamSettings(), rounds=2, is_fresh=True)
def official_streams(site: Site, way: Way, load: str, settings: StreamSettings) -> Iterator[Cell]:
    """Alluxio's own benchmark as from another host, with 1 and 8 threads, and caches in memory."""
    peers.jars()
    site.in_memory = True
    for title, rate in stream_rates(site, way.start(site).client | NO_SHORT_CIRCUIT, int(load), (4, 256)):
        yield Cell(title, f"{load} at a time: {way.title}", rate, "{:,.1f}", "MB/s")
        if not settings.reads:
            break


class Call(NamedTuple):
    """A unary gRPC call to a leader."""

    url: str
    message: bytes
    leader_pid: int
    headers: Sequence[str] = ()


def call_to_masters(site: Site, method: str, message: bytes) -> Call:
    servers = local_cluster(site, 3)
    fs = connect(site, servers.client)
    fs.write_bytes("/file", b"", write_type="MUST_CACHE")
    leader, loop = fs.leader(), site.enter_context(asyncio.Runner())

    async def log_in() -> Channel:
        await (channel := Channel(leader)).connect()
        return channel

    channel = loop.run(log_in())  # the calls of h2load use this login
    site.callback(lambda: loop.run(channel.close()))
    url = f"http://{leader}/alluxio.grpc.file.FileSystemMasterClientService/{method}"
    pid = servers.pids("master")[servers.addresses.index(leader)]
    return Call(url, message, pid, [f"channel-id: {channel.channel_id}"])


def set_attribute(site: Site) -> Call:
    request = SetAttributePRequest(path="/file", options={"xattr": {"key": VALUE}})
    return call_to_masters(site, "SetAttribute", request.SerializeToString())


def get_status(site: Site) -> Call:
    return call_to_masters(site, "GetStatus", GetStatusPRequest(path="/file").SerializeToString())


def etcd_put(site: Site) -> Call:
    url, pid = peers.etcd(site)
    return Call(f"{url}/etcdserverpb.KV/Put", b"\x0a\x03key\x12\xc8\x01" + VALUE, pid)  # key = 1, value = 2


def calls_per_s(site: Site, call: Call, in_flight: int, count: int) -> float:
    (body := site.new_folder() / "body").write_bytes(len(call.message).to_bytes(FRAME_BYTES) + call.message)
    connections = max(1, in_flight // CALLS_PER_CONNECTION)
    words = [f"-n{count}", f"-c{connections}", f"-m{in_flight // connections}", f"--data={body}"]
    words += [f"--header={each}" for each in ("content-type: application/grpc", "te: trailers", *call.headers)]
    text = output_of(program("h2load", "apt-get install nghttp2-client"), *words, call.url)
    # h2load counts any answer as a success, since gRPC sends errors in trailers. But errors have no body.
    assert int(re.findall(r"(?m)\((\d+)\) data$", text)[0]) >= count * FRAME_BYTES, f"Calls have failed:\n{text}"
    return float(re.findall(r"finished in [^,]+, ([\d.]+) req/s", text)[0])


def main_thread_s(pid: int) -> float:
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


CALLS = {"ours": Way("pyalluxio", set_attribute), "etcd": Way("etcd", etcd_put), "status": Way("a status", get_status)}


@benchmark(CALLS, is_fresh=True)
def changes(site: Site, way: Way) -> Iterator[Cell]:
    """Journaled changes of 200 bytes on three masters, beside three members of etcd, both by h2load."""
    call = way.start(site)
    for in_flight, count in ((1, site.scaled(2000, 10)), (128, site.scaled(20_000, 128))):
        calls_per_s(site, call, in_flight, count // 10)  # the first calls of a process are slower
        before_s, cell = main_thread_s(call.leader_pid), partial(Cell, f"{in_flight} in flight", way.title)
        cost = cost_of(partial(calls_per_s, site, call, in_flight, count))
        loop_s = main_thread_s(call.leader_pid) - before_s
        yield cell(cost.result, "{:,.0f}/s")
        if way.start is not etcd_put:
            yield cell(loop_s / cost.wall_s, "{:.0%}", "the leader's loop is busy")
            yield cell(1e6 * loop_s / count, "{:,.0f} us", "its time for a call")
