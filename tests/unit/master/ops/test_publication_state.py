"""Every combination in the tables of a publication, against what must never happen."""

from __future__ import annotations

import itertools

import google_crc32c
from msgspec.structs import replace

from pyalluxio.journal.entries import PublicationEntry
from pyalluxio.master.namespace.storage import published_files
from pyalluxio.master.ops.publication_state import Content, Event, Found, Holder, Kind, Publication, State, Step
from pyalluxio.ufs.digest import Digest

ENTRY = PublicationEntry(1, 7, Kind.PERSISTED, 1, "/f", 5, "predicted", replaced_hash="older")


def test_no_rule_loses_an_object_or_forgets_a_request() -> None:
    """A row in the wrong place would delete another program's file, or let a late request bring one back."""
    for state, found, holder in itertools.product((State.STORED, State.REFUSED, State.UNKNOWN), Found, Holder):
        step, then = Publication(ENTRY, state).decide(found, holder, may_still_arrive=True)
        case = (state, found, holder, step, then)
        if step in (Step.RECORD, Step.ADOPT, Step.INHERIT, Step.DELETE):
            assert found is Found.OWN and state is not State.REFUSED, case
        assert step is not Step.PERSIST or found is Found.OWN, case
        assert step is not Step.DELETE or holder is Holder.NOBODY, case
        assert step is not Step.SET_ASIDE or (state, found) == (State.REFUSED, Found.OTHER), case
        if state is State.UNKNOWN and step is Step.NONE:
            assert then is State.UNKNOWN, case
        _, last = Publication(ENTRY, state).decide(found, holder, may_still_arrive=False)
        assert last is State.CLOSED or holder in (Holder.WRITING, Holder.OTHER_WRITER), case


def test_a_late_call_does_not_change_a_known_outcome() -> None:
    for state, event in itertools.product((State.STORED, State.REFUSED, State.CLOSED), Event):
        publication = Publication(ENTRY, state)
        publication.on(event, Content(9, "other"))
        assert (publication.state, publication.entry) == (state, ENTRY)


def test_a_report_counts_more_than_a_prediction() -> None:
    publication = Publication(ENTRY)
    objects = [None, Content(5, "older"), Content(6, "longer"), Content(5, "predicted"), Content(5, "encrypted")]
    assert list(map(publication.recognize, objects)) == [Found.NOTHING, Found.OLDER, Found.OTHER, Found.OWN, None]
    publication.on(Event.STORE, Content(5, "encrypted"))
    assert list(map(publication.recognize, objects[3:])) == [Found.OTHER, Found.OWN]


def test_publications_are_found_below_many_paths_without_comparing_all_pairs(monkeypatch) -> None:
    """A deletion has a step for each file. With 20,000 of them and 300 watches, the leader stood still for 0.5 s."""
    published = published_files.PublishedFiles(lambda _: None)
    for number, path in enumerate(("/d/1", "/d/1/below", "/d/1x", "/e")):
        published.add(Publication(replace(ENTRY, number=number, path=path)))
    assert [each.entry.path for each in published.below(["/d/1"])] == ["/d/1", "/d/1/below"]
    monkeypatch.delattr(published_files, "has_prefix")
    assert published.below(f"/d/{number}" for number in range(1000)) == list(published.open.values())[:2]


async def test_files_that_end_with_their_own_checksum_have_different_digests() -> None:
    """Another program's chunk of a Zarr array would be deleted as the cluster's own."""
    chunks = [data + google_crc32c.value(data).to_bytes(4, "little") for data in (b"ours", b"them")]
    assert google_crc32c.value(chunks[0]) == google_crc32c.value(chunks[1])
    ours, theirs = Digest(), Digest()
    await ours.write(chunks[0])
    await theirs.write(chunks[1])
    assert str(ours) != str(theirs)
