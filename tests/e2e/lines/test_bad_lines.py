"""Whatever boto3 completes over a bad line to a bucket, each interface of the cache completes, too.

PYALLUXIO_BAD_LINE_MINUTES=n runs fresh seeds for that time, and SEED=n replays one.
"""

from __future__ import annotations

import itertools
import os
import random
import time
from collections.abc import Iterator

import pytest

from tests.support.bad_lines import conditions, programs
from tests.support.bad_lines.conditions import DeadAddress, Down, Lossy, RenewedKeys, Slow, Throttling
from tests.support.bad_lines.site import TIMEOUT_S, Site, running
from tests.support.e2e import mounted
from tests.support.scale import rounds
from tests.support.slow_line import MBIT
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs, mounted.needs_fuse]

MINUTES = rounds("PYALLUXIO_BAD_LINE_MINUTES", 0, 10)
BRIEF = {
    "slow": (programs.generate(1, 0, 1), Slow(2 * MBIT, 14 * MBIT, 0.05)),
    "lossy": (programs.generate(2, 1, 1), Lossy(2, 0.15)),
    "throttling": (programs.generate(3, 0, 0), Throttling(("PUT",), 12, is_early=False)),
    "down": (programs.generate(4, 0, 0), Down(12, 6, is_silent=False)),
    "renewed keys": (programs.generate(5, 1, 0), RenewedKeys(1, only_for_parts=True)),
    "dead address": (programs.generate(6, 0, 0), DeadAddress()),
}


@pytest.fixture(scope="module")
def site(seaweedfs: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running(tmp_path_factory.mktemp("lines"), seaweedfs) as started:
        yield started


@pytest.mark.parametrize("kind", conditions.KINDS)
def test_the_cache_completes_what_boto3_completes(site: Site, kind: str) -> None:
    """People want a cache because their storage is slow, and on loopback no deadline or retry is ever reached."""
    findings = site.findings(*BRIEF[kind])
    assert not findings, "\n".join(findings)


@pytest.mark.full
@pytest.mark.timeout(60 * MINUTES + 2 * TIMEOUT_S)
def test_random_programs_on_random_lines(site: Site) -> None:
    """The brief programs meet each fault at only a few of their requests."""
    ends_s, findings = time.monotonic() + 60 * MINUTES, []
    for seed in itertools.count(int(os.environ.get("SEED") or random.randrange(10**9))):
        program, condition = conditions.generate(seed)
        print(f"seed {seed}: {condition}")
        for finding in site.findings(program, condition):
            print(f"  {finding}")
            findings.append(f"SEED={seed}: {finding}")
        if time.monotonic() > ends_s:
            break
    assert not findings, "\n".join(findings)
