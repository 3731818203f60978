"""Whole jobs on the standard site, with and without the cache. This makes their data; `job_program.py` runs them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from random import Random
from statistics import median
from typing import Any, NamedTuple

import numpy
import pandas
import safetensors.numpy

from bench import job_program
from bench.bucket import BUCKET, seeded_content
from bench.loads.pass_costs import require_stored
from bench.loads.writes import touch_memory
from bench.runner import Cell, Tables, Way, benchmark
from bench.shared_cluster import ENDPOINT, JOB, MOUNT_POINT, READ_BYTES, ROLES, WRITTEN_BYTES, SharedCluster, cpu_s_in
from bench.site import ROOT, Child, Site

MB, PART_BYTES, COLUMNS, SHARDS, TENSORS = 10**6, 16_000_000, 40, 4, 32
WARM_UP_SCALE = 0.04  # the shards of its model are still large enough to be sent in parts
LISTING_AGE_S = 5.0  # by then, the cache shows a folder that another program has added
TIMES, DETAILS = "job", "CPU time by process, and bytes"


class Settings(NamedTuple):
    """How often a job runs on the same data, how many hosts there are, and the clone whose version they have."""

    runs: int = 2
    hosts: int = 3
    checkout: str = "."


class Job(NamedTuple):
    """A function of `job_program`, and the folder with the files that it reads or writes."""

    title: str
    work: Callable[..., object]
    folder: Path

    def files(self, prefix: str) -> dict[str, Path]:
        return {f"{prefix}{each.relative_to(self.folder)}": each for each in self.folder.rglob("*") if each.is_file()}


def random_files(site: Site, sizes_bytes: list[int]) -> Path:
    folder = site.new_folder()
    for number, size_bytes in enumerate(sizes_bytes):
        (parent := folder / f"{number // 100:02}").mkdir(exist_ok=True)
        (parent / f"{number:06}").write_bytes(seeded_content(number, size_bytes))
    return folder


def epoch(site: Site) -> Job:
    sizes = [100_000] * site.scaled(2000)
    return Job(f"epoch over {len(sizes):,} files of 100 kB", job_program.read_files, random_files(site, sizes))


def medium(site: Site) -> Job:
    sizes = Random(1).sample(range(MB, 4 * MB), site.scaled(200))
    return Job(f"epoch over {len(sizes):,} files of 1 to 4 MB", job_program.read_files, random_files(site, sizes))


def shards(site: Site) -> Job:
    sizes = [100 * MB] * site.scaled(10)
    return Job(f"epoch over {len(sizes):,} shards of 100 MB", job_program.stream_shards, random_files(site, sizes))


def query(site: Site) -> Job:
    numbers, parts, rows = numpy.random.default_rng(2), site.scaled(32), PART_BYTES // COLUMNS // 8
    folder = site.new_folder()
    for part in range(parts):
        table = pandas.DataFrame({f"c{column}": numbers.random(rows) for column in range(1, COLUMNS)})
        table["group"] = numbers.integers(100, size=rows)
        table.to_parquet(folder / f"{part:03}.parquet", use_dictionary=["group"])
    title = f"query of {len(job_program.QUERIED)} of {COLUMNS} columns in {parts * PART_BYTES // MB:,} MB of Parquet"
    return Job(title, job_program.query, folder)


def model(site: Site) -> Job:
    numbers, weights = numpy.random.default_rng(3), site.scaled(10**9 // SHARDS // TENSORS // 4)
    folder = site.new_folder()
    for shard in range(SHARDS):
        tensors = {f"{shard}/{number}": numbers.random(weights, numpy.float32) for number in range(TENSORS)}
        safetensors.numpy.save_file(tensors, folder / f"{shard}.safetensors")
    return Job(f"loading a model of {site.scale:g} GB", job_program.load_model, folder)


def save(site: Site) -> Job:
    return Job(f"saving a model of {site.scale:g} GB", job_program.save_model, site.once(model).folder)


def outputs(site: Site) -> Job:
    sizes = [100_000] * site.scaled(500)
    return Job(f"writing {len(sizes):,} files of 100 kB", job_program.write_files, random_files(site, sizes))


JOBS = {job.__name__: job for job in (epoch, medium, shards, query, model, save, outputs)}
WAYS = {
    "direct": Way("directly", lambda cluster: cluster.start_job("s3", cluster.bucket.endpoint)),
    "python": Way("Python", lambda cluster: cluster.start_job("python", f"/{BUCKET}")),
    "endpoint": Way("endpoint", lambda cluster: cluster.start_job("s3", ENDPOINT)),
    "mount": Way("mount", lambda cluster: cluster.start_job("folder", MOUNT_POINT)),
}


def prepared(program: Child, work: Callable[..., object], files: object) -> Callable[[], tuple[float, Any]]:
    """Send the program its next work, and return the call that runs it."""
    program.ask((work.__name__, files))
    return partial(program.ask, "begin")


def files_for(cluster: SharedCluster, job: Job, top: str, run: int) -> list[str] | dict[str, bytes]:
    """Return the new files that a run writes, or the shuffled keys that it reads, which the bucket then has."""
    if job.work in job_program.WRITES:
        return {key: file.read_bytes() for key, file in job.files(f"{top}/{run}/").items()}
    cluster.bucket.add_files(job.folder, f"{top}/")
    keys = sorted(job.files(f"{top}/"))
    return Random(run).sample(keys, len(keys))


def small_jobs(site: Site) -> list[Job]:
    small = site.enter_context(Site(min(site.scale, WARM_UP_SCALE), {}))
    return [small.once(job) for job in (epoch, query, model, save, outputs)]


def warm_program(site: Site, cluster: SharedCluster, way: Way) -> Child:
    """Start a program, and have it and the servers load their libraries and connect, as in a cache that has run."""
    program = way.start(cluster)
    works = [job.work for job in site.once(small_jobs)]
    files = [files_for(cluster, job, f"warm-{way.title}-{job.work.__name__}", 1) for job in site.once(small_jobs)]
    time.sleep(LISTING_AGE_S)
    for work, its_files in zip(works, files, strict=True):
        prepared(program, work, its_files)()
    cluster.measure_idle()
    return program


def make_room(site: Site, cluster: SharedCluster, round_number: int) -> None:
    """Free the blocks of earlier rounds, so that the disk needs room for only one."""
    if round_number > 1:
        cluster.alluxio(f"fs free /{BUCKET}")
        cluster.until_resting()


def second_against_first(tables: Tables) -> Iterator[Cell]:
    for row, cells in tables.values(TIMES).items():
        if "run 2: CPU" in cells:
            yield Cell(row, "CPU, 2 / 1", median(cells["run 2: CPU"]) / median(cells["run 1: CPU"]), "{:.2f}", TIMES)


@benchmark(WAYS, loads=JOBS, rounds=3, derive=second_against_first, settings=Settings())
def jobs(site: Site, way: Way, load: str, settings: Settings) -> Iterator[Cell]:
    """The wall time and the CPU time of jobs on the hosts of `up`, the first time and again.

    Each way and round has keys of its own, so its first run misses. CPU time is that of all hosts until they
    rest, less that of the idle cluster; a direct job counts only its own.
    """
    cluster = site.once(SharedCluster, ROOT / settings.checkout, settings.hosts)
    site.once(make_room, cluster, site.round)
    job, program = site.once(JOBS[load]), site.once(warm_program, cluster, way)
    top, row = f"{load}-{way.title}-{site.round}", f"{job.title}: {way.title}"
    writes = job.work in job_program.WRITES
    for run in range(1, 2 if writes else settings.runs + 1):
        files, shown_s = files_for(cluster, job, top, run), time.monotonic() + LISTING_AGE_S
        if way is WAYS["mount"] and run > 1:
            prepared(program, job_program.drop_mounted_pages, files)()
            cluster.until_resting()
        begin = prepared(program, job.work, files)
        cluster.drop_blocks_from_memory()
        touch_memory(site, site.scaled(2 * 10**9))
        if run == 1 and not writes and way is not WAYS["direct"]:
            time.sleep(max(0.0, shown_s - time.monotonic()))
        cluster.bucket.counts()
        usage, (wall_s, result) = cluster.usage_of(begin)
        site.require_same(load, result)
        if writes:
            require_stored(files, cluster.bucket.checksums(list(files)))

        yield Cell(row, f"run {run}: wall", wall_s, table=TIMES)
        if way is WAYS["direct"]:
            yield Cell(row, f"run {run}: CPU", usage[JOB], table=TIMES)
            return  # without a cache, all runs are alike
        yield Cell(row, f"run {run}: CPU", cpu_s_in(usage), table=TIMES)
        detail = partial(Cell, f"{load}: {way.title}, run {run}", table=DETAILS)
        yield from (detail(role, usage[role]) for role in ROLES)
        yield detail("from the bucket", cluster.bucket.counts()["bytes"] / MB, "{:,.1f} MB")
        yield detail("from the disks", usage[READ_BYTES] / MB, "{:,.1f} MB")
        yield detail("to the disks", usage[WRITTEN_BYTES] / MB, "{:,.1f} MB")
