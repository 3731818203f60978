"""`alluxio up` and `down` before real storages. `tests/unit/cli/test_up.py` has the refusals, which start nothing."""

from __future__ import annotations

import contextlib
import io
import json
import os
import re
import shlex
import shutil
import signal
import socket
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import unquote
from urllib.request import Request as Asked
from urllib.request import urlopen

import pytest
from botocore.exceptions import ClientError
from botocore.session import Session

from pyalluxio.cli.status import text as status_text
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.local_process import LocalProcess
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.write_types import WRITE_TYPE
from tests.peer.hdfs import HdfsServer
from tests.support import strangers
from tests.support.e2e import mounted
from tests.support.e2e.older_program import source_of
from tests.support.e2e.up import PROGRAM, TIMEOUT_S, User, user_in
from tests.support.hosts import pages
from tests.support.storage import azure_server
from tests.support.storage.azure_server import AzureServer
from tests.support.storage.gcs_account import write_account
from tests.support.storage.google import google  # noqa: F401 - a fixture
from tests.support.storage.odd_service import OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

TABLE = b"country,total\n" + b"NO,10\nSE,20\n" * 30_000
NO_KEYS = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}


@pytest.fixture
def service(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as found:
        yield found


@pytest.fixture
def user(service: OddService, tmp_path: Path) -> Iterator[User]:
    with user_in(tmp_path / "home", service.endpoint) as found:
        yield found


@pytest.fixture
def bucket(s3: S3Server) -> str:
    name = s3.new_bucket()
    s3.put(name, "shop/2026/may orders.csv", TABLE)
    return name


def get(user: User, key: str) -> bytes:
    with urlopen(f"{user.endpoint}/{key.replace(' ', '%20')}", timeout=TIMEOUT_S) as answer:
        return bytes(answer.read())


def put(user: User, key: str, data: bytes = b"new") -> int:
    """Return the status of a write to the endpoint."""
    request = Asked(f"{user.endpoint}/{key}", data, {"Content-Type": "text/plain"}, method="PUT")
    try:
        with urlopen(request, timeout=TIMEOUT_S) as answer:
            return int(answer.status)
    except HTTPError as error:
        with error:
            return error.code


def endpoint_client(user: User, key_id: str) -> Any:
    keys = {"aws_access_key_id": key_id, "aws_secret_access_key": "any", "aws_session_token": "of the real bucket"}
    return Session().create_client("s3", "us-east-1", endpoint_url=user.endpoint, **keys)


def is_download(request: Request) -> bool:
    return request.method == "GET" and request.path.endswith(".csv")


def is_write(request: Request) -> bool:
    return request.method not in ("GET", "HEAD")


def test_from_a_bucket_to_a_cached_read(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """The first thing that a newcomer tries: the lines work as printed, and the next day the cache is still warm."""
    printed = user.up(f"s3://{bucket}/shop/2026/")
    pasted = user.paste(printed)
    assert "[60000 rows x 2 columns]" in pasted["pandas"]
    assert pasted["boto3"] == "['shop/2026/may orders.csv']\n"
    assert f"/{bucket}/shop/2026/may orders.csv" in pasted["shell"]
    frame = f"polars.scan_csv('s3://{bucket}/shop/2026/*.csv', storage_options=pyalluxio.storage_options('polars'))"
    assert user.python(f"import polars, pyalluxio; print({frame}.collect().shape)") == "(60000, 2)\n"
    assert not service.seen(is_write)

    assert put(user, f"{bucket}/shop/2026/new") == 200
    assert "shop/2026/new" in s3.keys(bucket)
    for outside in (f"{bucket}/shop/2025/new", f"{bucket}/new", "other-bucket"):
        assert put(user, outside, b"") == 403, "it would stay on this host"

    for pid in user.pids().values():
        assert SECRET.encode() not in Path(f"/proc/{pid}/cmdline").read_bytes()
    assert user.folder.stat().st_mode & 0o077 == 0
    assert not [file for file in user.home.rglob("*") if file.is_file() and SECRET.encode() in file.read_bytes()]
    cluster = user.cache().existing
    for port in (user.port, *(port for member in cluster.members for port in member.ports.values())):
        assert proc.is_free("127.0.0.2", port), "it listens on more than loopback's first address"
    for member in cluster.members:
        with pytest.raises(HTTPError, match="403") as refusal:  # a site whose name leads to this host
            urlopen(Asked(f"http://{member.address('web')}/", headers={"Host": "site.example"}), timeout=TIMEOUT_S)
        refusal.value.close()
        urlopen(f"http://{member.address('web')}/", timeout=TIMEOUT_S).close()
    with urlopen(f"http://{cluster.masters[0].address('web')}/", timeout=TIMEOUT_S) as page:
        shown = " ".join(re.sub("<[^>]*>", "", "<" + page.read().decode().partition("<main")[2]).split())
    assert re.match(rf"Cache of s3://{bucket}/shop/2026/? The S3 endpoint is {user.endpoint}\. .*Saved\d", shown), shown
    assert not re.search("Term|leads|uploads", shown)
    if os.geteuid() == 0:
        for port in (user.port, *(member.ports["web"] for member in cluster.members)):
            assert strangers.is_refused_by_http(port), "another user could read this user's files"
        for member in cluster.members:
            assert strangers.is_refused_by_grpc(member.ports["rpc"])

    s3_client, key = endpoint_client(user, "any"), {"Bucket": bucket, "Key": "shop/2026/large"}
    for is_completed in (True, False):  # `down` would wait for the parts of either
        upload = key | {"UploadId": s3_client.create_multipart_upload(**key)["UploadId"]}
        part = {"PartNumber": 1, "ETag": s3_client.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]}
        if is_completed:
            s3_client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    assert f"rm -r {user.folder}" in user.alluxio("down")
    assert not user.pids()
    assert user.alluxio("up") == printed
    service.requests.clear()
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    assert not service.seen(is_download)


@pytest.mark.full
def test_with_fallback_the_endpoint_needs_no_master(user: User, service: OddService, bucket: str) -> None:
    """The option has to reach the endpoint and to stay across a restart, and so do renewed credentials."""
    user.up(f"s3://{bucket}", "--fallback", "--max-age", "0", "-Dalluxio.proxy.processes=1")
    user.alluxio("down")
    user.up(AWS_ACCESS_KEY_ID="OLD")
    service.answer(lambda request: "=OLD/" in request.headers.get("authorization", ""), s3_error(400, "ExpiredToken"))
    user.up()
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    master = user.pids()["master"]
    os.kill(master, signal.SIGSTOP)
    try:
        assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    finally:
        os.kill(master, signal.SIGCONT)


@mounted.needs_fuse
def test_repeating_it_takes_nothing_away(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """A user who adds a mounted folder does not repeat --readonly, and would find out by a deleted object."""
    up, table = shlex.join(["alluxio", *user.up_words, f"s3://{bucket}"]), f"{bucket}/shop/2026/may orders.csv"
    for key in ("t/fixed", "changing"):
        s3.put(bucket, key, b"old")
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        assert "writes    are refused\n" in host.run(f"{up} --readonly --max-age 0")
        assert get(user, table) == TABLE
        assert "Read-only" in host.run(f"{up} --mount data -o fmask=177; rm data/t/fixed", code=1)
        service.requests.clear()
        assert "Mounting" not in host.run(f"{up}/t --max-age immutable --readonly; {up} --writable")
        assert get(user, table) == TABLE
        assert not service.seen(lambda request: is_download(request) and request.headers.get("range") != "bytes=0-0")
        assert host.run(f"(alluxio down; {up}) > /dev/null; stat -c %a data/changing") == "600\n"
        for content in (b"old", b"new"):
            for key in ("t/fixed", "changing"):
                s3.put(bucket, key, content)
            assert (get(user, f"{bucket}/t/fixed"), get(user, f"{bucket}/changing")) == (b"old", content)
        assert (put(user, f"{bucket}/t/fixed"), put(user, f"{bucket}/top")) == (403, 200)
        assert "Read-only" in host.run("mv data/t data/moved", code=1)
        assert "t/fixed" in s3.keys(bucket)
        host.run("alluxio down")


@pytest.mark.full
@mounted.needs_fuse
def test_settings_follow_their_storage(user: User) -> None:
    """A wider storage gives a folder another path. After `fs unmount`, nothing of the old storage may apply."""
    (user.home / "all/part/in").mkdir(parents=True)
    up = shlex.join(["alluxio", *user.up_words])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{up} all/part --readonly --max-age 1h --mount data --write-type THROUGH")
        host.run(f"{up} all/part/in --max-age 2h; {up} all")
        assert host.run("alluxio fsadmin pathConf show /all/part").endswith(f"max.age=1h\n{WRITE_TYPE}=THROUGH\n")
        assert host.run("alluxio fsadmin pathConf show /all/part/in").endswith("max.age=2h\n")
        assert (host.run("ls data"), put(user, "all/part/new"), put(user, "all/new")) == ("in\n", 403, 200)
        host.run(f"alluxio fs updateMount --readonly /all; {up} all")
        assert put(user, "all/new") == 403
        host.run(f"alluxio fs unmount /all; alluxio down; {up} all")
        assert (put(user, "all/part/new"), "/all" in host.run("alluxio fsadmin pathConf list")) == (200, False)
        host.run("alluxio down")


@pytest.mark.full
def test_again_and_with_more(user: User, s3: S3Server, bucket: str, tmp_path: Path) -> None:
    """Users repeat the command, widen it, and add storages; none of that may disturb a job or hide a storage."""
    first = user.up(f"s3://{bucket}/shop/2026")
    pids = user.pids()
    assert user.up(f"s3://{bucket}/shop/2026") == first
    warning, _, printed = user.alluxio("up", **NO_KEYS).partition("\n")
    assert warning.startswith("Warning: The cache keeps its credentials") and printed == first
    assert f"takes the place of s3://{bucket}/shop/2026" in user.up(f"s3://{bucket}")
    assert "takes the place" not in user.up(f"s3://{bucket}/shop")
    assert put(user, f"{bucket}/top") == 200

    large = os.urandom(11 << 20)
    client = endpoint_client(user, "AKIAONE")
    upload = {"Bucket": bucket, "Key": "made/large"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": client.upload_part(**upload, PartNumber=number, Body=part)["ETag"]}
        for number, part in enumerate((large[: 6 << 20], large[6 << 20 :]), 1)
    ]
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert s3.client.get_object(Bucket=bucket, Key="made/large")["Body"].read() == large
    endpoint_client(user, "AKIAOTHER").delete_object(Bucket=bucket, Key="made/large")
    assert "made/large" not in s3.keys(bucket)

    for side in ("a", "b"):
        (tmp_path / side / "My Data").mkdir(parents=True)
        (tmp_path / side / "My Data/x.bin").write_text(side)
    printed = user.up(tmp_path / "a/My Data")
    assert f"also      s3://{bucket} as s3://{bucket}" in printed
    assert user.paste(printed)["Python"] == "b'a'\n"
    client.put_object(Bucket="My-Data", Key="sub/y", Body=io.BytesIO(b"y"))
    assert (tmp_path / "a/My Data/sub/y").read_text() == "y"
    (tmp_path / "a/My Data/z").write_text("z")
    wait_until(lambda: "z" in [one["Key"] for one in client.list_objects_v2(Bucket="My-Data")["Contents"]], TIMEOUT_S)
    assert "choose another name with --name" in user.up(tmp_path / "b/My Data", code=1)
    printed = user.up(tmp_path / "b/My Data", "--name", "second", "--readonly")
    assert "are refused; to writable storages they are in the storage" in printed
    assert "--write-type if the cache has several" in user.up("--write-type", "ASYNC_THROUGH", code=1)
    assert (get(user, "second/x.bin"), put(user, "second/y")) == (b"b", 403)
    assert user.paste(user.up(f"s3://{s3.new_bucket()}"))["boto3"] == "[]\n"
    user.alluxio("fs", "unmount", "/second")
    assert "second" not in user.up()
    assert user.pids() == pids

    assert "alluxio.proxy.processes is 0" in user.up("-Dalluxio.proxy.processes=0", code=1)
    words = f"s3://{bucket}", "--cache-size", "100MB", "-Dalluxio.proxy.procesess=2"
    printed = user.up(*words, ALLUXIO_MASTER_RPC_ADDRESSES="127.0.0.1:1")
    assert "up to 100 MB" in printed and "Did you mean alluxio.proxy.processes?" in printed
    assert "procesess" not in user.up(), "a mistyped property is not remembered"
    assert "Restarting" not in user.up(*words)
    assert f"alluxio fs ls alluxio://{user.cache().existing.masters[0].address('rpc')}/{bucket}" in printed
    assert user.alluxio("fs", "getCapacityBytes").split()[-1] == str(100 << 20)


@pytest.mark.full
def test_interruptions_and_crashes(user: User, service: OddService, bucket: str) -> None:
    """Ctrl-C, two commands at once and a power cut must each leave a state from which `up` simply works."""
    with user.start([*PROGRAM, *user.up_words, f"s3://{bucket}"]) as interrupted:
        wait_until((user.folder / "run/proxy.pid").exists, TIMEOUT_S)
        interrupted.send_signal(signal.SIGINT)
        assert interrupted.wait(TIMEOUT_S) == 130
    assert not user.pids()

    master_port = user.cache().existing.masters[0].ports["rpc"]
    with socket.create_server(("127.0.0.1", master_port)), contextlib.ExitStack() as both:
        ups = [both.enter_context(user.start([*PROGRAM, "up", f"s3://{bucket}"])) for _ in range(2)]
        (one, its_errors), (other, errors) = (each.communicate(timeout=TIMEOUT_S) for each in ups)
    assert [each.returncode for each in ups] == [0, 0], its_errors + errors
    assert one == other
    assert (its_errors + errors).count(f"port {master_port} (rpc) is in use") == 1
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE

    for process in (user.cache().supervisor, *user.cache().running()):
        identity = process.running()
        assert identity is not None and identity.signal(signal.SIGKILL) and identity.wait(TIMEOUT_S)
    assert "run `alluxio up`" in user.alluxio("fs", "ls", "/", code=1)
    for _ in range(2):
        assert "may have files that are not stored yet" in user.alluxio("down")
    assert user.alluxio("up", f"s3://{bucket}") == one
    service.requests.clear()
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    assert not service.seen(is_download)
    assert "Stopped the cache" in user.alluxio("down")
    assert "The cache does not run" in user.alluxio("down")


def test_down_waits_for_files(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """A user who is told how to remove the cache does so, and with it the only copy of a file."""
    may_write = [False]
    service.answer(lambda request: is_write(request) and not may_write[0], s3_error(403, "AccessDenied"))
    user.up(f"s3://{bucket}")
    write = f"import pyalluxio; pyalluxio.FileSystem().write_bytes('/{bucket}/late', b'x'"
    assert "denies access" in user.run([sys.executable, "-c", write + ")"], code=1), "the default writes through"
    user.python(write + ", write_type='ASYNC_THROUGH')")
    assert "1 file(s) are not stored yet, so the cache keeps running" in user.alluxio("down", "--wait", "1", code=1)
    assert len(user.pids()) == 3
    assert "rm -r" not in user.alluxio("down", "--wait", "0", "--force")
    may_write[0] = True
    user.alluxio("up")
    assert "rm -r" in user.alluxio("down")
    assert "late" in s3.keys(bucket)


@pytest.mark.full
def test_credentials(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """Servers that kept their first keys would fail within the hour."""
    accepted = ["FIRST"]

    def is_refused(request: Request) -> bool:
        return f"Credential={accepted[0]}/" not in request.headers.get("authorization", "")

    def replace_keys(key_id: str) -> None:
        accepted[0] = key_id
        # A time in the past would be refused, and a distant one would not be renewed during the test.
        soon = "$(date -u -d '+5 min' +%Y-%m-%dT%H:%M:%SZ)"
        keys = json.dumps({"Version": 1, "AccessKeyId": key_id, "SecretAccessKey": SECRET, "Expiration": "%s"})
        (user.home / "keys.sh").write_text(f'printf {shlex.quote(keys)} "{soon}"')

    service.answer(is_refused, s3_error(400, "ExpiredToken"))
    replace_keys("FIRST")
    process = f"credential_process = sh {user.home}/keys.sh"
    (user.home / "config").write_text(f"[profile job]\n{process}\nendpoint_url = {service.endpoint}\nregion = north\n")
    user.up(f"s3://{bucket}", **NO_KEYS, AWS_ENDPOINT_URL=None, AWS_PROFILE="job", AWS_CONFIG_FILE="config")
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    assert "/north/s3/" in service.requests[-1].headers["authorization"]
    replace_keys("SECOND")
    assert b"may orders" in get(user, f"{bucket}?prefix=shop/2026/"), "a listing is signed with renewed keys"

    accepted[0], proxy = KEY_ID, user.pids()["proxy"]
    assert "Restarting the cache with the credentials of this shell" in user.up()
    assert put(user, f"{bucket}/new") == 200
    assert user.pids()["proxy"] == proxy


def test_a_backup_stays_with_its_cache_and_restores_it(user: User, service: OddService, bucket: str) -> None:
    """A lost journal would take the pins, and the files that only the cache has, although their blocks are there."""
    user.up(f"s3://{bucket}")
    (user.home / "draft").write_text("only here")
    user.alluxio("fs", "copyFromLocal", f"-D{WRITE_TYPE}=MUST_CACHE", user.home / "draft", f"/{bucket}/draft")
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    printed = user.alluxio("journal", "backup")
    (backup,) = (user.folder / "backups").glob("*.gz")
    assert f"file://{backup}" in printed and "Copy it to another host" in printed
    assert put(user, f"{bucket}/later") == 200
    assert "First run `alluxio down`." in user.alluxio("journal", "restore", backup, "--yes", code=1)

    user.alluxio("down")
    shutil.rmtree(user.folder / "master1/journal")
    assert "The cache runs" in user.alluxio("journal", "restore", f"file://{backup}", "--yes")
    assert (get(user, f"{bucket}/draft"), get(user, f"{bucket}/later")) == (b"only here", b"new")
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    ranges = [each.headers.get("range") for each in service.seen(is_download)]
    assert len(ranges) - ranges.count("bytes=0-0") == 1, f"each start reads a byte, and the rest is cached: {ranges}"


@pytest.mark.full
def test_up_gives_a_restored_storage_its_keys_again(user: User, service: OddService, bucket: str) -> None:
    """It reported success and changed nothing, since it remembered the same keys."""
    refusal = s3_error(403, "InvalidAccessKeyId")
    service.answer(lambda request: "=OWN/" not in request.headers.get("authorization", ""), refusal)
    (keys := user.home / "keys").write_text(f"s3a.accessKeyId=OWN\ns3a.secretKey={SECRET}\n")
    user.up(f"s3://{bucket}", "--option", f"@{keys}")
    user.alluxio("journal", "backup")
    user.alluxio("down")
    user.alluxio("journal", "restore", *(user.folder / "backups").glob("*.gz"), "--yes")
    assert put(user, f"{bucket}/new") != 200
    user.up(f"s3://{bucket}", "--option", f"@{keys}")
    assert put(user, f"{bucket}/new") == 200


@pytest.mark.full
def test_public_bucket(user: User, s3: S3Server, service: OddService) -> None:
    """A newcomer without an account tries a public data set."""
    bucket = s3.new_bucket()
    s3.client.put_bucket_acl(Bucket=bucket, ACL="public-read")
    s3.client.put_object(Bucket=bucket, Key="orders.csv", Body=TABLE, ACL="public-read")
    assert "read-only" in user.up(f"s3://{bucket}", **NO_KEYS)
    assert (get(user, f"{bucket}/orders.csv"), put(user, f"{bucket}/new")) == (TABLE, 403)
    assert not service.seen(lambda request: "authorization" in request.headers)


@pytest.mark.full
@mounted.needs_fuse
def test_mounted_folder(user: User, s3: S3Server, bucket: str) -> None:
    """A folder that is left mounted hangs every program that looks at it."""
    up = shlex.join(["alluxio", *user.up_words])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        printed = host.run(f"{up} s3://{bucket}/shop --mount 'new/my data'")
        assert "2026" in host.run(printed.partition("\nshell")[2].partition("\n")[0])
        assert host.run(f"{up} s3://{bucket}/shop --mount 'new/my data'") == printed
        host.run("echo x > 'new/my data/written'")
        assert "shop/written" in s3.keys(bucket)
        assert "The cache keeps running" in host.run("cd 'new/my data'; alluxio down", code=1)
        host.run("mkdir own; alluxio fuse mount / own; ls own/*/shop/written")
        assert "/own shows /" in host.run("alluxio status; alluxio fuse unmount own")
        host.run("mkdir inner; echo in > inner/file; alluxio up $PWD/inner --mount 'new/my data/within'")
        host.run("alluxio down")
        assert not host.folders()
        host.run("alluxio up")
        assert host.run("cat 'new/my data/within/file'") == "in\n"
        host.run("alluxio fuse unmount 'new/my data/within'; alluxio up")
        writer = host.start("cd 'new/my data'; exec 8< written 9> unfinished; flock 8; echo; cat")
        assert writer.stdout is not None and writer.stdout.readline() == "\n"
        host.at(user.home / "new/my data").crash()
        mounted.finish(writer)
        host.run("alluxio up; cd 'new/my data'; test ! -e unfinished; flock --nonblock written true")
        assert host.run("cat 'new/my data/written'; alluxio down > /dev/null") == "x\n"


@mounted.needs_fuse
def test_a_closed_pipe_interrupts_nothing(user: User, bucket: str) -> None:
    """`down | head -1` would end after its first message, and leave the servers running."""
    up = shlex.join(["alluxio", *user.up_words])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{up} s3://{bucket}/shop --mount data 2>&1 | true; ls data/2026")
        host.run("alluxio down 2>&1 | true")
        assert not host.folders() and not HostCache.at(user.folder, print).running()


def test_demo(user: User) -> None:
    """The README's command must not call a hit a first read when it is repeated, or touch what the user has stored."""

    def first_read_s() -> float:
        (seconds,) = re.findall(r"from the storage +(\S+) s\n +second read, from the cache", user.up("--demo"))
        return float(seconds)

    assert first_read_s() > 2, "the storage's limit does not allow that"
    assert put(user, "demo/trips.csv", b"mine") == 200
    assert first_read_s() > 2
    assert get(user, "demo/trips.csv") == b"mine"
    assert b"trial" not in get(user, "") and not (user.folder / "trial").exists()


@mounted.needs_fuse
def test_checkpoints(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """With the default write type, each of the two renames in the manual's recipe copies every shard."""
    blocks = pages.blocks((mounted.ROOT / "docs/operate/training.md").read_text())
    recipe = next(block.text for block in blocks if (block.heading, block.mark) == ("Checkpoints", "python"))
    up = shlex.join(["alluxio", *user.up_words, f"s3://{bucket}", "--mount", "runs"])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        assert "(ASYNC_THROUGH)" in host.run(f"{up} --write-type ASYNC_THROUGH --max-age 10min -o fmask=077")
        before = len(service.seen(bool))
        host.run(shlex.join([sys.executable, "-c", recipe]))
        requests = service.seen(bool)[before:]
        print(*(f"{each.method} {each.target}" for each in requests), sep="\n")
        uploads = [each for each in requests if each.method == "PUT" and "/rank-" in each.target]
        assert len(uploads) == 8 and not any("x-amz-copy-source" in each.headers for each in requests)
        assert sum("/step-200/rank-" in each.target for each in requests) <= 8
        assert host.run("stat -c %a runs/step-200/rank-0.safetensors") == "700\n"
        assert user.cache().storages[f"/{bucket}"].options["alluxio.underfs.metadata.max.age"] == "10min"

        # The type is that of a folder, and reaches the running mount and endpoint before `up` returns.
        printed = host.run(up.replace(f"{bucket} --mount runs", f"{bucket}/shop --write-type CACHE_THROUGH"))
        assert f"in /{bucket} they return once" in printed and "Restarting" not in printed
        for top in ("shop/", ""):
            host.run(f"mkdir runs/{top}a.tmp; echo > runs/{top}a.tmp/file")
            assert put(user, f"{bucket}/{top}a.tmp/object") == 200
        assert [key for key in s3.keys(bucket) if re.search("a.tmp/.", key)] == ["shop/a.tmp/file", "shop/a.tmp/object"]
        assert f"=CACHE_THROUGH in /{bucket}/shop" in host.run("alluxio status")

        host.run("mkdir runs/next.tmp; echo x > runs/next.tmp/shard; alluxio down --wait 60")
        assert "next.tmp/shard" in s3.keys(bucket), "it does not wait for its rename"


@pytest.mark.full
@mounted.needs_fuse
def test_new_settings_reach_a_mounted_folder(user: User, s3: S3Server, bucket: str) -> None:
    """A user who returns to CACHE_THROUGH relies on it, also in a folder that was mounted before."""
    up = shlex.join(["alluxio", *user.up_words, f"s3://{bucket}", "--mount", str(user.home / "runs")])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{up} --write-type ASYNC_THROUGH --max-age 0 -o fmask=077; mkdir runs/a.tmp; echo > runs/a.tmp/f")
        assert "a.tmp/f" not in s3.keys(bucket)
        for content in (b"old", b"new"):
            s3.put(bucket, "changing", content)
            assert get(user, f"{bucket}/changing") == content
        in_use = "cd runs; alluxio up --write-type CACHE_THROUGH; mkdir b.tmp; echo > b.tmp/f; stat -c %a b.tmp/f"
        assert host.run(in_use).endswith("700\n")
        assert "b.tmp/f" in s3.keys(bucket)
        assert "keeps its options" in host.run(f"cd runs; {up} -o ro", code=1)
        assert "Read-only" in host.run(f"{up} -o ro; touch runs/refused", code=1)


@pytest.mark.full
@mounted.needs_fuse
def test_the_write_type_of_an_older_cache(user: User, s3: S3Server, bucket: str, tmp_path: Path) -> None:
    """Version 0.6 has made all storages asynchronous for the sake of one, and has fixed that in its mounts."""
    up = shlex.join([*user.up_words, f"s3://{bucket}", "--mount", "runs"])
    older = f"PYTHONPATH={source_of('0014dcfe', tmp_path)} {shlex.join(PROGRAM)}"
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{older} {up} --write-type ASYNC_THROUGH; mkdir runs/a.tmp; echo > runs/a.tmp/waiting")
        printed = host.run("alluxio up; mkdir runs/b.tmp; echo > runs/b.tmp/file")
        assert "now returns to CACHE_THROUGH" in printed and "(CACHE_THROUGH)" in printed
        assert put(user, f"{bucket}/c.tmp/object") == 200
        assert {"b.tmp/file", "c.tmp/object"} <= set(s3.keys(bucket))
        assert "Warning" not in host.run(f"alluxio {up} --write-type ASYNC_THROUGH; alluxio down")
        assert "a.tmp/waiting" in s3.keys(bucket)


@pytest.mark.full
@mounted.needs_fuse
def test_the_doctor_names_the_write_type(user: User, bucket: str) -> None:
    """A user sees only a slow job, and later the bill for its requests."""
    job = """mkdir runs/job/{0}.tmp; head -c 64M /dev/zero > runs/job/{0}.tmp/shard; mv runs/job/{0}.tmp runs/job/{0}
    for line in $(seq 101); do echo $line >> runs/job/{0}.log; done; alluxio info doctor problems"""
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(shlex.join(["alluxio", *user.up_words, f"s3://{bucket}", "--mount", "runs"]) + "; mkdir runs/job")
        report = host.run(job.format(1), timeout_s=TIMEOUT_S)
        assert f"in /{bucket}/job were written through and then renamed" in report
        assert f"A growing file in /{bucket}/job was written through 100 times" in report
        host.run(report.split("`")[1].replace("STORAGE", f"s3://{bucket}/job"), timeout_s=TIMEOUT_S)
        assert "no problems" in host.run(job.format(2), timeout_s=TIMEOUT_S)


def check_reads_and_writes(user: User, printed: str, name: str) -> None:
    assert f"{user.endpoint}/{name}/orders.csv" in printed
    assert get(user, f"{name}/orders.csv") == TABLE
    assert put(user, f"{name}/new") == 200


@pytest.mark.full
def test_google_cloud(user: User, s3: S3Server, service: OddService, google: OddService) -> None:  # noqa: F811
    """The servers have another working directory than the shell that names the account's file."""
    bucket = s3.new_bucket()
    s3.put(bucket, "orders.csv", TABLE)
    account = write_account(user.home, google.endpoint).name
    user.variables |= {"GOOGLE_APPLICATION_CREDENTIALS": account, "STORAGE_EMULATOR_HOST": google.endpoint}
    assert "There is no bucket missing in Google Cloud Storage" in user.up("gs://missing", code=1)
    check_reads_and_writes(user, user.up(f"gs://{bucket}"), bucket)
    assert "new" in s3.keys(bucket)

    s3.client.put_bucket_acl(Bucket=(public := s3.new_bucket()), ACL="public-read")
    s3.client.put_object(Bucket=public, Key="orders.csv", Body=TABLE, ACL="public-read")
    service.serve(bool, lambda request: service.forwarded(replace(request, target=unquote(request.target))))
    user.up(f"gs://{public}", "--anonymous", "--option", f"fs.gs.storage.root.url={service.endpoint}")
    assert get(user, f"{public}/orders.csv") == TABLE
    assert b"orders.csv" in get(user, public)
    assert not service.seen(lambda request: "authorization" in request.headers or "X-Goog-Signature" in request.query)


@pytest.mark.full
@pytest.mark.azure
def test_azure(user: User, azure: AzureServer) -> None:
    """Azure's portal hands out connection strings."""
    container = azure.new_container()
    azure.put(container, "orders.csv", TABLE)
    name, account = "AZURE_STORAGE_CONNECTION_STRING", azure_server.ACCOUNT
    place = f"AccountName={account};BlobEndpoint=http://{azure.endpoint.split('/')[2]}/{account}"
    user.variables[name] = f"{place};AccountKey={azure_server.KEY}"
    assert "AZURE_STORAGE_ACCOUNT_KEY" in user.up(f"az://{container}", code=1, **{name: f"{place};AccountKey=d3Jvbmc="})
    assert "There is no bucket missing" in user.up("az://missing", code=1)
    check_reads_and_writes(user, user.up(f"az://{container}"), container)
    assert "new" in azure.keys(container)
    assert not [
        file for file in user.home.rglob("*") if file.is_file() and azure_server.KEY.encode() in file.read_bytes()
    ]

    azure.ask("PUT", "public", headers={"x-ms-blob-public-access": "container"}, restype="container")
    azure.put("public", "orders.csv", TABLE)
    user.up("az://public", "--anonymous", **{name: f"{place};AccountKey=d3Jvbmc="})
    assert get(user, "public/orders.csv") == TABLE
    assert b"orders.csv" in get(user, "public")


@pytest.mark.full
@pytest.mark.hdfs
def test_hdfs(user: User, hdfs: HdfsServer) -> None:
    """The name of a pair of NameNodes is only known from Hadoop's own files."""
    name = hdfs.new_folder().rpartition("/")[2]
    with hdfs.client.create(f"/{name}/orders.csv") as file:
        file.write(TABLE)
    pair = {"dfs.ha.namenodes.lake": "one", "dfs.namenode.rpc-address.lake.one": hdfs.address.removeprefix("hdfs://")}
    rows = "".join(f"<property><name>{key}</name><value>{value}</value></property>" for key, value in pair.items())
    (user.home / "hdfs-site.xml").write_text(f"<configuration>{rows}</configuration>")
    user.variables["HADOOP_CONF_DIR"] = "."
    assert "hdfs://lake/missing does not exist" in user.up("hdfs://lake/missing", code=1)
    check_reads_and_writes(user, user.up(f"hdfs://lake/{name}"), name)
    assert hdfs.client.get_file_info(f"/{name}/new").length == 3


def test_a_second_bucket_with_other_keys(user: User, s3: S3Server, service: OddService, bucket: str) -> None:
    """Its keys replaced those of the first bucket, with exit code 0. Its folder is for output, and still empty."""

    def accept_only(server: OddService, key_id: str) -> None:
        refusal = s3_error(403, "InvalidAccessKeyId")
        server.answer(lambda request: f"={key_id}/" not in request.headers.get("authorization", ""), refusal)

    second = s3.new_bucket()
    with odd_service(s3.endpoint) as lab:
        accept_only(service, KEY_ID)
        accept_only(lab, "LAB")
        user.up(f"s3://{bucket}")
        pids, words = user.pids(), (f"s3://{second}/runs", "--endpoint-url", lab.endpoint)
        assert f"s3://{bucket} would stop working" in user.up(*words, AWS_ACCESS_KEY_ID="LAB", code=1)
        assert "keeps its credentials" in user.up(AWS_ACCESS_KEY_ID="MISTYPED")
        (user.home / ".aws").mkdir()
        (user.home / ".aws/credentials").write_text(f"[lab]\naws_access_key_id=LAB\naws_secret_access_key={SECRET}\n")
        assert "runs has no files yet" in user.up(*words, "--profile", "lab", **NO_KEYS)
        assert "first has no files yet" in user.up(f"s3://{second}/runs/first", **NO_KEYS)
        assert user.pids() == pids and not lab.seen(is_write)
        assert f"/{second}/runs/first" in user.alluxio("fs", "ls", f"/{second}/runs")
        assert (put(user, f"{second}/runs/first/log"), put(user, f"{bucket}/new")) == (200, 200)
        assert "runs/first/log" in s3.keys(second)

        accept_only(service, "REVOKED")  # a storage that fails already must not keep the others from new keys
        assert "Only what is cached" in user.up(*words, "--profile", "", AWS_ACCESS_KEY_ID="LAB")
        assert "with the credentials of this shell" in user.up(AWS_ACCESS_KEY_ID="LAB", AWS_SESSION_TOKEN="next")
        assert put(user, f"{second}/runs/next") == 200

        user.alluxio("fs", "unmount", f"/{bucket}")  # nor must one that is gone
        printed = user.up(*words, AWS_ACCESS_KEY_ID="LAB", AWS_SESSION_TOKEN="last")
        assert "with the credentials of this shell" in printed and bucket not in printed


def test_crashed_processes_return_and_the_status_says_so(user: User, bucket: str) -> None:
    """A job of a week would end with the first process that the kernel kills for lack of memory."""
    user.up(f"s3://{bucket}", "--max-age", "10min")
    assert get(user, f"{bucket}/shop/2026/may orders.csv") == TABLE
    print(healthy := user.alluxio("status"))
    assert f"at /{bucket}: writable, metadata.max.age=10min" in healthy and "master (leader), worker" in healthy
    assert "problems  none" in healthy and "restarts" not in healthy
    assert user.alluxio("process", "status").count(" healthy") == 3

    def serves(process: LocalProcess) -> bool:
        identity = process.running()
        return identity is not None and identity.pid not in killed and "rpc" in (process.facts(identity) or {})

    cache, killed = user.cache(), user.pids().values()
    with HostCache.locked(user.folder, print):  # as during another `up`
        for pid in killed:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not user.pids(), TIMEOUT_S)
        assert "The worker of this host does not run. It is started again" in user.alluxio("status", code=1)
    wait_until(lambda: all(map(serves, cache.processes())), TIMEOUT_S)
    assert (get(user, f"{bucket}/shop/2026/may orders.csv"), put(user, f"{bucket}/new")) == (TABLE, 200)
    status = json.loads(user.alluxio("status", "--json"))
    assert [process["crashes"] for process in status["up"]["processes"]] == [1, 1, 1]
    assert "the endpoint has crashed once" in "".join(status_text.lines(status))

    user.alluxio("process", "stop", "local", "--dir", user.folder)
    wait_until(lambda: cache.supervisor.running() is None, TIMEOUT_S)
    assert "The cache does not run on this host. Run `alluxio up`" in user.alluxio("status", code=1)


@mounted.needs_fuse
def test_commands_take_the_names_that_users_know(user: User, bucket: str) -> None:
    """A newcomer knows the bucket and the mounted folder, but not the paths of the cluster."""
    up = shlex.join(["alluxio", *user.up_words])
    with mounted.host(user.home, {}) as host:
        host.environment = user.variables
        host.run(f"{up} s3://{bucket}/shop --name store --mount lake")
        endpoint_client(user, "AKIAMINE").put_object(Bucket="store", Key="shop/note", Body=b"x")
        with urlopen(f"{user.cache().existing.web_page}browse?path=/store/shop", timeout=TIMEOUT_S) as page:
            shown = page.read().decode()
        with pytest.raises(ClientError, match="add it with `alluxio up s3://other`"):
            endpoint_client(user, "any").get_object(Bucket="other", Key="key")
        assert "note" in shown and not re.search("0 entries|AKIAMINE|>: <", shown)
        loaded = host.run(
            f"cd lake; alluxio fs load s3://{bucket}/shop/2026/ $PWD/2026 . '2026/*.csv' /store/shop --json"
        )
        below = [each["path"].removeprefix("/store/shop") for each in json.loads(loaded)]
        assert below == ["/2026", "/2026", "", "/2026/may orders.csv", ""]
        assert "does not exist" in host.run("alluxio fs rm -R $PWD/lake/2026", code=1), "it may be another cluster"
        assert "Add it with `alluxio up`" in host.run("alluxio fs test -e s3://other/key", code=2)
        assert f"{user.home}/lake shows /store/shop" in host.run("alluxio status")
        host.run("alluxio down")
