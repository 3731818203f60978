"""Who may use each route of a master or a worker in secure mode, and the guard that enforces it.

Rule 1: `Site` puts the guard before every route. A route without a row in RULES is refused to every caller.
Rule 2: the caller is the user of a bearer token, else of a session, else of a client certificate. A token that is
        refused never falls back to the others.
Rule 3: tokens and certificates are verified at each request, also those with which a session began, and again during
        a long download.
Rule 4: a rule only looks at the caller. Pages show the files that the caller may see, and actions pass the rules of
        their RPCs (`own_calls`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from starlette.exceptions import HTTPException
from starlette.requests import Request

from pyalluxio.conf import Configuration
from pyalluxio.conf.host import process_user
from pyalluxio.errors import AlluxioError, PermissionDenied, Unauthenticated
from pyalluxio.proxy import credentials
from pyalluxio.web.auth.accounts import Person
from pyalluxio.web.auth.forms import PERSON, SESSION, session_of
from pyalluxio.wire.auth.verifier import Verifier, check_interval_s
from pyalluxio.wire.server.access import OPEN, READER, SUPERUSER, WRITER, Access, Rule
from pyalluxio.wire.server.handlers import Call

_MASTER, _WORKER = "/api/v1/master", "/api/v1/worker"
_GUARD: Final = "alluxio.guard"

# By the path of a route. `docs/reference/rest.md` is generated from this.
_PATHS: Final = {
    OPEN: "/health/live /health/ready /leader /static /login /logout",
    READER: f"""
        / /overview /masters /workers /mounttable /calls /hits
        /browse /excerpt /download /data /persisting /jobs /jobs/{{number:int}} /ask/{{action}}
        /metrics /metrics/json /metrics/json/ /metrics/prometheus /metrics/prometheus/
        {_MASTER}/hits {_MASTER}/history {_MASTER}/jobs {_MASTER}/jobs/{{number:int}}
        {_MASTER}/webui_init {_MASTER}/webui_browse {_MASTER}/webui_data {_MASTER}/webui_workers
        {_MASTER}/webui_masters {_MASTER}/webui_mounttable
        {_WORKER}/operations {_WORKER}/webui_init {_WORKER}/webui_overview
        """,
    WRITER: "/do/{action}",
    # `info` and the masters' `webui_overview` contain properties; `numbers` and `webui_metrics` name under storages.
    SUPERUSER: f"""
        /config /logs /logs/level /numbers {_MASTER}/webui_metrics {_WORKER}/webui_metrics
        {_MASTER}/info {_MASTER}/webui_overview {_MASTER}/webui_config {_MASTER}/webui_logs
        {_WORKER}/info {_WORKER}/webui_config {_WORKER}/webui_logs
        """,
}
RULES: Final[dict[str, Rule]] = {path: rule for rule, paths in _PATHS.items() for path in paths.split()}


class Guard:
    """Verifies the callers of one process, and enforces the rules."""

    def __init__(self, conf: Configuration, verifier: Verifier, check_superuser: Callable[[str], None]) -> None:
        """check_superuser  raises AccessDenied unless a user is one"""
        self._verifier = verifier
        self._access = Access(check_superuser)
        self._node_user = conf.text_or_none("alluxio.security.login.username") or process_user()
        self._interval_s = check_interval_s(conf)

    def guarded(self, path: str, application: Any) -> Any:
        """Return the ASGI application of a route, behind the rule for its path."""
        if RULES.get(path) is OPEN:
            return application

        async def answer(scope: Any, receive: Any, send: Any) -> None:
            request, scope[_GUARD] = Request(scope), self
            with refusals():
                person = scope[PERSON] = await self._caller(request)
                self._access.check(RULES.get(path), path, Call(person.identity))
                with credentials.WhileValid(lambda: self._confirm(request, person), self._interval_s):
                    await application(scope, receive, send)

        return answer

    def admits(self, person: Person | None, path: str) -> bool:
        """Return whether a page should link to a path."""
        try:
            if person is not None:
                self._access.check(RULES.get(path), path, Call(person.identity))
        except AlluxioError:
            return False
        return person is not None

    def is_superuser(self, person: Person) -> bool:
        """Return whether the caller is a superuser, however the credential is limited."""
        unlimited = person.identity._replace(is_read_only=False, paths=())
        try:
            self._access.check(SUPERUSER, "", Call(unlimited))
        except AlluxioError:
            return False
        return True

    async def holder_of(self, token: str) -> Person:
        """Return the user of a token or a JWT. Raises Unauthenticated or Unavailable."""
        identity = await self._verifier.verify(token)
        return Person(identity.user, "", identity, token)

    async def certified(self, request: Request) -> Person:
        """Return the user of a request's certificate. Raises Unauthenticated or Unavailable."""
        certificate = credentials.certificate_in(request.scope)
        if certificate is None:
            raise Unauthenticated(
                "This cluster verifies its users: log in, send a token in `Authorization: Bearer`, or show a client "
                "certificate."
            )
        identity = await credentials.certified(certificate, self._verifier, self._node_user)
        return Person(identity.user, "", identity)

    async def _caller(self, request: Request) -> Person:
        token, session = credentials.bearer_token(request.headers.get("authorization", "")), session_of(request)
        request.scope[SESSION] = None
        if token is not None:
            return await self.holder_of(token)
        if session is None:
            return await self.certified(request)
        try:
            await self._confirm(request, session.person)
        except Unauthenticated:
            session.ends_s = 0.0
            raise
        request.scope[SESSION] = session
        return session.person

    async def _confirm(self, request: Request, person: Person) -> None:
        """Raise Unauthenticated or Unavailable unless a token or certificate that was verified is still valid."""
        if person.token:
            await self._verifier.verify(person.token)
        elif person.identity.has_certificate and (await self.certified(request)).user != person.user:
            raise Unauthenticated(f"This session needs the certificate of {person.user}: log in again.")


def sees_all_metrics(request: Request) -> bool:
    """Return whether the caller gets the metrics of single users and under storages.

    A superuser's token that can read no file is enough, so that a scraper needs no stronger one. A colleague's token
    looks the same, since it has the supergroup, but is not.
    """
    if (guard := request.scope.get(_GUARD)) is None:
        return True
    person: Person = request.scope[PERSON]
    return guard.is_superuser(person) and not person.identity.is_invited


@contextmanager
def refusals() -> Iterator[None]:
    """Turn the errors of a check into answers."""
    try:
        yield
    except Unauthenticated as error:
        raise HTTPException(401, str(error), credentials.CHALLENGE) from None
    except PermissionDenied as error:
        raise HTTPException(403, str(error)) from None
    except AlluxioError as error:
        raise HTTPException(503, str(error), {"retry-after": "5"}) from None
