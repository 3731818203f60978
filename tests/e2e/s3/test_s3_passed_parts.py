"""The parts of an upload that is written through to a bucket are that bucket's parts, and need no room in the cache."""

from __future__ import annotations

import base64
import hashlib
import http.client
import stat
import threading
import zlib
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from pyalluxio import FileSystem
from pyalluxio.errors import AlluxioError
from pyalluxio.proxy.s3.uploads import FOLDER
from pyalluxio.ufs.objects.sender import PAUSES
from tests.support.e2e import cluster, older_program, proxy
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.proxy import MB, Proxy, content, refused
from tests.support.e2e.uploads import data_of, upload
from tests.support.slow_line import Line
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

CACHE_MB = 32
PARTS = {number: data_of(5 * MB if number < 3 else MB, number) for number in (2, 1, 3)}
WHOLE = b"".join(PARTS[number] for number in sorted(PARTS))
ALWAYS_ASKS = {"alluxio.user.worker.list.refresh.interval": "1ms"}


@dataclass
class Site:
    servers: Cluster
    fs: FileSystem
    endpoint: Proxy
    s3: Any
    service: S3Server
    odd: OddService
    bucket: str = ""

    def check_object(self, expected: bytes) -> None:
        assert content(self.service.client, self.bucket, "k") == content(self.s3, self.bucket, "k") == expected
        self.until_no_upload()

    def until_no_upload(self) -> None:
        wait_until(lambda: not self.service.unfinished_uploads(self.bucket), 60, "the end of the bucket's upload")


def of_upload(method: str) -> Callable[[Request], bool]:
    return lambda request: request.method == method and "uploadId" in request.query


def names(named: dict[str, Any]) -> dict[str, Any]:
    return {name: named[name] for name in ("Bucket", "Key", "UploadId")}


def add_part(s3: Any, named: dict[str, Any], number: int) -> None:
    etag = s3.upload_part(**names(named), PartNumber=number, Body=PARTS[number])["ETag"]
    named["MultipartUpload"]["Parts"].append({"PartNumber": number, "ETag": etag})


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    master = {"alluxio.master.ttl.checker.interval": "200ms"}
    worker = {"alluxio.worker.ramdisk.size": f"{CACHE_MB}MB", cluster.PROCESSES: "2"}
    with (
        s3_server() as service,
        odd_service(service.endpoint) as odd,
        cluster.running(tmp_path_factory.mktemp("cluster"), master=master, worker=worker) as servers,
        servers.file_system() as fs,
        proxy.running(servers.folder / "proxy", servers.client, properties=ALWAYS_ASKS) as endpoint,
    ):
        yield Site(servers, fs, endpoint, endpoint.s3(), service, odd)


@pytest.fixture
def site(shared: Site) -> Iterator[Site]:
    bucket = shared.service.new_bucket()
    shared.fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=options(shared.service, shared.odd))
    # The first upload of a mount also probes the permission to abort.
    shared.s3.abort_multipart_upload(**names(upload(shared.s3, bucket, "first", {})))
    wait_until(lambda: not shared.service.unfinished_uploads(bucket), 60, "the end of the first upload")
    shared.odd.requests.clear()
    yield replace(shared, bucket=bucket)
    shared.fs.unmount(f"/{bucket}")


def test_each_part_is_sent_once_before_its_answer_and_stays_cached(site: Site) -> None:
    named = upload(site.s3, site.bucket, "k", PARTS, ContentType="a/b", Metadata={"m": "1"}, Tagging="t=2")
    sent = site.odd.seen(of_upload("PUT"))
    assert [(int(each.query["partNumber"]), each.body) for each in sent] == list(PARTS.items())
    assert site.service.keys(site.bucket) == []

    etag = site.s3.complete_multipart_upload(**named)["ETag"]

    assert site.fs.get_status(f"/{site.bucket}/k").in_alluxio_percentage == 100
    site.check_object(WHOLE)
    head = site.service.client.head_object(Bucket=site.bucket, Key="k")
    assert (head["ETag"], head["ContentType"], head["Metadata"]) == (etag, "a/b", {"m": "1"})
    assert site.service.client.get_object_tagging(Bucket=site.bucket, Key="k")["TagSet"] == [{"Key": "t", "Value": "2"}]
    assert site.s3.complete_multipart_upload(**named)["ETag"] == etag
    assert [len(site.odd.seen(of_upload(method))) for method in ("PUT", "POST", "DELETE")] == [3, 1, 0]


