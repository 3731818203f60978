"""`alluxio fsadmin pathConf`: defaults of properties that clients use for a path."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio import path as paths
from pyalluxio.cli import forms
from pyalluxio.cli.forms import form_options
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup
from pyalluxio.cli.master_calls import ask

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

SERVICE = "alluxio.grpc.meta.MetaMasterConfigurationService"

group = LazyGroup("pathConf", "Manage the defaults of paths.", {})


@group.command("list", context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def list_command(invocation: Invocation, form: str) -> None:
    """List the paths that have defaults of their own.

    \b
    Example:
      alluxio fsadmin pathConf list
    """
    found = sorted(_paths(invocation))
    forms.show(form, found, lambda: found)


@group.command(context_settings=HELP_NAMES)
@click.option("--all", "-all", "every", is_flag=True, help="Include those inherited from folders above.")
@form_options()
@click.argument("path")
@click.pass_obj
def show(invocation: Invocation, path: str, every: bool, form: str) -> None:
    """Show the defaults of a path.

    \b
    Example:
      alluxio fsadmin pathConf show /logs
    """
    path = paths.parse_own(path)
    found = _paths(invocation)
    nearest_last = reversed(paths.upwards(path)) if every else [path]
    properties = dict(sorted({key: text for at in nearest_last for key, text in found.get(at, {}).items()}.items()))
    forms.show(form, properties, lambda: [f"{name}={value}" for name, value in properties.items()])


@group.command(context_settings=HELP_NAMES)
@click.option("--property", "-property", "settings", multiple=True, required=True, metavar="KEY=VALUE")
@click.argument("path")
@click.pass_obj
def add(invocation: Invocation, path: str, settings: tuple[str, ...]) -> None:
    """Set defaults of a path; its other defaults stay.

    \b
    Example:
      alluxio fsadmin pathConf add --property alluxio.user.file.writetype.default=THROUGH /logs
    """
    from pyalluxio.cli.fsadmin import properties_of
    from pyalluxio.wire.gen.meta_master_pb2 import SetPathConfigurationPRequest
    from pyalluxio.wire.methods import method

    request = SetPathConfigurationPRequest(path=paths.parse_own(path), properties=properties_of(settings))
    ask(invocation, lambda client: client.call(method(SERVICE, "SetPathConfiguration"), request))


@group.command(context_settings=HELP_NAMES)
@click.option("--keys", "-keys", metavar="KEY,...", help="Only these instead of all.")
@click.option("-R", "--recursive", is_flag=True, help="Also those of every path below.")
@click.argument("path")
@click.pass_obj
def remove(invocation: Invocation, path: str, keys: str | None, recursive: bool) -> None:
    """Remove defaults of a path.

    \b
    Example:
      alluxio fsadmin pathConf remove --keys alluxio.user.file.writetype.default /logs
    """
    from pyalluxio.wire.gen.meta_master_pb2 import RemovePathConfigurationPRequest
    from pyalluxio.wire.methods import method

    path = paths.parse_own(path)
    names = [name.strip() for name in (keys or "").split(",") if name.strip()]
    if keys is not None and not names:
        raise click.UsageError("--keys needs a property, or several with commas between them.")
    below = [each for each in _paths(invocation) if each.startswith(path.rstrip("/") + "/") and each != path]

    async def remove_defaults(client: MasterClient) -> None:
        for each in [path, *(below if recursive else ())]:
            request = RemovePathConfigurationPRequest(path=each, keys=names)
            await client.call(method(SERVICE, "RemovePathConfiguration"), request)

    ask(invocation, remove_defaults)


def _paths(invocation: Invocation) -> dict[str, dict[str, str]]:
    return ask(invocation, lambda client: client.advice(cluster=False, paths=True)).paths
