"""Every command acts on the cache of `up`, or refuses and names the command that does."""

from __future__ import annotations

import inspect
import json
import random
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import click
import pytest

from pyalluxio.cli import arguments, main
from pyalluxio.journal.disk.format import format_journal, is_formatted
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import folder_claim
from pyalluxio.processes.local_cluster import LocalCluster
from pyalluxio.processes.meant import meant
from pyalluxio.processes.setup import format as formatting
from pyalluxio.processes.setup import node_certificate
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.settings import Share
from pyalluxio.processes.up import host_cache, recovery, shared_cluster
from pyalluxio.processes.up.host_cache import HostCache
from tests.unit.cli.conftest import Run

# They reach servers only as clients, whose configuration finds the cache. A first word stands for its whole group.
CLIENTS = """
    fs, fuse, alluxio-fuse, mount.fuse.alluxio, job, quorum, quota, top, auth token, auth whoami,
    auth certificate restore, auth certificate revoke, auth certificate revoked, cache free, cache persist, cache ttl,
    conf log, exec basicIOTest, fsadmin getBlockInfo, fsadmin metrics, fsadmin pathConf, fsadmin statelock, fsadmin ufs,
    fsadmin updateConf, info cache, info doctor, info master, info nodes, info report, journal backup,
    journal checkpoint, journal quorum, process enable-worker, process remove-worker"""
OF_UP = "up, down, status, invite, join, leave"
# They need no installation, begin a new one, or are run by the program itself, with a whole configuration.
INDEPENDENT = """
    bench, completion, csi, help, killAll, quickstart, info version, exec hdfsMountTest, exec ufsTest,
    init bootstrap-conf, init clear-os-cache, init secure-host, init validate-host, process check, process run"""
# Lines, and the command that their refusal names.
REFUSED = {
    "alluxio-start.sh all": "up",
    "alluxio-stop.sh all": "down",
    "auth certificate create ann --acts-for bob": "invite client",
    "cache format --yes": "fs free",
    "exec testJournalCrash --yes": "exec basicIOTest",
    "exec ufsIOTest --path /nowhere --cluster": "exec ufsIOTest",
    "init check-members": "quorum info",
    "init copy-dir .": "join",
    "init first-start": "up",
    "init format --yes": "down",
    "init secure": "up --share",
    "journal format --check": "down",
    "process restart masters --rolling": "down && alluxio up",
    "process restart workers --rolling": "down && alluxio up",
    "process restart proxy": "down && alluxio up",
    "process start master": "up",
    "process status all": "status",
    "process stop local": "down",
    "process stop worker": "down",
}
# Lines, and what they print when they act on the cache in FOLDER.
ACTING = {
    "conf get alluxio.master.journal.folder": "FOLDER/master1/journal",
    "info collect log --local --output-dir FOLDER/..": "1 files are in",
    "init validate --type conf -Dalluxio.user.file.writetype.default=NEVER": "NEVER",
    "journal force-quorum --yes": "journal in FOLDER/master1/journal",
    "journal format --yes": "Moved the journal to FOLDER/master1/",
    "journal read -outputDir FOLDER/../dump": "Wrote 0 entries",
    "journal restore FOLDER/missing.gz": "There is no backup FOLDER/missing.gz on this host",
    "journal verify": "journal in FOLDER/master1/journal",
    "process status master": "master1",
}
OF_AN_INSTALLATION = re.compile(r'host_files|ManyHosts|installed_process|process_of\(|configuration\("(master|worker)')


def commands(group: click.Group, words: tuple[str, ...] = ()) -> Iterator[tuple[str, click.Command]]:
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from commands(command, (*words, name))
        else:
            yield " ".join((*words, name)), command


def is_among(name: str, names: str) -> bool:
    return any(f"{name} ".startswith(f"{each.strip()} ") for each in names.split(","))


