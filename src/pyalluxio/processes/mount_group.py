"""Runs a read-only mount as several processes, since one Python process can use only one core.

    supervisor ── first process ─┬─ dispatcher           reads the kernel's requests, and fills the queues
                  (number 0)     └─ further processes    the same program as the first, each with its part of the names

The supervisor knows only the first process. That one forks the others, and is their supervisor in turn, with the same
messages. There is one rule for every failure: **they end together**. If a child ends or hangs, the first process exits,
and when that ends for any reason, the kernel kills its children. The supervisor then starts a new first process as
after any crash, or for an upgrade. It has kept the memory and the queue of each process, so all continue where their
predecessors ended, and no process ever meets one of another version.

Node ids contain the number of their process, so the count is fixed when the folder is mounted.
"""

from __future__ import annotations

import asyncio
import ctypes
import fcntl
import logging
import os
import signal
import socket
from collections.abc import Callable, Sequence
from enum import Enum, auto
from functools import partial
from itertools import combinations
from typing import NamedTuple, NoReturn

from pyalluxio.conf.host import Machine
from pyalluxio.errors import AlluxioError, ResourceExhausted, Unavailable
from pyalluxio.fuse.kernel import dispatcher, mount_table, shared_memory
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.siblings import Siblings
from pyalluxio.fuse.read.recent_opens import RecentOpens
from pyalluxio.obs import log as logs
from pyalluxio.processes import mount_supervisor as supervisor
from pyalluxio.processes.mount_launch import Supervised

log = logging.getLogger(__name__)

# The job needs most of the host. An idle process takes about 45 MB, and several times that with full buffers.
CORES_FOR_A_PROCESS, MEMORY_FOR_A_PROCESS_BYTES = 4, 4 << 30
# A host that affords fewer runs one, without a dispatcher. More would only wait for the dispatcher.
PROCESSES_MIN, PROCESSES_MAX = 4, 12
QUEUE_BYTES = 1 << 20
ALIVE_PER_TIMEOUT = 10
ROTATION_INTERVAL_S = 5.0
_PR_SET_PDEATHSIG = 1
# The supervisor keeps the files of a `SharedMemory` and both ends of a queue for each process, and then the files of
# the dispatcher. A single process has only its own three.
_MEMORY_FILES, _OF_A_PROCESS = 3, 5


def process_count(options: MountOptions) -> int:
    """Return how many processes should serve a folder that is mounted now."""
    if "ro" not in options.kernel_flags:
        return 1
    return options.processes or affordable_count(Machine(), mount_table.read_only_count())


