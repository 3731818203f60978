"""The processes of one worker as the kernel sees them, and a way to choose which of them gets new connections."""

from __future__ import annotations

import ctypes
import os
import re
import socket
import struct
import urllib.request
from collections import Counter
from pathlib import Path

from pyalluxio.processes.local import proc, ready
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.methods import method
from tests.support.e2e.cluster import HOST, ServerProcess
from tests.support.waiting import wait_until

# Positions among the listeners of a port, which are in the order of their start.
MAIN, FIRST_SERVING, KERNELS_CHOICE = 0, 1, 1000

_SO_ATTACH_REUSEPORT_CBPF = 51
_BPF_RETURN = 0x06


def port_of(worker: ServerProcess) -> int:
    return int(worker.properties["alluxio.worker.rpc.port"])


def serving_pids(worker: ServerProcess) -> list[int]:
    """Return the processes beside the main one that listen, the eldest first."""
    found = proc.with_variable(ready.SERVES_FOR_VARIABLE, str(worker.pid))
    return [each.pid for each in found if proc.listens(each.pid, port_of(worker))]


def until_serving(worker: ServerProcess, count: int) -> list[int]:
    """Wait until `count` processes beside the main one listen; return them."""
    wait_until(lambda: len(serving_pids(worker)) == count, 60, f"{count} serving processes")
    return serving_pids(worker)


def steer(worker: ServerProcess, position: int) -> None:
    """Have one process get all further connections, as chance may have it; no client may be connecting now.

    A socket that joins the port can leave a program there that chooses the listener.
    """
    instruction = ctypes.create_string_buffer(struct.pack("HBBI", _BPF_RETURN, 0, 0, position))
    program = struct.pack("HP", 1, ctypes.addressof(instruction))
    with socket.socket() as joined:
        joined.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        joined.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        joined.bind((HOST, port_of(worker)))
        joined.listen()
        joined.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_REUSEPORT_CBPF, program)


def metric(worker: ServerProcess, name: str) -> float:
    """Return a sample by its name and labels; 0 if there is none."""
    found = re.search(rf"^{re.escape(name)} (\S+)", _metrics(worker), re.MULTILINE)
    return float(found[1]) if found else 0.0


def calls(server: ServerProcess) -> Counter[str]:
    """Return how many calls of each RPC a worker or a master has answered."""
    samples = re.findall(r'^alluxio_rpc_seconds_count{method="([^"]+)"} (\S+)', _metrics(server), re.MULTILINE)
    return Counter({rpc: int(float(count)) for rpc, count in samples})


def _metrics(server: ServerProcess) -> str:
    port = server.properties[f"alluxio.{server.role}.web.port"]
    tls = Tls.named(server.properties.get)
    scheme, context = ("http", None) if tls is None else ("https", client_context(tls))
    with urllib.request.urlopen(f"{scheme}://{HOST}:{port}/metrics/prometheus/", timeout=30, context=context) as page:
        return str(page.read().decode())


def io_bytes(pid: int) -> tuple[int, int]:
    """Return how much a process has read and written, with files and the sockets of its event loop."""
    return _number(pid, "io", "rchar"), _number(pid, "io", "wchar")


def cpu_s(pid: int) -> float:
    return sum(map(int, _statistics(pid)[11:13])) / os.sysconf("SC_CLK_TCK")


def memory_bytes(main: int, serving: list[int]) -> int:
    """Return the resident memory of a worker; the libraries that all its processes map count once."""
    return (_number(main, "status", "VmRSS") + sum(_number(pid, "status", "RssAnon") for pid in serving)) << 10


def peak_memory_bytes(pid: int) -> int:
    """Return the most resident memory that a process has had since its start."""
    return _number(pid, "status", "VmHWM") << 10


def _statistics(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def _number(pid: int, file: str, name: str) -> int:
    return int(re.findall(rf"^{name}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)[0])


DIRECT_CALLS = "alluxio_rpc_direct_calls_total"
LOG_LEVEL = method("pyalluxio.process.ProcessService", "LogLevel")
