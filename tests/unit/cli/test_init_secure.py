"""`init secure` and `auth certificate create`, with hosts whose files are in folders of their own."""

from __future__ import annotations

import json
import shutil
import ssl
import sys
from pathlib import Path

import pytest

from pyalluxio import conf
from pyalluxio.conf import properties_file
from pyalluxio.processes import security_warnings
from pyalluxio.processes.hosts import copying
from pyalluxio.processes.setup import authority, node_certificate, secure_files
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.wire.auth import tls
from pyalluxio.wire.auth.tls import Tls
from tests.support.configuration import conf_of
from tests.support.fake_ssh import FakeSsh
from tests.unit.cli.conftest import Run

WORKER, NEW_WORKER = "127.0.0.2", "127.0.0.3"
SITE = "# ours\r\nalluxio.master.hostname=localhost\r\nalluxio.network.tls.enabled=false\r\n"
SITE_FILE = "conf/alluxio-site.properties"


class Hosts:
    """This host, which is the master, and workers that have its installation at another place."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder, self.home = folder, folder / "home"
        self.ssh = FakeSsh(folder / "ssh", monkeypatch)
        program = folder / "alluxio"
        program.write_text(f'#!/bin/sh\nexec {sys.executable} -P -m pyalluxio "$@"\n')
        program.chmod(0o755)
        monkeypatch.setenv("PYALLUXIO_CALLED_AS", str(program))
        (self.home / SITE_FILE).write_bytes(SITE.encode())
        (self.home / SITE_FILE).chmod(0o640)

    def add(self, host: str) -> Path:
        there = self.folder / host
        (there / "conf").mkdir(parents=True)
        shutil.copy(self.home / SITE_FILE, there / SITE_FILE)
        moved = f'sed "s|{self.home}|{there}|g"'
        self.ssh.does(f'tee -a {self.folder}/sent | {moved} | eval "$(printf %s "$1" | {moved})"', host)
        with (self.home / "conf/workers").open("a") as file:
            file.write(f"{host}\n")
        return there


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, alluxio: Run) -> Hosts:
    return Hosts(tmp_path, monkeypatch)


def shake_hands(server: Path, host: str, client: Tls) -> dict[str, str]:
    """Connect to the node of an installation with the checks of Python 3.13; return the subject that it sees."""
    settings = Tls.of_server(conf.load("worker", environ={"ALLUXIO_HOME": str(server)}), host)
    assert settings is not None
    assert settings.is_secure
    contexts = tls.client_context(client), tls.ServerContexts(settings).current()
    for context in contexts:
        context.verify_flags |= ssl.VERIFY_X509_STRICT
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = contexts[0].wrap_bio(down, up, server_hostname=host), contexts[1].wrap_bio(up, down, server_side=True)
    for end in ends * 2:
        try:
            end.do_handshake()
        except ssl.SSLWantReadError:
            continue
    return dict(part[0] for part in ends[1].getpeercert()["subject"])  # type: ignore[index, misc]


def tls_of(folder: Path) -> Tls:
    settings = Tls.of(conf.load(environ={"ALLUXIO_CONF_DIR": str(folder)}))
    assert settings is not None
    return settings


def test_hosts_get_their_own_keys_and_keep_them(alluxio: Run, hosts: Hosts) -> None:
    """With a second authority or a shared key, the next repetition would lock out a cluster or expose it."""
    worker = hosts.add(WORKER)
    code, out, err = alluxio("init", "secure", "--name", "cache.example.com")
    assert code == 0, err
    assert "alluxio process start all" in out
    assert shake_hands(worker, WORKER, tls_of(hosts.home / "conf"))["organizationalUnitName"] == "alluxio-node"
    assert shake_hands(hosts.home, "cache.example.com", tls_of(worker / "conf"))
    assert "cache.example.com" not in node_certificate.current_names(worker / "conf/tls")
    assert sorted(file.name for file in (worker / "conf/tls").iterdir()) == ["ca.pem", "node.key", "node.pem"]
    keys = [hosts.home / "conf/tls/authority/ca.key", hosts.home / "conf/tls/node.key", worker / "conf/tls/node.key"]
    assert {key.stat().st_mode & 0o777 for key in keys} == {0o600}
    assert len({key.read_text() for key in keys}) == 3
    assert "PRIVATE" not in (hosts.folder / "sent").read_text()
    site = (hosts.home / SITE_FILE).read_bytes()
    assert site.startswith(SITE.replace("false", "true").encode())
    assert (hosts.home / SITE_FILE).stat().st_mode & 0o777 == 0o640
    state = copying.own_state(conf.load("master"), conf.load("worker"))
    assert Path("tls") in copying.excluded(hosts.home / "conf", state), "copy-dir would spread the authority's key"

    before = [key.read_text() for key in keys]
    new_worker = hosts.add(NEW_WORKER)
    (new_worker / SITE_FILE).write_text(site.decode().replace(str(hosts.home), str(new_worker)))  # as by copy-dir
    hosts.ssh.does("echo 'ssh: connect to host: Connection refused' >&2; exit 255", WORKER)
    code, _, err = alluxio("init", "secure")
    assert (code, "The other hosts are set up" in err) == (1, True), err
    assert [key.read_text() for key in keys] == before
    assert (hosts.home / SITE_FILE).read_bytes() == site
    assert shake_hands(new_worker, NEW_WORKER, tls_of(worker / "conf"))


@pytest.mark.parametrize(
    "fault",
    [
        "unreachable",
        "another authority",
        *(pytest.param(fault, marks=pytest.mark.full) for fault in ("shared folder", "no permissions")),
    ],
)
def test_the_first_time_is_all_or_nothing(alluxio: Run, hosts: Hosts, fault: str) -> None:
    """Hosts with and without TLS cannot reach each other after their next restart."""
    worker = hosts.add(WORKER)
    if fault == "unreachable":
        hosts.ssh.does("exit 255", WORKER)
    elif fault == "shared folder":
        hosts.ssh.does('exec sh -c "$1"', WORKER)
    elif fault == "another authority":
        node_certificate.provide_for_loopback(worker / "own")
        (worker / SITE_FILE).write_text(properties_file.write(secure_files.node_properties(worker / "own").items()))
    else:
        (worker / SITE_FILE).write_text("alluxio.security.authorization.permission.enabled=false")
    code, _, err = alluxio("init", "secure")
    reason = {"shared folder": "local disks", "another authority": "--replace", "no permissions": "Set it to true"}
    assert (code, reason.get(fault, "no output from ssh") in err) == (1, True), err
    assert "not turned on anywhere" in err
    assert (hosts.home / SITE_FILE).read_bytes() == SITE.encode()
    assert not (hosts.home / "conf/tls/authority").exists()


def test_a_certificate_is_renewed_before_it_expires(tmp_path: Path) -> None:
    node_certificate.provide_for_loopback(tmp_path)
    signer = Authority.read(tmp_path / "authority")
    assert signer is not None
    assert node_certificate.why_needed(tmp_path, signer.pem, ["localhost"]) == ""
    assert "lacked other" in node_certificate.why_needed(tmp_path, signer.pem, ["other"])
    assert "authority" in node_certificate.why_needed(tmp_path, Authority.new().pem, ["localhost"])
    key = node_certificate.request(tmp_path)
    node_certificate.install(tmp_path, node_certificate.sign(signer, key, node_certificate.LOOPBACK, days=5))
    settings = conf_of(secure_files.node_properties(tmp_path))
    (warning,) = security_warnings.at_start("worker", settings)
    assert f"{tmp_path}/node.pem expires on" in warning
    node_certificate.provide_for_loopback(tmp_path)
    assert list(security_warnings.at_start("worker", settings)) == []


def test_certificates_of_a_user_and_of_a_proxy(alluxio: Run, hosts: Hosts, tmp_path: Path) -> None:
    """Neither may be a node's, which can state any user."""
    create = ("auth", "certificate", "create")
    assert "There is no authority" in alluxio(*create, "alice")[2]
    assert alluxio("init", "secure")[0] == 0
    assert alluxio(*create, "alice", "--output", str(tmp_path / "made"))[0] == 0
    moved = (tmp_path / "made").rename(tmp_path / "alice")
    assert shake_hands(hosts.home, "localhost", tls_of(moved)) == {"commonName": "alice"}
    assert (moved.stat().st_mode & 0o777, (moved / "user.key").stat().st_mode & 0o777) == (0o700, 0o600)
    assert "other files" in alluxio(*create, "bob", "--output", str(moved))[2]
    for name in ("../x", "a,OU=alluxio-node", "a" * 65, ""):
        assert alluxio(*create, name, "--output", str(tmp_path / "refused"))[0] == 1
    assert not (tmp_path / "refused").exists()

    words = ("s3", "--proxy", "s3.example.com", "--acts-for", "alice,bob", "--output", str(tmp_path / "s3"))
    assert alluxio(*create, *words)[0] == 0
    assert shake_hands(hosts.home, "localhost", tls_of(tmp_path / "s3")) == {"commonName": "s3"}
    assert "s3.example.com" in authority.hosts_of(authority.read_certificates(tmp_path / "s3/user.pem")[0])
    assert conf.load("worker").items("alluxio.master.security.impersonation.s3.users") == ["alice", "bob"]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "a=1\n"),
        ("# a=0\nb=2", "# a=0\nb=2\n\na=1\n"),
        ("a : 0\\\r\n  0\r\nb=2\r\na=3", "a=1\r\nb=2\r\na=1\r\n"),
        ("b=2\\\n", "b=2\\\n\na=1\n"),
        ("a = 1\n", "a = 1\n"),
    ],
)
def test_a_property_is_set_without_touching_the_others(before: str, after: str) -> None:
    assert properties_file.updated(before, {"a": "1"}) == after


@pytest.mark.parametrize(
    ("properties", "who"),
    [
        ({}, "anyone in the networks"),
        ({"alluxio.master.bind.host": "127.0.0.1"}, "anyone in the networks"),  # the pages are still open
        ({tls.ENABLED: "true", tls.MUTUAL: "true"}, "anyone who has any certificate"),
        ({"alluxio.master.bind.host": "::1", "alluxio.master.web.bind.host": "localhost"}, ""),
        ({tls.SECURE: "true"}, ""),
    ],
    ids=json.dumps,
)
def test_open_ports_without_secure_mode_are_reported(properties: dict[str, str], who: str) -> None:
    text = security_warnings.exposure("master", conf_of(properties).text_or_none)
    assert (who in text, bool(text)) == (True, bool(who))
