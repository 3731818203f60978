"""The plans of `alluxio bench` stay within the size that the user pays for, whatever files a storage has."""

from __future__ import annotations

from random import Random

import pytest

from pyalluxio.cli.bench.loads import HOST_LOADS, LOADS, MB, PIECE_BYTES, READS_MAX, File, Unsuitable, bytes_in

SIZE_BYTES = 256 * MB
SEED = 1
FOLDERS = {
    "small": [File(f"{number:05}", 100_000) for number in range(10_000)],
    "huge": [File("model", 1 << 40)],
    "mixed": [File(f"{number:03}", 1 << number % 27) for number in range(200)],
}
SKIPPED = {("small", "columns"), ("huge", "first_read"), ("huge", "in_order")}


@pytest.mark.parametrize("folder", FOLDERS)
@pytest.mark.parametrize("name", LOADS)
def test_a_plan_is_bounded_and_its_passes_are_comparable(name, folder):
    """The direct way reads one pass only, so the others must have the same reads."""
    if (folder, name) in SKIPPED:
        with pytest.raises(Unsuitable, match="it needs"):
            LOADS[name](FOLDERS[folder], SIZE_BYTES, Random(SEED))
        return
    plan = LOADS[name](FOLDERS[folder], SIZE_BYTES, Random(SEED))
    reads = {read for each in (*plan.before, *plan.measured) for read in each}
    assert bytes_in(reads) <= SIZE_BYTES
    assert 0 < len(plan.measured[0]) <= len(reads) <= READS_MAX
    assert all(sorted(each) == sorted(plan.measured[0]) for each in plan.measured)
    for read in reads:
        assert 0 < read.length_bytes <= min(PIECE_BYTES, read.file.length_bytes - read.offset)


@pytest.mark.parametrize(("name", "folder"), [("small_files", "small"), ("large_files", "huge")])
def test_the_loads_of_a_host_fill_their_size(name, folder):
    """With 2,000 reads, the first pass of a host with many cores would be over before all its processes have begun."""
    (reads,) = HOST_LOADS[name](FOLDERS[folder], 3 * SIZE_BYTES, Random(SEED)).measured
    assert 3 * SIZE_BYTES - PIECE_BYTES < bytes_in(reads) <= 3 * SIZE_BYTES
    assert len(set(reads)) == len(reads)


def test_the_caches_have_the_proportions_that_the_manual_names():
    plans = {name: LOADS[name](FOLDERS["small"], SIZE_BYTES, Random(SEED)) for name in ("epochs", "scan", "shift")}
    shares = {name: bytes_in(plan.measured[0]) / plan.cache_bytes for name, plan in plans.items()}
    assert shares == pytest.approx({"epochs": 1.5, "scan": 0.4, "shift": 0.7})
    assert bytes_in(plans["scan"].before[-1]) == pytest.approx(2 * plans["scan"].cache_bytes, rel=0.01)
