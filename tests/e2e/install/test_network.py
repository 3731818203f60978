"""The test hosts themselves: what a test concludes from them is only as good as their walls."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.hosts.network import Host, Network
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.hosts, pytest.mark.full]


@pytest.fixture(scope="module")
def network() -> Iterator[Network]:
    with Network(["h1", "h2", "h3"]) as network:
        yield network


def test_ssh_lets_the_user_in_everywhere(network: Network) -> None:
    """The guide's reader has made ssh work between all hosts before anything else."""
    for here in ("h1", "h2"):
        done = network[here].run("ssh -o BatchMode=yes h3 'hostname; id -un'")
        assert (done.returncode, done.stdout) == (0, "h3\nalluxio\n")


def test_hosts_share_one_folder_only(network: Network) -> None:
    """A cluster that finds a file of its neighbour through a common /tmp would pass here and fail in real life."""
    folders = ("~", "/tmp", "/dev/shm", "/var/tmp")
    for folder in (*folders, "/mnt/ufs"):
        assert network["h1"].run(f"touch {folder}/mark").returncode == 0
    assert network["h2"].run("ls /mnt/ufs").stdout == "mark\n"
    for folder in folders:
        assert network["h2"].run(f"ls {folder}/mark").returncode != 0
    writable = r"find / -xdev -type d -writable -not -path '/proc*' 2>/dev/null; true"
    found = set(network["h1"].run(writable).stdout.split()) - {"/tmp", "/var/tmp"}
    assert not found, "the user can write on what is this machine's, not the host's"


def test_no_way_out(network: Network) -> None:
    routes = network["h1"].run_as_root("ip route").splitlines()
    assert len(routes) == 1 and routes[0].startswith("10.77.0.0/24")


CONNECT = "timeout 2 bash -c 'exec 3<>/dev/tcp/{}/22 && head -c 4 <&3'"
LISTEN = """nohup python3 -c "
import socket
inbox = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
inbox.bind(('', 9999))
open('/tmp/heard', 'w').close()
while True:
    open('/tmp/heard', 'ab').write(inbox.recv(99))
" > /dev/null 2>&1 &"""


def reaches(here: Host, other: Host) -> bool:
    return here.run(CONNECT.format(other.name)).stdout == "SSH-"


def test_unplugged_host_reaches_no_one(network: Network) -> None:
    h1, h2, h3 = (network[name] for name in ("h1", "h2", "h3"))
    wait_until(lambda: reaches(h1, h2), 30, what="the first host")
    h2.unplug()
    wait_until(lambda: reaches(h1, h3), 30, what="the other host")
    assert not reaches(h1, h2) and not reaches(h2, h3)
    h2.plug_in()
    wait_until(lambda: reaches(h1, h2), 30, what="the link")


def test_link_is_cut_one_way(network: Network) -> None:
    """A half-open link is the fault in which an old leader believes most easily that it still leads."""
    h1, h3 = network["h1"], network["h3"]

    def heard(here: Host, other: Host) -> bool:
        """Return whether a datagram from `other` arrives here, by what is there after a few of them."""
        here.run("true > /tmp/heard")
        for _ in range(5):
            other.run(f"echo > /dev/udp/{here.name}/9999")
        return here.run("cat /tmp/heard").stdout != ""

    for host in (h1, h3):
        host.run(LISTEN)
        wait_until((host.root / "tmp/heard").exists, 30, what="the listener")
    wait_until(lambda: heard(h1, h3) and heard(h3, h1), 30, what="both ways")
    h1.lose_what_is_sent([h3])
    wait_until(lambda: heard(h1, h3), 30, what="the way that is left")
    assert not heard(h3, h1)
    h1.send_again([h3])
    wait_until(lambda: heard(h3, h1), 30, what="the link")


def test_power_cut_leaves_the_disk(network: Network) -> None:
    host = network["h3"]
    host.run("echo kept > ~/file; (sleep 1000 &) > /dev/null 2>&1; touch /tmp/gone")
    host.power_off()
    assert not reaches(network["h1"], host)
    host.power_on()
    assert host.run("cat ~/file; ls /tmp; pgrep sleep").stdout == "kept\n"


KILLED = """
import sys
from tests.support.hosts.network import Network
with Network(["lost"]) as network:
    print(network["lost"].pid, flush=True)
    sys.stdin.read()
"""


def test_killed_test_leaves_nothing() -> None:
    """A crash or Ctrl-C must not fill a developer's machine with sshds and mounts."""
    root = Path(__file__).resolve().parents[3]
    with subprocess.Popen(
        [sys.executable, "-c", KILLED], cwd=root, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as test:
        assert test.stdout is not None
        pid = int(test.stdout.readline())
        os.kill(test.pid, signal.SIGKILL)
        wait_until(lambda: not Path(f"/proc/{pid}").exists(), 60, "the host's end")
