"""A bucket behind the cluster keeps its name, and its objects their attributes: at the endpoint and in fsspec."""

from __future__ import annotations

import pickle
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import fsspec
import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import MountPoint
from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.fsspec import cache_s3
from pyalluxio.fsspec.bucket_mounts import BucketMounts
from pyalluxio.fuse.inodes import links
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, proxy
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.older_program import source_of
from tests.support.e2e.proxy import Proxy
from tests.support.storage.odd_service import OddService, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MANUAL = Path(__file__).parents[3] / "docs/operate/s3.md"
DESCRIBED = {"ContentType": "text/csv", "CacheControl": "no-cache", "Metadata": {"made-by": "ann"}}
TAGGED = {**DESCRIBED, "Tagging": "team=a%20b"}
EXPECTED = {**DESCRIBED, "Tags": {"team": "a b"}}
PART = bytes(5 << 20)
STORED = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "hr", "StorageClass": "STANDARD_IA"}
WHOLE = {**DESCRIBED, **STORED, "ContentEncoding": "gzip"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    master = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}
    with clusters.running(tmp_path_factory.mktemp("cluster"), master=master) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system() as client:
        yield client


@pytest.fixture(scope="module")
def endpoint(cluster: Cluster) -> Iterator[Proxy]:
    with proxy.running(cluster.folder / "proxy", cluster.client) as running:
        yield running


@pytest.fixture(scope="module")
def line(s3: S3Server) -> Iterator[OddService]:
    """What the cluster reaches the service by."""
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
def bucket(fs: FileSystem, s3: S3Server, line: OddService) -> str:
    name = s3.new_bucket()
    fs.mount(f"/{name}", f"s3://{name}", properties=s3.options | {"alluxio.underfs.s3.endpoint": line.endpoint})
    return name


def attributes_of(client: Any, bucket: str, key: str) -> dict[str, Any]:
    head, tags = client.head_object(Bucket=bucket, Key=key), client.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]
    return {name: head.get(name) for name in DESCRIBED} | {"Tags": {tag["Key"]: tag["Value"] for tag in tags}}


def options_of(client: Any, bucket: str, key: str) -> dict[str, Any]:
    head = client.head_object(Bucket=bucket, Key=key)
    return {name: head[name] for name in STORED if name in head}


def put_whole(s3: S3Server, bucket: str, *keys: str) -> None:
    for key in keys:
        s3.client.put_object(Bucket=bucket, Key=key, Body=b"content", **WHOLE, Tagging=TAGGED["Tagging"])


def lost_by(s3: S3Server, bucket: str, key: str) -> list[str]:
    """Return what an object lacks of that which `put_whole` gives."""
    shown = s3.client.head_object(Bucket=bucket, Key=key) | attributes_of(s3.client, bucket, key)
    return [name for name, value in (WHOLE | EXPECTED).items() if shown.get(name) != value]


def is_public(s3: S3Server, bucket: str, key: str) -> bool:
    return "AllUsers" in str(s3.client.get_object_acl(Bucket=bucket, Key=key)["Grants"])


def tag(client: Any, bucket: str, key: str, **tags: str) -> None:
    tag_set = [{"Key": name, "Value": value} for name, value in tags.items()]
    client.put_object_tagging(Bucket=bucket, Key=key, Tagging={"TagSet": tag_set})


def upload(client: Any, bucket: str, key: str, **options: Any) -> None:
    at = {"Bucket": bucket, "Key": key}
    at["UploadId"] = client.create_multipart_upload(**at, **options)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": client.upload_part(**at, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate((PART, b"end"), start=1)
    ]
    client.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})


@pytest.mark.full
def test_the_documented_command_serves_a_bucket_by_its_name(cluster: Cluster, endpoint: Proxy, s3: S3Server) -> None:
    """A team changes only its endpoint; and when it removes the cluster, the bucket has exactly what it wrote."""
    name = "logs.example.org"
    s3.client.create_bucket(Bucket=name)
    s3.put(name, "old/file", b"old")
    typed = re.search(r"^bin/alluxio (fs mount .*s3://my-bucket.*)$", MANUAL.read_text(), re.MULTILINE)
    assert typed is not None
    options = [word for pair in s3.options.items() for word in ("--option", "=".join(pair))]
    done = cluster.alluxio(*shlex.split(typed[1].replace("my-bucket", name), comments=True), *options)
    assert done.returncode == 0, done.stderr
    one, other = (endpoint.s3(user) for user in [user for user in proxy.KEYS if user != "root"][:2])
    one.create_bucket(Bucket=name)
    assert proxy.content(one, name, "old/file") == b"old"
    one.put_object(Bucket=name, Key="new/one", Body=b"1")
    other.put_object(Bucket=name, Key="new/other", Body=b"2")
    other.delete_object(Bucket=name, Key="old/file")
    assert cluster.alluxio("fs", "unmount", f"/{name}").returncode == 0
    assert s3.keys(name) == ["new/one", "new/other"]
    assert "part of a bucket" in cluster.alluxio("fs", "mount", f"s3://{name}/new").stderr


