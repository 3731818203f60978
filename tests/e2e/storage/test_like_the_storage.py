"""A call through any interface of `alluxio up` has the storage's effect, or is refused at once and by name.

`tests/support/like_storage` has the programs, and in `allowed.py` all that may differ. `SEED=n` replays one program.
"""

from __future__ import annotations

import os
import random
import re
import time
from collections import Counter
from collections.abc import Iterator, Sequence

import pytest

from tests.support.e2e import mounted
from tests.support.like_storage import allowed, running, site
from tests.support.like_storage.programs import CALLS, OTHER, STORAGES, Program, Step, generate
from tests.support.scale import rounds
from tests.support.storage.s3_server import S3Server

MINUTES = rounds("PYALLUXIO_LIKE_STORAGE_MINUTES", 0, 3)
GATE_SEEDS = range(24)
BATCH = 32

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs, mounted.needs_fuse]


@pytest.fixture(scope="module")
def cache(seaweedfs: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[site.Site]:
    with site.running(tmp_path_factory.mktemp("like"), seaweedfs) as running_site:
        yield running_site


def batches() -> Iterator[Sequence[int]]:
    if "SEED" in os.environ:
        yield [int(os.environ["SEED"])]
        return
    yield GATE_SEEDS
    ends_s = time.monotonic() + 60 * MINUTES
    while time.monotonic() < ends_s:
        first = random.randrange(1 << 32)
        yield range(first, first + BATCH)


def test_programs_that_few_seeds_have(cache: site.Site) -> None:
    """They refused a key, lost new tags, hid a storage class, called a refused key missing, and destroyed a file."""
    written, tagged = Step("cache_s3", "write", "a", size=9), Step(OTHER, "tag", "a", number=1)
    listed = Step(OTHER, "write", "a", size=9, options=("class",))
    linked = [Step(OTHER, "write", "a", size=9), Step(OTHER, "symlink", "link", "a", number=1)]
    below = Step("endpoint", "write", "a/below", size=9, number=2)
    beside_empty = [
        Step(OTHER, "write", "a"),
        Step("endpoint", "stat", "a", number=1),
        below,
        Step(OTHER, "write", "b"),
    ]
    empty_upload = [Step("endpoint", "begin", "a", number=1), Step("endpoint", "complete", "a", number=1)]
    begun = Step("endpoint", "begin", "a", size=9, number=1)
    of_endpoint = [Step("endpoint", "write", "a", size=9), Step("mount", "chown", "a", number=1)]
    append = Step("mount", "append", "a", size=9, number=2)
    edit = append._replace(call="edit")
    create = append._replace(call="create", number=1)
    odd = "back\\slash"
    stat_of_odd, rewritten_odd = Step("endpoint", "stat", odd), Step(OTHER, "write", odd, size=9, number=1)
    ended_folder = [
        *(Step(OTHER, "write", name, size=9) for name in ("f/a", "b")),
        Step("endpoint", "stat", "f/a", number=1),
        Step("endpoint", "begin", "f/a", size=9, number=2, options=("wrong_owner",)),
        Step(OTHER, "delete", "f/a", number=3),
        Step("cache_s3", "list", "", number=3),
        Step("endpoint", "complete", "f/a", size=9, number=2),
    ]
    two_names = [
        Step(OTHER, "write", "a", size=9),
        Step(OTHER, "link", "a", "b", number=1),
        Step("python", "write", "a", size=30, number=2),
        Step("endpoint", "copy", "a", "b", number=3),
    ]
    programs = [
        Program("bucket", [written, append, tagged, append._replace(number=3)]),
        Program("bucket", [Step(OTHER, "write", "a", options=("tags",)), edit, tagged, edit._replace(number=3)]),
        Program("folder", [Step(OTHER, "symlink", "a", "missing"), create, Step("mount", "stat", "a", number=2)]),
        Program("folder", of_endpoint),
        Program("bucket", [listed, below._replace(by=OTHER), Step("cache_s3", "delete", "a/below", number=3)]),
        Program("bucket", [*empty_upload, Step("mount", "rename", "a", "b", number=2)]),
        Program("bucket", [*beside_empty, below._replace(number=3)]),
        Program("bucket", [written, tagged, Step("mount", "link", "a", "b", number=2)]),
        Program("bucket", [written, tagged, Step("mount", "edit", "a", size=9, number=2)]),
        Program("bucket", [listed, Step("endpoint", "tag", "a", number=1), Step("endpoint", "stat", "a", number=2)]),
        Program("bucket", [listed, Step("python", "delete", "f/a", number=1, event="expired")]),
        Program(
            "bucket", [listed, Step("python", "pin", "a"), Step(OTHER, "delete", "a"), below._replace(by="python")]
        ),
        Program("folder", [Step(OTHER, "write", odd, size=9), stat_of_odd, rewritten_odd, stat_of_odd]),
        Program("folder", [*linked, Step("mount", "rename", "link", "a", number=2)]),
        Program("bucket", [written, Step("cache_s3", "rename", "a", "b", number=1, event="replaced")]),
        Program(
            "bucket", [*ended_folder, Step(OTHER, "write", "b", number=4), Step("endpoint", "stat", "b", number=5)]
        ),
        generate(3798719039),
        Program(
            "bucket", [below._replace(by=OTHER), begun, below._replace(call="delete"), begun._replace(call="complete")]
        ),
        Program("folder", [*two_names, Step("endpoint", "write", "a", size=5, number=4, options=("if_match",))]),
    ]
    assert [str(each) for result in running.run_all(cache, programs) for each in result.findings] == []


def test_moves_out_of_the_cache_lose_nothing(cache: site.Site) -> None:
    """They destroyed a file that a cached listing had lacked, and a version that a request for tags had found."""
    written = Step(OTHER, "write", "d/a", size=9)
    programs = [
        Program(storage, [written, Step(by, "delete_tree", "d", number=number, event="added")])
        for storage in STORAGES
        for number in (1, 2, 3)  # a file that looks like a link, a plain one, and one that the caller reads later
        for by in ("endpoint", "mount", "python", "fsspec")
    ]
    again = [Step("endpoint", "delete_tree", "e", number=number, event="added") for number in (3, 4)]
    programs.append(Program("bucket", [written, *again]))  # an earlier file of that name was read
    twins = [Step(OTHER, "write", "a", size=9), Step(OTHER, "write", "a/below", size=9, number=1)]
    for by in ("cache_s3", "endpoint"):  # a worker serves a key below a file, and the leader deletes it by its key
        known = [Step(by, "read", "a/below", number=2), Step(by, "stat", "a", number=3)]
        programs.append(Program("bucket", [*twins, *known, Step(by, "take", "a/below", number=4, event="replaced")]))
    programs.append(generate(2502907353))
    programs.append(Program("bucket", [written, Step("endpoint", "take", "d/a", number=1, event="replaced")]))
    assert [str(each) for result in running.run_all(cache, programs) for each in result.findings] == []


def test_guarantees_has_a_line_for_each_difference_and_refusal() -> None:
    """Users would meet a difference that only this test knows."""
    page = (mounted.ROOT / "docs/reference/rules/guarantees.md").read_text()
    subjects = re.findall(r"(?m)^\| (.+?) \|", page)
    assert {*allowed.DIFFERENCES, *allowed.REFUSALS} - {*subjects} == set()


@pytest.mark.timeout(900 + 60 * MINUTES)
def test_random_programs_get_the_answers_and_the_effects_of_the_storage(cache: site.Site) -> None:
    """Ordinary commands could destroy data, drop an object's key, or succeed without an effect."""
    counts: Counter[str] = Counter()
    for seeds in batches():
        print(f"seeds {seeds[0]} to {seeds[-1]}")
        results = dict(zip(seeds, running.run_all(cache, map(generate, seeds)), strict=True))
        failed = {seed: result for seed, result in results.items() if result.findings}
        findings = "\n".join(f"SEED={seed}: {each}" for seed, result in failed.items() for each in result.findings)
        assert not failed, f"{findings}\nThis shows the first:\n{running.shrunk(cache, next(iter(failed.values())))}"
        counts += sum((result.counts for result in results.values()), Counter())
    print(f"compared and allowed: {dict(sorted(counts.items()))}")
    assert "SEED" in os.environ or {each.split()[0] for each in counts} >= CALLS.keys() - {OTHER}
