"""Bugs by name, put into the real client, worker and master for the length of a run. The simulation must find each.

python -m tests.sim.cluster.mutants            every bug, each until it is found
python -m tests.sim.cluster.mutants NAME       one of them, and how it shows
"""

from __future__ import annotations

import random
import re
import sys
import time
from collections.abc import Callable, Container, Iterable
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from pyalluxio.client.copy import moving
from pyalluxio.client.read import block_reader, file_sources
from pyalluxio.client.read.failover import BlockRead
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.streamed import _Replica
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.master.commit.whole_changes import WholeChanges
from pyalluxio.master.leases.ledger import Ledger
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.survey import Survey
from pyalluxio.master.namespace.freshness import max_ages
from pyalluxio.master.namespace.freshness.freshness import Freshness
from pyalluxio.master.namespace.freshness.known_names import KnownNames
from pyalluxio.master.namespace.freshness.sync_times import SyncTimes
from pyalluxio.master.ops import complete_file, conflicts, delete, lost_files, older_version, rename, watches
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.rpc.files import folder_leases
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.tx import BLOCKS, INTENTS
from pyalluxio.ufs import ABSENT, Condition
from pyalluxio.ufs.objects.lost_replies import Repetitions
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.gen.file_system_master_pb2 import ASYNC_THROUGH
from pyalluxio.wire.gen.lease_pb2 import Owned
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.read_link import ReadLink
from pyalluxio.wire.server import read_port
from pyalluxio.worker.disk import open_blocks
from pyalluxio.worker.disk.blocks import PINNED_BIT, BlockFiles
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.leases import tenure
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.folder_leases import FolderLeases
from pyalluxio.worker.masters.writers_pins import Judgement, WritersPins
from pyalluxio.worker.objects import changes, versions
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.rpc import cache_requests
from pyalluxio.worker.store import BlockStore
from pyalluxio.worker.ufs import known_files
from pyalluxio.worker.ufs.publishing import Publication, Published
from pyalluxio.worker.uploads.transfer import LocalTransfer
from tests.sim.checker import Violation
from tests.sim.cluster.changed import ChangingCluster
from tests.sim.cluster.cluster import Cluster
from tests.sim.cluster.faults import OUTAGES
from tests.sim.cluster.leased import LeasedCluster
from tests.sim.cluster.owned import OwningCluster
from tests.sim.cluster.shared import AGES, SharedCluster
from tests.sim.cluster.system import Change, StandIn, changed

RUNS_MAX = 100
WRONG_READ = "has read|is persisted and has"
OLD_ANSWER = "has read|does not find"
TOO_OLD = "an answer is older than"
ONLY_COPY = "the only copy of its blocks"
BROKEN_PROMISE = "must have one of"
# An object that no file records is loaded, or leaks, or keeps a later file at its path from being persisted.
LEFT_IN_BUCKET = r"without its metadata|the temporary object \w+/\w+/|is being published; \S+ is not persisted"


class Mutant(NamedTuple):
    """A bug.

    changes   returns the attributes of the product that are replaced
    symptom   a pattern for the violation; a run that fails in another way has not found this bug
    faults    the only ones that strike. Others would just keep the clients from working
    calls     those of clients that it needs; they are made more often
    run       the kind of run that shows it
    """

    changes: Callable[[], list[Change]]
    symptom: str
    faults: tuple[str, ...]
    calls: tuple[str, ...]
    run: type[Cluster]

    def cluster(self, seed: int) -> Cluster:
        """Return a run that suits this bug, so that many seeds show it."""
        cluster = self.run(seed)
        cluster.faults.kinds = list(self.faults)
        cluster.weights |= dict.fromkeys(self.calls, sum(cluster.weights.values()))
        return cluster


MUTANTS: dict[str, Mutant] = {}


def mutant(
    symptom: str, *faults: str, calls: tuple[str, ...] = (), run: type[Cluster] = Cluster
) -> Callable[[Callable[[], list[Change]]], None]:
    """Add a bug under the name of its function."""
    return lambda changes: MUTANTS.update({changes.__name__: Mutant(changes, symptom, faults, calls, run)})


# --- bugs that releases had ------------------------------------------------------------------------------------------


