"""Small blocks of concurrent writers share the calls that commit them."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import FailedPrecondition
from pyalluxio.ids import first_block_id
from pyalluxio.wire.gen.block_master_pb2 import CommitBlockPRequest, CommitBlockPResponse
from pyalluxio.worker.masters import shared_commits
from tests.support.master.master_harness import Disk
from tests.support.master.whole_files import prepared


@pytest.mark.parametrize(
    ("is_older", "wrong", "call_count"), [(False, None, 2), (False, 5, 3), (False, 1, 8), (True, None, 8)]
)
async def test_each_writer_gets_its_own_outcome(
    is_older: bool, wrong: int | None, call_count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A block that counted as committed with its neighbour would have no location, or the wrong length."""
    monkeypatch.setattr(shared_commits, "WAIT_S", 60)
    async with Disk().master() as cluster:
        worker_id, calls = await prepared(cluster), []
        files = [await cluster.create(f"/{number}", operation=1 + number, lengthBytes=5) for number in range(8)]
        block_ids = [first_block_id(file.fileId) for file in files]

        async def call(request: CommitBlockPRequest) -> CommitBlockPResponse:
            calls.append(request)
            await asyncio.sleep(0)
            if is_older:
                request.ClearField("others")
            return await cluster.blocks.commit_block(request, None)

        requests = (
            CommitBlockPRequest(workerId=worker_id, blockId=block_id, length=5 + (number == wrong), tierAlias="MEM")
            for number, block_id in enumerate(block_ids)
        )
        errors = await asyncio.gather(*map(shared_commits.SharedCommits(call).commit, requests), return_exceptions=True)
        for number, (block_id, error) in enumerate(zip(block_ids, errors, strict=True)):
            outcome = (error and type(error), len(cluster.master.block_master.locations(block_id)))
            assert outcome == ((FailedPrecondition, 0) if number == wrong else (None, 1))
        assert len(calls) == call_count
