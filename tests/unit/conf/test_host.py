"""The facts about the machine: wrong ones lead to workers that the kernel kills, or that cannot be reached."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from pyalluxio.conf import Machine, addresses
from pyalluxio.conf.control_groups import limits_bytes, limits_cpus
from pyalluxio.conf.host import process_user
from tests.support.configuration import conf_of
from tests.support.e2e import own_mounts


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        pytest.param("0::/", {"memory.max": "100\n"}, [100], id="version 2, inside a container"),
        pytest.param("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": "7"}, [7], id="version 2, limit further up"),
        pytest.param("0::/a", {"a/memory.max": "max"}, [], id="version 2, no limit"),
        pytest.param(
            "9:name=systemd:/x\n4:cpu,memory:/a", {"memory/a/memory.limit_in_bytes": "5"}, [5], id="version 1"
        ),
        pytest.param("4:memory:/gone", {"memory/memory.limit_in_bytes": "6"}, [6], id="version 1, path of the host"),
        pytest.param("0::/../other", {"memory.max": "3"}, [3], id="a group outside of ours"),
        pytest.param("", {}, [], id="no control groups"),
    ],
)
def test_memory_limits_of_control_groups(
    tmp_path: Path, membership: str, files: dict[str, str], expected: list[int]
) -> None:
    """systemd limits a service in a group deep below the root; a container shows its limit at the root."""
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert limits_bytes(membership, tmp_path) == expected


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        pytest.param("0::/a/b", {"a/b/cpu.max": "max 100000", "a/cpu.max": "150000 100000"}, [2], id="version 2"),
        pytest.param("3:cpu,cpuacct:/", {"cpu/cpu.cfs_quota_us": "50", "cpu/cpu.cfs_period_us": "100"}, [1], id="1"),
        pytest.param("3:cpu:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100"}, [], id="no limit"),
    ],
)
def test_processor_limits_of_control_groups(
    tmp_path: Path, membership: str, files: dict[str, str], expected: list[int]
) -> None:
    """A container with the time of one core sees all cores of its host, and would start a process for each."""
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert limits_cpus(membership, tmp_path) == expected


def test_address_instead_of_name_when_asked_for() -> None:
    """In networks without name service, nodes must call themselves by address."""
    facts = {"host_name": "box", "ip_address": "192.0.2.7"}
    assert addresses.own_host(conf_of(**facts)) == "box"
    by_address = conf_of({"alluxio.network.ip.address.used": "true"}, **facts)
    assert addresses.own_host(by_address) == "192.0.2.7"
    assert addresses.own_host(by_address.with_overrides({"alluxio.master.hostname": "m1"})) == "m1"


def test_the_real_machine_answers() -> None:
    """The probes run on every platform that the tests run on; a crash in one would stop every worker."""
    machine = Machine()
    assert machine.cpus >= 1
    assert machine.memory_bytes > 1 << 20
    assert machine.host_name
    assert machine.is_local("127.0.0.1")
    assert not machine.is_local("198.51.100.7")  # an address of the documentation range
    assert machine.same_host("localhost", "LOCALHOST")
    assert machine.room_bytes("/no/such/folder/yet") > 0


def test_an_id_without_a_name_is_a_user_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """Containers are often run under an id that no list of users has: masters must start there as anywhere."""
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME", "HOME"):
        monkeypatch.delenv(name, raising=False)
    for name in ("getuid", "geteuid"):
        monkeypatch.setattr(os, name, lambda: 3_999_999)
    machine = Machine()
    assert (process_user(), machine.user_name, machine.user_home) == ("3999999", "3999999", "/")


def test_room_does_not_shrink_when_blocks_fill_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A quota computed from what is free would be smaller after each restart, and blocks would be evicted."""
    figures = SimpleNamespace(f_bavail=5, f_frsize=1 << 20)
    monkeypatch.setattr("os.statvfs", lambda path: figures)
    assert Machine().room_bytes(str(tmp_path)) == 5 << 20
    (tmp_path / "worker").mkdir()
    (tmp_path / "worker" / "block").write_bytes(b"x" * (3 << 20))
    figures.f_bavail = 2
    assert Machine().room_bytes(str(tmp_path)) == 5 << 20
    assert Machine().room_bytes(str(tmp_path / "not" / "yet")) == 2 << 20, "what others hold is not ours"


@own_mounts.needs_mounts
@pytest.mark.skipif(shutil.which("ip") is None, reason="not installed: ip")
@pytest.mark.parametrize("may_bind_any", [0, 1])
def test_only_assigned_addresses_are_local(may_bind_any: int) -> None:
    """Beside keepalived, a clone would start as its original, and two machines would act as one host."""
    own = ["127.0.0.2", "192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"]
    others = ["192.0.2.3", "198.51.100.7", "2001:db8::3"]
    program = (
        "import sys; from pyalluxio.conf import Machine; machine = Machine(local_addresses=frozenset())\n"
        "print(*filter(machine.has_interface_for, sys.argv[1:]))\n"
        "print(*filter(machine.is_local, sys.argv[1:]))"
    )
    script = f"""
        ip link add one type veth peer name two; for link in lo one two; do ip link set $link up; done
        for n in 1 2; do ip address add 192.0.2.$n/24 dev one; ip address add 2001:db8::$n/64 dev one nodad; done
        ip route add default via 192.0.2.254
        for family in ipv4 ipv6; do echo {may_bind_any} > /proc/sys/net/$family/ip_nonlocal_bind; done
        exec "$@"
    """
    command = [*own_mounts.UNSHARE, "--net", "sh", "-ec", script, "sh", sys.executable, "-c", program, *own, *others]
    printed = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout
    assert [line.split() for line in printed.splitlines()] == [own, own]