@mutant(ONLY_COPY, "exhaust_descriptors")
def every_error_counts_as_damage() -> list[Change]:
    """A worker that has no descriptor for a block file deletes it as damaged."""
    real = BlockFiles.open_block

    def open_block(self: BlockFiles, *arguments: Any) -> int | None:
        try:
            return real(self, *arguments)
        except Unavailable:
            return None

    return [(BlockFiles, "open_block", open_block)]


@mutant("without its metadata|has read|is back at", "hold_up_uploads", calls=("delete", "write_whole"))
def a_repetition_hides_its_lost_request() -> list[Change]:
    """The leader hears only of the success, so the first request brings the file back after its deletion."""
    return [(Repetitions, "noting", lambda self: nullcontext())]


@mutant("have both replaced", calls=("append",))
def checked_and_then_replaced() -> list[Change]:
    """A conditional write compares the file when it begins, but not when it replaces it, so appends are lost."""
    real = rename._check
    return [(rename, "_check", lambda context, request: real(context, replace(request, if_file_id=None)))]


@mutant("its last good version|hides its stored version", "replace_disk")
def lost_file_hides_stored_version() -> list[Change]:
    """A LOST file stays in the place of the version that it overwrote, and deleting it deletes that version."""
    return [(lost_files, "_has_older_version", lambda inode: False)]


# --- workers ---------------------------------------------------------------------------------------------------------


class Crowded(Cluster):
    """Caches are small, and files wait for a while until they are persisted."""

    quotas = (1_200_000,)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.write_options = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 3000}


@mutant(ONLY_COPY, run=Crowded)
def pinned_blocks_evicted() -> list[Change]:
    """Eviction ignores all pins."""
    return [(BlockStore, "is_pinned", lambda self, block_id: False)]


@mutant(ONLY_COPY, run=Crowded)
def pin_released_when_complete() -> list[Change]:
    """A writer's pin ends when its file is complete, instead of when it is persisted."""
    real = WritersPins._judged

    async def judged(self: WritersPins, file_ids: Any, **options: Any) -> Judgement:
        judgement = await real(self, file_ids, **options)
        return judgement._replace(evictable={*file_ids} - {*judgement.unfinished})

    return [(WritersPins, "_judged", judged)]


@mutant(ONLY_COPY, "kill_some_worker", calls=("write_stream",), run=Crowded)
def pins_forgotten_at_restart() -> list[Change]:
    """A writer's pin is only kept in memory."""
    real = BlockFiles._create_block
    return [(BlockFiles, "_create_block", lambda self, path, mode: real(self, path, mode & ~PINNED_BIT))]


@mutant(f"{WRONG_READ}|{BROKEN_PROMISE}|cannot be read", "fill_disk")
def short_write_ignored() -> list[Change]:
    """A disk that fills up takes a part of a chunk or none, and the worker continues behind the whole chunk."""

    def write_all(descriptor: int, data: bytes | memoryview, offset: int) -> None:
        with suppress(OSError):
            open_blocks.os.pwrite(descriptor, data, offset)
        if open_blocks.os.fstat(descriptor).st_size < offset + len(data):
            open_blocks.os.ftruncate(descriptor, offset + len(data))  # or the commit would notice the short file

    return [(open_blocks, "write_all", write_all)]


@mutant(WRONG_READ, "change_bucket")
def object_version_not_compared() -> list[Change]:
    """A worker fetches blocks from whichever object has the file's key."""
    return [(known_files, "_difference", lambda *_: None)]


@mutant("keeps a reservation|keeps the temporary file", "kill_some_client", calls=("write_stream",))
def unfinished_block_kept() -> list[Change]:
    """A stream that breaks off leaves its block and its reservation."""
    return [(NewBlocks, "end_session", lambda self, session_id: None)]


@mutant("keeps a descriptor")
def block_file_left_open() -> list[Change]:
    """A reader unlocks its block, but does not close the file."""

    def close(self: BlockReader) -> None:
        if self._is_locked:
            self._is_locked = False
            self._blocks.unlock(self.block)

    return [(BlockReader, "close", close)]


# --- checksums --------------------------------------------------------------------------------------------------------


class OneWorker(Cluster):
    """A client beside the worker finds every block on its host."""

    worker_counts = (1,)


@mutant(WRONG_READ, "flip_bit", calls=("read_whole",), run=OneWorker)
def block_file_read_unverified() -> list[Change]:
    """A client that opens a block file on its host does not look for its checksums."""
    return [(block_reader, "stored_checksums", lambda descriptor, path: None)]


