"""What keeps a recovered shared cache single, and its settings common; `test_sharing_events.py` runs whole hosts."""

from __future__ import annotations

import contextlib
import stat
from collections.abc import AsyncIterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio import conf
from pyalluxio.client.context import Context
from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import masters_in
from pyalluxio.errors import AccessDenied, InvalidArgument, RemovedFromQuorum
from pyalluxio.ids import Index, Term
from pyalluxio.journal.backup import Summary
from pyalluxio.journal.disk.disk import configuration_entry
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.journal.disk.meta_file import MetaFiles
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.ops import cache_settings
from pyalluxio.master.state.backup import entries_of
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES
from pyalluxio.processes import local_cluster
from pyalluxio.processes.master.recovery_service import SERVICE, OwnRecovery, RecoveryService
from pyalluxio.processes.setup import node_certificate
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.share import host_certificate, live_settings, settings
from pyalluxio.processes.share.authority_file import AuthorityFile
from pyalluxio.processes.share.recovery_record import RecoveryRecord
from pyalluxio.processes.up import recovery
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.raft.messages import Configuration, LogPosition, Peer
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen.recovery_pb2 import Quorum
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.options import server_options
from pyalluxio.wire.server.server import Server
from tests.support.master.master_harness import OWNER, Disk
from tests.support.waiting import until
from tests.support.worker.reporting import in_background

SIGNER = Authority.new()
SAVED = AuthorityFile("cluster", SIGNER.pem, SIGNER.key_pem, ["h1:19998"], 19200, False, {})


@dataclass
class Host:
    """The record, the certificate and the port of one host. `members` is what its journal has."""

    folder: Path
    configuration: conf.Configuration
    address: str = ""
    members: list[str] = field(default_factory=list)
    failures: list[BaseException] = field(default_factory=list)

    def start(self) -> OwnRecovery:
        return OwnRecovery(self.configuration, Tls.of(self.configuration))


@contextlib.asynccontextmanager
async def host(folder: Path, recovered_ms: int, role: str = "master", *, revokes: bool = False) -> AsyncIterator[Host]:
    """Serve as a leader. The journal has this host among its members."""
    tls, journal = folder / settings.TLS_FOLDER, folder / "journal"
    node_certificate.trust(tls, SIGNER.pem)
    node_certificate.install(tls, host_certificate.issue(SIGNER, node_certificate.request(tls), role, "127.0.0.1", "1"))
    format_journal(journal)
    alone = configuration_entry(LogPosition(Term(1), Index(1)), Configuration((Peer.at("127.0.0.1:1"),)))
    MetaFiles(JournalFolder(journal).current).write_configuration(alone)
    RecoveryRecord(recovered_ms).write(journal)
    own = {"alluxio.master.journal.folder": str(journal), "alluxio.master.hostname": "127.0.0.1"}
    own["alluxio.master.metastore.dir"] = str(folder / "metastore")
    properties = settings.Share(role, "127.0.0.1", "owner").client_properties(folder) | own
    found = Host(folder, conf.Configuration().with_overrides(properties))
    master: Any = SimpleNamespace(pipeline=SimpleNamespace(leads=True))
    service = RecoveryService(found.start(), master, lambda: found.members, lambda _: revokes, found.failures.append)
    options = server_options(found.configuration, "master", Tls.of_server(found.configuration, "127.0.0.1"))
    server = Server("127.0.0.1", 0, handlers_of(SERVICE, service, authenticated=False), options=options)
    await server.start()
    found.members.append(address := f"127.0.0.1:{server.port}")
    found.address = address
    try:
        yield found
    finally:
        await server.stop(0)


async def test_an_old_master_never_starts_again_once_it_has_met_the_new_leader(tmp_path: Path) -> None:
    """With another old one it would be a majority, and accept writes beside the recovered cache."""
    async with host(tmp_path / "old", 0) as old:
        async with host(tmp_path / "new", 5) as new:
            settings.write_masters(old.folder / settings.MASTERS_FILE, [old.address, new.address])
            with pytest.raises(RemovedFromQuorum, match="recovered without this master"):
                await old.start().check_before_start()
            assert not new.failures
        assert masters_in(str(old.folder / settings.MASTERS_FILE)) == [new.address]
        with pytest.raises(RemovedFromQuorum):
            await old.start().check_before_start()


@pytest.mark.parametrize(
    ("role", "is_revoked", "stops"), [("master", False, True), ("master", True, False), ("worker", False, False)]
)
async def test_only_a_master_stops_an_old_one(tmp_path: Path, role: str, is_revoked: bool, stops: bool) -> None:
    """An old quorum does not know a restored master's address, and a worker must not be able to end a cache."""
    async with host(tmp_path / "old", 0, revokes=is_revoked) as old, host(tmp_path / "new", 5, role) as new:
        await new.start().compare(
            [old.address], Quorum(recovered_ms=5, is_leader=True, masters=[new.address]), lambda _: False
        )
        assert bool(old.failures) == stops
        if not stops:
            await (own := old.start()).compare([new.address], Quorum(), lambda serial: is_revoked and serial == "1")
            assert own.record == RecoveryRecord()


