"""The addresses of the cluster: the masters for clients, the members of the quorum, and which of them this host is.

Authority of a URI, tested in this order (2.9.6):

    ""                         the configuration decides
    host:port                  one master
    h1:p1,h2:p2                masters; `,` `;` and `+` separate alike (Spark wants `;`, some shells `+`)
    zk@h1:p1,h2:p2             masters found through ZooKeeper
    zk@name                    the same, by a logical name
    ebj@name                   masters by a logical name: alluxio.master.nameservices.<name> and its addresses
    anything else              unknown, an error when it is used

A typed authority wins over every property. Without one: alluxio.master.rpc.addresses, else the hosts of
alluxio.master.embedded.journal.addresses with alluxio.master.rpc.port, else alluxio.master.hostname with that port.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import NamedTuple

from pyalluxio.conf.configuration import Configuration
from pyalluxio.errors import ConfigurationError, InvalidArgument

RPC_ADDRESSES = "alluxio.master.rpc.addresses"
RPC_ADDRESSES_FILE = "alluxio.master.rpc.addresses.file"
RPC_PORT = "alluxio.master.rpc.port"
JOURNAL_ADDRESSES = "alluxio.master.embedded.journal.addresses"
JOURNAL_PORT = "alluxio.master.embedded.journal.port"
HOSTNAME = "alluxio.master.hostname"

_HOST_PORT = re.compile(r"([^:,;+@/\s]+):([0-9]+)\Z")
_SEPARATOR = re.compile(r"[,;+]")
_LOGICAL = re.compile(r"[\w.-]+\Z", re.ASCII)
_PORT_MAX = 65535


# Two colons, and nothing but digits of an address; a zone such as %eth0 may follow.
_IPV6 = re.compile(r"\[?[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*(%[\w.-]+)?(\](:[0-9]+)?)?\Z")
NO_IPV6 = "IPv6 addresses are not supported here: write a host name or an IPv4 address"


class AuthorityKind(Enum):
    NONE = "none"
    SINGLE = "single"
    MULTI = "multi"
    ZOOKEEPER = "zookeeper"
    LOGICAL_ZOOKEEPER = "logical zookeeper"
    LOGICAL = "logical"
    UNKNOWN = "unknown"


class Authority(NamedTuple):
    """The part of a URI between `//` and the path. `addresses` are `host:port`; `name` is a logical one."""

    kind: AuthorityKind
    text: str
    addresses: tuple[str, ...] = ()
    name: str = ""


def parse_authority(text: str) -> Authority:
    """Parse an authority; never raises, since some are an error only when used."""
    if not text:
        return Authority(AuthorityKind.NONE, text)
    if text.startswith("zk@"):
        rest = text.removeprefix("zk@")
        if ":" in rest and (members := _host_ports(rest)):
            return Authority(AuthorityKind.ZOOKEEPER, text, members)
        if _LOGICAL.match(rest):
            return Authority(AuthorityKind.LOGICAL_ZOOKEEPER, text, name=rest)
    elif text.startswith("ebj@"):
        name = text.removeprefix("ebj@")
        if _LOGICAL.match(name):
            return Authority(AuthorityKind.LOGICAL, text, name=name)
    elif members := _host_ports(text):
        return Authority(AuthorityKind.SINGLE if len(members) == 1 else AuthorityKind.MULTI, text, members)
    return Authority(AuthorityKind.UNKNOWN, text)


def master_rpc_addresses(conf: Configuration, authority: str = "") -> list[str]:
    """Return the `host:port` of the masters to ask, in the order given, none twice.

    Raises:   InvalidArgument: an authority that names no masters.  ConfigurationError: properties that do not.
    """
    if authority:
        return _of_authority(conf, parse_authority(authority))
    if conf.boolean("alluxio.zookeeper.enabled"):
        raise ConfigurationError(
            "alluxio.zookeeper.enabled=true: finding masters through ZooKeeper is not supported; unset it and set "
            f"{RPC_ADDRESSES}."
        )
    listed = masters_in(conf.text_or_none(RPC_ADDRESSES_FILE)) or conf.items(RPC_ADDRESSES)
    if listed:
        return _checked(conf, RPC_ADDRESSES, listed)
    port = conf.integer(RPC_PORT)
    members = conf.items(JOURNAL_ADDRESSES)
    if members:
        return _unique([f"{split(address)[0]}:{port}" for address in _checked(conf, JOURNAL_ADDRESSES, members)])
    host = conf.text_or_none(HOSTNAME)
    if host is None:
        raise ConfigurationError(
            f"The addresses of the masters are not configured. Set {HOSTNAME} for one master, {JOURNAL_ADDRESSES} or "
            f"{RPC_ADDRESSES} for several, or use a path like alluxio://host:{port}/. For a cache on this host, run "
            "`alluxio up`."
        )
    if is_ipv6(host):
        raise ConfigurationError(f"{conf.where(HOSTNAME)}: {HOSTNAME}={host}: {NO_IPV6}.")
    return [f"{host}:{port}"]


def masters_in(file: str | None) -> list[str]:
    """Return the addresses in a file that follows the quorum; none if it is not set, or cannot be read."""
    if not file:
        return []
    try:
        with open(file, encoding="utf-8-sig", errors="replace") as lines:  # noqa: PTH123 - at every command
            return _unique([word for word in lines.read(1 << 16).split() if _HOST_PORT.match(word)])
    except OSError:
        return []


def shared_rpc_address(conf: Configuration) -> str:
    """Return the RPC address that several members of the quorum would have, "" when each has its own.

    Members on one host have RPC ports of their own, which a list of journal addresses does not contain.
    """
    members, rpcs = journal_addresses(conf), master_rpc_addresses(conf)
    if len(rpcs) == len(members):
        return ""
    hosts = [split(member)[0] for member in members]
    for host in hosts:
        on_host = [address for address in rpcs if split(address)[0] == host]
        if hosts.count(host) > max(1, len(on_host)):
            return on_host[0] if on_host else f"{host}:{conf.integer(RPC_PORT)}"
    return ""


def job_master_rpc_addresses(conf: Configuration) -> list[str]:
    """Return the `host:port` of the job masters: listed, else on the hosts of the masters."""
    listed = conf.items("alluxio.job.master.rpc.addresses")
    if listed:
        return _checked(conf, "alluxio.job.master.rpc.addresses", listed)
    port = conf.integer("alluxio.job.master.rpc.port")
    return _unique([f"{split(address)[0]}:{port}" for address in master_rpc_addresses(conf)])


def journal_addresses(conf: Configuration) -> list[str]:
    """Return the `host:port` of the quorum's members; a master without a list is its own quorum."""
    members = conf.items(JOURNAL_ADDRESSES)
    if members:
        return _checked(conf, JOURNAL_ADDRESSES, members)
    return [f"{own_host(conf)}:{conf.integer(JOURNAL_PORT)}"]


