"""The contract of storages on a real SeaweedFS, and its differences from Amazon S3."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace

import pytest
from tests.support.storage.contract import S3Contract
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.errors import AlreadyExists, DirectoryNotEmpty
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, Ufs
from pyalluxio.ufs.attributes import Attributes, as_xattr, of_xattr
from pyalluxio.ufs.objects.object_store import ObjectUfs

pytestmark = pytest.mark.seaweedfs

LARGE_BYTES = 20_000_000
IMAGES = [f"{number:04}.jpg" for number in range(1100)]
ATTRIBUTES = Attributes({"content-type": "text/csv"}, {"made-by": "ann"}, {"team": "a"})
# A copy begins in parts if they have the size of ours, and else with one request.
each_part_size = pytest.mark.parametrize("part_bytes", [16 << 20, 9_000_000])


@pytest.fixture
def s3(seaweedfs: S3Server) -> S3Server:
    return seaweedfs


@pytest.fixture
def bucket(s3: S3Server) -> str:
    s3.keep_empty_folders(name := s3.new_bucket())
    return name


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
async def store(bucket: str, s3: S3Server, odd: OddService) -> AsyncIterator[Ufs]:
    store = ufs.open(f"s3://{bucket}", options(s3, odd))
    yield store
    await store.close()


class TestSeaweedFs(S3Contract):
    @pytest.fixture
    def root(self, bucket: str) -> str:
        return f"s3://{bucket}"


# --- copies ---------------------------------------------------------------------------------------------------------


async def upload(store: Ufs, path: str, part_bytes: int) -> bytes:
    content = random.Random(1).randbytes(LARGE_BYTES)
    writer = await store.create(path, CreateOptions(xattr=as_xattr(ATTRIBUTES)))
    writer.use_parts(part_bytes)
    await writer.write(content)
    await writer.close()
    return content


@each_part_size
async def test_a_file_of_several_parts_is_renamed(store: Ufs, s3: S3Server, bucket: str, part_bytes: int) -> None:
    """The service refuses its correct ETag as the condition of a copy, so no checkpoint could get its final name."""
    content = await upload(store, "/d/new", part_bytes)
    await store.rename_file("/d/new", "/d/f", condition=ABSENT)
    await store.rename_directory("/d", "/e")
    old = await store.write("/last", b"old")
    assert old is not None
    with pytest.raises(ConditionFailed):
        await store.rename_file("/e/f", "/last", condition=ABSENT)
    await store.rename_file("/e/f", "/last", condition=Condition(old.content_hash))
    assert await store.read("/last", 0, LARGE_BYTES + 1) == content
    status = await store.describe("/last", with_tags=True)
    assert status is not None and of_xattr(status.xattr) == ATTRIBUTES
    assert (s3.keys(bucket), s3.unfinished_uploads(bucket)) == (["e/", "last"], [])


@each_part_size
@pytest.mark.parametrize("has_condition", [True, False])
async def test_a_source_that_really_changes_is_not_copied(
    store: Ufs, s3: S3Server, odd: OddService, bucket: str, part_bytes: int, has_condition: bool
) -> None:
    """Without the condition, the target could become a mix of two versions."""
    await upload(store, "/f", part_bytes)
    s3.put(bucket, "target", b"old")

    def is_copy(request: Request) -> bool:
        headers = request.headers
        return "x-amz-copy-source" in headers and ("x-amz-copy-source-if-match" in headers) == has_condition

    def replace_first(request: Request) -> Answer:
        s3.put(bucket, "f", b"2" * LARGE_BYTES)
        return odd.forwarded(request)

    odd.serve(is_copy, replace_first, times=1)
    with pytest.raises(AlreadyExists, match="changed"):
        await store.rename_file("/f", "/target")
    assert (await store.read("/f", 0, 3), await store.read("/target", 0, 9)) == (b"222", b"old")
    assert s3.unfinished_uploads(bucket) == []


# --- listings -------------------------------------------------------------------------------------------------------


def hide_name(odd: OddService) -> None:
    """Replace the header that names the service, as a proxy does."""
    odd.change(bool, lambda _, answer: replace(answer, headers={**answer.headers, "Server": "nginx"}))


@pytest.fixture(scope="module")
def training_set(seaweedfs: S3Server) -> str:
    bucket = seaweedfs.new_bucket()
    seaweedfs.put_many(bucket, [*(f"train/{name}" for name in IMAGES), "train/z/f", "train/z.csv", "train.csv"])
    return bucket


@pytest.mark.parametrize("is_named", [True, False])
async def test_the_first_listing_is_complete(s3: S3Server, odd: OddService, training_set: str, is_named: bool) -> None:
    """`train.csv` follows more than a page of `train/`, in which no disorder shows."""
    if not is_named:
        hide_name(odd)
    inner = [*IMAGES, "z.csv", "z/", "z/f"]
    whole = ["train.csv", "train/", *(f"train/{at}" for at in inner)]
    for path, positions, after in (("/", whole, ""), ("/", whole, "train.csv"), ("/train", inner, "z.csv")):
        for recursive in (True, False):
            store = ufs.open(f"s3://{training_set}", options(s3, odd))
            found = [at async for page in store.tree(path, recursive=recursive, after=after) for at, _ in page.entries]
            await store.close()
            assert found == [at for at in positions if at > after and (recursive or "/" not in at[:-1])]


@pytest.mark.parametrize("first", ["status", "may_exist", "tree"])
async def test_emptied_folders_hide_no_files(
    store: Ufs, s3: S3Server, odd: OddService, bucket: str, first: str
) -> None:
    """Without a delimiter they use up the page, which then is empty and claims to be the last."""
    s3.put(bucket, "d/z/f")
    for number in range(5):
        s3.put(bucket, f"d/{number}/f")
        s3.client.delete_object(Bucket=bucket, Key=f"d/{number}/f")
    hide_name(odd)
    if first == "tree":
        assert "d/z/f" in [at async for page in store.tree("/") for at, _ in page.entries]
    else:
        assert await getattr(store, first)("/d")
    assert not store.has_current_pages
    with pytest.raises(DirectoryNotEmpty):
        await store.delete_directory("/d")
    await store.rename_directory("/d", "/e")
    assert [child.name for child in await store.list("/") or ()] == ["e"]
    assert await store.delete_directory("/e", recursive=True)
    assert await store.list("/") == []


async def test_a_file_outlasts_a_marker_before_any_listing(store: ObjectUfs, s3: S3Server, bucket: str) -> None:
    """A new leader knows the folder from its journal, but not yet which service it has."""
    s3.put(bucket, "d", b"file")
    await store.unmark_directory("/d")
    assert s3.keys(bucket) == ["d"]


async def test_a_file_outlasts_the_folder_that_had_its_name(store: ObjectUfs, s3: S3Server, bucket: str) -> None:
    """The service takes the deletion of `d/` for that of `d`."""
    s3.put(bucket, "d/f")
    s3.client.delete_object(Bucket=bucket, Key="d/f")
    await store.delete_directory("/d")
    await store.write("/d", b"file")
    await store.unmark_directory("/d")
    assert s3.keys(bucket) == ["d"]


async def test_a_marker_at_the_end_of_a_page_hides_no_files(
    store: Ufs, s3: S3Server, odd: OddService, bucket: str
) -> None:
    """Without a delimiter that page claims to be the last, and a rename or a deletion left the rest behind."""
    hide_name(odd)
    s3.put(bucket, "d/z/", b"")
    s3.put_many(bucket, [*(f"d/{name}" for name in IMAGES[:999]), "d/z/f"])
    assert [name async for name, _ in store.list_recursive("/d")] == [*IMAGES[:999], "z", "z/f"]
    await store.delete_directory("/d", recursive=True)
    assert s3.keys(bucket) == []
