"""The list of a cluster's problems: what a master decides, and how the answers of several become one list."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest
from msgspec.structs import replace

from pyalluxio import __version__
from pyalluxio.cli.cluster.process_status import problem_lines
from pyalluxio.cli.reports import info_doctor
from pyalluxio.client.admin.problems import ERROR, WARNING, Problem, reported
from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.master.blocks.worker_facts import DirectorySpace
from pyalluxio.master.blocks.workers import Worker
from pyalluxio.master.cluster.masters import StandbyFacts
from pyalluxio.master.cluster.programs import CLIENT, MOUNT, Program
from pyalluxio.master.metastore.journal_disk import JournalDisk, Space
from pyalluxio.path import beside
from pyalluxio.processes import security_warnings
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.other_masters import reports_from
from pyalluxio.web.views.master import master
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen import problems_pb2
from pyalluxio.wire.gen.problems_pb2 import HostReport
from tests.support.configuration import conf_of
from tests.support.web.cluster_facts import GB, NOW_MS, facts, journal, workers

FULL = {"journal": replace(journal(), is_disk_full=True), "journal_disk": JournalDisk("", "/", GB, GB, 12 << 20)}


def with_worker(**fields: Any) -> dict[str, list[Worker]]:
    first, second = workers(2)
    return {"workers": [first, replace(second, **fields)]}


def with_directory(used_mb: int, pinned_mb: int, free_mb: int | None, quota_mb: int = 1024) -> dict[str, list[Worker]]:
    free_bytes = None if free_mb is None else free_mb << 20
    return with_worker(directories=[DirectorySpace("/c", quota_mb << 20, used_mb << 20, pinned_mb << 20, free_bytes)])


def with_metastore(free_gb: int, *, is_shared: bool = False) -> dict[str, JournalDisk]:
    return {"journal_disk": JournalDisk("", "/", GB, 0, GB, metastore=Space(100 * GB, free_gb * GB, is_shared))}


def with_faults(*faults: dict[str, bool] | None) -> dict[str, Any]:
    """Each argument is of one worker."""
    rows = {f"w{number}:29999": each for number, each in enumerate(faults) if each is not None}
    fault = partial(problems_pb2.StorageFault, mountId=1, reason="Old keys.")
    return {"host_reports": {server: HostReport(storageFaults=[fault(**each)]) for server, each in rows.items()}}


def with_unreached(port: str, steady_ms: int = 60_000) -> dict[str, Any]:
    standby = StandbyFacts("h3:19998", "h3:19200", steady_ms, HostReport(version=__version__))
    return {"standbys": [standby], "host_reports": {"h2:19998": HostReport(unreachedMasters=[port])}}


REFUSED, OUT_OF_USE = {"isRefusal": True}, {"isRefusal": True, "isOutOfUse": True}
LOOP = HostReport(crashLoops=[problems_pb2.CrashLoop(role="endpoint", count=4, reason="Its port is taken.")])
EXPIRING = problems_pb2.ExpiringCertificate(endsS=NOW_MS // 1000 + 86_400)
CASES = {
    "workers-without-access": (with_faults(None, OUT_OF_USE), "w1:29999 cannot use /data at /", "credentials"),
    "crash-loop": (
        {"host_reports": {"h2:19998": LOOP, "h2:29999": LOOP}},
        "The endpoint on h2 keeps crashing, 4 times so far. Its port is taken.",
        "alluxio status",
    ),
    "unreached-masters": (with_unreached("h3:19200"), "h2 cannot reach the master at h3:19200", "fail-over"),
    "unreached-workers": (
        {"host_reports": {"h2:19998": HostReport(unreachedWorkers=["w1:29999", "gone:29999"])}},
        "h2 cannot connect to w1:29999,",
        "alluxio.worker.hostname",
    ),
    "settings-pending": (
        {
            "host_reports": {"h2:29999": HostReport(pendingSettings=["a.b"])},
            "differing_settings": {"a.b": ["h3:19998"]},
        },
        "h2 has not applied what was set for the whole cache: a.b.",
        "alluxio up",
    ),
    "no-workers": ({"workers": []}, "No worker serves", "process start worker"),
    "not-secure": ({"open_ports": ("It listens.", "Turn it on.")}, "It listens.", "Turn it on."),
    "certificate-expires": (
        {"host_reports": {"w1:29999": HostReport(certificates=[EXPIRING])}},
        "of w1:29999 expires on 2027-01-16 08:00 UTC",
        "init secure",
    ),
    "mixed-versions": (with_worker(revision="0.6.0"), "the worker w1:29999 (0.6.0)", "upgrade"),
    "settings-differ": ({"differing_settings": {"a.b": ["h2:19998"]}}, "a.b on h2:19998", "doctor configuration"),
    "lost-files": ({"lost_file_count": 1_002, "lost_paths": ["/a", "/b"]}, ": /a, /b and 1,000 others.", "fs rm"),
    "cache-full": (with_directory(200, 200, 9_000, quota_mb=256), "w1:29999 (200 MB of 256 MB)", "fs unpin"),
    "worker-disk-full": (with_directory(300, 0, 5), "/c of w1:29999 (5 MB free, 300 MB of its quota of 1 GB", "Free"),
    "metastore-disk-full": (
        {"journal": replace(journal(), state_full="Free space."), **with_metastore(0)},
        "with 0 B (0 %) free. Clients can read",
        "Free space.",
    ),
    "metastore-disk-low": (with_metastore(7), "metastore of h1:19998 has 7 GB (7 %) free", "Free space"),
    "no-leader": ({"leader": None}, "No master leads", "process start master"),
    "leader-not-serving": ({"is_serving": False}, "h1:19998 has led for 1 min 5 s, but refuses", "master.log"),
    "journal-disk-full": (FULL, "journal of h1:19998 is full, with 12 MB", "Free space on the disk of /"),
    "silent-masters": ({"journal": journal(silent=[2])}, "h3:19998 does not answer", "process start master"),
    "lost-workers": ({"workers": workers(9, lost=7)}, "and 2 others are lost", "process start worker"),
    "silent-workers": (with_worker(last_contact_ms=NOW_MS - 21_000), "w1:29999 (for 21 s)", "process start worker"),
    "lost-storage": (with_worker(lost_storage={"MEM": ["/mnt/a"]}), "/mnt/a of w1:29999", "Repair"),
    "stuck-calls": ({"stuck_calls": 2}, "2 calls wait for more than 10 s", "Calls"),
    "storage-unavailable": ({"outages": {1: "No route."}}, "/data at / is unavailable: No route.", "Remove that cause"),
    "persists-fail": ({"persists_fail": True}, "could not be written to the under storage", "To be persisted"),
    "damaged-files": ({"damaged_count": 2, "damaged_paths": ["/d/f"]}, "/d/f and 1 other", "write these files again"),
    "reverted-files": (
        {"reverted_count": 2, "lost_version_paths": [beside("/d/f", 7)]},
        "/d/f and 1 other",
        beside("/d/f", 7),
    ),
    "incomplete-files": ({"leftover_count": 2, "leftover_paths": ["/d/f"]}, "/d/f and 1 other", "alluxio fs rm"),
    "unshared-root": ({"unshared_root": ("Each host has its own.", "Set the root.")}, "Each host", "Set the root"),
    "unshared-folder": ({"unshared_folders": ("Each has its own.", "Mount a bucket.")}, "Each has", "Mount a bucket"),
}


@pytest.mark.parametrize("kind", CASES)
def test_each_problem_has_its_value_and_the_next_step(kind: str) -> None:
    known, text, fix = CASES[kind]
    [problem] = master(facts(**known)).problems
    assert problem.kind == kind
    assert text in problem.text
    assert fix in problem.fix


@pytest.mark.parametrize(
    "known",
    [
        pytest.param({"workers": workers(2, lost=1), "in_safe_mode": True}, id="workers that may still come"),
        pytest.param(with_directory(1024, 500, 0), id="a cache that fills its own disk, and can evict"),
        pytest.param(with_directory(10, 0, 600), id="a disk that is smaller than the quota, and has space"),
        pytest.param(with_directory(0, 0, None), id="a disk that is not checked yet"),
        pytest.param(with_directory(0, 0, 9_000, quota_mb=32), id="an empty cache that is smaller than a block"),
        pytest.param(with_metastore(7, is_shared=True), id="the journal's disk is reported once"),
        pytest.param(with_unreached("h3:19200", steady_ms=5_000), id="a master that has just come back"),
        pytest.param(with_unreached("h9:19998"), id="a worker that still lists a former master"),
        pytest.param(with_worker(revision="a3c5e1f"), id="an official worker"),
        pytest.param({**with_faults(REFUSED), "mounts": []}, id="a storage that is unmounted or hidden"),
        pytest.param(with_worker(last_contact_ms=NOW_MS - 19_000), id="a short silence"),
        pytest.param({"is_serving": False, "journal": replace(journal(), leader_since_ms=NOW_MS - 900)}, id="elected"),
    ],
)
def test_normal_and_passing_states_are_not_problems(known: dict[str, Any]) -> None:
    assert master(facts(**known)).problems == ()


@pytest.mark.parametrize(
    ("faults", "outages", "servers"),
    [
        ((None, {}), {}, {"workers-without-access": ("w1:29999",)}),
        (({}, {}), {}, {"storage-unavailable": ("w0:29999", "w1:29999")}),
        ((None, REFUSED), {}, {"storage-unavailable": ("w1:29999",)}),
        ((REFUSED, REFUSED), {1: "Old keys."}, {"storage-unavailable": ("h1:19998",)}),
        (
            (None, OUT_OF_USE),
            {1: "Old keys."},
            {"storage-unavailable": ("h1:19998",), "workers-without-access": ("w1:29999",)},
        ),
    ],
)
def test_a_storage_is_an_error_only_if_calls_fail(faults, outages: dict[int, str], servers: dict[str, Any]) -> None:
    found = master(facts(**with_faults(*faults), outages=outages)).problems
    assert {problem.kind: problem.servers for problem in found} == servers


def test_a_lost_worker_is_said_to_have_only_copies_if_it_does() -> None:
    """Spot workers vanish all the time, and most need no action."""
    plain, needed = workers(2, lost=2)
    [error, problem] = master(facts(workers=[plain, replace(needed, holds_only_copies=True)])).problems
    assert (error.kind, error.servers) == ("no-workers", problem.servers)
    assert problem.text == "w0:29999 and w1:29999 are lost. Some files have their only copy on w1:29999."


def test_an_upgrade_is_unfinished_until_mounted_folders_and_clients_have_it() -> None:
    """An older worker logs in like a client, and must not be named twice."""
    programs = [Program(MOUNT, "g1:/lake", "0.6 or older"), Program(CLIENT, "10.0.0.9", "0.6 or older")]
    [problem] = master(facts(programs=programs)).problems
    assert "the mounted folder g1:/lake (0.6 or older)" in problem.text and "fuse upgrade" in problem.fix
    assert problem.servers == ("10.0.0.9", "g1")
    [problem] = master(facts(programs=programs, **with_worker(revision="0.6.0"))).problems
    assert problem.servers == ("g1", "w1:29999")


def test_an_endpoint_before_the_last_release_is_too_old() -> None:
    """The usual advice is a rolling upgrade, which does not work from there."""
    [problem] = master(facts(programs=[Program("endpoint", "h1:39999", "0.5.0")])).problems
    assert problem.fix.startswith("The endpoint h1:39999 is too old") and "upgrade to 0.6 first" in problem.fix


def test_a_standby_lists_its_own_certificates() -> None:
    """Masters whose certificates have expired elect no leader, which could list them."""
    expired = problems_pb2.ExpiringCertificate(isAuthority=True, endsS=NOW_MS // 1000)
    [problem] = master(facts(own=1, certificates=[expired])).problems
    assert problem.servers == ("h2:19998",) and "of the authority on h2:19998 expired on" in problem.text


def test_an_operator_can_choose_open_ports() -> None:
    """A cluster behind a firewall would have an alert that never ends."""
    assert "listens on 0.0.0.0" in str(security_warnings.open_ports(conf_of({}, role="master")))
    assert security_warnings.open_ports(conf_of({"alluxio.security.secure.mode.enabled": "false"})) is None


def test_a_large_disk_is_low_only_by_a_percentage_that_the_user_has_set() -> None:
    """Every cache on a disk of 10 TB with 900 GB free would have a problem, and its users would stop looking."""
    disk = JournalDisk("", "/", 250 * GB, 226 * GB, 24 * GB, metastore=Space(250 * GB, 24 * GB, False))
    assert master(facts(journal_disk=disk)).problems == ()
    strict = conf_of({"alluxio.master.journal.space.monitor.percent.free.threshold": "10"})
    kinds = {problem.kind for problem in master(replace(facts(journal_disk=disk), conf=strict)).problems}
    assert kinds == {"journal-disk-low", "metastore-disk-low"}


def test_a_full_cache_is_only_a_warning_while_it_drains() -> None:
    """Writers that outrun a bucket are normal, and must not fail a script's `info doctor --strict`."""

    def severity(**known: bool) -> str:
        return master(facts(**with_directory(1000, 1000, 9_000), **known)).problems[0].severity

    assert (severity(), severity(is_persisting=True)) == (ERROR, WARNING)
    assert severity(is_persisting=True, persists_fail=True) == ERROR


