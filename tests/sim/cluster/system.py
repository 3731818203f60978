"""Gives the product a simulated operating system: clocks, random numbers, threads, files, and sockets.

For the length of a run, every module of the product sees a stand-in where it imported `time`, `os` and the like, and
where it took a clock as a default argument. So the product needs no seams for this, new code is covered as it is
written, and the standard library and pytest keep the real modules.
"""

from __future__ import annotations

import fcntl
import os
import pkgutil
import random
import secrets
import select
import shutil
import socket
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from inspect import getattr_static
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from pyalluxio.worker.leases.table import boot_time_s
from tests.sim.cluster.process import current
from tests.sim.cluster.sockets import SimPoll

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

EPOCH_S = 1_700_000_000.0
UPTIME_S = 1000.0
# The product imports some modules at their first use. They must be there before a run, to get the stand-ins.
_PACKAGES = ("client", "master", "worker", "ufs.objects", "wire.links", "wire.server")
_CLOCKS = ("monotonic", "perf_counter", "thread_time", "time")
_CLOCK_IDS = {id(boot_time_s), *(id(getattr(time, name)) for name in _CLOCKS)}

Change = tuple[Any, str, Any]  # an object, the name of an attribute, and its value during a run


@contextmanager
def changed(*changes: Change) -> Iterator[None]:
    """Set attributes that exist, and restore them afterwards."""
    before = [
        (owner, name, (getattr_static if isinstance(owner, type) else getattr)(owner, name))
        for owner, name, _ in changes
    ]
    try:
        for owner, name, value in changes:
            setattr(owner, name, value)
        yield
    finally:
        for owner, name, value in before:
            setattr(owner, name, value)


class StandIn:
    """A module in which some names are replaced."""

    def __init__(self, module: ModuleType, **replaced: Any) -> None:
        vars(self).update(vars(module), **replaced)


class SimThread:
    """A thread whose whole work is one later step of its process."""

    def __init__(self, target: Callable[..., object], args: tuple[Any, ...] = (), **_: Any) -> None:
        self._work: Callable[[], object] | None = lambda: target(*args)

    def start(self) -> None:
        current().later(current().thread_delay_s(), self.join)

    def join(self, timeout_s: float | None = None) -> None:
        work, self._work = self._work, None
        if work is not None:
            work()

    def is_alive(self) -> bool:
        return self._work is not None


def _no_sockets(*arguments: Any, **_: Any) -> None:
    raise AssertionError(f"a simulated process uses the real network: {arguments}")


def _new_random(seed: Any = None) -> random.Random:
    return random.Random(current().rng.getrandbits(64) if seed is None else seed)


def _from_process(name: str) -> Callable[..., Any]:
    return lambda *arguments: getattr(current().rng, name)(*arguments)


def _stand_ins(cluster: Cluster) -> dict[ModuleType, StandIn]:
    loop, disks = cluster.loop, cluster.disks

    def monotonic() -> float:
        return UPTIME_S + loop.now_s

    random_bytes, random_bits = _from_process("randbytes"), _from_process("getrandbits")
    draws = {name: _from_process(name) for name in ("random", "uniform", "choice", "shuffle", "sample", "randrange")}
    return {
        time: StandIn(
            time,
            monotonic=monotonic,
            perf_counter=monotonic,
            thread_time=monotonic,
            clock_gettime=lambda clock: monotonic(),
            time=lambda: EPOCH_S + monotonic(),
            time_ns=lambda: int((EPOCH_S + monotonic()) * 1e9),
        ),
        random: StandIn(random, Random=_new_random, SystemRandom=_new_random, getrandbits=random_bits, **draws),
        secrets: StandIn(secrets, randbits=random_bits, token_bytes=random_bytes),
        uuid: StandIn(uuid, uuid4=lambda: uuid.UUID(int=random_bits(128), version=4)),
        threading: StandIn(threading, Thread=SimThread),
        socket: StandIn(
            socket,
            gethostname=lambda: current().host,
            getfqdn=lambda: current().host,
            create_connection=_no_sockets,
            **cluster.sockets.module(),
        ),
        select: StandIn(select, poll=SimPoll),
        os: StandIn(
            os,
            urandom=random_bytes,
            cpu_count=lambda: 2,
            sched_getaffinity=lambda pid: {0, 1},
            **cluster.sockets.system_calls(disks.system_calls()),
        ),
        fcntl: StandIn(fcntl, flock=disks.flock),
        shutil: StandIn(shutil, disk_usage=disks.disk_usage),
    }


def replacements(cluster: Cluster) -> list[Change]:
    """Return the changes that give the product the operating system of a cluster."""
    stand_ins = _stand_ins(cluster)
    clocks = {getattr(time, name): getattr(stand_ins[time], name) for name in _CLOCKS}
    clocks[boot_time_s] = clocks[time.monotonic]

    def simulated(value: Any) -> Any:
        return clocks[value] if _is_clock(value) else value

    _import_all()
    changes: list[Change] = []
    for module in [module for name, module in sys.modules.items() if name.startswith("pyalluxio.")]:
        for name, value in vars(module).items():
            if type(value) is ModuleType and value in stand_ins:
                changes.append((module, name, stand_ins[value]))
            elif id(value) in _CLOCK_IDS:
                changes.append((module, name, clocks[value]))
        for function in _with_clock_as_default(module):
            keywords = {name: simulated(value) for name, value in (function.__kwdefaults__ or {}).items()}
            changes.append((function, "__kwdefaults__", keywords))
            changes.append((function, "__defaults__", tuple(map(simulated, function.__defaults__ or ()))))
    return changes


def _is_clock(value: Any) -> bool:
    return id(value) in _CLOCK_IDS


@cache
def _import_all() -> None:
    for name in _PACKAGES:
        package = import_module(f"pyalluxio.{name}")
        for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            import_module(found.name)


@cache
def _with_clock_as_default(module: ModuleType) -> list[FunctionType]:
    own = [value for value in vars(module).values() if getattr(value, "__module__", None) == module.__name__]
    own += [value for kind in own if isinstance(kind, type) for value in vars(kind).values()]
    functions = [value.__func__ if isinstance(value, classmethod | staticmethod) else value for value in own]
    return [
        function
        for function in functions
        if isinstance(function, FunctionType)
        and any(map(_is_clock, (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())))
    ]
