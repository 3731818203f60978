"""What every under storage must do; each implementation inherits the suite."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import grp
import os
import pwd
import random
import re
import socket
import stat
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from hdfs_native import AclEntry
from obstore.store import MemoryStore
from tests.peer.hdfs import HdfsServer
from tests.support.ports import free_port
from tests.support.storage.memory_ufs import MemoryUfs
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until

from pyalluxio import path, ufs
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DirectoryNotEmpty,
    InvalidArgument,
    NotLeader,
    UfsAccessDenied,
    UfsError,
    UfsFileChanged,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, MkdirOptions, Ufs
from pyalluxio.ufs.interface import UnsortedListing
from pyalluxio.ufs.local import listing, thread_pool
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.objects.object_errors import Place
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Page, Permissions
from pyalluxio.ufs.objects.obstore_objects import ObstoreObjects

PART_BYTES = 1 << 20  # no store uploads less than this in parts
NAMES = [""" it's "so" 100% %41 a+b #1 a* [a] ~ a&b=c;d $HOME `id` {a,b} <a> a@b """, "-rf", "...", "a:b"]
NAMES += ["caf\u00e9", "cafe\u0301 🎉", "two\nlines"]


async def put(store: Ufs, path: str, data: bytes, options: CreateOptions | None = None) -> str | None:
    writer = await store.create(path, options or CreateOptions())
    await writer.write(data)
    return await writer.close()


