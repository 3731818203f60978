"""Two files never have one inode number, even if both have come from equal objects with one key."""

from __future__ import annotations

from contextlib import ExitStack
from itertools import product
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import FileInfo
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, mounted.needs_fuse]


def opened(fs: FileSystem, path: str) -> FileInfo:
    """Return the status that a worker gives, if it may."""
    with fs.open_file(path) as file:
        return file.status


def test_a_changed_file_keeps_its_number_to_itself(tmp_path: Path, s3: S3Server) -> None:
    """`mv` and `cp` refused with "are the same file" when the object of a renamed file was uploaded again."""
    with ExitStack() as stack:
        cluster, bucket = stack.enter_context(clusters.running(tmp_path)), s3.new_bucket()
        fs = stack.enter_context(cluster.file_system())
        fs.mount("/data", f"s3://{bucket}/", properties=s3.options)
        for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH"):
            properties = cluster.client | {"alluxio.user.file.writetype.default": write_type}
            host = stack.enter_context(mounted.host(tmp_path / write_type, properties))
            here = host.mount("attr_timeout=0,entry_timeout=0", "/data").here
            for mode, is_renamed_first in product(("a", "r+", "w"), (True, False)):
                key = f"{write_type}-{mode}-{is_renamed_first}"
                s3.put(bucket, key, b"header\n")
                fs.read_bytes(f"/data/{key}")
                incoming, work = here / key, here / f"{key}.work"
                number = incoming.stat().st_ino
                changed = incoming.rename(work) if is_renamed_first else incoming
                for _ in range(2):
                    with changed.open(mode) as file:
                        file.write("a row\n")
                changed.rename(work)
                fs.persist(f"/data/{work.name}", wait_s=60)
                s3.put(bucket, key, b"header\n")
                again = opened(fs, f"/data/{key}")
                assert not fs.get_status(f"/data/{work.name}").extends(again), key
                assert work.stat().st_ino == number != incoming.stat().st_ino, key
