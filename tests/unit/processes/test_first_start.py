"""`init first-start` on real folders and ports; tests/e2e/kubernetes/test_pods.py has it with running masters."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path

import pytest

from pyalluxio.errors import ConfigurationError, FailedPrecondition, Unavailable
from pyalluxio.journal.disk.format import is_formatted
from pyalluxio.processes.setup.first_start import FirstStart
from tests.support.configuration import conf_of
from tests.support.ports import free_port


@pytest.fixture(autouse=True)
def root(tmp_path: Path) -> Path:
    (tmp_path / "ufs").mkdir()
    return tmp_path / "ufs"


def masters(folder: Path, count: int, name: str = "a/b") -> list[FirstStart]:
    ports = [free_port() for _ in range(count)]
    shared = {
        "alluxio.master.hostname": "127.0.0.1",
        "alluxio.master.bind.host": "127.0.0.1",
        "alluxio.master.mount.table.root.ufs": str(folder / "ufs"),
        "alluxio.master.embedded.journal.addresses": ",".join(f"127.0.0.1:{port}" for port in ports),
        "alluxio.master.rpc.addresses": ",".join(f"127.0.0.1:{free_port()}" for _ in ports),
    }
    own = [
        {"alluxio.work.dir": str(folder / f"m{number}"), "alluxio.master.embedded.journal.port": str(port)}
        for number, port in enumerate(ports)
    ]
    return [FirstStart(conf_of({**shared, **each}, role="master"), name, print) for each in own]


def formatted(folder: Path) -> list[str]:
    return sorted(each.name for each in folder.glob("m*") if is_formatted(each / "journal"))


def files_in(folder: Path) -> dict[Path, bytes]:
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}


async def test_a_majority_of_empty_masters_is_not_enough(tmp_path: Path) -> None:
    """The third one may have the whole namespace."""
    results = await asyncio.gather(*(each.prepare(0.5) for each in masters(tmp_path, 3)[:2]), return_exceptions=True)
    assert [type(each) for each in results] == [Unavailable] * 2
    assert "Nothing was formatted: no answer from 127.0.0.1:" in str(results[0])
    assert files_in(tmp_path) == {}


async def test_a_cluster_is_founded_once_for_each_name(tmp_path: Path) -> None:
    """After the loss of its volume, a master would serve an empty namespace as if nothing had happened."""
    await masters(tmp_path, 1)[0].prepare(30)
    assert formatted(tmp_path) == ["m0"]
    shutil.rmtree(tmp_path / "m0")
    with pytest.raises(FailedPrecondition, match="founded before, as .*/.alluxio_ufs_persistence/founded-a%2Fb shows"):
        await masters(tmp_path, 1)[0].prepare(30)
    assert formatted(tmp_path) == []
    await masters(tmp_path, 1, "another")[0].prepare(30)
    assert formatted(tmp_path) == ["m0"]


@pytest.mark.parametrize("file", ["metastore/snapshots/7/data.mdb", "journal/raft/group/current/log_0-9"])
async def test_the_rest_of_a_journal_is_not_touched(tmp_path: Path, file: str) -> None:
    """`journal force-quorum` may be able to save it."""
    (tmp_path / "m0" / file).parent.mkdir(parents=True)
    (tmp_path / "m0" / file).write_text("data")
    await masters(tmp_path, 1)[0].prepare(30)
    assert files_in(tmp_path) == {tmp_path / "m0" / file: b"data"}


async def test_only_a_new_cluster_needs_its_under_storage(tmp_path: Path, root: Path) -> None:
    """A missing mount hides the record; but it must not keep a master with a journal from starting."""
    root.rmdir()
    (master,) = masters(tmp_path, 1)
    with pytest.raises(ConfigurationError, match="ufs cannot be used: it does not exist"):
        await master.prepare(30)
    root.mkdir()
    await master.prepare(30)
    shutil.rmtree(root)
    (meta,) = tmp_path.rglob("raft-meta")
    meta.write_text("term=7\n")
    await master.prepare(30)
    assert files_in(tmp_path) == {meta: b"term=7\n"}