@mutant("is replicated with damage", "flip_bit")
def replica_copied_unverified() -> list[Change]:
    """A worker that copies a block gets it unverified, as if it were mending one, and computes new checksums."""
    messages = cache_requests.pb
    return [(cache_requests, "pb", StandIn(messages, ReadRequest=partial(messages.ReadRequest, isForMending=True)))]


@mutant("is persisted with damage", "flip_bit")
def block_persisted_unverified() -> list[Change]:
    """A worker does not verify the blocks that it uploads."""
    real = LocalTransfer.append_file

    async def append_file(self: LocalTransfer, file: Any, *arguments: Any) -> None:
        file.checksums = None
        await real(self, file, *arguments)

    return [(LocalTransfer, "append_file", append_file)]


# --- masters and the bucket ------------------------------------------------------------------------------------------


@mutant("was deleted before a newer version was stored")
def older_version_deleted_early() -> list[Change]:
    """A stored file is deleted as soon as a version that is only cached replaces it."""
    return [(older_version, "kept_for", lambda replaced, new: "")]


class Interrupted(Cluster):
    """A leader dies whenever the bucket changes under an open intent, which chance alone hardly ever brings about."""

    def object_changed(self, key: str) -> None:
        super().object_changed(key)
        if self.clients and (master := self.serving_master()) is not None:
            with master.committed_state() as state:
                if any(True for _ in state.scan(INTENTS)):
                    self.after(0.0, self.faults.kill, self.leader().process)


@mutant(f"{LEFT_IN_BUCKET}|is persisted and has|does not find|{BROKEN_PROMISE}", run=Interrupted)
def intent_not_completed() -> list[Change]:
    """A new leader drops the changes that its predecessor has begun in the bucket."""
    return [(WholeChanges, "_resume", WholeChanges._forget)]


@mutant(f"{LEFT_IN_BUCKET}|does not find|{BROKEN_PROMISE}|{WRONG_READ}", "remove_bucket")
def outage_taken_for_absence() -> list[Change]:
    """An object counts as missing while the bucket does not answer."""
    real = ObjectUfs._file

    async def file(self: ObjectUfs, *arguments: Any, **options: Any) -> Any:
        try:
            return await real(self, *arguments, **options)
        except AlluxioError:
            return None

    real_below = ObjectUfs._has_below

    async def has_below(self: ObjectUfs, *arguments: Any) -> bool:
        try:
            return await real_below(self, *arguments)
        except AlluxioError:
            return False

    return [(ObjectUfs, "_file", file), (ObjectUfs, "_has_below", has_below)]


# --- other programs in the bucket -------------------------------------------------------------------------------------


class Aging(SharedCluster):
    """Listings always expire sooner than known files."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.ages = max(AGES)


def _without_condition(is_affected: Callable[[Condition], bool]) -> list[Change]:
    """Return the change by which a worker does not send some conditions of files that are written through."""
    real = Publication.close

    async def close(self: Publication, writer: Any, published: Published) -> str | None:
        if published.condition is not None and is_affected(published.condition):
            published.condition = None
        return await real(self, writer, published)

    return [(Publication, "close", close)]


@mutant(r"the commit \S+ is lost", run=SharedCluster)
def absence_checked_by_the_master_alone() -> list[Change]:
    """The master looks at the key of a new file, and the worker then stores it without a condition."""
    return _without_condition(lambda condition: condition == ABSENT)


@mutant(r"the swap to \S+ is lost", run=SharedCluster)
def version_checked_by_the_master_alone() -> list[Change]:
    """A compare-and-swap compares with the namespace, and not with the bucket."""
    return _without_condition(lambda condition: condition != ABSENT)


@mutant("of the other program is lost", run=SharedCluster)
def persisted_without_a_condition() -> list[Change]:
    """Persisting replaces whatever is at the file's key."""
    real = Publications.answer

    async def answer(self: Publications, mount_id: int, step: Any) -> Any:
        reply = await real(self, mount_id, step)
        if step.isPersisted:
            reply.ClearField("onlyNew")
        return reply

    return [(Publications, "answer", answer)]


