"""Who is asked before a quorum is forced."""

from __future__ import annotations

from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.errors import Unimplemented, Unreachable
from pyalluxio.journal.quorum.survivors import Answer
from pyalluxio.processes.setup.force_quorum import answers_of, witnesses
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress
from tests.support.configuration import conf_of


def info(*members: str, answered_by: str = "", leader: str = "", recovering: str = "") -> pb.GetQuorumInfoPResponse:
    rows = [
        pb.QuorumServerInfo(
            serverAddress=NetAddress(host=member, rpcPort=19200),
            isLeader=member == leader,
            isRecovering=member == recovering,
        )
        for member in members
    ]
    return pb.GetQuorumInfoPResponse(serverInfo=rows, answeredBy=f"{answered_by}:19200" if answered_by else None)


def test_rpc_ports_report_who_lives() -> None:
    view = QuorumView(
        {
            "a:19998": info("a", "b", answered_by="a", recovering="a"),
            "b:19998": info("a", "b", answered_by="b", leader="c"),
            "java:19998": info("a", "java", leader="java"),
        },
        {
            "standby-of-java:19998": Unimplemented("Method not found"),
            "dead:19998": Unreachable("Cannot reach dead:19998: refused"),
        },
    )
    assert answers_of(view) == [
        Answer("a:19200", ("a:19200", "b:19200"), has_vote=False),
        Answer("b:19200", ("a:19200", "b:19200")),
        Answer("java:19200", ("a:19200", "java:19200"), "java:19200"),
        Answer("standby-of-java:19998"),
    ]


def test_the_journals_of_the_properties_are_asked() -> None:
    conf = conf_of(
        {
            "alluxio.master.hostname": "a",
            "alluxio.master.embedded.journal.addresses": "a:19200,b:19200",
            "alluxio.master.rpc.addresses": "A:19998",
        },
        role="master",
    )
    found = witnesses(conf)
    assert found.listed == ("a:19200", "b:19200")
    assert list(found.ask_others()) == [], "this master's own port is nobody else's"
