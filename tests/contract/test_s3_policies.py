"""Buckets as companies configure them: narrow policies, encryption keys, Object Lock and Requester Pays."""

from __future__ import annotations

import base64
import hashlib
import random
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from typing import Any
from urllib.parse import unquote

import pytest
from tests.support.storage.odd_buckets import options, put
from tests.support.storage.odd_service import OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import UfsAccessDenied, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs import ABSENT, ConditionFailed
from pyalluxio.ufs.encryption_options import warnings_for
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.s3 import multipart
from pyalluxio.ufs.s3.multipart import MIB, Cut, PartLimits
from pyalluxio.ufs.s3.s3 import S3Objects
from pyalluxio.ufs.s3.services import Service
from pyalluxio.ufs.s3.settings import of_s3

DENIED = s3_error(403, "AccessDenied")
TWO_PARTS = random.Random(1).randbytes(5 * MIB + 1)
SSE, KMS_KEY = "x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id"
ALGORITHM, KEY = "fs.s3a.encryption.algorithm", "fs.s3a.encryption.key"
Mount = Callable[..., ObjectUfs]


@pytest.fixture
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
async def mount(s3: S3Server, odd: OddService, bucket: str) -> AsyncIterator[Mount]:
    """Opens the bucket behind the odd service, with parts of 5 MiB."""
    stores = []

    def opened(more: dict[str, str] | None = None, folder: str = "", **changes: Any) -> ObjectUfs:
        settings = of_s3(bucket, Configuration().with_mount_options(options(s3, odd) | (more or {})))
        limits = PartLimits(
            5 * MIB, streamed=Cut(5 * MIB), copied_bytes=5 * MIB, copied_max_bytes=5 * MIB, whole_bytes_max=0
        )
        objects = S3Objects(replace(settings, service=Service(limits), **changes))
        stores.append(ObjectUfs(f"s3://{bucket}/{folder}", objects))
        return stores[-1]

    yield opened
    for store in stores:
        await store.close()


async def send_each_kind_of_request(store: ObjectUfs, root: str = "") -> None:
    await store.make_directory(f"{root}/d")
    await put(store, f"{root}/d/small", b"data")
    await store.write(f"{root}/d/new", b"data", condition=ABSENT)
    await put(store, f"{root}/d/large", TWO_PARTS)
    await store.rename_file(f"{root}/d/small", f"{root}/d/renamed")
    await store.rename_directory(f"{root}/d", f"{root}/e")
    assert [child.name for child in await store.list(f"{root}/e") or ()] == ["large", "new", "renamed"]
    assert await store.read(f"{root}/e/renamed", 0, 9) == b"data"
    assert await store.delete_directory(f"{root}/e", recursive=True)


def creates_an_object(request: Request) -> bool:
    return (request.method == "PUT" and not request.query) or "uploads" in request.query


def completes(request: Request) -> bool:
    return request.method == "POST" and "uploadId" in request.query


def allow_only(odd: OddService, prefix: str) -> None:
    """Imitate a policy for `prefix*`. Without the right to list the whole bucket, a missing key is refused, too."""

    def is_outside(request: Request) -> bool:
        name = unquote(request.path[1:].partition("/")[2]) or request.query.get("prefix", "")
        return not name.startswith(prefix) and "delete" not in request.query

    odd.answer(is_outside, DENIED)
    odd.change(
        lambda request: request.method in ("GET", "HEAD"), lambda _, answer: DENIED if answer.status == 404 else answer
    )


async def test_credentials_for_one_folder(mount: Mount, odd: OddService) -> None:
    """The usual policy covers neither the bucket, nor the folders above, nor the folder's name without a slash."""
    allow_only(odd, "unit/team/")
    store = mount(folder="unit/team", region=None)
    assert await store.status("/unit/team") is None
    assert await store.make_directory("/unit/team")
    await send_each_kind_of_request(store, "/unit/team")
    odd.requests.clear()
    root = await store.status("/unit/team")
    assert root is not None and root.is_directory
    assert [request.query.get("prefix") for request in odd.requests] == ["unit/team/"]


