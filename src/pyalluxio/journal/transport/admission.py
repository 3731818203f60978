"""Restricts the journal's port to masters.

With TLS, a caller needs a certificate that is valid for the host of a member. Without TLS, it must call from an address
to which a member's name resolves. Members are those of the quorum, those that the properties list, and those that a
superuser admits; a property adds further hosts. In secure mode a revoked certificate is refused, and loses its open
streams. A member that shows one at its own port is sent nothing.

A caller must also be admitted to the ports of this process at all (`wire/server/admission.py`).
"""

from __future__ import annotations

import logging
import math
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import takewhile
from typing import Any, Final

import grpc

from pyalluxio.wire.auth.callers import (
    NODE_UNIT,
    WORKER_NAME,
    Caller,
    Hosts,
    KnownAddresses,
    address_of,
    auth_context_of,
    certificate_of,
    is_node,
    names_of,
)
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.server.admission import OF_THIS_PROCESS
from pyalluxio.wire.server.http2.listening import peer_name

log = logging.getLogger(__name__)

ALLOWED: Final = "alluxio.master.embedded.journal.allowed.hosts"
# A newcomer repeats its request each second; one that was admitted and never joined is forgotten.
INVITED_S: Final = 600.0
INVITED_MAX: Final = 16
FORMER_MAX: Final = 16
# A removed leader still has to send this change to the other members, and hand over. Later it is only informed that it
# is not a member.
LEAVING_S: Final = 60.0
VOTE_CALL: Final = "/requestVote"
REFUSALS_LOGGED_MAX: Final = 1000
# A master's own host is always allowed, whatever its name resolves to.
OWN: Final = frozenset({"127.0.0.1", "::1"})


