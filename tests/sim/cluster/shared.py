"""A run in front of a bucket that a second program uses directly, as a table's other writer does.

    python -m tests.sim.cluster.shared SEED [EVENTS]       replays a run, and prints its last events

Everything happens in the mount /team, whose folders have one purpose each. The rules are in `truth.py`.

    log/N     both sides create the next number, only if it is absent
    head      both sides append to it, by replacing only the version that they have read
    out/N     the cluster writes each once, asynchronously, and the other program writes it at about the same time
    data/     the other program adds, replaces and deletes objects, and clients look at them
    old/N/    objects from before the mount, which never change; the cluster has not seen most of them
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterator
from contextlib import contextmanager

from pyalluxio.client import key_listing
from pyalluxio.errors import Aborted, AlreadyExists, NotFound, StorageUnavailable
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults
from tests.sim.cluster.bucket import SCHEME
from tests.sim.cluster.truth import AsyncWrite, Truth
from tests.sim.cluster.workload import STORED_TYPES, Client

TOP = "team/"
LOG, HEAD, OUT, DATA, OLD = (TOP + name for name in ("log/", "head", "out/", "data/", "old/"))
DATA_KEYS = tuple(DATA + name for name in ("a", "b", "x/c", "x/d", "y/z/e"))
OLD_COUNT = 40
OPERATIONS = {"commit": 4, "swap": 4, "write_later": 4, "look": 6, "list_folder": 6, "page_keys": 2}
# The maximum ages in seconds of known files, and of listings and missing names.
AGES = ((0.0, 0.0), (1.0, 1.0), (3.0, 0.5))
WAITED = "done: failure for lack of the bucket's word"


class OtherProgram:
    """Uses the bucket directly. Outages only cut off the cluster."""

    def __init__(self, cluster: SharedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng

    async def run(self) -> None:
        rng = self._rng
        while not self._cluster.is_calm:
            await rng.choice([self._commit, self._swap, self._change_data, self._change_data])()
            await self._pause(0.3)

    async def _pause(self, seconds_max: float) -> None:
        await asyncio.sleep(self._rng.random() * seconds_max)

    def put(self, key: str, beginning: bytes = b"", condition: Condition | None = None) -> bytes | None:
        """Store a new version, and return it; None if the condition fails."""
        cluster = self._cluster
        data = cluster.new_version(self._rng.randint(8, 3000), beginning)
        cluster.truth.is_others_turn = True
        try:
            cluster.bucket.store(key, data, condition=condition)
        except ConditionFailed:
            return None
        finally:
            cluster.truth.is_others_turn = False
        cluster.trace("other", f"has put {cluster.history.name(data)} at {key}")
        return data

    async def _commit(self) -> None:
        key = self._cluster.next_commit()
        await self._pause(0.03)
        if (data := self.put(key, condition=ABSENT)) is not None:
            self._cluster.truth.committed(key, data)

    async def _swap(self) -> None:
        old = self._cluster.bucket.objects[HEAD]
        await self._pause(0.03)
        if (data := self.put(HEAD, old.data, Condition(old.stored.content_hash))) is not None:
            self._cluster.truth.swapped(HEAD, data)

    async def _change_data(self) -> None:
        key = self._rng.choice(DATA_KEYS)
        if self._rng.random() < 0.35:
            self._cluster.bucket.remove(key)
        else:
            self.put(key)

    def meet(self, key: str, is_commit: bool) -> None:
        """Write a key soon that a client is about to write: the gaps are too short to be hit often by chance."""

        def write() -> None:
            data = self.put(key, condition=ABSENT if is_commit else None)
            if is_commit and data is not None:
                self._cluster.truth.committed(key, data)

        delay_s = self._rng.random() * (0.1 if is_commit else self._rng.choice([0.05, 0.3, 1.5]))
        self._cluster.after(delay_s, write)


class SharingClient(Client):
    """A client in the mount /team."""

    _cluster: SharedCluster

    # --- writes ------------------------------------------------------------------------------------------------------

    async def _write(self, key: str, data: bytes, **options: object) -> None:
        self._cluster.trace(self.name, f"{self.doing}: {self._history.name(data)} to {key} {options}")
        if self.rng.random() < 0.6:
            await self.fs.write_bytes(f"/{key}", data, recursive=True, **options)
            return
        async with await self.fs.create_file(f"/{key}", recursive=True, **options) as file:  # type: ignore[arg-type]
            await self._send(file, data)

    def _new_data(self, beginning: bytes = b"") -> bytes:
        is_large = not beginning and self.rng.random() < 0.15
        return self._cluster.new_version(self.rng.randint(8, 400_000 if is_large else 3000), beginning)

    async def commit(self) -> None:
        """Create the next entry of a log. The S3 endpoint hides such a file until it is complete."""
        cluster, rng = self._cluster, self.rng
        key, data = cluster.next_commit(), self._new_data()
        if rng.random() < 0.4:
            cluster.other.meet(key, is_commit=True)
        try:
            await self._write(key, data, write_type=rng.choice(STORED_TYPES), hidden=rng.random() < 0.5)
        except AlreadyExists:
            cluster.count("done: refusal of a commit")
            raise
        cluster.truth.committed(key, data)

    async def swap(self) -> None:
        async with await self.fs.open_file(f"/{HEAD}") as file:
            data = self._new_data(await file.read())
            file_id = file.status.file_id
        try:
            await self._write(HEAD, data, write_type=self.rng.choice(STORED_TYPES), if_file_id=file_id)
        except Aborted:
            self._cluster.count("done: refusal of a swap")
            raise
        self._cluster.truth.swapped(HEAD, data)

    async def write_later(self) -> None:
        cluster, rng = self._cluster, self.rng
        key = f"{OUT}{len(cluster.truth.async_writes)}"
        write = cluster.truth.async_writes[key] = AsyncWrite(self._new_data(), overwrites=rng.random() < 0.6)
        if rng.random() < 0.3:
            cluster.other.put(key)
        if rng.random() < 0.7:
            cluster.other.meet(key, is_commit=False)
        try:
            await self._write(key, write.data, write_type="ASYNC_THROUGH", overwrite=write.overwrites or None)
        except StorageUnavailable as error:
            check(False, f"an asynchronous write needs the bucket: {error}")
        write.ended_s, write.is_acknowledged = cluster.now_s, True

    # --- answers -----------------------------------------------------------------------------------------------------

    @contextmanager
    def _asking(self, what: str) -> Iterator[float]:
        """Yield the time at which a call begins."""
        self._cluster.trace(self.name, what)
        try:
            yield self._cluster.now_s
        except StorageUnavailable:
            self._cluster.count(WAITED)
            raise

    def _folder(self) -> str:
        old = f"{OLD}{self.rng.randrange(OLD_COUNT)}/"
        return self.rng.choice([DATA, DATA, f"{DATA}x/", f"{DATA}y/", LOG, old, old])

    async def look(self) -> None:
        cluster, rng = self._cluster, self.rng
        key = rng.choice(DATA_KEYS) if rng.random() < 0.7 else f"{OLD}{rng.randrange(OLD_COUNT)}/f"
        call = rng.choice(["get_status", "read_bytes", "exists"])
        with self._asking(f"{call} {key}") as began_s:
            try:
                answer = await getattr(self.fs, call)(f"/{key}")
            except NotFound:
                answer = False
        known_s, listing_s = cluster.ages
        if answer is True:
            possible = cluster.truth.possible(key, began_s, known_s)
            check(possible != {None}, f"an answer is older than {known_s:g} s: {self.name} still finds {key}")
        elif answer is False:
            # A read also fails so if its file is deleted after it was opened.
            cluster.truth.answered(f"{self.name}'s {call}", key, began_s, listing_s, None)
        else:
            found = answer if call == "read_bytes" else answer.length
            cluster.truth.answered(f"{self.name}'s {call}", key, began_s, known_s, found)

    async def list_folder(self) -> None:
        folder, recursive = self._folder(), self.rng.random() < 0.5
        with self._asking(f"lists {folder}, recursive: {recursive}") as began_s:
            try:
                with_ids = int(began_s * 1000) % 4 == 0
                statuses = await self.fs.list_status(f"/{folder}", recursive=recursive, with_ids=with_ids)
            except NotFound:
                statuses, recursive = [], True
        lengths = {each.path[1:]: each.length if each.is_completed else -1 for each in statuses}
        self._check_listing(folder, "", began_s, lengths, recursive=recursive)

    async def page_keys(self) -> None:
        """List as the S3 endpoint does; Delta begins after a key."""
        folder, lengths = self._folder(), {}
        first = self.rng.choice(["", "a", "b", "x/c", "000002"])
        after: str | None = first
        with self._asking(f"lists the keys of {folder} after {first!r}") as began_s:
            try:
                while after is not None:
                    page = await key_listing.page(
                        self.fs.context,
                        f"/{folder[:-1]}",
                        prefix="",
                        after=after,
                        count=self.rng.choice([2, 1000]),
                        recursive=True,
                        attributes=("", ""),
                    )
                    lengths |= {folder + entry.position: entry.length for entry in page.entries}
                    after = page.next
            except NotFound:
                pass
        self._check_listing(folder, first, began_s, lengths, recursive=True)

    def _check_listing(
        self, folder: str, after: str, began_s: float, lengths: dict[str, int], *, recursive: bool
    ) -> None:
        cluster = self._cluster
        for key in cluster.truth.keys():  # noqa: SIM118 - not a mapping
            if not key.startswith(folder) or key <= folder + after or (not recursive and "/" in key[len(folder) :]):
                continue
            # An unfinished file of a client hides another program's object until it is given up.
            if not key.endswith("/") and key not in cluster.contested:
                cluster.truth.answered(f"{self.name}'s listing", key, began_s, cluster.ages[1], lengths.get(key))


class SharedCluster(plain.Cluster):
    """The cluster, its clients in /team, and the other program."""

    module = "tests.sim.cluster.shared"
    client_type = SharingClient
    operations = OPERATIONS

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.ages = self.rng.choice(AGES)
        self.truth = Truth(self)
        self.other = OtherProgram(self, self.chance("other"))
        self.contested: set[str] = set()  # the keys of the log that a client has tried to create

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        """Leave out the faults that may destroy a file before it is persisted; every other run has outages."""
        kinds = [kind for kind in faults.choose_kinds(rng) if kind not in faults.DESTRUCTIVE + faults.OUTAGES]
        return [*kinds, *faults.OUTAGES] if rng.random() < 0.5 or not kinds else kinds

    def next_commit(self) -> str:
        key = f"{LOG}{sum(key.startswith(LOG) and key[len(LOG) :].isdigit() for key in self.bucket.objects):06}"
        if plain.CURRENT.get() is not None:
            self.contested.add(key)
        return key

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if self.is_file(key):
            self.guarded(self.truth.object_changed, key)

    def is_file(self, key: str) -> bool:
        return key.startswith(TOP) and not key.endswith(".tmp") and "/.alluxio_ufs" not in key

    async def _start(self) -> None:
        for key in (HEAD, *DATA_KEYS[::2], *(f"{OLD}{number}/f" for number in range(OLD_COUNT))):
            self.other.put(key)
        await super()._start()

    async def _prepare(self, admin: Client) -> None:
        names = ("alluxio.underfs.metadata.max.age", "alluxio.underfs.listing.max.age")
        options = {name: f"{age_s * 1000:.0f}ms" for name, age_s in zip(names, self.ages, strict=True)}
        await admin.fs.mount("/team", f"{SCHEME}://bucket/team", properties=options)

    async def _make_trouble(self) -> None:
        other = asyncio.create_task(self._guard(self.other.run(), "other"))
        await super()._make_trouble()
        await other

    async def _read_everything(self, admin: Client) -> None:
        """The cluster shows exactly the files that the bucket has, apart from those of dead writers."""
        self.truth.check_async_writes()
        await asyncio.sleep(max(self.ages[0], self.bucket.troubled_s + 5 - self.now_s))
        listed = await admin.fs.list_status("/team", recursive=True)
        for status in listed:
            if not status.is_directory and not status.is_completed:
                await admin.fs.delete(status.path, alluxio_only=True, sync_parent_next_time=True)
        stored = {key: found.data for key, found in self.bucket.objects.items() if self.is_file(key) and key[-1] != "/"}
        shown = {each.path[1:]: each.length for each in listed if each.is_completed and not each.is_directory}
        hidden = {each.path[1:] for each in listed if not each.is_directory and not each.is_completed}
        lengths = {key: len(data) for key, data in stored.items() if key not in hidden}
        differing = sorted(shown.items() ^ lengths.items())
        check(not differing, f"the cluster and the bucket differ in the end: {differing}")
        for key in admin.rng.sample(sorted(lengths), 10):
            data = await admin.fs.read_bytes(f"/{key}")
            check(data == stored[key], f"{key} has {self.history.name(data)} in the end, unlike the bucket")


if __name__ == "__main__":
    plain.main(SharedCluster)
