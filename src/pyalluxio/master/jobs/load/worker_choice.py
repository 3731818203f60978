"""Which workers take part in a job: those that the user has named, without those that the user has excluded."""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio.master.blocks.workers import Worker
from pyalluxio.master.jobs.job import JobRequest


class WorkerChoice:
    """The choice of one job; hosts and localities are compared without regard to case."""

    def __init__(self, request: JobRequest) -> None:
        self._hosts = _folded(request.hosts)
        self._localities = _folded(request.localities)
        self._excluded = _folded(request.excluded_hosts)
        self._excluded_localities = _folded(request.excluded_localities)

    @property
    def text(self) -> str:
        """Return a relative clause for messages, with a space after it; "" if every worker takes part."""
        return "that the job may use " if any(self._all()) else ""

    @property
    def takes_all(self) -> bool:
        return not any(self._all())

    def _all(self) -> tuple[frozenset[str], ...]:
        return self._hosts, self._localities, self._excluded, self._excluded_localities

    def suits(self, worker: Worker) -> bool:
        """Return whether a worker takes part."""
        if self.takes_all:
            return True
        message = worker.address.message
        host, localities = message.host.casefold(), _folded(tier.value for tier in message.tieredIdentity.tiers)
        if host in self._excluded or localities & self._excluded_localities:
            return False
        if not self._hosts and not self._localities:
            return True
        return host in self._hosts or bool(localities & self._localities)


def _folded(names: Iterable[str]) -> frozenset[str]:
    return frozenset(name.casefold() for name in names)
