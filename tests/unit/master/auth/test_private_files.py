"""A private file stays private, whatever other users and programs do around it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from pyalluxio import path as paths
from pyalluxio.client.options import create_file, pmode
from pyalluxio.errors import AccessDenied, FailedPrecondition, NotFound, Unknown
from pyalluxio.journal.entries import RenameEntry, TtlAction, UpdateInodeEntry
from pyalluxio.master.ops import intents, new_permissions
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.state.acl import READ
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER, overflow_folder
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import CACHE_THROUGH, OWNER, Disk, Harness, settle
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.master.periodic_checks import checks
from tests.support.master.publishing import BEGIN, END, step

BLOCKS = overflow_folder("")[1:]
SECRET = "/b/secret"
only_secure = pytest.mark.parametrize("site", ["secure"], indirect=True)


class Site(NamedTuple):
    """A shared bucket at /b, in which ann has a stored file with mode 0600."""

    cluster: Harness
    bucket: MemoryBucket
    root: UserFiles
    ann: UserFiles
    eve: UserFiles

    async def store_private(self, path: str) -> None:
        await self.cluster.create(path, write_type=CACHE_THROUGH)
        await self.cluster.complete(path, ufsLength=self.bucket.store(path.removeprefix("/b/")).length_bytes)
        await self.root.set_attribute(path, owner="ann", mode=0o600)

    async def permissions(self, path: str) -> tuple[object, ...]:
        status = await self.root.get_status(path, load_metadata_type="NEVER")
        return status.owner, status.group, status.mode, status.acl

    async def after_expiry(self) -> list[str]:
        """Let TTLs of a second expire, and return the paths that are left."""
        self.cluster.clock.ms += 2000
        await checks(self.cluster).expire_ttl()
        return sorted(set(await self.cluster.names("/b", recursive=True, load=messages.NEVER)) - {SECRET})

    async def rename_unchecked(self, path: str, new_path: str) -> None:
        """Give a path a name that earlier versions allowed."""
        moved, parent = await self.root.get_status(path), await self.root.get_status(paths.parent(new_path))
        entry = RenameEntry(id=moved.file_id, op_time_ms=0, new_parent_id=parent.file_id, new_name=paths.name(new_path))
        await self.cluster.master.pipeline.submit(lambda batch: batch.emit(entry))


@pytest.fixture(params=["secure", "open"])
async def site(request: pytest.FixtureRequest) -> AsyncIterator[Site]:
    disk, bucket = Disk(**{SECURE: str(request.param == "secure").lower()}), MemoryBucket()
    async with disk.master() as cluster:
        await cluster.mount("/b", bucket.uri, shared=True)
        site = Site(cluster, bucket, *(UserFiles(cluster, user) for user in (OWNER, "ann", "eve")))
        await site.store_private(SECRET)
        yield site
    disk.check()


# --- reserved paths ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("folder", [BLOCKS, PERSISTENCE_FOLDER])
@pytest.mark.parametrize("user", ["eve", OWNER])
async def test_no_call_reaches_or_creates_a_reserved_path(site: Site, folder: str, user: str) -> None:
    """These folders have the content of all users' files, and would be loaded with the mode of the mount."""
    cluster, top = site.cluster, f"/b/{folder}"
    site.bucket.store(f"{folder}/7")
    await cluster.mkdir("/b/own", user=user)
    for call in (
        lambda: cluster.names(top, user=user, interval_ms=0),
        lambda: cluster.names(top, user=user, load=messages.ALWAYS),
        lambda: cluster.status(f"{top}/7", user=user, interval_ms=0),
        lambda: cluster.delete(f"{top}/7", user=user),
        lambda: cluster.delete(top, user=user, recursive=True, unchecked=True),
        lambda: cluster.rename(top, "/b/taken", user=user),
        lambda: cluster.rename("/b/own", top, user=user),
        lambda: cluster.mkdir(top, user=user),
        lambda: cluster.create(top, user=user, hiddenUntilComplete=True),
        lambda: cluster.create(f"{top}/7", user=user, overwrite=True, write_type=CACHE_THROUGH),
    ):
        with pytest.raises((AccessDenied, NotFound)):
            await call()
    assert await cluster.names("/b", recursive=True, interval_ms=0) == ["/b/own", SECRET]
    assert f"{folder}/7" in site.bucket.objects


