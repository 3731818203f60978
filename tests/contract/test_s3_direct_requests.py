"""The requests that take no library move the right bytes, whatever happens to them."""

from __future__ import annotations

import asyncio
import calendar
import random
import threading
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error, slowly
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import until

from pyalluxio import ufs
from pyalluxio.errors import FINAL_IN_STORAGE, UfsFileChanged
from pyalluxio.ufs.limits import Limiter
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.s3.direct_requests import FAILURES_MAX
from pyalluxio.ufs.s3.s3 import DIRECT_BYTES_MAX
from pyalluxio.ufs.s3.signing import signed

CONTENT = random.Random(1).randbytes(3 << 20)


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
async def store(s3: S3Server, odd: OddService) -> AsyncIterator[ufs.Ufs]:
    s3.put(bucket := s3.new_bucket(), "f", CONTENT)
    settings = {"alluxio.underfs.object.store.hedging.enabled": "false", "alluxio.underfs.s3.socket.timeout": "3s"}
    store = ufs.open(f"s3://{bucket}", options(s3, odd) | settings)
    yield store
    await store.close()


def is_get(request: Request) -> bool:
    return request.method == "GET" and "range" in request.headers


def is_direct(request: Request) -> bool:
    return request.headers.get("user-agent") == "pyalluxio"


def broken_off(request: Request, answer: Answer) -> Answer:
    def pieces() -> Iterator[bytes]:
        yield answer.body[:1_500_000]
        raise ConnectionError

    return replace(answer, pieces=pieces())


async def read(store: ObjectUfs, begin: int = 5, end: int = len(CONTENT)) -> bool:
    """Check a range, and return whether it came with attributes."""
    reader, described = await store.open_described("/f", begin, end - begin)
    async with reader:
        assert await reader.read(len(CONTENT)) == CONTENT[begin:end]
    return described is not None


async def test_each_read_is_one_request_on_the_same_connection(store: ObjectUfs, odd: OddService) -> None:
    threads = set()
    odd.change(is_direct, lambda _, answer: threads.add(threading.current_thread()) or answer)
    assert await read(store) and await read(store, 0, 1)
    assert await store._objects.open_described("missing", 0, 9) == (None, None)
    assert await read(store, 7, 2 * len(CONTENT))
    assert (len(odd.seen(is_get)), len(threads)) == (4, 1)


async def test_a_broken_reply_is_resumed_only_with_the_same_version(store: ObjectUfs, odd: OddService) -> None:
    odd.change(is_direct, broken_off)
    assert await read(store)
    assert odd.seen(is_get)[-1].headers["range"] == f"bytes=1500005-{len(CONTENT) - 1}"
    reader, _ = await store.open_described("/f", 5, len(CONTENT))
    await store.write("/f", CONTENT[::-1])
    with pytest.raises(UfsFileChanged):
        await reader.read(len(CONTENT))


async def test_a_silent_reply_is_resumed(store: ObjectUfs, odd: OddService) -> None:
    goes_on = threading.Event()
    odd.change(is_direct, lambda _, answer: slowly(answer, goes_on))
    assert await read(store)
    goes_on.set()


async def test_an_unread_reply_ends_its_connection(store: ObjectUfs) -> None:
    reader, _ = await store.open_described("/f", 0, len(CONTENT))
    transport = reader._stream._exchange.link.transport
    await reader.close()
    await until(transport.is_closing, timeout_s=2)
    assert await read(store)


WHOLE = {"ETag": '"1"', "Last-Modified": "Wed, 21 Oct 2020 07:28:00 GMT"}


@pytest.mark.parametrize(
    "answer", [s3_error(503, "SlowDown"), s3_error(404, "NoSuchBucket"), Answer(200, b"not the range", WHOLE)]
)
async def test_any_other_reply_is_left_to_obstore(store: ObjectUfs, odd: OddService, answer: Answer) -> None:
    """A service that always answers like this must not get twice the requests."""
    odd.answer(is_direct, answer)
    assert not any([await read(store, 5, 10) for _ in range(FAILURES_MAX + 2)])
    assert len(odd.seen(is_direct)) == FAILURES_MAX


@pytest.mark.parametrize("code", ["InvalidObjectState", "AccessDenied", "KMS.DisabledException"])
async def test_a_final_refusal_takes_one_get(store: ObjectUfs, odd: OddService, code: str) -> None:
    """Nor may a few archived objects pause the direct requests for all others."""
    odd.answer(is_get, s3_error(403, code))
    for _ in range(FAILURES_MAX + 1):
        with pytest.raises(FINAL_IN_STORAGE):
            await read(store)
    with pytest.raises(FINAL_IN_STORAGE):
        await store.open_reader("/f", 0, 9)
    of_object = odd.seen(lambda request: request.path.endswith("/f"))
    assert list(map(is_direct, of_object)) == [True] * (FAILURES_MAX + 1) + [False]


