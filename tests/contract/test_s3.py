"""What is special about a bucket: others write to it, it has no directories, and large files go up in parts."""

from __future__ import annotations

import functools
import logging
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest
from tests.support.storage.keys_of_others import Keys, Put, check_full_placeholders, check_strange_keys
from tests.support.storage.s3_server import SECRET, S3Server
from tests.support.waiting import until

from pyalluxio import ufs
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    ConfigurationError,
    DirectoryNotEmpty,
    InvalidArgument,
    NotLeader,
    UfsError,
)
from pyalluxio.ufs import Condition, Ufs
from pyalluxio.ufs.objects import key_tree
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.s3.s3 import S3Objects

PART = 8 << 20


@pytest.fixture
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture
async def store(bucket: str, s3: S3Server) -> AsyncIterator[Ufs]:
    store = ufs.open(f"s3://{bucket}", s3.options)
    yield store
    await store.close()


async def names(store: Ufs, path: str) -> list[tuple[str, bool]] | None:
    children = await store.list(path)
    return None if children is None else [(child.name, child.is_directory) for child in children]


async def put(store: Ufs, path: str, data: bytes) -> str | None:
    writer = await store.create(path)
    await writer.write(data)
    return await writer.close()


async def test_markers_are_those_of_alluxio(store: Ufs, s3: S3Server, bucket: str) -> None:
    """An official cluster on the same bucket, or any console, must see the same folders."""
    await store.make_directory("/a/b")
    await put(store, "/a/c/f", b"x")
    assert s3.keys(bucket) == ["a/", "a/b/", "a/c/f"]
    s3.put(bucket, "made by others/", b"")
    assert await names(store, "/") == [("a", True), ("made by others", True)]
    assert await names(store, "/made by others") == []


async def test_a_directory_outlives_its_last_file(store: Ufs, s3: S3Server, bucket: str) -> None:
    """`rm` of a file that another program wrote would take its folder out of the namespace with the next sync."""
    s3.put(bucket, "logs/today/a")
    await store.delete_file("/logs/today/a")
    assert s3.keys(bucket) == ["logs/today/"]
    s3.put(bucket, "d/x/f")
    await store.rename_file("/d/x/f", "/d/f")
    await store.delete_directory("/d/x", recursive=True)
    assert s3.keys(bucket) == ["d/f", "logs/today/"]


async def test_more_than_a_page(store: Ufs, s3: S3Server, bucket: str) -> None:
    """A listing that ends after a thousand keys loses files, and a deletion leaves some behind."""
    count = 1100
    s3.put_many(bucket, (f"many/{number:04}" for number in range(count)))
    children = await store.list("/many")
    assert children is not None and len(children) == count
    assert len([name async for name, _ in store.list_recursive("/")]) == count + 1
    assert await store.delete_directory("/many", recursive=True) is True
    assert s3.keys(bucket) == []


async def test_keys_that_are_no_paths(store: Ufs, s3: S3Server, bucket: str, caplog: pytest.LogCaptureFixture) -> None:
    """One `a//b` of a careless program must not hide its folder, nor be deleted with it unseen."""
    key_tree._log_invalid.cache_clear()  # each key is logged once in a process
    for key in ("d/f", "d//g", "d/./h", "d/s/../i"):
        s3.put(bucket, key)
    assert await names(store, "/d") == [("f", False), ("s", True)]
    assert await names(store, "/d/s") == []
    found = {name async for name, _ in store.list_recursive("/d")}
    assert found == {"f", "s", "%2Fg", ".%2Fh", "s/..%2Fi"}
    assert all(f"Only the S3 endpoint shows {key!r}" in caplog.text for key in ("d//", "d/./", "d/s/../"))
    assert await store.delete_directory("/d", recursive=True) is True
    assert s3.keys(bucket) == []
    for name in ("a\x01b", "a/../b"):
        with pytest.raises(InvalidArgument, match="cannot be stored"):
            await store.create(f"/{name}")


