"""Files that are written through to a bucket that other programs write, too: who wins, and what a write costs."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from pyalluxio import FileSystem
from pyalluxio.errors import Aborted, AlreadyExists, Unavailable
from pyalluxio.fsspec import AlluxioFileSystem
from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.proxy import refused
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

THROUGH = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}
OBJECTS = 6


@dataclass
class Setting:
    """A bucket, mounted under its own name; the cluster's requests pass `odd`."""

    bucket: str
    service: S3Server
    odd: OddService
    client: dict[str, str]
    fs: FileSystem
    s3: Any

    def read(self, key: str) -> bytes:
        """Return an object, which must be the same through the endpoint and in the bucket."""
        ours, theirs = (
            each.get_object(Bucket=self.bucket, Key=key)["Body"].read() for each in (self.s3, self.service.client)
        )
        assert ours == theirs
        return bytes(ours)

    def overtake(self, key: str, data: bytes) -> None:
        """Let another program write a key right before the cluster's next write of it arrives."""

        def act(request: Request) -> Answer:
            self.service.put(self.bucket, key, data)
            return self.odd.forwarded(request)

        self.odd.serve(lambda request: request.method == "PUT" and request.path.endswith(key), act, times=1)


@pytest.fixture(scope="module")
def setting(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Setting]:
    folder = tmp_path_factory.mktemp("through")
    with (
        s3_server() as service,
        odd_service(service.endpoint) as odd,
        cluster.spread(folder) as servers,
        servers.file_system(user_file_writetype_default="CACHE_THROUGH") as fs,
        proxy.running(folder / "proxy", servers.client) as endpoint,
    ):
        bucket = service.new_bucket()
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=S3Server(odd.endpoint).options)
        for number in [*range(20)] * 2:  # each worker tests the service's conditions for a new key, and for an old one
            fs.write_bytes(f"/{bucket}/first/{number}", b"x", recursive=True, overwrite=True)
        yield Setting(bucket, service, odd, {**servers.client, **THROUGH}, fs, endpoint.s3())


def writer_of(setting: Setting, way: str, stack: ExitStack, folder: Path) -> Callable[[str, bytes], object]:
    top, fs = f"/{setting.bucket}", setting.fs

    def stream(key: str, data: bytes) -> None:
        with fs.open(f"{top}/{key}", "wb", recursive=True) as file:
            file.write(data)

    if way == "mount":
        here = stack.enter_context(mounted.host(folder, setting.client)).mount().here / setting.bucket
        (here / "cost-mount").mkdir()
        return lambda key, data: (here / key).write_bytes(data)
    spec = AlluxioFileSystem(properties=setting.client)
    return {
        "bytes": lambda key, data: fs.write_bytes(f"{top}/{key}", data, recursive=True, overwrite=True),
        "stream": stream,
        "fsspec": lambda key, data: spec.pipe_file(f"{top}/{key}", data),
        "endpoint": lambda key, data: setting.s3.put_object(Bucket=setting.bucket, Key=key, Body=data),
    }[way]


@pytest.mark.parametrize(
    "way", ["bytes", "stream", "fsspec", "endpoint", pytest.param("mount", marks=mounted.needs_fuse)]
)
def test_a_small_object_costs_one_request(setting: Setting, way: str, tmp_path: Path) -> None:
    """Each further request adds the bucket's latency to every chunk of an array and every file of a partition."""
    keys = [f"cost-{way}/{number}" for number in range(OBJECTS)]
    with ExitStack() as stack:
        write = writer_of(setting, way, stack, tmp_path)
        for data in (b"new", b"replaced"):
            write(f"cost-{way}/first", data)  # connects, and learns of the folder and the service
            setting.odd.requests.clear()
            for key in keys:
                write(key, data)
            sent = [(request.method, request.path) for request in setting.odd.requests]
            # The listing of the folder may expire meanwhile.
            listings = [each for each in sent if each[0] == "GET" and each[1].rstrip("/") == f"/{setting.bucket}"]
            assert [each for each in sent if each not in listings] == [("PUT", f"/{setting.bucket}/{k}") for k in keys]
            assert len(listings) <= 2
    assert setting.read(keys[0]) == b"replaced"


