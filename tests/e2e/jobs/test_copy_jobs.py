"""Jobs that copy and move files between two mounts, from the request to the last byte."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager

import pytest

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidArgument, NotFound, PermissionDenied
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until_answered

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("jobs")
    (folder / "archive").mkdir()
    with cluster.running(folder, workers=2) as running:
        with running.file_system() as files:
            files.mount("/archive", str(folder / "archive"))
        yield running


@asynccontextmanager
async def client(served: Cluster, user: str = "root") -> AsyncIterator[AsyncFileSystem]:
    own = {"alluxio.home": str(served.folder / "client"), "alluxio.security.login.username": user}
    async with await AsyncFileSystem.connect(properties={**served.client, **own}) as files:
        yield files


async def tree(files: AsyncFileSystem, top: str) -> dict[str, bytes | None]:
    """Return the content of every file below a path; None for a directory."""
    found = [each async for each in files.iterate_status(top, recursive=True)]
    return {
        each.path.removeprefix(top): None if each.is_directory else await files.read_bytes(each.path) for each in found
    }


async def write(files: AsyncFileSystem, top: str) -> dict[str, bytes | None]:
    for number in range(20):
        await files.write_bytes(f"{top}/d{number % 3}/f {number}", bytes([number]) * number, recursive=True)
    await files.create_directory(f"{top}/empty/below", recursive=True)
    return await tree(files, top)


async def test_a_copy_and_a_move_have_every_file_and_empty_directory(served: Cluster) -> None:
    async with client(served) as files:
        expected = await write(files, "/a")
        copied = await files.jobs.ended(await files.jobs.copy("/a", "/archive/a"))
        assert (copied.state, copied.file_count, copied.failed_file_count) == ("COMPLETED", 20, 0)
        assert await tree(files, "/archive/a") == await tree(files, "/a") == expected
        moved = await files.jobs.ended(await files.jobs.move("/a", "/archive/b"))
        assert (moved.state, moved.file_count, moved.failed_file_count) == ("COMPLETED", 20, 0)
        assert await tree(files, "/archive/b") == expected
        assert not await files.exists("/a")


@pytest.mark.full
async def test_into_a_bucket_and_out_of_it(served: Cluster, s3: S3Server) -> None:
    """Buckets have no rename and no real directories, and copies rely on both."""
    bucket = s3.new_bucket()
    async with client(served) as files:
        await files.mount("/bucket", f"s3://{bucket}/", properties=s3.options)
        expected = await write(files, "/up")
        assert (await files.jobs.ended(await files.jobs.copy("/up", "/bucket/up"))).is_complete
        stored = {f"up{path}" for path, content in expected.items() if content is not None}
        assert {key for key in s3.keys(bucket) if not key.endswith("/")} == stored
        await files.free("/bucket/up", recursive=True)
        assert (await files.jobs.ended(await files.jobs.move("/bucket/up", "/down"))).is_complete
        assert await tree(files, "/down") == expected
        assert [key for key in s3.keys(bucket) if key.startswith("up") or not key.endswith("/")] == []
        assert s3.unfinished_uploads(bucket) == []


async def test_a_move_inside_one_mount_copies_nothing(served: Cluster) -> None:
    async with client(served) as files:
        expected = await write(files, "/rename/me")
        before = (await files.get_status("/rename/me/d0/f 0")).file_id
        outcome = await files.jobs.ended(await files.jobs.move("/rename/me", "/rename/you"))
        assert outcome.state == "COMPLETED"
        assert await tree(files, "/rename") == {"/you": None} | {f"/you{path}": data for path, data in expected.items()}
        assert (await files.get_status("/rename/you/d0/f 0")).file_id == before


@pytest.mark.parametrize(
    ("source", "target", "error", "text"),
    [
        ("/no", "/no/below", InvalidArgument, "Cannot migrate because /no is a prefix of /no/below"),
        ("/no/below", "/no", InvalidArgument, "Cannot migrate because /no is a prefix of /no/below"),
        ("/no/f", "/no/f", InvalidArgument, "Cannot migrate because /no/f is a prefix of /no/f"),
        ("/no/missing", "/other", NotFound, "/no/missing"),
        ("/no/f", "/no/g", AlreadyExists, "/no/g.*already exists"),
        ("/no/f", "/no/below", AlreadyExists, "/no/below is a directory"),
        ("/archive", "/other", InvalidArgument, "/archive is a mount point"),
    ],
)
async def test_impossible_moves_are_refused_at_once(
    served: Cluster, source: str, target: str, error: type[AlluxioError], text: str
) -> None:
    async with client(served) as files:
        for name in ("/no/f", "/no/g", "/no/below/f"):
            await files.write_bytes(name, b"1", recursive=True, overwrite=True)
        with pytest.raises(error, match=text):
            await files.jobs.move(source, target)
        assert await tree(files, "/no") == {"/f": b"1", "/g": b"1", "/below": None, "/below/f": b"1"}


async def test_users_copy_only_what_they_may_read(served: Cluster) -> None:
    """Masters check the permission to read nowhere else, since clients read from workers."""
    async with client(served) as files:
        await files.write_bytes("/secret/f", b"1", recursive=True, mode=0o600)
        await files.write_bytes("/secret/g", b"2", mode=0o644)
        await files.create_directory("/public", mode=0o777)
    async with client(served, "eve") as files:
        with pytest.raises(PermissionDenied):
            await files.jobs.copy("/secret/f", "/public/f")
        outcome = await files.jobs.ended(await files.jobs.copy("/secret", "/public/all"))
        assert [(failed.path, failed.reason) for failed in outcome.failures] == [
            ("/secret/f", "user eve may not read this file")
        ]
        assert await tree(files, "/public") == {"/all": None, "/all/g": b"2"}
        assert (await files.get_status("/public/all/g")).owner == "eve"


async def test_a_cancelled_copy_leaves_whole_files_only(served: Cluster) -> None:
    async with client(served) as files:
        for number in range(4):
            await files.write_bytes(f"/large/f{number}", bytes(30 << 20), recursive=True)
        # The first file begins at once, and the limit keeps the job from ending before it is cancelled.
        number = await files.jobs.copy("/large", "/archive/large", bandwidth=100_000)
        await until_answered(lambda: files.exists("/archive/large"))
        await until_answered(lambda: files.list_status("/archive/large"))
        await files.jobs.cancel(number)
        outcome = await files.jobs.ended(number)
        assert outcome.state == "CANCELED"
        there = {each.name: each.length async for each in files.iterate_status("/archive/large")}
        assert set(there.values()) == {30 << 20}
        await files.delete("/large", recursive=True)
        await files.delete("/archive/large", recursive=True)
