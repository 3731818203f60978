"""Clients of the last release and of today read from a cluster that has one worker of each."""

from __future__ import annotations

import json
import random
import subprocess
import sys

import pytest

from pyalluxio import AsyncFileSystem
from tests.support.e2e import cluster
from tests.support.e2e.older_program import LAST, source_of
from tests.support.e2e.worker_processes import calls
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

SIZES = (*range(100_000, 100_012), 700_000, 12_000_000)
IN_TURNS = "alluxio.client.block.policy.RoundRobinPolicy"
# Reads each file twice in every way, so a stored one is read cold and cached.
CLIENT = f"""
import json, random, sys
import pyalluxio
from pyalluxio.fsspec import AlluxioFileSystem

print(pyalluxio.__file__)
properties = json.loads(sys.argv[1])
spec, chance = AlluxioFileSystem(properties=properties), random.Random(1)
with pyalluxio.FileSystem(properties=properties) as fs:
    for folder in sys.argv[2:] * 2:
        files = {{f"{{folder}}/{{size}}": random.Random(size).randbytes(size) for size in {SIZES}}}
        for path, content in files.items():
            with fs.open(path) as file:
                for offset in chance.sample(range(len(content)), 4):
                    assert file.pread(offset, 70_000) == content[offset : offset + 70_000], path
                assert b"".join(iter(lambda: file.read(300_000), b"")) == content, path
            with spec.open(path) as file:
                assert file.read(10) + file.read() == fs.read_bytes(path) == content, path
            assert spec.cat_file(path, -1000) == content[-1000:], path
        assert spec.cat(list(files)) == files
    for version in (b"first", b"second"):
        fs.write_bytes("/written/changing", version, overwrite=True, write_type="MUST_CACHE")
        assert all(fs.read_bytes("/written/changing") == version for _ in range(20))
"""


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return source_of(LAST, tmp_path_factory.mktemp("released"))


@pytest.fixture(scope="module", params=["released master", "new master"])
def site(request, tmp_path_factory, released):
    source = released if request.param == "released master" else None
    master = {"alluxio.user.block.size.bytes.default": "1MB", "alluxio.master.worker.connect.wait.time": "1s"}
    with cluster.running(tmp_path_factory.mktemp("mixed"), workers=0, master=master, source=source) as running:
        running.add_worker(source=released)
        running.add_worker()
        with running.file_system(user_block_write_location_policy_class=IN_TURNS) as fs:
            wait_until(lambda: len(fs.workers()) == 2)
            for size in SIZES:
                content = random.Random(size).randbytes(size)
                fs.write_bytes(f"/written/{size}", content, recursive=True, write_type="MUST_CACHE")
            blocks = fs.get_status(f"/written/{SIZES[-1]}").blocks
            assert len({block.locations[0].address for block in blocks}) == 2, "each worker has only copies"
        yield running


@pytest.mark.parametrize("host", ["client.invalid", cluster.HOST])
@pytest.mark.parametrize("client", ["released", "new"])
def test_a_client_reads_from_both_workers(site, s3, released, client, host):
    stored = site.ufs / f"{client}-{host}"
    stored.mkdir()
    bucket = s3.new_bucket()
    for size in SIZES:
        (stored / str(size)).write_bytes(random.Random(size).randbytes(size))
        s3.put(bucket, str(size), random.Random(size).randbytes(size))
    with site.file_system() as fs:
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=s3.options)
        for size in SIZES[::2]:  # a new worker then owns some, and shows their statuses to any client
            fs.read_bytes(f"/{bucket}/{size}")
    folders = "/written", f"/{stored.name}", f"/{bucket}"
    own = {"alluxio.home": str(site.folder / "client"), "alluxio.user.hostname": host}
    variables = cluster.environment({}) | ({"PYTHONPATH": str(released)} if client == "released" else {})
    before = calls(site.workers[1])

    command = [sys.executable, "-P", "-c", CLIENT, json.dumps(site.client | own), *folders]
    done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=300, check=False)

    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith(str(released)) == (client == "released")
    if client == "new":
        wait_until(lambda: (calls(site.workers[1]) - before)["OpenReadLink"], 30, "a read link to the new worker")


async def test_files_on_either_worker_are_appended_to(site):
    """Neither may store the new bytes alone."""
    with site.file_system() as fs:
        workers = [worker.address for worker in fs.workers()]
    for worker in workers:
        path, content = f"/appended-{worker.rpc_port}", random.Random(1).randbytes(5_500_000)
        async with await AsyncFileSystem.connect(
            properties=site.client, only_workers=[f"{worker.host}:{worker.rpc_port}"]
        ) as fs:
            await fs.write_bytes(path, content, write_type="CACHE_THROUGH")
            for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH", "ASYNC_THROUGH", "THROUGH"):
                await fs.append(path, b"more", write_type=write_type)
                content += b"more"
                assert await fs.read_bytes(path) == content
        assert (site.ufs / path[1:]).read_bytes() == content
