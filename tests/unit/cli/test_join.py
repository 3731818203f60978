"""The tokens, checks and units of a shared cache; `tests/e2e/install/test_sharing.py` runs whole hosts."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest

from pyalluxio import __version__
from pyalluxio.cli.up import join
from pyalluxio.errors import FailedPrecondition, InvalidArgument
from pyalluxio.journal.transport.admission import Admission
from pyalluxio.passwords import MASK, without_passwords
from pyalluxio.processes.share import host_certificate
from pyalluxio.processes.share.join_token import JoinToken
from pyalluxio.processes.share.settings import passed_on
from pyalluxio.processes.up import enrollment, environment, shared_cluster, systemd
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.shared_cluster import MasterState
from pyalluxio.processes.up.storage import Storage
from pyalluxio.wire.auth.callers import NODE_NAME, WORKER_NAME
from pyalluxio.wire.gen.join_pb2 import ClusterDescription
from tests.support.journal.callers import Caller

TOKEN = JoinToken("worker", bytes(range(20)), "alxt_" + "Q" * 43, ("h1:19998", "10.0.0.2:19998"))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_token_is_read_as_mail_and_editors_leave_it(encoding: str, tmp_path: Path) -> None:
    (tmp_path / "token").write_text(f"{TOKEN.text()[:70]}\r\n{TOKEN.text()[70:]}\r\n", encoding)
    assert join.read_token(str(tmp_path / "token")) == TOKEN


def test_no_printed_or_documented_line_has_a_secret_in_its_arguments() -> None:
    """Every user of a host can read them with `ps`, and a master's token hands out the authority's key."""
    root = Path(__file__).parents[3]
    in_argument = re.compile(r"join (\w*TOKEN|alxj_|\{)|--from-literal|--option \S*(?i:secret)\S*=")
    files = [*(root / "src").rglob("*.py"), *(root / "docs").rglob("*.md"), *(root / "deploy").rglob("*.tpl")]
    assert [f"{file}: {found[0]}" for file in files if (found := in_argument.search(file.read_text()))] == []


def test_a_token_is_taken_from_the_variable_or_asked_for(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Advice says only `alluxio join`. Scripts for version 0.6 still pass the token itself."""
    monkeypatch.setenv(join.VARIABLE, TOKEN.text())
    assert (join.read_token(None), capsys.readouterr().err) == (TOKEN, "")
    assert join.read_token(TOKEN.text()) == TOKEN and join.VARIABLE in capsys.readouterr().err
    monkeypatch.delenv(join.VARIABLE)
    with pytest.raises(InvalidArgument, match=join.VARIABLE):
        join.read_token(None)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.termui.hidden_prompt_func", lambda prompt: TOKEN.text())
    assert join.read_token(None) == TOKEN


def test_a_part_of_a_token_is_refused_and_never_shown() -> None:
    """A cut address would lead to another host, and errors end up in tickets."""
    text = TOKEN.text()
    for part in (text[1:], *(text[:length] for length in range(len(text)))):
        with pytest.raises(InvalidArgument) as refusal:
            join.read_token(part)
        assert text[40:60] not in str(refusal.value)
    assert without_passwords(f"join {text} --master") == f"join {MASK} --master"


@pytest.mark.parametrize(
    "host", [host_certificate.MASTER_NAME, "alluxio-master.invalid.", "*.lan", "127.0.0.1", "h:1", ""]
)
def test_no_certificate_is_for_a_role_or_for_many_hosts(host: str) -> None:
    with pytest.raises(InvalidArgument, match="--host"):
        host_certificate.check_host(host)


def test_a_worker_at_the_address_of_a_master_cannot_use_the_journal() -> None:
    """It may have got its certificate before that host became a master."""
    admission = Admission(lambda: ["h1:19200"], has_certificates=True, is_secure=True)
    assert admission.refusal(Caller("10.0.0.1", ["h1", NODE_NAME])) is None
    assert "that of a worker" in str(admission.refusal(Caller("10.0.0.1", ["h1", NODE_NAME, WORKER_NAME])))


