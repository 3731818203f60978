"""One shared cache goes through the events of its second day, with the manual's commands and under a job.

Each event begins and ends with the masters h1, h2 and h3, the worker g1, and the job on the client c1. Every host has a
file that exists nowhere else. `status` must name each cause in time, and nothing after the repair. `-k clone` runs
one event.
"""

from __future__ import annotations

import json
import re
import shlex
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.support.hosts.network import HOME
from tests.support.hosts.sharing import (
    BACKUP,
    FOLDER,
    FORCE,
    PORTS,
    RESTORE,
    age_certificate,
    lake_server,
    token_in,
    write_only_copy,
)
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server
from tests.support.storage.seaweedfs_server import KEY_IDS
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

NAMED_WITHIN_S, QUIET_WITHIN_S = 30, 120
MASTERS, SERVERS = ("h1", "h2", "h3"), ("g1", "h3", "h2", "h1")
SMALL = "--cache-size 200MB"
WRITE_TYPE = "alluxio.user.file.writetype.default"
# Workers are forgotten after a minute. They count as lost only after `status` has had to name them.
TIMES = {"worker.timeout": "40s", "lost.worker.deletion.timeout": "20s", "lost.worker.detection.interval": "1s"}
# Logs the number of each round that has read and written a file, or its error. Wrong bytes end it.
JOB = """
import itertools, time, pyalluxio
from pyalluxio.errors import AlluxioError
with pyalluxio.FileSystem() as fs, open("rounds", "w", 1) as log:
    for count in itertools.count():
        number = 1 + count % 11
        try:
            assert fs.read_bytes(f"/lake/images/{number}") == bytes([number]) * 50_000
            fs.write_bytes(f"/lake/log-{count}", b"%d" % count)
            print(count, file=log)
        except (AlluxioError, OSError) as error:
            print(repr(error), file=log)
        time.sleep(1)
"""
READ = """
import pyalluxio
with pyalluxio.FileSystem() as fs:
    for path, content in {files!r}.items():
        assert fs.read_bytes(path) == content.encode(), path
"""


