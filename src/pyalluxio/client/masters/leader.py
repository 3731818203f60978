"""Finding the leading master among one or more addresses.

The client asks each master for its service version, without authentication. The leader answers, a standby refuses at
once, and a dead or hung master costs a short timeout. All are asked concurrently unless
`alluxio.user.master.polling.concurrent` is false. A single configured address is assumed to lead, and checked only
after it has refused a call: by then it may be one of several.

The configured list may be older than the quorum. So the client follows a standby that names the leader, and if no
master in the list answers, it asks those that the last leader named. A host that left this cluster may serve another
one by now, so a master outside the list counts only if it reports the same cluster id as those in the list.

A round ends soon after the first master has answered: a hung master must not delay the next round, since another one
will become the leader. The request to the hung master stays open and counts in the next round.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.concurrency.retry import JITTER
from pyalluxio.concurrency.shielding import cancel_and_wait, quiet_task, shield
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE, masters_in
from pyalluxio.errors import (
    AlluxioError,
    NoLeader,
    NotLeader,
    PermissionDenied,
    Status,
    TlsRefused,
    Unavailable,
    Unreachable,
)

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.wire.client.channel import Channel, ChannelOptions

MASTERS_MAX = 32  # far beyond any quorum; a bound on what an answer can make a client do
ANSWER_CHARACTERS_MAX = 160

# The services whose version masters are asked for: those of the file system's, and of official job masters.
META_MASTER, JOB_MASTER = "META_MASTER_CLIENT_SERVICE", "JOB_MASTER_CLIENT_SERVICE"

# How long a round waits for the rest once a master has answered. The first round of all is patient: it is often the
# only one, and masters may be far apart.
FIRST_GRACE_S = 0.5
GRACE_S = 0.1

# A master that was just started is to be found soon; gRPC would wait up to a second before it connects again.
_PROBE_RECONNECT = (("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 200))
# An official master answers NOT_FOUND from its election until it has started its services.
_WHILE_STARTING = (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED, Status.NOT_FOUND)


class ClusterInfo(NamedTuple):
    """What a master reports about its cluster; empty from official masters."""

    cluster_id: str = ""
    masters: tuple[str, ...] = ()


class StandsBy(NotLeader):
    """A standby's answer: `leader` is the leading master, as far as it knows."""

    def __init__(self, leader: str, cluster: ClusterInfo) -> None:
        super().__init__(f"This master is a standby; ask {leader}, which leads.")
        self.leader = leader
        self.cluster = cluster


class KnownMasters:
    """The masters of one cluster: those in the list, and those that they named."""

    def __init__(self, listed: Sequence[str]) -> None:
        # Without duplicates: answers are kept by address.
        self.listed = tuple(dict.fromkeys(listed))
        self._named: tuple[str, ...] = ()
        self._cluster_id = ""

    def hear(self, address: str, cluster: ClusterInfo | None) -> bool:
        """Record a master's answer; return whether the master belongs to this cluster."""
        is_listed = address in self.listed
        if cluster is None or not cluster.cluster_id:
            return is_listed
        if is_listed:
            self._cluster_id = cluster.cluster_id  # a cluster that was formatted has another one
        elif cluster.cluster_id != self._cluster_id:
            return False
        self._named = cluster.masters[:MASTERS_MAX]
        return True

    def beyond(self, answers: Mapping[str, AlluxioError], *, no_master_answered: bool) -> list[str]:
        """Return further masters to ask after these answers: those that are not in the list."""
        leaders = [error.leader for error in answers.values() if isinstance(error, StandsBy)]
        candidates = self._named if no_master_answered else leaders[:MASTERS_MAX]
        return [each for each in dict.fromkeys(candidates) if each not in self.listed]


Probe = Callable[[str], Awaitable[ClusterInfo | None]]
Rest = Callable[[], Awaitable[None]]


