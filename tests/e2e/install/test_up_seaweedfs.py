"""`alluxio up` in front of a real SeaweedFS: each interface lists, reads, writes and renames.

The parts `versions-lowest` and `versions-newest` of `make full` run this, too.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.e2e import mounted, proxy
from tests.support.e2e.up import User, user_in
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs]

BUCKET = "data"
# SeaweedFS lists train.csv after the files in train/, unlike Amazon S3, and those fill more than one page.
SAMPLES = [f"{number:04}" for number in range(1100)]
LENGTH_BYTES = 20_000_000  # it is uploaded in parts

# Each interface defines four functions, whose paths are keys of the bucket.
INTERFACES = {
    "python": """
import pyalluxio
fs = pyalluxio.FileSystem()
def names(folder): return [status.name for status in fs.list_status(f"/data/{folder}")]
def read(key): return fs.read_bytes(f"/data/{key}")
def write(key, content): fs.write_bytes(f"/data/{key}", content)
def rename(old, new): fs.rename(f"/data/{old}", f"/data/{new}")
""",
    "fsspec": """
import fsspec
fs = fsspec.filesystem("alluxio")
def names(folder): return fs.ls(f"/data/{folder}", detail=False)
def read(key): return fs.cat(f"/data/{key}")
def write(key, content):
    with fsspec.open(f"alluxio:///data/{key}", "wb") as file:
        file.write(content)
def rename(old, new): fs.mv(f"/data/{old}", f"/data/{new}")
""",
    "endpoint": """
import boto3, io
s3 = boto3.client("s3", "us-east-1", endpoint_url="ENDPOINT", aws_access_key_id="any", aws_secret_access_key="any")
def names(folder):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="data", Prefix=f"{folder}/", Delimiter="/")
    return pages.search("[Contents[].Key, CommonPrefixes[].Prefix][] | [?@]")
def read(key): return s3.get_object(Bucket="data", Key=key)["Body"].read()
def write(key, content): s3.upload_fileobj(io.BytesIO(content), "data", key)
def rename(old, new):
    s3.copy_object(Bucket="data", Key=new, CopySource=f"data/{old}")
    s3.delete_object(Bucket="data", Key=old)
""",
    "commands": """
import subprocess, sys
def fs(*words): return subprocess.check_output([sys.executable, "-m", "pyalluxio", "fs", *words])
def names(folder): return [line.split()[-1] for line in fs("ls", f"/data/{folder}").decode().splitlines()]
def read(key): return fs("cat", f"/data/{key}")
def write(key, content):
    Path("local").write_bytes(content)
    fs("copyFromLocal", "local", f"/data/{key}")
def rename(old, new): fs("mv", f"/data/{old}", f"/data/{new}")
""",
    "mount": """
def names(folder): return Path("mounted", folder).iterdir()
def read(key): return Path("mounted", key).read_bytes()
def write(key, content): Path("mounted", key).write_bytes(content)
def rename(old, new): Path("mounted", old).rename(Path("mounted", new))
""",
}
JOB = """
from pathlib import Path
write("OWN/written", read("OWN/source")[::-1])
rename("OWN/written", "OWN/result")
rename("OWN/source", "OWN/done")
assert read("OWN/result") == read("OWN/done")[::-1]
for folder in ("set", "set/train", "OWN"):
    print(*sorted(Path(name).name for name in names(folder)))
"""


def content_of(interface: str) -> bytes:
    return random.Random(interface).randbytes(LENGTH_BYTES)


@pytest.fixture(scope="module")
def user(seaweedfs: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[User]:
    seaweedfs.client.create_bucket(Bucket=BUCKET)
    keys = ["set/train.csv", *(f"set/train/{name}" for name in SAMPLES)]
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda key: seaweedfs.put(BUCKET, key, b"sample"), keys))
    for interface in INTERFACES:
        seaweedfs.put(BUCKET, f"{interface}/source", content_of(interface))
    with user_in(tmp_path_factory.mktemp("home"), seaweedfs.endpoint) as started:
        started.up(f"s3://{BUCKET}")
        yield started
        started.alluxio("down")


@pytest.mark.parametrize(
    "interface", [pytest.param(name, marks=mounted.needs_fuse if name == "mount" else ()) for name in INTERFACES]
)
def test_an_interface_lists_reads_writes_and_renames(user: User, seaweedfs: S3Server, interface: str) -> None:
    """An emulator on the gate's Python hides what a real service, or another Python, does differently."""
    if interface == "mount":
        user.up("--mount", user.home / "mounted")
    printed = user.python(INTERFACES[interface].replace("ENDPOINT", user.endpoint) + JOB.replace("OWN", interface))
    assert [line.split() for line in printed.splitlines()] == [["train", "train.csv"], SAMPLES, ["done", "result"]]
    objects = seaweedfs.client.list_objects_v2(Bucket=BUCKET, Prefix=f"{interface}/")["Contents"]
    keys = [each["Key"] for each in objects if not each["Key"].endswith("/")]
    assert keys == [f"{interface}/done", f"{interface}/result"]
    done, result = (proxy.content(seaweedfs.client, BUCKET, key) for key in keys)
    is_intact = done == result[::-1] == content_of(interface)  # pytest would take minutes to show a difference
    assert is_intact
