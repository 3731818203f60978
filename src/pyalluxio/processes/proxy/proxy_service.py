"""One serving process of a proxy: its parts, from the first request to the last."""

from __future__ import annotations

import asyncio
import logging
import signal
import socket
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import NamedTuple

from pyalluxio import __version__
from pyalluxio.client.masters.verification import verifier_of
from pyalluxio.conf import Configuration, up_cluster
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.processes import proxy_address
from pyalluxio.processes.share import live_settings
from pyalluxio.proxy import connections
from pyalluxio.proxy.access import Guard
from pyalluxio.proxy.access_keys import KEYS_FILE, AccessKeys
from pyalluxio.proxy.application import Application
from pyalluxio.proxy.outage import OutageCheck
from pyalluxio.proxy.rest import other_processes
from pyalluxio.proxy.rest.calls import FileCalls
from pyalluxio.proxy.rest.streams import PROCESSES_MAX, Streams
from pyalluxio.proxy.s3 import hosts
from pyalluxio.proxy.s3.settings import Settings
from pyalluxio.proxy.spreading import Inbox
from pyalluxio.proxy.users import Users
from pyalluxio.wire.auth.tls import ENABLED, SECURE, Tls
from pyalluxio.wire.auth.verifier import check_interval_s
from pyalluxio.wire.gen import common_pb2, meta_master_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import own_user

log = logging.getLogger(__name__)

PROCESSES = "alluxio.proxy.processes"
CHECKS_SIGNATURES = "alluxio.s3.rest.authentication.enabled"
HEARTBEAT = ("alluxio.grpc.meta.MetaMasterProxyService", "ProxyHeartbeat")


class Plan(NamedTuple):
    """What all processes of a proxy have in common."""

    conf: Configuration
    process_count: int
    settings: Settings
    keys: AccessKeys | None
    tls: Tls | None

    @property
    def is_secure(self) -> bool:
        return self.tls is not None and self.tls.is_secure

    @classmethod
    def of(cls, conf: Configuration) -> Plan:
        """Read properties, keys and certificate. Raises ConfigurationError."""
        count, file = conf.integer(PROCESSES), conf.text_or_none(KEYS_FILE)
        if not 1 <= count <= PROCESSES_MAX:
            raise ConfigurationError(f"{PROCESSES} is {count}; set a number from 1 to {PROCESSES_MAX}.")
        if (is_secure := conf.boolean(SECURE)) and not conf.boolean(ENABLED):
            raise ConfigurationError(f"{SECURE} is true, but {ENABLED} is not: set it, since tokens need TLS.")
        if not file and not is_secure and conf.boolean(CHECKS_SIGNATURES):
            raise ConfigurationError(
                f"{CHECKS_SIGNATURES} is true, but there are no keys to check: set {KEYS_FILE} to a file with lines "
                "of ACCESS_KEY SECRET_KEY USER."
            )
        keys = AccessKeys(file, time.monotonic, is_strict=is_secure) if file else None
        if conf.boolean(proxy_address.PERSONAL):
            if not conf.boolean(own_user.PROPERTY):
                raise ConfigurationError(
                    f"{proxy_address.PERSONAL} would give every user of this host your rights: set {own_user.PROPERTY}."
                )
            return cls(conf, count, Settings.of(conf), keys, None)
        tls = Tls.of_server(conf, proxy_address.own_name(conf))
        if tls is not None and (keys is not None or is_secure):
            tls = tls._replace(is_mutual=False)  # S3 clients prove who they are by signatures or tokens
        return cls(conf, count, Settings.of(conf), keys, tls)


class Place(NamedTuple):
    """One process among those of a proxy; `proxy_name` is random, and the same for all of them.

    inbox  None if it is the only one, which accepts its connections itself
    """

    number: int
    listener: socket.socket
    proxy_name: str
    started_ms: int
    inbox: Inbox | None = None


async def serve(plan: Plan, place: Place, on_serving: Callable[[], object]) -> None:
    """Answer requests until SIGTERM or SIGINT."""
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    await serve_until(stop, plan, place, on_serving)