def test_the_bucket_decides_who_creates_a_key(setting: Setting) -> None:
    """A commit that another program makes at the last moment must stay, and the loser has to see it."""
    s3, fs, bucket = setting.s3, setting.fs, setting.bucket
    s3.put_object(Bucket=bucket, Key="log/0", Body=b"first")
    setting.overtake("log/1", b"same")
    with refused("PreconditionFailed"):
        s3.put_object(Bucket=bucket, Key="log/1", Body=b"same", IfNoneMatch="*")
    setting.overtake("log/2", b"theirs")
    with refused("PreconditionFailed"):
        s3.copy_object(Bucket=bucket, Key="log/2", CopySource=f"{bucket}/log/0", IfNoneMatch="*")
    setting.overtake("log/3", b"theirs")
    with pytest.raises(AlreadyExists):
        fs.write_bytes(f"/{bucket}/log/3", b"ours")
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket, Prefix="log/")["Contents"]] == [
        f"log/{number}" for number in range(4)
    ]
    assert [setting.read(f"log/{number}") for number in (1, 2, 3)] == [b"same", b"theirs", b"theirs"]
    for key in ("log/1", "log/3"):
        setting.service.client.delete_object(Bucket=bucket, Key=key)
    s3.put_object(Bucket=bucket, Key="log/1", Body=b"again", IfNoneMatch="*")
    with fs.open(f"/{bucket}/log/3", "xb") as file:
        file.write(b"again")
    assert setting.read("log/1") == setting.read("log/3") == b"again"


def test_the_bucket_decides_which_version_is_replaced(setting: Setting) -> None:
    """Icechunk and Iceberg move their branches by If-Match, with an ETag from either side."""
    s3, fs, bucket, direct = setting.s3, setting.fs, setting.bucket, setting.service.client
    ref = {"Bucket": bucket, "Key": "refs/main"}
    with refused("NoSuchKey"):
        s3.put_object(**ref, Body=b"0", IfMatch=f'"{"0" * 32}"')
    first = s3.put_object(**ref, Body=b"1")["ETag"]
    s3.put_object(**ref, Body=b"2", IfMatch=first)
    unknown_here = direct.put_object(**ref, Body=b"3")["ETag"]
    fourth = s3.put_object(**ref, Body=b"4", IfMatch=unknown_here)["ETag"]
    setting.overtake("refs/main", b"theirs")
    for etag in (fourth, first):
        with refused("PreconditionFailed"):
            s3.put_object(**ref, Body=b"5", IfMatch=etag)
        assert setting.read("refs/main") == b"theirs"
    file_id = fs.get_status(f"/{bucket}/refs/main").file_id
    setting.overtake("refs/main", b"theirs again")
    with pytest.raises(Aborted):
        fs.write_bytes(f"/{bucket}/refs/main", b"ours", if_file_id=file_id)
    assert setting.read("refs/main") == b"theirs again"
    setting.overtake("refs/main", b"overwritten")
    s3.put_object(**ref, Body=b"without a condition")
    assert setting.read("refs/main") == b"without a condition"


def test_an_upload_is_completed_on_a_condition(setting: Setting) -> None:
    """The key may change while the parts arrive; a refused upload can be completed with another condition."""
    s3, key, data = setting.s3, {"Bucket": setting.bucket, "Key": "parts/object"}, os.urandom(2 << 20)
    old = s3.put_object(**key, Body=b"old")["ETag"]
    upload = {**key, "UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=data)["ETag"]}]}
    setting.service.put(setting.bucket, "parts/object", b"theirs")
    for condition in ({"IfMatch": old}, {"IfNoneMatch": "*"}):
        with refused("PreconditionFailed"):
            s3.complete_multipart_upload(**upload, MultipartUpload=parts, **condition)
    s3.complete_multipart_upload(**upload, MultipartUpload=parts, IfMatch=s3.head_object(**key)["ETag"])
    assert setting.read("parts/object") == data
    s3.put_object(**key, Body=b"new", IfMatch=setting.service.client.head_object(**key)["ETag"])
    assert [name for name in setting.service.keys(setting.bucket) if ".alluxio" in name] == []


@pytest.mark.parametrize("lengths", [[100], [5 << 20, 100]], ids=["one part", "two parts"])
def test_an_upload_has_the_same_etag_in_the_bucket(setting: Setting, lengths: list[int]) -> None:
    """A program keeps the ETag, and later reads the bucket with `If-Match`."""
    s3, key = setting.s3, {"Bucket": setting.bucket, "Key": f"etag/{len(lengths)}"}
    for _ in ("new", "replaced"):
        upload = {**key, "UploadId": s3.create_multipart_upload(**key)["UploadId"]}
        pieces = [os.urandom(length) for length in lengths]
        parts = [
            {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=piece)["ETag"]}
            for number, piece in enumerate(pieces, start=1)
        ]
        etag = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["ETag"]
        assert setting.service.client.get_object(**key, IfMatch=etag)["Body"].read() == b"".join(pieces)
    assert setting.service.unfinished_uploads(setting.bucket) == []