async def test_a_failed_hedge_does_not_end_the_first_request(
    store: ObjectUfs, odd: OddService, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A bucket that throttles would get a third request, and the refusal would count as a hedge that has won."""
    assert await read(store, 5, 10)
    hedged, goes_on = store._objects.hedged, threading.Event()
    hedged.is_enabled = True
    monkeypatch.setattr(hedged.hedges, "bucket_after_s", lambda *_, **__: 0)
    monkeypatch.setattr(hedged.hedges, "spend", lambda: len(odd.seen(is_direct)) == 2)
    odd.change(is_direct, lambda _, answer: goes_on.wait(30) and answer, times=1)
    odd.answer(is_direct, s3_error(503, "SlowDown"))
    reading = asyncio.create_task(read(store, 5, 10))
    await until(lambda: store._objects._connection.direct._failure_count)
    goes_on.set()
    assert await reading and not hedged.hedges.won


async def test_a_repeated_request_pays_for_its_bytes_once(
    store: ObjectUfs, odd: OddService, monkeypatch: pytest.MonkeyPatch
) -> None:
    paid = []

    async def pay(_: Limiter, length_bytes: int = 0) -> None:
        paid.append(length_bytes)

    monkeypatch.setattr(Limiter, "request", pay)
    monkeypatch.setattr(Limiter, "transfer", pay)
    odd.answer(is_direct, s3_error(503, "SlowDown"))
    await read(store, 5, 1005)
    assert sum(paid) == 1000


async def test_an_empty_object_takes_one_get(store: ObjectUfs, odd: OddService) -> None:
    await store.write("/empty", b"")
    reader, _ = await store.open_described("/empty", 0, 9)
    assert (await reader.read(9), len(odd.seen(is_get))) == (b"", 1)


async def test_a_large_read_does_not_wait_for_a_silent_head(s3: S3Server, odd: OddService) -> None:
    s3.put(bucket := s3.new_bucket(), "f", CONTENT)
    store, goes_on = ufs.open(f"s3://{bucket}", options(s3, odd)), threading.Event()
    odd.change(is_direct, lambda _, answer: goes_on.wait(60) and answer)
    try:
        assert not await asyncio.wait_for(read(store, 0, DIRECT_BYTES_MAX + 1), 25)  # half of the read timeout
    finally:
        goes_on.set()
        await store.close()


def is_new_put(request):
    return request.method == "PUT" and request.path.endswith("/new")


async def put_new(store, data):
    writer = await store.create("/new")
    await writer.write(data)
    return await writer.close(condition=ufs.ABSENT)


async def test_a_small_file_and_its_refusal_take_one_direct_put_each(store, odd):
    """An equal object is another writer's, such as its lock file, unless a reply was lost."""
    assert await put_new(store, b"lock")
    with pytest.raises(ufs.ConditionFailed):
        await put_new(store, b"lock")
    assert [is_direct(each) and "content-md5" in each.headers for each in odd.seen(is_new_put)] == [True, True]


async def test_a_put_whose_reply_was_lost_does_not_lose_against_itself(store, odd):
    odd.change(is_new_put, lambda *_: s3_error(500, "InternalError"), times=1)
    assert await put_new(store, b"data") == (await store.status("/new")).content_hash
    assert [is_direct(each) for each in odd.seen(is_new_put)] == [True, False]


async def test_a_marker_a_small_copy_and_a_deletion_are_direct(store, odd):
    """Each took the leader more time in botocore than the rest of its change."""
    await store.write("/a +%é", b"data")
    odd.requests.clear()
    await store.mark_directory("/d", may_be_file=False)
    await store.rename_file("/a +%é", "/d/new")
    changes = odd.seen(lambda request: request.method in ("PUT", "DELETE"))
    assert [(each.method, is_direct(each)) for each in changes] == [("PUT", True), ("PUT", True), ("DELETE", True)]
    assert (await store.read("/d/new", 0, 9), await store.status("/a +%é")) == (b"data", None)


@pytest.mark.parametrize("body", [b"", b"<CopyObjectResult><ETag>", b" <Error><Code>InternalError</Code></Error>"])
async def test_a_copy_that_fails_after_its_status_is_repeated(store, odd, body):
    """Its source is deleted next."""
    await store.write("/old", b"data")
    odd.answer(lambda request: "x-amz-copy-source" in request.headers, Answer(200, body), times=1)
    await store.rename_file("/old", "/new")
    assert await store.read("/new", 0, 9) == b"data"


@pytest.mark.parametrize("token", [None, "a/token=="])
def test_signatures_are_those_of_botocore(token):
    """Emulators accept any signature."""
    keys, path = Credentials("id", "se/cret", token), "/bucket/a%20b/%C3%A4~%2B"
    headers = {"host": "s3.test:9000", "x-amz-meta-a": " two  words ", "x-amz-meta-a-b": "", "if-none-match": "*"}
    request = AWSRequest("PUT", f"http://s3.test:9000{path}", headers, b"data")
    S3SigV4Auth(keys, "s3", "eu-west-1").add_auth(request)
    now_s = calendar.timegm(time.strptime(request.headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
    expected = {name.lower(): text for name, text in request.headers.items()}
    assert signed("PUT", path, headers, b"data", keys, "eu-west-1", now_s) == expected
