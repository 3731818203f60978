"""docs/operate/security.md: its commands make certificates that work, and its properties exist."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from pyalluxio.conf import TABLE
from pyalluxio.wire.auth.tls import CA, CERTIFICATE, ENABLED, KEY, Tls, complaint
from tests.support.configuration import conf_of

PAGE = (Path(__file__).parents[2] / "docs/operate/security.md").read_text()


def test_the_commands_make_certificates_that_work(tmp_path: Path) -> None:
    """Users copy the openssl commands of the page as they are."""
    (commands,) = re.findall(r"^```sh\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    done = subprocess.run(["sh", "-e", "-c", commands], cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    for host in ("host1", "host2", "host3", "worker1"):
        files = {CA: "ca.pem", CERTIFICATE: f"{host}.pem", KEY: f"{host}.key"}
        conf = conf_of({ENABLED: "true"} | {key: str(tmp_path / file) for key, file in files.items()})
        assert Tls.of_server(conf, host) is not None
    person = Tls(*(str(tmp_path / file) for file in ("ca.pem", "alice.pem", "alice.key")))
    assert complaint(person) is None
    assert (tmp_path / "ca.key").stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("name", sorted(set(re.findall(r"\balluxio(?!\.shaded)(?:\.[a-z]+)+\b(?!\.\*)", PAGE))))
def test_the_properties_exist(name: str) -> None:
    assert TABLE.find(name) is not None or any(each.startswith(f"{name}.") for each in TABLE.names)
