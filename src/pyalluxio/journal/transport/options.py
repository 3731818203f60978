"""The limits of the gRPC transport."""

from __future__ import annotations

from typing import Final

import grpc
from msgspec import Struct

from pyalluxio.wire.auth.tls import Tls, connect
from pyalluxio.wire.server import open_files

MB = 1 << 20
# The fraction of a master's descriptors that connections to the journal's port may take.
DESCRIPTORS_SHARE: Final = 1 / 8
IDLE_MS: Final = 600_000
SERVER_SERVICE: Final = "ratis.grpc.RaftServerProtocolService"
# The sender of a stream, in its metadata, so that it is known before the first message. Java peers send neither, and
# ignore both.
PEER_KEY: Final = "raft-peer-bin"
GROUP_KEY: Final = "raft-group-bin"


def path(method: str) -> str:
    return f"/{SERVER_SERVICE}/{method}"


class TransportOptions(Struct, frozen=True):
    """Bounds and deadlines.

    message_size_max_bytes   size of one message, in both directions (`…transport.max.inbound.message.size`)
    queue_size_max_bytes, queue_length_max  appends that wait to be sent to one peer; further ones are dropped
    heartbeat_queue_length_max  heartbeats that wait to be sent to one peer
    call_timeout_ms          for one vote request, snapshot notification, or request to start an election
    calls_max                such calls to one peer at a time; further ones are dropped
    connect_timeout_ms       for one attempt to connect, to a host that drops packets
    heartbeat_silence_ms     if heartbeats are not answered for this long, the connection is replaced
    append_silence_ms        the same for appends, whose replies wait for the peer's disk
    backoff_min_ms, backoff_max_ms  before a stream is reopened; the first attempt is immediate
    return_grace_ms          how long a peer without streams may take to reopen one before it is reported
    keepalive_ms             interval of keepalive pings to peers that opened a connection, and how long they have to
                             reply: otherwise the streams of a host without power would stay open for ever
    first_message_timeout_ms for a stream without a known sender, and for the handshake of a connection
    streams_max, streams_per_peer_max  append streams into this member
    handlers_max             calls and streams into this member
    tls                      for connections to peers, and for the port; None: not encrypted
    """

    message_size_max_bytes: int = 100 * MB
    queue_size_max_bytes: int = 64 * MB
    queue_length_max: int = 1024
    heartbeat_queue_length_max: int = 16
    call_timeout_ms: int = 1000
    calls_max: int = 16
    connect_timeout_ms: int = 1000
    heartbeat_silence_ms: int = 3000
    append_silence_ms: int = 10_000
    backoff_min_ms: int = 20
    backoff_max_ms: int = 500
    return_grace_ms: int = 50
    keepalive_ms: int = 5000
    first_message_timeout_ms: int = 10_000
    streams_max: int = 48
    streams_per_peer_max: int = 6
    handlers_max: int = 80
    tls: Tls | None = None

    def server_channel(self) -> list[tuple[str, int]]:
        """Return the options of gRPC's server."""
        return [
            ("grpc.so_reuseport", 0),
            ("grpc.max_receive_message_length", self.message_size_max_bytes),
            ("grpc.max_send_message_length", self.message_size_max_bytes),
            ("grpc.keepalive_time_ms", self.keepalive_ms),
            ("grpc.keepalive_timeout_ms", self.keepalive_ms),
            ("grpc.max_allowed_incoming_connections", open_files.share(DESCRIPTORS_SHARE)),
            ("grpc.server_handshake_timeout_ms", self.first_message_timeout_ms),
            ("grpc.max_connection_idle_ms", IDLE_MS),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
        ]

    def connect(self, address: str) -> grpc.Channel:
        """Return a new channel to a peer. ConfigurationError: the certificate of this member cannot be used."""
        return connect(address, self.client_channel(), self.tls)

    def client_channel(self) -> list[tuple[str, int]]:
        """Return the options of gRPC's channels.

        No pings from this side: Java's server treats more than one in five minutes as an attack, and closes the
        connection.
        """
        return [
            ("grpc.use_local_subchannel_pool", 1),  # otherwise data and heartbeats would share one connection
            ("grpc.enable_http_proxy", 0),
            ("grpc.enable_retries", 0),
            ("grpc.max_receive_message_length", self.message_size_max_bytes),
            ("grpc.max_send_message_length", self.message_size_max_bytes),
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.min_reconnect_backoff_ms", self.connect_timeout_ms),
            ("grpc.max_reconnect_backoff_ms", 1000),
            ("grpc.dns_min_time_between_resolutions_ms", 1000),
        ]