@pytest.mark.parametrize("kind", ["part", "new object", "replacement"])
def test_a_body_is_taken_no_faster_than_it_leaves(shared: Site, kind: str) -> None:
    """PyArrow gave up in the silence that followed its last byte."""
    bucket, data = shared.service.new_bucket(), data_of(10 * MB)
    if kind == "replacement":
        shared.service.put(bucket, "k", b"old")
    with Line(shared.service.endpoint, 10 * MB) as line:
        properties = shared.service.options | {"alluxio.underfs.s3.endpoint": line.endpoint}
        shared.fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=properties)
        target, named = f"/{bucket}/k", upload(shared.s3, bucket, "k", {}) if kind == "part" else None
        if named is not None:
            target += f"?partNumber=1&uploadId={named['UploadId']}"
        with closing(http.client.HTTPConnection(shared.endpoint.url.removeprefix("http://"), timeout=60)) as connection:
            connection.request("PUT", target, data, shared.endpoint.signed("PUT", target, data))
            carried_bytes, reply = line.uplink.carried_bytes, connection.getresponse()
        assert reply.status == 200
        assert carried_bytes > len(data) - 3 * MB
        assert line.uplink.carried_bytes < len(data) + MB
        if named is not None:
            named["MultipartUpload"]["Parts"] = [{"PartNumber": 1, "ETag": reply.headers["etag"]}]
            shared.s3.complete_multipart_upload(**named)
        replace(shared, bucket=bucket).check_object(data)
        shared.fs.unmount(f"/{bucket}")


def test_the_bucket_makes_copies_of_its_own_objects(site: Site) -> None:
    """A rename took as long as an upload."""
    data, source = data_of(6 * MB, 1), {"CopySource": f"{site.bucket}/old"}
    site.s3.put_object(Bucket=site.bucket, Key="old", Body=data, Metadata={"m": "1"})
    site.odd.requests.clear()
    named = upload(site.s3, site.bucket, "k", {})
    part = site.s3.upload_part_copy(**names(named), PartNumber=1, CopySourceRange=f"bytes={MB}-{6 * MB - 1}", **source)
    named["MultipartUpload"]["Parts"] = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    site.s3.complete_multipart_upload(**named)
    site.check_object(data[MB:])
    assert not site.odd.seen(lambda request: request.method == "PUT" and request.body)


