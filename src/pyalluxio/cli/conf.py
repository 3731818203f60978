"""`alluxio conf`: read the configuration, and change the levels of logs."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

import click

from pyalluxio.cli import conf_elsewhere
from pyalluxio.cli.conf_elsewhere import Shown
from pyalluxio.cli.forms import TEXT, form_options, show
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.errors import InvalidArgument, NotFound

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.processes.local_cluster import LocalCluster

group = LazyGroup(
    "conf",
    "Read the configuration.",
    {
        "get": Place("pyalluxio.cli.conf:get", "Show the value of a property, or of all"),
        "log": Place("pyalluxio.cli.conf_log:log", "Show or change what running processes log"),
    },
)

UNIT_BYTES = {"B": 1, "KB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40, "PB": 1 << 50}
UNIT_MS = {"MS": 1, "S": 1000, "M": 60_000, "H": 3_600_000, "D": 86_400_000}


@click.command("get", context_settings=HELP_NAMES)
@click.argument("key", required=False)
@click.option("--master", "of_master", is_flag=True, help="Ask the leading master for its values.")
@click.option("--node", metavar="HOST[:PORT]", help="The values of this master or worker, as the leader knows them.")
@click.option("--all-nodes", is_flag=True, help="The value of KEY on every master and worker.")
@click.option("--source", "with_source", is_flag=True, help="Show where the value comes from.")
@click.option(
    "--unit",
    type=click.Choice([*UNIT_BYTES, *UNIT_MS], case_sensitive=False),
    help="Print a size or a duration as a whole number of this unit, rounded down.",
)
@form_options()
@click.pass_obj
def get(
    invocation: Invocation,
    key: str | None,
    of_master: bool,
    node: str | None,
    all_nodes: bool,
    with_source: bool,
    unit: str | None,
    form: str,
) -> None:
    """Print the value of KEY, an empty line when it is unset; without KEY, all properties. Secrets are masked.

    \b
    Examples:
      alluxio conf get alluxio.master.hostname
      alluxio conf get --source alluxio.master.rpc.port
      alluxio conf get --unit MB alluxio.worker.ramdisk.size
      alluxio conf get --master alluxio.master.worker.timeout
      alluxio conf get --all-nodes alluxio.master.worker.timeout
      alluxio conf get --node worker2 alluxio.worker.ramdisk.size
    """
    if of_master + all_nodes + (node is not None) > 1:
        raise click.UsageError("--master, --node and --all-nodes cannot be combined: give one of them.")
    if key is None:
        warn_if_given("--unit", because="it needs the name of a property")
    elif with_source and not all_nodes and form == TEXT:
        warn_if_given("--unit", because="--source prints no value")
    conf = invocation.configuration()
    if key is not None:
        invocation.warn_of(conf, key)
    if (meant := invocation.meant()).named is None and meant.cache is not None and meant.cache.is_up:
        conf = _of_cache(meant.cache.existing, conf)
    if key is not None:
        key = _known(conf, key)
    if all_nodes:
        if key is None:
            raise click.UsageError("--all-nodes needs the name of a property.")
        servers = conf_elsewhere.of_all_servers(invocation, key)
        show(form, [_on_server(each, unit) for each in servers], lambda: _lines_of_all(servers, with_source, unit))
        return
    if of_master:
        found: Iterable[Shown] = conf_elsewhere.of_leader(invocation)
    elif node is not None:
        found = conf_elsewhere.of_server(invocation, node)
    else:
        found = _here(conf, key)
    if key is None:
        everything = sorted(found)
        show(
            form,
            [_as_data(shown, None) for shown in everything],
            lambda: [f"{each.name}={each.value}" + f" ({each.source})" * with_source for each in everything],
        )
        return
    shown = next((shown for shown in found if shown.name == key), None)
    if shown is None and node is not None:
        raise NotFound(f"{node} does not use {key} and does not report it; --master shows the value that clients get.")
    shown = shown or Shown(key, "", "DEFAULT")
    show(form, _as_data(shown, unit), lambda: [shown.source if with_source else _value(shown, unit)])


def _of_cache(cluster: LocalCluster, client: Configuration) -> Configuration:
    """Return a client's configuration with the properties that `up` gives the servers of this host."""
    of_servers = {
        key: value for each in reversed(cluster.members) for key, value in cluster.properties_of(each).items()
    }
    return client.with_overrides({key: value for key, value in of_servers.items() if not client.is_set_by_user(key)})


def _as_data(shown: Shown, unit: str | None) -> dict[str, str]:
    return {"name": shown.name, "value": _value(shown, unit), "source": shown.source}


def _on_server(found: conf_elsewhere.OnServer, unit: str | None) -> dict[str, str | None]:
    """Return a property of a server as plain data; without a value if the server has not reported it."""
    server, shown = found
    return {"server": server, **({"value": None} if shown is None else _as_data(shown, unit))}


def _lines_of_all(found: list[conf_elsewhere.OnServer], with_source: bool, unit: str | None) -> Iterable[str]:
    """Yield a line for each server: its address, the value, and where that comes from."""
    width = max((len(each.server) for each in found), default=0)
    for server, shown in found:
        if shown is None:
            value = "not known: this master does not report to the leader"
        else:
            value = _value(shown, unit) + (f" ({shown.source})" if with_source else "")
        yield f"{server:<{width}}  {value}".rstrip()


def _value(shown: Shown, unit: str | None) -> str:
    return in_unit(shown, unit) if unit is not None and shown.value else shown.value


def in_unit(shown: Shown, unit: str) -> str:
    """Return a size or a duration as a whole number of units, rounded down.

    Raises:  InvalidArgument: the value is neither, or not of the unit's kind.
    """
    from pyalluxio.conf import values

    unit = unit.upper()
    try:
        if unit in UNIT_BYTES:
            return str(values.parse_size_bytes(shown.value) // UNIT_BYTES[unit])
        return str(values.parse_duration_ms(shown.value) // UNIT_MS[unit])
    except ValueError:
        kind = "size" if unit in UNIT_BYTES else "duration"
        raise InvalidArgument(f"{shown.name}={shown.value} is not a {kind} and cannot be shown in {unit}.") from None


def _known(conf: Configuration, key: str) -> str:
    """Return the canonical name of a property of the table, or of any other that is set."""
    from pyalluxio.conf import TABLE

    prop = TABLE.find(key)
    if prop is not None:
        return TABLE.successor(key) or prop.name
    if conf.is_set_by_user(key):
        return key
    near = TABLE.nearest(key)
    raise NotFound(f"{key} is not a known property." + (f" Did you mean {near}?" if near else ""))


def _here(conf: Configuration, key: str | None) -> Iterable[Shown]:
    entries = conf.as_properties() if key is None else [conf.entry(key)]
    return [Shown(entry.name, entry.value or "", entry.source) for entry in entries]
