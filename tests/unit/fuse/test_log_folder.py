"""Where a mount writes its log."""

from __future__ import annotations

import pwd
from pathlib import Path

import pytest

from pyalluxio.cli.fuse import _log_folder
from pyalluxio.errors import FailedPrecondition


def test_a_user_without_a_home_gets_the_named_folder_or_advice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Containers often run with an id that has no account."""
    monkeypatch.delenv("HOME", raising=False)
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.setattr(pwd, "getpwuid", {}.__getitem__)
    assert _log_folder(str(tmp_path), may_choose=True) == tmp_path.resolve()
    (tmp_path / "file").touch()
    with pytest.raises(FailedPrecondition, match="-o log=FOLDER"):
        _log_folder(str(tmp_path / "file"), may_choose=True)
