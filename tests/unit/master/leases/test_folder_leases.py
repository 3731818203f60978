"""Which objects the leader lets a worker own, what it says about them, and how it takes them back."""

from __future__ import annotations

import asyncio
import copy
import inspect
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, patch

import pytest
from google.protobuf.json_format import MessageToDict

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.ids import block_id, container_id
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.entries import ForgetEntry, LeaseEntry, PathPropertiesEntry
from pyalluxio.master.leases import survey, widening
from pyalluxio.master.leases.id_stock import IdStock
from pyalluxio.master.leases.widening import CHILDREN_MIN, NAMES_PER_MISS, Widening
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.storage.storage_findings import Wanted
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.sync_tree import Area
from pyalluxio.master.state.features import Feature
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import FETCHES
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import LEASE_S, OWNERS
from pyalluxio.wire.methods import method
from pyalluxio.worker.objects import questions, versions
from pyalluxio.worker.objects.owner_service import OwnerService
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.objects.questions import Questions
from pyalluxio.worker.objects.steps import expected_bytes
from pyalluxio.worker.objects.wishes import version_of
from tests.support.master.dict_store import DictStore
from tests.support.master.leasing import Holder, leasing
from tests.support.master.master_harness import CACHE_THROUGH, OWNER, Harness, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.waiting import until

TOP = "/data/set"
NAMES = ("a", "b", "clip/1", "clip/2", "clip/deep/3")


class Site:
    """A master, and the parts of a worker that own objects. It has no blocks. Names are relative to TOP."""

    def __init__(self, bucket: MemoryBucket, cluster: Harness, holder: Holder) -> None:
        self.bucket, self.cluster, self.holder, self.catalog = bucket, cluster, holder, holder.renewals.catalog
        self.questions = Questions(holder.table, holder.renewals)
        self.pages = Pages(holder.renewals, self.questions, AsyncMock())
        parts = dict.fromkeys(inspect.signature(OwnerService).parameters, without_blocks := AsyncMock())
        without_blocks.blocks.store = self.catalog._store
        self._service = OwnerService(**parts | {"renewals": holder.renewals, "pages": self.pages})
        self.before_reply: Callable[[], Awaitable[object]] = settle

    async def answer_leader(self, holder: int, name: str, request: Any) -> Any:
        if self.holder.is_cut_off:
            return None
        reply = await getattr(self._service, method(OWNERS, name).snake_name)(request, None)
        await self.before_reply()
        return reply

    async def ask(self, name: str, user: str = OWNER, **fields: Any) -> Any:
        """Return the leader's Opening, and take its leases."""
        return await self.questions.ask(pb.Question(path=f"{TOP}/{name}", user=user, flags=FETCHES, **fields))

    def lease(self, name: str) -> Any:
        return self.catalog.leases.covering(f"{TOP}/{name}")

    def covered(self, *names: str) -> list[str]:
        return list(filter(self.lease, names or NAMES))

    async def own(self, name: str) -> Any:
        """Record what the bucket has now, and return the worker's status."""
        self.cluster.clock.ms += 10
        await self.ask(name)
        path, lease = f"{TOP}/{name}", self.lease(name)
        row = versions.record(
            self.catalog, lease, path, version_of(self.bucket.objects[path[1:]]), self.catalog.now_s()
        )
        return messages.FileInfo.FromString(lease.form.status(path, row, None))

    def owns(self, name: str) -> bool:
        row = self.catalog.get(path := f"{TOP}/{name}")
        return row is not None and not self.catalog.is_void(path, row)

    async def list_names(self, *, recursive: bool = False) -> None:
        metadata, area = self.cluster.master.metadata, Area(TOP, recursive, loads=False)
        await metadata.revalidation.list_page(area, "", Wanted(), metadata.freshness.now_s())

    async def forget(self, *paths: str, then: Any = ()) -> None:
        entries = [*[ForgetEntry((await self.cluster.status(path)).fileId) for path in paths], *then]
        await self.cluster.master.pipeline.submit(lambda batch: list(map(batch.emit, entries)))
        self.cluster.master.metadata.absences.forgot(list(paths))

    async def fail_over(self) -> None:
        self.cluster.journal.lose()
        self.cluster.journal.lead()
        await until(lambda: self.cluster.master.is_serving)

    async def until_declared(self) -> None:
        master = self.cluster.master
        await until(lambda: not any(loans.is_assumed for loans in master.recalls.ledger.loans.values()))


