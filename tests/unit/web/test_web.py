"""The pages of a master, and the server that carries them."""

from __future__ import annotations

import asyncio
import ssl
import urllib.error
import urllib.request
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from starlette.responses import PlainTextResponse

from pyalluxio.errors import ConfigurationError
from pyalluxio.web.server import WebServer, bind
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.wire.auth.tls import Tls, client_context
from tests.support.certificates import Authority
from tests.support.ports import has_ipv6_loopback
from tests.support.web.cluster_facts import facts, pages

KEY = "alluxio.master.web.port"


async def read() -> MasterFacts:
    return facts()


@asynccontextmanager
async def served(tls: Tls | None = None) -> AsyncIterator[str]:
    server = WebServer(pages(facts().conf, read), bind("127.0.0.1", 0, KEY), tls)
    server.start()
    try:
        yield f"http{'s' if tls else ''}://127.0.0.1:{server.port}"
    finally:
        await server.stop()


async def get(url: str, context: ssl.SSLContext | None = None, method: str = "GET") -> tuple[int, str]:
    def ask() -> tuple[int, str]:
        try:
            with urllib.request.urlopen(
                urllib.request.Request(url, method=method), timeout=10, context=context
            ) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, ""

    return await asyncio.to_thread(ask)


async def test_pages_are_served() -> None:
    async with served() as address:
        status, body = await get(address)
        assert status == 200
        assert "This master leads and serves." in body
        assert (await get(f"{address}/nothing"))[0] == 404


async def test_port_is_free_again_after_the_stop() -> None:
    """A restarted master must get its port back at once."""
    async with served() as address:
        assert (await get(address))[0] == 200
    port = int(address.rpartition(":")[2])
    bind("127.0.0.1", port, KEY).close()


@pytest.mark.skipif(not has_ipv6_loopback(), reason="this host has no IPv6")
async def test_all_addresses_include_ipv6() -> None:
    """In a Kubernetes with IPv6 every probe would fail. Audit logs keep the usual form of an IPv4 address."""

    async def application(scope: Any, receive: Any, send: Any) -> None:
        await PlainTextResponse(scope["client"][0])(scope, receive, send)

    server = WebServer(application, bind("0.0.0.0", 0, KEY))
    server.start()
    try:
        assert await get(f"http://127.0.0.1:{server.port}") == (200, "127.0.0.1")
        assert await get(f"http://[::1]:{server.port}") == (200, "::1")
    finally:
        await server.stop()


def test_port_in_use() -> None:
    """The message names the property to change: most people have an Alluxio, or its web UI, running already."""
    listener = bind("127.0.0.1", 0, KEY)
    port = listener.getsockname()[1]
    with listener, pytest.raises(ConfigurationError, match=rf"127.0.0.1:{port}.*{KEY}"):
        bind("127.0.0.1", port, KEY)


async def test_pages_are_encrypted_and_want_a_certificate_as_configured(tmp_path: Path) -> None:
    """With mutual TLS the state of a cluster is for those who belong to it, on this port too."""
    authority = Authority(tmp_path)
    node, person = authority.issue("node", "127.0.0.1"), authority.issue("alice")
    tls = Tls(str(node.authority), str(node.certificate), str(node.key), is_mutual=True)
    async with served(tls) as address:
        known = client_context(Tls(str(person.authority), str(person.certificate), str(person.key)))
        assert (await get(address, known))[0] == 200
        with pytest.raises((urllib.error.URLError, ssl.SSLError, ConnectionError)):
            await get(address, client_context(Tls(str(person.authority))))
        with pytest.raises((urllib.error.URLError, ConnectionError)):
            await get(address.replace("https", "http"))
        # A renewed certificate is shown to the next visitor; the old authority is no longer trusted.
        successor = Authority(tmp_path, "successor")
        successor.issue("node", "127.0.0.1")
        successor.issue("alice")
        authority.file.write_bytes(successor.file.read_bytes())
        renewed = client_context(Tls(str(person.authority), str(person.certificate), str(person.key)))
        assert (await get(address, renewed))[0] == 200


@pytest.mark.parametrize("method", ["POST", "PUT", "DELETE", "PATCH"])
async def test_pages_change_nothing(method: str) -> None:
    async with served() as address:
        for path in ("/", "/workers", "/config", "/api/v1/master/info"):
            assert (await get(f"{address}{path}", method=method))[0] == 405
