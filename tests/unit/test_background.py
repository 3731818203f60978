"""Background work must neither fail unnoticed nor outlive its owner."""

from __future__ import annotations

import asyncio

from pyalluxio.concurrency.background import BackgroundTasks


async def fail(error):
    raise error


async def test_only_unexpected_errors_are_logged(caplog):
    tasks = BackgroundTasks(expected=OSError)
    tasks.start(fail(KeyError("x")), "renewal")
    tasks.start(fail(OSError()), "probe")
    await tasks.wait(60)
    errors = [record.getMessage() for record in caplog.records if record.levelname == "ERROR"]
    assert (errors, len(tasks)) == (["The background task renewal failed."], 0)


async def test_waiting_cancels_nothing_and_closing_all_but_its_caller():
    tasks = BackgroundTasks()
    endless = tasks.start(asyncio.Event().wait(), "endless")
    await tasks.wait(0)
    assert list(tasks) == [endless]
    await tasks.start(tasks.close(), "close")
    assert endless.cancelled()
    assert not tasks