def affordable_count(machine: Machine, other_mounts: int) -> int:
    """Return the default for a read-only mount. Later ones get fewer, since a node may have a hundred volumes."""
    count = min(machine.cpus // CORES_FOR_A_PROCESS, machine.memory_bytes // MEMORY_FOR_A_PROCESS_BYTES, PROCESSES_MAX)
    return 1 if count < PROCESSES_MIN else max(1, count // (1 + other_mounts))


def create_memory(count: int) -> list[int]:
    """Return the descriptors that the supervisor of so many processes has to keep."""
    descriptors = []
    for _ in range(count if count > 1 else 0):
        reader, writer = socket.socketpair(type=socket.SOCK_SEQPACKET)
        writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, QUEUE_BYTES)
        descriptors += [*shared_memory.create(), reader.detach(), writer.detach()]
    return descriptors + shared_memory.create()


class Member(NamedTuple):
    """What a serving process has of the others.

    queue     on which it gets its requests; None: it reads the device
    children  none, except in the first of several processes
    """

    siblings: Siblings
    queue: int | None
    opens: RecentOpens
    children: Children


Serve = Callable[[Supervised, Member], None]


def run(supervised: Supervised, hang_timeout_s: float, serve: Serve) -> None:
    """Call `serve` in each serving process, and return in the first. The caller must not have imported gRPC."""
    kept = supervised.memory
    count = max(1, len(kept) // _OF_A_PROCESS)
    opens = RecentOpens(count)
    if count == 1:
        return serve(supervised, Member(Siblings(), None, opens, Children([], hang_timeout_s)))
    parts = [kept[start : start + _OF_A_PROCESS] for start in range(0, count * _OF_A_PROCESS, _OF_A_PROCESS)]
    links: list[dict[int, socket.socket]] = [{} for _ in parts]
    for one, other in combinations(range(count), 2):
        links[one][other], links[other][one] = socket.socketpair()
    children: list[_Child] = []

    def close_links(own_number: int | None) -> None:
        for number in set(range(count)) - {own_number}:
            for link in links[number].values():
                link.close()

    def serve_as(number: int, channel: socket.socket, own_children: Sequence[_Child] = ()) -> None:
        close_links(number)
        *memory, queue, _ = parts[number]
        member = Member(Siblings(number, links[number]), queue, opens, Children(own_children, hang_timeout_s))
        serve(Supervised(channel, memory), member)

    def dispatch(channel: socket.socket) -> None:
        close_links(None)
        _dispatch(channel, kept[-_MEMORY_FILES:], [part[-1] for part in parts], hang_timeout_s)

    for number in range(count):
        work = partial(serve_as, number) if number else dispatch
        children.append(_fork(work, [supervised.channel, *(child.channel for child in children)]))
    return serve_as(0, supervised.channel, children)


def wait_for_predecessor(memory: Sequence[int]) -> None:
    """Wait until a child of the last first process has stopped using this memory: it may still be dying.

    The lock ends with its process. The supervisor limits the wait, since it expects `ready`.
    """
    fcntl.lockf(memory[0], fcntl.LOCK_EX)


def _fork(work: Callable[[socket.socket], None], foreign: Sequence[socket.socket]) -> _Child:
    """Start a child, whose work gets the channel to this process. It closes the `foreign` sockets."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    parent_pid = os.getpid()
    try:
        pid = os.fork()
    except OSError as error:
        advice = "Raise the limit of processes, or mount with -o processes=1."
        raise ResourceExhausted(f"Cannot start a further process of the mount: {error.strerror}. {advice}") from None
    if not pid:
        _run_child(work, theirs, [ours, *foreign], parent_pid)
    theirs.close()
    return _Child(pid, ours)


def _run_child(
    work: Callable[[socket.socket], None], channel: socket.socket, foreign: Sequence[socket.socket], parent_pid: int
) -> NoReturn:
    code = 1
    try:
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
        # A terminal and systemd signal all processes. Open files keep working until the first one ends the mount.
        for number in supervisor.STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        for each in foreign:
            each.close()
        logs.share_file()
        if os.getppid() == parent_pid:  # else it has ended before the prctl
            work(channel)
            code = 0
    except AlluxioError as error:
        supervisor.send(channel, "failed", reason=str(error))
    except Exception:
        log.critical("Process %d of the mount ends", os.getpid(), exc_info=True)
    finally:
        os._exit(code)


def _dispatch(channel: socket.socket, memory: Sequence[int], queues: Sequence[int], hang_timeout_s: float) -> None:
    supervisor.send(channel, "prepared")
    if (message := supervisor.receive(channel))["kind"] != "go":
        return
    wait_for_predecessor(memory)
    supervisor.send(channel, "ready")
    if hang_timeout_s:  # by a signal, since it spends its time in a blocking read
        channel.setblocking(False)
        signal.signal(signal.SIGALRM, lambda *_: supervisor.send(channel, "alive"))
        interval_s = hang_timeout_s / ALIVE_PER_TIMEOUT
        signal.setitimer(signal.ITIMER_REAL, interval_s, interval_s)
    dispatcher.dispatch(message["descriptors"][0], shared_memory.SharedMemory(memory), queues)


class _State(Enum):
    STARTING = auto()
    PREPARED = auto()
    READY = auto()
    ENDED = auto()


class _Child:
    """silent_periods  how many tenths of `hang_timeout` have passed since its last message
    failure         why it has ended
    """

    def __init__(self, pid: int, channel: socket.socket) -> None:
        self.pid = pid
        self.channel = channel
        self.state = _State.STARTING
        self.silent_periods = 0
        self.failure = ""


class Children:
    """The dispatcher and the further processes, as the first one sees them. Call the methods in their order."""

    def __init__(self, children: Sequence[_Child], hang_timeout_s: float) -> None:
        self._all = children
        self._dispatchers = children[:1]
        self._servers = children[1:]
        self._hang_timeout_s = hang_timeout_s
        self._changed = asyncio.Event()
        self._on_unmount: Callable[[], None] | None = None  # None: the mount does not depend on them yet, or any more

    async def until_prepared(self) -> None:
        """Wait until all could serve, for which each has `connect_timeout`. Raises Unavailable with the reason."""
        for child in self._all:
            asyncio.get_running_loop().add_reader(child.channel, self._receive, child)
        await self._until_none_is(_State.STARTING)
        for child in self._all:
            if child.state is _State.ENDED:
                raise Unavailable(child.failure)

    def start_dispatcher(self, device: int, on_unmount: Callable[[], None]) -> None:
        """Let requests arrive. From now on, this process exits if a child ends or hangs."""
        self._on_unmount = on_unmount
        for child in self._all:
            if child.state is _State.ENDED:
                _exit(child.failure)
        for child in self._dispatchers:
            supervisor.send(child.channel, "go", (device,))
            self._rotate_log()
            if self._hang_timeout_s:
                self._watch_silence()

    async def start_servers(self, device: int, device_id: str, kernel_minor: int) -> None:
        """Wait until all serve."""
        for child in self._servers:
            supervisor.send(child.channel, "go", (device,), device=device_id, kernel_minor=kernel_minor)
        await self._until_none_is(_State.PREPARED)

    def stop(self) -> None:
        """Let them end, since the mount ends."""
        self._on_unmount = None
        for child in self._dispatchers:
            if child.state is not _State.ENDED:
                os.kill(child.pid, signal.SIGKILL)
        for child in self._servers:
            supervisor.send(child.channel, "stop")

    async def until_ended(self) -> None:
        """Wait until they have released their locks, and reported their reads."""
        await self._until_none_is(_State.PREPARED, _State.READY)

    async def _until_none_is(self, *states: _State) -> None:
        while any(child.state in states for child in self._all):
            self._changed.clear()
            await self._changed.wait()

    def _receive(self, child: _Child) -> None:
        message = supervisor.receive(child.channel)
        child.silent_periods = 0
        match message["kind"]:
            case "prepared":
                child.state = _State.PREPARED
            case "ready":
                child.state = _State.READY
            case "failed":
                child.failure = message["reason"]
            case "ended":
                self._note_end(child)
        self._changed.set()

    def _note_end(self, child: _Child) -> None:
        asyncio.get_running_loop().remove_reader(child.channel)
        code = os.waitstatus_to_exitcode(os.waitpid(child.pid, 0)[1])
        child.state = _State.ENDED
        child.failure = child.failure or supervisor.ending(child.pid, code)
        if self._on_unmount is None:
            return
        if code or child not in self._dispatchers:
            _exit(child.failure)
        self._on_unmount()

    def _watch_silence(self) -> None:
        """Count periods and not seconds, so that the time of a frozen container does not count."""
        if self._on_unmount is None:
            return
        for child in self._all:
            child.silent_periods += child.state is _State.READY
            if child.silent_periods > ALIVE_PER_TIMEOUT + 1:
                _exit(f"Process {child.pid} has hung for longer than hang_timeout.")
        asyncio.get_running_loop().call_later(self._hang_timeout_s / ALIVE_PER_TIMEOUT, self._watch_silence)

    def _rotate_log(self) -> None:
        logs.rotate_shared_file()
        asyncio.get_running_loop().call_later(ROTATION_INTERVAL_S, self._rotate_log)


def _exit(reason: str) -> NoReturn:
    log.error("%s All processes of the mount end with it.", reason)
    os._exit(1)
