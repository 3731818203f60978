"""Decides which callers are nodes of the cluster: some calls of a master are only for workers and other masters.

With mutual TLS, a node is a caller whose certificate is valid for a host; certificates of users are not. A worker's
must be valid for the name that it registers, as its clients will require. A property can also restrict the hosts of
workers; without it, they may be anywhere.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from pyalluxio.errors import PermissionDenied
from pyalluxio.wire.auth.callers import Caller, Hosts, address_of, names_of
from pyalluxio.wire.auth.tls import covers
from pyalluxio.wire.server.handlers import Call, Handler, checked

ALLOWED: Final = "alluxio.master.worker.allowed.hosts"

# Takes a request, or None for a stream of requests, and the caller; returns why it is refused.
Refusal = Callable[[Any, Caller], str | None]


class WorkerAdmission:
    """Decides whether a caller may act as a worker."""

    def __init__(self, allowed: Sequence[str], *, has_certificates: bool) -> None:
        self._allowed = Hosts(allowed) if allowed else None
        self.has_certificates = has_certificates
        self.is_needed = has_certificates or self._allowed is not None

    def refusal(self, request: Any, caller: Caller) -> str | None:
        """Return why a worker's request is refused; None: it is allowed. May wait for a name service."""
        if not self.has_certificates:
            address = address_of(caller.peer())
            is_allowed = self._allowed is None or self._allowed.have_address(address)
            return None if is_allowed else f"Workers at {address} are refused: not in {ALLOWED} of this master."
        names = names_of(caller)
        if not names:
            address = address_of(caller.peer())
            return f"{address} is refused: only workers may call this, and its certificate is not for a host."
        if self._allowed is not None and not self._allowed.have_certificate(names):
            return f"Workers at {', '.join(names)} are refused: not in {ALLOWED} of this master."
        host = getattr(getattr(request, "workerNetAddress", None), "host", "")
        if host and not covers(names, host):
            return f"The worker {host} is refused: the certificate that it shows is valid for {', '.join(names)}."
        return None


def only(handlers: Iterable[Handler], refusal: Refusal, *, may_wait: bool = True) -> list[Handler]:
    """Return handlers that reply PERMISSION_DENIED to refused callers.

    may_wait  `refusal` looks up names or reads files, so it runs on a thread; that costs as much as a small call
    """

    async def check(request: Any, call: Call) -> None:
        if call.caller is not None:
            caller = call.caller
            why = await asyncio.to_thread(refusal, request, caller) if may_wait else refusal(request, caller)
            if why is not None:
                raise PermissionDenied(why)

    return [checked(handler, check) for handler in handlers]
