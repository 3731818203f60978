"""Two users of a secure cluster: ann reads her cached files, while bob scans, pins and floods the master."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pyalluxio.client import FileSystem
from pyalluxio.errors import AlluxioError
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.link_frames import FrameReader
from pyalluxio.wire.methods import Method, method
from tests.support.e2e import secure
from tests.support.e2e.cluster import HOST

FILES = "alluxio.grpc.file.FileSystemMasterClientService"
REMOTE = {"alluxio.user.short.circuit.enabled": "false", "alluxio.user.hostname": "client.invalid"}
ANNS_BYTES, BOBS_BYTES = 100_000, 1 << 20  # of one file
REPLY_BYTES_MAX = 64 << 20


def rpc(name: str) -> Method:
    return method(FILES, name)


@dataclass(slots=True)
class Neighbours:
    """ann's files take a quarter of the cache, and are cached; bob's are three times the cache."""

    site: secure.SecureCluster
    ann: FileSystem
    anns: dict[str, Path]  # the block file of each path
    bobs: list[str]

    def properties(self, user: str) -> dict[str, str]:
        return self.site.certified(user) | REMOTE

    def is_cached(self, path: str) -> bool:
        return self.anns[path].exists()


@contextlib.contextmanager
def running(folder: Path, cache_mb: int, servers: Mapping[str, str] | None = None) -> Iterator[Neighbours]:
    """Start a cluster with one worker; `servers` are further properties of both."""
    worker = {"alluxio.worker.ramdisk.size": f"{cache_mb}MB", **(servers or {})}
    with secure.running(folder, master=servers, worker=worker) as site:
        names = {}
        for user, count, size in (
            ("ann", (cache_mb << 18) // ANNS_BYTES, ANNS_BYTES),
            ("bob", 3 * cache_mb, BOBS_BYTES),
        ):
            (site.cluster.ufs / user).mkdir()
            names[user], content = [f"/{user}/{number}" for number in range(count)], os.urandom(size)
            for path in names[user]:
                (site.cluster.ufs / path[1:]).write_bytes(content)
                (site.cluster.ufs / path[1:]).chmod(0o666)  # the host does not know these users
            (site.cluster.ufs / user).chmod(0o777)
        with site.file_system("bob") as bob:
            bob.list_status("/bob")
        with FileSystem(properties=site.certified("ann") | REMOTE) as ann:
            blocks = {each.path: site.cluster.tier / str(each.block_ids[0]) for each in ann.list_status("/ann")}
            for path in blocks:
                ann.read_bytes(path)
            yield Neighbours(site, ann, blocks, names["bob"])


def pin_all(bob: FileSystem, paths: Sequence[str]) -> int:
    """Pin and read files until a pin is refused; return the number of pins."""
    for count, path in enumerate(paths):
        try:
            bob.set_attribute(path, pinned=True)
        except AlluxioError:
            return count
        bob.read_bytes(path)
    return len(paths)


class Pipe:
    """A direct link to the master that sends calls without waiting for their replies, at next to no cost."""

    def __init__(self, channel: Channel, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.channel = channel
        self.reply_count = self.error_count = 0
        self._reader, self._writer = reader, writer
        self._frames = FrameReader(call_frames.FRAMING, REPLY_BYTES_MAX)

    def send(self, calls: bytes) -> None:
        self._writer.write(calls)

    async def receive(self, count: int) -> None:
        """Wait for so many replies, and count those that are errors."""
        while count > 0:
            data = await self._reader.read(1 << 20)
            assert data, "the master has closed the link"
            replies = self._frames.feed(data)
            self.error_count += sum(code != call_frames.OK for _, code, _, _ in replies)
            self.reply_count += len(replies)
            count -= len(replies)


def calls(name: str, requests: Sequence[Mapping[str, Any]]) -> bytes:
    """Return the frames of some calls to one RPC."""
    head, message = call_frames.head_of(rpc(name).path, ()), rpc(name).request_class
    return b"".join(
        call_frames.frame(number, call_frames.CALL, message(**fields).SerializeToString(), head)
        for number, fields in enumerate(requests, start=1)
    )


@contextlib.asynccontextmanager
async def pipe(address: str, properties: Mapping[str, str]) -> AsyncIterator[Pipe]:
    """Log in with the certificate in `properties` on a new connection, and open a link."""
    tls = Tls.named(properties.get)
    assert tls is not None
    channel = Channel(address, ChannelOptions(tls=tls, extra=(("grpc.use_local_subchannel_pool", 1),)))
    try:
        await channel.connect()
        link = channel._link
        assert link is not None, "the master offers its direct port"
        reader, writer = await asyncio.open_connection(HOST, link._offer.port, limit=1 << 20)
        writer.write(call_frames.PREFACE)
        await writer.start_tls(client_context(tls), server_hostname=HOST)
        try:
            opened = Pipe(channel, reader, writer)
            opened.send(call_frames.frame(0, call_frames.GREETING, link._greeting))
            await opened.receive(1)
            yield opened
        finally:
            writer.transport.abort()
    finally:
        await channel.close()
