"""The endpoint of a shared cache reports the mounted folders of its host that are too old to report themselves."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import __version__
from pyalluxio.client.masters.session import client_name
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.processes import mount_reports
from pyalluxio.wire.releases import UNSTATED


class Leader:
    def __init__(self) -> None:
        self.reports: list[dict[str, str]] = []

    async def call(self, rpc: Any, request: Any) -> None:
        self.reports.append({each.name: each.release for each in request.options.clientMetrics[0].mountedFolders})


async def test_a_folder_is_reported_until_it_is_upgraded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An idle one has no login at the leader, so `status` on another host would find no problem."""
    answers = {"/old": iter([UNSTATED, None, UNSTATED, __version__]), "/new": iter([__version__])}
    (tmp_path / "up.json").write_text(json.dumps({"folders": dict.fromkeys([*answers, "/unmounted"], "/")}))
    monkeypatch.setattr(mount_table, "mounts", lambda: [mount_table.Mount("/", folder, "0:1") for folder in answers])
    monkeypatch.setattr(mount_table, "state_of", lambda mount: (mount_table.RUNNING, 1))
    monkeypatch.setattr(mount_table, "release_of", lambda mount, state: next(answers[mount.folder]))
    monkeypatch.setattr(mount_reports, "OLDER_INTERVAL_S", 0)
    leader = Leader()
    await asyncio.wait_for(mount_reports.report_older(leader, tmp_path), 30)
    old, new = map(client_name, answers)
    assert leader.reports == [{old: UNSTATED, new: __version__}, {}, {old: UNSTATED}, {old: __version__}]
