"""A server that lets the system choose a port must not keep the one that a proxy may need later."""

from __future__ import annotations

# The only usual port of the program in the range from which Linux chooses, 32768 to 60999.
PROXY_PORT = 39999


def must_choose_again(wanted: int, chosen: int) -> bool:
    """Return whether a listener for the port `wanted` is to be replaced; close it after the next one is open."""
    return wanted == 0 and chosen == PROXY_PORT
