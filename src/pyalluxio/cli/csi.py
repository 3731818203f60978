"""`alluxio csi`: the three processes of the CSI driver, as the Helm chart starts them."""

from __future__ import annotations

import asyncio
import os
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import click

from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.csi.server import Services

group = LazyGroup(
    "csi",
    "Run the CSI driver, which gives pods of Kubernetes folders of the cluster. The Helm chart installs it.",
    {
        "controller": Place("pyalluxio.cli.csi:controller", "Create and delete the folders of dynamic volumes"),
        "mounter": Place("pyalluxio.cli.csi:mounter", "Run the mounts of one node"),
        "node": Place("pyalluxio.cli.csi:node", "Answer the kubelet of one node"),
    },
)


def _socket(_: click.Context, __: click.Parameter, text: str) -> str:
    path = re.sub(r"^unix:(//)?", "", text)
    if not path.startswith("/"):
        raise click.BadParameter(f"{text!r} is not a Unix socket; write /path or unix:///path.")
    return path


def _driver_name(_: click.Context, __: click.Parameter, text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?", text):
        raise click.BadParameter(f"{text!r} is not a domain name of at most 63 characters.")
    return text


_endpoint_option = click.option(
    "--endpoint", required=True, metavar="SOCKET", callback=_socket, help="The Unix socket to listen on."
)
_name_option = click.option(
    "--name", default="csi.pyalluxio", show_default=True, callback=_driver_name, help="The name of the CSIDriver."
)


@click.command("controller", context_settings=HELP_NAMES)
@_endpoint_option
@_name_option
@click.pass_obj
def controller(invocation: Invocation, endpoint: str, name: str) -> None:
    """Serve the Identity and Controller services. In a secure cluster this has to log in as a superuser.

    \b
    Example:
      alluxio csi controller --endpoint /csi/csi.sock
    """
    from pyalluxio.csi.controller import Controller
    from pyalluxio.csi.server import identity

    _serve(invocation, "controller", endpoint, lambda conf: {**identity(name), **Controller(conf).services()})


@click.command("node", context_settings=HELP_NAMES)
@_endpoint_option
@_name_option
@click.option("--node-id", required=True, metavar="NAME", help="The name of this node in Kubernetes.")
@click.option("--mounter", "mounter_socket", required=True, metavar="SOCKET", callback=_socket, help="Its endpoint.")
@click.option("--audience", default="", help="Pods log in with their service account's token for this audience.")
@click.pass_obj
def node(invocation: Invocation, endpoint: str, name: str, node_id: str, mounter_socket: str, audience: str) -> None:
    """Serve the Identity and Node services. Mounts belong to the mounter, so this can be restarted at any time.

    \b
    Example:
      alluxio csi node --endpoint /csi/csi.sock --mounter /csi/mounter.sock --node-id node-1
    """
    from pyalluxio.csi.node import Node
    from pyalluxio.csi.server import identity

    services = {**identity(name), **Node(node_id, mounter_socket, audience).services()}
    _serve(invocation, "node", endpoint, lambda _: services)


@click.command("mounter", context_settings=HELP_NAMES)
@_endpoint_option
@click.option("--state", required=True, metavar="FOLDER", help="A private folder for the mounts and their tokens.")
@click.pass_obj
def mounter(invocation: Invocation, endpoint: str, state: str) -> None:
    """Mount volumes for the node service, as root.

    \b
    Example:
      alluxio csi mounter --endpoint /csi/mounter.sock --state /run/alluxio-csi
    """
    from pyalluxio.csi.mounter import Mounter
    from pyalluxio.fuse.kernel import device
    from pyalluxio.processes.local import handover

    device.require_fuse()
    os.environ.update(handover.environment_of(invocation.overrides))  # for the mounts
    _serve(invocation, "mounter", endpoint, lambda conf: Mounter(conf, Path(state)).services())


def _serve(invocation: Invocation, part: str, endpoint: str, services: Callable[[Configuration], Services]) -> NoReturn:
    from pyalluxio.conf import text_file
    from pyalluxio.csi import server
    from pyalluxio.obs import log, standard_output
    from pyalluxio.obs.request_id import current_request
    from pyalluxio.processes import installation

    conf = invocation.configuration()
    settings = log.read_settings(Path(conf.text("alluxio.conf.dir")) / "log.properties", text_file.read_lines)
    log.to_file(Path(conf.text("alluxio.logs.dir")), f"csi-{part}", settings, installation.secrets_of(conf))
    standard_output.copy_log_if_wanted()
    current_request.set(None)
    # Not uvloop: it starts programs by a fork, which gRPC does not tolerate.
    asyncio.run(server.serve(endpoint, services(conf)))
    sys.exit(0)
