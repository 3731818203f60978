"""Which mounted folders of this host `alluxio status` counts as those of a cache."""

from __future__ import annotations

import json
import os
from pathlib import Path
from unittest import mock

import pytest

from pyalluxio.cli.status import facts
from pyalluxio.fuse.kernel import mount_table, shared_memory
from pyalluxio.processes import mount_launch
from pyalluxio.processes.local import proc
from pyalluxio.runtime import system_calls
from tests.support.configuration import conf_of

HOSTNAME = "alluxio.master.hostname"


@pytest.mark.parametrize(
    ("path", "host", "is_named"),
    [
        ("/lake", "127.0.0.1", True),
        ("/lake", "other", False),
        ("alluxio://localhost:19998/lake", "other", True),
        ("alluxio://other:19998/lake", "127.0.0.1", False),
    ],
)
def test_a_folder_of_fuse_mount_counts_if_it_shows_the_cache(
    path: str, host: str, is_named: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The leader does not know an idle mount of 0.6, so an upgrade would look complete."""
    launch = mount_launch.Launch(path, "/hand", [], {HOSTNAME: host}, "")
    monkeypatch.setattr(mount_table, "mounts", lambda: [mount_table.Mount(path, "/hand", "0:0")])
    monkeypatch.setattr(mount_table, "state_of", lambda _: (mount_table.RUNNING, 1))
    monkeypatch.setattr(mount_table, "release_of", lambda *_: "0.6 or older")
    monkeypatch.setattr(mount_launch, "supervisor_of", lambda _: proc.current())
    monkeypatch.setattr(facts, "_add_processes", lambda *_: None)
    conf = conf_of({HOSTNAME: "127.0.0.1"})
    cache = mock.Mock(folder=Path("/cache"), folders={}, share=None, client_configuration=lambda: conf)
    with os.fdopen(system_calls.memfd_create("alluxio-launch"), "wb", buffering=0) as saved:
        saved.write(json.dumps({"format": shared_memory.FORMAT, **launch._asdict()}).encode())
        status = facts.of_this_host(cache, conf)
    facts.compare_versions(status)
    assert ["/hand (0.6 or older)" in each["text"] for each in status["problems"]] == [True] * is_named
