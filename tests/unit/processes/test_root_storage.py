"""The root under storage at the start of a master: a bucket that cannot be used."""

from __future__ import annotations

import logging
import socket
from collections.abc import Iterator, Mapping
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.processes.master import root_storage
from pyalluxio.processes.master.root_storage import check_root_storage
from pyalluxio.ufs.registry import open as open_ufs
from tests.support.configuration import conf_of
from tests.support.storage.s3_server import S3Server

ROOT = "alluxio.master.mount.table.root"


@pytest.fixture
def silent() -> Iterator[str]:
    """The address of a service that accepts connections and never answers."""
    with socket.socket() as listening:
        listening.bind(("127.0.0.1", 0))
        listening.listen()
        yield f"http://127.0.0.1:{listening.getsockname()[1]}"


def started(bucket: str, options: Mapping[str, str]) -> tuple[Configuration, Any]:
    conf = conf_of(
        {f"{ROOT}.ufs": f"s3://{bucket}/d", **{f"{ROOT}.option.{name}": value for name, value in options.items()}},
        role="master",
    )
    mount = root_mount(conf)
    ufs = open_ufs(mount.ufs_uri, dict(mount.properties), conf)
    storages = SimpleNamespace(of_mount=lambda mount_id: ufs)
    return conf, SimpleNamespace(settings=SimpleNamespace(root_mount=mount), under_storages=storages)


async def test_a_silent_service_ends_the_first_start_only(
    silent: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A wrong address has to be reported soon, but cached files must stay available if a service is down later."""
    monkeypatch.setattr(root_storage, "TIMEOUT_S", 0.5)
    options = {"alluxio.underfs.s3.endpoint": silent, "s3a.accessKeyId": "id", "s3a.secretKey": "secret"}
    conf, master = started("b", options)
    with pytest.raises(ConfigurationError, match=f"s3://b/d cannot be used: .*alluxio.underfs.s3.endpoint={silent}"):
        await check_root_storage(conf, master, is_new=True)
    await check_root_storage(conf, master, is_new=False)
    assert "The root under storage s3://b/d does not answer" in caplog.text


async def test_the_folder_of_a_bucket_is_made(s3: S3Server, caplog: pytest.LogCaptureFixture) -> None:
    """It goes with its last object: a master that refused to start then would stay down for an empty folder."""
    caplog.set_level(logging.WARNING)
    bucket = s3.new_bucket()
    for is_new in (True, False):
        await check_root_storage(*started(bucket, s3.options), is_new=is_new)
        assert s3.keys(bucket) == ["d/"]
        s3.client.delete_object(Bucket=bucket, Key="d/")
