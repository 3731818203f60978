"""A serving process of a worker: it listens on the worker's port, and has nothing of its own but its connections.

The main process starts it with its own version as the argument, and with the link as standard input. SIGTERM gives
running calls a few seconds. Without the main process it ends at once, so that a new worker gets the port.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import mmap
import os
import pickle
import signal
import socket
import sys
from functools import partial
from typing import NoReturn

import uvloop

from pyalluxio import __version__
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.errors import AlluxioError
from pyalluxio.processes.freed_memory import giving_back, keep_freed_memory
from pyalluxio.processes.local import proc
from pyalluxio.processes.worker import worker_port
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.wire.server import admission
from pyalluxio.wire.server.options import group_mapping
from pyalluxio.worker.hits.misses import Misses
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.serving.borrowing import Borrower
from pyalluxio.worker.serving.hit_sharing import BorrowedHits
from pyalluxio.worker.serving.link import Link
from pyalluxio.worker.serving.logins import LinkedLogins
from pyalluxio.worker.serving.mounts import BorrowedMounts
from pyalluxio.worker.serving.ranges import HostedRanges
from pyalluxio.worker.serving.transfers import HostedTransfers
from pyalluxio.worker.serving.upkeep import Reporter

log = logging.getLogger("pyalluxio.processes.serving_process")


def main(version: str) -> NoReturn:
    if version != __version__:
        sys.exit(f"This worker runs version {version}, but {__version__} is installed now. Restart the worker.")
    # The link closes, too, but a process that is paused would not notice.
    proc.end_with_parent()
    keep_freed_memory()
    uvloop.run(giving_back(_main()))


async def _main() -> NoReturn:
    # A second descriptor: the main process sees the link close when this one has exited, and no sooner.
    link = Link(socket.socket(fileno=os.dup(sys.stdin.fileno())))
    reporter = Reporter(link)
    logging.root.addHandler(reporter)
    serving = asyncio.create_task(_serve(link, reporter))
    ends = (serving, asyncio.create_task(link.closed.wait()), asyncio.create_task(reporter.silence.until_too_long()))
    await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
    if not serving.done():
        log.error("Serving process %d ends: the main process does not answer", os.getpid())
    elif isinstance(error := serving.exception(), AlluxioError):
        log.error("Serving process %d ends: %s", os.getpid(), error)
    elif error is not None:
        log.critical("Serving process %d ends", os.getpid(), exc_info=error)
    # At once: threads may wait for a disk, and there is nothing to save.
    os._exit(0 if serving.done() and serving.exception() is None else 1)


async def _serve(link: Link, reporter: Reporter) -> None:
    settings: worker_port.Settings = pickle.loads(await reporter.settings())  # from our own parent
    conf = settings.conf
    admission.OF_THIS_PROCESS.configure(conf)
    leases = LeaseTable()
    if settings.leases is not None:
        leases.attach(settings.leases)
    upload_buffer.OF_THIS_PROCESS.configure(conf.size_bytes(upload_buffer.PROPERTY), conf.items(upload_buffer.FOLDERS))
    upload_buffer.OF_THIS_PROCESS.share(memoryview(mmap.mmap(settings.upload_counters, 0)).cast("q"), settings.number)
    mounts = BorrowedMounts(link, conf)
    transfers = HostedTransfers(link, mounts, partial(channel_options, conf, streaming=True))
    await transfers.begin()
    borrower = Borrower(link, conf.size_bytes("alluxio.worker.network.reader.max.chunk.size.bytes"), transfers)
    hits = BorrowedHits(link)
    replies = await hits.replies(leases, borrower, Misses(leases, mounts, borrower), borrower.disks)
    handlers = borrower.handlers(settings.calls, replies)
    gc.freeze()
    gc.set_threshold(*settings.gc_threshold)
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    verifier = worker_port.verifier_if_secure(conf)
    logins = LinkedLogins(link)
    server = await worker_port.listen(
        conf,
        settings.port,
        handlers,
        group_mapping(conf),
        verifier,
        reporter.times,
        logins.keep_silent,
        shared_logins=logins,
        pass_link=hits.pass_link,
    )
    if settings.offer is not None:
        server.announce(settings.offer)

    def give_up_disks(why: str) -> None:
        for disk in borrower.disks.values():
            disk.give_up(why)

    parts = [asyncio.create_task(part) for part in (reporter.run(borrower.disks), stop.wait())]
    parts.append(asyncio.create_task(transfers.run(borrower.open_lent)))
    parts.append(asyncio.create_task(_fetch_ranges(link, mounts, borrower, reporter)))
    if (read_port := server.serve_reads(replies.answer, replies.is_cached)) is not None:
        parts.append(asyncio.create_task(hits.take_links(read_port)))
    for ended in (await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED))[0]:
        ended.result()
    with worker_port.giving_up(give_up_disks):
        await server.stop(worker_port.STOP_GRACE_S)
    await transfers.close()
    reporter.report()


async def _fetch_ranges(link: Link, mounts: BorrowedMounts, borrower: Borrower, reporter: Reporter) -> None:
    """Fetch for the main process, which does that itself until the libraries are loaded here."""
    await reporter.is_prepared.wait()
    await HostedRanges(link, mounts, borrower.lent_file).run()


if __name__ == "__main__":
    main(sys.argv[1])
