"""Shared by all pages: templates, headers, errors, and the refresh interval.

Rule 1: pages need no scripts and load nothing from other sites. Only forms of logged-in users change anything.
Rule 2: everything in them is escaped, and credentials are masked before they get here.
Rule 3: making one costs a few milliseconds of the event loop that also serves the cluster: tables come in parts.
"""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, PlainTextResponse, RedirectResponse, Response
from starlette.routing import BaseRoute, Mount, Route
from starlette.staticfiles import StaticFiles

from pyalluxio import __version__
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.auth.forms import session_of, verified_person
from pyalluxio.web.auth.login import Login, login_link
from pyalluxio.web.pages.own_names import OwnNames
from pyalluxio.wire.auth.tls import ENABLED, SECURE

if TYPE_CHECKING:
    from jinja2 import Environment

# Load balancers ask these under names of their own.
HEALTH_CHECKS = ("/health/live", "/health/ready", "/leader")
HEADERS = {
    "content-security-policy": "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    "x-content-type-options": "nosniff",
    # Other sites get no referrer. Our own need it, or browsers do not send the origin of a form.
    "referrer-policy": "same-origin",
}
API = "/api/"
LIMIT_MAX = 1_000
# The words that 2.9 answers with are those of gRPC.
_API_CODES = {401: "UNAUTHENTICATED", 404: "NOT_FOUND", 500: "INTERNAL", 503: "UNAVAILABLE"}
NO_REFRESH = "off"
PAGES = "alluxio.web.ui.enabled"
FILES = "alluxio.web.file.info.enabled"


