"""Decides which installation a command means, if it starts, stops, formats or inspects the servers of this host.

One user may have three kinds on a host: an installation that is configured by hand, local clusters in folders, and the
cache of `up`. A command that guessed wrongly would report success for a journal that the user has never seen.

    ALLUXIO_CONF_DIR is set                          what it names: a local cluster, a cache, or an installation
    the installation is configured, or has run       that installation
    otherwise, this user has a cache on this host    that cache, running or not
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio import conf
from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.sources import Source
from pyalluxio.errors import AlluxioError, ConfigurationError

if TYPE_CHECKING:
    from pyalluxio.processes.local_cluster import LocalCluster
    from pyalluxio.processes.up.host_cache import HostCache

_ROLES = ("master", "worker", "proxy")
_JOURNAL, _METASTORE = "alluxio.master.journal.folder", "alluxio.master.metastore.dir"
_FOLDERS = (
    "alluxio.conf.dir",
    "alluxio.site.conf.dir",
    "alluxio.work.dir",
    "alluxio.worker.tieredstore.level0.dirs.path",
    _JOURNAL,
    _METASTORE,
)


@dataclass(frozen=True, slots=True)
class Meant:
    """What a command acts on; the installation by hand if both are None.

    named  the local cluster whose configuration is in force
    cache  the cache of `up`, which is a local cluster too, and may be the named one
    """

    named: LocalCluster | None = None
    cache: HostCache | None = None


def meant(overrides: Mapping[str, str]) -> Meant:
    """Return what a command with these properties means. Raises ConfigurationError: its folder is damaged."""
    if folder := os.environ.get("ALLUXIO_CONF_DIR"):
        return _named(Path(folder).absolute())
    if not Path(up_cluster.state_folder(os.environ, conf.Machine().user_home)).is_dir():
        return Meant()  # without the imports below
    from pyalluxio.processes.up import host_cache

    client, *servers = (conf.load(role, overrides=overrides, check=False) for role in ("client", *_ROLES))
    if any(map(_is_in_use, servers)):
        return Meant()
    try:
        cache = host_cache.used_by(client)
    except AlluxioError:
        if any(map(_names_masters, servers)):
            return Meant()
        raise
    if cache is None or any(host_cache.used_by(each) is None for each in servers if _names_masters(each)):
        return Meant()
    is_formatted = os.path.lexists(servers[0].text(_JOURNAL))
    return Meant() if is_formatted and is_put_away(cache) else Meant(cache=cache)


def is_put_away(cache: HostCache) -> bool:
    """Return whether a cache is private and stopped, as after a first try. It yields to a new installation."""
    return cache.share is None and not cache.is_up


def _named(conf_folder: Path) -> Meant:
    if conf_folder.name != "conf" or not os.path.lexists(conf_folder.parent / "cluster.json"):
        return Meant()
    from pyalluxio.processes import local_cluster

    cluster = local_cluster.of_configuration(conf_folder)
    if not (conf_folder.parent / local_cluster.UP_FILE).exists():
        return Meant(cluster)
    from pyalluxio.processes.up.host_cache import HostCache

    return Meant(cluster, HostCache.at(conf_folder.parent, print))


def _is_in_use(server: conf.Configuration) -> bool:
    """Return whether the installation has been given folders or settings for servers, or has run a server."""
    if any(map(server.is_set_by_user, _FOLDERS)):
        return True
    in_file = (key for key, setting in server.settings().items() if setting.source is Source.SITE_PROPERTY)
    if any(not key.startswith("alluxio.user.") for key in in_file) and not _names_masters(server):
        return True
    traces = (f"{server.text(_METASTORE)}/store", f"{server.text('alluxio.work.dir')}/run/{server.role}.pid")
    return any(map(os.path.lexists, traces))


def _names_masters(configuration: conf.Configuration) -> bool:
    try:
        return bool(master_rpc_addresses(configuration))
    except ConfigurationError:
        return False