def test_attributes_go_into_the_bucket(fs: FileSystem, endpoint: Proxy, s3: S3Server, bucket: str) -> None:
    """Readers of the bucket, and the cluster after a new mount, would see objects without them."""
    client = endpoint.s3()
    client.put_object(Bucket=bucket, Key="small", Body=b"x", **TAGGED)
    client.put_object(Bucket=bucket, Key="large", Body=PART, **TAGGED)
    for key in ("parts", "parts again", "parts again"):  # the worker begins to store only new keys
        upload(client, bucket, key, **TAGGED)
    client.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/small")
    client.put_object(Bucket=bucket, Key="replaced", Body=b"x", ContentType="a/b", Tagging="team=a%20b")
    client.copy_object(
        Bucket=bucket, Key="replaced", CopySource=f"{bucket}/replaced", MetadataDirective="REPLACE", **DESCRIBED
    )
    fs.rename(f"/{bucket}/large", f"/{bucket}/renamed")
    for key in ("small", "renamed", "parts", "parts again", "copy", "replaced"):
        assert attributes_of(s3.client, bucket, key) == EXPECTED, key
    tag(client, bucket, "small", other="tag")
    client.delete_object_tagging(Bucket=bucket, Key="copy")
    assert [attributes_of(s3.client, bucket, key)["Tags"] for key in ("small", "copy")] == [{"other": "tag"}, {}]


def test_options_go_into_the_bucket(
    fs: FileSystem, endpoint: Proxy, s3: S3Server, line: OddService, bucket: str
) -> None:
    """Objects were stored without their ACL and storage class, and programs that send a KMS key could not write."""
    client, options = endpoint.s3(), {**STORED, "ACL": "public-read", "ExpectedBucketOwner": "123456789012"}
    assert client.put_object(Bucket=bucket, Key="small", Body=b"x", **options)["SSEKMSKeyId"] == "hr"
    client.put_object(Bucket=bucket, Key="large", Body=PART, **options)
    upload(client, bucket, "parts", **options)
    client.copy_object(Bucket=bucket, Key="plain", CopySource=f"{bucket}/small")
    assert (options_of(s3.client, bucket, "plain"), is_public(s3, bucket, "plain")) == ({}, False)
    client.copy_object(Bucket=bucket, Key="plain", CopySource=f"{bucket}/plain", **options)
    keys = ("small", "large", "parts", "plain")
    for key in keys:
        assert (options_of(s3.client, bucket, key), is_public(s3, bucket, key)) == (STORED, True), key
    sent = line.seen(lambda request: bucket in request.path and "x-amz-acl" in request.headers)
    assert {request.headers.get("x-amz-expected-bucket-owner") for request in sent} == {"123456789012"}

    put_whole(s3, bucket, "theirs")
    assert client.get_object(Bucket=bucket, Key="theirs")["SSEKMSKeyId"] == "hr"
    about_keys = partial(line.seen, lambda request: request.path.rpartition(f"{bucket}/")[2] in (*keys, "theirs"))
    before = len(about_keys())  # meanwhile, the leader sweeps a new bucket for leftovers
    assert [options_of(client, bucket, key) for key in (*keys, "theirs")] == [STORED] * 5
    assert about_keys()[before:] == []

    client.put_object(Bucket=bucket, Key="folder/", **options)
    assert is_public(s3, bucket, "folder/")
    put_whole(s3, bucket, "listed/a", "listed/b", "listed/c")
    s3.put(bucket, "listed/d")
    fs.needs_sync(f"/{bucket}")
    listings = [each.list_objects_v2(Bucket=bucket)["Contents"] for each in (client, s3.client)]
    shown, stored = ({one["Key"]: one["StorageClass"] for one in each if one["Size"]} for each in listings)
    assert shown == stored and {*shown.values()} == {"STANDARD", "STANDARD_IA"}

    fs.copy(f"/{bucket}/small", f"/{bucket}/copy")
    fs.persist(f"/{bucket}/copy", wait_s=60)
    assert (options_of(s3.client, bucket, "copy"), is_public(s3, bucket, "copy")) == (STORED, False)


