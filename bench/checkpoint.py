"""How long a training job waits for a sharded checkpoint and the rename of its folder, and when the bucket has it.

    python bench/checkpoint.py [--megabytes 1024] [--shards 8] [--writers 8] [--rounds 3] [--ways mount,rclone]

Needs root and the package fuse3. Threads write the shards into a temporary folder, each with an fsync. One of them adds
an index and renames the folder. The mount reaches its worker by network, as from another host. The bucket is 30 ms
away, and takes 50 MB/s for each upload or copy. The ways, in turn within each round:

    disk        a local folder
    cache       our mount with `write_type=MUST_CACHE`, which never touches the bucket: the speed of the cache
    mount       our mount with default options
    unmarked    the same, but the folder's first name does not say that it is temporary, so uploads begin at once
    rclone      `rclone mount` with its full cache; stored when a listing of the bucket shows it
    boto3       `upload_fileobj` of each shard to its final key, without a rename

Prints medians: the seconds until the files are written, until the rename has returned, and until all is in the bucket,
and how many times its bytes were uploaded, and copied within the bucket.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import os
import random
import shutil
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

import boto3
from botocore.config import Config
from cache_loads import BUCKET, rclone_mount
from tests.support.e2e import cluster, mounted
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until
from writable_bucket import writable_bucket

OPTIONS = {
    "cache": "write_type=MUST_CACHE",
    "mount": "rw",
    "unmarked": "rw",
}
WAYS = ["disk", *OPTIONS, "rclone", "boto3"]
TIMEOUT_S = 600


def save(folder: Path, name: str, shards: list[bytes], writers: int) -> tuple[float, float]:
    """Return the times at which the files were written, and their folder renamed."""
    folder.mkdir()

    def write(file: str, content: bytes) -> None:
        with (folder / file).open("wb") as opened:
            opened.write(content)
            os.fsync(opened.fileno())

    with ThreadPoolExecutor(writers) as pool:
        list(pool.map(write, (f"shard-{number}" for number in range(len(shards))), shards))
    write("index.json", json.dumps(list(map(len, shards))).encode())
    written_s = time.monotonic()
    folder.rename(folder.with_name(name))
    return written_s, time.monotonic()


def upload(s3: Any, prefix: str, shards: list[bytes], writers: int) -> tuple[float, float]:
    keys = [f"{prefix}/shard-{number}" for number in range(len(shards))]
    with ThreadPoolExecutor(writers) as pool:
        list(pool.map(lambda key, shard: s3.upload_fileobj(io.BytesIO(shard), BUCKET, key), keys, shards))
    s3.put_object(Bucket=BUCKET, Key=f"{prefix}/index.json", Body=b"[]")
    return time.monotonic(), time.monotonic()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1024)
    parser.add_argument("--shards", type=int, default=8)
    parser.add_argument("--writers", type=int, default=8, help="shards that are written at the same time")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ways", type=lambda text: text.split(","), default=WAYS)
    arguments = parser.parse_args()
    if why := mounted.why_impossible():
        sys.exit(why)
    ways = [way for way in arguments.ways if way != "rclone" or shutil.which("rclone")]
    shards = [random.randbytes((arguments.megabytes << 20) // arguments.shards) for _ in range(arguments.shards)]
    total_bytes = sum(map(len, shards))
    results: dict[str, list[list[float]]] = defaultdict(list)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stack.enter_context(contextlib.redirect_stdout(stack.enter_context((folder / "logs").open("w"))))
        (folder / "disk").mkdir()
        bucket = stack.enter_context(writable_bucket(folder / "disk"))
        service = S3Server(bucket.endpoint)
        s3 = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=bucket.endpoint,
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=SECRET,
            config=Config(max_pool_connections=100),
        )
        size = {"alluxio.worker.ramdisk.size": str(8 * total_bytes)}
        servers = stack.enter_context(cluster.running(folder / "cluster", worker=size))
        fs = stack.enter_context(servers.file_system())
        fs.mount("/bucket", f"s3://{BUCKET}/", properties=service.options)
        remote = {"alluxio.user.short.circuit.enabled": "false"}
        host = stack.enter_context(mounted.host(folder / "host", servers.client | remote))
        tops = {"disk": folder / "disk"}
        for way in OPTIONS.keys() & ways:
            fs.create_directory(f"/bucket/{way}", write_type="CACHE_THROUGH")
            tops[way] = host.mount(OPTIONS[way], f"/bucket/{way}").here
        if "rclone" in ways:
            tops["rclone"] = stack.enter_context(rclone_mount(folder / "rclone", service)) / "rclone"
            tops["rclone"].mkdir()

        def stored(prefix: str) -> list[dict[str, Any]]:
            return s3.list_objects_v2(Bucket=BUCKET, Prefix=f"{prefix}/").get("Contents", [])

        def is_whole(prefix: str) -> Callable[[], bool]:
            return lambda: sum(each["Size"] for each in stored(prefix)) > total_bytes

        for number in range(arguments.rounds):
            for way in ways[number % len(ways) :] + ways[: number % len(ways)]:
                name, began_s = f"step-{number}", time.monotonic()
                if way == "boto3":
                    ends_s = upload(s3, f"{way}/{name}", shards, arguments.writers)
                else:
                    first = tops[way] / ("next" if way == "unmarked" else f"{name}.tmp")
                    ends_s = save(first, name, shards, arguments.writers)
                if way in ("mount", "unmarked"):
                    os.getxattr(tops[way] / name, "system.alluxio.persisted")
                elif way == "rclone":
                    wait_until(is_whole(f"{way}/{name}"), TIMEOUT_S, "the uploads of rclone")
                stored_s = float("nan") if way in ("disk", "cache") else time.monotonic()
                assert way in ("disk", "cache") or is_whole(f"{way}/{name}")(), stored(way)
                counts = bucket.counts()
                times_s = [each - began_s for each in (*ends_s, stored_s)]
                results[way].append([*times_s, counts["uploaded"] / total_bytes, counts["copied"] / total_bytes])
                if way in tops:
                    shutil.rmtree(tops[way] / name)
                for each in stored(f"{way}/{name}"):
                    s3.delete_object(Bucket=BUCKET, Key=each["Key"])
    titles = ("written", "renamed", "stored", "uploaded", "copied")
    print(f"{f'load {os.getloadavg()[0]:.1f}':12}" + "".join(f"{title:>10}" for title in titles))
    for way in ways:
        print(f"{way:12}" + "".join(f"{statistics.median(each):10.2f}" for each in zip(*results[way], strict=True)))


if __name__ == "__main__":
    main()
