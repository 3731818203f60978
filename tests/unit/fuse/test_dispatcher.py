"""How requests reach the processes of a mount that has several. Pairs of sockets take the place of /dev/fuse."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
from collections import Counter
from collections.abc import Iterator
from unittest import mock

import pytest

from pyalluxio.conf.host import Machine
from pyalluxio.fuse.kernel import dispatcher, options, shared_memory
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.protocol import FORGET_ONE, IN_HEADER, NUMBER, OUT_HEADER, ROOT_ID, WORD, Op, Request
from pyalluxio.fuse.kernel.routing import NUMBER_SHIFT, owner_of_name, owner_of_path
from pyalluxio.processes import mount_group
from tests.support.waiting import until

COUNT = 3
OF_THIRD = (2 << NUMBER_SHIFT) + 5


def packed(op: int, request_id: int, node_id: int = ROOT_ID, body: bytes = b"") -> bytes:
    return IN_HEADER.pack(IN_HEADER.size + len(body), op, request_id, node_id, 0, 0, 0) + body


def messages(link: socket.socket) -> list[bytes]:
    received = []
    with contextlib.suppress(BlockingIOError):
        while True:
            received.append(link.recv(1 << 20, socket.MSG_DONTWAIT))
    return received


class Mount:
    """What a supervisor keeps, and the two ends of the device."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        def pair() -> list[socket.socket]:
            return [stack.enter_context(end) for end in socket.socketpair(type=socket.SOCK_SEQPACKET)]

        self.memory = shared_memory.create()
        for descriptor in self.memory:
            stack.callback(os.close, descriptor)
        self.kernel, self.device = pair()
        self.device.setblocking(False)
        self.queues = [pair() for _ in range(COUNT)]

    def dispatch(self, *requests: bytes) -> list[list[bytes]]:
        """Run a new dispatcher until it has passed these on; return the messages in each queue."""
        for request in requests:
            self.kernel.send(request)
        writers = [writer.fileno() for _, writer in self.queues]
        with pytest.raises(BlockingIOError):
            dispatcher.dispatch(self.device.fileno(), shared_memory.SharedMemory(self.memory), writers)
        return [messages(reader) for reader, _ in self.queues]


@pytest.fixture
def mount() -> Iterator[Mount]:
    with contextlib.ExitStack() as stack:
        yield Mount(stack)


def test_each_request_reaches_the_process_that_knows_its_file(mount: Mount) -> None:
    read, interrupt = packed(Op.READ, 2, OF_THIRD), packed(Op.INTERRUPT, 3, 0, NUMBER.pack(2))
    lookup, ioctl = packed(Op.LOOKUP, 4, OF_THIRD, b"name\0"), packed(39, 6, OF_THIRD)
    expected = [[interrupt], [interrupt], [read, interrupt]]
    expected[owner_of_name(OF_THIRD, b"name", COUNT)].append(lookup)
    assert mount.dispatch(read, interrupt, lookup, ioctl) == expected
    assert messages(mount.kernel) == [OUT_HEADER.pack(OUT_HEADER.size, -errno.ENOSYS, 6)]


def test_a_batch_of_forgotten_nodes_is_split(mount: Mount) -> None:
    """The kernel's batch may be longer than a queue takes. And another process would drop its copy of a folder."""
    entries = [(OF_THIRD + number, 1) for number in range(dispatcher.FORGOTTEN_AT_ONCE + 1)]
    body = WORD.pack(len(entries) + 1) + b"".join(FORGET_ONE.pack(*entry) for entry in [(7, 2), *entries])
    parts = mount.dispatch(packed(Op.BATCH_FORGET, 2, 0, body))
    start = IN_HEADER.size + WORD.size
    forgotten = [[entry for each in part for entry in FORGET_ONE.iter_unpack(each[start:])] for part in parts]
    assert (forgotten, [len(part) for part in parts]) == ([[(7, 2)], [], entries], [1, 0, 2])


