"""Logins in secure mode end with their credentials, whatever the client does."""

from __future__ import annotations

import asyncio
import gc
import time
from collections.abc import Sequence
from datetime import timedelta

import pytest

from pyalluxio.errors import AlluxioError, ConfigurationError, LoginRefused, Unauthenticated, Unavailable
from pyalluxio.wire.auth import verifier
from pyalluxio.wire.auth.callers import NODE_UNIT
from pyalluxio.wire.auth.credentials import TOKEN_PREFIX, Credential
from pyalluxio.wire.auth.sasl import CERTIFICATE, TOKEN, Identity
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.auth.verifier import Verdict, Verifier
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPRequest
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import sasl_service
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.sasl_service import Authenticator
from tests.support.certificates import Authority, Files
from tests.support.waiting import until, until_answered
from tests.wire.conftest import FILE_SERVICE, WORKER_SERVICE, all_handlers

HOST = "127.0.0.1"
TIMEOUT_S = 30.0
STATUS, READ = method(FILE_SERVICE, "GetStatus"), method(WORKER_SERVICE, "ReadBlock")


def token(number: int) -> str:
    return f"{TOKEN_PREFIX}{number:043}"


class Masters:
    """Answers the questions of a verifier."""

    def __init__(self) -> None:
        self.tokens: dict[str, Identity] = {}
        self.revoked: set[str] = set()
        self.asked: list[Credential] = []
        self.is_up = asyncio.Event()
        self.is_up.set()

    def issue(self, number: int, user: str = "alice", **fields) -> str:
        self.tokens[token(number)] = Identity(user, user, TOKEN, credential=str(number), **fields)
        return token(number)

    async def ask(self, credentials: Sequence[Credential]) -> list[Verdict]:
        self.asked += credentials
        await self.is_up.wait()
        return [self._verdict(each) or Unauthenticated("It is revoked.") for each in credentials]

    def _verdict(self, credential: Credential) -> Identity | None:
        if credential.serial:
            return None if credential.serial in self.revoked else Identity("", "", CERTIFICATE)
        return self.tokens.get(credential.secret)


def tls_of(files: Files) -> Tls:
    return Tls(str(files.authority), str(files.certificate), str(files.key))


class Site:
    """A secure server, and channels to it; they show a certificate."""

    def __init__(self, authority: Authority, masters: Masters, server) -> None:
        self.authority, self.masters, self.server = authority, masters, server
        self.channels: list[Channel] = []

    def channel(self, files: Files | None = None, **options) -> Channel:
        options.setdefault("tls", tls_of(files or self.authority.issued("bob")))
        self.channels.append(Channel(f"{HOST}:{self.server.port}", ChannelOptions(**options)))
        return self.channels[-1]


@pytest.fixture
async def open_site(start_server, files, tmp_path):
    sites, verifiers = [], []

    async def open_one(**options) -> Site:
        authority, masters = Authority(tmp_path), Masters()
        verifiers.append(Verifier(masters.ask, 0.05, **options))
        server = await start_server(
            all_handlers(files),
            authenticator=Authenticator(is_secure=True, verifier=verifiers[-1]),
            options=ServerOptions(tls=tls_of(authority.issue("server", HOST))._replace(is_secure=True)),
            direct_port=0,
        )
        sites.append(Site(authority, masters, server))
        return sites[-1]

    yield open_one
    for each in (*(channel for site in sites for channel in site.channels), *verifiers):
        await each.close()


@pytest.fixture
async def site(open_site) -> Site:
    return await open_site()


async def user_of(channel: Channel) -> str:
    return (await channel.unary(STATUS, GetStatusPRequest(path="/"), TIMEOUT_S)).fileInfo.owner


async def running_stream(channel: Channel):
    stream = await channel.stream(READ, TIMEOUT_S)
    await stream.write(ReadRequest(length=1))
    assert (await stream.read()).chunk.data == b"x"
    return stream


async def test_a_revoked_token_ends_its_login_and_its_streams(site):
    secret = site.masters.issue(1)
    channel = site.channel(token=lambda: secret)
    waiting, sending = await running_stream(channel), await running_stream(channel)
    await sending.write(ReadRequest(length=30 << 20))  # its client does not read that yet
    del site.masters.tokens[secret]
    with pytest.raises(Unauthenticated, match="login has ended"):
        await waiting.read()
    with pytest.raises(AlluxioError):
        for _ in range(2):
            await sending.read()
    with pytest.raises(LoginRefused, match="revoked"):
        await user_of(channel)


async def test_a_direct_link_ends_with_its_token(site):
    """Its calls never pass the RPC port again."""
    secret = site.masters.issue(1)
    channel = site.channel(token=lambda: secret)

    async def is_direct() -> bool:
        return await user_of(channel) == "alice" and site.server.direct.dispatcher.times.direct_count > 0

    await until_answered(is_direct)
    del site.masters.tokens[secret]
    await until(lambda: not site.server.direct.links and not channel.is_authenticated)
    with pytest.raises(LoginRefused):
        await user_of(channel)


async def test_a_channel_that_a_program_drops_gives_its_login_up(site):
    """The task that renews the login must not keep it, and its connection, for ever."""
    secret = site.masters.issue(1)
    await user_of(site.channel(token=lambda: secret))
    site.channels.clear()
    gc.collect()
    await until(lambda: not len(site.server.registry))


async def test_a_stream_does_not_outlive_a_login_that_its_client_closes(site):
    """No check would ever reach that stream again."""
    channel = site.channel()
    stream = await running_stream(channel)
    await channel._sasl.done_writing()
    with pytest.raises(Unauthenticated, match="login has ended"):
        await stream.read()


