"""What is wrong with the route to a bucket while a program runs.

The cache and the direct client each have their own route, under the same condition. They send different requests, so
a fault is tied to a request's number or target, and not to a time. That also makes it hit on a busy machine.
"""

from __future__ import annotations

import math
import random
import re
import socket
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from weakref import WeakKeyDictionary

from tests.support.bad_lines import programs
from tests.support.bad_lines.programs import Program
from tests.support.certificates import Files
from tests.support.e2e import mounted
from tests.support.slow_line import MBIT, Line
from tests.support.storage.s3_server import SECRET
from tests.support.storage.seaweedfs_server import KEY_IDS
from tests.support.storage.tls_gateway import Cut, Exchange, Fault, Refusal, tls_gateway

NAME = "storage.test"
LIVE, DEAD = "127.0.0.2", "127.0.0.1"  # the resolver puts the second one first
HOSTS = f"127.0.0.1 localhost {socket.gethostname()}\n{LIVE} {NAME}\n"
LOOK_S = 0.25
KINDS = ("slow", "lossy", "throttling", "down", "renewed keys", "dead address")


class Route:
    """A line and a gateway to a server, and a mount namespace in which `NAME` leads there.

    Its clients find their keys in the file `keys`, and `python` has the words that start Python in the namespace.

    clients  how many interfaces share it
    """

    def __init__(self, parts: ExitStack, server: str, certificate: Files, folder: Path, clients: int) -> None:
        self.keys, self.hosts, self.clients = folder / "keys", folder / "hosts", clients
        self.folder, host = folder, parts.enter_context(mounted.host(folder, {}))
        self.hosts.write_text(HOSTS)
        host.run("mount --bind hosts /etc/hosts")
        self.python = [*host.entering, sys.executable, "-P"]
        self._rules: list[Callable[[Exchange], Fault]] = []
        self._lock = threading.Lock()
        self._renewals = 0
        self._carried_before: WeakKeyDictionary[Exchange, int] = WeakKeyDictionary()
        self.dead_waits_s: list[float] = []  # of each connection to a `DeadAddress`
        gateway = parts.enter_context(tls_gateway(server, certificate, self._fault_of))
        self.exchanges = gateway.exchanges
        self.line = parts.enter_context(Line(gateway.endpoint, host=LIVE))
        self.endpoint = f"https://{NAME}:{self.line.port}"
        self.renew_keys()

    def renew_keys(self) -> None:
        self._renewals += 1
        self.key_id = KEY_IDS[self._renewals % len(KEY_IDS)]
        draft = self.keys.with_suffix(".new")
        draft.write_text(f"[default]\naws_access_key_id={self.key_id}\naws_secret_access_key={SECRET}\n")
        draft.replace(self.keys)

    @contextmanager
    def ruled_by(self, rule: Callable[[Exchange], Fault]) -> Iterator[None]:
        """Let a function choose the faults, for one request at a time."""
        self._rules.append(rule)
        try:
            yield
        finally:
            with self._lock:
                self._rules.pop()

    def fetched_bytes(self, exchange: Exchange) -> int:
        """Return how much of a reply's body has taken the line. The end of a dropped one stays in the buffers."""
        carried = self.line.downlink.bytes_by_port[exchange.client_port]
        return min(exchange.reply_bytes, carried - self._carried_before.get(exchange, 0))

    def _fault_of(self, exchange: Exchange) -> Fault:
        self._carried_before[exchange] = self.line.downlink.bytes_by_port[exchange.client_port]
        with self._lock:
            return self._rules[-1](exchange) if self._rules else None


@dataclass
class Slow:
    """The rates are for each interface that shares the line. After `duration_s` it becomes fast."""

    up_bytes_per_s: int
    down_bytes_per_s: int
    round_trip_s: float
    duration_s: float = 3600

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        line = route.line
        line.uplink.bytes_per_s = self.up_bytes_per_s * route.clients
        line.downlink.bytes_per_s = self.down_bytes_per_s * route.clients
        line.round_trip_s = self.round_trip_s

        def speed_up() -> None:
            line.uplink.bytes_per_s = line.downlink.bytes_per_s = math.inf
            line.round_trip_s = 0

        (timer := threading.Timer(self.duration_s, speed_up)).start()
        try:
            yield
        finally:
            timer.cancel()
            speed_up()


@dataclass
class Lossy:
    """A share of the requests is cut, loses its reply or gets a server's error; equal ones at most three times."""

    seed: int
    share: float

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        attempts: Counter[str] = Counter()

        def rule(exchange: Exchange) -> Fault:
            target = re.sub(r"bucket-\w+|round\d+|uploadId=[^&]*", "", exchange.target)  # these differ in a replay
            attempts[request := f"{exchange.method} {target} {exchange.headers.get('range')}"] += 1
            chance = random.Random(f"{self.seed} {request} {attempts[request]}")
            if attempts[request] > 3 or chance.random() >= self.share:
                return None
            is_reset = chance.random() < 0.5
            cuts = [Cut(of, share, is_reset) for of in ("request", "reply") for share in (0, chance.random())]
            return chance.choice([*cuts, Refusal(500, "InternalError", is_reset)])

        with route.ruled_by(rule):
            yield


