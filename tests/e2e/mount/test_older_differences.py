"""The random programs of `test_differential.py` find the known faults of release 0.4."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator

import pytest

from tests.support.differential import running
from tests.support.differential import site as sites
from tests.support.differential.programs import generate
from tests.support.differential.site import Site
from tests.support.e2e import mounted, older_program
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.full, mounted.needs_fuse]

# The groups and calls of random programs, and a difference that they show on mounts of release 0.4.
FAULTS_OF_0_4 = {
    "short read": (["counter"] * 8, "get set", "^get: b"),
    "old link": (["locked"] * 3, "write point read", "^read: "),
    "zeros": (["log"] * 3, "burst", r"^lines: .*\\x00"),
    "dropped lines": (["log"] * 3, "line sync rotate empty", "^(line|sync|close): 'ESTALE'"),
    "lock beside a reader": (["counter"] * 2, "get set watch", "^lock: 'ESTALE'"),
    "two creators": (["unlocked"], "overlap unlink", "^overlap: 'ESTALE'"),
    "mode of another file": (["race"], "chmod", "^racing chmod: '0o66"),
    "skipped copy": (["unlocked"], "write copy", "^copy: .*replaced while"),
}


@pytest.fixture(scope="module")
def old_site(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    source = older_program.source_of("6d7f78d7", tmp_path_factory.mktemp("release"))
    with sites.running(tmp_path_factory.mktemp("differential"), s3, "ASYNC_THROUGH", source) as made:
        yield made


@pytest.mark.parametrize("name", FAULTS_OF_0_4)
def test_the_faults_of_an_older_release_are_found(old_site: Site, name: str) -> None:
    """A test that never fails could be one that never looks."""
    kinds, calls, pattern = FAULTS_OF_0_4[name]
    for seed, length in itertools.product(range(40), (4, 24)):  # a long program may end at another fault first
        program = generate(seed, kinds, calls, length)
        for failed, difference in running.differences(old_site, program):
            if re.search(pattern, str(difference)):
                print(f"seed {seed}: {difference}")
                if name == "two creators":
                    assert [len(each.steps) for each in running.shrunk(old_site, program, failed, difference)] == [1]
                return
    pytest.fail(f"No program has shown {pattern}")
