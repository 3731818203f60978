"""The worker of an installation by hand or of the chart, on a host that seems large enough for several."""

from __future__ import annotations

import json
import re
import shlex
import socket
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import psutil
import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.peer import helm
from tests.support import large_host
from tests.support.chart import LEAST
from tests.support.e2e import cluster as clusters
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.older_program import source_of
from tests.support.hosts import installations
from tests.support.hosts.network import HOME, UID
from tests.support.hosts.users import Site, site_and_listener
from tests.support.ports import free_port
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.unforked, pytest.mark.timeout(900), large_host.needs_no_limits]

GB = 1 << 30
FILES = {f"/unstored/{number}": bytes([number]) * 1000 for number in range(40)}
TIER = f"{HOME}/tier"
WEB_PORT = "alluxio.worker.web.port"
# With one process for each worker, which starts sooner.
SMALL = {"alluxio.worker.ramdisk.size": "2GB", "alluxio.worker.serving.processes": "2"}


@pytest.fixture
def large(tmp_path: Path) -> Path:
    """A folder for PYTHONPATH, with which the host seems large."""
    (tmp_path / "large").mkdir()
    (tmp_path / "large/sitecustomize.py").write_text(large_host.PRETENCE)
    return tmp_path / "large"


def with_ports() -> dict[str, str]:
    """Return the properties of a worker that has two free ports after its own."""
    ports = [free_port() for _ in range(4)]
    while ports != list(range(ports[0], ports[0] + 4)):
        ports = [*ports[1:], free_port()]
    return SMALL | {"alluxio.worker.rpc.port": str(ports[0]), WEB_PORT: str(ports[1])}


def page(worker: ServerProcess, path: str) -> tuple[int, str]:
    try:
        with urlopen(f"http://{HOST}:{worker.properties[WEB_PORT]}{path}", timeout=60) as answer:
            return answer.status, answer.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()


def capacities(worker: ServerProcess) -> dict[str | None, float]:
    """Return what a scrape of the first worker shows, by the label `worker`."""
    families = list(text_string_to_metric_families(page(worker, "/metrics")[1]))
    assert len({each.name for each in families}) == len(families), "Prometheus refuses a metric in two places"
    (family,) = (each for each in families if each.name == "Worker_CapacityTotal")
    return {sample.labels.get("worker"): sample.value for sample in family.samples}


def write_files(cluster: Cluster) -> set[int]:
    """Write files that only the cache has; return the ports of the workers that have any."""
    with cluster.file_system() as fs:
        for path, content in FILES.items():
            fs.write_bytes(path, content, write_type="MUST_CACHE", recursive=True, replication_min=2)
        copies = [fs.get_status(path).blocks[0].locations for path in FILES]
    assert {len(each) for each in copies} == {1}, "two copies on one disk protect nothing"
    return {each[0].address[1] for each in copies}


def read_files(cluster: Cluster) -> dict[str, bytes]:
    with cluster.file_system() as fs:
        return {path: fs.read_bytes(path) for path in FILES}


def test_the_first_worker_stands_for_a_divided_host(tmp_path: Path, large: Path) -> None:
    """A unit, a probe and a scraper know one process and one port. A worker that they miss would be down unnoticed."""
    with clusters.running(tmp_path / "cluster", workers=0) as cluster:
        worker = cluster.add_worker(with_ports(), large)
        wait_until(lambda: page(worker, "/health/ready")[0] == 200, 60, "both workers")
        wait_until(lambda: capacities(worker) == {"1": GB, "2": GB}, 60, "the metrics of both")
        assert len(write_files(cluster)) == 2

        (second,) = psutil.Process(worker.pid).children()
        second.suspend()
        code, text = page(worker, "/health/live")
        second.resume()
        assert code == 503 and "Worker 2 of this host" in text
        assert worker.stop() == 0 and not second.is_running()

        worker.source = None  # the host is small now
        worker.start()
        assert read_files(cluster) == FILES

        psutil.Process(worker.pid).children()[0].kill()
        assert worker.process is not None and worker.process.wait(120) != 0
        assert "Worker 2 of this host ended by signal 9" in worker.log_text()