def test_an_upload_may_be_twice_as_large_as_the_cache(site: Site) -> None:
    """Its parts went to the storage of `/`, which under `alluxio up` is the disk of the cache and the journal."""
    parts = {number: data_of(8 * MB, number) for number in range(1, 2 * CACHE_MB // 8 + 1)}
    named = upload(site.s3, site.bucket, "k", parts)
    assert not list(site.servers.ufs.rglob("0000?"))
    assert [part["Size"] for part in site.s3.list_parts(**names(named))["Parts"]] == [8 * MB] * len(parts)
    site.s3.complete_multipart_upload(**named)
    site.check_object(b"".join(parts.values()))


def test_open_uploads_do_not_hold_on_to_the_cache(site: Site) -> None:
    named = upload(site.s3, site.bucket, "k", PARTS)
    site.fs.write_bytes(f"/{site.bucket}/other", bytes((CACHE_MB - 4) * MB), write_type="MUST_CACHE")
    site.s3.complete_multipart_upload(**named)
    site.check_object(WHOLE)


def test_parts_may_be_uneven_replaced_left_out_copied_and_empty(site: Site) -> None:
    site.s3.put_object(Bucket=site.bucket, Key="k", Body=WHOLE)
    named = upload(site.s3, site.bucket, "k", {2: b"replaced", 5: b"left out", 10_000: b""})
    last = named["MultipartUpload"]["Parts"][-1]
    named["MultipartUpload"]["Parts"] = []
    add_part(site.s3, named, 2)
    copied = site.s3.upload_part_copy(**names(named), PartNumber=7, CopySource=f"{site.bucket}/k")["CopyPartResult"]
    named["MultipartUpload"]["Parts"] += [{"PartNumber": 7, "ETag": copied["ETag"]}, last]
    site.s3.complete_multipart_upload(**named)
    site.check_object(PARTS[2] + WHOLE)


def test_a_damaged_part_does_not_replace_the_good_one(site: Site) -> None:
    named = upload(site.s3, site.bucket, "k", {1: PARTS[1]})
    md5 = base64.b64encode(hashlib.md5(PARTS[1]).digest()).decode()
    with refused("BadDigest"):
        site.s3.upload_part(**names(named), PartNumber=1, Body=PARTS[2], ContentMD5=md5)
    site.s3.complete_multipart_upload(**named)
    site.check_object(PARTS[1])
    assert len(site.odd.seen(of_upload("PUT"))) == 1


def test_the_checksums_of_a_completion_are_verified(site: Site) -> None:
    """Also over a part that was copied, and so came without one."""
    site.s3.put_object(Bucket=site.bucket, Key="source", Body=PARTS[3])
    named = upload(site.s3, site.bucket, "k", {1: PARTS[1]}, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")
    copied = site.s3.upload_part_copy(**names(named), PartNumber=2, CopySource=f"{site.bucket}/source")
    del (part := copied["CopyPartResult"])["LastModified"]
    named["MultipartUpload"]["Parts"].append({"PartNumber": 2, **part})
    of_part, of_whole = (
        base64.b64encode(zlib.crc32(data).to_bytes(4)).decode() for data in (PARTS[3], PARTS[1] + PARTS[3])
    )
    assert part["ChecksumCRC32"] == site.s3.list_parts(**names(named))["Parts"][1]["ChecksumCRC32"] == of_part
    with refused("BadDigest"):
        site.s3.complete_multipart_upload(**named, ChecksumCRC32=of_part, ChecksumType="FULL_OBJECT")
    assert site.service.keys(site.bucket) == ["source"]
    site.s3.complete_multipart_upload(**named, ChecksumCRC32=of_whole, ChecksumType="FULL_OBJECT")
    site.check_object(PARTS[1] + PARTS[3])


def test_conditions_count_at_the_completion_and_a_refusal_keeps_the_parts(site: Site) -> None:
    named = upload(site.s3, site.bucket, "k", {1: b"mine"})
    site.service.put(site.bucket, "k", b"of another program")
    with refused("PreconditionFailed"):
        site.s3.complete_multipart_upload(**named, IfNoneMatch="*")
    etag = site.service.client.head_object(Bucket=site.bucket, Key="k")["ETag"]
    site.s3.complete_multipart_upload(**named, IfMatch=etag)
    site.check_object(b"mine")
    assert len(site.odd.seen(of_upload("PUT"))) == 1


def test_the_client_gets_md5s_from_a_bucket_with_other_etags(site: Site) -> None:
    """So it is with KMS."""
    md5, opaque = hashlib.md5(b"secret").hexdigest(), "f" * 32
    site.odd.change(of_upload("PUT"), lambda _, answer: replace(answer, headers={"ETag": f'"{opaque}"'}), times=1)
    site.odd.serve(
        of_upload("POST"),
        lambda request: site.odd.forwarded(replace(request, body=request.body.replace(opaque.encode(), md5.encode()))),
        times=1,
    )
    named = upload(site.s3, site.bucket, "k", {1: b"secret"})
    assert named["MultipartUpload"]["Parts"][0]["ETag"] == f'"{md5}"'
    site.s3.complete_multipart_upload(**named)
    assert [opaque.encode() in each.body for each in site.odd.seen(of_upload("POST"))] == [True]
    site.check_object(b"secret")


@pytest.mark.parametrize("end", ["abort", "abort in an outage", "ttl"])
def test_an_upload_that_ends_leaves_nothing_in_the_bucket(site: Site, end: str) -> None:
    named, is_away = upload(site.s3, site.bucket, "k", {1: b"x"}), end == "abort in an outage"
    assert site.service.unfinished_uploads(site.bucket) == ["k"]
    site.odd.answer(lambda _: is_away, s3_error(503, "ServiceUnavailable"))
    if end == "ttl":
        site.fs.set_attribute(f"{FOLDER}/{named['UploadId']}", ttl_ms=1, ttl_action="DELETE")
    else:
        site.s3.abort_multipart_upload(**names(named))
    wait_until(lambda: site.odd.seen(of_upload("DELETE")), 60)
    is_away = False
    site.until_no_upload()
    with refused("NoSuchUpload"):
        add_part(site.s3, named, 3)
    assert site.service.keys(site.bucket) == []


@pytest.mark.parametrize(("status", "code"), [(409, "ConditionalRequestConflict"), (404, "NoSuchUpload")])
def test_cached_parts_outlive_the_upload_in_the_bucket(site: Site, status: int, code: str) -> None:
    """A lifecycle rule or a conflict may end it. A part with a high number is not cached."""
    site.odd.answer(of_upload("POST"), s3_error(status, code), times=2)
    uncached = upload(site.s3, site.bucket, "k", {100: PARTS[3]})
    with refused("InvalidPart", "begin a new upload"):
        site.s3.complete_multipart_upload(**uncached)
    site.s3.abort_multipart_upload(**names(uncached))
    site.s3.complete_multipart_upload(**upload(site.s3, site.bucket, "k", {1: PARTS[3]}))
    site.check_object(PARTS[3])


@pytest.mark.parametrize("part_number", [1, 100], ids=["cached", "uncached"])
@pytest.mark.parametrize("later", ["cluster", "other program", "other program, after the cluster"])
def test_an_upload_that_loses_against_a_later_put_is_not_shown(site: Site, later: str, part_number: int) -> None:
    """Amazon confirms its completion, and keeps the PUT's object. Downloads of the upload's object then broke off."""
    named = upload(site.s3, site.bucket, "k", {part_number: PARTS[3]})
    if "cluster" in later:
        site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"later" if later == "cluster" else b"between")
    if later != "cluster":
        site.service.put(site.bucket, "k", b"later")

    def keep_later(_: Request, answer: Answer) -> Answer:
        site.service.put(site.bucket, "k", b"later")
        return answer

    site.odd.change(lambda each: of_upload("POST")(each) and site.bucket in each.path, keep_later)
    site.s3.complete_multipart_upload(**named)
    assert site.s3.head_object(Bucket=site.bucket, Key="k")["ContentLength"] == len(b"later")
    site.check_object(b"later")
    assert "Uploads" not in site.s3.list_multipart_uploads(Bucket=site.bucket)


@pytest.mark.parametrize("part_number", [1, 100], ids=["cached", "uncached"])
def test_an_upload_that_loses_against_a_later_delete_is_stored_again_or_fails(site: Site, part_number: int) -> None:
    site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"old")
    named = upload(site.s3, site.bucket, "k", {part_number: PARTS[3]})
    site.s3.delete_object(Bucket=site.bucket, Key="k")
    site.odd.change(
        of_upload("POST"),
        lambda _, answer: site.service.client.delete_object(Bucket=site.bucket, Key="k") and answer,
        times=1,
    )
    if part_number == 1:
        site.s3.complete_multipart_upload(**named)
        site.check_object(PARTS[3])
        return
    with refused("InvalidPart", "begin a new upload"):
        site.s3.complete_multipart_upload(**named)
    with refused("NoSuchKey"):
        content(site.s3, site.bucket, "k")
    assert site.service.keys(site.bucket) == []


def test_two_uploads_complete_on_one_new_key(site: Site) -> None:
    """The first was replaced before its file was complete, and tried to use its parts again."""
    first, second = (upload(site.s3, site.bucket, "k", {100: bytes([n]) * MB}) for n in range(2))
    with ThreadPoolExecutor(1) as thread:
        rivals = []

        def let_rival_queue(_: Request, answer: Answer) -> Answer:
            rivals.append(thread.submit(site.s3.complete_multipart_upload, **second))
            assert not wait(rivals, timeout=1).done, "it has to wait for the path"
            return answer

        site.odd.change(of_upload("POST"), let_rival_queue, times=1)
        site.s3.complete_multipart_upload(**first)
        rivals[0].result()
    site.check_object(b"\1" * MB)
    assert len(site.odd.seen(of_upload("POST"))) == 2


@contextmanager
def abandoned_put(site: Site, query: str, body: bytes) -> Iterator[None]:
    """Hang up while the bucket holds a part of a PUT. After the block it gets SlowDown, and time for a retry."""
    has_arrived, goes_on, target = threading.Event(), threading.Event(), f"/{site.bucket}/k{query}"

    def throttle(_: Request) -> Answer:
        has_arrived.set()
        goes_on.wait(60)
        return s3_error(503, "SlowDown")

    def is_last(request: Request) -> bool:
        is_own = of_upload("PUT")(request) and site.bucket in request.path  # an unused rule outlives its test
        return is_own and body[-16:] in request.body[-100:]  # a trailer may follow

    site.odd.serve(is_last, throttle, times=1)
    with closing(http.client.HTTPConnection(site.endpoint.url.removeprefix("http://"), timeout=60)) as connection:
        connection.request("PUT", target, body, site.endpoint.signed("PUT", target, body))
        assert has_arrived.wait(60)
    is_repeated = threading.Event()
    try:
        yield
        site.odd.change(is_last, lambda _, answer: is_repeated.set() or answer, times=1)
    finally:
        goes_on.set()
    is_repeated.wait(PAUSES.pause_s(1) + 1)  # the caller checks that it has had no effect


@pytest.mark.parametrize("abandoned", [b"older", PARTS[3]], ids=["other bytes", "same bytes"])
def test_an_abandoned_part_does_not_replace_the_next(site: Site, abandoned: bytes) -> None:
    """With KMS even the same bytes get a new ETag, and the completion would name an outdated one."""
    named = upload(site.s3, site.bucket, "k", {})
    with abandoned_put(site, f"?partNumber=3&uploadId={named['UploadId']}", abandoned):
        add_part(site.s3, named, 3)
    assert len(site.odd.seen(of_upload("PUT"))) == 2
    site.s3.complete_multipart_upload(**named)
    site.check_object(PARTS[3])


def test_an_abandoned_object_does_not_replace_the_next(site: Site) -> None:
    site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"first")
    with abandoned_put(site, "", bytes(17 * MB) + b"the end of the older one"):
        site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"newer")
    site.until_no_upload()
    assert not site.odd.seen(of_upload("POST"))
    site.check_object(b"newer")


