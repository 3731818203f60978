"""The S3 endpoint with requests that Amazon accepts, and that boto3 with its defaults does not send."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterator
from functools import partial
from typing import Any
from urllib.parse import quote
from xml.etree import ElementTree

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from pyalluxio.client import FileSystem
from tests.support.e2e import cluster, proxy
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.proxy import KEYS, Proxy, content, keys_of, refused
from tests.support.mutation import mutants

pytestmark = pytest.mark.e2e

DOMAINS = "alluxio.proxy.s3.virtual.host.domains"
SESSION = boto3.Session(*KEYS["root"], region_name="us-east-1")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("cluster")) as found:
        yield found


@pytest.fixture(scope="module")
def endpoint(servers: Cluster) -> Iterator[Proxy]:
    with proxy.running(servers.folder / "proxy", servers.client, properties={DOMAINS: "localhost,*.S3.test"}) as found:
        yield found


@pytest.fixture(scope="module")
def keyless(servers: Cluster) -> Iterator[Proxy]:
    with proxy.running(servers.folder / "keyless", servers.client, with_keys=False) as found:
        yield found


@pytest.fixture(scope="module")
def s3(endpoint: Proxy) -> Any:
    return endpoint.s3()


@pytest.fixture(scope="module")
def fs(servers: Cluster) -> Iterator[FileSystem]:
    with servers.file_system() as found:
        yield found


# --- virtual hosts ---------------------------------------------------------------------------------------------------


@pytest.fixture
def any_name(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let every host name lead to the proxy."""
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *rest, **named: resolve(HOST, *rest, **named))


def client_at(endpoint: Proxy, name: str, style: str, base: str = "", **options: Any) -> Any:
    config = Config(s3={"addressing_style": style}, retries={"total_max_attempts": 1}, proxies={}, **options)
    return SESSION.client("s3", endpoint_url=f"http://{name}:{endpoint.port}{base}", config=config)


@pytest.mark.usefixtures("any_name")
@pytest.mark.parametrize(
    ("name", "style"),
    [("localhost", "virtual"), ("s3.test", "virtual"), ("s3.test", "path"), ("cache.other.test", "path")],
)
def test_both_styles_reach_the_same_objects(endpoint: Proxy, fs: FileSystem, name: str, style: str) -> None:
    """Most SDKs put the bucket into the host's name. The key would become a bucket, and the data be dropped."""
    s3, bucket = client_at(endpoint, name, style), f"{style}-{name.replace('.', '-')}"
    s3.create_bucket(Bucket=bucket)
    keys = ["a b/ü+", "api/v1/paths/x/delete", "health/live", "report.csv"]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
        assert content(s3, bucket, key) == fs.read_bytes(f"/{bucket}/{key}") == key.encode()
    assert keys_of(s3, bucket) == keys and not fs.exists("/report.csv")
    assert bucket in [each["Name"] for each in s3.list_buckets()["Buckets"]]
    upload = {"Bucket": bucket, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    etag = s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{bucket}/report.csv")["CopyPartResult"]["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    assert content(s3, bucket, "parts") == b"report.csv"
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in (*keys, "parts")]})
    s3.delete_bucket(Bucket=bucket)
    with refused("NoSuchBucket", DOMAINS if style == "virtual" else ""):
        keys_of(s3, bucket)


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_a_presigned_url_holds_for_its_own_virtual_host(endpoint: Proxy, s3: Any, version: str) -> None:
    """Version 2 does not sign the host: a URL for one bucket must not open another."""
    for bucket, key in (("shown", "k"), ("other", "k"), ("other", "shown/k")):
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key=key, Body=bucket.encode())

    def get(style: str, host: str, operation: str = "get_object", **named: str) -> proxy.Answer:
        client = client_at(endpoint, "localhost", style, signature_version=version)
        url = client.generate_presigned_url(operation, {"Bucket": "shown", **named})
        target = url.partition(f"localhost:{endpoint.port}")[2]
        return endpoint.send("GET", target, headers={"Host": f"{host}:{endpoint.port}"})

    assert get("virtual", "shown.localhost", Key="k").body == b"shown"
    assert b"<Key>k</Key>" in get("virtual", "shown.localhost", "list_objects").body
    assert get("virtual", "other.localhost", Key="k").status == get("path", "other.localhost", Key="k").status == 403