@asynccontextmanager
async def new_site(mode: int = 0o755, level: int = Feature.EXTENSIONS.level) -> AsyncIterator[Site]:
    bucket = MemoryBucket(f"data/set/{name}" for name in NAMES)
    (disk := bucket.disk()).feature_level = level
    with patch.object(bucket, "permissions", AsyncMock(return_value=Permissions("account", "account", mode))):
        async with leasing(disk) as (cluster, [holder]):
            site, clock = Site(bucket, cluster, holder), SimpleNamespace(time=cluster.clock.monotonic_s)
            await until(lambda: cluster.master.leases.owners.of(TOP))
            with (
                patch.object(cluster.master.owner_calls, "_send", site.answer_leader),
                patch.object(versions, "time", clock),
                patch.object(questions, "TIMEOUT_S", 60.0),  # for a busy machine
            ):
                yield site
    disk.check()


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    async with new_site() as site:
        await site.cluster.status(TOP)
        yield site


async def add_default_acl(cluster: Harness, path: str) -> None:
    entry = messages.PAclEntry(type=messages.NamedUser, subject="eve", actions=[messages.Write], isDefault=True)
    await cluster.call("set_acl", messages.SetAclPRequest(path=path, action=messages.MODIFY, entries=[entry]))


async def set_age(cluster: Harness, path: str) -> None:
    await cluster.master.pipeline.submit(lambda batch: batch.emit(PathPropertiesEntry(path, {MAX_AGE: "10s"})))


# What makes the objects in a folder differ from those beside it.
SETTINGS: dict[str, Callable[[Harness, str], Awaitable[object]]] = {
    "mode": lambda cluster, path: cluster.set(path, mode=0o700),
    "owner": lambda cluster, path: cluster.set(path, owner="ann"),
    "default ACL": add_default_acl,
    "TTL": lambda cluster, path: cluster.set(path, ttl=10**9),
    "pin": lambda cluster, path: cluster.set(path, pinned=True),
    "age": set_age,
}

# --- what is leased ---------------------------------------------------------------------------------------------------


async def test_nothing_is_leased_while_a_master_would_not_claim_it() -> None:
    async with new_site(level=0) as site:
        assert await site.ask("a") is None
        assert not site.covered() and not site.catalog.containers


@pytest.mark.parametrize(("mode", "closed"), [(0o700, ""), (0o744, ""), (0o711, ""), (0o755, "/data")])
async def test_a_user_who_may_not_read_gets_no_lease_and_no_permit(mode: int, closed: str) -> None:
    async with new_site(mode) as site:
        if closed:
            await site.cluster.set(closed, mode=0o700)
        assert await site.ask("a", "ann") == pb.Opening(isLeased=False) and not site.covered()
        await site.ask("a")
        await site.ask("a", "ann", acls=(acls := site.lease("a").form.acls))
        readers = [user for user in (OWNER, "ann") if site.holder.table.may_read(Identity(user, user), b"", acls)]
        assert readers == [OWNER]


async def test_files_with_inodes_are_exceptions_but_loaded_folders_are_not(site: Site) -> None:
    """The bucket's object would hide what the cluster has; or each folder of a data set would need a lease."""
    await site.cluster.status(f"{TOP}/clip/1")
    await site.cluster.create(f"{TOP}/new")
    await site.cluster.mkdir(f"{TOP}/output")
    await site.ask("a")
    assert site.covered(*NAMES, "clip", "new", "output", "output/x") == ["a", "b", "clip/2", "clip/deep/3"]


@pytest.mark.parametrize("setting", SETTINGS)
@pytest.mark.parametrize("is_leased_first", [False, True])
async def test_a_folder_with_settings_of_its_own_is_not_covered(
    site: Site, setting: str, is_leased_first: bool
) -> None:
    """Its objects would keep the permissions and ages of their neighbours."""
    for name in NAMES if is_leased_first else ():
        await site.own(name)
    await SETTINGS[setting](site.cluster, f"{TOP}/clip")
    await site.ask("a")
    assert site.covered(*NAMES, "clip/new") == ["a", "b"]
    assert list(filter(site.owns, NAMES)) == ["a", "b"] * is_leased_first


