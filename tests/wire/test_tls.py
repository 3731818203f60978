"""TLS between a real server and a real channel: what is accepted, what is refused, and the messages."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path

import pytest

from pyalluxio.errors import ConfigurationError, TlsRefused, Unavailable
from pyalluxio.wire.auth.tls import CA, CERTIFICATE, ENABLED, KEY, Tls, covers
from pyalluxio.wire.auth.tls import Files as FilesOfTls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.server import Server
from tests.support.certificates import Authority
from tests.support.configuration import conf_of
from tests.support.ports import free_port
from tests.support.waiting import until_answered
from tests.support.wire.tls import GET_STATUS, HOST, ask, tls_of
from tests.wire.conftest import Files, all_handlers, status_request


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@asynccontextmanager
async def served(tls: Tls | None, port: int = 0) -> AsyncIterator[str]:
    server = Server(HOST, port, all_handlers(Files()), options=ServerOptions(tls=tls))
    await server.start()
    try:
        yield f"{HOST}:{server.port}"
    finally:
        await server.stop(0.1)


@pytest.mark.parametrize("mutual", [False, True], ids=["server", "mutual"])
async def test_calls_are_encrypted(authority: Authority, mutual: bool) -> None:
    node, person = authority.issue("node", HOST), authority.issue("alice")
    async with served(tls_of(node, mutual=mutual)) as address:
        assert await ask(address, tls_of(person)) == "alice"
        if not mutual:
            assert await ask(address, Tls(str(authority.file))) == "alice"


async def test_files_from_windows_are_read_or_explained(authority: Authority) -> None:
    """With a byte-order mark they pass the check at the start, and then gRPC cannot bind its port."""
    node = authority.issue("node", HOST)
    for file in (node.authority, node.certificate, node.key):
        file.write_text(file.read_text(), "utf-8-sig", newline="\r\n")
    async with served(tls_of(node, mutual=True)) as address:
        assert await ask(address, tls_of(node)) == "alice"
    node.key.write_text(node.key.read_text("utf-8-sig"), "utf-16")
    with pytest.raises(ConfigurationError, match="is in UTF-16"):
        FilesOfTls(tls_of(node)).read()


Sides = Callable[[Authority, Authority], tuple[Tls | None, Tls | None]]
REFUSED: dict[str, tuple[Sides, str]] = {
    "no TLS here": (
        lambda ca, _: (tls_of(ca.issue("node", HOST)), None),
        f"speaks TLS only: set {ENABLED}=true and {CA} here",
    ),
    "no TLS there": (lambda ca, _: (None, Tls(str(ca.file))), f"does not speak TLS: set {ENABLED}=true there"),
    "no certificate": (
        lambda ca, _: (tls_of(ca.issue("node", HOST), mutual=True), Tls(str(ca.file))),
        f"requires a certificate of its cluster: set {CERTIFICATE} and {KEY} here",
    ),
    "a stranger's certificate": (
        lambda ca, other: (tls_of(ca.issue("node", HOST), mutual=True), tls_of(other.issue("eve"), ca.file)),
        "does not accept the certificate .*eve.pem",
    ),
    "an expired certificate": (
        lambda ca, _: (
            tls_of(ca.issue("node", HOST), mutual=True),
            tls_of(ca.issue("old", ends_in=timedelta(days=-1))),
        ),
        "does not accept the certificate .*old.pem.*expired",
    ),
    "a server that expired": (
        lambda ca, _: (tls_of(ca.issue("node", HOST, ends_in=timedelta(days=-1))), Tls(str(ca.file))),
        "The certificate of 127.0.0.1:.* has expired: renew it there",
    ),
    "a server of another name": (
        lambda ca, _: (tls_of(ca.issue("node", "host9")), Tls(str(ca.file))),
        "The certificate of 127.0.0.1:.* is not valid for that name",
    ),
    "a server of another authority": (
        lambda ca, other: (tls_of(other.issue("node", HOST)), Tls(str(ca.file))),
        f"is not accepted by the authority .*cluster-ca.pem .{CA}.",
    ),
}


@pytest.mark.parametrize(("sides", "told"), REFUSED.values(), ids=REFUSED.keys())
async def test_who_does_not_get_in_is_reported_why(
    tmp_path: Path, authority: Authority, sides: Sides, told: str
) -> None:
    """gRPC says "Socket closed" to most of these, and a client would look for another master for two minutes."""
    there, here = sides(authority, Authority(tmp_path, "other"))
    async with served(there) as address:
        with pytest.raises(TlsRefused, match=told):
            await ask(address, here)


async def test_a_port_that_is_closed_is_no_matter_of_certificates(authority: Authority) -> None:
    """Clients try again after a master's end; they must not take it for a refusal."""
    address = f"{HOST}:{free_port()}"
    for tls in (None, Tls(str(authority.file))):
        with pytest.raises(Unavailable, match="Cannot reach") as caught:
            await ask(address, tls)
        assert not isinstance(caught.value, TlsRefused)


