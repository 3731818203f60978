"""Brings a setting that was given to `up` on one master to all hosts of a shared cache.

The leader journals it (`master/ops/cache_settings.py`), and each host keeps a copy of all such settings, which
`share/upkeep.py` renews. Programs that start read that copy, and the endpoint and the mounts follow it
(`share/live_settings.py`). The servers would have to be restarted, so they wait for the host's next `up`.

A host also records what it has adopted, and adopts only changes. So an option that is given on a worker stays in force
there, until the cache changes that setting again.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from functools import partial
from typing import NamedTuple

from pyalluxio.conf import up_cluster
from pyalluxio.conf.up_cluster import ADOPTED_SETTINGS, CACHE_SETTINGS
from pyalluxio.errors import AlluxioError
from pyalluxio.processes import local_cluster
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.settings import MASTER
from pyalluxio.processes.up import shared_cluster
from pyalluxio.processes.up.host_cache import ANSWER_TIMEOUT_S, HostCache


class Update(NamedTuple):
    """All settings of the cache, and those among them that a host has yet to adopt."""

    whole: dict[str, str]
    pending: dict[str, str]


def fetch(cache: HostCache) -> Update:
    """Return the leader's settings; without a leader, those that this host has last heard of."""
    if cache.share is None:
        return Update({}, {})
    whole = up_cluster.read_settings(str(cache.folder), CACHE_SETTINGS)
    with contextlib.suppress(AlluxioError):
        shared_cluster.masters(cache.existing, 0.0)
        reply = cache.call(partial(shared_cluster.ask, name="GetSettings"), ANSWER_TIMEOUT_S)
        whole = settings.passed_on(reply.properties, cache.share.role)
    return Update(whole, up_cluster.not_adopted(str(cache.folder), whole))


def record(cache: HostCache, update: Update) -> None:
    """Note that this host has been started with these settings."""
    for file in (CACHE_SETTINGS, ADOPTED_SETTINGS) if update.whole else ():
        settings.write_settings(cache.folder, file, update.whole)
    if update.pending:
        cache.report(f"This host has adopted the cache's settings: {_listed(update.pending)}.")


def publish(cache: HostCache, given: Mapping[str, str]) -> None:
    """Pass on the properties with which a master has just been started, apart from those of one host."""
    common = settings.passed_on(local_cluster.worth_keeping(given), MASTER)
    if cache.share is None or not common:
        return
    if cache.share.role != MASTER:
        cache.report(f"Only this host has {_listed(common)}. For all hosts, run `alluxio up` with that on a master.")
        return
    cache.call(partial(shared_cluster.ask, name="ChangeSettings", properties=common))
    for file in (CACHE_SETTINGS, ADOPTED_SETTINGS):
        settings.write_settings(cache.folder, file, up_cluster.read_settings(str(cache.folder), file) | common)
    cache.report(
        f"The whole cache now has {_listed(common)}. On other hosts, new programs, the endpoint and mounted folders "
        "use that within seconds; servers after `alluxio up` there."
    )


def _listed(properties: Mapping[str, str]) -> str:
    return ", ".join(f"{key}={value}" for key, value in sorted(properties.items()))