async def test_a_reserved_folder_cannot_be_mounted(site: Site, tmp_path: Path) -> None:
    (tmp_path / BLOCKS).mkdir()
    with pytest.raises(Unknown, match="reserved"):
        await site.cluster.mount("/again", str(tmp_path / BLOCKS))


async def test_stored_conflicts_return_to_an_owner_whose_name_is_escaped(site: Site) -> None:
    site.bucket.store(".alluxio_conflicts/ann%2Elee/1-f.conflict")
    assert len(await site.cluster.names("/b/.alluxio_conflicts/ann%2Elee", user="ann.lee", interval_ms=0)) == 1


async def test_a_temporary_object_is_not_loaded(site: Site) -> None:
    """A writer that died has left the next version of a private file."""
    left = paths.beside(SECRET, 1)
    site.bucket.store(paths.name(left))
    with pytest.raises(NotFound):
        await site.cluster.status(left, user="eve", interval_ms=0)


async def test_a_reserved_folder_of_an_earlier_version_is_left_to_superusers(site: Site) -> None:
    top = f"/b/{PERSISTENCE_FOLDER}"
    file = await site.cluster.create("/b/old/7", user="eve")
    await site.rename_unchecked("/b/old", top)
    assert await site.cluster.names("/b", user="eve", recursive=True) == [top, SECRET]
    with pytest.raises(AccessDenied):
        site.cluster.master.file_system.check_file("eve", file.fileId, READ)
    await site.root.rename(top, "/b/rescued")


async def test_users_cannot_prepare_the_folder_of_conflicts(site: Site) -> None:
    await site.eve.create_directory("/b/own")
    for _ in ("the folder is missing", "it has the open mode of the mount"):
        with pytest.raises(AccessDenied, match="reserved"):
            await site.eve.create_directory("/b/.alluxio_conflicts/ann", recursive=True)
        with pytest.raises(AccessDenied, match="reserved"):
            await site.eve.rename("/b/own", "/b/.alluxio_conflicts")
        site.bucket.store(".alluxio_conflicts/bob/1-f.conflict")
        await site.cluster.names("/b", recursive=True, interval_ms=0)
    assert len(await site.cluster.names("/b/.alluxio_conflicts/bob", user="bob")) == 1
    with pytest.raises(AccessDenied):
        await site.eve.list_status("/b/.alluxio_conflicts/bob")
    with pytest.raises(AccessDenied):
        await site.eve.rename("/b/.alluxio_conflicts", "/b/mine")


@only_secure
async def test_users_cannot_prepare_the_folder_of_s3_uploads(site: Site) -> None:
    await site.root.set_attribute("/", mode=0o777)
    with pytest.raises(AccessDenied, match="reserved"):
        await site.eve.create_directory("/.alluxio_s3_api_metadata/multipart", recursive=True)


async def test_a_conflict_takes_its_folder_back(site: Site) -> None:
    """Eve has created it under an earlier version."""
    cluster = site.cluster
    await site.root.set_attribute("/", mode=0o777)
    await site.eve.create_directory("/prepared/ann", recursive=True)
    await site.rename_unchecked("/prepared", "/.alluxio_conflicts")
    worker = await cluster.worker()
    await cluster.cached_file("/f", [worker], persist_wait_ms=0, user="ann")
    await cluster.ufs.put("/data/f", b"theirs")
    await cluster.persist("/f", worker)
    [kept] = await site.ann.list_status("/.alluxio_conflicts/ann")
    with pytest.raises(AccessDenied):
        await site.eve.get_status(kept.path)


