"""Folders that each host has for itself, as the root after the installation guide: the defaults lose no file there."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import UpdateInodeEntry
from pyalluxio.master.cluster import unshared_folders
from pyalluxio.master.cluster.unshared_root import WRITE_TYPE
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY
from pyalluxio.master.namespace.storage.under_storages import OWNER_FAILURE_KEY
from pyalluxio.master.namespace.storage.under_storages import ROOT_KEY as KEY
from pyalluxio.master.rpc.configuration_service import MetaMasterConfigurationService
from pyalluxio.ufs.local import host_mounts, known_folder
from pyalluxio.ufs.local.host_mounts import HostMount
from pyalluxio.wire.auth.sasl import ANONYMOUS
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from tests.support.configuration import ImaginedMachine, conf_of
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness
from tests.support.waiting import until

HOUR_MS = 3_600_000
THREE_HOSTS = {"alluxio.master.embedded.journal.addresses": "localhost:19200,h2:19200,h3:19200"}


class Hosts:
    """Masters with one journal. The root's path leads to the folder of the host that leads, or to a shared one."""

    def __init__(self, top: Path) -> None:
        self.root = top / "work/underFSStorage"
        self.root.mkdir(parents=True)
        self.mounts = {"/": "ext4"}
        self.disk = Disk(**{"alluxio.work.dir": str(self.root.parent), KEY: ""})
        del self.disk.properties[KEY]
        self._top = top
        self._current = "h1"

    def switch_to(self, host: str) -> None:
        self.root.rename(self._top / self._current)
        (self._top / host).mkdir(exist_ok=True)
        (self._top / host).rename(self.root)
        self._current = host

    def mount_of(self, path: str) -> HostMount:
        point = max((point for point in self.mounts if path.startswith(point)), key=len)
        return HostMount(point, self.mounts[point])

    @asynccontextmanager
    async def leader(self, *running_workers: str) -> AsyncIterator[Harness]:
        """Run a master as its process does. `disk.master()` is one that records nothing, like those of 0.6."""
        async with self.disk.master(leads=False) as leader:
            await leader.master.unshared_root.start()
            leader.master.prepare_with(leader.master.unshared_root.before_serving)
            for host in running_workers:
                await leader.master.unshared_root.note_worker(host)
            leader.journal.lead()
            await until(lambda: leader.master.is_serving)
            yield leader

    async def store(self, leader: Harness, name: str) -> None:
        await leader.create(f"/{name}", write_type=CACHE_THROUGH)
        (self.root / name).write_bytes(b"12345")
        await leader.complete(f"/{name}", ufsLength=5)


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Hosts:
    hosts = Hosts(tmp_path)
    monkeypatch.setattr(known_folder, "mount_of", hosts.mount_of)
    monkeypatch.setattr(host_mounts, "mount_points", lambda: hosts.mounts)
    monkeypatch.setattr(known_folder, "is_mount_point", lambda path: path in hosts.mounts)
    monkeypatch.setattr(ImaginedMachine, "is_local", lambda machine, host: host == "localhost")
    return hosts


async def names_later(leader: Harness) -> list[str]:
    leader.clock.ms += HOUR_MS
    return await leader.names("/")


def service_of(leader: Harness) -> MetaMasterConfigurationService:
    master = leader.master
    return MetaMasterConfigurationService(
        master.configuration, master.path_configuration, other_defaults=master.unshared_root.client_defaults
    )


async def write_type(service: MetaMasterConfigurationService) -> str:
    """Return the default of official clients, and that of Python clients if it is another one."""
    reply = await service.get_configuration(pb.GetConfigurationPOptions(), Call(ANONYMOUS))
    sent = next(each for each in reply.clusterConfigs if each.name == WRITE_TYPE)
    of_python = conf_of().with_cluster_defaults([(sent.name, sent.value, sent.source)]).enum(WRITE_TYPE)
    return of_python if of_python == sent.value else f"official {sent.value}, Python {of_python}"


