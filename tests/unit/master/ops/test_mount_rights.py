"""A mount that uses the servers' own rights needs a superuser."""

from __future__ import annotations

import os

import pytest

from pyalluxio.errors import AccessDenied, AlluxioError, InvalidArgument
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.commit.batch import Batch
from pyalluxio.master.ops import mount
from pyalluxio.master.ops.mount import MountRequest
from pyalluxio.master.state import backup
from pyalluxio.master.state.intents import STORED_AT
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import Disk, Harness, new_storage

REQUIRED = "alluxio.master.mount.superuser.required"
USER_BUCKETS = "alluxio.master.mount.user.buckets.enabled"
S3_KEYS = {"s3a.accessKeyId": "id", "s3a.secretKey": "secret"}
AZURE = "abfss://container@account.dfs.core.windows.net/"
AZURE_KEY = "fs.azure.account.key.account.dfs.core.windows.net"
APPLICATION = {
    "fs.azure.account.oauth2.client.id": "id",
    "fs.azure.account.oauth2.client.secret": "secret",
    "fs.azure.account.oauth2.client.endpoint": "https://login.invalid/tenant/oauth2/token",
}
SITE = {"s3a.accessKeyId": "servers", "s3a.secretKey": "servers-secret"}

# URI, options, further properties of the site; and whether an ordinary user may mount it.
MOUNTS = {
    "a folder": ("/srv/keys", {}, {}, False),
    "a folder by URI": ("FILE:///srv/keys", S3_KEYS, {}, False),
    "HDFS": ("hdfs://namenode:8020/user", S3_KEYS, {}, False),
    "S3 without keys": ("s3://bucket/", {}, {}, False),
    "S3 with half of them": ("s3a://bucket/", {"s3a.accessKeyId": "servers"}, {}, False),
    "S3 with empty keys": ("s3://bucket/", dict.fromkeys(S3_KEYS, ""), {}, False),
    "S3 with a reference": ("s3://bucket/", S3_KEYS | {"alluxio.underfs.s3.region": "${alluxio.home}"}, {}, False),
    "S3 with keys": ("s3://bucket/", S3_KEYS, {}, True),
    "S3 with their old names": ("s3://bucket/", {"aws.accessKeyId": "id", "aws.secretKey": "secret"}, {}, True),
    "Google with a file of the servers": ("gs://bucket/", {"fs.gcs.credential.path": "/srv/account.json"}, {}, False),
    "Google with the keys of S3": ("gs://bucket/", S3_KEYS, {}, False),
    "Google with keys": ("gs://bucket/", {"fs.gcs.accessKeyId": "id", "fs.gcs.secretAccessKey": "secret"}, {}, True),
    "Azure without a key": (AZURE, {}, {AZURE_KEY: "servers"}, False),
    "Azure with another account's key": (AZURE, {AZURE_KEY.replace(".account.dfs", ".x.dfs"): "own"}, {}, False),
    "Azure with a key": (AZURE, {AZURE_KEY: "own"}, {AZURE_KEY: "servers"}, True),
    "Azure with a key that loses": (AZURE, {AZURE_KEY.replace("dfs", "blob"): "own"}, {AZURE_KEY: "servers"}, False),
    "Azure with an application": (AZURE, APPLICATION, {}, True),
    "Azure with an application that loses": (AZURE, APPLICATION, {AZURE_KEY: "servers"}, False),
}


