"""Loading a model with safetensors, which maps its file: from a local disk, from our mount, and from `rclone mount`.

    python bench/model_load.py [--megabytes 1024] [--rounds 3] [--loads layers,rank] [--folder DIR] [-o OPTIONS]

Needs root and rclone. The model has the tensors of a transformer, and its file has them in the order of their names.

    names     all tensors in that order, as `load_file` takes them
    layers    all, in the order in which a model is built
    shuffled  all, in any order
    rank      what one of four tensor-parallel ranks takes: a quarter of the rows, or of each row
    layer     the tensors of one layer

The bucket is 30 ms away and sends 50 MB/s on each connection. Both mounts have their default options, and ours reaches
the worker by TCP, as from another host. Cold: their caches are empty. Warm: they have the model, on the disk of
`--folder`. Before each load the model's pages are dropped from the page cache, also those of rclone's copy. Those of
the worker's blocks stay, since they belong to the other host. Warm times are medians, in brackets with the processor
seconds of mount and worker. Cold ones have the bytes that the bucket has sent, as a multiple of those that the load
returns.
"""

from __future__ import annotations

import argparse
import io
import mmap
import os
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, redirect_stdout
from pathlib import Path
from random import Random
from typing import Any

import boto3
import numpy
from safetensors import safe_open
from safetensors.numpy import save_file

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from cache_loads import BUCKET, rclone_mount, settled
from folder_bucket import FolderBucket, folder_bucket
from mounted_folder import cpu_s, forget_cached
from tests.support.e2e import cluster, mounted
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.wire.blocks.checksums import crc32c

MB = 1 << 20
MODEL = "model.safetensors"
LOADS = ("names", "layers", "shuffled", "rank", "layer")
LAYERS, RANKS = 32, 4
SPLIT_BY_COLUMNS = ("o_proj", "down_proj")

Shapes = dict[str, tuple[int, ...]]


