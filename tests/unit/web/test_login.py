"""Logging in to the pages: possible for authorised users, not by guessing, and limited in time."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import ConfigurationError
from pyalluxio.web.auth import attempts, forms, sessions
from pyalluxio.web.auth.accounts import Accounts, Person
from pyalluxio.web.auth.attempts import OF_ALL_MAX, OF_ONE_ADDRESS_MAX, PERIOD_S, Attempts
from pyalluxio.web.auth.login import own_address
from pyalluxio.web.auth.sessions import Sessions
from tests.support.web.cluster_facts import facts, pages, visit
from tests.support.web.passwords import line
from tests.support.web.person import FORM, OWN_ORIGIN
from tests.support.web.person import Person as Browser

PASSWORD, TOKEN = "correct horse", "0123456789abcdef"


@pytest.fixture
def passwords(tmp_path: Path) -> Path:
    file = tmp_path / "people"
    file.write_text(f"# who may\n{line('ann', PASSWORD)}{line('bob', 'other')}eve:plain-text\n")
    return file


def application(passwords: Path | None = None, **more: str) -> Any:
    properties = {"alluxio.web.admin.password.file": str(passwords)} if passwords else {}
    properties |= {f"alluxio.web.admin.{name.replace('_', '.')}": value for name, value in more.items()}
    conf = facts().conf.with_overrides(properties)

    async def read() -> Any:
        return facts(conf=conf)

    return pages(conf, read)


async def test_no_one_may_log_in_by_default() -> None:
    browser = Browser(application())
    assert "Log in" not in (await browser.get("/")).text
    for path in ("/login", "/logout", "/do/delete", "/ask/delete", "/logs/level"):
        assert (await browser.get(path)).status == 404
        assert (await browser.post(path, {"path": "/"})).status == 404


OWN = {"alluxio.master.embedded.journal.addresses": "h1:19200,M2.example.org:19200"}


@pytest.mark.parametrize(
    ("properties", "admitted", "refused"),
    [
        (OWN, "h1 m2.example.org m2 M2.example.org. localhost 10.0.0.7 [::1]", "site.example h1.site.example other"),
        ({"alluxio.web.allowed.hosts": "Cache.example.org,*.lan"}, "h1 cache.example.org a.b.lan", "example.org plan"),
        ({"alluxio.web.allowed.hosts": "*"}, "site.example", ""),
        ({"alluxio.network.tls.enabled": "true"}, "site.example", ""),
        ({"alluxio.security.own.user.only": "true"}, "localhost 127.0.0.1", "site.example h1"),
    ],
)
async def test_pages_answer_only_at_their_own_names(properties: dict[str, str], admitted: str, refused: str) -> None:
    """A web site can point its name at a master, and read the files in the browser of anyone who reaches that."""
    conf = facts().conf.with_overrides(properties)

    async def read() -> Any:
        return facts(conf=conf)

    site = pages(conf, read)
    for name in admitted.split():
        assert (await visit(site, "/", headers={"host": f"{name}:19999"})).status == 200, name
    for name in refused.split():
        for path in ("/", "/browse", "/metrics", "/api/v1/master/info"):
            answer = await visit(site, path, headers={"host": f"{name}:19999"})
            assert answer.status == 403 and "alluxio.web.allowed.hosts" in answer.text
        assert (await visit(site, "/leader", headers={"host": name})).status == 200


async def test_an_unfinished_form_does_not_keep_its_connection_busy(
    passwords: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Busy connections are never replaced, so enough of them would close the port to visitors and probes."""
    monkeypatch.setattr(forms, "FORM_TIMEOUT_S", 0.01, raising=False)
    site, headers = application(passwords), {"origin": OWN_ORIGIN, "content-type": FORM}
    async with asyncio.timeout(10):
        answer = await visit(site, "/login", "POST", headers=headers, body=b"user=a", is_unfinished=True)
    assert answer.status == 408


