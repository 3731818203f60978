"""Protection of forms that change something: only our own pages may send them, for logged-in users.

Rule 1: browsers send the origin of a form (`Origin`); it must be this very address.
Rule 2: the form contains the token of its session, which other pages cannot read.
Rule 3: the cookie is only sent with requests from this site (`SameSite=Strict`), as a third protection.
"""

from __future__ import annotations

import asyncio
import hmac
from urllib.parse import parse_qsl, urlsplit

from starlette.exceptions import HTTPException
from starlette.requests import Request

from pyalluxio.web.auth.accounts import Person
from pyalluxio.web.auth.sessions import Session

FORM_BYTES_MAX = 64 << 10
# Its connection counts as busy meanwhile, and a full port does not replace it.
FORM_TIMEOUT_S = 10.0
FIELDS_MAX = 20
FORM_TOKEN = "form-token"
SESSION = "alluxio.session"
PERSON = "alluxio.person"
_FORM = "application/x-www-form-urlencoded"


def session_of(request: Request) -> Session | None:
    """Return the session of a request; None for a visitor."""
    found = request.scope.get(SESSION)
    return found if isinstance(found, Session) else None


def verified_person(request: Request) -> Person | None:
    """Return the caller that the guard has admitted; None on open routes, and outside secure mode."""
    found = request.scope.get(PERSON)
    return found if isinstance(found, Person) else None


def person_of(request: Request) -> Person | None:
    """Return the caller, who in secure mode needs no session; None for a visitor."""
    session = session_of(request)
    return verified_person(request) if session is None else session.person


async def fields_of(request: Request) -> dict[str, str]:
    """Return the fields of a form that a page of this address sent.

    Raises:   HTTPException: another page sent it, or it is not one of our forms.
    """
    origin, host = request.headers.get("origin", ""), request.headers.get("host", "")
    if not host or urlsplit(origin).netloc.lower() != host.lower():
        raise HTTPException(403, "This form was sent by a page of another address. Nothing was done.")
    if request.headers.get("content-type", "").partition(";")[0].strip().lower() != _FORM:
        raise HTTPException(415, f"Only forms are accepted here ({_FORM}). Nothing was done.")
    body = b""
    try:
        async with asyncio.timeout(FORM_TIMEOUT_S):
            async for piece in request.stream():
                body += piece
                if len(body) > FORM_BYTES_MAX:
                    raise HTTPException(413, f"The form has more than {FORM_BYTES_MAX:,} bytes. Nothing was done.")
    except TimeoutError:
        raise HTTPException(408, f"The form did not arrive within {FORM_TIMEOUT_S:g} s. Nothing was done.") from None
    try:
        return dict(parse_qsl(body.decode(), keep_blank_values=True, max_num_fields=FIELDS_MAX, errors="strict"))
    except ValueError:
        raise HTTPException(400, "The form cannot be read. Nothing was done.") from None


def check_token(fields: dict[str, str], expected: str) -> None:
    """Raise HTTPException unless the form has the token that its page was given."""
    given = fields.get(FORM_TOKEN, "")
    if not expected or not hmac.compare_digest(given.encode(), expected.encode()):
        raise HTTPException(
            403, "This form belongs to another login, or to none. Nothing was done: reload the page and try again."
        )
