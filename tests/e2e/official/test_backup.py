"""A namespace goes from an official master to ours and back to an official one, by nothing but backups."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping
from pathlib import Path

import pytest

import pyalluxio
from pyalluxio.master.backup.restore import SOURCE
from tests.peer import official
from tests.peer.shells import OfficialShells
from tests.support.configuration import MAX_AGE, ROOT_UFS
from tests.support.e2e import cluster
from tests.support.scale import rounds

pytestmark = [pytest.mark.e2e, pytest.mark.java]

FILES = rounds("PYALLUXIO_BACKUP_FILES", 300)
FILES_IN_DIRECTORY = 50
LOADED_AT_ONCE = 16
NO_SAFE_MODE = {"alluxio.master.worker.connect.wait.time": "0"}  # there are no workers to wait for
# At its first comparison with the storage 2.9.6 removes the permissions that a shared mount point gives to all, also
# after a backup of its own. Here the backup is compared.
AS_IT_IS = {**NO_SAFE_MODE, "alluxio.master.journal.sync.root.after.init.from.backup": "false"}
MOUNT_OPTIONS = ("--readonly", "--shared", "--option", "alluxio.underfs.s3.region=its value")
MOUNT_OPTIONS += ("--option", "s3a.secretKey=Zq7xKw")


def furnish(shells: OfficialShells, properties: Mapping[str, str], ufs: Path, other: Path) -> None:
    """Make files of all kinds: loaded from two storages, and only in Alluxio; with everything that can be set."""
    for number in range(FILES // 2):
        for storage in (ufs / "loaded", other):
            folder = storage / f"d{number // FILES_IN_DIRECTORY}"
            folder.mkdir(parents=True, exist_ok=True)
            (folder / f"f{number}").write_text("x" * (number % 7))
    (other / "with a blank").write_text("und straße")

    def run(*words: str) -> None:
        done = shells.fs(properties, *words)
        assert done.code == 0, done.text

    run("mount", *MOUNT_OPTIONS, "/mounted", str(other))
    asyncio.run(load(properties))
    with pyalluxio.FileSystem(properties=dict(properties)) as fs:
        for number in range(FILES // 10):
            path = f"/made/a/b/{number % 5}/f{number}"
            options = {"xattr": {"user.key": bytes([number % 256, 0, 255])}} if number % 2 else {"ttl_ms": 86_400_000}
            fs.create_file(path, write_type="MUST_CACHE", recursive=True, mode=0o600 + number % 8, **options).close()
    run("setfacl", "-m", "user:ann:rwx,group:staff:r-x", "/made/a/b/0/f0")
    run("setfacl", "-m", "default:user:ann:r-x", "/made/a/b/1")
    run("chmod", "-R", "750", "/made/a/b/2")
    run("chown", "nobody:nogroup", "/made/a/b/3")
    run("pin", "/made/a/b/4")
    run("pin", "/loaded/d0/f1")
    run("setTtl", "--action", "free", "/loaded/d0/f2", "86400000")
    run("setTtl", "/made/a/b/4", "864000000")
    done = shells.fsadmin(
        properties, "pathConf", "add", "--property", "alluxio.user.file.writetype.default=THROUGH", "/made"
    )
    assert done.code == 0, done.text


async def load(properties: Mapping[str, str]) -> None:
    """Let the master find the files of both storages; all in one call would be too long a one when there are many."""
    async with await pyalluxio.AsyncFileSystem.connect(properties=dict(properties)) as fs:
        free = asyncio.Semaphore(LOADED_AT_ONCE)

        async def look(folder: str) -> None:
            async with free:
                await fs.list_status(folder)

        folders = [status.path for top in ("/loaded", "/mounted") for status in await fs.list_status(top)]
        await asyncio.gather(*map(look, folders))


def told(shells: OfficialShells, properties: Mapping[str, str]) -> list[str]:
    """Return all data that an official client can read about the whole tree and the cluster."""
    lines = []
    for words in (
        ["ls", "-R", "/"],
        # Everything that the client knows of a file: pins, times to live, extended attributes, ACLs.
        *(["stat", path] for path in ("/made/a/b/*", "/made/a/b/*/*", "/loaded/d0/*", "/mounted")),
        ["getfacl", "/made/a/b/0/f0"],
        ["getfacl", "/made/a/b/1"],
        ["mount"],
    ):
        done = shells.fs(properties, *words)
        assert done.code == 0, done.text
        # What is free on the disk changes all the time.
        lines += [re.sub(r"capacity=\S+, used=\S+ ", "", line) for line in done.text.splitlines()]
    for words in (["pathConf", "list"], ["pathConf", "show", "/made"]):
        lines += shells.fsadmin(properties, *words).text.splitlines()
    with pyalluxio.FileSystem(properties=dict(properties)) as fs:
        lines += sorted(repr(info) for info in fs.list_status("/", recursive=True))
    return lines


def backup(shells: OfficialShells, properties: Mapping[str, str], folder: Path) -> Path:
    """Let the official shell take a backup; return the file."""
    done = shells.fsadmin(properties, "backup", str(folder), "--local", "--allow-leader")
    assert done.code == 0, done.text
    (file,) = folder.glob("*.gz")
    assert f"Backup URI         : file://{file}" in done.text
    assert re.search(r"Backup Entry Count : [1-9]", done.text)
    return file


def test_a_namespace_moves_by_backups_in_both_directions(shells: OfficialShells, tmp_path: Path) -> None:
    """No data may be missing after a move from an official cluster or back, or after the loss of all masters."""
    other = tmp_path / "other"
    with official.official_master(tmp_path / "first") as first:
        furnish(shells, first.properties, first.ufs, other)
        before = told(shells, first.properties)
        assert len(before) > 2 * FILES
        file = backup(shells, first.properties, tmp_path / "from_theirs")
    # The default age, instead of the tests' option for the root, which `mount` would show.
    properties = {ROOT_UFS: str(first.ufs), MAX_AGE: "60s", SOURCE: str(file), **NO_SAFE_MODE}
    with cluster.running(tmp_path / "ours", workers=0, master=properties) as ours:
        assert told(shells, ours.client) == before
        file = backup(shells, ours.client, tmp_path / "from_ours")
        verified = ours.alluxio("journal", "verify", file).stdout
        assert "is intact" in verified and "/mounted lacks s3a.secretKey" in verified
    with official.official_master(tmp_path / "second", first.ufs, {**AS_IT_IS, SOURCE: str(file)}) as second:
        assert told(shells, second.properties) == before
        assert shells.fs(second.properties, "updateMount", *MOUNT_OPTIONS, "/mounted").code == 0
