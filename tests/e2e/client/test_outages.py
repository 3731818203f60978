"""The table "When a part fails" of docs/operate/guarantees.md: what running jobs see at each interface."""

from __future__ import annotations

import os
import random
import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from typing import NamedTuple
from urllib.parse import urlsplit

import fsspec
import pytest

from pyalluxio.client import FileSystem
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, proxy, running_jobs
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.running_jobs import Interface, Job
from tests.support.relay import Relay
from tests.support.scale import rounds, sample
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
FILES = {f"f{length}": random.Random(SEED + length).randbytes(length) for length in (1, 5_000, 300_000, 1_200_000)}
NO_MASTER_S = rounds("NO_MASTER_S", 0, 180)
TIMEOUT_S = 90
OF_MASTER = {
    "alluxio.master.worker.connect.wait.time": "1s",
    "alluxio.security.authorization.permission.enabled": "false",
    "alluxio.security.own.user.only": "true",
    "alluxio.user.file.writetype.default": "CACHE_THROUGH",
    "alluxio.user.ufs.fallback.timeout": "1s",
}


class Site(NamedTuple):
    """Both buckets have `FILES`. Nothing turns the fallback on, so it applies only to the read-only one."""

    cluster: Cluster
    service: OddService
    to_service: Relay
    to_master: Relay
    read_only: str
    writable: str
    interfaces: dict[str, Interface]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, s3: S3Server) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("outages")
    with ExitStack() as stack:
        service = stack.enter_context(odd_service(s3.endpoint))
        to_service = stack.enter_context(closing(Relay(urlsplit(service.endpoint).port or 0)))
        cluster = stack.enter_context(clusters.spread(folder, master=OF_MASTER))
        to_master = stack.enter_context(closing(Relay(int(cluster.client["alluxio.master.rpc.port"]))))
        options = s3.options | {
            "alluxio.underfs.s3.endpoint": f"http://{HOST}:{to_service.port}",
            "alluxio.underfs.s3.socket.timeout": "3s",
        }
        read_only, writable = s3.new_bucket(), s3.new_bucket()
        with cluster.file_system() as fs:
            for bucket in (read_only, writable):
                for name, data in FILES.items():
                    s3.put(bucket, f"in/{name}", data)
                fs.mount(f"/{bucket}", f"s3://{bucket}", properties=options, read_only=bucket == read_only)
            fs.create_directory(f"/{writable}/out")
        client = {key: value for key, value in cluster.client.items() if key != "alluxio.security.login.username"}
        client |= {"alluxio.master.rpc.port": str(to_master.port), "s3a.accessKeyId": KEY_ID, "s3a.secretKey": SECRET}
        short = {} if NO_MASTER_S else {"alluxio.user.rpc.retry.max.duration": "1s"}
        endpoint = stack.enter_context(proxy.running(folder / "proxy", client | short))
        interfaces = {
            "Python": running_jobs.of_python(stack.enter_context(FileSystem(properties=client))),
            "fsspec": running_jobs.of_fsspec(fsspec.filesystem("alluxio", properties=client, skip_instance_cache=True)),
            "endpoint": running_jobs.of_s3(endpoint.s3("ann", read_timeout=30)),
        }
        if not mounted.why_impossible():
            host = stack.enter_context(mounted.host(folder / "host", client))
            interfaces["mount"] = running_jobs.of_folder(host.mount("direct_io").here)
        yield Site(cluster, service, to_service, to_master, read_only, writable, interfaces)


@contextmanager
def killed(*processes: ServerProcess) -> Iterator[None]:
    for process in processes:
        process.kill()
    try:
        yield
    finally:
        for process in processes:
            process.start()


