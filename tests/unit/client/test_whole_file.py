"""A write whose workers fail, and are there again."""

from __future__ import annotations

from collections.abc import Collection
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.client.write import placement, whole_file
from pyalluxio.concurrency.retry import RESTARTING
from pyalluxio.errors import AlluxioError, AlreadyExists, Cancelled, Unauthenticated, Unavailable

WORKERS = ("w1", "w2")


class Writer:
    """A new file; each worker in `down` fails it, and is found in turn."""

    is_removed = True
    is_refused = False
    may_be_stored = False
    error: type[AlluxioError] = Unavailable
    status = SimpleNamespace(path="/f")

    def __init__(self, down: set[str], avoid: Collection[str] = ()) -> None:
        self.down = down
        self.failed_workers = frozenset(avoid)

    async def __aenter__(self) -> Writer:
        return self

    async def __aexit__(self, *_: object) -> None:
        return None

    async def has_other_workers(self) -> bool:
        return not set(WORKERS) <= self.failed_workers

    def may_be_restarting(self, error: AlluxioError) -> bool:
        return error.status in RESTARTING

    async def fill(self) -> None:
        for worker in WORKERS:
            if worker not in self.failed_workers:
                if worker not in self.down:
                    return
                self.failed_workers |= {worker}
                raise self.error(f"{worker} is down.")
        raise Unavailable("Every worker has failed.")


async def write(down: set[str], returning: bool) -> int:
    """Write a file; return how often it was created."""
    created = 1

    async def create_file(path: str, avoid: Collection[str]) -> Writer:
        nonlocal created
        created += 1
        if returning and not avoid:
            down.clear()
        return Writer(down, avoid)

    files: Any = SimpleNamespace(create_file=create_file)
    await whole_file.write_whole(files, Writer(down), lambda writer: writer.fill())  # type: ignore[arg-type, attr-defined]
    return created


@pytest.mark.parametrize("error", [Unavailable, Cancelled, Unauthenticated])
async def test_workers_that_restart_one_after_the_other(
    monkeypatch: pytest.MonkeyPatch, error: type[AlluxioError]
) -> None:
    """Rolling restarts are quick: the first worker is back when the second one stops, and a write met both."""
    monkeypatch.setattr(placement, "RESTARTS", placement.RESTARTS._replace(base_ms=0))
    monkeypatch.setattr(Writer, "error", error)
    assert await write({"w1", "w2"}, returning=True) == 3


@pytest.mark.parametrize("may_be_stored", [False, True])
async def test_a_writer_does_not_lose_against_itself(*, may_be_stored: bool) -> None:
    """Its worker died after the object was sent. After a refusal, the caller would append or commit a second time."""

    async def create_file(path: str, avoid: Collection[str]) -> Writer:
        raise AlreadyExists(f"{path} exists.")

    files: Any = SimpleNamespace(create_file=create_file)
    first: Any = Writer({"w1"})
    first.may_be_stored = may_be_stored
    with pytest.raises(Unavailable if may_be_stored else AlreadyExists):
        await whole_file.write_whole(files, first, lambda writer: first.fill())


async def test_workers_that_stay_down(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(placement, "RESTARTS", placement.RESTARTS._replace(base_ms=0))
    with pytest.raises(Unavailable, match="is down"):
        await write({"w1", "w2"}, returning=False)
