"""Where a mount writes its log."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

import pytest

from pyalluxio.cli.fuse import _configured_logs, _log_folder
from pyalluxio.errors import FailedPrecondition
from tests.support.configuration import conf_of


def test_a_user_without_a_home_gets_the_named_folder_or_advice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Containers often run with an id that has no account."""
    monkeypatch.delenv("HOME", raising=False)
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.setattr(pwd, "getpwuid", {}.__getitem__)
    assert _log_folder(str(tmp_path), may_choose=True) == tmp_path.resolve()
    (tmp_path / "file").touch()
    with pytest.raises(FailedPrecondition, match="-o log=FOLDER"):
        _log_folder(str(tmp_path / "file"), may_choose=True)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_leaves_the_folder_to_the_owner_of_the_installation(tmp_path: Path) -> None:
    """systemd starts the mount beside the servers, which could not write their logs if the mount came first."""
    os.chown(tmp_path, 54321, 54322)
    made = _log_folder(str(tmp_path / "logs"), may_choose=False).stat()
    assert (made.st_uid, made.st_gid) == (54321, 54322)


def test_after_pip_install_the_log_is_in_the_users_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Root could create /opt/alluxio, where nothing is installed."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with monkeypatch.context() as without_installation:
        without_installation.setattr(Path, "is_dir", lambda _: False)
        assert _configured_logs(conf_of()) is None
        assert _configured_logs(conf_of({"alluxio.home": "/srv/cache"})) == "/srv/cache/logs"
    assert _log_folder(None, may_choose=True) == tmp_path.resolve() / "pyalluxio"