@pytest.mark.parametrize("is_named", [False, True])
@pytest.mark.parametrize("is_upgrade", [False, True])
async def test_a_new_leader_keeps_the_files_of_other_hosts(hosts: Hosts, is_named: bool, is_upgrade: bool) -> None:
    """It would find none of them in its own folder, and drop them with their cached blocks."""
    hosts.disk.properties |= THREE_HOSTS | ({KEY: str(hosts.root)} if is_named else {})
    async with hosts.disk.master() if is_upgrade else hosts.leader() as leader:
        await hosts.store(leader, "first")
    hosts.switch_to("h2")
    async with hosts.leader() as leader:
        await hosts.store(leader, "second")
        assert await names_later(leader) == ["/first", "/second"]
    hosts.switch_to("h1")
    del hosts.disk.properties["alluxio.master.embedded.journal.addresses"]
    async with hosts.leader() as leader:
        assert await names_later(leader) == ["/first", "/second"]
        assert KEY in str(leader.master.unshared_root.problem())
        assert await write_type(service_of(leader)) == ("CACHE_THROUGH" if is_named else "ASYNC_THROUGH")
    hosts.disk.check()


@pytest.mark.parametrize("layout", ["one host", "NFS", "a mount at the default path", "a named folder"])
async def test_a_root_that_all_hosts_have_gets_both_defaults(hosts: Hosts, layout: str) -> None:
    """A false alarm would cost such a cluster its closed files at a power cut, and the changes of other programs."""
    hosts.disk.properties |= {} if layout == "one host" else THREE_HOSTS
    hosts.disk.properties |= {KEY: str(hosts.root)} if layout == "a named folder" else {}
    hosts.mounts |= {str(hosts.root.parent): "nfs4"} if layout == "NFS" else {}
    hosts.mounts |= {str(hosts.root): "ext4"} if layout == "a mount at the default path" else {}
    async with hosts.leader() as leader:
        await hosts.store(leader, "erased")
        await leader.master.unshared_root.note_worker("localhost" if layout == "one host" else "w1")
    async with hosts.leader() as leader:
        assert await leader.names("/") == ["/erased"]
        (hosts.root / "erased").rename(hosts.root / "added")
        assert await names_later(leader) == ["/added"]
        assert leader.master.unshared_root.problem() is None
        assert await write_type(service_of(leader)) == "CACHE_THROUGH"


async def test_a_missing_mount_does_not_weaken_the_write_type(hosts: Hosts) -> None:
    hosts.disk.properties |= THREE_HOSTS
    hosts.mounts[str(hosts.root)] = "nfs4"
    async with hosts.leader() as leader:
        await hosts.store(leader, "f")
    hosts.switch_to("h2")
    del hosts.mounts[str(hosts.root)]
    async with hosts.leader() as leader:
        assert await write_type(service_of(leader)) == "CACHE_THROUGH"
        assert leader.master.unshared_root.problem() is None


async def test_a_later_worker_can_take_writes_until_a_storage_is_named(hosts: Hosts) -> None:
    """It lacks the folder, so each write through it would fail. But writes to a mounted storage must be safe."""
    async with hosts.leader() as leader:
        service = service_of(leader)
        assert await write_type(service) == "CACHE_THROUGH"
        await leader.master.unshared_root.note_worker("w1")
        assert await write_type(service) == "ASYNC_THROUGH"
    async with hosts.leader() as leader:  # before its workers are back
        service = service_of(leader)
        assert await write_type(service) == "ASYNC_THROUGH"
        assert "can be lost" in str(leader.master.unshared_root.problem())
        await leader.new_mount("/lake")
        assert await write_type(service) == "CACHE_THROUGH"
        await leader.unmount("/lake")
    hosts.disk.properties[WRITE_TYPE] = "THROUGH"
    async with hosts.leader() as leader:
        assert await write_type(service_of(leader)) == "THROUGH"


async def test_workers_that_run_while_their_master_is_upgraded_count(hosts: Hosts) -> None:
    """They keep their ids, and introduce themselves before it leads."""
    async with hosts.disk.master() as leader:
        await hosts.store(leader, "f")
    async with hosts.leader("w1") as leader:
        assert await write_type(service_of(leader)) == "ASYNC_THROUGH"


async def test_python_clients_write_through_the_worker_beside_the_master(hosts: Hosts) -> None:
    """Adding a worker to a cluster of one host must not put their files at risk."""
    async with hosts.leader() as leader:
        service = service_of(leader)
        hashes = set()
        for host in ("localhost", "w1"):
            await leader.master.unshared_root.note_worker(host)
            hashes.add((await service.get_config_hash(pb.GetConfigHashPOptions(), Call(ANONYMOUS))).clusterConfigHash)
        assert await write_type(service) == "official ASYNC_THROUGH, Python CACHE_THROUGH"
        assert len(hashes) == 2, "official clients load the defaults again"