async def test_renewed_certificates_are_used_without_a_restart(tmp_path: Path, authority: Authority) -> None:
    """A certificate lives for weeks, a master for years. Both sides read the files anew."""
    node, person = authority.issue("node", HOST), authority.issue("alice")
    there, here = tls_of(node, mutual=True), tls_of(person)
    port = free_port()
    async with served(there, port) as address:
        channel = Channel(address, ChannelOptions(user="alice", tls=here))
        await channel.unary(GET_STATUS, status_request("/a"), 10)
        # For a moment there is a new key beside the old certificate: the previous certificate stays in use.
        before = node.certificate.read_bytes()
        authority.issue("node", HOST)
        node.certificate.write_bytes(before)
        assert await ask(address, here) == "alice"
        # Another authority signs from now on: two sides can only meet if both have read everything anew.
        successor = Authority(tmp_path, "successor")
        successor.issue("node", HOST)
        successor.issue("alice")
        authority.file.write_bytes(successor.file.read_bytes())
        assert await ask(address, here) == "alice"
    async with served(there, port):

        async def is_answered() -> bool:
            """The client's channel has lived on: its next connection is to show the new certificate."""
            try:
                return bool(await channel.unary(GET_STATUS, status_request("/a"), 10))
            except Unavailable as error:
                assert not isinstance(error, TlsRefused), error
                return False

        await until_answered(is_answered)
        await channel.close()


FILES: dict[str, tuple[Callable[[Authority, Authority], dict[str, str]], str]] = {
    "no authority": (lambda ca, _: {ENABLED: "true"}, f"{CA} is not set"),
    "no certificate": (lambda ca, _: {ENABLED: "true", CA: str(ca.file)}, "a server needs a certificate"),
    "no key": (
        lambda ca, _: {**ca.issue("node", "host1").properties(), KEY: ""},
        f"{CERTIFICATE} is set, but {KEY} is not",
    ),
    "missing": (
        lambda ca, _: {**ca.issue("node", "host1").properties(), CERTIFICATE: "/no/such.pem"},
        r"Cannot read /no/such.pem \(alluxio.network.tls.certificate.path\): No such file",
    ),
    "not PEM": (
        lambda ca, _: {**ca.issue("node", "host1").properties(), CA: str(ca.issue("node", "host1").key)},
        "contains no certificate in PEM format",
    ),
    "expired": (
        lambda ca, _: ca.issue("old", "host1", ends_in=timedelta(days=-1)).properties(),
        "old.pem.*has expired",
    ),
    "of another host": (lambda ca, _: ca.issue("node", "host2").properties(), "not valid for host1"),
    "of another authority": (
        lambda ca, other: {**other.issue("node", "host1").properties(), CA: str(ca.file)},
        "node.pem.* is not accepted by the authority .*cluster-ca.pem",
    ),
    "of another key": (
        lambda ca, _: {**ca.issue("node", "host1").properties(), KEY: str(ca.issue("alice").key)},
        "alice.key.* is not the key of the certificate .*node.pem",
    ),
}


@pytest.mark.parametrize(("properties", "told"), FILES.values(), ids=FILES.keys())
def test_a_server_does_not_start_with_a_certificate_that_no_one_accepts(
    tmp_path: Path, authority: Authority, properties: Callable[[Authority, Authority], dict[str, str]], told: str
) -> None:
    """It would run, and every client would complain."""
    conf = conf_of(properties(authority, Authority(tmp_path, "other")))
    with pytest.raises(ConfigurationError, match=told):
        Tls.of_server(conf, "host1")


def test_a_server_starts_with_a_good_one(authority: Authority) -> None:
    files = authority.issue("node", "host1", "*.example.com")
    assert Tls.of_server(conf_of(files.properties(mutual=True)), "host1", "a.example.com") is not None
    assert Tls.of_server(conf_of({}), "host1") is None


def test_a_certificate_that_is_about_to_end_is_reported_once_a_day(
    authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    """Once it has expired no client can connect any longer, and the file was last looked at a year ago."""
    tls = tls_of(authority.issue("node", "host1", ends_in=timedelta(days=20)))._replace(own_hosts=("host1",))
    now_s = time.time()
    files = FilesOfTls(tls, lambda: now_s)
    files.read()
    assert not caplog.records
    for _ in range(3):
        now_s += 7 * 86_400
        files.read()
        files.read()
    assert ["node.pem" in record.getMessage() for record in caplog.records] == [True] * 3


@pytest.mark.parametrize(
    ("names", "host", "does"),
    [
        (["host1"], "HOST1", True),
        (["host1"], "host10", False),
        (["*.example.com"], "a.example.com", True),
        (["*.example.com"], "a.b.example.com", False),
        (["*.example.com"], "example.com", False),
        (["10.0.0.1"], "10.0.0.1", True),
        ([], "host1", False),
    ],
)
def test_names_of_certificates(names: list[str], host: str, does: bool) -> None:
    assert covers(names, host) is does