def test_a_deletion_comes_after_an_abandoned_object_that_was_stored(site: Site) -> None:
    """The leader adopted that object while the deletion waited, which then reported success and left it."""
    is_stored, goes_on, target = threading.Event(), threading.Event(), f"/{site.bucket}/k"
    site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"first")
    site.odd.change(
        lambda one: one.body == b"given up", lambda _, reply: is_stored.set() or (goes_on.wait(60) and reply)
    )
    with closing(http.client.HTTPConnection(site.endpoint.url.removeprefix("http://"), timeout=60)) as connection:
        connection.request("PUT", target, b"given up", site.endpoint.signed("PUT", target, b"given up"))
        assert is_stored.wait(60)
    with ThreadPoolExecutor(1) as thread:
        deleting = thread.submit(site.s3.delete_object, Bucket=site.bucket, Key="k")
        wait([deleting], timeout=1)
        goes_on.set()
        deleting.result()
    assert "Contents" not in site.s3.list_objects_v2(Bucket=site.bucket)


@pytest.mark.parametrize("needs_condition", [False, True])
def test_a_completion_risks_no_conflict_unless_a_policy_demands_it(site: Site, needs_condition: bool) -> None:
    """S3 ends an upload whose conditional completion meets another write, and this part has no cached copy."""

    def is_refused(request: Request) -> bool:
        has_condition = bool(request.headers.keys() & {"if-match", "if-none-match"})
        return of_upload("POST")(request) and site.bucket in request.path and has_condition != needs_condition

    refusal = s3_error(403, "AccessDenied") if needs_condition else s3_error(409, "ConditionalRequestConflict")
    site.odd.answer(is_refused, refusal)
    for data in (PARTS[3], PARTS[3][::-1]):
        site.s3.complete_multipart_upload(**upload(site.s3, site.bucket, "k", {100: data}))
        site.check_object(data)


