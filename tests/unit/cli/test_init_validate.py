"""`init validate`: what it says of hosts, and its exit code."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pyalluxio import __version__
from pyalluxio.processes.validation import storage
from pyalluxio.processes.validation.plan import Finding, Plan, answer
from tests.support.fake_ssh import FakeSsh
from tests.unit.cli.conftest import Run

ROOT = "alluxio.master.mount.table.root.ufs"
HOSTS = ["203.0.113.1", "203.0.113.2"]


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, alluxio: Run) -> FakeSsh:
    for file in ("masters", "workers"):
        (tmp_path / "home/conf" / file).write_text("\n".join(HOSTS))
    # It forks, and a child of this process, which has threads by now, would hang. The end-to-end test runs it.
    monkeypatch.setattr(storage, "put_mark", lambda conf, name: False)
    fake = FakeSsh(tmp_path / "ssh", monkeypatch)
    answers(fake, "any")
    return fake


def answers(fake: FakeSsh, host: str, *findings: Finding, version: str = __version__) -> None:
    """Let a host have this version, and answer with these findings and its clock."""
    text = answer(list(findings), 0).replace('"nowMs": 0', '"nowMs": $(date +%s000)').replace('"', '\\"')
    fake.does(f'case $1 in *" info version"*) echo {version};; *) echo "{text}";; esac', host)


def test_all_is_well(alluxio: Run, hosts: FakeSsh) -> None:
    code, out, err = alluxio("init", "validate")
    assert (code, out) == (0, "".join(f"[ OK ] {host}\n" for host in HOSTS)), err
    plan = Plan.of(hosts.calls[-1].words[-1])
    assert [(member.name, member.roles) for member in plan.members] == [(host, ("master", "worker")) for host in HOSTS]


def test_findings_stand_once_with_their_hosts(alluxio: Run, hosts: FakeSsh) -> None:
    common = Finding("storage", "/data is not there: mount it.")
    answers(hosts, HOSTS[0], common, Finding("configuration", "Old name.", is_error=False))
    answers(hosts, HOSTS[1], common)
    code, out, _ = alluxio("init", "validate")
    assert code == 1
    assert out.splitlines() == [
        f"[FAILED] {HOSTS[0]}, {HOSTS[1]} (storage): /data is not there: mount it.",
        f"[WARNING] {HOSTS[0]} (configuration): Old name.",
        "1 problem to fix.",
    ]


def test_a_warning_alone_is_no_failure(alluxio: Run, hosts: FakeSsh) -> None:
    answers(hosts, HOSTS[0], Finding("configuration", "Old name.", is_error=False))
    code, out, _ = alluxio("init", "validate", "--json")
    assert code == 0
    assert [len(row["findings"]) for row in json.loads(out)] == [1, 0]


def test_a_host_that_lets_no_one_in_is_one_finding(alluxio: Run, hosts: FakeSsh) -> None:
    """The others must not wait for it, nor report its ports."""
    hosts.does("echo 'ebj@h: Permission denied (publickey).' >&2; exit 255", HOSTS[1])
    code, out, _ = alluxio("init", "validate")
    assert code == 1
    assert f"[FAILED] {HOSTS[1]} (ssh): ebj@{HOSTS[1]}, port 2222: requires a password for ebj" in out
    assert Plan.of(hosts.calls[-1].words[-1]).absent == (HOSTS[1],)


def test_another_version_is_reported(alluxio: Run, hosts: FakeSsh) -> None:
    answers(hosts, HOSTS[1], version="0.0.1")
    assert f"{HOSTS[1]} (configuration): It has version 0.0.1" in alluxio("init", "validate")[1]


@pytest.mark.parametrize(
    ("line", "code", "told"),
    [
        pytest.param("alluxio.master.hostname=h1", 0, "Configuration is valid.", id="valid"),
        pytest.param("alluxio.master.web.port=99999", 1, "Configuration is invalid.", id="a bad value"),
        pytest.param("alluxio.worker.tieredstore.levels=9", 1, "Configuration is invalid.", id="values that clash"),
        pytest.param(f"{ROOT}=oss://b/x", 1, "s3.endpoint=https://oss-cn-hangzhou.aliyuncs.com", id="not served"),
        pytest.param(f"{ROOT}=gcs://b/x", 1, "Use gs://.", id="another spelling"),
        pytest.param(f"{ROOT}=abfs://b/x", 1, "has no storage account", id="half an address"),
    ],
)
@pytest.mark.parametrize("words", [("init", "validate", "--type", "conf"), ("validateConf",)])
def test_the_configuration_alone(
    alluxio: Run, tmp_path: Path, words: tuple[str, ...], line: str, code: int, told: str
) -> None:
    (tmp_path / "home/conf/alluxio-site.properties").write_text(line)
    found, out, err = alluxio(*words)
    assert found == code
    assert told in out + err


def test_names_of_2_9_choose_hosts_and_checks(alluxio: Run, hosts: FakeSsh) -> None:
    """`validateEnv workers ufs` was how a single check was repeated."""
    assert alluxio("validateEnv", "workers", "stor")[0] == 0
    plan = Plan.of(hosts.calls[-1].words[-1])
    assert (plan.checks, plan.roles) == (("storage",), ("worker",))
    assert "every master reaches all hosts by ssh" in alluxio("validateEnv", "list")[1]
    code, _, err = alluxio("init", "validate", "all", "nonsense")
    assert (code, "Unknown check" in err) == (1, True)