def test_a_lost_reply_is_not_a_lost_race(setting: Setting) -> None:
    """The writer would make its commit a second time."""
    lost = lambda request, answer: s3_error(500, "InternalError")  # noqa: E731
    setting.odd.change(lambda request: request.method == "PUT" and request.path.endswith("/once"), lost, times=1)
    setting.s3.put_object(Bucket=setting.bucket, Key="once", Body=b"1", IfNoneMatch="*")
    assert setting.read("once") == b"1"


def test_an_overtaken_write_with_a_lost_reply_is_not_reported_as_refused(setting: Setting) -> None:
    """It has taken place, and another program has built on it. A plain overwrite is simply sent again."""

    def overtake(request: Request, answer: Answer) -> Answer:
        setting.service.put(setting.bucket, request.path.rpartition("/")[2], b"2")
        return s3_error(500, "InternalError")

    for key in ("/lost-new", "/lost-put", "/lost-plain"):
        setting.odd.change(lambda each, key=key: each.method == "PUT" and each.path.endswith(key), overtake, times=1)
    with pytest.raises(Unavailable, match="may or may not"):
        setting.fs.write_bytes(f"/{setting.bucket}/lost-new", b"1")
    with refused("ServiceUnavailable"):
        setting.s3.put_object(Bucket=setting.bucket, Key="lost-put", Body=b"1", IfNoneMatch="*")
    setting.s3.put_object(Bucket=setting.bucket, Key="lost-plain", Body=b"1")
    stored = [
        setting.service.client.get_object(Bucket=setting.bucket, Key=f"lost-{key}") for key in ("new", "put", "plain")
    ]
    assert [each["Body"].read() for each in stored] == [b"2", b"2", b"1"]


def test_a_throttled_writer_takes_no_equal_object_for_its_own(setting: Setting) -> None:
    """Both writers would hold the lock that an empty object stands for."""

    def throttle(request: Request) -> Answer:
        setting.service.put(setting.bucket, "lock", b"")
        return s3_error(503, "SlowDown")

    setting.odd.serve(lambda request: request.method == "PUT" and request.path.endswith("/lock"), throttle, times=1)
    with refused("PreconditionFailed"):
        setting.s3.put_object(Bucket=setting.bucket, Key="lock", Body=b"", IfNoneMatch="*")


def test_a_rename_replaces_no_object_that_appears_meanwhile(setting: Setting) -> None:
    """Programs for Hadoop commit by a rename, which must fail if the name is taken."""
    top = f"/{setting.bucket}/renamed"
    setting.fs.write_bytes(f"{top}/ours", b"ours", recursive=True)

    def refuse(request: Request) -> Answer:  # the emulator ignores the conditions of a copy
        setting.service.put(setting.bucket, "renamed/commit", b"theirs")
        return s3_error(412, "PreconditionFailed") if "if-none-match" in request.headers else odd.forwarded(request)

    odd = setting.odd
    odd.serve(lambda request: request.method == "PUT" and request.path.endswith("renamed/commit"), refuse, times=1)
    with pytest.raises(AlreadyExists):
        setting.fs.rename(f"{top}/ours", f"{top}/commit")
    setting.fs.rename(f"{top}/ours", f"{top}/next")
    assert (setting.read("renamed/commit"), setting.read("renamed/next")) == (b"theirs", b"ours")