# --- deleting ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("mode", [0o700, 0o733, 0o766])
@pytest.mark.parametrize("top", ["/b/eves/anns", "/b/eves"])
async def test_a_closed_folder_keeps_and_hides_its_files(site: Site, top: str, mode: int) -> None:
    await site.eve.create_directory("/b/eves", mode=0o777)
    await site.ann.create_directory("/b/eves/anns", mode=mode)
    for name in ("plan-a", "plan-b"):
        await site.store_private(f"/b/eves/anns/{name}")
    await site.ann.set_attribute("/b/eves/anns/plan-a", mode=0o666)
    for unchecked in (False, True):
        with pytest.raises((AccessDenied, FailedPrecondition), match="Permission denied") as refusal:
            await site.eve.delete(top, recursive=True, unchecked=unchecked)
        assert "plan" not in str(refusal.value)
    await site.eve.write_empty("/b/f")
    with pytest.raises(AccessDenied):
        overwrite = messages.S3SyntaxOptions(overwrite=True)
        await site.cluster.rename("/b/f", "/b/eves/anns", user="eve", s3SyntaxOptions=overwrite)
    assert len(await site.ann.list_status("/b/eves/anns")) == 2
    assert "eves/anns/plan-a" in site.bucket.objects


@pytest.fixture
async def folder(site: Site, tmp_path: Path) -> Path:
    """A local folder at /local with `open/closed/f` and `open/g`, of which nothing is loaded yet."""
    (tmp_path / "open/closed").mkdir(0o700, parents=True)
    for name in ("open/closed/f", "open/g"):
        (tmp_path / name).touch(0o600)
    for each in (tmp_path, tmp_path / "open"):
        each.chmod(0o777)
    await site.cluster.mount("/local", str(tmp_path))
    return tmp_path


@only_secure
async def test_an_unchecked_deletion_checks_what_was_never_loaded(site: Site, folder: Path) -> None:
    await site.eve.get_status("/local/open")
    for recursive in (False, True):
        with pytest.raises(FailedPrecondition):
            await site.eve.delete("/local/open", recursive=recursive, unchecked=True)
    assert (folder / "open/closed/f").exists() and not (folder / "open/g").exists()


async def test_only_its_owner_drops_what_keeps_a_file_private(site: Site) -> None:
    site.bucket.store("d/public")
    await site.eve.get_status("/b/d/public")
    await site.store_private("/b/d/private")
    await site.ann.set_attribute("/b/d/private", mode=0o606)
    with pytest.raises(AccessDenied, match="permissions would be lost"):
        await site.eve.delete(SECRET, alluxio_only=True)
    with pytest.raises(FailedPrecondition, match="permissions would be lost"):
        await site.eve.delete("/b/d", alluxio_only=True, recursive=True)
    assert await site.cluster.names("/b/d", load=messages.NEVER) == ["/b/d/private"]
    await site.ann.delete(SECRET, alluxio_only=True)


@only_secure
async def test_neither_a_ttl_nor_an_unmount_drops_it(site: Site) -> None:
    await site.eve.create_directory("/b/trap", mode=0o777, ttl_ms=1000, ttl_action="DELETE_ALLUXIO")
    await site.store_private("/b/trap/f")
    before = await site.permissions("/b/trap/f")
    site.cluster.clock.ms += 2000
    await checks(site.cluster).expire_ttl()
    await site.root.set_attribute("/", mode=0o777)
    with pytest.raises(AccessDenied):
        await site.eve.unmount("/b")
    assert await site.permissions("/b/trap/f") == before


@only_secure
async def test_a_deletion_is_no_way_to_unmount(site: Site, folder: Path) -> None:
    await site.root.set_attribute("/", mode=0o777)
    with pytest.raises(AccessDenied, match="not the owner"):
        await site.eve.delete("/local", recursive=True, delete_mount_point=True)


