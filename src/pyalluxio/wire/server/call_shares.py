"""Whose turn a call takes under fair queueing (`fairness/turns.py`)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from pyalluxio.fairness.turns import Share, Turns
from pyalluxio.wire.auth.callers import Caller
from pyalluxio.wire.server.handlers import Call

PROPERTY: Final = "alluxio.network.fair.queueing.enabled"
WITHOUT_LOGIN: Final = "(no login)"


class CallShares:
    """The shares of the calls to one server; `of_nodes` are the paths of the RPCs that only nodes may call."""

    def __init__(self, turns: Turns, of_nodes: Iterable[str]) -> None:
        self.turns = turns
        self._of_nodes = frozenset(of_nodes)

    def of_call(self, path: str, call: Call) -> Share:
        """Return the share of a call that has its identity.

        Only the RPCs of nodes count as their own calls: with a node's certificate, copy jobs act for users. Outside
        secure mode, the caller of such an RPC is not verified.
        """
        identity = call.identity
        if path in self._of_nodes and (identity.is_node or not identity.method):
            return self.turns.nodes
        if (latest := self.turns.latest) is not None and latest.name == identity.user:
            return latest
        return self.turns.of_user(identity.user) if identity.user else self.of_host(call.caller)

    def of_host(self, caller: Caller | None) -> Share:
        """Return the share of the calls without a login that come from a caller's host."""
        host = "" if caller is None else caller.peer().rpartition(":")[0]
        return self.turns.named(f"\0{host}", WITHOUT_LOGIN)
