"""`quorum info` and its relatives: the words that an operator reads when something is wrong."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pyalluxio.cli import forms
from pyalluxio.cli.reports import quorum_report
from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.errors import Unreachable
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress
from tests.unit.cli.conftest import Run


def answer(leader: str, *, official: bool = False, reason: str = "") -> Any:
    response = pb.GetQuorumInfoPResponse(domain=pb.JournalDomain.MASTER)
    for number in (1, 2, 3):
        row = response.serverInfo.add(
            serverAddress=NetAddress(host=f"m{number}", rpcPort=19200),
            serverState=pb.QuorumServerState.UNAVAILABLE if number == 3 else pb.QuorumServerState.AVAILABLE,
            isLeader=leader == f"m{number}",
            priority=1,
        )
        if not official:
            row.votes, row.lagEntries, row.lastContactMs = number != 3, 1200 * (number == 3), 15_000 * (number == 3)
            row.isRecovering = number == 3
    if not official:
        response.term, response.answeredBy, response.noLeaderReason = 7, f"{leader or 'm2'}:19200", reason
    return response


def test_a_quorum_of_official_masters_looks_as_in_2_9() -> None:
    """Scripts cut these columns."""
    view = QuorumView({"m1:19998": answer("m1", official=True)})
    assert quorum_report.as_text(quorum_report.content("MASTER", view)).splitlines() == [
        "Journal domain\t: MASTER",
        "Quorum size\t: 3",
        "Quorum leader\t: m1:19200",
        "",
        "STATE       | PRIORITY | SERVER ADDRESS",
        "AVAILABLE   | 1        | m1:19200",
        "AVAILABLE   | 1        | m2:19200",
        "UNAVAILABLE | 1        | m3:19200",
    ]


def test_what_members_complain_of_is_reported_although_one_leads() -> None:
    """A standby whose disk is full would else be found when it is needed."""
    view = QuorumView({"m1:19998": answer("m1"), "m2:19998": answer("m1")})
    complaining = view.answers["m2:19998"]
    complaining.answeredBy, complaining.noLeaderReason = "m2:19200", "The namespace in /full cannot be written."
    text = quorum_report.as_text(quorum_report.content("MASTER", view))
    assert text.endswith("\nm2:19200: The namespace in /full cannot be written.")


def test_a_stalled_member_that_answers_is_unavailable_to_the_leader() -> None:
    """Its RPC port is served by threads of their own; what counts is whether it takes part."""
    stalled = answer("m1")
    stalled.answeredBy = "m3:19200"
    found = quorum_report.content("MASTER", QuorumView({"m1:19998": answer("m1"), "m3:19998": stalled}))
    assert [member["state"] for member in found["members"]] == ["AVAILABLE", "AVAILABLE", "UNAVAILABLE"]


def test_python_masters_report_more_behind_the_columns_of_2_9() -> None:
    view = QuorumView({"m1:19998": answer("m1")}, {"m3:19998": Unreachable("Cannot reach m3")})
    assert quorum_report.as_text(quorum_report.content("MASTER", view)).splitlines() == [
        "Journal domain\t: MASTER",
        "Quorum size\t: 3",
        "Quorum leader\t: m1:19200",
        "",
        "STATE       | PRIORITY | SERVER ADDRESS | ROLE        | LAG        | LAST CONTACT",
        "AVAILABLE   | 1        | m1:19200       | leader      | 0          | -",
        "AVAILABLE   | 1        | m2:19200       | voter       | 0          | 0 ms ago",
        "UNAVAILABLE | 1        | m3:19200       | recovering  | 1,200      | 15 s ago",
        "",
        "Term 7, as m1:19200 sees it.",
    ]


def test_the_feature_level_has_its_own_line() -> None:
    """An operator in the middle of an upgrade looks here for the way back, and for the member that was forgotten."""
    given = answer("m1")
    given.featureLevel, given.featureLevelOutlook = (
        0,
        "Level 1 needs a newer version on all masters: m2:1 supports only 0.",
    )
    found = quorum_report.content("MASTER", QuorumView({"m1:19998": given}))
    assert quorum_report.as_text(found).splitlines()[-2:] == [
        "Term 7, as m1:19200 sees it.",
        "Feature level 0. Level 1 needs a newer version on all masters: m2:1 supports only 0.",
    ]
    given.featureLevel, given.featureLevelOutlook = 1, ""
    found = quorum_report.content("MASTER", QuorumView({"m1:19998": given}))
    assert quorum_report.as_text(found).endswith("\nFeature level 1.")
    assert found["featureLevel"] == 1


def test_without_a_leader_the_reason_is_the_last_line() -> None:
    reason = "No leader: 1 of 3 members can be reached, 2 are needed; m1:19200, m3:19200 do not answer."
    view = QuorumView({"m2:19998": answer("", reason=reason)}, {"m1:19998": Unreachable("Cannot reach m1")})
    found = quorum_report.content("MASTER", view)
    lines = quorum_report.as_text(found).splitlines()
    assert lines[2] == "Quorum leader\t: UNKNOWN"
    assert lines[-1] == reason
    decoded = json.loads(forms.as_json(found))
    assert (decoded["leader"], decoded["reason"], decoded["unreachable"]) == (
        "",
        reason,
        {"m1:19998": "Cannot reach m1"},
    )
    assert decoded["members"][1]["state"] == "AVAILABLE", "it answered"


def recovering_quorum(heard_ms: int | None) -> QuorumView:
    """m2 is healthy, m3 was wiped, m1 does not answer; m2 takes m3 for a voter, since only m3 knows better."""
    healthy, wiped = answer("", reason="No leader: an election is in progress in term 7."), answer("", reason="No vote")
    wiped.answeredBy, wiped.lastIndex, wiped.term = "m3:19200", -1, 8
    for row in healthy.serverInfo:
        row.votes, row.isRecovering = True, False
    for row in (*healthy.serverInfo, *wiped.serverInfo):
        row.ClearField("lastContactMs")
    if heard_ms is not None:
        healthy.serverInfo[0].lastContactMs = heard_ms
    return QuorumView({"m2:19998": healthy, "m3:19998": wiped}, {"m1:19998": Unreachable("Cannot reach m1")})


def test_without_enough_votes_the_members_that_have_none_are_named() -> None:
    """One healthy and one wiped member of three: "an election is under way" would be shown forever."""
    found = quorum_report.content("MASTER", recovering_quorum(None))
    assert found["reason"] == (
        "No leader: of the 3 members only m2:19200 can vote, 2 are needed; m3:19200 is recovering, and cannot vote "
        "until a leader has restored their journal; m1:19200 does not answer: start stopped masters."
    )
    assert "m3:19200       | recovering" in quorum_report.as_text(found)
    assert [member["votes"] for member in found["members"]] == [True, True, False]


def test_a_member_that_is_heard_by_another_counts_as_alive() -> None:
    """Its RPC port may be closed to the operator's machine, and then an election really is under way."""
    found = quorum_report.content("MASTER", recovering_quorum(300))
    assert found["reason"] == "No leader: an election is in progress in term 7."