class Cache:
    """The hosts, and the files that they must not lose."""

    def __init__(self, site: Site) -> None:
        self.site, self.run = site, site.run
        self.only_copies: dict[str, str] = {}
        self.job: Future[Any] = Future()
        self._printed = self.client_token = ""
        self._judged_rounds = 0
        self._numbers = iter(range(50, 200))
        self._keys = list(KEY_IDS)

    def start(self) -> None:
        times = " ".join(f"-Dalluxio.master.{key}={value}" for key, value in TIMES.items())
        self.keep_tokens(self.run("h1", f"alluxio up s3://lake --share --host {self.address('h1')} {SMALL} {times}"))
        for name in ("h2", "h3"):
            self.join(name)
        self.join("g1", "--mount lake")
        self.client_token = token_in(self.run("h1", "alluxio invite client job --path /lake --writable"), "client")
        self.run("c1", f"alluxio join {self.client_token} && touch rounds")
        for name in SERVERS:
            self.write_only_copy(name)

    def address(self, name: str) -> str:
        return self.site.host(name).address

    def keep_tokens(self, printed: str) -> None:
        self._printed = printed

    def line_to_join(self, name: str) -> str:
        role = "master" if name.startswith("h") else "worker"
        return f"alluxio join {token_in(self._printed, role)} {SMALL}{' --master' * (role == 'master')}"

    def join(self, name: str, more: str = "") -> str:
        return self.run(name, f"{self.line_to_join(name)} {more}")

    def via(self, master: str = "h1") -> str:
        return f"--via {self.address(master)}"

    def power_off(self, *names: str) -> None:
        for name in names:
            self.site.host(name).power_off()

    def boot(self, name: str, *, moves: bool = False, new_name: str = "") -> str:
        return self.site.reboot(name, next(self._numbers) if moves else self.site.host(name).number, new_name)

    def renew_key(self) -> str:
        """Give all shells a new key for the storage, and return the old one."""
        self.site.profile += f"export AWS_ACCESS_KEY_ID={self._keys[1]}\n"
        return self._keys.pop(0)

    def write_only_copy(self, name: str) -> None:
        file = f"{name}-{len(self.only_copies)}"
        write_only_copy(self.site, name, file)
        self.only_copies[f"/lake/{file}"] = f"{name}\n"

    def runs_master(self, name: str) -> bool:
        return "runs" in self.run(name, "ss -Hltn | grep -q :19998 && echo runs; true")

    def status(self, name: str, more: str = "") -> dict[str, Any]:
        return dict(json.loads(self.run(name, f"alluxio status --json {more}; true")))

    def names(self, name: str, kind: str, *words: str, since_s: float | None = None, more: str = "") -> None:
        """Wait until `status` on a host lists a problem with these words."""
        began_s = since_s or time.monotonic()

        def is_named() -> bool:
            asked_s, problems = time.monotonic(), self.status(name, more)["problems"]
            assert asked_s - began_s < NAMED_WITHIN_S, f"{name} does not name {kind} with {words} in time: {problems}"
            return any(each["kind"] == kind and all(word in str(each) for word in words) for each in problems)

        wait_until(is_named, 2 * NAMED_WITHIN_S, kind, 2.0)

    def check_repaired(self, *, was_down: bool) -> None:
        """Check that `status` is silent, and no file is lost. The job may have had errors only in an outage."""
        ends_s = time.monotonic() + QUIET_WITHIN_S

        def is_quiet(name: str) -> bool:
            status = self.status(name)
            found = status["problems"], (status["survives"] or {}).get("hosts")
            assert found == ([], 1) or time.monotonic() < ends_s, f"{name}: {found}"
            return found == ([], 1)

        for name in ("h2", "g1"):
            wait_until(lambda name=name: is_quiet(name), 2 * QUIET_WITHIN_S, "no problems", 4.0)
        before = len(self._rounds())
        wait_until(lambda: len(self._rounds()) > before + was_down, 180, "the job", 1.0)
        rounds = self._rounds()
        rounds, self._judged_rounds = rounds[self._judged_rounds :], len(rounds)
        errors = [each for each in rounds if not each.isdecimal()]
        assert rounds[-1].isdecimal()
        assert was_down or not errors
        written = {f"/lake/log-{each}": each for each in rounds if each.isdecimal()}
        self.site.python("h3", READ.format(files=self.only_copies | written))

    def _rounds(self) -> list[str]:
        assert not self.job.done(), self.job.result().stdout
        return (self.site.host("c1").root / HOME[1:] / "rounds").read_text().splitlines()


@pytest.fixture(scope="module")
def cache(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cache]:
    folder: Path = tmp_path_factory.mktemp("lake")
    with lake_server(folder) as server, ThreadPoolExecutor(1) as pool, site_before(server.endpoint, PORTS) as site:
        (cache := Cache(site)).start()
        line = f"{site.profile}AWS_SECRET_ACCESS_KEY=none python -c {shlex.quote(JOB)}"
        cache.job = pool.submit(site.host("c1").run, line, 4 * 3600.0)
        yield cache


# --- it is an ordinary cluster


def setting_is_given_once(cache: Cache) -> None:
    """With another write type on each host, the same job would be durable on some of them only."""
    cache.run("h3", "alluxio down --force --wait 0")
    assert "The whole cache now has" in cache.run(
        "h1", f"alluxio up -D{WRITE_TYPE}=THROUGH -Dalluxio.proxy.s3.writetype=THROUGH"
    )
    since_s = time.monotonic()
    wait_until(lambda: cache.run("g1", f"alluxio conf get {WRITE_TYPE}") == "THROUGH\n", 30, "new programs", 1.0)

    def is_through(write: str) -> bool:
        name = f"through-{time.monotonic_ns()}"
        return "inAlluxioPercentage=0," in cache.run("g1", f"{write.format(name)} && alluxio fs stat /lake/{name}")

    for write in ("echo folder > lake/{}", "curl -fsS -T only http://127.0.0.1:39999/lake/{}"):
        wait_until(lambda write=write: is_through(write), 30, write, 1.0)
    cache.names("g1", "settings-pending", WRITE_TYPE, since_s=since_s)
    cache.names("h1", "settings-pending", cache.address("g1"), cache.address("h2"), since_s=since_s)
    for name in ("h3", "h2", "g1", "c1"):  # also while a file is open in the folder
        assert "(THROUGH)" in cache.run(name, f"alluxio up {'< lake/images/1' * (name == 'g1')}")
    assert "Only this host has" in cache.run("g1", f"alluxio up -D{WRITE_TYPE}=ASYNC_THROUGH")
    assert "Restarting" not in cache.run("g1", "alluxio up")
    cache.run("h1", "! alluxio up -Dalluxio.user.block.size.bytes.default=large")
    assert "large" not in cache.run("g1", f"alluxio up -D{WRITE_TYPE}=THROUGH; cat {FOLDER}/conf/cache-settings")

    assert "master" in cache.run("g1", "! alluxio up --write-type CACHE_THROUGH")
    cache.run("h1", "alluxio up --write-type CACHE_THROUGH")  # of its only storage, and at once on all hosts
    assert not is_through("echo folder > lake/{}")
    assert "(CACHE_THROUGH)" in cache.run("c1", "alluxio up")
    cache.run("h1", "alluxio fsadmin pathConf remove /lake")