async def serve_until(stop: asyncio.Event, plan: Plan, place: Place, on_serving: Callable[[], object]) -> None:
    """Answer requests until `stop` is set; those in progress get some seconds more."""
    conf = plan.conf
    async with AsyncExitStack() as on_exit:
        users = Users(conf, is_personal=conf.boolean(proxy_address.PERSONAL))
        on_exit.push_async_callback(users.close)
        streams = Streams(users, place.number, conf.duration_ms("alluxio.proxy.stream.cache.timeout") / 1000)
        on_exit.push_async_callback(streams.close_all)
        if plan.process_count > 1:
            on_exit.callback((await other_processes.serve(place.proxy_name, streams)).close)
        file_calls = FileCalls(users, streams, partial(other_processes.OtherProcess, place.proxy_name))
        names = frozenset({proxy_address.own_name(conf).lower()})
        guard = None
        if plan.is_secure:
            verifier = verifier_of(conf)
            on_exit.push_async_callback(verifier.close)
            guard = Guard(users, plan.keys, verifier, check_interval_s(conf))
        info = partial(_info, conf, place)
        up_id = conf.text_or_none(up_cluster.ID) or ""
        outage, checks_host = OutageCheck(users, conf), conf.boolean(hosts.CHECK)
        application = Application(
            users,
            outage,
            plan.keys,
            plan.settings,
            file_calls,
            info,
            names,
            guard,
            checks_host=checks_host,
            up_id=up_id,
        )
        on_exit.callback(asyncio.create_task(users.stay_connected(), name="own-client").cancel)
        if users.is_personal:
            following = live_settings.follow(conf, partial(_apply_settings, users, application))
            on_exit.callback(asyncio.create_task(following, name="settings").cancel)
        if place.number == 0 and users.is_personal and conf.is_set(RPC_ADDRESSES_FILE):
            from pyalluxio.processes.share import upkeep  # late: its libraries slow every start

            on_exit.callback(asyncio.create_task(upkeep.run(conf), name="upkeep").cancel)
        elif place.number == 0:
            on_exit.callback(asyncio.create_task(_send_heartbeats(conf, users, place), name="heartbeats").cancel)
        on_exit.push_async_callback(connections.Server(application.answer, place.listener, plan.tls, place.inbox).close)
        on_serving()
        await stop.wait()


def _apply_settings(users: Users, application: Application, changed: Mapping[str, str]) -> None:
    application.settings = Settings.of(users.conf.with_overrides(changed))
    users.override(changed)


def _info(conf: Configuration, place: Place) -> dict[str, object]:
    """Return the answer of `/api/v1/proxy/info`. Unlike 2.9 it shows only the proxy's own properties."""
    names = sorted(name for name in conf.settings() if name.startswith("alluxio.proxy."))
    return {
        "version": __version__,
        "configuration": {name: conf.text_or_none(name) for name in names},
        "startTimeMs": place.started_ms,
        "uptimeMs": time.time_ns() // 1_000_000 - place.started_ms,
    }


async def _send_heartbeats(conf: Configuration, users: Users, place: Place) -> None:
    """Let `info report proxy` show this proxy."""
    address = common_pb2.NetAddress(host=proxy_address.own_name(conf), rpcPort=place.listener.getsockname()[1])
    version = common_pb2.BuildVersion(version=__version__)
    options = meta_master_pb2.ProxyHeartbeatPOptions(proxyAddress=address, startTime=place.started_ms, version=version)
    is_failing = False
    while True:
        try:
            async with users.client() as fs:
                await fs.context.master.call(
                    method(*HEARTBEAT), meta_master_pb2.ProxyHeartbeatPRequest(options=options)
                )
            is_failing = False
        except AlluxioError as error:
            if not is_failing:
                log.warning("The leading master cannot be reached: %s", error)
            is_failing = True
        await asyncio.sleep(conf.duration_ms("alluxio.proxy.master.heartbeat.interval") / 1000)