@only_secure
@pytest.mark.parametrize("how", ["overwrite", "replace"])
async def test_a_private_file_does_not_stay_behind_that_of_another_user(site: Site, how: str) -> None:
    """Eve may drop her own file, which would bring its older version back with the mode of the mount."""
    if how == "overwrite":
        await site.eve.write_empty(SECRET, "ASYNC_THROUGH", overwrite=True, mode=0o644)
    else:
        await site.eve.write_empty("/b/own", "ASYNC_THROUGH")
        await site.eve.replace("/b/own", SECRET)
    await site.eve.delete(SECRET, alluxio_only=True)
    with pytest.raises(NotFound):
        await site.cluster.status(SECRET, user="eve", interval_ms=0)


@only_secure
async def test_the_older_version_stays_while_its_permissions_do(site: Site) -> None:
    await site.ann.set_attribute(SECRET, mode=0o602)
    await site.eve.write_empty(SECRET, "ASYNC_THROUGH", overwrite=True)
    with pytest.raises(AccessDenied):
        await site.eve.delete(SECRET, alluxio_only=True)
    assert "secret" in site.bucket.objects


@only_secure
@pytest.mark.parametrize(("target", "persist"), [(SECRET, False), ("/b/anns", False), ("/b/anns", True)])
async def test_a_rename_with_s3_options_neither_drops_nor_names_it(site: Site, target: str, persist: bool) -> None:
    """Without `persist`, the replaced path stays in the storage."""
    site.bucket.store("anns/plan")
    await site.root.get_status("/b/anns")
    await site.cluster.call(
        "set_attribute",
        messages.SetAttributePRequest(
            path="/b/anns", options={"owner": "ann", "mode": pmode(0o700), "commonOptions": {"syncIntervalMs": -1}}
        ),
        OWNER,
    )
    await site.eve.create_directory("/b/own")
    with pytest.raises(AccessDenied) as refusal:
        await site.cluster.rename("/b/own", target, user="eve", persist=persist, s3SyntaxOptions={"overwrite": True})
    assert "plan" not in str(refusal.value)


@only_secure
@pytest.mark.parametrize("how", ["overwrite", "overwrite in place", "rename"])
async def test_a_writer_cannot_give_it_a_ttl_that_drops_it(site: Site, how: str) -> None:
    await site.ann.set_attribute(SECRET, mode=0o602)
    path, ttl = SECRET, {"ttl": 1000, "ttlAction": common_pb2.DELETE_ALLUXIO}
    if how == "overwrite":
        await site.eve.write_empty(path, "ASYNC_THROUGH", overwrite=True, ttl_ms=1000, ttl_action="DELETE_ALLUXIO")
    elif how == "rename":
        path, wanted = "/b/moved", {"replaceFile": True, "commonOptions": ttl}
        await site.cluster.call("rename", messages.RenamePRequest(path=SECRET, dstPath=path, options=wanted), "eve")
    else:
        wanted = {"overwrite": True, "hasDefaultMode": True, "blockSizeBytes": 1, "commonOptions": ttl}
        await site.cluster.call("create_file", messages.CreateFilePRequest(path=path, options=wanted), "eve")
    site.cluster.clock.ms += 2000
    await checks(site.cluster).expire_ttl()
    assert (await site.root.get_status(path)).mode == 0o602


@only_secure
@pytest.mark.parametrize("how", ["set", "move"])
async def test_a_ttl_is_no_way_into_a_closed_folder(site: Site, folder: Path, how: str) -> None:
    """The master deletes with its own rights, and the closed folder may be loaded only later."""
    await site.eve.create_directory("/local/trash", ttl_ms=1000, ttl_action="DELETE")
    await site.eve.get_status("/local/open")
    with pytest.raises(AccessDenied) as refusal:
        if how == "set":
            await site.eve.set_attribute("/local/open", ttl_ms=1000, ttl_action="DELETE")
        else:
            await site.eve.rename("/local/open", "/local/trash/open")
    assert "closed" not in str(refusal.value)
    await site.eve.create_directory("/local/own/sub", recursive=True)
    await site.eve.rename("/local/own", "/local/trash/own")


