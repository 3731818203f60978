"""`none://NAME`: an empty storage that takes no files, for a folder whose content exists only in the cache."""

from __future__ import annotations

from pyalluxio.errors import ReadOnly, UfsFileDoesNotExist
from pyalluxio.ufs.interface import (
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    Condition,
    Confirm,
    CreateOptions,
    MkdirOptions,
    Ufs,
    UfsReader,
    UfsStatus,
    UfsWriter,
)

SCHEME = "none"


class NowhereUfs(Ufs):
    """It is the same on all hosts, without a folder that they share."""

    type_name = SCHEME

    def __init__(self, root: str) -> None:
        self.root = root.rstrip("/")

    async def status(self, path: str) -> UfsStatus | None:
        return UfsStatus("", is_directory=True, mode=0o700) if path.rstrip("/") == self.root else None

    async def list(self, path: str) -> list[UfsStatus] | None:
        return None if await self.status(path) is None else []

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        raise UfsFileDoesNotExist(f"{path} does not exist.")

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        raise self._refusal()

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        raise self._refusal()

    async def delete_file(self, path: str) -> bool:
        return False

    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        return False

    async def rename_file(self, source: str, target: str, *, condition: Condition | None = None) -> None:
        raise self._refusal()

    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        raise self._refusal()

    async def set_owner(self, path: str, owner: str, group: str) -> None:
        raise self._refusal()

    async def set_mode(self, path: str, mode: int, *, sticky: bool | None = None) -> None:
        raise self._refusal()

    async def space(self) -> tuple[int, int]:
        return -1, -1

    def _refusal(self) -> ReadOnly:
        return ReadOnly(f"{self.root} stores nothing: write with MUST_CACHE.")