@contextmanager
def stopped(*processes: ServerProcess) -> Iterator[None]:
    for process in processes:
        os.kill(process.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for process in processes:
            os.kill(process.pid, signal.SIGCONT)


@contextmanager
def no_master(site: Site) -> Iterator[None]:
    ends_s = time.monotonic() + NO_MASTER_S
    with killed(site.cluster.master), site.to_master.refusing():
        yield
        wait_until(lambda: time.monotonic() >= ends_s, NO_MASTER_S + 1)


def no_worker(site: Site) -> AbstractContextManager[None]:
    return killed(*site.cluster.workers)


def restart(site: Site) -> AbstractContextManager[None]:
    """The master returns first, and has no worker for a while."""
    return killed(site.cluster.master, *site.cluster.workers)


@contextmanager
def cut_network(site: Site) -> Iterator[None]:
    """Jobs get the addresses of workers from the master, so no relay fits in between; a stopped one is as silent."""
    with site.to_master.cut(), stopped(*site.cluster.workers):
        yield


@contextmanager
def silent_connections(site: Site) -> Iterator[None]:
    site.to_service.forget_connections()
    yield
    assert site.to_service.dropped_count


@contextmanager
def hang_in_put(site: Site) -> Iterator[None]:
    """One of two workers stops while each writer has a PUT under way; these reach the bucket afterwards."""
    held: list[Request] = []
    has_stopped = threading.Event()

    def hold(request: Request) -> Answer:
        held.append(request)
        has_stopped.wait(TIMEOUT_S)
        return site.service.forwarded(request)

    site.service.serve(lambda request: request.method == "PUT", hold, times=len(site.interfaces))
    wait_until(lambda: len(held) == len(site.interfaces), TIMEOUT_S)
    with stopped(site.cluster.worker):
        has_stopped.set()
        yield


def wait_for(jobs: Iterable[Job], counter: str, more: int, all_jobs: Iterable[Job]) -> None:
    """Wait until a counter of each job has grown; a failure of any job ends the test."""

    def has_reached(job: Job, goal: int) -> bool:
        for each in all_jobs:
            if each.failure is not None:
                raise AssertionError(f"{each.name} has failed") from each.failure
        return bool(getattr(job, counter) >= goal)

    for job, goal in [(job, getattr(job, counter) + more) for job in jobs]:
        wait_until(partial(has_reached, job, goal), TIMEOUT_S, f"{counter} {goal} of {job.name}")


# No property shortens the 20 s of a hanging worker, so the gate has that event in the simulated cluster.
IN_GATE = [silent_connections, no_master, no_worker, restart, cut_network]


@pytest.mark.parametrize("event", sample([hang_in_put, *IN_GATE], *IN_GATE))
def test_no_job_dies_of_the_cache(
    site: Site, s3: S3Server, event: Callable[[Site], AbstractContextManager[None]]
) -> None:
    """A job of a week would fail, or lose a checkpoint, although its bucket has worked all the time."""
    print(f"SEED={SEED}")
    acknowledged: dict[str, bytes] = {}
    direct = running_jobs.of_s3(s3.client)
    steps = {"direct reader": partial(running_jobs.read_one, direct, site.writable, FILES)}
    for name, interface in site.interfaces.items():
        steps[f"{name} with fallback"] = partial(running_jobs.read_one, interface, site.read_only, FILES)
        steps[f"{name} reader"] = partial(running_jobs.read_one, interface, site.writable, FILES)
        steps[f"{name} writer"] = partial(running_jobs.write_one, interface, site.writable, acknowledged)
    jobs = [Job(f"{name} in {event.__name__}", step, SEED) for name, step in steps.items()]
    is_outage = event not in (silent_connections, hang_in_put)
    going_on = [job for job in jobs if not is_outage or "fallback" in job.name or "direct" in job.name]
    refused = [job for job in jobs if job not in going_on and "endpoint" in job.name]
    try:
        for job in jobs:
            job.start()
        wait_for(jobs, "step_count", 1, jobs)
        for job in refused:
            job.refused_count = 0
        # As the table says, the one write whose worker dies under it may fail. Later ones have to wait.
        exposed = [job for job in jobs if "writer" in job.name and event in (no_worker, restart)]
        for job in exposed:
            job.excused_until_s = float("inf")
        with event(site):
            for job in exposed:
                job.excused_until_s = time.monotonic()
            wait_for(going_on, "step_count", 3, jobs)
            wait_until(lambda: all(job.refused_count or job.failure for job in refused), TIMEOUT_S, "503")
        wait_for(jobs, "step_count", 2, jobs)
    finally:
        for job in jobs:
            job.should_end.set()
        for job in jobs:
            job.join(TIMEOUT_S)
    assert [(job.name, job.failure) for job in jobs if job.failure or job.is_alive()] == []
    for key, data in acknowledged.items():
        assert direct.read(site.writable, key) == site.interfaces["Python"].read(site.writable, key) == data
