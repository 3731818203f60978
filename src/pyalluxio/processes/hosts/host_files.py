"""`conf/masters` and `conf/workers`: the hosts of a cluster, one per line.

Blank lines and comments (`#`) are ignored. Each host is listed once. A missing file means only this host, as do the
files of a new installation.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.conf import text_file
from pyalluxio.conf.addresses import JOURNAL_ADDRESSES, split
from pyalluxio.errors import ConfigurationError

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.conf.host import Machine

GROUPS = ("masters", "workers")
# A name, an IPv4 or an IPv6 address. A leading `-` would make it an option of ssh.
_HOST = re.compile(r"[A-Za-z0-9_:][\w.:%-]*\Z", re.ASCII)
_THIS_HOST = "localhost"
# Names are looked up side by side: a resolver that does not answer takes seconds for each.
LOOK_UPS_MAX = 32


@dataclass(frozen=True, slots=True)
class Host:
    """One host of the cluster.

    where     the line that lists it, `/opt/alluxio/conf/masters:3`
    is_local  whether it is this host, which is never reached by ssh
    """

    name: str
    where: str = ""
    is_local: bool = False

    def __str__(self) -> str:
        return self.name


def read(conf: Configuration, group: str, *, may_be_empty: bool = False) -> tuple[Host, ...]:
    """Return the hosts of `conf/masters` or `conf/workers`, in their order.

    Raises:   ConfigurationError: a line that is not a host name, a host listed twice, a file without hosts unless it
              may be empty; the text has file and line.
    Cost:     a look-up of each name that is not this host's own; may block for some seconds.
    """
    assert group in GROUPS, group
    file = Path(conf.text("alluxio.conf.dir")) / group
    try:
        raw = file.read_bytes()
    except FileNotFoundError:
        return (Host(_THIS_HOST, str(file), is_local=True),)
    except OSError as error:
        raise ConfigurationError(f"Cannot read {file}: {error.strerror}.") from None
    hosts = parse(text_file.decode(raw, str(file)).content, str(file))
    if not hosts and not may_be_empty:
        raise ConfigurationError(f"{file} lists no hosts: write one host name per line.")
    return tuple(_refuse_two_names(located(hosts, conf.machine)))


def parse(text: str, file: str) -> list[Host]:
    """Return the hosts that a file lists; `is_local` is not known yet. ConfigurationError: as for `read`."""
    hosts: dict[str, Host] = {}
    for number, line in enumerate(text_file.Text(text).lines, 1):
        name = line.partition("#")[0].strip()
        where = f"{file}:{number}"
        if not name:
            continue
        if not _HOST.match(name):
            raise ConfigurationError(
                f'{where}: "{name}" is not a host name: write one host per line, without user and port (set these in '
                "~/.ssh/config or ALLUXIO_SSH_OPTS)."
            )
        if name.lower() in hosts:
            raise ConfigurationError(
                f"{where}: {name} is listed already in {hosts[name.lower()].where}: remove a line."
            )
        hosts[name.lower()] = Host(name, where)
    return list(hosts.values())


def located(hosts: Iterable[Host], machine: Machine) -> list[Host]:
    """Return the hosts with `is_local` set for this one, whatever it is called."""
    hosts = list(hosts)
    with ThreadPoolExecutor(LOOK_UPS_MAX) as pool:
        local = pool.map(lambda host: machine.is_itself(host.name), hosts)
        return [replace(host, is_local=is_local) for host, is_local in zip(hosts, local, strict=True)]


def _refuse_two_names(hosts: list[Host]) -> list[Host]:
    """Raise ConfigurationError when this host is listed under two names: it would be started twice."""
    here = [host for host in hosts if host.is_local]
    if len(here) > 1:
        raise ConfigurationError(
            f"{here[1].where}: {here[1].name} is this host, and so is {here[0].name} in {here[0].where}: remove one."
        )
    return hosts


def unlisted_masters(conf: Configuration, hosts: Iterable[Host]) -> list[str]:
    """Return the hosts of the quorum that are not among `hosts`, the content of `conf/masters`.

    Cost:     look-ups, when a host has different names in the two places.
    """
    hosts = list(hosts)
    members = [split(address)[0] for address in conf.items(JOURNAL_ADDRESSES)]
    return [member for member in members if not any(_is_host(conf.machine, host, member) for host in hosts)]


def _is_host(machine: Machine, host: Host, name: str) -> bool:
    if host.name.lower() == name.lower():
        return True
    return machine.is_itself(name) if host.is_local else machine.same_host(host.name, name)


def union(*groups: Iterable[Host]) -> list[Host]:
    """Return the hosts of several files, each once, in the order in which they come; this host has one name."""
    found: dict[str, Host] = {}
    for group in groups:
        for host in group:
            found.setdefault("" if host.is_local else host.name.lower(), host)
    return list(found.values())
