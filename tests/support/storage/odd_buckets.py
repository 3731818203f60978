"""Mounting and writing a bucket behind an odd service."""

from __future__ import annotations

from pyalluxio.ufs import Ufs
from tests.support.storage.odd_service import OddService
from tests.support.storage.s3_server import S3Server


def options(s3: S3Server, odd: OddService, **more: str) -> dict[str, str]:
    """Return what a mount of the odd service needs: complete credentials, and an address on this machine."""
    own = {f"alluxio.underfs.s3.{name.replace('_', '.')}": text for name, text in more.items()}
    return {**s3.options, "alluxio.underfs.s3.endpoint": odd.endpoint, **own}


async def put(store: Ufs, path: str, data: bytes) -> str | None:
    writer = await store.create(path)
    await writer.write(data)
    return await writer.close()
