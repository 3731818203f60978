"""When a master without a journal formats one."""

from __future__ import annotations

import pytest

from pyalluxio.journal.quorum.founding import Found, Step, next_step

SILENT, NONE, UNUSED, HISTORY = Found.SILENT, Found.NO_JOURNAL, Found.UNUSED_JOURNAL, Found.HISTORY


@pytest.mark.parametrize(
    ("others", "was_founded", "step"),
    [
        pytest.param([NONE, NONE], False, Step.FORMAT, id="all are empty"),
        pytest.param([], False, Step.FORMAT, id="the only master of a new cluster"),
        pytest.param([UNUSED, NONE], True, Step.FORMAT, id="another one has just formatted and written the record"),
        pytest.param([NONE, SILENT], False, Step.WAIT, id="an empty majority, while the one with the data is down"),
        pytest.param([UNUSED, SILENT], False, Step.WAIT, id="one that never took part proves nothing"),
        pytest.param([HISTORY, SILENT], True, Step.JOIN, id="one history is enough"),
        pytest.param([HISTORY, NONE], False, Step.JOIN, id="two new masters beside an old one"),
        pytest.param([NONE, NONE], True, Step.REFUSE, id="all volumes were lost"),
        pytest.param([], True, Step.REFUSE, id="the only master lost its volume"),
    ],
)
def test_next_step(others: list[Found], was_founded: bool, step: Step) -> None:
    """A wrong FORMAT creates an empty cluster, or a voter that has forgotten its promises."""
    assert next_step({f"m{number}": found for number, found in enumerate(others)}, was_founded=was_founded) is step