def majority_is_lost(cache: Cache) -> None:
    """The lost masters return as a majority of the old quorum, and must not serve beside the new one."""
    assert "has a leader" in cache.run("h1", f"! {FORCE[0].command}")
    cache.power_off("h2", "h3")
    cache.names("h1", "no-leader")
    assert "the only member?" in cache.run("h1", "! alluxio journal force-quorum < /dev/null")
    wait_until(lambda: cache.runs_master("h1"), 60, "the master that was stopped for the question", 0.5)
    cache.keep_tokens(cache.run("h1", FORCE[0].command))
    cache.write_only_copy("g1")

    # They cannot reach the new leader, and elect one of their own. That one does not know the latest file.
    for name in ("h2", "h3"):
        cache.boot(name)
        cache.site.host(name).lose_what_is_sent([cache.site.host("h1")])
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: cache.run(name, "alluxio up; true"), ("h2", "h3")))
    cache.run("h2", "alluxio fs ls /lake")
    cache.write_only_copy("g1")
    assert cache.address("g1") not in [each["host"] for each in cache.status("h2")["workers"]]
    for name in ("h2", "h3"):
        cache.site.host(name).send_again([cache.site.host("h1")])
    wait_until(lambda: not (cache.runs_master("h2") or cache.runs_master("h3")), 60, "the old masters' end", 1.0)
    assert "recovered without this master" in cache.run("h3", "! alluxio up")

    cache.join("h2")
    cache.run("h3", "alluxio journal format --yes && alluxio up")


def backup_is_restored_on_an_empty_host(cache: Cache) -> None:
    """The old masters do not know the new address, and one starts as if nothing had happened."""
    token_id = re.findall(r"id ([0-9a-f]+)", cache.run("h1", "alluxio invite client ann"))[0]
    uri = re.findall(r"s3://\S+\.gz", cache.run("h1", BACKUP[0].command))[0]
    cache.run("h1", f"alluxio auth token revoke {token_id}")
    assert cache.run("h1", "stat -c %a lake.authority") == "600\n"
    assert "PRIVATE" not in cache.run("h1", f"alluxio fs cat /{uri[5:]} | zcat | tr -cd '[:print:]'")
    cache.run("h5", f"cat > lake.authority <<'END'\n{cache.run('h1', 'cat lake.authority')}END")
    restore = f"{RESTORE[0].command.replace('BACKUP', uri)} {SMALL} --host {cache.address('h5')}"
    assert "still runs" in cache.run("h5", f"! {restore} && ! test -e {FOLDER}")

    cache.power_off(*MASTERS)
    cache.names("g1", "no-leader")
    cache.keep_tokens(printed := cache.run("h5", restore))
    assert f"{token_id}  ann" in printed
    assert "master.worker.timeout=40s" in cache.run("h5", f"cat {FOLDER}/conf/adopted-settings")
    cache.run("h5", f"alluxio auth token revoke {token_id}")
    cache.join("g1")
    cache.run("c1", f"alluxio join {cache.client_token} {cache.via('h5')}")
    cache.boot("h1")
    cache.run("h1", "alluxio up; true")
    wait_until(lambda: not cache.runs_master("h1"), 60, "the end of the old master", 1.0)
    cache.join("h1")
    for name in ("h2", "h3"):
        cache.boot(name)
        cache.join(name)
    cache.write_only_copy("h5")
    cache.run("h5", "alluxio leave")
    cache.keep_tokens(cache.run("h1", "alluxio invite master; alluxio invite worker"))


