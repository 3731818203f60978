"""Runs the transfers of uploads in serving processes, so that a worker stores files with all its cores.

A serving process begins one exchange for all of them. The main process then calls their methods by name:

    M: number, user, method, arguments [+ descriptor]      S: number, position, digest, result or error
                                                           S: bytes and requests, for the metrics
                                                           S: number, the id of its upload in parts

A transfer exists from its `open` to its `abort`, which also cancels a call that is still running. The bytes of a
client's stream never cross this link: its serving process writes them to the transfer itself. Messages are pickled,
so errors keep their classes; both sides are the same program.

The main process grants the limits of mounts, and aborts the uploads of a process that has ended, whose parts would else
be billed forever.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import pickle
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.obs.request_id import count_for, current_user
from pyalluxio.ufs import Condition
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.disk.block_io import ReadFile, failed
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.link import Exchange, Link, Message
from pyalluxio.worker.serving.messages import LentFile, opening, packed
from pyalluxio.worker.serving.mounts import add_request_counts, lend_mount, take_request_counts
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from pyalluxio.worker.uploads.transfer import CountSent, Destination, LocalTransfer, Transfer

if TYPE_CHECKING:
    from pyalluxio.client.read.server_reads import BlockPlaces
    from pyalluxio.wire.client.channel import ChannelOptions

log = logging.getLogger(__name__)

COUNTED_BYTES = 8 << 20  # are reported at a time
DROP_WITHIN_S = 3.0
CLOSE_WITHIN_S = 1.5  # less than the main process waits for the end of this one


class _Order(NamedTuple):
    number: int
    user: str
    method: str
    arguments: tuple[Any, ...]
    keywords: dict[str, Any]


class _Outcome(NamedTuple):
    number: int
    method: str
    position: int
    digest: Digest | None
    was_repeated: bool
    result: Any


class _Counts(NamedTuple):
    bytes_by_uri: dict[str, int]
    requests: dict[str, int]


class _Parts(NamedTuple):
    number: int
    upload_id: str


# --- in the main process --------------------------------------------------------------------------------------------


class TransferHosts:
    """The serving processes that take transfers; `close` it after they have ended."""

    def __init__(self, mounts: UfsMounts, count_sent: CountSent) -> None:
        self._mounts = mounts
        self._dropping = BackgroundTasks()
        self._count_sent = count_sent
        self._hosts: dict[int, tuple[Exchange, dict[int, RemoteTransfer]]] = {}  # by process id
        self._numbers = itertools.count(1)

    def anywhere(self) -> RemoteTransfer | None:
        """Return a new transfer in the process that has the fewest; None if there is no serving process."""
        return self.at(min(self._hosts, key=lambda pid: len(self._hosts[pid][1]))) if self._hosts else None

    def at(self, pid: int) -> RemoteTransfer:
        """Return a new transfer in a process; `abort` it in any case."""
        if pid not in self._hosts:
            raise _process_ended()
        return RemoteTransfer(next(self._numbers), *self._hosts[pid])

    async def keep(self, exchange: Exchange, pid: int) -> None:
        """Use a process until it ends."""
        transfers: dict[int, RemoteTransfer] = {}
        self._hosts[pid] = exchange, transfers
        exchange.post(b"")
        try:
            while (message := await exchange.receive()) is not None:
                if isinstance(news := pickle.loads(message.payload), _Counts):
                    self._count(news)
                elif news.number in transfers:
                    transfers[news.number].take(news)
        finally:
            del self._hosts[pid]
            for transfer in transfers.values():
                transfer.lose()
                if transfer.upload_id:
                    self._dropping.start(self._drop_parts(transfer), "drop-parts")

    async def answer(self, question: bytes) -> bytes:
        """Return the record of a mount, or wait for a part of one of its limits."""
        return await lend_mount(self._mounts, question)

    async def close(self) -> None:
        await self._dropping.wait(DROP_WITHIN_S)
        self._dropping.cancel()

    def _count(self, counts: _Counts) -> None:
        for uri, length_bytes in counts.bytes_by_uri.items():
            self._count_sent(length_bytes, uri)
        add_request_counts(counts.requests)

    async def _drop_parts(self, transfer: RemoteTransfer) -> None:
        mount_id, path, *_ = transfer.destination
        try:
            if isinstance(ufs := (await self._mounts.get(mount_id)).ufs, ObjectUfs):
                await ufs.drop_parts(path, transfer.upload_id)
        except AlluxioError as error:
            log.warning("Parts of %s stay in its bucket until a rule removes them: %s", path, error)


class RemoteTransfer(Transfer):
    """A transfer in a serving process. After a cancelled call it can only be aborted."""

    destination: Destination
    upload_id = ""  # of its parts in a bucket

    def __init__(self, number: int, exchange: Exchange, of_process: dict[int, RemoteTransfer]) -> None:
        self.number = number
        self._exchange = exchange
        self._of_process = of_process
        self._method = ""
        self._result: asyncio.Future[Any] | None = None
        of_process[number] = self

    async def open(self, destination: Destination) -> None:
        self.destination = destination
        await self._call("open", destination)

    async def write(self, data: bytes | memoryview) -> None:
        await self._call("write", bytes(data))

    async def append_file(self, file: ReadFile, block_id: int, begin: int, end: int) -> None:
        record = b"" if file.checksums is None else file.checksums.record()
        lent = packed(LentFile(file.path, file.disk.path, file.disk.is_in_memory, end, record))
        await self._call("append_file", lent, block_id, begin, end, file=file)

    async def append_foreign(self, block: BlockPlaces) -> None:
        await self._call("append_foreign", block)

    async def copy_start(self, length_bytes: int, content_hash: str, path: str) -> int:
        return int(await self._call("copy_start", length_bytes, content_hash, path))

    async def rewind(self) -> None:
        await self._call("rewind")

    async def expected_hash(self) -> str | None:
        return await self._call("expected_hash") or None

    async def close(self, *, condition: Condition | None = None) -> str | None:
        return await self._call("close", condition=condition) or None

    async def abort(self) -> None:
        if not self._method:
            self._of_process.pop(self.number, None)
        elif self._method != "abort" and not self.is_lost:
            await self._call("abort")

    def take(self, outcome: _Outcome | _Parts) -> None:
        if isinstance(outcome, _Parts):
            self.upload_id = outcome.upload_id
            return
        if outcome.method == "abort" and not self.is_lost:
            del self._of_process[self.number]
        if outcome.method == self._method and self._result is not None and not self._result.done():
            self.position, self.digest, self.was_repeated = outcome.position, outcome.digest, outcome.was_repeated
            self._result.set_result(outcome.result)

    def lose(self) -> None:
        self.is_lost = True
        self.take(_Outcome(self.number, self._method, self.position, self.digest, self.was_repeated, _process_ended()))

    async def _call(self, method: str, *arguments: Any, file: ReadFile | None = None, **keywords: Any) -> Any:
        self._method, self._result = method, asyncio.get_running_loop().create_future()
        if self.is_lost:
            raise _process_ended()
        order = pickle.dumps(_Order(self.number, current_user(), method, arguments, keywords))
        try:
            self._exchange.post(order, None if file is None else file.descriptor)
        except OSError as error:
            raise failed(error, "" if file is None else file.path) from error
        if isinstance(result := await self._result, AlluxioError):
            raise result
        return result


def _process_ended() -> Unavailable:
    return Unavailable("The process of this worker that stored the file has ended. Write it again.")


# --- in a serving process -------------------------------------------------------------------------------------------


class HostedTransfers:
    """The transfers of one serving process. Await `begin`, then `run` it, and `close` it at the end."""

    _exchange: Exchange

    def __init__(self, link: Link, mounts: UfsMounts, peer_options: Callable[[], ChannelOptions]) -> None:
        self._link = link
        self._peer_options = peer_options
        self._mounts = mounts
        self._transfers: dict[int, Transfer] = {}
        self._calls: dict[int, asyncio.Task[None]] = {}  # the latest of each transfer
        self._uncounted: Counter[str] = Counter()

    def __getitem__(self, number: int) -> Transfer:
        return self._transfers[number]

    async def begin(self) -> None:
        """Return when the main process knows this one."""
        self._exchange = self._link.begin(opening(messages.TRANSFERS, Call(ANONYMOUS)))
        self._exchange.post(packed((os.getpid(),)))
        await self._exchange.receive()

    async def run(self, open_lent: Callable[[Message, int], ReadFile]) -> None:
        """Carry out calls until cancelled; `open_lent` returns the file of a block for its LentFile and id."""
        while (message := await self._exchange.receive()) is not None:
            order: _Order = pickle.loads(message.payload)
            if order.method == "open":
                on_parts = partial(self._report_parts, order.number)
                self._transfers[order.number] = LocalTransfer(self._mounts, self._peer_options, self._count, on_parts)
            carrying_out = self._carry_out(order, message.descriptor, open_lent, self._calls.get(order.number))
            self._calls[order.number] = asyncio.create_task(carrying_out)

    async def close(self) -> None:
        """Abort all transfers, so that they leave nothing in their storages."""
        if aborts := [asyncio.create_task(transfer.abort()) for transfer in self._transfers.values()]:
            await asyncio.wait([*aborts, *self._calls.values()], timeout=CLOSE_WITHIN_S)

    async def _carry_out(
        self,
        order: _Order,
        descriptor: int | None,
        open_lent: Callable[[Message, int], ReadFile],
        previous: asyncio.Task[None] | None,
    ) -> None:
        transfer, result = self._transfers[order.number], None
        count_for(order.user)
        try:
            if previous is not None and previous.cancel():
                await asyncio.wait([previous])
            if descriptor is None:
                result = await getattr(transfer, order.method)(*order.arguments, **order.keywords)
            else:
                lent, block_id, begin, end = order.arguments
                with closing(open_lent(Message(lent, descriptor), block_id)) as file:
                    await transfer.append_file(file, block_id, begin, end)
        except AlluxioError as error:
            result = error
        except Exception as error:  # the library of a storage may raise anything, which must only fail this file
            log.exception("An upload has failed with an unexpected error")
            result = Unavailable(f"{type(error).__name__}: {error}")
        if order.method == "abort":
            del self._transfers[order.number], self._calls[order.number]
        self._report_counts()
        state = transfer.position, transfer.digest, transfer.was_repeated
        self._exchange.post(pickle.dumps(_Outcome(order.number, order.method, *state, result)))

    def _count(self, length_bytes: int, uri: str) -> None:
        self._uncounted[uri] += length_bytes
        if self._uncounted[uri] >= COUNTED_BYTES:
            self._report_counts()

    def _report_counts(self) -> None:
        if (requests := take_request_counts()) or self._uncounted:
            self._exchange.post(pickle.dumps(_Counts(dict(self._uncounted), requests)))
            self._uncounted.clear()

    def _report_parts(self, number: int, upload_id: str) -> None:
        self._exchange.post(pickle.dumps(_Parts(number, upload_id)))
