"""Reports of real clusters: a rolling change is verified by them, and the official shell reads the same from them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.cli import main
from pyalluxio.cli.lazy import LazyGroup
from tests.peer.shells import OfficialShells
from tests.support.cli.commands import command_at, commands_of, own_name, shows_something
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.e2e.quorum import Quorum
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

KEY = "alluxio.master.worker.timeout"
# A leader that was killed counts as missing after a few reports; until then it may still return.
KNOWN_WITHIN_S = 30


@pytest.fixture(scope="module")
def masters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Quorum]:
    with quorum.running(tmp_path_factory.mktemp("masters")) as running:
        yield running


@pytest.fixture(scope="module")
def around(masters: Quorum, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three masters with one worker, as any client finds them."""
    found = Cluster(tmp_path_factory.mktemp("around"), masters.client, masters.masters[0])
    worker = found.add_worker()
    try:
        yield found
    finally:
        worker.stop()


def doctor(around: Cluster) -> dict[str, Any]:
    done = around.alluxio("info", "doctor", "configuration", "--format", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)["configuration"]  # type: ignore[no-any-return]


def knows_all(around: Cluster) -> bool:
    report = doctor(around)
    return not report["unknown"] and not report["workersAreComing"]


def values(report: dict[str, Any]) -> dict[str, set[str]]:
    """Return {value: servers} of the one property that differs."""
    differences = [*report["errors"], *report["warnings"]]
    assert [each["key"] for each in differences] in ([], [KEY])
    return {value["value"]: set(value["servers"]) for each in differences for value in each["values"]}


@pytest.mark.java
def test_the_official_shell_reads_the_same(masters: Quorum, around: Cluster, shells: OfficialShells) -> None:
    """Monitoring that was written for 2.9 cuts columns out of these."""
    wait_until(lambda: knows_all(around), KNOWN_WITHIN_S, "all masters being known")
    for words in (
        ("report", "capacity"),
        ("report", "capacity", "-lost"),
        ("report", "ufs"),
        ("report", "proxy"),
        ("report", "jobservice"),
        ("doctor",),
        ("journal", "quorum", "info", "-domain", "MASTER"),
        ("journal", "quorum", "info", "-domain", "JOB_MASTER"),
    ):
        official = shells.fsadmin(masters.client, *words)
        ours = around.alluxio("fsadmin", *words)
        assert (official.code, ours.returncode) == (0, 0), official.text + ours.stderr
        lines = ours.stdout.splitlines()
        if words[0] == "journal":
            # Ours has more columns, and the term below.
            lines = [line[: len(old)] for line, old in zip(lines, official.text.splitlines(), strict=False)]
        assert steady(lines) == steady(official.text.splitlines()), words
    summary = shells.fsadmin(masters.client, "report").text.splitlines()
    own = around.alluxio("fsadmin", "report").stdout.splitlines()
    assert steady(own) == steady(summary)
    assert sum(" STANDBY " in line for line in summary) == 2


@pytest.mark.java
async def test_the_official_doctor_names_the_same_servers(
    masters: Quorum, around: Cluster, shells: OfficialShells
) -> None:
    leader = await masters.leader()
    changed = next(master for master in masters.masters if master is not leader)
    restart(changed, "7min")
    wait_until(lambda: "7min" in values(doctor(around)), KNOWN_WITHIN_S, "the standby telling the new value")
    official = shells.fsadmin(masters.client, "doctor").text.splitlines()
    ours = around.alluxio("fsadmin", "doctor").stdout.splitlines()
    assert f"    value: 7min ({masters.address(changed)})" in official
    # The heads are ours; which of several values comes first is chance there.
    told = [sorted(line for line in lines if "key: " in line or "value: " in line) for lines in (official, ours)]
    assert told[0] == told[1]
    restart(changed, "5min")
    wait_until(lambda: knows_all(around) and values(doctor(around)) == {}, KNOWN_WITHIN_S, "the old value everywhere")


def steady(lines: list[str]) -> list[str]:
    """Return lines without what changes between two calls: the time since the start, and used space."""
    return [line for line in lines if not any(word in line for word in ("Uptime", "used=", "ACTIVE "))]