def names_same_masters(one: str, other: str) -> bool:
    """Return whether two authorities name the same masters, with any separators and in any order."""
    first, second = parse_authority(one), parse_authority(other)
    if first.kind is not second.kind or not first.addresses:
        return one == other
    return set(first.addresses) == set(second.addresses)


def own_host(conf: Configuration) -> str:
    """Return the name of this master: alluxio.master.hostname, else the machine's name or address."""
    return conf.text_or_none(HOSTNAME) or own_machine(conf)


def worker_host(conf: Configuration) -> str:
    """Return the name by which the worker of this host registers."""
    return conf.text_or_none("alluxio.worker.hostname") or own_machine(conf)


def own_machine(conf: Configuration) -> str:
    """Return the default name of this machine: its host name, or its address if so configured."""
    by_address = conf.boolean("alluxio.network.ip.address.used")
    return conf.machine.ip_address if by_address else conf.machine.host_name


def own_journal_address(conf: Configuration) -> str:
    """Return which member of the quorum this master is, spelt as in the list.

    A name that is not in the list word by word counts when it resolves to the address of a member with the same port.
    Without alluxio.master.hostname, a single member that is this machine counts.

    Raises:   ConfigurationError: this master is not in the list, or has the name of another one; the text has the
              likely reason.
    Cost:     name look-ups, which may block, unless it is alone.
    """
    members = journal_addresses(conf)
    port = conf.integer(JOURNAL_PORT)
    host = own_host(conf)
    own = f"{host}:{port}"
    for member in members:
        if member.lower() == own.lower():
            _refuse_name_of_another(conf, host, members)
            return member
    same_port = [member for member in members if split(member)[1] == port]
    if conf.is_set(HOSTNAME):
        matching = [member for member in same_port if conf.machine.same_host(split(member)[0], host)]
    else:
        matching = [member for member in same_port if conf.machine.is_local(split(member)[0])]
    if len(matching) == 1:
        return matching[0]
    raise ConfigurationError(_why_not_listed(conf, own, members))


def is_ip_address(name: str) -> bool:
    """Return whether a host is given by its address instead of a name."""
    import ipaddress  # every command imports this module, and few need that one

    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True


def is_ipv6(address: str) -> bool:
    """Return whether a text is an IPv6 address, with brackets and port or without."""
    return _IPV6.match(address) is not None


