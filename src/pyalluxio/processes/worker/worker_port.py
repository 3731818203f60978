"""What every process of a worker does to serve on its RPC port."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import NamedTuple

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.worker.superusers import superusers_of_worker
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.tls import SECURE, Tls
from pyalluxio.wire.auth.verifier import Verifier
from pyalluxio.wire.links.call_frames import Offer
from pyalluxio.wire.server.access import Access
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.first_bytes import TakeLink
from pyalluxio.wire.server.handlers import Handler
from pyalluxio.wire.server.options import authenticator, server_options
from pyalluxio.wire.server.sasl_service import SharedLogins
from pyalluxio.wire.server.server import KeepSilent, Server
from pyalluxio.worker.leases.table import Shared

log = logging.getLogger(__name__)

STOP_GRACE_S = 5.0


class Port(NamedTuple):
    """is_shared  by several processes, among which the kernel distributes new connections"""

    number: int
    is_shared: bool
    tls: Tls | None


class Settings(NamedTuple):
    """What a serving process gets from the main one.

    calls  (service, name, whether it needs a channel)
    offer  the direct port of the main process, which answers unary calls anyway
    upload_counters  the descriptor of the counters for `UploadMemory.share`, of which it has that with its `number`
    """

    conf: Configuration
    port: Port
    calls: Sequence[tuple[str, str, bool]]
    gc_threshold: tuple[int, int, int]
    offer: Offer | None = None
    leases: Shared | None = None
    upload_counters: int = -1
    number: int = 0


def verifier_if_secure(conf: Configuration) -> Verifier | None:
    """Return the verifier of one process; None outside secure mode, where a serving process needs no client."""
    if not conf.boolean(SECURE):
        return None
    from pyalluxio.client.masters.verification import verifier_of

    return verifier_of(conf)


async def listen(
    conf: Configuration,
    port: Port,
    handlers: Sequence[Handler],
    groups: GroupMapping,
    verifier: Verifier | None,
    times: CallTimes,
    keep_silent: KeepSilent,
    direct_port: int | None = None,
    shared_logins: SharedLogins | None = None,
    pass_link: TakeLink | None = None,
) -> Server:
    """Return the running server of one process.

    Raises:   ConfigurationError: the address cannot be bound.
    """
    server = Server(
        conf.text("alluxio.worker.bind.host"),
        port.number,
        handlers,
        authenticator=authenticator(conf, groups, verifier),
        options=replace(server_options(conf, "worker", port.tls), shares_port=port.is_shared),
        on_fatal=die,
        times=times,
        direct_port=direct_port,
        shared_logins=shared_logins,
        pass_link=pass_link,
        keep_silent=keep_silent,
        access=Access(superusers_of_worker(conf, groups)),
    )
    await server.start()
    return server


@contextmanager
def claimed(host: str, number: int) -> Iterator[int]:
    """Make sure that no other program has a port, and hold it while a server that shares it starts; give its number.

    A socket with SO_REUSEPORT would join those of another worker without an error. This one listens without the option,
    which fails if any other socket listens there, and only then sets it.

    Raises:   ConfigurationError: the address cannot be bound.
    """
    with ExitStack() as sockets:
        try:
            found = socket.getaddrinfo(host.strip("[]"), number, type=socket.SOCK_STREAM)
            for family, address in dict.fromkeys((each[0], each[4]) for each in found):
                try:
                    claim = sockets.enter_context(socket.socket(family, socket.SOCK_STREAM))
                    claim.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    claim.bind((address[0], number, *address[2:]))
                except OSError as error:
                    # As in gRPC, one address of a name is enough: `localhost` has ::1 on hosts without IPv6, too.
                    if error.errno in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL) and len(found) > 1:
                        continue
                    raise
                claim.listen()
                claim.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
                number = claim.getsockname()[1]
        except OSError as error:
            raise ConfigurationError(
                f"Cannot listen on {host}:{number}: {error.strerror}. Is another process using port {number}?"
            ) from error
        yield number


@contextmanager
def giving_up(give_up_disks: Callable[[str], None]) -> Iterator[None]:
    """While a server stops, end the waits for a hung disk when its calls have had their time."""
    timer = asyncio.get_running_loop().call_later(STOP_GRACE_S, give_up_disks, "the worker stops")
    try:
        yield
    finally:
        timer.cancel()


def die(error: Exception) -> None:
    """Exit at once: an invariant is broken, and continuing could serve wrong data."""
    log.critical("The worker exits because of an internal error", exc_info=error)
    logging.shutdown()
    os._exit(70)