def test_the_default_encryption_shows(endpoint: Proxy, s3: S3Server, bucket: str) -> None:
    s3.encrypt(bucket, "aws:kms")
    client = endpoint.s3()
    client.put_object(Bucket=bucket, Key="small", Body=b"x")
    upload(client, bucket, "parts")
    assert [options_of(client, bucket, key) for key in ("small", "parts")] == [{"ServerSideEncryption": "aws:kms"}] * 2


def test_a_policy_that_demands_a_header_is_met(endpoint: Proxy, line: OddService, bucket: str) -> None:
    def lacks_header(request: Any) -> bool:
        is_put = request.method == "PUT" and bucket in request.path and not request.query
        return is_put and request.headers.get("x-amz-server-side-encryption") != "AES256"

    line.answer(lacks_header, s3_error(403, "AccessDenied"))
    client = endpoint.s3()
    for condition in ({"IfNoneMatch": "*"}, {}):
        client.put_object(Bucket=bucket, Key="f", Body=b"x", ServerSideEncryption="AES256", **condition)
    with proxy.refused("AccessDenied"):
        client.put_object(Bucket=bucket, Key="g", Body=b"x")


def test_copies_moves_and_appends_keep_everything(cluster: Cluster, fs: FileSystem, s3: S3Server, bucket: str) -> None:
    """The copy of an object could be read without its KMS key, and was served without its encoding."""
    put_whole(s3, bucket, "cp", "fsspec", "job", "moved", "moved by job", "log")
    fs.mount(f"/{(other := s3.new_bucket())}", f"s3://{other}", properties=s3.options)
    spec = fsspec.filesystem("alluxio", properties=cluster.client, skip_instance_cache=True)
    fs.copy(f"/{bucket}/cp", f"/{other}/cp")
    spec.cp(f"/{bucket}/fsspec", f"/{other}/fsspec")
    spec.mv(f"/{bucket}/moved", f"/{other}/moved")
    fs.jobs.ended(fs.jobs.copy(f"/{bucket}/job", f"/{other}/job"))
    fs.jobs.ended(fs.jobs.move(f"/{bucket}/moved by job", f"/{other}/moved by job"))
    fs.persist(f"/{other}", wait_s=60)
    for _ in range(2):
        fs.append(f"/{bucket}/log", b"+", write_type="CACHE_THROUGH")
    assert {key: lost_by(s3, other, key) for key in s3.keys(other)} == dict.fromkeys(
        ("cp", "fsspec", "job", "moved", "moved by job"), lost_by(s3, bucket, "cp")
    )
    assert lost_by(s3, bucket, "cp") == lost_by(s3, bucket, "log") == []