@dataclass
class Throttling:
    """Requests with these methods get SlowDown for a time, after a number of them for each interface."""

    methods: tuple[str, ...]
    duration_s: float
    is_early: bool
    after_requests: int = 0

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        times_s: list[float] = []
        first = self.after_requests * route.clients

        def rule(exchange: Exchange) -> Fault:
            if exchange.method not in self.methods:
                return None
            times_s.append(exchange.began_s)
            is_refused = len(times_s) > first and exchange.began_s < times_s[first] + self.duration_s
            return Refusal(503, "SlowDown", self.is_early) if is_refused else None

        with route.ruled_by(rule):
            yield
        assert len(times_s) > first, "No request was throttled."


@dataclass
class Down:
    """The line is silent, or refuses connections, after a number of requests for each interface."""

    after_requests: int
    duration_s: float
    is_silent: bool

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        ended = threading.Event()

        def interrupt() -> None:
            with route.line.silent() if self.is_silent else route.line.refusing():
                ended.wait(self.duration_s)

        def rule(_: Exchange) -> Fault:
            if outage.ident is None and len(route.exchanges) >= self.after_requests * route.clients:
                outage.start()
            return None

        outage = threading.Thread(target=interrupt, daemon=True)
        try:
            with route.ruled_by(rule):
                yield
        finally:
            ended.set()
        assert outage.ident is not None, "The line was never down."
        outage.join(60)


@dataclass
class RenewedKeys:
    """When an upload reaches a part, the file gets new keys. The old ones are refused before a body is read.

    only_for_parts  so that no other request can make the cache read the file in time
    """

    part: int
    only_for_parts: bool

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        old = route.key_id

        def rule(exchange: Exchange) -> Fault:
            is_part = "partNumber=" in exchange.target and exchange.headers.get("content-length", "0") != "0"
            if route.key_id == old and is_part and f"partNumber={self.part}" in exchange.target:
                route.renew_keys()
            if route.key_id == old or f"={route.key_id}/" in exchange.headers.get("authorization", ""):
                return None
            return Refusal(400, "ExpiredToken", is_early=True) if is_part or not self.only_for_parts else None

        with route.ruled_by(rule):
            yield
        assert route.key_id != old, "No upload has reached that part."


@dataclass
class DeadAddress:
    """The first of the name's two addresses drops all packets, as a listener does whose queue is full."""

    @contextmanager
    def on(self, route: Route) -> Iterator[None]:
        address, ended = (DEAD, route.line.port), threading.Event()
        looks: Counter[str] = Counter()  # unlike a clock, they do not go on while the machine pauses

        def watch() -> None:
            while not ended.wait(LOOK_S):
                looks.update(_connecting_to(*address))

        watcher = threading.Thread(target=watch, daemon=True)
        with socket.create_server(address, backlog=0), socket.create_connection(address, 60):
            with route.line.refusing():  # so that clients need new connections
                _rewrite(route.hosts, f"{DEAD} {NAME}\n{HOSTS}")
            watcher.start()
            try:
                yield
            finally:
                ended.set()
                _rewrite(route.hosts, HOSTS)
        watcher.join(60)
        route.dead_waits_s = [count * LOOK_S for count in looks.values()]


def _connecting_to(host: str, port: int) -> set[str]:
    """Return the inode numbers of the sockets that have sent a SYN to an address, and wait for its answer."""
    peer = f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X} 02 "
    return {line.split()[9] for line in Path("/proc/net/tcp").read_text().splitlines() if peer in line}


def _rewrite(hosts: Path, text: str) -> None:
    """Change a file that is mounted elsewhere. It is never empty, since a resolver may read it at any time."""
    with hosts.open("r+") as file:
        file.write(text.ljust(hosts.stat().st_size, "\n"))


Condition = Slow | Lossy | Throttling | Down | RenewedKeys | DeadAddress


def generate(seed: int) -> tuple[Program, Condition]:
    """Return a program and a condition. Successive seeds take the `KINDS` in turn."""
    chance = random.Random(f"condition {seed}")
    program, either = programs.generate(seed, 1, chance.randint(0, 1)), chance.random() < 0.5
    match KINDS[seed % len(KINDS)]:
        case "slow":
            up, down = (chance.randint(MBIT, 5 * MBIT) for _ in range(2))
            return program, Slow(up, down, chance.choice([0.02, 0.1, 0.2, 0.4]))
        case "lossy":
            return program, Lossy(seed, chance.choice([0.05, 0.15, 0.3]))
        case "throttling":
            methods = chance.choice(["PUT", "POST DELETE", "GET", "GET HEAD PUT POST DELETE"])
            return program, Throttling(tuple(methods.split()), chance.randint(5, 40), either, chance.randint(0, 2))
        case "down":
            return program, Down(chance.randint(1, 20), chance.randint(2, 15), either)
        case "renewed keys":
            return program, RenewedKeys(chance.randint(1, 2), either)
    return program, DeadAddress()
