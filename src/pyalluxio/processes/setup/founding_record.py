"""The file in the root under storage which records that a cluster of some name was founded.

It outlives all volumes of the masters, and so distinguishes a new cluster from one that lost its journals.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from urllib.parse import quote

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER

TEXT = b"A cluster of this name was founded. While this file exists, its masters do not format empty volumes.\n"


class FoundingRecord:
    """The record of one cluster. Both calls raise ConfigurationError if the under storage cannot be used."""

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
                await storage.write(self.uri, TEXT)

    @asynccontextmanager
    async def _storage(self, timeout_s: float) -> AsyncIterator[ufs.Ufs]:
        root = self._mount.ufs_uri
        storage = ufs.open(root, dict(self._mount.properties), self._conf)
        try:
            async with asyncio.timeout(timeout_s):
                # A missing folder may be a missing mount: it proves nothing, and must not be created.
                if not storage.is_object_store and await storage.status(root) is None:
                    raise ConfigurationError("it does not exist; mount or create it.")
                yield storage
        except TimeoutError:
            raise ConfigurationError(
                f"The root under storage {root} did not answer within {timeout_s:g} s; check its address."
            ) from None
        except AlluxioError as error:
            raise ConfigurationError(f"The root under storage {root} cannot be used: {error}") from None
        finally:
            await storage.close()
