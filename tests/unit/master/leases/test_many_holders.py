"""The leader's work for leases must not be the product of its workers and their hits, listed pages or evictions."""

from __future__ import annotations

from pyalluxio.master.leases.ledger import Ledger
from pyalluxio.master.leases.supply import Outbox
from pyalluxio.master.namespace.freshness.sync_times import Span


def test_many_paths_take_one_recall_of_their_holders() -> None:
    """A holder that was left out would go on answering with the id of a forgotten file."""
    ledger = Ledger(1, [(1, "/a"), (2, "/a"), (3, "/b/deep"), (4, "/c")], 0.0)
    earlier = ledger.recall("/a/0", 0.0, is_folder=False)
    tops = [f"/a/{number}" for number in range(10)] + ["/b"]
    first, second = ledger.recall_trees([*tops, "/unleased"], 0.0)
    assert first is earlier and second is not None and second.waiting == {1, 2, 3}
    assert ledger.renew(1, 0.0).recalled == tops
    assert not ledger.hand_out(3, "/b/deep/f", 9.0) and ledger.hand_out(1, "/a/other", 9.0)


def test_adjacent_pages_travel_as_one_with_the_oldest_time() -> None:
    """Across a gap, or with the later time, a worker would extend statuses that the bucket has not confirmed."""
    outbox, apart = Outbox(1, listings_min=10), [Span("d", "e", 1.6), Span("e", "f", 1.2), Span("f", "g", 5.0)]
    for span in (Span("", "b", 1.0), Span("b", "c", 1.5), *apart):
        outbox.add_listing("/a", span, True)
    outbox.add_listing("/b", other := Span("g", "h", 5.0), True)
    assert [span for _, span, _ in outbox.listings] == [Span("", "c", 1.0), *apart, other]
    assert not outbox.has_news
