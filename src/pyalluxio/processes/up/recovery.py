"""Recovers the cache of `up` on one master: from its own journal after a lost majority, or from a backup.

Both make a new quorum of one. Neither begins while another master answers, and both leave a record that stops the old
masters if they return (`share/recovery_record.py`). The authority stays the same, so workers and clients need nothing
new. A private cache has only one master, and is restored in its own folder. The caller holds the folder's lock, and
starts the host afterwards.
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from pyalluxio.client.admin.quorum import QuorumAdministration
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.leader import ClusterInfo, StandsBy, is_unreachable, version_probe
from pyalluxio.conf.addresses import masters_in, split
from pyalluxio.conf.up_cluster import CACHE_SETTINGS
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument, TlsRefused
from pyalluxio.journal.backup import Summary
from pyalluxio.journal.disk.format import format_journal, is_formatted, refuse_in_use
from pyalluxio.journal.quorum.forced_recovery import Plan
from pyalluxio.master.backup.restore import SOURCE
from pyalluxio.master.cluster import level_rise
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import proc, starting
from pyalluxio.processes.local_cluster import LocalCluster
from pyalluxio.processes.setup import force_quorum, node_certificate
from pyalluxio.processes.setup import format as formatting
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.setup.secure_files import AUTHORITY, CA_FILE, CA_KEY_FILE, write_file
from pyalluxio.processes.share import host_certificate, settings
from pyalluxio.processes.share.authority_file import AuthorityFile
from pyalluxio.processes.share.recovery_record import RecoveryRecord
from pyalluxio.processes.share.settings import MASTER, MASTERS_FILE, TLS_FOLDER, Share
from pyalluxio.processes.up import cache_settings, environment, host_cache, shared_cluster
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.ufs import registry

FORMER_JOURNAL, RESTORED_JOURNAL = "former-journal", "restored-journal"
ANSWER_TIMEOUT_S = 5.0
RESTORE_TIMEOUT_S = 4 * 3600.0
_IF_FOLDER_IS_LOST = "If a private cache has lost its folder, `alluxio up STORAGE` begins anew with the stored files."


def other_masters(cache: HostCache) -> list[str]:
    """Return the RPC addresses of the other masters that this host knows."""
    if cache.share is None:
        return []
    listed = RecoveryRecord.read(_journal(cache)).replaced_by or masters_in(str(cache.folder / MASTERS_FILE))
    return [each for each in listed if split(each)[0] != cache.share.host]


def prepare_to_rejoin(cache: HostCache) -> Path:
    """Make the stopped master a newcomer among the others that it knows; return the folder of its old journal."""
    if masters := RecoveryRecord.read(_journal(cache)).replaced_by:  # an old leader may have named its own since
        settings.write_masters(cache.folder / MASTERS_FILE, masters)
    return put_journal_aside(cache)


def put_journal_aside(cache: HostCache) -> Path:
    """Leave the stopped master without a journal, so that it joins as a new member; return the old one's folder.

    An empty journal would not do: two of those could elect each other. Only the last journal that was put aside stays.
    """
    home = _journal(cache).parent
    aside = home / FORMER_JOURNAL
    refuse_in_use(home / "journal")
    if is_formatted(home / "journal") and (aside / "journal").exists():
        shutil.rmtree(aside)
    aside.mkdir(parents=True, exist_ok=True)
    for name in ("metastore", "journal"):  # a store without its journal would be inconsistent
        if (aside / name).exists():
            shutil.rmtree(home / name, ignore_errors=True)  # of a master that never heard a leader
        elif (home / name).exists():
            (home / name).rename(aside / name)
    return aside


def _journal(cache: HostCache) -> Path:
    return cache.folder / cache.existing.masters[0].name / "journal"


def _require_silent(cluster: LocalCluster, masters: Sequence[str], otherwise: str) -> None:
    """Raise FailedPrecondition if a master of this cache answers at one of these addresses."""

    async def answering() -> list[str]:
        quorum = QuorumAdministration(masters, channel_options(shared_cluster.configuration_of(cluster)))
        try:
            view = await quorum.view()
        finally:
            await quorum.close()
        errors = view.errors.items()
        refusing = [each for each, error in errors if not (is_unreachable(error) or isinstance(error, TlsRefused))]
        return [*view.answers, *refusing]

    if masters and (alive := asyncio.run(answering())):
        hosts = ", ".join(split(each)[0] for each in alive)
        raise FailedPrecondition(f"Nothing was changed: a master of this cache still runs on {hosts}. {otherwise}")


# --- a lost majority


def force(cache: HostCache, agree: Callable[[Plan], None]) -> Plan:
    """Stop this host's master, and make it the only member. After a refusal it runs as before.

    agree  raises an error unless the user accepts the plan
    """
    cluster, master = cache.existing, cache.existing.masters[0]
    process, others = cluster.process_of(master), other_masters(cache)
    if was_running := process.running() is not None:
        if not shared_cluster.why_no_leader(cluster):
            raise FailedPrecondition("Nothing needs to be forced: the cache has a leader. `alluxio status` shows it.")
        otherwise = "If they stay without a majority, run `alluxio down --force` there, and then this command."
        _require_silent(cluster, others, otherwise)
    elif cache.has_moved:
        _require_silent(cluster, [master.address("rpc")], "This folder is a copy of that master's: run this there.")
    process.stop()
    try:
        conf = cluster.configuration_of(master)
        agree(plan := force_quorum.plan(conf))
        if cache.share is not None:  # first: a forced quorum without its record could not stop the old one
            members = [f"{split(each)[0]}:{master.ports['rpc']}" for each in plan.members if each != plan.own_address]
            _record(cache, _journal(cache), [*others, *members])
        force_quorum.force(conf, plan)
    except BaseException:
        if was_running:
            with starting.without_interruptions():
                process.start()
                if environment.digest(cache.salt) != cache.credentials:
                    cache.credentials = ""  # the servers differ now, so the next `up` renews all
                    cache.save()
        raise
    if cache.share is not None:
        settings.write_masters(cache.folder / MASTERS_FILE, [master.address("rpc")])
    return plan


def _record(cache: HostCache, journal: Path, left_out: Sequence[str]) -> None:
    RecoveryRecord.read(_journal(cache)).after_recovery(time.time_ns() // 1_000_000, left_out).write(journal)


# --- backups


def save_authority(cache: HostCache, file: Path) -> None:
    """Write what a restore on another host needs. Raises AlluxioError, as when this host's master does not run."""
    assert cache.share is not None
    master, signer = cache.existing.masters[0], _signer(cache)

    async def ask() -> ClusterInfo:
        probe = version_probe(channel_options(cache.client_configuration()), ANSWER_TIMEOUT_S)
        try:
            return await probe(master.address("rpc"))
        except StandsBy as standby:
            return standby.cluster
        finally:
            await probe.rest()

    cluster_id, masters = asyncio.run(ask())
    properties = settings.passed_on(cache.properties, MASTER)
    AuthorityFile(
        cluster_id, signer.pem, signer.key_pem, [*masters], master.ports["journal"], cache.share.shares_keys, properties
    ).write(file)


