"""What the leader knows of mounted folders, endpoints and clients that an upgrade has left behind."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from pyalluxio import __version__
from pyalluxio.master.cluster.programs import CLIENT, ENDPOINT, MOUNT, Programs
from pyalluxio.wire.gen.sasl_pb2 import SaslMessage
from pyalluxio.wire.releases import UNSTATED


def caller(address: str = "10.0.0.2") -> Any:
    return SimpleNamespace(peer=lambda: f"ipv4:{address}:5000")


def login(channel_id: str, release: str | None = None) -> SaslMessage:
    return SaslMessage(clientId=channel_id, channelRef=f"m1:19998/{channel_id}", release=release)


def listed(programs: Programs, now_ms: int = 0, *, shows_folders: bool = True) -> list[tuple[str, ...]]:
    return [each[:3] for each in programs.of_other_versions(now_ms, shows_folders=shows_folders)]


def test_only_our_logins_of_another_version_count_and_only_while_they_last() -> None:
    """Official clients never have our version, and a warning about them could not be ended."""
    programs = Programs()
    programs.login(login("a", __version__), caller())
    programs.login(SaslMessage(clientId="b", channelRef="GrpcChannelKey{ChannelId=b}"), caller())
    assert listed(programs) == []
    ends = [programs.login(login("c"), caller()), programs.login(login("d", "99.0"), caller("10.0.0.3"))]
    assert listed(programs) == [(CLIENT, "10.0.0.2", UNSTATED), (CLIENT, "10.0.0.3", "99.0")]
    for end in ends:
        end()
    assert listed(programs) == []


def test_a_session_names_the_folder_of_an_older_mount() -> None:
    """Its path may be below a home folder, which is not for every visitor."""
    programs = Programs()
    programs.login(login("a"), caller())
    programs.name_login("a", "g1:4711")
    assert listed(programs) == [(CLIENT, "10.0.0.2", UNSTATED)]
    programs.name_login("a", "g1:/home/ann/lake")
    programs.report(MOUNT, "g1:/home/ann/lake", UNSTATED, caller(), 0, 1000)
    assert listed(programs) == [(MOUNT, "g1:/home/ann/lake", UNSTATED)]
    assert listed(programs, shows_folders=False) == [(CLIENT, "g1", UNSTATED)]


def test_a_report_lasts_until_the_upgrade_or_until_it_is_not_repeated() -> None:
    programs = Programs()
    programs.login(login("a"), caller())
    programs.report(ENDPOINT, "g1:39999", "0.6.0", caller(), 0, 10_000)
    programs.report(MOUNT, "g2:/lake", "0.6.0", caller("10.0.0.3"), 0, 10_000)
    assert listed(programs, 20_000) == [(ENDPOINT, "g1:39999", "0.6.0"), (MOUNT, "g2:/lake", "0.6.0")]
    programs.report(MOUNT, "g2:/lake", __version__, caller("10.0.0.3"), 0, 10_000)
    assert listed(programs, 20_000) == [(ENDPOINT, "g1:39999", "0.6.0")]
    assert listed(programs, 30_000) == [(CLIENT, "10.0.0.2", UNSTATED)]
