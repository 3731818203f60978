"""The main job through each interface: `alluxio up` before a bucket, a first read, a hit, and a write."""

from __future__ import annotations

import random
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.e2e import mounted, proxy
from tests.support.e2e.up import User, user_in
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server

pytestmark = pytest.mark.e2e

# Each program copies SOURCE to TARGET, both named as "bucket/key".
PROGRAMS = {
    "python": "import pyalluxio; fs = pyalluxio.FileSystem(); fs.write_bytes('/TARGET', fs.read_bytes('/SOURCE'))",
    "fsspec": """
import fsspec
with fsspec.open('alluxio:///SOURCE') as source, fsspec.open('alluxio:///TARGET', 'wb') as target:
    target.write(source.read())
""",
    "endpoint": """
import boto3
s3 = boto3.client('s3', 'us-east-1', endpoint_url='ENDPOINT', aws_access_key_id='any', aws_secret_access_key='any')
source, target = (dict(zip(('Bucket', 'Key'), name.split('/'))) for name in ('SOURCE', 'TARGET'))
s3.put_object(**target, Body=s3.get_object(**source)['Body'].read())
""",
}


def content_of(name: str) -> bytes:
    return random.Random(name).randbytes(3_000_000)


@dataclass
class Cache:
    user: User
    s3: S3Server
    service: OddService
    bucket: str

    def check(self, name: str, copy: Callable[[str, str], object]) -> None:
        """Copy an object twice: both copies reach the bucket, and only the first one downloads anything."""
        for target, is_hit in ((f"{name}-first", False), (f"{name}-second", True)):
            self.service.requests.clear()
            copy(f"{self.bucket}/{name}", f"{self.bucket}/{target}")
            assert proxy.content(self.s3.client, self.bucket, target) == content_of(name)
            downloads = self.service.seen(lambda request: request.method == "GET" and request.path.endswith(name))
            assert (not downloads) == is_hit


@pytest.fixture(scope="module")
def cache(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cache]:
    bucket = s3.new_bucket()
    for name in (*PROGRAMS, "commands", "mount"):
        s3.put(bucket, name, content_of(name))
    with odd_service(s3.endpoint) as service, user_in(tmp_path_factory.mktemp("home"), service.endpoint) as user:
        user.up(f"s3://{bucket}")
        yield Cache(user, s3, service, bucket)


@pytest.mark.parametrize("interface", PROGRAMS)
def test_a_program(cache: Cache, interface: str) -> None:
    text = PROGRAMS[interface].replace("ENDPOINT", cache.user.endpoint)
    cache.check(interface, lambda old, new: cache.user.python(text.replace("SOURCE", old).replace("TARGET", new)))


def test_the_command_line(cache: Cache, tmp_path: Path) -> None:
    def copy(source: str, target: str) -> None:
        local = tmp_path / Path(target).name
        cache.user.alluxio("fs", "copyToLocal", f"/{source}", local)
        cache.user.alluxio("fs", "copyFromLocal", local, f"/{target}")

    cache.check("commands", copy)


@mounted.needs_fuse
def test_a_mounted_folder(cache: Cache) -> None:
    with mounted.host(cache.user.home, {}) as host:
        host.environment = cache.user.variables
        folder = shlex.quote(str(host.mount("direct_io").folder))  # or the kernel would answer the second read
        cache.check("mount", lambda source, target: host.run(f"cd {folder}; cp {source} {target}"))