@mounted.needs_fuse
def test_changes_on_a_mount_keep_everything_or_fail(
    cluster: Cluster, fs: FileSystem, s3: S3Server, line: OddService, bucket: str, tmp_path: Path
) -> None:
    """A rewrite, a link or a copy went on without the attributes if the bucket did not show them."""
    put_whole(s3, bucket, "patched", "rewritten", "linked", "refused")
    line.answer(lambda request: request.path == f"/{bucket}/refused" and request.method == "HEAD", s3_error(403, ""))
    fs.list_status(f"/{bucket}")
    with mounted.host(tmp_path / "host", cluster.client) as host:
        here = host.mount("attr_timeout=0,entry_timeout=0", f"/{bucket}").here
        for _ in range(2):
            with (here / "patched").open("r+b") as file:
                file.write(b"X")
        (here / "rewritten").write_bytes(b"not compressed")
        (here / "link").hardlink_to(here / "linked")
        with pytest.raises(OSError, match="Permission denied|Input/output error"):
            (here / "refused").write_bytes(b"new")
        with pytest.raises(OSError, match="Permission denied|Input/output error"):
            (here / "no link").hardlink_to(here / "refused")
    with pytest.raises(AlluxioError):
        fs.copy(f"/{bucket}/refused", f"/{bucket}/no copy")
    fs.persist(f"/{bucket}", wait_s=60)
    lost = {key: lost_by(s3, bucket, key) for key in s3.keys(bucket)}
    assert lost == {"patched": [], "rewritten": ["ContentEncoding"], "linked": [], "link": [], "refused": []}


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "ASYNC_THROUGH"])
def test_new_files_get_a_type_by_their_names(
    fs: FileSystem, endpoint: Proxy, s3: S3Server, bucket: str, write_type: str
) -> None:
    """Browsers downloaded the pages of a site. `sed -i` and rsync write them under temporary names."""
    for name in ("new.html", "sedAbc123", "was.txt"):
        fs.write_bytes(f"/{bucket}/{name}", b"<p>", write_type=write_type)
    fs.persist(f"/{bucket}", wait_s=60)
    fs.rename(f"/{bucket}/sedAbc123", f"/{bucket}/edited.html")
    fs.rename(f"/{bucket}/was.txt", f"/{bucket}/renamed.html")
    client = endpoint.s3()
    for each, key in ((client, "put.html"), (s3.client, "direct.html")):
        each.put_object(Bucket=bucket, Key=key, Body=b"<p>")
    types = {key: s3.client.head_object(Bucket=bucket, Key=key)["ContentType"] for key in s3.keys(bucket)}
    assert types.pop("put.html") == types.pop("direct.html")
    assert types == {"new.html": "text/html", "edited.html": "text/html", "renamed.html": "text/plain"}
    assert {key: client.head_object(Bucket=bucket, Key=key)["ContentType"] for key in types} == types


def test_a_storage_whose_encryption_is_ignored_takes_no_files(fs: FileSystem, s3: S3Server) -> None:
    s3.put(name := s3.new_bucket(), "old")
    options = {"fs.s3a.encryption.algorithm": "SSE-C", "fs.s3a.encryption.key": "a-customer-key"}
    fs.mount(f"/{name}", f"s3://{name}", properties=s3.options | options)
    with pytest.raises(AlluxioError, match=r"fs\.s3a\.encryption\.algorithm") as refusal:
        fs.write_bytes(f"/{name}/new", b"secret", write_type="ASYNC_THROUGH")
    assert "a-customer-key" not in str(refusal.value) and fs.read_bytes(f"/{name}/old") == b"x"


def test_an_older_master_drops_no_option(s3: S3Server, tmp_path: Path) -> None:
    with (
        clusters.running(tmp_path, source=source_of("0014dcfe", tmp_path / "old")) as cluster,
        cluster.file_system() as fs,
        proxy.running(tmp_path / "proxy", cluster.client) as endpoint,
    ):
        bucket, client = s3.new_bucket(), endpoint.s3()
        fs.mount(f"/{bucket}", f"s3://{bucket}", properties=s3.options)
        client.put_object(Bucket=bucket, Key="usual", Body=b"x", ACL="private")
        for write in (client.put_object, client.create_multipart_upload):
            for key in ("usual", "new", "folder/new"):
                with proxy.refused("NotImplemented", "x-amz-storage-class"):
                    write(Bucket=bucket, Key=key, **STORED)
        with proxy.refused("NotImplemented", "x-amz-storage-class"):
            client.put_object(Bucket=bucket, Key="folder/", **STORED)
        assert s3.keys(bucket) == ["usual"] and proxy.content(client, bucket, "usual") == b"x"


def test_an_older_worker_drops_no_option(s3: S3Server, tmp_path: Path) -> None:
    with clusters.running(tmp_path, workers=0, master={"alluxio.master.worker.connect.wait.time": "1s"}) as cluster:
        cluster.add_worker(source=source_of("0014dcfe", tmp_path / "old"))
        with cluster.file_system() as fs, proxy.running(tmp_path / "proxy", cluster.client) as endpoint:
            bucket, client = s3.new_bucket(), endpoint.s3()
            fs.mount(f"/{bucket}", f"s3://{bucket}", properties=s3.options)
            for body in (b"x", PART):
                with proxy.refused("InvalidRequest", "A worker before 0.7"):
                    client.put_object(Bucket=bucket, Key="refused", Body=body, **STORED)
            client.put_object(Bucket=bucket, Key="usual", Body=b"x", ACL="private")
            upload(client, bucket, "parts", **STORED)  # the leader begins it
            fs.copy(f"/{bucket}/parts", f"/{bucket}/later")  # and stores this one itself
            fs.persist(f"/{bucket}/later", wait_s=60)
            stored = {key: options_of(s3.client, bucket, key) for key in s3.keys(bucket)}
            assert stored == {"usual": {}, "parts": STORED, "later": STORED}


