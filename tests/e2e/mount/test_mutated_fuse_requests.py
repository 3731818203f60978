"""Damaged requests on the connection of a mount. A pair of sockets takes the place of /dev/fuse.

A program waits for the reply to its request for ever, even after SIGKILL, and the mount holds the unsaved files of all
other programs. So each request needs exactly one reply, and none may end in an exception.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import itertools
import logging
import os
import socket
import stat
import struct
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.fuse.kernel import protocol, shared_memory
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.protocol import IN_HEADER, NUMBER, OUT_HEADER, TRANSFER_IN, WORD, Op
from pyalluxio.fuse.requests import Requests
from pyalluxio.fuse.rules import drafts
from tests.support.e2e import cluster as clusters
from tests.support.e2e.cluster import Cluster
from tests.support.mutation import mutants
from tests.support.unmounted import unmounted_tree

pytestmark = [pytest.mark.e2e, pytest.mark.full]

# The ids that a new mount gives to what `PREPARATION` looks up and opens.
ROOT, FILE, DIRECTORY, LINK = 1, 2, 3, 4
WRITER, READER, LISTING = 1, 2, 1
REQUEST_ID, PROBE_ID = 8, 10
ROUNDS_PER_MOUNT = 40
REPLY_TIMEOUT_S = 30.0
WITHOUT_REPLY = (Op.FORGET, Op.BATCH_FORGET, Op.INTERRUPT)


def request(op: Op, node_id: int, *body: bytes, request_id: int = REQUEST_ID) -> bytes:
    length = IN_HEADER.size + sum(map(len, body))
    return IN_HEADER.pack(length, op, request_id, node_id, os.geteuid(), os.getegid(), 0) + b"".join(body)


PREPARATION = [
    request(Op.INIT, 0, protocol.INIT_IN.pack(protocol.MAJOR, protocol.MINOR, 1 << 17, (1 << 32) - 1)),
    request(Op.CREATE, ROOT, protocol.CREATE_IN.pack(os.O_RDWR, 0o644, 0), b"f\0"),
    request(Op.MKDIR, ROOT, WORD.pack(0o755), b"d\0"),
    request(Op.SYMLINK, ROOT, b"link\0f\0"),
    request(Op.WRITE, FILE, protocol.WRITE_IN.pack(WRITER, 0, 7, 0, os.O_RDWR), b"content"),
    request(Op.FSYNC, FILE, NUMBER.pack(WRITER), bytes(8)),
    request(Op.OPEN, FILE, WORD.pack(os.O_RDONLY)),
    request(Op.OPENDIR, ROOT, WORD.pack(0)),
]
SAMPLES = [
    *PREPARATION,
    request(Op.LOOKUP, ROOT, b"f\0"),
    request(Op.FORGET, LINK, NUMBER.pack(1)),
    request(Op.BATCH_FORGET, 0, WORD.pack(1), protocol.FORGET_ONE.pack(LINK, 1)),
    request(Op.INTERRUPT, 0, NUMBER.pack(REQUEST_ID)),
    request(Op.GETATTR, FILE, bytes(16)),
    request(Op.SETATTR, FILE, protocol.SETATTR_IN.pack(protocol.SET_SIZE, 3, 0, 0, 0, 0, 0)),
    request(Op.SETATTR, DIRECTORY, protocol.SETATTR_IN.pack(0b100111, 0, 5, 5, 0o1700, 1, 2)),
    request(Op.READLINK, LINK),
    request(Op.MKNOD, DIRECTORY, protocol.MKNOD_IN.pack(stat.S_IFREG | 0o644, 0), b"node\0"),
    request(Op.UNLINK, ROOT, b"f\0"),
    request(Op.RMDIR, ROOT, b"d\0"),
    request(Op.RENAME, ROOT, NUMBER.pack(DIRECTORY), b"f\0g\0"),
    request(Op.RENAME2, ROOT, protocol.RENAME2_IN.pack(ROOT, 0), b"link\0f\0"),
    request(Op.LINK, ROOT, NUMBER.pack(FILE), b"hard\0"),
    request(Op.OPEN, FILE, WORD.pack(os.O_WRONLY | os.O_APPEND)),
    request(Op.READ, FILE, TRANSFER_IN.pack(READER, 0, 4096)),
    request(Op.WRITE, FILE, protocol.WRITE_IN.pack(WRITER, 7, 4, 0, os.O_WRONLY | os.O_APPEND), b"more"),
    request(Op.FALLOCATE, FILE, protocol.FALLOCATE_IN.pack(WRITER, 0, 100, 0)),
    request(Op.SETLK, FILE, protocol.LOCK_IN.pack(READER, 1, 0, 9, fcntl.F_WRLCK, 0, 0)),
    request(Op.GETLK, FILE, protocol.LOCK_IN.pack(READER, 2, 0, 9, fcntl.F_RDLCK, 0, 0)),
    request(Op.FLUSH, FILE, NUMBER.pack(WRITER), bytes(16)),
    request(Op.RELEASE, FILE, NUMBER.pack(WRITER), bytes(16)),
    request(Op.STATFS, ROOT),
    request(Op.ACCESS, FILE, WORD.pack(os.R_OK)),
    request(Op.SETXATTR, FILE, protocol.SETXATTR_IN.pack(5, 0), b"user.a\0value"),
    request(Op.GETXATTR, FILE, WORD.pack(100), b"user.a\0"),
    request(Op.LISTXATTR, FILE, WORD.pack(100)),
    request(Op.REMOVEXATTR, FILE, b"user.a\0"),
    request(Op.READDIRPLUS, ROOT, TRANSFER_IN.pack(LISTING, 0, 4096)),
    request(Op.RELEASEDIR, ROOT, NUMBER.pack(LISTING), bytes(16)),
]


class Kernel:
    """The other end of a mount's connection."""

    def __init__(self, end: socket.socket) -> None:
        self._end = end
        end.setblocking(False)

    async def ask(self, data: bytes) -> int | None:
        """Send a request, check the form of its reply, and return its errno; None if the request has no reply."""
        self._end.send(data)
        _, op, request_id, *_ = IN_HEADER.unpack_from(data.ljust(IN_HEADER.size, b"\0"))
        has_reply = len(data) >= IN_HEADER.size and op not in WITHOUT_REPLY
        number = await self._reply(request_id) if has_reply else None
        # The mount still serves, and has sent no second reply.
        self._end.send(request(Op.LINK, ROOT, request_id=PROBE_ID))
        await self._reply(PROBE_ID)
        return number

    async def _reply(self, request_id: int) -> int:
        async with asyncio.timeout(REPLY_TIMEOUT_S):
            reply = await asyncio.get_running_loop().sock_recv(self._end, 1 << 17)
        length, error, answered_id = OUT_HEADER.unpack_from(reply)
        assert (length, answered_id) == (len(reply), request_id)
        assert error == 0 or (-512 < error < 0 and length == OUT_HEADER.size)
        return int(-error)