def shapes_for(size_bytes: int) -> Shapes:
    """Return the tensors of a model like Llama with about so many bytes, in the order in which it is built."""
    width = max(1, round((size_bytes / 2 / (11 * LAYERS + 62)) ** 0.5 / 16)) * 16
    inner, words = width * 11 // 4 + width // 16, width * 31
    layer = {
        "self_attn.q_proj": (width, width),
        "self_attn.k_proj": (width // 4, width),
        "self_attn.v_proj": (width // 4, width),
        "self_attn.o_proj": (width, width),
        "mlp.gate_proj": (inner, width),
        "mlp.up_proj": (inner, width),
        "mlp.down_proj": (width, inner),
        "input_layernorm": (width,),
        "post_attention_layernorm": (width,),
    }
    shapes: Shapes = {"model.embed_tokens": (words, width)}
    shapes |= {f"model.layers.{number}.{name}": shape for number in range(LAYERS) for name, shape in layer.items()}
    shapes |= {"model.norm": (width,), "lm_head": (words, width)}
    return {f"{name}.weight": shape for name, shape in shapes.items()}


def write_model(file: Path, shapes: Shapes) -> None:
    numbers = numpy.random.default_rng(1)
    tensors = {name: numbers.integers(1 << 16, size=shape, dtype="uint16") for name, shape in shapes.items()}
    file.parent.mkdir(parents=True)
    save_file({name: tensor.view("float16") for name, tensor in tensors.items()}, file)
    with file.open("rb") as written:
        os.fsync(written.fileno())


def load(file: Path, shapes: Shapes, kind: str) -> list[Any]:
    """Return the tensors that one kind of loader takes."""
    names = sorted(shapes) if kind == "names" else list(shapes)
    if kind == "shuffled":
        Random(1).shuffle(names)
    elif kind == "layer":
        names = [name for name in names if f".{LAYERS // 2}." in name]
    with safe_open(file, "numpy") as model:
        return [slice_of(model, name, shapes[name]) if kind == "rank" else model.get_tensor(name) for name in names]


def slice_of(model: Any, name: str, shape: tuple[int, ...]) -> Any:
    if len(shape) == 1:
        return model.get_tensor(name)
    if name.split(".")[-2] in SPLIT_BY_COLUMNS:
        return model.get_slice(name)[:, shape[1] // RANKS : 2 * shape[1] // RANKS]
    return model.get_slice(name)[shape[0] // RANKS : 2 * shape[0] // RANKS]


def disk_bytes_per_s(file: Path) -> float:
    """Return the rate at which the disk sends a file in large reads, past the page cache."""
    with io.FileIO(os.open(file, os.O_RDONLY | os.O_DIRECT)) as opened, mmap.mmap(-1, 8 * MB) as buffer:
        began_s = time.perf_counter()
        while opened.readinto(buffer) == len(buffer):
            pass
        return opened.tell() / (time.perf_counter() - began_s)


def one_get_s(service: FolderBucket) -> float:
    s3 = boto3.Session(KEY_ID, SECRET, region_name="us-east-1").client("s3", endpoint_url=service.endpoint)
    began_s = time.perf_counter()
    for _ in s3.get_object(Bucket=BUCKET, Key=f"models/{MODEL}")["Body"].iter_chunks(MB):
        pass
    return time.perf_counter() - began_s


class Site:
    """One model on a disk, in a bucket, and behind both mounts."""

    def __init__(self, stack: ExitStack, folder: Path, size_bytes: int, options: str) -> None:
        self.folder, self.shapes = folder, shapes_for(size_bytes)
        self.local = folder / "bucket/models"
        write_model(self.local / MODEL, self.shapes)
        (folder / "bucket/other").write_bytes(b"x")
        self.service = stack.enter_context(folder_bucket(folder / "bucket"))
        self.bucket = S3Server(self.service.endpoint)
        servers = stack.enter_context(
            cluster.running(folder / "cluster", worker={QUOTA: str(2 * size_bytes + 256 * MB)})
        )
        self.tier, self.fs = servers.tier, stack.enter_context(servers.file_system())
        self.fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=True, properties=self.bucket.options)
        self.host = stack.enter_context(mounted.host(folder / "host", servers.client | REMOTE_CLIENT))
        mount = self.host.mount(options)
        self.fs.get_status(f"/{BUCKET}/models/{MODEL}")
        (mount.here / BUCKET / "other").read_bytes()  # a cache that has been running has its connections
        self.ours, self.pids = mount.here / BUCKET / "models", (mount.process.pid, servers.worker.pid)
        self._checksums: dict[str, list[int]] = {}

    def timed(self, kind: str, top: Path, *caches: Path) -> tuple[float, int]:
        """Return the seconds of a load and its bytes, which must be the same from every folder."""
        for folder in (top, *caches):
            forget_cached(folder)
        began_s = time.perf_counter()
        tensors = load(top / MODEL, self.shapes, kind)
        taken_s = time.perf_counter() - began_s
        checksums = [crc32c(tensor.view("uint8").reshape(-1).data) for tensor in tensors]
        assert self._checksums.setdefault(kind, checksums) == checksums, f"{top} has returned other bytes"
        return taken_s, sum(tensor.nbytes for tensor in tensors)

    def cold(self, kind: str, top: Path, *caches: Path) -> str:
        settled(self.service)
        taken_s, size_bytes = self.timed(kind, top, *caches)
        return f"{taken_s:.2f} s ({settled(self.service)['bytes'] / size_bytes:.2f})"

    def free(self) -> None:
        def is_empty() -> bool:
            self.fs.free(f"/{BUCKET}/models/{MODEL}")
            has_pages = any(self.tier.glob(".partial/*"))
            return not has_pages and not self.fs.get_status(f"/{BUCKET}/models/{MODEL}").in_alluxio_percentage

        wait_until(is_empty, 60, "an empty cache")

    def warm(self, kind: str, rounds: int, rclone: tuple[Path, Path] | None) -> list[str]:
        """Return the cells of the local disk, of our mount, of their ratio, and of rclone; they take turns."""

        def one_round() -> tuple[float, ...]:
            before_s = [cpu_s(pid) for pid in self.pids]
            ours_s = self.timed(kind, self.ours)[0]
            used_s = [cpu_s(pid) - then_s for pid, then_s in zip(self.pids, before_s, strict=True)]
            return self.timed(kind, self.local)[0], ours_s, *used_s, self.timed(kind, *rclone)[0] if rclone else 0.0

        taken = [one_round() for _ in range(rounds)]
        local_s, ours_s, mount_s, worker_s, rclone_s = map(statistics.median, zip(*taken, strict=True))
        ours = f"{ours_s:.2f} s ({mount_s:.2f}, {worker_s:.2f})"
        return [f"{local_s:.2f} s", ours, f"{ours_s / local_s:.2f}", f"{rclone_s:.2f} s" if rclone else ""]


def measure(site: Site, kinds: list[str], rounds: int, say: Callable[[str], None], *, with_peers: bool) -> None:
    file = site.local / MODEL
    say(f"{len(site.shapes)} tensors, {file.stat().st_size / MB:.0f} MB; load average {os.getloadavg()[0]:.1f}")
    say(f"The local disk sends {disk_bytes_per_s(file) / MB:.0f} MB/s.")
    if with_peers:
        say(f"One GET from the bucket takes {one_get_s(site.service):.2f} s.")
    cold = {}
    for kind in kinds:
        site.timed(kind, site.local)  # memory that was long unused is slower
        site.free()
        cold[kind] = site.cold(kind, site.ours)
    site.fs.read_bytes(f"/{BUCKET}/models/{MODEL}")
    with ExitStack() as stack:
        rclone, rclone_cold = None, {}
        if with_peers:  # its cold load takes as long as the GET, so it has only one
            top = stack.enter_context(rclone_mount(site.folder / "rclone", site.bucket))
            rclone = top / "models", site.folder / "rclone/cache"
            rclone_cold[kinds[0]] = site.cold(kinds[0], *rclone)
            site.timed("names", *rclone)
        os.sync()  # pages that are still to be written cannot be dropped
        say("\n| load | local disk | warm | times the disk's | rclone, warm | cold | rclone, cold |")
        say(f"|{' --- |' * 7}")
        for kind in kinds:
            cells = [f"`{kind}`", *site.warm(kind, rounds, rclone), cold[kind], rclone_cold.get(kind, "")]
            say(f"| {' | '.join(cells)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1024)
    parser.add_argument("--rounds", type=int, default=3, help="of each warm load")
    parser.add_argument("--loads", default=",".join(LOADS), help="rclone's cold load is the first")
    parser.add_argument("--folder", help="on the local disk; it needs three times the model")
    parser.add_argument("-o", "--options", default="rw", help="of our mount")
    parser.add_argument("--only-ours", action="store_true", help="without rclone and the GET")
    arguments = parser.parse_args()
    kinds = arguments.loads.split(",")
    if unknown := set(kinds) - set(LOADS):
        parser.error(f"unknown loads: {', '.join(sorted(unknown))}; choose from {', '.join(LOADS)}")
    if why := mounted.why_impossible():
        sys.exit(why)
    if not (arguments.only_ours or shutil.which("rclone")):
        sys.exit("rclone is not installed; install it, or give --only-ours.")
    output = sys.stdout
    with redirect_stdout(io.StringIO()), ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.folder)))
        site = Site(stack, folder, arguments.megabytes * MB, arguments.options)
        say = lambda line: print(line, file=output, flush=True)  # noqa: E731
        measure(site, kinds, arguments.rounds, say, with_peers=not arguments.only_ours)


if __name__ == "__main__":
    main()
