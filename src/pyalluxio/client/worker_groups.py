"""Workers that divide the cache of one large host among them; pure.

Such a *group* exists only to use more cores. Its workers have the same disk and fail together, so a second copy of a
block among them would protect nothing. Whatever counts or places replicas therefore treats a group as one *site*. Any
other worker is a site by itself, also beside others on its host: its operator has chosen that layout.

A worker names its group in an additional tier of its locality. Masters of all releases pass that on unchanged.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress, WorkerInfo

ENABLED: Final = "alluxio.worker.group.enabled"
TIER: Final = "worker-group"


def group_in(message: Any) -> str:
    """Return the group in a WorkerNetAddress; "" for a worker without one."""
    return next((str(tier.value) for tier in message.tieredIdentity.tiers if tier.tierName == TIER), "")


def site_of(address: WorkerAddress) -> str | WorkerAddress:
    """Return what is equal for the workers of a group, and differs for all others."""
    return dict(address.tiers).get(TIER) or address


def at_sites_of(holders: Collection[WorkerAddress], workers: Iterable[WorkerInfo]) -> set[WorkerAddress]:
    """Return the workers that should get no further replica of a block: its holders, and the rest of their groups."""
    if not holders:
        return set()
    sites = set(map(site_of, holders))
    return {*holders, *(worker.address for worker in workers if site_of(worker.address) in sites)}
