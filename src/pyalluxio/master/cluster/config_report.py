"""The configuration half of `doctor`: properties that should be equal on all servers of a cluster, and are not.

A property is compared if it is set on at least one server. Defaults alone may differ between this product and an
official server, or between two machines, and there is nothing to repair. Properties that differ between servers by
design are left out:

- names, bind addresses and folders: they belong to a host. Each master keeps a journal of its own, so its
  folder does, too; 2.9 wants that one to be the same.
- ports, where several masters or workers share a host.
- properties of workers on masters, which do not use them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from sys import intern

from msgspec import Struct

from pyalluxio.client import worker_groups
from pyalluxio.conf import TABLE, Configuration, Property, values
from pyalluxio.conf.masked import passed_on, shown
from pyalluxio.master.blocks.worker_facts import Worker
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import ConfigProperty
from pyalluxio.wire.properties import OF_A_MASTER, properties_of

NO_VALUE = "no value set"
OWN_DEFAULT = "a default that fits the machine"
_UNSET = frozenset({"", "DEFAULT", "CLUSTER_DEFAULT"})
_THIS_HOST = frozenset({"localhost", "127.0.0.1", "::1", "[::1]"})
_OWN_TO_A_HOST = frozenset(
    {
        "alluxio.conf.dir",
        "alluxio.extensions.dir",
        "alluxio.home",
        "alluxio.logs.dir",
        "alluxio.logserver.logs.dir",
        "alluxio.master.journal.folder",
        "alluxio.master.metastore.dir",
        "alluxio.master.metastore.dir.block",
        "alluxio.master.metastore.dir.inode",
        "alluxio.metrics.conf.file",
        "alluxio.site.conf.dir",
        "alluxio.user.logs.dir",
        "alluxio.web.resources",
        "alluxio.work.dir",
        "alluxio.worker.bind.host",
        "alluxio.worker.page.store.dirs",
        "alluxio.worker.tieredstore.level0.dirs.path",
        "alluxio.worker.tieredstore.level1.dirs.path",
        "alluxio.worker.tieredstore.level2.dirs.path",
        "alluxio.worker.web.bind.host",
    }
)
# The doctor lists differences in these, but does not report them as problems.
_MAY_DIFFER = ("alluxio.master.journal.init.from.backup", "alluxio.user.hostname")
_OF_JAVA_CLIENTS = "alluxio.user.client.cache."  # their page cache, which each host sizes and places by itself

Reported = tuple[tuple[str, str, str], ...]


class ServerConfiguration(Struct, frozen=True):
    """The configuration that one server, named host:port, has reported: ((property, source, value), …).

    role   MASTER or WORKER; properties that do not apply to it may be missing
    """

    name: str
    properties: Iterable[tuple[str, str, str]]
    role: str = "WORKER"


def servers_of(
    name: str, conf: Configuration, masters: Iterable[ServerConfiguration], workers: Iterable[Worker]
) -> list[ServerConfiguration]:
    """Return all servers to compare: the leader (`name`, with `conf`), the standbys and the live workers."""
    return [
        ServerConfiguration(name, reported_properties(properties_of(conf, *OF_A_MASTER)), "MASTER"),
        *masters,
        *(
            ServerConfiguration(f"{worker.address.host}:{worker.address.rpc_port}", worker.configuration)
            for worker in workers
        ),
    ]


def reported_properties(properties: Iterable[ConfigProperty]) -> Reported:
    """Return properties from the wire for storage: equal texts are shared between servers, secrets left out."""
    return tuple((intern(each.name), intern(each.source), intern(_shown(each.name, each.value))) for each in properties)


def config_report(servers: Sequence[ServerConfiguration]) -> pb.ConfigCheckReport:
    """Return the properties that differ: as errors if they must be equal, as warnings if they should be."""
    errors: dict[str, list[pb.InconsistentProperty]] = {}
    warns: dict[str, list[pb.InconsistentProperty]] = {}
    for prop, found in _by_value(servers, _compared(servers)):
        if len(found) > 1:
            chosen = errors if prop.consistency == "ENFORCE" else warns
            chosen.setdefault(prop.scope, []).append(_inconsistent(prop.name, found))
    status = pb.ConfigStatus.FAILED if errors else pb.ConfigStatus.WARN if warns else pb.ConfigStatus.PASSED
    return pb.ConfigCheckReport(errors=_by_scope(errors), warns=_by_scope(warns), status=status)


def differing(servers: Sequence[ServerConfiguration], *, is_shared: bool) -> dict[str, list[str]]:
    """Return, by property, the servers that differ from the first one in a way that can surprise users.

    These are the properties that must be equal, and the defaults of clients, which would change with the leader.

    is_shared  the hosts are those of `up`, each of which has its own folder as the root
    """
    own = {*_MAY_DIFFER, *(["alluxio.master.mount.table.root.ufs"] if is_shared else [])}
    compared = [
        prop
        for prop in _compared(servers)
        if (prop.consistency == "ENFORCE" or prop.name.startswith("alluxio.user."))
        and not (prop.name in own or prop.name.startswith(_OF_JAVA_CLIENTS))
    ]
    return {
        prop.name: [name for names in list(found.values())[1:] for name in names]
        for prop, found in _by_value(servers, compared)
        if len(found) > 1
    }


def _compared(servers: Sequence[ServerConfiguration]) -> list[Property]:
    """Return the properties that are set on any server and should be equal, sorted by name."""
    names = {name for server in servers for name, source, value in server.properties if source not in _UNSET}
    processes = Counter((server.role, server.name.rpartition(":")[0]) for server in servers)
    # On loopback there may be more than the leader knows so far.
    shares_hosts = any(count > 1 or host in _THIS_HOST for (_, host), count in processes.items())
    return [
        prop
        for name in sorted(names)
        if (prop := TABLE.find(name)) is not None
        and prop.consistency != "IGNORE"
        and name not in _OWN_TO_A_HOST
        and not (shares_hosts and name.endswith(".port"))
        and not (worker_groups.ENABLED in names and name.endswith(".dirs.quota"))  # a large host divides it
    ]


def _by_value(
    servers: Sequence[ServerConfiguration], compared: Sequence[Property]
) -> Iterable[tuple[Property, dict[str, list[str]]]]:
    """Yield each property with {value as the first server writes it: names of the servers}."""
    names = {prop.name for prop in compared}
    known = [
        (server, {name: (source, value) for name, source, value in server.properties if name in names})
        for server in servers
    ]
    of_clients = {server.name for server in servers if server.role == "MASTER" and _sends_client_defaults(server)}
    for prop in compared:
        found: dict[object, tuple[str, list[str]]] = {}
        for server, properties in known:
            if not prop.concerns(server.role) or (server.role == "MASTER" and prop.name.startswith("alluxio.worker.")):
                continue
            if not prop.reaches(server.role) and server.name not in of_clients:
                continue
            source, value = properties.get(prop.name, ("", ""))
            value = OWN_DEFAULT if prop.is_computed and source == "DEFAULT" else _shown(prop.name, value)
            found.setdefault(_meaning(prop, value), (value or NO_VALUE, []))[1].append(server.name)
        yield prop, dict(found.values())


def _sends_client_defaults(server: ServerConfiguration) -> bool:
    """Return whether a master has reported the defaults that it sends to clients: official masters do not."""
    found = (TABLE.find(name) for name, _, _ in server.properties if name.startswith("alluxio.user."))
    return any(prop is not None and not prop.reaches("MASTER") for prop in found)


def _meaning(prop: Property, value: str) -> object:
    """Return the parsed value, so that 60s and 1min are equal."""
    value = passed_on(prop.name, value)
    try:
        match prop.kind:
            case "DURATION":
                return values.parse_duration_ms(value)
            case "DATASIZE":
                return values.parse_size_bytes(value)
            case "BOOLEAN" | "ENUM":
                return value.lower()
    except ValueError:
        pass
    return value


def _shown(name: str, value: str) -> str:
    return value and shown(name, value)


def _inconsistent(name: str, found: Mapping[str, list[str]]) -> pb.InconsistentProperty:
    return pb.InconsistentProperty(
        name=name,
        values={value: pb.InconsistentPropertyValues(values=servers) for value, servers in found.items()},
    )


def _by_scope(found: Mapping[str, list[pb.InconsistentProperty]]) -> dict[str, pb.InconsistentProperties]:
    return {scope: pb.InconsistentProperties(properties=properties) for scope, properties in found.items()}


def answer(
    servers: Sequence[ServerConfiguration], unheard: Iterable[str], request: pb.GetConfigReportPOptions
) -> pb.GetConfigReportPResponse:
    """Return the report, and the values of the properties and servers that `request` names.

    unheard   masters that have not reported yet
    """
    names, everything_of = frozenset(request.properties), frozenset(request.servers)
    response = pb.GetConfigReportPResponse(report=config_report(servers), unheard=unheard)
    for server in servers:
        is_wanted = server.name in everything_of
        response.servers.append(server.name)
        response.roles.append(server.role)
        response.configurations.add(
            properties=[
                ConfigProperty(name=name, source=source, value=value)
                for name, source, value in (server.properties if names or is_wanted else ())
                if is_wanted or name in names
            ]
        )
    return response