async def test_a_revoked_master_does_not_keep_a_member_from_starting(tmp_path: Path) -> None:
    """The member's list may be older than the removal, and the revoked one has forced a quorum of its own since."""
    async with host(tmp_path / "member", 0) as member, host(tmp_path / "revoked", 5) as revoked:
        settings.write_masters(member.folder / settings.MASTERS_FILE, [member.address, revoked.address])
        (state := DurableState(member.folder / "metastore", 1 << 20)).open()
        tx = state.store.begin()
        tx.put(REVOKED_CERTIFICATES, "1", 1)
        tx.commit()
        state.close()
        await (own := member.start()).check_before_start()
        assert own.record == RecoveryRecord()


def test_only_a_later_recovery_without_a_member_replaces_it() -> None:
    """A wrong verdict would stop the masters of a healthy cache."""
    own, later = RecoveryRecord(5), RecoveryRecord(9, ("lost:1",))
    assert own.after_hearing(later, ["new:1"], "own:1").replaced_by == ("new:1",)
    assert own.after_hearing(later, ["new:1", "own:1"], "own:1") == later
    assert own.after_hearing(later, ["new:1"], None) == later
    for other in (own, RecoveryRecord(4)):
        assert own.after_hearing(other, ["new:1"], "own:1") == own
    assert later.after_recovery(1, ["other:1"]) == RecoveryRecord(10, ("lost:1", "other:1"))


def test_the_authority_is_private_and_overwrites_nothing_else(tmp_path: Path) -> None:
    """It may be the only copy of another cache's key."""
    for _ in range(2):
        SAVED.write(file := tmp_path / "lake.authority")
    assert (AuthorityFile.read(file), stat.S_IMODE(file.stat().st_mode)) == (SAVED, 0o600)
    with pytest.raises(InvalidArgument, match="another cache"):
        replace(SAVED, certificate="other").write(file)
    file.write_text(file.read_text()[:-40])
    with pytest.raises(InvalidArgument, match="damaged") as refusal:
        SAVED.write(file)
    assert "PRIVATE" not in f"{refusal.value}{SAVED}"


def test_a_backup_of_another_cache_or_with_folders_is_refused() -> None:
    """Workers would refuse the other cluster, and a folder would be one of each host's own disk."""
    recovery.check_backup(Summary(cluster_id="cluster", root_owner="ann", mount_uris=["s3://lake/"]), SAVED)
    with pytest.raises(InvalidArgument, match="same cache"):
        recovery.check_backup(Summary(cluster_id="other", root_owner="ann", mount_uris=["s3://lake/"]), SAVED)
    with pytest.raises(InvalidArgument, match="not from a shared cache"):
        recovery.check_backup(Summary(cluster_id="cluster", root_owner="ann", mount_uris=["/etc"]), SAVED)


def test_a_private_cache_takes_only_its_own_backups(tmp_path: Path) -> None:
    """Its workers would refuse the masters of an earlier cache in that folder, and it would no longer start."""
    cache = HostCache(tmp_path, print, cluster=local_cluster.make(tmp_path, 1, 1, {}, lambda moved: None))
    cache.existing.write()
    (blocks := tmp_path / "worker1/tier/alluxioworker").mkdir(parents=True)
    (blocks / ".worker").write_text('{"workerId": 1, "clusterId": "cluster", "directories": {}}')
    own = [str(cache.uploads), "s3://lake/"]
    recovery.check_private_backup(cache, Summary(cluster_id="cluster", mount_uris=own), None)
    for cluster_id, uris, saved in (("earlier", own, None), ("cluster", ["s3://lake/"], None), ("cluster", own, SAVED)):
        with pytest.raises(InvalidArgument, match="only its own backups"):
            recovery.check_private_backup(cache, Summary(cluster_id=cluster_id, mount_uris=uris), saved)


async def test_the_settings_are_journaled_and_in_backups() -> None:
    disk = Disk()
    async with disk.master() as running:
        write = running.master.file_system.write
        await write(OWNER, lambda context: cache_settings.change(context, {"alluxio.a": "1", "alluxio.b": "2"}))
        await write(OWNER, lambda context: cache_settings.change(context, {"alluxio.b": ""}))
        with pytest.raises(AccessDenied):
            await write("eve", lambda context: cache_settings.change(context, {"alluxio.a": "3"}))
    disk.check()
    with disk.store.read() as tx:
        assert cache_settings.read(tx) == {"alluxio.a": "1", "alluxio.b": ""}
        assert "alluxio.a" in str(list(entries_of(tx)))


