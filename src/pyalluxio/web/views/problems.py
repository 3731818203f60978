"""Decides which problems a cluster has, and what to do about them.

`status`, `info doctor`, `process status`, the overview and the metric `alluxio_problem` all show this list
(`client/admin/problems.py`). To add a problem, put what it depends on into `MasterFacts`, and yield it from one of the
rules below or in `host_problems.py`, with a new kind; the alert rules then cover it. Its text appears on other hosts,
so it names servers by their addresses. `docs/reference/rules/watching.md` lists the kinds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pyalluxio.client.admin.problems import ERROR, NO_LEADER, NO_WORKERS, WARNING, Problem, merged
from pyalluxio.master.blocks.lost_file_watch import silent_workers
from pyalluxio.master.blocks.worker_facts import DirectorySpace
from pyalluxio.master.blocks.workers import Worker, WorkerState
from pyalluxio.master.metastore.journal_disk import JournalDisk, Space
from pyalluxio.master.namespace.storage.costly_writes import RECENT_S
from pyalluxio.master.ops.lost_files import KEPT_DAYS
from pyalluxio.master.rpc.calls_under_way import STUCK_S
from pyalluxio.master.sessions import leftovers
from pyalluxio.path import without_mark
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views import host_problems, words
from pyalluxio.web.views.quorum import QuorumView
from pyalluxio.web.views.words import named

FREE_PERCENT_MIN = "alluxio.master.journal.space.monitor.percent.free.threshold"
# A journal needs no more room on a larger disk. With this much free, only a percentage that the user has set warns.
AMPLE_BYTES = 10 << 30
SERVERS_MAX = 100
# A new leader normally serves within a second.
NOT_SERVING_MS = 10_000
# A cache or a disk is full when less than this share of it is left.
FULL_SHARE = 0.1


def problems(facts: MasterFacts, members: QuorumView) -> tuple[Problem, ...]:
    """Return the problems that this master sees, and those that the other masters have reported to it; errors first."""
    own = [*_of_this_master(facts, members), *_of_quorum(facts, members)]
    if facts.is_serving:
        own += [*host_problems.of_storages(facts), *_of_namespace(facts), *_of_space(facts), *_of_workers(facts)]
        own += [*host_problems.of_crashes(facts), *host_problems.of_unreached_masters(facts, members)]
        own += [*host_problems.of_versions(facts), *host_problems.of_settings(facts), *_of_work(facts)]
        own += [*_of_write_type(facts), *_of_links(facts), *host_problems.of_unreached_workers(facts)]
        own += _of_security(facts)
    own = [each._replace(servers=each.servers[:SERVERS_MAX] or (each.subject,) * bool(each.subject)) for each in own]
    return merged([*own, *facts.peer_reports.problems], has_leader=members.leader is not None)


def of_journal_disk(facts: MasterFacts) -> Iterator[Problem]:
    """Yield the problem with the disk of this master's journal, if there is one."""
    folder, disk = facts.conf.text("alluxio.master.journal.folder"), facts.journal_disk
    free = "" if disk is None else f"{words.size(disk.free_bytes)} ({disk.free_percent:g} %) free"
    fix = f"Free space on the disk of {folder}, but delete nothing in that folder"
    if facts.journal.is_disk_full:
        text = f"The disk of the journal of {facts.address} is full{f', with {free}' if free else ''}."
        fix = f"{fix}. The master then continues by itself."
        yield Problem("journal-disk-full", ERROR, text, fix, facts.address)
    elif disk is not None and _is_low(facts, disk):
        text = f"The disk of the journal of {facts.address} has {free}."
        yield Problem("journal-disk-low", WARNING, text, f"{fix}: masters cannot write on a full disk.", facts.address)


def _is_low(facts: MasterFacts, disk: JournalDisk | Space) -> bool:
    is_ample = disk.free_bytes >= AMPLE_BYTES and not facts.conf.is_set_by_user(FREE_PERCENT_MIN)
    return not is_ample and disk.free_percent < facts.conf.integer(FREE_PERCENT_MIN)


def _of_this_master(facts: MasterFacts, members: QuorumView) -> Iterator[Problem]:
    journal = facts.journal
    leads = members.leader is not None and members.leader.is_this
    leading_ms = facts.now_ms - (journal.leader_since_ms or facts.now_ms)
    if leads and not facts.is_serving and (journal.state_failure or leading_ms >= NOT_SERVING_MS):
        yield Problem(
            "leader-not-serving",
            ERROR,
            f"{facts.address} has led for {words.span(leading_ms)}, but refuses every call now.",
            "Free space on its disks." if journal.state_failure or journal.is_disk_full else "See its master.log.",
            facts.address,
        )
    yield from _of_metastore_disk(facts)
    yield from of_journal_disk(facts)
    yield from host_problems.of_certificates(facts, {facts.address: facts.certificates}, facts.address)


