"""Clients that use the public API of `AsyncFileSystem` at random, on so few paths that they often meet."""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.client.copy.moving import Mover
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import Aborted, AlluxioError, AlreadyExists, NotFound
from tests.sim.cluster.history import ABSENT, Change, Content, Outcome
from tests.sim.cluster.process import Process
from tests.sim.cluster.servers import configuration

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

# Only /shared is also changed by another program. /far is a second mount, and /b and /c are renamed to each other.
LOG = "/a/log"
SHARED = ("/shared/0", "/shared/1")
FAR = ("/far/0", "/far/1")
NEAR = (LOG, "/a/0", "/a/1", "/a/2", "/a/3", "/b/0", "/b/1", "/c/0", "/c/1", *SHARED)
PATHS = (*NEAR, *FAR)
WRITE_TYPES = ("ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH", "MUST_CACHE", "TRY_CACHE")
STORED_TYPES = ("CACHE_THROUGH", "THROUGH")
# By how often they are chosen.
OPERATIONS = {
    "write_whole": 20,
    "write_stream": 12,
    "abandon": 2,
    "append": 10,
    "read_whole": 10,
    "read_bytes": 10,
    "read_stream": 8,
    "read_ranges": 6,
    "read_cold_ranges": 3,
    "delete": 6,
    "rename": 5,
    "rename_directory": 2,
    "copy": 4,
    "move": 4,
    "free": 3,
}


def key_of(path: str) -> str:
    """Return the key of a path's object in the bucket."""
    return path[1:] if path.startswith("/far/") else f"main{path}"


class _GivenUpError(Exception):
    """A program fails while it writes a file."""


