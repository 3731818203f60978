"""Channels that have opened their direct links."""

from __future__ import annotations

import asyncio
from typing import Any

from pyalluxio.wire.auth.sasl import build_plain
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import call_frames, direct_link
from pyalluxio.wire.links.call_frames import frame
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.server import Server
from tests.support.waiting import until
from tests.wire.conftest import FILE_SERVICE, status_request

GET_STATUS, EXISTS = method(FILE_SERVICE, "GetStatus"), method(FILE_SERVICE, "Exists")


def links_of(server: Server) -> list[Any]:
    assert server.direct is not None
    return list(server.direct.links)


async def use_often(channel: Channel) -> None:
    """Make enough calls for a link, and wait for the attempt to open it."""
    await channel.connect()
    for _ in range(direct_link.CALLS_BEFORE_LINK):
        await channel.unary(GET_STATUS, status_request("/a"), 30)
    await until(lambda: not any(task.get_name() == "direct-link" for task in asyncio.all_tasks()))


async def linked(channel: Channel) -> Channel:
    """Return a channel that has a link, and can no longer make calls by gRPC."""
    await use_often(channel)
    channel._stub = None  # type: ignore[assignment, method-assign]
    return channel


def greeting(secret: bytes, channel_id: str) -> bytes:
    """Return the greeting of a client that claims to be the superuser."""
    message = sasl_pb2.SaslMessage(
        authenticationScheme=sasl_pb2.SIMPLE, message=build_plain("root"), clientId=channel_id, directSecret=secret
    )
    return frame(0, call_frames.GREETING, message.SerializeToString())