async def test_a_rolling_change_is_verified_by_the_doctor(masters: Quorum, around: Cluster) -> None:
    """Who forgets a master finds out at the next fail-over, when the old value is in force again."""
    wait_until(lambda: knows_all(around), KNOWN_WITHIN_S, "all masters being known")
    assert values(doctor(around)) == {}
    leader = await masters.leader()
    standbys = [master for master in masters.masters if master is not leader]
    for master in standbys:
        restart(master, "1min")
    names = {masters.address(master) for master in standbys}
    halfway = {"1min": names, "5min": {masters.address(leader)}}
    wait_until(lambda: values(doctor(around)) == halfway, KNOWN_WITHIN_S, "both standbys telling the new value")
    strict = around.alluxio("info", "doctor", "--strict")
    assert strict.returncode == 1
    assert f"    value: 5min ({masters.address(leader)})" in strict.stdout.splitlines()
    assert f"{KEY}: 1min (" in around.alluxio("info", "report", "--format", "text").stdout
    assert around.alluxio("conf", "get", "--master", KEY).stdout == "5min\n"

    leader.kill()
    await masters.leader()
    # The next leader has never heard of the dead one: "nothing differs" would be a guess.
    report = doctor(around)
    assert masters.address(leader) in report["unknown"]
    assert "5min" not in values(report)
    assert around.alluxio("conf", "get", "--master", KEY).stdout == "1min\n"
    restart(leader, "1min")
    wait_until(lambda: knows_all(around), KNOWN_WITHIN_S, "the last master being known")
    assert around.alluxio("info", "doctor", "--strict").returncode == 0
    everywhere = around.alluxio("conf", "get", "--all-nodes", KEY).stdout.split()
    assert sorted(everywhere) == sorted([*masters.addresses, *["1min"] * 3])


def restart(master: ServerProcess, value: str) -> None:
    """Start a master again with another value of the property."""
    if master.is_running:
        master.stop()
    master.properties[KEY] = value
    master.start()


def test_a_changed_worker_is_told_apart(around: Cluster) -> None:
    """Its quota is changed and it alone restarted: the masters show the new one, and who has it."""
    worker = around.worker
    worker.stop()
    worker.properties["alluxio.worker.ramdisk.size"] = "512MB"
    worker.start()
    name = f"{HOST}:{worker.properties['alluxio.worker.rpc.port']}"
    assert around.alluxio("conf", "get", "--node", name, "alluxio.worker.ramdisk.size").stdout == "512MB\n"
    nodes = json.loads(around.alluxio("info", "nodes", "--format", "json").stdout)
    assert [each["capacityBytes"] for each in nodes["workers"]] == [512 << 20]
    assert len(nodes["masters"]) == 3
    assert around.alluxio("fs", "getCapacityBytes").stdout == f"Capacity Bytes: {512 << 20}\n"
    assert around.alluxio("fs", "getUsedBytes").stdout == "Used Bytes: 0\n"
    metrics = json.loads(around.alluxio("info", "report", "metrics").stdout)
    assert metrics["Cluster.CapacityTotal"] == {"type": "GAUGE", "value": 512 << 20}
    assert metrics["Master.TotalPaths"]["value"] >= 1


def test_administration_under_the_names_of_2_9(around: Cluster) -> None:
    """Each of these reaches the masters: a wrong message would change nothing, and say that it did."""

    def run(*words: str) -> str:
        done = around.alluxio("fsadmin", *words)
        assert done.returncode == 0, done.stderr
        return done.stdout

    setting = "alluxio.user.file.writetype.default=THROUGH"
    assert run("pathConf", "add", "--property", setting, "/logs") == ""
    assert run("pathConf", "add", "--property", setting, "/logs/a") == ""
    assert run("pathConf", "list") == "/logs\n/logs/a\n"
    assert run("pathConf", "show", "/logs/b") == ""
    assert run("pathConf", "show", "--all", "/logs/b") == f"{setting}\n"
    assert run("pathConf", "remove", "-R", "/logs") == ""
    assert run("pathConf", "list") == ""
    assert run("ufs", "--mode", "readOnly", "/") == "Ufs mode updated\n"
    refused = around.alluxio("fs", "touch", "/f", user_file_writetype_default="THROUGH")
    assert refused.returncode == 1
    assert run("ufs", "--mode", "readWrite", "/") == "Ufs mode updated\n"
    assert around.alluxio("fs", "touch", "/f", user_file_writetype_default="THROUGH").returncode == 0
    assert len(run("metrics", "clear").splitlines()) == 2
    refused = around.alluxio("fsadmin", "updateConf", f"{KEY}=2min")
    assert (refused.returncode, refused.stdout) == (1, "Updated 0 configs\n")
    assert "alluxio.conf.dynamic.update.enabled=true" in refused.stderr
    for setting, why in (
        (f"{KEY}=soon", "soon"),
        ("alluxio.security.authentication.type=NOSASL", "read when a process starts"),
    ):
        refused = around.alluxio("fsadmin", "updateConf", setting)
        assert (refused.returncode, why in refused.stderr) == (1, True), refused.stderr