@only_secure
@pytest.mark.parametrize("action", ["DELETE", "DELETE_ALLUXIO"])
@pytest.mark.parametrize("setter", ["creator", "bob", "superuser"])
async def test_a_ttl_has_the_rights_of_the_user_who_set_it(site: Site, setter: str, action: str) -> None:
    await site.eve.create_directory("/b/tmp", mode=0o777, ttl_ms=1000, ttl_action=action)
    if setter != "creator":
        await site.root.set_attribute("/b/tmp", owner="ann" if action == "DELETE" else "bob")
        bob = UserFiles(site.cluster, "bob", ("supergroup",) if setter == "superuser" else ())
        await bob.set_attribute("/b/tmp", ttl_ms=999, ttl_action=action)
    await site.cluster.create("/b/tmp/open", user="eve", xattr={"replaces those of its folder": b""})
    await site.ann.create_directory("/b/tmp/anns", mode=0o700)
    await site.ann.write_empty("/b/tmp/anns/f")
    assert await site.after_expiry() == ([] if setter == "superuser" else ["/b/tmp", "/b/tmp/anns", "/b/tmp/anns/f"])


@only_secure
async def test_a_ttl_spares_a_folder_that_its_owner_has_closed_since(site: Site) -> None:
    await site.ann.create_directory("/b/anns", mode=0o777)
    await site.eve.set_attribute("/b/anns", ttl_ms=1000, ttl_action="DELETE")
    await site.ann.set_attribute("/b/anns", mode=0o700)
    await site.ann.write_empty("/b/anns/f")
    assert await site.after_expiry() == ["/b/anns", "/b/anns/f"]


@only_secure
@pytest.mark.parametrize("action", ["DELETE", "DELETE_ALLUXIO"])
async def test_a_ttl_needs_no_write_permission_above_its_folder(site: Site, action: str) -> None:
    await site.eve.create_directory("/b/tmp", ttl_ms=1000, ttl_action=action)
    await site.eve.write_empty("/b/tmp/f")
    await site.root.set_attribute("/b", mode=0o755)
    assert await site.after_expiry() == []


@only_secure
async def test_a_ttl_of_an_earlier_version_drops_all_that_comes_back_the_same(site: Site) -> None:
    await site.cluster.mount("/b/m", MemoryBucket(["d/stored/f", "d/mixed/f"]).uri)
    await site.cluster.names("/b/m", recursive=True)
    await site.root.set_attribute("/b/m/d", owner="eve")
    await site.root.write_empty("/b/m/d/mixed/cached")
    entry = UpdateInodeEntry(
        id=(await site.root.get_status("/b/m/d")).file_id, ttl=1, ttl_action=TtlAction.DELETE_ALLUXIO
    )
    await site.cluster.master.pipeline.submit(lambda batch: batch.emit(entry))
    assert await site.after_expiry() == ["/b/m", "/b/m/d", "/b/m/d/mixed", "/b/m/d/mixed/cached"]