def failed_upload(site: Site, part_number: int = 100, **condition: str) -> dict[str, Any]:
    """Return an upload to d/k whose completion a gateway holds back. Only a part with a low number is cached."""
    named = upload(site.s3, site.bucket, "d/k", {part_number: PARTS[3]})
    site.odd.answer(of_upload("POST"), s3_error(400, "HeldByGateway"), times=1)
    with pytest.raises(ClientError, match="HeldByGateway"):
        site.s3.complete_multipart_upload(**named, **condition)
    return named


def deliver_completion(site: Site) -> None:
    site.odd.forwarded(site.odd.seen(of_upload("POST"))[0])


def deny_aborts(site: Site) -> None:
    site.odd.answer(lambda each: of_upload("DELETE")(each) and site.bucket in each.path, s3_error(403, "AccessDenied"))


@pytest.mark.parametrize("is_repeated", [False, True])
def test_a_failed_completion_can_be_repeated_but_replaces_no_newer_object(site: Site, is_repeated: bool) -> None:
    """The folder of its key is deleted after the failure and created again, which must not end the upload."""
    named = failed_upload(site)
    if is_repeated:
        site.s3.complete_multipart_upload(**named)
        assert content(site.service.client, site.bucket, "d/k") == PARTS[3]
    site.s3.put_object(Bucket=site.bucket, Key="d/k", Body=b"newer")
    deliver_completion(site)
    assert content(site.service.client, site.bucket, "d/k") == b"newer"


