"""Direct links between real processes: on a secure worker with a serving process, and with the last release."""

from __future__ import annotations

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from pyalluxio.errors import PermissionDenied
from pyalluxio.wire.auth.tls import CA, CERTIFICATE, KEY, Tls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import process_pb2
from pyalluxio.wire.links.direct_link import Connection, DirectLink
from pyalluxio.wire.links.read_links import ReadLinks
from tests.support.e2e import cluster, secure
from tests.support.e2e.cluster import HOST, PROCESSES
from tests.support.e2e.older_program import LAST, source_of
from tests.support.e2e.worker_processes import (
    DIRECT_CALLS,
    FIRST_SERVING,
    LOG_LEVEL,
    MAIN,
    metric,
    port_of,
    steer,
    until_serving,
)
from tests.support.waiting import until, wait_until

pytestmark = pytest.mark.e2e

REQUEST = process_pb2.LogLevelRequest(logger="pyalluxio.wire.status", level="INFO").SerializeToString()
# Prints why a worker refuses its user a call on a direct link.
CLIENT = f"""
import asyncio, sys
from pyalluxio.errors import PermissionDenied
from pyalluxio.wire.methods import method
from pyalluxio.wire.client.channel import Channel, ChannelOptions

async def main():
    channel = Channel(sys.argv[1], ChannelOptions(user="alice"))
    await channel.connect()
    while (connection := channel._link.connection_for(0)) is None:
        await asyncio.sleep(0.01)
    try:
        await connection.call(method("{LOG_LEVEL.service}", "LogLevel"), {REQUEST!r}, (), 30)
    except PermissionDenied as error:
        print(error)
    await channel.close(waits=True)

asyncio.run(main())
"""


@pytest.fixture
def slow_handshakes(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a reader would give up on its link and use gRPC."""
    for name in ("OPEN_WAIT_S", "OPEN_TIMEOUT_S"):
        monkeypatch.setattr(f"pyalluxio.wire.links.read_links.{name}", 30)


async def connection_of(channel: Channel) -> Connection:
    await channel.connect()
    link = channel._link
    assert link is not None
    await until(lambda: link.connection_for(0) is not None, what="a direct link")
    assert link._connection is not None
    return link._connection


@pytest.mark.usefixtures("slow_handshakes")
async def test_a_link_ends_with_a_token_that_a_serving_process_has_verified(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The direct port is the main process's, which has never seen the token; and this client ignores its revocation."""
    monkeypatch.setattr(DirectLink, "end", lambda *arguments: None)
    monkeypatch.setattr(ReadLinks, "end_soon", lambda *arguments: None)
    often = {"alluxio.security.credential.check.interval": "200ms"}
    with secure.running(tmp_path, master=often, worker={PROCESSES: "2", **often}) as site:
        worker, token = site.cluster.worker, site.token("alice")
        until_serving(worker, 1)
        steer(worker, FIRST_SERVING)
        options = ChannelOptions(user="root", tls=Tls(str(site.authority.file)), token=lambda: token.secret)
        channel = Channel(f"{HOST}:{port_of(worker)}", options)
        connection = await connection_of(channel)
        with pytest.raises(PermissionDenied, match="alice"):
            await connection.call(LOG_LEVEL, REQUEST, (), 30)
        assert metric(worker, DIRECT_CALLS) == 1
        local = [await channel.read_link(), await channel.read_link(), await channel._call_links.take()]
        assert all(link._socket.family == socket.AF_UNIX and not link.has_input for link in local)
        with site.file_system("root") as root:
            root.auth.revoke_token(token.info.id)
        await until(lambda: not connection.is_open, what="the end of the link")
        await until(lambda: all(link.has_input for link in local), what="the end of the Unix sockets")
        for link in local:
            assert link._socket.recv(1) == b""
            link.close()
        await channel.close()


@pytest.mark.full
@pytest.mark.parametrize("older", ["client", "worker"])
def test_links_work_with_the_last_release(tmp_path: Path, older: str) -> None:
    """Calls would still succeed during an upgrade, but by gRPC, or as another user."""
    source = source_of(LAST, tmp_path / "older")
    with cluster.running(tmp_path / "cluster", workers=0) as site:
        worker = site.add_worker(source=source if older == "worker" else None)
        variables = cluster.environment({}) | ({"PYTHONPATH": str(source)} if older == "client" else {})
        command = [sys.executable, "-P", "-c", CLIENT, f"{HOST}:{port_of(worker)}"]
        done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120, check=False)
        assert "user=alice" in done.stdout, done.stderr
        assert metric(worker, DIRECT_CALLS) == 1


# Prints the ports of a direct link and of a read link, and the family of the latter's socket.
LINK_PORTS = """
import asyncio, sys
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import Channel, ChannelOptions

async def main(address, *files):
    channel = Channel(address, ChannelOptions(tls=Tls(*files) if files else None))
    await channel.connect()
    while channel._link.connection_for(0) is None or (link := await channel.read_link()) is None:
        await asyncio.sleep(0.01)
    print(channel._link._offer.port, channel._read_links._port, link._socket.family.name)
    await channel.close(waits=True)

asyncio.run(main(*sys.argv[1:]))
"""


@pytest.mark.parametrize("is_secure", [False, True])
def test_links_need_only_the_rpc_port(tmp_path: Path, is_secure: bool) -> None:
    """Behind a firewall, every read took the slow path. The kernel may give a link to any process of the worker."""
    older = {"PYTHONPATH": str(source_of(LAST, tmp_path / "older"))}
    with (secure if is_secure else cluster).running(tmp_path, worker={PROCESSES: "2"}) as site:
        worker = (site.cluster if is_secure else site).worker
        until_serving(worker, 1)
        port = str(port_of(worker))
        files = [worker.properties[key] for key in (CA, CERTIFICATE, KEY) if is_secure]
        for process, variables in ((MAIN, {}), (FIRST_SERVING, {}), (FIRST_SERVING, older)):
            steer(worker, process)
            command = [sys.executable, "-P", "-c", LINK_PORTS, f"{HOST}:{port}", *files]
            printed = subprocess.check_output(command, env=cluster.environment({}) | variables, text=True, timeout=60)
            of_calls, of_reads, family = printed.split()
            assert (family == "AF_UNIX") is is_secure
            assert of_reads == of_calls == port


def test_the_doctor_names_a_reader_without_links(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its job is only slow, and the administrator never sees its log."""

    async def rejected(*arguments: object) -> None:
        raise ConnectionRefusedError

    monkeypatch.setattr("pyalluxio.wire.links.read_links.connect", rejected)
    remote = {"user_short_circuit_enabled": "false", "user_metrics_heartbeat_interval": "100ms"}
    with cluster.running(tmp_path) as site, site.file_system(**remote) as fs:
        fs.write_bytes("/file", b"content")
        warning = f"Programs on {HOST} cannot open links to {HOST}:{port_of(site.worker)}"
        wait_until(lambda: fs.read_bytes("/file") and warning in site.alluxio("info", "doctor", "problems").stdout, 90)
        assert warning in site.alluxio("status").stdout
