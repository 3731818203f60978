"""The main job, for the clone and for installed wheels: `alluxio up`, a first read, a hit, and a write."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.support.e2e import proxy
from tests.support.e2e.up import PROGRAM, User, user_in
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server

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

    def check_program(self, interface: str, python: Callable[[str], object]) -> None:
        """Check one of PROGRAMS; `python` runs its text."""
        text = PROGRAMS[interface].replace("ENDPOINT", self.user.endpoint)
        self.check(interface, lambda source, target: python(text.replace("SOURCE", source).replace("TARGET", target)))


@contextlib.contextmanager
def cache_of_a_bucket(s3: S3Server, home: Path, program: list[str] = PROGRAM) -> Iterator[Cache]:
    """Run `up` before a new bucket that has an object for each interface."""
    bucket = s3.new_bucket()
    for name in (*PROGRAMS, "commands", "mount"):
        s3.put(bucket, name, content_of(name))
    with odd_service(s3.endpoint) as service, user_in(home, service.endpoint) as user:
        user.program = program
        user.up(f"s3://{bucket}")
        yield Cache(user, s3, service, bucket)
