"""The S3 endpoint, used by boto3 and by hand."""

from __future__ import annotations

import base64
import hashlib
import json
import random
import socket
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import psutil
import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from pyalluxio.client import FileSystem
from tests.support.e2e import cluster, proxy
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.proxy import MB, Proxy, content, keys_of, refused
from tests.support.e2e.uploads import data_of, upload
from tests.support.ports import has_ipv6_loopback
from tests.support.scale import sample
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

PART = 300_000
UPLOADS = "/.alluxio_s3_api_metadata/multipart"


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster"), worker={"alluxio.worker.ramdisk.size": "256MB"}) as found:
        yield found


@pytest.fixture(scope="module")
def endpoint(servers: Cluster) -> Iterator[Proxy]:
    properties = {
        "alluxio.proxy.processes": "2",
        "alluxio.proxy.s3.complete.multipart.upload.min.part.size": str(PART),
        "alluxio.user.block.size.bytes.default": "2MB",
    }
    with proxy.running(servers.folder / "proxy", servers.client, properties=properties) as found:
        yield found


@pytest.fixture(scope="module")
def s3(endpoint: Proxy) -> Any:
    return endpoint.s3()


@pytest.fixture(scope="module")
def fs(servers: Cluster) -> Iterator[FileSystem]:
    with servers.file_system() as found:
        yield found


@pytest.fixture
def bucket(s3: Any, request: pytest.FixtureRequest) -> str:
    name = hashlib.md5(request.node.name.encode()).hexdigest()[:12]
    s3.create_bucket(Bucket=name)
    return name


def etag(data: bytes) -> str:
    return f'"{hashlib.md5(data).hexdigest()}"'


# --- objects ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("length", [0, 4096, MB + 1, 5 * MB + 3])
def test_an_object_is_a_stored_file(s3: Any, bucket: str, servers: Cluster, fs: FileSystem, length: int) -> None:
    """An S3 client deletes its own copy after the answer, and other clients read the same path."""
    data, key = data_of(length), "a b/ü+%2F&<x>/f"
    assert s3.put_object(Bucket=bucket, Key=key, Body=data)["ETag"] == etag(data)
    assert (servers.ufs / bucket / key).read_bytes() == fs.read_bytes(f"/{bucket}/{key}") == data
    assert content(s3, bucket, key) == data
    (listed,) = s3.list_objects_v2(Bucket=bucket)["Contents"]
    head = s3.head_object(Bucket=bucket, Key=key)
    assert (listed["Key"], listed["Size"], listed["ETag"]) == (key, length, etag(data))
    assert (head["ContentLength"], head["ETag"], head["LastModified"]) == (length, etag(data), listed["LastModified"])


def test_both_paths_lead_to_the_same_objects(endpoint: Proxy, s3: Any, bucket: str) -> None:
    """Clients of 2.9 have `/api/v1/s3` in their endpoint."""
    old = endpoint.s3(base="/api/v1/s3")
    old.put_object(Bucket=bucket, Key="d/k", Body=b"x")
    assert content(s3, bucket, "d/k") == b"x" and keys_of(old, bucket) == ["d/k"]
    assert bucket in [each["Name"] for each in old.list_buckets()["Buckets"]]
    assert endpoint.call("GET", f"/{bucket}%3Ad/k").body == b"x"


def test_files_of_other_clients_are_objects(s3: Any, bucket: str, servers: Cluster, fs: FileSystem) -> None:
    """Most data is not written through S3. An ETag that looked like an MD5 would make clients reject it."""
    (servers.ufs / bucket / "cold/deep").mkdir(parents=True)
    (servers.ufs / bucket / "cold/deep/f").write_bytes(b"stored")
    (servers.ufs / bucket / "cold/z").write_bytes(b"z")
    assert keys_of(s3, bucket, StartAfter="cold/deep/a") == ["cold/deep/f", "cold/z"]
    assert content(s3, bucket, "cold/deep/f") == b"stored"
    etags = set()
    for data in (b"one", b"two"):
        fs.write_bytes(f"/{bucket}/f", data, overwrite=True)
        etags.add(s3.head_object(Bucket=bucket, Key="f")["ETag"])
    assert len(etags) == 2 and all(each.endswith('-1"') for each in etags)
    with fs.open(f"/{bucket}/open", "wb"):
        assert keys_of(s3, bucket, Prefix="o") == []
        with refused("NoSuchKey"):
            content(s3, bucket, "open")


