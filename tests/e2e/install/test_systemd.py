"""The units in deploy/systemd and a line of /etc/fstab, on a machine that systemd boots."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest

from tests.support.hosts import archive, booted
from tests.support.hosts.booted import TIMEOUT_S, Machine
from tests.support.waiting import wait_until

_WHY_NOT = booted.why_not()
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or ""),
]

UNITS = ("alluxio-master", "alluxio-worker", "alluxio-proxy", "alluxio-fuse@mnt-alluxio")
SITE = """
alluxio.master.hostname=localhost
alluxio.worker.ramdisk.size=256MB
alluxio.user.file.persistence.initial.wait.time=1h
alluxio.user.worker.list.refresh.interval=1s
"""
FSTAB = "alluxio:///data  /mnt/data  fuse.alluxio  _netdev,nofail,allow_other,connect_timeout=80  0 0\n"
GET = """python3 -c "import urllib.request as r; print(r.urlopen('http://127.0.0.1:39999/data/{}').read().decode())" """


@pytest.fixture(scope="module", params=["system user", "regular user without pam_systemd"])
def host(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Machine]:
    """Installed as the units and the manual say; and on a minimal system, where lingering deleted the blocks."""
    packages, kind = (["libpam-systemd"], "--system") if request.param == "system user" else ([], "")
    with booted.machine(tmp_path_factory.mktemp("systemd"), *packages) as machine:
        home = machine.root / "opt/alluxio"
        home.mkdir()
        subprocess.run(["tar", "-xf", archive.make(), "--strip-components=1", "-C", home], check=True, timeout=300)
        (home / "conf/alluxio-site.properties").write_text(SITE)
        (machine.root / "etc/hosts").write_text("127.0.0.1 localhost test\n")
        (machine.root / "etc/hostname").write_text("test\n")
        machine.boot()
        machine.run(f"""
            useradd {kind} --create-home alluxio && chown -R alluxio: /opt/alluxio && cd /opt/alluxio
            runuser -u alluxio -- bin/alluxio init format
            cp deploy/systemd/alluxio-*.service /etc/systemd/system/ && systemctl daemon-reload
            mkdir -p /mnt/alluxio /mnt/data && systemctl enable --now {" ".join(UNITS)}
            runuser -u alluxio -- sh -c 'bin/alluxio fs mkdir /data && bin/alluxio fs chmod 777 /data'
            ln -s /opt/alluxio/bin/mount.fuse.alluxio /sbin/
        """)
        (machine.root / "etc/fstab").write_text(FSTAB)
        yield machine


def until_it_prints(host: Machine, script: str, expected: str) -> None:
    try:
        wait_until(lambda: host.run(f"{script} 2>&1 || true").strip() == expected, TIMEOUT_S, script)
    except AssertionError:
        print(host.run(f"{script} 2>&1 || true"), host.logs())
        raise


def write(host: Machine, name: str) -> None:
    """Write a file that contains its name, once the only worker serves. Unlike `echo`, `tee` reports a failed close."""
    until_it_prints(host, f"echo {name} | tee /mnt/alluxio/data/{name}", name)


@pytest.mark.parametrize("unit", UNITS)
def test_a_unit_returns_after_a_crash(host: Machine, unit: str) -> None:
    write(host, unit)
    host.run(f"systemctl kill --kill-whom=main --signal=KILL {unit}")
    until_it_prints(host, f"systemctl show --value -p NRestarts {unit}", "1")
    until_it_prints(host, f"cat /mnt/alluxio/data/{unit}", unit)
    until_it_prints(host, GET.format(unit), unit)
    assert host.run("grep -c ' /mnt/alluxio ' /proc/mounts") == "1\n"


def test_stopping_the_mount_removes_it(host: Machine) -> None:
    host.run(f"systemctl stop {UNITS[-1]}")
    assert host.run(f"ls /mnt/alluxio; systemctl show --value -p Result {UNITS[-1]}") == "success\n"
    assert "data" in host.run(f"systemctl start {UNITS[-1]}; ls /mnt/alluxio")


def test_everything_is_back_after_a_reboot(host: Machine) -> None:
    """The cache is in memory, so a file that is not stored yet must be by the end of the shutdown."""
    write(host, "kept")
    host.shut_down()
    host.boot()
    assert "is safe to stop" in host.run("journalctl -u alluxio-worker")
    until_it_prints(host, "cat /mnt/data/kept", "kept")
    assert host.run("cat /mnt/alluxio/data/kept") == "kept\n"
    until_it_prints(host, GET.format("kept"), "kept")
    since = host.run("date +@%s").strip()
    host.shut_down()
    host.boot()
    assert host.run(f"journalctl -q --since {since} -g 'timed out|Failed with|Failed unmounting /mnt' || true") == ""
