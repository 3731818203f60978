"""`init copy-dir` by tar, to hosts whose files are in folders of their own; test_many_hosts.py has real ones."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from pyalluxio.errors import InvalidArgument
from pyalluxio.processes.hosts import copying
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.setup.authority import Authority
from tests.support.fake_ssh import FakeSsh
from tests.unit.cli.conftest import Run

MASTER, WORKER = "203.0.113.2", "203.0.113.3"
SITE = """\
# alluxio.master.hostname=commented
alluxio.master.hostname = localhost
alluxio.master.embedded.journal.addresses=localhost:19200,203.0.113.2:19200
alluxio.work.dir={home}
"""


@pytest.fixture
def home(tmp_path: Path, alluxio: Run) -> Path:
    """An installation with two masters, of which this host is one, a worker, and a used journal."""
    home = tmp_path / "home"
    for name, text in {
        "conf/masters": f"localhost\n{MASTER}\n",
        "conf/workers": WORKER,
        "conf/alluxio-site.properties": SITE.format(home=home),
        "bin/a b": "program",
        "lib/journal/code.py": "not a journal",
        "journal/raft/log": "precious",
        "logs/master.log": "mine",
    }.items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(text)
    (home / "bin/a b").chmod(0o755)
    (home / "conf/alluxio-site.properties").chmod(0o640)
    return home


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, home: Path) -> FakeSsh:
    """Hosts that have the folder `home` at another place of this machine."""
    # rsync sends the target folder to the other side, which cannot be redirected to another folder here.
    monkeypatch.setattr(shutil, "which", lambda name: None)
    fake = FakeSsh(tmp_path / "ssh", monkeypatch)
    for host in (MASTER, WORKER):
        fake.does(f'eval "$(printf %s "$1" | sed "s|{home}|{tmp_path}/{host}|g")"', host)
        journal = tmp_path / host / "journal/raft/log"
        journal.parent.mkdir(parents=True)
        journal.write_text("of another host")
    return fake


def test_what_goes_and_what_stays(alluxio: Run, hosts: FakeSsh, home: Path, tmp_path: Path) -> None:
    """Copied along, this host's journal would take the place of another member's, and the quorum would forget."""
    code, _, err = alluxio("init", "copy-dir", str(home))
    assert code == 0, err
    assert err.endswith(f"[ OK ] Copied {home} to 2 hosts\n")
    for host in (MASTER, WORKER):
        there = tmp_path / host
        assert (there / "bin/a b").stat().st_mode & 0o777 == 0o755
        assert (there / "lib/journal/code.py").exists()
        assert (there / "journal/raft/log").read_text() == "of another host"
        assert not (there / "logs").exists()
        site = there / "conf/alluxio-site.properties"
        own = MASTER if host == MASTER else "localhost"
        assert site.read_text() == SITE.format(home=home).replace("hostname = localhost", f"hostname = {own}")
        assert site.stat().st_mode & 0o777 == 0o640
    assert not any("hostname" in call.command for call in hosts.calls), "the file may hold credentials"


def test_the_credentials_of_users_stay(
    alluxio: Run, hosts: FakeSsh, home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They are created in the installation's folder, and a login on any worker would then be one as these users."""
    monkeypatch.chdir(home)
    Authority.new().save(home / "signer")
    for words in (["alice"], ["bob", "--output", "conf/for bob"]):
        assert alluxio("auth", "certificate", "create", *words, "--authority", "signer")[0] == 0
    (home / "conf/carol").write_text(f"alxt_{'a' * 43}\n")
    code, _, err = alluxio("init", "copy-dir", ".")
    assert code == 0, err
    for name in ("alluxio-alice", "conf/for bob", "conf/carol", "signer/ca.key"):
        assert not (tmp_path / WORKER / name).exists() and f"Not copied: {home / name}," in err
    assert (tmp_path / WORKER / "signer/ca.pem").exists()
    code, _, err = alluxio("init", "copy-dir", "alluxio-alice")
    assert code == 1 and "has a user's private key" in err


def test_each_master_gets_its_name_also_in_utf_16(alluxio: Run, hosts: FakeSsh, home: Path, tmp_path: Path) -> None:
    """All masters would start under the name of the first."""
    (home / "conf/alluxio-site.properties").write_text(SITE.format(home=home), "utf-16")
    assert alluxio("init", "copy-dir", str(home))[0] == 0
    assert f"hostname = {MASTER}\n" in (tmp_path / MASTER / "conf/alluxio-site.properties").read_text()


def test_a_host_that_cannot_be_written_does_not_hold_up_the_others(
    alluxio: Run, hosts: FakeSsh, home: Path, tmp_path: Path
) -> None:
    hosts.does("echo 'mkdir: cannot create directory: Permission denied' >&2; exit 1", MASTER)
    code, _, err = alluxio("copyDir", str(home))
    assert code == 1
    assert f"{MASTER} (copy): mkdir: cannot create directory: Permission denied" in err
    assert (tmp_path / WORKER / "bin/a b").exists()


def test_a_folder_of_somebody_else_is_named() -> None:
    """/opt/alluxio often belongs to root on new hosts."""
    somebody = "nobody" if os.geteuid() == 0 else None
    done = subprocess.run(
        ["sh", "-c", copying.PREPARE, "sh", "/"], user=somebody, capture_output=True, text=True, check=False
    )
    assert done.returncode == 1
    assert re.fullmatch(r"/ exists, and \S+ may not write to it: change its owner, .*\n", done.stderr)


def test_folders_of_one_host_are_refused(alluxio: Run, hosts: FakeSsh, home: Path) -> None:
    code, _, err = alluxio("init", "copy-dir", str(home / "journal/raft"))
    assert code == 1
    assert "contains data of this host only" in err
    assert hosts.calls == []


def test_links_hide_no_journal(tmp_path: Path) -> None:
    """/opt/alluxio is often a link to the version in use, and the journal known by its real place; or the other way."""
    real = tmp_path / "alluxio-2"
    (tmp_path / "disk").mkdir()
    (real / "metastore").mkdir(parents=True)
    (real / "journal").symlink_to(tmp_path / "disk")
    link = tmp_path / "alluxio"
    link.symlink_to(real)
    state = [real / "metastore", link / "journal"]
    assert copying.excluded(link, state) == [Path("journal"), Path("metastore")]
    with pytest.raises(InvalidArgument):
        copying.excluded(link / "metastore", state)


def test_the_command_of_rsync() -> None:
    """A blank in a path, a bracket in a name and an address with colons all mean something to rsync or to a shell."""
    words = copying.rsync(Path("/opt/a b"), Host("fe80::1"), [Path("journal"), Path("x[1]")], ["-i", "my key"])
    assert words[:4] == ("rsync", "-az", "-s", "-e")
    assert words[4].startswith("ssh -i 'my key' -o BatchMode=yes")
    assert words[5:] == ("--exclude=/journal", r"--exclude=/x\[1\]", "/opt/a b/", "[fe80::1]:/opt/a b/")
