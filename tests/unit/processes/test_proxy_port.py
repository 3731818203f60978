"""The port of a cache's endpoint stays reserved until `alluxio down`."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest

from pyalluxio.conf import up_cluster
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.proxy import proxy
from pyalluxio.processes.proxy_address import PORT
from tests.support.configuration import conf_of


@pytest.mark.parametrize(
    ("folder", "port", "given", "is_refused"),
    [
        ("", "39999", {}, True),
        ("", "39999", {PORT: "39999"}, False),
        ("", "9000", {}, False),
        ("deleted", "39999", {}, False),
    ],
)
def test_a_proxy_does_not_take_the_port_of_a_crashed_cache(
    folder: str, port: str, given: dict[str, str], is_refused: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a power cut, a job's PUT for its cache would be stored in a trial cluster."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(proxy, "_listen", mock.Mock(side_effect=ConfigurationError("It would listen.")))
    file = Path(up_cluster.file_in(f"{tmp_path}/pyalluxio"))
    file.parent.mkdir()
    file.write_text(up_cluster.Announcement(str(tmp_path / folder), {PORT: port}).text())
    with pytest.raises(ConfigurationError, match="belongs to your cache" if is_refused else "It would listen"):
        proxy.run(conf_of({"alluxio.master.hostname": "localhost", **given}, role="proxy"))