def test_the_repetition_of_an_aborted_upload_does_not_abort_its_rival(site: Site) -> None:
    first, second = failed_upload(site), failed_upload(site)
    with refused("InvalidPart", "begin a new upload"):
        site.s3.complete_multipart_upload(**first)
    site.s3.complete_multipart_upload(**second)
    assert content(site.service.client, site.bucket, "d/k") == PARTS[3]


@pytest.mark.parametrize("part_number", [1, 100])
def test_a_late_completion_does_not_create_a_deleted_key(site: Site, part_number: int) -> None:
    failed_upload(site, part_number)
    site.s3.delete_object(Bucket=site.bucket, Key="d/k")
    deliver_completion(site)
    assert "d/k" not in site.service.keys(site.bucket)


def test_a_bucket_that_allows_no_aborts_gets_no_parts_before_the_completion(shared: Site) -> None:
    """Nothing could stop a late completion that has no condition."""
    deny_aborts(site := replace(shared, bucket=shared.service.new_bucket()))
    site.fs.mount(f"/{site.bucket}", f"s3://{site.bucket}/", properties=options(site.service, site.odd))
    site.odd.requests.clear()
    for data in (b"first", b"second"):
        named = upload(site.s3, site.bucket, "k", {100: data})
        assert not site.odd.seen(lambda request, data=data: data in request.body)
        site.s3.complete_multipart_upload(**named)
        assert content(site.service.client, site.bucket, "k") == data
    assert len(site.odd.seen(lambda each: each.method == "DELETE" and each.path == f"/{site.bucket}/k")) == 1