def test_a_newcomer_is_shown_and_not_counted() -> None:
    """The size of the quorum decides how many may die."""
    given = answer("m1")
    given.serverInfo.add(serverAddress=NetAddress(host="m4", rpcPort=19200), votes=False, isRecovering=False)
    found = quorum_report.content("MASTER", QuorumView({"m1:19998": given}))
    assert found["quorumSize"] == 3
    assert "m4:19200       | catching up" in quorum_report.as_text(found)


@pytest.mark.parametrize("prefix", [("quorum",), ("journal", "quorum"), ("fsadmin", "journal", "quorum")])
@pytest.mark.parametrize("dashes", ["-", "--"])
def test_the_commands_have_the_names_of_2_9(alluxio: Run, prefix: tuple[str, ...], dashes: str) -> None:
    """Runbooks contain `fsadmin journal quorum info -domain MASTER`; here no master answers, which takes one line."""
    nobody = "-Dalluxio.master.rpc.addresses=127.0.0.1:1,127.0.0.1:2"
    code, out, err = alluxio(*prefix, "info", f"{dashes}domain", "MASTER", nobody)
    assert (code, out) == (1, "")
    assert "127.0.0.1:1: Cannot reach" in err
    code, _, err = alluxio(*prefix, "elect", f"{dashes}address", "h:19200", nobody)
    assert code == 1
    assert "Failed to elect h:19200 as the new leader: No leading master was found." in err
    code, _, err = alluxio(*prefix, "remove", f"{dashes}domain", "MASTER", f"{dashes}address", "h", nobody)
    assert code == 1
    assert '--address: "h" is not host:port' in err


def test_an_unknown_domain_lists_the_known_ones(alluxio: Run) -> None:
    code, _, err = alluxio("quorum", "info", "--domain", "WORKER")
    assert code == 1
    assert "'MASTER', 'JOB_MASTER'" in err


def test_there_are_no_job_masters(alluxio: Run) -> None:
    """Scripts for 2.9 look at both quorums; a refused connection would look like a broken cluster."""
    code, out, err = alluxio(
        "quorum", "info", "-domain", "JOB_MASTER", "-Dalluxio.job.master.rpc.addresses=127.0.0.1:1"
    )
    assert (code, out) == (1, "")
    assert err.startswith("No job master answers at 127.0.0.1:1. ")


def test_without_a_leader_info_master_says_why_and_fails(alluxio: Run) -> None:
    """A script that continues without a leader fails later, far from the cause."""
    code, out, err = alluxio("info", "master", "-Dalluxio.master.rpc.addresses=127.0.0.1:1,127.0.0.1:2")
    assert code == 1
    assert "Failed to find leader master" in out
    assert "127.0.0.1:1: Cannot reach" in err