def _of_metastore_disk(facts: MasterFacts) -> Iterator[Problem]:
    disk = None if facts.journal_disk is None else facts.journal_disk.metastore
    free = "" if disk is None else f"{words.size(disk.free_bytes)} ({disk.free_percent:g} %) free"
    if why := facts.journal.state_failure or facts.journal.state_full:
        text = f"The disk of the metastore of {facts.address} is full or failing{f', with {free}' if free else ''}."
        if facts.is_serving:
            text += " Clients can read, but not write."
        yield Problem("metastore-disk-full", ERROR, text, why, facts.address)
    elif disk is not None and not disk.is_shared and _is_low(facts, disk):
        folder = facts.conf.text("alluxio.master.metastore.dir")
        text = f"The disk of the metastore of {facts.address} has {free}."
        fix = f"Free space on the disk of {folder}, but delete nothing in that folder."
        yield Problem("metastore-disk-low", WARNING, text, fix, facts.address)


def _start(facts: MasterFacts, role: str) -> str:
    """Return the command that starts a server on its host."""
    return "alluxio up" if facts.is_shared else f"alluxio process start {role}"


def _of_quorum(facts: MasterFacts, members: QuorumView) -> Iterator[Problem]:
    if members.leader is None:
        yield Problem(
            NO_LEADER,
            ERROR,
            f"No master leads, so nothing can be read or written. {members.reason.removeprefix('No leader: ')}".strip(),
            "A fail-over takes a second or two. If this persists, check the network between the masters, and start "
            f"those that do not run, each on its host: {_start(facts, 'master')}. A majority is needed. Only if its "
            "disks are gone for good, run `alluxio journal force-quorum` on a master that is left.",
        )
    silent = [member.address for member in members.members if member.is_silent]
    journals = [member.journal for member in members.members if member.is_silent]
    if silent:
        yield Problem(
            "silent-masters",
            WARNING,
            f"{named(silent)} {'does' if len(silent) == 1 else 'do'} not answer the leader.",
            f"Check there: alluxio status. To restart it: {_start(facts, 'master')}. If it runs, see that it "
            f"still has this address, and that no firewall blocks its journal at {named(journals)}.",
            servers=tuple(silent),
        )


def _of_workers(facts: MasterFacts) -> Iterator[Problem]:
    if facts.in_safe_mode:
        return
    restart = f"restart it on its host: {_start(facts, 'worker')}."
    if lost := facts.in_state(WorkerState.LOST):
        text = f"{named(_names(lost))} {'is' if len(lost) == 1 else 'are'} lost."
        fix = f"To get a worker back, {restart} Otherwise it is forgotten in time"
        if needed := _names(worker for worker in lost if worker.holds_only_copies):
            text += f" Some files have their only copy on {named(needed)}."
            fix += ", unless files need it"
        yield Problem("lost-workers", WARNING, text, f"{fix}.", link="/workers", servers=_names(lost))
    live = facts.in_state(WorkerState.LIVE)
    if silent := silent_workers(live, facts.now_ms, facts.conf):
        names = [f"{each.address.name} (for {words.span(facts.now_ms - each.last_contact_ms)})" for each in silent]
        text, fix = f"No heartbeat comes from {named(names)}.", f"If a worker does not run, {restart}"
        yield Problem("silent-workers", WARNING, text, fix, link="/workers", servers=_names(silent))
    if len(silent) == len(live):
        fix = f"Start one on its host: {_start(facts, 'worker')}. If it runs, its worker.log has the reason."
        yield Problem(NO_WORKERS, ERROR, "No worker serves.", fix, link="/workers", servers=_names((*silent, *lost)))
    broken = [
        f"{path} of {worker.address.name}"
        for worker in live
        for paths in worker.lost_storage.values()
        for path in paths
    ]
    if broken:
        text = f"Workers cannot cache in these directories, so more reads go to the storage: {named(broken)}."
        fix = "Repair or mount the disk; worker.log has the reason. The worker then uses it again by itself."
        servers = _names(worker for worker in live if any(worker.lost_storage.values()))
        yield Problem("lost-storage", ERROR, text, fix, link="/workers", servers=servers)


