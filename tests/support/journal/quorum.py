"""Several members in one process: real threads, real files, and a network that the test can cut."""

from __future__ import annotations

import asyncio
import os
import random
import threading
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from pyalluxio.ids import Index
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.journal.node import CommittedEntry, EntryKind, JournalNode, JournalOptions, LogPosition, Role, RoleChange
from pyalluxio.journal.transport.interface import Receiver
from pyalluxio.raft.messages import NO_INDEX, NO_TERM, Configuration, Message, Peer, PeerId
from tests.support.clocks import RunningClock
from tests.support.waiting import until

# So patient that a busy machine holds no elections of its own. That a leader left is noticed at once all the same.
OPTIONS = JournalOptions(
    free_space_min_bytes=0,
    election_timeout_min_ms=4_000,
    election_timeout_max_ms=8_000,
    join_timeout_s=30,
    watchdog_s=20,
)
FIRST_TICKS = 15


class FirstIsQuick(random.Random):
    """Chance that lets a new quorum elect soon, one member a little before the next."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self._first: int | None = (number + 1) * FIRST_TICKS

    def randint(self, a: int, b: int) -> int:
        first, self._first = self._first, None
        return super().randint(a, b) if first is None else first


def address_of(number: int) -> str:
    return f"m{number}:19200"


class LocalNetwork:
    """Hands messages over in the sender's thread; what is cut off is lost, and reported as transports report it."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.receivers: dict[PeerId, Receiver] = {}
        self.cut: set[tuple[PeerId, PeerId]] = set()
        self.is_silent_cut = False

    def partition(self, *groups: Sequence[int]) -> None:
        """Let only members of one group talk to each other."""
        ids = [[Peer.at(address_of(number)).id for number in group] for group in groups]
        self.cut = {(a, b) for one in ids for other in ids if one is not other for a in one for b in other}
        for a, b in self.cut:
            if b in self.receivers:
                self.receivers[b].streams_closed(a)

    def heal(self) -> None:
        self.cut = set()


class LocalTransport:
    """One member's end of a `LocalNetwork`."""

    def __init__(self, network: LocalNetwork, id_: PeerId) -> None:
        self._network = network
        self._id = id_
        self._receiver: Receiver | None = None
        self._is_dead = False
        self.peers: tuple[Peer, ...] = ()

    def start(self, receiver: Receiver) -> None:
        self._receiver = receiver
        with self._network.lock:
            self._network.receivers[self._id] = receiver

    def set_peers(self, peers: Sequence[Peer]) -> None:
        self.peers = tuple(peers)

    def send(self, messages: Sequence[Message]) -> None:
        assert self._receiver is not None
        for message in messages:
            if self._is_dead:
                return
            to = self._network.receivers.get(message.to)
            if to is None or (self._id, message.to) in self._network.cut:
                self._receiver.unreachable(message.to)
            else:
                to.received(message)

    def stop(self, timeout_s: float) -> None:
        """Leave; the other members notice that the streams ended."""
        with self._network.lock:
            if self._network.receivers.get(self._id) is not self._receiver or self._receiver is None:
                return
            del self._network.receivers[self._id]
            others = list(self._network.receivers.values())
        for other in others:
            other.streams_closed(self._id)

    def die(self) -> None:
        """Send and receive nothing more, as when the kernel closes the sockets of a killed process."""
        self._is_dead = True
        self.stop(0)