def test_ranges_and_conditions(s3: Any, bucket: str) -> None:
    """Readers of Parquet ask for ranges, and rely on If-Match not to mix two versions."""
    data = data_of(5 * MB)
    s3.put_object(Bucket=bucket, Key="k", Body=data)
    for asked, start, end in [("0-0", 0, 1), ("-8", -8, None), (f"{MB}-{5 * MB - 2}", MB, -1), ("7-", 7, None)]:
        assert content(s3, bucket, "k", Range=f"bytes={asked}", IfMatch=etag(data)) == data[start:end]
    assert s3.get_object(Bucket=bucket, Key="k", Range="bytes=2-3")["ContentRange"] == f"bytes 2-3/{5 * MB}"
    with refused("InvalidRange"):
        content(s3, bucket, "k", Range=f"bytes={5 * MB}-")
    with refused("PreconditionFailed"):
        content(s3, bucket, "k", IfMatch=etag(b""))
    with refused("304"):
        content(s3, bucket, "k", IfModifiedSince=datetime.now(UTC) + timedelta(hours=1))


def test_metadata_and_tags_follow_an_object(s3: Any, bucket: str) -> None:
    """Spark and web servers keep types and marks there; a new version must not inherit those of the old one."""
    kept = {"ContentType": "text/csv", "CacheControl": "no-cache", "Metadata": {"origin": "a  b"}}
    s3.put_object(Bucket=bucket, Key="k", Body=b"x", Tagging="a=1&b=x%20y", **kept)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    found = s3.get_object(Bucket=bucket, Key="copy")
    assert {name: found[name] for name in kept} == kept and (found["ETag"], found["TagCount"]) == (etag(b"x"), 2)
    s3.put_object_tagging(Bucket=bucket, Key="k", Tagging={"TagSet": [{"Key": "c", "Value": "<&>"}]})
    s3.copy_object(Bucket=bucket, Key="k", CopySource=f"{bucket}/k", MetadataDirective="REPLACE", Metadata={"n": "1"})
    assert s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] == [{"Key": "c", "Value": "<&>"}]
    found = s3.head_object(Bucket=bucket, Key="k")
    assert (found["Metadata"], found["ETag"], found.get("CacheControl")) == ({"n": "1"}, etag(b"x"), None)
    s3.put_object(Bucket=bucket, Key="k", Body=b"y")
    assert s3.head_object(Bucket=bucket, Key="k")["Metadata"] == {}
    assert s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"] == []
    with refused("MetadataTooLarge", "2048"):
        s3.put_object(Bucket=bucket, Key="k", Body=b"", Metadata={"m": "x" * 3000})


def test_a_failed_copy_changes_nothing(s3: Any, bucket: str, servers: Cluster, fs: FileSystem) -> None:
    """`aws s3 mv` deletes the source once CopyObject has succeeded, so a copy that lacks its bytes must fail."""
    s3.put_object(Bucket=bucket, Key="target", Body=b"old")
    fs.write_bytes(f"/{bucket}/source", b"new", write_type="THROUGH")
    (servers.ufs / bucket / "source").unlink()
    with pytest.raises(ClientError):
        s3.copy_object(Bucket=bucket, Key="target", CopySource=f"{bucket}/source")
    assert content(s3, bucket, "target") == b"old"


@pytest.mark.parametrize("length", [10, 3 * MB])
def test_a_failed_put_changes_nothing(endpoint: Proxy, s3: Any, bucket: str, fs: FileSystem, length: int) -> None:
    """A damaged or interrupted upload would replace good data, or appear as a short object."""
    s3.put_object(Bucket=bucket, Key="old", Body=b"old")
    data = data_of(length)
    for key in ("old", "new/key"):
        with refused("BadDigest"):
            s3.put_object(Bucket=bucket, Key=key, Body=data, ContentMD5=base64.b64encode(bytes(16)).decode())
        with refused("BadDigest"):
            s3.put_object(Bucket=bucket, Key=key, Body=data, ChecksumCRC32="AAAAAA==")
        headers = endpoint.signed("PUT", f"/{bucket}/{key}", data)
        assert b"XAmzContentSHA256Mismatch" in endpoint.send("PUT", f"/{bucket}/{key}", data[::-1], headers).body
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        given_up = endpoint.process.log_text().count("was given up")
        with socket.create_connection((HOST, endpoint.port), 30) as line:
            host = f"Host: {HOST}:{endpoint.port}\r\nContent-Length: {length}"
            line.sendall(f"PUT /{bucket}/{key} HTTP/1.1\r\n{host}\r\n{head}\r\n".encode() + data[:-1])
        wait_until(lambda n=given_up: endpoint.process.log_text().count("was given up") > n, 30, "the end of the PUT")
    assert content(s3, bucket, "old") == b"old"
    assert fs.get_status(f"/{bucket}").length == 1


