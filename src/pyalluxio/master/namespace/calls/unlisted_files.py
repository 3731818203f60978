"""Stored files at paths where a file is to be created in the cache, in directories that were never listed.

The new file could never be persisted, since the stored one would be kept as another program's. Writing into the cache
must not depend on the under storage, so one that does not answer counts as having no such file.
"""

from __future__ import annotations

import logging

from pyalluxio.errors import AlluxioError
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import create_file
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.ufs.limits import storage_timeout

log = logging.getLogger(__name__)

ANSWER_TIMEOUT_S = 3.0
PAUSE_S = 30.0


class UnlistedFiles:
    """Asks under storages for files that the namespace may not know, each with one request for a status."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata
        self._silent_until_s: dict[int, float] = {}  # by mount id: storages that did not answer in time

    async def check_free(self, user: str, request: CreateFileRequest) -> None:
        """Refuse to create a file that would hide a stored one.

        Raises:   FileAlreadyExists; also what `create_file.may_be_stored` raises.
        """
        with self._master.view(user) as context:
            if not create_file.may_be_stored(context, request):
                return
            mount_id = context.mounts.mount_of(request.path).mount_id
        if self._metadata.is_current(request.path):
            return
        now_s = self._master.clock.monotonic_s()
        if now_s < self._silent_until_s.get(mount_id, now_s):
            return
        self._silent_until_s.pop(mount_id, None)
        try:
            async with storage_timeout(ANSWER_TIMEOUT_S):
                found = await self._metadata.loader.status_of(request.path)
        except TimeoutError:
            self._silent_until_s[mount_id] = now_s + PAUSE_S
            log.warning(
                "The under storage of %s did not answer within %g s. For %g s, files are created in the cache without "
                "checking whether it already has files at their paths.",
                request.path,
                ANSWER_TIMEOUT_S,
                PAUSE_S,
            )
        except AlluxioError as error:
            log.info("It is not known whether the under storage has a file at %s: %s", request.path, error)
        else:
            if found is not None:
                raise create_file.already_exists(request.path)
