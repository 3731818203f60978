"""`alluxio status` names each lasting fault of the soak within 30 s, and falls silent after its repair.

One shared cache goes through all of them: masters on h1 to h3, and a worker with a mounted folder on g1. The soak's
rolling restarts and its host that leaves are not faults that last.
"""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.support.hosts.network import HOME, UID
from tests.support.hosts.sharing import FOLDER, PORTS, age_certificate, lake_server, token_in
from tests.support.hosts.users import S3_ADDRESS, Site, site_before
from tests.support.soak.errors import ENDPOINT, MASTER, MOUNT, WORKER
from tests.support.soak.resources import processes_of
from tests.support.storage import seaweedfs_server
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

MASTERS, GUEST = ("h1", "h2", "h3"), "g1"
NAMED_WITHIN_S, SILENT_WITHIN_S, PAUSE_S = 30, 90, 2.0
SIZES = "--cache-size 200MB -Dalluxio.worker.serving.processes=1"
READER = """
import os, time, uuid, pyalluxio, concurrent.futures
def read(_):
    while not os.path.exists("stop"):
        try:
            fs.read_bytes(f"/lake/images/{uuid.uuid4()}")
        except Exception:
            time.sleep(0.5)
with pyalluxio.FileSystem() as fs, concurrent.futures.ThreadPoolExecutor(2) as pool:
    list(pool.map(read, range(2)))
"""
Status = dict[str, Any]


@dataclass
class Cache:
    site: Site
    bucket: OddService
    worker_token: str

    def address(self, host: str) -> str:
        return self.site.host(host).address

    def status(self, host: str = GUEST) -> Status:
        return dict(json.loads(self.site.host(host).run(f"{self.site.profile}alluxio status --json; true").stdout))

    def leader(self) -> str:
        [address] = [each["host"] for each in self.status()["masters"] if each["state"] == "leader"]
        return next(name for name in MASTERS if self.address(name) == address)

    def standby(self) -> str:
        return max({*MASTERS} - {self.leader()})

    def until(self, holds: Callable[[Status], object], within_s: float, what: str, host: str) -> Status:
        began_s, seen = time.monotonic(), []
        try:
            wait_until(lambda: seen.append(self.status(host)) or holds(seen[-1]), within_s, what, PAUSE_S)
        finally:
            last = seen[-1] if seen else {}
            print(f"{what} after {time.monotonic() - began_s:.0f} s:", (last.get("cache") or {}).get("waits"))
            for each in last.get("problems", ()):
                print(f"    {each['kind']} {each['servers']}: {each['text']} {each['fix']}")
        return seen[-1]

    def until_named(self, kind: str, *hosts: str, on: str = GUEST) -> Status:
        """Wait until `status` on a host has a problem of this kind that names these hosts."""

        def is_named(status: Status) -> bool:
            rows = [each for each in status["problems"] if each["kind"] == kind]
            named = {server.partition(":")[0] for each in rows for server in each["servers"]}
            return bool(rows) and named >= set(map(self.address, hosts))

        return self.until(is_named, NAMED_WITHIN_S, kind, on)

    def until_silent(self, on: str = GUEST) -> None:
        def is_silent(status: Status) -> bool:
            return not status["problems"] and status["survives"] == {"hosts": 1, "masters": 1, "workers": 3}

        self.until(is_silent, SILENT_WITHIN_S, "no problems", on)

    def signal(self, host: str, number: int, *roles: str) -> None:
        for pid, role in list(processes_of(self.site.host(host))):
            if role in roles:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)

    @contextlib.contextmanager
    def paused(self, host: str, role: str) -> Iterator[None]:
        self.signal(host, signal.SIGSTOP, role)
        try:
            yield
        finally:
            self.signal(host, signal.SIGCONT, role)

    @contextlib.contextmanager
    def dead(self, host: str, role: str) -> Iterator[None]:
        """The supervisor is held back, or the fault would not last."""
        with self.paused(host, "supervisor"):
            self.signal(host, signal.SIGKILL, role)
            yield

    @contextlib.contextmanager
    def job(self, line: str) -> Iterator[None]:
        """Run a line of shell on the guest, which ends when the file `stop` exists."""
        self.site.run(GUEST, "rm -f stop")
        with self.site.host(GUEST).start(self.site.profile + line, subprocess.DEVNULL) as job:
            try:
                yield
            finally:
                self.site.run(GUEST, "touch stop")
                job.wait(SILENT_WITHIN_S)


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cache]:
    with (
        lake_server(tmp_path_factory.mktemp("lake")) as server,
        odd_service(server.endpoint) as bucket,
        site_before(bucket.endpoint, PORTS) as site,
    ):
        for name in (*MASTERS, GUEST):  # disks that can fill up one by one
            disk = ["-t", "tmpfs", "-o", f"X-mount.mkdir,size=500m,mode=700,uid={UID}", "tmpfs", f"/mnt/shared/{name}"]
            subprocess.run([*site.network.enter(), "mount", *disk], check=True)
            site.host(name).mount_at(f"{HOME}/.local", f"/mnt/{name}")
        printed = site.run("h1", f"alluxio up s3://lake --share --host {site.host('h1').address} {SIZES}")
        for name in MASTERS[1:]:
            site.run(name, f"alluxio join {token_in(printed, 'master')} --master {SIZES}")
        site.run(GUEST, f"alluxio join {token_in(printed, 'worker')} --mount ~/lake {SIZES}")
        cache = Cache(site, bucket, token_in(printed, "worker"))
        cache.until_silent()
        yield cache