async def test_a_forbidden_object_is_not_taken_for_a_missing_one(
    mount: Mount, odd: OddService, s3: S3Server, bucket: str
) -> None:
    """Both get 403. A sync would drop the forbidden file, and a writer would take its name for free."""
    s3.put(bucket, "team/secret")
    odd.answer(lambda request: request.path.endswith("/secret"), DENIED)
    allow_only(odd, "team/")
    store = mount(folder="team")
    for ask in (store.status, store.has_file, store.describe, lambda path: store.fetch(path, 9, with_attributes=True)):
        assert not await ask("/team/sec")
        for path in ("/team/secret", "/other"):
            with pytest.raises(UfsAccessDenied):
                await ask(path)
    with pytest.raises(UfsFileDoesNotExist):
        await store.read("/team/sec", 0, 9)
    with pytest.raises(UfsAccessDenied):
        await store.read("/team/secret", 0, 9)


async def test_a_default_retention_needs_a_checksum_with_all_content(mount: Mount, odd: OddService) -> None:
    def lacks_checksum(request: Request) -> bool:
        md5 = base64.b64encode(hashlib.md5(request.body).digest()).decode()
        is_summed = request.headers.get("content-md5") == md5 or "x-amz-checksum-crc32c" in request.headers
        return request.method == "PUT" and "x-amz-copy-source" not in request.headers and not is_summed

    odd.answer(lacks_checksum, s3_error(400, "InvalidRequest", "Content-MD5 is required with Object Lock"))
    await send_each_kind_of_request(mount())
    assert not odd.seen(lacks_checksum)


async def test_requester_pays(mount: Mount, odd: OddService) -> None:
    """Each request needs the signed header, and none may have it unless the user has accepted the charges."""

    def is_unpaid(request: Request) -> bool:
        name = "x-amz-request-payer"
        return request.headers.get(name) != "requester" or name not in request.headers["authorization"]

    odd.answer(is_unpaid, DENIED)
    await send_each_kind_of_request(mount({"alluxio.underfs.s3.requester.pays.enabled": "true"}, region=None))
    assert await mount({"fs.s3a.requester.pays.enabled": "true"}).list("/") == []
    assert not odd.seen(is_unpaid)
    with pytest.raises(UfsAccessDenied):
        await mount().read("/f", 0, 9)


async def test_the_kms_key_of_the_options_is_sent_with_every_new_object(mount: Mount, odd: OddService) -> None:
    """The option was accepted, and the files were stored without that key."""
    await send_each_kind_of_request(mount({ALGORITHM: "SSE-KMS", KEY: "of-the-mount"}))
    sent = {(request.headers.get(SSE), request.headers.get(KMS_KEY)) for request in odd.seen(creates_an_object)}
    assert sent == {("aws:kms", "of-the-mount")}


@pytest.mark.parametrize("content", [b"data", TWO_PARTS], ids=["whole", "in parts"])
async def test_a_rename_keeps_the_kms_key_and_the_storage_class(
    mount: Mount, odd: OddService, s3: S3Server, bucket: str, content: bytes
) -> None:
    """A copy inherits neither, so users without the right to that key could read the renamed file."""
    own = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "of-payroll", "StorageClass": "STANDARD_IA"}
    s3.client.put_object(Bucket=bucket, Key="d/f", Body=content, **own)
    store = mount({ALGORITHM: "SSE-KMS", KEY: "of-the-mount"})
    await store.rename_file("/d/f", "/d/g")
    await store.rename_directory("/d", "/e")
    copies = [request.headers for request in odd.seen(creates_an_object) if request.path.endswith("/g")]
    assert [[copy[SSE], copy[KMS_KEY], copy["x-amz-storage-class"]] for copy in copies] == [[*own.values()]] * 2


async def test_only_the_services_own_key_gives_way_to_a_policy(
    mount: Mount, odd: OddService, s3: S3Server, bucket: str
) -> None:
    """Old objects must stay movable in a bucket that now insists on its default key, but never lose their KMS key."""
    s3.client.put_object(Bucket=bucket, Key="old", Body=b"x", ServerSideEncryption="AES256")
    s3.client.put_object(Bucket=bucket, Key="kms", Body=b"x", ServerSideEncryption="aws:kms", SSEKMSKeyId="own")
    odd.answer(lambda request: SSE in request.headers, DENIED)
    store = mount()
    await store.rename_file("/old", "/moved")
    with pytest.raises(UfsAccessDenied):
        await store.rename_file("/kms", "/exposed")
    assert s3.keys(bucket) == ["kms", "moved"]


