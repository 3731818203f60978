"""The folder in shared memory that a worker takes by itself must be its own."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local.local_process import LocalProcess
from pyalluxio.processes.setup import format as formatting
from pyalluxio.processes.setup.memory_folder import KEY, refuse_foreign
from tests.support.configuration import conf_of


def conf(folder: Path, user_id: int, **properties: str) -> Configuration:
    return conf_of(properties, role="worker", memory_folder=str(folder), user_id=user_id)


def test_own_folder_is_taken_and_a_missing_one_is_made_later(tmp_path: Path) -> None:
    refuse_foreign(conf(tmp_path / "missing", os.geteuid()))
    refuse_foreign(conf(tmp_path, os.geteuid()))
    assert not (tmp_path / "missing").exists()


def test_somebody_elses_folder_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """All users may create folders in shared memory, and can guess the name that this user's worker would take."""
    monkeypatch.setattr("pyalluxio.processes.setup.memory_folder.ROOT_ID", -1)
    foreign = conf(tmp_path, os.geteuid() + 1)
    with pytest.raises(
        ConfigurationError, match=rf"{tmp_path} was created by another user \(id {os.geteuid()}\).*{KEY}"
    ):
        refuse_foreign(foreign)
    process = LocalProcess("worker", "worker", run=tmp_path / "run", logs=tmp_path / "logs")
    with pytest.raises(ConfigurationError, match="another user"):
        formatting.format_worker(foreign, process)
    assert list(tmp_path.iterdir()) == []


def test_link_is_refused(tmp_path: Path) -> None:
    """It would lead the worker's files to wherever its maker wants them."""
    link = tmp_path / "link"
    link.symlink_to(tmp_path)
    with pytest.raises(ConfigurationError, match="a file or a link"):
        refuse_foreign(conf(link, os.geteuid()))


def test_folder_that_was_chosen_is_the_choosers_business(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("pyalluxio.processes.setup.memory_folder.ROOT_ID", -1)
    refuse_foreign(conf(tmp_path, os.geteuid() + 1, **{KEY: "/data/blocks"}))
    with pytest.raises(ConfigurationError, match="another user"):  # only the choice makes the difference
        refuse_foreign(conf(tmp_path, os.geteuid() + 1))
