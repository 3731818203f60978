"""Logins to the pages of one process: outside secure mode they are disabled until `alluxio.web.admin.*` is set.

A cookie holds the secret of a session. It is sent only to this host, only with requests from its own pages, is hidden
from scripts, and requires TLS if the pages use it. All ports of a host share cookies, so each port has its own name.
"""

from __future__ import annotations

import asyncio
import logging
import re
import secrets
import time
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from pyalluxio.conf import Configuration
from pyalluxio.errors import Unauthenticated
from pyalluxio.web.auth.access import Guard, refusals
from pyalluxio.web.auth.accounts import Accounts, Person
from pyalluxio.web.auth.attempts import Attempts
from pyalluxio.web.auth.forms import SESSION, check_token, fields_of, session_of
from pyalluxio.web.auth.sessions import Session, Sessions
from pyalluxio.wire.auth.credentials import is_token
from pyalluxio.wire.auth.sasl import Identity

log = logging.getLogger(__name__)

SESSION_TIMEOUT = "alluxio.web.admin.session.timeout"
LOGIN = "/login"
LOGOUT = "/logout"
# The method in the audit log after a login with `alluxio.web.admin.*`, in secure mode.
BY_PASSWORD = "password"
# An address of this very site: browsers take "//host", "/\host" and names with tabs in them for others.
_OWN_ADDRESS = re.compile(r"/(?![/\\])[!-\[\]-~]*")


class Login:
    """The sessions, and how they begin, are checked and end."""

    def __init__(self, accounts: Accounts, sessions: Sessions, attempts: Attempts, guard: Guard | None = None) -> None:
        """guard  in secure mode: lets users log in with a token or a certificate, too"""
        self.guard = guard
        self.accounts = accounts
        self.sessions = sessions
        self._attempts = attempts
        self._one_at_a_time = asyncio.Lock()

    @classmethod
    def of(cls, conf: Configuration, guard: Guard | None = None) -> Login | None:
        """Return the logins that the properties configure; None if they are disabled."""
        accounts = Accounts.of(conf)
        if accounts is None and guard is None:
            return None
        duration_s = conf.duration_ms(SESSION_TIMEOUT) / 1000
        return cls(accounts or Accounts(None), Sessions(duration_s, time.monotonic), Attempts(time.monotonic), guard)

    async def recognise(self, scope: Any) -> None:
        """Add the session of its cookie to a request; none if its password has changed. The guard checks the rest."""
        if scope["type"] == "http":
            request = Request(scope)
            secret = request.cookies.get(_cookie(request))
            session = self.sessions.find(secret) if secret else None
            person = None if session is None else session.person
            if person is not None and person.proof and not await asyncio.to_thread(self.accounts.is_valid, person):
                session = None
            scope[SESSION] = session

    async def acting(self, request: Request) -> tuple[Session, dict[str, str]]:
        """Return the session of a form that changes something, and its fields.

        Raises:  HTTPException: the sender is not logged in, or the form belongs to another session.
        """
        fields, session = await fields_of(request), session_of(request)
        if session is None:
            raise HTTPException(
                403, "You are not logged in, or your session has ended. Nothing was done: log in and try again."
            )
        check_token(fields, session.form_token)
        return session, fields

    def form_token(self, request: Request) -> str:
        """Return the token of the login form, which a cookie repeats, since there is no session yet."""
        return request.cookies.get(_cookie(request, "-form")) or secrets.token_urlsafe()

    def remember_form(self, request: Request, answer: Response, token: str) -> None:
        _set_cookie(request, answer, _cookie(request, "-form"), token, 3_600)

    async def begin(self, request: Request) -> Response:
        """Log a user in by the login form, and redirect to the requested page.

        Raises:   HTTPException: wrong password, too many attempts, or not our form.
        """
        fields = await fields_of(request)
        check_token(fields, request.cookies.get(_cookie(request, "-form"), ""))
        person = await self._checked(fields, request)
        answer = RedirectResponse(own_address(fields.get("next", "")), 303)
        duration_s = int(self.sessions.duration_s)
        _set_cookie(request, answer, _cookie(request), self.sessions.begin(person), duration_s)
        return answer

    async def _checked(self, fields: dict[str, str], request: Request) -> Person:
        guard, address = self.guard, address_of(request)
        user, secret = fields.get("user", ""), fields.get("password", "")
        with refusals():
            try:
                # These cannot be guessed, so others' failed attempts need not lock their holders out.
                if guard is not None and "certificate" in fields:
                    person = await guard.certified(request)
                elif guard is not None and not user and _is_of_cluster(secret.strip()):
                    person = await guard.holder_of(secret.strip())
                else:
                    person = await self._by_password(user, secret, address)
            except Unauthenticated as error:
                # Without the name: people type passwords into that field.
                log.warning("A login to the pages from %s failed.", address)
                raise HTTPException(403, str(error)) from None
        log.info("%s logged in to the pages from %s.", person.user, address)
        return person

    async def _by_password(self, user: str, secret: str, address: str) -> Person:
        """Return the user of an account. Raises Unauthenticated; HTTPException: too many attempts have failed."""
        wait_s = self._attempts.begin(address)
        if wait_s:
            log.warning(
                "Logins to the pages are refused for %d s: too many failed. The last was from %s.", wait_s, address
            )
            raise HTTPException(
                429,
                f"Too many logins have failed. Try again in {int(wait_s // 60) + 1} min, or use a shell: alluxio fs.",
                {"retry-after": str(int(wait_s) + 1)},
            )
        async with self._one_at_a_time:  # each costs a processor for some 0.2 s
            person = await asyncio.to_thread(self.accounts.check, user, secret)
        if person is None:
            has_no_name = self.guard is not None and not user
            raise Unauthenticated("Wrong token: copy all of it." if has_no_name else "Wrong user name or password.")
        self._attempts.succeeded(address)
        if self.guard is None:
            return person
        return replace(person, verified=Identity(person.user, person.user, BY_PASSWORD))

    async def end(self, request: Request) -> Response:
        """Log out the sender of the form."""
        fields, session = await fields_of(request), session_of(request)
        if session is not None:
            check_token(fields, session.form_token)
            self.sessions.end(request.cookies.get(_cookie(request), ""))
        answer = RedirectResponse("/", 303)
        _set_cookie(request, answer, _cookie(request), "", 0)
        return answer