@only_secure
@pytest.mark.parametrize("mode", [0o600, 0o644])
@pytest.mark.parametrize("is_settled", [True, False])
@pytest.mark.parametrize("is_chmod_late", [True, False])
async def test_a_late_private_object_does_not_stay_behind_another_file(
    site: Site, mode: int, is_settled: bool, is_chmod_late: bool
) -> None:
    cluster, published = site.cluster, site.cluster.master.file_system.published
    await cluster.cached_file("/b/f", [await cluster.worker()], persist_wait_ms=0, user="ann")
    await site.ann.set_attribute("/b/f", mode=0o644 if is_chmod_late else mode)
    file = await cluster.status("/b/f")
    attempt = dict[str, Any](mount_id=file.mountId, fileId=file.fileId, number=1, isPersisted=True)
    await step(cluster, BEGIN, file.ufsPath, length=5, contentHash="a" * 32, **attempt)
    await step(cluster, END, file.ufsPath, **attempt)
    await settle()
    await site.ann.set_attribute("/b/f", mode=mode)
    await site.eve.write_empty("/b/f", "ASYNC_THROUGH", overwrite=True, mode=0o644)
    site.bucket.store("f")
    site.bucket.objects["f"] = Stored("f", 5, 1000, "a" * 32)
    if is_settled:
        async with cluster.master.file_system.locks.hold(("/b/f",), 5) as lock:
            assert await published.reconciler.settle_all(lock)
    await site.eve.delete("/b/f", alluxio_only=True)
    assert ("/b/f" in await cluster.names("/b", user="eve", interval_ms=0)) == (mode == 0o644)


# --- new versions --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("compared", [SECRET, "/b"])
async def test_a_replaced_object_keeps_its_permissions(site: Site, compared: str) -> None:
    """Any reader can ask for the comparison."""
    await site.ann.set_acl(SECRET, "MODIFY", ["user:bob:r--"])
    before, stored = await site.permissions(SECRET), site.bucket.store("secret")
    [found] = await site.cluster.infos(compared, interval_ms=0)
    assert (found.length, await site.permissions(SECRET)) == (stored.length_bytes, before)


async def test_a_folder_stays_closed_when_another_program_writes_below_it(site: Site) -> None:
    await site.ann.create_directory("/b/anns", mode=0o700)
    before = await site.permissions("/b/anns")
    site.bucket.store("anns/f")
    assert "/b/anns/f" in await site.cluster.names("/b", recursive=True, interval_ms=0)
    assert await site.permissions("/b/anns") == before


async def test_an_overwrite_keeps_permissions_unless_it_has_a_mode(site: Site) -> None:
    await site.ann.set_acl(SECRET, "MODIFY", ["user:eve:rw-"])
    before = await site.permissions(SECRET)
    for writer in (site.ann, site.eve, site.root):
        await writer.write_empty(SECRET, overwrite=True)
        await writer.write_empty(SECRET, if_file_id=(await writer.get_status(SECRET)).file_id)
        assert await site.permissions(SECRET) == before
    await site.ann.write_empty(SECRET, overwrite=True, mode=0o640)
    status = await site.ann.get_status(SECRET)
    assert (status.mode, status.has_extended_acl) == (0o640, False)


@pytest.mark.parametrize("change", ["chmod", "chown", "setfacl"])
async def test_an_overwrite_does_not_undo_a_change_of_permissions(site: Site, change: str) -> None:
    cluster, wanted = site.cluster, dict[str, Any](overwrite=True, replaceWhenComplete=True)
    await site.ann.set_attribute(SECRET, mode=0o644)
    new = await cluster.create(SECRET, hasDefaultMode=True, **wanted)
    with_own_mode = await cluster.create(SECRET, user="eve", **wanted)
    own = await site.permissions(with_own_mode.path)
    if change == "setfacl":
        await site.ann.set_acl(SECRET, "MODIFY", ["user:eve:---"])
    else:
        await site.root.set_attribute(SECRET, mode=0o600, owner="bob" if change == "chown" else None)
    changed = await site.permissions(SECRET)
    await cluster.complete(new.path)
    await cluster.rename(new.path, SECRET, replaceFile=True)
    assert (await site.permissions(SECRET), await site.permissions(with_own_mode.path)) == (changed, own)


