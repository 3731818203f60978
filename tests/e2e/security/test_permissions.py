"""What an ordinary user may read and mount, through each kind of client."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from pyalluxio.cli.main import run as run_program
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError, OutOfRange
from pyalluxio.fsspec import AlluxioFileSystem
from pyalluxio.wire.blocks.read_frames import CHECKS
from pyalluxio.wire.links.read_link import ReadLink
from tests.peer import official
from tests.support.e2e.cluster import Cluster, running
from tests.support.e2e.owning import read_owned
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

PRIVATE, PUBLIC = "/open/private", "/open/public"
USER = "alluxio.security.login.username"


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("cluster")) as cluster:
        with cluster.file_system() as files:
            files.create_directory("/open")
            files.set_attribute("/open", mode=0o777)
            files.write_bytes(PRIVATE, b"a secret", mode=0o600)
            files.write_bytes(PUBLIC, b"news", mode=0o644)
        yield cluster


def test_python_reads_only_what_its_user_may(served: Cluster) -> None:
    with served.file_system(security_login_username="nobody") as files:
        assert files.read_bytes(PUBLIC) == b"news"
        with pytest.raises(PermissionError):
            files.read_bytes(PRIVATE)
        with pytest.raises(PermissionError):
            files.open_file(PRIVATE, status=files.get_status(PRIVATE))
        with pytest.raises(PermissionError):
            files.copy(PRIVATE, "/open/copy")
        assert not files.exists("/open/copy")


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_the_storage_grants_a_group_nothing_that_the_mask_withholds(served: Cluster, write_type: str) -> None:
    """It gets only a mode, which decides for its local users, and when the file is loaded again."""
    with served.file_system() as files:
        files.create_directory(f"/{write_type}")
        files.set_acl(f"/{write_type}", "MODIFY", ["default:group::rwx", "default:user:ann:rwx"])
        files.write_bytes(f"/{write_type}/f", b"a secret", mode=0o640, write_type=write_type)
        files.persist(f"/{write_type}/f", wait_s=60)
    assert (served.ufs / write_type / "f").stat().st_mode & 0o777 == 0o640


def test_an_open_file_stays_readable_when_its_mode_changes(served: Cluster) -> None:
    """A reader asks the master again whenever a block has moved."""

    async def read() -> bytes:
        properties = {**served.client, USER: "nobody"}
        async with await AsyncFileSystem.connect(properties=properties) as files:
            await files.write_bytes("/open/own", b"own")
            async with await files.open_file("/open/own") as file:
                await files.set_attribute("/open/own", mode=0o200)
                await file._sources._refresh()
                data = await file.read()
            await files.delete("/open/own")
            return data

    assert asyncio.run(read()) == b"own"


@pytest.mark.parametrize("owner", ["ann", "nobody"])
def test_a_reader_follows_only_to_a_file_that_it_may_open(served: Cluster, owner: str) -> None:
    """A reader that had returned nothing yet continued with whichever file had taken its path."""
    path, private = f"/replaced-for-{owner}", b"private " * 200_000
    spec = AlluxioFileSystem(properties={**served.client, USER: "nobody"})
    with served.file_system() as files, served.file_system(security_login_username="nobody") as other:
        files.write_bytes(path, bytes(len(private)), mode=0o644, write_type="THROUGH")
        with other.open(path) as plain, other.open_file(path) as positioned, spec.open(path) as of_fsspec:
            files.delete(path)
            files.write_bytes(path, private, mode=0o600, write_type="MUST_CACHE")
            files.set_attribute(path, owner=owner)
            for read in (plain.read, of_fsspec.read, lambda: positioned.pread(0, len(private))):
                if owner == "nobody":
                    assert read() == private
                else:
                    with pytest.raises(OutOfRange, match="was replaced"):
                        read()


def test_pandas_gets_the_refusal(served: Cluster) -> None:
    """It repeats a refused open with `anon=True`, and the program saw only an error about that option."""
    pandas, options = pytest.importorskip("pandas"), {**served.client, USER: "nobody"}
    with pytest.raises(PermissionError, match="nobody"):
        pandas.read_csv(f"alluxio://{PRIVATE}", storage_options=options)
    with pytest.raises(PermissionError, match="nobody"):
        pandas.DataFrame({"a": [1]}).to_csv("alluxio:///new.csv", storage_options=options)


def test_fsspec_checks_a_file_that_it_has_just_listed(served: Cluster) -> None:
    """It opens small cached files from a listing without asking the master."""
    files = AlluxioFileSystem(properties={**served.client, USER: "nobody"}, skip_instance_cache=True)
    assert len(files.ls("/open")) == 2
    assert files.cat_file(PUBLIC) == b"news"
    with pytest.raises(PermissionError):
        files.cat_file(PRIVATE)


@pytest.mark.parametrize("words", ["cat {}", "head {}", "tail {}", "checksum {}", "cp {} /open/c", "copyToLocal {} c"])
def test_commands_read_only_what_their_user_may(
    served: Cluster, words: str, capfd: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    options = [f"-D{name}={value}" for name, value in {**served.client, USER: "nobody"}.items()]
    code = run_program(["fs", *options, *words.format(PRIVATE).split()])
    printed = "".join(capfd.readouterr())
    assert (code != 0, "Permission denied" in printed, "a secret" in printed) == (True, True, False), printed
    assert list(tmp_path.iterdir()) == []


@pytest.mark.java
def test_the_official_shell_reads_only_what_its_user_may(served: Cluster, tmp_path: Path) -> None:
    other = {**served.client, USER: "nobody"}
    code, text = official.outcome(tmp_path, other, official.SHELL, "cat", PRIVATE)
    assert (code != 0, "Permission denied" in text, "a secret" in text) == (True, True, False), text
    code, text = official.outcome(tmp_path, other, official.SHELL, "cat", PUBLIC)
    assert (code, "news" in text) == (0, True), text


def test_an_ordinary_user_cannot_mount_a_folder_of_the_servers(served: Cluster, tmp_path: Path) -> None:
    with served.file_system(security_login_username="nobody") as files:
        with pytest.raises(AlluxioError, match="user=nobody is not a superuser"):
            files.mount("/open/host", str(tmp_path))
        assert not files.exists("/open/host")


def test_a_worker_does_not_show_which_objects_it_owns(served: Cluster, s3: S3Server) -> None:
    """It declined a missing name at once, and an existing one only after a frame that announces a wait."""
    s3.put(bucket := s3.new_bucket(), "plans", b"a secret")
    with served.file_system() as root, served.file_system(security_login_username="nobody") as stranger:
        root.mount("/closed", f"s3://{bucket}/", properties=s3.options)
        root._run(read_owned(root._core, "/closed/plans"))

        def frame_count(path: str) -> int:
            with mock.patch.object(ReadLink, "next_frame", autospec=True, side_effect=ReadLink.next_frame) as frames:
                assert stranger._run(stranger._core.context.hits.look_up(path, CHECKS)) is None
            return frames.call_count

        wait_until(lambda: frame_count("/closed/plans") == frame_count("/closed/missing") == 1)
        with pytest.raises(PermissionError):
            stranger.read_bytes("/closed/plans")
        root.unmount("/closed")


def test_new_settings_of_the_masters_reach_owned_objects(tmp_path: Path, s3: S3Server) -> None:
    """A worker that keeps running would go on with the old mode, or past the audit log."""
    mode, bucket = "alluxio.underfs.s3.default.mode", s3.new_bucket()
    for name in ("read", "new"):
        s3.put(bucket, name, b"a secret")
    with (
        running(tmp_path, master={mode: "0755"}) as cluster,
        cluster.file_system() as root,
        cluster.file_system(security_login_username="nobody") as user,
    ):

        def restart(name: str, value: str) -> None:
            assert cluster.master.stop() == 0
            cluster.master.properties[name] = value
            cluster.master.start()

        root.mount("/b", f"s3://{bucket}/", properties=s3.options | {"alluxio.underfs.s3.inherit.acl": "false"})
        before = user._run(read_owned(user._core, "/b/read"))

        restart(mode, "0700")
        wait_until(lambda: root._run(read_owned(root._core, "/b/read")).mode == 0o700)
        assert root._run(read_owned(root._core, "/b/read")).file_id == before.file_id
        assert user._run(user._core.context.hits.look_up("/b/read", CHECKS)) is None
        with pytest.raises(PermissionError):
            user.read_bytes("/b/new")

        restart("alluxio.master.audit.logging.enabled", "true")
        wait_until(root.workers)
        audit = cluster.master.logs / "master_audit.log"
        wait_until(lambda: root.read_bytes("/b/read") and audit.exists() and "src=/b/read" in audit.read_text())