def test_a_key_stays_unchanged_until_its_upload_is_gone(site: Site) -> None:
    """The client's own condition would hold again after a deletion. An administrator must be able to free the key."""
    failed_upload(site, IfNoneMatch="*")
    deny_aborts(site)
    path, upload_id = f"/{site.bucket}/d/k", site.odd.seen(of_upload("POST"))[0].query["uploadId"]
    site.fs.create_directory(f"/{site.bucket}/d", allow_exists=True)
    site.fs.write_bytes(source := f"/{site.bucket}/newer", b"newer", write_type="THROUGH")
    with pytest.raises(AlluxioError, match="is not aborted yet"):
        site.fs.rename(source, path)
    site.service.client.abort_multipart_upload(Bucket=site.bucket, Key="d/k", UploadId=upload_id)
    site.fs.rename(source, path)
    assert content(site.service.client, site.bucket, "d/k") == b"newer"


def test_a_refused_deletion_aborts_no_upload(site: Site) -> None:
    site.s3.put_object(Bucket=site.bucket, Key="d/k", Body=b"old")
    site.fs.set_attribute(f"/{site.bucket}", mode=0o777)
    site.fs.set_attribute(f"/{site.bucket}/d", mode=0o1777)
    named = failed_upload(site)
    properties = {**site.servers.client, "alluxio.security.login.username": "eve"}
    with FileSystem(properties=properties) as eve, pytest.raises(AlluxioError, match="Permission denied"):
        eve.delete(f"/{site.bucket}/d", recursive=True)
    site.s3.complete_multipart_upload(**named)
    assert content(site.service.client, site.bucket, "d/k") == PARTS[3]


def test_refused_parts_do_not_block_their_key(site: Site) -> None:
    deny_aborts(site)
    site.odd.answer(of_upload("POST"), s3_error(400, "InvalidPart"), times=2)
    with refused("InvalidPart", "begin a new upload"):
        site.s3.complete_multipart_upload(**upload(site.s3, site.bucket, "k", {100: PARTS[3]}))
    site.s3.complete_multipart_upload(**upload(site.s3, site.bucket, "k", {1: b"cached"}))
    assert content(site.service.client, site.bucket, "k") == b"cached"


@pytest.mark.parametrize("case", ["new", "replaced", "only new", "directory not stored"])
def test_a_folder_gets_its_file_at_the_completion(shared: Site, case: str) -> None:
    fs, s3 = shared.fs, shared.s3
    bucket, key = case.replace(" ", "-"), "k" if case == "directory not stored" else "d/k"
    fs.create_directory(f"/{bucket}", write_type="MUST_CACHE" if case == "directory not stored" else "THROUGH")
    if case == "replaced":
        fs.write_bytes(f"/{bucket}/{key}", b"old", write_type="CACHE_THROUGH", mode=0o640, recursive=True)
    named, path = upload(s3, bucket, key, PARTS), shared.servers.ufs / bucket / key
    assert path.read_bytes() == b"old" if case == "replaced" else not path.parent.exists()

    etag = s3.complete_multipart_upload(**named, **({"IfNoneMatch": "*"} if case == "only new" else {}))["ETag"]

    assert stat.S_IMODE(path.stat().st_mode) == (0o640 if case == "replaced" else 0o644)
    found = fs.get_status(f"/{bucket}/{key}", sync_interval_ms=0)
    assert found.is_persisted and all(block.locations for block in found.blocks)
    assert path.read_bytes() == content(s3, bucket, key) == WHOLE
    assert s3.head_object(Bucket=bucket, Key=key)["ETag"] == etag
    fs.delete(found.path)
    # The next case needs this room twice, for its parts and for its blocks.
    wait_until(lambda: fs.workers()[0].used_bytes < CACHE_MB * MB - 2 * len(WHOLE), 60, "room in the cache")