def test_only_one_conditional_put_wins(endpoint: Proxy, s3: Any, bucket: str) -> None:
    """Delta Lake and Iceberg commit by If-None-Match; two winners would lose a transaction."""

    def put(number: int) -> bool:
        try:
            s3.put_object(Bucket=bucket, Key="log/1.json", Body=b"%d" % number, IfNoneMatch="*")
        except ClientError as error:
            assert error.response["Error"]["Code"] == "PreconditionFailed"
            return False
        return True

    with ThreadPoolExecutor(8) as pool:
        won = list(pool.map(put, range(8)))
    assert sum(won) == 1 and content(s3, bucket, "log/1.json") == b"%d" % won.index(True)
    with refused("PreconditionFailed"):
        s3.put_object(Bucket=bucket, Key="log/1.json", Body=b"", IfMatch=etag(b""))
    s3.put_object(Bucket=bucket, Key="log/1.json", Body=b"next", IfMatch=etag(b"%d" % won.index(True)))
    assert content(s3, bucket, "log/1.json") == b"next"


def test_readers_get_whole_versions_while_writers_race(endpoint: Proxy, bucket: str) -> None:
    """Each answer must be one version with its own ETag, and no writer may fail because of another."""
    s3, versions = endpoint.s3(max_pool_connections=8), [data_of(50_000 + n, n) for n in range(4)]

    def use(number: int) -> None:
        for _ in range(8):
            s3.put_object(Bucket=bucket, Key="d/k", Body=versions[number])
            found = s3.get_object(Bucket=bucket, Key="d/k")
            data = found["Body"].read()
            assert data in versions and found["ETag"] == etag(data)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(use, range(4)))


def test_folders_come_and_go_with_their_keys(s3: Any, bucket: str, fs: FileSystem, servers: Cluster) -> None:
    """A prefix without keys would stay in listings for ever; a directory that a user made must not vanish."""
    fs.create_directory(f"/{bucket}/own")
    for key in ("a/b/1", "marked/", "marked/2", "own/3"):
        s3.put_object(Bucket=bucket, Key=key)
    assert keys_of(s3, bucket) == ["a/b/1", "marked/", "marked/2", "own/3"]
    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=bucket)
    for key in ("a", "a/", "a/b/1", "marked/", "own/3", "missing"):
        s3.delete_object(Bucket=bucket, Key=key)
    assert keys_of(s3, bucket) == ["marked/2", "own/"] and not (servers.ufs / bucket / "a").exists()
    answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in ("own/", "marked/2", "x")]})
    assert [each["Key"] for each in answer["Deleted"]] == ["own/", "marked/2", "x"]
    assert fs.list_status(f"/{bucket}") == []
    s3.delete_bucket(Bucket=bucket)
    for use in (s3.put_object, s3.get_object, s3.delete_object):
        with refused("NoSuchBucket"):
            use(Bucket=bucket, Key="a/b")


@pytest.mark.parametrize("key", ["a//b", "../x", "a/./b", "q?x", "a\\b", "/lead", "x.alluxio.0x0123456789ABCDEF.tmp"])
def test_a_key_that_would_be_another_path_is_refused(endpoint: Proxy, s3: Any, bucket: str, key: str) -> None:
    """It would overwrite, read or delete the file at that other path."""
    for plain in ("a/b", "q", "lead"):
        s3.put_object(Bucket=bucket, Key=plain, Body=b"mine")
    target = f"/{bucket}/{urllib.parse.quote(key)}"
    assert [endpoint.call(method, target).status for method in ("PUT", "GET", "DELETE")] == [400, 404, 204]
    assert keys_of(s3, bucket) == ["a/b", "lead", "q"]


def test_a_folder_of_another_program_is_named_as_the_obstacle(servers: Cluster, s3: Any, bucket: str) -> None:
    """The client was told to try again, which never helped."""
    assert keys_of(s3, bucket) == []
    (servers.ufs / bucket / "theirs").mkdir()
    (servers.ufs / bucket / "theirs/file").write_bytes(b"kept")
    with refused("ObjectExistsAsDirectory"):
        s3.put_object(Bucket=bucket, Key="theirs", Body=b"x")
    assert content(s3, bucket, "theirs/file") == b"kept"


def test_a_name_is_a_file_or_a_folder(s3: Any, bucket: str) -> None:
    """S3 allows both at once; replacing one by the other would lose data."""
    s3.put_object(Bucket=bucket, Key="a/b", Body=b"x")
    with refused("ObjectExistsAsDirectory"):
        s3.put_object(Bucket=bucket, Key="a")
    for key in ("a/b/", "a/b/c", "a/b/c/d"):
        with refused("ObjectParentIsFile"):
            s3.put_object(Bucket=bucket, Key=key)
        with refused("NoSuchKey"):
            content(s3, bucket, key)
    assert keys_of(s3, bucket, Prefix="a/b/") == [] and content(s3, bucket, "a/b") == b"x"