class UfsContract:
    """`store` and `root` (a path in it whose directory exists) come from the subclass.

    Files of a store that has no `has_modes` all look alike; it refuses names with the characters of `refuses`.
    An emulator without `has_parts` refuses uploads in parts, which the real service accepts.
    """

    refuses = ""
    has_parts = True
    predicts_hashes = False
    has_modes = True
    knows_space = True

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        raise NotImplementedError

    async def test_a_whole_file_is_written_in_one_call(self, store: Ufs, root: str) -> None:
        await store.write(f"{root}/a/file", b"an older, longer version")
        status = await store.write(f"{root}/a/file", b"data", CreateOptions(mode=0o640, length_bytes=4))
        assert status is not None and status == await store.status(f"{root}/a/file")
        assert await store.read(f"{root}/a/file", 0, 100) == b"data"
        assert [child.name for child in await store.list(f"{root}/a") or ()] == ["file"]

    async def test_written_file_reads_back(self, store: Ufs, root: str) -> None:
        """A persisted file with changed or missing bytes is data loss."""
        writer = await store.create(f"{root}/a/b/file", CreateOptions(mode=0o640))
        await writer.write(b"hello ")
        await writer.write(memoryview(b"xworldx")[1:6])
        content_hash = await writer.close()
        assert await store.read(f"{root}/a/b/file", 0, 100) == b"hello world"
        assert await store.read(f"{root}/a/b/file", 6, 3) == b"wor"
        assert await store.read(f"{root}/a/b/file", 11, 3) == b""
        status = await store.status(f"{root}/a/b/file")
        assert status is not None
        assert (status.name, status.is_directory, status.length_bytes) == ("file", False, 11)
        assert status.mode == 0o640 or not self.has_modes
        assert status.content_hash == content_hash

    async def test_reader_moves_forward_from_its_offset(self, store: Ufs, root: str) -> None:
        """A reader that repeats or skips bytes corrupts every block cached from it."""
        await put(store, f"{root}/f", bytes(range(100)))
        async with await store.open_reader(f"{root}/f", 10) as reader:
            assert await reader.read(5) == bytes(range(10, 15))
            assert await reader.read(500) == bytes(range(15, 100))
            assert await reader.read(5) == b""

    async def test_a_reader_has_one_version_of_a_file(self, store: Ufs, root: str) -> None:
        """Bytes of a new file under the name of the old one are cached as the old one's."""
        await put(store, f"{root}/f", b"old" * 1000)
        later_s = time.time() + 0.02  # in a folder, versions of equal length differ only by their time
        await until(lambda: time.time() > later_s, what="the next tick of the file system's clock")
        status = await store.status(f"{root}/f")
        assert status is not None
        async with await store.open_reader(f"{root}/f", 3) as reader:
            assert (reader.file_bytes, reader.content_hash) == (3000, status.content_hash)
            await put(store, f"{root}/f", b"new" * 1000)
            with contextlib.suppress(UfsFileChanged):
                assert await reader.read(3000) == b"old" * 999
        async with await store.open_reader(f"{root}/f") as reader:
            assert reader.content_hash != status.content_hash

    async def test_pieces_as_they_come_make_up_the_file(self, store: Ufs, root: str) -> None:
        """A worker writes each piece to a block's file, and may keep it while the next one arrives."""
        data = random.Random(1).randbytes(3 << 20)
        await put(store, f"{root}/f", data)
        async with await store.open_reader(f"{root}/f", 7) as reader:
            pieces: list[bytes | memoryview] = [await reader.read(5)]
            while piece := await reader.read_some(700_000):
                pieces.append(piece)
        assert max(map(len, pieces)) <= 700_000
        assert b"".join(pieces) == data[7:]

    async def test_file_is_invisible_until_closed(self, store: Ufs, root: str) -> None:
        """Half a file under its final name would be loaded as the whole one after a crash."""
        await put(store, f"{root}/f", b"old")
        writer = await store.create(f"{root}/f")
        await writer.write(b"new content")
        assert await store.read(f"{root}/f", 0, 100) == b"old"
        await writer.close()
        assert await store.read(f"{root}/f", 0, 100) == b"new content"

    @pytest.mark.parametrize("size", [0, 5, 20 << 20])
    async def test_a_file_that_has_to_be_new_replaces_nothing(self, store: Ufs, root: str, size: int) -> None:
        """Another program has stored a file of that name since the caller looked."""
        if size > PART_BYTES and not self.has_parts:
            pytest.skip("this emulator refuses uploads in parts")
        for name in ("free", "taken"):
            writer = await store.create(f"{root}/{name}")
            await writer.write(b"o" * size)
            if name == "free":
                expected_hash = await writer.expected_hash()
                content_hash = await writer.close(condition=ABSENT)
                assert expected_hash == (content_hash if self.predicts_hashes else None)
                continue
            await put(store, f"{root}/taken", b"theirs")
            with pytest.raises(ConditionFailed):
                await writer.close(condition=ABSENT)
            await writer.abort()
        children = await store.list(root)
        assert children is not None and [child.name for child in children] == ["free", "taken"]
        assert (children[0].length_bytes, children[0].content_hash) == (size, content_hash)
        assert await store.read(f"{root}/taken", 0, 99) == b"theirs"

    async def test_only_the_expected_version_is_replaced(self, store: Ufs, root: str) -> None:
        """Otherwise a writer that has read an older version would undo another program's change."""
        first = Condition(await put(store, f"{root}/f", b"1"))
        second = await store.write(f"{root}/f", b"22", condition=first)
        assert second is not None
        await put(store, f"{root}/source", b"4444")
        for name, condition in (("f", first), ("f", ABSENT), ("missing", first)):
            with pytest.raises(ConditionFailed):
                await store.write(f"{root}/{name}", b"22", condition=condition)  # equal bytes are no excuse
            with pytest.raises(ConditionFailed):
                await store.rename_file(f"{root}/source", f"{root}/{name}", condition=condition)
        assert await store.read(f"{root}/f", 0, 9) == b"22"
        await store.rename_file(f"{root}/source", f"{root}/f", condition=Condition(second.content_hash))
        await store.rename_file(f"{root}/f", f"{root}/free", condition=ABSENT)
        assert [child.name for child in await store.list(root) or ()] == ["free"]
        assert await store.read(f"{root}/free", 0, 9) == b"4444"

    async def test_a_redirected_file_gets_the_new_name_or_keeps_the_old(self, store: Ufs, root: str) -> None:
        """The name and mode of an object are known only when its last part has been written."""
        writer = await store.create(f"{root}/first", CreateOptions(mode=0o600))
        await writer.write(b"be")
        is_redirected = await writer.redirect(f"{root}/second", CreateOptions(mode=0o640))
        await writer.write(b"gun")
        await writer.close()
        (found,) = await store.list(root) or []
        assert is_redirected == (store.type_name in ("local", "hdfs") and not isinstance(store, MemoryUfs))
        assert (found.name, found.mode) == ("second", 0o640) if is_redirected else found.name == "first"
        assert await store.read(f"{root}/{found.name}", 0, 9) == b"begun"

    async def test_aborted_file_leaves_nothing(self, store: Ufs, root: str) -> None:
        """Cancelled uploads must not fill the store."""
        writer = await store.create(f"{root}/f")
        await writer.write(b"x")
        await writer.abort()
        assert await store.list(root) == []

    async def test_names_may_have_their_full_length(self, store: Ufs, root: str) -> None:
        """A file that a user can create here has to reach the store, too: no temporary name may be longer."""
        names = ["n" * 225, "n" * 255, "ü" * 127, "🎉" * 63]
        for name in names:
            await put(store, f"{root}/{name}", name.encode())
            assert await store.read(f"{root}/{name}", 0, 300) == name.encode()
        children = await store.list(root)
        assert children is not None and [child.name for child in children] == names

    async def test_names_keep_every_character(self, store: Ufs, root: str) -> None:
        """A name that is decoded, normalised or taken for a pattern on the way refers to another file."""
        for name in [name for name in NAMES if any(character in name for character in self.refuses)]:
            with pytest.raises(InvalidArgument, match=re.escape(name.partition("\n")[0])):
                await put(store, f"{root}/{name}", b"x")
        names = [name for name in NAMES if not any(character in name for character in self.refuses)]
        for name in names:
            await put(store, f"{root}/{name}/{name}", name.encode())
        children = await store.list(root)
        assert children is not None and [child.name for child in children] == sorted(names)
        for name in names:
            children = await store.list(f"{root}/{name}")
            assert children is not None and [child.name for child in children] == [name]
            assert await store.read(f"{root}/{name}/{name}", 0, 99) == name.encode()
            await store.rename_directory(f"{root}/{name}", f"{root}/moved{name}")
            await store.rename_file(f"{root}/moved{name}/{name}", f"{root}/{name}")
            assert await store.delete_directory(f"{root}/moved{name}", recursive=True) is True
            assert await store.delete_file(f"{root}/{name}") is True

    async def test_content_hash_changes_with_length(self, store: Ufs, root: str) -> None:
        """Metadata sync finds changed files by this."""
        assert await put(store, f"{root}/f", b"one") != await put(store, f"{root}/f", b"three")

    async def test_absence_is_an_answer(self, store: Ufs, root: str) -> None:
        """The master asks for missing paths all the time; an exception would fail the caller's exists()."""
        assert await store.status(f"{root}/no") is None
        assert await store.list(f"{root}/no") is None
        assert await store.delete_file(f"{root}/no") is False
        assert await store.delete_directory(f"{root}/no") is False
        await put(store, f"{root}/f", b"x")
        assert await store.list(f"{root}/f") is None
        assert await store.status(f"{root}/f/below") is None

    @pytest.mark.parametrize("act", ["read", "open", "rename_file", "rename_directory", "owner", "mode"])
    async def test_needed_path_missing_is_not_found(self, store: Ufs, root: str, act: str) -> None:
        """Workers use this class to distinguish NOT_FOUND from "try another worker"."""
        missing = f"{root}/missing"
        calls = {
            "read": lambda: store.read(missing, 0, 1),
            "open": lambda: store.open_reader(missing),
            "rename_file": lambda: store.rename_file(missing, f"{root}/x"),
            "rename_directory": lambda: store.rename_directory(missing, f"{root}/x"),
            "owner": lambda: store.set_owner(missing, "root", ""),
            "mode": lambda: store.set_mode(missing, 0o600),
        }
        with pytest.raises(UfsFileDoesNotExist, match="missing"):
            await calls[act]()

    async def test_reading_a_directory_fails(self, store: Ufs, root: str) -> None:
        """A directory that reads as an empty file would hide its content."""
        with pytest.raises(UfsFileDoesNotExist):
            await store.open_reader(root)

    async def test_directories(self, store: Ufs, root: str) -> None:
        """mkdir is repeated after a fail-over: "already there" must be no failure."""
        assert await store.make_directory(f"{root}/a/b", MkdirOptions(mode=0o750)) is True
        assert await store.make_directory(f"{root}/a/b") is False
        status = await store.status(f"{root}/a/b")
        assert status is not None
        assert (status.is_directory, status.content_hash) == (True, None)
        assert status.mode == 0o750 or not self.has_modes
        with pytest.raises(UfsFileDoesNotExist):
            await store.make_directory(f"{root}/x/y", MkdirOptions(create_parents=False))
        await put(store, f"{root}/f", b"x")
        with pytest.raises(AlreadyExists):
            await store.make_directory(f"{root}/f")
        with pytest.raises(AlreadyExists):
            await store.make_directory(f"{root}/f/below")

    async def test_file_without_parent_is_refused_on_demand(self, store: Ufs, root: str) -> None:
        """A persist that races with a delete must not bring the deleted directory back."""
        with pytest.raises(UfsFileDoesNotExist):
            await store.create(f"{root}/gone/f", CreateOptions(create_parents=False))

    async def test_listing_is_sorted_and_one_level(self, store: Ufs, root: str) -> None:
        """Partial listings continue by name, so the order is part of the contract."""
        for name in ["b", "a/deep", "c c", "ä"]:
            await put(store, f"{root}/{name}", b"x")
        children = await store.list(root)
        assert children is not None
        assert [(child.name, child.is_directory) for child in children] == [
            ("a", True),
            ("b", False),
            ("c c", False),
            ("ä", False),
        ]

    async def test_recursive_listing_gives_parents_first(self, store: Ufs, root: str) -> None:
        """Loading metadata creates an inode at a time: a child before its parent has nowhere to go."""
        for name in ["d/e/f", "d/a", "z"]:
            await put(store, f"{root}/{name}", b"x")
        seen = [name async for name, _ in store.list_recursive(root)]
        assert sorted(seen) == ["d", "d/a", "d/e", "d/e/f", "z"]
        assert seen.index("d") < seen.index("d/e") < seen.index("d/e/f")

    async def test_tree_is_in_key_order_from_any_position(self, store: Ufs, root: str) -> None:
        """Metadata sync takes what is missing between two positions for deleted, and continues at any of them."""
        for name in ["a-b", "a/x", "a/y/z", "a0", "ab", "c c/d", "c c-", "é"]:
            await put(store, f"{root}/{name}", b"x")
        whole = ["a-b", "a/", "a/x", "a/y/", "a/y/z", "a0", "ab", "c c-", "c c/", "c c/d", "é"]
        top = ["a-b", "a/", "a0", "ab", "c c-", "c c/", "é"]
        for is_recursive, expected in ((True, whole), (False, top)):
            for count in range(len(expected) + 1):
                after = expected[count - 1] if count else ""
                pages = [page async for page in store.tree(root, recursive=is_recursive, after=after)]
                found = [(at, status.name, status.is_directory) for page in pages for at, status in page.entries]
                assert found == [
                    (at, at.rstrip("/").rpartition("/")[2], at.endswith("/")) for at in expected[count:]
                ], after
        with pytest.raises(UfsFileDoesNotExist):
            async for _ in store.tree(f"{root}/missing"):
                pass

    async def test_a_folder_of_several_pages(self, store: Ufs, root: str, monkeypatch: pytest.MonkeyPatch) -> None:
        """Sync lists in pages, and other calls at once: if the two differed, each sync would replace every file."""
        monkeypatch.setattr("pyalluxio.ufs.objects.obstore_objects.PAGE_KEYS", 2)
        monkeypatch.setattr("pyalluxio.ufs.objects.object_store.UNSORTED_BYTES_MAX", 100)
        for number, name in enumerate(["a", "b", "c/x", "d", "é"]):
            await put(store, f"{root}/{name}", b"x" * number)
        whole = await store.list(root)
        if getattr(getattr(store, "_objects", None), "_unusual_keys", None):
            monkeypatch.setattr("obstore.list_with_delimiter_async", None)  # it holds a whole folder in memory
        found = [status async for part in store.children(root) for _, status in part]
        assert found == sorted(whole or (), key=lambda status: status.name)

    async def test_deletes(self, store: Ufs, root: str) -> None:
        """A non-recursive delete that removes content, or a kind mixed up, destroys user data."""
        await put(store, f"{root}/d/f", b"x")
        with pytest.raises(DirectoryNotEmpty):
            await store.delete_directory(f"{root}/d")
        with pytest.raises(InvalidArgument):
            await store.delete_file(f"{root}/d")
        with pytest.raises(InvalidArgument):
            await store.delete_directory(f"{root}/d/f")
        assert await store.delete_directory(f"{root}/d", recursive=True) is True
        assert await store.list(root) == []
        await put(store, f"{root}/f", b"x")
        assert await store.delete_file(f"{root}/f") is True
        assert await store.status(f"{root}/f") is None

    async def test_renames(self, store: Ufs, root: str) -> None:
        """Persisting ends with a rename over the target; a directory must never swallow another."""
        await put(store, f"{root}/new", b"new")
        await put(store, f"{root}/old", b"old")
        await store.rename_file(f"{root}/new", f"{root}/old")
        assert await store.read(f"{root}/old", 0, 9) == b"new"
        assert await store.status(f"{root}/new") is None
        await put(store, f"{root}/d/x/f", b"deep")
        await store.rename_directory(f"{root}/d", f"{root}/e")
        assert await store.read(f"{root}/e/x/f", 0, 9) == b"deep"
        assert await store.status(f"{root}/d") is None
        await store.make_directory(f"{root}/d")
        with pytest.raises(AlreadyExists):
            await store.rename_directory(f"{root}/e", f"{root}/d")
        with pytest.raises(AlreadyExists):
            await store.rename_file(f"{root}/old", f"{root}/d")

    async def test_a_file_that_is_replaced_during_a_rename(self, store: Ufs, root: str) -> None:
        """The old version arrived under the new name, and the new one was deleted with the old folder."""
        if not store.is_object_store:
            pytest.skip("renames in one step")
        for name in ("f", "g"):
            await put(store, f"{root}/old/{name}", b"old")

        async def confirm() -> None:
            if await store.status(f"{root}/new/g") is not None and await store.status(f"{root}/old/g") is not None:
                await put(store, f"{root}/old/f", b"new version")

        await store.rename_directory(f"{root}/old", f"{root}/new", confirm=confirm)
        assert await store.read(f"{root}/new/f", 0, 99) == b"new version"
        assert await store.status(f"{root}/old/f") is None
        assert await store.read(f"{root}/new/g", 0, 99) == b"old"

    async def test_an_interrupted_rename_replaces_no_other_file(self, store: Ufs, root: str) -> None:
        """Users who repeated a failed `mv` lost what another program had written to the target since."""
        if not store.is_object_store:
            pytest.skip("renames in one step")
        for name in ("f", "g"):
            await put(store, f"{root}/old/{name}", b"old")

        async def stop() -> None:
            if await store.status(f"{root}/new/g") is not None:
                raise NotLeader("Another master leads.")

        with pytest.raises(NotLeader):
            await store.rename_directory(f"{root}/old", f"{root}/new", confirm=stop)
        await put(store, f"{root}/new/f", b"HIS")
        with pytest.raises(AlreadyExists, match=r"another program has written .*new/f since"):
            await store.rename_directory(f"{root}/old", f"{root}/new")
        assert await store.read(f"{root}/new/f", 0, 99) == b"HIS"
        assert await store.read(f"{root}/old/f", 0, 99) == b"old"
        await store.delete_file(f"{root}/new/f")
        await store.rename_directory(f"{root}/old", f"{root}/new")
        assert await store.read(f"{root}/new/f", 0, 99) == b"old"
        assert await store.status(f"{root}/old") is None

    async def test_mode_changes(self, store: Ufs, root: str) -> None:
        """chmod is forwarded to the under storage; a silent failure makes its permissions drift."""
        await put(store, f"{root}/f", b"x")
        await store.set_mode(f"{root}/f", 0o604)
        status = await store.status(f"{root}/f")
        assert status is not None
        assert status.mode == 0o604 or not self.has_modes

    async def test_space_is_plausible(self, store: Ufs, root: str) -> None:
        """The report shows these two numbers."""
        total, used = await store.space()
        assert (0 <= used <= total) if self.knows_space else ((total, used) == (-1, -1))

    async def test_relative_path_is_refused(self, store: Ufs, root: str) -> None:
        """A relative path would depend on the folder the process was started in."""
        with pytest.raises(InvalidArgument, match="not absolute"):
            await store.status("folder/file")