async def test_what_a_survey_does_not_reach_is_an_exception(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    await site.cluster.set(f"{TOP}/clip/deep/3", mode=0o600)
    monkeypatch.setattr(widening, "NAMES_PER_MISS", 2 + survey.FOLDER_COST)
    await site.ask("a")
    assert site.covered(*NAMES, "clip/deep/new") == ["a", "b", "clip/1", "clip/2"]


async def test_a_file_that_moves_behind_a_survey_is_claimed(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """No step of the survey sees it, and its claim reaches the worker before the lease."""
    files, names = site.cluster.master.file_system, ["k", "l", "m", "n", "z"]
    for name in names:
        await site.cluster.cached_file(f"{TOP}/{name}", [site.holder.id])
    await site.own("clip/1")  # or the worker would give the whole tree back

    async def with_a_rename(user: None, start: Any) -> Any:
        if getattr(start, "keywords", {}).get("top") != TOP:  # not the survey
            return await type(files).read_in_parts(files, user, start)
        patched.undo()
        with files.view() as context:
            next(steps := start(context))
        await site.cluster.rename(f"{TOP}/z", f"{TOP}/d")
        with pytest.raises(StopIteration) as end, files.view() as context:
            [steps.send(context) for _ in names]
        return end.value.value

    monkeypatch.setattr(survey, "STEP_NAMES", 2)
    with monkeypatch.context() as patched:
        patched.setattr(files, "read_in_parts", with_a_rename)
        await site.ask("a")
    assert site.covered("a", "d", *names) == ["a"]


async def test_the_target_of_a_rename_under_way_is_an_exception(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """It has no inode yet, so all users could read the copy of a private file."""
    copy, covered = site.bucket.copy, []

    async def copy_and_ask(*arguments: Any, **options: Any) -> Any:
        content_hash = await copy(*arguments, **options)
        await site.ask("b")
        covered.extend(site.covered("a", "b", "moved"))
        return content_hash

    monkeypatch.setattr(site.bucket, "copy", copy_and_ask)
    await site.cluster.rename(f"{TOP}/a", f"{TOP}/moved")
    assert covered == ["b"]


async def test_misses_in_several_folders_bring_a_lease_of_their_parent(site: Site) -> None:
    """With a few files in each folder, the leader would get a call for every few reads."""
    for number in range(CHILDREN_MIN):
        assert not site.covered()
        await site.ask(f"{number}/first")
        assert site.lease(f"{number}/second")
    assert site.covered() == list(NAMES)


def test_each_survey_is_paid_for_by_misses() -> None:
    """A writer whose claims cause misses, or a folder with many inodes, would keep the leader surveying."""

    def surveys(child_count: int) -> dict[int, int]:
        rule = Widening()
        chosen = {miss: rule.choose(1, [(f"/d/{miss}", 0), ("/d", child_count)], 0.0) for miss in range(1, 16)}
        return {miss: budget // NAMES_PER_MISS for miss, (top, budget) in chosen.items() if top == "/d"}

    assert surveys(0) == {1: 1, 3: 2, 7: 4, 15: 8}
    assert surveys(5 * NAMES_PER_MISS) == {5: 5, 15: 10}


def test_the_lengths_of_earlier_files_decide_how_much_is_requested() -> None:
    latest = [[], [100], [500_000], [3 << 20], [1 << 30], [1 << 30, 100]]
    assert [expected_bytes(each, 4 << 20) for each in latest] == [1 << 20, 1 << 20, 2_000_000, 4 << 20, 0, 1 << 20]


# --- statuses and ids -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("setting", ["", "mode", "owner", "default ACL", "age"])
async def test_a_worker_gives_the_status_that_the_inode_gets_later(site: Site, setting: str) -> None:
    """A reader would take the file for replaced, or see other permissions than those that count."""
    if setting:
        await SETTINGS[setting](site.cluster, TOP)
    for name in ("a", "clip/deep/3", "clip/1"):
        owned, _ = await site.own(name), site.bucket.taken()
        assert MessageToDict(owned) == MessageToDict(await site.cluster.status(owned.path)) | {"isOwned": True}
        assert not site.bucket.taken() and not site.owns(name)


@pytest.mark.parametrize("setting", ["TTL", "pin"])
async def test_objects_that_expire_or_are_pinned_are_left_to_the_leader(site: Site, setting: str) -> None:
    await SETTINGS[setting](site.cluster, TOP)
    await site.ask("clip/new")
    assert site.lease("clip/new").form.length_max == 0


async def test_a_worker_knows_how_far_the_journal_was_at_its_lease(site: Site) -> None:
    """After a forced quorum, its objects would keep permissions that the journal has lost."""
    await site.ask("a")
    assert site.holder.renewals.last.sequence == site.cluster.master.recalls.sequence()


async def test_no_leader_repeats_an_id_that_a_worker_has(site: Site) -> None:
    """A new file would be read from the cached block of an object."""
    await site.ask("a")
    highest, first = max(site.catalog.containers), await site.cluster.create("/first")
    await site.fail_over()
    assert highest < container_id(first.fileId) < container_id((await site.cluster.create("/second")).fileId)


def test_each_id_goes_once_to_the_worker_that_owns_its_block() -> None:
    stock = IdStock(lambda block: block % 3)
    stock.unused = range(10, 40)
    stock.sort_some()
    taken = [(container, worker) for worker in [0, 1, 2] * 3 for container in stock.take(worker, 6)]
    assert sorted(taken) == [(container, block_id(container, 0) % 3) for container in range(10, 40)]


@pytest.mark.parametrize("is_replaced", [False, True])
@pytest.mark.parametrize("doubt", ["age", "claim"])
async def test_an_id_is_kept_only_for_the_same_version(site: Site, doubt: str, is_replaced: bool) -> None:
    """The cached block would be served as the new version, or an unchanged object would be fetched again."""
    owned = await site.own("a")
    stored = site.bucket.store("data/set/a") if is_replaced else site.bucket.objects["data/set/a"]
    if doubt == "age":
        site.cluster.clock.ms += 55_000
    else:
        await site.cluster.set(TOP, mode=0o750)
    status = await site.cluster.status(owned.path)
    assert (status.length, status.fileId != owned.fileId) == (stored.length_bytes, is_replaced)


@pytest.mark.parametrize(
    ("name", "asked"),
    [
        ("check_access", messages.CheckAccessPRequest(path=f"{TOP}/clip/1", options={"bits": "READ"})),
        ("get_status", messages.GetStatusPRequest(path=f"{TOP}/clip/1", options={"loadMetadataType": "NEVER"})),
        ("get_status", messages.GetStatusPRequest(path=f"{TOP}/clip/1", options={"loadMetadataType": "ONCE"})),
        ("schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path=f"{TOP}/clip/1")),
    ],
)
async def test_calls_find_a_file_that_was_just_read_without_a_request(site: Site, name: str, asked: Any) -> None:
    await site.own("clip/1")
    site.bucket.taken()
    await site.cluster.call(name, asked, OWNER)
    assert not site.bucket.taken() or name == "schedule_async_persistence"  # which always looks at the object


@pytest.mark.parametrize("is_read_later", [True, False])
async def test_a_slow_hand_over_knows_whether_a_read_came_after_needs_sync(site: Site, is_read_later: bool) -> None:
    """The time of the call counts as age, so the first files of a mount or an epoch would seem older than it."""

    async def answer_late(*arguments: Any) -> Any:
        site.cluster.clock.ms += 500
        return await site.answer_leader(*arguments)

    await site.own("b" if is_read_later else "a")
    await site.cluster.call("needs_sync", messages.NeedsSyncRequest(path=TOP), OWNER)
    await site.own("a" if is_read_later else "b")
    site.bucket.taken()
    with patch.object(site.cluster.master.owner_calls, "_send", answer_late):
        await site.cluster.status(f"{TOP}/a")
    assert bool(site.bucket.taken()) != is_read_later


async def test_calls_find_the_folder_of_a_file_that_was_just_read(site: Site) -> None:
    await site.own("clip/1")
    await site.cluster.call("check_access", messages.CheckAccessPRequest(path=f"{TOP}/clip", options={"bits": "READ"}))
    assert site.owns("clip/1")


# --- claims -----------------------------------------------------------------------------------------------------------


async def test_a_new_folder_above_forgotten_ones_claims_their_objects(site: Site) -> None:
    """All users could read the objects that appear in a private folder."""
    await site.ask("new")
    await site.forget(TOP, "/data")
    assert site.lease("new")
    for key in list(site.bucket.objects):
        site.bucket.remove(key)
    await site.cluster.mkdir("/data", mode=0o700)
    assert not site.lease("new")


async def test_forgetting_hides_no_other_change_in_its_batch(site: Site) -> None:
    await site.own("a")
    await site.forget(TOP, then=[PathPropertiesEntry(TOP, {MAX_AGE: "0"})])
    assert not site.owns("a") and not site.covered()


async def test_a_writer_claims_only_its_own_names(site: Site) -> None:
    await site.own("a")
    await site.cluster.create(f"{TOP}/new")
    await site.cluster.mkdir(f"{TOP}/output", write_type=CACHE_THROUGH)
    await site.cluster.rename(f"{TOP}/b", f"{TOP}/moved")
    assert site.owns("a") and site.covered("a", "b", "c", "moved", "new", "output/x") == ["a", "c"]


@pytest.mark.parametrize("fails_over", [False, True])
async def test_a_new_file_waits_for_a_silent_worker(site: Site, fails_over: bool) -> None:
    """That worker would give its object to another user. The next leader knows only the journaled trees."""
    await site.ask("new")
    cluster, site.holder.is_cut_off = site.cluster, True
    if fails_over:
        await site.fail_over()
    creation = asyncio.ensure_future(cluster.create(f"{TOP}/new"))
    await asyncio.wait_for(cluster.master.recalls.has_waited.wait(), 30)
    await cluster.mkdir("/elsewhere")
    await settle()
    assert site.lease("new") and not creation.done()
    cluster.clock.ms += 3000
    await creation
    assert site.holder.table.head().until_s < cluster.clock.monotonic_s()


async def test_objects_outlive_a_leader_and_the_next_one_claims_them(site: Site) -> None:
    await site.own("a")
    await site.fail_over()
    await site.until_declared()
    assert site.owns("a")
    await site.cluster.set("/data", mode=0o700)
    assert not site.owns("a") and not site.covered()


async def test_a_holder_that_ends_before_its_tree_is_journaled_stays_ended(site: Site) -> None:
    """It has missed a claim. The next leader found it in the journal again, and renewed its lease with all its rows."""
    await site.own("a")
    cluster, holder, site.holder.is_cut_off = site.cluster, site.holder.renewals.last.holder, True
    cluster.master.recalls.end(holder)
    await cluster.delete(f"{TOP}/a")
    await cluster.master.pipeline.submit(lambda batch: batch.emit(LeaseEntry(holder, "/other", True)))
    await site.fail_over()
    site.holder.is_cut_off = False
    await until(lambda: site.holder.renewals.last.leadership == cluster.master.recalls.ledger.leadership)
    assert not site.owns("a")


async def test_a_late_hand_over_brings_no_deleted_file_back(site: Site) -> None:
    path, metadata = (await site.own("a")).path, site.cluster.master.metadata

    async def delete() -> None:
        site.before_reply = settle
        await metadata.path_sync.compare_path(path, Wanted())
        await site.cluster.master.file_system.delete(OWNER, DeleteRequest(path=path))

    site.before_reply = delete
    with pytest.raises(FileDoesNotExist):
        await site.cluster.status(path)
    assert "data/set/a" not in site.bucket.objects


# --- listings ---------------------------------------------------------------------------------------------------------


async def test_a_page_brings_no_deleted_file_back(site: Site) -> None:
    """The worker's page has it, and so has the leader's."""
    await site.list_names()
    await site.ask("a")
    await site.pages.get(site.lease("a"), path := f"{TOP}/a")
    assert "a" in site.pages.kept(site.lease("a"), path).versions
    await site.cluster.delete(path)
    await site.ask("a")
    assert site.pages.kept(site.lease("a"), path) is None
    page = await site.questions.call("GetPage", pb.PageRequest(holder=site.holder.renewals.last.holder, path=path))
    assert list(page.names) == ["b"]


async def test_a_file_in_a_folder_that_a_listing_lacks_ends_that_listing(site: Site) -> None:
    """A reader of `_SUCCESS` would not find the files that it announces."""
    await site.list_names()
    for key in ("c", "done/_SUCCESS"):
        site.bucket.store(f"data/set/{key}")
    assert (await site.ask("done/_SUCCESS", seen={"lengthBytes": 1})).wasNews
    assert len(await site.cluster.names(TOP)) == 5


@pytest.mark.parametrize("recursive", [False, True])
async def test_a_listing_ends_only_the_old_versions_that_it_reaches(site: Site, recursive: bool) -> None:
    """A listing would show one length, and a read another."""
    for name in NAMES:
        await site.own(name)
    site.bucket.store("data/set/a")
    site.bucket.remove("data/set/clip/1")
    await site.list_names(recursive=recursive)
    assert list(map(site.owns, NAMES)) == [False, True, not recursive, True, True]


async def test_a_page_confirms_no_older_version_that_is_handed_over_meanwhile(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The age of the old version would count from the listing."""
    path, compare = (await site.own("a")).path, TreeSync._compare_names
    new = site.bucket.store("data/set/a")

    async def take_over_first(*arguments: Any) -> int:
        await site.cluster.master.owned.take_over(path)
        assert site.cluster.master.file_system.inode_at(path)
        return await compare(*arguments)

    site.cluster.clock.ms += 10_000
    with monkeypatch.context() as patched:
        patched.setattr(site.cluster.master.owned, "compare", AsyncMock(return_value=0))  # its call is lost
        patched.setattr(TreeSync, "_compare_names", take_over_first)
        await site.list_names()
    site.cluster.clock.ms += 51_000
    assert (await site.cluster.status(path)).length == new.length_bytes


async def test_a_change_that_a_forced_quorum_has_lost_opens_no_object_under_a_later_leader(tmp_path) -> None:
    """A worker that missed the first leader would serve a folder that is closed according to the journal."""
    async with new_site(0o777) as site:
        lost, holder, path = site.cluster, site.holder, f"{TOP}/a"
        await lost.status(TOP)
        await lost.set(TOP, mode=0o700)
        await site.own("a")
        survivor = copy.copy(lost.disk)
        survivor.log, survivor.store = list(lost.disk.log), DictStore()
        survivor.properties = {**survivor.properties, "alluxio.master.journal.folder": str(tmp_path)}
        await lost.set(TOP, mode=0o755)
        await site.own("a")
        assert site.owns("a")

        holder.is_cut_off = True
        (mark := JournalFolder(tmp_path).forced_mark).parent.mkdir(parents=True)
        mark.touch()
        lost.clock.ms += 3000
        async with survivor.master() as site.cluster:
            for number in range(9):
                await site.cluster.mkdir(f"/later{number}")
            await site.fail_over()
            holder.turn_to(site.cluster)
            holder.is_cut_off = False
            await until(lambda: holder.renewals.last.leadership == site.cluster.master.recalls.ledger.leadership)
            answers = site.owns("a"), holder.find(path, "eve")
            holder.is_cut_off = True
    assert answers == (False, None)


async def test_the_mark_of_an_interrupted_force_ends_no_running_lease(tmp_path) -> None:
    """A master that later leads the old quorum would commit changes while a worker that is cut off still answers."""
    disk = MemoryBucket([]).disk(alluxio__master__journal__folder=str(tmp_path))
    async with disk.master() as cluster:
        (mark := JournalFolder(tmp_path).forced_mark).parent.mkdir(parents=True)
        mark.touch()
        cluster.journal.lose()
        began_s = time.monotonic()
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        assert time.monotonic() - began_s >= LEASE_S - 0.01 and not mark.exists()