class Site:
    """Makes pages of one process from its templates.

    navigation  [(address, words)] of the pages that every one links to
    guard       checks the callers of all routes in secure mode
    """

    def __init__(
        self, kind: str, navigation: Sequence[tuple[str, str]], conf: Configuration, guard: Guard | None = None
    ) -> None:
        if guard is None and conf.boolean(SECURE):
            raise ConfigurationError(f"{SECURE} is true, but {ENABLED} is not: set it, since tokens need TLS.")
        self._guard = guard
        self._kind = kind
        self._navigation = navigation
        self._refresh_s = max(1, conf.duration_ms("alluxio.web.refresh.interval") // 1000)
        self._has_pages = conf.boolean(PAGES)
        self._own_names = OwnNames(conf)
        # None: logins are disabled, and nothing can be changed here.
        self.login = Login.of(conf, guard) if self._has_pages else None

    async def page(
        self, request: Request, template: str, view: Any, *, name: str, renews: bool = True, **more: Any
    ) -> Response:
        """Return a page; `name` is the process that it is about, `view` and `more` are the data for the template.

        Raises:   HTTPException: pages are disabled. JSON and metrics are still available.
        """
        if not self._has_pages:
            raise closed(PAGES)
        return await self._rendered(request, template, view, name, renews, more)

    async def _rendered(
        self, request: Request, template: str, view: Any, name: str, renews: bool, more: Mapping[str, Any]
    ) -> Response:
        is_stopped = request.query_params.get("refresh") == NO_REFRESH
        asked = {key: value for key, value in request.query_params.items() if key != "refresh"}
        # All are compiled for the first visitor, in a thread: it takes some 0.1 s.
        templates = await asyncio.to_thread(compiled)
        session, guard, person = session_of(request), self._guard, verified_person(request)
        # A background refresh is not a reader.
        is_read = request.headers.get("sec-fetch-dest", "document") == "document"
        text = templates.get_template(template).render(
            **more,
            kind=self._kind,
            navigation=[link for link in self._navigation if guard is None or guard.admits(person, link[0])],
            is_secure=guard is not None,
            reader="" if person is None else person.user,
            readers="everyone" if guard is None else "you",
            version=__version__,
            again_link="?" + urlencode(asked),
            stop_link="?" + urlencode({**asked, "refresh": NO_REFRESH}),
            view=view,
            name=name,
            path=request.url.path,
            refresh_s=self._refresh_s if renews and not is_stopped else 0,
            may_renew=renews,
            made=time.strftime("%H:%M:%S", time.gmtime()),
            session=session,
            notices=session.take_notices() if session is not None and is_read else (),
            login_link=login_link(request) if self.login is not None else "",
        )
        return HTMLResponse(text, headers={"cache-control": "no-store"})

    def application(self, routes: Sequence[BaseRoute]) -> Application:
        """Return the ASGI application of these routes, with the files that pages load, and errors in the same look."""
        files = StaticFiles(directory=Path(__file__).parents[1] / "static")
        routes = [*routes, Mount("/static", files)]
        if self._guard is not None:
            for route in routes:
                assert isinstance(route, Route | Mount)
                route.app = self._guard.guarded(route.path, route.app)
        application = Starlette(
            routes=routes,
            exception_handlers={HTTPException: self._refused, Exception: self._failed},
        )
        return Application(application, self.login, self._own_names)

    async def _refused(self, request: Request, error: Exception) -> Response:
        assert isinstance(error, HTTPException)
        is_browser = request.method == "GET" and "text/html" in request.headers.get("accept", "")
        if error.status_code == 401 and is_browser and self.login is not None:
            return RedirectResponse(login_link(request), 303)
        is_unknown = error.detail == HTTPStatus.NOT_FOUND.phrase
        text = "This page does not exist." if is_unknown else error.detail
        return await self._error(request, error.status_code, text, error.headers)

    async def _failed(self, request: Request, error: Exception) -> Response:
        """Answer after an internal error, which the server logs."""
        return await self._error(request, 500, "This page failed; the reason is in the log of this process.")

    async def _error(
        self, request: Request, code: int, text: str, headers: Mapping[str, str] | None = None
    ) -> Response:
        if request.url.path.startswith(API):
            body = {"statusCode": _API_CODES.get(code, HTTPStatus(code).name), "message": text}
            return JSONResponse(body, code, headers=dict(headers or {}))
        view = {"title": HTTPStatus(code).phrase, "text": text}
        answer = await self._rendered(request, "error.html", view, "", renews=False, more={})
        answer.status_code = code
        answer.headers.update(headers or {})
        return answer


@functools.cache
def compiled() -> Environment:
    """Return the templates, ready to be filled in."""
    from jinja2 import Environment, PackageLoader, StrictUndefined

    templates = Environment(
        loader=PackageLoader("pyalluxio.web"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,
    )
    for name in templates.list_templates(extensions=["html"]):
        templates.get_template(name)
    return templates


class Application:
    """Passes the user to the pages, and adds the security headers to every answer, including errors."""

    def __init__(self, application: Starlette, login: Login | None, own_names: OwnNames) -> None:
        self._own_names = own_names
        self.routes = application.routes
        self._application = application
        self._login = login
        self._added = [(name.encode(), value.encode()) for name, value in HEADERS.items()]

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        async def send_with_headers(message: Any) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message["headers"], *self._added]}
            await send(message)

        refusal = self._own_names.refusal(Request(scope).headers.get("host", "localhost"))
        if refusal is not None and scope["path"] not in HEALTH_CHECKS:
            await PlainTextResponse(refusal, 403)(scope, receive, send_with_headers)
            return
        if self._login is not None:
            await self._login.recognise(scope)
        await self._application(scope, receive, send_with_headers)


def closed(key: str) -> HTTPException:
    """Return the answer for a page that a property has switched off."""
    return HTTPException(403, f"Web pages are disabled: {key} is false.")


def page_number(request: Request) -> int:
    """Return the requested part of a table; the first one for anything but a number."""
    return number(request, "page", 1)


def number(request: Request, name: str, otherwise: int = 0) -> int:
    """Return a non-negative number of the request; `otherwise` for anything else."""
    text = request.query_params.get(name, "")
    return int(text) if text.isascii() and text.isdigit() and len(text) < 19 else otherwise


def requested_part(request: Request) -> tuple[int, int]:
    """Return (offset, limit) of a request for JSON, as 2.9 has them by default."""
    return number(request, "offset"), min(number(request, "limit", 20), LIMIT_MAX)