@pytest.mark.parametrize(
    ("uri", "given", "reported"),
    [
        ("s3://b", {ALGORITHM: "DSSE-KMS", KEY: "k"}, []),
        ("s3://b", {"fs.s3a.bucket.b.server-side-encryption-algorithm": "SSE-KMS", KEY: "k"}, []),
        ("s3://b", {ALGORITHM: "SSE-C", KEY: "k"}, [ALGORITHM, KEY]),
        ("s3://b", {ALGORITHM: "AES256", KEY: "k"}, [KEY]),
        ("s3://b", {"s3a.sse.kms.key": "k"}, ["s3a.sse.kms.key"]),
        ("gs://b", {"fs.gs.encryption.key": "k", ALGORITHM: "SSE-KMS"}, ["fs.gs.encryption.key", ALGORITHM]),
        ("abfs://c@kms", {"fs.azure.account.key.kms.dfs.core.windows.net": "k"}, []),
    ],
)
def test_which_options_about_encryption_are_reported(uri: str, given: dict[str, str], reported: list[str]) -> None:
    assert [warning.split()[0] for warning in warnings_for(uri, given)] == reported


async def test_the_log_names_such_an_option_without_its_value(s3: S3Server, caplog: pytest.LogCaptureFixture) -> None:
    await ufs.open("s3://b", s3.options | {ALGORITHM: "SSE-C", KEY: "a-customer-key"}).close()
    assert f"{KEY} has no effect" in caplog.text and "a-customer-key" not in caplog.text


def end_uploads(odd: OddService, count: int) -> None:
    """Answer 409 to every completion of the next `count` uploads."""
    ended: set[str] = set()

    def is_ended(request: Request) -> bool:
        if completes(request) and len(ended) < count:
            ended.add(request.query["uploadId"])
        return completes(request) and request.query["uploadId"] in ended

    odd.answer(is_ended, s3_error(409, "ConditionalRequestConflict"))


async def test_a_conflict_starts_an_upload_or_a_copy_again(
    mount: Mount, odd: OddService, s3: S3Server, bucket: str
) -> None:
    """Amazon never completes an upload after a 409, so repeating that request was in vain."""
    store, spare_bytes = mount(), upload_buffer.OF_THIS_PROCESS.spare_bytes
    end_uploads(odd, 2)
    await store.write("/f", TWO_PARTS, condition=ABSENT)
    end_uploads(odd, 1)
    await store.rename_file("/f", "/g", condition=ABSENT)
    assert s3.client.get_object(Bucket=bucket, Key="g")["Body"].read() == TWO_PARTS
    assert [request.headers["if-none-match"] for request in odd.seen(completes)] == ["*"] * 5
    assert (s3.unfinished_uploads(bucket), upload_buffer.OF_THIS_PROCESS.spare_bytes) == ([], spare_bytes)


async def test_the_winner_of_a_conflict_is_not_replaced(
    mount: Mount, odd: OddService, s3: S3Server, bucket: str
) -> None:
    odd.serve(
        completes, lambda _: s3.put(bucket, "f", b"theirs") or s3_error(409, "ConditionalRequestConflict"), times=1
    )
    with pytest.raises(ConditionFailed):
        await mount().write("/f", TWO_PARTS, condition=ABSENT)
    assert s3.client.get_object(Bucket=bucket, Key="f")["Body"].read() == b"theirs"


@pytest.mark.parametrize(("spare_bytes_max", "uploads"), [(5 * MIB, 1), (6 * MIB, multipart.UPLOADS_MAX)])
async def test_an_upload_that_cannot_start_again_fails_as_worth_repeating(
    mount: Mount,
    odd: OddService,
    s3: S3Server,
    bucket: str,
    monkeypatch: pytest.MonkeyPatch,
    spare_bytes_max: int,
    uploads: int,
) -> None:
    monkeypatch.setattr(multipart, "SPARE_BYTES_MAX", spare_bytes_max)
    end_uploads(odd, 9)
    with pytest.raises(UfsError, match="Write it again"):
        await mount().write("/f", TWO_PARTS, condition=ABSENT)
    assert (len(odd.seen(completes)), s3.keys(bucket), s3.unfinished_uploads(bucket)) == (uploads, [], [])
