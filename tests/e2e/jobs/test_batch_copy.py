"""Batches of jobs that copy or move, and moves through every interface, against a real master and worker."""

from __future__ import annotations

import asyncio
import random
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.cli.main import run as run_program
from pyalluxio.client.copy import moving
from pyalluxio.client.copy.batch_copy import MARK, Batch, Failed, Order, Wanted
from pyalluxio.client.copy.copying import copy_permissions
from pyalluxio.client.copy.file_copy import ClusterFile
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError, InvalidPath, NotFound, PermissionDenied, Status
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.scale import sample
from tests.support.storage.s3_server import S3Server

pytestmark = pytest.mark.e2e

BLOCK = 64 << 10
COPY = Order("job-1")
MOVE = Order("job-2", moves=True)


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster with a second mount, /archive."""
    folder = tmp_path_factory.mktemp("copies")
    (folder / "archive").mkdir()
    with cluster.spread(folder, master={"alluxio.user.block.size.bytes.default": str(BLOCK)}) as running:
        with running.file_system() as files:
            files.mount("/archive", str(folder / "archive"))
        yield running


@asynccontextmanager
async def client(served: Cluster, user: str = "root") -> AsyncIterator[AsyncFileSystem]:
    properties = {
        **served.client,
        "alluxio.home": str(served.folder / "client"),
        "alluxio.security.login.username": user,
    }
    async with await AsyncFileSystem.connect(properties=properties) as files:
        yield files


async def names_below(files: AsyncFileSystem, path: str) -> list[str]:
    return sorted([found.path async for found in files.iterate_status(path, recursive=True)])


def one(source: str, target: str, **more: bool) -> Wanted:
    return Wanted(1, source, target, **more)


async def test_copies_are_equal_whatever_their_names_and_sizes(served: Cluster) -> None:
    chance = random.Random(5)
    names = ["plain", "a b", "ä*[x]", "%41&=+", "-f", "new\nline", "語" * 20]
    sizes = [0, 1, BLOCK, BLOCK + 1, 5 * BLOCK + 7, 100, 1000]
    contents = {name: chance.randbytes(size) for name, size in zip(names, sizes, strict=True)}
    async with client(served) as files:
        for name, content in contents.items():
            await files.write_bytes(f"/equal/{name}", content, recursive=True)
        wanted = [Wanted(key, f"/equal/{name}", f"/archive/new/{name}") for key, name in enumerate(names)]
        assert await Batch(files, COPY).copy(wanted) == []
        assert {name: await files.read_bytes(f"/archive/new/{name}") for name in names} == contents
        assert await names_below(files, "/archive/new") == sorted(f"/archive/new/{name}" for name in names)
        assert (await files.get_status("/archive/new/plain")).ttl_ms == -1, "it keeps the deadline of its writer"


async def test_a_repeated_batch_counts_as_done_but_others_files_do_not(served: Cluster) -> None:
    """A worker that died before it answered has copied some files; official jobs then fail with `already exists`."""
    async with client(served) as files:
        await files.write_bytes("/again/f", b"new", recursive=True)
        wanted = [one("/again/f", "/archive/again")]
        for _ in range(2):
            assert await Batch(files, COPY).copy(wanted) == []
        (failed,) = await Batch(files, Order("another job")).copy(wanted)
        assert (failed.status, failed.is_retryable) == (Status.ALREADY_EXISTS, False)
        assert "/archive/again" in failed.reason
        await files.write_bytes("/again/g", b"newer", recursive=True)
        assert await Batch(files, Order("another job", overwrites=True)).copy([one("/again/g", "/archive/again")]) == []
        assert await files.read_bytes("/archive/again") == b"newer"


@pytest.mark.parametrize("old", [b"", b"old"])
async def test_an_interrupted_copy_is_never_seen(served: Cluster, old: bytes) -> None:
    """Official jobs delete an old target first, and may then have nothing to put there."""
    async with client(served) as files:
        await files.write_bytes("/half/f", bytes(20 * BLOCK), recursive=True, overwrite=True)
        target = f"/archive/half{len(old)}/f"
        if old:
            await files.write_bytes(target, old, recursive=True, write_type="CACHE_THROUGH")
        started = asyncio.Event()
        batch = Batch(files, Order("job-3", overwrites=True), None, lambda count: started.set() if count else None)
        copying = asyncio.create_task(batch.copy([Wanted(1, "/half/f", target)]))
        await started.wait()
        assert await files.exists(target) is bool(old)
        copying.cancel()
        with pytest.raises(asyncio.CancelledError):
            await copying
        assert await names_below(files, target.removesuffix("/f")) == [target] * bool(old)
        if old:
            assert await files.read_bytes(target) == old
        (failed,) = await Batch(files, Order("job-4", overwrites=True)).copy([one("/missing", target)])
        assert (failed.status, failed.is_retryable) == (Status.NOT_FOUND, False)
        assert await files.exists(target) is bool(old)


async def test_a_move_keeps_attributes_and_deletes_what_it_has_copied(served: Cluster) -> None:
    async with client(served) as files:
        await files.write_bytes("/move/sub/f", b"abc", recursive=True, write_type="MUST_CACHE")
        await files.create_directory("/move/empty")
        await files.set_attribute("/move/sub/f", mode=0o640)
        await files.set_attribute("/move/sub", mode=0o500)
        wanted = [
            Wanted(1, "/move", "/archive/moved", is_directory=True),
            Wanted(2, "/move/sub/f", "/archive/moved/sub/f"),
            Wanted(3, "/move/sub", "/archive/moved/sub", is_directory=True),
            Wanted(4, "/move/empty", "/archive/moved/empty", is_directory=True),
        ]
        last = one("/move", "/archive/moved", is_last=True)
        for _ in range(2):
            assert await Batch(files, MOVE).copy(wanted) == []
            assert await Batch(files, MOVE).copy([last]) == []
        with pytest.raises(NotFound):
            await files.get_status("/move")
        moved = await files.get_status("/archive/moved/sub/f")
        assert (moved.mode, moved.is_persisted) == (0o640, True)
        assert (served.folder / "archive/moved/sub/f").read_bytes() == b"abc"
        assert (await files.get_status("/archive/moved/sub")).mode == 0o500
        assert await files.exists("/archive/moved/empty")


async def test_copies_take_over_an_owner_outside_the_group(served: Cluster) -> None:
    """Storages have users whom the masters do not know as members of their groups."""
    async with client(served) as files:
        for name in ("old", "new"):
            await files.write_bytes(f"/owned/{name}", b"", recursive=True, write_type="MUST_CACHE")
        await files.set_attribute("/owned/old", owner="ann")
        await files.set_attribute("/owned/old", group="staff")
        await copy_permissions(files, "/owned/new", await files.get_status("/owned/old"))
        copy = await files.get_status("/owned/new")
        assert (copy.owner, copy.group) == ("ann", "staff")


Change = Callable[[Cluster, AsyncFileSystem], Awaitable[object]]


async def _replaced(served: Cluster, files: AsyncFileSystem) -> None:
    await files.write_bytes("/changing/f", b"new", overwrite=True)


async def _replaced_in_storage(served: Cluster, files: AsyncFileSystem) -> None:
    (served.ufs / "changing/f").write_bytes(b"new")


async def _copy_replaced(served: Cluster, files: AsyncFileSystem) -> None:
    await files.write_bytes("/archive/changed", b"other", overwrite=True)


@pytest.mark.parametrize("change", [_replaced, _replaced_in_storage, _copy_replaced])
async def test_a_source_that_differs_from_its_copy_is_never_deleted(served: Cluster, change: Change) -> None:
    """`distributedMv` of 2.9 was removed because it deleted what it had not copied."""
    async with client(served) as files:
        await files.write_bytes("/changing/f", b"old", recursive=True, overwrite=True, write_type="CACHE_THROUGH")
        wanted = one("/changing/f", "/archive/changed")
        delete = files.delete
        # The worker dies between the copy and the deletion.
        files.delete = None  # type: ignore[method-assign, assignment]
        (failed,) = await Batch(files, MOVE).copy([wanted])
        assert (failed.status, failed.is_retryable) == (Status.INTERNAL, True)
        files.delete = delete  # type: ignore[method-assign]
        await change(served, files)
        failures: list[Failed] = await Batch(files, MOVE).copy([wanted])
        assert len(failures) == 1
        assert failures[0].key == 1
        expected = b"old" if change is _copy_replaced else b"new"
        assert await files.read_bytes("/changing/f") == expected
        await files.delete("/archive/changed")


async def test_files_that_appear_during_a_move_stay(served: Cluster) -> None:
    async with client(served) as files:
        await files.write_bytes("/late/sub/f", b"1", recursive=True)
        await files.create_directory("/late/empty/below", recursive=True)
        (failed,) = await Batch(files, MOVE).copy([one("/late", "/archive/late", is_last=True)])
        assert "/late/sub/f appeared" in failed.reason
        assert await names_below(files, "/late") == ["/late/sub", "/late/sub/f"]


def test_the_mark_is_not_one_of_the_masters() -> None:
    """Those are hidden from clients, so that no copy would ever be recognised."""
    from pyalluxio.master.state.intents import OWN_PREFIXES

    assert not MARK.startswith(OWN_PREFIXES)


# --- moves through every interface ---------------------------------------------------------------------------------

# Moves a directory with one file, `f`, and returns the errors as text. The default write type only caches.
Move = Callable[[Cluster, str, str], Awaitable[str]]
ONLY_CACHES = {"alluxio.user.file.writetype.default": "MUST_CACHE"}


@pytest.fixture(params=sample(["fs mv", "job", "fsspec"], "fs mv", "job"))
def move(request: pytest.FixtureRequest, capsys: pytest.CaptureFixture[str]) -> Move:
    async def by_command(served: Cluster, source: str, target: str) -> str:
        properties = [f"-D{name}={value}" for name, value in (served.client | ONLY_CACHES).items()]
        code = await asyncio.to_thread(run_program, ["fs", *properties, "mv", "--thread", "2", source, target])
        errors = capsys.readouterr().err
        errors = re.sub(r"Warning: -D.*\n", "", errors)  # a move needs only some of the cluster's properties
        assert bool(code) == bool(errors)
        return errors

    async def by_job(served: Cluster, source: str, target: str) -> str:
        steps = one(f"{source}/f", f"{target}/f"), one(source, target, is_last=True)
        async with await AsyncFileSystem.connect(properties=served.client | ONLY_CACHES) as files:
            return "".join([failed.reason for step in steps for failed in await Batch(files, MOVE).copy([step])])

    async def by_fsspec(served: Cluster, source: str, target: str) -> str:
        fs = AlluxioFileSystem(properties=served.client | ONLY_CACHES, asynchronous=True, skip_instance_cache=True)
        try:
            await fs._mv(source, target)
        except AlluxioError as error:
            return str(error)
        finally:
            await (await fs.client()).close()
        return ""

    return {"fs mv": by_command, "job": by_job, "fsspec": by_fsspec}[request.param]


class Trip:
    """A stored directory with one file, and its place on the other mount point."""

    def __init__(self, served: Cluster, name: str) -> None:
        self.source, self.target = f"/{name}", f"/archive/{name}"
        self.stored: Path = served.ufs / name / "f"
        self.stored_copy: Path = served.folder / "archive" / name / "f"


@pytest.fixture
async def trip(served: Cluster, tmp_path: Path) -> Trip:
    trip = Trip(served, tmp_path.name)
    async with client(served) as files:
        options = {"write_type": "CACHE_THROUGH", "recursive": True, "mode": 0o440, "xattr": {"tag": b"1"}}
        await files.write_bytes(f"{trip.source}/f", b"old", **options)
    return trip


async def test_what_was_stored_is_stored_after_a_move(served: Cluster, trip: Trip, move: Move) -> None:
    """Whatever the default write type is; an empty directory would otherwise vanish from the under storage."""
    async with client(served) as files:
        await files.create_directory(f"{trip.source}/empty", write_type="CACHE_THROUGH")
        assert await move(served, trip.source, trip.target) == ""
        moved = await files.get_status(f"{trip.target}/f")
        assert not await files.exists(trip.source)
    assert (moved.mode, moved.xattr["tag"]) == (0o440, b"1")
    assert trip.stored_copy.read_bytes() == b"old"
    assert (trip.stored_copy.parent / "empty").is_dir()
    assert not trip.stored.parent.exists()


@pytest.mark.parametrize(
    ("change", "reason", "kept"),
    [
        pytest.param("source", "was changed while it was being moved", b"newer", id="source replaced"),
        pytest.param("stored source", "was changed while it was being moved", b"newer", id="source rewritten outside"),
        pytest.param("stored copy", "Both were kept", b"old", id="copy deleted outside"),
        pytest.param("source, late", "another file has replaced it", b"newer", id="source replaced after the check"),
    ],
)
async def test_a_change_during_a_move_keeps_the_source(
    served: Cluster, trip: Trip, move: Move, change: str, reason: str, kept: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The copy has the old version, or is gone: deleting the source would lose the only one of its kind."""
    owner, name = (AsyncFileSystem, "delete") if change == "source, late" else (moving, "delete_source")
    step = getattr(owner, name)

    async def after_a_change(files: AsyncFileSystem, *arguments: Any, **options: Any) -> None:
        monkeypatch.setattr(owner, name, step)
        if change == "stored copy":
            trip.stored_copy.unlink()
        elif change == "stored source":
            trip.stored.unlink()
            trip.stored.write_bytes(b"newer")
        else:
            await files.write_bytes(f"{trip.source}/f", b"newer", overwrite=True, write_type="CACHE_THROUGH")
        await step(files, *arguments, **options)

    monkeypatch.setattr(owner, name, after_a_change)
    assert reason in await move(served, trip.source, trip.target)
    assert trip.stored.read_bytes() == kept


