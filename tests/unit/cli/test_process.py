"""`alluxio process` without real processes: stored properties, and messages."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.cli.cluster import process
from pyalluxio.conf.host import Machine
from pyalluxio.journal.disk.format import is_formatted
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.local_process import LocalProcess, StartFailed
from pyalluxio.processes.local.starting import Outcome, Report
from pyalluxio.processes.local_cluster import LocalCluster
from tests.support.configuration import conf_of
from tests.unit.cli.conftest import Run

FORMAT_JOURNALS = local_cluster.format_journals


@pytest.fixture
def starts(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Keep processes from being started; an error put into the list is raised by the next start."""
    waiting: list[Any] = []

    def start_members(cluster: Any, wait_s: float, report: Report, *, is_new: bool = False) -> list[Outcome]:
        if waiting:
            raise waiting.pop()
        return []

    monkeypatch.setattr(local_cluster, "start_members", start_members)
    monkeypatch.setattr(
        local_cluster, "format_journals", lambda cluster, overrides: setattr(cluster, "formatted", True)
    )
    monkeypatch.setattr(proc, "is_free", lambda host, port: True)
    return waiting


def overrides_of(folder: Path) -> dict[str, str]:
    overrides = json.loads((folder / "cluster.json").read_text())["overrides"]
    assert isinstance(overrides, dict)
    return overrides


def test_properties_of_a_start_that_failed_are_forgotten(alluxio: Run, tmp_path: Path, starts: list[Any]) -> None:
    """A mistyped -D must not break every later start of the folder."""
    folder = tmp_path / "c"
    command = ("process", "start", "local", "--dir", str(folder))
    for _ in range(2):
        starts.append(StartFailed("no such folder"))
        assert alluxio(*command, "-Dalluxio.master.mount.table.root.ufs=/nope")[0] == 1
        assert overrides_of(folder) == {}
    assert alluxio(*command, "-Da=b")[0] == 0
    assert overrides_of(folder) == {"a": "b"}
    starts.append(StartFailed("again"))
    assert alluxio(*command, "-Da=c", "-De=f")[0] == 1
    assert overrides_of(folder) == {"a": "b"}
    assert alluxio(*command, "-De=f")[0] == 0
    assert overrides_of(folder) == {"a": "b", "e": "f"}


def test_a_start_that_changes_nothing_writes_nothing(alluxio: Run, tmp_path: Path, starts: list[Any]) -> None:
    """What a user added to conf/ stays."""
    folder = tmp_path / "c"
    assert alluxio("process", "start", "local", "--dir", str(folder))[0] == 0
    site = folder / "conf/alluxio-site.properties"
    site.write_text(site.read_text() + "a=b\n")
    assert alluxio("process", "start", "local", "--dir", str(folder))[0] == 0
    assert "a=b" in site.read_text()


@pytest.mark.parametrize(
    "wrong",
    [
        "alluxio.worker.ramdisk.size=abc",
        "alluxio.master.ttl.checker.interval=abc",
        "alluxio.worker.tieredstore.level0.watermark.low.ratio=2",
    ],
)
def test_a_wrong_value_makes_nothing(alluxio: Run, tmp_path: Path, starts: list[Any], wrong: str) -> None:
    """With half a cluster in the folder, the corrected start found an unformatted journal."""
    folder = tmp_path / "c"
    code, _, err = alluxio("process", "start", "local", "--dir", str(folder), f"-D{wrong}")
    assert code == 1
    assert wrong.partition("=")[0].removesuffix(".low.ratio") in err
    assert not folder.exists()
    assert alluxio("process", "start", "local", "--dir", str(folder))[0] == 0
    before = (folder / "cluster.json").read_text()
    assert alluxio("process", "start", "local", "--dir", str(folder), f"-D{wrong}")[0] == 1
    assert (folder / "cluster.json").read_text() == before


def test_a_misspelt_property_is_reported(alluxio: Run, tmp_path: Path, starts: list[Any]) -> None:
    """Before, it was only in the logs of the processes, which are not read while everything works."""
    for _ in ("new", "existing"):
        _, _, err = alluxio("process", "start", "local", "--dir", str(tmp_path / "c"), "-Dalluxio.master.hostnme=h")
        assert err.count("Did you mean alluxio.master.hostname?") == 1