async def test_a_client_that_ignores_the_challenge_loses_its_login(site, monkeypatch):
    monkeypatch.setattr(sasl_service, "RENEWAL_TIMEOUT_S", 0.05)
    monkeypatch.setattr(Channel, "_keep_renewing", lambda self, stream: None)
    secret = site.masters.issue(1)
    stream = await running_stream(site.channel(token=lambda: secret))
    del site.masters.tokens[secret]
    with pytest.raises(Unauthenticated):
        await stream.read()


async def test_a_new_token_with_the_same_rights_keeps_the_streams(site):
    current = [site.masters.issue(1)]
    channel = site.channel(token=lambda: current[-1])
    stream = await running_stream(channel)
    for number in (2, 3):
        current.append(site.masters.issue(number))
        del site.masters.tokens[current[-2]]
        await until(lambda number=number: site.server.registry.identify(channel.channel_id).credential == str(number))
        await stream.write(ReadRequest(length=2))
        assert (await stream.read()).chunk.data == b"xx"


@pytest.mark.parametrize("fields", [{"user": "mallory"}, {"is_read_only": True}])
async def test_a_token_with_other_rights_does_not_inherit_the_streams(site, fields):
    current = [site.masters.issue(1)]
    channel = site.channel(token=lambda: current[-1])
    stream = await running_stream(channel)
    current.append(site.masters.issue(2, **fields))
    del site.masters.tokens[current[0]]
    with pytest.raises(Unauthenticated):
        await stream.read()
    assert await user_of(channel) == fields.get("user", "alice")


async def test_a_revoked_certificate_ends_its_login(site):
    channel = site.channel()
    stream = await running_stream(channel)
    site.masters.revoked.add(site.server.registry.identify(channel.channel_id).credential)
    with pytest.raises(Unauthenticated):
        await stream.read()
    with pytest.raises(LoginRefused):
        await user_of(channel)


async def test_an_expired_certificate_cannot_log_in_again_on_its_old_connection(site):
    """TLS checks the expiry only in the handshake."""
    channel = site.channel(site.authority.issue("carol", ends_in=timedelta(seconds=3)))
    stream = await running_stream(channel)
    with pytest.raises(Unauthenticated):
        await stream.read()
    with pytest.raises(LoginRefused, match="certificate of carol expired"):
        await user_of(channel)


async def test_without_masters_users_lose_their_logins_and_nodes_do_not(open_site, monkeypatch):
    """A worker that is cut off must not serve a revoked user for ever, but nodes have to repair the cluster."""
    monkeypatch.setattr(verifier, "NODE_ANSWER_TIMEOUT_S", 0.05)
    site = await open_site(patience_s=1.0)
    stream = await running_stream(site.channel())
    site.masters.is_up.clear()
    node = site.channel(site.authority.issue("node", HOST, unit=NODE_UNIT), user="root")
    of_node = await running_stream(node)
    began_s = time.monotonic()
    with pytest.raises(Unauthenticated):
        await stream.read()
    await until(lambda: time.monotonic() > began_s + 1.2)
    await of_node.write(ReadRequest(length=1))
    assert (await of_node.read()).chunk.data == b"x"


async def test_a_token_alone_is_enough(site):
    secret = site.masters.issue(1)
    channel = site.channel(token=lambda: secret, tls=Tls(str(site.authority.file)))
    assert await user_of(channel) == "alice"


async def test_a_channel_without_tls_does_not_send_its_token(site):
    with pytest.raises(ConfigurationError, match="only over TLS"):
        await user_of(site.channel(token=lambda: token(1), tls=None))


async def test_answers_are_shared_and_cached():
    """A job with a thousand connections must not ask the master a thousand times, nor may a wrong token."""
    masters = Masters()
    checker, secret = Verifier(masters.ask), masters.issue(1)
    for _ in range(2):
        assert len(set(await asyncio.gather(*(checker.verify(secret) for _ in range(50))))) == 1
    for wrong in (token(2), token(2), "password", "a.b." + "c" * 20_000):
        with pytest.raises(Unauthenticated):
            await checker.verify(wrong)
    assert masters.asked == [Credential(secret), Credential(token(2))]
    assert secret not in repr(masters.asked)


async def test_a_cached_token_still_expires():
    masters = Masters()
    checker = Verifier(masters.ask)
    secret = masters.issue(1, expires_ms=int(time.time() * 1000) - 1)
    for _ in range(2):
        with pytest.raises(Unauthenticated, match="expired"):
            await checker.verify(secret)
    assert len(masters.asked) == 1


async def test_a_flood_of_invented_tokens_is_bounded_and_spares_certificates():
    masters = Masters()
    masters.is_up.clear()
    checker = Verifier(masters.ask)
    flood = [asyncio.ensure_future(checker.verify(token(number))) for number in range(verifier.QUESTIONS_MAX + 10)]
    certificate = asyncio.ensure_future(checker.check_certificate("A"))
    await until(lambda: Credential(serial="A") in masters.asked)
    assert len(masters.asked) == verifier.ASKED_AT_ONCE_MAX + 1
    masters.is_up.set()
    await certificate
    errors = await asyncio.gather(*flood, return_exceptions=True)
    assert sum(isinstance(error, Unavailable) for error in errors) == 10


async def test_a_login_that_times_out_may_be_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    """After a pause of its host, a client would take this for a final refusal, and the endpoint would answer 403."""

    async def silence():
        yield await asyncio.Event().wait()

    monkeypatch.setattr(sasl_service, "FIRST_MESSAGE_TIMEOUT_S", 0.01)
    with pytest.raises(Unavailable, match="No SASL message"):
        await anext(sasl_service.SaslService(None, None).authenticate(silence(), None))
