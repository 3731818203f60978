"""Real clusters and strangers: under mutual TLS on every port, and without TLS on the journal's."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import PermissionDenied, Unimplemented
from pyalluxio.journal.transport.options import path
from pyalluxio.master.metastore import snapshot_fetch
from pyalluxio.master.metastore.snapshots import FORMAT
from pyalluxio.master.rpc.files import file_worker_service
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.file_system_master_pb2 import GetUfsInfoPRequest
from pyalluxio.wire.gen.raft_journal_pb2 import LatestSnapshotInfoPRequest
from pyalluxio.wire.methods import method
from tests.peer import official
from tests.support.certificates import Authority
from tests.support.e2e import cluster, quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess, alluxio

ROOT = Path(__file__).parents[3]

pytestmark = pytest.mark.e2e

PORTS = ("rpc.port", "web.port", "embedded.journal.port")
TIMEOUT_S = 60.0


def ports_of(process: ServerProcess) -> dict[str, int]:
    """Return every port that a master or a worker listens on, by the property that sets it."""
    keys = [*(f"alluxio.{process.role}.{port}" for port in PORTS), "alluxio.job.master.rpc.port"]
    if process.role == "worker":
        keys.pop()  # its clients' property
    return {key: int(process.properties[key]) for key in keys if key in process.properties}


def is_let_in(port: int, context: ssl.SSLContext | None) -> bool:
    """Ask in HTTP, with or without TLS; return whether there is an answer. A server speaks first in HTTP/2 over TLS."""
    try:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((HOST, port), TIMEOUT_S))
            if context is not None:
                context.set_alpn_protocols(["h2", "http/1.1"])
                connection = stack.enter_context(context.wrap_socket(connection, server_hostname=HOST))
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return bool(connection.recv(1))
    except (ssl.SSLError, ConnectionError):
        return False


async def test_masters_and_a_worker_under_mutual_tls_survive_a_killed_leader(tmp_path: Path) -> None:
    """Nothing that joins a cluster's parts may be forgotten: one plain connection, and a fail-over would show it."""
    authority = Authority(tmp_path)
    node, person = authority.issue("node", HOST), authority.issue("alice")
    certificates = node.properties(mutual=True)
    with quorum.running(tmp_path / "masters", properties=certificates) as masters:
        client = {**masters.client, **person.properties()}
        around = Cluster(tmp_path, {**masters.client, **certificates}, masters.masters[0])
        worker = around.add_worker(certificates)
        try:
            async with await AsyncFileSystem.connect(properties=client) as fs:
                await fs.write_bytes("/before", b"x" * 100_000, write_type="MUST_CACHE")
                (await masters.leader()).kill()
                await fs.write_bytes("/after", b"y" * 100_000, write_type="CACHE_THROUGH")
                assert await fs.read_bytes("/before") == b"x" * 100_000
                assert await fs.read_bytes("/after") == b"y" * 100_000

            certified = client_context(Tls(str(person.authority), str(person.certificate), str(person.key)))
            anonymous = client_context(Tls(str(person.authority)))
            told = ChannelOptions(tls=Tls(str(person.authority), str(person.certificate), str(person.key)))
            channel = Channel(masters.address(await masters.leader()), told)
            for service in (file_worker_service.SERVICE, file_worker_service.JOB_SERVICE):
                # The answer has the credentials of the under storage.
                with pytest.raises(PermissionDenied, match="its certificate is not for a host"):
                    await channel.unary(method(service, "GetUfsInfo"), GetUfsInfoPRequest(mountId=1), TIMEOUT_S)
            await channel.close()
            stranger = Authority(tmp_path, "other").issue("eve", HOST)
            foreign = client_context(Tls(str(person.authority), str(stranger.certificate), str(stranger.key)))
            for process in (*masters.masters, worker):
                if not process.is_running:
                    continue
                for key, port in ports_of(process).items():
                    assert is_let_in(port, certified), key
                    for name, context in (("plain", None), ("anonymous", anonymous), ("foreign", foreign)):
                        assert not is_let_in(port, context), f"{name} at {key} of {process.home.name}"

            plain = {key: value for key, value in client.items() if ".tls." not in key}
            done = await asyncio.to_thread(alluxio, "fs", "ls", "/", overrides=plain)
            assert done.returncode == 1
            assert "speaks TLS only: set alluxio.network.tls.enabled=true" in done.stderr
            done = await asyncio.to_thread(alluxio, "quorum", "info", overrides=client)
            assert done.returncode == 0, done.stderr
        finally:
            assert worker.stop() == 0


