"""The checks of `init validate`, each against what it is there for."""

from __future__ import annotations

import asyncio
import multiprocessing
import os
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio.conf import Configuration
from pyalluxio.processes.validation import folders, names
from pyalluxio.processes.validation.all_hosts import clock_findings
from pyalluxio.processes.validation.plan import Finding, Member, Plan, answer, answered
from pyalluxio.processes.validation.ports import Listener, Target, unreachable
from pyalluxio.processes.validation.separate_process import SeparateProcess
from pyalluxio.processes.validation.storage import StorageCheck, new_mark, put_mark, remove_mark
from tests.support.configuration import conf_of
from tests.support.journal import behind_snapshot
from tests.support.ports import free_port

GB = 1 << 30


def test_a_plan_and_its_answer_travel() -> None:
    plan = Plan(1, (Member("h1", ("master",)), Member("h2", ("master", "worker"))), ("h3",), "m", ("ports",))
    assert Plan.of(plan.text()) == plan
    assert (plan.numbers_of_others(), plan.numbers_of_others("worker")) == ({0}, frozenset())
    findings = [Finding("ports", "It is closed.", is_error=False)]
    assert answered(answer(findings, 7)) == (findings, 7)
    for text in ("", "[]", '{"findings": [{}], "nowMs": 1}'):
        with pytest.raises(ValueError, match="\\w"):
            answered(text)


async def test_hosts_find_each_other_though_one_begins_later() -> None:
    """No process listens yet, and ssh takes longer to one host than to another."""
    first, second = free_port(), free_port()
    early = asyncio.create_task(
        unreachable(0, [Listener("127.0.0.1", first, frozenset({1}))], [Target("127.0.0.1", second, "b")], 20)
    )
    await asyncio.sleep(0)
    assert not early.done()
    late = unreachable(1, [Listener("127.0.0.1", second, frozenset({0}))], [Target("127.0.0.1", first, "a")], 20)
    async with asyncio.timeout(15):  # the check ends early once all hosts have connected
        assert await asyncio.gather(early, late) == [{}, {}]


async def test_a_closed_port() -> None:
    target = Target("127.0.0.1", free_port(), "alluxio.master.rpc.port")
    assert await unreachable(0, [], [target], 0.2) == {target: "connection refused"}


async def test_a_server_that_runs_already_is_enough() -> None:
    """A running cluster can be examined as well; its servers do not ask callers for their names."""
    server = await asyncio.start_server(lambda reader, writer: writer.close(), "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    assert await unreachable(0, [], [Target("127.0.0.1", port, "a")], 5) == {}
    server.close()


def test_names() -> None:
    """Debian gives a host's own name to 127.0.1.1; copied to other hosts that line leads them to themselves."""
    known = {"h1": "127.0.1.1", "h2": "10.0.0.2", "own": "127.0.1.1"}

    def resolve(name: str) -> frozenset[str]:
        return frozenset({known[name]} if name in known else ())

    found = names.look_up(["h1", "h2", "10.0.0.9", "own", "gone", "127.0.0.2"], resolve)
    first, second = names.findings(found, ["h1", "h2", "10.0.0.9", "127.0.0.2"])
    assert first.startswith("Unknown host gone:")
    assert second.startswith("h1 is another host, but resolves to this one (127.0.1.1)")


def worker(folder: Path, **properties: str) -> Configuration:
    return conf_of(
        {
            "alluxio.worker.tieredstore.level0.dirs.path": str(folder / "ram"),
            "alluxio.worker.ramdisk.size": "1GB",
            "alluxio.logs.dir": str(folder / "logs"),
            **{name.replace("_", "."): value for name, value in properties.items()},
        },
        role="worker",
        room_for_all_bytes=2 * GB,
    )


def test_folders_have_the_room_that_they_are_to_use(tmp_path: Path) -> None:
    """A worker with too large a quota fails when the disk is full, in the middle of a job."""
    assert list(folders.findings({"worker": worker(tmp_path)})) == []
    (told,) = folders.findings({"worker": worker(tmp_path, alluxio_worker_ramdisk_size="3GB")})
    assert f"{tmp_path}/ram/alluxioworker is configured for 3 GB, but its disk has space for 2 GB" in told


@pytest.mark.parametrize(("snapshot_index", "told"), [(132, 1), (100, 0)], ids=["needed", "old"])
def test_a_journal_behind_an_official_snapshot(tmp_path: Path, snapshot_index: int, told: int) -> None:
    """Learned from a failed start, it is learned while the official masters are down."""
    journal = behind_snapshot.make(tmp_path / "journal", snapshot_index)
    properties = {
        "alluxio.master.journal.folder": str(journal),
        "alluxio.master.metastore.dir": str(tmp_path / "metastore"),
        "alluxio.logs.dir": str(tmp_path),
    }
    found = folders.findings({"master": conf_of(properties, role="master")})
    assert ["journal of an official master" in text for text in found] == [True] * told


def test_folders_that_cannot_be_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "file").touch()
    (told,) = folders.findings({"worker": worker(tmp_path, alluxio_logs_dir=f"{tmp_path}/file/logs")})
    assert told.startswith(f"{tmp_path}/file is not a folder")
    (tmp_path / "ram").mkdir()
    monkeypatch.setattr(os, "access", lambda path, mode: "ram" in str(path))
    (told,) = folders.findings({"worker": worker(tmp_path)})
    assert told.startswith(f"This user cannot write to {tmp_path}, where alluxio.logs.dir is to be")


