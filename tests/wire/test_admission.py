"""Whom a port serves: without secure mode, whoever gets in can act as the superuser."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Callable
from ipaddress import ip_interface
from typing import Any

import pytest

from pyalluxio.errors import ConfigurationError, PermissionDenied
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import admission, own_user, subnets
from pyalluxio.wire.server.admission import ALLOWED, Admission
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.http2.listening import listening_socket, peer_name
from pyalluxio.wire.server.sasl_service import Authenticator
from tests.support.configuration import conf_of
from tests.support.strangers import as_stranger, connect_as_stranger, needs_root

FILES = "alluxio.grpc.file.FileSystemMasterClientService"
OWN_SUBNETS = ["198.51.100.7/25", "2001:db8:1::7/64"]


@pytest.mark.parametrize(
    ("properties", "admitted", "refused"),
    [
        ({}, "127.0.0.1 ::1 10.9.8.7 172.31.0.1 192.168.1.1 100.64.0.1 fd00::1 fe80::1 ::ffff:10.0.0.1", "172.32.0.1"),
        ({}, "198.51.100.127 2001:db8:1::8", "198.51.100.128 203.0.113.5 ::ffff:203.0.113.5 2001:db8:2::8"),
        ({ALLOWED: "203.0.113.0/25, 192.0.2.1"}, "10.0.0.1 203.0.113.5 192.0.2.1", "203.0.113.200 192.0.2.2"),
        ({ALLOWED: "*"}, "203.0.113.5 2001:db8:2::8", ""),
        ({SECURE: "true"}, "203.0.113.5", ""),
    ],
)
def test_which_addresses_are_admitted(
    properties: dict[str, str], admitted: str, refused: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No connection is made."""
    monkeypatch.setattr(subnets, "interfaces", lambda: list(map(ip_interface, OWN_SUBNETS)))
    rule = Admission()
    rule.configure(conf_of(properties))
    for address in admitted.split():
        assert rule.refusal_of_peer(peer_name((address, 5000))) == "", address
    for address in refused.split():
        assert ALLOWED in rule.refusal_of_peer(peer_name((address, 5000))), address


def test_a_name_is_not_a_network() -> None:
    with pytest.raises(ConfigurationError, match=f"{ALLOWED} has 'h1'"):
        Admission().configure(conf_of({ALLOWED: "10.0.0.0/8,h1"}))


def test_the_kernel_names_the_subnets() -> None:
    assert ip_interface("127.0.0.1/8") in subnets.interfaces()


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_the_own_user_is_known_by_the_name_of_a_caller(host: str) -> None:
    """A port for all addresses, and Java, use sockets of IPv6 for IPv4.

    The kernel shows a closed socket as root's: a stranger could send a request, and close before it is accepted.
    """
    with listening_socket(host, 0, 4) as server:
        port = server.getsockname()[1]
        callers = [(socket.create_connection(("127.0.0.1", port)), True), (connect_as_stranger(port), False)]
        if socket.has_dualstack_ipv6():
            callers.append((socket.create_connection(("::ffff:127.0.0.1", port)), True))
        for caller, is_own in callers:
            accepted, address = server.accept()
            with accepted:
                with caller:
                    assert (own_user.is_caller(peer_name(address)), own_user.is_at_other_end(accepted)) == (is_own,) * 2
                assert not own_user.is_caller(peer_name(address))
                assert not own_user.is_at_other_end(accepted)


def test_a_connection_of_another_server_from_the_same_port_does_not_count() -> None:
    """On a busy host, its closed caller would now and then get the own user refused."""

    def connect(server: socket.socket, from_port: int) -> socket.socket:
        caller = socket.socket()
        caller.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        caller.bind(("127.0.0.1", from_port))
        caller.connect(server.getsockname())
        return caller

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_server(("127.0.0.1", 0)) as other_server,
        connect(server, 0) as caller,
        server.accept()[0],
    ):
        with connect(other_server, caller.getsockname()[1]), other_server.accept()[0] as accepted:
            holder = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=accepted.fileno())
        with holder:
            assert own_user.is_caller(peer_name(caller.getsockname()))


class Files:
    def exists(self, request: Any, call: Call) -> Any:
        return method(FILES, "Exists").response_class(exists=True)


@needs_root
@pytest.mark.parametrize("scheme", ["SIMPLE", "NOSASL"])
async def test_another_user_learns_why_it_is_refused(
    start_server: Callable[..., Any], scheme: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the port just closed, the client would try again for minutes, and then blame the network."""
    monkeypatch.setattr(admission.OF_THIS_PROCESS, "is_restricted", True)
    server = await start_server(handlers_of(FILES, Files()), authenticator=Authenticator(scheme), direct_port=0)
    rpc = method(FILES, "Exists")

    async def exists_at(address: str) -> bool:
        channel = Channel(address, ChannelOptions(authentication=scheme))
        try:
            return bool((await channel.unary(rpc, rpc.request_class(), 60)).exists)
        finally:
            await channel.close()

    assert await exists_at(f"127.0.0.1:{server.port}")
    with as_stranger(server.port) as address, pytest.raises(PermissionDenied, match=own_user.PROPERTY):
        await exists_at(address)
