"""Loading into the cache with real processes: our command, the official shell, and failures under way."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster as clusters
from tests.support.e2e.cluster import Cluster, environment
from tests.support.e2e.loads import stored
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("load"), workers=2) as running:
        yield running


def test_a_folder_that_no_one_has_listed_is_loaded(cluster: Cluster) -> None:
    """People warm the cache before the first job looks at the data."""
    stored(cluster.ufs, "fresh", 250)
    done = cluster.alluxio("fs", "load", "/fresh")
    assert (done.returncode, done.stdout) == (0, "/fresh loaded\n"), done.stderr
    with cluster.file_system() as fs:
        files = list(fs.find("/fresh"))
        assert len(files) == 250
        assert {file.in_alluxio_percentage for file in files} == {100}
        used = [worker.used_bytes for worker in fs.workers()]
        assert min(used) > 0, "one worker did everything"
    again = cluster.alluxio("fs", "load", "/fresh")
    assert (again.returncode, again.stdout) == (0, "/fresh already in Alluxio fully\n"), again.stderr


def test_a_file_that_has_vanished_is_named(cluster: Cluster) -> None:
    """The official command ends with 0 and says SUCCEEDED."""
    paths = stored(cluster.ufs, "torn", 5)
    assert cluster.alluxio("fs", "ls", "-R", "/torn").returncode == 0
    (cluster.ufs / paths[3][1:]).unlink()
    done = cluster.alluxio("fs", "load", "/torn")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith(f"1 file of /torn could not be loaded:\n  {paths[3]}: "), done.stderr
    assert cluster.alluxio("fs", "load", "/torn", "--progress").returncode == 1
    report = json.loads(cluster.alluxio("fs", "load", "/torn", "--progress", "--verbose", "--json").stdout)
    assert (report["mJobState"], report["mProcessedFileCount"]) == ("FAILED", 5)
    assert [each["path"] for each in report["failures"]] == [paths[3]]
    again = cluster.alluxio("fs", "load", "/torn")
    assert (again.returncode, again.stdout) == (0, "/torn already in Alluxio fully\n"), again.stderr


def test_jobs_heed_the_sync_interval_of_their_client(cluster: Cluster) -> None:
    """A job that misses the files of today's export reports success all the same."""
    always = {"user_file_metadata_sync_interval": "0"}
    stored(cluster.ufs, "growing", 1)
    with cluster.file_system() as fs, cluster.file_system(**always) as syncing:
        assert len(list(fs.find("/growing"))) == 1
        stored(cluster.ufs, "growing", 2)
        done = cluster.alluxio("fs", "load", "-Dalluxio.user.file.metadata.sync.interval=0", "/growing")
        assert (done.returncode, done.stdout) == (0, "/growing loaded\n"), done.stderr
        assert [file.in_alluxio_percentage for file in fs.find("/growing")] == [100] * 2
        stored(cluster.ufs, "growing", 3)
        assert fs.jobs.ended(fs.jobs.load("/growing")).file_count == 2
        assert syncing.jobs.ended(syncing.jobs.load("/growing")).file_count == 3
        stored(cluster.ufs, "growing", 4)
        assert syncing.jobs.ended(syncing.jobs.copy("/growing", "/grown")).file_count == 4


@pytest.mark.full
def test_a_load_that_does_not_fit_fails(tmp_path: Path) -> None:
    """A job that starts after "loaded" expects every file in the cache."""
    # Without the report that the end of a load asks for, the master would not know of the evictions in time.
    small = {"alluxio.worker.ramdisk.size": "3200000", "alluxio.worker.block.heartbeat.interval": "1min"}
    with clusters.running(tmp_path, worker=small) as cluster:
        stored(cluster.ufs, "large", 40, size=100_000)
        for options in ((), ("--local",)):
            done = cluster.alluxio("fs", "load", "/large", *options, user_hostname=clusters.HOST)
            with cluster.file_system() as fs:
                count = sum(file.in_alluxio_percentage == 100 for file in fs.find("/large"))
            assert 0 < count <= 32
            assert (done.returncode, done.stdout) == (1, "")
            assert f"Only {count} of 40 files" in done.stderr


