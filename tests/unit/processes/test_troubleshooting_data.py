"""What leaves a host for a ticket: the lines that are wanted, and no credential."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.conf import Configuration
from pyalluxio.processes.troubleshooting_data import Wanted, collect
from tests.support.configuration import conf_of

SECRET = "hunter2-and-more"
LINES = """\
2026-01-31 11:59:59,999 INFO  pyalluxio.master - early
2026-01-31 12:00:00,000 ERROR pyalluxio.master - the key is hunter2-and-more
Traceback (most recent call last):
2026-01-31 12:00:05,000 INFO  pyalluxio.master - late
"""


@pytest.fixture
def conf(tmp_path: Path) -> Configuration:
    (tmp_path / "user").mkdir()
    for name in ("master.log", "master.log.1", "master.out", "user/shell.log", "core.1234"):
        (tmp_path / name).write_text(LINES)
    properties = {"alluxio.logs.dir": str(tmp_path), "s3a.secretKey": SECRET, "alluxio.work.dir": str(tmp_path)}
    return conf_of(properties, role="master")


async def collected(conf: Configuration, wanted: Wanted) -> dict[str, str]:
    found: dict[str, bytes] = {}
    async for name, data in collect(conf, wanted, None):
        found[name] = found.get(name, b"") + data
    return {name: data.decode() for name, data in found.items()}


async def test_no_credential_leaves(conf: Configuration, monkeypatch: pytest.MonkeyPatch) -> None:
    """An archive is sent to people outside."""
    monkeypatch.setenv("ALLUXIO_MASTER_JAVA_OPTS", f"-Ds3a.secretKey={SECRET} -Dother={SECRET}")
    found = await collected(conf, Wanted())
    assert set(found) == {
        "configuration.txt",
        "environment.txt",
        *(f"logs/{name}" for name in ("master.log", "master.log.1", "master.out", "user/shell.log")),
    }
    assert not [name for name, text in found.items() if SECRET in text]
    assert "s3a.secretKey=******" in found["configuration.txt"]
    assert "the key is ******" in found["logs/master.log"]


async def test_no_option_or_password_leaves(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Their names do not look like credentials."""
    properties = {
        "alluxio.master.mount.table.root.option.fs.s3a.encryption.key": SECRET,
        "fs.gs.auth.service.account.private.key": SECRET,
        "alluxio.underfs.s3.proxy.host": "ann:other-one@proxy",
    }
    monkeypatch.setenv("ALLUXIO_JAVA_OPTS", "'-Dalluxio.master.mount.table.root.option.pin=1 other-one'")
    monkeypatch.setenv("ALLUXIO_UNDERFS_S3_PROXY_HOST", "ann:other-one@proxy")
    (tmp_path / "master.out").write_text("A library cannot reach http://ann:other-one@s3:9000/b\n")
    found = await collected(conf_of({"alluxio.logs.dir": str(tmp_path), **properties}, role="master"), Wanted())
    assert not [name for name, text in found.items() if SECRET in text or "other-one" in text]
    assert "http://******@s3:9000/b" in found["logs/master.out"]


@pytest.mark.parametrize(
    ("wanted", "files", "words"),
    [
        (Wanted(["log"], since="2026-01-31 12:00:00", until="2026-01-31 12:00:04"), 4, ("the key", "Traceback")),
        (Wanted(["log"], included_logs=["master.log"]), 2, ("early", "late")),
        (Wanted(["log"], excluded_logs=["master", "user"]), 0, ()),
        (Wanted(["log"], excluded_logs=["master", "user"], additional_logs=["core"]), 1, ("early", "late")),
        (Wanted(["log"], since="2027-01-01 00:00:00"), 0, ()),
    ],
    ids=["between", "included", "excluded", "additional", "nothing new"],
)
async def test_only_what_is_wanted(conf: Configuration, wanted: Wanted, files: int, words: tuple[str, ...]) -> None:
    """Logs of a busy week are too much for a ticket about ten minutes."""
    found = await collected(conf, wanted)
    assert len(found) == files
    for text in found.values():
        assert all(word in text for word in words)
        assert ("early" in text) == ("early" in words)