async def test_a_password_opens_a_session(passwords: Path) -> None:
    browser = Browser(application(passwords))
    answer = await browser.log_in("ann", PASSWORD, "/browse?path=/a%20b")
    assert (answer.status, answer.headers["location"]) == (303, "/browse?path=/a%20b")
    (cookie,) = answer.cookies
    assert "HttpOnly" in cookie
    assert "SameSite=strict" in cookie
    assert "Max-Age=3600" in cookie
    assert "Secure" not in cookie
    page = await browser.get("/")
    assert "<span>ann</span>" in page.text
    assert "Log in</a>" in (await browser.submit(page, "/logout")).text
    browser.cookies[cookie.partition("=")[0]] = cookie.partition("=")[2].partition(";")[0]
    assert "Log in</a>" in (await browser.get("/")).text, "the session is gone, not only its cookie"


async def test_over_tls_the_cookie_goes_nowhere_else(passwords: Path) -> None:
    answer = await Browser(application(passwords), scheme="https").log_in("ann", PASSWORD)
    assert answer.cookies[0].startswith("__Host-")
    assert "Secure" in answer.cookies[0]


@pytest.mark.parametrize(
    ("user", "password"),
    [
        pytest.param("ann", "wrong", id="wrong password"),
        pytest.param("ann", "other", id="password of another"),
        pytest.param("ann", "", id="no password"),
        pytest.param("nobody", PASSWORD, id="unknown user"),
        pytest.param("eve", "plain-text", id="a password that is not hashed"),
        pytest.param("", "", id="no token where there is none"),
        pytest.param("# who may", "", id="a comment"),
    ],
)
async def test_a_wrong_password_opens_nothing(passwords: Path, user: str, password: str) -> None:
    browser = Browser(application(passwords))
    answer = await browser.log_in(user, password)
    assert answer.status == 403
    assert "Wrong user name or password" in answer.text
    assert "Log in</a>" in (await browser.get("/")).text


async def test_a_token_is_the_user_of_the_server() -> None:
    browser = Browser(application(token=TOKEN, session_timeout="5min"))
    assert (await browser.log_in("", TOKEN[:-1] + "0")).status == 403
    answer = await browser.log_in("", TOKEN)
    assert answer.status == 303
    assert "Max-Age=300" in answer.cookies[0]
    assert 'class="who"' in (await browser.get("/")).text


def test_a_token_that_can_be_guessed_is_refused() -> None:
    with pytest.raises(ConfigurationError, match="at least 16"):
        Accounts.of(facts().conf.with_overrides({"alluxio.web.admin.token": "secret"}))


async def test_guessing_ends_soon(passwords: Path) -> None:
    """Also with the right password: otherwise the answers would reveal when it was found."""
    app = application(passwords)
    thief = Browser(app, "10.0.0.66")
    for _ in range(OF_ONE_ADDRESS_MAX):
        assert (await thief.log_in("ann", "guess")).status == 403
    refused = await thief.log_in("ann", PASSWORD)
    assert refused.status == 429
    assert 0 < int(refused.headers["retry-after"]) <= PERIOD_S + 1
    assert (await Browser(app, "10.0.0.7").log_in("ann", PASSWORD)).status == 303, "others are not kept out"


def test_guessing_from_everywhere_ends_too() -> None:
    now_s = [0.0]
    known = Attempts(lambda: now_s[0])
    for number in range(OF_ALL_MAX):
        assert known.begin(f"10.0.{number % 250}.1") == 0
    assert known.begin("10.9.9.9") == PERIOD_S
    now_s[0] += PERIOD_S
    assert known.begin("10.9.9.9") == 0


def test_one_home_has_many_addresses_of_version_6() -> None:
    known = Attempts(lambda: 0.0)
    allowed = [known.begin(f"2001:db8::{number:x}") == 0 for number in range(1, 20)]
    assert allowed == [True] * OF_ONE_ADDRESS_MAX + [False] * (19 - OF_ONE_ADDRESS_MAX)
    assert known.begin("2001:db8:0:1::1") == 0


