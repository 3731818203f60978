"""The pages of a namespace that the test fills."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any
from urllib.parse import quote

from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.tx import Store
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.web.sources.contents import Contents
from tests.support.master.namespace import Namespace
from tests.support.web.cluster_facts import Answer, facts, pages, visit


class Reader:
    """An open file with known bytes."""

    def __init__(self, data: bytes) -> None:
        self.data, self.position, self.length = data, 0, len(data)

    async def pread(self, offset: int, count: int) -> bytes:
        return self.data[offset : offset + count]

    async def read_start(self, count: int) -> bytes:
        return await self.pread(0, count)

    async def read_end(self, count: int, skipped: int = 0) -> bytes:
        begin = max(0, self.length - skipped - count)
        return self.data[begin : begin + count]

    async def read(self, count: int) -> bytes:
        piece = self.data[self.position : self.position + count]
        self.position += len(piece)
        return piece


class SilentReader(Reader):
    """An open file whose workers do not answer."""

    async def read(self, count: int) -> bytes:
        await asyncio.Event().wait()
        return b""


class KnownContents(Contents):
    """Contents without a cluster: a path has the bytes, or the error, that the test gives it."""

    def __init__(self) -> None:
        super().__init__(facts().conf)
        self.files: dict[str, bytes | Exception] = {}
        self.silent: set[str] = set()
        self.loaded: list[str] = []
        self.listed: list[Any] = []
        self.load_error: Exception | None = None

    async def load(self, folder: str, user: str = VISITOR, **part: Any) -> list[Any]:
        self.loaded.append(folder)
        if self.load_error is not None:
            raise self.load_error
        return self.listed

    @asynccontextmanager
    async def opened(self, path: str, user: str = VISITOR) -> AsyncIterator[Any]:
        data = self.files[path]
        if isinstance(data, Exception):
            raise data
        yield SilentReader(data) if path in self.silent else Reader(data)


class Site:
    """The pages of a master with a namespace of its own."""

    def __init__(self, *, store: Store | None = None, **known: Any) -> None:
        self.namespace = Namespace(store)
        self.contents = KnownContents()
        self.facts = facts(**known)

    @contextmanager
    def view(self, user: str = VISITOR) -> Iterator[ReadContext]:
        with self.namespace.reading(user, ()) as context:
            yield context

    async def ask(self, address: str) -> Answer:
        async def read() -> Any:
            return self.facts

        return await visit(pages(self.facts.conf, read, view=self.view, contents=self.contents), address)

    async def browse(self, path: str, **query: str) -> Answer:
        return await self.ask(f"/browse?path={quote(path)}" + "".join(f"&{k}={quote(v)}" for k, v in query.items()))
