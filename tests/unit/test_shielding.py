"""Shared work outlives the callers that give up on it, in the same way on every Python."""

from __future__ import annotations

import asyncio
import gc
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from pyalluxio.concurrency import shielding
from pyalluxio.concurrency.shielding import shield
from pyalluxio.ufs.blocking import to_the_end


async def abandoned() -> asyncio.Future[int]:
    """Return work whose first waiter was cancelled."""
    work: asyncio.Future[int] = asyncio.Future()
    waiter = shield(work)
    waiter.cancel()
    await asyncio.wait([waiter])
    return work


async def test_other_waiters_get_the_result() -> None:
    work = await abandoned()
    waiter = shield(work)
    work.set_result(7)
    assert (await waiter, await shield(work)) == (7, 7)


async def test_cancelled_work_cancels_its_waiters() -> None:
    work = await abandoned()
    waiter = shield(work)
    work.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiter


async def test_a_handled_error_is_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    """A job would print tracebacks after each timeout."""
    work = await abandoned()
    waiter, too_late = shield(work), shield(work)
    work.set_exception(KeyError("handled"))
    too_late.cancel()
    with pytest.raises(KeyError):
        await waiter
    assert caplog.records == []


async def test_an_unhandled_error_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    """A bug in a server's background work would leave no trace."""
    (await abandoned()).set_exception(KeyError("a bug"))
    await asyncio.sleep(0)
    gc.collect()
    assert "a bug" in caplog.text


async def test_work_does_not_keep_cancelled_waiters() -> None:
    """Memory would grow with each call that times out during an outage."""
    work: asyncio.Future[int] = asyncio.Future()
    waiter = shield(work)
    reference = weakref.ref(waiter)
    waiter.cancel()
    del waiter
    await asyncio.sleep(0)
    assert reference() is None


async def test_a_cancellation_that_arrives_with_the_result_is_not_lost():
    """A loop of a stopping worker would go on for ever."""
    result = asyncio.get_running_loop().create_future()
    waiter = asyncio.create_task(shielding.wait_for(result, 60))
    await asyncio.sleep(0)
    result.set_result(None)
    waiter.cancel()
    await asyncio.wait([waiter])
    assert waiter.cancelled()
    assert [
        file for file in Path(shielding.__file__).parent.rglob("*.py") if "asyncio.wait_for(" in file.read_text()
    ] == []


async def test_a_task_that_misses_its_cancellation_is_named_and_ended(monkeypatch, caplog):
    async def stubborn():
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    monkeypatch.setattr(shielding, "CANCEL_AGAIN_S", 0.01)
    task = asyncio.create_task(stubborn())
    await asyncio.sleep(0)
    await shielding.wait_for(shielding.end_tasks([task]), 60)
    assert task.cancelled() and "stubborn" in caplog.text


async def test_a_thread_is_awaited_however_often_its_caller_is_cancelled():
    """The caller would close a descriptor that the thread still uses."""
    may_end = threading.Event()
    with ThreadPoolExecutor() as threads:
        task = asyncio.create_task(to_the_end(threads, lambda: may_end.wait(60)))
        for _ in range(5):
            await asyncio.sleep(0)
            assert task.cancel()
        may_end.set()
        await asyncio.wait([task])
    assert task.cancelled()


async def test_a_wait_for_an_event_ends_with_the_event_or_the_time():
    """A periodic task would fail at its first quiet interval, or sleep through its work."""
    event = asyncio.Event()
    await shielding.wait_for_event(event, 0)
    asyncio.get_running_loop().call_soon(event.set)
    await shielding.wait_for(shielding.wait_for_event(event, None), 60)
    assert event.is_set()


async def test_cancelled_tasks_have_cleaned_up_before_their_owner_goes_on():
    """The owner would close a file that a task still uses, or lose its own error for that of the cleanup."""

    async def work():
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            raise OSError("The cleanup failed.")

    task = asyncio.create_task(work())
    await asyncio.sleep(0)
    await shielding.cancel_and_wait(None, task)
    assert isinstance(task.exception(), OSError)
