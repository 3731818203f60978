"""The local cluster that a `process` command works on: that of `--dir`, or the one whose configuration is in force.

The start of the cluster in DIR prints `export ALLUXIO_CONF_DIR=DIR/conf` for using it.
"""

from __future__ import annotations

import os
from pathlib import Path

import click

from pyalluxio.cli.invocation import Invocation
from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local_cluster import LocalCluster

DEFAULT_FOLDER = "local"
# With its configuration in force these mean the whole cluster; it has no hosts, and its members have names.
WHOLE_TARGETS = ("local", "all")

folder_option = click.option("--dir", "folder", type=click.Path(path_type=Path), help="Folder of the local cluster.")


def selected(target: str, folder: Path | None) -> LocalCluster | None:
    """Return the local cluster that a command works on; None: the processes of this installation.

    Raises:  ConfigurationError: there is none in `folder`.  FailedPrecondition: `target` is a part of one.
    """
    if folder is not None:
        cluster = local_cluster.open_existing(folder.absolute())
        if cluster is None:
            raise ConfigurationError(f"{folder} holds no local cluster: name its folder with --dir.")
        return cluster
    cluster = None if target == "proxy" else in_force()  # a proxy can be added to a local cluster
    if cluster is not None and target not in WHOLE_TARGETS:
        require_none(f"is started and stopped as a whole: use `local` instead of `{target}`")
    return cluster


def in_force() -> LocalCluster | None:
    """Return the local cluster whose configuration is in force, if any."""
    conf = os.environ.get("ALLUXIO_CONF_DIR")
    return local_cluster.of_configuration(Path(conf).absolute()) if conf else None


def require_none(instead: str) -> None:
    """Refuse commands for this installation while the configuration in force belongs to a local cluster.

    The user means that cluster, but the command would format another journal.

    instead  the rest of the sentence: the reason, and what to do
    """
    cluster = in_force()
    if cluster is not None:
        raise FailedPrecondition(
            f"The configuration in force is that of the local cluster in {cluster.folder}, which {instead}. For this "
            "installation unset ALLUXIO_CONF_DIR."
        )


def journal_folder(invocation: Invocation) -> Path:
    """Return the journal that a command reads: this host's, or the first one of the local cluster that is in force."""
    cluster = in_force()
    if cluster is not None:
        return Path(cluster.properties_of(cluster.masters[0])["alluxio.master.journal.folder"])
    return Path(invocation.configuration("master").text("alluxio.master.journal.folder"))


def default_runs() -> bool:
    """Return whether any process runs of the cluster that `quickstart` creates in the current folder."""
    try:
        cluster = local_cluster.open_existing(Path(DEFAULT_FOLDER).absolute())
    except ConfigurationError:
        return False
    return cluster is not None and any(cluster.process_of(member).running() for member in cluster.members)
