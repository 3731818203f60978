"""What a worker reports to its master, what it does on command, and what it keeps from eviction."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, BlockDoesNotExist, InvariantViolated, NotFound, Unavailable
from pyalluxio.ids import block_id, file_id
from pyalluxio.ufs import CreateOptions, Ufs, UfsWriter, fingerprint
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.reserved_paths import PERSISTENCE_FOLDER, persist_path
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters import heartbeat as heartbeat_module
from pyalluxio.worker.masters.heartbeat import ReportSettings
from pyalluxio.worker.masters.master_link import MasterLink, PersistOrder
from pyalluxio.worker.masters.persist import LARGE_TASKS_MAX, Persister
from pyalluxio.worker.masters.pins import PinList
from pyalluxio.worker.masters.reporting import BURST_BLOCKS, REREGISTER_WAIT_S, Reporting
from pyalluxio.worker.masters.writers_pins import ASK_AFTER_S, ASK_AGAIN_S, UNFINISHED_S_MAX
from pyalluxio.worker.metrics import BYTES_READ_REMOTE, BYTES_WRITTEN_PER_UFS, WorkerMetrics
from pyalluxio.worker.status import WorkerStatus
from pyalluxio.worker.ufs.shared_folder import SharedFolder
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from pyalluxio.worker.uploads.upload import Uploader
from tests.support.configuration import conf_of
from tests.support.waiting import until
from tests.support.worker.fake_master import FakeMaster, running_master
from tests.support.worker.local_blocks import adding_to
from tests.support.worker.reporting import ADDRESS, QUICK, A, B, C, in_background, open_blocks, put, reported


@asynccontextmanager
async def reporting(
    tmp_path: Path, settings: ReportSettings = QUICK
) -> AsyncIterator[tuple[FakeMaster, MasterLink, LocalBlocks, Reporting]]:
    blocks = open_blocks(tmp_path)
    async with running_master() as (master, link):
        reporter = Reporting(link, blocks, WorkerMetrics(), ADDRESS, settings)
        yield master, link, blocks, reporter
        await reporter.close()
    blocks.close()


async def test_registration_reports_every_block_once(tmp_path: Path) -> None:
    """A block that is not registered is never found or freed; a block that is reported twice is an error."""
    settings = ReportSettings(interval_s=0.01, rpc_timeout_s=5, blocks_per_message_max=2)
    async with reporting(tmp_path, settings) as (master, _, blocks, reporter):
        for block in (A, B, C):
            await put(blocks, block, b"x" * 10)
        await reporter.register()
        (messages,) = master.registrations
        assert len(messages) == 2
        assert sorted(reported(messages, "currentBlocks")) == [A, B, C]
        first = messages[0]
        assert list(first.storageTiers) == ["MEM"]
        assert (dict(first.totalBytesOnTiers), dict(first.usedBytesOnTiers)) == ({"MEM": 1000}, {"MEM": 30})
        assert not messages[1].storageTiers
        assert {message.workerId for message in messages} == {77}


async def test_worker_without_blocks_registers(tmp_path: Path) -> None:
    """The first start of every worker."""
    async with reporting(tmp_path) as (master, _, _, reporter):
        await reporter.register()
        assert len(master.registrations[0]) == 1
        assert reporter.is_registered


@pytest.mark.parametrize(("worker_count", "row_count", "poll_factor"), [(3, 200, 1), (1000, 2, 5)])
async def test_a_worker_among_many_holds_back(
    tmp_path: Path, worker_count: int, row_count: int, poll_factor: int
) -> None:
    """Each master would sort 256,000 counts a second. The sum of the hits has to stay exact."""
    blocks, metrics = open_blocks(tmp_path), WorkerMetrics()
    async with running_master() as (master, link):
        master.is_ours, master.worker_count = True, worker_count
        reporter = Reporting(link, blocks, metrics, ADDRESS, QUICK)
        async with in_background(reporter.run()):
            await until(lambda: len(master.heartbeats) > 2 and link.poll_factor == poll_factor)
            metrics.add_hits([("ann", block_id(number, 0), 10, 10) for number in range(200)])
            await until(lambda: any(each.reads.files for each in master.heartbeats))
        (counts,) = (files.counts for each in master.heartbeats for files in each.reads.files)
        assert (len(counts), sum(counts)) == (row_count, 2000)
        await reporter.close()
    blocks.close()


async def test_heartbeat_reports_differences(tmp_path: Path) -> None:
    """The master's view must follow the worker's blocks, without a complete report every second."""
    async with reporting(tmp_path) as (master, _, blocks, reporter):
        await put(blocks, A, b"x")
        async with in_background(reporter.run()):
            await until(lambda: master.heartbeats)
            await put(blocks, B, b"yy")
            await blocks.remove(A)
            await until(lambda: reported(master.heartbeats, "addedBlocks") == [B])
            removed = [block for beat in master.heartbeats for block in beat.removedBlockIds]
            assert removed == [A]
            assert dict(master.heartbeats[-1].usedBytesOnTiers) == {"MEM": 2}


async def test_failed_heartbeat_loses_nothing(tmp_path: Path) -> None:
    """During a fail-over reports fail; a block forgotten then would be unknown until the next restart."""
    async with reporting(tmp_path) as (master, _, blocks, reporter):
        await reporter.register()
        master.failing_heartbeats = 3
        await put(blocks, B, b"yy")
        async with in_background(reporter.run()):
            await until(lambda: reported(master.heartbeats, "addedBlocks") == [B])


async def test_master_that_forgot_gets_a_registration(tmp_path: Path) -> None:
    """After a fail-over the new leader knows no worker."""
    async with reporting(tmp_path) as (master, _, blocks, reporter):
        await put(blocks, A, b"x")
        async with in_background(reporter.run()):
            await until(lambda: len(master.heartbeats) > 1)
            master.is_worker_known = False
            master.worker_id = 88
            await until(lambda: len(master.registrations) == 2)
            assert reported(master.registrations[1], "currentBlocks") == [A]
            await until(lambda: master.heartbeats[-1].workerId == 88)


async def test_commit_after_a_fail_over_registers_first(tmp_path: Path) -> None:
    """Otherwise every write in flight during a fail-over fails with NOT_FOUND."""
    async with reporting(tmp_path, ReportSettings(interval_s=30, rpc_timeout_s=5)) as (master, _, blocks, reporter):
        async with in_background(reporter.run()):
            await until(lambda: master.heartbeats)
            master.is_worker_known = False
            master.worker_id = 88
            await reporter.commit(await put(blocks, A, b"data"))
        (commit,) = master.commits
        assert (commit.workerId, commit.blockId, commit.length, commit.tierAlias) == (88, A, 4, "MEM")
        assert commit.usedBytesOnTier == 4


async def test_a_burst_of_fetched_blocks_shares_a_report(tmp_path: Path) -> None:
    """A commit for each of many small files would take a tenth of the time of a cold epoch."""
    async with reporting(tmp_path, ReportSettings(interval_s=30, rpc_timeout_s=5)) as (master, _, blocks, reporter):
        async with in_background(reporter.run()):
            await until(lambda: master.heartbeats)
            reporter._clock = lambda: 0.0
            for number in range(BURST_BLOCKS + 3):
                await reporter.commit_fetched(await put(blocks, block_id(1, number), b"data"))

            def reported() -> set[int]:
                lists = [each for heartbeat in master.heartbeats for each in heartbeat.addedBlocks]
                return {block for each in lists for block in each.value.blockId}

            await until(lambda: reported() >= {block_id(1, BURST_BLOCKS + number) for number in range(3)})
        assert len(master.commits) == BURST_BLOCKS


async def test_a_late_refusal_of_a_commit_causes_no_second_registration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a master's restart, every writer that was under way made the worker list all its blocks again."""
    async with reporting(tmp_path, ReportSettings(interval_s=30, rpc_timeout_s=5)) as (master, link, blocks, reporter):
        commit_block = link.commit_block

        async def refused_late(*given: Any, **named: Any) -> None:
            monkeypatch.undo()
            with pytest.raises(NotFound) as refusal:
                await commit_block(*given, **named)
            await reporter.commit(await put(blocks, B, b"data"))
            raise refusal.value

        async with in_background(reporter.run()):
            await until(lambda: master.heartbeats)
            master.is_worker_known = False
            monkeypatch.setattr(link, "commit_block", refused_late)
            await reporter.commit(await put(blocks, A, b"data"))
        assert ([commit.blockId for commit in master.commits], len(master.registrations)) == ([B, A], 1 + 1)