@pytest.mark.parametrize(("op", "is_sent"), [(Op.OPEN, True), (Op.FORGET, False)])
def test_the_next_dispatcher_sends_what_the_last_one_has_taken(mount: Mount, op: Op, is_sent: bool) -> None:
    """Its program would wait for ever. But a FORGET that has arrived already would drop a node that is in use."""
    request = packed(op, 2, OF_THIRD, NUMBER.pack(1))
    shared_memory.SharedMemory(mount.memory).inbox[: len(request)] = request
    assert mount.dispatch() == [[], [], [request] * is_sent]
    assert mount.dispatch() == [[], [], []]


async def test_a_request_that_is_sent_again_runs_once(mount: Mount) -> None:
    """A second open would never be released. The first copy may have reached the process before this one."""
    handled, (reader, writer) = [], mount.queues[0]

    async def handle(request: Request) -> bytes:
        handled.append(request.id)
        return b""

    for request_ids in ((2, 2, 4), (4, 6)):
        memory = shared_memory.SharedMemory(mount.memory)
        kernel = KernelChannel(os.dup(mount.device.fileno()), memory)
        assert memory.take_over() == []
        connection = Connection(kernel, mock.Mock(handler=lambda _: handle), memory, 0, queue=reader.fileno())
        for request_id in request_ids:
            writer.send(packed(Op.OPEN, request_id))
        await until(lambda last=request_ids[-1]: last in handled)
        await connection.close(30)
        await asyncio.sleep(0)
    assert handled == [2, 4, 6]


@pytest.mark.parametrize("count", [2, 4, 8, 12])
@pytest.mark.parametrize("layout", ["train/{:07}.jpg", "{}/image.jpg", "n{0}/n{0}_1.JPEG", "{0}/{0}.wav", "a/{:x}.tar"])
def test_usual_data_sets_are_spread(layout: str, count: int) -> None:
    shares = Counter(owner_of_path(layout.format(number), count) for number in range(3000))
    assert len(shares) == count and max(shares.values()) <= 1.5 * min(shares.values())


def test_files_that_have_the_names_of_their_folders_reach_half_of_the_processes() -> None:
    """The worst case: both names add the same to the owner."""
    shares = Counter(owner_of_path(f"{number}/{number}", 8) for number in range(3000))
    assert len(shares) == 4 and max(shares.values()) <= 1.5 * min(shares.values())


def test_a_path_has_the_owner_to_which_its_lookups_lead() -> None:
    """Prefetching sends each guess there."""
    for path in (f"ä/{number}/b.jpg" for number in range(50)):
        node_id = ROOT_ID
        for name in path.encode().split(b"/"):
            node_id = (owner_of_name(node_id, name, 12) << NUMBER_SHIFT) + 77
        assert node_id >> NUMBER_SHIFT == owner_of_path(path, 12)


@pytest.mark.parametrize(
    ("cpus", "memory_gb", "other_mounts", "count"),
    [
        (2, 512, 0, 1),
        (15, 512, 0, 1),
        (16, 16, 0, 4),
        (64, 8, 0, 1),
        (64, 24, 0, 6),
        (200, 999, 0, 12),
        (64, 512, 1, 6),
    ],
)
def test_the_count_follows_the_host(cpus: int, memory_gb: int, other_mounts: int, count: int) -> None:
    assert mount_group.affordable_count(Machine(cpus=cpus, memory_bytes=memory_gb << 30), other_mounts) == count


def test_many_volumes_do_not_fill_a_node_with_processes() -> None:
    node = Machine(cpus=200, memory_bytes=1 << 40)
    assert sum(mount_group.affordable_count(node, others) for others in range(100)) <= 125


def test_a_writable_mount_stays_single() -> None:
    counts = [mount_group.process_count(options.parse([words])) for words in ("ro,processes=5", "ro,processes=5,rw")]
    assert counts == [5, 1]
    assert list(options.without_effect(["processes=5"])) == ["The mount option processes has no effect without ro."]
