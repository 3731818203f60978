"""Programs of machine learning on a mounted folder, beside a local disk and rclone."""

from __future__ import annotations

import io
import json
import mmap
import os
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import numpy
from safetensors import safe_open
from safetensors.numpy import save_file

from pyalluxio.cli.bench.loads import MB
from pyalluxio.wire.blocks.checksums import crc32c

from bench import peers
from bench.interfaces import NO_SHORT_CIRCUIT, drop_pages, mount, python
from bench.loads.misses import drain, one_connection
from bench.loads.writes import shipped_mount
from bench.meters import Cost, cost_of, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import ROOT, Layout, Site, output_of, program

MODEL = "models/model.safetensors"
LAYERS, RANKS, WARM_LOADS = 32, 4, 3
SPLIT_BY_COLUMNS = ("o_proj", "down_proj")
ORDERS = {
    "names": "all, as `load_file` does",
    "layers": "all, by layer",
    "shuffled": "all, shuffled",
    "rank": "as one of four tensor-parallel ranks does",
}
TORCH = Path(os.environ.get("PYALLUXIO_TORCH") or ROOT / ".peer/torch")
FOLDERS = {"disk": peers.DISK, "mount": Way("mount", shipped_mount), "rclone": Way("rclone", peers.rclone)}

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


def take_tensors(file: Path, shapes: Shapes, order: str) -> list[Any]:
    names = sorted(shapes) if order == "names" else list(shapes)
    if order == "shuffled":
        Random(1).shuffle(names)
    with safe_open(file, "numpy") as opened:
        return [slice_of(opened, name, shapes[name]) if order == "rank" else opened.get_tensor(name) for name in names]


@benchmark(FOLDERS, loads=ORDERS, is_fresh=True, settings=Layout())
def model(site: Site, way: Way, load: str, layout: Layout) -> Iterator[Cell]:
    """Loading a model of 1 GB with safetensors, which maps its file.

    Before each load the model's pages are dropped from the page cache, also those of rclone's copy. Those of the
    worker's blocks stay, since they belong to another host. Cached times are medians of three loads.
    """
    site.workers = layout.workers
    shapes = shapes_for(site.scaled(1024 * MB))
    write_model(site.data / MODEL, shapes)
    site.new_file("other").write_bytes(b"x")
    client, cell = way.start(site), partial(Cell, ORDERS[load], table="tensors are taken")
    client.read("other")  # a cache that has been running has its connections

    def take(folder: Path, order: str) -> Cost:
        drop_pages([folder / MODEL, *(client.cache.rglob("*") if client.cache else ())])
        cost = cost_of(partial(take_tensors, folder / MODEL, shapes, order), client.pids)
        site.require_same(order, [crc32c(tensor.view("uint8").reshape(-1).data) for tensor in cost.result])
        return cost._replace(result=None)

    take(site.data, load)  # memory that was long unused is slower
    if way.start is shipped_mount:
        yield cell("mount, from the bucket", take(client.folder, load).wall_s)
        python(site).read(MODEL)  # caches what the load has skipped
    elif way is not peers.DISK:  # a peer fills its cache in the order of the file
        cold_s = take(client.folder, "names").wall_s
        yield Cell(ORDERS["names"], f"{way.title}, from the bucket", cold_s, table="tensors are taken")
    os.sync()  # pages that are still to be written cannot be dropped
    for _ in range(WARM_LOADS):
        cost = take(client.folder, load)
        yield cell(way.title if way is peers.DISK else f"{way.title}, cached", cost.wall_s)
        for role in client.pids:
            yield cell(f"{way.title}: {role}", cost.cpu_s[role], table="CPU time of a cached load")
    if way is peers.DISK and load == "names":
        direct = one_connection(site)
        yield Cell("the whole file", "from the disk", disk_bytes_per_s(site.data / MODEL) / MB, "{:,.0f} MB/s")
        yield Cell("the whole file", "by one GET", seconds(lambda: drain(direct.open(MODEL))))


def run_dlio(site: Site, data: Path, trains: bool) -> Path:
    """Train, or generate the samples; return the file with the results."""
    results = site.new_folder()
    settings = {
        "workflow.generate_data": not trains,
        "workflow.train": trains,
        "workflow.checkpoint": False,
        "dataset.data_folder": data,
        "dataset.num_files_train": site.scaled(280, 35),
        "dataset.record_length": 4 * MB,
        "dataset.record_length_stdev": 0,
        "train.epochs": 3,
        "output.folder": results,
    }
    command = program("dlio_benchmark", "sh tests/peer/fetch_torch.sh .peer/torch all", TORCH / "bin")
    output_of(command, "workload=unet3d_h100", *(f"++workload.{key}={to}" for key, to in settings.items()), cwd=results)
    return results / "summary.json"


@benchmark({**FOLDERS, "mount": Way("mount with default options", partial(mount, properties=NO_SHORT_CIRCUIT))})
def dlio(site: Site, way: Way) -> Iterator[Cell]:
    """How busy the accelerator is in DLIO's training of U-Net3D, on 280 samples of 4 MB.

    It takes 0.323 s for a batch of 7 samples, which 4 PyTorch workers read. Later epochs come from the page cache.
    """
    site.once(run_dlio, site.data, False)
    site.new_file("valid/none").touch()  # DLIO lists this folder, and the bucket has no empty ones
    metrics = json.loads(run_dlio(site, way.start(site).folder, True).read_text())["metric"]
    for epoch, percent in zip(("first epoch", "second", "third"), metrics["train_au_percentage"], strict=True):
        yield Cell(way.title, epoch, percent, "{:.0f} %")
