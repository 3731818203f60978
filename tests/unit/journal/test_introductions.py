"""A leader that this master has never heard of: it joined the quorum meanwhile."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest
from tests.support.journal.callers import H1, H2, H3, Caller, Names

from pyalluxio.journal.quorum.introductions import Introductions
from pyalluxio.journal.quorum.survivors import Answer
from pyalluxio.journal.transport.admission import Admission
from pyalluxio.raft.messages import Configuration, Peer

KNOWN = ("h1:19200", "h2:19200")


@pytest.mark.parametrize(
    ("answer", "is_let_in"),
    [
        pytest.param(Answer("h2:19200", (*KNOWN, "h3:19200"), "h3:19200"), True, id="a-member-names-it"),
        pytest.param(Answer("h2:19200", KNOWN), False, id="nobody-names-it"),
        pytest.param(None, False, id="nobody-answers"),
    ],
)
def test_whom_members_name_is_let_in(answer: Answer | None, is_let_in: bool) -> None:
    names = Names(h1=H1, h2=H2, h3=H3)
    admission = Admission(lambda: KNOWN, known=names.known)
    admission.set_members(KNOWN)
    introduced: list[str] = []
    status = SimpleNamespace(configuration=Configuration(tuple(map(Peer.at, KNOWN))))
    node = SimpleNamespace(status=lambda: status, introduce=introduced.append)
    own, other = KNOWN
    introductions = Introductions(
        cast(Any, node), own, lambda: KNOWN, admission, lambda address: answer if address == other else None
    )
    assert admission.refusal(Caller(H3)) is not None
    introductions.look_around()
    assert (admission.refusal(Caller(H3)) is None) is is_let_in
    assert introduced == ["h3:19200"] * is_let_in
