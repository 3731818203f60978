"""`examples/fine_tune.py` on two hosts, with real PyTorch, transformers and TensorBoard. It downloads its model."""

from __future__ import annotations

import asyncio
import json
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from tests.peer.pytorch import TORCH, needs_torch
from tests.support.e2e import mounted, quorum
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.mounted import ROOT, Host, needs_fuse
from tests.support.ports import free_port
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

TIMEOUT_S = 900
pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.timeout(3 * TIMEOUT_S), needs_fuse, needs_torch]

STEPS, SAVE_EVERY = 12, 4
READ_EVENTS = """
import json, pathlib
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
ranks = [sorted(each.iterdir()) for each in sorted(pathlib.Path("runs/reviews/events").iterdir())]
read = lambda file: [(each.step, each.value) for each in EventAccumulator(str(file)).Reload().Scalars("loss")]
print(json.dumps([[read(file) for file in files] for files in ranks]))
"""


class Site:
    """Three masters and a worker before a bucket, and the hosts of a job."""

    def __init__(self, folder: Path, s3: S3Server, ending: ExitStack) -> None:
        self._folder, self._ending = folder, ending
        self.masters = ending.enter_context(quorum.running(folder / "cluster"))
        cluster = Cluster(folder / "cluster", self.masters.client, self.masters.masters[0])
        ending.callback(cluster.add_worker({"alluxio.worker.ramdisk.size": "2GB"}).kill)
        self.fs, self.bucket = ending.enter_context(cluster.file_system()), s3.new_bucket()
        self.fs.mount("/runs", f"s3://{self.bucket}/", properties=s3.options)

    def new_host(self, name: str) -> Host:
        client = self.masters.client | {"alluxio.user.hostname": f"{name}.invalid"}
        host = self._ending.enter_context(mounted.host(self._folder / name, client))
        host.run("mkdir runs; alluxio fuse mount /runs runs")
        return host

    def start(self, *hosts: Host) -> list[subprocess.Popen[str]]:
        """Start a rank on each host, with the variables that `torchrun` would set."""
        variables = f"WORLD_SIZE={len(hosts)} MASTER_ADDR={HOST} MASTER_PORT={free_port()} OMP_NUM_THREADS=1"
        variables += " GLOO_SOCKET_IFNAME=lo HF_HOME=~/runs/huggingface HF_HUB_DISABLE_TELEMETRY=1"
        job = f"{TORCH} {ROOT}/examples/fine_tune.py ~/runs/reviews --steps {STEPS} --save-every {SAVE_EVERY}"
        ranks = []
        for rank, host in enumerate(hosts):
            process = host.start(f"export {variables} RANK={rank}; exec {job} >> runs/host-{rank}.log 2>&1")
            ranks.append(self._ending.enter_context(process))
            self._ending.callback(process.kill)
        return ranks

    def wait_for(self, path: str, ranks: list[subprocess.Popen[str]]) -> None:
        """Return as soon as a pattern matches: `wait_until` looks ever more seldom, and the job runs on."""
        ends_s = time.monotonic() + TIMEOUT_S
        while not self.fs.glob(path) and all(each.poll() is None for each in ranks):
            assert time.monotonic() < ends_s, f"{path} has not appeared"
            with suppress(subprocess.TimeoutExpired):
                ranks[0].wait(0.05)
        assert all(each.poll() is None for each in ranks)

    def logs(self) -> list[str]:
        return [self.fs.read_bytes(path).decode() for path in self.fs.glob("/runs/host-*.log")]


@pytest.fixture
def site(s3: S3Server, tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as ending:
        made = Site(tmp_path, s3, ending)
        yield made
        print(*made.logs(), sep="\n--- the other rank\n")


def test_the_job_resumes_after_it_has_lost_a_host_and_the_leader(site: Site, s3: S3Server) -> None:
    """Both die in the middle of a checkpoint. The job starts again at once, while the dead host's files are open."""
    first, second, spare = map(site.new_host, ("first", "second", "spare"))
    leader, mount = asyncio.run(site.masters.leader()), second.at(second.folder / "runs")
    ranks = site.start(first, second)
    site.wait_for("/runs/reviews/events/rank-1", ranks)
    ranks[0].send_signal(signal.SIGSTOP)  # the job could reach the crash before the first lines are due
    wait_until(lambda: "rank 1 begins" in spare.run("cat runs/host-1.log"), what="the open log on another host")
    ranks[0].send_signal(signal.SIGCONT)
    shard = f"/runs/reviews/checkpoints/step-{2 * SAVE_EVERY}.tmp/__1_0.distcp"
    site.wait_for(shard, ranks)
    mount.process.signal(signal.SIGSTOP)
    mount.crash()
    ranks[1].kill()
    leader.kill()
    assert ranks[0].wait(TIMEOUT_S) and not site.fs.get_status(shard).is_completed

    for rank in site.start(first, spare):
        mounted.finish(rank, timeout_s=TIMEOUT_S)

    assert len(site.logs()) == 2
    for log in site.logs():
        assert re.findall(r"begins at step (\d+)", log) == ["1", str(SAVE_EVERY + 1)]
        assert f"step {STEPS}: loss" in log
    events = json.loads(spare.run(shlex.join([str(TORCH), "-c", READ_EVENTS]), timeout_s=TIMEOUT_S).splitlines()[-1])
    assert len(events) == 2
    for before, after in events:
        assert [step for step, _ in before + after] == [
            *range(1, 2 * SAVE_EVERY + 1),
            *range(SAVE_EVERY + 1, STEPS + 1),
        ]
        assert dict(after[:SAVE_EVERY]) == pytest.approx(dict(before[SAVE_EVERY:]), abs=1e-5)

    site.fs.persist("/runs", wait_s=TIMEOUT_S)  # fails if any file is still incomplete
    stored = [key for key in s3.keys(site.bucket) if not key.endswith("/")]
    kept = ["latest", *(f"step-{STEPS}/{name}" for name in (".metadata", "__0_0.distcp", "__1_0.distcp"))]
    assert [key for key in stored if "/checkpoints/" in key] == [f"reviews/checkpoints/{name}" for name in kept]
    assert sum(each.length > 50e6 for each in site.fs.find("/runs/huggingface")) == 1, "one copy of the model"
    problems = json.loads(spare.run("alluxio info doctor problems --json"))["problems"]
    assert {each["kind"] for each in problems} <= {"silent-masters"}


def test_a_host_dies_while_it_downloads_the_model(site: Site) -> None:
    """It leaves a lock and half a file. The next host waits for the end of its session, and downloads the model."""
    first, second = map(site.new_host, ("first", "second"))
    download = """import huggingface_hub, safetensors.numpy
file = huggingface_hub.hf_hub_download("sentence-transformers/all-MiniLM-L6-v2", "model.safetensors")
print(safetensors.numpy.load_file(file)["pooler.dense.bias"].shape)"""
    script = f"HF_HOME=~/runs/huggingface HF_HUB_DISABLE_TELEMETRY=1 exec {TORCH} -c {shlex.quote(download)}"
    mount = first.at(first.folder / "runs")
    with first.start(script) as dying:
        try:
            site.wait_for("/runs/huggingface/**/*.incomplete", [dying])
            mount.process.signal(signal.SIGSTOP)
            mount.crash()
        finally:
            dying.kill()
    assert "(384,)" in second.run(script, timeout_s=TIMEOUT_S)
    wait_until(lambda: not site.fs.glob("/runs/huggingface/**/*.incomplete"), what="the end of the dead host's file")
    site.fs.persist("/runs", wait_s=TIMEOUT_S)