@pytest.fixture
def private(alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> HostCache:
    """The folder of a cache that was stopped, beside an installation that nobody has configured."""
    monkeypatch.setenv("HOME", str(tmp_path / "user"))
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    usual = formatting._worker_folders  # a wrong command must not empty the machine's default folder for blocks
    monkeypatch.setattr(formatting, "_worker_folders", lambda conf: [f for f in usual(conf) if tmp_path in f.parents])
    (folder := host_cache.standard_folder()).mkdir(parents=True)
    cache = HostCache(folder, print, cluster=local_cluster.make(folder, 1, 1, {}, lambda moved: None))
    cache.save()
    cache.existing.write()
    format_journal(folder / "master1/journal")
    return cache


@pytest.fixture
def shared(private: HostCache) -> HostCache:
    """One of two masters, after a crash of its host."""
    cluster: LocalCluster = private.existing
    cluster.share, private.is_up = Share("master", "127.0.0.1", "owner"), True
    port = cluster.masters[0].ports["rpc"]
    settings.write_masters(private.folder / settings.MASTERS_FILE, [f"127.0.0.1:{port}", f"127.0.0.2:{port}"])
    cluster.write()
    private.save()
    node_certificate.provide_for_loopback(private.folder / settings.TLS_FOLDER)
    (logs := private.folder / "master1/logs").mkdir()
    (logs / "master.log").write_text("2027-01-01 00:00:00,000 INFO  The master starts.\n")
    return private


def test_no_command_is_forgotten() -> None:
    """A new command for servers would report success on the folders of an installation that nobody uses."""
    tried = ",".join(re.split(r" -| \.| FOLDER", line)[0] for line in (*REFUSED, *ACTING))
    for name, command in commands(main.program()):
        name = " ".join(arguments.parse(name.split()).words)  # of 2.9's names
        if is_among(name, CLIENTS):
            source = inspect.getsource(inspect.unwrap(command.callback))  # type: ignore[arg-type]
            assert not OF_AN_INSTALLATION.search(source), f"`{name}` is more than a client"
        else:
            is_tried = any(f"{line} ".startswith(f"{name} ") for line in tried.split(","))
            assert is_tried or is_among(name, f"{OF_UP},{INDEPENDENT}"), f"What does `{name}` do with a cache of `up`?"


@pytest.mark.parametrize("line", REFUSED)
def test_a_refusal_names_the_command_for_the_cache(alluxio: Run, shared: HostCache, line: str, tmp_path: Path) -> None:
    code, out, err = alluxio(*shlex.split(line))
    assert (code, out) == (1, "")
    assert f"the cache of `up` in {shared.folder}" in err
    assert f"`alluxio {REFUSED[line]}" in err
    assert [each.name for each in (tmp_path / "home").rglob("*")] == ["conf"]


@pytest.mark.parametrize("line", ACTING)
def test_a_command_acts_on_the_cache(alluxio: Run, shared: HostCache, line: str, tmp_path: Path) -> None:
    _, out, err = alluxio(*shlex.split(line.replace("FOLDER", str(shared.folder))))
    assert ACTING[line].replace("FOLDER", str(shared.folder)) in out + err
    assert [each.name for each in (tmp_path / "home").rglob("*")] == ["conf"]


def test_a_formatted_master_cannot_found_a_cluster(alluxio: Run, shared: HostCache) -> None:
    """Two empty journals would elect each other, and serve an empty namespace with the cache's certificates."""
    for _ in range(2):
        assert alluxio("journal", "format", "--yes")[0] == 0
        assert not is_formatted(shared.folder / "master1/journal")
        assert is_formatted(shared.folder / "master1/former-journal/journal")


def test_the_only_journal_of_a_cache_is_never_formatted(alluxio: Run, private: HostCache) -> None:
    code, _, err = alluxio("journal", "format", "--yes")
    assert code == 1
    assert "has no other master" in err
    assert is_formatted(private.folder / "master1/journal")


@pytest.mark.parametrize(
    ("file", "content"),
    [
        ("conf/alluxio-site.properties", "alluxio.master.hostname=localhost"),
        ("conf/alluxio-site.properties", "alluxio.master.journal.folder=${alluxio.home}/elsewhere"),
        ("conf/alluxio-site.properties", "alluxio.master.mount.table.root.ufs=/srv/data"),
        ("conf/alluxio-env.sh", "ALLUXIO_MASTER_JAVA_OPTS=-Dalluxio.master.hostname=localhost"),
        ("metastore/store/data.mdb", ""),
    ],
)
def test_an_installation_by_hand_goes_first(
    alluxio: Run, shared: HostCache, file: str, content: str, tmp_path: Path
) -> None:
    """Its scripts must not begin to format a cache because their user has tried `up`, even if that is damaged."""
    (path := tmp_path / "home" / file).parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{content}\n")
    assert meant({}).cache is None
    (shared.folder / "up.json").write_text("{")
    assert alluxio("journal", "format", "--check")[0] == 0


def test_a_stopped_private_cache_yields_to_a_new_installation(alluxio: Run, private: HostCache, tmp_path: Path) -> None:
    code, _, err = alluxio("init", "format", "--skip-worker")
    assert code == 0
    assert "not the cache of `up`" in err
    assert json.loads(alluxio("journal", "verify", "--json")[1])["folder"] == str(tmp_path / "home/journal")


def test_the_configuration_of_the_cache_names_it(
    alluxio: Run, shared: HostCache, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "home/conf/alluxio-site.properties").write_text("alluxio.master.hostname=localhost\n")
    monkeypatch.setenv("ALLUXIO_CONF_DIR", str(shared.folder / "conf"))
    assert "Moved the journal" in alluxio("journal", "format", "--yes")[1]
    assert f"Formatted {shared.folder}/worker1/tier" in alluxio("cache", "format", "--yes")[1]


def test_an_unset_property_is_forgotten(shared: HostCache) -> None:
    """After `up -Dkey=`, every later command would warn that it has no value."""
    shared.existing.overrides["alluxio.user.file.readtype.default"] = ""
    shared.existing.write()
    for file in ("cluster.json", "conf/alluxio-site.properties"):
        assert "readtype" not in (shared.folder / file).read_text()


DESTRUCTIVE = (
    *("cache format --yes", "formatWorker --yes", "journal format --yes", "formatJournal --yes"),
    *("init format --yes", "format --yes", "formatMasters --yes", "formatWorkers --yes"),
    *("journal force-quorum --yes", "down --force --wait 0", "leave --force"),
)
# With the same options, but they run servers: see the tests on hosts.
NOT_AT_RANDOM = "journal restore, exec testJournalCrash"
HAND_MADE = {
    "conf/alluxio-site.properties": "alluxio.master.hostname=localhost",
    "conf/alluxio-env.sh": "ALLUXIO_MASTER_JAVA_OPTS=-Dalluxio.master.hostname=localhost",
    "conf/masters": "localhost",
    "conf/workers": "localhost",
    "metastore/store/data.mdb": "",
}


def test_every_destructive_command_is_tried_at_random() -> None:
    for name, command in commands(main.program()):
        name = " ".join(arguments.parse(name.split()).words)
        if any({"--yes", "--force"} & {*each.opts} for each in command.params) and not is_among(name, CLIENTS):
            assert is_among(name, NOT_AT_RANDOM) or any(line.startswith(name) for line in DESTRUCTIVE)


@pytest.mark.parametrize("seed", [pytest.param(n, marks=[pytest.mark.full] * (n > 8)) for n in range(80)])
def test_a_command_destroys_only_what_its_user_has_meant(
    alluxio: Run, seed: int, request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A script for a new installation deleted the unstored files of its user's cache, and a clone its original's."""
    chance = random.Random(seed)
    cache: HostCache = request.getfixturevalue(chance.choice(("private", "shared", "shared")))
    cache.is_up = chance.random() < 0.6
    cache.save()
    home, is_named = tmp_path / "home", chance.random() < 0.3
    for file in chance.sample(sorted(HAND_MADE), chance.choice((0, 0, 1, 3))):
        (home / file).parent.mkdir(parents=True, exist_ok=True)
        (home / file).write_text(HAND_MADE[file])
    if is_named:
        monkeypatch.setenv("ALLUXIO_CONF_DIR", str(cache.folder / "conf"))
    is_foreign = chance.random() < 0.4
    if is_foreign and cache.share is not None and chance.random() < 0.5:
        monkeypatch.setattr(HostCache, "has_moved", True)
    elif is_foreign:
        monkeypatch.setattr(folder_claim, "is_used_elsewhere", lambda folder: True)
    monkeypatch.setattr(shared_cluster, "masters", Mock(side_effect=shared_cluster.Leaderless("No master leads.")))
    monkeypatch.setattr(recovery, "_require_silent", Mock())
    marks = {"block": cache.folder / "worker1/tier/alluxioworker", "log": cache.folder / "master1/journal"}
    for name, folder in (marks | ({"by-hand": home / "journal"} if is_named else {})).items():
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{name}.mark").touch()

    def kept() -> set[str]:
        return {each.stem for each in tmp_path.rglob("*.mark")}

    for line in chance.sample(DESTRUCTIVE, len(DESTRUCTIVE)):
        before, (_, out, err) = kept(), alluxio(*line.split())
        meant_to_go: set[str] = set()
        if line.startswith("leave") and cache.share is not None and not is_foreign:
            meant_to_go = {*marks}
        elif line.startswith(("cache format", "formatWorker ")) and is_named and not is_foreign:
            meant_to_go = {"block"}
        assert before - kept() <= meant_to_go, f"seed {seed}: `{line}` has printed: {out}{err}"
        assert not is_foreign or (marks["log"] / "log.mark").exists(), f"seed {seed}: `{line}` has moved the journal"
        if not cache.folder.exists():
            break