@pytest.mark.full
def test_a_used_cache_keeps_one_worker_until_it_is_formatted(tmp_path: Path, large: Path) -> None:
    """A rolling upgrade must not move the blocks of 0.6 out of reach, nor fail at a leader of that release."""
    older = source_of("0014dcfe", tmp_path / "older")
    with clusters.running(tmp_path / "cluster", workers=0, source=older) as cluster:
        worker = cluster.add_worker(with_ports(), large)
        assert capacities(worker) == {None: 2 * GB} and "older than pyalluxio 0.7" in worker.log_text()

        def start_empty(source: Path) -> None:
            assert worker.stop() == 0
            done = clusters.alluxio("cache", "format", "--yes", overrides=worker.properties)
            assert done.returncode == 0, done.stderr
            assert [each.name for each in (worker.home / "tier").iterdir()] == ["alluxioworker"]
            worker.source = source
            worker.start()

        start_empty(older)
        write_files(cluster)
        for server, source in ((cluster.master, None), (worker, large)):
            server.stop()
            server.source = source
            server.start()
        assert capacities(worker) == {None: 2 * GB} and read_files(cluster) == FILES

        with socket.create_server((HOST, int(worker.properties[WEB_PORT]) + 2)):
            start_empty(large)
        assert capacities(worker) == {None: 2 * GB} and "is in use by process" in worker.log_text()

        start_empty(large)
        (second,) = psutil.Process(worker.pid).children()
        worker.kill()
        wait_until(lambda: not second.is_running() or second.status() == psutil.STATUS_ZOMBIE, 30, "the second's end")
        worker.start()
        worker.properties["alluxio.worker.group.size.max"] = "1"
        start_empty(large)
        assert capacities(worker) == {None: 2 * GB}


@contextmanager
def site_with_large_host(name: str, ports: list[int]) -> Iterator[Site]:
    """Provide test hosts, of which one seems large, also to commands by ssh, and has room for a cache in TIER."""
    with site_and_listener(ports, {}) as (site, _):
        host = site.host(name)
        host.run_as_root(f"mount -t tmpfs -o X-mount.mkdir,size=3g,mode=755,uid={UID} tmpfs {TIER}")
        file = f"/opt/env/lib/python{sysconfig.get_python_version()}/site-packages/large.pth"
        line = f"import os; exec({large_host.PRETENCE!r}, {{}})"
        host.run_as_root(f"echo {shlex.quote(line)} > {file} && chmod 644 {file}")
        yield site


WRITE = """
import json, pyalluxio
with pyalluxio.FileSystem() as fs:
    for number in range(40):
        fs.write_bytes(f"/only/{number}", b"data", write_type="MUST_CACHE", recursive=True)
    print(json.dumps([fs.get_status(f"/only/{number}").blocks[0].locations[0].address[:2] for number in range(40)]))
"""


