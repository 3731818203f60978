"""Which orders to free a block a worker follows, for each way in which a report and a commit can overlap."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters import free_orders
from pyalluxio.worker.masters.free_orders import FreeOrders
from pyalluxio.worker.metrics import WorkerMetrics
from tests.support.waiting import until
from tests.support.worker.reporting import A, B, C, open_blocks, put


@pytest.fixture
async def blocks(tmp_path: Path) -> AsyncIterator[LocalBlocks]:
    opened = open_blocks(tmp_path)
    for block in (A, B, C):
        await put(opened, block, b"data")
    yield opened
    opened.close()


@pytest.fixture
async def orders(blocks: LocalBlocks) -> AsyncIterator[FreeOrders]:
    following = FreeOrders(blocks, WorkerMetrics())
    yield following
    await following.close()


async def left_after_freeing_c(blocks: LocalBlocks, orders: FreeOrders) -> set[int]:
    """Return the blocks that remain; orders are followed in sequence, so all earlier ones have been."""
    with orders.reporting() as free:
        free([C])
    await until(lambda: blocks.store.committed(C) is None)
    return {block.block_id for block in blocks.store.blocks()}


@pytest.mark.parametrize(
    ("steps", "stays"),
    [
        ("begin end report answer", False),
        ("begin report end answer", True),
        ("begin report answer end", True),
        ("report begin end answer", True),
        ("report begin answer end", True),
        ("report answer begin end", True),  # the order still waits in the queue
        ("begin begin end report answer end", True),
        ("begin report answer end report answer", False),
    ],
)
async def test_an_order_from_before_a_commit_is_skipped(
    blocks: LocalBlocks, orders: FreeOrders, steps: str, stays: bool
) -> None:
    commits: list[ExitStack] = []
    with ExitStack() as report:
        for step in steps.split():
            if step == "begin":
                commits.append(ExitStack())
                commits[-1].enter_context(orders.committing(A))
            elif step == "end":
                commits.pop().close()
            elif step == "report":
                free = report.enter_context(orders.reporting())
            else:
                free([A, B])
                report.close()
    assert await left_after_freeing_c(blocks, orders) == ({A} if stays else set())


async def test_a_block_whose_commit_failed_is_freed(blocks: LocalBlocks, orders: FreeOrders) -> None:
    with pytest.raises(Unavailable), orders.committing(A):
        raise Unavailable("no master")
    with orders.reporting() as free:
        free([A])
    assert await left_after_freeing_c(blocks, orders) == {B}


async def test_a_report_that_saw_too_many_commits_frees_nothing(
    blocks: LocalBlocks, orders: FreeOrders, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(free_orders, "COMMITS_PER_REPORT_MAX", 1)
    with orders.reporting() as free, orders.committing(A), orders.committing(B):
        free([A, B])
    assert await left_after_freeing_c(blocks, orders) == {A, B}
