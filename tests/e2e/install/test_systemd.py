"""The units in deploy/systemd, that of `up --systemd`, and a line of /etc/fstab, on a machine that systemd boots."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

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


def boot_with_archive(machine: Machine) -> None:
    home = machine.root / "opt/alluxio"
    home.mkdir()
    subprocess.run(["tar", "-xf", archive.make(), "--strip-components=1", "-C", home], check=True, timeout=300)
    (machine.root / "etc/hosts").write_text("127.0.0.1 localhost test\n")
    (machine.root / "etc/hostname").write_text("test\n")
    machine.boot()


@pytest.fixture(scope="module", params=["system user", "regular user without pam_systemd"])
def host(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Machine]:
    """Installed as the units and the manual say; and on a minimal system, where lingering deleted the blocks."""
    packages, kind = (["libpam-systemd"], "--system") if request.param == "system user" else ([], "")
    with booted.machine(tmp_path_factory.mktemp("systemd"), *packages) as machine:
        boot_with_archive(machine)
        (machine.root / "opt/alluxio/conf/alluxio-site.properties").write_text(SITE)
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


def test_the_cache_of_an_ordinary_user_starts_and_stops_with_the_host(tmp_path: Path) -> None:
    """Its processes belong to a login until the first reboot, and then to the unit. Both must keep unstored files."""
    with booted.machine(tmp_path, "libpam-systemd", "polkitd", "procps") as host:
        boot_with_archive(host)
        host.run("useradd --create-home ann && ln -s /opt/alluxio/bin/alluxio /usr/local/bin/")
        as_ann = partial(host.log_in, "ann")
        stored = host.root / "home/ann/data/_temporary"  # files in a folder of this name wait for its rename
        as_ann("mkdir data; alluxio version")
        as_ann("alluxio up data --mount lake --cache-size 1GB --write-type ASYNC_THROUGH --systemd")
        as_ann("systemctl --user is-active alluxio; mkdir lake/_temporary")
        for name in ("first", "second"):
            as_ann(f"echo {name} | tee lake/_temporary/{name}")
            assert not (stored / name).exists()
            host.shut_down()
            assert name == "first" or (stored / name).exists()
            host.boot()
            until_it_prints(host, f"runuser -u ann cat /home/ann/lake/_temporary/{name}", name)  # without a login
            as_ann("systemctl --user start alluxio")  # waits for the end of the start
        as_ann("echo third | tee lake/_temporary/third; systemctl --user stop alluxio")
        assert sorted(file.read_text() for file in stored.iterdir()) == ["first\n", "second\n", "third\n"]
        assert as_ann("ls lake; systemctl --user show --value -p Result alluxio") == "success\n"
        until_it_prints(host, "pgrep -u ann -af pyalluxio", "")
        assert as_ann("systemctl --user start alluxio; cat lake/_temporary/third") == "third\n"
