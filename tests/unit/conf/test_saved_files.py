"""Every text file that users write, as editors and shells save it."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

import bcrypt
import pytest

from pyalluxio.cli import name_lists
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.hosts import host_files
from pyalluxio.proxy.access_keys import AccessKeys, Key
from pyalluxio.web.auth.accounts import Accounts
from tests.support.configuration import conf_of

WAYS: dict[str, Callable[[str], bytes]] = {
    "with a mark": lambda text: text.encode("utf-8-sig"),
    "by PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "a comment in Latin-1": lambda text: "# Zugänge für alle\n".encode("latin-1") + text.encode(),
    "carriage returns": lambda text: text.replace("\n", "\r").encode(),
    "two files joined": lambda text: b"".join(line.encode("utf-8-sig") for line in text.splitlines(keepends=True)),
}
Save = Callable[[str], Path]


@pytest.fixture(params=WAYS)
def save(request: pytest.FixtureRequest, tmp_path: Path) -> Save:
    def saved(text: str) -> Path:
        (tmp_path / "workers").write_bytes(WAYS[request.param](text))
        return tmp_path / "workers"

    return saved


def test_the_password_file(save: Save) -> None:
    """Its first user, or all of them, would be locked out."""
    hashed = bcrypt.hashpw(b"secret", bcrypt.gensalt(4)).decode()
    accounts = Accounts(save(f"ann:{hashed}\njürgen:{hashed}\n"))
    assert accounts.check("ann", "secret") and accounts.check("jürgen", "secret") and not accounts.check("ann", "other")


def test_the_file_of_keys(save: Save) -> None:
    keys = AccessKeys(str(save("ONE secret-one ann\nTWO secret-two jürgen\n")), time.monotonic)
    assert (keys.get("ONE"), keys.get("TWO")) == (Key("secret-one", "ann"), Key("secret-two", "jürgen"))


def test_lists_of_hosts_and_paths(save: Save, tmp_path: Path) -> None:
    assert name_lists.of_file(save("/a b\n/café\n")) == ["/a b", "/café"]
    save("localhost\n192.0.2.1\n")
    hosts = host_files.read(conf_of({"alluxio.conf.dir": str(tmp_path)}), "workers")
    assert [host.name for host in hosts] == ["localhost", "192.0.2.1"]


@pytest.mark.parametrize(("mode", "warns"), [(0o600, False), (0o640, False), (0o644, True), (0o602, True)])
def test_a_file_of_keys_that_is_open_to_all_gets_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, mode: int, warns: bool
) -> None:
    """Any user of the host could act as any user of the cluster."""
    file = tmp_path / "keys"
    file.write_text("ONE secret-one ann\n")
    file.chmod(mode)
    assert len(AccessKeys(str(file), time.monotonic)) == 1
    assert (f"{file} has the mode {mode:04o}" in caplog.text) is warns


def test_a_line_of_the_password_file_is_never_logged(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "passwords").write_text("ann my-password\n")
    assert Accounts(tmp_path / "passwords").check("ann", "my-password") is None
    assert "line 1" in caplog.text and "my-password" not in caplog.text


def test_an_endless_file_is_refused() -> None:
    with pytest.raises(ConfigurationError, match="more than"):
        AccessKeys("/dev/zero", time.monotonic)
