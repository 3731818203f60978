"""A gRPC client on the library h2, without a socket. h2 refuses frames and windows that break the protocol."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.settings import SettingCodes

from pyalluxio.wire.server.http2.messages import prefix


def framed(*messages: bytes) -> bytes:
    return b"".join(prefix(len(message)) + message for message in messages)


class Client:
    """Collects what arrives, by stream. It opens no window unless the test does."""

    def __init__(self, window_bytes: int = 65_535, frame_bytes: int = 16_384, table_bytes: int = 4096) -> None:
        self.h2 = H2Connection(H2Configuration(client_side=True, header_encoding="utf-8"))
        self.h2.initiate_connection()
        self.h2.update_settings(
            {
                SettingCodes.INITIAL_WINDOW_SIZE: window_bytes,
                SettingCodes.MAX_FRAME_SIZE: frame_bytes,
                SettingCodes.HEADER_TABLE_SIZE: table_bytes,
            }
        )
        self.bodies: defaultdict[int, bytearray] = defaultdict(bytearray)
        self.headers: defaultdict[int, dict[str, str]] = defaultdict(dict)
        self.ended: set[int] = set()
        self.resets: dict[int, int] = {}
        self.pings = 0
        self.goodbye: Any = None

    def begin(self, path: str = "/service/Call", **more: str) -> int:
        """Open a stream; `_` in the name of a further header stands for `-`."""
        stream_id = self.h2.get_next_available_stream_id()
        headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "worker"}
        headers |= {"content-type": "application/grpc", "te": "trailers"}
        headers |= {name.replace("_", "-"): value for name, value in more.items()}
        self.h2.send_headers(stream_id, list(headers.items()))
        return stream_id

    def send(self, stream_id: int, data: bytes) -> bytes:
        """Send as much as the windows allow, and return the rest."""
        while count := min(len(data), self.h2.local_flow_control_window(stream_id), self.h2.max_outbound_frame_size):
            self.h2.send_data(stream_id, data[:count])
            data = data[count:]
        return data

    def receive(self, data: bytes) -> None:
        for event in self.h2.receive_data(data):
            if isinstance(event, events.DataReceived):
                self.bodies[event.stream_id] += event.data
            elif isinstance(event, events.ResponseReceived | events.TrailersReceived):
                self.headers[event.stream_id] |= {str(name): str(value) for name, value in event.headers}
            elif isinstance(event, events.StreamEnded):
                self.ended.add(event.stream_id)
            elif isinstance(event, events.StreamReset):
                self.resets[event.stream_id] = event.error_code
            elif isinstance(event, events.PingReceived):
                self.pings += 1
            elif isinstance(event, events.ConnectionTerminated):
                self.goodbye = event