class LeaderFinder:
    """The leading master's address, cached until a caller finds it wrong.

    `probe(address)` returns when the address leads and raises an AlluxioError when it does not, `StandsBy` when it
    knows who does. `rest()` is called when no more probes are expected for a while. Concurrent callers share
    one round. `list_file` has the current addresses of a quorum that may change, and is read before each round.
    """

    def __init__(
        self,
        addresses: Sequence[str],
        probe: Probe,
        *,
        rest: Rest | None = None,
        concurrent: bool = True,
        shuffle: bool = False,
        chance: random.Random | None = None,
        list_file: str | None = None,
    ) -> None:
        if not addresses:
            raise ValueError("A cluster has at least one master address.")
        self._known = KnownMasters(addresses)
        self.addresses = self._known.listed
        self._probe = probe
        self._rest = rest
        self._concurrent = concurrent
        self._shuffle = shuffle
        self._chance = chance or JITTER
        self._list_file = list_file
        self.is_only_one = len(self.addresses) == 1 and not list_file  # as far as is known
        self._leader: str | None = self.addresses[0] if self.is_only_one else None
        self.refusal: AlluxioError | None = None  # why the only master, which is called anyway, does not lead
        self._round: asyncio.Future[str] | None = None
        self._asked: dict[str, asyncio.Future[ClusterInfo | None]] = {}
        self._grace_s = FIRST_GRACE_S

    @classmethod
    def of(
        cls,
        configuration: Configuration,
        addresses: Sequence[str],
        options: ChannelOptions,
        service: str = META_MASTER,
    ) -> LeaderFinder:
        """Return a finder over `addresses` that asks real masters, with the deadlines of the configuration."""
        timeout_s = configuration.duration_ms("alluxio.user.master.polling.timeout") / 1000
        probe = version_probe(options, timeout_s, service)
        file = configuration.text_or_none(RPC_ADDRESSES_FILE)
        return cls(
            addresses,
            probe,
            rest=probe.rest,
            concurrent=configuration.boolean("alluxio.user.master.polling.concurrent"),
            shuffle=configuration.boolean("alluxio.user.rpc.shuffle.masters.enabled"),
            list_file=None if set(addresses).isdisjoint(masters_in(file)) else file,
        )

    async def leader(self) -> str:
        """Return the leader's address, asking the masters at most once; callers retry.

        Raises:   NoLeader: this round found none.  TlsRefused: all who answered want another certificate, or none.
                  PermissionDenied: they do not admit this client.
        """
        if self._leader is not None:
            return self._leader
        if self._round is None or self._round.done():
            self._round = quiet_task(self._ask_all())
        # Shielded: the round serves other callers too when this one is cancelled.
        return await shield(self._round)

    def forget(self, address: str, *, has_refused: bool = False) -> None:
        """Stop believing that `address` leads; the next caller asks again.

        has_refused  it answered that it does not lead; a single address stays the leader otherwise
        """
        if self._leader == address and (has_refused or not self.is_only_one):
            self._leader = None
            if self._round is not None and self._round.done():  # after `note_answer`, old replies may be left
                self._asked = {each: question for each, question in self._asked.items() if not question.done()}

    def note_answer(self, address: str) -> None:
        """Trust a suspected leader again, since it has answered a call. A busy one may take longer for a probe."""
        self._leader = self._leader or address

    def look_again(self) -> None:
        """Forget the leader; the next caller asks all masters."""
        if not self.is_only_one:
            self._leader = None

    async def is_still(self, address: str) -> bool | None:
        """Ask all masters whether `address` still leads. False: another master does. None: no leader was found.

        Updates the cached leader.
        """
        if self.is_only_one:
            return True
        self.forget(address)
        try:
            return await self.leader() == address
        except NoLeader:
            return None

    async def close(self) -> None:
        """Cancel the requests that are still open."""
        if self._round is not None and not self._round.done():
            self._round.cancel()
            await asyncio.wait([self._round])
        await self._settle()

    async def _ask_all(self) -> str:
        if listed := masters_in(self._list_file):
            self.addresses = self._known.listed = tuple(listed[:MASTERS_MAX])
        order = list(self.addresses)
        if self._shuffle:
            self._chance.shuffle(order)
        answers: dict[str, AlluxioError] = {}
        ask = self._ask_at_once if self._concurrent else self._ask_in_turn
        found = await ask(order, answers)
        self._grace_s = GRACE_S
        if found is None:
            # Only after the list, whose spelling of an address has priority.
            no_master_answered = all(map(is_unreachable, answers.values()))
            others = self._known.beyond(answers, no_master_answered=no_master_answered)
            found = await ask(others, answers) if others else None
        self.refusal = None
        awaits_named_leader = self._asked and any(isinstance(answer, StandsBy) for answer in answers.values())
        if found is None and self.is_only_one and not awaits_named_leader:
            found = self.addresses[0]
            if (answer := answers.get(found)) and answer.status in _WHILE_STARTING:
                self.refusal = _no_leader(self.addresses, answers)
        if found is None:
            raise _no_leader(self.addresses, answers)
        self.is_only_one = self.is_only_one and found in self.addresses
        self._leader = found
        await self._settle()
        return found

    async def _ask_in_turn(self, order: list[str], answers: dict[str, AlluxioError]) -> str | None:
        for address in order:
            try:
                cluster = await self._probe(address)
            except AlluxioError as error:
                self._take(address, error, answers)
            else:
                if self._is_found(address, cluster, answers):
                    return address
        return None

    async def _ask_at_once(self, order: list[str], answers: dict[str, AlluxioError]) -> str | None:
        for address in order:
            if address not in self._asked:
                self._asked[address] = quiet_task(self._probe(address))
        while self._asked:
            grace_s = self._grace_s if answers else None
            done, _ = await asyncio.wait(self._asked.values(), timeout=grace_s, return_when=asyncio.FIRST_COMPLETED)
            if not done:
                return None
            for address in [address for address, question in self._asked.items() if question in done]:
                question = self._asked.pop(address)
                error = question.exception()
                if error is None:
                    if self._is_found(address, question.result(), answers):
                        return address
                elif isinstance(error, AlluxioError):
                    self._take(address, error, answers)
                else:
                    raise error
        return None

    def _take(self, address: str, error: AlluxioError, answers: dict[str, AlluxioError]) -> None:
        """Record that a master does not lead."""
        answers[address] = error
        if isinstance(error, StandsBy):
            self._known.hear(address, error.cluster)

    def _is_found(self, address: str, cluster: ClusterInfo | None, answers: dict[str, AlluxioError]) -> bool:
        """Return whether a leading master belongs to this cluster."""
        if self._known.hear(address, cluster):
            return True
        answers[address] = Unavailable("It leads another cluster.")
        return False

    async def _settle(self) -> None:
        """Cancel the requests whose answers are no longer needed."""
        tasks = list(self._asked.values())
        self._asked.clear()
        await cancel_and_wait(*tasks)
        if self._rest is not None:
            await self._rest()