@mutant("of the cluster is lost", run=SharedCluster)
def conflicting_file_dropped() -> list[Change]:
    """A file that meets another program's object is deleted instead of being kept aside."""
    real = conflicts.set_aside

    def set_aside(context: Any, file_id: int, *arguments: Any) -> str | None:
        kept = real(context, file_id, *arguments)
        if kept is not None:
            delete.remove_inode(context, inode_of(context.tx, file_id), kept)
        return kept

    return [(conflicts, "set_aside", set_aside)]


@mutant(TOO_OLD, calls=("page_keys",), run=Aging)
def later_pages_never_expire() -> list[Change]:
    """A listing that begins after a key is answered from the namespace, however old that is."""
    real = Freshness.listing_since_s

    def since_s(self: Freshness, path: str, directory: Any, after: str, *arguments: Any, **options: Any) -> float:
        return float("-inf") if after else real(self, path, directory, after, *arguments, **options)

    return [(Freshness, "listing_since_s", since_s)]


@mutant(TOO_OLD, run=Aging)
def missing_names_last_as_long_as_files() -> list[Change]:
    """Listings and missing names get the longer maximum age of known files."""
    real = max_ages._ages
    return [(max_ages, "_ages", lambda age_s, listing_s: real(age_s, age_s))]


@mutant("absence without the bucket's word", *OUTAGES, run=SharedCluster)
def unlisted_directory_counts_as_known() -> list[Change]:
    """During an outage, the namespace is taken for all that the bucket has."""
    return [(KnownNames, "has_all", lambda self, found: True)]


# --- leases ----------------------------------------------------------------------------------------------------------


@mutant(WRONG_READ, "cut_off_worker", calls=("change_and_read",), run=LeasedCluster)
def lease_never_ends() -> list[Change]:
    """A worker that hears no leader goes on answering from its table."""
    return [(tenure, "CLOCK_RATE_MIN", 1000.0)]


@mutant(WRONG_READ, "cut_off_worker", calls=("change_and_read",), run=LeasedCluster)
def recall_not_awaited() -> list[Change]:
    """The leader sends its recalls, and commits the change without their acknowledgements."""

    def wait_for(self: Recalls, recalls: Any) -> None:
        self._wake_holders(recalls)

    return [(Recalls, "_wait_for", wait_for)]


# --- objects that workers own ----------------------------------------------------------------------------------------


@mutant("has read the closed", calls=("close_folder",), run=OwningCluster)
def tree_not_claimed() -> list[Change]:
    """The change of a folder claims only its name."""
    real = Ledger.claim

    def claim(self: Ledger, claimed: Iterable[str], now_s: float, but_from: int = 0) -> Any:
        return real(self, dict.fromkeys(claimed, False), now_s, but_from)

    return [(Ledger, "claim", claim)]


@mutant("has read the closed", calls=("close_folder",), run=OwningCluster)
def folder_lease_for_all_users() -> list[Change]:
    """A folder lease lacks the ACLs on the way to its objects."""
    real = Survey.look
    return [(Survey, "look", lambda *arguments: replace(real(*arguments), acls=b""))]


@mutant(
    f"{OLD_ANSWER}|which has an inode",
    "kill_some_worker",
    calls=("replace_file", "close_file", "look_around"),
    run=OwningCluster,
)
def folder_lease_without_exceptions() -> list[Change]:
    """A survey finds no inodes, so workers take from the bucket what the cluster has replaced or closed."""
    return [(Survey, "walk", lambda *_, **__: True)]


@mutant(OLD_ANSWER, calls=("create_file", "close_file"), run=OwningCluster)
def folder_lease_outlives_its_claims() -> list[Change]:
    """A worker drops the row of a claimed name, and then looks it up again under the same lease."""
    return [(FolderLeases, "claim", lambda *_, **__: None)]


@mutant(OLD_ANSWER, "cut_off_worker", run=OwningCluster)
def objects_outlive_the_lease() -> list[Change]:
    """A worker that hears no leader goes on answering for its objects."""
    return [(tenure, "CLOCK_RATE_MIN", 1000.0)]


@mutant(OLD_ANSWER, "kill_some_master", run=OwningCluster)
def objects_not_declared() -> list[Change]:
    """A worker does not tell a new leader where it owns objects."""
    return [(Catalog, "declaration", lambda self: Owned())]


