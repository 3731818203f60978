"""The top of the first page under `alluxio up`: which storages are cached, and where programs read them."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views.mounts import MountRow, mounts
from pyalluxio.web.views.slices import Slice
from pyalluxio.wire.key_folders import BOOKKEEPING

_SET_BY_UP = ("alluxio.master.mount.table.root.readonly", "alluxio.master.mount.in.readonly.enabled")


class HostCacheView(Struct, frozen=True):
    """`storages` are the user's mounts, without the two that `up` needs for itself."""

    title: str
    endpoint: str
    storages: Slice[MountRow]


def host_cache(facts: MasterFacts, rows_max: int) -> HostCacheView | None:
    """Return the view if the cluster is set up as `up` does it: one master with a proxy, and a root only for mounts."""
    conf = facts.conf
    has_proxy = conf.text_or_none("alluxio.proxy.web.hostname") == facts.host
    if not (has_proxy and len(facts.rpc_addresses) <= 1 and all(map(conf.boolean, _SET_BY_UP))):
        return None
    of_user = [mount for mount in facts.mounts if mount.path not in ("/", f"/{BOOKKEEPING}")]
    storages = mounts(of_user, facts.spaces, rows_max=rows_max)
    return HostCacheView(
        title=f"Cache of {storages.rows[0].ufs_uri if storages.total == 1 else f'{storages.total:,} storages'}",
        endpoint=f"http://{facts.host}:{conf.integer('alluxio.proxy.web.port')}",
        storages=storages,
    )
