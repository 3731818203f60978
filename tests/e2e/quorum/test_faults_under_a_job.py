"""All that happens to a cluster in a year, in two minutes, under one job of the official client that must not notice.

Five masters, three workers and the client are hosts of their own. The tests are one story and stand in its order: each
does something to the cluster and waits until the job continues; the last one checks how the job ends. It writes beside
a worker that stays, as jobs do, and reads what others wrote on the one that is lost.
"""

from __future__ import annotations

import contextlib
import json
import random
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.peer import official
from tests.peer.workloads import CALLS_TOLD, OfficialJob, official_job
from tests.support import linearizability
from tests.support.e2e import history
from tests.support.e2e.history import History
from tests.support.hosts import archive
from tests.support.hosts.cluster import Cluster
from tests.support.hosts.network import USER, Host, Network
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.java, pytest.mark.full, pytest.mark.alone]

ROOT = Path(__file__).resolve().parents[3]
MASTERS = ["h1", "h2", "h3"]
ADDED = ["h4", "h5"]
WORKERS = ["w1", "w2"]
WORKER_TIMEOUT_S, DETECTION_S = 15, 1
SITE = f"""\
alluxio.master.hostname=h1
alluxio.master.embedded.journal.addresses=h1:19200,h2:19200,h3:19200
alluxio.master.mount.table.root.ufs=/mnt/ufs
alluxio.master.worker.timeout={WORKER_TIMEOUT_S}s
alluxio.master.lost.worker.detection.interval={DETECTION_S}s
alluxio.worker.ramdisk.size=256MB
"""
CLIENT = {
    # An official client only knows the masters in its list, so those that join later are in it from the start.
    "alluxio.master.rpc.addresses": ",".join(f"{host}:19998" for host in MASTERS + ADDED),
    "alluxio.security.login.username": USER,
    "alluxio.user.block.write.location.policy.class": "alluxio.client.block.policy.SpecificHostPolicy",
    "alluxio.worker.hostname": "w1",
}
CHANGED = "alluxio.master.startup.block.integrity.check.enabled"
# What an idle machine shows is printed and far below. A busy one is slower, so these tests run alone.
CALL_MAX_S = 15.0
ASKING_S = 10.0
TIMEOUT_S = 60.0
DEFAULTS_S = 120.0  # an official client looks after a minute, and waits for a moment without calls