class Member:
    """A node with a state machine that remembers everything, and survives restarts of the node."""

    def __init__(self, quorum: Quorum, number: int, addresses: Sequence[str]) -> None:
        self.quorum = quorum
        self.number = number
        self.address = address_of(number)
        self.id = Peer.at(self.address).id
        self.addresses = list(addresses)
        self.folder = quorum.folder / f"m{number}"
        self.entries: list[CommittedEntry] = []
        self.roles: list[RoleChange] = []
        self.wanted: LogPosition | None = None
        self.failure: BaseException | None = None
        self.is_running = False
        self.node: JournalNode
        self.transport: LocalTransport

    def start(self, *, may_join: bool = False, options: JournalOptions | None = None) -> Member:
        self.transport = LocalTransport(self.quorum.network, self.id)
        self.node = JournalNode.open(
            self.folder,
            self_address=self.address,
            peers=self.addresses,
            transport=self.transport,
            options=options or self.quorum.options,
            may_join=may_join,
            clock=self.quorum.clock,
            rng=FirstIsQuick(self.number),
        )
        self.roles.clear()
        self.is_running = True
        self.node.start(
            asyncio.get_running_loop(),
            self._committed,
            self.roles.append,
            self._failed,
            applied_index=self.applied_index,
            applied_term=self.entries[-1].term if self.entries else NO_TERM,
            on_snapshot_wanted=self._snapshot_wanted,
        )
        return self

    async def stop(self) -> None:
        if self.is_running:
            self.is_running = False
            await self.node.stop()

    async def kill(self) -> None:
        """End in the middle of the work: the others get no further message, and the state in memory is lost."""
        self.transport.die()
        await self.stop()  # a thread cannot be killed, but this one can no longer affect the quorum
        self.entries.clear()

    async def restart(self, **how: bool) -> Member:
        await self.stop()
        return self.start(**how)

    @property
    def current(self) -> Path:
        return JournalFolder(self.folder).current

    @property
    def applied_index(self) -> Index:
        return self.entries[-1].index if self.entries else NO_INDEX

    @property
    def leads(self) -> bool:
        return self.is_running and bool(self.roles) and self.roles[-1].role is Role.LEADER

    @property
    def data(self) -> list[bytes]:
        return [entry.data for entry in self.entries if entry.kind is EntryKind.DATA]

    async def propose(self, data: bytes) -> LogPosition:
        return await asyncio.wait_for(self.node.propose(data), 10)

    def snapshot(self) -> tuple[LogPosition, Configuration, list[CommittedEntry]]:
        """Return the state as others may fetch it."""
        members = [entry.configuration for entry in self.entries if entry.configuration is not None]
        return self.entries[-1].position, members[-1], list(self.entries)

    def _committed(self, entries: list[CommittedEntry]) -> None:
        assert entries[0].index == self.applied_index + 1, "in index order, each once"
        self.entries += entries
        self.node.applied(entries[-1].index)

    def _snapshot_wanted(self, position: LogPosition) -> None:
        self.wanted = position

    def _failed(self, error: BaseException) -> None:
        self.failure = error


class SyncedFiles:
    """Remembers the content of each file at its last fsync, which is all that a power cut is sure to leave."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._contents: dict[int, bytes] = {}  # by inode, since files are renamed after their fsync
        self._has_power = True
        for name in ("fsync", "fdatasync"):
            monkeypatch.setattr(os, name, partial(self._sync, getattr(os, name)))

    def _sync(self, real: Callable[[int], None], descriptor: int) -> None:
        file = Path(f"/proc/self/fd/{descriptor}")
        if self._has_power and file.is_file():
            self._contents[file.stat().st_ino] = file.read_bytes()
        real(descriptor)

    async def cut_power(self, members: Sequence[Member]) -> None:
        """Kill the members at the same instant, and take from their files what was not synced."""
        for member in members:
            member.transport.die()
        self._has_power = False
        for member in members:
            await member.kill()
            for file in filter(Path.is_file, member.folder.rglob("*")):
                file.write_bytes(self._contents.get(file.stat().st_ino, b""))
        self._has_power = True


class Quorum:
    """Members 1 to `size`, freshly formatted, and later ones."""

    def __init__(self, folder: Path, size: int = 3, options: JournalOptions = OPTIONS) -> None:
        self.folder = folder
        self.options = options
        self.network = LocalNetwork()
        self.clock = RunningClock()  # to a leader, a pause of the machine would look like a lost majority
        self.members: dict[int, Member] = {}
        addresses = [address_of(number) for number in range(1, size + 1)]
        for number in range(1, size + 1):
            self.add(number, addresses)

    def add(self, number: int, addresses: Sequence[str], *, is_formatted: bool = True) -> Member:
        member = self.members[number] = Member(self, number, addresses)
        if is_formatted:
            format_journal(member.folder)
        return member

    async def __aenter__(self) -> Quorum:
        return self

    async def __aexit__(self, *error: object) -> None:
        for member in self.members.values():
            await member.stop()
        self.clock.stop()

    def start(self) -> Quorum:
        for member in self.members.values():
            member.start()
        return self

    @property
    def running(self) -> list[Member]:
        return [member for member in self.members.values() if member.is_running]

    def leader_or_none(self) -> Member | None:
        leaders = [member for member in self.running if member.leads]
        return max(leaders, key=lambda member: member.roles[-1].term, default=None)

    async def leader(self, *, other_than: Member | None = None) -> Member:
        """Wait for a leader that takes writes."""

        def leads() -> bool:
            leader = self.leader_or_none()
            if leader is None or leader is other_than:
                return False
            first = leader.roles[-1].term_first_index
            return first is not None and leader.applied_index >= first

        await until(leads, what="a leader")
        leader = self.leader_or_none()
        assert leader is not None
        return leader

    def followers(self) -> list[Member]:
        leader = self.leader_or_none()
        return [member for member in self.running if member is not leader]

    async def agree(self, *data: bytes) -> None:
        """Wait until all that run hold the same entries, `data` at their end."""

        def equal() -> bool:
            logs = [member.data for member in self.running]
            return all(log == logs[0] for log in logs) and logs[0][-len(data) or len(logs[0]) :] == list(data)

        await until(equal, what="agreement")

    def with_options(self, **changes: object) -> Quorum:
        self.options = replace(self.options, **changes)  # type: ignore[arg-type]
        return self
