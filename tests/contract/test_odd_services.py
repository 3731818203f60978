"""Services that speak S3 and differ from Amazon's: each peculiarity by a small server in front of a usual one."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import re
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
from tests.support.slow_line import slow_line
from tests.support.storage.contract import S3Contract
from tests.support.storage.odd_buckets import options, put
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error, slowly
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import UfsFileDoesNotExist
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, Ufs
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.s3.multipart import MIB, Cut, PartLimits
from pyalluxio.ufs.s3.s3 import S3Objects
from pyalluxio.ufs.s3.services import Service, service_at
from pyalluxio.ufs.s3.settings import of_s3

LARGE = 17 * MIB  # more than one part
SILENCE_S = 1  # after which requests end in one test


@pytest.fixture
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
async def store(bucket: str, s3: S3Server, odd: OddService) -> AsyncIterator[Ufs]:
    store = ufs.open(f"s3://{bucket}", options(s3, odd))
    yield store
    await store.close()


@asynccontextmanager
async def opened(bucket: str, s3: S3Server, odd: OddService, service: Service) -> AsyncIterator[Ufs]:
    """Open a bucket as that of another service, or one with limits that need no gigabytes."""
    settings = of_s3(bucket, Configuration().with_mount_options(options(s3, odd)))
    store = ObjectUfs(f"s3://{bucket}", S3Objects(replace(settings, service=service)))
    try:
        yield store
    finally:
        await store.close()


def copies_a_part(request: Request) -> bool:
    return "partNumber" in request.query and "x-amz-copy-source" in request.headers


def copies_a_whole(request: Request) -> bool:
    return "partNumber" not in request.query and "x-amz-copy-source" in request.headers


@pytest.mark.full
class TestPoorS3Ufs(S3Contract):
    """All rules hold with the least that a service may know: no conditions, no copies of parts, no bulk deletes."""

    @pytest.fixture
    async def store(self, root: str, s3: S3Server, odd: OddService) -> AsyncIterator[Ufs]:
        for name in ("if-none-match", "if-match", "x-amz-copy-source-if-match"):
            odd.answer(lambda request, name=name: name in request.headers, s3_error(501, "NotImplemented"))
        odd.answer(copies_a_part, s3_error(501, "NotImplemented"))
        odd.answer(lambda request: "delete" in request.query, s3_error(405, "MethodNotAllowed"))
        store = ufs.open(root, options(s3, odd))
        yield store
        await store.close()


async def test_a_service_that_is_busy_is_asked_again(store: Ufs, odd: OddService) -> None:
    """Every large service sends some 503 under load: a file that fails at each of them is never written."""
    odd.answer(lambda request: request.method == "PUT", s3_error(503, "SlowDown"), times=1)
    odd.answer(lambda request: "list-type" in request.query, s3_error(503, "SlowDown"), times=1)
    await put(store, "/d/f", b"data")
    assert await store.read("/d/f", 0, 9) == b"data"
    children = await store.list("/d")
    assert children is not None and [child.name for child in children] == ["f"]
    assert len(odd.seen(lambda request: request.method == "PUT")) == 2


@pytest.mark.parametrize(
    "refusal",
    [Answer(408), Answer(522), s3_error(400, "BadDigest"), s3_error(400, "KMS.ThrottlingException")],
)
async def test_the_table_decides_which_writes_are_repeated(store: Ufs, odd: OddService, refusal: Answer) -> None:
    """botocore's own list lacks these, so one of them failed a write."""
    odd.answer(lambda request: request.method == "PUT", refusal, times=1)
    await put(store, "/f", b"data")
    assert await store.read("/f", 0, 9) == b"data"


async def test_a_cancelled_write_is_not_repeated(odd: OddService, s3: S3Server, bucket: str) -> None:
    """Its thread went on, and replaced the version that was written next."""
    store = ufs.open(f"s3://{bucket}", options(s3, odd, admin_threads_max="1"))
    is_replaced = threading.Event()

    def fail_late(request: Request) -> Answer:
        is_replaced.wait(60)
        return Answer(503)

    odd.serve(lambda request: request.method == "PUT", fail_late, times=1)
    writing = asyncio.create_task(put(store, "/f", b"given up"))
    await until(lambda: odd.seen(lambda request: request.method == "PUT"), what="the first attempt")
    writing.cancel()
    await asyncio.wait([writing])
    s3.put(bucket, "f", b"newer")
    is_replaced.set()
    await store.list("/")  # waits for the only thread
    assert await store.read("/f", 0, 9) == b"newer"
    await store.close()


