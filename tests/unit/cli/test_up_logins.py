"""The servers of `alluxio up` use the login of the shell in which it ran."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pyalluxio.processes.up import environment
from tests.support.storage.environment import storage_environment


@pytest.mark.parametrize("variable", ["CLOUDSDK_CONFIG", "BOTO_CONFIG", "AWS_CREDENTIAL_FILE"])
def test_the_place_of_a_login_reaches_the_servers(variable: str, tmp_path: Path) -> None:
    """In their working directory they would find nothing, and use the machine's account; or they would keep the old."""
    with storage_environment(tmp_path):
        before = environment.digest("salt")
        os.environ[variable] = "team"
        assert environment.digest("salt") != before
        environment.prepare_for_servers()
        assert os.environ[variable] == str(Path.cwd() / "team")


def test_a_new_login_in_the_folder_of_gcloud_is_noticed(tmp_path: Path) -> None:
    """The servers would keep the old account's token for an hour."""
    with storage_environment(tmp_path):
        os.environ["CLOUDSDK_CONFIG"] = str(tmp_path)
        before = environment.digest("salt")
        (tmp_path / "application_default_credentials.json").write_text("{}")
        assert environment.digest("salt") != before