def test_what_is_not_supported_is_refused(endpoint: Proxy, s3: Any, bucket: str) -> None:
    """Ignoring it would delete a bucket in place of its policy, or store secrets without encryption."""
    with refused("NotImplemented"):
        s3.delete_bucket_policy(Bucket=bucket)
    for write in (s3.put_object, s3.create_multipart_upload):  # the storage is a folder
        with refused("InvalidRequest", "x-amz-server-side-encryption"):
            write(Bucket=bucket, Key="k", ServerSideEncryption="AES256")
    s3.put_object(Bucket=bucket, Key="as rclone does", ACL="private", StorageClass="STANDARD")
    with refused("NotImplemented", "x-amz-server-side-encryption-customer-"):
        s3.put_object(Bucket=bucket, Key="k", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    with refused("NotImplemented", "x-amz-expected-bucket-owner"):
        s3.delete_object(Bucket=bucket, Key="as rclone does", ExpectedBucketOwner="111122223333")
    s3.delete_object(Bucket=bucket, Key="as rclone does")
    assert b"x-amz-of-next-year" in endpoint.call("PUT", f"/{bucket}/k?X-Amz-Of-Next-Year=1", b"x").body
    assert endpoint.call("PUT", f"/{bucket}/k?partNumber=1", b"x").status == 501
    assert endpoint.call("PUT", f"/{bucket}/k?acl", b"x").status == 501
    bomb = b'<!DOCTYPE d [<!ENTITY e "x">]><Delete><Object><Key>&e;</Key></Object></Delete>'
    assert b"MalformedXML" in endpoint.call("POST", f"/{bucket}?delete", bomb).body
    with socket.create_connection((HOST, endpoint.port), 30) as line:
        line.sendall(b"GET / HTTP/1.1\r\nX: " + b"x" * 70_000)
        assert line.recv(100).startswith(b"HTTP/1.1 400")
    with socket.create_connection((HOST, endpoint.port), 30) as line, pytest.raises(ConnectionError):
        line.sendall(b"PUT /b/k HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n" + b"X: trailer\r\n" * 5_000_000)
    with refused("KeyTooLongError", "255"):
        s3.put_object(Bucket=bucket, Key="a/b/" + "x" * 256)
    for name in ("api", "x" * 256):
        assert b"InvalidBucketName" in endpoint.call("PUT", f"/{name}").body
    huge = {**endpoint.signed("PUT", f"/{bucket}/k"), "Content-Length": str(1 << 63)}
    assert b"EntityTooLarge" in endpoint.send("PUT", f"/{bucket}/k", None, huge).body
    assert keys_of(s3, bucket) == []


# --- listings --------------------------------------------------------------------------------------------------------


def listed(keys: list[str], prefix: str, delimiter: str, after: str) -> list[str]:
    """What S3 lists."""
    found = set()
    for key in keys:
        head, has, _ = key[len(prefix) :].partition(delimiter) if delimiter else (key[len(prefix) :], "", "")
        if key.startswith(prefix) and prefix + head + has > after:
            found.add(prefix + head + has)
    return sorted(found)


def test_listings_are_those_of_a_sorted_list_of_keys(s3: Any, bucket: str) -> None:
    """`a-b` sorts between `a` and `a/b`: a walk by names would make clients skip or repeat keys."""
    seed = random.randrange(1 << 32)
    print(f"SEED={seed}")
    chance, folders = random.Random(seed), ["a", "a-", "a-b", "b", "é"]
    leaves = ["a!", "a.b", "a0", "ab", "b-a", "😀", ""]
    keys = {"/".join([*chance.choices(folders, k=chance.randrange(4)), chance.choice(leaves)]) for _ in range(45)} - {
        ""
    }
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda key: s3.put_object(Bucket=bucket, Key=key), keys))
    starts = sorted({key[:end] for key in keys for end in range(len(key) + 1)})
    for _ in range(80):
        prefix = chance.choice(["", chance.choice(starts)[: chance.randrange(6)]])
        delimiter, after = chance.choice(["", "/", "/", "-", "a", "/a"]), chance.choice(["", chance.choice(starts)])
        operation, name = chance.choice([("list_objects", "Marker"), ("list_objects_v2", "StartAfter")])
        asked = {"Prefix": prefix, "Delimiter": delimiter, name: after, "MaxKeys": chance.choice([2, 7, 1000])}
        assert keys_of(s3, bucket, operation, **asked) == listed(sorted(keys), prefix, delimiter, after), asked