@pytest.mark.parametrize(("uri", "options", "site", "is_allowed"), MOUNTS.values(), ids=MOUNTS)
async def test_which_mounts_need_a_superuser(
    uri: str, options: dict[str, str], site: dict[str, str], is_allowed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only the plan is made, so no storage is contacted."""
    for name in [name for name in os.environ if name.startswith("AZURE_")]:
        monkeypatch.delenv(name)
    async with Disk(**SITE, **site).master() as cluster:
        await cluster.mkdir("/open", mode=0o777)
        request = MountRequest("/open/m", uri, properties=options)
        with cluster.master.file_system.view("root") as context:
            assert mount.plan(context, request)
        with cluster.master.file_system.view("eve") as context:
            if is_allowed:
                assert mount.plan(context, request)
            else:
                with pytest.raises(AlluxioError, match="user=eve is not a superuser"):
                    mount.plan(context, request)


async def may_mount(cluster: Harness) -> bool:
    """Return whether an ordinary user can mount a storage that the servers access as themselves."""
    name, storage = new_storage()
    await storage.make_directory("/top")
    storage.calls.clear()
    await cluster.mkdir("/open", mode=0o777, allowExists=True)
    try:
        await cluster.mount(f"/open/{name}", f"mem://{name}/top", user="eve")
    except AlluxioError as error:
        if "is not a superuser" not in str(error):
            raise
        assert storage.calls == [], "the answer of the storage would show what exists there"
        return False
    return True


async def upgraded(**properties: str) -> Disk:
    """Return a disk whose root has no attributes, as older versions create it."""
    disk = Disk(**properties)
    async with disk.master() as cluster:

        def strip(batch: Batch) -> None:
            xattr = batch.tx.get(INODES, 0).xattr or {"none": b""}
            batch.emit(UpdateInodeEntry(id=0, xattr=xattr, xattr_update_strategy=XAttrStrategy.DELETE_KEYS))

        await cluster.master.pipeline.submit(strip)
    return disk


async def test_a_new_cluster_keeps_the_rule_through_restarts_and_changes_of_its_root() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        assert not await may_mount(cluster)
        assert dict((await cluster.status("/")).xattr) == {}
        await cluster.set("/", xattr={"user.a": b"1"}, xattrUpdateStrategy=XAttrStrategy.TRUNCATE)
        with disk.store.read() as view:
            (own,) = view.get(INODES, 0).xattr.keys() - {"user.a", STORED_AT}
            assert any(own in (getattr(entry, "xattr", None) or ()) for entry in backup.entries_of(view))
        with pytest.raises(InvalidArgument, match="reserved"):
            await cluster.set("/", xattr={own: b""}, xattrUpdateStrategy=XAttrStrategy.DELETE_KEYS)
    async with disk.master() as cluster:
        assert not await may_mount(cluster)
    disk.check()


@pytest.mark.parametrize(
    ("is_new", "value", "is_allowed"),
    [(False, None, False), (False, "true", False), (False, "false", True), (True, "false", True)],
)
async def test_only_the_property_lets_every_user_mount(is_new: bool, value: str | None, is_allowed: bool) -> None:
    """In a migrated namespace, any user could read every bucket that the servers' credentials open."""
    properties = {} if value is None else {REQUIRED: value}
    disk = Disk(**properties) if is_new else await upgraded(**properties)
    async with disk.master() as cluster:
        assert await may_mount(cluster) == is_allowed


async def test_new_options_and_a_remount_are_checked() -> None:
    """An ordinary user could make a superuser's mount writable, share it, or send its requests to another host."""
    async with Disk().master() as cluster:
        await cluster.mkdir("/open", mode=0o777)
        await cluster.new_mount("/open/m", readOnly=True)
        uri = (await cluster.status("/open/m")).ufsPath
        update = messages.UpdateMountPRequest(alluxioPath="/open/m", options=messages.MountPOptions(shared=True))
        with pytest.raises(AccessDenied, match="is not a superuser"):
            await cluster.call("update_mount", update, "eve")
        with pytest.raises(AlluxioError, match="is not a superuser"):
            await cluster.mount("/open/m", uri, user="eve", remount=True)
        await cluster.call("update_mount", update)


@pytest.mark.parametrize(
    ("site", "is_allowed"),
    [({}, False), ({REQUIRED: "true"}, False), ({USER_BUCKETS: "true"}, True), ({REQUIRED: "false"}, True)],
)
async def test_in_secure_mode_users_choose_no_endpoint(site: dict[str, str], is_allowed: bool) -> None:
    """The servers would send requests into their own network for any user. Only the plan is made here."""
    async with Disk(**{SECURE: "true"}, **site).master() as cluster:
        await cluster.mkdir("/open", mode=0o777)
        request = MountRequest("/open/m", "s3://bucket/", properties=S3_KEYS)
        with cluster.master.file_system.view("root") as context:
            assert mount.plan(context, request)
        with cluster.master.file_system.view("eve") as context:
            if is_allowed:
                assert mount.plan(context, request)
            else:
                with pytest.raises(AccessDenied, match=USER_BUCKETS):
                    mount.plan(context, request)
