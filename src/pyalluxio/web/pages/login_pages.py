"""The login page, and the handlers of its forms."""

from __future__ import annotations

from msgspec import Struct
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from pyalluxio.proxy.credentials import certificate_in
from pyalluxio.web.auth.login import LOGIN, LOGOUT, own_address
from pyalluxio.web.pages.site import Site

# Hosts without a network in between.
_OWN_HOST = ("127.0.0.1", "::1", "localhost")


class LoginView(Struct, frozen=True):
    """`next` is the page after the login; `is_open`: the password is sent unencrypted."""

    next: str
    form_token: str
    problem: str
    has_names: bool
    has_token: bool
    is_open: bool
    has_certificate: bool


def routes(site: Site, name: str) -> list[Route]:
    """Return the routes of a process called `name`; none if logins are disabled."""
    login = site.login
    if login is None:
        return []

    async def form(request: Request, problem: str = "") -> Response:
        token = login.form_token(request)
        view = LoginView(
            next=own_address(request.query_params.get("next", "")),
            form_token=token,
            problem=problem,
            has_names=login.accounts.file is not None,
            has_token=login.accounts.has_token or login.guard is not None,
            is_open=request.url.scheme != "https" and request.url.hostname not in _OWN_HOST,
            has_certificate=login.guard is not None and certificate_in(request.scope) is not None,
        )
        answer = await site.page(request, "login.html", view, name=name, renews=False)
        login.remember_form(request, answer, token)
        return answer

    async def begin(request: Request) -> Response:
        if request.method != "POST":
            return await form(request)
        try:
            return await login.begin(request)
        except HTTPException as refusal:
            answer = await form(request, refusal.detail)
            answer.status_code = refusal.status_code
            answer.headers.update(refusal.headers or {})
            return answer

    return [Route(LOGIN, begin, methods=["GET", "POST"]), Route(LOGOUT, login.end, methods=["POST"])]