# --- multipart uploads -----------------------------------------------------------------------------------------------


def files_of(servers: Cluster, block_ids: Any) -> list[int]:
    return [(servers.tier / str(block_id)).stat().st_ino for block_id in block_ids]


def test_an_object_takes_over_the_blocks_of_its_parts(s3: Any, bucket: str, servers: Cluster, fs: FileSystem) -> None:
    """A copy would double the time of every large upload."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"old")
    parts = {9: data_of(1000, 9), 2: data_of(PART, 2), 5: data_of(PART, 5), 1: data_of(PART, 1)}
    named = upload(s3, bucket, "k", parts, Metadata={"m": "1"})
    of_upload = {name: named[name] for name in ("Bucket", "Key", "UploadId")}
    parts[2] = data_of(PART, 22)
    named["MultipartUpload"]["Parts"][1]["ETag"] = s3.upload_part(**of_upload, PartNumber=2, Body=parts[2])["ETag"]
    s3.upload_part(**of_upload, PartNumber=10, Body=b"left out")
    stored = fs.list_status(f"{UPLOADS}/{named['UploadId']}")[:-1]
    of_parts = files_of(servers, [part.block_ids[0] for part in stored])
    assert content(s3, bucket, "k") == b"old"

    answer = s3.complete_multipart_upload(**named)

    whole = b"".join(parts[number] for number in sorted(parts))
    digests = b"".join(hashlib.md5(parts[number]).digest() for number in sorted(parts))
    assert (servers.ufs / bucket / "k").read_bytes() == whole
    assert files_of(servers, fs.get_status(f"/{bucket}/k").block_ids) == of_parts
    wait_until(lambda: not (servers.tier / str(stored[0].block_ids[0])).exists(), 30, "the end of the parts")
    found = s3.get_object(Bucket=bucket, Key="k")
    assert (found["Body"].read(), found["Metadata"]) == (whole, {"m": "1"})
    assert answer["ETag"] == found["ETag"] == f'"{hashlib.md5(digests).hexdigest()}-4"'
    assert s3.complete_multipart_upload(**named)["ETag"] == answer["ETag"]
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    with refused("NoSuchUpload"):
        s3.complete_multipart_upload(**of_upload, MultipartUpload={"Parts": named["MultipartUpload"]["Parts"][:1]})


@pytest.mark.parametrize(
    "lengths",
    sample(
        [{1: PART, 2: PART + 5, 3: 7}, {1: PART, 2: 2 * PART}, {1: 0}, {1: PART, 2: 0}, {1: PART, 9000: PART}],
        {1: PART, 2: PART + 5, 3: 7},
        {1: 0},
        {1: PART, 2: 0},
    ),
    ids=["unequal", "longer last", "empty", "empty last", "beyond the cache"],
)
def test_any_parts_make_the_right_object(s3: Any, bucket: str, lengths: dict[int, int]) -> None:
    """s3fs sends parts of any size, and an upload may be larger than the cache."""
    parts = {number: data_of(length, number) for number, length in lengths.items()}
    s3.complete_multipart_upload(**upload(s3, bucket, "d/k", parts))
    assert content(s3, bucket, "d/k") == b"".join(parts.values())


def test_a_refused_completion_can_be_repeated(endpoint: Proxy, s3: Any, bucket: str, fs: FileSystem) -> None:
    """The parts may have taken hours. Another user must neither see nor complete them."""
    fs.set_attribute(f"/{bucket}", mode=0o777)
    s3.put_object(Bucket=bucket, Key="source", Body=data_of(2 * PART))
    named = upload(s3, bucket, "k", {1: b"small", 2: b"last"})
    of_upload, parts = {name: named[name] for name in ("Bucket", "Key", "UploadId")}, named["MultipartUpload"]["Parts"]
    for code, wrong in [
        ("EntityTooSmall", parts),
        ("InvalidPartOrder", parts[::-1]),
        ("InvalidPart", [{**parts[1], "ETag": etag(b"")}]),
        ("InvalidPart", [{**parts[1], "ETag": "1234"}]),
    ]:
        with refused(code):
            s3.complete_multipart_upload(**of_upload, MultipartUpload={"Parts": wrong})
    with refused("NoSuchUpload"):
        endpoint.s3("ann").complete_multipart_upload(**named)
    assert "Uploads" not in endpoint.s3("ann").list_multipart_uploads(Bucket=bucket)
    assert [each["Key"] for each in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == ["k"]
    source = {"CopySource": f"{bucket}/source", "CopySourceRange": f"bytes=1-{PART}"}
    parts[0]["ETag"] = s3.upload_part_copy(**of_upload, PartNumber=1, **source)["CopyPartResult"]["ETag"]
    assert [each["Size"] for each in s3.list_parts(**of_upload)["Parts"]] == [PART, 4]
    s3.complete_multipart_upload(**named)
    assert content(s3, bucket, "k") == data_of(2 * PART)[1 : PART + 1] + b"last"
    aborted = upload(s3, bucket, "k", {1: b"x"})
    s3.abort_multipart_upload(Bucket=bucket, Key="k", UploadId=aborted["UploadId"])
    assert not fs.exists(f"{UPLOADS}/{aborted['UploadId']}")
    with refused("NoSuchUpload"):
        s3.complete_multipart_upload(**aborted)
    with refused("NoSuchUpload"):
        s3.complete_multipart_upload(**{**aborted, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": "1234"}]}})


# --- keys and users --------------------------------------------------------------------------------------------------


def test_requests_act_as_the_user_of_their_key(endpoint: Proxy, s3: Any, bucket: str, fs: FileSystem) -> None:
    """With the proxy's own rights, every key would open everything."""
    ann, bob = endpoint.s3("ann"), endpoint.s3("bob")
    with refused("AccessDenied", "ann"):
        ann.put_object(Bucket=bucket, Key="k")
    with refused("AccessDenied"):
        ann.create_multipart_upload(Bucket=bucket, Key="k")
    fs.set_attribute(f"/{bucket}", mode=0o777)
    for key in ("secret", "private/inside"):
        ann.put_object(Bucket=bucket, Key=key, Body=b"x")
    assert fs.get_status(f"/{bucket}/secret").owner == "ann"
    fs.set_attribute(f"/{bucket}/secret", mode=0o600)
    fs.set_attribute(f"/{bucket}/private", mode=0o711)
    with refused("AccessDenied"):
        content(bob, bucket, "secret")
    with refused("AccessDenied"):
        bob.copy_object(Bucket=bucket, Key="mine", CopySource=f"{bucket}/secret")
    for call in ("open-file", "download-file"):
        method = "GET" if call == "download-file" else "POST"
        assert b"PERMISSION_DENIED" in endpoint.call(method, f"/api/v1/paths//{bucket}/secret/{call}", user="bob").body
    assert keys_of(bob, bucket) == keys_of(bob, bucket, StartAfter="private/a") == ["secret"]
    assert content(ann, bucket, "secret") == b"x"
    ann.put_object(Bucket=bucket, Key="secret", Body=b"y")
    with refused("AccessDenied"):
        content(bob, bucket, "secret")
    mount = f"/api/v1/paths//{bucket}/m/mount?src={urllib.parse.quote(str(endpoint.keys_file.parent), safe='')}"
    assert b"PERMISSION_DENIED" in endpoint.call("POST", mount, user="ann").body and not fs.exists(f"/{bucket}/m")


