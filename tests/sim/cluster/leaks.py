"""What a cluster must have finished or released once it has been left alone. Each function yields what is left."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import LOST, PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.ops.publication_state import Kind
from pyalluxio.master.state import features
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS, INTENTS, LOCKS, PATH_LOCKS, PUBLICATIONS, PUBLISHING, SESSIONS, WRITERS
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER, overflowed_block_of
from pyalluxio.wire.server.handlers import Handler
from pyalluxio.worker.store import PartialBlock
from tests.sim.cluster.bucket import hash_of
from tests.sim.cluster.process import Process
from tests.sim.cluster.workload import key_of

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster
    from tests.sim.cluster.servers import Worker

# Between two servers: for calls, for reports, and for blocks.
CONNECTIONS_MAX = 4


def unavailable(cluster: Cluster) -> Iterator[str]:
    master = cluster.serving_master()
    if master is None:
        yield "no master serves"
        return
    with master.committed_state() as state:
        if features.level_of(state) < features.HIGHEST:
            yield "the feature level has not risen"
    yield from (f"{worker.name} does not serve" for worker in cluster.workers.values() if not worker.is_ready)


def unfinished_work(cluster: Cluster) -> Iterator[str]:
    """Yield the changes that the cluster has yet to make by itself."""
    yield from unavailable(cluster)
    checker, master = cluster.data_checker, cluster.serving_master()
    if master is None:
        return
    if cluster.bucket.late_until_s > cluster.now_s:
        yield "a request is on its way to the bucket"
    for each in master.file_system.published.open.values():
        if each.awaited_id is None and each.entry.kind != Kind.OVERFLOWED:
            yield f"the outcome of a write to {each.entry.path} is not settled"
    with master.committed_state() as state:
        yield from (f"the intent {key} is not carried out" for key, _ in state.scan(INTENTS))
        yield from (f"a session is left with {each}" for _, each in state.scan(WRITERS))
        # A file whose blocks are lost keeps this mark until it is deleted.
        waiting_ids = {inode.id for inode in checker.inodes.values() if not checker.missing_blocks(inode)}
        yield from (f"file {id_} is being published" for id_, _ in state.scan(PUBLISHING) if id_ in waiting_ids)
    for path, inode in checker.inodes.items():
        if paths.is_temporary(path):
            if inode.persistence_state != LOST:  # a lost version is kept for a week
                yield f"the temporary file {path} is left"
        elif inode.completed and inode.persistence_state == TO_BE_PERSISTED and not checker.missing_blocks(inode):
            yield f"{path} is not persisted"
        elif checker.hidden_by_lost_file(path) is not None:
            yield f"the lost file {path} hides its stored version"
    for worker in cluster.workers.values():
        block_ids = [block_id for block_id in sorted(worker.disk.block_ids()) if not worker.owned_path(block_id)]
        yield from (
            f"the leader does not know that {worker.name} has block {block_id}"
            for block_id in block_ids
            if all(place.workerAddress.host != worker.name for place in master.block_master.locations(block_id))
        )


def leaks(cluster: Cluster) -> Iterator[str]:
    """Yield what is held although no client is connected, and every file is complete."""
    yield from unfinished_work(cluster)
    yield from _of_master(cluster)
    yield from _of_bucket(cluster)
    for worker in cluster.workers.values():
        yield from _of_worker(cluster, worker)
        yield from _of_catalog(cluster, worker)
    for process in cluster.processes:
        if process.is_alive:
            yield from _of_process(cluster, process)


def _of_master(cluster: Cluster) -> Iterator[str]:
    master = cluster.serving_master()
    if master is None:
        return
    files = master.file_system
    yield from (f"the leader holds a lock on {lock.paths}" for lock in files.locks.all())
    yield from (f"file {id_} is still reserved" for id_ in files.reserved._by_id if files.reserved.protects(id_))
    used = {block_id for inode in cluster.data_checker.inodes.values() for block_id in inode.block_ids}
    with master.committed_state() as state:
        yield from (f"block {id_} is recorded without a file" for id_, _ in state.scan(BLOCKS) if id_ not in used)
        for table in (SESSIONS, LOCKS, PATH_LOCKS):
            yield from (f"a session is left in {table.name}: {row}" for _, row in state.scan(table))
        entries = [
            *(entry for _, entry in state.scan(PUBLICATIONS)),
            *(each.entry for each in files.published.open.values()),
        ]
    yield from (
        f"a publication of {each.path} is open" for each in entries if overflowed_block_of(each.path) not in used
    )


def _of_bucket(cluster: Cluster) -> Iterator[str]:
    bucket = cluster.bucket
    yield from (
        f"{process.name} has not ended {what}" for process, what in bucket.transfers.values() if process.is_alive
    )
    lost_blocks = {
        block_id
        for inode in cluster.data_checker.inodes.values()
        if inode.persistence_state == LOST or _waits_for_lost_blocks(cluster, inode)
        for block_id in inode.block_ids
    }
    kept = {key_of(path) for path in cluster.data_checker.inodes if f"/{CONFLICTS_FOLDER}/" in path}
    for key in bucket.objects:
        if (
            key not in kept
            and not cluster.is_file(key)
            and not key.endswith("/")
            and overflowed_block_of(key) not in lost_blocks
        ):
            yield f"the temporary object {key} is left"


def _waits_for_lost_blocks(cluster: Cluster, inode: Inode) -> bool:
    return inode.persistence_state == TO_BE_PERSISTED and bool(cluster.data_checker.missing_blocks(inode))


def _of_worker(cluster: Cluster, worker: Worker) -> Iterator[str]:
    if worker.blocks is None:
        return
    name, store = worker.name, worker.blocks.store
    store.validate()
    inodes = {inode.id: inode for inode in cluster.data_checker.inodes.values()}
    for location in store.locations:
        yield from (f"{name} keeps a reservation for block {each.block_id}" for each in store.temporaries_in(location))
    yield from (f"{name} keeps the temporary file {file}" for file in worker.disk.temporary_files())
    if differing := worker.disk.block_ids() ^ {block.block_id for block in store.blocks()}:
        yield f"the store and the disk of {name} differ in the blocks {sorted(differing)}"
    blocks = [block for part in store.parts(with_partial=True) for block in part]
    partial = {block.block_id: block for block in blocks if isinstance(block, PartialBlock)}
    if differing := worker.disk.partial_ids() ^ partial.keys():
        yield f"the store and the disk of {name} differ in the partial blocks {sorted(differing)}"
    master = cluster.serving_master()
    for block_id, pages in partial.items():
        if pages.length_bytes != pages.held_bytes:
            yield f"{name} keeps space for pages of block {block_id} that it does not have"
        known = master.block_master.registry.partial.of(block_id) if master is not None else ()
        if pages.held_bytes not in (each.held_bytes for each in known) and not worker.owned_path(block_id):
            yield f"the leader does not know the pages that {name} has of block {block_id}"
    if any(worker.blocks.unwritten_bytes.values()):
        yield f"{name} expects pages that no fetch brings"
    for block in blocks:
        inode = inodes.get(file_id_of_block(block.block_id))
        if block.readers:
            yield f"{name} keeps block {block.block_id} locked"
        if worker.owned_path(block.block_id):
            if store.is_pinned(block.block_id):
                yield f"{name} keeps block {block.block_id} pinned, although it has no inode"
        elif inode is None or block.block_id not in inode.block_ids:
            yield f"{name} keeps block {block.block_id}, which belongs to no file"
        elif inode.persistence_state == PERSISTED and store.is_pinned(block.block_id):
            yield f"{name} keeps block {block.block_id} pinned, although it is persisted"


def _of_catalog(cluster: Cluster, worker: Worker) -> Iterator[str]:
    """No master knows these blocks. So each needs a row with its version, and no inode may stand for the same."""
    if worker.blocks is None or not worker.is_ready:
        return
    name, catalog, inodes = worker.name, worker.catalog, cluster.data_checker.inodes
    rows, cached = catalog.rows(paths.ROOT, count_max=catalog.row_count + 1), worker.disk.block_ids()
    unreported = worker.blocks.store.unreported
    if len(unreported) != len(rows) or not all(row.block_id in unreported for _, row in rows):
        yield f"the {len(rows)} rows of {name} differ from its {len(unreported)} unreported blocks"
    yield from (f"{name} still asks the bucket for {path}" for path in catalog.leases.requests)
    used = {block_id for inode in inodes.values() for block_id in inode.block_ids}
    leadership = master.recalls.ledger.leadership if (master := cluster.serving_master()) else None
    for path, row in rows:
        # A load does not wait for its claim, which ends with its leader. The row stays right until a change claims it.
        has_missed_claim = cluster.data_checker.claimed_rows.get(row.block_id, leadership) != leadership
        is_spare = has_missed_claim and path in inodes and row.content_hash in inodes[path].ufs_fingerprint
        if row.block_id in used or (path in inodes and not catalog.is_void(path, row) and not is_spare):
            yield f"{name} owns {path}, which has an inode"
        is_intact = row.block_id in cached and cluster.damage.is_intact(worker.disk, row.block_id)
        if is_intact and hash_of(worker.disk.block(row.block_id)) != row.content_hash:
            yield f"block {row.block_id} of {name} is another version of {path} than its row"


def _of_process(cluster: Cluster, process: Process) -> Iterator[str]:
    is_server = process.name in cluster.workers or process.name in cluster.members
    # A worker keeps its directory open, to lock it.
    files = [path.rpartition("/")[2] for _, path in process.files.values() if not path.endswith("/alluxioworker")]
    yield from (f"{process.name} keeps a descriptor of {file}" for file in files)
    ends = [socket.end for socket in cluster.sockets.of(process)]
    peers = Counter((end.peer.process.name, end.traffic.carrier) for end in ends if end.is_client)
    for (peer, carrier), count in peers.items():
        if count > (CONNECTIONS_MAX if is_server else 0):
            yield f"{process.name} keeps {count} connections to {peer}, for {carrier}"
    for end in ends:
        if end.error or (end.peer is not None and not end.peer.descriptors):
            yield f"{process.name} keeps a socket whose connection has ended"
    for name, count in (tasks_of(process) - (cluster.idle_tasks if is_server else Counter())).items():
        yield f"{process.name} has {count} more tasks than when it was idle: {name}"


def tasks_of(process: Process) -> Counter[str]:
    """Return the tasks of a process by their names, apart from the calls that last as long as their clients."""
    names = map(_name_of, process.tasks)
    return Counter(name for name in names if name not in ("call authenticate", "call RenewLease", "Event.wait", ""))


def _name_of(task: Any) -> str:
    """Return the call that a task serves, or else its coroutine."""
    work = task.get_coro()
    frame = getattr(work, "cr_frame", None)
    handler = frame and frame.f_locals.get("handler")
    return f"call {handler.method.name}" if isinstance(handler, Handler) else getattr(work, "__qualname__", "")
