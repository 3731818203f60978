"""The options of a master whose root is a bucket."""

from __future__ import annotations

from tests.support.storage.s3_server import S3Server

ROOT = "alluxio.master.mount.table.root"


def master_options(s3: S3Server, address: str) -> dict[str, str]:
    options = {f"{ROOT}.option.{name}": value for name, value in s3.options.items()}
    return {f"{ROOT}.ufs": address, **options}