def _no_leader(addresses: Sequence[str], answers: dict[str, AlluxioError]) -> AlluxioError:
    refusals = [error for error in answers.values() if isinstance(error, (TlsRefused, PermissionDenied))]
    if refusals and all(is_unreachable(error) for error in answers.values() if error not in refusals):
        return refusals[0]

    def answer_of(address: str) -> str:
        return _brief(answers[address]) if address in answers else "no answer yet"

    is_silent = all(is_unreachable(error) for error in answers.values())
    text = "; ".join(f"{address}: {answer_of(address)}" for address in dict.fromkeys((*addresses, *answers)))
    return NoLeader(f"Cannot find the leading master. Asked {text}", is_silent, answers.values())


def _brief(error: AlluxioError) -> str:
    text = str(error).splitlines()[0] if str(error) else error.status.name
    return text if len(text) <= ANSWER_CHARACTERS_MAX else text[: ANSWER_CHARACTERS_MAX - 3] + "..."


def is_unreachable(error: AlluxioError) -> bool:
    """Say whether an error means that no server answered, as opposed to one that answered with a refusal."""
    if isinstance(error, NoLeader):
        return error.no_master_answered
    return isinstance(error, Unreachable) or error.status is Status.DEADLINE_EXCEEDED


class VersionProbe:
    """Asks as official clients do: getServiceVersion of a service, unauthenticated; and for the cluster.

    While a leader is looked for a master is asked many times a second, over one connection; `rest` hangs up.
    """

    def __init__(self, options: ChannelOptions, timeout_s: float, service: str) -> None:
        self._options = options
        self._timeout_s = timeout_s
        self._service = service
        self._channels: dict[str, Channel] = {}

    async def __call__(self, address: str) -> ClusterInfo:
        # Imported here: a command that only shows its help needs no gRPC.
        from pyalluxio.wire.client.channel import Channel
        from pyalluxio.wire.gen import version_pb2
        from pyalluxio.wire.methods import method

        channel = self._channels.get(address)
        if channel is None:
            options = self._options._replace(extra=(*self._options.extra, *_PROBE_RECONNECT))
            channel = self._channels[address] = Channel(address, options)
        rpc = method("alluxio.grpc.version.ServiceVersionClientService", "getServiceVersion")
        request = version_pb2.GetServiceVersionPRequest(serviceType=self._service, tellsOfCluster=True)
        response = await channel.unary(rpc, request, self._timeout_s, authenticated=False)
        cluster = ClusterInfo(response.clusterId, tuple(response.masters[:MASTERS_MAX]))
        if response.leader:
            raise StandsBy(response.leader, cluster)
        return cluster

    async def rest(self) -> None:
        channels = list(self._channels.values())
        self._channels.clear()
        for channel in channels:
            await channel.close()


def version_probe(options: ChannelOptions, timeout_s: float, service: str = META_MASTER) -> VersionProbe:
    """Return the probe for real masters; one question takes `timeout_s` at most."""
    return VersionProbe(options, timeout_s, service)
