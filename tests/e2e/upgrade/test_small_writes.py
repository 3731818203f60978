"""Small files in a secure cluster: their commits, and a leader or worker of the last release that takes part."""

from __future__ import annotations

import re
import ssl
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from pyalluxio import FileSystem
from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.write.attempt import Attempt
from pyalluxio.client.write.block_writer import put_file
from pyalluxio.client.write.small import SmallWrite
from pyalluxio.errors import PermissionDenied
from pyalluxio.wire.auth.grants import NEW_BLOCK_VALID_MS
from tests.support.e2e import secure
from tests.support.e2e.cluster import HOST
from tests.support.e2e.older_program import LAST, source_of
from tests.support.e2e.secure import SecureCluster
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import until, wait_until

pytestmark = pytest.mark.e2e

STEPS = {"finish": SmallWrite, "complete": Attempt}
RISES = "alluxio.master.feature.level.rise.enabled"
TYPES = ("CACHE_THROUGH", "MUST_CACHE")


@pytest.fixture(scope="module")
def older(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return source_of(LAST, tmp_path_factory.mktemp("older"))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, older: Path) -> Iterator[SecureCluster]:
    master = {
        "alluxio.master.worker.connect.wait.time": "1s",
        RISES: "false",
        "alluxio.master.feature.level.rise.delay": "0s",
    }
    with s3_server() as s3, secure.running(tmp_path_factory.mktemp("small"), master=master) as running:
        process = running.cluster.master
        for source in (older, None):  # the level stays that of the release, as during an upgrade
            process.kill()
            process.source, process.properties[RISES] = source, "true" if source else "false"
            process.start()
            if source:
                wait_until(lambda: "The feature level is now" in process.log_text(), 60, "the feature level")
        with running.file_system("root") as fs:
            wait_until(fs.workers, 60)
            fs.mount("/bucket", f"s3://{s3.new_bucket()}/", properties=s3.options, shared=True)
            fs.create_directory("/folder", write_type="CACHE_THROUGH")
            for path in ("/bucket", "/folder"):
                fs.set_attribute(path, mode=0o777)
        yield running


def write(fs: FileSystem, path: str, write_type: str, is_opened: bool) -> None:
    if is_opened:
        with fs.create_file(path, write_type=write_type, overwrite=True) as file:
            file.write(path.encode())
    else:
        fs.write_bytes(path, path.encode(), write_type=write_type, overwrite=True)


@pytest.mark.parametrize("is_opened", [False, True])
@pytest.mark.parametrize("pattern", ["/bucket/{}", "/folder/{}", "/bucket/replaced"])
def test_the_report_of_a_worker_takes_no_commit(site: SecureCluster, pattern: str, is_opened: bool) -> None:
    def commits() -> float:
        port = site.cluster.master.properties["alluxio.master.web.port"]
        own, context = site.authority.issued("root"), ssl.create_default_context(cafile=site.authority.file)
        context.load_cert_chain(own.certificate, own.key)
        with urllib.request.urlopen(f"https://{HOST}:{port}/metrics/prometheus/", timeout=30, context=context) as page:
            return float(re.findall(r"alluxio_journal_commit_seconds_count (\S+)", page.read().decode())[0])

    with site.file_system("alice") as fs:
        before = commits()
        for number in range(20):
            write(fs, pattern.format(f"{is_opened}{number}"), "CACHE_THROUGH", is_opened)
        assert round((commits() - before) / 20) == 2 + is_opened


async def test_a_reserved_file_is_stored_only_by_its_user(site: SecureCluster) -> None:
    """Ids are easy to guess."""
    alice, bob = [await AsyncFileSystem.connect(properties=site.certified(user)) for user in ("alice", "bob")]
    async with alice, bob:
        await alice.create_directory("/folder/d", mode=0o777, write_type="CACHE_THROUGH")
        attempt = (await alice.create_file("/folder/d/f", write_type="THROUGH", length_bytes=1, deferred=True))._attempt
        address, call = (await bob.workers())[0].address, (attempt.ufs_command(), b"x", attempt.limits)
        assert attempt.file.is_deferred
        with pytest.raises(PermissionDenied):
            await put_file(bob.context.channel(address), *call)
        assert not await alice.exists("/folder/d/f")


@pytest.mark.parametrize("successor", ["new", "old"])
def test_the_next_leader_completes_them(
    site: SecureCluster, older: Path, successor: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It could complete a cached file without its block, or refuse one whose report it has not seen."""
    master = site.cluster.master
    files = {
        f"/{top}/{successor}-{write_type}-{is_opened}.{step}": (write_type, is_opened)
        for top, write_type, is_opened, step in product(("bucket", "folder"), TYPES, (False, True), STEPS)
    }
    arrived: set[str] = set()
    has_changed = Event()

    def pause_before(step: str) -> None:
        usual = getattr(STEPS[step], step)

        async def paused(self: Any, *arguments: Any) -> Any:
            if (path := getattr(self, "_attempt", self).file.path).endswith(step):
                arrived.add(path)
                await until(has_changed.is_set, 120)
            return await usual(self, *arguments)

        monkeypatch.setattr(STEPS[step], step, paused)

    for step in STEPS:
        pause_before(step)
    with site.file_system("alice") as fs, ThreadPoolExecutor(len(files)) as threads:
        writes = [threads.submit(write, fs, path, *how) for path, how in files.items()]
        wait_until(lambda: len(arrived) == len(files), 60)
        paused_s = time.monotonic()
        master.kill()
        master.source = older if successor == "old" else None
        master.start()
        # By then the grants for reserved blocks are void, and the leader's first request to the bucket is behind it.
        wait_until(fs.workers, 60)
        with pytest.raises(FileNotFoundError):
            fs.get_status(f"/bucket/{successor}-absent", sync_interval_ms=-1)
        wait_until(lambda: time.monotonic() - paused_s > NEW_BLOCK_VALID_MS / 1000, 60)
        has_changed.set()
        assert [each.exception() for each in writes if each.exception()] == []
        assert [fs.read_bytes(path).decode() for path in files] == list(files)
    master.source = None
    if successor == "old":
        master.kill()
        master.start()


def test_an_older_worker_publishes_a_reserved_file(site: SecureCluster, older: Path) -> None:
    worker = site.cluster.worker
    worker.kill()
    worker.source = older
    worker.start()
    with site.file_system("alice") as fs:
        wait_until(fs.workers, 60)
        for top, write_type, is_opened, _ in product(("bucket", "folder"), TYPES, (False, True), ("new", "replaced")):
            write(fs, path := f"/{top}/older-{write_type}-{is_opened}", write_type, is_opened)
            assert fs.read_bytes(path) == path.encode()
