"""JWTs of an issuer on loopback: which are accepted, whom they name, and how its keys are followed."""

from __future__ import annotations

import asyncio
import base64
import json
import socket
import threading
import time
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import jwt
import pytest

from pyalluxio.errors import ConfigurationError, Unauthenticated, Unavailable
from pyalluxio.master.auth import key_download
from pyalluxio.master.auth.issuer_keys import IssuerKeys, Timing
from pyalluxio.master.auth.issuers import Issuer, issuers_of
from pyalluxio.master.auth.jwts import JwtVerifier
from tests.support import oidc
from tests.support.certificates import Authority
from tests.support.configuration import conf_of
from tests.support.oidc import PREFIX, OidcIssuer
from tests.support.waiting import until

DISCOVERY = key_download.DISCOVERY


@pytest.fixture
def issuer() -> Iterator[OidcIssuer]:
    with oidc.running() as running:
        yield running


def verifier_of(issuer: OidcIssuer, more: dict[str, str] | None = None) -> JwtVerifier:
    """Return a verifier that does not pause between downloads; `more` are named without the issuer's prefix."""
    own = {f"{PREFIX}corp.{ending}": value for ending, value in (more or {}).items()}
    issuers = issuers_of(conf_of(issuer.properties() | own))
    return JwtVerifier(issuers, lambda user: user == "root", ["supergroup"], Timing(pause_s=0))


@pytest.mark.parametrize("algorithm", ["RS256", "PS256", "ES256", "EdDSA"])
async def test_a_token_names_its_user_and_groups(issuer: OidcIssuer, algorithm: str) -> None:
    issuer.add_key("second", algorithm)
    end_s = int(time.time()) + 100
    token = issuer.token("alice", "second", aud=["other", oidc.AUDIENCE], groups=["ml", 5, "a\nb"], exp=end_s)
    identity = await verifier_of(issuer).verify(token)
    assert (identity.user, identity.method, identity.groups) == ("alice", "jwt", ("ml",))
    assert identity.expires_ms == end_s * 1000


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"aud": "wiki"}, "meant for another service"),
        ({"aud": None}, "aud"),
        ({"exp": 1_000_000}, "expired on 1970-01-12"),
        ({"exp": None}, "exp"),
        ({"exp": "never"}, "not a time"),
        ({"exp": float("nan")}, "not a time"),
        ({"exp": 10**400}, "not a time"),
        ({"nbf": 2**33}, "not valid yet"),
        ({"sub": None}, "claim sub"),
        ({"sub": "alice\nroot"}, "claim sub"),
        ({"iss": None}, "does not trust"),
        ({"groups": [str(number) for number in range(1001)]}, "1001 groups"),
        ({"filler": "x" * 40_000}, "characters"),
    ],
)
async def test_wrong_claims_are_refused(issuer: OidcIssuer, claims: dict[str, Any], reason: str) -> None:
    """Every service of a company has the same issuer; a token for the wiki must not open the cache."""
    token = issuer.token("alice", **claims)
    with pytest.raises(Unauthenticated, match=reason) as refusal:
        await verifier_of(issuer).verify(token)
    assert not any(part in str(refusal.value) for part in token.split("."))


async def test_only_a_signature_of_the_issuer_counts(issuer: OidcIssuer) -> None:
    claims = {"iss": issuer.url, "aud": oidc.AUDIENCE, "sub": "alice", "exp": 2**33}
    header, _, signature = issuer.token("bob").split(".")
    changed = f"{header}.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.{signature}"
    issuer.add_key("weak", "RS256", bits=1024)
    with warnings.catch_warnings(action="ignore"):  # newer versions of PyJWT warn when they sign with a short key
        weak = issuer.token("alice", "weak")
    symmetric = jwt.encode(claims, "k" * 32, "HS256", {"kid": "first"})
    verifier = verifier_of(issuer)
    for token in (changed, weak, symmetric, jwt.encode(claims, "", "none"), "e30.e30.", "e.é.", "eyJ.."):
        with pytest.raises(Unauthenticated):
            await verifier.verify(token)


async def test_no_address_in_a_token_is_contacted(issuer: OidcIssuer) -> None:
    """Otherwise anyone could make a master send requests, and supply the key for a token."""
    verifier = verifier_of(issuer)
    with oidc.running() as other:
        pointing = {"jku": f"{other.url}/keys", "x5u": f"{other.url}/keys", "kid": f"{other.url}/keys"}
        for token in (other.token("alice"), other.token("alice", header=pointing, iss=issuer.url)):
            with pytest.raises(Unauthenticated):
                await verifier.verify(token)
        assert other.requests == []


