"""Requests to a bucket outlast a slow line and passing errors, and their final errors name the cause."""

from __future__ import annotations

import asyncio
import os
import random
import socket
import threading
from contextlib import ExitStack, suppress
from dataclasses import replace

import pytest
from tests.support.certificates import Authority
from tests.support.slow_line import Line
from tests.support.storage import azure_server
from tests.support.storage.environment import DEAD_PROXY, storage_environment
from tests.support.storage.gcs_account import write_account
from tests.support.storage.google import google  # noqa: F401 - a fixture
from tests.support.storage.odd_buckets import options, put
from tests.support.storage.odd_service import Answer, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET
from tests.support.storage.tls_gateway import Cut, Refusal, tls_gateway
from tests.support.waiting import until

from pyalluxio import ufs
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import StorageMisconfigured, UfsAccessDenied, UfsError
from pyalluxio.ufs import ABSENT, ConditionFailed
from pyalluxio.ufs.objects import sender
from pyalluxio.ufs.objects.dialing import dial
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.s3 import connection
from pyalluxio.ufs.s3.settings import ANONYMOUS, PART_SIZE

MIB = 1 << 20
ENDPOINT = "alluxio.underfs.s3.endpoint"
SLOW_DOWN = s3_error(503, "SlowDown")
CONTENT = random.Random(1).randbytes(17 * MIB)


@pytest.fixture(autouse=True)
def environment(tmp_path, monkeypatch):
    monkeypatch.setattr(sender, "PAUSES", RetryPolicy.endless(1, 1))
    with storage_environment(tmp_path):
        os.environ["NO_PROXY"] = "127.0.0.1"
        yield


@pytest.fixture
def certificate(tmp_path):
    issued = Authority(tmp_path).issue("bucket", "127.0.0.1")
    os.environ["AWS_CA_BUNDLE"] = str(issued.authority)
    return issued


@pytest.fixture
def odd(s3):
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
def bucket(s3):
    return s3.new_bucket()


@pytest.mark.parametrize("service", ["s3", "google", pytest.param("azure", marks=pytest.mark.azure)])
async def test_every_kind_of_request_outlasts_many_errors(service, request, s3, tmp_path):
    """Each kind had a count of retries, which a few seconds of throttling used up."""
    server, counts = request.getfixturevalue(service), {}

    def is_refused(one):
        counts[one.method, one.target] = count = counts.get((one.method, one.target), 0) + 1
        return count <= 7

    with odd_service(server.endpoint) as odd:
        odd.answer(is_refused, Answer(429))
        if service == "azure":
            store = ufs.open(f"abfs://{server.new_container()}@{azure_server.HOST}", server.options_at(odd.endpoint))
        elif service == "google":
            account = {"fs.gcs.credential.path": str(write_account(tmp_path, odd.endpoint))}
            store = ufs.open(f"gs://{s3.new_bucket()}", account | {"fs.gs.storage.root.url": odd.endpoint})
        else:
            store = ufs.open(f"s3://{s3.new_bucket()}", options(s3, odd))
        await store.make_directory("/d")
        await store.write("/d/a", b"data", condition=ABSENT)
        await store.rename_file("/d/a", "/d/b")
        if service == "s3" and (removing := store._objects._leftovers._task):
            await until(removing.done, what="the removal of the probes, which goes on in the background")
        assert [child.name for child in await store.list("/d")] == ["b"]
        assert await store.read("/d/b", 0, 9) == b"data"
        assert await store.delete_directory("/d", recursive=True)
        await store.close()


@pytest.mark.parametrize("length", [MIB, 2 * MIB], ids=["direct", "botocore"])
async def test_an_upload_that_moves_outlasts_all_timeouts(s3, bucket, certificate, monkeypatch, length):
    """urllib3 sent under the timeout for connecting, and the wait for the reply began while the kernel still sent."""
    monkeypatch.setattr(connection, "CONNECT_TIMEOUT_S", 1.0)
    with tls_gateway(s3.endpoint, certificate) as gateway, Line(gateway.endpoint, length / 6) as line:
        store = ufs.open(f"s3://{bucket}", options(s3, line, socket_timeout="2s"))
        await put(store, "/f", CONTENT[:length])
        await store.close()
    assert [each.request_bytes for each in gateway.exchanges if each.method == "PUT"] == [length]