def test_a_new_program_gets_the_settings_that_its_host_has_not_adopted(tmp_path: Path) -> None:
    """One that the host has adopted may have been changed there on purpose."""
    write, read = "alluxio.user.file.writetype.default", "alluxio.user.file.readtype.default"
    own = {"alluxio.master.rpc.addresses.file": "masters", write: "CACHE_THROUGH", read: "CACHE"}
    file = Path(up_cluster.file_in(up_cluster.state_folder({}, str(tmp_path))))
    file.parent.mkdir(parents=True)
    file.write_text(up_cluster.Announcement(str(tmp_path), own).text())
    settings.write_settings(tmp_path, up_cluster.CACHE_SETTINGS, {write: "THROUGH", read: "NO_CACHE"})
    settings.write_settings(tmp_path, up_cluster.ADOPTED_SETTINGS, {read: "NO_CACHE"})
    found = up_cluster.settings({}, str(tmp_path))
    assert (found[write].value, found[read].value) == ("THROUGH", "CACHE")


async def test_a_running_mount_follows_the_settings_that_its_user_has_not_fixed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It would write with the old type until its job ends. It must not return to that when `up` adopts the new one."""
    monkeypatch.setattr(live_settings, "INTERVAL_S", 0.01)
    write, read = "alluxio.user.file.writetype.default", "alluxio.user.file.readtype.default"
    own = {"alluxio.master.rpc.addresses.file": str(tmp_path / settings.MASTERS_FILE), write: "ASYNC_THROUGH"}
    (tmp_path / "up.json").touch()
    site, changes = "conf/alluxio-site.properties", list[Any]()
    settings.write_settings(tmp_path, site, own)
    of_mount = conf.load("fuse", overrides={read: "CACHE"}, environ={"ALLUXIO_CONF_DIR": str(tmp_path / "conf")})
    async with in_background(live_settings.follow(of_mount, changes.append, is_started_by_user=True)):
        settings.write_settings(tmp_path, up_cluster.CACHE_SETTINGS, of_cache := {write: "THROUGH", read: "NO_CACHE"})
        await until(lambda: changes)
        settings.write_settings(tmp_path, site, own | of_cache)
        settings.write_settings(tmp_path, up_cluster.ADOPTED_SETTINGS, of_cache)
        settings.write_settings(tmp_path, site, own | {write: "CACHE_THROUGH"})  # for this host only
        await until(lambda: len(changes) > 1)
    assert changes == [{write: "THROUGH"}, {write: "CACHE_THROUGH"}]


async def test_a_mount_keeps_the_write_type_of_its_users_own_file(tmp_path: Path) -> None:
    """Files that the user wants in the bucket would silently stay in the cache."""
    write, read = "alluxio.user.file.writetype.default", "alluxio.user.file.readtype.default"
    up, changes = tmp_path / "up", list[Any]()
    of_cache = {"alluxio.master.rpc.addresses.file": str(up / settings.MASTERS_FILE), write: "MUST_CACHE"}
    settings.write_settings(up, "conf/alluxio-site.properties", of_cache | {read: "NO_CACHE"})
    (up / "up.json").touch()
    announcement = up_cluster.Announcement(str(up), of_cache | {read: "CACHE"})
    settings.write_settings(tmp_path, "conf/alluxio-site.properties", {write: "THROUGH"})
    (tmp_path / "pyalluxio").mkdir()
    Path(up_cluster.file_in(str(tmp_path / "pyalluxio"))).write_text(announcement.text())
    variables = {"XDG_STATE_HOME": str(tmp_path), "HOME": str(tmp_path), "ALLUXIO_HOME": str(tmp_path)}
    of_mount = conf.load("fuse", environ=variables)
    assert of_mount.text(write) == "THROUGH"
    async with in_background(live_settings.follow(of_mount, changes.append, is_started_by_user=True)):
        await until(lambda: changes)
    assert changes == [{read: "NO_CACHE"}]


async def test_a_folders_write_type_wins_over_a_changed_one_of_the_cache() -> None:
    """Running mounts would keep checkpoints only in the cache, although their folder is to be written through."""
    write = "alluxio.user.file.writetype.default"
    given = conf.Configuration().with_options({write: "ASYNC_THROUGH"})
    master: Any = SimpleNamespace()
    context = Context(master, ChannelOptions(), given.with_path_defaults({"/models": {write: "CACHE_THROUGH"}}))
    context.override({write: "MUST_CACHE"})
    assert [context.defaults_at(path).write_type for path in ("/models/a", "/a")] == ["CACHE_THROUGH", "MUST_CACHE"]


def test_the_page_cache_of_java_clients_stays_on_its_host() -> None:
    """Other hosts got its size without its folder, and would fill their /tmp."""
    given = {"enabled": "true", "size": "500GB", "dirs": "/nvme/pages"}
    assert settings.passed_on({f"alluxio.user.client.cache.{key}": given[key] for key in given}, "worker") == {}
