"""What monitoring gets from real processes: probes and metrics, before and after the leader dies."""

from __future__ import annotations

import json
import re
import tarfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from pyalluxio.errors import NotFound
from pyalluxio.obs.known_metrics import BOTH, LEADER, MASTER, METRICS, TEXT, WORKER, known
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.quorum import Quorum
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

TIMEOUT_S = 60


@dataclass(slots=True)
class Watched:
    masters: Quorum
    cluster: Cluster
    worker: ServerProcess
    storage: Path

    @property
    def worker_address(self) -> str:
        return f"{HOST}:{self.worker.properties['alluxio.worker.rpc.port']}"


@pytest.fixture(scope="module")
def watched(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Watched]:
    folder = tmp_path_factory.mktemp("masters")
    with quorum.running(folder, properties={"alluxio.master.audit.logging.enabled": "true"}) as masters:
        cluster = Cluster(tmp_path_factory.mktemp("worker"), masters.client, masters.masters[0])
        worker = cluster.add_worker({"alluxio.worker.ramdisk.size": "64MB"})
        yield Watched(masters, cluster, worker, folder / "ufs")
        worker.kill()


def get(process: ServerProcess, path: str) -> tuple[int, str]:
    """Return status and body of a page of a process; status 0 when it does not answer."""
    port = process.properties[f"alluxio.{process.role}.web.port"]
    try:
        with urllib.request.urlopen(f"http://{HOST}:{port}{path}", timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


def metrics_of(process: ServerProcess) -> dict[str, float]:
    """Return the samples without labels of a process, by their names; of several with labels the sum."""
    found: dict[str, float] = {}
    for family in text_string_to_metric_families(get(process, "/metrics")[1]):
        for sample in family.samples:
            found[sample.name] = found.get(sample.name, 0) + sample.value
    return found


def _plain(name: str) -> str:
    return re.sub(r"[^a-zA-Z0-9_:]", "_", name)


def names_in_json(process: ServerProcess) -> set[str]:
    told = json.loads(get(process, "/metrics/json/")[1])
    return {name for kind in ("gauges", "counters", "timers") for name in told[kind]}


async def test_every_metric_is_described_and_every_described_one_is_there(watched: Watched) -> None:
    """Alarms are built from the reference page, so both directions must be right."""
    (watched.storage / "stored").write_bytes(b"x" * 1000)
    with watched.cluster.file_system(user_file_writetype_default="CACHE_THROUGH") as files:
        files.write_bytes("/watched", b"x" * 1000)
        assert files.read_bytes("/stored") == b"x" * 1000
        assert files.read_bytes("/watched") == b"x" * 1000
        with pytest.raises(NotFound):
            files.read_bytes("/nothing")
        files.quotas.set(user="root", cached="64MB", pinned="32MB")  # shares have metrics only while they are on
    leader = await watched.masters.leader()
    standby = next(master for master in watched.masters.masters if master is not leader)
    assert not await quorum.answers(watched.masters.address(standby))  # a failure to count
    # The worker reports what it read, and the space of the under storage is asked for in the background.
    wait_until(lambda: "Cluster.RootUfsCapacityTotal" in names_in_json(leader), TIMEOUT_S)
    wait_until(lambda: metrics_of(leader)["Cluster_BytesReadUfsAll"] == 1000, TIMEOUT_S)
    wait_until(lambda: metrics_of(leader)["Cluster_BytesWrittenUfsAll"] == 1000, TIMEOUT_S)
    wait_until(lambda: "alluxio_quota_cached_limit_bytes" in metrics_of(leader), TIMEOUT_S)
    # No worker sees what a client does in its files: the client has reported it before it hung up.
    assert metrics_of(leader)["Cluster_BytesWrittenLocal"] == 1000
    assert metrics_of(leader)["Cluster_BytesReadLocal"] >= 1000
    expected = ((leader, {LEADER, MASTER, BOTH}), (standby, {MASTER, BOTH}), (watched.worker, {WORKER, BOTH}))
    for process, reported_by in expected:
        in_json = names_in_json(process)  # first, since the first call of an RPC adds its metrics at any time
        families = {family.name for family in text_string_to_metric_families(get(process, "/metrics")[1])}
        names = in_json | {name for name in families if name.startswith("alluxio_")}
        described = {known(name) or known(f"{name}_total") for name in names}
        assert None not in described, sorted(names)
        wanted = {metric for metric in METRICS if metric.reported_by in reported_by}
        assert described == wanted, process.home.name
        texts = {metric.name for metric in METRICS if metric.kind == TEXT}
        assert {_plain(name) for name in names - texts} <= families, "Prometheus takes numbers only"


async def test_who_did_what_is_in_the_audit_log(watched: Watched) -> None:
    leader = await watched.masters.leader()
    assert watched.cluster.alluxio("fs", "mkdir", "/audited").returncode == 0
    assert watched.cluster.alluxio("fs", "ls", "/audited").returncode == 0
    file = leader.logs / "master_audit.log"
    wait_until(lambda: "cmd=listStatus\tsrc=/audited" in file.read_text(), TIMEOUT_S)
    [made] = [line for line in file.read_text().splitlines() if "cmd=mkdir\tsrc=/audited" in line]
    assert re.search(r"succeeded=true\tallowed=true\tugi=root,root \(AUTH=SIMPLE\)\tip=/127\.0\.0\.1:\d+\t", made)


async def test_a_failed_command_is_found_in_the_logs_of_all(watched: Watched) -> None:
    """`fs cat` fails on a worker: its lines, and what the master did for the same command, have one id."""
    leader = await watched.masters.leader()
    (watched.storage / "torn").write_bytes(b"x" * 1000)
    assert watched.cluster.alluxio("fs", "stat", "/torn").returncode == 0
    (watched.storage / "torn").unlink()
    level = ("conf", "log", "--name", "pyalluxio.wire", "--target", "workers", "--level")
    assert watched.cluster.alluxio(*level, "DEBUG").returncode == 0
    failed = watched.cluster.alluxio("fs", "cat", "/torn", "--debug", user_block_read_retry_max_duration="1s")
    assert watched.cluster.alluxio(*level, "INFO").returncode == 0
    told = re.search(r"This was request ([\w-]+) to ", failed.stderr)
    assert told is not None, failed.stderr
    assert f"[{told[1]}] - " in watched.worker.log_text()
    audit = (leader.logs / "master_audit.log").read_text()
    assert re.search(rf"cmd=getFileInfo\tsrc=/torn\t.*\trequest={told[1]}\n", audit)


@pytest.mark.full
async def test_levels_of_logs_change_while_processes_run(watched: Watched) -> None:
    """A restart would end the problem that is to be examined; and only superusers may fill the disks."""

    def log(*words: str, **properties: str) -> tuple[int, str, str]:
        done = watched.cluster.alluxio("conf", "log", "--name", *words, **properties)
        return done.returncode, done.stdout, done.stderr

    leader = await watched.masters.leader()
    code, out, err = log("pyalluxio", "--level", "debug")
    assert (code, out.count("is now DEBUG")) == (0, 4), out + err
    code, out, _ = log("pyalluxio.journal")
    assert (code, out.count("pyalluxio.journal is DEBUG")) == (0, 3)
    port = watched.worker.properties["alluxio.worker.web.port"]
    code, out, _ = log("root", "--target", f"master,{HOST}:{port}")
    assert (
        out
        == f"master {watched.masters.address(leader)}: root is INFO\nworker {watched.worker_address}: root is INFO\n"
    )
    code, out, err = log("pyalluxio", "--level", "ERROR", security_login_username="eve")
    assert (code, out, err.count("eve is not a superuser")) == (1, "", 2)
    assert log("pyalluxio", "--level", "info")[0] == 0
    assert "root set the level of pyalluxio to debug" in leader.log_text()


async def test_a_failover_is_seen(watched: Watched) -> None:
    """Probes must not restart masters for it; it counts once, with the time that clients were without a leader."""
    old = await watched.masters.leader()
    others = [master for master in watched.masters.masters if master is not old]
    for process in (*watched.masters.masters, watched.worker):
        assert get(process, "/health/live")[0] == 200
        assert get(process, "/health/ready")[0] == 200
    assert sum(metrics_of(master)["alluxio_failover_seconds_count"] for master in others) == 0
    status, text = get(others[0], "/leader")[:2]
    assert status == 503 and watched.masters.address(old) in str(text)
    old.kill()
    new = await watched.masters.leader(TIMEOUT_S)
    assert get(new, "/leader")[0] == 200
    found = metrics_of(new)
    assert found["alluxio_failover_seconds_count"] == 1
    assert 0 < found["alluxio_failover_seconds_sum"] < TIMEOUT_S
    assert (found["Master_RoleId"], found["alluxio_master_is_serving"]) == (0, 1)
    assert found["alluxio_journal_term"] > 1

    # Without a quorum the last master says who is missing.
    new.kill()
    [last] = [master for master in others if master is not new]
    wait_until(
        lambda: get(last, "/health/ready")[0] == 503 and "2 are needed" in get(last, "/health/ready")[1], TIMEOUT_S
    )
    assert get(last, "/health/live")[0] == 200
    assert metrics_of(last)["alluxio_master_has_leader"] == 0


def test_everything_for_a_ticket_in_one_archive(watched: Watched, tmp_path: Path) -> None:
    """It is made in an emergency: one master answers, none leads, and the available data must be there all the same."""
    done = watched.cluster.alluxio("info", "collect", "--output-dir", tmp_path)
    assert done.returncode == 0, done.stderr
    [path] = tmp_path.iterdir()
    assert path.stat().st_mode & 0o777 == 0o600
    with tarfile.open(path) as archive:
        files = {name.partition("/")[2]: archive.extractfile(name).read().decode() for name in archive.getnames()}  # type: ignore[union-attr]
    [running] = [master for master in watched.masters.masters if master.is_running]
    folder = f"master-{watched.masters.address(running).replace(':', '-')}"
    assert "The master process starts" in files[f"{folder}/logs/master.log"]
    assert "alluxio.master.rpc.port=" in files[f"{folder}/configuration.txt"]
    assert "alluxio_journal_term" in files[f"{folder}/metrics.txt"]
    assert "task " in files[f"{folder}/stacks.txt"]
    assert "2 are needed" in files["cluster/quorum.txt"]
    gone = [watched.masters.address(master) for master in watched.masters.masters if not master.is_running]
    assert all(f"The data of master {address} is incomplete" in files["not-collected.txt"] for address in gone)
    assert "workers of conf/workers were asked: localhost:" in files["not-collected.txt"], (
        "a worker that it does not name is missing"
    )


async def test_an_outage_that_ends_with_a_restart_has_a_length(watched: Watched) -> None:
    """These outages are the ones that need an operator. The next leader knows the length, restarted or not."""
    [last] = [master for master in watched.masters.masters if master.is_running]
    last.kill()
    began_s = time.monotonic()
    for master in watched.masters.masters:
        master.spawn()
    lasted_s = time.monotonic() - began_s
    found = metrics_of(await watched.masters.leader(TIMEOUT_S))
    assert found["alluxio_failover_seconds_count"] == 1
    assert found["alluxio_failover_seconds_sum"] >= lasted_s