def test_signatures_are_checked(endpoint: Proxy, s3: Any, bucket: str) -> None:
    """The port is open to the network."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    with refused("SignatureDoesNotMatch"):
        content(endpoint.s3(key=("ROOTKEY", "another secret")), bucket, "k")
    with refused("InvalidAccessKeyId"):
        content(endpoint.s3(key=("root", "root/secret+1")), bucket, "k")
    for target in (f"/{bucket}/k", f"/api/v1/paths//{bucket}/k/download-file", "/api/v1/proxy/info"):
        assert endpoint.send("GET", target).status == 403
    headers = endpoint.signed("GET", f"/{bucket}/k")
    assert endpoint.send("DELETE", f"/{bucket}/k", headers=headers).status == 403
    assert endpoint.send("GET", f"/{bucket}/k?tagging", headers=headers).status == 403
    headers = {**endpoint.signed("PUT", f"/{bucket}/other"), "x-amz-copy-source": f"{bucket}/k"}
    assert b"must be signed" in endpoint.send("PUT", f"/{bucket}/other", headers=headers).body
    assert json.loads(endpoint.send("GET", "/health/ready").body)["isReady"]


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_presigned_urls(endpoint: Proxy, bucket: str, version: str) -> None:
    """They are handed to strangers: each must allow one request on one key, for its time."""
    s3 = endpoint.s3(signature_version=version)

    def url(operation: str, seconds: int = 60, **more: Any) -> str:
        whole = s3.generate_presigned_url(operation, {"Bucket": bucket, "Key": "a b/ü", **more}, seconds)
        return str(whole).removeprefix(endpoint.url)

    assert endpoint.send("PUT", url("put_object"), b"hello").status == 200
    answer = endpoint.send("GET", url("get_object", ResponseContentDisposition='attachment; filename="a b"'))
    assert (answer.body, answer.headers["content-disposition"]) == (b"hello", 'attachment; filename="a b"')
    assert endpoint.send("DELETE", url("get_object")).status == 403
    assert endpoint.send("GET", url("get_object").replace("a%20b", "c")).status == 403
    for more in ("&tagging", "&%74agging", "&x-amz-meta-a=1"):
        assert endpoint.send("GET", url("get_object") + more).status == 403
    # These travel in the URL alone; without them, the copy would be an empty object.
    copy = AWSRequest("PUT", f"{endpoint.url}/{bucket}/copy?x-amz-copy-source={bucket}%2Fa%2520b%2F%25C3%25BC")
    S3SigV4QueryAuth(Credentials(*proxy.KEYS["root"]), "s3", "us-east-1").add_auth(copy)
    assert endpoint.send("PUT", copy.url.removeprefix(endpoint.url)).status == 200
    assert content(endpoint.s3(), bucket, "copy") == b"hello"
    if version == "s3":
        assert endpoint.send("PUT", url("put_object", Metadata={"a": "1"}), b"x").status == 200
        assert endpoint.s3().head_object(Bucket=bucket, Key="a b/ü")["Metadata"] == {"a": "1"}
    short = url("get_object", 1)
    wait_until(lambda: b"expired" in endpoint.send("GET", short).body, 60, "the end of the URL")


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_presigned_urls_below_the_path_of_2_9(endpoint: Proxy, s3: Any, bucket: str, version: str) -> None:
    """Version 2 signs bucket and key without that path."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"hello")
    below = endpoint.s3(signature_version=version, base="/api/v1/s3")
    url = below.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"}).removeprefix(endpoint.url)
    assert endpoint.send("GET", url).body == b"hello"
    assert endpoint.send("GET", f"/api/v1/s3{url}").status == 403
    assert endpoint.send("GET", url.replace("/k?", "/other?")).status == 403