class TestMemoryUfs(UfsContract):
    @pytest.fixture
    def root(self) -> str:
        return "memory://store"

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        return MemoryUfs()


class TestS3Ufs(UfsContract):
    predicts_hashes = True
    refuses = "\n"
    has_modes = False
    knows_space = False

    @pytest.fixture
    def root(self, s3: S3Server) -> str:
        return f"s3://{s3.new_bucket()}"

    @pytest.fixture
    async def store(self, root: str, s3: S3Server) -> AsyncIterator[Ufs]:
        store = ufs.open(root, s3.options)
        yield store
        await store.close()


@pytest.mark.full
class TestS3UfsInFolder(TestS3Ufs):
    @pytest.fixture
    def root(self, s3: S3Server) -> str:
        return f"s3a://{s3.new_bucket()}/a folder/of it"


@pytest.mark.hdfs
class TestHdfsUfs(UfsContract):
    refuses = ":"
    knows_space = False

    @pytest.fixture
    def root(self, hdfs: HdfsServer) -> str:
        return hdfs.new_folder()

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        return ufs.open(root)

    async def test_a_file_of_many_packets_is_read_from_anywhere(self, store: Ufs, root: str) -> None:
        """DataNodes send packets of 64 KB; a block that begins within one must not repeat or miss bytes."""
        data = bytes(range(256)) * 4096
        await put(store, f"{root}/f", data)
        async with await store.open_reader(f"{root}/f", 65_000) as reader:
            assert reader.file_bytes == len(data)
            assert await reader.read(100_000) == data[65_000:165_000]
            assert await reader.read(1 << 21) == data[165_000:]
        async with await store.open_reader(f"{root}/f", 10, 20) as reader:
            assert await reader.read(100) == data[10:30]
        async with await store.open_reader(f"{root}/f", len(data) + 5) as reader:
            assert await reader.read(100) == b""

    async def test_a_file_is_written_elsewhere_with_what_its_folder_gives(
        self, store: Ufs, root: str, hdfs: HdfsServer
    ) -> None:
        """Left in its folder, it would move with that and never be found; a team's files need the group and the ACL."""
        top = root.removeprefix(hdfs.address)
        hdfs.client.mkdirs(f"{top}/d")
        hdfs.client.set_owner(f"{top}/d", None, "team")
        entry = AclEntry("user", "default", "rwx", "ann")
        hdfs.client.modify_acl_entries(f"{top}/d", [entry])
        writer = await store.create(f"{root}/d/f", CreateOptions(unfinished_path=f"{root}/.unfinished/1"))
        assert list(hdfs.client.list_status(f"{top}/d")) == []
        data = bytes(range(256)) * 4096
        await writer.write(data)
        await writer.close()
        assert await store.read(f"{root}/d/f", 0, len(data) + 1) == data
        acl = hdfs.client.get_acl_status(f"{top}/d/f")
        assert (acl.group, [found.name for found in acl.entries if found.name]) == ("team", ["ann"])
        writer = await store.create(f"{root}/d/g", CreateOptions(unfinished_path=f"{root}/.unfinished/2"))
        await writer.write(b"x")
        hdfs.client.rename(f"{top}/d", f"{top}/moved")
        await writer.abort()
        files = [found.path for found in hdfs.client.list_status(top, True) if not found.isdir]
        assert files == [f"{top}/moved/f"]

    async def test_a_file_stays_in_its_folder_if_it_cannot_be_moved(
        self, store: Ufs, root: str, hdfs: HdfsServer
    ) -> None:
        """HDFS refuses to move files out of encryption zones, and into folders of others."""
        await put(store, f"{root}/taken", b"a file")
        writer = await store.create(f"{root}/f", CreateOptions(unfinished_path=f"{root}/taken/1"))
        await writer.write(b"new")
        await writer.close()
        assert await store.read(f"{root}/f", 0, 9) == b"new"
        assert [found.name for found in await store.list(root) or ()] == ["f", "taken"]

    async def test_others_see_owner_and_mode(self, store: Ufs, root: str, hdfs: HdfsServer) -> None:
        """Spark reads the same files past this cluster, as other users."""
        await put(store, f"{root}/f", b"x", CreateOptions(owner="alice", group="staff", mode=0o640))
        status = hdfs.client.get_file_info(f"{root.removeprefix(hdfs.address)}/f")
        assert (status.owner, status.group, status.permission) == ("alice", "staff", 0o640)

    async def test_denied_access_is_reported_without_a_stack(self, root: str, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("HADOOP_USER_NAME", "eve")
        with pytest.raises(
            UfsAccessDenied, match=r"^HDFS at 127.0.0.1:\d+ denies access to /.*user=eve, access=WRITE"
        ) as told:
            await ufs.open(root).make_directory(f"{root}/d")
        assert "\n" not in str(told.value) and "org.apache" not in str(told.value)


class TestObstoreUfs(UfsContract):
    """Google Cloud and Azure, whose service is replaced by obstore's own memory."""

    refuses = "\n"
    has_modes = False
    knows_space = False

    @pytest.fixture
    def root(self) -> str:
        return "gs://bucket"

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        place = Place("Google Cloud Storage", "bucket", "nowhere", "the keys", "the address")
        return ObjectUfs(root, ObstoreObjects("gcs", place, MemoryStore, Permissions("", "", 0o700)))


class FilerObjects(ObstoreObjects):
    """A service that lists its keys folder by folder, as SeaweedFS does."""

    async def _as_filer(self, prefix: str, after: str) -> AsyncIterator[Page]:
        found = [stored async for page in self.pages(prefix) for stored in page.objects if stored.key > after]
        yield Page(sorted(found, key=lambda stored: stored.key.split("/")))

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page]:
        return self._as_filer(prefix, after)