def test_what_is_remembered_has_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that can send requests must not be able to fill the memory of a master."""
    monkeypatch.setattr(attempts, "OF_ALL_MAX", 50)
    known = Attempts(lambda: 0.0)
    for number in range(1_000):
        known.begin(f"10.0.{number // 250}.{number % 250}")
    assert len(known._failed) <= 51
    monkeypatch.setattr(sessions, "SESSIONS_MAX", 10)
    open_sessions = Sessions(60, lambda: 0.0)
    of_bob = open_sessions.begin(Person("bob", ""))
    secrets = [open_sessions.begin(Person("ann", "")) for _ in range(30)]
    assert open_sessions.find(of_bob) is not None, "another user's logins do not end his session"
    assert len(open_sessions) == 10
    assert open_sessions.find(secrets[0]) is None
    assert open_sessions.find(secrets[-1]) is not None


def test_a_session_ends_by_itself() -> None:
    now_s = [0.0]
    known = Sessions(60, lambda: now_s[0])
    secret = known.begin(Person("ann", ""))
    now_s[0] = 59
    assert known.find(secret) is not None
    now_s[0] = 60
    assert known.find(secret) is None
    known.begin(Person("ann", ""))
    assert len(known) == 1


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda text: text.replace("ann:", "zoe:"), id="taken out of the file"),
        pytest.param(lambda text: line("ann", "new"), id="another password"),
    ],
)
async def test_who_may_no_longer_is_out_at_once(passwords: Path, change: Callable[[str], str]) -> None:
    browser = Browser(application(passwords))
    await browser.log_in("ann", PASSWORD)
    page = await browser.get("/logs")
    assert "/logout" in page.text
    passwords.write_text(change(passwords.read_text()))
    assert "/logout" not in (await browser.get("/logs")).text, "what he could read is closed as well"
    answer = await browser.post("/logs/level", {"form-token": _token(page.text), "level": "DEBUG"})
    assert answer.status == 403
    assert "not logged in" in answer.text


def _token(text: str) -> str:
    return text.partition('name="form-token" value="')[2].partition('"')[0]


@pytest.mark.parametrize(
    "address",
    [
        "//evil.example",
        "/\\evil.example",
        "https://evil.example/",
        "javascript:alert(1)",
        "/\t/evil.example",
        "",
        "/a\nb",
    ],
)
async def test_a_login_leads_to_no_other_site(passwords: Path, address: str) -> None:
    """A link to the login page of a bank that ends on the page of a thief has been seen before."""
    assert own_address(address) == "/"
    answer = await Browser(application(passwords)).log_in("ann", PASSWORD, address)
    assert answer.headers["location"] == "/"


async def test_no_one_can_log_another_one_in(passwords: Path) -> None:
    """Who works under the thief's name without knowing shows him what he does."""
    app = application(passwords)
    fields = {"user": "ann", "password": PASSWORD, "next": "/"}
    assert (await Browser(app).post("/login", fields)).status == 403
    assert (await Browser(app).post("/login", {**fields, "form-token": ""})).status == 403
    browser = Browser(app)
    token = _token((await browser.get("/login")).text)
    assert (await browser.post("/login", {**fields, "form-token": token}, origin="http://evil.example")).status == 403
    assert (await browser.post("/login", {**fields, "form-token": token})).status == 303


async def test_no_credential_gets_into_a_log(passwords: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Nor what people type into the wrong field."""
    caplog.set_level(logging.DEBUG)
    app = application(passwords, token=TOKEN)
    for user, password in (("ann", PASSWORD), (PASSWORD, "ann"), ("", TOKEN), ("ann", "guess"), ("eve", "plain-text")):
        browser = Browser(app)
        await browser.log_in(user, password)
        for value in browser.cookies.values():
            assert value not in caplog.text
    assert "ann logged in to the pages from 10.0.0.7" in caplog.text
    for secret in (PASSWORD, TOKEN, "guess", "plain-text", "$2y$"):
        assert secret not in caplog.text
