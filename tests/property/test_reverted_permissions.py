"""Whatever happens to the permissions of lost overwrites, the stored version that returns gains no reader."""

from __future__ import annotations

import contextlib
import itertools
import random

import pytest
from tests.support.master.master_harness import Disk
from tests.support.master.overwrites import NEW, OLD, STORED, lose, replace_again
from tests.support.master.periodic_checks import checks
from tests.support.master.publishing import BEGIN, END, publish, step
from tests.support.waiting import until

from pyalluxio.errors import AccessDenied
from pyalluxio.journal.entries import FeatureLevelEntry
from pyalluxio.master.ops import load_metadata, lost_files
from pyalluxio.master.ops.older_version import hash_in
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.features import HIGHEST
from pyalluxio.path import beside
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen.common_pb2 import DELETE_ALLUXIO, FREE
from pyalluxio.wire.gen.file_system_master_pb2 import THROUGH

USERS, GROUPS = ("ann", "bob", "eve"), ("red", "blue")
MODES = (0o600, 0o640, 0o644, 0o604, 0o660, 0o044)


def readers(acl):
    everyone = itertools.product(USERS, ((), GROUPS[:1], GROUPS[1:], GROUPS))
    return {each for each in everyone if each[0] == acl.owner or acls.permitted(acl, *each) & acls.READ}


def some_plain_acl(rng):
    return acls.plain(rng.choice(USERS[:2]), rng.choice(GROUPS), rng.choice(MODES))


def some_acl(rng):
    base = some_plain_acl(rng)
    named = [tuple((name, rng.choice((0, 4))) for name in names if rng.random() < 0.15) for names in (USERS, GROUPS)]
    return acls.Acl(base.owner, base.group, base.mode, *named, rng.choice((None, 0, 6)))


async def reverted(cluster, worker, path="/d/f"):
    lose(cluster, worker)
    await checks(cluster).mark_lost_files()
    status = await cluster.status(path)
    assert status.persisted
    return acls.plain(status.owner, status.group, status.mode)


def test_the_narrower_of_two_acls():
    rng = random.Random(1)
    for _ in range(5000):
        one, other = some_acl(rng), some_acl(rng)
        assert readers(acls.narrower(one, other, "root")) <= readers(one) & readers(other), (one, other)
        assert acls.narrower(one, one, "root") == acls.narrower(one, acls.plain("eve", "", 0o644), "root") == one
        stricter = acls.with_base(one, None, None, one.mode & 0o770)
        assert readers(acls.narrower(stricter, one, "root")) == readers(stricter)


@pytest.mark.parametrize("seed", range(24))
async def test_a_chain_of_lost_overwrites(seed, monkeypatch):
    """Neither a name nor a size of blocks may leave the stored version without the inode that guards it."""
    for module in (load_metadata, lost_files):
        monkeypatch.setattr(module, "BLOCKS_MAX", 4)
    rng, disk = random.Random(seed), Disk(**{SECURE: "true"})
    versions = [some_plain_acl(rng) for _ in range(rng.randint(2, 4))]
    async with disk.master() as cluster:
        await cluster.through_file("/d/f", OLD * 10)
        worker = await cluster.worker()
        for number, acl in enumerate(versions):
            if number:
                file_id = await replace_again(cluster, worker, blockSizeBytes=rng.choice((len(NEW), 1000)))
            await cluster.set("/d/f", owner=acl.owner)
            await cluster.set("/d/f", group=acl.group, mode=acl.mode)
        path = rng.choice(("/d/f", "/d/f", "/g", beside("/d/f", 7), beside(f"/d/{'f' * 255}", file_id)))
        if path != "/d/f":
            await cluster.rename("/d/f", path)
        elif rng.random() < 0.5:
            await cluster.create(beside(path, file_id))  # the name that the lost version would get
        found = readers(await reverted(cluster, worker, path))
        assert found <= set.intersection(*map(readers, versions)), versions
        for folder in ("/", "/d"):
            await cluster.set(folder, mode=0o777)
        for user in (user for user in USERS if (user, ()) not in found):
            with pytest.raises(AccessDenied, match="permissions would be lost"):
                await cluster.delete(path, user=user, alluxioOnly=True)
    disk.check()


