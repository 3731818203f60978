"""Connections to a storage that a NAT has forgotten, while new ones work."""

from __future__ import annotations

import asyncio
import ctypes
import os
import secrets
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from tests.peer.hdfs import HdfsServer
from tests.support.relay import HOST, Relay
from tests.support.storage import azure_server
from tests.support.storage.azure_server import AzureServer
from tests.support.storage.environment import storage_environment
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

from pyalluxio import ufs
from pyalluxio.ufs.hdfs import name_node
from pyalluxio.ufs.objects import dead_connections

IDLE_S = 1.0
SO_ATTACH_FILTER, SO_DETACH_FILTER = 26, 27


@pytest.fixture(autouse=True)
def short_times(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(dead_connections, "IDLE_S", IDLE_S)
    monkeypatch.setattr(name_node, "ANSWER_WITHIN_S", 1.0)
    with storage_environment(tmp_path):
        os.environ["NO_PROXY"] = HOST
        yield


def relay_to(address: str) -> closing[Relay]:
    return closing(Relay(urlsplit(address).port or 0))


async def send_every_request(store: ufs.Ufs, root: str) -> None:
    for length in (10, 2 << 20):  # other libraries send the large one
        folder, data = f"{root}/{secrets.token_hex(4)}", os.urandom(length)
        await store.write(f"{folder}/a", data)
        await store.rename_file(f"{folder}/a", f"{folder}/b")
        assert [found.name for found in await store.list(folder) or ()] == ["b"]
        assert await store.read(f"{folder}/b", 0, length) == data
        assert await store.delete_file(f"{folder}/b")


async def use_before_and_after(relay: Relay, root: str, options: dict[str, str]) -> None:
    store = ufs.open(root, options)
    try:
        await send_every_request(store, root)
        expired_s = time.monotonic() + 1.5 * IDLE_S
        await asyncio.to_thread(wait_until, lambda: time.monotonic() > expired_s)
        relay.forget_connections()
        async with asyncio.timeout(40):  # less than one read timeout
            await send_every_request(store, root)
    finally:
        await store.close()


async def test_s3(s3: S3Server) -> None:
    """A rename waited for 15 minutes on each dead connection, and a listing for 50 s."""
    # Unlike moto, the service in front of it keeps connections open.
    with odd_service(s3.endpoint) as odd, relay_to(odd.endpoint) as relay:
        address = {"alluxio.underfs.s3.endpoint": f"http://{HOST}:{relay.port}"}
        await use_before_and_after(relay, f"s3://{s3.new_bucket()}", s3.options | address)
        assert not relay.dropped_count


def connections_to(port: int) -> int:
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines()[1:])
    return sum(row[2].endswith(f":{port:04X}") and row[3] == "01" for row in rows)


async def test_idle_connections_are_closed_without_a_further_request(s3: S3Server) -> None:
    """A former leader kept its sockets, long after the bucket had closed them."""
    with odd_service(s3.endpoint) as odd:
        root, port = f"s3://{s3.new_bucket()}", urlsplit(odd.endpoint).port or 0
        store = ufs.open(root, s3.options | {"alluxio.underfs.s3.endpoint": odd.endpoint})
        try:
            await send_every_request(store, root)
            assert connections_to(port)
            await asyncio.to_thread(wait_until, lambda: not connections_to(port), 20)
            await send_every_request(store, root)
        finally:
            await store.close()


def lose_data(listener: socket.socket) -> None:
    """Let the kernel drop the packets to a socket that are longer than a TCP header, until the filter is detached."""
    load_length, if_greater, keep = 0x80, 0x25, 0x06  # of classic BPF
    steps = ((load_length, 0, 0, 0), (if_greater, 0, 1, 60), (keep, 0, 0, 0), (keep, 0, 0, 60))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    listener.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", len(steps), ctypes.addressof(code)))


@pytest.mark.parametrize("length", [10, 2 << 20])
async def test_a_request_that_was_given_up_does_not_arrive_later(
    s3: S3Server, monkeypatch: pytest.MonkeyPatch, length: int
) -> None:
    """The kernel went on sending a PUT after an outage, and brought back a file that had been deleted since."""
    monkeypatch.setattr(dead_connections, "SILENT_S", IDLE_S)
    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(30)
        lose_data(listener)
        address = {"alluxio.underfs.s3.endpoint": f"http://{HOST}:{listener.getsockname()[1]}"}
        store = ufs.open("s3://lake", s3.options | address)
        writing = asyncio.create_task(store.write("s3://lake/a", bytes(length)))
        try:
            (first, _), (repeated, _) = [await asyncio.to_thread(listener.accept) for _ in range(2)]
            with first, repeated:
                first.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
                first.settimeout(30)
                with pytest.raises(ConnectionResetError):
                    pytest.fail(f"{await asyncio.to_thread(first.recv, 20)!r} has arrived")
        finally:
            listener.close()
            writing.cancel()
            await asyncio.wait([writing])
            await store.close()


async def test_a_cancelled_request_is_taken_back_although_the_kernel_has_all_of_it(s3: S3Server) -> None:
    """Its thread kept the connection for 15 s, in which a late DELETE could remove a newer version."""
    with socket.create_server((HOST, 0)) as listener:
        listener.settimeout(30)
        lose_data(listener)
        address = {"alluxio.underfs.s3.endpoint": f"http://{HOST}:{listener.getsockname()[1]}"}
        store = ufs.open("s3://lake", s3.options | address)
        deleting = asyncio.create_task(store._objects.delete(["a"]))
        try:
            with (await asyncio.to_thread(listener.accept))[0] as first:
                await asyncio.to_thread(wait_until, lambda: is_unacknowledged(first))
                deleting.cancel()
                await asyncio.to_thread(
                    wait_until, lambda: not is_unacknowledged(first), timeout_s=dead_connections.SILENT_S - 2
                )
        finally:
            deleting.cancel()
            await asyncio.wait([deleting])
            await store.close()


def is_unacknowledged(accepted: socket.socket) -> bool:
    """Return whether the kernel has bytes to send at the other end of a connection."""
    try:
        ends = [f":{port:04X}" for _, port in (accepted.getpeername(), accepted.getsockname())]
    except OSError:  # it was reset
        return False
    rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines()[1:])
    return any([row[1][-5:], row[2][-5:]] == ends and int(row[4].partition(":")[0], 16) for row in rows)


@pytest.mark.azure
async def test_azure(azure: AzureServer) -> None:
    """It has other connections than S3, which Google Cloud has, too."""
    with relay_to(azure.endpoint) as relay:
        root = f"abfs://{azure.new_container()}@{azure_server.HOST}"
        await use_before_and_after(relay, root, azure.options_at(f"http://{HOST}:{relay.port}"))
        assert not relay.dropped_count


@pytest.mark.full
@pytest.mark.hdfs
async def test_hdfs(hdfs: HdfsServer) -> None:
    """Calls of the NameNode have no deadline, so the mount hung until its servers were restarted."""
    with relay_to(hdfs.address) as relay:
        await use_before_and_after(relay, f"hdfs://{HOST}:{relay.port}{urlsplit(hdfs.new_folder()).path}", {})
        assert relay.dropped_count
