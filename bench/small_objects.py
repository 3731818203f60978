"""What a new small object costs: time and requests to a distant bucket, directly and through each interface.

    PYALLUXIO_S3=http://key-id:secret@host:port python bench/small_objects.py [--delay-ms 30] [--objects 50]

Objects of 4 kB are written one after the other into a new folder. The interfaces take turns, so each has the same
machine as the direct PUT. Without the variable the bucket is an emulator's, which adds some milliseconds to each
request. Prints the median time of a write, and the requests for each object until all are stored.
"""

from __future__ import annotations

import argparse
import functools
import os
import statistics
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import ExitStack, redirect_stdout
from io import StringIO
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from distant_bucket import DistantBucket, distant_bucket
from tests.support.e2e import cluster, mounted, proxy
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

from pyalluxio.fsspec import AlluxioFileSystem

ROUNDS = 3
Write = Callable[[str, bytes], object]


def ways(stack: ExitStack, folder: Path, service: DistantBucket, bucket: str) -> dict[str, Write]:
    """Start a cluster, and return the ways to write an object by its key."""
    distant = S3Server(service.endpoint)
    # botocore would wait for "100 Continue", which takes a second round trip and flatters the other rows.
    distant.client.meta.events.register("before-sign.s3", lambda request, **_: request.headers.__delitem__("Expect"))
    servers = stack.enter_context(cluster.running(folder / "cluster"))
    stack.enter_context(servers.file_system()).mount(f"/{bucket}", f"s3://{bucket}/", properties=distant.options)
    found: dict[str, Write] = {"direct PUT": lambda key, data: distant.put(bucket, key, data)}

    def add(write_type: str) -> None:
        own = {"alluxio.user.file.writetype.default": write_type}
        fs = stack.enter_context(servers.file_system(user_file_writetype_default=write_type))
        spec = AlluxioFileSystem(properties={**servers.client, **own})
        properties = {"alluxio.proxy.s3.writetype": write_type}
        s3 = stack.enter_context(proxy.running(folder / write_type, servers.client, properties=properties)).s3()
        host = stack.enter_context(mounted.host(folder / f"mount-{write_type}", servers.client | own))
        top = host.mount().here / bucket

        make_folder = functools.cache(Path.mkdir)

        def on_mount(key: str, data: bytes) -> None:
            make_folder((top / key).parent)
            (top / key).write_bytes(data)

        found[f"Python, {write_type}"] = lambda key, data: fs.write_bytes(f"/{bucket}/{key}", data, recursive=True)
        found[f"fsspec, {write_type}"] = lambda key, data: spec.pipe_file(f"/{bucket}/{key}", data)
        found[f"endpoint, {write_type}"] = lambda key, data: s3.put_object(Bucket=bucket, Key=key, Body=data)
        found[f"mount, {write_type}"] = on_mount

    add("CACHE_THROUGH")
    add("ASYNC_THROUGH")
    return found


def write_folder(write: Write, near: S3Server, bucket: str, prefix: str, objects: int) -> list[float]:
    """Return the seconds of each write, once all objects are in the bucket."""
    keys, times_s = {f"{prefix}/{number}" for number in range(objects)}, []
    for key in keys:
        began_s = time.perf_counter()
        write(key, os.urandom(4096))
        times_s.append(time.perf_counter() - began_s)
    wait_until(lambda: keys <= set(near.keys(bucket)), 300, "all objects in the bucket")
    return times_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--delay-ms", type=float, default=30)
    parser.add_argument("--objects", type=int, default=50)
    arguments = parser.parse_args()
    times_s: dict[str, list[float]] = defaultdict(list)
    requests: dict[str, Counter[str]] = defaultdict(Counter)
    with redirect_stdout(StringIO()), ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        service = stack.enter_context(distant_bucket(arguments.delay_ms / 1000))
        near = S3Server(service.near_endpoint)
        bucket = near.new_bucket()
        writes = ways(stack, folder, service, bucket)
        for round_ in range(ROUNDS):
            for number, (name, write) in enumerate(writes.items()):
                service.requests()
                times_s[name] += write_folder(write, near, bucket, f"{round_}-{number}", arguments.objects)
                requests[name] += service.requests()
    print("| | ms | ratio | requests for an object | all requests |\n| --- | --- | --- | --- | --- |")
    for name, each in times_s.items():
        median_s = statistics.median(each)
        ratio = median_s / statistics.median(times_s["direct PUT"])
        kinds = ", ".join(f"{count} {method}" for method, count in requests[name].most_common())
        print(f"| {name} | {median_s * 1000:.1f} | {ratio:.2f} | {requests[name].total() / len(each):.2f} | {kinds} |")


if __name__ == "__main__":
    main()
