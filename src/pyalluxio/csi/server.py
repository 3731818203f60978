"""Serves the driver's calls on a Unix socket, and runs one operation at a time for each volume or target."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from typing import Any, NamedTuple, TypeVar

import grpc

from pyalluxio import __version__
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import Aborted, ConfigurationError
from pyalluxio.wire import status
from pyalluxio.wire.gen import csi_pb2 as pb

log = logging.getLogger(__name__)

CALLS_MAX = 512
STOP_GRACE_S = 20.0

T = TypeVar("T")


class Call(NamedTuple):
    """The class of a call's request, and the function that answers it or raises an AlluxioError."""

    request: Any
    answer: Callable[[Any], Awaitable[Any]]


# By the names of services, and of their calls.
Services = Mapping[str, Mapping[str, Call]]


def constant(response: object) -> Call:
    """Return a call that always has this response."""

    async def answer(_: pb.Empty) -> object:
        return response

    return Call(pb.Empty, answer)


def capabilities(*types: pb.Capabilities.Type) -> Call:
    """Return the call that lists the capabilities of a service."""
    return constant(pb.Capabilities(capabilities=[{"named": {"type": each}} for each in types]))


def identity(driver_name: str) -> Services:
    """Return the Identity service, which describes the whole driver on each of its sockets."""
    return {
        "csi.v1.Identity": {
            "GetPluginInfo": constant(pb.PluginInfo(name=driver_name, vendor_version=__version__)),
            "GetPluginCapabilities": capabilities(pb.Capabilities.CONTROLLER_SERVICE),
            "Probe": constant(pb.Empty()),  # this means ready; a restart would not help against a cluster's outage
        }
    }


class Operations:
    """The running operations. Each goes on when its caller gives up, so a repeated call never finds half a step."""

    def __init__(self) -> None:
        self._running: dict[str, asyncio.Task[Any]] = {}

    async def run(self, subject: str, operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Return the result of an operation. Raises Aborted, which callers retry, while `subject` has another one."""
        if subject in self._running:
            raise Aborted(f"Another operation on {subject} is still running. Try again.")
        task = asyncio.create_task(operation())
        self._running[subject] = task
        task.add_done_callback(lambda _: self._running.pop(subject))
        return await shield(task)


async def serve(socket_path: str, services: Services) -> None:
    """Serve until SIGTERM or SIGINT. A socket that an earlier process has left is replaced.

    Raises:   ConfigurationError: the socket cannot be created.
    """
    handlers = [
        grpc.method_handlers_generic_handler(service, {name: _handler(name, call) for name, call in calls.items()})
        for service, calls in services.items()
    ]
    server = grpc.aio.server(handlers=handlers, maximum_concurrent_rpcs=CALLS_MAX)
    mask = os.umask(0o077)  # callers are not authenticated, so only this user and root may connect
    try:
        server.add_insecure_port(f"unix:{socket_path}")
    except RuntimeError:
        raise ConfigurationError(
            f"Cannot listen on {socket_path}. Its folder has to be writable, and its path may have 107 bytes."
        ) from None
    finally:
        os.umask(mask)
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    await server.start()
    log.info("Version %s serves %s on %s", __version__, ", ".join(services), socket_path)
    await stop.wait()
    await server.stop(STOP_GRACE_S)


def _handler(name: str, call: Call) -> Any:
    async def handle(request: Any, context: Any) -> Any:
        try:
            return await call.answer(request)
        except Exception as error:
            code, message = status.describe(error, name)
        log.warning("%s fails with %s: %r", name, code.name, message)  # never the request, which has tokens
        return await context.abort(status.GRPC_CODE[code], message)

    return grpc.unary_unary_rpc_method_handler(handle, call.request.FromString, lambda it: it.SerializeToString())
