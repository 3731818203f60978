"""`alluxio exec testJournalCrash`: kill this host's master repeatedly, and check that it loses no change.

Clients create, delete and rename empty files meanwhile. After each crash, everything that was acknowledged has to be in
the namespace.
"""

from __future__ import annotations

import asyncio
import random
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.cluster.formatting import yes_option
from pyalluxio.cli.cluster.process import installed_process, report
from pyalluxio.cli.confirmation import confirm
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError, FailedPrecondition

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_info import FileInfo

CREATE, DELETE, RENAME = "createFile", "createDelete", "createRename"
RENAMED = "-rename"
KILL_TIMEOUT_S = 10.0
ALIVE_MIN_S = 0.5
FILES_MIN = 2
"""Each client finishes this many files before a crash. A master that has acknowledged nothing can lose nothing."""


class FileSystem(Protocol):
    """The client methods that the test uses."""

    async def exists(self, path: str) -> bool: ...
    async def delete(self, path: str, *, recursive: bool = False) -> None: ...
    async def rename(self, source: str, target: str) -> None: ...
    async def create_directory(self, path: str, *, recursive: bool = False) -> None: ...
    async def write_bytes(self, path: str, data: bytes, *, write_type: str) -> None: ...
    async def list_status(self, path: str) -> list[FileInfo]: ...


@dataclass(slots=True)
class Client:
    """One client, which changes the files of its own folder in turn. `done` files have their final state."""

    kind: str
    folder: str
    done: int = field(default=0, init=False)

    async def run(self, fs: FileSystem) -> None:
        """Change files until cancelled."""
        while True:
            path = f"{self.folder}/{self.done}"
            await fs.write_bytes(path, b"", write_type="MUST_CACHE")
            if self.kind == DELETE:
                await fs.delete(path)
            elif self.kind == RENAME:
                await fs.rename(path, path + RENAMED)
            self.done += 1

    async def wrong(self, fs: FileSystem) -> list[str]:
        """Return the files whose acknowledged state is lost."""
        done = self.done
        found = {file.name for file in await fs.list_status(self.folder)}
        suffix = RENAMED if self.kind == RENAME else ""
        wanted = {f"{number}{suffix}" for number in range(done if self.kind != DELETE else 0)}
        left = {str(number) for number in range(done)} & found if self.kind != CREATE else set()
        return [f"{self.folder}/{name}" for name in sorted((wanted - found) | left)]


async def crash_repeatedly(
    fs: FileSystem,
    clients: list[Client],
    crash: Callable[[], Awaitable[None]],
    *,
    alive_max_s: float,
    total_s: float,
    chance: random.Random,
) -> tuple[int, list[str]]:
    """Let clients work and crash the master, until the time is over; return the number of crashes, and lost changes.

    crash   kills the master, and returns when it serves again

    Raises:   AlluxioError: a client got an error instead of waiting for the master.
    """
    for client in clients:
        await fs.create_directory(client.folder, recursive=True)
    ends_s, rounds, wrong = time.monotonic() + total_s, 0, list[str]()
    working = [asyncio.create_task(client.run(fs)) for client in clients]
    try:
        while time.monotonic() < ends_s and not wrong:
            alive_s = chance.uniform(min(ALIVE_MIN_S, alive_max_s), alive_max_s)
            goals = [(client, client.done + FILES_MIN) for client in clients]
            # A client that makes no progress ends with an error, after its own deadline.
            while any(client.done < goal for client, goal in goals):
                ended, _ = await asyncio.wait(working, timeout=alive_s, return_when=asyncio.FIRST_COMPLETED)
                for task in ended:
                    task.result()
            await crash()
            rounds += 1
            for client in clients:
                wrong += await client.wrong(fs)
    finally:
        await cancel_and_wait(*working)
    return rounds, wrong


@click.command("testJournalCrash", context_settings=HELP_NAMES)
@click.option(
    "-maxAlive",
    "--max-alive",
    type=click.IntRange(min=1),
    default=5,
    show_default=True,
    help="Maximum seconds between two crashes, unless a client has changed nothing yet.",
)
@click.option(
    "-totalTime",
    "--total-time",
    type=click.IntRange(min=1),
    default=20,
    show_default=True,
    help="Duration of the test in seconds.",
)
@click.option(
    "-creates",
    "--creates",
    type=click.IntRange(0, 100),
    default=2,
    show_default=True,
    help="Number of clients that create files.",
)
@click.option(
    "-deletes",
    "--deletes",
    type=click.IntRange(0, 100),
    default=2,
    show_default=True,
    help="Number of clients that create and delete files.",
)
@click.option(
    "-renames",
    "--renames",
    type=click.IntRange(0, 100),
    default=2,
    show_default=True,
    help="Number of clients that create and rename files.",
)
@click.option(
    "-testDir", "--test-dir", default="/default_tests_files", show_default=True, help="The parent of the test's folder."
)
@yes_option
@click.pass_obj
def command(
    invocation: Invocation,
    max_alive: int,
    total_time: int,
    creates: int,
    deletes: int,
    renames: int,
    test_dir: str,
    yes: bool,
) -> None:
    """Kill this host's master repeatedly while clients change files, and check that no change is lost.

    For clusters that may fail: without other masters, all clients wait during each restart.

    \b
    Example:
      alluxio exec testJournalCrash --total-time 60 --yes
    """
    if creates + deletes + renames == 0:
        raise click.UsageError("The test has 0 clients and needs 1. Raise --creates, --deletes or --renames.")
    cluster_folder.require_by_hand(invocation, "restarts its master itself: `alluxio exec basicIOTest` tests it")
    process = installed_process(invocation, "master")
    if process.running() is None:
        raise FailedPrecondition("No master is running on this host. Start it with `alluxio process start master`.")
    if not yes:
        confirm("This kills the master of this host several times. Continue?", abort=True)
    asyncio.run(_test(invocation, {CREATE: creates, DELETE: deletes, RENAME: renames}, test_dir, max_alive, total_time))


async def _test(invocation: Invocation, counts: dict[str, int], parent: str, max_alive: int, total_time: int) -> None:
    from pyalluxio.client.file_system import AsyncFileSystem

    process = installed_process(invocation, "master")
    folder = f"{parent.rstrip('/')}/journal_crash"

    def restart() -> None:
        identity = process.running()
        if identity is not None:
            identity.signal(signal.SIGKILL)
            identity.wait(KILL_TIMEOUT_S)
            report(f"Killed the master (pid {identity.pid})")
        process.wait_until_ready(process.start())

    async def crash() -> None:
        # A thread is not interrupted: after Ctrl-C, the master runs again.
        await asyncio.to_thread(restart)

    async with await AsyncFileSystem.connect(configuration=invocation.configuration(), may_fall_back=False) as fs:
        if await fs.exists(folder):
            await fs.delete(folder, recursive=True)
        clients = [
            Client(kind, f"{folder}/{kind}/{number}") for kind, count in counts.items() for number in range(count)
        ]
        rounds, wrong = await crash_repeatedly(
            fs, clients, crash, alive_max_s=max_alive, total_s=total_time, chance=random.Random()
        )
        if wrong:
            raise AlluxioError(f"{len(wrong):,} acknowledged changes were lost, for example: {', '.join(wrong[:5])}.")
        await fs.delete(folder, recursive=True)
    click.echo(f"Passed: {rounds} crashes, {sum(client.done for client in clients):,} changed files, no losses.")
