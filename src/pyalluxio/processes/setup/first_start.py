"""Prepares the journal of a master that is started without an operator; `journal/quorum/founding.py` has the rules.

Running masters are asked on their RPC port. Masters that wait here answer the same call on their journal's port: on the
RPC port, clients and workers would take them for a master.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any
from urllib.parse import quote

from pyalluxio import ufs
from pyalluxio.client.admin.quorum import SERVICE, QuorumAdministration
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import journal_addresses, own_journal_address, split
from pyalluxio.errors import AlluxioError, ConfigurationError, FailedPrecondition, Unavailable
from pyalluxio.journal.disk.format import format_journal, is_formatted
from pyalluxio.journal.quorum.founding import Found, Step, next_step
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.passwords import without_passwords
from pyalluxio.processes.setup.format import master_content
from pyalluxio.processes.setup.master_addresses import rpc_addresses
from pyalluxio.raft.messages import NO_INDEX, Peer
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.server.handlers import Call, handlers_of
from pyalluxio.wire.server.options import authenticator, group_mapping, server_options
from pyalluxio.wire.server.server import Server

RECORD_TEXT = b"A cluster of this name was founded. While this file exists, its masters do not format empty volumes.\n"

ASK_EVERY_S = 0.25
# The other masters ask a few more times before this one ends, so that they need not wait for its start.
LINGER_S = 0.75
STORAGE_TIMEOUT_S = 20.0
# A master with a journal starts without its under storage, and must not wait long for it.
RECORD_TIMEOUT_S = 5.0


class FoundingRecord:
    """The file in the root under storage which records that a cluster of some name was founded.

    It outlives all volumes of the masters, and so distinguishes a new cluster from one that lost its journals. Both
    calls raise ConfigurationError if the under storage cannot be used.
    """

    def __init__(self, conf: Configuration, name: str) -> None:
        self._conf = conf
        self._mount = root_mount(conf)
        self.uri = f"{self._mount.ufs_uri.rstrip('/')}/{PERSISTENCE_FOLDER}/founded-{quote(name, safe='')}"

    async def exists(self, timeout_s: float) -> bool:
        async with self._storage(timeout_s) as storage:
            return await storage.status(self.uri) is not None

    async def keep(self, timeout_s: float) -> None:
        """Write the record, unless it exists or the root is mounted read-only."""
        if self._mount.read_only:
            return
        async with self._storage(timeout_s) as storage:
            if await storage.status(self.uri) is None:
                await storage.write(self.uri, RECORD_TEXT)

    @asynccontextmanager
    async def _storage(self, timeout_s: float) -> AsyncIterator[ufs.Ufs]:
        root = self._mount.ufs_uri
        storage = ufs.open(root, dict(self._mount.properties), self._conf)
        try:
            async with asyncio.timeout(timeout_s):
                # A missing folder may be a missing mount: it proves nothing, and must not be created.
                if not storage.is_object_store and await storage.status(root) is None:
                    raise ConfigurationError("it does not exist; mount or create it.")
                with briefly():
                    yield storage
        except TimeoutError:
            raise ConfigurationError(
                f"The root under storage {root} did not answer within {timeout_s:g} s; check its address."
            ) from None
        except AlluxioError as error:
            raise ConfigurationError(f"The root under storage {root} cannot be used: {error}") from None
        finally:
            await storage.close()


class FirstStart:
    """The preparation of one master's journal."""

    def __init__(self, conf: Configuration, name: str | None, report: Callable[[str], None]) -> None:
        """
        name    of the cluster, for its record in the under storage; None: there is no record
        report  gets a sentence for each step
        """
        self._conf = conf
        self._folder = conf.text("alluxio.master.journal.folder")
        self._record = None if name is None else FoundingRecord(conf, name)
        self._report = report

    async def prepare(self, timeout_s: float) -> None:
        """Format the journal if the whole cluster is new; never delete anything.

        Raises:   Unavailable: a master was silent for `timeout_s`.  FailedPrecondition: all journals were lost.
                  ConfigurationError: a folder or the under storage cannot be used.
        """
        if is_formatted(self._folder):
            self._report(f"{self._folder} has a journal, which stays as it is.")
            await self._keep_record(RECORD_TIMEOUT_S)
            return
        if content := master_content(self._conf):
            self._report(f"There is no journal, but other data ({content[0]}). Nothing is formatted.")
            return
        step = await self._decide(timeout_s)
        if step is Step.JOIN:
            self._report("The cluster exists already. This master copies its journal, and votes only afterwards.")
        elif step is Step.REFUSE:
            assert self._record is not None, "only a record leads to a refusal"
            raise FailedPrecondition(
                f"No master has a journal, but this cluster was founded before, as {self._record.uri} shows. Nothing "
                "was formatted. Attach the masters' volumes again. To start with an empty namespace or from a backup, "
                "delete that file, or give the cluster another name (--name; journal.format.generation in the chart)."
            )
        else:
            format_journal(self._folder)
            self._report(f"The cluster is new: formatted {self._folder}.")
            await self._keep_record(STORAGE_TIMEOUT_S)

    async def _decide(self, timeout_s: float) -> Step:
        conf = self._conf
        own = await asyncio.to_thread(own_journal_address, conf)
        others = [address for address in journal_addresses(conf) if address != own]
        if others and Found.HISTORY in (await self._ask(others)).values():
            return Step.JOIN
        # Read before this master answers: until then no other one can found the cluster and write the record.
        was_founded = self._record is not None and await self._record.exists(STORAGE_TIMEOUT_S)
        if not others:
            return next_step({}, was_founded=was_founded)
        host, port = split(own)
        server = Server(
            conf.text("alluxio.master.bind.host"),
            port,
            handlers_of(SERVICE, _NoJournal(own)),
            authenticator=authenticator(conf, group_mapping(conf)),
            options=server_options(conf, "master", Tls.of_server(conf, host)),
        )
        await server.start()
        try:
            step = await self._wait(others, was_founded, timeout_s)
            if step is not Step.JOIN:
                await asyncio.sleep(LINGER_S)
            return step
        finally:
            await server.stop(0)

    async def _wait(self, others: list[str], was_founded: bool, timeout_s: float) -> Step:
        ends_s = time.monotonic() + timeout_s
        reported = ""
        while True:
            found = await self._ask(others)
            step = next_step(found, was_founded=was_founded)
            if step is not Step.WAIT:
                return step
            silent = ", ".join(address for address in others if found[address] is Found.SILENT)
            if time.monotonic() > ends_s:
                raise Unavailable(
                    f"Nothing was formatted: no answer from {silent} within {timeout_s:g} s. A master without a "
                    "journal needs a master that has one, or for a new cluster all masters: start them."
                )
            if silent != reported:
                self._report(f"This master has no journal. Waiting for {silent} to find out if the cluster is new.")
                reported = silent
            await asyncio.sleep(ASK_EVERY_S)

    async def _ask(self, journals: list[str]) -> dict[str, Found]:
        rpcs = rpc_addresses(self._conf)
        rpc_of = {journal: rpcs[Peer.at(journal).id] for journal in journals}
        masters = QuorumAdministration([*rpc_of.values(), *journals], channel_options(self._conf))
        try:
            answers = (await masters.view()).answers
        finally:
            await masters.close()
        return {journal: _found(journal, answers.get(rpc), answers.get(journal)) for journal, rpc in rpc_of.items()}

    async def _keep_record(self, timeout_s: float) -> None:
        if self._record is None:
            return
        try:
            await self._record.keep(timeout_s)
        except ConfigurationError as error:
            self._report(f"Warning: {without_passwords(self._record.uri)} is written at a later start. {error}")


class _NoJournal:
    """The journal service of a master that waits."""

    def __init__(self, own_address: str) -> None:
        self._own_address = own_address

    async def get_quorum_info(self, request: pb.GetQuorumInfoPRequest, call: Call) -> pb.GetQuorumInfoPResponse:
        return pb.GetQuorumInfoPResponse(answeredBy=self._own_address, lastIndex=NO_INDEX)


def _found(journal: str, running: Any | None, waiting: Any | None) -> Found:
    """Return what the master with this journal address has, from the answers on its two ports."""
    if running is not None:
        # An official master reports no index, which reads as 0; it answers only if it leads.
        is_used = running.term or running.lastIndex != NO_INDEX or any(row.isRecovering for row in running.serverInfo)
        if is_used:
            return Found.HISTORY
    # An outdated name may lead to another master, whose empty disk proves nothing about this one.
    if running is not None and running.answeredBy.lower() == journal.lower():
        return Found.UNUSED_JOURNAL
    if waiting is not None and waiting.answeredBy.lower() == journal.lower():
        return Found.NO_JOURNAL
    return Found.SILENT