@pytest.fixture
def cache(running: Cache) -> Iterator[Cache]:
    """Each test repairs its fault, after which no problem may be left."""
    yield running
    running.until_silent()


def waits(status: Status, kind: str) -> list[dict[str, Any]]:
    return [each for each in (status["cache"] or {}).get("waits", ()) if each["kind"] == kind]


@pytest.mark.parametrize("fault", [Cache.dead, Cache.paused])
def test_a_leader_that_fails(cache: Cache, fault: Any) -> None:
    """Its successor serves, so nothing else shows that the next failure would stop the cluster."""
    with fault(cache, host := cache.leader(), MASTER):
        assert cache.until_named("silent-masters", host)["survives"]["masters"] == 0


@pytest.mark.parametrize("fault", [Cache.dead, Cache.paused])
def test_a_worker_that_fails(cache: Cache, fault: Any) -> None:
    """The closed port of a dead worker must not send the operator to the firewall."""
    with fault(cache, "h2", WORKER):
        status = cache.until_named("silent-workers", "h2")
    assert ([each["kind"] for each in status["problems"]], status["survives"]["workers"]) == (["silent-workers"], 2)


def test_a_leader_that_is_cut_off(cache: Cache) -> None:
    host = cache.site.host(cache.leader())
    host.unplug()
    try:
        cache.until_named("silent-workers", host.name)
        cache.until_named("silent-masters", host.name)
        cache.until_named("no-leader", on=host.name)
    finally:
        host.plug_in()


def test_a_power_cut(cache: Cache) -> None:
    host = cache.site.host(cache.standby())
    host.power_off()
    try:
        cache.until_named("silent-workers", host.name)
        cache.until_named("silent-masters", host.name)
    finally:
        host.power_on()
        cache.site.open_only(host.name, PORTS)
    try:
        cache.until_named("stopped", host.name, on=host.name)
    finally:
        cache.site.run(host.name, "alluxio up")


def test_a_lost_majority(cache: Cache) -> None:
    with cache.dead("h2", MASTER), cache.dead("h3", MASTER):
        [problem] = cache.until_named("no-leader", "h2", "h3")["problems"]
    assert "alluxio up" in problem["fix"] and "force-quorum" in problem["fix"]


@pytest.mark.parametrize("where", ["on its own host", "beside the leader"])
def test_a_worker_behind_a_closed_port(cache: Cache, where: str) -> None:
    """Its heartbeats arrive, so it counted as a spare while all its readers waited for timeouts."""
    host = GUEST if where == "on its own host" else cache.leader()
    cache.site.open_only(host, {*PORTS} - {29999})
    try:
        assert cache.until_named("unreached-workers", host)["survives"]["workers"] == 2
    finally:
        cache.site.open_only(host, PORTS)


def test_a_full_disk(cache: Cache) -> None:
    host = cache.standby()
    try:
        cache.site.run(host, "cat /dev/zero > .local/filler; sleep 2; cat /dev/zero >> .local/filler; true")
        cache.until_named("worker-disk-full", host)
        assert cache.until_named("journal-disk-full", host)["survives"]["masters"] == 0
    finally:
        cache.site.run(host, "rm .local/filler")


def test_a_disk_that_has_become_read_only(cache: Cache) -> None:
    blocks = f"{HOME}/{FOLDER}/worker1/tier/alluxioworker"
    cache.site.host(GUEST).run_as_root(f"mount --bind -o ro {blocks} {blocks}")
    try:
        cache.until_named("lost-storage", GUEST)
    finally:
        cache.site.host(GUEST).run_as_root(f"umount -l {blocks}")


