"""Another client replaces or renames a file that a program has open on a mount, as when a new model is published."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import random
import signal
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio.client import AsyncFileSystem, FileSystem
from pyalluxio.errors import NotFound
from pyalluxio.fuse.read.reading import START_BYTES
from pyalluxio.wire.blocks.read_frames import OPENS
from pyalluxio.wire.gen.hold_pb2 import GetDeletedFileRequest
from pyalluxio.wire.holds import SERVICE
from pyalluxio.wire.methods import method
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, secure
from tests.support.e2e.mounted import Host, needs_fuse
from tests.support.waiting import pace, until_answered, wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

MB = 1 << 20
MODEL = random.Random(0).randbytes(3 * MB + 17)
# The worker is on another host, and the kernel has none of the pages.
REMOTE = "direct_io,alluxio.user.short.circuit.enabled=false"
PROBES, PROBE_INTERVAL_S = 12, 3.0


class Site(NamedTuple):
    tier: Path
    client: Mapping[str, str]
    fs: FileSystem
    host: Host

    def has_blocks(self, block_ids: tuple[int, ...]) -> bool:
        return any(file.name in map(str, block_ids) for file in self.tier.rglob("*"))


@pytest.fixture(scope="module", params=["plain", "secure"])
def site(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp(request.param)
    with contextlib.ExitStack() as running:
        if request.param == "plain":
            cluster = running.enter_context(clusters.running(folder))
            client = cluster.client
        else:
            secured = running.enter_context(secure.running(folder))
            cluster, client = secured.cluster, secured.certified("ann")
            running.enter_context(secured.file_system("root")).create_directory("/all", mode=0o777)
        fs = running.enter_context(FileSystem(properties=client))
        fs.create_directory("/all", allow_exists=True)
        yield Site(cluster.tier, client, fs, running.enter_context(mounted.host(folder / "host", client)))


def wait_until_held(site: Site, here: Path) -> None:
    """Wait until the master knows the open files: it shows that only for a deleted one, so others are tried in turn."""

    async def probe(paths: list[str]) -> None:
        async with await AsyncFileSystem.connect(properties=site.client) as fs:
            for path in paths:
                await pace(PROBE_INTERVAL_S)
                request = GetDeletedFileRequest(fileId=(await fs.get_status(path)).file_id)
                await fs.delete(path)
                with contextlib.suppress(NotFound):
                    await fs.context.master.call(method(SERVICE, "GetDeletedFile"), request)
                    return
        pytest.fail("The mount holds no file.")

    paths = [f"/all/probe{number}" for number in range(PROBES)]
    with contextlib.ExitStack() as files:
        for path in paths:
            site.fs.write_bytes(path, b"probe", write_type="MUST_CACHE", overwrite=True)
            files.enter_context((here / path[1:]).open("rb"))
        asyncio.run(probe(paths))


def wait_for_free_orders(site: Site) -> None:
    """Wait until the worker has freed a file that is deleted now, and so those that were deleted before."""
    site.fs.write_bytes("/all/unheld", b"unheld")
    block_ids = site.fs.get_status("/all/unheld").block_ids
    assert site.has_blocks(block_ids)
    site.fs.delete("/all/unheld")
    wait_until(lambda: not site.has_blocks(block_ids), 60, "the freed block")


def test_a_replaced_file_stays_readable_until_it_is_closed(site: Site) -> None:
    """The servers that had mapped the old model died of SIGBUS. Its blocks must not stay in the cache afterwards."""
    fs, mount = site.fs, site.host.mount(REMOTE)
    fs.write_bytes("/all/model", MODEL, block_size_bytes=MB, write_type="CACHE_THROUGH")
    block_ids = fs.get_status("/all/model").block_ids
    with (mount.here / "all/model").open("rb", buffering=0) as old:
        wait_until_held(site, mount.here)
        fs.write_bytes("/all/next", MODEL[::-1], block_size_bytes=MB, write_type="CACHE_THROUGH")
        fs.replace("/all/next", "/all/model")
        wait_for_free_orders(site)
        assert (mount.here / "all/model").read_bytes() == MODEL[::-1]
        assert os.pread(old.fileno(), 2 * MB, MB) == MODEL[MB : 3 * MB]
    wait_until(lambda: not site.has_blocks(block_ids), 50, "the end of the hold, before it expires")


def test_the_next_process_of_the_mount_finds_a_deleted_file(site: Site) -> None:
    """It has neither the file's path nor its blocks, and in secure mode no grant."""
    fs, mount = site.fs, site.host.mount(REMOTE)
    fs.write_bytes("/all/deleted", MODEL, block_size_bytes=MB)
    with (mount.here / "all/deleted").open("rb", buffering=0) as old:
        wait_until_held(site, mount.here)
        fs.delete("/all/deleted")
        wait_for_free_orders(site)
        assert mount.process.signal(signal.SIGKILL) and mount.process.wait(30)
        assert old.read() == MODEL


def test_what_no_worker_has_is_not_read_from_the_next_version(site: Site) -> None:
    """The under storage has other bytes at its path."""
    fs, mount = site.fs, site.host.mount(REMOTE)
    fs.write_bytes("/all/cold", MODEL, block_size_bytes=MB, write_type="THROUGH")
    with (mount.here / "all/cold").open("rb", buffering=0) as old:
        wait_until_held(site, mount.here)
        fs.write_bytes("/all/cold", MODEL[::-1], block_size_bytes=MB, write_type="THROUGH", overwrite=True)
        assert os.pread(old.fileno(), 100, 0) == MODEL[:100], "the open has fetched the first page"
        for offset in (START_BYTES - 50, MB // 2, 2 * MB):
            with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
                os.pread(old.fileno(), 100, offset)


def test_a_file_is_read_in_its_renamed_folder(site: Site) -> None:
    """Jobs move the last checkpoint aside. It needs no hold, and need not be cached."""
    fs, mount = site.fs, site.host.mount(REMOTE)
    fs.write_bytes("/all/current/f", MODEL, recursive=True, block_size_bytes=MB, write_type="THROUGH")
    with (mount.here / "all/current/f").open("rb", buffering=0) as old, ThreadPoolExecutor() as threads:
        fs.rename("/all/current", "/all/former")
        fs.write_bytes("/all/current/f", MODEL[::-1], recursive=True, block_size_bytes=MB, write_type="THROUGH")
        parts = threads.map(lambda offset: os.pread(old.fileno(), MB // 4, offset), range(0, len(MODEL), MB // 4))
        assert b"".join(parts) == MODEL


def test_a_chmod_ends_the_content_that_came_with_an_open(site: Site, request: pytest.FixtureRequest) -> None:
    """In secure mode the mount would serve a small file for as long as it is open. Otherwise it has to."""

    async def until_leased() -> None:
        async with await AsyncFileSystem.connect(properties=site.client) as fs:
            await until_answered(lambda: fs.context.hits.look_up("/all/small", OPENS), 60, "a lease")

    def is_refused() -> bool:
        with contextlib.suppress(PermissionError):
            assert os.pread(file.fileno(), 5, 0) == b"small"
            return False
        return True

    site.fs.write_bytes("/all/small", b"small", write_type="MUST_CACHE")
    path = site.host.mount(REMOTE).here / "all/small"
    asyncio.run(until_leased())
    assert {path.read_bytes() for _ in range(3)} == {b"small"}  # so the next open brings the content
    with path.open("rb", buffering=0) as file:
        site.fs.set_attribute("/all/small", mode=0o000)
        if request.node.callspec.params["site"] == "secure":
            wait_until(is_refused, 60, "the refusal", pause_min_s=0.5)
        else:
            assert not is_refused()