@dataclass
class Story:
    """The cluster, the job, and what was seen."""

    cluster: Cluster
    job: OfficialJob
    recorded: History
    told: list[str] = field(default_factory=list)

    def go_on(self) -> None:
        """Wait until both threads of the job have done some more."""
        job = self.job
        calls, files = job.calls + 3 * CALLS_TOLD, job.files + 3

        def has_gone_on() -> bool:
            return (job.calls >= calls and job.files >= files) or job.outcome != ""

        try:
            wait_until(has_gone_on, TIMEOUT_S, "the job going on")
        except AssertionError:
            raise AssertionError(f"the job does not go on:\n{self.job.threads()}") from None
        assert self.job.process.poll() is None, self.job.told()

    @contextlib.contextmanager
    def event(self, what: str) -> Iterator[None]:
        """Something that happens to the cluster while the job works."""
        self.go_on()
        began_ns = time.monotonic_ns()
        yield
        self.go_on()
        took_s = (time.monotonic_ns() - began_ns) / 1e9
        longest_s = self.job.longest_s(began_ns, time.monotonic_ns())
        self.told.append(f"{what}: {took_s:.1f} s, longest call {longest_s:.1f} s")
        print(self.told[-1])

    def members(self) -> dict[str, dict[str, object]]:
        """Return what the leader says of each member, by its host; nothing without a leader."""
        done = self.cluster.network["c"].run("~/alluxio/bin/alluxio quorum info --format json")
        if done.returncode:
            return {}
        found = json.loads(done.stdout[done.stdout.index("{") :])
        return {row["address"].rpartition(":")[0]: row for row in found["members"]}

    def leader(self) -> str:
        found = ""

        def is_known() -> bool:
            nonlocal found
            found = next((host for host, row in self.members().items() if row["isLeader"]), "")
            return found != ""

        wait_until(is_known, TIMEOUT_S, "a leader")
        return found

    def until_members(self, *hosts: str) -> None:
        """Wait until these and no others vote and answer."""
        last: dict[str, dict[str, object]] = {}

        def are() -> bool:
            nonlocal last
            last = self.members()
            return last.keys() == set(hosts) and all(
                row["votes"] and row["state"] == "AVAILABLE" and int(str(row["lagEntries"] or 0)) < 50
                for row in last.values()
            )

        try:
            wait_until(are, TIMEOUT_S)
        except AssertionError as late:
            raise AssertionError(f"{hosts} expected, {last} found") from late

    def until_workers(self, live: int, lost: int, timeout_s: float) -> None:
        def are() -> bool:
            summary = json.loads(self.cluster.alluxio("info report"))
            return (summary["liveWorkers"], summary["lostWorkers"]) == (live, lost)

        wait_until(are, timeout_s, f"a report of {live} live and {lost} lost workers")

    def until_workers_report_to(self, host: str) -> None:
        """Wait until the workers have reported their blocks to a restarted master; it may lead next."""

        def do() -> bool:
            for worker in ("w1", "w3"):
                said = self.cluster.network["c"].run(f"curl -sS http://{worker}:30000/api/v1/worker/info").stdout
                masters = {row["address"]: row for row in json.loads(said)["masters"]}
                row = masters.get(f"{host}:19998")
                if row is None or not row["isRegistered"] or row["lastContactMs"] > 2_000:
                    return False
            return True

        wait_until(do, TIMEOUT_S, f"the workers' reports to {host}")

    @contextlib.contextmanager
    def witness(self, host: Host, folder: Path) -> Iterator[None]:
        """Ask the master of a host from within, all the time; its answers become a part of the history."""
        words = [f"{host.name}:19998", USER, str(random.getrandbits(31)), ",".join(self.recorded.keys)]
        process = subprocess.Popen(
            [*host.network_only(folder), sys.executable, "-m", "tests.support.e2e.witness", *words],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "READY\n"
            yield
            answers, _ = process.communicate("stop\n", TIMEOUT_S)
        finally:
            process.kill()
            process.wait()
        assert process.returncode == 0
        (folder / "answers").write_text(answers)
        assert self.recorded.read(folder / "answers") > 0


@pytest.fixture(scope="module")
def story(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Story]:
    assert official.jars() is not None, official.why_missing()
    began_s = time.monotonic()
    packed = archive.make()
    folder = tmp_path_factory.mktemp("story")
    with Network(["c", *MASTERS, *ADDED, *WORKERS, "w3"]) as network:
        cluster = Cluster(network, "c")
        cluster.install(packed, MASTERS + ADDED, [*WORKERS, "w3"], SITE)
        cluster.name_hosts("masters", MASTERS)
        cluster.name_hosts("workers", WORKERS)
        cluster.alluxio("init format")
        cluster.alluxio("process start all")
        recorded = History(6)
        cached = "-Dalluxio.user.file.writetype.default=MUST_CACHE"
        cluster.alluxio(f"fs mkdir {cached} {' '.join(f'/h/{key}' for key in recorded.keys)}")
        stored = "-Dalluxio.user.file.writetype.default=CACHE_THROUGH"
        here = (
            "-Dalluxio.user.file.copyfromlocal.block.location.policy.class=alluxio.client.block.policy.LocalFirstPolicy"
        )
        for name in ("README.md", "LICENSE", "bin/alluxio"):
            cluster.alluxio(f"fs copyFromLocal {stored} {here} {name} /of_others/{Path(name).name}", at="w2")
        seed = random.getrandbits(31)
        print(f"seed {seed}")
        inside = network["c"].network_only(folder)
        with official_job(folder / "job", CLIENT, recorded.keys, seed, inside=inside, of_others="/of_others") as job:
            told = Story(cluster, job, recorded, [f"set up in {time.monotonic() - began_s:.0f} s"])
            yield told
            print("\n".join(told.told))


def test_a_worker_joins_and_another_is_lost(story: Story) -> None:
    """The blocks of the lost one are read from the storage."""
    cluster = story.cluster
    assert "w2" in cluster.alluxio("fs location /of_others/LICENSE")
    with story.event("a worker joins"):
        cluster.alluxio("process start worker", at="w3")
        story.until_workers(3, 0, ASKING_S)
    with story.event("a worker is lost"):
        cluster.network["w2"].run("kill -9 $(pgrep -f '[r]un worker')")
        story.until_workers(2, 1, WORKER_TIMEOUT_S + DETECTION_S + 1 + ASKING_S)


def test_masters_join_and_one_is_removed(story: Story) -> None:
    """Five survive the loss of two, and hardware is replaced."""
    cluster = story.cluster
    listed = [*MASTERS]
    for host in ADDED:
        listed.append(host)
        with story.event(f"{host} joins"):
            journals = ",".join(f"{each}:19200" for each in listed)
            change = f"s/^(alluxio.master.hostname=).*/\\1{host}/; s/^(.*journal.addresses=).*/\\1{journals}/"
            cluster.network[host].run(f"sed -Ei '{change}' ~/alluxio/conf/alluxio-site.properties")
            cluster.alluxio("journal format -y", at=host)
            cluster.alluxio("process start master", at=host)
            story.until_members(*listed)
    with story.event("h2 is removed"):
        cluster.alluxio("quorum remove --domain MASTER --address h2:19200")
        story.until_members("h1", "h3", "h4", "h5")
    cluster.name_hosts("masters", ["h1", "h3", "h4", "h5"])


def test_a_chosen_master_is_elected(story: Story) -> None:
    chosen = next(host for host in ("h4", "h5") if host != story.leader())
    with story.event(f"{chosen} is elected"):
        story.cluster.alluxio(f"quorum elect --address {chosen}:19200")
        assert story.leader() == chosen


def test_a_changed_property_is_rolled_out(story: Story) -> None:
    cluster = story.cluster
    with story.event("a property changes"):
        for host in cluster.masters():
            cluster.network[host].run(f"echo {CHANGED}=true >> ~/alluxio/conf/alluxio-site.properties")
        cluster.alluxio("process restart masters --rolling")
    assert "true" in cluster.alluxio(f"conf get --master {CHANGED}")


def test_the_host_of_the_leader_loses_power(story: Story) -> None:
    """Its connections are not closed. The job has no property for that: the masters' defaults must be sufficient."""
    wait_until(lambda: story.job.has_cluster_defaults, DEFAULTS_S, "the job taking over the cluster's defaults")
    host = story.cluster.network[story.leader()]
    with story.event("the leader's host loses power"):
        host.power_off()
        story.go_on()
    with story.event("it is back"):
        host.power_on()
        story.cluster.alluxio("process start master", at=host.name)
        story.until_members(*story.cluster.masters())
        story.until_workers_report_to(host.name)


@pytest.mark.parametrize("ways", ["both ways", "one way"])
def test_the_leader_is_cut_off(story: Story, ways: str, tmp_path: Path) -> None:
    """It steps down by itself, and clients on its side get no outdated answers."""
    cluster = story.cluster
    host = cluster.network[story.leader()]
    others = [other for other in cluster.network.hosts.values() if other is not host]
    cut: Callable[[], None] = host.unplug if ways == "both ways" else lambda: host.lose_what_is_sent(others)
    heal: Callable[[], None] = host.plug_in if ways == "both ways" else lambda: host.send_again(others)

    def steps_down() -> bool:
        # Without a leader it is unhealthy, and the command's exit code 1.
        said = host.run("~/alluxio/bin/alluxio process status master --json").stdout
        (row,) = json.loads(said[said.index("[") :])
        return bool(row["role"] == "STANDBY")

    with story.witness(host, tmp_path):
        with story.event(f"the leader is cut off {ways}"):
            cut()
            story.go_on()
            wait_until(steps_down, TIMEOUT_S, "the old leader stepping down")
            assert story.leader() != host.name
        with story.event("it is back"):
            heal()
            story.until_members(*cluster.masters())
            story.until_workers_report_to(host.name)


def test_the_job_ends_well(story: Story) -> None:
    """All masters and workers are back, every byte is right, and no call had to wait for long."""
    cluster = story.cluster
    cluster.alluxio("process start worker", at="w2")
    story.until_workers(3, 0, ASKING_S + WORKER_TIMEOUT_S)
    story.go_on()
    assert story.job.end() == 0, story.job.told()
    files, calls, longest_ms, asked_twice = story.job.done
    story.told.append(f"{files} files, {calls} calls, longest {longest_ms / 1000:.1f} s, asked twice {asked_twice}")
    # A block id can be requested twice when the leader disappears (see docs/reliability.md), which it did thrice.
    assert asked_twice <= 3
    # Its retries are warnings. Some have a stack: its gRPC library reports calls that end while they connect.
    log = story.job.errors.read_text()
    assert " ERROR " not in log, log
    slowest = max(story.job.slow_calls, key=lambda call: call.took_s, default=None)
    assert longest_ms < CALL_MAX_S * 1000, "\n".join([f"{slowest}, and now is {time.monotonic_ns()}", *story.told])
    assert story.recorded.read(story.job.history) > 0
    story.told.append(
        f"{linearizability.check(story.recorded.calls, history.NOTHING, history.step)} calls are linearizable"
    )