class Admission:
    """Decides for each call to the journal's port whether its caller is allowed; thread-safe."""

    def __init__(
        self,
        listed: Callable[[], Sequence[str]],
        allowed: Sequence[str] = (),
        *,
        has_certificates: bool = False,
        is_secure: bool = False,
        known: KnownAddresses | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        """
        listed   returns the journals that the properties currently list, as `host:port`
        allowed  further hosts: names, addresses, networks such as 10.0.0.0/8; "*" for all
        is_secure  the certificate must also be marked as a node's, whichever hosts are allowed
        """
        self._is_secure = is_secure
        self._listed = listed
        self._allowed = Hosts(allowed, known)
        self._has_certificates = has_certificates
        self._clock = clock
        self._lock = threading.Lock()
        self._members: frozenset[str] = frozenset()
        # Hosts of former members, and when they last were members.
        self._former: dict[str, float] = {}
        self._invited: dict[str, float] = {}
        self._logged: set[str] = set()
        # An unknown host called; `introductions` finds out which members there are, and resets this.
        self.has_refused = False
        # Serial numbers of certificates; the master replaces them from time to time.
        self.revoked: frozenset[str] = frozenset()

    def serial_of(self, caller: Caller) -> str:
        """Return the serial number of a node's certificate, which may be `revoked` later; "" outside secure mode."""
        return certificate_of(caller)[0] if self._is_secure else ""

    def serial_at(self, address: str, tls: Tls | None, timeout_s: float) -> str:
        """Return the serial number of the certificate of a member's port; "" outside secure mode.

        gRPC does not show a client its server's certificate, so this takes a connection of its own, and blocks.

        Raises:   OSError: no connection, or no handshake.  ConfigurationError: this member's files cannot be used.
        """
        if not self._is_secure or tls is None:
            return ""
        context = client_context(tls)
        context.set_alpn_protocols(["h2"])
        with (
            socket.create_connection((_host(address), int(address.rpartition(":")[2])), timeout_s) as plain,
            context.wrap_socket(plain, server_hostname=_host(address)) as connection,
        ):
            return self.serial_of(_TlsPeer(connection))

    def set_members(self, addresses: Iterable[str]) -> None:
        """Set the members, with or without a vote, as `host:port`.

        The admission of former members ends. They may request votes while this process runs: a member that was removed
        while it was down has to be informed of that.
        """
        members = frozenset(address.lower() for address in addresses)
        with self._lock:
            gone = self._members - members
            self._invited = {each: at for each, at in self._invited.items() if each not in gone}
            hosts = frozenset(map(_host, members))
            former = {**self._former, **dict.fromkeys(map(_host, gone), self._clock())}
            self._former = dict([each for each in former.items() if each[0] not in hosts][-FORMER_MAX:])
            self._members = members
        if not self._has_certificates and not self._allowed.are_all:
            self._allowed.known.look_up(self._hosts())

    def invite(self, address: str) -> None:
        """Allow the master with the journal at `address` to join within the next minutes, on behalf of a superuser."""
        now_s, address = self._clock(), address.lower()
        with self._lock:
            others = [(each, at) for each, at in self._invited.items() if now_s - at < INVITED_S and each != address]
            self._invited = dict([*others[-INVITED_MAX + 1 :], (address, now_s)])

    def may_join(self, address: str) -> bool:
        """Return whether a master may become a member: the properties list it, or a superuser has admitted it."""
        return address.lower() in {*self._guests(), *(each.lower() for each in self._listed())}

    def _guests(self) -> list[str]:
        now_s = self._clock()
        return [address for address, at in self._invited.items() if now_s - at < INVITED_S]

    def _hosts(self, former_s: float = 0.0) -> frozenset[str]:
        now_s = self._clock()
        former = [host for host, at in self._former.items() if now_s - at < former_s]
        return frozenset((*former, *map(_host, (*self._members, *self._listed(), *self._guests()))))

    def refusal(self, caller: Caller, *, by_address: bool = False, former_s: float = 0.0) -> str | None:
        """Return why the caller is refused; None if it is allowed.

        by_address  for other ports than the journal's, where callers have no certificates
        former_s    for how long former members are allowed as well
        """
        if self._is_secure and WORKER_NAME in names_of(caller):
            return self._refused(caller, "its certificate is that of a worker.")
        is_stranger = self._is_secure and not is_node(caller)
        if self.revoked and not is_stranger and (serial := self.serial_of(caller)) in self.revoked:
            return self._refused(caller, f"its certificate {serial} was revoked. Give that master a new one.")
        if self._allowed.are_all and not is_stranger:
            return None
        address, hosts = address_of(caller.peer()), self._hosts(former_s)
        why: str | None
        if is_stranger:
            why = f"its certificate is not that of a node, which is for a host and has OU={NODE_UNIT}"
        elif self._has_certificates and not by_address:
            why = self._of_certificate(names_of(caller), hosts)
        else:
            why = self._of_address(address, hosts)
        if why is None:
            return None
        return self._refused(
            caller,
            f"{why}. Add a new master with `alluxio quorum add`; if a member has another address here, list that in "
            f"{ALLOWED} on all masters.",
        )

    def _refused(self, caller: Caller, why: str) -> str:
        address = address_of(caller.peer())
        text = f"Journal traffic from {address} is refused: {why}"
        if address not in self._logged and len(self._logged) < REFUSALS_LOGGED_MAX:
            self._logged.add(address)
            log.warning("%s", text)
        return text

    def _of_certificate(self, names: Sequence[str], hosts: frozenset[str]) -> str | None:
        if self._allowed.have_certificate(names, hosts):
            return None
        return f"its certificate is for {', '.join(names) or 'no host'}, and the masters are {_list(hosts)}"

    def _of_address(self, address: str, hosts: frozenset[str]) -> str | None:
        # Without an address, the call came through a socket file of this host, which its owner protects.
        if address in OWN or not address or self._allowed.have_address(address, hosts):
            return None
        return f"none of {_list(hosts)} has that address"

    def guarded(self, handler: grpc.GenericRpcHandler) -> grpc.GenericRpcHandler:
        """Return a handler that replies PERMISSION_DENIED to refused callers."""
        return _Guarded(handler, self)


class _TlsPeer:
    """The other end of a TLS connection, described as gRPC describes its callers."""

    def __init__(self, connection: ssl.SSLSocket) -> None:
        self._connection = connection

    def peer(self) -> str:
        return peer_name(self._connection.getpeername())

    def auth_context(self) -> dict[str, list[bytes]]:
        return auth_context_of(self._connection.getpeercert())


class _Guarded(grpc.GenericRpcHandler):  # type: ignore[misc]  # grpc has no types
    def __init__(self, handler: grpc.GenericRpcHandler, admission: Admission) -> None:
        self._handler = handler
        self._admission = admission

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler | None:
        found = self._handler.service(handler_call_details)
        if found is None:
            return None
        answer = found.stream_stream or found.unary_unary
        assert answer is not None, "the journal's port has calls of these two kinds"

        former_s = math.inf if handler_call_details.method.endswith(VOTE_CALL) else LEAVING_S

        def checked(requests: Any, context: grpc.ServicerContext) -> Any:
            if refusal := OF_THIS_PROCESS.refusal_of_peer(context.peer()):
                context.abort(grpc.StatusCode.PERMISSION_DENIED, refusal)
            why = self._admission.refusal(context, former_s=former_s)
            if why is not None:
                self._admission.has_refused = True
                context.abort(grpc.StatusCode.PERMISSION_DENIED, why)
            if found.stream_stream:
                return answer(self._until_revoked(requests, self._admission.serial_of(context)), context)
            request = next(requests, None)
            if request is None:
                context.abort(grpc.StatusCode.INVALID_ARGUMENT, "The call has no request.")
            return answer(request, context)

        # Always with a stream of requests: gRPC would read a single one, of any caller, before the check.
        kind = grpc.stream_stream_rpc_method_handler if found.stream_stream else grpc.stream_unary_rpc_method_handler
        return kind(checked, found.request_deserializer, found.response_serializer)

    def _until_revoked(self, requests: Iterator[Any], serial: str) -> Iterator[Any]:
        return takewhile(lambda _: serial not in self._admission.revoked, requests) if serial else requests


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]").lower()


def _list(hosts: Iterable[str]) -> str:
    return ", ".join(sorted(hosts))