async def test_a_stream_that_hangs_for_a_while_is_whole(store: Ufs, odd: OddService) -> None:
    """Bytes that come late are not the end of the file: the rest would be cached as missing."""
    data = bytes(range(256)) * 8192
    await put(store, "/f", data)
    goes_on = threading.Event()

    def is_read(request: Request) -> bool:
        return request.method == "GET" and request.path.endswith("/f")

    def hangs(request: Request, answer: Answer) -> Answer:
        return slowly(answer, goes_on, first_bytes=1000)

    odd.change(is_read, hangs)
    async with await store.open_reader("/f") as reader:
        reading = asyncio.create_task(reader.read(len(data)))
        await until(lambda: odd.seen(is_read))
        assert not reading.done()
        goes_on.set()
        assert await reading == data


# --- copies ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("how", ["refuses", "takes them for uploads of nothing"])
async def test_a_service_that_copies_no_parts(store: Ufs, odd: OddService, s3: S3Server, bucket: str, how: str) -> None:
    """Google's and Storj's do not: a file of more than a part was uploaded again and again, and never got its name."""
    of_nothing = Answer(200, headers={"ETag": '"d41d8cd98f00b204e9800998ecf8427e"'})
    odd.answer(copies_a_part, s3_error(501, "NotImplemented") if how == "refuses" else of_nothing)
    data = bytes(range(256)) * (LARGE // 256)
    await put(store, "/large", data)
    await store.rename_file("/large", "/moved")
    assert s3.keys(bucket) == ["moved"] and s3.unfinished_uploads(bucket) == []
    assert await store.read("/moved", 0, LARGE + 1) == data


async def test_google_is_asked_for_no_parts(odd: OddService, s3: S3Server, bucket: str) -> None:
    """A request that it is known to refuse costs time and money at each rename."""
    service = service_at("https://storage.googleapis.com")
    async with opened(bucket, s3, odd, service) as store:
        await put(store, "/large", bytes(LARGE))
        await store.rename_file("/large", "/moved")
    assert len(odd.seen(copies_a_whole)) == 1 and not odd.seen(copies_a_part)


async def test_a_service_that_copies_only_small_objects_at_once(store: Ufs, odd: OddService) -> None:
    """Aliyun's limit is 1 GB for encrypted objects, a fifth of Amazon's."""
    data = bytes(range(256)) * 100
    await put(store, "/f", data)
    odd.answer(copies_a_whole, s3_error(400, "EntityTooLarge"))
    await store.rename_file("/f", "/moved")
    assert await store.read("/moved", 0, 99999) == data


async def test_copies_that_take_long(odd: OddService, s3: S3Server, bucket: str) -> None:
    """MinIO answers when all is copied: 5 GB take a slow disk minutes, and each repetition makes it slower."""

    def late(request: Request, answer: Answer) -> Answer:
        threading.Event().wait(2 * SILENCE_S)
        return answer

    odd.change(copies_a_whole, late)
    store = ufs.open(f"s3://{bucket}", options(s3, odd, socket_timeout=f"{SILENCE_S}s", max_error_retry="0"))
    s3.put(bucket, "f", b"data")
    await store.rename_file("/f", "/moved")
    await store.close()
    assert s3.keys(bucket) == ["moved"]
    assert len(odd.seen(copies_a_whole)) == 1


async def test_a_copy_never_runs_out_of_parts(odd: OddService, s3: S3Server, bucket: str) -> None:
    """Objects may have 50 TB: a rename that needs a part too many fails after hours, with most of the bytes copied."""
    limits = PartLimits(
        whole_bytes_max=0, part_bytes=5 * MIB, parts_max=3, copied_bytes=5 * MIB, copied_max_bytes=6 * MIB
    )
    data = bytes(range(256)) * (20 * MIB // 256)
    s3.put(bucket, "large", data)
    odd.answer(lambda request: int(request.query.get("partNumber", 0)) > 3, s3_error(400, "InvalidArgument"))
    async with opened(bucket, s3, odd, Service(limits)) as store:
        await store.rename_file("/large", "/moved")
        assert await store.read("/moved", 0, len(data) + 1) == data
    assert len(odd.seen(copies_a_part)) == 3


async def test_a_copy_outlasts_a_busy_service(odd: OddService, s3: S3Server, bucket: str) -> None:
    """One part of ten thousand that is refused a few times must not cost the others, which took hours."""
    odd.answer(lambda one: copies_a_part(one) and one.query["partNumber"] == "2", s3_error(503, "SlowDown"), times=4)
    store = ufs.open(f"s3://{bucket}", options(s3, odd))
    await put(store, "/large", bytes(LARGE))
    await store.rename_file("/large", "/moved")
    await store.close()
    assert s3.keys(bucket) == ["moved"] and not odd.seen(copies_a_whole)


async def test_a_copy_keeps_the_parts_of_other_programs(odd: OddService, s3: S3Server, bucket: str) -> None:
    """With different parts the file gets another hash, and its next reader gets an error that it was replaced."""
    upload = {"Bucket": bucket, "Key": "large"}
    upload["UploadId"] = s3.client.create_multipart_upload(**upload)["UploadId"]
    sizes = [7 * MIB, 7 * MIB, 1]
    tags = [
        s3.client.upload_part(**upload, PartNumber=number, Body=bytes(size))["ETag"]
        for number, size in enumerate(sizes, start=1)
    ]
    parts = [{"PartNumber": number, "ETag": tag} for number, tag in enumerate(tags, start=1)]
    s3.client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    async with opened(bucket, s3, odd, Service(PartLimits(copied_max_bytes=6 * MIB))) as store:
        before = await store.status("/large")
        await store.rename_file("/large", "/moved")
        after = await store.status("/moved")
    assert before is not None and after is not None
    assert after.content_hash == before.content_hash


# --- uploads --------------------------------------------------------------------------------------------------------


def requires_equal_parts(odd: OddService) -> None:
    """Make a service as strict as Cloudflare's R2, which looks at the sizes when the last part is there."""
    sizes: dict[str, dict[int, int]] = {}

    def takes(request: Request, answer: Answer) -> Answer:
        upload = sizes.setdefault(request.query["uploadId"], {})
        upload[int(request.query["partNumber"])] = len(request.body)
        return answer

    def completes(request: Request) -> Answer:
        *parts, last = [size for _, size in sorted(sizes[request.query["uploadId"]].items())]
        if len(set(parts)) > 1 or last > parts[0]:
            return s3_error(400, "InvalidPart", "All non-trailing parts must have the same length.")
        return odd.forwarded(request)

    odd.change(lambda request: request.method == "PUT" and "partNumber" in request.query, takes)
    odd.serve(lambda request: request.method == "POST" and "uploadId" in request.query, completes)


@pytest.mark.parametrize("is_length_known", [True, False])
async def test_a_service_that_wants_equal_parts(
    odd: OddService, s3: S3Server, bucket: str, is_length_known: bool
) -> None:
    """Cloudflare's R2 refused files of more than 8.4 GB, after all of their bytes had been uploaded."""
    requires_equal_parts(odd)
    data = bytes(range(256)) * (18 * MIB // 256)
    # Parts as of such a large file, each a third as large as usual.
    grows_after = 0 if is_length_known else service_at("https://0.r2.cloudflarestorage.com").limits.streamed.grows_after
    limits = PartLimits(
        whole_bytes_max=0, part_bytes=5 * MIB, streamed=Cut(5 * MIB, grows_after=1 if is_length_known else grows_after)
    )
    async with opened(bucket, s3, odd, Service(limits)) as store:
        writer = await store.create("/f", CreateOptions(length_bytes=len(data) if is_length_known else None))
        await writer.write(data)
        await writer.close()
        assert await store.read("/f", 0, len(data) + 1) == data


async def test_the_answer_to_a_complete_upload_is_lost(store: Ufs, odd: OddService, s3: S3Server, bucket: str) -> None:
    """Large uploads take long to complete, and a proxy gives up: the file is there, but the repeated request fails."""
    completes = lambda request: request.method == "POST" and "uploadId" in request.query  # noqa: E731
    odd.change(completes, lambda request, answer: s3_error(503, "SlowDown"), times=1)
    odd.answer(completes, s3_error(404, "NoSuchUpload"))
    content_hash = await put(store, "/large", bytes(LARGE))
    assert len(odd.seen(completes)) == 2
    status = await store.status("/large")
    assert status is not None and (status.length_bytes, status.content_hash) == (LARGE, content_hash)


# --- names and conditions -------------------------------------------------------------------------------------------


async def test_a_service_without_conditions(store: Ufs, odd: OddService, s3: S3Server, bucket: str) -> None:
    """Aliyun's OSS refuses them, and no folder could be renamed."""
    odd.answer(lambda request: "if-none-match" in request.headers, s3_error(501, "NotImplemented"))
    odd.answer(lambda request: "x-amz-copy-source-if-match" in request.headers, s3_error(501, "NotImplemented"))
    for name in ("a", "b"):
        s3.put(bucket, f"old/{name}", name.encode())
    await store.rename_directory("/old", "/new")
    assert [key for key in s3.keys(bucket) if not key.endswith("/")] == ["new/a", "new/b"]


@pytest.mark.parametrize(("name", "request_count"), [(".alluxio_rename", 2), ("new/f", 1)])  # a copy is compared first
async def test_the_answer_to_a_condition_is_lost(
    store: Ufs, odd: OddService, s3: S3Server, bucket: str, name: str, request_count: int
) -> None:
    """The repeated request finds the object of the first one: a folder could not be renamed, since it "exists"."""
    s3.put(bucket, "old/f")
    is_conditional = lambda request: "if-none-match" in request.headers and name in request.path  # noqa: E731
    odd.change(is_conditional, lambda request, answer: s3_error(500, "InternalError"), times=1)
    await store.rename_directory("/old", "/new")
    assert s3.keys(bucket) == ["new/f"]
    assert len(odd.seen(is_conditional)) == request_count


def has_condition(request: Request) -> bool:
    return "if-none-match" in request.headers or "if-match" in request.headers


async def test_a_service_that_ignores_conditions(
    store: Ufs, odd: OddService, s3: S3Server, bucket: str, caplog: pytest.LogCaptureFixture
) -> None:
    """It answers 200 and replaces the object, so that trusting it would lose data without a trace."""

    def ignoring(request: Request) -> Answer:
        headers = {name: text for name, text in request.headers.items() if not name.startswith("if-")}
        return odd.forwarded(replace(request, headers=headers))

    odd.serve(has_condition, ignoring)
    s3.put(bucket, "f", b"theirs")
    for condition in (ABSENT, Condition("0" * 32)) * 2:
        with pytest.raises(ConditionFailed):
            await store.write("/f", b"ours", condition=condition)
    assert s3.keys(bucket) == ["f"] and await store.read("/f", 0, 9) == b"theirs"
    assert caplog.text.count("cannot decide") == 2


async def test_amazon_gets_the_condition_with_every_kind_of_write(odd: OddService, s3: S3Server, bucket: str) -> None:
    """A comparison before the request has a gap. A 409 only means that another write was under way."""
    limits = PartLimits(whole_bytes_max=0, streamed=Cut(5 * MIB))
    async with opened(bucket, s3, odd, Service(limits, decides_conditions=True)) as store:
        odd.answer(has_condition, s3_error(409, "ConditionalRequestConflict"), times=1)
        small = await store.write("/small", b"x", condition=ABSENT)
        assert small is not None
        await store.write("/large", bytes(5 * MIB + 1), condition=ABSENT)
        await store.write("/other", b"y")
        await store.rename_file("/other", "/small", condition=Condition(small.content_hash))
    sent = [(request.method, request.path.rpartition("/")[2]) for request in odd.seen(has_condition)]
    assert sent == [("PUT", "small"), ("PUT", "small"), ("POST", "large"), ("PUT", "small")]
    assert not any("expect" in request.headers for request in odd.seen(has_condition)), "it costs a round trip"


@pytest.mark.parametrize("code", ["MissingArgument", "MissingContentMD5", "InvalidRequest"])
async def test_a_service_that_wants_checksums(
    store: Ufs, odd: OddService, s3: S3Server, bucket: str, code: str
) -> None:
    """Each names its requirement differently; a folder that cannot be deleted reappears with the next sync."""

    def deletes_in_bulk(request: Request) -> bool:
        return request.method == "POST" and "delete" in request.query

    def is_unchecked(request: Request) -> bool:
        digest = base64.b64encode(hashlib.md5(request.body, usedforsecurity=False).digest()).decode()
        return deletes_in_bulk(request) and request.headers.get("content-md5") != digest

    odd.answer(is_unchecked, s3_error(400, code))
    s3.put_many(bucket, [f"d/{number}" for number in range(20)])
    assert await store.delete_directory("/d", recursive=True) is True
    assert s3.keys(bucket) == []
    (request,) = odd.seen(deletes_in_bulk)
    assert "content-md5" in request.headers["authorization"], "it is signed"
    assert len(odd.seen(lambda request: request.method == "DELETE")) <= 2, "the folder's own keys"


@pytest.mark.parametrize("refusal", [s3_error(400, "InvalidArgument"), s3_error(403, "AccessDenied")])
async def test_a_service_that_deletes_one_by_one(
    store: Ufs, odd: OddService, s3: S3Server, bucket: str, refusal: Answer
) -> None:
    """Not all have the request for many, and they refuse it in their own words."""
    odd.answer(lambda request: "delete" in request.query, refusal)
    s3.put_many(bucket, [f"d/{number}" for number in range(20)])
    assert await store.delete_directory("/d", recursive=True) is True
    assert s3.keys(bucket) == []


async def test_keys_that_xml_cannot_hold(store: Ufs, s3: S3Server, bucket: str) -> None:
    """One such key of another program made its folder impossible to delete."""
    for name in ("a\x01b", "c\x0bd", "e\rf", "g\ufffeh", "usual", "also usual"):
        s3.put(bucket, f"d/{name}")
    assert await store.delete_directory("/d", recursive=True) is True
    assert s3.keys(bucket) == []


@pytest.mark.parametrize("length_bytes", [0, 5, 17 << 20])
async def test_names_with_control_characters(
    store: Ufs, odd: OddService, s3: S3Server, bucket: str, length_bytes: int
) -> None:
    """A script with Windows line ends makes such names, which obstore cannot request."""
    name, data = "a\t\x7f\r", bytes(range(256)).ljust(length_bytes, b"x")[:length_bytes]
    await store.write(f"/d\t/{name}", data)
    assert [child.name for child in await store.list("/d\t") or ()] == [name]
    assert await store.read(f"/d\t/{name}", 0, length_bytes + 1) == data
    assert await store.read(f"/d\t/{name}", 2, 2) == data[2:4]
    with pytest.raises(UfsFileDoesNotExist):
        await store.read(f"/missing{name}", 0, 1)
    assert bool(odd.seen(lambda request: "uploads" in request.query)) == (length_bytes > 5)
    await store.rename_directory("/d\t", "/e\r")
    assert s3.keys(bucket) == [f"e\r/{name}"]


async def test_amazon_deletes_only_the_version_that_was_copied(odd: OddService, s3: S3Server, bucket: str) -> None:
    """Between a look at an object and its deletion another program may replace it: only a condition has no such gap."""
    refusal = "<Error><Key>old/f</Key><Code>PreconditionFailed</Code><Message>It is another one</Message></Error>"

    def deleted(request: Request) -> Answer:
        wanted = re.findall(r"<Key>([^<]*)</Key><ETag>([^<]*)</ETag>", request.body.decode().replace("&quot;", '"'))
        assert dict(wanted) == dict.fromkeys(("old/f", "old/g"), f'"{hashlib.md5(b"old").hexdigest()}"')
        s3.put(bucket, "old/f", b"new")
        s3.client.delete_object(Bucket=bucket, Key="old/g")
        return Answer(200, f"<DeleteResult>{refusal}</DeleteResult>".encode(), {"Content-Type": "application/xml"})

    odd.serve(lambda request: request.method == "POST" and "delete" in request.query, deleted, times=1)
    async with opened(bucket, s3, odd, Service(deletes_by_version=True)) as store:
        for name in ("f", "g"):
            await put(store, f"/old/{name}", b"old")
        await store.rename_directory("/old", "/new")
        assert await store.read("/new/f", 0, 9) == b"new"
    assert s3.keys(bucket) == ["new/f", "new/g"]


@pytest.mark.full
@pytest.mark.parametrize("size", [15 * MIB, LARGE])
async def test_an_upload_may_take_longer_than_any_silence(s3: S3Server, bucket: str, size: int) -> None:
    """Over a slow line each request for a file took longer than the limit for silence, and was restarted endlessly."""
    with slow_line(s3.endpoint, 2_000_000) as endpoint:
        own = {"alluxio.underfs.s3.endpoint": endpoint, "alluxio.underfs.s3.socket.timeout": "3s"}
        store = ufs.open(f"s3://{bucket}", {**s3.options, **own, "alluxio.underfs.s3.max.error.retry": "0"})
        await put(store, "/f", bytes(size))
        await store.close()
    assert s3.client.head_object(Bucket=bucket, Key="f")["ContentLength"] == size
