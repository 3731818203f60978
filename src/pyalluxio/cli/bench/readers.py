"""The processes that read for `alluxio bench --host`, as those of a data loader do.

Each gets pickled orders on its standard input, and answers on its standard output. Orders may have credentials, which
neither command lines nor files should contain. A process ends with its input.
"""

from __future__ import annotations

import asyncio
import os
import pickle
import select
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, contextmanager, suppress
from functools import partial
from typing import NamedTuple

from pyalluxio.cli.bench.loads import Pass, Read
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, DeadlineExceeded, FailedPrecondition
from pyalluxio.ufs import registry
from pyalluxio.wire.blocks.checksums import crc32c

ORDER_TIMEOUT_S = 3600.0
THREADS_MAX = 64  # for a mount

Reader = Callable[[Read], Awaitable[bytes]]


class FromStorage(NamedTuple):
    """Read a storage, or an S3 endpoint, with the library that workers use."""

    conf: Configuration
    uri: str
    options: Mapping[str, str]


class FromClient(NamedTuple):
    """Read a folder of a cluster with the Python client."""

    conf: Configuration
    path: str


class FromMount(NamedTuple):
    """Read a mounted folder. The kernel keeps no pages, as if the data set were larger than the memory."""

    folder: str


Source = FromStorage | FromClient | FromMount


class Order(NamedTuple):
    """What one process reads: all `lanes` at the same time, and each of them in order.

    duration_s  each lane begins again until this time has passed; 0: it is read once
    """

    source: Source
    lanes: Sequence[Pass]
    duration_s: float


class Tally(NamedTuple):
    """What processes have read. `sums` has the checksum of each read."""

    read_count: int
    moved_bytes: int
    sums: dict[Read, int]


class Rate(NamedTuple):
    """That of all processes together."""

    reads_per_s: float
    bytes_per_s: float
    took_s: float


class Readers:
    """The starter's side. It compares each read with the first one of the same range, from whichever source."""

    def __init__(self, processes: Sequence[subprocess.Popen[bytes]]) -> None:
        self._processes = processes
        self._sums: dict[Read, int] = {}

    def read(self, source: Source, reads: Pass, at_once: int, duration_s: float = 0.0) -> Rate:
        """Divide reads among the processes, each with `at_once` lanes. Raises FailedPrecondition; DeadlineExceeded."""
        count = len(self._processes)
        lanes = [reads[number :: count * at_once] for number in range(min(len(reads), count * at_once))]
        orders = [pickle.dumps(Order(source, lanes[number::count], duration_s)) for number in range(count)]
        began_s = time.perf_counter()
        for process, order in zip(self._processes, orders, strict=True):
            assert process.stdin is not None
            with suppress(BrokenPipeError):  # its missing answer is reported
                process.stdin.write(order)
                process.stdin.flush()
        tallies = [_answer_of(process, began_s + ORDER_TIMEOUT_S) for process in self._processes]
        took_s = time.perf_counter() - began_s
        for tally in tallies:
            for read, checksum in tally.sums.items():
                compare_sum(self._sums, read, checksum)
        read_count = sum(tally.read_count for tally in tallies)
        return Rate(read_count / took_s, sum(tally.moved_bytes for tally in tallies) / took_s, took_s)


@contextmanager
def started(count: int, environ: Mapping[str, str]) -> Iterator[Readers]:
    """Run some processes. They have their own sessions, so only their starter handles Ctrl-C."""
    words = (sys.executable, "-P", "-c", f"from {__name__} import serve; serve()")
    pipe = subprocess.PIPE
    processes: list[subprocess.Popen[bytes]] = []
    try:
        for _ in range(count):
            process = subprocess.Popen(words, stdin=pipe, stdout=pipe, env=environ, start_new_session=True)
            processes.append(process)
        yield Readers(processes)
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            with suppress(subprocess.TimeoutExpired, BrokenPipeError):  # one may wait for a mount that hangs
                process.communicate(timeout=1.0)