# --- a folder belongs to one host


def machines_are_cloned(cache: Cache) -> None:
    """The copy would displace its original, and `leave` there would revoke it."""
    cache.site.clone("g1", "g2")
    cache.names("g2", "foreign-folder", cache.address("g1"))
    for command in ("up", "leave --force"):
        assert "this machine does not have that address" in cache.run("g2", f"! alluxio {command}")
    assert "Nothing to stop" in cache.run("g2", "alluxio down")
    assert "so this host uses" in cache.join("g2", cache.via())
    assert cache.status("g2")["problems"] == []
    cache.run("g2", f"alluxio leave && test -e {FOLDER}/up.json && rm -r .local")
    cache.site.clone("h2", "g2")
    cache.names("g2", "foreign-folder", "alluxio invite worker", "the key of the cache")
    assert "still runs" in cache.run("g2", "! alluxio up --host g2")
    cache.run("g2", "rm -r .local")


def hosts_share_a_home_folder(cache: Cache) -> None:
    """As under Slurm, where they also start at the same time."""
    for name in ("s1", "s2", "s3"):
        cache.site.share_home(name)
    cache.join("s1", cache.via())
    cache.write_only_copy("s1")
    cache.names("s2", "foreign-folder", "Another host runs the cache", more=f"--dir {FOLDER}")
    assert "not part of a shared cache" in cache.run("s2", "! alluxio leave --force")
    for command in ("down", "up", "leave --force"):
        assert "Another host runs the cache" in cache.run("s2", f"! alluxio {command} --dir {FOLDER}")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: cache.join(name, cache.via()), ("s2", "s3")))
    cache.write_only_copy("s2")
    assert cache.status("s2")["problems"] == []
    cache.run("s3", f"alluxio leave --force && test ! -e {FOLDER}-s3")
    cache.run("s1", "alluxio down --force --wait 0")
    assert "this machine does not have that address" in cache.run("s3", "! alluxio leave --force")
    cache.run("s1", "alluxio up && alluxio leave")
    cache.run("s2", "alluxio leave")


def worker_gets_a_new_address(cache: Cache) -> None:
    """Then it is made anew as a container, with another name, and at last gets both a new name and a new address."""
    former, address = cache.address("g1"), cache.boot("g1", moves=True)
    since_s = time.monotonic()
    cache.names("g1", "foreign-folder", former, "alluxio join")
    cache.names("h1", "silent-workers", former, since_s=since_s)
    assert "needs a token for another address" in cache.run("g1", f"! alluxio up --host {address}")
    assert f"enrolled again as {address}" in cache.join("g1", cache.via())
    assert cache.run("g1", "cat lake/g1-0") == "g1\n"
    cache.boot("g1", new_name="container")
    cache.run("g1", "alluxio up")
    cache.boot("g1", moves=True)
    assert "enrolled again" in cache.join("g1", cache.via())


def master_gets_a_new_address(cache: Cache) -> None:
    """It must not leave a dead vote behind. Another one gets a name for the address that it has."""
    former, address = cache.address("h2"), cache.boot("h2", moves=True)
    since_s = time.monotonic()
    cache.names("h2", "foreign-folder", "alluxio up --host")
    cache.names("h1", "silent-masters", former, since_s=since_s)
    survives = "has 3 masters, and now survives the failure of 1"
    assert survives in cache.run("h2", f"alluxio up --host {address}")
    cache.site.name_everywhere("h3", "third")
    for host in ("third", cache.address("h3")):
        assert survives in cache.run("h3", f"alluxio up --host {host}")


def all_masters_get_new_addresses(cache: Cache) -> None:
    """A cloud does this to machines that are stopped overnight. No majority is left that could admit them."""
    address, *_ = [cache.boot(name, moves=True) for name in MASTERS]
    cache.names("g1", "no-leader")
    assert "first run `alluxio journal force-quorum`" in cache.run("h1", f"! alluxio up --host {address}")
    cache.run("h1", f"{FORCE[0].command}\nalluxio up --host {address}")
    for name in ("h2", "h3", "g1"):
        cache.join(name, cache.via())
    cache.run("c1", f"alluxio join {cache.client_token} {cache.via()}")