@pytest.mark.parametrize("length", [224, 255])
async def test_a_version_with_a_cut_name_follows_only_its_own_file(site: Site, length: int) -> None:
    path, other, versions = "/b/" + "n" * length, "/b/" + "n" * 240, []
    for each in (path, other):
        await site.ann.write_empty(each, mode=0o644)
        versions.append(await site.cluster.create(each, overwrite=True, replaceWhenComplete=True, hasDefaultMode=True))
    await site.ann.set_acl(path, "MODIFY", ["user:eve:---"])
    await site.ann.set_attribute(path, mode=0o660)
    for each, version in zip((path, other), versions, strict=True):
        assert await site.permissions(version.path) == await site.permissions(each)


async def test_a_chmod_during_an_overwrite_reaches_the_storage(site: Site, folder: Path) -> None:
    cluster, path = site.cluster, "/local/open/g"
    (folder / "open/g").chmod(0o644)
    new = await cluster.create(
        path, write_type=CACHE_THROUGH, overwrite=True, replaceWhenComplete=True, hasDefaultMode=True
    )
    await site.root.set_attribute(path, mode=0o600)
    written = folder / "open" / paths.name(new.path)
    written.touch()
    written.chmod(new.mode)
    await cluster.complete(new.path, ufsLength=0)
    await cluster.rename(new.path, path, replaceFile=True)
    assert (new.mode, (folder / "open/g").stat().st_mode & 0o777) == (0o644, 0o600)
    assert (await cluster.status(path, interval_ms=0)).mode == 0o600


async def test_an_overwrite_keeps_the_mode_of_a_file_that_was_never_loaded(site: Site, folder: Path) -> None:
    await site.root.get_status("/local/open")
    await site.root.write_empty("/local/open/g", "ASYNC_THROUGH", overwrite=True)
    assert (await site.root.get_status("/local/open/g")).mode == 0o600


@only_secure
async def test_an_overwrite_in_the_cache_checks_a_file_that_was_never_loaded(site: Site, folder: Path) -> None:
    """It would take the stored file for its older version."""
    with pytest.raises(AccessDenied):
        await site.eve.write_empty("/local/open/g", overwrite=True)


async def test_the_next_version_of_a_deleted_file_stays_private_below_a_default_acl(site: Site) -> None:
    await site.root.set_acl("/b", "MODIFY", ["default:user:eve:rwx"])
    await site.ann.write_empty("/b/deleted", overwrite=True, default_mode=0o600)
    with pytest.raises(AccessDenied):
        await site.eve.check_access("/b/deleted", "r--")


@only_secure
async def test_a_default_acl_does_not_open_stored_files_of_other_users(site: Site, folder: Path) -> None:
    await site.root.get_status("/local/open")
    await site.root.set_attribute("/local/open", owner="nobody")
    await UserFiles(site.cluster, "nobody").set_acl("/local/open", "MODIFY", ["default:user:eve:rwx"])
    await site.eve.get_status("/local/open/g")
    with pytest.raises(AccessDenied):
        await site.eve.check_access("/local/open/g", "r--")


@only_secure
async def test_removing_an_acl_does_not_lift_its_mask(site: Site) -> None:
    await site.ann.set_acl(SECRET, "MODIFY", ["group::rw-", "user:bob:rw-", "mask::r--"])
    await site.ann.set_acl(SECRET, "REMOVE_ALL", [])
    assert (await site.ann.get_status(SECRET)).mode == 0o640


@pytest.mark.parametrize("level", [0, 8])
async def test_older_masters_can_read_the_intent_of_an_overwrite(level: int) -> None:
    disk, entries = Disk(), list[object]()
    disk.feature_level = level
    request = CreateFileRequest("/f", permissions_of="/f", unmasked_mode=0o666)
    async with disk.master():
        with disk.store.read() as tx:
            intents.begin(tx, entries.append, intents.Intent("ann", request, ("/f",)), 1)
    assert [name in repr(entries) for name in ("permissions_of", "unmasked_mode")] == [level == 8] * 2


# --- the sticky bit ------------------------------------------------------------------------------------------------