async def test_two_issuers_keep_their_keys_and_names_apart(issuer: OidcIssuer) -> None:
    with oidc.running() as partner:
        own = {f"{PREFIX}partner.user.prefix": "partner.", f"{PREFIX}partner.groups.prefix": "p."}
        verifier = JwtVerifier.of(conf_of(issuer.properties() | partner.properties("partner") | own), lambda _: False)
        identity = await verifier.verify(partner.token("alice", groups="ml"))
        assert (identity.user, identity.groups) == ("partner.alice", ("p.ml",))
        with pytest.raises(Unauthenticated, match="not signed by a current key"):
            await verifier.verify(partner.token("alice", iss=issuer.url))


async def test_an_issuer_does_not_make_superusers(issuer: OidcIssuer) -> None:
    """At many issuers people choose their own names, and create groups."""
    rule = {"alluxio.master.security.impersonation.proxy.users": "*"}
    verifier = JwtVerifier.of(conf_of(issuer.properties() | rule), lambda user: user == "root")
    for user in ("root", "proxy", "tester"):  # the last one runs the servers
        with pytest.raises(Unauthenticated, match=f"add {user} to {PREFIX}corp.privileged"):
            await verifier.verify(issuer.token(user))
    assert (await verifier.verify(issuer.token("alice", groups=["supergroup", "ml"]))).groups == ("ml",)
    trusting = verifier_of(issuer, {"privileged": "root,supergroup"})
    identity = await trusting.verify(issuer.token("root", groups=["supergroup"]))
    assert (identity.user, identity.groups) == ("root", ("supergroup",))


async def test_nested_claims_and_email_addresses(issuer: OidcIssuer) -> None:
    verifier = verifier_of(issuer, {"user.claim": "email", "groups.claim": "example.com/access.roles"})
    claims: dict[str, Any] = {"email": "alice@example.com", "example.com/access": {"roles": ["ml"]}}
    identity = await verifier.verify(issuer.token("4711", **claims))
    assert (identity.user, identity.groups) == ("alice@example.com", ("ml",))
    with pytest.raises(Unauthenticated, match="not verified its email"):
        await verifier.verify(issuer.token("4711", **claims, email_verified=False))


async def test_a_service_account_of_kubernetes(tmp_path: Path) -> None:
    """The API server has an authority of its own, demands a token that rotates, and names any issuer."""
    authority, bearer = Authority(tmp_path), tmp_path / "token"
    with oidc.running(authority.issue("api", "127.0.0.1")) as api:
        name = "https://kubernetes.default.svc.cluster.local"
        bearer.write_text(api.token("system:serviceaccount:cache:default", iss=name))
        settings = {"audience": oidc.AUDIENCE, "keys": f"{api.url}/keys", "bearer.file": str(bearer)}
        (untrusting,) = issuers_of(conf_of({f"{PREFIX}k8s.{key}": value for key, value in settings.items()}))
        with pytest.raises(Unavailable, match=r"not trusted.*k8s\.ca\.path"):
            key_download.download(untrusting)
        verifier = JwtVerifier([untrusting._replace(ca=str(authority.file))], lambda _: False, [], Timing(pause_s=0))
        claims: dict[str, Any] = {"iss": name, "kubernetes.io": {"namespace": "ml"}}
        token = api.token("system:serviceaccount:ml:trainer", **claims)
        api.bearer = "rotated"
        with pytest.raises(Unavailable):
            await verifier.verify(token)
        bearer.write_bytes(b"\xef\xbb\xbfrotated\r\n")
        identity = await verifier.verify(token)
    assert (identity.user, identity.groups) == ("serviceaccount.ml.trainer", ("serviceaccounts.ml",))


@pytest.mark.parametrize("header", [{}, {"kid": None}], ids=["with key ids", "without"])
async def test_a_new_key_works_at_once(issuer: OidcIssuer, tmp_path: Path, header: dict[str, None]) -> None:
    file = tmp_path / "keys.json"
    file.write_bytes(b"\xef\xbb\xbf" + issuer.key_set())
    verifiers = verifier_of(issuer), verifier_of(issuer, {"keys": str(file)})
    for key_id in ("first", "second"):
        for verifier in verifiers:
            assert (await verifier.verify(issuer.token("alice", key_id, header))).user == "alice"
        issuer.add_key("second")
        file.write_bytes(issuer.key_set())
    assert issuer.requests == [DISCOVERY, "/keys"] * 2