def certificate_expires(cache: Cache) -> None:
    """A revoked one is repaired in the same way."""
    cache.run("g1", "alluxio down --force --wait 0")
    age_certificate(cache.site, "g1", "h1", days=-0.001)
    cache.names("g1", "host-shut-out", "certificate expired", "alluxio join")
    assert "certificate expired" in cache.run("g1", "! alluxio up")
    assert "enrolled again" in cache.join("g1", cache.via())
    cache.run("g1", "alluxio down --force --wait 0")
    cache.run("h1", f"alluxio leave {cache.address('g1')} --force")
    assert "enrolls this host again" in cache.run("g1", "! alluxio up")
    assert "enrolled again" in cache.join("g1", cache.via())


def _leave(cache: Cache, master: str, address: str) -> str:
    line = f"alluxio leave {address} 2>&1"
    return cache.run(master, f'while said=$({line}); [[ $said == *"still runs"* ]]; do sleep 1; done; echo "$said"')


def spot_workers_vanish(cache: Cache) -> None:
    """They come and go all day, and one lost file must not make each of them a case for the owner."""
    names = ("p1", "p2", "p3")
    for name in names:
        cache.join(name, cache.via())
    cache.write_only_copy("p1")
    needed, removed, forgotten = map(cache.address, names)
    cache.power_off(*names)
    cache.names("h1", "silent-workers", needed, removed, forgotten)
    assert "is removed" in _leave(cache, "h1", removed)
    assert "only copy of /lake/p1" in _leave(cache, "h1", needed)
    expected = {needed, *map(cache.address, SERVERS)}
    wait_until(lambda: {each["host"] for each in cache.status("h1")["workers"]} == expected, 120, "two ends", 5.0)
    cache.names("h1", "lost-workers", f"only copy on {needed}")
    cache.boot("p1", moves=True)
    cache.join("p1", cache.via())
    cache.run("p1", "alluxio leave")


def leader_dies_with_the_only_copy(cache: Cache) -> None:
    """The next leader may not have heard of the latest file."""
    elect = f"alluxio quorum elect --address {cache.address('h1')}:19200"
    cache.run("h1", f"{elect} 2>&1 | grep -E 'Successfully|leads already'")
    cache.write_only_copy("h1")
    cache.power_off("h1")
    cache.names("h2", "silent-masters", cache.address("h1"))
    assert "only copy of /lake/" in _leave(cache, "h2", cache.address("h1"))
    cache.boot("h1")
    cache.run("h1", "alluxio up")


# --- credentials differ between hosts


def one_worker_has_old_keys(cache: Cache) -> None:
    """It would fail its share of everyone's reads and writes."""
    old = cache.renew_key()
    for name in MASTERS:
        cache.run(name, "alluxio up")
    assert "cannot use" not in cache.run("h2", "alluxio info doctor")
    cache.site.revoked_keys.add(old)
    assert f"The worker at {cache.address('g1')}:29999 cannot use s3://lake" in cache.run("h2", "alluxio info doctor")
    cache.names("h1", "workers-without-access", cache.address("g1"))
    cache.run("g1", "alluxio up")


def keys_are_renewed_too_late(cache: Cache) -> None:
    """`up` has to take the shell's new keys on each host, although the others still fail."""
    cache.site.revoked_keys.add(cache.renew_key())
    cache.names("h1", "storage-unavailable", "s3://lake")
    for name in SERVERS:
        cache.run(name, "alluxio up")


EVENTS = [
    setting_is_given_once,
    machines_are_cloned,
    hosts_share_a_home_folder,
    worker_gets_a_new_address,
    master_gets_a_new_address,
    certificate_expires,
    spot_workers_vanish,
    leader_dies_with_the_only_copy,
    one_worker_has_old_keys,
]
OUTAGES = [
    keys_are_renewed_too_late,
    majority_is_lost,
    backup_is_restored_on_an_empty_host,
    all_masters_get_new_addresses,
]


@pytest.mark.parametrize("event", EVENTS + OUTAGES)
def test_the_second_day(cache: Cache, event: Callable[[Cache], None]) -> None:
    """Each of these once ended with the advice to delete data."""
    try:
        event(cache)
        cache.check_repaired(was_down=event in OUTAGES)
    except BaseException:
        cache.site.print_logs()
        raise
