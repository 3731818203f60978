"""Files that are written through are published with the agreement of the master, if it is one that knows of it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from pyalluxio.errors import DeadlineExceeded, FileDoesNotExist, NotFound
from pyalluxio.ufs.reserved_paths import persist_path
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import publication_pb2
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.write_stream import WriteStreams
from pyalluxio.worker.ufs import publishing
from pyalluxio.worker.ufs.publishing import Publisher
from pyalluxio.worker.ufs.ufs_mounts import MountInfo, UfsMounts
from pyalluxio.worker.uploads.transfer import LocalTransfer
from pyalluxio.worker.uploads.upload import Uploader
from tests.support.waiting import until

FILE_ID = 33554431


class Master:
    """Notes each step of a publication, with what is in the storage then; refuses one kind of step."""

    def __init__(self, ufs: Path, *, is_ours: bool = True, refuses: int | None = None) -> None:
        self.ufs = ufs
        self.steps: list[tuple[int, bool]] = []
        self.reported: Any = None
        self.announced: Any = None
        self._is_ours = is_ours
        self._refuses = refuses

    async def ask(self, request: Any) -> Any:
        publication = request.options.publication
        self.steps.append((publication.kind, (self.ufs / "d/f").exists()))
        self.reported = publication
        if publication.kind == publication_pb2.BEGIN:
            self.announced = publication
        if publication.kind == self._refuses:
            raise FileDoesNotExist("The file was replaced.")
        if not self._is_ours:
            return messages.GetUfsInfoPResponse(ufsInfo=messages.UfsInfo(uri=str(self.ufs)))
        reply = publication_pb2.Reply(fileId=FILE_ID, unfinishedUfsPath=persist_path(str(self.ufs), "cluster", FILE_ID))
        return messages.GetUfsInfoPResponse(publication=reply)


async def write(master: Master, data: bytes = b"12345") -> None:
    """Write a file through, as an official client does: it names a path and no file."""

    async def mount_info(mount_id: int) -> MountInfo:
        return MountInfo(str(master.ufs), {})

    async def requests() -> AsyncIterator[bytes]:
        command = pb.WriteRequestCommand(type=pb.UFS_FILE, id=-1)
        command.create_ufs_file_options.ufs_path = f"{master.ufs}/d/f"
        command.create_ufs_file_options.mount_id = 1
        yield pb.WriteRequest(command=command).SerializeToString()
        yield pb.WriteRequest(chunk=pb.Chunk(data=data)).SerializeToString()

    async def unused(*arguments: Any) -> None:
        raise AssertionError("no block is written")

    mounts = UfsMounts(mount_info)
    new_blocks = Mock(spec=[], blocks=None, readers=None, paused=Mock())
    uploader = Uploader(new_blocks.readers, mounts, WorkerMetrics(), None)
    streams = WriteStreams(new_blocks, uploader, unused, unused, unused, WorkerMetrics(), master.ask)
    assert [reply async for reply in streams.write_block(requests(), None)] == []


def files(ufs: Path) -> list[str]:
    return [path.name for path in ufs.rglob("*") if path.is_file()]


async def test_a_file_gets_its_name_between_agreement_and_report(tmp_path: Path) -> None:
    """The master's lock on the path has to cover the moment in which others can see the file."""
    master = Master(tmp_path)
    await write(master)
    assert master.steps == [
        (publication_pb2.ASK, False),
        (publication_pb2.BEGIN, False),
        (publication_pb2.END, True),
    ]
    assert (master.reported.fileId, master.announced.length, master.reported.length) == (FILE_ID, 5, 5)
    assert master.announced.contentHash == master.reported.contentHash != ""
    assert files(tmp_path) == ["f"]


@pytest.mark.parametrize("step", [publication_pb2.ASK, publication_pb2.BEGIN])
async def test_a_refused_file_leaves_nothing(tmp_path: Path, step: int) -> None:
    """Data written for a deleted file would reappear with the next listing, or stay forever."""
    with pytest.raises(NotFound):
        await write(Master(tmp_path, refuses=step))
    assert files(tmp_path) == []
    assert not (tmp_path / "d").exists()


async def test_a_file_is_reported_although_its_client_dies(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The storage completes a request that was sent. Unknown to the master, the object would outlive its file."""
    master, publish = Master(tmp_path), LocalTransfer.close

    async def publish_for_a_dead_client(file: LocalTransfer, condition: Any) -> str | None:
        content_hash = await publish(file, condition=condition)
        writing.cancel()
        await asyncio.sleep(0)  # the storage's reply is on its way
        return content_hash

    monkeypatch.setattr(LocalTransfer, "close", publish_for_a_dead_client)
    writing = asyncio.create_task(write(master))
    with pytest.raises(asyncio.CancelledError):
        await writing
    assert (master.reported.kind, master.reported.length, files(tmp_path)) == (publication_pb2.END, 5, ["f"])


async def test_a_client_that_names_its_file_costs_no_question(tmp_path: Path) -> None:
    """Small files are written by the thousand; the master is asked about the first one only."""
    master = Master(tmp_path)
    publisher = Publisher(master.ask)
    asked = await publisher.begin(1, f"{tmp_path}/d/f", FILE_ID)
    named = await publisher.begin(1, f"{tmp_path}/d/g", 2 * FILE_ID + 1)
    assert asked is not None and named is not None
    assert named.unfinished_path == persist_path(str(tmp_path), "cluster", 2 * FILE_ID + 1)
    assert len(master.steps) == 1
    assert await publisher.begin(1, f"{tmp_path}/d/f", None) is not None
    assert len(master.steps) == 2, "official clients name none"


async def test_under_an_official_master_the_worker_publishes_by_itself(tmp_path: Path) -> None:
    """It answers the question about the mount, and does not see the one about the file."""
    master = Master(tmp_path, is_ours=False)
    await write(master)
    assert master.steps == [(publication_pb2.ASK, False)]
    assert files(tmp_path) == ["f"]


@pytest.mark.parametrize(
    ("path", "leader_answers", "waits"), [("s3://b/f", True, True), ("s3://b/f", False, False), ("/f", True, False)]
)
async def test_an_upload_waits_for_its_turn_in_a_bucket(
    path: str, leader_answers: bool, waits: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A file would fail because another upload to its path takes more than a minute."""
    monkeypatch.setattr(publishing, "RENEW_S", 0.01)
    steps = []

    async def ask(request: Any) -> Any:
        steps.append(step := request.options.publication)
        if len(steps) == 1:
            await until(lambda: len(steps) > 2, what="renewals")
        if step is steps[0] or not leader_answers:
            raise DeadlineExceeded("The call was not answered.")
        return messages.GetUfsInfoPResponse(publication=publication_pb2.Reply(fileId=FILE_ID))

    with nullcontext() if waits else pytest.raises(DeadlineExceeded):
        async with publishing.Publication(ask, 1, path, FILE_ID, "").agreed(5, None, None):
            pass
    assert sum(step.kind == publication_pb2.BEGIN and not step.isRenewal for step in steps) == 1 + waits