def answer_of(known: MasterFacts, *, is_old: bool = False) -> pb.GetQuorumInfoPResponse:
    answer = pb.GetQuorumInfoPResponse(answeredBy=known.journal_address, term=7)
    for peer in known.journal.peers:
        row = answer.serverInfo.add(isLeader=peer.is_leader, lastContactMs=1)
        row.serverAddress.host, row.serverAddress.rpcPort = peer.address.partition(":")[0], 19200
    if not is_old:
        answer.problems.SetInParent()
        answer.problems.problems.extend(
            problems_pb2.ClusterProblem(**each._asdict()) for each in master(known).problems
        )
    return answer


def test_pages_and_commands_show_one_list_from_all_masters() -> None:
    """Only the leader knows of workers, and only a standby of its own disk; one that is cut off misses its leader."""
    leader = facts(workers=workers(2, lost=1))
    full = facts(own=1, journal=replace(journal(1), is_disk_full=True))
    answers = {known.address: answer_of(known) for known in (facts(own=2, leader=None), full, leader)}
    listed = reported(QuorumView(answers))
    assert listed is not None
    assert [(each.kind, each.subject) for each in listed] == [("journal-disk-full", "h2:19998"), ("lost-workers", "")]
    for known in (leader, full):
        others = QuorumView({address: each for address, each in answers.items() if address != known.address})
        assert master(replace(known, peer_reports=reports_from(others))).problems == listed
    data, lines = [each._asdict() for each in listed], [each.line() for each in listed]
    assert list(info_doctor.as_text({"problems": data})) == lines
    # The rows of three hosts; the last one runs an older version.
    assert list(problem_lines([{"problems": data}, {"problems": data}, {}])) == ["", *lines]


