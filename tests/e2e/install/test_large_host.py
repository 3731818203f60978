"""`up`, `join` and `leave` on hosts that seem large enough for several workers."""

from __future__ import annotations

import json
import os
import re
import signal
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import psutil
import pytest

from pyalluxio.client import FileSystem
from pyalluxio.processes.up import orphans
from tests.support import large_host, strangers
from tests.support.e2e.launching import PATIENT
from tests.support.e2e.older_program import source_of
from tests.support.e2e.up import PROGRAM, TIMEOUT_S, User, user_in
from tests.support.hosts.sharing import FOLDER, PORTS, lake_server, token_in
from tests.support.hosts.users import site_before
from tests.support.storage import seaweedfs_server
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900), large_host.needs_no_limits]

GB = 1 << 30
SAMPLES = {f"samples/{number}.bin": bytes([number]) * 2000 for number in range(100)}
# With one process for each worker, which starts sooner.
SMALL = ["--cache-size", "2GB", "-Dalluxio.worker.serving.processes=2"]


@pytest.fixture
def service(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as found:
        yield found


@pytest.fixture
def bucket(s3: S3Server) -> str:
    name = s3.new_bucket()
    for key, content in SAMPLES.items():
        s3.put(name, key, content)
    return name


@pytest.fixture
def user(service: OddService, tmp_path: Path) -> Iterator[User]:
    patience = (PATIENT / "sitecustomize.py").read_text()  # these tests count requests
    (tmp_path / "sitecustomize.py").write_text(patience + large_host.PRETENCE)
    with user_in(tmp_path / "home", service.endpoint) as found:
        found.variables["PYTHONPATH"] = str(tmp_path)
        yield found


def client_of(user: User) -> FileSystem:
    return FileSystem(configuration=user.cache().client_configuration())


def get(user: User, bucket: str, key: str) -> bytes:
    with urlopen(f"{user.endpoint}/{bucket}/{key}", timeout=TIMEOUT_S) as answer:
        return bytes(answer.read())


def fetches(service: OddService) -> Counter[str]:
    return Counter(each.path for each in service.seen(lambda each: each.method == "GET" and each.path.endswith(".bin")))


def fetches_of_an_epoch(user: User, service: OddService, bucket: str) -> int:
    before = fetches(service).total()
    assert {key: get(user, bucket, key) for key in SAMPLES} == SAMPLES
    return fetches(service).total() - before


def status_of(user: User) -> Any:
    return json.loads(user.alluxio("status", "--json"))


def block_counts(user: User) -> list[int]:
    folders = sorted(user.folder.glob("worker*/tier/alluxioworker"))
    return [sum(file.name.isdigit() for file in folder.iterdir()) for folder in folders]


def has_loaded(process: psutil.Process, library: str) -> bool:
    return any(library in each.path for each in process.memory_maps())


def test_a_large_host_runs_several_workers_as_one_cache(user: User, service: OddService, bucket: str) -> None:
    """First reads would wait for one core. With several workers, the cache must still behave like one."""
    printed = user.up(f"s3://{bucket}", *SMALL)
    assert "up to 2 GB in" in printed and "in 2 workers" in printed and "Warning" not in printed
    assert len(psutil.Process(user.pids()["proxy"]).children()) == large_host.CORES // 2
    if os.geteuid() == 0:
        assert strangers.is_refused_by_http(user.port), "another user could read this user's files"

    assert fetches_of_an_epoch(user, service, bucket) == len(SAMPLES)
    wait_until(lambda: sum(block_counts(user)) == len(SAMPLES), 30, "one copy of each sample")
    assert max(block_counts(user)) <= 1.5 * len(SAMPLES) / 2

    endpoints = psutil.Process(user.pids()["proxy"]).children()
    assert not any(has_loaded(each, "memfd:cygrpc") for each in endpoints), "each has its own copy of gRPC"

    with client_of(user) as fs:
        for version in (b"first", b"second"):  # each process of the endpoint gets a connection in turn
            fs.write_bytes(f"/{bucket}/changed", version, overwrite=True)
            assert {get(user, bucket, "changed") for _ in range(large_host.CORES)} == {version}
        fs.write_bytes(f"/{bucket}/unstored", bytes(300_000), write_type="MUST_CACHE", replication_min=2)
        assert len(fs.get_status(f"/{bucket}/unstored").blocks[0].locations) == 1, "both would be on one disk"

    status = status_of(user)
    assert (status["cache"]["capacityBytes"], status["problems"]) == (2 * GB, [])
    assert status["survives"] == {"hosts": 0, "masters": 0, "workers": 0}

    user.alluxio("down")
    assert not orphans.processes(user.folder)
    assert "in 2 workers" in user.alluxio("up", PYTHONPATH=None), "on a smaller machine, the folder keeps its workers"
    assert has_loaded(psutil.Process(user.pids()["worker"]), "obstore"), "its first miss would wait for the library"
    assert fetches_of_an_epoch(user, service, bucket) == 0
    assert get(user, bucket, "unstored") == bytes(300_000)

    user.alluxio("fs", "rm", f"/{bucket}/unstored")
    wait_until(lambda: sum(block_counts(user)) <= len(SAMPLES) + 1, 30, "the end of its block")
    user.alluxio("fs", "freeWorker", "127.0.0.1")
    assert fetches_of_an_epoch(user, service, bucket) == len(SAMPLES)


@pytest.mark.full
def test_a_crowd_shares_one_fetch_and_a_crashed_worker_returns(
    user: User, s3: S3Server, service: OddService, bucket: str
) -> None:
    user.up(f"s3://{bucket}", "--cache-size", "2GB")
    worker = psutil.Process(user.pids()["worker"])
    wait_until(lambda: len(worker.children()) == 3, 60, "the serving processes of a worker")
    fetches_of_an_epoch(user, service, bucket)
    s3.put(bucket, "crowd.bin", bytes(200_000))
    with ThreadPoolExecutor(16) as crowd:
        assert set(crowd.map(lambda _: get(user, bucket, "crowd.bin"), range(16))) == {bytes(200_000)}
    assert fetches(service)[f"/{bucket}/crowd.bin"] == 1

    crashed = user.pids()["worker"]
    os.kill(crashed, signal.SIGKILL)
    assert {key: get(user, bucket, key) for key in SAMPLES} == SAMPLES
    wait_until(lambda: user.pids().get("worker", crashed) != crashed and len(user.cache().running()) == 4, 60)
    serving = psutil.Process(user.pids()["worker"]).children
    wait_until(lambda: [has_loaded(each, "obstore") for each in serving()] == [True] * 3, 60, "loading without a miss")
    user.alluxio("up")
    assert re.search(r"^hosts +127.0.0.1 +master \(leader\), 2 workers", user.alluxio("status"), re.MULTILINE)


@pytest.mark.full
def test_an_older_folder_keeps_its_data_and_changes_its_workers_on_request(
    user: User, s3: S3Server, service: OddService, bucket: str, tmp_path: Path
) -> None:
    """With other workers, objects would be asked for at the wrong one, and a smaller quota could lack room."""
    older = {"PYTHONPATH": f"{source_of('0014dcfe', tmp_path / 'older')}:{tmp_path}"}
    user.run([*PROGRAM, *user.up_words, f"s3://{bucket}", *SMALL], **older)
    assert fetches_of_an_epoch(user, service, bucket) == len(SAMPLES)
    with client_of(user) as fs:
        fs.write_bytes(f"/{bucket}/unstored", b"only here", write_type="MUST_CACHE")

    assert "keeps its one worker" in user.alluxio("up")
    assert "keeps its one worker" not in user.alluxio("up")
    assert len(psutil.Process(user.pids()["proxy"]).children()) == large_host.CORES // 2
    assert fetches_of_an_epoch(user, service, bucket) == 0

    user.alluxio("process", "remove-worker", "127.0.0.1", "--wait", "1s", code=3)  # as after a killed `up`
    user.alluxio("up")
    assert status_of(user)["problems"] == [] and "decommissioned" not in user.alluxio("status")

    for option, count in (("auto", 2), ("1", 1)):
        names = [f"{option}.tmp/{number}" for number in range(8)]  # they wait for the rename of their folder
        with client_of(user) as fs:
            for name in names:
                fs.write_bytes(f"/{bucket}/{name}", name.encode(), write_type="ASYNC_THROUGH", recursive=True)
        user.alluxio("up", "--workers", option)
        assert len(block_counts(user)) == count and set(names) <= set(s3.keys(bucket))
        assert [get(user, bucket, name) for name in (*names, "unstored")] == [*map(str.encode, names), b"only here"]
        status = status_of(user)
        assert (status["cache"]["capacityBytes"], status["problems"]) == (2 * GB, [])
        if count > 1:
            assert "cannot be read" in user.run([*PROGRAM, "up"], code=1, **older)


@pytest.mark.full
@pytest.mark.hosts
@pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING)
def test_large_hosts_share_a_cache(tmp_path: Path) -> None:
    """Two copies on one host are lost together, and a host that leaves has to save the files of all its workers."""
    (homes := tmp_path / "homes").mkdir()
    (pretence := tmp_path / "large").mkdir()
    (pretence / "sitecustomize.py").write_text(large_host.PRETENCE)
    small, first, second = " ".join([*SMALL, "-Dalluxio.proxy.processes=1"]), "h1", "g1"
    write = """
import pyalluxio
with pyalluxio.FileSystem() as fs:
    for number in range(24):
        fs.write_bytes(f"/lake/{name}/{{number}}", b"data", write_type="MUST_CACHE", recursive=True, {options})
"""
    locate = """
import json, pyalluxio
with pyalluxio.FileSystem() as fs:
    files = [fs.get_status(f"/lake/{name}/{{number}}") for number in range(24)]
    print(json.dumps([sorted(one.address[:2] for one in file.blocks[0].locations) for file in files]))
"""
    with lake_server(tmp_path) as s3, site_before(s3.endpoint, PORTS, {"homes": homes, "large": pretence}) as site:

        def places(name: str) -> list[list[list[Any]]]:
            return list(json.loads(site.python(first, locate.format(name=name))))

        def is_on_both_hosts(name: str) -> bool:
            return all([host for host, _ in copies] == both for copies in places(name))

        site.profile += "export PYTHONPATH=/mnt/large\n"
        for name in (first, second):
            site.boot_with_disk(name)
        both = sorted(site.host(name).address for name in (first, second))
        printed = site.run(first, f"alluxio up s3://lake --share --host {site.host(first).address} {small}")
        assert "19998, 19200, 29999 to 30001 must be open" in printed

        site.open_only(second, [29999])
        joined = site.run(second, f"ALLUXIO_JOIN_TOKEN={token_in(printed, 'worker')} alluxio join {small}")
        assert "one worker instead of 2" in joined and "open 29999 to 30001" in joined
        site.open_only(second, PORTS)
        assert "in 2 workers" in site.run(second, "alluxio up --workers auto")
        site.run(second, "alluxio leave")
        joined = site.run(second, f"ALLUXIO_JOIN_TOKEN={token_in(printed, 'worker')} alluxio join {small}")
        assert "in 2 workers" in joined
        assert len(re.findall(r"10\.77\.0\.\d+ .*2 workers", site.run(first, "alluxio status"))) == 2

        site.python(second, write.format(name="written", options="replication_min=2"))
        assert is_on_both_hosts("written")
        site.python(second, write.format(name="copied", options=""))
        site.run(first, "alluxio fs setReplication --min 2 /lake/copied")
        wait_until(lambda: is_on_both_hosts("copied"), 120, "a copy of each file on the other host")
        site.run(first, "alluxio fs distributedLoad --replication 2 /lake/images")
        located = site.run(first, "alluxio fs location /lake/images/0")
        assert sorted(re.findall(r"10\.77\.0\.\d+", located)) == both

        site.python(first, write.format(name="loaded", options=""))
        site.run(second, "alluxio fs load --local /lake/loaded && alluxio fs load --local /lake/loaded")
        assert is_on_both_hosts("loaded")
        assert len({tuple(each) for copies in places("loaded") for each in copies}) == 4, "all workers have some"

        site.python(second, write.format(name="only", options=""))
        assert len({tuple(copies[0]) for copies in places("only")}) == 2, "both workers have some"
        site.run(second, f"alluxio leave && test ! -e {FOLDER}")
        assert site.run(first, "alluxio fs cat '/lake/only/*'") == "data" * 24