@pytest.mark.parametrize(
    ("skews_ms", "told"),
    [
        pytest.param({"h1": 100, "h2": -900, "h3": 400}, [], id="fine"),
        pytest.param({"h1": 100, "h2": 60_000, "h3": 400}, ["h2"], id="one is ahead"),
        pytest.param({"h1": 60_100, "h2": 200, "h3": 400}, ["h1"], id="the first one differs"),
        pytest.param({"h1": 0, "h2": -60_000}, ["h2"], id="two"),
    ],
)
def test_clocks(skews_ms: dict[str, int], told: list[str]) -> None:
    assert [name for name in skews_ms if clock_findings(name, skews_ms)] == told


def storage(root: Path, mark: str = "", *, is_alone: bool = False) -> str:
    conf = conf_of({"alluxio.master.mount.table.root.ufs": str(root)}, role="master")
    return StorageCheck(conf, mark, is_alone=is_alone).finding()


def test_the_root_under_storage(tmp_path: Path) -> None:
    """A folder that only one host has looks fine there, but does not contain the files of other hosts."""
    in_new_process(examine_storage, tmp_path)


def in_new_process(examine: Callable[..., None], *args: object) -> None:
    """Call a function as commands do: this process has threads of other tests, and must not fork."""
    process = multiprocessing.get_context("spawn").Process(target=examine, args=args)
    process.start()
    process.join(120)
    assert process.exitcode == 0, "see the traceback in the captured output"


def examine_storage(tmp_path: Path) -> None:
    root, other = tmp_path / "shared", tmp_path / "other"
    assert "does not exist: mount it, or create it" in storage(root)
    root.mkdir()
    other.mkdir()
    assert storage(root) == ""
    mark = new_mark()
    conf = conf_of({"alluxio.master.mount.table.root.ufs": str(root)}, role="master")
    assert put_mark(conf, mark)
    assert storage(root, mark) == ""
    assert "is not the same storage" in storage(other, mark)
    remove_mark(conf, mark)
    assert list(root.iterdir()) == list(other.iterdir()) == []
    (tmp_path / "file").touch()
    assert "is a file" in storage(tmp_path / "file")


def test_what_hangs_is_not_waited_for() -> None:
    """A dead network mount blocks every process that accesses it; neither a thread nor its process could be ended."""
    in_new_process(examine_hanging)


def examine_hanging() -> None:
    def hang() -> str:
        signal.pause()
        return ""

    assert SeparateProcess(hang).answer(0.2) is None
    assert SeparateProcess(lambda: "fine").answer(20) == "fine"
    assert SeparateProcess(lambda: str(1 / 0)).answer(20) == "division by zero"