def _signer(cache: HostCache) -> Authority:
    folder = cache.folder / TLS_FOLDER / AUTHORITY
    if (signer := Authority.read(folder)) is None:
        raise FailedPrecondition(f"{folder} has no key: copy that folder from another master.")
    return signer


def check_backup(backup: Summary, saved: AuthorityFile | None) -> None:
    """Raise InvalidArgument unless a shared cache can start from this backup."""
    if saved is not None and saved.cluster_id != backup.cluster_id:
        raise InvalidArgument(
            f"The backup is from cluster {backup.cluster_id}, and the authority from {saved.cluster_id}: name two "
            "files of the same cache."
        )
    if any(map(registry.is_folder, backup.mount_uris)) or not (backup.root_owner and backup.mount_uris):
        raise InvalidArgument(
            "This backup is not from a shared cache, which mounts only buckets and HDFS. That of a private cache needs "
            f"the cache's folder, which --dir names. {_IF_FOLDER_IS_LOST} An installation by hand is restored with "
            "`alluxio process start --journal-backup-file`."
        )


def check_private_backup(cache: HostCache, backup: Summary, saved: AuthorityFile | None) -> None:
    """Raise InvalidArgument unless a backup is from this private cache. Its workers would refuse any other cluster."""
    cluster = cache.existing
    clusters = {
        one for each in cluster.workers for one in formatting.clusters_of_worker(cluster.configuration_of(each))
    }
    is_own = str(cache.uploads) in backup.mount_uris and clusters <= {backup.cluster_id}
    if saved is not None or not is_own:
        raise InvalidArgument(
            f"Nothing was changed: {cache.folder} is a private cache, which takes only its own backups, without "
            f"--authority. For a shared cache, name an empty folder with --dir. {_IF_FOLDER_IS_LOST}"
        )


def prepare_new_master(cache: HostCache, host: str, backup: Summary, saved: AuthorityFile | None) -> None:
    """Make an empty folder that of a master without a journal; without a saved authority, it gets a new one."""
    tls = cache.folder / TLS_FOLDER
    cache.folder.chmod(0o700)
    cache.save()
    cluster = local_cluster.make(cache.folder, 1, 1, {}, lambda moved: None)
    ports = cluster.masters[0].ports
    if saved is None:
        Authority.new().save(tls / AUTHORITY)
    else:
        write_file(tls / AUTHORITY / CA_FILE, saved.certificate.encode(), folder_mode=0o700)
        write_file(tls / AUTHORITY / CA_KEY_FILE, saved.key.encode(), mode=0o600)
        ports.update(rpc=split(saved.masters[0])[1], journal=saved.journal_port)
        settings.write_masters(cache.folder / MASTERS_FILE, saved.masters)
    cluster.overrides = host_cache.PROPERTIES | ({} if saved is None else saved.properties)
    cluster.formatted = True
    cluster.share = Share(MASTER, host, backup.root_owner, saved is not None and saved.shares_keys)
    cluster.write()
    cache.cluster = local_cluster.open_existing(cache.folder)
    node_certificate.trust(tls, _signer(cache).pem)
    _renew_certificate(cache, backup)