def test_attributes_are_persisted_later(fs: FileSystem, endpoint: Proxy, s3: S3Server, bucket: str) -> None:
    """A worker may have begun to store a file with its earlier tags."""
    client = endpoint.s3()
    client.put_object(Bucket=bucket, Key="model", Body=b"x", **TAGGED)
    xattr = {name: value for name, value in fs.get_status(f"/{bucket}/model").xattr.items() if name != "s3_etag"}
    for key, wait_ms in (("later", 0), ("tagged", 500)):
        fs.write_bytes(f"/{bucket}/{key}", b"x", write_type="ASYNC_THROUGH", xattr=xattr, persistence_wait_ms=wait_ms)
    tag(client, bucket, "tagged", other="tag")
    wait_until(lambda: {"later", "tagged"} <= set(s3.keys(bucket)))
    assert attributes_of(s3.client, bucket, "later") == EXPECTED
    wait_until(lambda: attributes_of(s3.client, bucket, "tagged") == {**DESCRIBED, "Tags": {"other": "tag"}})
    wait_until(lambda: fs.get_status(f"/{bucket}/tagged").xattr["s3_as_of"] != b"tags changed")


def test_the_master_keeps_metadata_that_an_older_endpoint_changes(
    fs: FileSystem, endpoint: Proxy, s3: S3Server, bucket: str
) -> None:
    """It copies an object onto itself by setting all three attributes, also tags that it has never seen."""
    client = endpoint.s3()
    s3.client.put_object(Bucket=bucket, Key="a", Body=b"x", **TAGGED)
    fs.set_attribute(f"/{bucket}/a", xattr={"s3_content_type": b"a/b", "s3_headers": b"", "s3_tags": b""})
    assert [attributes_of(client, bucket, "a")["ContentType"] for _ in range(2)] == ["a/b", "a/b"]
    assert attributes_of(s3.client, bucket, "a") == EXPECTED


def test_objects_of_other_programs_show_their_attributes(
    cluster: Cluster, fs: FileSystem, endpoint: Proxy, s3: S3Server, line: OddService, bucket: str
) -> None:
    """A listing has none of them. They must cost one request for a version, and follow a change of metadata alone."""
    client = endpoint.s3()
    for key in "abcd":
        s3.client.put_object(Bucket=bucket, Key=key, Body=b"x", **TAGGED)
    assert proxy.keys_of(client, bucket) == ["a", "b", "c", "d"]
    line.requests.clear()
    for _ in range(3):
        assert client.get_object(Bucket=bucket, Key="a")["Metadata"] == DESCRIBED["Metadata"]
    of_object = line.seen(lambda request: request.path == f"/{bucket}/a" and "tagging" not in request.query)
    assert [request.method for request in of_object] == ["GET"], "the first read brings them along"
    assert attributes_of(client, bucket, "a") == EXPECTED
    client.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/b")
    assert attributes_of(s3.client, bucket, "copy") == EXPECTED
    with cluster.file_system(user_file_writetype_default="THROUGH") as writer:
        writer.copy(f"/{bucket}/a", f"/{bucket}/copied")
    assert attributes_of(s3.client, bucket, "copied") == EXPECTED
    other = s3.new_bucket()
    fs.mount(f"/{other}", f"s3://{other}", properties=s3.options)
    fsspec.filesystem("alluxio", properties=cluster.client).mv(f"/{bucket}/d", f"/{other}/d")
    assert attributes_of(s3.client, other, "d") == EXPECTED
    tag(client, bucket, "c", other="tag")
    assert attributes_of(client, bucket, "c") == {**DESCRIBED, "Tags": {"other": "tag"}}

    s3.client.put_object(Bucket=bucket, Key="a", Body=b"x", ContentType="text/plain")
    fs.set_attribute(f"/{bucket}/a", mode=0o640)
    assert fs.list_status(f"/{bucket}", sync_interval_ms=0)[0].mode == 0o640
    head = client.head_object(Bucket=bucket, Key="a")
    assert (head["ContentType"], head["Metadata"]) == ("text/plain", {})