@pytest.mark.parametrize("mode", [0o600, 0o622])
async def test_only_a_reader_may_drop_a_version_that_is_being_written_through(mode):
    """Its object would stay, and become the content of the next file of that name."""
    async with Disk(**{SECURE: "true"}).master() as cluster:
        await cluster.through_file("/d/f", OLD)
        await cluster.set("/d", mode=0o777)
        new = await cluster.create("/d/f", write_type=THROUGH, overwrite=True, replaceWhenComplete=True)
        await cluster.set(new.path, mode=mode)
        with pytest.raises(AccessDenied, match="permissions would be lost"):
            await cluster.delete(new.path, user="eve", alluxioOnly=True)
        await cluster.ufs.put(f"/data{new.path}", NEW)
        await cluster.delete(new.path, user="eve", alluxioOnly=True, unfinishedFileId=new.fileId)
        assert [path for path in cluster.ufs.paths() if path.startswith(STORED)] == [STORED]


@pytest.mark.parametrize("seed", range(12))
async def test_a_file_is_never_completed_with_a_late_object_of_another(seed):
    """The worker of a deleted file has stalled, and its object arrives while the next file of that name is written."""
    rng = random.Random(seed)
    async with Disk(**{SECURE: "true"}).master() as cluster:
        await cluster.master.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(HIGHEST)))
        await cluster.through_file("/d/other", OLD)
        await cluster.set("/d", mode=0o777)
        new = await cluster.create(rng.choice(("/d/f", beside("/d/f", 7))), user="eve", write_type=THROUGH)
        named = rng.choice(({}, {"fileId": new.fileId}))
        if has_stored := rng.random() < 0.7:
            file = {"fileId": new.fileId, "number": 1}
            await step(cluster, BEGIN, new.ufsPath, length=6, isCompletedAtOnce=bool(named), **file)
            own = await publish(cluster, new, b"public")
            await step(cluster, END, new.ufsPath, **file, **own)
        await publish(cluster, new, b"secret")
        with contextlib.nullcontext() if has_stored else pytest.raises(AccessDenied):
            await cluster.complete(new.path, user="eve", ufsLength=6, **named)
        recorded = hash_in((await cluster.status(new.path)).ufsFingerprint)
        assert recorded == (own["contentHash"].replace(" ", "_") if has_stored else "")


async def test_a_new_reader_cannot_get_the_stored_version_by_dropping_the_new_one():
    async with Disk(**{SECURE: "true"}).master() as cluster:
        await cluster.through_file("/d/f", OLD)
        await cluster.set("/d", mode=0o777)
        await cluster.set("/d/f", mode=0o600)
        file_id = await replace_again(cluster, worker := await cluster.worker())
        await cluster.set("/d/f", mode=0o777)
        with pytest.raises(AccessDenied, match="permissions would be lost"):
            await cluster.delete("/d/f", user="eve", alluxioOnly=True)
        await cluster.set("/d/f", owner="eve")
        await cluster.rename("/d/f", hidden := beside("/d/f", 7), user="eve")
        with pytest.raises(AccessDenied, match="permissions would be lost"):
            await cluster.delete(hidden, user="eve", alluxioOnly=True)
        await cluster.rename(hidden, "/d/f", user="eve")
        await cluster.set("/d/f", user="eve", ttl=1, ttl_action=DELETE_ALLUXIO)
        cluster.clock.ms += 5000
        await checks(cluster).expire_ttl()
        assert (await cluster.status("/d/f")).fileId == file_id
        assert not readers(await reverted(cluster, worker))
        assert (await cluster.status("/d/f")).ttlAction == FREE


@pytest.mark.parametrize(("target", "mode"), [("/d/g", 0o644), ("/public", 0o600)])
async def test_a_version_that_its_folder_has_protected(target, mode):
    async with Disk(**{SECURE: "true"}).master() as cluster:
        await cluster.through_file("/d/f", OLD)
        await cluster.set("/d", mode=0o770)
        await replace_again(cluster, worker := await cluster.worker())
        await cluster.set("/d", mode=0o750)
        await cluster.rename("/d/f", target)
        assert (await reverted(cluster, worker, target)).mode == mode


@pytest.mark.parametrize("known", ["/d/f", "/d/other"])
@pytest.mark.parametrize("first_mode", [0o600, 0o644], ids=["before the overwrite", "after it"])
async def test_a_version_that_another_program_has_closed(known, first_mode):
    async with Disk(**{SECURE: "true"}).master() as cluster:
        await cluster.through_file(known, OLD)
        await cluster.ufs.put(STORED, b"a secret")
        await cluster.ufs.set_mode(STORED, first_mode)
        await replace_again(cluster, worker := await cluster.worker())
        await until(lambda: not cluster.master.file_system.published.lookups)
        await cluster.ufs.set_mode(STORED, 0o600)
        assert not readers(await reverted(cluster, worker))