async def test_an_upload_that_stands_still_ends(s3, bucket):
    with Line(s3.endpoint) as line:
        store = ufs.open(f"s3://{bucket}", options(s3, line, socket_timeout="300ms", max_error_retry="0"))
        with line.silent(), pytest.raises(UfsError, match="does not answer in time"):
            await store._objects.put("f", CONTENT)
        await store.close()


async def test_a_part_that_is_refused_early_gets_the_new_keys(s3, bucket, certificate, tmp_path):
    """Under TLS, the refusal looked like a service that cannot be reached."""

    def write_keys(token):
        keys = f"aws_access_key_id={KEY_ID}\naws_secret_access_key={SECRET}\naws_session_token={token}"
        (tmp_path / "credentials").write_text(f"[default]\n{keys}\n")

    def fault_of(each):
        is_expired = "partNumber" in each.target and each.headers["x-amz-security-token"] == "old"
        return Refusal(400, "ExpiredToken", is_early=True) if is_expired else None

    del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    write_keys("old")
    with tls_gateway(s3.endpoint, certificate, fault_of) as gateway:
        store = ufs.open(f"s3://{bucket}", {ENDPOINT: gateway.endpoint})
        with pytest.raises(UfsAccessDenied, match="credentials have expired"):
            await store.write("/f", CONTENT)
        write_keys("new")
        await store.write("/f", CONTENT)
        assert await store.read("/f", 0, len(CONTENT)) == CONTENT
        await store.close()


async def test_a_dropped_connection_is_named(s3, bucket, certificate):
    """At the beginning of an upload it gave an AttributeError."""
    with tls_gateway(s3.endpoint, certificate, lambda _: Cut("request")) as gateway, briefly():
        store = ufs.open(f"s3://{bucket}", options(s3, gateway))
        for call in (put(store, "/f", CONTENT), put(store, "/f", b"x"), store.read("/f", 0, 9), store.list("/")):
            with pytest.raises(UfsError, match="connection to S3 at .* broke"):
                await call
        await store.close()


async def test_a_read_gets_through_a_line_that_cuts_every_reply(s3, bucket, certificate):
    s3.put(bucket, "f", CONTENT[: 2 * MIB])

    def fault_of(each):
        left = 2 * MIB - int(each.headers.get("range", "=0-").partition("=")[2].partition("-")[0])
        return Cut("reply", 200_000 / left, is_reset=False) if each.method == "GET" and left > 200_000 else None

    with tls_gateway(s3.endpoint, certificate, fault_of) as gateway, briefly():
        store = ufs.open(f"s3://{bucket}", options(s3, gateway))
        assert await store.read("/f", 0, 2 * MIB) == CONTENT[: 2 * MIB]
        await store.close()
    assert len(gateway.exchanges) > 10


def writing_meanwhile(s3, bucket, key):
    def throttle(_):
        s3.put(bucket, key, b"theirs")
        return SLOW_DOWN

    return throttle


async def test_a_condition_is_compared_again_after_a_pause(s3, bucket, odd):
    """At a service that ignores conditions, a retry would replace what another program has stored meanwhile."""

    def ignoring(one):
        return odd.forwarded(replace(one, headers={key: text for key, text in one.headers.items() if key[:3] != "if-"}))

    odd.serve(lambda one: one.method == "PUT" and one.path.endswith("/f"), writing_meanwhile(s3, bucket, "f"), times=1)
    odd.serve(bool, ignoring)
    store = ufs.open(f"s3://{bucket}", options(s3, odd))
    with pytest.raises(ConditionFailed):
        await store.write("/f", b"ours", condition=ABSENT)
    assert await store.read("/f", 0, 9) == b"theirs"
    await store.close()


@pytest.mark.parametrize("keys", [["a"], ["a", "b", "c"]], ids=["alone", "in bulk"])
async def test_a_version_is_compared_again_before_its_deletion_is_repeated(s3, bucket, odd, keys):
    """A rename would delete a newer version than the one that it has copied."""
    s3.put_many(bucket, keys)
    odd.serve(lambda one: one.method in ("DELETE", "POST"), writing_meanwhile(s3, bucket, "a"), times=1)
    objects = ufs.open(f"s3://{bucket}", options(s3, odd))._objects
    changed = await objects.delete_unchanged([await objects.head(key) for key in keys])
    assert [each.key for each in changed] == s3.keys(bucket) == ["a"]
    await objects.close()


