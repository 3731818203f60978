"""The contract of an under storage: every kind inherits these tests."""

from __future__ import annotations

import contextlib
import random
import re
import time
from collections.abc import AsyncIterator

import pytest

from pyalluxio import ufs
from pyalluxio.errors import (
    AlreadyExists,
    DirectoryNotEmpty,
    InvalidArgument,
    NotLeader,
    UfsFileChanged,
    UfsFileDoesNotExist,
)
from pyalluxio.path import STICKY
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, MkdirOptions, Ufs, limits
from pyalluxio.ufs.attributes import Attributes, as_xattr
from pyalluxio.ufs.objects.object_store import ObjectUfs
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until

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
    names = NAMES
    has_parts = True
    predicts_hashes = False
    has_modes = True
    knows_space = True

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        raise NotImplementedError

    async def test_the_shortcuts_of_the_master_keep_other_objects(self, store: Ufs, root: str) -> None:
        """The master renames without a look at the target, and removes an empty directory without listing it again."""
        if not isinstance(store, ObjectUfs):
            pytest.skip("only buckets have them")
        for name in ("source", "taken"):
            await put(store, f"{root}/d/{name}", name.encode())
        await store.make_directory(f"{root}/d/empty")
        assert [await store.may_exist(f"{root}/{name}") for name in ("d", "d/empty", "d/taken")] == [True] * 3
        found = await store.object_to_move(f"{root}/d/source", f"{root}/d/taken", may_be_directory=False)
        with pytest.raises(ConditionFailed):
            await store.move_object(found, f"{root}/d/taken", ABSENT, lambda *_: None)
        moved = await store.move_object(found, f"{root}/d/free", ABSENT, lambda *_: None)
        await store.delete_markers(f"{root}/d/empty")
        free, taken = await store.list(f"{root}/d") or ()
        assert moved is not None and (free.name, free.content_hash) == (moved.name, moved.content_hash)
        assert await store.read(f"{root}/d/{taken.name}", 0, 100) == b"taken"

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

    async def test_a_leader_that_was_deposed_since_its_last_call_changes_nothing(self, store: Ufs, root: str) -> None:
        """One that was paused between two calls of a rename would delete the next leader's file."""

        async def confirm() -> None:
            raise NotLeader("Another master leads.")

        if store.type_name == "memory":
            pytest.skip("it sends no requests")
        await put(store, f"{root}/f", b"newer")
        with limits.confirming(confirm):
            confirmed_s = time.monotonic()
            await until(lambda: time.monotonic() > confirmed_s + limits.CONFIRMED_S)
            with pytest.raises(NotLeader):
                await store.delete_file(f"{root}/f")
            with pytest.raises(NotLeader):
                await store.rename_file(f"{root}/f", f"{root}/g")
        assert await store.read(f"{root}/f", 0, 5) == b"newer"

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
        for name in [name for name in self.names if any(character in name for character in self.refuses)]:
            with pytest.raises(InvalidArgument, match=re.escape(name.partition("\n")[0])):
                await put(store, f"{root}/{name}", b"x")
        names = [name for name in self.names if not any(character in name for character in self.refuses)]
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

    async def test_the_sticky_bit_changes_only_on_request(self, store: Ufs, root: str) -> None:
        """Without it, the storage's direct users can delete each other's files."""
        if store.type_name not in ("local", "hdfs"):
            pytest.skip("has no sticky bit")
        await store.make_directory(f"{root}/d", MkdirOptions(mode=0o777, is_sticky=True))
        for sticky, is_expected in ((None, True), (False, False), (None, False), (True, True)):
            await store.set_mode(f"{root}/d", 0o775, sticky=sticky)
            status = await store.status(f"{root}/d")
            assert status is not None and (status.mode, STICKY in status.xattr) == (0o775, is_expected)

    async def test_space_is_plausible(self, store: Ufs, root: str) -> None:
        """The report shows these two numbers."""
        total, used = await store.space()
        assert (0 <= used <= total) if self.knows_space else ((total, used) == (-1, -1))

    async def test_relative_path_is_refused(self, store: Ufs, root: str) -> None:
        """A relative path would depend on the folder the process was started in."""
        with pytest.raises(InvalidArgument, match="not absolute"):
            await store.status("folder/file")


class S3Contract(UfsContract):
    predicts_hashes = True
    names = [name.replace("\n", "\r") for name in NAMES]  # noqa: RUF012 - moto finds no route for a line feed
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

    async def test_a_read_shows_the_same_attributes_as_a_head(self, store: Ufs, root: str) -> None:
        """A wrong signature would go unnoticed otherwise, since obstore then repeats the request."""
        assert isinstance(store, ObjectUfs)
        headers = {"content-type": "text/csv", "expires": "Wed, 21 Oct 2037 07:28:00 GMT"}
        path = f"{root}/a b+c/%2F=ü~&?#"
        await store.write(path, b"0123", CreateOptions(xattr=as_xattr(Attributes(headers, {"made-by": "ann"}))))
        status = await store.describe(path)
        for length in (3, 1 << 30):
            reader, described = await store.open_described(path, 1, length)
            assert status and described and described.attributes and await reader.read(9) == b"123"
            assert (as_xattr(described.attributes), reader.content_hash) == (status.xattr, status.content_hash)
            await reader.close()
