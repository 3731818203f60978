"""A warning that usual writes cause, too, teaches operators to ignore the doctor."""

from __future__ import annotations

from pyalluxio.master.namespace.storage.costly_writes import FILES_MAX, CostlyWrites, Pattern

MB = 1 << 20


def test_shards_count_together_when_their_folder_is_renamed() -> None:
    writes = CostlyWrites()
    writes.stored("/runs/1.tmp-other", 500 * MB, 0)
    for rank in range(4):
        writes.stored("/runs/1.tmp/.part", 20 * MB, 0)
        writes.renamed("/runs/1.tmp/.part", f"/runs/1.tmp/{rank}", 1)
    assert not any(writes.patterns(1))
    writes.renamed("/runs/1.tmp", "/runs/1", 2)
    assert writes.patterns(3600) == [Pattern("/runs", 80 * MB, 2), None]
    writes.renamed("/runs/1", "/archive/1", 4000)  # any write type would have stored it by now
    assert not any(writes.patterns(4000))


def test_only_frequent_appends_count() -> None:
    writes = CostlyWrites()
    for number in range(1000):
        writes.stored("/slow/log", number + 1, number * 10)
    for number in range(1000):
        writes.stored("/same/heartbeat", 8, 10_000)
        writes.stored(f"/new/{number}", number + 1, 10_000)
    assert not any(writes.patterns(10_000)) and len(writes._files) == FILES_MAX
    for number in range(101):
        writes.stored("/busy/log", number + 1, 10_000 + number)
    assert writes.patterns(10_100) == [None, Pattern("/busy", 100, 10_100)]


def test_a_report_ends_with_the_write_type_of_its_own_folder() -> None:
    """A user who has followed the advice would be warned for another hour."""
    writes = CostlyWrites()
    writes.stored("/b/runs/new", 1 << 30, 0.0)
    writes.renamed("/b/runs/new", "/b/runs/done", 0.0)
    writes.forget("/b/run")
    assert writes.patterns(1.0) == [Pattern("/b/runs", 1 << 30, 0.0), None]
    writes.forget("/b")
    assert writes.patterns(1.0) == [None, None]