def _of_space(facts: MasterFacts) -> Iterator[Problem]:
    live = facts.in_state(WorkerState.LIVE)
    block_bytes = facts.conf.size_bytes("alluxio.user.block.size.bytes.default")
    pinned: dict[str, str] = {}
    for worker in live:
        name, quota_bytes = worker.address.name, sum(each.quota_bytes for each in worker.directories)
        pinned_bytes = sum(each.pinned_bytes for each in worker.directories)
        # A small cache is already full when one block does not fit, unless it is only a few blocks large.
        if quota_bytes - pinned_bytes < max(FULL_SHARE * quota_bytes, min(block_bytes, quota_bytes / 4)):
            pinned[name] = f"{name} ({words.size(pinned_bytes)} of {words.size(quota_bytes)})"
    if pinned:
        text = f"Blocks that are pinned or exist nowhere else fill the cache of {named([*pinned.values()])}"
        fix = "Unpin files (alluxio fs unpin), persist them (alluxio fs persist), delete some, or add a worker."
        if facts.is_persisting and not facts.persists_fail:
            # Writers are faster than the under storage, which ends by itself.
            text = f"{text}, so writers wait for the files that are being persisted."
            yield Problem("cache-full", WARNING, text, fix, link="/persisting", servers=tuple(pinned))
        else:
            text = f"{text}, so little or nothing new can be cached there."
            yield Problem("cache-full", ERROR, text, fix, link="/workers", servers=tuple(pinned))
    full = [
        f"{each.path} of {worker.address.name} ({words.size(each.disk_free_bytes)} free, {words.size(each.used_bytes)} "
        f"of its quota of {words.size(each.quota_bytes)} used)"
        for worker in live
        for each in worker.directories
        if _is_disk_full(each)
    ]
    if full:
        fix = "Free space on the disk, or lower the directory's quota to what the disk can hold."
        text = f"The disk is full for {named(full)}, so more reads go to the storage."
        servers = _names(worker for worker in live if any(map(_is_disk_full, worker.directories)))
        yield Problem("worker-disk-full", ERROR, text, fix, link="/workers", servers=servers)


def _is_disk_full(directory: DirectorySpace) -> bool:
    """Return whether a disk has filled up well before its directory reached the quota."""
    if directory.disk_free_bytes is None:
        return False
    is_short = directory.used_bytes + directory.disk_free_bytes < (1 - FULL_SHARE) * directory.quota_bytes
    return is_short and directory.disk_free_bytes < FULL_SHARE * directory.quota_bytes


def _of_work(facts: MasterFacts) -> Iterator[Problem]:
    if facts.stuck_calls:
        wait = "call waits" if facts.stuck_calls == 1 else "calls wait"
        text = f"{facts.stuck_calls:,} {wait} for more than {STUCK_S:.0f} s."
        fix = "The leader's page Calls shows what each call waits for."
        yield Problem("stuck-calls", WARNING, text, fix, link="/calls")
    if facts.age_costs:
        folders = [f"{cost['folder']} ({cost['requestsPerHour']:,} requests an hour)" for cost in facts.age_costs]
        worst = facts.age_costs[0]
        text = f"Readers wait while files that have reached their maximum age are checked, in {named(folders)}."
        fix = f"If no file in {worst['folder']} is added, replaced or deleted any more, run: {worst['command']}"
        yield Problem("hits-wait", WARNING, text, fix, link="/hits")
    if facts.persists_fail:
        text = "Recently files could not be written to the under storage; this is retried."
        fix = 'The leader\'s page "To be persisted" has the errors.'
        yield Problem("persists-fail", WARNING, text, fix, link="/persisting")


def _of_links(facts: MasterFacts) -> Iterator[Problem]:
    live = {worker.address.name for worker in facts.in_state(WorkerState.LIVE)}
    if pairs := [pair for pair in facts.slow_clients if pair[1] in live]:
        hosts, workers = (named(sorted(set(column))) for column in zip(*pairs, strict=True))
        text = f"Programs on {hosts} cannot open links to {workers}, so they read by the slower gRPC."
        fix = "Let plain TCP through to the workers' RPC port, or to alluxio.worker.rpc.direct.port if that is set."
        yield Problem("clients-without-links", WARNING, text, fix)


def _of_security(facts: MasterFacts) -> Iterator[Problem]:
    if facts.open_ports is not None:
        yield Problem("not-secure", WARNING, *facts.open_ports, servers=(facts.address,))
    of_workers = {server: report.certificates for server, report in facts.host_reports.items()}
    yield from host_problems.of_certificates(facts, of_workers)


