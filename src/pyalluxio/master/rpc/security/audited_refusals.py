"""Records refused logins and calls of a secure cluster in the audit log, at a bounded rate.

Anyone who reaches the port can cause a refusal, so these records must neither fill the disk nor push older ones out of
the rotating files. Each address has its own bounds for logins and for calls, so that one host cannot hide the
attempts of another. The next record says how many were skipped.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from pyalluxio.errors import AlluxioError, Unauthenticated
from pyalluxio.master.rpc.security.audited_calls import COMMANDS, IN_SECURE_MODE, Audited
from pyalluxio.wire.auth.callers import address_of
from pyalluxio.wire.server.access import RuleRefusal
from pyalluxio.wire.server.handlers import Call

WINDOW_S = 60.0
OF_ADDRESS_MAX = 60
OF_ALL_MAX = 600
_NAMES = COMMANDS | IN_SECURE_MODE


class Refusals:
    """The refusals of one master; used from its event loop."""

    def __init__(self, audited: Audited, monotonic_s: Callable[[], float]) -> None:
        self._audited = audited
        self._monotonic_s = monotonic_s
        self._window_ends_s = 0.0
        self._by_address: Counter[tuple[str, bool]] = Counter()
        self._count = self._skipped_count = 0

    def record(self, rpc: str, call: Call, error: AlluxioError) -> None:
        """Record that a call has ended with UNAUTHENTICATED or PERMISSION_DENIED."""
        if rpc in _NAMES and not isinstance(error, (Unauthenticated, RuleRefusal)):
            return  # its handler has run, and `Audited` has recorded that
        if (now_s := self._monotonic_s()) >= self._window_ends_s:
            self._window_ends_s, self._count = now_s + WINDOW_S, 0
            self._by_address.clear()
        is_login = rpc == "authenticate"
        source = ("" if call.caller is None else address_of(call.caller.peer()), is_login)
        command = "login" if is_login else _NAMES.get(rpc, rpc[0].lower() + rpc[1:])
        is_due = self._count < OF_ALL_MAX and self._by_address[source] < OF_ADDRESS_MAX
        if is_due and self._audited.refused(command, call, error, self._skipped_count):
            self._by_address[source] += 1
            self._count += 1
            self._skipped_count = 0
        else:
            self._skipped_count += 1
