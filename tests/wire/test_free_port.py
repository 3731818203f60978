"""A master once held port 39999 for its direct links, and the proxy of its host did not start."""

from __future__ import annotations

import subprocess
import sys

import pytest

LISTEN = """
import pathlib
from pyalluxio.journal.transport.direct.handshake import Listener

pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("39998 40001")
journal = Listener("own", None, None, print)
journal.start("127.0.0.1", {wanted})
print(journal.port)
journal.stop()
"""


@pytest.mark.parametrize("wanted", [0, 39999])
def test_the_port_of_the_proxy_is_taken_only_on_request(wanted: int) -> None:
    """In a network of its own with so few ports, Linux chooses that one first."""
    own_network = ["unshare", "--map-root-user", "--net"]
    if subprocess.run([*own_network, "true"], check=False, timeout=30).returncode:
        pytest.skip("needs a network namespace")
    command = [*own_network, sys.executable, "-c", LISTEN.format(wanted=wanted)]
    ports = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout.split()
    assert len(ports) == 1 and set(ports) <= ({"39999"} if wanted else {"39998", "40000", "40001"})