@pytest.mark.parametrize("is_moved", [False, True])
async def test_the_advice_ends_the_problem(hosts: Hosts, tmp_path: Path, is_moved: bool) -> None:
    hosts.disk.properties |= THREE_HOSTS
    async with hosts.leader() as leader:
        await hosts.store(leader, "f")
        assert CHECK_KEY in str(leader.master.unshared_root.problem())
    if is_moved:
        hosts.root = hosts.root.rename(tmp_path / "nfs")
        hosts.mounts[str(hosts.root)] = "nfs4"
    hosts.disk.properties[KEY] = str(hosts.root)
    for is_checked in ("true",) if is_moved else ("false", "true"):
        hosts.disk.properties[CHECK_KEY] = is_checked
        async with hosts.leader() as leader:
            assert leader.master.unshared_root.problem() is None
            assert await write_type(service_of(leader)) == "CACHE_THROUGH"
            (hosts.root / is_checked).touch()
            assert {"/f", f"/{is_checked}"} <= set(await names_later(leader))


async def test_a_file_that_an_official_worker_stored_on_its_own_host_stays(hosts: Hosts) -> None:
    """Official masters complete it without a fingerprint. It comes with their journal or backup."""
    async with hosts.leader() as leader:
        for name in ("elsewhere", "erased"):
            await hosts.store(leader, name)
        entry = UpdateInodeEntry(id=(await leader.status("/elsewhere")).fileId, ufs_fingerprint="")
        await leader.master.pipeline.submit(lambda batch: batch.emit(entry))
        for name in ("elsewhere", "erased"):
            (hosts.root / name).unlink()
        assert await names_later(leader) == ["/elsewhere"]
        leader.clock.ms += HOUR_MS
        assert await leader.exists("/elsewhere")


@pytest.fixture
def attached(hosts: Hosts, tmp_path: Path) -> Path:
    """A folder on the disk of the first of three masters, whose root is shared."""
    hosts.disk.properties |= THREE_HOSTS
    hosts.mounts[str(hosts.root)] = "nfs4"
    (tmp_path / "disk/data").mkdir(parents=True)
    return tmp_path / "disk/data"


async def store_in(leader: Harness, folder: Path, name: str) -> None:
    await leader.create(f"/data/{name}", write_type=CACHE_THROUGH)
    (folder / name).write_bytes(b"12345")
    await leader.complete(f"/data/{name}", ufsLength=5)


@pytest.mark.parametrize("case", ["at /", "on a disk", "only the second is on a disk", "missing", "upgrade"])
async def test_a_new_leader_keeps_the_files_of_an_attached_folder(hosts: Hosts, attached: Path, case: str) -> None:
    """A minute after the fail-over, it dropped them with their cached blocks."""
    disk = {str(attached.parent): "xfs"}
    hosts.mounts |= disk if case == "on a disk" else {}
    async with hosts.disk.master() if case == "upgrade" else hosts.leader() as leader:
        await leader.mount("/data", str(attached))
        await store_in(leader, attached, "first")
    attached.rename(attached.with_name("of-h1"))
    hosts.mounts |= disk if case == "only the second is on a disk" else {}
    if case == "missing":
        async with hosts.leader() as leader:
            leader.clock.ms += HOUR_MS
            with pytest.raises(AlluxioError, match="make the folder"):
                await leader.names("/data")
    attached.mkdir()
    for _ in range(2):
        async with hosts.leader() as leader:
            leader.clock.ms += HOUR_MS
            assert await leader.names("/data") == ["/data/first"]
            assert await leader.exists("/data/first")
            assert str(attached) in str(leader.master.unshared_root.folders.problem())
            assert leader.master.unshared_root.problem() is None
    hosts.disk.check()


def refuse(*arguments: object) -> None:
    raise OSError(errno.ENOTSUP, "no extended attributes")


