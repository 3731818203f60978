"""The id of the current request, in log lines and in calls to other processes.

A command line has one id for all its calls; other clients have one for each call, unless they act for another request.
A server uses the id of the incoming call, or creates one when it is first needed: most calls never log it.
"""

from __future__ import annotations

import itertools
import os
import re
from contextvars import ContextVar
from typing import NamedTuple, Protocol

from pyalluxio.runtime.portable import at_fork

# The header of gRPC that carries it. Official servers do not read it.
HEADER = "pyalluxio-request-id"

# Long enough for ids of other tracing systems, and harmless in a log.
_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}")
_PROCESS = os.urandom(4).hex()
_numbers = itertools.count(1)


def _name_process() -> None:
    global _PROCESS
    _PROCESS = os.urandom(4).hex()


at_fork(after_in_child=_name_process)


class Request(Protocol):
    """The id of a request, and the call it belongs to."""

    @property
    def request_id(self) -> str: ...


class Named(NamedTuple):
    """A request of which only the id is known."""

    request_id: str


class _Relayed(NamedTuple):
    """A request that a server has passed on for a user."""

    request_id: str
    user: str


# Tasks inherit it from the task that starts them.
current_request: ContextVar[Request | None] = ContextVar("request", default=None)


def new_id() -> str:
    """Return an id that no other request has, such as 5f3c9a1b-2c; the first part is the process."""
    return f"{_PROCESS}-{next(_numbers):x}"


def current_id() -> str | None:
    """Return the id of the request that is being worked on, None outside of any."""
    request = current_request.get()
    return None if request is None else request.request_id


def current_user() -> str:
    """Return the user of the call that is being served; "" outside of any, and without authentication."""
    return str(getattr(current_request.get(), "user", ""))  # the plain name, without the terms of a credential


def count_for(user: str) -> None:
    """Make `current_user` return another name for the rest of the call. Permissions do not depend on it."""
    current_request.set(_Relayed(current_id() or new_id(), user))


def accepted(text: str | bytes | None) -> str:
    """Return the id that a caller sent, or a new one if it is missing or not fit for a log."""
    return text if isinstance(text, str) and _ID.fullmatch(text) else new_id()