def _renew_certificate(cache: HostCache, backup: Summary) -> None:
    """Give this master the certificate that the restored cache expects at its address."""
    tls, host = cache.folder / TLS_FOLDER, cache.existing.masters[0].host
    serial = host_certificate.serial_of(MASTER, host, backup.revoked_serials.__contains__)
    certificate = host_certificate.issue(_signer(cache), node_certificate.request(tls), MASTER, host, serial)
    node_certificate.install(tls, certificate)


def require_restorable(cache: HostCache, saved: AuthorityFile | None) -> None:
    """Raise FailedPrecondition unless this is a stopped master of that authority, and no other master answers."""
    if cache.share is not None and cache.share.role != MASTER:
        raise FailedPrecondition(
            f"{cache.folder} is a {cache.share.role} of a shared cache: restore on a master or an empty host, or use "
            "--dir."
        )
    if saved is not None and saved.certificate != _signer(cache).pem:
        raise FailedPrecondition(f"{cache.folder} is a master of another cache: name an empty folder with --dir.")
    if cache.running():
        where = "" if cache.share is None else " on every master"
        raise FailedPrecondition(f"Nothing was changed: this host runs. First run `alluxio down`{where}.")
    otherwise = (
        "`alluxio journal force-quorum` there loses less than a backup. To restore anyway, first run `alluxio down "
        "--force` on every master."
    )
    _require_silent(cache.existing, other_masters(cache), otherwise)
    if cache.share is None:  # a single master does not listen on the journal's port
        address, ports = local_cluster.HOST, [cache.existing.masters[0].ports["rpc"]]
    else:
        address, ports = settings.ALL_ADDRESSES, shared_cluster.ports_of(cache.existing.masters)
    for port in ports:
        if not proc.is_free(address, port):
            raise FailedPrecondition(f"The master needs port {port}, which {proc.holder_of(port)} has: stop that.")


def restore(cache: HostCache, source: str, backup: Summary) -> None:
    """Give the stopped master a journal from a backup. Its own journal is only put aside when that is complete."""
    home = _journal(cache).parent
    new = home / RESTORED_JOURNAL
    shutil.rmtree(new, ignore_errors=True)
    format_journal(new / "journal")
    try:
        with _as_only_master(cache, new / "journal", backup):
            _fill(cache, source, new)
    except BaseException:
        with starting.without_interruptions():
            shutil.rmtree(new, ignore_errors=True)
        raise
    with starting.without_interruptions():
        if _journal(cache).exists():
            cache.report(f"The previous journal is now in {put_journal_aside(cache)}.")
        shutil.rmtree(home / "metastore", ignore_errors=True)
        for name in ("metastore", "journal"):
            (new / name).rename(home / name)
        new.rmdir()
        if cache.share is not None:
            _renew_certificate(cache, backup)
        cache.existing.write()
        cache.save()


@contextlib.contextmanager
def _as_only_master(cache: HostCache, journal: Path, backup: Summary) -> Iterator[None]:
    """Leave the other masters of a shared cache out of a new journal. If the block fails, they are listed again."""
    if cache.share is None:
        yield
        return
    masters_file = cache.folder / MASTERS_FILE
    known = masters_in(str(masters_file))
    _record(cache, journal, other_masters(cache))
    cache.share.user = backup.root_owner
    try:
        settings.write_masters(masters_file, [cache.existing.masters[0].address("rpc")])
        yield
    except BaseException:
        with starting.without_interruptions(), contextlib.suppress(AlluxioError):
            settings.write_masters(masters_file, known)
        raise


def _fill(cache: HostCache, source: str, folder: Path) -> None:
    """Run the master once, with its journal in another folder, until it serves the backup's namespace."""
    process = cache.existing.process_of(cache.existing.masters[0])
    process.overrides |= {
        SOURCE: source,
        "alluxio.master.journal.folder": str(folder / "journal"),
        "alluxio.master.metastore.dir": str(folder / "metastore"),
        # A backup has no feature level, and tokens need one. There is no older master to wait for.
        level_rise.DELAY: "0",
    }
    try:
        starting.start(process, [], [], RESTORE_TIMEOUT_S)
        shared_cluster.masters(cache.existing, host_cache.CALLS_TIMEOUT_S)
        cache.call(cache.read_storages)
        settings.write_settings(cache.folder, CACHE_SETTINGS, cache_settings.fetch(cache).whole)  # for the next `up`
    finally:
        with starting.without_interruptions():
            process.stop()