@mounted.needs_fuse
def test_content_alone_makes_no_link_to_the_files_of_the_host(
    cluster: Cluster, fs: FileSystem, s3: S3Server, bucket: str, tmp_path: Path
) -> None:
    """A program that stores a download on the mount, and reads it, would get a file that its author has chosen."""
    made = {"absolute": "/usr/bin/python3", "above": "../../outside", "inside": "../blob"}
    downloads = {"a": str(tmp_path), "b": "../../outside", "c": "inside/../x"}
    with mounted.host(tmp_path / "host", cluster.client) as host:
        folder = host.mount("attr_timeout=0,entry_timeout=0", f"/{bucket}").here / "folder"
        folder.mkdir()
        for name, target in made.items():
            (folder / name).symlink_to(target)
        for name, target in downloads.items():
            (folder / name).write_bytes(links.content_of(target.encode()))
        wait_until(lambda: all(found.is_persisted for found in fs.list_status(f"/{bucket}/folder")))
        for _ in range(2):
            assert {each.name: str(each.readlink()) for each in folder.iterdir() if each.is_symlink()} == made
            assert (folder / "a").read_bytes() == links.content_of(bytes(tmp_path))
            fs.delete(f"/{bucket}/folder", recursive=True, alluxio_only=True)


@pytest.fixture
def direct(s3: S3Server) -> Iterator[type]:
    """Register obstore's file system for `s3://`, as s3fs would be."""
    from obstore.fsspec import FsspecStore

    class Direct(FsspecStore):
        protocol = "s3"

        def __init__(self, asynchronous: bool = False, loop: Any = None, **_: Any) -> None:
            config: Any = {"endpoint": s3.endpoint, "access_key_id": KEY_ID, "secret_access_key": SECRET}
            options: Any = {"config": config | {"region": "us-east-1"}, "client_options": {"allow_http": True}}
            super().__init__("s3", asynchronous=asynchronous, loop=loop, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(pytest.importorskip("fsspec.registry")._registry, "s3", Direct)
        yield Direct


def test_fsspec_serves_s3_urls_from_the_cluster(cluster: Cluster, fs: FileSystem, s3: S3Server, direct: type) -> None:
    """Programs keep their URLs, their options and the names in their listings."""
    import pandas as pd

    name, unmounted = s3.new_bucket(), s3.new_bucket()
    for key in ("sales/2024/a.csv", "sales/2025/b.csv", "outside.csv"):
        s3.put(name, key, b"n\n1\n")
    s3.put(unmounted, "file", b"direct")
    fs.mount("/somewhere", f"s3://{name}/sales", properties=s3.options)
    options = {"key": KEY_ID, "secret": SECRET, "client_kwargs": {"endpoint_url": s3.endpoint}, "anon": False}
    top = f"{name}/sales"
    with cache_s3(properties=cluster.client):
        table = pd.read_csv(f"s3://{top}/2024/a.csv", storage_options=options)
        wait_until(lambda: fs.get_status("/somewhere/2024/a.csv").in_alluxio_percentage == 100)
        table.to_parquet(f"s3://{top}/out/t.parquet", storage_options=options)
        assert "sales/out/t.parquet" in s3.keys(name), "it is written through"
        assert pd.read_parquet(f"s3://{top}/out", storage_options=options).equals(table)

        cached = fsspec.filesystem("s3", **options)
        assert cached.ls(f"s3://{top}") == [f"{top}/2024", f"{top}/2025", f"{top}/out"]
        assert cached.glob(f"s3a://{top}/*/*.csv") == [f"{top}/2024/a.csv", f"{top}/2025/b.csv"]
        assert next(cached.walk(f"{top}/2024")) == (f"{top}/2024", [], ["a.csv"])
        details, head = cached.info(f"{top}/2024/a.csv"), s3.client.head_object(Bucket=name, Key="sales/2024/a.csv")
        assert (details["Key"], details["size"], details["ETag"]) == (f"{top}/2024/a.csv", 4, head["ETag"])
        for missing in (f"{top}/2024", f"{top}/2024/a.csv/below", f"{top}/none"):
            with pytest.raises(FileNotFoundError):
                cached.cat_file(missing)

        cached.pipe(f"{top}/log", b"1", **TAGGED)
        cached.mv(f"{top}/log", f"{top}/moved")
        assert attributes_of(s3.client, name, "sales/moved") == EXPECTED
        with cached.open(f"{top}/moved", "a") as file:
            file.write("2")
        assert cached.cat(f"{top}/moved") == b"12"
        assert attributes_of(s3.client, name, "sales/moved") == EXPECTED
        with pytest.raises(InvalidArgument, match="SSECustomerKey"):
            cached.pipe(f"{top}/secret", b"x", SSECustomerKey="k" * 32)
        cached.pipe(f"{top}/secret", b"x", s3_additional_kwargs=STORED)
        assert options_of(s3.client, name, "sales/secret") == STORED
        cached.rm([f"{top}/secret", f"{top}/out", f"{top}/moved", f"{top}/2025/*"], recursive=True)
        assert s3.keys(name) == ["outside.csv", "sales/2024/a.csv"]

        assert (cached.cat(f"{unmounted}/file"), cached.cat(f"{name}/outside.csv")) == (b"direct", b"n\n1\n")
        sent = pickle.dumps(cached)
    assert fsspec.get_filesystem_class("s3") is direct
    assert pickle.loads(sent).cat(f"{top}/2024/a.csv") == b"n\n1\n"
    with cache_s3(properties=cluster.client, only_mounted=True), pytest.raises(InvalidArgument, match="no mount"):
        fsspec.filesystem("s3", endpoint_url="http://127.0.0.1:1").ls(top)  # the same name at another service


def test_the_name_of_one_file_is_not_a_pattern(cluster: Cluster, fs: FileSystem, s3: S3Server) -> None:
    """`rm_file("a[1]")` deleted `a1` instead."""
    name = s3.new_bucket()
    for key in ("a1", "a[1]"):
        s3.client.put_object(Bucket=name, Key=key, Body=b"x")
    fs.mount(f"/{name}", f"s3://{name}", properties=s3.options)
    with cache_s3(properties=cluster.client):
        fsspec.filesystem("s3", key=KEY_ID, secret=SECRET, endpoint_url=s3.endpoint).rm_file(f"{name}/a[1]")
    assert s3.keys(name) == ["a1"]


def test_s3_urls_are_written_through_whatever_the_default_is(
    cluster: Cluster, fs: FileSystem, s3: S3Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next step of a pipeline reads the bucket itself, and would miss an object that is only cached."""
    name = s3.new_bucket()
    fs.mount(f"/{name}", f"s3://{name}", properties=s3.options)
    monkeypatch.setenv("ALLUXIO_USER_FILE_WRITETYPE_DEFAULT", "MUST_CACHE")
    with cache_s3(properties=cluster.client):
        fsspec.filesystem("s3", key=KEY_ID, secret=SECRET, endpoint_url=s3.endpoint).pipe(f"{name}/result", b"x")
    assert s3.keys(name) == ["result"]


def test_a_bucket_of_another_service_is_not_taken_for_the_mounted_one(
    cluster: Cluster, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A program for a test service would read and write the production bucket of that name."""
    at_amazon = MountPoint("/data", "s3://data/", "s3", -1, -1, False, False, 1)
    assert BucketMounts([at_amazon], "http://127.0.0.1:1", "").find("data/key") is None
    assert BucketMounts([at_amazon], "http://127.0.0.1:1", "localhost:1").find("data/key") is not None
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
    with cache_s3(properties=cluster.client, only_mounted=True), pytest.raises(InvalidArgument, match="no mount"):
        fsspec.filesystem("s3").ls(bucket)


@pytest.mark.parametrize("imports", ["import pandas", "pass"])
@pytest.mark.full
def test_pandas_needs_no_options_for_parquet(
    cluster: Cluster, fs: FileSystem, line: OddService, bucket: str, imports: str
) -> None:
    """It would use PyArrow's client, and bypass the cache without a word."""
    program = (
        f"{imports}; import pyalluxio.fsspec; pyalluxio.fsspec.cache_s3(properties={cluster.client});"
        f"import pandas; url = 's3://{bucket}/t.parquet'; pandas.DataFrame({{'n': [7]}}).to_parquet(url);"
        "print(pandas.read_parquet(url).n[0])"
    )
    keys = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true"}
    variables = clusters.environment({}) | keys | {"AWS_ENDPOINT_URL": line.endpoint, "AWS_REGION": "us-east-1"}
    assert subprocess.check_output([sys.executable, "-c", program], env=variables, text=True, timeout=120) == "7\n"
    assert fs.get_status(f"/{bucket}/t.parquet").in_alluxio_percentage == 100