@contextlib.asynccontextmanager
async def seen_from(own: str, port: int) -> AsyncIterator[str]:
    """Return an address that leads to `port`, and whose callers are seen as `own`."""

    async def pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while data := await reader.read(65_536):
                writer.write(data)
                await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there = await asyncio.open_connection(HOST, port, local_addr=(own, 0))
        await asyncio.gather(pass_on(reader, there[1]), pass_on(there[0], writer))

    server = await asyncio.start_server(connected, HOST, 0)
    try:
        yield f"{HOST}:{server.sockets[0].getsockname()[1]}"
    finally:
        server.close()


async def vote_asked_from(own: str, port: int) -> tuple[grpc.StatusCode, str]:
    """Ask a journal for a vote with an empty message; return how that ended."""
    async with seen_from(own, port) as address, grpc.aio.insecure_channel(address) as channel:
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await channel.unary_unary(path("requestVote"))(b"", timeout=TIMEOUT_S)
        return caught.value.code(), caught.value.details() or ""


async def test_without_tls_a_foreign_host_does_not_speak_to_the_journal(tmp_path: Path) -> None:
    """Otherwise every host in the network could vote or add entries. Hosts of masters are accepted."""
    with quorum.running(tmp_path / "masters") as masters:
        for master in masters.masters:
            port = int(master.properties["alluxio.master.embedded.journal.port"])
            code, text = await vote_asked_from("127.0.0.2", port)
            assert code is grpc.StatusCode.PERMISSION_DENIED
            assert "alluxio.master.embedded.journal.allowed.hosts" in text
            code, _ = await vote_asked_from(HOST, port)
            assert code is grpc.StatusCode.INTERNAL
            assert master.log_text().count("Journal traffic from 127.0.0.2 is refused") == 1
        await masters.leader()


async def test_the_only_master_gives_its_state_to_no_one(tmp_path: Path) -> None:
    """A snapshot has the credentials of all mounts, and there is no other master that could need it."""
    with cluster.running(tmp_path, workers=0) as running:
        channel = Channel(running.address, ChannelOptions(user="eve"))
        rpc = method(snapshot_fetch.SERVICE, "RequestLatestSnapshotInfo")
        with pytest.raises(Unimplemented):
            await channel.unary(rpc, LatestSnapshotInfoPRequest(format=FORMAT, takeUpTo=1), TIMEOUT_S)
        await channel.close()


@pytest.mark.full
@pytest.mark.java
def test_the_official_client_speaks_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Alluxio 2.9 leaves certificates to a class that it does not bring: ours is in the documents, to be compiled."""
    authority = Authority(tmp_path)
    # Java asks for the name of an address, and wants to see that.
    node, person = authority.issue("node", HOST, "localhost"), authority.issue("alice")
    provider, classes = ROOT / "docs/operate/PemSslContextProvider.java", tmp_path / "classes"
    subprocess.run(["javac", "-cp", f"{official.jars()}/*", "-d", str(classes), str(provider)], check=True, timeout=300)
    monkeypatch.setenv("CLASS_PATH", str(classes))
    certificates = node.properties(mutual=True)
    (tmp_path / "file").write_text("over TLS")
    with cluster.running(tmp_path / "cluster", master=certificates, worker=certificates) as running:
        client = {
            **running.client,
            **person.properties(),
            "alluxio.network.tls.ssl.context.provider.classname": "PemSslContextProvider",
            "alluxio.user.short.circuit.enabled": "false",
        }
        home = tmp_path / "client"
        official.run(home, client, official.SHELL, "copyFromLocal", str(tmp_path / "file"), "/file")
        assert "over TLS" in official.run(home, client, official.SHELL, "cat", "/file")