async def test_an_object_and_a_directory_of_one_name(store: Ufs, s3: S3Server, bucket: str) -> None:
    """Status and listing must agree on which of them is there, or each sync undoes the last one."""
    for key, data in (("full", b"x"), ("full/f", b"x"), ("empty", b""), ("empty/f", b"x")):
        s3.put(bucket, key, data)
    assert await names(store, "/") == [("empty", True), ("full", False)]
    for name, is_directory in (("full", False), ("empty", True)):
        status = await store.status(f"/{name}")
        assert status is not None and status.is_directory is is_directory
    assert await names(store, "/empty") == [("f", False)]


async def test_large_files_go_up_in_parts(store: Ufs, s3: S3Server, bucket: str) -> None:
    """A part in a wrong place is only noticed when the file is read next year; a copy must have the same hash."""
    data = b"".join(number.to_bytes(8, "big") for number in range((2 * PART + 1000) // 8))
    writer = await store.create("/large")
    for begin in range(0, len(data), 3 << 20):
        await writer.write(data[begin : begin + (3 << 20)])
    assert s3.keys(bucket) == []
    content_hash = await writer.close()
    assert content_hash is not None and content_hash.endswith("-3")
    assert await store.read("/large", PART - 4, 8) == data[PART - 4 : PART + 4]
    await store.rename_file("/large", "/moved")
    status = await store.status("/moved")
    assert status is not None and (status.length_bytes, status.content_hash) == (len(data), content_hash)
    assert await store.read("/moved", 0, len(data) + 1) == data
    assert s3.keys(bucket) == ["moved"]


async def test_an_upload_that_is_given_up_leaves_nothing(store: Ufs, s3: S3Server, bucket: str) -> None:
    """Parts of a cancelled upload are invisible, and paid for until they are found."""
    writer = await store.create("/f")
    await writer.write(bytes(2 * PART + 1))
    await until(lambda: s3.unfinished_uploads(bucket) == ["f"])
    await writer.abort()
    assert s3.unfinished_uploads(bucket) == s3.keys(bucket) == []


@pytest.mark.parametrize("stops_at", ["copy_object", "delete_objects"])
async def test_an_interrupted_rename_is_completed(
    store: Ufs, s3: S3Server, bucket: str, stops_at: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A leader that dies in between leaves half of a folder at each name; the next one must end with one folder."""
    for number in range(30):
        s3.put(bucket, f"old/d{number % 3}/f{number}", b"%d" % number)
    await store.make_directory("/old/empty")
    usual, calls = S3Objects._send_once, 0

    async def fails_later(self: S3Objects, operation: str, arguments: dict[str, object], *more: object) -> object:
        nonlocal calls
        calls += operation == stops_at
        if operation == stops_at and calls == (10 if stops_at == "copy_object" else 1):
            if stops_at == "delete_objects":
                arguments["Delete"]["Objects"] = arguments["Delete"]["Objects"][:10]  # type: ignore[index]
                await usual(self, operation, arguments, *more)
            raise NotLeader("the leader died")
        return await usual(self, operation, arguments, *more)

    monkeypatch.setattr(S3Objects, "_send_once", fails_later)
    with pytest.raises(NotLeader):
        await store.rename_directory("/old", "/new")
    monkeypatch.undo()
    assert await store.is_rename_under_way("/old", "/new") is True
    with pytest.raises(AlreadyExists):
        await store.rename_directory("/new", "/old")
    await store.rename_directory("/old", "/new")
    assert await store.is_rename_under_way("/old", "/new") is False
    expected = {f"new/d{number % 3}/f{number}" for number in range(30)} | {"new/empty/"}
    assert {key for key in s3.keys(bucket) if key != "new/"} == expected
    assert await store.read("/new/d1/f22", 0, 9) == b"22"


async def test_an_interrupted_rename_of_keys_that_are_no_paths(store: Ufs, s3: S3Server, bucket: str) -> None:
    """The next leader compares what is copied already, and could not ask for such a key: the folder stayed in two."""
    names = ["a//b", "a/./c", "d\x01e", "f"]
    for name in names:
        s3.put(bucket, f"old/{name}")
    asked = 0

    async def confirm() -> None:
        nonlocal asked
        asked += 1
        if asked == 2:  # everything is copied, nothing is deleted yet
            raise NotLeader("Another master leads.")

    with pytest.raises(NotLeader):
        await store.rename_directory("/old", "/new", confirm=confirm)
    await store.rename_directory("/old", "/new")
    assert s3.keys(bucket) == sorted(f"new/{name}" for name in names)


async def test_a_rename_that_fails_takes_its_copies_away(
    store: Ufs, s3: S3Server, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Half a folder under the new name would be loaded as if it were one."""
    for number in range(5):
        s3.put(bucket, f"old/f{number}")
    before, usual = s3.keys(bucket), S3Objects.copy

    async def fails_once(self: S3Objects, source: Stored, target: str, *, condition: Condition | None) -> None:
        if target == "new/f3":
            s3.put(bucket, "new/f3", b"HIS")
            raise UfsError("the service is tired")
        await usual(self, source, target, condition=condition)

    monkeypatch.setattr(S3Objects, "copy", fails_once)
    with pytest.raises(UfsError, match="tired"):
        await store.rename_directory("/old", "/new")
    assert s3.keys(bucket) == ["new/f3", *before], "another program's file stays"


async def test_what_others_write_during_a_rename_stays(store: Ufs, s3: S3Server, bucket: str) -> None:
    """A file that came after its folder was copied must not be deleted with the old folder: there is no copy."""
    s3.put(bucket, "old/f")
    asked = 0

    async def confirm() -> None:
        nonlocal asked
        asked += 1
        if asked == 2:  # everything is copied, nothing is deleted yet
            assert s3.keys(bucket)[-1] == "old/f" and "new/f" in s3.keys(bucket)
            s3.put(bucket, "old/late", b"only here")

    await store.rename_directory("/old", "/new", confirm=confirm)
    assert s3.keys(bucket) == ["new/f", "old/late"]
    await store.rename_file("/old/late", "/old/late")
    assert await store.read("/old/late", 0, 99) == b"only here"


@pytest.mark.parametrize("content", [b"another program's", b"old"])
async def test_a_rename_replaces_no_new_object_below_its_target(
    store: Ufs, s3: S3Server, bucket: str, content: bytes
) -> None:
    """The copy destroyed it. Equal bytes may be a late copy of an earlier attempt, and must not stop the rename."""
    s3.put(bucket, "old/f", b"old")
    s3.put(bucket, "old/g")
    pending = [content]

    async def write_before_copies() -> None:
        if pending:
            s3.put(bucket, "new/f", pending.pop())

    if content == b"old":
        await store.rename_directory("/old", "/new", confirm=write_before_copies)
        assert s3.keys(bucket) == ["new/f", "new/g"]
    else:
        with pytest.raises(AlreadyExists, match="another program has written new/f"):
            await store.rename_directory("/old", "/new", confirm=write_before_copies)
        assert s3.keys(bucket) == ["new/f", "old/f", "old/g"]
    assert await store.read("/new/f", 0, 99) == content


async def test_a_second_copy_replaces_only_the_first(store: Ufs, s3: S3Server, bucket: str) -> None:
    """A replaced source is copied again, which destroyed a version that another program had written to the target."""
    s3.put_many(bucket, ["old/f", "old/g"])
    pending = {"old/f": b"newer f", "old/g": b"newer g", "new/g": b"only here"}

    async def write_after_copies() -> None:
        while pending and "new/f" in s3.keys(bucket):
            s3.put(bucket, *pending.popitem())

    await store.rename_directory("/old", "/new", confirm=write_after_copies)
    contents = {key: await store.read(f"/{key}", 0, 99) for key in s3.keys(bucket)}
    assert contents == {"new/f": b"newer f", "new/g": b"only here", "old/g": b"newer g"}


async def test_who_leads_no_more_stops(store: Ufs, s3: S3Server, bucket: str) -> None:
    """A folder takes many requests: those of a paused leader would undo what the next one has done meanwhile."""

    async def confirm() -> None:
        raise NotLeader("Another master leads.")

    s3.put(bucket, "d/f")
    with pytest.raises(NotLeader):
        await store.delete_directory("/d", recursive=True, confirm=confirm)
    with pytest.raises(NotLeader):
        await store.rename_directory("/d", "/e", confirm=confirm)
    assert "d/f" in s3.keys(bucket) and "e/f" not in s3.keys(bucket)


# --- errors ---------------------------------------------------------------------------------------------------------


async def told(uri: str, options: dict[str, str]) -> str:
    store = ufs.open(uri, options)
    try:
        with briefly(), pytest.raises(AlluxioError) as raised:  # as `fs mount` and `up` ask
            await store.status(uri)
    finally:
        await store.close()
    return str(raised.value)


async def test_a_wrong_bucket_or_endpoint_is_reported(s3: S3Server, caplog: pytest.LogCaptureFixture) -> None:
    """One sentence with the value and the fix, soon, and never with the secret."""
    caplog.set_level(logging.DEBUG)
    started = time.monotonic()
    text = await told("s3://no-such-bucket/d", s3.options)
    assert text == (
        f"There is no bucket no-such-bucket in S3 at {s3.endpoint}: create it, or correct the address. "
        "Retrying does not help."
    )
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))
        dead = f"http://127.0.0.1:{nobody.getsockname()[1]}"
        text = await told("s3://b/d", {**s3.options, "alluxio.underfs.s3.endpoint": dead})
    assert text.startswith(f"S3 at {dead} cannot be reached") and "alluxio.underfs.s3.endpoint" in text
    assert time.monotonic() - started < 60
    assert SECRET not in caplog.text


def test_half_of_the_credentials_is_reported() -> None:
    with pytest.raises(ConfigurationError, match=r"s3a\.accessKeyId is set and s3a\.secretKey is not"):
        ufs.open("s3://b", {"aws.accessKeyId": "id"})


@pytest.mark.parametrize("check", [check_strange_keys, check_full_placeholders])
async def test_keys_of_other_programs(
    s3: S3Server, bucket: str, check: Callable[[Ufs, str, Put, Keys], Awaitable[None]]
) -> None:
    root = f"s3://{bucket}"
    store = ufs.open(root, s3.options)
    await check(store, root, functools.partial(s3.put, bucket), lambda: s3.keys(bucket))
    await store.close()


async def test_folders_with_another_ending(s3: S3Server, bucket: str) -> None:
    """Buckets of older Hadoop programs: their folders showed up as empty files, and those made here not at all."""
    store = ufs.open(f"s3://{bucket}", {**s3.options, "alluxio.underfs.s3.directory.suffix": "_$folder$"})
    for key in ("empty_$folder$", "full_$folder$", "full/s_$folder$", "full/s/t_$folder$", "slash/"):
        s3.put(bucket, key, b"")
    for key in ("full/f", "full/s-", "data_$folder$"):
        s3.put(bucket, key)
    everything = [("data_$folder$", False), ("empty", True), ("full", True), ("slash", True)]
    assert await names(store, "/") == everything
    assert await names(store, "/full") == [("f", False), ("s", True), ("s-", False)]
    assert await names(store, "/empty") == []
    assert await store.status("/empty_$folder$") is None
    assert {name async for name, _ in store.list_recursive("/full")} == {"f", "s", "s-", "s/t"}
    with pytest.raises(DirectoryNotEmpty):
        await store.delete_directory("/full")
    await store.make_directory("/new/made")
    await store.rename_directory("/full", "/new/moved")
    assert s3.keys(bucket) == [
        "data_$folder$",
        "empty_$folder$",
        "new/made_$folder$",
        "new/moved/f",
        "new/moved/s-",
        "new/moved/s/t_$folder$",
        "new/moved/s_$folder$",
        "new/moved_$folder$",
        "new_$folder$",
        "slash/",
    ]
    for name in ("empty", "new", "slash"):
        assert await store.delete_directory(f"/{name}", recursive=True) is True
    assert s3.keys(bucket) == ["data_$folder$"]
    await store.close()
