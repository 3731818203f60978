"""The copy of a process's log on standard output."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from pyalluxio.obs import log
from pyalluxio.obs.standard_output import VARIABLE, copy_log_if_wanted


@pytest.mark.parametrize(("value", "is_copied"), [("1", True), ("0", False)])
def test_the_copy_is_the_same_as_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], value: str, is_copied: bool
) -> None:
    """More people can read a container's log than its files, so secrets have to be masked there, too."""
    monkeypatch.setenv(VARIABLE, value)
    file = log.to_file(tmp_path, "master", secrets=["hunter2"])
    copy_log_if_wanted()
    copy_log_if_wanted()
    logging.getLogger("pyalluxio.test").info("The key is hunter2")
    assert file.read_text().endswith("The key is ******\n")
    assert capsys.readouterr().out == (file.read_text() if is_copied else "")