async def test_a_service_with_another_order_is_listed_by_folder() -> None:
    """Files that come later than expected would look deleted."""
    permissions = Permissions("", "", 0o700)
    store = ObjectUfs(
        "/", FilerObjects("s3", Place("S3", "bucket", "nowhere", "the keys", "the address"), MemoryStore, permissions)
    )
    for name in ("a/x", "a-b", "b"):
        await put(store, f"/{name}", b"x")
    with pytest.raises(UnsortedListing):
        [page async for page in store.tree("/")]
    found = [at async for page in store.tree("/") for at, _ in page.entries]
    assert found == ["a-b", "a/", "a/x", "b"]


class TestLocalUfs(UfsContract):
    predicts_hashes = True

    @pytest.fixture
    def root(self, tmp_path: Path) -> str:
        return str(tmp_path)

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        return ufs.open(root)

    async def test_a_file_written_to_in_place_ends_its_reader(self, store: Ufs, root: str) -> None:
        """`cp` writes into the file that is there: the rest of the old file would come from the new one."""
        await put(store, f"{root}/f", b"old" * 1000)
        async with await store.open_reader(f"{root}/f") as reader:
            assert await reader.read(300) == b"old" * 100
            Path(root, "f").write_bytes(b"new" * 1000)
            with pytest.raises(UfsFileChanged, match="written to"):
                await reader.read(300)

    async def test_scheme_is_optional(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """Mounts are written both as /folder and file:///folder; both must be the same file."""
        await put(store, f"file://{root}/f", b"x")
        assert (tmp_path / "f").read_bytes() == b"x"
        assert await store.read(f"file:{root}/f", 0, 5) == b"x"

    async def test_unfinished_content_is_kept_where_the_caller_wants_it(self, store: Ufs, root: str) -> None:
        """Beside the file it would be left behind when its directory is renamed, and never be found there."""
        options = CreateOptions(unfinished_path=f"{root}/.unfinished/1")
        writer = await store.create(f"{root}/d/f", options)
        await writer.write(b"new")
        assert [entry.name for entry in os.scandir(root)] == [".unfinished"]
        await writer.close()
        assert await store.read(f"{root}/d/f", 0, 9) == b"new"
        assert list(Path(f"{root}/.unfinished").iterdir()) == []

    async def test_unfinished_content_stays_beside_the_file_if_it_must(self, store: Ufs, root: str) -> None:
        """Only the folders of some users may be writable, or a file system of its own be mounted below."""
        await put(store, f"{root}/taken", b"a file")
        writer = await store.create(f"{root}/f", CreateOptions(unfinished_path=f"{root}/taken/1"))
        await writer.write(b"new")
        await writer.close()
        assert await store.read(f"{root}/f", 0, 9) == b"new"

    async def test_files_get_the_group_that_their_folder_gives(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """Teams share a folder by its set-group-id bit: a file written elsewhere and moved in would not be theirs."""
        shared = tmp_path / "shared"
        shared.mkdir()
        shared.chmod(0o2775)
        writer = await store.create(f"{shared}/f", CreateOptions(unfinished_path=f"{root}/.unfinished/1"))
        assert [path.is_temporary(entry.name) for entry in shared.iterdir()] == [True]
        await writer.abort()

    async def test_a_new_directory_keeps_what_its_folder_gives(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """Without the set-group-id bit the files in it get the wrong group, and the team cannot change them."""
        shared = tmp_path / "shared"
        shared.mkdir()
        shared.chmod(0o2775)
        await store.make_directory(f"{shared}/a/b", MkdirOptions(mode=0o750))
        await store.set_mode(f"{shared}/a", 0o700)
        modes = {folder: stat.S_IMODE((shared / folder).stat().st_mode) for folder in ("a", "a/b")}
        assert modes == {"a": 0o2700, "a/b": 0o2750}

    @pytest.mark.skipif(os.getuid() != 0, reason="only root may give a folder to any group")
    async def test_new_paths_get_the_group_of_a_shared_folder(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """They got the first group of their user, which was not intended: the team could not change them."""
        user = next(one for one in pwd.getpwall() if one.pw_uid and one.pw_gid != 0)
        first, team = (
            grp.getgrgid(user.pw_gid).gr_name,
            next(one for one in grp.getgrall() if one.gr_gid != user.pw_gid),
        )
        chosen = next(one for one in grp.getgrall() if one.gr_gid not in (user.pw_gid, team.gr_gid))
        shared = tmp_path / "shared"
        shared.mkdir()
        os.chown(shared, -1, team.gr_gid)
        shared.chmod(0o2775)
        for group, expected in ((first, team.gr_name), (chosen.gr_name, chosen.gr_name)):
            await store.make_directory(f"{shared}/{group}", MkdirOptions(user.pw_name, group, 0o775))
            writer = await store.create(f"{shared}/{group}.txt", CreateOptions(user.pw_name, group, 0o664))
            await writer.close()
            for name in (group, f"{group}.txt"):
                made = shared / name
                assert (made.owner(), made.group()) == (user.pw_name, expected), name
            assert stat.S_IMODE((shared / group).stat().st_mode) == 0o2775
        assert await store.given_group(f"{shared}/any") == team.gr_name
        assert await store.given_group(f"{root}/any") == ""

    @pytest.mark.skipif(os.getuid() != 0, reason="only root may give a folder to any group")
    async def test_a_file_moved_into_place_gets_the_group_of_its_folder(
        self, store: Ufs, root: str, tmp_path: Path
    ) -> None:
        """Persisted files are written elsewhere first; the team that shares the folder could not change them."""
        shared = tmp_path / "shared"
        shared.mkdir()
        os.chown(shared, -1, 12345)
        shared.chmod(0o2775)
        for name in (".1.alluxio.0x0123456789ABCDEF.tmp", "of a user"):
            await put(store, f"{root}/{name}", b"x")
            await store.rename_file(f"{root}/{name}", f"{shared}/{name[1:3]}")
        assert {path.name: path.stat().st_gid for path in shared.iterdir()} == {"1.": 12345, "f ": os.getegid()}

    async def test_moves_lead_to_other_file_systems(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """A folder with a disk of its own below the mounted one, or a link to one: files were never persisted there."""
        with tempfile.TemporaryDirectory(dir="/dev/shm") as other:
            if Path(other).stat().st_dev == tmp_path.stat().st_dev:
                pytest.skip("the temporary files of this machine are in memory, too")
            (tmp_path / "linked").symlink_to(other)
            await put(store, f"{root}/f", b"new")
            await put(store, f"{root}/linked/f", b"old")
            before = await store.status(f"{root}/f")
            await store.rename_file(f"{root}/f", f"{root}/linked/f")
            assert await store.read(f"{root}/linked/f", 0, 9) == b"new"
            assert await store.status(f"{root}/linked/f") == before, "its version is its modification time"
            await put(store, f"{root}/d/e/f", b"deep")
            (tmp_path / "d/empty").mkdir(mode=0o710)
            (tmp_path / "d/link").symlink_to("e")
            await store.rename_directory(f"{root}/d", f"{root}/linked/d")
            moved = Path(other, "d")
            assert (moved / "link/f").read_bytes() == b"deep" and (moved / "link").is_symlink()
            assert stat.S_IMODE((moved / "empty").stat().st_mode) == 0o710
            assert {path.name for path in Path(other).iterdir()} == {"f", "d"}
            assert [path.name for path in tmp_path.iterdir()] == ["linked"]

    async def test_crash_before_close_leaves_only_a_temporary(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """After kill -9 the leftover must have a name that metadata sync ignores."""
        writer = await store.create(f"{root}/f")
        await writer.write(b"half")
        assert [path.is_temporary(f"/{entry.name}") for entry in os.scandir(root)] == [True]
        await writer.abort()

    async def test_a_name_that_is_too_long_is_refused_at_once(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """As a failure of the store it would be tried again and again, and noticed after the last byte only."""
        assert await store.status(f"{root}/{'n' * 256}") is None
        assert await store.list(f"{root}/{'n' * 256}") is None
        with pytest.raises(InvalidArgument, match=r"n{256} is too long.* 256 bytes"):
            await store.create(f"{root}/{'n' * 256}")
        with pytest.raises(InvalidArgument, match="is too long"):
            await store.make_directory(f"{root}/{'ü' * 128}")
        assert list(tmp_path.iterdir()) == []

    async def test_cancelled_creation_leaves_nothing(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """Clients give up at any moment; each must not cost a descriptor and a temporary file."""
        for number in range(20):
            creating = asyncio.create_task(store.create(f"{root}/f{number}"))
            await asyncio.sleep(0)
            creating.cancel()
            with pytest.raises(asyncio.CancelledError):
                await creating
        assert list(tmp_path.iterdir()) == []
        # Not their number: the garbage collector may close those of earlier tests meanwhile.
        opened = [each.resolve() for each in Path("/proc/self/fd").iterdir()]
        assert [file for file in opened if file.is_relative_to(tmp_path.resolve())] == []

    async def test_dangling_link_does_not_hide_its_neighbours(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """One broken link in a NAS folder must not make the whole folder unreadable."""
        (tmp_path / "link").symlink_to(tmp_path / "nowhere")
        (tmp_path / "file").write_text("x")
        children = await store.list(root)
        assert children is not None and [child.name for child in children] == ["file"]

    async def test_owner_is_a_name(self, store: Ufs, root: str) -> None:
        """Permissions compare names; a numeric owner would deny its own user."""
        await put(store, f"{root}/f", b"x")
        status = await store.status(f"{root}/f")
        assert status is not None and status.owner == pwd.getpwuid(os.getuid()).pw_name
        await store.set_owner(f"{root}/f", status.owner, "")
        with pytest.raises(UfsError, match="nobody-knows-me"):
            await store.set_owner(f"{root}/f", "nobody-knows-me", "")

    @pytest.mark.skipif(os.getuid() == 0, reason="root may read everything")
    async def test_denied_access_is_reported(self, store: Ufs, root: str, tmp_path: Path) -> None:
        """A permission problem reported as "does not exist" sends the operator the wrong way."""
        (tmp_path / "d").mkdir(mode=0)
        with pytest.raises(UfsAccessDenied):
            await store.list(f"{root}/d")


async def test_errors_name_any_file_in_utf_8() -> None:
    """One link with another name, to a place that the master may not read, ended all changes on the leader."""

    def denied() -> None:
        raise PermissionError(errno.EACCES, "Permission denied", os.fsdecode(b"/data/caf\xe9"))

    with pytest.raises(UfsAccessDenied, match="access to /data/caf\ufffd on") as caught:
        await thread_pool.in_thread(denied)
    assert str(caught.value).encode()


def test_unknown_scheme_names_the_known_ones() -> None:
    """A mount with a typo in its scheme must say so, not fail later inside a read."""
    with pytest.raises(InvalidArgument, match=r"hdfss://.*file://"):
        ufs.open("hdfss://namenode/x")


async def test_a_name_node_that_is_down_is_reported_soon() -> None:
    """The library would try for three minutes, and a mount, a master's start or a job would hang as long."""
    port = free_port()
    store = ufs.open(f"hdfs://127.0.0.1:{port}/data")
    with pytest.raises(UfsError, match=f"HDFS at 127.0.0.1:{port} cannot be reached.*Check that its NameNode"):
        async with asyncio.timeout(30):
            await store.status("/data")


def test_local_root_must_be_absolute() -> None:
    """A relative mount would depend on the folder the process was started in."""
    with pytest.raises(InvalidArgument, match="not absolute"):
        LocalUfs("data")


@pytest.mark.parametrize("is_taken", [False, True])
@pytest.mark.parametrize("link", ["refused", "repeated"])
async def test_a_new_file_on_a_share(
    link: str, is_taken: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some know no hard links; some repeat a request whose answer was lost, and find the file that it made."""
    make_link = os.link

    def answer(source: str, target: str) -> None:
        if link == "refused":
            raise PermissionError(errno.EPERM, "Operation not permitted", source)
        make_link(source, target)
        make_link(source, target)

    monkeypatch.setattr(os, "link", answer)
    writer = await LocalUfs(str(tmp_path)).create(str(tmp_path / "file"))
    await writer.write(b"ours")
    if is_taken:
        (tmp_path / "file").write_bytes(b"theirs")
        with pytest.raises(AlreadyExists):
            await writer.close(condition=ABSENT)
    else:
        await writer.close(condition=ABSENT)
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"theirs" if is_taken else b"ours"]


async def test_a_folder_that_is_mounted_is_not_made(tmp_path: Path) -> None:
    """Its disk is not there: what is written into a new folder of that name fills another disk, and is hidden later."""
    root = tmp_path / "disk" / "root"
    store = LocalUfs(str(root))
    for attempt in (store.create(f"{root}/f"), store.create(f"{root}/a/f"), store.make_directory(f"{root}/a")):
        with pytest.raises(UfsFileDoesNotExist, match=f"does not exist on {socket.gethostname()}: mount its disk"):
            await attempt
    assert not root.parent.exists()
    assert await store.make_directory(str(root)) is True
    assert await put(store, f"{root}/a/f", b"x")


async def test_a_listing_is_whole_although_the_folder_is_moved_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is back when the listing ends, so nothing looks wrong: the rest of its files would count as deleted."""
    root = tmp_path / "share"
    root.mkdir()
    for name in "abc":
        (root / name).touch()
    is_shown = listing._is_shown

    def moved_away(mode: int) -> bool:
        if root.exists():
            root.rename(tmp_path / "away")
        return is_shown(mode)

    monkeypatch.setattr(listing, "_is_shown", moved_away)
    assert [status.name for status in await LocalUfs(str(root)).list(str(root)) or ()] == ["a", "b", "c"]


async def test_what_has_no_content_is_not_there(tmp_path: Path) -> None:
    """A pipe shown as an empty file would be cached as one; opening it would block a thread until there is a writer."""
    store = LocalUfs(str(tmp_path))
    os.mkfifo(tmp_path / "pipe")
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(tmp_path / "s"))
    (tmp_path / "file").write_bytes(b"x")
    (tmp_path / "link").symlink_to("file")
    assert [child.name for child in await store.list(str(tmp_path)) or ()] == ["file", "link"]
    for name in ("pipe", "s"):
        assert await store.status(f"{tmp_path}/{name}") is None
        with pytest.raises(AlluxioError):
            async with asyncio.timeout(30):
                await store.read(f"{tmp_path}/{name}", 0, 1)
        with pytest.raises(AlreadyExists, match="pipe"):
            await store.rename_file(f"{tmp_path}/file", f"{tmp_path}/{name}")
    assert await store.read(f"{tmp_path}/link", 0, 9) == b"x"


async def test_links_without_end_are_not_followed(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """`ls -R` of such a tree would load inodes until the master has no memory left."""
    root = tmp_path / "root"
    for folder in ("a/deep", "b", "plain"):
        (root / folder).mkdir(parents=True)
    (root / "plain" / "f").write_bytes(b"x")
    (root / "a" / "self").symlink_to("self")  # the kernel gives up on it
    (root / "a" / "deep" / "up").symlink_to("..")
    (root / "a" / "deep" / "above").symlink_to(tmp_path)
    (root / "a" / "to_b").symlink_to(root / "b")
    (root / "b" / "to_a").symlink_to(root / "a")
    (root / "a" / "aside").symlink_to(root / "plain")
    store = LocalUfs(str(root))
    found = [name async for name, _ in store.list_recursive(str(root))]
    assert "a/aside/f" in found, "a link to another folder is followed"
    of_a = {"aside", "aside/f", "deep"}
    expected = {"a", "b", "plain", "plain/f", "a/to_b", "b/to_a"}
    assert set(found) == expected | {f"a/{name}" for name in of_a} | {f"b/to_a/{name}" for name in of_a}
    for name in ("a/self", "a/deep/up", "a/deep/above", "a/to_b/to_a"):
        assert await store.status(f"{root}/{name}") is None
    assert await store.list(f"{root}/a/deep") == []
    told = [record.getMessage() for record in caplog.records if f"{root}/a/deep/up is a link" in record.getMessage()]
    assert len(told) == 1


async def test_a_link_to_a_folder_is_deleted_alone(tmp_path: Path) -> None:
    """`rm -R` of the link failed; with the folder behind it others would lose their data."""
    store = LocalUfs(str(tmp_path))
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "f").write_bytes(b"x")
    link = tmp_path / "link"
    link.symlink_to("data")
    with pytest.raises(DirectoryNotEmpty):
        await store.delete_directory(str(link))
    assert await store.delete_directory(str(link), recursive=True) is True
    assert not link.is_symlink()
    assert (tmp_path / "data" / "f").read_bytes() == b"x"
