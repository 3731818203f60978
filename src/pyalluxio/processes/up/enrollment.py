"""A new host's first contact with a shared cache, which changes nothing there.

The host trusts only its token. It first reads a master's certificates without sending anything, and looks for the
authority that the token pins. The secret then goes only to servers that this authority has marked as masters: a worker
at the address of a former master must not learn a master's token.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from pyalluxio import __version__
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import split
from pyalluxio.errors import FailedPrecondition, Unavailable
from pyalluxio.processes.local import proc
from pyalluxio.processes.setup import authority
from pyalluxio.processes.setup.secure_files import CA_FILE
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.host_certificate import MASTER_NAME
from pyalluxio.processes.share.join_token import JoinToken, pin_of
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import join_pb2 as pb
from pyalluxio.wire.methods import method

CONNECT_TIMEOUT_S = 5.0
CLOCK_DIFFERENCE_MAX_S = 60.0
CONNECTIONS_MAX = 64


class Contact(NamedTuple):
    """The cluster's authority, and the address from which this host has reached a master."""

    authority_pem: str
    own_address: str


def pin_in(folder: Path) -> bytes:
    """Return the hash of the authority that a host trusts."""
    return pin_of(ssl.PEM_cert_to_DER_cert((folder / settings.TLS_FOLDER / CA_FILE).read_text()))


def is_present(host: str, port: int) -> bool:
    """Return whether a machine has an address: it accepts or refuses a connection."""
    try:
        socket.create_connection((host, port), CONNECT_TIMEOUT_S).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


async def find(token: JoinToken) -> Contact:
    """Return the first contact with a master of the token's cluster. Raises Unavailable, FailedPrecondition."""
    attempts, failures = [asyncio.create_task(_contact(each, token.pin)) for each in token.masters], []
    try:
        for attempt in asyncio.as_completed(attempts):
            try:
                return await attempt
            except Unavailable as error:
                failures.append(str(error))
    finally:
        await cancel_and_wait(*attempts)
    raise Unavailable(
        f"No master of this token was found: {'; '.join(failures)}. Check the firewall, name a running master with "
        "--via, or get a new token there with `alluxio invite`."
    )


async def _contact(address: str, pin: bytes) -> Contact:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    foreign = Unavailable(f"{address} belongs to another cluster")
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            _, writer = await asyncio.open_connection(*split(address), ssl=context, family=socket.AF_INET)
    except (ssl.SSLError, ConnectionResetError):
        raise foreign from None
    except (OSError, UnicodeError) as error:
        raise Unavailable(f"{address} does not answer ({str(error) or 'timeout'})") from None
    # The public method came with Python 3.13.
    chain = [each.public_bytes() for each in writer.get_extra_info("ssl_object")._sslobj.get_unverified_chain() or ()]
    own_address = writer.get_extra_info("sockname")[0]
    writer.transport.abort()
    pinned = next((pem for pem in chain if pin_of(ssl.PEM_cert_to_DER_cert(pem)) == pin), None)
    if pinned is None:
        raise foreign
    shown = authority.parse_certificate(chain[0])
    if not shown.not_valid_before_utc.timestamp() <= time.time() <= shown.not_valid_after_utc.timestamp():
        raise FailedPrecondition(f"By this host's clock, the certificate of {address} is not valid: correct the clock.")
    return Contact(pinned, own_address)


async def describe(token: JoinToken, ca: Path) -> pb.ClusterDescription:
    """Return what a new host needs to know. Raises AlluxioError: the token, the version or the clock does not fit."""
    description: pb.ClusterDescription = await _call(token, ca, "DescribeCluster", _invitation(token))
    if token.role != settings.CLIENT and description.version.split(".")[:2] != __version__.split(".")[:2]:
        raise FailedPrecondition(
            f"The leader runs pyalluxio {description.version}, and this host {__version__}: install the same here."
        )
    if abs(ahead_s := time.time() - description.now_ms / 1000) > CLOCK_DIFFERENCE_MAX_S:
        raise FailedPrecondition(
            f"This host's clock differs from the leader's by {ahead_s:+.0f} s; at most {CLOCK_DIFFERENCE_MAX_S:.0f} s "
            "are allowed. Synchronize both, as with NTP."
        )
    return description


async def enroll(token: JoinToken, ca: Path, host: str, ports: Sequence[int], public_key: str) -> pb.HostCertificate:
    """Return this host's certificate. The leader first calls back at each port, and expects the public key there."""

    def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(public_key.encode())
        writer.close()

    with contextlib.ExitStack() as on_exit:
        for port in ports:
            if not proc.is_free(settings.ALL_ADDRESSES, port):
                raise FailedPrecondition(f"Port {port} is in use by {proc.holder_of(port)}: stop that process.")
            on_exit.callback((await asyncio.start_server(answer, settings.ALL_ADDRESSES, port)).close)
        request = pb.EnrollRequest(invitation=_invitation(token), host=host, public_key=public_key, ports=ports)
        certificate: pb.HostCertificate = await _call(token, ca, "Enroll", request)
        return certificate


async def require_reachable(addresses: Iterable[str]) -> None:
    """Raise FailedPrecondition unless this host can connect to all of these."""
    slots = asyncio.Semaphore(CONNECTIONS_MAX)

    async def if_closed(address: str) -> str:
        try:
            async with slots, asyncio.timeout(CONNECT_TIMEOUT_S):
                (await asyncio.open_connection(*split(address)))[1].close()
        except OSError:
            return address
        return ""

    if closed := [*filter(None, await asyncio.gather(*map(if_closed, addresses)))]:
        raise FailedPrecondition(f"This host cannot reach {', '.join(closed[:10])}: open that in the firewall.")


def _invitation(token: JoinToken) -> pb.Invitation:
    return pb.Invitation(role=token.role, secret=token.secret)


async def _call(token: JoinToken, ca: Path, name: str, request: object) -> Any:
    options = ChannelOptions(
        tls=Tls(str(ca)), direct_calls=False, extra=(("grpc.ssl_target_name_override", MASTER_NAME),)
    )
    configuration = Configuration().with_overrides({"alluxio.user.rpc.retry.max.duration": "20s"})
    client = MasterClient.of(configuration, token.masters, options)
    try:
        return await client.call(method(settings.SERVICE, name), request, authenticated=False)
    finally:
        await client.close()
