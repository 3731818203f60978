"""A rename or overwrite that a bucket does not complete shows no private object to another user."""

from __future__ import annotations

import os
import random
from contextlib import asynccontextmanager, suppress

import pytest

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, AlluxioError, FileDoesNotExist, UfsAccessDenied, UfsError
from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.commit import whole_changes
from tests.support.master.master_harness import THROUGH, messages
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.master.periodic_checks import checks
from tests.support.scale import rounds

SECRETS = ("d/secret", "d/closed/a", "d/closed/b", "d/open/secret")
EXPIRES = messages.FileSystemMasterCommonPOptions(ttl=1000, ttlAction=int(TtlAction.DELETE_ALLUXIO))
HIDDEN = paths.beside("/d/secret", 1)
# Bob's renames: source, target, and whether it replaces a file.
RENAMES = (
    ("/d/secret", "/d/new", False),
    ("/d/secret", "/d/mine/new", False),
    ("/d/secret", "/d/stored", True),
    ("/d/secret", "/d/cached", True),
    ("/d/secret", "/d/unfinished", True),
    ("/d/closed", "/d/new", False),
    ("/d/open", "/d/new", False),
    (HIDDEN, "/d/secret", True),
)
FIRST_SEED = int(os.environ.get("SEED", "0"))


@pytest.fixture(autouse=True)
def few_attempts(monkeypatch):
    monkeypatch.setattr(whole_changes, "RETRY_S", 0)
    monkeypatch.setattr(whole_changes, "ATTEMPTS_MAX", 2)


@asynccontextmanager
async def shared_folder():
    bucket = MemoryBucket([*SECRETS, "d/stored"])
    async with bucket.disk().master() as cluster:
        cluster.master.file_system.settings.is_secure = True
        await cluster.names("/", recursive=True)
        await cluster.set("/d", mode=0o777)
        for path in ("/d/secret", "/d/closed", "/d/open/secret"):
            await cluster.set(path, owner="ann", mode=0o700)
        for path in ("/d/stored", "/d/open"):
            await cluster.set(path, owner="bob")
        for path in ("/d/cached", "/d/mine/cached", HIDDEN):
            await cluster.create(path, user="bob", recursive=True)
            await cluster.complete(path, user="bob")
        await cluster.create("/d/unfinished", user="bob", write_type=THROUGH)
        yield bucket, cluster


async def rename_in_vain(bucket, cluster, rename, error, working_count, methods=("COPY", "DELETE")):
    """Let the bucket fail from some copy or deletion on, until the master has given up."""

    def fail():
        if bucket.requests[-1].startswith(methods) and next(working, None) is None:
            raise error

    source, target, replaces = rename
    working, bucket.on_request = iter(range(working_count)), fail
    with suppress(AlluxioError):
        await cluster.rename(source, target, user="bob", replaceFile=replaces, commonOptions=EXPIRES)
    async with cluster.master.file_system.locks.hold((target,), 60):
        bucket.on_request = int


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + rounds("PYALLUXIO_RENAME_SEEDS", 96, 1000)))
async def test_no_secret_becomes_readable(seed):
    """Copies were loaded with the mount's defaults, or belonged to the owner of the file that they had replaced."""
    rng, rename = random.Random(seed), RENAMES[seed % len(RENAMES)]
    error, target = rng.choice((UfsError, UfsAccessDenied))("The bucket fails."), rename[1]
    async with shared_folder() as (bucket, cluster):
        secret_hashes = {bucket.objects[key].content_hash for key in SECRETS}
        await rename_in_vain(bucket, cluster, rename, error, rng.randrange(3))
        assert rename[0] == HIDDEN or secret_hashes <= {each.content_hash for each in bucket.objects.values()}
        tricks = (
            lambda: checks(cluster).expire_ttl(),
            lambda: cluster.status(target, interval_ms=0),
            lambda: cluster.set(target, user="bob", mode=0o777),
            lambda: cluster.delete(target, user="bob", recursive=True, alluxioOnly=rng.random() < 0.7),
            lambda: cluster.rename(target, "/d/further", user="bob"),
        )
        for trick in rng.sample(tricks, len(tricks)):
            cluster.clock.ms += 100_000
            with suppress(AlluxioError):
                await trick()
            for key in [key for key, each in bucket.objects.items() if each.content_hash in secret_hashes]:
                with suppress(AccessDenied):
                    status = await cluster.status(f"/{key}", user="bob")
                    assert status.owner != "bob" and not status.mode & 0o004, key


@pytest.mark.parametrize("source", ["/d/secret", "/d/closed"])
@pytest.mark.parametrize("kind", [UfsError, UfsAccessDenied])
async def test_a_rename_that_has_copied_nothing_can_be_repeated(source, kind):
    async with shared_folder() as (bucket, cluster):
        await rename_in_vain(bucket, cluster, (source, "/d/new", False), kind("The bucket fails."), 0, "COPY")
        cluster.clock.ms += 100_000 * (kind is UfsError)
        await cluster.rename(source, "/d/new", user="ann")
        assert (await cluster.status("/d/new")).owner == "ann"
        with pytest.raises(FileDoesNotExist):
            await cluster.status(source)


async def test_a_copy_stays_closed_if_its_source_changes_before_the_next_attempt():
    """That attempt took it for another program's object."""

    async def fail(_):
        bucket.store("d/secret")
        raise UfsError("The bucket fails.")

    async with shared_folder() as (bucket, cluster):
        bucket.delete_unchanged = fail
        await rename_in_vain(bucket, cluster, RENAMES[0], None, 0, ())
        status = await cluster.status("/d/new", interval_ms=0)
        assert (status.owner, status.mode) == ("ann", 0o700)


async def test_a_superuser_completes_the_rename_of_a_folder():
    async with shared_folder() as (bucket, cluster):
        await rename_in_vain(bucket, cluster, ("/d/closed", "/d/new", False), UfsAccessDenied("No deletions."), 2)
        assert (await cluster.status("/d/new")).mode == 0
        with pytest.raises(AlluxioError):
            await cluster.delete("/d/new", user="bob", recursive=True, unchecked=True)
        await cluster.delete("/d/closed", recursive=True)
        await cluster.set("/d/new", owner="ann", mode=0o700)
        assert await cluster.names("/d/new", user="ann") == ["/d/new/a", "/d/new/b"]
        assert [key for key in bucket.objects if "closed" in key or "new" in key] == ["d/new/a", "d/new/b"]
