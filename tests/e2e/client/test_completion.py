"""The tabulator in a real shell: commands, options, and paths of a running cluster."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

# What bash does when the user presses Tab after the given words.
PRESS = """
source <(alluxio completion bash)
COMP_WORDS=(alluxio "$@")
COMP_CWORD=$#
_alluxio_completion alluxio
printf '%s\\n' "${COMPREPLY[@]}"
"""


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("completion")) as running:
        with running.file_system() as files:
            for path in ("/data/a b", "/data/x", "/dot"):
                files.create_directory(path, recursive=True)
            files.write_bytes("/data/file", b"")
        yield running


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (["fs", "cop"], ["copyFromLocal", "copyToLocal"]),
        (["fs", "rm", "--rec"], ["--recursive"]),
        (["fs", "ls", "/d"], ["/data/", "/dot/"]),
        (["fs", "ls", "/data/"], [r"/data/a\ b/", "/data/file", "/data/x/"]),
        (["fs", "ls", r"/data/a\ "], [r"/data/a\ b/"]),
        (["fs", "copyFromLocal", "/etc/hosts", "/dat"], ["/data/"]),
        (["fs", "ls", "/nowhere/"], [""]),
    ],
)
def test_the_tabulator_offers(served: Cluster, tmp_path: Path, words: list[str], offered: list[str]) -> None:
    program = tmp_path / "alluxio"
    program.write_text(f'#!/bin/sh\nexec "{sys.executable}" -P -m pyalluxio "$@"\n')
    program.chmod(0o755)
    environ = cluster.environment(served.client) | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    found: list[str] = []

    def is_answered() -> bool:
        # The cluster has two seconds to answer, since users do not wait longer; without a result they press Tab again.
        pressed = subprocess.run(
            ["bash", "-c", PRESS, "bash", *words], env=environ, capture_output=True, text=True, timeout=60, check=True
        )
        found[:] = pressed.stdout.splitlines()
        return found != [""] or offered == [""]

    wait_until(is_answered, 60, "an offer")
    assert found == offered