# Every command that shows something. `freeWorker` is last, because the master learns of its effect only later.
SHOWN = """
cache persist /shown
conf get
conf get alluxio.master.hostname
conf get --all-nodes alluxio.master.worker.timeout
conf log --name pyalluxio
exec hdfsMountTest --path STORAGE
exec ufsIOTest --path STORAGE --io-size 1KB
exec ufsTest --path STORAGE --test createEmptyTest
fs check-cached /shown
fs checkConsistency /shown
fs checksum /shown/file
fs consistent-hash --compare /record.json /record.json
fs count /
fs cp /shown/file /shown/copy
fs distributedCp /shown/file /shown/another
fs distributedLoad /shown/file
fs distributedMv /shown/another /shown/a
fs du /
fs getCapacityBytes
fs getSyncPathList
fs getUsedBytes
fs getfacl /shown
fs loadMetadata /shown
fs location /shown/file
fs ls -R /
fs mount
fs mv /shown/copy /shown/b
fs needsSync /shown
fs persist /shown
fs setReplication --min 0 /shown
fs startSync /shown
fs stat /shown/file
fs stopSync /shown
fs syncDirNextTime true /shown
fsadmin backup --local FOLDER
fsadmin doctor
fsadmin getBlockInfo BLOCK
fsadmin pathConf list
fsadmin pathConf show /shown
fsadmin report
fsadmin statelock
alluxio-fuse stat
fuse list
fuse stat
info cache
info doctor
info master
info nodes
info report capacity
info report jobservice
info report metrics
info report proxy
info report summary
info report ufs
info version
init validate --type conf
job cmd-status JOB
job job-status JOB
job cancel JOB
job leader
job list
job submit --type cp --src /shown/file --dst /shown/c
journal backup --local FOLDER
journal verify --input-dir JOURNAL
process status
quorum info
status
quota list
quota set --default --priority none
top --interval 1
fs freeWorker WORKER
"""


def test_programs_read_everything_that_is_shown(
    masters: Quorum, around: Cluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """One command that prints a stray line before its data, or invalid data, breaks a script."""
    with around.file_system() as files:
        files.write_bytes("/shown/file", b"x" * 10, recursive=True)
        block_id = files.get_status("/shown/file").block_ids[0]
        files.write_bytes("/record.json", b"[]")
        job = files.jobs.load("/shown")
        (worker,) = files.workers()
    (tmp_path / "storage").mkdir()
    places = {
        "BLOCK": str(block_id),
        "FOLDER": str(tmp_path / "backups"),
        "JOB": str(job),
        "STORAGE": str(tmp_path / "storage"),
        "WORKER": f"{worker.address.host}:{worker.address.rpc_port}",
        "JOURNAL": masters.masters[0].properties["alluxio.master.journal.folder"],
    }
    cluster = [f"-D{key}={value}" for key, value in {**around.client, "alluxio.home": str(tmp_path)}.items()]
    found = {}
    for line in SHOWN.strip().splitlines():
        main.run([*(places.get(word, word) for word in line.split()), "--json", *cluster])
        out, err = capsys.readouterr()
        assert out, f"{line}: {err}"
        found[line] = json.loads(out)
    assert found["fs ls -R /"][-1]["path"] == "/shown/file"
    [file] = found["fs stat /shown/file"]
    assert file["blocks"][0].items() <= found["fsadmin getBlockInfo BLOCK"].items()
    assert found["quorum info"]["quorumSize"] == 3
    assert found["fsadmin backup --local FOLDER"]["entryCount"] > 3
    start_clusters = {("process", "start"), ("bench",)}
    for words in commands_of(main.program()):
        if words[0] == "auth":  # they need a secure cluster: test_tokens.py
            continue
        if not isinstance(command_at(words), LazyGroup) and shows_something(words) and words not in start_clusters:
            assert any(line.startswith(" ".join(own_name(words))) for line in found), words


@pytest.mark.java
async def test_the_official_shell_elects_and_removes(masters: Quorum, shells: OfficialShells) -> None:
    """Runbooks of 2.9 still work, and report steps that fail. The last test here: a master leaves."""

    def journal(master: ServerProcess) -> str:
        return f"{HOST}:{master.properties['alluxio.master.embedded.journal.port']}"

    def official(*words: str) -> tuple[bool, str]:
        done = shells.fsadmin(masters.client, "journal", "quorum", *words)
        return done.code == 0, done.text

    leader = await masters.leader()
    target, dead = (master for master in masters.masters if master is not leader)
    went_well, text = official("elect", "-address", journal(target))
    assert went_well and f"Successfully elected {journal(target)} as the new leader" in text, text
    assert await masters.leader() is target

    for words in (("elect",), ("remove", "-domain", "MASTER")):
        went_well, text = official(*words, "-address", f"{HOST}:1")
        assert not went_well and f"{HOST}:1 is not part of the quorum" in text, text
    dead.kill()
    went_well, text = official("elect", "-address", journal(dead))
    assert not went_well and f"Failed to elect {journal(dead)}" in text, text
    assert await masters.leader() is target

    went_well, text = official("remove", "-domain", "MASTER", "-address", journal(dead))
    assert went_well and f"Removed server at: {journal(dead)} from quorum: MASTER" in text, text
    went_well, text = official("info", "-domain", "MASTER")
    assert went_well and journal(dead) not in text and journal(leader) in text, text