def split(address: str) -> tuple[str, int]:
    """Return host and port. InvalidArgument: not `host:port`."""
    match = _HOST_PORT.match(address)
    if match is None and is_ipv6(address):
        raise InvalidArgument(f"{address}: {NO_IPV6}, with its port.")
    if match is None or not 0 < int(match.group(2)) <= _PORT_MAX:
        raise InvalidArgument(f'"{address}" is not host:port with a port from 1 to {_PORT_MAX}.')
    return match.group(1), int(match.group(2))


def _of_authority(conf: Configuration, authority: Authority) -> list[str]:
    match authority.kind:
        case AuthorityKind.SINGLE | AuthorityKind.MULTI:
            for address in authority.addresses:
                split(address)
            return _unique(list(authority.addresses))
        case AuthorityKind.LOGICAL:
            return _of_logical_name(conf, authority.name)
        case AuthorityKind.ZOOKEEPER | AuthorityKind.LOGICAL_ZOOKEEPER:
            raise InvalidArgument(
                f'Authority "{authority.text}" finds masters through ZooKeeper, which is not supported; name the '
                "masters, as in alluxio://host1:19998,host2:19998/."
            )
        case _:
            for address in filter(is_ipv6, _SEPARATOR.split(authority.text)):
                raise InvalidArgument(f'Authority "{authority.text}" has {address}: {NO_IPV6}, with its port.')
            raise InvalidArgument(
                f'Authority "{authority.text}" names no masters. Write host:port, host1:port1,host2:port2 (each with '
                "its port), or ebj@name."
            )


def _of_logical_name(conf: Configuration, name: str) -> list[str]:
    prefix = "alluxio.master.nameservices."
    ids = conf.items(prefix + name)
    if not ids:
        others = sorted(key.removeprefix(prefix) for key in conf.settings() if key.startswith(prefix))
        known = f" Known names: {', '.join(others)}." if others else ""
        raise ConfigurationError(
            f"ebj@{name}: {prefix}{name} is not set; it must list the ids of the masters, such as m1,m2,m3.{known}"
        )
    addresses = []
    for member in ids:
        key = f"alluxio.master.rpc.address.{name}.{member}"
        address = conf.text_or_none(key)
        if address is None:
            raise ConfigurationError(
                f"ebj@{name}: {key} is not set, though {prefix}{name} lists {member}; it must be host:port."
            )
        addresses += _checked(conf, key, [address])
    return _unique(addresses)


def _host_ports(text: str) -> tuple[str, ...]:
    """Return the members of a list in which every one has a port; empty when one has not."""
    members = tuple(_SEPARATOR.split(text))
    return members if all(_HOST_PORT.match(member) for member in members) else ()


def _checked(conf: Configuration, key: str, addresses: list[str]) -> list[str]:
    for address in addresses:
        try:
            split(address)
        except InvalidArgument as error:
            raise ConfigurationError(f"{conf.where(key)}: {key}: {error}") from None
    return _unique(addresses)


def _unique(addresses: list[str]) -> list[str]:
    return list(dict.fromkeys(addresses))


def _refuse_name_of_another(conf: Configuration, host: str, members: list[str]) -> None:
    """Refuse the name that came along when a properties file was copied from another master.

    Both would be the same member, and the quorum would never have a leader. A name that does not lead here is right
    where the masters are reached through something else; then that of no member does.
    """
    if len(members) == 1 or not conf.is_set(HOSTNAME) or conf.machine.is_local(host):
        return
    here = next((split(member)[0] for member in members if conf.machine.is_local(split(member)[0])), None)
    if here is not None:
        raise ConfigurationError(
            f"{HOSTNAME}={host} ({conf.where(HOSTNAME)}) is the name of another master: this host is {here} in "
            f"{JOURNAL_ADDRESSES}. Set {HOSTNAME}={here} here."
        )


def _why_not_listed(conf: Configuration, own: str, members: list[str]) -> str:
    listed = f"{JOURNAL_ADDRESSES}={','.join(members)} ({conf.where(JOURNAL_ADDRESSES)})"
    text = f"This master is {own}, which is not in {listed}."
    host, port = split(own)
    rpc_port = conf.integer(RPC_PORT)
    if rpc_port != port and any(split(member)[1] == rpc_port for member in members):
        return f"{text} {rpc_port} is the RPC port; the list takes journal ports, {port} by default."
    here = [member for member in members if split(member)[0].lower() == host.lower()]
    if here:
        return f"{text} The host is listed as {here[0]}; set {JOURNAL_PORT}={split(here[0])[1]} or correct the list."
    return f"{text} Set {HOSTNAME} to the name that the list has for this host, or add it to the list on every node."
