"""Settings of TLS, and a call that uses them."""

from __future__ import annotations

from pathlib import Path

from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.methods import method
from tests.support import certificates
from tests.wire.conftest import FILE_SERVICE, status_request

GET_STATUS = method(FILE_SERVICE, "GetStatus")
HOST = "127.0.0.1"


def tls_of(files: certificates.Files, authority: Path | None = None, *, mutual: bool = False) -> Tls:
    return Tls(str(authority or files.authority), str(files.certificate), str(files.key), mutual)


async def ask(address: str, tls: Tls | None) -> str:
    """Return the user whom the server takes the caller for."""
    channel = Channel(address, ChannelOptions(user="alice", tls=tls))
    try:
        answer = await channel.unary(GET_STATUS, status_request("/a"), 10)
        return str(answer.fileInfo.owner)
    finally:
        await channel.close()
