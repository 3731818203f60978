"""Whether `init validate` knows the hosts on which a logout deletes a worker's blocks."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.processes import blocks_after_logout
from pyalluxio.processes.validation import this_host
from pyalluxio.processes.validation.plan import Finding, Member, Plan
from tests.support.configuration import conf_of

FOLDER = "/dev/shm/alluxio-1000"


def host(root: Path, *, linger: str = "", **files: str) -> Path:
    """Make the files of a host that systemd runs; a name stands for `etc/systemd/logind.conf` and its drop-ins."""
    (root / "run/systemd/system").mkdir(parents=True)
    for name, text in files.items():
        file = root / "etc/systemd" / {"main": "logind.conf"}.get(name, f"logind.conf.d/{name}.conf")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"[Login]\n{text}\n")
    if linger:
        (root / "var/lib/systemd/linger").mkdir(parents=True)
        (root / "var/lib/systemd/linger" / linger).touch()
    return root


def warning(root: Path, user_id: int = 1000, folder: str = FOLDER) -> str:
    conf = conf_of(
        {"alluxio.worker.ramdisk.size": "1GB"}, role="worker", memory_folder=folder, user_id=user_id, user_name="ann"
    )
    return blocks_after_logout.warning(conf, root)


def test_a_regular_user_is_warned_and_reported_the_fix(tmp_path: Path) -> None:
    """One `ssh` to the host, and the blocks of the worker that ran there were gone."""
    text = warning(host(tmp_path))
    assert f"delete the blocks in {FOLDER}/alluxioworker when ann logs out" in text
    assert "`loginctl enable-linger`" in text


@pytest.mark.parametrize(
    ("files", "is_warned"),
    [
        pytest.param({"main": "#RemoveIPC=yes"}, True, id="the default is in a comment"),
        pytest.param({"main": "#RemoveIPC=no"}, False, id="another default"),
        pytest.param({"main": "RemoveIPC=no"}, False, id="switched off"),
        pytest.param({"main": "RemoveIPC=no", "b": "RemoveIPC=yes"}, True, id="a drop-in counts more"),
        pytest.param({"main": "", "a": "RemoveIPC=yes", "b": "RemoveIPC = off"}, False, id="the last drop-in counts"),
        pytest.param({"linger": "ann"}, False, id="may linger"),
        pytest.param({"linger": "bob"}, True, id="another user may linger"),
    ],
)
def test_settings_of_logind(tmp_path: Path, files: dict[str, str], is_warned: bool) -> None:
    assert bool(warning(host(tmp_path, **files))) is is_warned


def test_who_need_not_be_warned(tmp_path: Path) -> None:
    root = host(tmp_path / "systemd")
    assert warning(root, user_id=999) == "", "a system user"
    assert warning(root, folder="/mnt/ramdisk") == ""
    assert warning(tmp_path / "another init") == ""
    (root / "etc").mkdir()
    (root / "etc/login.defs").write_text("UID_MIN 2000\nSYS_UID_MAX\t1999\n")
    assert warning(root) == "", "this host has more system users"


def test_the_systemd_unit_protects_the_blocks_of_its_user() -> None:
    """Whoever installs the unit as it is has no reason to run `init validate`."""
    lines = (Path(__file__).parents[3] / "deploy/systemd/alluxio-worker.service").read_text().splitlines()
    (user,) = [line.removeprefix("User=") for line in lines if line.startswith("User=")]
    (before,) = [line for line in lines if line.startswith("ExecStartPre=")]
    assert before.startswith("ExecStartPre=+"), "only root may do it for another user"
    assert before.endswith(f"loginctl enable-linger {user}'")


def test_init_validate_reports_it_as_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = warning(host(tmp_path))
    monkeypatch.setattr(blocks_after_logout, "warning", lambda conf: text)
    conf = conf_of({"alluxio.home": str(tmp_path)}, role="worker", memory_folder=str(tmp_path / "blocks"))
    plan = Plan(0, (Member("h1", ("worker",)),), (), "", ("folders",))
    assert Finding("folders", text, is_error=False) in this_host.examine(lambda role: conf, plan)