async def test_unknown_keys_do_not_flood_the_issuer(issuer: OidcIssuer) -> None:
    """Anyone can send them, and an issuer that throttles the masters locks out all its users."""
    verifier = JwtVerifier(issuers_of(conf_of(issuer.properties())), lambda _: False, [], Timing(pause_s=0.1))
    began_s = time.monotonic()
    for _ in range(4):
        tokens = [issuer.token("alice", header={"kid": f"unknown{number}"}) for number in range(25)]
        refusals = await asyncio.gather(*map(verifier.verify, tokens), return_exceptions=True)
        assert {type(refusal) for refusal in refusals} == {Unauthenticated}
    assert issuer.requests.count("/keys") <= 1 + (time.monotonic() - began_s) / 0.1
    assert issuer.requests.count("/keys") < 25


async def test_withdrawn_keys_end_and_an_outage_keeps_the_last_ones(issuer: OidcIssuer) -> None:
    now_s = 0.0
    download = partial(key_download.download, Issuer("corp", issuer.url, ()))
    keys = IssuerKeys(issuer.url, download, Timing(refresh_s=30, kept_s=3600, pause_s=0), lambda: now_s)

    async def ids() -> list[str | None]:
        return [key.id for key in await keys.current()]

    assert await ids() == ["first"]
    issuer.add_key("second")
    issuer.published.remove("first")
    now_s = 29
    assert await ids() == ["first"]
    now_s = 30
    assert await ids() == ["second"]
    issuer.answers[DISCOVERY] = 503, b""
    now_s = 3629
    assert await ids() == ["second"]
    await until(lambda: issuer.requests.count(DISCOVERY) == 3, what="the failed download")
    now_s = 3630
    with pytest.raises(Unavailable, match="cannot get the keys"):
        await ids()
    issuer.answers.clear()
    assert await ids() == ["second"]


@pytest.mark.parametrize(
    ("path", "answer", "reason"),
    [
        ("/keys", (302, b""), "status 302"),
        ("/keys", (200, b"<html>"), "not a JSON object"),
        ("/keys", (200, b"[" * 100_000), "not a JSON object"),
        ("/keys", (200, b"{}"), "not a JSON Web Key Set"),
        ("/keys", (200, b" " * (2 << 20)), "more than 1048576 bytes"),
        (DISCOVERY, (200, b'{"issuer": "https://other.invalid"}'), "describes the issuer"),
        (DISCOVERY, (200, b'{"issuer": "URL", "jwks_uri": "/etc/keys.json"}'), "no jwks_uri"),
    ],
    ids=["redirect", "page", "deep", "empty", "large", "other issuer", "file"],
)
def test_wrong_answers_of_an_issuer(issuer: OidcIssuer, path: str, answer: tuple[int, bytes], reason: str) -> None:
    issuer.answers[path] = answer[0], answer[1].replace(b"URL", issuer.url.encode())
    with pytest.raises(Unavailable, match=reason):
        key_download.download(Issuer("corp", issuer.url, ()))
    assert "/moved" not in issuer.requests


@pytest.mark.parametrize("start", [b"HTTP/1.1 200 OK\r\n\r\n", b"HTTP/1.1 "], ids=["body", "status line"])
def test_an_answer_that_never_ends_has_a_deadline(start: bytes) -> None:
    """It would hold the only download of its issuer for good, and no new key would be learned."""
    is_over = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def trickle() -> None:
            with listener.accept()[0] as connection, suppress(OSError):
                connection.sendall(start)
                while not is_over.wait(0.01):
                    connection.sendall(b" ")

        threading.Thread(target=trickle, daemon=True).start()
        with pytest.raises(Unavailable, match=r"within 0\.3 s|Timeout"):
            key_download.download(Issuer("corp", f"http://127.0.0.1:{listener.getsockname()[1]}", ()), timeout_s=0.3)
        is_over.set()


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"a.issuer": "https://id.invalid"}, "a.audience is not set"),
        ({"a.audience": "x"}, "a.issuer is not set"),
        ({"a.issuer": "http://id.invalid", "a.audience": "x"}, "a.issuer is not an https"),
        ({"a.issuer": "id", "a.audience": "x", "a.keys": "http://id.invalid/keys"}, "a.keys is not an https"),
        ({f"{name}.{key}": "https://id.invalid" for name in "ab" for key in ("issuer", "audience")}, "are the same"),
    ],
)
def test_unsafe_properties_stop_the_master(settings: dict[str, str], reason: str) -> None:
    with pytest.raises(ConfigurationError, match=reason):
        issuers_of(conf_of({PREFIX + key: value for key, value in settings.items()}))
