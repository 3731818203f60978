"""Publishes a version that a worker has written to its temporary path, and that appends have replaced meanwhile.

That version has no inode in which the rename could be recorded before it takes place. So the rename is a publication,
like the last request of an upload to a bucket: it is journaled, and any leader can settle it.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from pyalluxio.errors import FileDoesNotExist, InvariantViolated, UfsError
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import older_version, persist_done
from pyalluxio.master.ops.ufs_steps import PublishPersisted
from pyalluxio.ufs import Condition, ConditionFailed, UfsWriter
from pyalluxio.ufs.fingerprint import written_hash


class WrittenVersion(UfsWriter):
    """A complete file at its temporary path; `close` renames it.

    latest_id  returns the file that has outgrown it. That stays the same while the publication locks the path
    """

    def __init__(
        self, master: FileSystemMaster, latest_id: Callable[[], int], mount_id: int, temp_path: str, length_bytes: int
    ) -> None:
        self._master = master
        self._latest_id = latest_id
        self._mount_id = mount_id
        self._temp_path = temp_path
        self._length_bytes = length_bytes
        self._content_hash = ""
        self._fence = master.pipeline.fence()

    async def write(self, data: bytes | memoryview) -> None:
        raise InvariantViolated(f"{self._temp_path} is complete.")

    async def expected_hash(self) -> str | None:
        written = await self._master.under_storages.of_mount(self._mount_id).status(self._temp_path)
        if written is None:
            raise UfsError(f"{self._temp_path} was deleted before it could be published.")
        self._content_hash = written.content_hash or ""
        return written.content_hash

    async def close(self, *, condition: Condition | None = None) -> str | None:
        """Rename the file. The plan has the same condition: the path is free, or has the older version."""
        with self._master.view() as context:
            steps = persist_done.plan(context, self._latest_id(), self._temp_path)
        if not steps or not isinstance(last := steps[-1], PublishPersisted):
            raise FileDoesNotExist(f"The file of {self._temp_path} no longer waits to be persisted.")
        plan = [*steps[:-1], replace(last, length_bytes=self._length_bytes)]
        result = (await self._master.under_storages.carry_out(plan, self._fence)).at(last.path)
        if result.error is not None:
            raise ConditionFailed(result.error) if result.is_taken else UfsError(result.error)
        published_hash = older_version.hash_in(result.fingerprint)
        return self._content_hash if published_hash == written_hash(self._content_hash) else published_hash

    async def abort(self) -> None:
        """Do nothing: the temporary file belongs to the caller."""
