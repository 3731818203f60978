"""The first read of a large object, and the first listing of a large folder, beside a plain client of the same bucket.

    python bench/cold_reads.py [--mb 512] [--rate 50] [--first-byte 30] [--listing 30] [--keys 20000] [--rounds 3]

The bucket limits each connection to `--rate` MB/s, begins each object after `--first-byte` ms, and each page of a
listing after `--listing` ms. The plain client is botocore, with one connection. The last row reads the cached file,
beside a local file. Medians.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from typing import Any

from botocore.session import Session

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.e2e import cluster
from tests.support.storage.generated_bucket import BUCKET, Folder, generated_bucket

ROOT = "alluxio.master.mount.table.root"


def seconds(work: Callable[..., object], *arguments: Any) -> float:
    began_s = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - began_s


def drain(file: Any) -> None:
    with file:
        while file.read(8 << 20):
            pass


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    defaults = {"mb": 512, "rate": 50, "first-byte": 30, "listing": 30, "keys": 20_000, "rounds": 3}
    for name, default in defaults.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    arguments = parser.parse_args()
    large = Folder("large", arguments.rounds, arguments.mb << 20)
    folders = [large, Folder("keys", arguments.rounds * arguments.keys, 1, per_directory=arguments.keys)]
    keys, rows = list(large.names()), {}
    waits_s = arguments.first_byte / 1000, arguments.listing / 1000
    with (
        redirect_stdout(StringIO()),
        tempfile.TemporaryDirectory(dir="/dev/shm") as home,
        generated_bucket(folders, arguments.rate * 1_000_000, *waits_s) as bucket,
    ):
        plain = Session().create_client(
            "s3", "us-east-1", endpoint_url=bucket.endpoint, aws_access_key_id="reader", aws_secret_access_key="any"
        )
        master = {f"{ROOT}.ufs": bucket.address} | {f"{ROOT}.option.{key}": one for key, one in bucket.options.items()}
        worker = {"alluxio.worker.ramdisk.size": f"{arguments.mb}MB"}
        with cluster.running(Path(home), master=master, worker=worker) as running, running.file_system() as fs:
            pairs = []
            for folder in (f"keys/d{number:03}/" for number in range(arguments.rounds)):
                pages = plain.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=folder)
                pairs.append((seconds(fs.list_status, f"/{folder}"), seconds(list, pages)))
            rows["first listing"] = tuple(map(statistics.median, zip(*pairs, strict=True)))
            fs.read_bytes("/keys/d000/f000000")  # the worker connects
            ours = statistics.median(seconds(drain, fs.open(f"/{key}")) for key in keys)
            rows["first read"] = ours, seconds(lambda: drain(plain.get_object(Bucket=BUCKET, Key=keys[0])["Body"]))
            local = Path(home, "local")
            local.write_bytes(fs.read_bytes(f"/{keys[-1]}"))
            pairs = [(seconds(fs.read_bytes, f"/{keys[-1]}"), seconds(local.read_bytes)) for _ in keys]
            rows["read_bytes, cached"] = tuple(map(statistics.median, zip(*pairs, strict=True)))
    print("| | ours | peer | times as fast |\n| --- | --- | --- | --- |")
    for name, (ours, peer) in rows.items():
        print(f"| {name} | {ours:.2f} s | {peer:.2f} s | {peer / ours:.1f} |")


if __name__ == "__main__":
    main()
