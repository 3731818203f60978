"""A simulated cluster that follows a script instead of random faults, with all checks of the random runs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.history import Content
from tests.sim.cluster.workload import STORED_TYPES, Client, key_of

PATH, KEY = "/b/1", key_of("/b/1")
OUTAGE_S = 12.0


class Scripted(Cluster):
    """One master, in front of a bucket whose hashes cannot be predicted."""

    def __init__(self, script: Callable[[Scripted, Client], Awaitable[None]], worker_count: int = 1) -> None:
        super().__init__(1)
        self.worker_counts = (worker_count,)
        self.bucket.has_predictable_hashes = False
        self.when_stored: Callable[[], object] | None = None  # called once, at the next change of KEY
        self._script = script

    async def _prepare(self, admin: Client) -> None:
        await self.write(admin, "CACHE_THROUGH", "/b/0")

    async def _make_trouble(self) -> None:
        await self._as_admin(lambda admin: self._script(self, admin))  # type: ignore[arg-type,return-value]

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if key == KEY and self.when_stored is not None:
            self.after(0.0, self.when_stored)
            self.when_stored = None

    async def write(self, client: Client, write_type: str, path: str = PATH, **options: Any) -> bytes:
        """Write a file that gets an inode; `changed.py` has the others."""
        data = self.new_version(1000)
        if write_type in STORED_TYPES:
            options["weak"] = True  # which has no other effect on these
        with client.making(self.history.begin(path, write_type, Content(data, write_type in STORED_TYPES))):
            await client.fs.write_bytes(
                path, data, write_type=write_type, recursive=True, **{"overwrite": True} | options
            )
        return data

    def put_foreign(self) -> bytes:
        self.bucket.store(KEY, data := self.new_version(1000))
        self.faults.count_as_foreign(PATH)
        return data

    def lose_reply(self) -> None:
        self.bucket.is_away = True
        self.after(OUTAGE_S, setattr, self.bucket, "is_away", False)

    def kill_leader(self) -> None:
        self.after(0.0, self.faults.kill, self.leader().process)

    def conflicts(self) -> list[bytes]:
        return [found.data for key, found in self.bucket.objects.items() if CONFLICTS_FOLDER in key]