def _answer_of(process: subprocess.Popen[bytes], until_s: float) -> Tally:
    assert process.stdout is not None
    answering = select.poll()
    answering.register(process.stdout, select.POLLIN)
    if not answering.poll(1000 * max(0.0, until_s - time.perf_counter())):
        raise DeadlineExceeded(f"One pass took more than {ORDER_TIMEOUT_S:.0f} s. Choose a smaller --size.")
    try:
        answer: tuple[int, int, dict[Read, int]] | str = pickle.load(process.stdout)
    except (EOFError, pickle.UnpicklingError):
        raise FailedPrecondition("A reading process has ended. If it lacked memory, lower --processes.") from None
    if isinstance(answer, str):
        raise FailedPrecondition(answer)
    return Tally(*answer)


def compare_sum(sums: dict[Read, int], read: Read, checksum: int) -> None:
    """Record the checksum of a read. Raises FailedPrecondition if it had another one before."""
    if sums.setdefault(read, checksum) != checksum:
        raise FailedPrecondition(
            f"{read.file.name} had other content at its second read. Choose files that no program changes."
        )


# --- in a reading process --------------------------------------------------------------------------------------------


async def read_from_client(fs: AsyncFileSystem, folder: str, read: Read) -> bytes:
    path = f"{folder}/{read.file.name}"
    if read.is_whole:
        return await fs.read_bytes(path)
    async with await fs.open_file(path) as opened:
        return await opened.pread(read.offset, read.length_bytes)


def _read_from_mount(folder: str, read: Read) -> bytes:
    descriptor = os.open(f"{folder}/{read.file.name}", os.O_RDONLY)
    try:
        data = os.pread(descriptor, read.length_bytes, read.offset)
        os.posix_fadvise(descriptor, read.offset, 0 if read.is_whole else read.length_bytes, os.POSIX_FADV_DONTNEED)
        return data
    finally:
        os.close(descriptor)


async def _opened(source: Source, stack: AsyncExitStack) -> Reader:
    match source:
        case FromStorage(conf, uri, options):
            store = registry.open(uri, options, conf)
            stack.push_async_callback(store.close)
            return lambda read: store.read(f"{uri.rstrip('/')}/{read.file.name}", read.offset, read.length_bytes)
        case FromClient(conf, path):
            fs = await stack.enter_async_context(await AsyncFileSystem.connect(configuration=conf, may_fall_back=False))
            return partial(read_from_client, fs, path)
        case FromMount(folder):
            threads = stack.enter_context(ThreadPoolExecutor(THREADS_MAX))
            return lambda read: asyncio.wrap_future(threads.submit(_read_from_mount, folder, read))


async def _carry_out(order: Order, reader: Reader) -> Tally:
    until_s = time.perf_counter() + order.duration_s
    lengths: list[int] = []
    sums: dict[Read, int] = {}

    async def work(lane: Pass) -> None:
        position = 0
        while position < len(lane) or time.perf_counter() < until_s:
            read = lane[position % len(lane)]
            compare_sum(sums, read, crc32c(await reader(read)))
            lengths.append(read.length_bytes)
            position += 1

    await asyncio.gather(*map(work, order.lanes))
    return Tally(len(lengths), sum(lengths), sums)


def _name_of(source: Source) -> str:
    """Tell sources apart. A bucket has the same URI at the endpoint, but other options."""
    return repr([field for field in source if not isinstance(field, Configuration)])


async def _serve() -> None:
    """Keep each source open, so that only its first order pays for connections."""
    readers: dict[str, Reader] = {}
    async with AsyncExitStack() as stack:
        while True:
            try:
                order: Order = await asyncio.to_thread(pickle.load, sys.stdin.buffer)
            except EOFError:
                return
            name = _name_of(order.source)
            answer: tuple[object, ...] | str
            try:
                if name not in readers:
                    readers[name] = await _opened(order.source, stack)
                answer = tuple(await _carry_out(order, readers[name]))
            except (AlluxioError, OSError) as error:
                answer = f"A read has failed: {error}"
            pickle.dump(answer, sys.stdout.buffer)
            sys.stdout.buffer.flush()


def serve() -> None:
    """Carry out orders until the input ends."""
    asyncio.run(_serve())