@pytest.mark.full
def test_keys_change_without_a_restart(servers: Cluster, tmp_path: Path) -> None:
    """A leaked key must be revocable at once, and a typo must not lock all users out."""
    with proxy.running(tmp_path, servers.client) as endpoint:
        endpoint.keys_file.write_text("ROOTKEY only-two-words\n")
        wait_until(lambda: endpoint.call("GET", "/").status and "line 1" in endpoint.process.log_text(), 60, "the log")
        assert endpoint.call("GET", "/").status == 200 and "only-two-words" not in endpoint.process.log_text()
        endpoint.keys_file.write_text("\ufeff# keys\r\n ANNKEY\tsecret-of-ann ann # analyst\r\n")
        wait_until(lambda: endpoint.call("GET", "/").status == 403, 10, "the end of the key")
        assert endpoint.call("GET", "/", user="ann").status == 200


@pytest.mark.full
@pytest.mark.skipif(not has_ipv6_loopback(), reason="this host has no IPv6")
def test_all_addresses_include_ipv6(servers: Cluster, tmp_path: Path) -> None:
    """In a Kubernetes with IPv6 no client would reach the proxy."""
    wide = {"alluxio.proxy.web.bind.host": "0.0.0.0", "alluxio.proxy.processes": "2"}
    with proxy.running(tmp_path, servers.client, properties=wide) as endpoint:
        assert endpoint.call("GET", "/").status == 200
        with socket.create_connection(("::1", endpoint.port), 10) as connection:
            connection.sendall(b"GET /health/live HTTP/1.1\r\nHost: [::1]\r\n\r\n")
            assert connection.makefile("rb").readline().split()[1] == b"200"


