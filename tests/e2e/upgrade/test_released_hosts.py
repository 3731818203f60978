"""The hosts of a release's sample continue with this program: a shared cache, and the saved state of workers."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import shared_sample as sample
from tests.support.e2e.older_program import source_of
from tests.support.e2e.released import unpack
from tests.support.e2e.shared_sample import CLIENT, MASTER, PRIVATE, WORKER, run
from tests.support.hosts.network import USER
from tests.support.hosts.users import Site
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(900)]


@pytest.fixture(scope="module", params=["612c462d", "0014dcfe"])
def release(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def site(release: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    place = tmp_path_factory.mktemp("released")
    unpack(Path(__file__).parents[1] / f"data/{release}.tar.gz", place)
    older = os.environ | {"PYTHONPATH": str(source_of(release, place / "program"))}
    with sample.hosts() as site:
        command = [sys.executable, "-P", "-c", sample.CERTIFY]
        for role, name in (("master", MASTER), ("worker", WORKER), ("client", CLIENT)):
            folder = place / "hosts" / name / sample.FOLDER
            command += [role, sample.address_in(folder), str(folder)]
        subprocess.run(command, env=older, check=True, timeout=120)
        for name in sample.HOSTS:
            sample.copy(place / "hosts" / name, sample.home_of(site, name))
            site.host(name).run_as_root(f"chown -R {USER}: {sample.HOME}")
        yield site


def until_logged(site: Site, name: str, text: str) -> None:
    (log,) = sample.home_of(site, name).rglob("worker.log")
    wait_until(lambda: text in log.read_text(), 60, f"{text!r} in the worker's log")


def test_a_worker_continues_with_its_index_and_its_content(site: Site) -> None:
    """Otherwise an upgrade examines or fetches millions of files. But statuses up to 0.6 may never expire."""
    sample.python(site, PRIVATE, sample.RESEAL)
    run(site, PRIVATE, "alluxio up")
    until_logged(site, PRIVATE, f"Found {len(sample.FILES)} blocks, as at the last stop")
    until_logged(site, PRIVATE, "the leader has other settings")
    site.gets.clear()
    sample.python(site, PRIVATE, sample.READ_ALL)
    assert site.gets == []
    run(site, PRIVATE, "alluxio down")


def test_a_shared_cache_keeps_its_roles_and_its_content(site: Site) -> None:
    """No host has to join again, and none gains a right."""
    sample.python(site, WORKER, sample.RESEAL)
    for name in (MASTER, WORKER, CLIENT):
        run(site, name, "alluxio up")
    # The table of a secure worker up to 0.6 may show the user metadata of a folder to all who may pass it.
    until_logged(site, WORKER, "the leader has other settings")
    site.gets.clear()
    sample.python(site, CLIENT, sample.READ_ALL)
    assert run(site, CLIENT, "alluxio fs cat /lake/images/only") == "mine\n"
    assert site.gets == []
    assert run(site, WORKER, "alluxio fs cat /lake/private/plan") == "secret"
    assert "limited to /lake/images" in run(site, CLIENT, "! alluxio fs cat /lake/private/plan")
    assert "read-only" in run(site, CLIENT, "! alluxio fs rm /lake/images/1")
    assert "run this on a master" in run(site, WORKER, "! alluxio invite worker")
    run(site, MASTER, "alluxio journal backup s3://lake/images; alluxio fs needsSync /lake/images")
    assert "a backup of the journal" in run(site, CLIENT, "! alluxio fs cat '/lake/images/*.gz'")
