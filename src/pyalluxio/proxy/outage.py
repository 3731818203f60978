"""Finds out whether a slow request waits for a cluster that is away.

S3 clients give up on a silent connection after 30 or 60 seconds, with an error that names no cause. A 503 explains
itself, and they repeat it. A fixed deadline would also end the requests that wait for a slow storage, or for their own
body. So a request that is still unanswered after `CHECK_AFTER_S` has the cluster checked, and ends only if that fails.
"""

from __future__ import annotations

import asyncio

from pyalluxio.client.masters.patience import DURATION
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.proxy.users import Users

CHECK_AFTER_S = 5.0
WAIT_S = 15.0  # much longer than a fail-over
POLL_S = 0.5
ASKED_MAX = 8  # workers at a time


class OutageCheck:
    """One check at a time, for all requests of a process."""

    def __init__(self, users: Users, conf: Configuration) -> None:
        self._users = users
        self._wait_s = conf.duration_ms(DURATION) / 1000 if conf.is_set_by_user(DURATION) else WAIT_S
        self._checking: asyncio.Future[str] | None = None

    async def failure(self) -> Unavailable | None:
        """Return None as soon as a master and a worker answer, or else the error for the request."""
        if self._checking is None or self._checking.done():
            self._checking = quiet_task(self._missing_role())
        if role := await shield(self._checking):
            return Unavailable(f"No {role} of the cache has answered for {self._wait_s:g} s: try again later.")
        return None

    async def _missing_role(self) -> str:
        role, master, answer_count = "master", None, 0
        try:
            async with asyncio.timeout(self._wait_s), self._users.client() as fs:
                master, answer_count = fs.context.master, fs.context.master.answer_count
                while True:
                    workers, role = await master.workers(with_usage=False), "worker"
                    asked = [
                        worker.address for worker in fs.context.chance.sample(workers, min(len(workers), ASKED_MAX))
                    ]
                    silent = fs.context.silent
                    if not silent.are_all_silent(asked) and not await silent.none_answers(asked):
                        return ""
                    await asyncio.sleep(POLL_S)
        except (TimeoutError, Unavailable):
            is_busy = role == "master" and master is not None and master.answer_count != answer_count
            return "" if is_busy else role
        except AlluxioError:  # a refusal is an answer
            return ""