def test_no_acknowledged_commit_is_lost(setting: Setting) -> None:
    """Three writers number their commits as those of a Delta table do, one of them directly in the bucket."""
    # The emulator compares and stores in two steps, so it gets one write at a time.
    one_at_a_time = ThreadPoolExecutor(1)
    setting.odd.serve(
        lambda request: request.method == "PUT" and "/table/" in request.path,
        lambda request: one_at_a_time.submit(setting.odd.forwarded, request).result(),
    )

    def commit(name: str, client: Any) -> dict[str, bytes]:
        won, number = {}, 0
        while len(won) < OBJECTS:
            key, data, number = f"table/{number}", f"{name} {number}".encode(), number + 1
            try:
                client.put_object(Bucket=setting.bucket, Key=key, Body=data, IfNoneMatch="*")
                won[key] = data
            except ClientError as error:
                assert error.response["Error"]["Code"] == "PreconditionFailed"
                client.head_object(Bucket=setting.bucket, Key=key)
        return won

    with one_at_a_time, ThreadPoolExecutor(3) as pool:
        results = list(pool.map(commit, "abc", [setting.s3, setting.s3, S3Server(setting.odd.endpoint).client]))
    for won in results:
        assert {key: setting.read(key) for key in won} == won


def test_uploads_leave_no_parts_in_the_bucket_if_workers_join(s3: S3Server, tmp_path: Path) -> None:
    """Later parts then go to another worker than the earlier ones."""
    bucket, first = s3.new_bucket(), os.urandom(5 << 20)
    always_asks = {"alluxio.user.worker.list.refresh.interval": "1ms"}
    with (
        cluster.running(tmp_path) as servers,
        servers.file_system() as fs,
        proxy.running(tmp_path / "proxy", servers.client, properties=always_asks) as endpoint,
    ):
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=s3.options)
        client, uploads = endpoint.s3(), [{"Bucket": bucket, "Key": str(number)} for number in range(8)]
        for upload in uploads:
            upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
            part = {"PartNumber": 1, "ETag": client.upload_part(**upload, PartNumber=1, Body=first)["ETag"]}
        wait_until(lambda: len(s3.unfinished_uploads(bucket)) == len(uploads), 30, "the uploads in the bucket")
        for _ in range(2):
            servers.add_worker()
        for upload in uploads[:4]:
            last = {"PartNumber": 2, "ETag": client.upload_part(**upload, PartNumber=2, Body=b"end")["ETag"]}
            client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part, last]})
            assert s3.client.get_object(Bucket=bucket, Key=upload["Key"])["Body"].read() == first + b"end"
        for upload in uploads[4:]:
            client.abort_multipart_upload(**upload)
        wait_until(lambda: not s3.unfinished_uploads(bucket), 30, "the end of the uploads in the bucket")


@pytest.mark.parametrize(
    ("way", "length_bytes"), [("bytes", 9), ("stream", 3 << 20), ("endpoint", 9), ("async", 9), ("async", 3 << 20)]
)
def test_a_request_that_a_proxy_has_held_brings_back_no_file(
    setting: Setting, way: str, length_bytes: int, tmp_path: Path
) -> None:
    """Its repetition has succeeded, and the file was deleted, before it reaches the bucket."""
    key, odd, fs = f"held/{way}-{length_bytes}", setting.odd, setting.fs
    path, data = f"/{setting.bucket}/{key}", os.urandom(length_bytes)

    def stores(request: Request) -> bool:
        return request.method == "PUT" and request.path.endswith(key)

    odd.answer(stores, Answer(504), times=1)
    if way == "async":
        fs.write_bytes(path, data, recursive=True, write_type="ASYNC_THROUGH")
        fs.persist(path, wait_s=60)
    else:
        with ExitStack() as stack:
            writer_of(setting, way, stack, tmp_path)(key, data)
    fs.delete(path)
    assert odd.forwarded(odd.seen(stores)[0]).status == 200
    assert not fs.exists(path)
    assert path not in [each.path for each in fs.list_status(f"/{setting.bucket}/held", sync_interval_ms=0)]
    assert "Contents" not in setting.service.client.list_objects_v2(Bucket=setting.bucket, Prefix=key)
