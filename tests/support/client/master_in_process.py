"""A client of a master in the same process, without connections and workers; content goes to the storage at once."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from types import SimpleNamespace
from typing import Any, cast

from pyalluxio.client import options as request_options
from pyalluxio.client.context import Context
from pyalluxio.client.copy.file_copy import Source
from pyalluxio.client.file_info import FileInfo, file_info
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.options import replace_file
from pyalluxio.wire.client.channel import ChannelOptions
from tests.support.configuration import conf_of
from tests.support.master.master_harness import OWNER, Harness, plain, storage_of


class _Client(MasterClient):
    """Passes calls on to the master's service."""

    def __init__(self, cluster: Harness, user: str) -> None:
        super().__init__(cast(LeaderFinder, None), ChannelOptions(user=user))
        self.cluster, self.user = cluster, user

    async def call(self, rpc: Any, request: Any, **_: Any) -> Any:
        name = "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in rpc.name)[1:]
        return await self.cluster.call(name, request, self.user)

    async def list_status(
        self, path: str, options: Any, unanswered: Callable[[str], None] | None = None
    ) -> AsyncIterator[list[FileInfo]]:
        yield [file_info(found) for found in await self.cluster.infos(path, user=self.user)]


class Files(AsyncFileSystem):
    """Files whose content is in the storage of the master's mount points."""

    def __init__(self, cluster: Harness, user: str = OWNER, **properties: str) -> None:
        conf = conf_of({name.replace("__", "."): value for name, value in properties.items()})
        super().__init__(Context(_Client(cluster, user), ChannelOptions(user=user), conf), conf)

    async def open_file(self, path: Any, **_: Any) -> Any:
        return _Reader(await self.get_status(path))


class _Reader(SimpleNamespace):
    def __init__(self, status: FileInfo) -> None:
        super().__init__(version=status)

    async def __aenter__(self) -> _Reader:
        return self

    async def __aexit__(self, *_: object) -> None:
        return


async def copy_to_cluster(
    fs: Files, source: Source, target: str, before_end: Callable[[], Awaitable[None]] | None = None, **wanted: Any
) -> int:
    """Take the place of the function that reads and writes through workers."""
    master, defaults, length = cast(_Client, fs._master), fs.defaults, source.size_bytes
    wanted.pop("renamed", None)  # it only concerns the worker
    options = request_options.create_file(defaults, recursive=True, **wanted)
    created, *_ = await master.create_file(target, options)
    await storage_of(created.ufs_path).put(plain(created.ufs_path), bytes(length))
    if before_end is not None:
        await before_end()
    completion = request_options.complete_file(defaults, ufs_length=length, file_id=created.file_id)
    await master.complete_file(created.path, completion)
    if created.path != target:
        await master.rename(created.path, target, replace_file(options))
    return created.file_id