def test_official_and_older_leaders_leave_the_problems_unknown() -> None:
    """An empty list would say that no file is lost, which no master has checked."""
    standby = answer_of(facts(own=1))
    assert reported(QuorumView({"h1:19998": pb.GetQuorumInfoPResponse()})) is None
    assert reported(QuorumView({"h1:19998": answer_of(facts(), is_old=True), "h2:19998": standby})) is None
    assert reported(QuorumView({"h1:19998": answer_of(facts()), "h2:19998": standby})) == ()
    assert list(info_doctor.as_text({"problems": None})) == [info_doctor.PROBLEMS_UNKNOWN]


def test_a_path_in_a_problem_cannot_control_the_terminal() -> None:
    problem = Problem("lost-files", ERROR, "/a\x1b[2J is lost.")
    assert list(info_doctor.as_text({"problems": [problem._asdict()]})) == ["ERROR: /a\\x1b[2J is lost."]


@pytest.mark.parametrize("kind", [kind for kind, case in CASES.items() if "process start" in case[2]])
def test_the_hosts_of_a_shared_cache_are_started_by_up(kind: str) -> None:
    conf = conf_of({"alluxio.master.hostname": "h1", "alluxio.master.share.folder": "/up"}, role="master")
    [problem] = master(facts(**CASES[kind][0], conf=conf)).problems
    assert ": alluxio up." in problem.fix


@pytest.mark.parametrize(
    ("kind", "step"), [("silent-masters", "its journal at h3:19200"), ("workers-without-access", "`alluxio up` there")]
)
def test_the_next_step_names_the_port_and_the_command(kind: str, step: str) -> None:
    """An operator would open the RPC port, by which a master is named, or not know how to restart a worker."""
    conf = conf_of({"alluxio.master.hostname": "h1", "alluxio.master.share.folder": "/up"}, role="master")
    [problem] = master(facts(**CASES[kind][0], conf=conf)).problems
    assert step in problem.fix
