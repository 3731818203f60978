"""The random test's own judgement: it must neither accuse a correct cluster nor let a wrong one go."""

from __future__ import annotations

import pytest

from tests.support.churn import model
from tests.support.churn.content import WrongBytes, content, version_of
from tests.support.churn.model import Call, Effect, Impossible, State

LENGTHS = {1: 1000, 2: 500, 3: 16}
EMPTY: State = frozenset()


def call(began: int, ended: int, effect: Effect) -> Call:
    return Call("", effect, began, ended)


@pytest.mark.parametrize("version", LENGTHS)
def test_whole_versions_are_recognised(version: int) -> None:
    assert version_of(content(version, LENGTHS[version]), LENGTHS) == version


@pytest.mark.parametrize(
    ("data", "text"),
    [
        pytest.param(content(1, 999), "[0..992) is version 1 (1000 bytes) from 0, 7 bytes name", id="cut"),
        pytest.param(
            content(1, 160) + content(2, 500)[160:],
            "[0..160) is version 1 (1000 bytes) from 0, [160..496) is version 2 (500 bytes) from 160, 4 bytes name",
            id="mixed",
        ),
        pytest.param(
            content(1, 100) + content(2, 500)[104:],
            "[0..96) is version 1 (1000 bytes) from 0, [108..492) is version 2 (500 bytes) from 112, 16 bytes name",
            id="mixed within a unit",
        ),
        pytest.param(
            content(1, 1000)[32:], "[0..960) is version 1 (1000 bytes) from 32, 8 bytes name", id="begin missing"
        ),
        pytest.param(bytes(160), "160 bytes name", id="zeros"),
        pytest.param(b"", "0 bytes name", id="empty"),
        pytest.param(content(9, 16), "[0..16) is version 9 (no bytes) from 0, 0 bytes name", id="never written"),
    ],
)
def test_wrong_bytes_are_explained(data: bytes, text: str) -> None:
    with pytest.raises(WrongBytes) as error:
        version_of(data, LENGTHS)
    assert str(error.value) == f"{len(data)} bytes: {text} no version"


def test_concurrent_writes_may_end_in_either_order() -> None:
    calls = [call(0, 9, model.put("/x", 1)), call(1, 8, model.put("/x", 2))]
    assert model.following([EMPTY], calls) == {frozenset({("/x", 1)}), frozenset({("/x", 2)})}
    # A read after both decides; one that began earlier may have seen the other version.
    calls += [call(2, 10, model.holds("/x", 1)), call(11, 12, model.holds("/x", 2))]
    assert model.following([EMPTY], calls) == {frozenset({("/x", 2)})}


@pytest.mark.parametrize(
    "calls",
    [
        pytest.param([call(0, 1, model.put("/x", 1)), call(2, 3, model.holds("/x", None))], id="lost"),
        pytest.param(
            [call(0, 1, model.put("/x", 1)), call(2, 3, model.drop("/x")), call(4, 5, model.holds("/x", 1))],
            id="back again",
        ),
        pytest.param(
            [call(0, 9, model.put("/x", 1)), call(1, 2, model.holds("/x", 1)), call(3, 4, model.holds("/x", None))],
            id="seen and unseen",
        ),
        pytest.param(
            [call(0, 1, model.put("/a/x", 1)), call(2, 3, model.move("/a", "/b")), call(4, 5, model.holds("/a/x", 1))],
            id="under both names",
        ),
        pytest.param([call(0, 1, model.put("/a/x", 1)), call(2, 3, model.no_file_at("/a"))], id="denied"),
        pytest.param([call(0, 1, model.nothing), call(2, 3, model.holds("/x", 1))], id="refused and done"),
    ],
)
def test_what_cannot_be_is_found(calls: list[Call]) -> None:
    with pytest.raises(Impossible):
        model.following([EMPTY], calls)


def test_a_lost_answer_leaves_both_possible() -> None:
    lost = call(0, 1, model.maybe(model.put("/x", 1)))
    assert model.following([EMPTY], [lost]) == {EMPTY, frozenset({("/x", 1)})}


def test_a_directory_that_disappears_outside_takes_stored_files_alone() -> None:
    state: State = frozenset({("/a/x", 1), ("/a/y", 2), ("/b/x", 3)})
    gone = call(0, 1, model.lose("/a", {1: (False,), 2: (True,), 3: (False,)}))
    assert model.following([state], [gone]) == {frozenset({("/a/y", 2), ("/b/x", 3)})}
    open_end = call(0, 1, model.lose("/b", {3: (True, False)}))
    assert model.following([state], [open_end]) == {state, state - {("/b/x", 3)}}


def test_a_delete_that_fails_in_part_keeps_the_files_that_it_names() -> None:
    """Other files below its folder may be gone, and no file outside it."""
    before = frozenset({("/a/x", 1), ("/b/x", 2), ("/b/y", 3)})
    deleting = call(0, 1, model.drop_in_part("/b", kept=lambda file: file == "/b/y"))
    assert model.following([before], [deleting]) == {before, before - {("/b/x", 2)}}
