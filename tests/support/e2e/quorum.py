"""Three real masters on loopback, and what a client sees of them: which one serves, and how long none does."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.master.backup import restore
from pyalluxio.master.cluster import level_rise
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.methods import method
from tests.support.e2e.cluster import HOST, ServerProcess, master_process
from tests.support.ports import free_port
from tests.support.waiting import pace, until_answered, wait_until

MASTERS = 3
PROBE_INTERVAL_S = 0.005
# More unanswered probes of one master say nothing that these do not.
PROBES_MAX = 40
_STATUS = method("alluxio.grpc.file.FileSystemMasterClientService", "GetStatus")
QUICK_RECONNECT = (("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 100))


# A busy machine must not hold elections of its own in the middle of a test. That a leader died is seen at once all the
# same, by its connections.
PATIENT = {
    "alluxio.master.embedded.journal.election.timeout.min": "4s",
    "alluxio.master.embedded.journal.election.timeout.max": "6s",
}
# What the product has by itself, for tests that measure a fail-over.
AS_SHIPPED = {
    "alluxio.master.embedded.journal.election.timeout.min": "1s",
    "alluxio.master.embedded.journal.election.timeout.max": "2s",
}


@dataclass(slots=True)
class Quorum:
    """The masters of one cluster. `client` are the properties with which clients find it."""

    masters: list[ServerProcess]
    client: dict[str, str]

    def address(self, master: ServerProcess) -> str:
        return f"{HOST}:{master.properties['alluxio.master.rpc.port']}"

    @property
    def addresses(self) -> list[str]:
        return [self.address(master) for master in self.masters]

    async def leader(self, timeout_s: float = 60.0) -> ServerProcess:
        """Return the master that answers as the leader."""
        found: list[ServerProcess] = []

        async def is_found() -> bool:
            for master in self.masters:
                if master.is_running and await answers(self.address(master), Tls.named(self.client.get)):
                    found.append(master)
                    return True
            return False

        await until_answered(is_found, timeout_s, "a master that serves")
        return found[0]


@contextlib.contextmanager
def running(
    folder: Path,
    *,
    count: int = MASTERS,
    properties: Mapping[str, str] | None = None,
    source: Path | None = None,
) -> Iterator[Quorum]:
    """Format and start masters on free ports; stop them by process id at the end.

    properties   for the masters, over ours, which are `PATIENT`
    source       as in `ServerProcess`
    """
    (folder / "ufs").mkdir(parents=True)
    journals = [free_port() for _ in range(count)]
    members = ",".join(f"{HOST}:{port}" for port in journals)
    masters = []
    for number, port in enumerate(journals, start=1):
        _, process = master_process(folder, {**PATIENT, **(properties or {})})
        process.home, process.source = folder / f"master{number}", source
        process.properties |= {
            "alluxio.home": str(process.home),
            "alluxio.master.journal.folder": str(process.home / "journal"),
            "alluxio.master.metastore.dir": str(process.home / "metastore"),
            "alluxio.master.embedded.journal.port": str(port),
            "alluxio.master.embedded.journal.addresses": members,
        }
        format_journal(process.home / "journal")
        masters.append(process)
    rpc = ",".join(f"{HOST}:{master.properties['alluxio.master.rpc.port']}" for master in masters)
    for master in masters:
        master.properties["alluxio.master.rpc.addresses"] = rpc
    jobs = ",".join(f"{HOST}:{master.properties['alluxio.job.master.rpc.port']}" for master in masters)
    client = {
        "alluxio.master.rpc.addresses": rpc,
        "alluxio.job.master.rpc.addresses": jobs,
        "alluxio.security.login.username": "root",
    }
    certificates = {key: value for key, value in (properties or {}).items() if key.startswith("alluxio.network.tls.")}
    quorum = Quorum(masters, {**client, **certificates})
    try:
        for master in masters:
            master.spawn()
        for master in masters:
            master.wait_until_ready()
        given = masters[0].properties
        if source is None and given.get(level_rise.ENABLED) != "false" and restore.SOURCE not in given:
            # If a master has not replied before the leader serves, the level rises up to a second later.
            risen = "The feature level is now"
            wait_until(lambda: any(risen in each.log_text() for each in masters), 60, "the feature level")
        yield quorum
    finally:
        for master in masters:
            print(f"--- {master.home.name}\n{master.last_words(30)}")
            if master.is_running:
                master.kill()


async def answers(address: str, tls: Tls | None = None, timeout_s: float = 1.0) -> bool:
    """Say whether the master at an address serves clients now, by one call."""
    channel = Channel(address, ChannelOptions(user="root", tls=tls))
    try:
        await channel.unary(_STATUS, messages.GetStatusPRequest(path="/"), timeout_s)
    except AlluxioError:
        return False
    finally:
        await channel.close()
    return True


class Gap:
    """Asks every master for a status each 5 ms; measures for how long none answered."""

    def __init__(self) -> None:
        self._answered_s: list[float] = []

    def longest_s(self, since_s: float) -> float:
        """Return the longest time without an answer that ended after `since_s`."""
        times = sorted(self._answered_s)
        return max((later - earlier for earlier, later in itertools.pairwise(times) if later > since_s), default=0.0)

    @property
    def last_answer_s(self) -> float:
        return max(self._answered_s, default=0.0)

    async def ask(self, channel: Channel) -> None:
        try:
            await channel.unary(_STATUS, messages.GetStatusPRequest(path="/"), 1.0)
        except AlluxioError:
            return
        self._answered_s.append(time.monotonic())


@contextlib.asynccontextmanager
async def probing(addresses: Sequence[str]) -> AsyncIterator[Gap]:
    """Measure during the block."""
    gap = Gap()
    channels = [Channel(address, ChannelOptions(user="root", extra=QUICK_RECONNECT)) for address in addresses]
    asked: dict[str, set[asyncio.Task[None]]] = {channel.address: set() for channel in channels}

    async def probe() -> None:
        while True:
            for channel in channels:
                pending = asked[channel.address]
                if len(pending) < PROBES_MAX:
                    task = asyncio.create_task(gap.ask(channel))
                    pending.add(task)
                    task.add_done_callback(pending.discard)
            await pace(PROBE_INTERVAL_S)

    prober = asyncio.create_task(probe())
    try:
        yield gap
    finally:
        prober.cancel()
        await asyncio.gather(prober, *(task for tasks in asked.values() for task in tasks), return_exceptions=True)
        for channel in channels:
            await channel.close()