async def test_no_detour_passes_the_sticky_bit(site: Site) -> None:
    cluster, eve = site.cluster, site.eve
    await site.root.set_attribute("/b", mode=0o1777)
    await cluster.create("/b/eves", user="eve", xattr={"replaces those of its folder": b""})
    await cluster.set("/b", mode=0o777)  # an official client knows nine bits
    for call in (
        lambda: eve.delete(SECRET),
        lambda: eve.rename(SECRET, "/b/moved"),
        lambda: eve.replace("/b/eves", SECRET),
        lambda: eve.write_empty(SECRET, overwrite=True),
        lambda: eve.write_empty(SECRET, overwrite=True, mode=0o644),
        lambda: cluster.create(SECRET, user="eve", overwrite=True),
        lambda: eve.remove_xattr("/b", paths.STICKY),
        lambda: cluster.set("/b", user="eve", xattr={"replaces all others": b""}),
    ):
        with pytest.raises(AccessDenied):
            await call()
    hidden = await cluster.create(paths.beside(SECRET, 1), user="eve", write_type=CACHE_THROUGH)
    with cluster.master.file_system.view() as context, pytest.raises(AccessDenied, match="sticky bit"):
        new_permissions.check_target(context, hidden.path, SECRET)
    await site.ann.delete(SECRET)


@only_secure
async def test_a_superuser_by_credential_replaces_an_object_in_a_sticky_folder(site: Site) -> None:
    await site.root.set_attribute("/b", mode=0o1777)
    bob, old = UserFiles(site.cluster, "bob", ("supergroup",)), await site.root.get_status(SECRET)
    wanted = create_file(bob.defaults, write_type="THROUGH", overwrite=True, mode=0o644)
    new, *_ = await bob.context.master.create_file(SECRET, wanted)
    granted = await step(
        site.cluster, BEGIN, new.ufs_path, new.mount_id, fileId=new.file_id, targetUfsPath=old.ufs_path
    )
    assert granted.ifHash == site.bucket.objects["secret"].content_hash


@only_secure
async def test_the_sticky_bit_reaches_a_folder(site: Site, folder: Path) -> None:
    """With mode 777 there, the folder's direct users could delete each other's files."""

    def stored_mode(name: str) -> int:
        return (folder / name).stat().st_mode & 0o7777

    await site.root.create_directory("/local/new", mode=0o1777, write_type="THROUGH")
    await site.root.create_directory("/local/late", mode=0o1777, write_type="MUST_CACHE")
    await site.root.create_directory("/local/late/child", write_type="THROUGH")
    await site.root.set_attribute("/local/open", mode=0o1777, recursive=True)
    assert [stored_mode(name) for name in ("new", "late", "open", "open/g")] == [0o1777, 0o1777, 0o1777, 0o777]
    await site.cluster.set("/local/open", mode=0o770)  # an official client knows nine bits
    assert stored_mode("open") == 0o1770
    await site.root.set_attribute("/local/open", mode=0o770)
    assert stored_mode("open") == 0o770
    (folder / "open").chmod(0o1770)
    await site.root.set_attribute("/local/open", mode=0o777)
    assert stored_mode("open") == 0o1777, "`chmod o+rwx` must not clear a bit that its caller was never shown"


@pytest.mark.parametrize("how", ["replace", "ASYNC_THROUGH", "MUST_CACHE"])
async def test_a_stored_sticky_folder_guards_files_that_were_never_loaded(site: Site, folder: Path, how: str) -> None:
    (folder / "open").chmod(0o1777)
    await site.eve.get_status("/local/open")
    await site.eve.write_empty("/local/open/own")
    with pytest.raises(AccessDenied, match="sticky bit"):
        if how == "replace":
            await site.eve.replace("/local/open/own", "/local/open/g")
        else:
            await site.eve.write_empty("/local/open/g", how, overwrite=True, mode=0o644)
