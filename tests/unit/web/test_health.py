"""A master's answers to probes of Kubernetes and load balancers."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from starlette.applications import Starlette

from pyalluxio.ids import Index
from pyalluxio.journal.status import JournalStatus
from pyalluxio.raft.messages import Role
from pyalluxio.web import health
from pyalluxio.web.health import LAG_MAX_ENTRIES, Readiness, of_master
from tests.support.web.cluster_facts import journal, visit

LEADERLESS = "No leader: 1 of 3 members can be reached, 2 are needed; h2:19200, h3:19200 do not answer."


@pytest.mark.parametrize(
    ("status", "is_serving", "is_ready", "words"),
    [
        (journal(), True, True, "leads and serves"),
        (journal(1), False, True, "is a standby; h1:19998 leads"),
        (journal(1, None, reason=LEADERLESS), False, False, "2 are needed"),
        (journal(), False, False, "just been elected"),
        (replace(journal(1), is_recovering=True), False, False, "is restoring its journal from h1:19998"),
        (
            replace(journal(1), commit_index=Index(LAG_MAX_ENTRIES + 10)),
            False,
            False,
            f"{LAG_MAX_ENTRIES + 1} journal entries",
        ),
        (replace(journal(1), state_failure="The disk is full."), False, False, "disk is full"),
    ],
    ids=["leader", "standby", "no leader", "elected", "recovering", "far behind", "full disk"],
)
def test_readiness(status: JournalStatus, is_serving: bool, is_ready: bool, words: str) -> None:
    """A rolling update that waited for a standby to lead would not end; one that did not wait could lose the quorum."""
    found = of_master(status, "h1:19998", is_serving=is_serving)
    assert found.is_ready == is_ready
    assert words in found.sentence


def test_every_role_has_an_answer() -> None:
    for role in Role:
        assert of_master(replace(journal(1), role=role), "h1:19998", is_serving=False).sentence


async def test_answers_of_probes() -> None:
    found = Readiness(False, LEADERLESS)
    app = Starlette(routes=health.routes(lambda: found))
    answer = await visit(app, "/health/ready")
    assert (answer.status, answer.json) == (503, {"isReady": False, "reason": LEADERLESS})
    assert (await visit(app, "/health/live")).status == 200