@mutant(f"two versions have the id|{WRONG_READ}|{BROKEN_PROMISE}", run=OwningCluster)
def ids_not_reserved() -> list[Change]:
    """The leader gives new files the ids that it has handed to workers."""
    return [(folder_leases, "_reserve", lambda context: range(first := context.ids._next_container, first + 100_000))]


@mutant("the leader does not know that|unreported blocks", run=OwningCluster)
def block_withheld_after_hand_over() -> list[Change]:
    """A block stays out of the reports although its object has got an inode."""
    return [(BlockStore, "disclose", lambda self, block_id: False)]


# --- small changes ---------------------------------------------------------------------------------------------------


@mutant("has listed", calls=("list_and_change",), run=ChangingCluster)
def listing_outlives_a_change() -> list[Change]:
    """The leader hears of a change, and goes on using its pages."""
    return [(SyncTimes, "changed_by_worker", lambda *_: None)]


@mutant(OLD_ANSWER, calls=("probe_and_put", "put_and_remove"), run=ChangingCluster)
def page_outlives_own_change() -> list[Change]:
    """A worker deletes or writes an object, and then answers from the page that it had before."""
    return [(Pages, "note_change", lambda *_, **__: None)]


@mutant(OLD_ANSWER, calls=("remove",), run=ChangingCluster)
def row_outlives_its_deletion() -> list[Change]:
    return [(Catalog, "supersede", lambda *_: None)]


@mutant("was created, but had", calls=("put_new",), run=ChangingCluster)
def new_file_without_a_condition() -> list[Change]:
    """The leader has no inode at a path, so only the bucket knows whether the name is taken."""
    return [(changes, "ABSENT", None)]


@mutant(f"{OLD_ANSWER}|{BROKEN_PROMISE}", "hold_up_uploads", calls=("put_and_remove",), run=ChangingCluster)
def doubtful_write_not_watched() -> list[Change]:
    """A late request brings back a deleted file."""
    return [(watches, "begin_at", lambda *_: None)]


@mutant("may not delete", calls=("list_and_change",), run=ChangingCluster)
def own_time_is_kept() -> list[Change]:
    """A listing has the time of the bucket's clock, so a written file counts as replaced by another program."""
    return [(versions, "adopt_time", lambda *_: None)]


# --- links -----------------------------------------------------------------------------------------------------------


@mutant(WRONG_READ, "pause_worker", "delay_messages", run=LeasedCluster)
def link_reused_before_its_reply() -> list[Change]:
    """A reader that gives up leaves its link to the next one, which gets the bytes of another file."""
    real = ReadLink.release

    def release(self: ReadLink) -> None:
        self._is_between_replies = True
        real(self)

    return [(ReadLink, "release", release)]


@mutant("keeps a reservation|keeps the temporary file|a session is left", "kill_some_client", calls=("write_stream",))
def stream_outlives_its_link() -> list[Change]:
    """A worker closes the link of a writer that has left, but does not cancel its call."""
    real = read_port.ReadLink.drop

    def drop(self: read_port.ReadLink, why: str) -> None:
        if self in self._port.calls:
            self._task = None
        real(self, why)

    return [(read_port.ReadLink, "drop", drop)]


@mutant(f"{WRONG_READ}|a call has no end", calls=("change_and_read",), run=LeasedCluster)
def direct_calls_share_numbers() -> list[Change]:
    """The numbers of a direct link repeat while their calls wait, so a call gets the reply to another, or none."""
    return [(call_frames, "NUMBER_MAX", 2)]


# --- clients ---------------------------------------------------------------------------------------------------------


