"""A local cluster with data that `--secure` has made secure, and its users: with certificates, official ones, JWTs."""

from __future__ import annotations

import json
import os
import re
import shlex
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from pyalluxio import conf
from pyalluxio.client import FileSystem
from pyalluxio.errors import Unauthenticated
from pyalluxio.processes import local_cluster
from pyalluxio.processes.setup import node_certificate
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.wire.auth.tls import DAY_S, Tls, client_context
from tests.peer import spark
from tests.peer.shells import official_shells
from tests.support import oidc
from tests.support.e2e import secure
from tests.support.e2e.cluster import alluxio
from tests.support.oidc import PREFIX, OidcIssuer
from tests.support.ports import free_port
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

LOGIN = "alluxio.security.login.username"
IMPERSONATION = "alluxio.security.login.impersonation.username"
RETRIES = "alluxio.user.rpc.retry.max.duration"  # official clients repeat a refused login for two minutes
SECRET = b"only for root"


def own_ports() -> dict[str, str]:
    return {key: str(free_port()) for keys in local_cluster.PORT_KEYS.values() for key in keys.values()}


def succeeds(*words: str | Path, **options: dict[str, str]) -> subprocess.CompletedProcess[str]:
    done = alluxio(*words, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def client_of(folder: Path, overrides: dict[str, str] | None = None) -> FileSystem:
    return FileSystem(configuration=conf.load(overrides=overrides, environ={"ALLUXIO_CONF_DIR": str(folder)}))


@dataclass(frozen=True, slots=True)
class Site:
    """`conf` is the superuser's configuration, and `alice` the folder with her certificate."""

    conf: Path
    alice: Path
    issuer: OidcIssuer
    root: FileSystem


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("secure")
    local, alice = folder / "local", folder / "alice"
    with oidc.running() as issuer:
        brief = {f"{PREFIX}refresh.interval": "300ms", "alluxio.security.credential.check.interval": "200ms"}
        try:
            properties = own_ports() | issuer.properties() | brief | {"alluxio.worker.serving.processes": "1"}
            succeeds("process", "start", "local", "--dir", local, "--secure", overrides=properties)
            variables = {"ALLUXIO_CONF_DIR": str(local / "conf")}
            succeeds("auth", "certificate", "create", "alice", "--output", alice, variables=variables)
            with client_of(local / "conf") as root:
                root.create_directory("/shared")
                root.set_attribute("/shared", mode=0o777)
                root.write_bytes("/private", SECRET)
                root.set_attribute("/private", mode=0o600)
                yield Site(local / "conf", alice, issuer, root)
        finally:
            if (cluster := local_cluster.open_existing(local)) is not None:
                cluster.stop(soft=False, timeout_s=30)


@pytest.mark.java
@pytest.mark.full
def test_the_official_shells_are_the_user_of_their_certificate(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Outside secure mode, each of these three ways of naming root makes its client the superuser."""
    monkeypatch.setenv("HADOOP_USER_NAME", "root")
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"-D{RETRIES}=1s")
    (tmp_path / "file").write_text("over TLS")
    with official_shells(tmp_path, site.alice) as shells:
        written = shells.fs({LOGIN: "root"}, "copyFromLocal", str(tmp_path / "file"), "/shared/named")
        assert written.code == 0, written.text
        assert shells.fs({}, "cat", "/shared/named").text == "over TLS"
        assert site.root.get_status("/shared/named").owner == "alice"
        written = shells.hadoop({}, "-put", str(tmp_path / "file"), "alluxio:///shared/hadoop")
        assert written.code == 0, written.text
        assert shells.hadoop({}, "-cat", "alluxio:///shared/hadoop").text == "over TLS"
        assert site.root.get_status("/shared/hadoop").owner == "alice"
        for refused, reason in (
            (shells.fs({LOGIN: "root"}, "cat", "/private"), "user=alice"),
            (shells.fs({LOGIN: "root"}, "chown", "alice", "/private"), "user=alice"),
            (shells.fs({IMPERSONATION: "root"}, "cat", "/private"), "user=alice"),  # 2.9 ignores a name here
            (shells.hadoop({LOGIN: "root"}, "-cat", "alluxio:///private"), "Permission denied"),
            (shells.hadoop({IMPERSONATION: "_HDFS_USER_"}, "-cat", "alluxio:///private"), "may not impersonate root"),
        ):
            assert (refused.code != 0, reason in refused.text, SECRET in refused.output) == (True, True, False), refused


@pytest.mark.full
@pytest.mark.skipif(spark.home() is None and not os.environ.get("CI"), reason=spark.why_missing())
@pytest.mark.parametrize("impersonation", ["_NONE_", "_HDFS_USER_"])
def test_spark_is_the_user_of_its_certificate(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, impersonation: str
) -> None:
    """Whoever submits a job chooses its variables and options."""
    monkeypatch.setenv("HADOOP_USER_NAME", "root")
    is_impersonating = impersonation != "_NONE_"
    naming = f"-D{IMPERSONATION}={impersonation}" if is_impersonating else f"-D{LOGIN}=root"
    naming += f" -D{RETRIES}=10s"
    script, rows = Path(spark.__file__).with_name("spark_users_job.py"), f"/shared/rows{impersonation.lower()}"
    options = f"-Dalluxio.conf.dir={site.alice} {naming}"
    with spark.submitted(tmp_path / "spark", options, script, [rows, "/private"], with_tls=True) as job:
        wait_until(lambda: job.process.poll() is not None, 500, "the end of the job")
        printed = job.last_words(1000)
    assert job.process.returncode != 0
    assert "hadoop user root" in printed
    assert SECRET.decode() not in printed
    if is_impersonating:
        assert "alice may not impersonate root" in printed
        assert not site.root.exists(rows)
    else:
        assert "sum 499500" in printed
        assert re.search(r"Permission denied.*user=alice", printed), printed
        assert {each.owner for each in site.root.list_status(rows)} == {"alice"}


@pytest.mark.full
def test_an_issuer_rotates_its_keys_under_a_running_client(site: Site, tmp_path: Path) -> None:
    """A job that runs for days must outlive every key, while a stolen key's tokens end with that key."""
    issuer = site.issuer

    def client_with(name: str, token: str) -> FileSystem:
        (tmp_path / name).write_text(token)
        properties = {
            key: setting.value.replace("${alluxio.conf.dir}", str(site.alice))
            for key, setting in conf.load(environ={"ALLUXIO_CONF_DIR": str(site.alice)}).settings().items()
            if not key.endswith(("certificate.path", "key.path"))
        }
        return FileSystem(properties=properties | {"alluxio.security.token.file": str(tmp_path / name)})

    with client_with("job", issuer.token("carol")) as job, client_with("stale", issuer.token("dave")) as stale:
        rounds = 0

        def is_stale_refused() -> bool:
            nonlocal rounds
            rounds += 1
            job.write_bytes(f"/shared/round{rounds}", b"data")
            assert job.read_bytes(f"/shared/round{rounds}") == b"data"
            try:
                stale.get_status("/shared")
            except Unauthenticated:
                return True
            return False

        assert not is_stale_refused()
        issuer.add_key("second")
        (tmp_path / "new").write_text(issuer.token("carol", "second"))
        (tmp_path / "new").replace(tmp_path / "job")
        assert not is_stale_refused()
        issuer.published.remove("first")
        wait_until(is_stale_refused, what="the end of the withdrawn key")
        assert is_stale_refused()
    assert site.root.get_status(f"/shared/round{rounds}").owner == "carol"


def days_left(site: Site, certificate: str) -> list[int]:
    """Return how long a certificate lasts, by the metrics of the master and of the worker."""
    cluster = local_cluster.open_existing(site.conf.parent)
    tls = Tls.of(conf.load(environ={"ALLUXIO_CONF_DIR": str(site.alice)}))
    assert cluster is not None and tls is not None
    pattern, ends_s = rf'alluxio_certificate_expiry_timestamp_seconds{{certificate="{certificate}"}} (.+)', []
    for member in cluster.members:
        url = f"https://{member.address('web')}/metrics"
        with urllib.request.urlopen(url, context=client_context(tls), timeout=60) as page:
            ends_s += re.findall(pattern, page.read().decode())
    return [round((float(end_s) - time.time()) / DAY_S) for end_s in ends_s]


def test_the_doctor_sees_a_certificate_that_expires_soon(site: Site) -> None:
    """On the day that it does, no client can connect. A renewal needs no restart."""
    folder, variables = site.conf / "tls", {"ALLUXIO_CONF_DIR": str(site.alice)}
    signer = Authority.read(folder / "authority")
    assert signer is not None
    key = node_certificate.request(folder)
    node_certificate.install(folder, node_certificate.sign(signer, key, node_certificate.LOOPBACK, days=3))

    def expiring() -> list[str]:
        report = json.loads(succeeds("info", "doctor", "problems", "--strict", "--json", variables=variables).stdout)
        return [each["severity"] for each in report["problems"] if each["kind"] == "certificate-expires"]

    try:
        wait_until(lambda: expiring() == ["warning"] * 2, 60, "the warnings of the master and of the worker", 1.0)
        assert days_left(site, "own") == [3, 3]
        assert min(days_left(site, "authority")) > 365
    finally:
        node_certificate.provide_for_loopback(folder)
    assert min(days_left(site, "own")) > 90


@pytest.mark.full
def test_quickstart_and_the_commands_that_it_prints(tmp_path: Path) -> None:
    folder = tmp_path / "local"
    try:
        printed = succeeds("quickstart", "--secure", "--dir", folder, overrides=own_ports()).stdout
        assert "24 of 24 tests passed" in printed
        assert "all 40 files are there" in printed
        hints = dict(re.findall(r"^(\w+(?: \w+)*?)  +(.*?)(?: +\(.*)?$", printed, re.MULTILINE))
        variables = {"ALLUXIO_CONF_DIR": shlex.split(hints["to use it"].partition(";")[0])[1].partition("=")[2]}
        made = succeeds(*hints["to add a user"].split()[1:], "--output", tmp_path / "alice", variables=variables)
        variable, _, *words = shlex.split(made.stdout.partition("To use it:")[2])
        succeeds(*words, variables=dict([variable.split("=")]))
        token = succeeds(*hints["to log in"].split()[1:], variables=variables).stdout.strip()
        request = urllib.request.Request(hints["status page"], headers={"Authorization": f"Bearer {token}"})
        context = ssl.create_default_context(cafile=hints["authority"])

        def knows_token() -> bool:
            """A standby learns of it a moment after the leader has answered, and until then asks for a retry."""
            try:
                with urllib.request.urlopen(request, timeout=60, context=context) as answer:
                    return bool(answer.status == 200)
            except urllib.error.HTTPError as error:
                assert error.code == 503 and "does not know token" in error.read().decode()
                return False

        wait_until(knows_token, 10)

        # A proxy, with the rule that its S3 keys need.
        words = ["s3", "--proxy", "localhost", "--acts-for", "alice", "--output", str(tmp_path / "s3")]
        succeeds("auth", "certificate", "create", *words, variables=variables)
        succeeds(*shlex.split(hints["to stop it"])[1:])
        succeeds("process", "start", "local", "--dir", folder)
        with client_of(tmp_path / "s3", {IMPERSONATION: "alice"}) as acting:
            assert acting.exists("/")
        proxy = {"ALLUXIO_CONF_DIR": str(tmp_path / "s3"), "ALLUXIO_HOME": str(tmp_path / "s3")}
        address = {"alluxio.proxy.web.port": str(free_port()), "alluxio.proxy.web.bind.host": "127.0.0.1"}
        try:
            assert "https://" in succeeds("process", "start", "proxy", variables=proxy, overrides=address).stderr
        finally:
            alluxio("process", "stop", "proxy", variables=proxy)
    finally:
        alluxio("process", "stop", "local", "--dir", folder)


@pytest.mark.full
def test_a_running_installation_with_data_becomes_secure(tmp_path: Path) -> None:
    """It is told that it is open, follows the printed commands, and keeps files that exist only in its cache."""
    (tmp_path / "conf").mkdir()
    (tmp_path / "underFSStorage").mkdir()
    properties = own_ports() | {
        "alluxio.master.hostname": "localhost",
        "alluxio.security.own.user.only": "false",  # like a cluster of several hosts
        "alluxio.worker.hostname": "localhost",
        "alluxio.worker.ramdisk.size": "256MB",
        "alluxio.worker.serving.processes": "1",
        "alluxio.worker.tieredstore.level0.dirs.path": str(tmp_path / "tier"),
    }
    (tmp_path / "conf/alluxio-site.properties").write_text("".join(f"{k}={v}\n" for k, v in properties.items()))
    home = {"ALLUXIO_HOME": str(tmp_path)}
    try:
        assert "Warning: The master listens on 0.0.0.0" in succeeds("process", "start", "local", variables=home).stderr
        assert "does not verify users" in (tmp_path / "logs/worker.log").read_text()
        assert (
            "WARNING: The master listens" in succeeds("info", "doctor", "problems", "--strict", variables=home).stdout
        )
        with client_of(tmp_path / "conf", {"alluxio.user.file.writetype.default": "MUST_CACHE"}) as fs:
            fs.write_bytes("/saved", b"saved")
            succeeds("job", "submit", "--type", "persist", "--src", "/", variables=home)
            assert (tmp_path / "underFSStorage/saved").read_bytes() == b"saved"
            fs.write_bytes("/kept", b"kept")
        restart = succeeds("init", "secure", variables=home).stdout.splitlines()[0].partition(":")[2]
        stop, start = (command.split()[1:] for command in restart.split("&&"))
        succeeds(*stop, variables=home)
        assert "Warning" not in succeeds(*start, variables=home).stderr
        assert succeeds("fs", "cat", "/kept", variables=home).stdout == "kept"
        assert "not-secure" not in succeeds("info", "doctor", "--json", variables=home).stdout
        assert "Restart" not in succeeds("init", "secure", "--renew", variables=home).stdout
        assert "already running" in succeeds("process", "start", "local", "--secure", variables=home).stderr
        assert "node" in succeeds("auth", "whoami", variables=home).stdout
    finally:
        alluxio("process", "stop", "local", variables=home)


@pytest.mark.full
def test_the_doctor_answers_in_safe_mode(tmp_path: Path) -> None:
    """It is needed most while no worker can register, for example because their certificates have expired."""
    with secure.running(tmp_path, workers=0, master={"alluxio.master.worker.connect.wait.time": "10min"}) as waiting:
        report = json.loads(succeeds("info", "doctor", "--json", overrides=waiting.certified("root")).stdout)
    assert report["configuration"]["workersAreComing"]
    assert "certificate-expires" in [each["kind"] for each in report["problems"]], "those of tests last a day"
