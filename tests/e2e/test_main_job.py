"""The main job through each interface: `alluxio up` before a bucket, a first read, a hit, and a write."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import mounted
from tests.support.e2e.main_job import PROGRAMS, Cache, cache_of_a_bucket
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.unforked]


@pytest.fixture(scope="module")
def cache(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cache]:
    with cache_of_a_bucket(s3, tmp_path_factory.mktemp("home")) as started:
        yield started


@pytest.mark.parametrize("interface", PROGRAMS)
def test_a_program(cache: Cache, interface: str) -> None:
    cache.check_program(interface, cache.user.python)


def test_the_command_line(cache: Cache, tmp_path: Path) -> None:
    def copy(source: str, target: str) -> None:
        local = tmp_path / Path(target).name
        cache.user.alluxio("fs", "copyToLocal", f"/{source}", local)
        cache.user.alluxio("fs", "copyFromLocal", local, f"/{target}")

    cache.check("commands", copy)


@mounted.needs_fuse
def test_a_mounted_folder(cache: Cache) -> None:
    with mounted.host(cache.user.home, {}) as host:
        host.environment = cache.user.variables
        folder = shlex.quote(str(host.mount("direct_io").folder))  # or the kernel would answer the second read
        cache.check("mount", lambda source, target: host.run(f"cd {folder}; cp {source} {target}"))
