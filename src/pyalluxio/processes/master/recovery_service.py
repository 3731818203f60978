"""`RecoveryService`: the masters of a shared cache compare their recoveries; `share/recovery_record.py` says why.

A master asks the others before it opens its journal, and later whenever it does not follow another one. A leader also
calls the former masters, which may not know its address. The word of a master that was revoked counts neither in a call
nor in an answer: its owner may force a quorum there, not knowing that the cache runs.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from pyalluxio.client.masters.leader import MASTERS_MAX
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE, RPC_PORT, masters_in, own_host, split
from pyalluxio.errors import AccessDenied, AlluxioError, JournalCorrupt, RemovedFromQuorum
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.meta_file import MetaFiles
from pyalluxio.master.master import Master
from pyalluxio.processes.setup import force_quorum
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.host_certificate import MASTER_NAME
from pyalluxio.processes.share.recovery_record import RecoveryRecord
from pyalluxio.wire.auth.callers import certificate_of, names_of
from pyalluxio.wire.auth.credentials import parse_serial
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.recovery_pb2 import Quorum
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

SERVICE: Final = "pyalluxio.recovery.RecoveryService"
INTERVAL_S: Final = 3.0
ANSWER_TIMEOUT_S: Final = 2.0


class OwnRecovery:
    """This master's record, which it compares with those of others. Raises RemovedFromQuorum once it is replaced."""

    def __init__(self, conf: Configuration, tls: Tls | None) -> None:
        self._conf = conf
        self._journal = Path(conf.text("alluxio.master.journal.folder"))
        self._masters_file = conf.text(RPC_ADDRESSES_FILE)
        self._port = conf.integer(RPC_PORT)
        self._address = f"{own_host(conf)}:{self._port}"
        # Only a master's word counts: a worker may have got the address of a former one.
        only_masters = (("grpc.ssl_target_name_override", MASTER_NAME),)
        self._options = ChannelOptions(tls=tls, direct_calls=False, extra=only_masters)
        self._writing = asyncio.Lock()
        self.record = RecoveryRecord.read(self._journal)

    async def check_before_start(self) -> None:
        """Ask the masters that the journal and the host know, while this one can neither vote nor lead."""
        self._refuse_if_replaced()
        known = [*self._stored_members(), *masters_in(self._masters_file)]
        await self.compare(known, Quorum(), lambda serial: serial in force_quorum.revoked_serials(self._conf))

    async def compare(self, addresses: Iterable[str], own: Quorum, is_revoked: Callable[[str], bool]) -> None:
        """Exchange quorums with these masters, and with those that they name."""
        member, asked, waiting = self.member(), {self._address}, set(addresses)
        while (waiting := waiting - asked) and len(asked) < 2 * MASTERS_MAX:
            asked |= waiting
            answers = await asyncio.gather(*(self._ask(each, own, is_revoked) for each in waiting))
            for answer in answers:
                await self.hear(answer, member)
            later = (each for each in answers if each.recovered_ms > self.record.recovered_ms)
            waiting = {address for each in later for address in each.masters[:MASTERS_MAX]}

    async def _ask(self, address: str, own: Quorum, is_revoked: Callable[[str], bool]) -> Quorum:
        with contextlib.suppress(AlluxioError, OSError):  # it is down, of an older version, or of another cache
            async with Channel(address, self._options) as channel:
                rpc = method(SERVICE, "CompareQuorums")
                answer: Quorum = await channel.unary(rpc, own, ANSWER_TIMEOUT_S, authenticated=False)
            if answer.recovered_ms <= self.record.recovered_ms or not is_revoked(await self._serial_at(address)):
                return answer
        return Quorum()

    async def _serial_at(self, address: str) -> str:
        """Return the serial number of a master's certificate, which gRPC does not show to a client. Raises OSError."""
        assert self._options.tls is not None, "a shared cache is secure"
        context = await asyncio.to_thread(client_context, self._options.tls)
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            _, writer = await asyncio.open_connection(*split(address), ssl=context, server_hostname=MASTER_NAME)
        try:
            return parse_serial(writer.get_extra_info("peercert")["serialNumber"])
        finally:
            writer.transport.abort()

    async def hear(self, other: Quorum, member: str | None) -> None:
        """Act on another master's quorum. member  as it was before that was described"""
        if not other.is_leader:  # its list of members may be outdated
            return
        theirs = RecoveryRecord(other.recovered_ms, tuple(other.former_masters))
        async with self._writing:
            record = self.record.after_hearing(theirs, other.masters[:MASTERS_MAX], member)
            if record != self.record:
                self.record = record
                try:
                    await asyncio.to_thread(record.write, self._journal)
                except AlluxioError as error:  # a full disk must neither stop a member, nor keep a replaced one running
                    log.warning("%s", error)
        self._refuse_if_replaced()

    def member(self) -> str | None:
        """Return this master's address if its journal counts it as a member."""
        return self._address if self._address in self._stored_members() else None

    def _stored_members(self) -> list[str]:
        meta = MetaFiles(JournalFolder(self._journal).current)
        try:
            stored = None if meta.is_joining else meta.read_configuration()
        except JournalCorrupt:  # the list in the log then counts, which may well have this master
            return [self._address]
        peers = () if stored is None else (*stored.peers, *stored.old_peers)
        return [f"{split(peer.address)[0]}:{self._port}" for peer in peers]

    def _refuse_if_replaced(self) -> None:
        if masters := self.record.replaced_by:
            with contextlib.suppress(AlluxioError):  # for the worker and the programs of this host
                settings.write_masters(Path(self._masters_file), masters)
            hosts = ", ".join(each.rpartition(":")[0] for each in masters)
            raise RemovedFromQuorum(
                f"The cache was recovered without this master, and continues on {hosts}. To make this host a master "
                "again, with its cached data, run `alluxio journal format && alluxio up`."
            )


class RecoveryService:
    """The handler, which every master serves, and the calls to the others.

    members     returns the RPC addresses of the quorum's members
    is_revoked  judges the serial number of a certificate
    fail        ends this process
    """

    def __init__(
        self,
        own: OwnRecovery,
        master: Master,
        members: Callable[[], list[str]],
        is_revoked: Callable[[str], bool],
        fail: Callable[[BaseException], None],
    ) -> None:
        self._own = own
        self._master = master
        self._members = members
        self._is_revoked = is_revoked
        self._fail = fail

    async def compare_quorums(self, request: Quorum, call: Call) -> Quorum:
        if call.caller is None or MASTER_NAME not in names_of(call.caller):
            raise AccessDenied("only masters compare their quorums.")
        if request.recovered_ms > self._own.record.recovered_ms and not self._is_revoked(
            certificate_of(call.caller)[0]
        ):
            try:
                await self._own.hear(request, self._own.member())
            except RemovedFromQuorum as replaced:
                self._fail(replaced)
        return self._quorum()

    async def watch(self) -> None:
        """Compare from time to time, until this task is cancelled or this master is replaced."""
        while True:
            if not self._master.other_leader():
                own = self._quorum()
                try:
                    await self._own.compare([*own.masters, *own.former_masters], own, self._is_revoked)
                except RemovedFromQuorum as replaced:
                    self._fail(replaced)
            await asyncio.sleep(INTERVAL_S)

    def _quorum(self) -> Quorum:
        record = self._own.record
        return Quorum(
            recovered_ms=record.recovered_ms,
            is_leader=self._master.pipeline.leads and not record.replaced_by,
            masters=self._members(),
            former_masters=record.former_masters,
        )