class Streaming(Cluster):
    """Blocks are large and mostly not cached, so each of them reaches its reader in several messages."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.write_options = {"write_type": "THROUGH", "block_size_bytes": 1 << 20}

    def new_length(self, rng: random.Random) -> int:
        return rng.randint(500_000, 900_000)

    def add_client(self) -> None:
        super().add_client()
        self.clients[-1].uses_links = len(self.clients) % 2 == 0


@mutant(WRONG_READ, calls=("read_stream", "write_whole"))
def replaced_file_read_on() -> list[Change]:
    """A reader that asks for the locations again continues in whichever file has the path by then."""
    return [(file_sources, "has_other_content", lambda opened, now: False)]


@mutant(WRONG_READ, "lose_messages", "ambush_message", calls=("read_whole",), run=Streaming)
def failover_repeats_bytes() -> list[Change]:
    """The next source starts at the beginning of the block, and not where the last one failed."""
    real = BlockRead._recover

    async def recover(self: BlockRead, *arguments: Any, **options: Any) -> None:
        await real(self, *arguments, **options)
        self.offset = 0

    return [(BlockRead, "_recover", recover)]


@mutant(f"{WRONG_READ}|{BROKEN_PROMISE}", calls=("abandon",))
def abandoned_file_completed() -> list[Change]:
    """A writer whose program has failed replaces the file with the part that it has."""

    async def leave(self: AsyncFileWriter, *_: object) -> None:
        self._on_error.leave_with()
        await self.close()

    return [(AsyncFileWriter, "__aexit__", leave), (DiscardOnError, "on_close", lambda self: OnClose.COMPLETE)]


@mutant(f"{BROKEN_PROMISE}|{ONLY_COPY}", "ambush_message", "lose_messages", calls=("write_stream",))
def failed_commit_ignored() -> list[Change]:
    """A streamed file is completed although a worker has not committed its block; the leader accepts that."""
    real, real_length = _Replica.commit, complete_file._length

    def length(context: Any, inode: Any, request: Any) -> int:
        committed = [block_id for block_id in inode.block_ids if context.tx.get(BLOCKS, block_id) is not None]
        return real_length(context, replace(inode, block_ids=committed), request)

    async def commit(self: _Replica) -> None:
        with suppress(AlluxioError):
            await real(self)

    return [(_Replica, "commit", commit), (complete_file, "_length", length)]


@mutant(BROKEN_PROMISE)
def written_through_in_background() -> list[Change]:
    """A CACHE_THROUGH file is acknowledged while it is only cached, and is persisted later."""
    real = AsyncFileWriter.create

    async def create(context: Any, path: str, creating: Any, options: Any, **more: Any) -> AsyncFileWriter:
        if options.write_type == "CACHE_THROUGH":
            creating.writeType, options = ASYNC_THROUGH, options._replace(write_type="ASYNC_THROUGH")
        return await real(context, path, creating, options, **more)

    return [(AsyncFileWriter, "create", staticmethod(create))]


@mutant(f"is not stored at|{BROKEN_PROMISE}", calls=("move",))
def source_deleted_before_copy_is_stored() -> list[Change]:
    """A move deletes a stored file while its copy is only cached."""
    return [(moving, "_write_type", lambda fs, path: "ASYNC_THROUGH"), (moving, "check_deletable", lambda *_: None)]


def _run_until(cluster: Cluster, end_s: float) -> None:
    """Run only the first seconds. Raises Violation."""
    cluster.after(end_s, cluster.fail, end := TimeoutError(), "simulation")
    try:
        cluster.run()
    except Violation:
        if cluster.failure is not end:
            raise


def find(
    name: str, first: Iterable[int] = (), runs_max: int = RUNS_MAX, proven: Container[int] = ()
) -> tuple[int, str] | None:
    """Return the first seed that shows a bug, and its report; None if none does. `first` are tried before the others.

    proven  seeds that are known to pass without the bug, so that they need no second run

    Raises:  Violation: that seed fails without the bug, too, so it proves nothing.
    """
    bug = MUTANTS[name]
    for seed in dict.fromkeys((*first, *range(1, runs_max + 1))):
        try:
            with changed(*bug.changes()):
                (cluster := bug.cluster(seed)).run()
            continue
        except Violation as violation:
            report, cause = str(violation), str(violation.__cause__)
        if re.search(bug.symptom, cause):
            if seed not in proven:
                _run_until(bug.cluster(seed), cluster.now_s)
            return seed, report.replace(f"{bug.run.module} {seed}", f"tests.sim.cluster.mutants {name}")
        print(f"{name}: another symptom, {report.splitlines()[0][:200]}", flush=True)
    return None


def main() -> None:
    names = sys.argv[1:] or list(MUTANTS)
    is_missed = False
    for name in names:
        began_s = time.process_time()
        _, report = find(name) or (0, None)
        is_missed |= report is None
        shown = "NOT FOUND" if report is None else report if len(names) == 1 else report.splitlines()[0][:200]
        print(f"{name} ({time.process_time() - began_s:.0f} s): {shown}", flush=True)
    sys.exit(1 if is_missed else 0)


if __name__ == "__main__":
    main()
