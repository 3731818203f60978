"""Workers send the id of their cluster with each call, and masters check it.

A worker may reach another cluster's master at an address that it knows, since hosts and ports are reused. Block ids
begin at the same number in every cluster: that master would treat the blocks as those of its own files, and readers
would get wrong data without an error. Official masters and workers do not send an id, and are accepted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from pyalluxio.errors import FailedPrecondition
from pyalluxio.wire.server.handlers import Call, Handler, checked

HEADER = "alluxio-cluster-id"


def of_own_cluster(handlers: Iterable[Handler], cluster_id: Callable[[], str]) -> list[Handler]:
    """Return handlers that refuse calls of another cluster's workers; `cluster_id` is "" until there is a cluster."""

    async def check(request: Any, call: Call) -> None:
        theirs = dict(call.metadata).get(HEADER, "")
        own = cluster_id() if theirs else ""
        if own and theirs != own:
            raise FailedPrecondition(
                f"The blocks of this worker belong to cluster {theirs!s}, and this master to cluster {own}. Set the "
                "worker's own masters in alluxio.master.rpc.addresses, or delete its blocks: alluxio cache format."
            )

    return [checked(handler, check) for handler in handlers]
