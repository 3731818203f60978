"""The node's name server, in place of CoreDNS. Without kube-proxy, every Service has the addresses of its pods."""

from __future__ import annotations

import contextlib
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterable

from tests.peer.helm import Manifest

_HEADER = struct.Struct("!6H")
_ANSWER, _NO_SUCH_NAME = 0x8580, 0x8583
_TYPE_A = 1


class NameServer:
    """Answers on a bound UDP socket from the cluster's EndpointSlices, until it is closed.

    cache_s  for how long it repeats an answer, also a negative one; CoreDNS is usually set to 30 s
    """

    def __init__(self, bound: socket.socket, slices: Callable[[], Iterable[Manifest]]) -> None:
        self.cache_s = 3.0
        self._socket, self._slices = bound, slices
        self._answers: dict[str, tuple[float, list[str]]] = {}
        self._is_closed = False
        bound.settimeout(0.2)
        self._thread = threading.Thread(target=self._serve, name="name-server", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closed = True
        self._thread.join(5)
        self._socket.close()

    def _serve(self) -> None:
        while not self._is_closed:
            with contextlib.suppress(OSError):  # no question came, or the pod asks again
                query, sender = self._socket.recvfrom(512)
                self._socket.sendto(self._reply(query), sender)

    def _addresses(self, name: str) -> list[str]:
        if not name.endswith(".svc.cluster.local") or name.count(".svc.") > 1:  # most tries of a search list
            return []
        if name not in self._answers or time.monotonic() - self._answers[name][0] > self.cache_s:
            found = []
            for each in self._slices():
                about = each["metadata"]
                service = f"{about['labels']['kubernetes.io/service-name']}.{about['namespace']}.svc.cluster.local"
                for pod in each["endpoints"] or ():
                    if pod["conditions"]["ready"] and name in (service, f"{pod.get('hostname')}.{service}"):
                        found += pod["addresses"]
            self._answers[name] = time.monotonic(), found
        return self._answers[name][1]

    def _reply(self, query: bytes) -> bytes:
        labels, at = [], _HEADER.size
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        addresses = self._addresses(".".join(labels))
        asked = addresses if struct.unpack_from("!H", query, at + 1) == (_TYPE_A,) else []
        # 0xC00C points to the name in the question.
        records = [struct.pack("!HHHIH4s", 0xC00C, _TYPE_A, 1, 0, 4, socket.inet_aton(each)) for each in asked]
        flags = _ANSWER if addresses else _NO_SUCH_NAME
        header = _HEADER.pack(_HEADER.unpack_from(query)[0], flags, 1, len(records), 0, 0)
        return header + query[_HEADER.size : at + 5] + b"".join(records)