def test_a_cluster_that_was_never_formatted_is(
    alluxio: Run, tmp_path: Path, starts: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A power cut between the first file and the journal left a folder that could not be started by any command."""
    folder = tmp_path / "c"
    command = ("process", "start", "local", "--dir", str(folder))
    assert alluxio(*command)[0] == 0
    shutil.rmtree(folder / "conf")
    written = json.loads((folder / "cluster.json").read_text())
    (folder / "cluster.json").write_text(json.dumps({**written, "formatted": False}))
    monkeypatch.setattr(local_cluster, "format_journals", FORMAT_JOURNALS)
    assert alluxio(*command)[0] == 0
    assert (folder / "conf/alluxio-site.properties").exists()
    assert is_formatted(folder / "master1/journal")
    assert alluxio(*command)[0] == 0
    shutil.rmtree(folder / "master1/journal")
    code, _, err = alluxio(*command)
    assert code == 1
    assert f"is missing from {folder}/master1/journal" in err
    assert "init format" not in err, "it formats another one"
    assert not (folder / "master1/journal").exists()


def test_a_cluster_whose_ports_were_taken_meanwhile_gets_others(
    alluxio: Run, tmp_path: Path, starts: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two clusters made at the same moment choose the same free ports; both have to start."""
    held: set[int] = set()

    def start_members(cluster: LocalCluster, wait_s: float, report: Report, *, is_new: bool = False) -> list[Outcome]:
        if not held:
            held.add(cluster.masters[0].ports["rpc"])
            raise StartFailed("Port 19998 is in use by the other one.")
        return []

    monkeypatch.setattr(local_cluster, "start_members", start_members)
    monkeypatch.setattr(proc, "is_free", lambda host, port: port not in held)
    code, out, err = alluxio("process", "start", "local", "--dir", str(tmp_path / "c"), "--json")
    assert code == 0, err
    assert "Choosing other ports." in err
    described = json.loads(out)["masters"][0]
    assert described["rpc"] == "127.0.0.1:20000"
    again = local_cluster.open_existing(tmp_path / "c")
    assert again is not None
    assert again.masters[0].address("journal") == described["journal"]


def test_another_failure_is_not_tried_again(alluxio: Run, tmp_path: Path, starts: list[Any]) -> None:
    starts.append(StartFailed("no such folder"))
    code, _, err = alluxio("process", "start", "local", "--dir", str(tmp_path / "c"))
    assert (code, err) == (1, "no such folder\n")


@pytest.mark.parametrize(
    "words",
    [("process", "start", "master"), ("process", "start", "local"), ("process", "run", "worker"), ("init", "format")],
    ids=" ".join,
)
def test_servers_need_a_place_that_somebody_chose(
    alluxio: Run, monkeypatch: pytest.MonkeyPatch, words: tuple[str, ...]
) -> None:
    """Installed by pip and run as root, the program must not fill /opt/alluxio unasked."""
    monkeypatch.delenv("ALLUXIO_HOME")
    monkeypatch.setattr(Machine, "install_root", None)
    code, _, err = alluxio(*words)
    assert code == 1
    assert "set ALLUXIO_HOME" in err


@pytest.mark.parametrize("key", ["alluxio.master.journal.folder", "alluxio.master.metastore.dir"])
def test_a_folder_that_cannot_be_used_costs_no_running_master(
    alluxio: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, key: str
) -> None:
    """A rolling restart with a wrong folder on one host would leave the quorum with one master less."""
    stopped: list[str] = []
    monkeypatch.setattr(process, "installed_process", lambda invocation, role: stopped.append(role))
    (tmp_path / "file").touch()
    for words in (("process", "restart", "master"), ("process", "run", "master")):
        code, _, err = alluxio(*words, f"-D{key}={tmp_path}/file/x")
        assert code == 1
        assert err.startswith(f"{tmp_path}/file is not a folder, so {key} cannot be there: ")
    assert stopped == []


def test_a_certificate_that_cannot_be_read_costs_no_running_master(
    alluxio: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    stopped: list[str] = []
    monkeypatch.setattr(process, "installed_process", lambda invocation, role: stopped.append(role))
    tls = ("-Dalluxio.network.tls.enabled=true", "-Dalluxio.network.tls.ca.path=/nowhere/ca.pem")
    for words in (
        ("process", "restart", "master"),
        ("process", "check", "worker"),
        ("init", "validate", "--type", "conf"),
    ):
        code, _, err = alluxio(*words, *tls)
        assert code == 1
        assert "/nowhere/ca.pem" in err
    assert stopped == []


@pytest.mark.parametrize(
    ("role", "setting", "message"),
    [
        ("worker", "alluxio.worker.serving.processes=999", "set a number from 1"),
        ("worker", "alluxio.worker.tieredstore.level0.dirs.path=cache", "write an absolute path"),
        ("worker", "alluxio.network.buffer.pool.size=1KB", "set at least"),
        ("master", "alluxio.security.secure.mode.enabled=true", "alluxio.network.tls.enabled is not"),
        ("master", "alluxio.master.security.jwt.own.audience=cache", "issuer is not set"),
        ("master", "alluxio.web.admin.token=short", "has 5 characters"),
    ],
)
def test_the_check_refuses_values_that_parse_but_end_the_process(
    alluxio: Run, role: str, setting: str, message: str
) -> None:
    """A restart or an upgrade would replace a running process by one that cannot start."""
    assert alluxio("process", "check", role)[0] == 0
    code, _, err = alluxio("process", "check", role, f"-D{setting}")
    assert code == 1 and message in err


def test_one_host_needs_little_memory(tmp_path: Path) -> None:
    """A first try must not take two thirds of a laptop's memory; values set by the user count."""
    size = "alluxio.worker.ramdisk.size"
    large = conf_of(role="worker", memory_bytes=64 << 30, room_for_all_bytes=64 << 30)
    assert local_cluster.defaults_of("worker", large) == {size: "1GB"}
    assert local_cluster.defaults_of("worker", large.with_overrides({size: "9GB"})) == {}
    small = conf_of(role="worker", room_for_all_bytes=512 << 20)
    assert local_cluster.defaults_of("worker", small) == {}
    assert local_cluster.defaults_of("master", large) == {"alluxio.master.worker.connect.wait.time": "1s"}


def test_a_folder_that_cannot_be_made_is_reported_with_the_option(
    alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Typed in /usr, `quickstart` must say what to type instead, not whom to give /usr to."""

    def refuse(self: Path, *args: Any, **kwargs: Any) -> None:
        raise PermissionError(13, "Permission denied", str(self))

    monkeypatch.setattr(Path, "mkdir", refuse)
    code, _, err = alluxio("quickstart", "--dir", str(tmp_path / "c"))
    assert code == 1
    assert err == (
        f"{tmp_path}/c cannot be used for a cluster (Permission denied): name a folder that this user can write to "
        "with --dir.\n"
    )


def test_a_file_in_the_place_of_the_folder(alluxio: Run, tmp_path: Path) -> None:
    """ "Give it to this user" does not help if the folder is a file."""
    (tmp_path / "c").write_text("")
    code, _, err = alluxio("process", "start", "local", "--dir", str(tmp_path / "c" / "deep"))
    assert (code, err) == (1, f"{tmp_path}/c is a file, not a folder: remove it, or choose another folder.\n")


def test_stop_knows_where_quickstart_puts_its_cluster(
    alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, starts: list[Any]
) -> None:
    """`No process to stop` is the wrong message for a user whose cluster runs."""
    monkeypatch.chdir(tmp_path)
    assert alluxio("process", "start", "local", "--dir", "local")[0] == 0
    assert "--dir" not in alluxio("process", "stop", "local")[2]
    running = LocalProcess.running
    monkeypatch.setattr(
        LocalProcess, "running", lambda process: proc.current() if process.name == "master1" else running(process)
    )
    code, _, err = alluxio("process", "stop", "local")
    assert code == 0
    assert "`process stop local --dir ./local` stops it" in err


def test_the_configuration_in_force_names_its_cluster(
    alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, starts: list[Any]
) -> None:
    """After following the advice printed at the start, commands mean that cluster without --dir."""
    folder = tmp_path / "c"
    assert alluxio("process", "start", "local", "--dir", str(folder), "--masters", "3")[0] == 0
    monkeypatch.setenv("ALLUXIO_CONF_DIR", str(folder / "conf"))
    running = proc.current()
    names: list[str] = []
    monkeypatch.setattr(LocalProcess, "running", lambda process: running)
    monkeypatch.setattr(LocalProcess, "why_unhealthy", lambda process, identity: "only a test")
    monkeypatch.setattr(LocalProcess, "stop", lambda process, **_: names.append(process.name) or running)
    for target in ("local", "all"):
        rows = json.loads(alluxio("process", "status", target, "--json")[1])
        assert [row["process"] for row in rows] == ["master1", "master2", "master3", "worker1", "proxy"]
        names.clear()
        assert alluxio("process", "stop", target)[:2] == (0, "Successfully killed 5 process(es)\n")
        assert names == ["proxy", "worker1", "master1", "master2", "master3"]
        assert "master3" in alluxio("process", "start", target)[1]
        assert alluxio("process", "restart", target)[0] == 1
    # Not another one in ./local, which the next `stop` would not mean.
    assert json.loads(alluxio("process", "start", "local", "--json")[1])["conf"] == str(folder / "conf")
    for words in (("stop", "master"), ("status", "workers"), ("start", "masters"), ("restart", "masters", "--rolling")):
        code, _, err = alluxio("process", *words)
        assert (code, f"local cluster in {folder}" in err) == (1, True), err


def test_another_journal_is_not_formatted(
    alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, starts: list[Any]
) -> None:
    """Who uses a local cluster and says `format` means that one; the installation's own journal would be gone."""
    assert alluxio("journal", "format")[0] == 0
    journal = tmp_path / "home/journal"
    kept = sorted(path for path in journal.rglob("*"))
    assert kept
    folder = tmp_path / "c"
    assert alluxio("process", "start", "local", "--dir", str(folder))[0] == 0
    monkeypatch.setenv("ALLUXIO_CONF_DIR", str(folder / "conf"))
    for words in (
        ("init", "format", "-y"),
        ("journal", "format", "-y"),
        ("cache", "format", "-y"),
        ("init", "validate"),
    ):
        code, _, err = alluxio(*words)
        assert (code, f"local cluster in {folder}" in err) == (1, True), err
    assert sorted(path for path in journal.rglob("*")) == kept
