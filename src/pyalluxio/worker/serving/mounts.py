"""The under storages of a serving process. The main process has their records, grants their limits, and counts.

S: mount id, user, whether bytes are meant, amount, whether it is urgent      M: a MountInfo if the amount is 0
"""

from __future__ import annotations

import pickle
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.obs.request_id import count_for
from pyalluxio.ufs.limits import REQUESTS, UNLIMITED, Limiter, limits_of, urgently
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.link import Exchange, Link
from pyalluxio.worker.ufs.ufs_mounts import MountInfo, UfsMounts

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

_COUNTERS = (REQUESTS, hedged_requests.TOTALS)


class _Question(NamedTuple):
    mount_id: int
    user: str = ""
    is_bytes: bool = False
    amount: int = 0
    is_urgent: bool = False


# --- in the main process --------------------------------------------------------------------------------------------


async def lend_mount(mounts: UfsMounts, payload: bytes) -> bytes:
    """Return the record of a mount, or wait for a part of one of its limits."""
    question: _Question = pickle.loads(payload)
    if not question.amount:
        return pickle.dumps(await mounts.record_of(question.mount_id))
    count_for(question.user)
    limiter = (await mounts.get(question.mount_id)).limiter
    take = partial(limiter.transfer, question.amount) if question.is_bytes else partial(limiter.request)
    await (urgently(take) if question.is_urgent else take())
    return pickle.dumps(None)


def add_request_counts(counts: dict[str, int]) -> None:
    """Count the result of `take_request_counts` for this process."""
    for counter in _COUNTERS:
        for name in counter.keys() & counts.keys():
            counter[name] += counts[name]


# --- in a serving process -------------------------------------------------------------------------------------------


def take_request_counts() -> dict[str, int]:
    """Return the requests and hedges that this process has sent to buckets since the last call."""
    counts = {name: count for counter in _COUNTERS for name, count in counter.items() if count}
    add_request_counts({name: -count for name, count in counts.items()})
    return counts


class BorrowedMounts(UfsMounts):
    """Mounts whose records and limits are those of the main process."""

    def __init__(self, link: Link, conf: Configuration | None) -> None:
        super().__init__(lambda mount_id: _ask(link, _Question(mount_id)), conf)
        self._link = link

    def _limiter(self, mount_id: int, info: MountInfo) -> Limiter:
        if self._conf is None:
            return UNLIMITED
        requests_per_s, bytes_per_s, _ = limits_of(info.properties, self._conf)
        return Limiter(
            [_BorrowedAllowance(self._link, mount_id, False)] if requests_per_s else [],
            [_BorrowedAllowance(self._link, mount_id, True)] if bytes_per_s else [],
            mount_id,
        )


class _BorrowedAllowance(NamedTuple):
    link: Link
    mount_id: int
    is_bytes: bool

    def spend(self, amount: int) -> None:
        _begin(self.link, _Question(self.mount_id, "", self.is_bytes, amount, is_urgent=True)).close(cancels=False)

    async def take(self, user: str, amount: int) -> None:
        await _ask(self.link, _Question(self.mount_id, user, self.is_bytes, amount))


def _begin(link: Link, question: _Question) -> Exchange:
    exchange = link.begin(messages.opening(messages.MOUNT, Call(ANONYMOUS)))
    exchange.post(pickle.dumps(question))
    return exchange


async def _ask(link: Link, question: _Question) -> Any:
    with closing(_begin(link, question)) as exchange:
        reply = await exchange.receive()
        assert reply is not None, "the main process replies or fails"
        return pickle.loads(reply.payload)