def test_the_record_of_an_upload_costs_its_own_bucket_no_request(site: Site, tmp_path: Path) -> None:
    """If `/` was a bucket, each part took two lookups there, and an abort had to wait for it."""
    in_bucket = {"alluxio.proxy.s3.uploads.folder": f"/{site.bucket}{FOLDER}"}
    with proxy.running(tmp_path, site.servers.client, properties=in_bucket) as endpoint:
        s3 = endpoint.s3()
        named = upload(s3, site.bucket, "k", {1: b"x", 2: b"y"})
        s3.abort_multipart_upload(**names(named))
    site.until_no_upload()
    assert [each.target for each in site.odd.requests if named["UploadId"] in each.target] == []


def test_a_bucket_in_maintenance_gets_no_further_part(site: Site) -> None:
    """Proxy and worker both remember the upload from its first part."""
    named, set_mode = upload(site.s3, site.bucket, "k", {3: PARTS[3]}), ("fsadmin", "ufs", f"s3://{site.bucket}/")
    assert site.servers.alluxio(*set_mode, "--mode", "readOnly").returncode == 0
    try:
        with refused("AccessDenied"):
            site.s3.upload_part(**names(named), PartNumber=3, Body=b"refused")
    finally:
        assert site.servers.alluxio(*set_mode, "--mode", "readWrite").returncode == 0
    site.s3.complete_multipart_upload(**named)
    site.check_object(PARTS[3])


def test_a_read_only_bucket_gets_no_upload(shared: Site) -> None:
    bucket = shared.service.new_bucket()
    shared.fs.mount("/frozen", f"s3://{bucket}/", properties=shared.service.options, read_only=True)
    with refused("AccessDenied", "read-only"):
        upload(shared.s3, "frozen", "k", PARTS)
    assert shared.service.unfinished_uploads(bucket) == []


@pytest.mark.parametrize("is_replacement", [False, True])
def test_a_worker_dies_when_the_bucket_has_just_made_the_object(site: Site, is_replacement: bool) -> None:
    """The parts are used up then, and this one has no cached copy: deleting the object would lose the upload."""
    if is_replacement:
        site.s3.put_object(Bucket=site.bucket, Key="k", Body=b"old")
    named, worker = upload(site.s3, site.bucket, "k", {100: PARTS[3]}), site.servers.worker
    site.odd.change(of_upload("POST"), lambda _, answer: worker.kill() or answer, times=1)
    site.odd.answer(lambda each: of_upload("POST")(each) and site.bucket in each.path, s3_error(404, "NoSuchUpload"))
    with ThreadPoolExecutor(1) as thread:
        completion = thread.submit(site.endpoint.s3(attempts=5).complete_multipart_upload, **named)
        wait_until(lambda: not worker.is_running, 60)
        worker.start()
        etag = completion.result()["ETag"]
    site.check_object(PARTS[3])
    assert site.s3.head_object(Bucket=site.bucket, Key="k")["ETag"] == etag


def test_uploads_continue_between_releases_and_after_all_their_servers_have_died(site: Site, tmp_path: Path) -> None:
    """It is the last test, since it replaces the worker."""
    source, servers = older_program.source_of(older_program.LAST, tmp_path / "old"), site.servers
    with proxy.running(tmp_path / "proxy", servers.client, source=source) as endpoint:
        for first, second, last in (
            (endpoint.s3(), site.s3, site.s3),
            (site.s3, endpoint.s3(), site.s3),
            (site.s3, site.s3, endpoint.s3()),
        ):
            named = upload(first, site.bucket, "k", {1: PARTS[1]})
            add_part(second, named, 3)
            last.complete_multipart_upload(**named)
            site.check_object(PARTS[1] + PARTS[3])
            site.s3.delete_object(Bucket=site.bucket, Key="k")

    named = upload(site.s3, site.bucket, "k", {1: PARTS[1]})
    servers.worker.kill()
    servers.master.kill()
    servers.master.start()
    servers.add_worker(source=source)
    add_part(site.s3, named, 2)
    servers.add_worker()
    add_part(site.s3, named, 3)
    site.s3.complete_multipart_upload(**named)
    site.check_object(WHOLE)