@pytest.mark.full
def test_commands_in_the_background(cluster: Cluster) -> None:
    stored(cluster.ufs, "slow", 50, size=100_000)
    done = cluster.alluxio("job", "load", "--path", "/slow", "--submit", "--bandwidth", "100KB")
    assert done.stdout.startswith("Load '/slow' is successfully submitted. JobId: "), done.stderr
    again = cluster.alluxio("fs", "load", "/slow", "--submit", "--bandwidth", "50KB")
    assert again.stdout == (
        "Load already running for path '/slow', updated the job with new bandwidth: 51200, verify: false\n"
    )
    shown = cluster.alluxio("fs", "load", "/slow", "--progress").stdout
    assert shown.startswith("Progress for loading path '/slow':\n\tSettings:\tbandwidth: 51200\tverify: false\n")
    assert "\tJob State: RUNNING\n" in shown
    assert cluster.alluxio("fs", "load", "/slow", "--stop").stdout == "Load '/slow' is successfully stopped.\n"
    assert "\tJob State: STOPPED\n" in cluster.alluxio("fs", "load", "/slow", "--progress").stdout
    missing = cluster.alluxio("fs", "load", "/none", "--submit")
    assert missing.returncode == 1
    assert 'Path "/none" does not exist' in missing.stderr


def test_an_interrupted_command_leaves_the_load_running(cluster: Cluster) -> None:
    """Ctrl-C after an hour must not cost the hour, and the user has to learn that the cluster is still busy."""
    stored(cluster.ufs, "long", 20)
    screen, terminal = os.openpty()
    os.set_blocking(screen, False)
    home = {"alluxio.home": str(cluster.folder / "client")}
    loading = subprocess.Popen(
        [sys.executable, "-P", "-m", "pyalluxio", "fs", "load", "/long", "--bandwidth", "10"],
        env=environment({**home, **cluster.client}) | {"TERM": "xterm", "COLUMNS": "200"},
        stderr=terminal,
    )
    shown = ""

    def shows(text: str) -> bool:
        nonlocal shown
        with contextlib.suppress(BlockingIOError):
            shown += os.read(screen, 1 << 16).decode()
        return text in shown

    wait_until(lambda: shows(" of 20 files"), 60, "the progress bar")
    loading.send_signal(signal.SIGINT)
    assert loading.wait(30) == 130
    assert shows("The cluster continues to load /long. `alluxio fs load /long --progress` shows the progress"), shown
    os.close(terminal)
    os.close(screen)
    assert "\tJob State: RUNNING\n" in cluster.alluxio("fs", "load", "/long", "--progress").stdout
    assert cluster.alluxio("fs", "load", "/long", "--stop").returncode == 0


def test_one_worker_gets_everything(cluster: Cluster) -> None:
    """A job that runs on one host wants all its data there."""
    paths = stored(cluster.ufs, "here", 6)
    assert cluster.alluxio("fs", "load", "/here").returncode == 0
    done = cluster.alluxio("fs", "load", "--local", "/here")
    assert (done.returncode, done.stdout) == (0, "/here loaded\n"), done.stderr
    with cluster.file_system() as fs:
        holders = [{place.worker_id for place in fs.get_status(path).blocks[0].locations} for path in paths]
    assert set.intersection(*holders), "no worker has all of them"


@pytest.mark.full
@pytest.mark.java
def test_the_official_shell_submits_watches_and_stops(cluster: Cluster, shells: OfficialShells) -> None:
    """Its request is a serialised Java object, and its user sees only what the master reports."""

    def fs(*words: str) -> tuple[int, str]:
        outcome = shells.fs(cluster.client, "load", *words)
        return outcome.code, outcome.text

    stored(cluster.ufs, "java", 100)
    code, text = fs("/java", "--submit", "--verify")
    assert code == 0, text
    assert "Load '/java' is successfully submitted. JobId: " in text
    wait_until(lambda: "Job State: SUCCEEDED" in fs("/java", "--progress")[1], what="the end of the load")
    code, text = fs("/java", "--progress", "--verbose")
    lines = text.splitlines()
    begin = lines.index("Progress for loading path '/java':")
    assert lines[begin + 1 : begin + 5] == [
        "\tSettings:\tbandwidth: unlimited\tverify: true",
        "\tJob State: SUCCEEDED",
        "\tFiles Processed: 100",
        "\tBytes Loaded: 97.66KB out of 97.66KB",
    ]
    code, text = fs("/java", "--progress", "--format", "JSON")
    print(text)
    assert json.loads(text.splitlines()[-1])["mLoadedByteCount"] == 100_000
    stored(cluster.ufs, "endless", 20)
    assert fs("/endless", "--submit", "--bandwidth", "10")[0] == 0
    assert "Load '/endless' is successfully stopped." in fs("/endless", "--stop")[1]
    assert "Job State: STOPPED" in fs("/endless", "--progress")[1]
    code, text = fs("/never", "--progress")
    assert code != 0
    assert "Load for path '/never' cannot be found." in text
