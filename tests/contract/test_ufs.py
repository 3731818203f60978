"""What every under storage must do; each implementation inherits the suite."""

from __future__ import annotations

import asyncio
import errno
import grp
import os
import pwd
import socket
import stat
import tempfile
from pathlib import Path

import pytest
from hdfs_native import AclEntry
from msgspec.structs import replace
from tests.peer.hdfs import HdfsServer
from tests.support.ports import free_port
from tests.support.storage.contract import S3Contract, UfsContract, put
from tests.support.storage.memory_ufs import MemoryUfs
from tests.support.storage.s3_server import S3Server

from pyalluxio import path, ufs
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DirectoryNotEmpty,
    InvalidArgument,
    UfsAccessDenied,
    UfsError,
    UfsFileChanged,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs import ABSENT, CreateOptions, MkdirOptions, Ufs
from pyalluxio.ufs.local import listing, thread_pool
from pyalluxio.ufs.local.local import LocalUfs


class TestMemoryUfs(UfsContract):
    @pytest.fixture
    def root(self) -> str:
        return "memory://store"

    @pytest.fixture
    def store(self, root: str) -> Ufs:
        return MemoryUfs()


class TestS3Ufs(S3Contract):
    pass


@pytest.mark.full
class TestS3UfsInFolder(S3Contract):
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
            after = await store.status(f"{root}/linked/f")
            assert after is not None and before is not None
            assert replace(after, stamp=before.stamp) == before, "its hash is its length and modification time"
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
        with pytest.raises(UfsAccessDenied, match="nobody-knows-me"):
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


@pytest.mark.parametrize("recursive", [False, True])
async def test_a_link_to_a_folder_is_deleted_alone(tmp_path: Path, recursive: bool) -> None:
    """`rm -R` of the link failed; with the folder behind it others would lose their data."""
    store = LocalUfs(str(tmp_path))
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "f").write_bytes(b"x")
    link = tmp_path / "link"
    link.symlink_to("data")
    assert await store.delete_directory(str(link), recursive=recursive) is True
    assert not link.is_symlink()
    assert (tmp_path / "data" / "f").read_bytes() == b"x"


async def test_links_that_are_not_listed_go_with_their_folder(tmp_path: Path) -> None:
    """Otherwise `rm -r` on a mount would end at a folder that looks empty."""
    store, folder = LocalUfs(str(tmp_path)), tmp_path / "folder"
    folder.mkdir()
    (tmp_path / "file").touch()
    for name, target in {"dangling": "nowhere", "loop": "..", "shown": "../file"}.items():
        (folder / name).symlink_to(target)
    with pytest.raises(DirectoryNotEmpty):
        await store.delete_directory(str(folder))
    assert (folder / "dangling").is_symlink()
    (folder / "shown").unlink()
    assert await store.delete_directory(str(folder)) is True