async def test_a_key_that_a_bulk_deletion_throttles_is_deleted_next(s3, bucket, odd):
    s3.put(bucket, "b")
    refusal = b"<DeleteResult><Error><Key>b</Key><Code>SlowDown</Code></Error></DeleteResult>"
    odd.answer(bool, Answer(200, refusal), times=1)
    objects = ufs.open(f"s3://{bucket}", options(s3, odd))._objects
    await objects.delete(["a", "b"])
    assert not s3.keys(bucket) and [one.body.count(b"<Key>") for one in odd.requests] == [2, 1]
    await objects.close()


async def fail_with_both_libraries(scheme, endpoint, kind, text):
    store = ufs.open(f"{scheme}://bucket", {ENDPOINT: endpoint, "fs.gs.storage.root.url": endpoint, ANONYMOUS: "true"})
    for call in (lambda: store._objects.head("f"), lambda: store.checksums("/f")):
        with briefly(), pytest.raises(kind, match=text) as raised:
            await call()
        assert "secret" not in str(raised.value)
    await store.close()


@pytest.fixture
def refusing_server():
    """The address of a server that answers everything with a 407, in plain HTTP."""

    def serve():
        with suppress(OSError):
            while True:
                with listener.accept()[0] as client:
                    client.recv(65536)
                    client.sendall(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("scheme", ["s3", "gs"])
async def test_plain_http_and_proxies_are_named(scheme, refusing_server):
    """All of these said that the service cannot be reached, and sent the user to a server that was fine."""
    await fail_with_both_libraries(scheme, f"https://{refusing_server}", StorageMisconfigured, "plain HTTP")
    await fail_with_both_libraries(scheme, "https://s3.invalid", UfsError, f"through the proxy {DEAD_PROXY}")
    os.environ["HTTPS_PROXY"] = os.environ["HTTP_PROXY"] = f"http://user:secret@{refusing_server}"
    for endpoint in ("https://s3.invalid", "http://s3.invalid"):
        await fail_with_both_libraries(scheme, endpoint, StorageMisconfigured, f"proxy refuses.*{refusing_server}")


async def test_a_dead_address_does_not_use_up_the_timeout(monkeypatch):
    with ExitStack() as stack:
        dead, alive = (stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0)) for _ in range(2))
        stack.enter_context(socket.create_connection(dead.getsockname()))  # with a full queue, it drops packets
        (closed := stack.enter_context(socket.socket())).bind(("127.0.0.1", 0))
        addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", each.getsockname()) for each in (dead, closed, alive)]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: addresses)
        with await asyncio.wait_for(asyncio.to_thread(dial, "bucket.invalid", 0, 60), 30) as connected:
            assert connected.getpeername() == alive.getsockname()
        addresses.pop()
        with pytest.raises(TimeoutError):
            dial("bucket.invalid", 0, 0.3)


async def test_the_property_sets_the_size_of_parts(s3, bucket, odd):
    store = ufs.open(f"s3://{bucket}", options(s3, odd) | {PART_SIZE: "12MB"})
    await put(store, "/f", CONTENT)
    assert sorted(len(one.body) for one in odd.seen(lambda one: "partNumber" in one.query)) == [5 * MIB, 12 * MIB]
    await store.close()


async def test_the_first_upload_to_swift_fits_into_its_parts(s3, bucket, odd):
    odd.change(bool, lambda _, answer: replace(answer, headers={**answer.headers, "X-Openstack-Request-Id": "tx1"}))
    objects = ufs.open(f"s3://{bucket}", options(s3, odd))._objects
    writer = await objects.create("f", length := 100 << 30)
    await writer.write(CONTENT)
    await writer.expected_hash()
    assert len(writer._tags) + writer._cut.count(length - len(CONTENT)) <= 1_000
    await writer.abort()
    await objects.close()


async def test_google_takes_five_terabytes_of_known_length(odd):
    store = ufs.open("gs://bucket", {"fs.gs.storage.root.url": odd.endpoint, ANONYMOUS: "true"})
    assert (await store._objects.create("f", length := 5 * 10**12))._cut.count(length) <= 10_000
