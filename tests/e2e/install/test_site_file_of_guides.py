"""People bring the site files that they have, put together from guides of many years: these start a cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.e2e.local_cluster import alluxio, stopped_at_the_end
from tests.support.ports import free_port

pytestmark = [pytest.mark.e2e, pytest.mark.full]

PROPERTIES = Path(__file__).parents[1] / "data" / "of-guides.properties"


def test_a_site_file_of_guides_starts_a_cluster_with_warnings_only(tmp_path: Path) -> None:
    """Refused for one old property after the other, people go back to what they had."""
    journal = free_port()
    own = {
        "alluxio.master.hostname": "localhost",
        "alluxio.master.embedded.journal.addresses": f"localhost:{journal}",
        "alluxio.master.embedded.journal.port": str(journal),
        "alluxio.master.rpc.port": str(free_port()),
        "alluxio.master.web.port": str(free_port()),
        "alluxio.worker.rpc.port": str(free_port()),
        "alluxio.worker.web.port": str(free_port()),
        "alluxio.underfs.address": str(tmp_path / "storage"),
        "alluxio.worker.tieredstore.level0.dirs.path": str(tmp_path / "mem"),
        "alluxio.worker.tieredstore.level1.dirs.path": f"{tmp_path}/disk1,{tmp_path}/disk2",
    }
    (tmp_path / "storage").mkdir()
    (tmp_path / "conf").mkdir()
    site = tmp_path / "conf" / "alluxio-site.properties"
    site.write_text(PROPERTIES.read_text() + "".join(f"{name}={value}\n" for name, value in own.items()))
    home = {"ALLUXIO_HOME": str(tmp_path), "HOME": str(tmp_path)}
    with stopped_at_the_end(tmp_path):
        assert alluxio("init", "format", "--yes", **home).returncode == 0
        started = alluxio("process", "start", "local", **home)
        assert started.returncode == 0, started.stderr
        warnings = [line for line in started.stderr.splitlines() if line.startswith("Warning: ")]
        assert len(warnings) == len(set(warnings)) > 20
        assert any("alluxio.worker.file.buffer.size no longer exists" in warning for warning in warnings)
        copied = alluxio("fs", "copyFromLocal", site, "/", **home)
        assert (copied.returncode, copied.stderr) == (0, "")
        assert alluxio("fs", "cat", f"/{site.name}", **home).stdout == site.read_text()
        assert alluxio("process", "stop", "local", **home).returncode == 0
