"""How this client connects: user, authentication and transport settings read from properties."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from pyalluxio.client.masters.tokens import token_source
from pyalluxio.conf import addresses, up_cluster
from pyalluxio.conf.host import process_user
from pyalluxio.errors import ConfigurationError
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import ChannelOptions

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

INT32_MAX = (1 << 31) - 1
IMPERSONATED = "alluxio.security.login.impersonation.username"
# The second stands for the current user of Hadoop, which a Python program does not have.
_NO_IMPERSONATION = ("_NONE_", "_HDFS_USER_")

# gRPC waits up to 2 min before it connects again to an address that refused once; a restarted server is wanted sooner.
_RECONNECT = (
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
)
# Despite its name, this option is the time for making a connection. At a busy leader, a TLS handshake waits for its
# host's turn, and giving it up only puts another one into that line. Commands still end after their 5 s. A large
# host has a hundred processes of servers in that line, which wait as long as the leader does.
_CONNECT_TIMEOUT = "grpc.min_reconnect_backoff_ms"
CONNECT_MS, HANDSHAKE_MS = 2_000, 5_000
SERVERS_HANDSHAKE_MS = 20_000

# Block data comes in messages of 1 MB. Frames and a window of their size mean fewer wake-ups for each: 10 to 20 % less
# processor time a gigabyte, measured on reads of 256 MB from an official worker.
_DATA = (
    ("grpc.http2.max_frame_size", 4 << 20),
    ("grpc.http2.lookahead_bytes", 8 << 20),
    ("grpc.http2.bdp_probe", 0),
)


def login_user(configuration: Configuration) -> str:
    """Return the name to log in with: the property, else the user of this process. Secure mode ignores it."""
    name = configuration.text_or_none("alluxio.security.login.username")
    return name or os.environ.get("HADOOP_USER_NAME") or process_user()


def impersonated_user(configuration: Configuration) -> str:
    """Return the user whom a client acts for, which needs a rule on the servers; "" if it acts as itself.

    Servers always act as themselves, also if they share a file of properties with clients.
    """
    name = configuration.text_or_none(IMPERSONATED) or ""
    return "" if name in _NO_IMPERSONATION or configuration.role not in ("client", "fuse") else name


def _up_id(configuration: Configuration) -> str:
    """Return the id that masters and workers must report. Those of a shared cache have certificates instead."""
    if configuration.text_or_none(addresses.RPC_ADDRESSES_FILE):
        return ""
    keys = (addresses.HOSTNAME, addresses.RPC_PORT, addresses.RPC_ADDRESSES, addresses.JOURNAL_ADDRESSES)
    return up_cluster.expected_id(configuration, *keys)


def channel_options(configuration: Configuration, *, streaming: bool = False, token: str = "") -> ChannelOptions:
    """Return the options of a channel to a master, or with `streaming` of one that carries block data.

    token  to log in with, instead of the configured one

    Raises:   ConfigurationError: KERBEROS, which this client does not speak; an unusable certificate or token.
    """
    authentication = configuration.enum("alluxio.security.authentication.type")
    if authentication == "KERBEROS":
        raise ConfigurationError(
            "alluxio.security.authentication.type is KERBEROS, which is not supported; use SIMPLE, CUSTOM or NOSASL."
        )
    group = f"alluxio.user.network.{'streaming' if streaming else 'rpc'}"
    tls = Tls.of(configuration)
    handshake_ms = SERVERS_HANDSHAKE_MS if configuration.role in ("worker", "proxy", "fuse") else HANDSHAKE_MS
    connect_ms = CONNECT_MS if tls is None or streaming else handshake_ms
    return ChannelOptions(
        user=login_user(configuration),
        impersonated=impersonated_user(configuration),
        token=(lambda: token) if token else token_source(configuration),
        authentication=authentication,
        auth_timeout_s=configuration.duration_ms("alluxio.network.connection.auth.timeout") / 1000,
        inbound_message_bytes_max=min(configuration.size_bytes(f"{group}.max.inbound.message.size"), INT32_MAX),
        keepalive_time_ms=min(configuration.duration_ms(f"{group}.keepalive.time"), INT32_MAX),
        keepalive_timeout_ms=min(configuration.duration_ms(f"{group}.keepalive.timeout"), INT32_MAX),
        tls=tls,
        direct_calls=configuration.boolean("alluxio.network.direct.calls.enabled"),
        local_sockets=configuration.boolean("alluxio.user.short.circuit.enabled"),
        up_id=_up_id(configuration),
        extra=(*_RECONNECT, (_CONNECT_TIMEOUT, connect_ms), *(_DATA if streaming else ())),
    )