@contextlib.asynccontextmanager
async def mounted(fs: AsyncFileSystem, path: str, temporary: Path) -> AsyncIterator[Kernel]:
    await fs.create_directory(path)
    descriptors = shared_memory.create()
    memory = shared_memory.SharedMemory(descriptors)
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    options = MountOptions(temporary=str(temporary))
    tree = unmounted_tree(fs, await fs.get_status(path), options, descriptor=theirs.detach())
    requests = Requests(tree, memory)
    connection = Connection(tree.kernel, requests, memory, 1 << 17)
    with ours:
        try:
            kernel = Kernel(ours)
            assert [await kernel.ask(each) for each in PREPARATION] == [0] * len(PREPARATION)
            yield kernel
        finally:
            await connection.close(REPLY_TIMEOUT_S)
    await requests.close(is_unused=True, unmounted_s=None)
    await fs.delete(path, recursive=True)
    for descriptor in descriptors:
        os.close(descriptor)


def as_received(data: bytes, *, has_length: bool) -> bytes:
    """Return a mutant that names no process of this host, and mostly has its own length, so that it gets further."""
    if len(data) < IN_HEADER.size:
        return data or b"\0"  # an empty message would be the end of the connection
    length = struct.pack("=I", len(data)) if has_length else data[:4]
    return length + data[4:32] + bytes(4) + data[36:]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


async def test_a_rename_into_itself_is_refused(cluster: Cluster, tmp_path: Path) -> None:
    async with await AsyncFileSystem.connect(properties=cluster.client) as fs, mounted(fs, "/own", tmp_path) as kernel:
        assert await kernel.ask(request(Op.RENAME, ROOT, NUMBER.pack(DIRECTORY), b"d\0g\0")) == errno.EINVAL


async def test_every_damaged_request_gets_one_reply(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(drafts, "GAP_BYTES_MAX", 1 << 20)  # a damaged offset must not store gigabytes of zeros
    properties = {**cluster.client, "alluxio.user.file.writetype.default": "MUST_CACHE"}
    remaining, answers = mutants(SAMPLES, usual=400, full=30_000), set()
    async with await AsyncFileSystem.connect(properties=properties) as fs:
        while some := list(itertools.islice(remaining, ROUNDS_PER_MOUNT)):
            async with mounted(fs, f"/{some[0].round}", tmp_path) as kernel:
                for mutant in some:
                    with mutant as data:
                        caplog.clear()
                        answers.add(await kernel.ask(as_received(data, has_length=mutant.round % 8 != 0)))
                        crashes = [each for each in caplog.records if each.exc_info and each.levelno >= logging.ERROR]
                        assert not crashes, caplog.text
    assert 0 in answers and len(answers) > 5