def _is_of_cluster(secret: str) -> bool:
    """Return whether a secret looks like a token of the cluster, or like a JWT, which begins with JSON in Base64."""
    return is_token(secret) or (secret.startswith("eyJ") and secret.count(".") == 2)


def own_address(text: str) -> str:
    """Return an address of this site as it is, the first page for any other."""
    return text if _OWN_ADDRESS.fullmatch(text) else "/"


def login_link(request: Request) -> str:
    """Return the address of the login page, which leads back to this one."""
    if request.method != "GET" or request.url.path == LOGIN:
        return LOGIN
    query = f"?{request.url.query}" if request.url.query else ""
    return f"{LOGIN}?{urlencode({'next': request.url.path + query})}"


def address_of(request: Request) -> str:
    """Return where a request comes from."""
    return request.client.host if request.client is not None else ""


def _cookie(request: Request, suffix: str = "") -> str:
    server = request.scope.get("server") or ("", 0)
    # With this prefix browsers take a cookie from the very host alone, and over TLS.
    prefix = "__Host-" if request.url.scheme == "https" else ""
    return f"{prefix}alluxio-{server[1]}{suffix}"


def _set_cookie(request: Request, answer: Response, name: str, value: str, duration_s: int) -> None:
    is_safe = request.url.scheme == "https"
    answer.set_cookie(name, value, max_age=duration_s, path="/", secure=is_safe, httponly=True, samesite="strict")
