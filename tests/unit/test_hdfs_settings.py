"""Where an HDFS mount finds Hadoop's configuration."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs.hdfs.settings import FILES, open_hdfs
from tests.support.configuration import conf_of


def test_a_mount_reads_the_files_that_its_option_names(tmp_path: Path) -> None:
    """Otherwise it would silently use the settings of another HDFS cluster."""
    pytest.importorskip("hdfs_native")
    with pytest.raises(ConfigurationError, match=r"Cannot read .*/missing\.xml"):
        open_hdfs("hdfs://namenode/data", {FILES: str(tmp_path / "missing.xml")}, conf_of(role="master"))