@pytest.mark.parametrize("action", ["drop", "reject with tcp reset"])
def test_an_outage_of_the_bucket(cache: Cache, action: str) -> None:
    def filter_with(rules: str) -> None:
        subprocess.run([*cache.site.network.enter(), "nft", "-f", "-"], input=rules, text=True, check=True)

    rule = f"tcp dport {S3_ADDRESS[1]} {action}"
    with cache.job(f"python -c {shlex.quote(READER)}"):
        filter_with(f"table inet outage {{\nchain input {{\ntype filter hook input priority 0;\n{rule}\n}}\n}}\n")
        try:
            assert "s3://lake" in str(cache.until_named("storage-unavailable")["problems"])
        finally:
            filter_with("delete table inet outage\n")


def test_a_slow_bucket(cache: Cache) -> None:
    """It works, so it is not a problem; but users have to learn that the cache is not what they wait for."""
    is_over = threading.Event()

    def delay(request: Request) -> Answer:
        is_over.wait(2)
        return cache.bucket.forwarded(request)

    def is_slow(status: Status) -> bool:
        return any((each["requestSeconds"] or 0) > 1 for each in waits(status, "storage"))

    cache.bucket.serve(lambda request: not is_over.is_set(), delay)
    with cache.job(f"python -c {shlex.quote(READER)}"):
        try:
            status = cache.until(is_slow, NAMED_WITHIN_S, "the wait for the bucket", GUEST)
        finally:
            is_over.set()
        cache.until(lambda status: not waits(status, "storage"), NAMED_WITHIN_S, "the end of the wait", GUEST)
    assert (waits(status, "storage")[0]["subject"].rstrip("/"), status["problems"]) == ("s3://lake", [])


@pytest.mark.parametrize(
    ("fault", "role", "kind"),
    [
        (Cache.dead, ENDPOINT, "process-down"),
        (Cache.paused, ENDPOINT, "endpoint-silent"),
        (Cache.paused, MOUNT, "mount-down"),
    ],
)
def test_an_endpoint_or_a_mounted_folder_that_fails(cache: Cache, fault: Any, role: str, kind: str) -> None:
    with fault(cache, GUEST, role):
        cache.until_named(kind, GUEST)


def test_a_mounted_folder_that_has_died_with_its_supervisor(cache: Cache) -> None:
    [pid] = [pid for pid, role in processes_of(cache.site.host(GUEST)) if role == MOUNT]
    supervisor = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    for each in (supervisor, pid):
        os.kill(each, signal.SIGKILL)
    try:
        [problem] = cache.until_named("mount-down", GUEST)["problems"]
        assert "`alluxio up`" in problem["fix"]
    finally:
        cache.site.run(GUEST, "alluxio up")


def test_a_mounted_folder_that_uses_all_of_its_core(cache: Cache) -> None:
    loop = "while [ ! -e stop ]; do dd if=lake/images/0 of=/dev/null bs=4k iflag=direct status=none; done"
    with cache.job(f"for n in 1 2 3 4; do ({loop}) & done; wait"):
        status = cache.until(lambda status: waits(status, "mount"), NAMED_WITHIN_S, "the wait for the mount", GUEST)
    assert waits(status, "mount")[0]["subject"] in (GUEST, cache.address(GUEST))
    cache.until(lambda status: not waits(status, "mount"), SILENT_WITHIN_S, "the end of the wait", GUEST)


def test_a_setting_that_a_host_has_not_applied(cache: Cache) -> None:
    cache.site.run("h1", "alluxio up -Dalluxio.user.file.writetype.default=ASYNC_THROUGH")
    try:
        [problem] = cache.until_named("settings-pending", *MASTERS[1:], GUEST, on="h1")["problems"]
        assert "writetype" in problem["text"]
    finally:
        for host in (*MASTERS[1:], GUEST):
            cache.site.run(host, "alluxio up")


def test_a_copy_of_a_folder_on_another_machine(cache: Cache) -> None:
    cache.site.clone(GUEST, "copy")
    [problem, *_] = cache.until_named("foreign-folder", on="copy")["problems"]
    assert "alluxio join" in problem["text"]


def test_a_certificate_that_has_expired(cache: Cache) -> None:
    cache.site.run(GUEST, "alluxio down")
    age_certificate(cache.site, GUEST, "h1", -0.01)
    try:
        [problem, *_] = cache.until_named("host-shut-out", GUEST)["problems"]
        assert "alluxio join" in problem["text"]
    finally:
        cache.site.run(GUEST, f"alluxio join {cache.worker_token}")