@pytest.mark.parametrize("refusal", [NotFound, Unavailable], ids=["unknown", "a leader that has just begun"])
async def test_a_worker_that_stops_registers_for_its_last_blocks(tmp_path: Path, refusal: type[AlluxioError]) -> None:
    """No later report follows; it had waited for half a minute, and was killed by then."""
    async with reporting(tmp_path, ReportSettings(interval_s=30, rpc_timeout_s=5)) as (master, _, blocks, reporter):
        async with in_background(reporter.run()):
            await until(lambda: master.heartbeats)
        master.is_worker_known, master.refusal = False, refusal
        async with asyncio.timeout(REREGISTER_WAIT_S / 2):
            await reporter.commit(await put(blocks, A, b"data"))
        assert [commit.blockId for commit in master.commits] == [A]


async def test_a_worker_that_stops_says_goodbye(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients would be sent to it until it times out. An official master would take the message for a usual report."""
    monkeypatch.setattr(heartbeat_module, "GOODBYE_TIMEOUT_S", 30)
    for is_ours in (True, False):
        async with reporting(tmp_path) as (master, _, _, reporter):
            master.is_ours = is_ours
            async with in_background(reporter.run()):
                await until(lambda: len(master.heartbeats) > 1)
            await reporter.announce_stop()
            goodbyes = [beat.workerId for beat in master.heartbeats if beat.leaving]
            assert goodbyes == ([77] if is_ours else [])


async def test_goodbye_to_a_master_that_is_gone_ends(tmp_path: Path) -> None:
    """A whole cluster is stopped at once; its workers must not wait for masters that ended first."""
    async with reporting(tmp_path) as (master, _, _, reporter):
        master.is_ours = True
        async with in_background(reporter.run()):
            await until(lambda: len(master.heartbeats) > 1)
        master.failing_heartbeats = 1
        await reporter.announce_stop()
        assert not any(beat.leaving for beat in master.heartbeats)


async def test_a_worker_out_of_service_reports_what_is_only_here(tmp_path: Path) -> None:
    """The official command waits until a worker's page shows no operations, and then lets the operator stop it."""
    async with reporting(tmp_path) as (master, _, blocks, reporter):
        master.is_ours, master.only_there = True, 3
        status = WorkerStatus(conf_of(role="worker"), blocks, WorkerMetrics(), reporter, "w:1")
        async with in_background(reporter.run()):
            await until(lambda: status.operations()["operationCount"] == 3)
            master.only_there = None
            await until(lambda: status.operations()["operationCount"] == 0, what="in service again")


async def test_metrics_name_under_storages_without_their_credentials(tmp_path: Path) -> None:
    """Every client that reaches the port can read /metrics."""
    async with reporting(tmp_path) as (_, _, blocks, reporter):
        metrics = WorkerMetrics()
        for password in ("hunter2", "hunter3"):
            metrics.add(BYTES_WRITTEN_PER_UFS, 5, f"ftp://ann:{password}@host/d")
        status = WorkerStatus(conf_of(role="worker"), blocks, metrics, reporter, "w:1")
        assert status.counters()["Worker.BytesWrittenPerUfs.UFS:ftp:%2F%2Fann:******@host%2Fd"] == 10


async def test_free_command_removes_blocks(tmp_path: Path) -> None:
    """Deleted files must give their memory back, and the master must hear of it."""
    async with reporting(tmp_path) as (master, _, blocks, reporter):
        await put(blocks, A, b"x")
        master.is_worker_known = True
        master.commands = [common_pb2.Command(commandType=common_pb2.Free, data=[A, C])]
        async with in_background(reporter.run()):
            await until(
                lambda: {block for beat in master.heartbeats for block in beat.removedBlockIds} == {A, C},
                what="both blocks, also the unknown one, reported as removed",
            )
        assert blocks.store.block_count == 0


async def test_refused_lease_is_waited_for(tmp_path: Path) -> None:
    """A thousand workers that restart together register one after the other."""
    async with reporting(tmp_path) as (master, _, _, reporter):
        master.leases_refused = 1
        await reporter.register()
        assert reporter.is_registered


async def test_worker_gives_up_in_the_end(tmp_path: Path) -> None:
    """A worker that has served no client for an hour exits, so that its supervisor notices."""
    now_s = 0.0
    async with reporting(tmp_path) as (master, link, blocks, _):
        master.failing_heartbeats = 10**9
        reporter = Reporting(link, blocks, WorkerMetrics(), ADDRESS, QUICK, clock=lambda: now_s)
        master.is_worker_known = True
        async with in_background(reporter.run()) as running:
            await until(lambda: master.failing_heartbeats < 10**9)
            now_s = 3601.0
            with pytest.raises(Unavailable, match="No master answered for 3600 s"):
                await asyncio.wait_for(running, 10)


async def test_counters_travel_once(tmp_path: Path) -> None:
    """A difference reported twice doubles the cluster's throughput on every page."""
    metrics = WorkerMetrics()
    blocks = open_blocks(tmp_path)
    async with running_master() as (master, link):
        reporter = Reporting(link, blocks, metrics, ADDRESS, QUICK)
        await reporter.register()
        metrics.add(BYTES_READ_REMOTE, 10)
        metrics.add(BYTES_WRITTEN_PER_UFS, 5, "/ufs")
        master.failing_heartbeats = 1
        async with in_background(reporter.run()):
            await until(lambda: len(master.heartbeats) > 3)
        sent = [metric for beat in master.heartbeats for metric in beat.options.metrics]
        assert {(metric.instance, metric.source, metric.name, metric.value) for metric in sent} == {
            ("Worker", "w", BYTES_READ_REMOTE, 10),
            ("Worker", "w", BYTES_WRITTEN_PER_UFS, 5),
        }
        assert len(sent) == 2


# --- pins ---


async def test_pins_follow_the_master(tmp_path: Path) -> None:
    """Pinned files stay in memory; that is what users pin them for."""
    async with reporting(tmp_path) as (master, link, blocks, _):
        await put(blocks, A, b"x")
        master.pinned = [file_id(1)]
        await PinList(link, blocks).refresh()
        assert blocks.store.is_pinned(A)
        master.pinned = []
        await PinList(link, blocks).refresh()
        assert not blocks.store.is_pinned(A)


@pytest.mark.parametrize(
    ("info", "stays"),
    [
        pytest.param(None, False, id="deleted"),
        pytest.param({"completed": False, "persistenceState": "NOT_PERSISTED"}, True, id="still being written"),
        pytest.param({"completed": True, "persistenceState": "TO_BE_PERSISTED"}, True, id="waiting to be persisted"),
        pytest.param({"completed": True, "persistenceState": "PERSISTED"}, False, id="persisted"),
        pytest.param({"completed": True, "persistenceState": "NOT_PERSISTED"}, True, id="in the cache only"),
        pytest.param({"completed": False, "persistenceState": "PERSISTED"}, False, id="written through"),
    ],
)
async def test_writers_pin_lasts_until_the_file_is_safe(
    tmp_path: Path, info: dict[str, Any] | None, stays: bool
) -> None:
    """Released too early an unpersisted file is lost; never released its memory is lost."""
    now_s = 0.0
    async with reporting(tmp_path) as (master, link, blocks, _):
        pins = PinList(link, blocks, clock=lambda: now_s)
        await put(blocks, A, b"x", pin=True)
        if info is not None:
            master.files[file_id(1)] = files_pb.FileInfo(fileId=file_id(1), **info)
        await pins.refresh()
        assert blocks.store.is_pinned(A), "the master is asked only after a while"
        now_s = ASK_AFTER_S + 1
        await pins.refresh()
        assert blocks.store.is_pinned(A) is stays


async def test_pin_of_a_dead_writer_ends(tmp_path: Path) -> None:
    """Jobs that crash every night must not fill the memory with incomplete files."""
    now_s = 0.0
    async with reporting(tmp_path) as (master, link, blocks, _):
        pins = PinList(link, blocks, clock=lambda: now_s)
        await put(blocks, A, b"x", pin=True)
        master.files[file_id(1)] = files_pb.FileInfo(fileId=file_id(1), completed=False)
        await pins.refresh()
        now_s = ASK_AFTER_S + 1
        await pins.refresh()
        now_s = UNFINISHED_S_MAX
        await pins.refresh()
        assert blocks.store.is_pinned(A)
        now_s += ASK_AGAIN_S + ASK_AFTER_S + 1
        await pins.refresh()
        assert not blocks.store.is_pinned(A)


# --- persisting ---


@asynccontextmanager
async def persisting(tmp_path: Path) -> AsyncIterator[tuple[FakeMaster, LocalBlocks, Persister, Path]]:
    ufs = tmp_path / "ufs"
    ufs.mkdir()
    async with reporting(tmp_path) as (master, link, blocks, _):
        master.ufs = str(ufs)
        mounts = UfsMounts(link.mount_info)
        persister = Persister(
            link,
            lambda: 77,
            Uploader(adding_to(blocks).readers, mounts, WorkerMetrics(), None),
            lambda block: asyncio.sleep(0),
            None,
            WorkerMetrics(),
            interval_s=0.01,
            timeout_s=5,
        )
        persister.start()
        yield master, blocks, persister, ufs
        await persister.close()


def order(master: FakeMaster, ufs: Path, blocks: list[int], length: int) -> PersistOrder:
    master.files[file_id(1)] = files_pb.FileInfo(
        fileId=file_id(1),
        ufsPath=f"{ufs}/d/file",
        length=length,
        mode=0o640,
        mountId=1,
        blockIds=blocks,
        completed=True,
    )
    master.orders = [(file_id(1), blocks, str(unpublished(ufs)))]
    return PersistOrder(file_id(1), tuple(blocks), str(unpublished(ufs)))


def unpublished(ufs: Path) -> Path:
    """Return where the master looks for what this worker wrote; it gives the file its final name."""
    return Path(persist_path(str(ufs), "cluster", file_id(1)))


@pytest.fixture(params=["in one step", "in parts"])
def either_size(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Small and large files are written in different ways."""
    if request.param == "in parts":
        monkeypatch.setattr("pyalluxio.worker.masters.persist.SMALL_BYTES_MAX", 4)


@pytest.mark.usefixtures("either_size")
async def test_ordered_file_is_persisted_and_reported(tmp_path: Path) -> None:
    """ASYNC_THROUGH is the default: without this no file ever reaches the under storage."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"first ")
        await put(blocks, B, b"second")
        order(master, ufs, [A, B], 12)
        async with in_background(persister.run()):
            await until(lambda: master.persisted)
        written = unpublished(ufs)
        assert written.read_bytes() == b"first second"
        assert written.stat().st_mode & 0o777 == 0o640
        found = fingerprint.parse(master.persisted[file_id(1)])
        assert found is not None and (found.ufs, found.mode) == ("local", "416")
        assert [path for path in ufs.rglob("*") if path.is_file()] == [written]


@pytest.mark.usefixtures("either_size")
async def test_a_storage_is_given_the_length_of_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Buckets take larger files then, and some only parts of equal size, which depends on it."""
    given, usual = [], LocalUfs.create

    async def create(storage: LocalUfs, path: str, options: CreateOptions) -> UfsWriter:
        given.append(options.length_bytes)
        return await usual(storage, path, options)

    monkeypatch.setattr(LocalUfs, "create", create)
    monkeypatch.setattr(SharedFolder, "write", Ufs.write)  # as in buckets
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"first ")
        await put(blocks, B, b"second")
        await persister.persist(order(master, ufs, [A, B], 12))
    assert given == [12]


async def test_file_that_went_away_is_dropped(tmp_path: Path) -> None:
    """A deleted file must not reappear in the under storage."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"data")
        ordered = order(master, ufs, [A], 4)
        del master.files[file_id(1)]
        assert await persister.persist(ordered) is None
        assert list(ufs.rglob("*")) == []


async def test_a_small_file_is_written_without_a_question(tmp_path: Path) -> None:
    """The master is only asked if a block is missing: that is not an error once the file is deleted."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"data")
        ordered = replace(order(master, ufs, [A], 4), info=master.files.pop(file_id(1)))
        ordered.info.ClearField("ufsPath")  # in an order, it asks for a publication under that key
        assert await persister.persist(ordered) is not None
        assert unpublished(ufs).read_bytes() == b"data"
        await blocks.remove(A)
        assert await persister.persist(ordered) is None


@pytest.mark.usefixtures("either_size")
@pytest.mark.parametrize("length", [5, 7])
async def test_blocks_of_another_length_write_nothing(tmp_path: Path, length: int) -> None:
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"first ")
        with pytest.raises(Unavailable, match=f"has {length} bytes; its blocks here have 6"):
            await persister.persist(order(master, ufs, [A], length))
        assert [path for path in ufs.rglob("*") if path.is_file()] == []


@pytest.mark.usefixtures("either_size")
async def test_missing_block_writes_nothing(tmp_path: Path) -> None:
    """Half a file under the final name would count as the file."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"first ")
        ordered = order(master, ufs, [A, B], 12)
        with pytest.raises(BlockDoesNotExist):
            await persister.persist(ordered)
        assert [path for path in ufs.rglob("*") if path.is_file()] == []
        async with in_background(persister.run()):
            await put(blocks, B, b"second")
            await until(lambda: master.persisted, what="the next order being obeyed")


async def test_failed_file_is_tried_again(tmp_path: Path) -> None:
    """An under storage that is away for a minute must not lose files."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"data")
        order(master, ufs, [A], 4)
        (ufs / PERSISTENCE_FOLDER).write_text("in the way")
        async with in_background(persister.run()):
            await until(lambda: persister._failures, what="the first failure")
            master.orders = []
            (ufs / PERSISTENCE_FOLDER).unlink()
            await until(lambda: master.persisted)
        assert unpublished(ufs).read_bytes() == b"data"


async def test_an_unexpected_error_costs_one_file_an_attempt(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A storage library raised its own error class; after four of those nothing was persisted any longer."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"data")
        ordered = order(master, ufs, [A], 4)
        errors = [KeyError("Contents")] * LARGE_TASKS_MAX
        persist = persister.persist

        async def persist_with_errors(order: PersistOrder) -> str | None:
            if errors:
                raise errors.pop()
            return await persist(order)

        monkeypatch.setattr(persister, "persist", persist_with_errors)
        monkeypatch.setattr("pyalluxio.worker.masters.persist.RETRY", RetryPolicy.counted(LARGE_TASKS_MAX + 1, 0, 0))
        async with in_background(persister.run()):
            await until(lambda: master.persisted)
        assert not errors and unpublished(ufs).read_bytes() == b"data"
        assert ordered.file_id in master.persisted


async def test_a_persisting_task_that_ends_is_noticed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The worker ends and is started again, instead of looking alive while files stay in memory alone."""
    async with persisting(tmp_path) as (master, blocks, persister, ufs):
        await put(blocks, A, b"data")
        order(master, ufs, [A], 4)

        async def persist(order: PersistOrder) -> str | None:
            raise InvariantViolated("a mistake")

        monkeypatch.setattr(persister, "persist", persist)
        async with in_background(persister.run()), asyncio.timeout(10):
            with pytest.raises(InvariantViolated, match="a mistake"):
                await persister.watch()


@pytest.mark.parametrize(("follows_pace", "pause_s"), [(True, 5.0), (False, 0.01)])
async def test_the_master_sets_the_pace(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, follows_pace: bool, pause_s: float
) -> None:
    """A thousand workers would overload the leader, or an operator's interval would be ignored."""
    pauses: list[float] = []

    async def pause(_: object, pause_s: float, *, is_busy: bool) -> None:
        pauses.append(pause_s)
        await asyncio.Event().wait()

    monkeypatch.setattr(heartbeat_module.MasterReporter, "_pause", pause)
    async with reporting(tmp_path, ReportSettings(0.01, follows_pace=follows_pace)) as (master, _, _, reporter):
        master.is_ours, master.pace_ms = True, 5000
        async with in_background(reporter.run()):
            await until(lambda: pauses)
    assert pauses == [pause_s]
