"""What the commands for servers do with a local cluster or the cache of `up`; `processes/meant.py` finds these.

The start of the cluster in DIR prints `export ALLUXIO_CONF_DIR=DIR/conf` for using it.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.invocation import Invocation
from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local_cluster import LocalCluster, Member
from pyalluxio.processes.meant import is_put_away

if TYPE_CHECKING:
    from pyalluxio.processes.up.host_cache import HostCache

DEFAULT_FOLDER = "local"
# With its configuration in force these mean the whole cluster; it has no hosts, and its members have names.
WHOLE_TARGETS = ("local", "all")

folder_option = click.option("--dir", "folder", type=click.Path(path_type=Path), help="Folder of the local cluster.")


def selected(invocation: Invocation, target: str, folder: Path | None, of_up: str | None) -> LocalCluster | None:
    """Return the local cluster that a command works on; None: the processes of this installation.

    of_up  as for `require_by_hand`; None: the command is not refused for the cache of `up`

    Raises:  ConfigurationError: there is none in `folder`.  FailedPrecondition: `target` is a part of one.
    """
    if folder is not None:
        cluster = local_cluster.open_existing(folder.absolute())
        if cluster is None:
            raise ConfigurationError(f"{folder} holds no local cluster: name its folder with --dir.")
        return cluster
    if (cluster := invocation.meant().named) is not None:
        if target == "proxy":  # a proxy can be added to a local cluster
            return None
        if target in WHOLE_TARGETS:
            return cluster
    require_by_hand(invocation, of_up, f"is started and stopped as a whole: use `local` instead of `{target}`")
    return None


def require_by_hand(invocation: Invocation, of_up: str | None, of_local: str = "", *, prepares: bool = False) -> None:
    """Refuse a command for an installation by hand if the user means something else: it would act on other folders.

    of_up, of_local  the rest of the sentence for the cache of `up`, and for a local cluster: what to do instead.
                     Without one, the command goes on.
    prepares         the command is a first step of a new installation
    """
    meant = invocation.meant()
    if meant.cache is not None and of_up:
        if not (prepares and meant.named is None and is_put_away(meant.cache)):
            raise refusal(invocation, meant.cache, of_up)
        click.echo(
            f"This prepares an installation by hand, and not the cache of `up` in {meant.cache.folder}.", err=True
        )
    elif meant.named is not None and of_local:
        raise FailedPrecondition(
            f"The configuration in force is that of the local cluster in {meant.named.folder}, which {of_local}. For "
            "this installation unset ALLUXIO_CONF_DIR."
        )


def refusal(invocation: Invocation, cache: HostCache, instead: str) -> FailedPrecondition:
    """Return the error of a command that does not apply to the cache of `up`."""
    first = "unset ALLUXIO_CONF_DIR" if invocation.meant().named else "run `alluxio init bootstrap-conf HOST`"
    return FailedPrecondition(
        f"Nothing was done: the cache of `up` in {cache.folder} {instead}. For an installation by hand, first {first}."
    )


def member_of(cluster: LocalCluster, role: str) -> Member:
    """Return a folder's first master or worker. Raises FailedPrecondition: this host of a shared cache has none."""
    for member in cluster.members:
        if member.role == role:
            return member
    raise FailedPrecondition(
        f"This host of the shared cache has no {role}: run this on a host that has one. `alluxio status` names them."
    )


def journal_folder(invocation: Invocation) -> Path:
    """Return the journal that a command reads: this host's, or the first one of a local cluster."""
    meant, key = invocation.meant(), "alluxio.master.journal.folder"
    if (cluster := meant.named if meant.cache is None else meant.cache.existing) is not None:
        return Path(cluster.properties_of(member_of(cluster, "master"))[key])
    return Path(invocation.configuration("master").text(key))


def default_runs() -> bool:
    """Return whether any process runs of the cluster that `quickstart` creates in the current folder."""
    try:
        cluster = local_cluster.open_existing(Path(DEFAULT_FOLDER).absolute())
    except ConfigurationError:
        return False
    return cluster is not None and any(cluster.process_of(member).running() for member in cluster.members)