class Client:
    """One client process, which makes one call after the other."""

    def __init__(self, cluster: Cluster, name: str, host: str, rng: random.Random) -> None:
        self.name = name
        self.host = host
        self.rng = rng
        self.process = Process(cluster, name, host)
        self.doing = "connect"
        self.fs: AsyncFileSystem
        self._cluster = cluster
        self._history = cluster.history
        self._checker = cluster.data_checker
        self._write_type = rng.choice(WRITE_TYPES[:4])  # of copies
        self.uses_links = True

    async def connect(self) -> None:
        properties = {
            "alluxio.user.file.writetype.default": self._write_type,
            "alluxio.network.direct.calls.enabled": str(self.uses_links).lower(),
        }
        self.fs = await AsyncFileSystem.connect(
            configuration=configuration(self._cluster, "client", self.host, properties), cluster_defaults=False
        )

    async def run(self) -> None:
        """Work until the trouble is over."""
        cluster, rng = self._cluster, self.rng
        await self.connect()
        while not cluster.is_calm:
            (self.doing,) = rng.choices(list(cluster.weights), list(cluster.weights.values()))
            try:
                await getattr(self, self.doing)()
            except AlluxioError as error:
                cluster.trace(self.name, f"{self.doing} fails: {type(error).__name__}", str(error))
                cluster.count(f"failed: {self.doing} {type(error).__name__}")
            else:
                cluster.trace(self.name, f"{self.doing} is done")
                cluster.count(f"done: {self.doing}")
            await asyncio.sleep(rng.random() * rng.choice([0.01, 0.1, 0.6]))
        self.doing = "close"
        await self.fs.close()

    # --- choices -----------------------------------------------------------------------------------------------------

    def _path(self, among: tuple[str, ...] = PATHS, *, exists: bool | None = None) -> str:
        """Choose a path: often the one of the last operation of any client, and mostly one that fits `exists`."""
        cluster = self._cluster
        if cluster.last_path not in among or self.rng.random() < 0.7:
            fitting = [path for path in among if exists in (None, self._checker.inode(path) is not None)]
            cluster.last_path = self.rng.choice(fitting if fitting and self.rng.random() < 0.9 else among)
        return cluster.last_path

    def _options(self) -> dict[str, Any]:
        rng = self.rng
        options = {"write_type": rng.choices(WRITE_TYPES, [8, 5, 3, 3, 1])[0], "recursive": True}
        options["weak"] = True  # as on a mount, a condition leaves the write type as it is
        if options["write_type"] == "ASYNC_THROUGH" and rng.random() < 0.2:
            options["replication_durable"] = 2
        return options | self._cluster.write_options

    async def _pause(self) -> None:
        """Keep a file open, sometimes for long."""
        await asyncio.sleep(self.rng.random() * self.rng.choices([0.001, 0.05, 1.5], [10, 4, 1])[0])

    # --- changes -----------------------------------------------------------------------------------------------------

    @contextmanager
    def making(self, *changes: Change, refusals: tuple[type[Exception], ...] = ()) -> Iterator[None]:
        """Record how an operation ends. After one of `refusals`, it must not have changed anything."""
        try:
            yield
        except refusals:
            # A rename that a new leader resumes is refused half-way if another program has changed its source.
            if any(self._history.is_disturbed(change) for change in changes if change.target):
                raise
            for change in changes:
                self._history.end(change, Outcome.REFUSED)
            raise
        for change in changes:
            self._history.end(change, Outcome.ACKNOWLEDGED)

    def _begin_write(self, path: str, data: bytes, options: dict[str, Any]) -> Change:
        self._cluster.trace(self.name, f"{self.doing} {self._history.name(data)} to {path} {options}")
        content = Content(data, options["write_type"] in STORED_TYPES)
        return self._history.begin(path, options["write_type"], content)

    def _written(self, change: Change, options: dict[str, Any], style: str, *, has_replaced: bool) -> None:
        self._cluster.count(f"done: {style} {options['write_type']}")
        if not options["overwrite"]:
            self._checker.created(change)
        elif has_replaced:
            self._cluster.count("done: overwrite")

    async def write_whole(self, path: str = "", write_type: str = "", length: int = 0) -> None:
        path, data = path or self._path(), self._cluster.new_version(length or self._cluster.new_length(self.rng))
        options = self._options() | {"overwrite": bool(write_type) or self.rng.random() < 0.8}
        options["write_type"] = write_type or options["write_type"]
        change, exists = self._begin_write(path, data, options), self._checker.inode(path) is not None
        with self.making(change, refusals=() if options["overwrite"] else (AlreadyExists,)):
            await self.fs.write_bytes(path, data, **options)
        self._written(change, options, "whole", has_replaced=exists)

    async def write_stream(self) -> None:
        path, data = self._path(), self._cluster.new_version(self._cluster.new_length(self.rng))
        options = self._options() | {"overwrite": self.rng.random() < 0.8}
        if self.rng.random() < 0.3:
            options["length_bytes"] = len(data)
        change, exists = self._begin_write(path, data, options), self._checker.inode(path) is not None
        with self.making(change, refusals=() if options["overwrite"] else (AlreadyExists,)):
            async with await self.fs.create_file(path, **options) as file:
                await self._send(file, data)
        self._written(change, options, "streamed", has_replaced=exists)

    async def _send(self, file: Any, data: bytes) -> None:
        cuts = sorted(self.rng.randint(0, len(data)) for _ in range(self.rng.randint(0, 3)))
        for begin, end in itertools.pairwise([0, *cuts, len(data)]):
            await file.write(data[begin:end])
            if self.rng.random() < 0.1:
                await file.flush()
            await self._pause()

    async def abandon(self) -> None:
        """Fail in the middle of a file. That changes nothing, so it is not in the history."""
        path, options = self._path(), self._options()
        self._cluster.trace(self.name, f"abandons a file at {path} {options}")
        try:
            async with await self.fs.create_file(path, overwrite=True, **options) as file:
                await self._send(file, self.rng.randbytes(self._cluster.new_length(self.rng) + 8))
                raise _GivenUpError
        except _GivenUpError:
            return

    async def append(self) -> None:
        """Replace a file by a longer one, if it is still the one that was read; the mounted folder appends so."""
        path = LOG if self._checker.inode(LOG) and self.rng.random() < 0.7 else self._path(exists=True)
        began_s = self._cluster.now_s
        async with await self._open(path) as file:
            old = await file.read()
            file_id = file.status.file_id
        self._checker.read(self.name, path, began_s, [(0, None, old)])
        data = self._cluster.new_version(self.rng.randint(8, 2000), old)
        options = self._options() | {"if_file_id": file_id}
        await self._pause()
        try:
            with self.making(self._begin_write(path, data, options), refusals=(Aborted,)):
                if self.rng.random() < 0.5:
                    await self.fs.write_bytes(path, data, **options)
                else:
                    async with await self.fs.create_file(path, **options) as writer:
                        await self._send(writer, data)
        except Aborted:
            self._cluster.count("done: refusal of an append")
            raise
        self._checker.replaced(path, file_id, data)

    async def delete(self, path: str = "", *, unchecked: bool | None = None) -> None:
        path = path or self._path(exists=True)
        self._cluster.trace(self.name, f"deletes {path}")
        last_stored = None if unchecked else self._checker.hidden_by_lost_file(path)
        change = self._history.begin(path, "delete", ABSENT)
        with self.making(change, refusals=(NotFound,)):
            await self.fs.delete(path, unchecked=unchecked)
        self._checker.deleted(change, last_stored)

    def begin_transfer(self, source: str, target: str, is_stored: bool | None = None) -> tuple[Change, Change]:
        self._cluster.trace(self.name, f"{self.doing} {source} to {target}")
        return (
            self._history.begin(source, self.doing, ABSENT, target=target),
            self._history.begin(target, self.doing, source=source, is_stored=is_stored),
        )

    async def rename(self) -> None:
        source = self._path(NEAR, exists=True)
        target = self._path(tuple(path for path in NEAR if path != source), exists=False)
        with self.making(*self.begin_transfer(source, target), refusals=(NotFound, AlreadyExists)):
            await self.fs.rename(source, target)

    async def rename_directory(self) -> None:
        """Rename /b to /c or back; a target that exists is mostly deleted first, with its files."""
        source, target = sorted(self.rng.sample(["/b", "/c"], 2), key=lambda path: self._checker.inode(path) is None)
        names = [paths.name(path) for path in PATHS if paths.parent(path) == source]
        if self._checker.inode(target) and self.rng.random() < 0.7:
            self._cluster.trace(self.name, f"deletes {target}")
            with self.making(*(self._history.begin(f"{target}/{name}", "delete", ABSENT) for name in names)):
                await self.fs.delete(target, recursive=True)
        changes = [each for name in names for each in self.begin_transfer(f"{source}/{name}", f"{target}/{name}")]
        with self.making(*changes, refusals=(NotFound, AlreadyExists)):
            await self.fs.rename(source, target)

    async def copy(self) -> None:
        source = self._path(exists=True)
        target = self._path(tuple(path for path in PATHS if path != source))
        self._cluster.trace(self.name, f"copies {source} to {target} as {self._write_type}")
        is_stored = self._write_type in STORED_TYPES
        with self.making(self._history.begin(target, self._write_type, source=source, is_stored=is_stored)):
            await self.fs.copy(source, target, overwrite=True)

    async def move(self) -> None:
        """Move a file to the other mount, as `fs mv` does."""
        source = self._path(exists=True)
        target = self._path(NEAR if source in FAR else FAR, exists=False)
        with self.making(*self.begin_transfer(source, target, is_stored=True)):
            await Mover(self.fs, 1).move(source, target)

    async def free(self) -> None:
        path = self._path(exists=True)
        self._cluster.trace(self.name, f"frees {path}")
        await self.fs.free(path)

    # --- reads -------------------------------------------------------------------------------------------------------

    async def _open(self, path: str) -> Any:
        self._cluster.trace(self.name, f"{self.doing} opens {path}")
        began_s = self._cluster.now_s
        try:
            return await self.fs.open_file(path, read_type=self.rng.choice(["CACHE", "CACHE", "NO_CACHE"]))
        except NotFound:
            self._checker.missed(self.name, path, began_s)
            raise

    async def read_whole(self, path: str = "") -> bytes:
        path, began_s = path or self._path(exists=True), self._cluster.now_s
        async with await self._open(path) as file:
            data: bytes = await file.read()
        self._checker.read(self.name, path, began_s, [(0, None, data)])
        return data

    async def read_bytes(self, path: str = "") -> None:
        """Read a file without opening it, which takes a single request if it is small."""
        path, began_s = path or self._path(exists=True), self._cluster.now_s
        self._cluster.trace(self.name, f"reads {path}")
        try:
            data = await self.fs.read_bytes(path)
        except NotFound:
            self._checker.missed(self.name, path, began_s)
            raise
        self._checker.read(self.name, path, began_s, [(0, None, data)])

    async def read_stream(self) -> None:
        path, began_s = self._path(exists=True), self._cluster.now_s
        pieces: list[tuple[int, int | None, bytes]] = []
        async with await self._open(path) as file:
            position = 0
            while not pieces or pieces[-1][2]:
                await self._pause()
                count = self.rng.choice([3000, 70_000, 300_000, 300_000])
                pieces.append((position, count, await file.read(count)))
                position += len(pieces[-1][2])
                self._checker.read(self.name, path, began_s, pieces)

    async def read_cold_ranges(self) -> None:
        """Read a few bytes here and there in a file that is not cached, which leaves partial blocks."""
        await self.write_whole(path := self._path(), "THROUGH", 600_000)
        for offset in self.rng.sample(range(1000, 600_000, 140_000), 3):
            began_s = self._cluster.now_s
            async with await self._open(path) as file:
                if offset < file.length:
                    self._checker.read(self.name, path, began_s, [(offset, 100, await file.pread(offset, 100))])
            await self._pause()

    async def read_ranges(self) -> None:
        path, began_s, rng = self._path(exists=True), self._cluster.now_s, self.rng
        pieces: list[tuple[int, int | None, bytes]] = []

        async def read_range() -> None:
            offset, count = rng.randint(0, length), rng.choice([100, 4096, 100_000, 400_000])
            pieces.append((offset, count, await file.pread(offset, count)))
            self._checker.read(self.name, path, began_s, pieces)

        async with await self._open(path) as file:
            length = file.length
            for _ in range(rng.randint(1, 3)):
                await self._pause()
                for error in await asyncio.gather(
                    *(read_range() for _ in range(rng.randint(1, 2))), return_exceptions=True
                ):
                    if error is not None:
                        raise error
