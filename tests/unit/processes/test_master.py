"""What a master checks before it makes anything."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, DeadlineExceeded, JournalNotFormatted
from pyalluxio.journal.options import JournalOptions
from pyalluxio.processes.local import ready
from pyalluxio.processes.master import master
from pyalluxio.processes.master.master import MasterProcess, hand_over, rpc_addresses
from pyalluxio.raft.messages import PeerId, Role
from tests.support.configuration import conf_of
from tests.support.ports import free_port


async def test_an_unformatted_journal_gets_no_store(tmp_path: Path) -> None:
    """The empty store of a failed start would be taken for that of the journal which is mounted later."""
    conf = conf_of(
        {
            "alluxio.master.hostname": "127.0.0.1",
            "alluxio.master.journal.folder": str(tmp_path / "journal"),
            "alluxio.master.metastore.dir": str(tmp_path / "metastore"),
        },
        role="master",
    )
    with pytest.raises(JournalNotFormatted, match="init format"):
        await MasterProcess(conf).run()
    assert list(tmp_path.iterdir()) == []


async def test_one_of_three_without_a_journal_is_not_announced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If `init format` was forgotten, `process start` has to report it, not that all masters are healthy."""
    dead = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    monkeypatch.setattr(master, "ANNOUNCE_AFTER_S", 0.0)
    monkeypatch.setattr(JournalOptions, "of", lambda conf: JournalOptions(join_timeout_s=1.0))
    monkeypatch.setenv(ready.READY_FILE_VARIABLE, str(tmp_path / "ready"))
    conf = conf_of(
        {
            "alluxio.master.hostname": "127.0.0.1",
            "alluxio.master.embedded.journal.port": dead[0].rpartition(":")[2],
            "alluxio.master.embedded.journal.addresses": ",".join(dead),
            "alluxio.master.rpc.port": str(free_port()),
            "alluxio.master.web.port": "0",
            "alluxio.master.journal.folder": str(tmp_path / "journal"),
            "alluxio.master.metastore.dir": str(tmp_path / "metastore"),
            "alluxio.master.mount.table.root.ufs": str(tmp_path),
        },
        role="master",
    )
    with pytest.raises(JournalNotFormatted, match="no leader answered among .* run `alluxio init format`"):
        await MasterProcess(conf).run()
    assert not (tmp_path / "ready").exists()


@pytest.mark.parametrize(
    ("journals", "rpcs", "expected"),
    [
        ("a:1,b:1", "b:7,a:8", {"a_1": "a:8", "b_1": "b:7"}),
        ("a:1,b:1", "", {"a_1": "a:19998", "b_1": "b:19998"}),
        ("h:1,h:2", "h:7,h:8", {"h_1": "h:7", "h_2": "h:8"}),
        ("a:1,b:1", "x:7,y:8", {"a_1": "x:7", "b_1": "y:8"}),
        ("a:1,b:1", "x:7", {"a_1": "a:19998", "b_1": "b:19998"}),
    ],
    ids=["by host", "by port", "one host", "other names", "too few"],
)
def test_members_are_named_by_what_clients_connect_to(journals: str, rpcs: str, expected: dict[str, str]) -> None:
    """A standby that names a journal port sends people to a port that speaks another protocol."""
    conf = conf_of(
        {"alluxio.master.embedded.journal.addresses": journals, "alluxio.master.rpc.addresses": rpcs}, role="master"
    )
    assert rpc_addresses(conf) == expected


class Node:
    """A journal that is asked to hand over."""

    def __init__(self, role: Role, members: int, error: AlluxioError | None = None) -> None:
        self._role, self._error = role, error
        self._voters = tuple(PeerId(f"m{number}_19200") for number in range(members))
        self.targets: list[str | None] = []

    def status(self) -> Any:
        return SimpleNamespace(role=self._role, configuration=SimpleNamespace(voters=self._voters))

    async def transfer_leadership(self, target: str | None, timeout_s: float) -> None:
        assert timeout_s <= 2
        self.targets.append(target)
        if self._error is not None:
            raise self._error


@pytest.mark.parametrize(
    ("role", "members", "expected"),
    [(Role.LEADER, 3, [None]), (Role.LEADER, 1, []), (Role.FOLLOWER, 3, [])],
    ids=["to the best one", "alone", "a standby"],
)
async def test_a_leader_that_stops_hands_over(role: Role, members: int, expected: list[str | None]) -> None:
    """Otherwise every planned restart of a leader costs clients an election."""
    node = Node(role, members)
    await hand_over(node)  # type: ignore[arg-type]
    assert node.targets == expected


async def test_leader_stops_although_no_one_takes_over() -> None:
    node = Node(Role.LEADER, 2, DeadlineExceeded("not in time"))
    await hand_over(node)  # type: ignore[arg-type]
    assert node.targets == [None]