@pytest.mark.usefixtures("any_name")
def test_an_object_is_never_taken_for_a_new_bucket(endpoint: Proxy, s3: Any, fs: FileSystem) -> None:
    """At a domain that the proxy does not know, the client would get 200 and delete its only copy."""
    s3.create_bucket(Bucket="meant", CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
    s3.put_object(Bucket="meant", Key="source", Body=b"x")
    unknown = client_at(endpoint, "unknown.test", "virtual")
    for body in (b"a,b\n", b"<Report/>", bytes(100_000)):
        with refused("InvalidRequest", DOMAINS):
            unknown.put_object(Bucket="meant", Key="lost.csv", Body=body)
    with refused("InvalidRequest", DOMAINS):
        unknown.copy_object(Bucket="meant", Key="lost.csv", CopySource="meant/source")
    with refused("InvalidRequest", "/api/v1/s3"):
        client_at(endpoint, "localhost", "virtual", "/api/v1/s3").put_object(Bucket="meant", Key="k")
    assert not fs.exists("/lost.csv") and keys_of(s3, "meant") == ["source"]


@pytest.mark.usefixtures("any_name")
def test_an_empty_object_is_not_taken_for_a_new_bucket(endpoint: Proxy, s3: Any, fs: FileSystem) -> None:
    """A job's `_SUCCESS` would become a bucket. Path style must still work at a host that is named like a bucket."""
    s3.create_bucket(Bucket="marked")
    unknown = client_at(endpoint, "unknown.test", "virtual")
    for more in ({}, {"Metadata": {"mtime": "1"}}):
        with refused("InvalidRequest", "but unknown.test is not a domain"):
            unknown.put_object(Bucket="marked", Key="marker", **more)
    assert not fs.exists("/marker")
    client_at(endpoint, "marked.unknown.test", "path").create_bucket(Bucket="wanted")
    assert fs.exists("/wanted")


def test_virtual_hosts_below_localhost_need_no_keys_or_settings(keyless: Proxy, fs: FileSystem) -> None:
    """These names lead to loopback without any DNS; other names stay closed to web pages."""
    fs.create_directory("/b")
    assert keyless.send("PUT", "/report.csv", b"1,2", {"Host": "b.localhost"}).status == 200
    for host, target in (("B.s3.localhost.:80", "/report.csv"), ("s3.localhost", "/b/report.csv")):
        assert keyless.send("GET", target, headers={"Host": host}).body == b"1,2"
    assert keyless.send("GET", "/report.csv", headers={"Host": "b.notlocalhost"}).status == 403


# --- copies ----------------------------------------------------------------------------------------------------------


def test_a_plus_sign_in_the_source_of_a_copy_is_a_space(endpoint: Proxy, s3: Any) -> None:
    """`s5cmd mv` would copy the other object, and then delete the one that it meant."""
    s3.create_bucket(Bucket="plus")
    for key in ("c d.txt", "c+d.txt"):
        s3.put_object(Bucket="plus", Key=key, Body=key.encode())

    def copy(source: str, body: bytes = b"") -> int:
        headers = endpoint.signed("PUT", "/plus/copy", body, headers={"x-amz-copy-source": source})
        return endpoint.send("PUT", "/plus/copy", body, headers).status

    for source, key in (("c+d.txt", "c d.txt"), ("c%2Bd.txt", "c+d.txt"), ("c%20d.txt", "c d.txt")):
        assert copy(f"plus/{source}") == 200 and content(s3, "plus", "copy") == key.encode()
    assert copy("plus/c%2Bd.txt", b"it would be dropped") == 400 and content(s3, "plus", "copy") == b"c d.txt"


# --- reading and listing ---------------------------------------------------------------------------------------------


def test_the_first_request_of_a_download_reveals_the_length(endpoint: Proxy, s3: Any) -> None:
    """AWS's CRT client begins with a range or with part 1, and fails if the answer does not name the length."""
    s3.create_bucket(Bucket="lengths")
    s3.put_object(Bucket="lengths", Key="empty")
    s3.put_object(Bucket="lengths", Key="five", Body=b"12345")
    with pytest.raises(ClientError) as caught:
        content(s3, "lengths", "empty", Range="bytes=0-8388607")
    assert caught.value.response["Error"]["ActualObjectSize"] == "0"
    for method, body in (("GET", b"12345"), ("HEAD", b"")):
        answer = endpoint.call(method, "/lengths/five?partNumber=1")
        assert (answer.status, answer.headers["content-range"], answer.body) == (206, "bytes 0-4/5", body)
    assert endpoint.call("GET", "/lengths/empty?partNumber=1").status == 200
    with refused("InvalidRequest"):
        content(s3, "lengths", "five", PartNumber=1, Range="bytes=1-2")


@pytest.mark.parametrize("kind", ["", "&list-type=2", "&versions", "&uploads"])
def test_every_listing_encodes_its_prefix(endpoint: Proxy, s3: Any, kind: str) -> None:
    """Java's client decodes it, fails at a percent sign, and asks for the next page with what it has decoded."""
    s3.create_bucket(Bucket="prefixes")
    listing = endpoint.call("GET", f"/prefixes?encoding-type=url&prefix=a%2Bb%2F100%25%01{kind}").body
    assert b"<Prefix>a%2Bb/100%25%01</Prefix>" in listing


def test_parameters_that_begin_with_x_are_ignored(endpoint: Proxy, s3: Any) -> None:
    """Tracing libraries add them for Amazon's access log."""
    s3.create_bucket(Bucket="marks")
    assert endpoint.call("PUT", "/marks/k?x-trace=1", b"x").status == 200
    assert endpoint.call("GET", "/marks/k?X-User=ann&x-id=GetObject").body == b"x"
    assert endpoint.call("DELETE", "/marks/k?x-trace=1&retention").status == 501


def test_a_closed_bucket_does_not_look_usable(endpoint: Proxy, s3: Any, fs: FileSystem) -> None:
    """Programs check their access with these calls before they begin to work."""
    s3.create_bucket(Bucket="closed")
    s3.put_bucket_tagging(Bucket="closed", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    ann = endpoint.s3("ann")
    checks = (ann.head_bucket, ann.get_bucket_tagging, partial(ann.list_objects_v2, MaxKeys=0))
    for check in checks:
        check(Bucket="closed")
    fs.set_attribute("/closed", mode=0o700)
    for check, code in zip(checks, ("403", "AccessDenied", "AccessDenied"), strict=True):
        with refused(code):
            check(Bucket="closed")
    with refused("404"):
        ann.head_bucket(Bucket="missing")


# --- damaged requests ------------------------------------------------------------------------------------------------

# By their method: the target, a header on each further line, and after an empty line the body.
REQUESTS = {
    "GET": (
        "/?prefix=m&max-buckets=2&continuation-token=a",
        "/m?list-type=2&prefix=d/&delimiter=/&start-after=d/a&continuation-token=ZC9h&max-keys=2&encoding-type=url",
        "/m?prefix=d&marker=d/a&delimiter=k",
        "/m?versions&key-marker=d&encoding-type=url",
        "/m?uploads&prefix=u&delimiter=/&key-marker=a&upload-id-marker=b&max-uploads=1",
        "/m/u?uploadId=UPLOAD&part-number-marker=0&max-parts=1",
        "/m/d/k?response-content-type=text/csv&versionId=null\nrange:bytes=1-3\nif-range:Sun, 06 Nov 1994 08:49:37 GMT",
        "/d/k?partNumber=1\nhost:m.localhost:80\nauthorization:AWS4-HMAC-SHA256 Credential=ann/20260101",
    ),
    "PUT": (
        "/m/new/k\nx-amz-meta-a:b\nx-amz-tagging:a=1&b=%C3%BC\ncontent-type:a/b\ncontent-encoding:gzip\n\nbody",
        "/m/k?x-amz-meta-a=b&content-type=a/b\nif-none-match:*\ncontent-md5:hBotaJrYa9FhFEdFPCLG/A==\n\nbody",
        "/m/k\nx-amz-content-sha256:STREAMING-UNSIGNED-PAYLOAD-TRAILER\nx-amz-decoded-content-length:2\n\n2\nab\n0\n\n",
        "/m/copy\nx-amz-copy-source:/m/d/k?versionId=null\nx-amz-metadata-directive:REPLACE",
        "/m/u?uploadId=UPLOAD&partNumber=2\nx-amz-copy-source:m/d%2Fk\nx-amz-copy-source-range:bytes=0-1",
        "/m/d/k?tagging\n\n<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
        "/m:inner\n\n<CreateBucketConfiguration/>",
    ),
    "POST": (
        "/m?delete\n\n<Delete><Object><Key>new/k</Key><ETag>a</ETag></Object><Object><Key>new/</Key></Object></Delete>",
        "/m/other?uploads\ncontent-type:a/b",
        "/m/u?uploadId=UPLOAD\n\n<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
        "<ETag>0123456789abcdef0123456789abcdef</ETag></Part></CompleteMultipartUpload>",
    ),
    "DELETE": ("/m/new/k\nif-match:*", "/m/u?uploadId=0123", "/m/copy?tagging"),
}


def send_damaged(endpoint: Proxy, method: str, data: bytes) -> proxy.Answer:
    """Send a request in valid HTTP, so that its damage reaches the operations."""
    head, _, body = data.partition(b"\n\n")
    target, *lines = head.split(b"\n")
    headers = {}
    for name, _, value in (line.partition(b":") for line in lines):
        if re.fullmatch(rb"[\w-]+", name):
            headers[name.decode()] = re.sub(rb"[\0-\x08\x0a-\x1f\x7f]", b"", value).strip().decode("latin-1")
    return endpoint.send(method, "/" + quote(target.removeprefix(b"/"), "/?&=%:+"), body, headers)


def test_a_damaged_request_is_never_the_fault_of_the_proxy(keyless: Proxy) -> None:
    """After a status of 500 or 503, clients repeat it for minutes. Without keys, no signature stops it early."""
    keyless.send("PUT", "/m")
    assert keyless.send("PUT", "/m/d/k", b"content").status == 200
    upload_id = ElementTree.fromstring(keyless.send("POST", "/m/u?uploads").body).findtext("{*}UploadId") or ""
    methods = {text.replace("UPLOAD", upload_id).encode(): key for key, texts in REQUESTS.items() for text in texts}
    for mutant in mutants(list(methods), usual=150, full=10_000):
        with mutant as data:
            answer = send_damaged(keyless, methods[mutant.original], data)
            assert answer.status < 500 or answer.status == 501, answer.body
            if answer.status >= 400:
                assert ElementTree.fromstring(answer.body).findtext("Code")


def test_a_user_creates_her_own_bucket_again(servers: Cluster, endpoint: Proxy, fs: FileSystem) -> None:
    """rclone creates the bucket before each copy, and ordinary users may not write to the root."""
    ann = endpoint.s3("ann")
    fs.create_directory("/of-ann")
    fs.set_attribute("/of-ann", owner="ann")
    ann.create_bucket(Bucket="of-ann")
    (servers.ufs / "only-stored").mkdir()
    with refused("BucketAlreadyExists"):
        ann.create_bucket(Bucket="only-stored")
    with refused("AccessDenied"):
        ann.create_bucket(Bucket="new-of-ann")