def test_new_hosts_get_settings_but_no_keys_and_sizes() -> None:
    for_all, for_nodes = {"alluxio.user.block.size.bytes.default": "8MB"}, {"alluxio.master.worker.timeout": "9s"}
    own = {
        "s3a.secretKey": "secret",
        "alluxio.master.mount.table.root.option.s3a.secretKey": "secret",
        "alluxio.underfs.s3.endpoint": "https://ann:secret@s3.example",
        "alluxio.worker.tieredstore.level0.dirs.quota": "1TB",
        "alluxio.tmp.dirs": "/scratch",
    }
    assert passed_on(for_all | for_nodes | own, "worker") == for_all | for_nodes
    assert passed_on(for_all | for_nodes | own, "client") == for_all


@pytest.mark.parametrize(
    ("version", "ahead_s", "reason"), [("9.9.0", 0, "install the same"), (__version__, 600, "clock")]
)
async def test_another_version_or_time_is_refused(version: str, ahead_s: int, reason: str, monkeypatch) -> None:
    async def leader(*_: object) -> ClusterDescription:
        return ClusterDescription(version=version, now_ms=int((time.time() + ahead_s) * 1000))

    monkeypatch.setattr(enrollment, "_call", leader)
    with pytest.raises(FailedPrecondition, match=reason):
        await enrollment.describe(TOKEN, Path("ca.pem"))


def test_leaving_keeps_a_majority() -> None:
    members = [MasterState(host, 19200, answers=host != "lost", votes=True) for host in ("a", "b", "lost")]
    assert shared_cluster.without(members, "lost") == members[:2]
    assert shared_cluster.without(members, "a-worker") == members
    for quorum in (members, members[:1]):
        with pytest.raises(FailedPrecondition):
            shared_cluster.without(quorum, "a")


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
def test_systemd_accepts_the_unit(tmp_path: Path, monkeypatch) -> None:
    """A mistake would only show at the next boot."""
    commands, folder = [], tmp_path / 'my "50%" $cache'
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr(systemd, "_run", lambda *words: commands.append(words))
    systemd.install(folder, print)
    unit = systemd.unit_of(folder)
    verified = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=True)
    assert unit.name not in verified.stderr
    assert commands[0][-1] == unit.name
    systemd.remove(folder)
    assert not unit.exists()


@pytest.fixture
def cache_with_unit(tmp_path: Path, monkeypatch) -> HostCache:
    """A cache that has the credentials of this shell; systemd accepts every command."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_PROFILE", 'the "team"')
    monkeypatch.setattr(systemd, "_run", lambda *words: "")
    cache = HostCache(tmp_path, print, {"/lake": Storage("s3://lake", "/lake")})
    cache.credentials = environment.digest(cache.salt)
    cache.save()
    return cache


def test_the_unit_has_the_credentials_of_the_running_cache(cache_with_unit: HostCache, monkeypatch) -> None:
    """Without them it would restart the cache with the default account, or have no access after a boot."""
    cache, saved = cache_with_unit, cache_with_unit.folder / systemd.SAVED_FILE
    systemd.install(cache.folder, print)
    assert f"EnvironmentFile=-{saved}\n" in systemd.unit_of(cache.folder).read_text()
    assert saved.stat().st_mode & 0o077 == 0
    monkeypatch.setenv("AWS_PROFILE", "next")
    systemd.keep_current(cache)
    with pytest.raises(FailedPrecondition, match="other credentials than this shell's"):
        systemd.install(cache.folder, print)
    assert 'AWS_PROFILE=the "team"' in shlex.split(saved.read_text())
    cache.credentials = environment.digest(cache.salt)
    systemd.keep_current(cache)
    assert "AWS_PROFILE=next" in shlex.split(saved.read_text())
    (cache.folder / systemd.OWN_FILE).write_text("AWS_PROFILE=service\n")
    systemd.install(cache.folder, print)
    assert "AWS_" not in saved.read_text()


def test_a_unit_that_changes_the_account_is_an_error(cache_with_unit: HostCache, monkeypatch) -> None:
    """The user's systemd may have keys of its own."""

    def run(*words: str) -> str:
        if "start" in words:
            replace(cache_with_unit, credentials="those of systemd").save()
        return ""

    monkeypatch.setattr(systemd, "_run", run)
    with pytest.raises(FailedPrecondition, match="show-environment"):
        systemd.install(cache_with_unit.folder, print)
