"""Test hosts whose ordinary user has this checkout as `alluxio`, and keys for an S3 server, behind firewalls."""

from __future__ import annotations

import compileall
import contextlib
import ctypes
import os
import random
import re
import shlex
import socket
import subprocess
import sys
import sysconfig
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pyalluxio
from tests.support.hosts.network import HOME, UID, Host, Network
from tests.support.storage.s3_server import KEY_ID, SECRET

S3_ADDRESS = ("10.77.0.250", 8333)
SOURCE = Path(pyalluxio.__file__).parents[1]
_CLONE_NEWNET = 0x40000000
_SHELL = (
    f"export PATH=/opt/env/bin:$PATH LD_LIBRARY_PATH=/opt/lib "
    f"AWS_ACCESS_KEY_ID={KEY_ID} AWS_SECRET_ACCESS_KEY={SECRET} "
    f"AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=http://{S3_ADDRESS[0]}:{S3_ADDRESS[1]}\n"
)
_INSTALL = """set -e
mkdir -p /opt/env/bin {packages}
echo 'home = /mnt/python/bin' > /opt/env/pyvenv.cfg
ln -s /mnt/python/bin/python{version} /opt/env/bin/python
printf '/mnt/source\\n/mnt/libraries\\n' > {packages}/checkout.pth
printf '#!/bin/sh\\nLD_LIBRARY_PATH=/opt/lib exec /opt/env/bin/python -P -m pyalluxio "$@"\\n' > /opt/env/bin/alluxio
chmod -R a+rX /opt/env && chmod 755 /opt/env/bin/alluxio
# A Python with a shared library may look for it in a closed home folder, and then take that of the distribution.
mkdir /opt/lib && find /mnt/python/lib -maxdepth 1 -name 'libpython*.so.*' -exec ln -s {{}} /opt/lib ';'
"""
_REQUEST = re.compile(rb"(GET|HEAD|PUT|POST|DELETE) /\S* HTTP/1")
_SLOW_DOWN_BODY = b"<Error><Code>SlowDown</Code><Message>Reduce your request rate.</Message></Error>"
_SLOW_DOWN = b"HTTP/1.1 503 Slow Down\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(_SLOW_DOWN_BODY)
# With the mode that distributions give it.
_FUSE_DEVICE = "mknod -m 666 /run/fuse c 10 229 && mount --bind /run/fuse /dev/fuse"


class Site:
    """`gets` has the path of each GET of an object that a host has sent to the S3 server.

    That server does not know the ids in `revoked_keys`, and answers the `throttled_share` of requests with SlowDown.
    """

    def __init__(self, network: Network, ports: Iterable[int]) -> None:
        self.network = network
        self.ports = sorted(ports)
        self.gets: list[str] = []
        self.revoked_keys: set[str] = set()
        self.throttled_share = 0.0
        self.profile = _SHELL  # runs before each line of shell

    def host(self, name: str) -> Host:
        """Return a host, which is booted and installed at its first use."""
        if name not in self.network.hosts:
            version = sysconfig.get_python_version()
            packages = f"/opt/env/lib/python{version}/site-packages"
            self.network.add(name).run_as_root(_INSTALL.format(version=version, packages=packages) + _FUSE_DEVICE)
            self.open_only(name, self.ports)
        return self.network[name]

    def boot_with_disk(self, name: str) -> None:
        """Boot a host whose home is in the exposed folder `homes`; all other folders of test hosts are in memory."""
        (home := self.network.exposed["homes"] / name).mkdir()
        os.chown(home, UID, UID)
        self.host(name).run_as_root(f"mount --bind /mnt/homes/{name} {HOME} && mount -o remount,bind,rw {HOME}")

    def reboot(self, name: str, number: int, new_name: str = "") -> str:
        """Cut a host's power, and boot it with the address of this number, which is returned."""
        host = self.host(name)
        host.power_off()
        host.number = number
        host.power_on()
        host.run_as_root(f"{_FUSE_DEVICE} && hostname {new_name or name}")
        self.open_only(name, self.ports)
        return host.address

    def clone(self, name: str, copy: str) -> None:
        """Give another host a copy of the user's state."""
        source, target = (self.host(each).root / HOME[1:] for each in (name, copy))
        # Files of a running cache come and go.
        subprocess.run(["cp", "-a", source / ".local", target], check=False, timeout=120)

    def name_everywhere(self, name: str, alias: str) -> None:
        """Let a further name lead to a host's address, on all running hosts."""
        for host in self.network.hosts.values():
            if host.process is not None:
                host.run_as_root(f"echo '{self.host(name).address} {alias}' >> /etc/hosts")

    def share_home(self, name: str) -> None:
        """Let a host have the same state folder as the others for which this is called."""
        self.host(name).run_as_root(f"install -d -o {UID} /mnt/ufs/home")
        self.host(name).mount_at(f"{HOME}/.local", "/mnt/ufs/home")

    def open_only(self, name: str, ports: Iterable[int]) -> None:
        rule = f"iifname eth0 tcp flags & (syn|ack) == syn tcp dport != {{ {', '.join(map(str, ports))} }} drop"
        table = f"table inet firewall {{\nchain input {{\ntype filter hook input priority 0;\n{rule}\n}}\n}}"
        self.host(name).run_as_root(f"nft flush ruleset && nft -f - <<'END'\n{table}\nEND")

    def run(self, name: str, line: str, code: int = 0, timeout_s: float = 300.0) -> str:
        """Return the output of a line of shell, which must have this exit code."""
        began_s = time.monotonic()
        done = self.host(name).run(self.profile + line, timeout_s)
        print(f"{time.monotonic() - began_s:5.1f} s  {name}$ {line[:70]!r}")
        assert done.returncode == code, f"{name}$ {line}\n{done.stdout}"
        return str(done.stdout)

    def python(self, name: str, program: str, timeout_s: float = 300.0) -> str:
        """Run a program that has no keys for the storage."""
        return self.run(name, f"AWS_SECRET_ACCESS_KEY=none python -c {shlex.quote(program)}", timeout_s=timeout_s)

    def print_logs(self) -> None:
        for name, host in self.network.hosts.items():
            if host.process is not None:
                logs = "find .local/state -name '*.log' -o -name '*.out'"
                print(name, host.run(f"{logs} | xargs -r tail -n 15 | cut -c1-300").stdout)