def test_connections_are_spread_evenly(servers: Cluster, tmp_path: Path) -> None:
    """A job keeps its connections. By a hash, the busiest process would get several times its share."""
    with (
        proxy.running(tmp_path, servers.client, properties={"alluxio.proxy.processes": "6"}) as endpoint,
        ExitStack() as on_exit,
    ):
        for _ in range(18):
            connection = on_exit.enter_context(socket.create_connection((HOST, endpoint.port), 60))
            connection.sendall(b"GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert connection.recv(4096).split()[1] == b"200"
        counts = [
            sum(each.status == "ESTABLISHED" and each.laddr.port == endpoint.port for each in child.net_connections())
            for child in psutil.Process(endpoint.process.pid).children()
        ]
        assert counts == [3] * 6


def test_without_keys_only_local_programs_are_served(servers: Cluster, tmp_path: Path) -> None:
    """Otherwise any host, or any web page that the user opens, could delete everything."""
    wide = {"alluxio.proxy.web.bind.host": "0.0.0.0"}
    with proxy.running(tmp_path, servers.client, with_keys=False, properties=wide) as endpoint:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.2", endpoint.port), 10)
        assert endpoint.send("PUT", "/open").status == 200
        with refused("AccessDenied", "carl"):
            endpoint.s3(key=("carl", "any")).put_object(Bucket="open", Key="k")
        for headers in ({"Origin": "https://example.org"}, {"Sec-Fetch-Site": "cross-site"}, {"Host": "example.org"}):
            assert endpoint.send("POST", "/api/v1/paths//open/delete", headers=headers).status == 403
        assert endpoint.send("DELETE", "/open").status == 204
        wait_until(lambda: f":{endpoint.port}" in servers.alluxio("info", "report", "proxy", "--format", "text").stdout)


def test_with_keys_the_checks_of_host_and_origin_can_stay(servers: Cluster, tmp_path: Path) -> None:
    """Compose has keys only so that it can listen in its container; its port is on the user's loopback."""
    with proxy.running(
        tmp_path, servers.client, properties={"alluxio.proxy.web.host.check.enabled": "true"}
    ) as endpoint:
        assert (endpoint.call("GET", "/").status, endpoint.send("GET", "/").status) == (200, 403)
        for headers in ({"Origin": "https://example.org"}, {"Host": "example.org"}):
            answer = endpoint.send("GET", "/", headers=endpoint.signed("GET", "/", headers=headers))
            assert answer.status == 403 and b"alluxio.proxy.web.host.check.enabled" in answer.body


# --- the file calls of 2.9 -------------------------------------------------------------------------------------------


def test_file_calls(endpoint: Proxy, bucket: str, servers: Cluster, tmp_path: Path) -> None:
    """Each request is a new connection, so a stream is used through both processes."""

    def call(target: str, options: Any = None, data: bytes = b"", user: str = "root", status: int = 200) -> Any:
        body = data if options is None else json.dumps(options).encode()
        answer = endpoint.call("POST", f"/api/v1/{target}", body, user)
        assert answer.status == status, answer.body
        return json.loads(answer.body) if answer.headers.get("content-type") == "application/json" else answer.body

    top, pieces = f"paths//{bucket}", [data_of(200_000 * n, n) for n in range(12)]
    call(f"{top}/d/e/create-directory", {"recursive": True})
    mode = {"ownerBits": "ALL", "groupBits": "READ", "otherBits": "READ"}
    options = {"writeType": "CACHE_THROUGH", "mode": mode, "commonOptions": {"ttl": 10**9, "ttlAction": "DELETE"}}
    stream = call(f"{top}/d/f/create-file", options)
    assert [call(f"streams/{stream}/write", data=piece) for piece in pieces] == list(map(len, pieces))
    for _ in range(6):
        assert "does not exist" in call(f"streams/{stream}/write", data=bytes(MB), user="ann", status=500)["message"]
    call(f"streams/{stream}/close")
    call(f"{top}/d/f/rename?dst=%2F{bucket}%2Fd%2Fg")
    for _ in range(6):
        stream = call(f"{top}/d/g/open-file", {"readType": "NO_CACHE"})
        assert call(f"streams/{stream}/read") == b"".join(pieces)
        call(f"streams/{stream}/close")
    assert endpoint.call("GET", f"/api/v1/{top}/d/g/download-file/").body == b"".join(pieces)
    call(f"{top}/d/g/free")
    call(f"{top}/d/g/set-attribute", {"pinned": True, "replicationMax": 3})
    status = call(f"{top}/d/g/get-status")
    wanted = {"name": "g", "mode": 0o744, "ttl": 10**9, "persisted": True, "pinned": True, "replicationMax": 3}
    assert wanted.items() <= status.items() and status["length"] == sum(map(len, pieces))
    assert [(each["name"], each["folder"]) for each in call(f"{top}/d/list-status")] == [("e", True), ("g", False)]
    assert call(f"{top}/d/e/list-status") == []
    (tmp_path / "there").touch()
    call(f"{top}/m/mount?src={urllib.parse.quote(str(tmp_path), safe='')}", {"readOnly": True})
    assert call(f"{top}/m/there/exists") is True
    call(f"{top}/m/unmount")
    assert call(f"{top}/d/delete", status=500)["statusCode"] == "FAILED_PRECONDITION"
    assert "recursve" in call(f"{top}/d/delete", {"recursve": True}, status=400)["message"]
    call(f"{top}/d/delete", {"recursive": True})
    assert call(f"{top}/d/exists") is False and call(f"{top}/d/get-status", status=500)["statusCode"] == "NOT_FOUND"
