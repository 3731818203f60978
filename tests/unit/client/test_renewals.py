"""A file that replaces another one is deleted when its writer seems to be dead: one that is open must never seem so."""

from __future__ import annotations

import asyncio
import gc
from typing import Any

import pytest

from pyalluxio.client.file_info import file_info
from pyalluxio.client.masters import renewals
from pyalluxio.client.masters.renewals import Renewals
from pyalluxio.client.options import Defaults
from pyalluxio.errors import FileDoesNotExist, Unavailable
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from tests.support.waiting import until

BESIDE = "/d/f.alluxio.0x0000000000000001.tmp"
MOVED = "/e/f.alluxio.0x0000000000000001.tmp"


class Master:
    """The part of a master's client that renewals use."""

    def __init__(self) -> None:
        self.searches = 0
        self.path = BESIDE
        self.renewed: list[tuple[str, int]] = []
        self.errors: list[Exception] = []

    async def set_attribute(self, path: str, options: Any) -> None:
        if self.errors:
            raise self.errors.pop()
        if path != self.path:
            raise FileDoesNotExist.at(path)
        assert options.commonOptions.ttl >= renewals.SILENT_MS
        self.renewed.append((path, options.writtenFileId))

    async def file_path(self, file_id: int) -> str:
        self.searches += 1
        return self.path


class Writer:
    """Whoever has the file open."""


@pytest.fixture
def master(monkeypatch: pytest.MonkeyPatch) -> Master:
    monkeypatch.setattr(renewals, "INTERVAL_S", 0.001)
    monkeypatch.setattr(renewals, "AGAIN_S", 0.001)
    return Master()


def begin(master: Master, writer: Writer) -> Renewals:
    renewed = Renewals(master)  # type: ignore[arg-type]
    renewed.add(writer, file_info(pb.FileInfo(fileId=7, path=BESIDE)), Defaults())
    return renewed


async def test_an_open_file_is_renewed_until_it_is_closed(master: Master) -> None:
    writer = Writer()
    renewed = begin(master, writer)
    await until(lambda: len(master.renewed) > 3)
    assert {*master.renewed} == {(BESIDE, 7)}
    renewed.remove(writer)
    assert renewed._task is not None
    await asyncio.wait_for(renewed._task, 10)
    await renewed.close()


async def test_it_goes_on_after_an_outage_and_a_rename_of_the_directory(master: Master) -> None:
    """Masters may be away for minutes, and directories are renamed while files in them are written."""
    writer = Writer()
    master.errors = [Unavailable("No master leads.")] * 3
    renewed = begin(master, writer)
    await until(lambda: bool(master.renewed))
    master.path = MOVED
    await until(lambda: (MOVED, 7) in master.renewed)
    await renewed.close()


async def test_the_complete_file_is_left_alone(master: Master) -> None:
    """Earlier masters take a renewal for a time to live: the file would be deleted ten minutes after it was written."""
    writer = Writer()
    renewed = begin(master, writer)
    await until(lambda: bool(master.renewed))
    master.path = "/d/f"
    await until(lambda: master.searches > 2)
    assert {*master.renewed} == {(BESIDE, 7)}
    await renewed.close()


async def test_a_file_that_no_one_holds_any_more_is_not_renewed(master: Master) -> None:
    """A program that drops a file without closing it would keep the remains for as long as it runs."""
    writer = Writer()
    renewed = begin(master, writer)
    await until(lambda: bool(master.renewed))
    del writer
    gc.collect()
    assert renewed._task is not None
    await asyncio.wait_for(renewed._task, 10)