@contextlib.contextmanager
def site_before(endpoint: str, ports: Iterable[int], more: Mapping[str, Path] | None = None) -> Iterator[Site]:
    """Provide a network without hosts, in which an S3 server on this machine's loopback is at `S3_ADDRESS`.

    more  further folders that the hosts can read, by their names below /mnt
    """
    with site_and_listener(ports, more or {}) as (site, listener):
        threading.Thread(target=_relay, args=(listener, urlsplit(endpoint).port, site), daemon=True).start()
        yield site


@contextlib.contextmanager
def site_and_listener(ports: Iterable[int], more: Mapping[str, Path]) -> Iterator[tuple[Site, socket.socket]]:
    """Provide a network without hosts, and a socket that listens in it at `S3_ADDRESS`."""
    exposed = {"python": Path(sys.base_prefix), "source": SOURCE, "libraries": Path(sysconfig.get_path("purelib"))}
    exposed |= more
    compileall.compile_dir(exposed["source"] / "pyalluxio", quiet=2)  # the hosts cannot write there
    with Network([], exposed) as network:
        network.ip("link set switch address 02:00:00:00:00:fa")  # or it would change with the hosts
        network.ip(f"address add {S3_ADDRESS[0]}/24 dev switch")
        site = Site(network, ports)
        with ThreadPoolExecutor(1) as own_thread:
            listener = own_thread.submit(_listener_in, network).result()
        try:
            yield site, listener
        except BaseException:
            site.print_logs()
            raise
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()


def _listener_in(network: Network) -> socket.socket:
    """Move this thread into the switch's network, and listen there."""
    with (network.root.parent / "ns/net").open() as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), _CLONE_NEWNET) == 0
    return socket.create_server(S3_ADDRESS)


def _relay(listener: socket.socket, port: int, site: Site) -> None:
    def carry(source: socket.socket, target: socket.socket) -> None:
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 18):
                if site.throttled_share and _REQUEST.match(data) and random.random() < site.throttled_share:
                    source.sendall(_SLOW_DOWN + (b"" if data.startswith(b"HEAD") else _SLOW_DOWN_BODY))
                    break
                for key in tuple(site.revoked_keys):
                    data = data.replace(f"Credential={key}/".encode(), f"Credential=!{key[1:]}/".encode())
                site.gets.extend(path.decode() for path in re.findall(rb"\AGET (/[^/? ]+/[^? ]+)", data))
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    with contextlib.suppress(OSError):
        while True:
            ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            for pair in (ends, ends[::-1]):
                threading.Thread(target=carry, args=pair, daemon=True).start()
