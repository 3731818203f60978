"""Answers for this worker's objects where a fetch would ask the leader about the id of a file."""

from __future__ import annotations

from pyalluxio.ids import first_block_id
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.ufs.known_files import FileMaster, KnownFile


class OwnFiles:
    """A `FileMaster` that asks the leader only for files with inodes."""

    def __init__(self, catalog: Catalog, master: FileMaster) -> None:
        self._catalog = catalog
        self._master = master

    async def known_file(self, file_id: int) -> KnownFile:
        path = self._catalog.path_of(first_block_id(file_id))
        if path is None or (row := self._catalog.get(path)) is None:
            return await self._master.known_file(file_id)
        form = self._catalog.form_of(row)
        return KnownFile(path, form.ufs_path(path), row.length, written_hash(row.content_hash), form.block_size)

    async def file_path(self, file_id: int) -> str:
        return self._catalog.path_of(first_block_id(file_id)) or await self._master.file_path(file_id)

    async def resync(self, path: str) -> None:
        await self._master.resync(path)
