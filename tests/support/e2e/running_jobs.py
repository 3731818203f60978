"""Jobs that keep reading and writing through each interface, and record what they see."""

from __future__ import annotations

import errno
import random
import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from botocore.exceptions import ClientError

from pyalluxio.client import FileSystem
from pyalluxio.errors import Unavailable
from tests.support.e2e import proxy

PAUSE_S = 0.2


class Interface(NamedTuple):
    """Each function takes a bucket and a key."""

    read: Callable[[str, str], bytes]
    write: Callable[[str, str, bytes], object]
    names: Callable[[str, str], list[str]]


def of_python(fs: FileSystem) -> Interface:
    return Interface(
        lambda bucket, key: fs.read_bytes(f"/{bucket}/{key}"),
        lambda bucket, key, data: fs.write_bytes(f"/{bucket}/{key}", data),
        lambda bucket, key: [found.name for found in fs.list_status(f"/{bucket}/{key}")],
    )


def of_fsspec(fs: Any) -> Interface:
    return Interface(
        lambda bucket, key: fs.cat_file(f"/{bucket}/{key}"),
        lambda bucket, key, data: fs.pipe_file(f"/{bucket}/{key}", data),
        lambda bucket, key: [Path(path).name for path in fs.ls(f"/{bucket}/{key}", detail=False)],
    )


def of_s3(s3: Any) -> Interface:
    return Interface(
        lambda bucket, key: proxy.content(s3, bucket, key),
        lambda bucket, key, data: s3.put_object(Bucket=bucket, Key=key, Body=data),
        lambda bucket, key: [Path(each).name for each in proxy.keys_of(s3, bucket, Prefix=f"{key}/")],
    )


def of_folder(top: Path) -> Interface:
    return Interface(
        lambda bucket, key: (top / bucket / key).read_bytes(),
        lambda bucket, key, data: (top / bucket / key).write_bytes(data),
        lambda bucket, key: [each.name for each in (top / bucket / key).iterdir()],
    )


class Job(threading.Thread):
    """Repeats a step. Like an S3 client it goes on after a 503; any other error ends it, and is its `failure`."""

    def __init__(self, name: str, step: Callable[[random.Random], None], seed: int) -> None:
        super().__init__(name=name, daemon=True)
        self.step_count = self.refused_count = 0
        self.failure: Exception | None = None
        self.excused_until_s = 0.0  # a step that has begun before may fail as unavailable
        self.should_end = threading.Event()
        self._step, self._chance = step, random.Random(f"{seed} {name}")

    def run(self) -> None:
        while not self.should_end.wait(PAUSE_S):
            began_s = time.monotonic()
            try:
                self._step(self._chance)
                self.step_count += 1
            except Exception as error:
                is_unavailable = isinstance(error, Unavailable) or getattr(error, "errno", None) == errno.EIO
                if is_unavailable and began_s < self.excused_until_s:
                    continue
                if not isinstance(error, ClientError) or error.response["Error"]["Code"] != "ServiceUnavailable":
                    self.failure = error
                    return
                self.refused_count += 1


def read_one(interface: Interface, bucket: str, files: Mapping[str, bytes], chance: random.Random) -> None:
    assert sorted(interface.names(bucket, "in")) == sorted(files)
    name = chance.choice(sorted(files))
    assert interface.read(bucket, f"in/{name}") == files[name], f"wrong bytes in {name}"


def write_one(interface: Interface, bucket: str, acknowledged: dict[str, bytes], chance: random.Random) -> None:
    key, data = f"out/{chance.randbytes(8).hex()}", chance.randbytes(chance.choice((100, 300_000)))
    interface.write(bucket, key, data)
    acknowledged[key] = data
