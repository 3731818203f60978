"""A conditional write whose reply is lost, in each kind of bucket: it succeeds, or its outcome is unknown."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from tests.support.storage.azure_server import HOST
from tests.support.storage.contract import put
from tests.support.storage.gcs_account import write_account
from tests.support.storage.google import google
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error

from pyalluxio import ufs
from pyalluxio.ufs import ABSENT, Condition, CreateOptions, Ufs
from pyalluxio.ufs.gcs.uploads import LIMITS
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown, Repetitions
from pyalluxio.ufs.objects.parted_writer import WHOLE_BYTES_MAX
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.worker.uploads.transfer import Destination, LocalTransfer

__all__ = ["google"]


class Bucket(NamedTuple):
    """`store` reaches it through `odd`, and `put` directly. A file of `large_bytes` is uploaded in parts."""

    store: Ufs
    odd: OddService
    put: Callable[[str, bytes], object]
    large_bytes: int

    def lose_reply(self, then: bytes) -> None:
        """Carry out the request that stores `f`, and store these bytes. So the ETag is not that of any parts."""

        def stores(request: Request) -> bool:
            is_part = request.query.keys() & {"partNumber", "blockid", "uploads"}
            return request.method in ("PUT", "POST") and request.path.endswith("/f") and not is_part

        def lose(request: Request, answer: Answer) -> Answer:
            assert answer.status < 300
            self.put("f", then)
            return s3_error(500, "InternalError")

        self.odd.change(stores, lose, times=1)
        self.odd.answer(stores, Answer(412))  # emulators ignore some conditions


@pytest.fixture(params=["s3", "google", pytest.param("azure", marks=pytest.mark.azure)])
async def bucket(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Bucket]:
    server = request.getfixturevalue("azure" if request.param == "azure" else "s3")
    name, large_bytes = server.new_container() if request.param == "azure" else server.new_bucket(), WHOLE_BYTES_MAX + 1
    with odd_service(request.getfixturevalue(request.param).endpoint) as odd:
        if request.param == "azure":
            store = ufs.open(f"abfs://{name}@{HOST}", server.options_at(odd.endpoint))
        elif request.param == "google":
            account, large_bytes = str(write_account(tmp_path, odd.endpoint)), LIMITS.whole_bytes_max + 1
            store = ufs.open(
                f"gs://{name}", {"fs.gcs.credential.path": account, "fs.gs.storage.root.url": odd.endpoint}
            )
        else:
            store = ufs.open(f"s3://{name}", server.options | {"alluxio.underfs.s3.endpoint": odd.endpoint})
        yield Bucket(store, odd, partial(server.put, name), large_bytes)
        await store.close()


def content(letter: bytes, length_bytes: int) -> bytes:
    """Return bytes that end with their CRC32C, as chunks of Zarr do. All of one length have the same CRC32C."""
    start = letter * (length_bytes - 4)
    return start + crc32c(start).to_bytes(4, "little")


@pytest.mark.parametrize("is_overtaken", [False, True])
@pytest.mark.parametrize("is_large", [False, True])
async def test_an_upload(bucket: Bucket, is_large: bool, is_overtaken: bool) -> None:
    """Under KMS, a large file was reported to have lost against its own object, so its commit was made twice."""
    store, ours = bucket.store, content(b"o", bucket.large_bytes if is_large else 9)

    async def mount(mount_id: int) -> SimpleNamespace:
        return SimpleNamespace(ufs=store, uri="")

    condition = Condition(await put(store, "/f", b"old")) if is_large != is_overtaken else ABSENT
    bucket.lose_reply(content(b"t", len(ours)) if is_overtaken else ours)
    transfer = LocalTransfer(SimpleNamespace(get=mount), None, lambda *_: None)
    await transfer.open(Destination(1, "/f", CreateOptions()))
    await transfer.write(ours)
    with pytest.raises(OutcomeUnknown) if is_overtaken else nullcontext():
        assert await transfer.close(condition=condition) == (await store.status("/f")).content_hash
    await transfer.abort()
    assert await store.read("/f", 0, 1) == (b"t" if is_overtaken else b"o")
    assert transfer.was_repeated


@pytest.mark.parametrize("status", [None, 429, 504])
async def test_a_success_shows_whether_an_earlier_request_may_follow(bucket: Bucket, status: int | None) -> None:
    """A proxy that answers 504 may still deliver it, after the file is deleted. A throttled one has done nothing."""
    await (await bucket.store.create("/first")).close(condition=ABSENT)
    if status is not None:
        bucket.odd.answer(
            lambda request: request.method == "PUT" and request.path.endswith("/f"), Answer(status), times=1
        )
    writer = await bucket.store.create("/f")
    await writer.write(b"ours")
    with (repetitions := Repetitions()).noting():
        await writer.close(condition=ABSENT)
    assert repetitions.has_any == (status == 504)


@pytest.mark.parametrize("is_overtaken", [False, True])
@pytest.mark.parametrize(
    ("bucket", "is_large"),
    [("s3", False), ("s3", True), ("google", False), pytest.param("azure", False, marks=pytest.mark.azure)],
    indirect=["bucket"],
)
async def test_a_rename(bucket: Bucket, is_large: bool, is_overtaken: bool) -> None:
    """Its source may be deleted only if the target has its bytes."""
    store, ours = bucket.store, content(b"o", bucket.large_bytes if is_large else 9)
    await put(store, "/source", ours)
    bucket.lose_reply(content(b"t", len(ours)) if is_overtaken else ours)
    with pytest.raises(OutcomeUnknown) if is_overtaken else nullcontext():
        await store.rename_file("/source", "/f", condition=ABSENT)
    assert (await store.status("/source") is not None) == is_overtaken