async def test_a_stored_source_stays_if_its_copy_is_only_cached(
    served: Cluster, trip: Trip, move: Move, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The check does not rely on the write type that the mover asked for."""
    monkeypatch.setattr(moving, "_write_type", lambda fs, path: "MUST_CACHE")
    assert "is not in the under storage yet" in await move(served, trip.source, trip.target)
    assert trip.stored.read_bytes() == b"old"


async def test_a_failed_copy_keeps_the_source_and_leaves_no_file(
    served: Cluster, trip: Trip, move: Move, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def cut_short(_: ClusterFile) -> AsyncIterator[bytes]:
        yield b"o"
        raise PermissionDenied("The storage refuses the rest.")

    monkeypatch.setattr(ClusterFile, "pieces", cut_short)
    assert "The storage refuses the rest." in await move(served, trip.source, trip.target)
    assert trip.stored.read_bytes() == b"old"
    async with client(served) as files:
        assert await names_below(files, trip.target) == []


async def test_fsspec_moves_a_file_over_one_on_another_mount_point(served: Cluster, trip: Trip) -> None:
    """Programs publish a result by `mv`, and do not know where the mount points are."""
    fs = AlluxioFileSystem(properties=served.client, asynchronous=True, skip_instance_cache=True)
    async with await fs.client() as files:
        await files.write_bytes(f"{trip.target}/f", b"earlier", recursive=True, write_type="CACHE_THROUGH")
        await fs._mv(f"{trip.source}/f", f"{trip.target}/f")
    assert (trip.stored_copy.read_bytes(), trip.stored.exists()) == (b"old", False)


@pytest.mark.parametrize("folder", ["/archive", ""], ids=["to another mount point", "within one"])
async def test_fsspec_moves_a_file_that_was_never_listed(served: Cluster, tmp_path: Path, folder: str) -> None:
    """A rename does not load its source, so the first attempt learns nothing about the target."""
    name = tmp_path.name
    (served.ufs / f"{name}.new").write_bytes(b"new")
    fs = AlluxioFileSystem(properties=served.client, asynchronous=True, skip_instance_cache=True)
    async with await fs.client() as files:
        await files.write_bytes(f"{folder}/{name}", b"earlier", write_type="CACHE_THROUGH")
        await fs._mv([f"/{name}.new"], [f"{folder}/{name}"])
        assert await files.read_bytes(f"{folder}/{name}") == b"new"
    assert not (served.ufs / f"{name}.new").exists()


async def test_fsspec_does_not_move_an_object_onto_itself(served: Cluster, s3: S3Server) -> None:
    """The bucket is mounted with two schemes. The copy would have the ETag of its source, and be deleted with it."""
    bucket = s3.new_bucket()
    s3.put(bucket, "only", b"copy")
    fs = AlluxioFileSystem(properties=served.client, asynchronous=True, skip_instance_cache=True)
    async with await fs.client() as files:
        for scheme in ("s3", "s3a"):
            await files.mount(f"/{scheme}", f"{scheme}://{bucket}/", properties=s3.options)
            await files.get_status(f"/{scheme}/only")
        with pytest.raises(InvalidPath, match="the only copy would be deleted"):
            await fs._mv("/s3/only", "/s3a/only")
        assert s3.keys(bucket) == ["only"]
        await fs._mv("/s3/only", "/s3a/other")
    assert s3.keys(bucket) == ["other"]