@pytest.mark.parametrize("case", ["marks", "no marks", "upgrade"])
@pytest.mark.parametrize("path", ["/", "/data"])
async def test_disks_with_equal_inode_numbers_are_told_apart(
    hosts: Hosts, attached: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str, case: str
) -> None:
    """The top of each ext4 disk is inode 2, so a new leader took its empty disk for the storage, and dropped all."""
    hosts.mounts[str(attached)] = "ext4"
    hosts.disk.properties |= {KEY: str(attached)} if path == "/" else {}
    file = f"{path.rstrip('/')}/first"
    if case == "no marks":
        monkeypatch.setattr(os, "setxattr", refuse)
    async with hosts.disk.master() if case == "upgrade" else hosts.leader() as leader:
        if path != "/":
            await leader.mount(path, str(attached))
        await leader.create(file, write_type=CACHE_THROUGH)
        (attached / "first").write_bytes(b"12345")
        await leader.complete(file, ufsLength=5)
    (attached / "first").rename(tmp_path / "of-h1")
    for name in os.listxattr(attached):
        os.removexattr(attached, name)
    monkeypatch.setattr(socket, "gethostname", lambda: "h2")
    for _ in range(2):
        async with hosts.leader() as leader:
            leader.clock.ms += HOUR_MS
            assert await leader.names(path) == [file]
            root = leader.master.unshared_root
            assert str(attached) in str(root.problem() if path == "/" else root.folders.problem())
    for is_checked in ("false", "true"):
        hosts.disk.properties[CHECK_KEY] = is_checked
        async with hosts.leader() as leader:
            root = leader.master.unshared_root
            assert (root.problem(), root.folders.problem()) == (None, None)
    hosts.disk.check()


@pytest.mark.parametrize("case", ["the same disk", "NFS", "read-only", "one host", "the advice"])
async def test_other_attached_folders_keep_their_maximum_age(
    hosts: Hosts, attached: Path, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    """After a false alarm, the changes of other programs would never appear."""
    hosts.mounts |= {str(attached): "nfs4"} if case == "NFS" else {}
    if case == "one host":
        del hosts.disk.properties["alluxio.master.embedded.journal.addresses"]
    (attached / "erased").touch()
    async with hosts.leader() as leader:
        await leader.mount("/data", str(attached), readOnly=case == "read-only")
        assert await leader.names("/data") == ["/data/erased"]
    if case != "the same disk":
        attached.rename(attached.with_name("before"))
        attached.mkdir()
    (attached / "erased").unlink(missing_ok=True)
    monkeypatch.setattr(socket, "gethostname", lambda: "h2")  # containers share a volume under different names
    if case == "the advice":
        async with hosts.leader() as leader:
            assert CHECK_KEY in str(leader.master.unshared_root.folders.problem())
    for is_checked in ("false", "true") if case == "the advice" else ("true",):
        hosts.disk.properties[CHECK_KEY] = is_checked
        (attached / "added").touch()
        async with hosts.leader() as leader:
            leader.clock.ms += HOUR_MS
            assert await leader.names("/data") == ["/data/added"]
            assert leader.master.unshared_root.folders.problem() is None


async def test_a_fail_over_asks_no_network_file_system(
    hosts: Hosts, attached: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its server may be the host that has just failed, and no storage would be served until that is back."""
    (tmp_path / "link").symlink_to("disk")
    hosts.mounts[str(attached.parent)] = "nfs4"
    async with hosts.leader() as leader:
        await leader.mount("/data", str(tmp_path / "link/data"))
    asked: list[str] = []
    monkeypatch.setattr(unshared_folders, "look_at", asked.append)
    async with hosts.leader():
        assert asked == []


async def test_a_file_on_the_own_disk_of_a_worker_is_refused_with_that_reason(hosts: Hosts) -> None:
    """Each write failed with the claim that another writer had replaced the file."""
    async with hosts.leader() as leader:
        await leader.create("/f", write_type=CACHE_THROUGH)
        with pytest.raises(AlluxioError, match=f"a folder of its own.*{KEY}"):
            await leader.complete("/f", ufsLength=5)


async def test_an_owner_without_an_account_is_kept_in_the_default_folder(hosts: Hosts, attached: Path) -> None:
    """`fs mkdir` and `fs chown alluxio-proxy`, as in the manual, failed once new directories were written through."""
    async with hosts.leader() as leader:
        await leader.mount("/named", str(attached))
        (allowing := attached.with_name("allowing")).mkdir()
        await leader.mount("/allowing", str(allowing), properties={OWNER_FAILURE_KEY: "true"})
        for path in ("/d", "/allowing/d"):
            await leader.mkdir(path, write_type=CACHE_THROUGH)
            await leader.set(path, owner="no-account", mode=0o700)
        await leader.mkdir("/named/d", write_type=CACHE_THROUGH)
        with pytest.raises(AlluxioError, match=f"does not know.*no-account.*{OWNER_FAILURE_KEY}"):
            await leader.set("/named/d", owner="no-account")
        leader.clock.ms += HOUR_MS
        assert [(await leader.status(path)).owner for path in ("/d", "/allowing/d")] == ["no-account"] * 2
        assert [each.owner for each in await leader.infos("/") if each.name == "d"] == ["no-account"]
    assert (hosts.root / "d").stat().st_mode & 0o777 == 0o700
