"""Free ports for processes that tests start, now or later; each process of a parallel run has a range of its own."""

from __future__ import annotations

import itertools
import os
import socket

# Below the ports that the kernel gives to outgoing connections (one of those may take a port between its choice and its
# use), and below those that clusters take by themselves, which begin at 19200.
_FIRST, _END = 10_000, 19_000
SHARES = 18
_SIZE = (_END - _FIRST) // SHARES
FIRST = _FIRST + int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % SHARES * _SIZE
END = FIRST + _SIZE

_next = itertools.count(os.getpid() * 97)


def free_port() -> int:
    """Return a port without a listener that this process has not returned for a long time."""
    for number in itertools.islice(_next, END - FIRST):
        port = FIRST + number % (END - FIRST)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port
    raise AssertionError(f"no port of {FIRST} to {END} is free")


def has_ipv6_loopback() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True
