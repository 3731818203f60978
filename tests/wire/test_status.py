"""What people read when a peer cannot be reached."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import grpc
import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.wire.status import clip, from_rpc_error

TEXTS = {
    "refused": (
        "failed to connect to all addresses; last error: UNKNOWN: ipv4:127.0.0.1:1: Failed to connect to remote host: "
        "connect: Connection refused (111)",
        "Cannot reach m:1: Connection refused",
    ),
    "no such host": (
        "DNS resolution failed for m:1: C-ares status is not ARES_SUCCESS qtype=A name=m is_balancer=0: "
        "Domain name not found",
        "Cannot reach m:1: Domain name not found",
    ),
    "no such host, since grpcio 1.8": (
        "errors resolving m:1: [field:hostname lookup error:address lookup failed for m:1: Domain name not found]",
        "Cannot reach m:1: Domain name not found",
    ),
    "no resolver": (
        "DNS resolution failed for m:1: C-ares status is not ARES_SUCCESS: [x: Could not contact DNS servers]",
        "Cannot reach m:1: Could not contact DNS servers",
    ),
    "stopped": (
        "Stream removed (Socket closed (GOAWAY received; Error code: 0; Debug Text: ))",
        "Cannot reach m:1: the server has closed the connection",
    ),
    "closed": ("Socket closed", "Cannot reach m:1: Socket closed"),
    "nothing": ("", "Cannot reach m:1: the connection was closed"),
    "a text of the server": ("safe mode: wait 5 s", "safe mode: wait 5 s"),
}


class Failure(Exception):
    """A failed call as gRPC raises it."""

    def __init__(self, text: str) -> None:
        self._text = text

    def code(self) -> grpc.StatusCode:
        return grpc.StatusCode.UNAVAILABLE

    def details(self) -> str:
        return self._text


def test_what_this_grpc_says_of_a_name_that_does_not_exist() -> None:
    """The text changed, and a host that is gone counted as one that answers: a lost majority could not be replaced."""
    peer = "gone.invalid:1"
    with grpc.insecure_channel(peer) as channel, pytest.raises(grpc.RpcError) as raised:
        channel.unary_unary("/service/Method")(b"", timeout=60)
    assert str(from_rpc_error(raised.value, peer)).startswith(f"Cannot reach {peer}: ")


@pytest.mark.parametrize(("text", "expected"), TEXTS.values(), ids=TEXTS)
def test_an_unreachable_peer_is_named_once_with_the_last_cause(text: str, expected: str) -> None:
    """gRPC repeats the address and the failure four times."""
    error = from_rpc_error(Failure(text), "m:1")
    assert isinstance(error, Unavailable)
    assert str(error) == expected


def test_a_port_that_serves_something_else_is_reported_with_the_right_ones() -> None:
    """The journal's port stands in the same file as the one for clients, and is what gets typed by mistake."""
    server = grpc.server(ThreadPoolExecutor(1))
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        with grpc.insecure_channel(f"127.0.0.1:{port}") as channel, pytest.raises(grpc.RpcError) as raised:
            channel.unary_unary("/service/Method")(b"", timeout=60)
    finally:
        server.stop(None)
    assert "RPC port is 19998 by default" in str(from_rpc_error(raised.value, "h1:19200"))


def test_a_long_text_keeps_its_beginning_and_its_end() -> None:
    """The path comes first and the cause last: of a long path only the cause would be missing."""
    assert clip("ü" * 100) == "ü" * 100
    assert clip("a b" * 1_000) == "a b" * 1_000
    assert clip("x" * 4_000 + "y" * 3_000) == "x" * 4_000 + "y" * (4_608 - 4_000) + " ... " + "y" * (1_536 - 15)
    assert clip("name \udcff") == r"name \udcff"
    assert len(quote(clip("ü" * 1_000_000), safe="")) <= 6_144