@pytest.mark.full
@pytest.mark.hosts
def test_the_guide_with_a_large_host() -> None:
    """Behind the firewall of 0.6 half of its cache would be out of reach, and a restart could lose that half."""
    of_0_6 = [22, 19998, 29999, 30000]
    with site_with_large_host("w1", of_0_6) as site:
        site.profile += f"export ALLUXIO_HOME={HOME} PYALLUXIO_CALLED_AS=/opt/env/bin/alluxio\n"
        lines = ["alluxio.master.hostname=h1", "alluxio.master.mount.table.root.ufs=/mnt/ufs"]
        lines += [f"alluxio.worker.tieredstore.level0.dirs.path={TIER}", "alluxio.worker.serving.processes=2"]
        lines += ["alluxio.user.worker.list.refresh.interval=1s", "alluxio.master.worker.connect.wait.time=1s"]
        for name in ("h1", "w1"):
            own = [*lines, f"alluxio.worker.ramdisk.size={'2GB' if name == 'w1' else '100MB'}"]
            site.run(name, f"mkdir conf && printf '%s\\n' {' '.join(own)} > conf/alluxio-site.properties")
            site.run(name, "echo h1 > conf/masters && printf '%s\\n' w1 h1 > conf/workers")
        assert "w1 is large enough for several workers, but its port 30001" in site.run("h1", "alluxio init validate")
        site.run("h1", "alluxio init format --yes && alluxio init secure && alluxio process start all")
        assert "one worker instead of 2, since the leading master cannot" in site.run("w1", "cat logs/worker.log")

        site.open_only("w1", [*of_0_6, 30001])
        site.run("w1", "alluxio process stop worker && alluxio cache format --yes")
        assert "several workers" not in site.run("h1", "alluxio init validate")
        site.run("w1", "alluxio process start worker")
        assert re.search(r"w1 .*2 workers", site.run("h1", "alluxio status"))
        assert {tuple(each) for each in json.loads(site.python("w1", WRITE))} >= {("w1", 29999), ("w1", 30001)}

        site.python("w1", WRITE.replace("MUST_CACHE", "CACHE_THROUGH").replace("/only/", "/stored/"))
        for option, sees_storages in (("", True), ("--user bob", False)):
            token = site.run("h1", f"alluxio auth token create --read-only --path /none {option} 2> /dev/null").strip()
            scraped = site.run("h1", f"curl -skf -H 'Authorization: Bearer {token}' https://w1:30000/metrics")
            assert 'Worker_CapacityTotal{worker="2"}' in scraped
            assert bool(re.search(r'UFS:\S*{worker="2"', scraped)) == sees_storages

        removal = site.run("w1", "alluxio process remove-worker --own")
        assert "w1:30000 is safe to stop" in removal and "w1:30002 is safe to stop" in removal
        site.run("w1", "alluxio process stop worker")
        assert site.run("h1", "alluxio fs cat '/only/*'") == "data" * 40

        site.run("w1", "alluxio process start worker")
        assert "Restarted 2 workers" in site.run("h1", "alluxio process restart workers --rolling")
        assert site.run("h1", "alluxio fs cat '/only/*'") == "data" * 40
        assert re.search(r"w1 .*2 workers", site.run("h1", "alluxio status"))


@pytest.mark.full
@pytest.mark.hosts
@helm.needs("helm")
def test_a_large_pod_of_the_chart() -> None:
    """The chart sets names and ports of its own, and its hook has to drain all workers of the pod."""
    tier = {"mediumtype": "MEM", "type": "emptyDir", "path": TIER, "quota": "2G"}
    values = {"tieredstore": {"levels": [tier]}, "worker": {"properties": {"alluxio.worker.serving.processes": 2}}}
    with site_with_large_host("worker", [22]) as site:
        site.run("master", f"mkdir -p {installations.FOLDER}")
        installations.by_chart(site, values, worker_count=2)
        pod = helm.render(LEAST)
        (container,) = pod["StatefulSet/alluxio-worker"]["spec"]["template"]["spec"]["containers"]
        hook = container["lifecycle"]["preStop"]["exec"]["command"]
        host = f"alluxio-worker-0.alluxio-worker.{helm.NAMESPACE}.svc.cluster.local"
        site.profile += f"export ALLUXIO_CONF_DIR=/etc/alluxio-kept ALLUXIO_WORKER_HOSTNAME={host}\n"
        assert {tuple(each) for each in json.loads(site.python("worker", WRITE))} == {(host, 29999), (host, 30001)}
        removal = site.run("worker", shlex.join(hook[hook.index("alluxio") :]))
        assert f"{host}:30000 is safe to stop" in removal and f"{host}:30002 is safe to stop" in removal