def _of_write_type(facts: MasterFacts) -> Iterator[Problem]:
    option = "Use `alluxio up STORAGE --write-type ASYNC_THROUGH`, or mount with -o write_type=ASYNC_THROUGH"
    if (renames := facts.costly_renames) is not None:
        where = renames.folder and f" in {renames.folder}"
        text = f"{words.size(renames.amount)}{where} were written through and then renamed, so the bucket copied them."
        fix = f"{option}: files in a folder such as step-100.tmp are then uploaded once, after its rename."
        yield Problem("costly-renames", WARNING, text, fix)
    if (appends := facts.costly_appends) is not None:
        where = appends.folder and f" in {appends.folder}"
        text = f"A growing file{where} was written through {appends.amount:,} times within {RECENT_S / 60:.0f} minutes."
        yield Problem("costly-appends", WARNING, text, f"{option}: the uploads of a log are then merged.")


def _of_namespace(facts: MasterFacts) -> Iterator[Problem]:
    if facts.lost_file_count:
        count = "1 file is" if facts.lost_file_count == 1 else f"{facts.lost_file_count:,} files are"
        names = f": {named(facts.lost_paths, facts.lost_file_count)}" if facts.lost_paths else ""
        yield Problem(
            "lost-files",
            ERROR,
            f"{count} lost, with blocks that neither a responding worker nor an under storage has{names}.",
            "Start the workers that held them. If their data is gone, write these files again, or delete them with "
            "alluxio fs rm --alluxioOnly, which keeps an older version that the under storage may have.",
            link="/workers",
        )
    if facts.damaged_count:
        count = "1 file" if facts.damaged_count == 1 else f"{facts.damaged_count:,} files"
        names = f": {named(facts.damaged_paths, facts.damaged_count)}" if facts.damaged_paths else ""
        yield Problem(
            "damaged-files",
            ERROR,
            f"{count} cannot be persisted, since the only copy of a block is damaged{names}.",
            "Start a worker that has a replica. If there is none, write these files again, or delete them.",
            link="/persisting",
        )
    if facts.reverted_count:
        hidden = facts.lost_version_paths
        count = "1 file was" if facts.reverted_count == 1 else f"{facts.reverted_count:,} files were"
        names = f": {named([without_mark(path) for path in hidden], facts.reverted_count)}" if hidden else ""
        yield Problem(
            "reverted-files",
            ERROR,
            f"{count} reverted to the older, stored version, since the newest was lost with a worker{names}.",
            f"Write each again, or copy it back if the worker returns. Lost versions stay for {KEPT_DAYS} days under "
            f"the hidden names in master.log{f', such as {hidden[0]}' if hidden else ''}; `alluxio fs rm` of these "
            "ends this report.",
        )
    if facts.leftover_count:
        count = "1 file" if facts.leftover_count == 1 else f"{facts.leftover_count:,} files"
        names = f": {named(facts.leftover_paths, facts.leftover_count)}" if facts.leftover_paths else ""
        yield Problem(
            "incomplete-files",
            WARNING,
            f"Official or older clients have left {count} incomplete for over "
            f"{leftovers.AGE_MS // 60_000} minutes{names}.",
            "Such writers have no session, and may be alive. If one is not, delete its file with `alluxio fs rm`.",
        )
    if facts.conflict_count:
        count = "1 file" if facts.conflict_count == 1 else f"{facts.conflict_count:,} files"
        names = f": {named(facts.conflict_paths, facts.conflict_count)}" if facts.conflict_paths else ""
        yield Problem(
            "conflicts",
            ERROR,
            f"Another program stored its own version of {count} before the cluster's was persisted. That version keeps "
            f"the name, and the cluster's is in {CONFLICTS_FOLDER} below the mount point{names}.",
            "Compare the two. Move the cluster's version to where it belongs with `alluxio fs mv`, or delete it with "
            "`alluxio fs rm`; either ends this report.",
        )
    if facts.hiding_count:
        count = "1 path hides" if facts.hiding_count == 1 else f"{facts.hiding_count:,} paths hide"
        names = f": {named(facts.hiding_paths, facts.hiding_count)}" if facts.hiding_paths else ""
        yield Problem(
            "hidden-names",
            WARNING,
            f"{count} a file or folder with the same name in the under storage{names}.",
            "Rename each with `alluxio fs mv`; the hidden one then appears under the old name.",
        )
    if facts.unshared_root is not None:
        yield Problem("unshared-root", WARNING, *facts.unshared_root)
    if facts.unshared_folders is not None:
        yield Problem("unshared-folder", WARNING, *facts.unshared_folders)


def _names(workers: Iterable[Worker]) -> tuple[str, ...]:
    return tuple(worker.address.name for worker in workers)
