"""The standard site: the cluster that the README sets up, on hosts that are namespaces of this machine.

A cluster on the loopback hides much of what users pay for: TLS, a worker beside the reader, a mount without root, and
reads from the disk. Here an ordinary user runs `up --share` and `join` with default settings, before a bucket under
HTTPS. Only commands and /proc are used, so the hosts can also run another version.
"""

from __future__ import annotations

import multiprocessing
import os
import re
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import median
from typing import Any

from tests.support.certificates import Authority
from tests.support.hosts import network, users

from bench import bucket
from bench.bucket import BUCKET, REGION, Bucket
from bench.interfaces import drop_pages
from bench.meters import cpu_s_of
from bench.site import ROOT, STOP_TIMEOUT_S, Child, Missing, Site

PORTS = 19998, 19200, 29999
MOUNT_POINT, ENDPOINT = f"{network.HOME}/lake", "http://127.0.0.1:39999"
CACHE_FOLDER = ".local/state/pyalluxio/up/worker1/tier"
# A process has the first role whose pattern is in its command line.
ROLES = {
    "job": "job_program",
    "mount": "fuse",
    "endpoint": "proxy",
    "workers": "worker|serving_process",
    "masters": "master",
    "other": "",
}
JOB, READ_BYTES, WRITTEN_BYTES = "job", "read_bytes", "write_bytes"
# The cluster rests when it has used at most `RESTING_CORES` more than when idle, for as long as a worker's heartbeat.
STEP_S, RESTING_STEPS, RESTING_CORES, STEPS_MAX, IDLE_SAMPLES = 0.25, 4, 0.05, 1200, 5

# The CPU seconds of each role, and the bytes that all but the masters have read from the disks and written to them.
Usage = Counter[str]


class SharedCluster:
    """Hosts with a master, a worker and an endpoint each. The last one also has the mount, and runs the job.

    A single host has the private cache of `up`, without TLS.
    """

    def __init__(self, site: Site, checkout: Path, host_count: int) -> None:
        if why := network.why_impossible():
            raise Missing(f"It needs hosts: {why}.")
        if not (checkout / "src/pyalluxio").is_dir():
            raise Missing(f"{checkout} has no src/pyalluxio: name the root of a clone.")
        if host_count < 1:
            raise Missing(f"It needs at least one host, not {host_count}.")
        self._names = [f"h{number + 1}" for number in range(host_count)]
        self._site, self._homes = site, site.new_folder()
        self._idle_cores: dict[str, float] = {}
        self._counters: dict[tuple[int, str], float] = {}

        authority = Authority(site.new_folder())
        source = shutil.copytree(checkout / "src", site.new_folder() / "source")
        shutil.copy(ROOT / "bench/job_program.py", source)
        shutil.copy(authority.file, source / "ca.pem")
        folders = {"source": source, "homes": self._homes}
        self._hosts, listener = site.enter_context(users.site_and_listener(PORTS, folders))
        server = site.child(
            bucket.serve, site.new_folder(), False, listener, authority.issue("s3", users.S3_ADDRESS[0])
        )
        self.bucket = Bucket(server.receive(), server.ask, server.pid)
        self._hosts.profile += f"export AWS_ENDPOINT_URL={self.bucket.endpoint} AWS_REGION={REGION}\n"
        self._hosts.profile += "export {SSL_CERT_FILE,AWS_CA_BUNDLE}=/mnt/source/ca.pem\n"

        for name in self._names:
            self._hosts.boot_with_disk(name)
        command = f"up s3://{BUCKET}"
        if host_count > 1:
            token = re.findall(r"alxj_master_[\w-]+", self.alluxio(f"{command} --share"))[0]
            self._hosts.profile += f"export ALLUXIO_JOIN_TOKEN={token}\n"
            command = "join --master"
        for name in self._names[1:-1]:
            self.alluxio(command, name)
        self.alluxio(f"{command} --mount {MOUNT_POINT}", self._names[-1])

    def alluxio(self, words: str, host: str = "") -> str:
        return self._hosts.run(host or self._names[0], f"alluxio {words}")

    def start_job(self, libraries: str, where: str) -> Child:
        """Start `job_program.py` with these arguments."""
        ours, theirs = multiprocessing.Pipe()
        with theirs:
            line = f"{self._hosts.profile}exec python -m job_program {libraries} {where}"
            process = self._hosts.host(self._names[-1]).start(line, theirs.fileno())
        self._site.callback(process.wait, STOP_TIMEOUT_S)
        self._site.callback(ours.close)
        return Child(process.pid, ours)

    def drop_blocks_from_memory(self) -> None:
        """Drop the workers' files from the page cache, as a data set that exceeds the memory would."""
        os.sync()  # the kernel keeps pages that it has not written yet
        for name in self._names:
            folder = self._homes / name / CACHE_FOLDER
            assert folder.is_dir(), f"{name} has no cache in {CACHE_FOLDER}."
            drop_pages(folder.rglob("*"))

    def measure_idle(self) -> None:
        """Learn what heartbeats cost. The other methods subtract that."""
        self._idle_cores = {}
        samples = []
        for _ in range(IDLE_SAMPLES):
            before = self._usage()
            time.sleep(1)
            samples.append(self._usage() - before)
        self._idle_cores = {role: median(each[role] / each["wall"] for each in samples) for role in ROLES}

    def usage_of(self, work: Callable[[], Any]) -> tuple[Usage, Any]:
        """Return what some work and its consequences in the background have used, and its result."""
        before = self._usage()
        result = work()
        self.until_resting()
        return self._usage() - before, result

    def until_resting(self) -> None:
        used_s = []
        for step in range(STEPS_MAX):
            used_s.append(cpu_s_in(self._usage()))
            if (
                step >= RESTING_STEPS
                and used_s[-1] - used_s[-1 - RESTING_STEPS] < RESTING_CORES * RESTING_STEPS * STEP_S
            ):
                return
            time.sleep(STEP_S)
        raise TimeoutError(f"The cluster is still busy {STEPS_MAX * STEP_S:.0f} s after the job.")

    def _usage(self) -> Usage:
        """Return running totals, whose differences are the usage. A process that has ended keeps its last values."""
        for pid, role in self._processes():
            with suppress(OSError):
                self._counters[pid, role] = cpu_s_of(pid)
                if role != "masters":  # clients read large blocks of their own host themselves
                    for name, count in re.findall(
                        r"(?m)^(read_bytes|write_bytes): (\d+)", Path(f"/proc/{pid}/io").read_text()
                    ):
                        self._counters[pid, name] = int(count)
        totals = Counter(wall=time.monotonic())
        for (_, name), value in self._counters.items():
            totals[name] += value
        totals.subtract({role: cores * totals["wall"] for role, cores in self._idle_cores.items()})
        return totals

    def _processes(self) -> Iterator[tuple[int, str]]:
        namespaces = {Path(f"/proc/{self._hosts.host(name).pid}/ns/pid").readlink() for name in self._names}
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (process / "ns/pid").readlink() in namespaces and (line := (process / "cmdline").read_text()):
                    words = " ".join(word for word in line.split("\0") if not word.startswith(("{", "-D", "/")))
                    yield int(process.name), next(role for role, pattern in ROLES.items() if re.search(pattern, words))


def cpu_s_in(usage: Usage) -> float:
    return sum(usage[role] for role in ROLES)
