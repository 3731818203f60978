"""What it costs to pass through the cache: writes and first reads, which a cache cannot make faster.

Wall time is compared with obstore, the fastest client of the bucket alone. CPU time is compared with a plain program
that only checksums, keeps and forwards the bytes (`plain_cache.py`).
"""

from __future__ import annotations

import io
import os
import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from tests.support.e2e import proxy
from tests.support.e2e.cluster import HOST

from pyalluxio.cli.bench.loads import MB
from pyalluxio.cli.bench.trial import REMOTE_CLIENT
from pyalluxio.wire.blocks.checksums import crc32c

from bench import interfaces, plain_cache
from bench.bucket import BUCKET, seeded_content
from bench.loads.writes import touch_memory
from bench.meters import Pids, children_of, cost_of, cpu_s_of, in_threads, seconds, serving_for
from bench.plain_cache import CONNECTIONS, PART_BYTES
from bench.runner import Cell, Tables, Way, benchmark
from bench.site import Site

FOLDERS, WARM_UP_FILES, WARM_UP_BYTES = 30, 128, 24 * MB
REST_S, RESTING_SHARE, RESTS_MAX = 0.25, 0.1, 20
WRITING_THROUGH = {**REMOTE_CLIENT, interfaces.WRITE_TYPE: "CACHE_THROUGH"}
LOADS = ("writes", "reads")
SIDES = {
    "client": "client",
    "gateway": "gateway",
    "worker": "worker: main",
    "serving": "worker: serving",
    "master": "leader",
    "standby": "standbys",
}


class Settings(NamedTuple):
    """What `--set` changes. A pass reads `files` small files, or writes half as many; a size of 0 is left out."""

    small_kb: int = 100
    large_mb: int = 256
    files: int = 640
    threads: int = 16
    passes: int = 3
    masters: int = 1
    workers: int = 1
    secure: int = 0


class Access(NamedTuple):
    """A running way. Files above `PART_BYTES` are read by `stream`, whose pieces may share a buffer."""

    whole: Callable[[str], Any]
    stream: Callable[[str], Iterable[Any]]
    write: Callable[[str, bytes], object]
    pids: Pids
    folder: Path | None = None  # of a mount


# --- ways -------------------------------------------------------------------------------------------------------------


def by_obstore(url: str, pids: Pids, **client_options: Any) -> Access:
    store = plain_cache.store_at(url, **client_options)
    write = partial(store.put, chunk_size=PART_BYTES, max_concurrency=CONNECTIONS)
    return Access(lambda key: store.get(key).bytes(), lambda key: plain_cache.download(store, key)[1], write, pids)


def by_files(opened: Callable[[str, str], Any], pids: Pids) -> Access:
    """opened  takes a key and a mode"""

    def whole(key: str) -> bytes:
        with opened(key, "rb") as file:
            return file.read()

    def stream(key: str) -> Iterator[memoryview]:
        buffer = memoryview(bytearray(PART_BYTES))
        with opened(key, "rb") as file:
            while count := file.readinto(buffer):
                yield buffer[:count]

    def write(key: str, content: bytes) -> None:
        rest = memoryview(content)
        with opened(key, "wb") as file:
            while rest:
                rest = rest[file.write(rest[:PART_BYTES]) :]

    return Access(whole, stream, write, pids)


def boto3(site: Site) -> Access:
    s3 = interfaces.boto(site.bucket.endpoint)

    def stream(key: str) -> list[memoryview]:
        s3.download_fileobj(BUCKET, key, target := io.BytesIO())
        return [target.getbuffer()]

    def write(key: str, content: bytes) -> None:
        if len(content) > PART_BYTES:
            s3.upload_fileobj(io.BytesIO(content), BUCKET, key)
        else:
            s3.put_object(Bucket=BUCKET, Key=key, Body=content)

    return Access(lambda key: s3.get_object(Bucket=BUCKET, Key=key)["Body"].read(), stream, write, {})


def plain(site: Site) -> Access:
    server = site.child(plain_cache.serve, site.bucket.endpoint, site.new_folder())
    client = plain_cache.PlainClient(server.receive())
    pids = {"worker": [server.pid]}
    return Access(lambda key: b"".join(map(bytes, client.read(key))), client.read, client.write, pids)


def start_cluster(site: Site) -> Pids:
    interfaces.start_as_shipped(site)
    pids = interfaces.pids_of(site.cluster)
    serving = [each for pid in pids["worker"] for each in serving_for(pid)]
    return {**pids, "serving": serving, "standby": [each.pid for each in site.standbys]}


def python(site: Site) -> Access:
    pids, client = start_cluster(site), interfaces.python(site, WRITING_THROUGH)
    options = {"rb": {}, "wb": {"recursive": True}}
    files = by_files(lambda key, mode: client.library.open(f"{client.top}/{key}", mode, **options[mode]), pids)

    def write(key: str, content: bytes) -> None:
        (files if len(content) > PART_BYTES else client).write(key, content)

    return Access(client.read, files.stream, write, pids)


def fsspec(site: Site) -> Access:
    pids, client = start_cluster(site), interfaces.fsspec(site, WRITING_THROUGH)
    return by_files(lambda key, mode: client.library.open(f"{client.top}/{key}", mode), pids)


def endpoint(site: Site) -> Access:
    """It checks signatures only in secure mode."""
    pids, count = start_cluster(site), interfaces.default_of("alluxio.proxy.processes")
    own = {**site.node, **REMOTE_CLIENT, "alluxio.proxy.processes": count}
    own |= {"alluxio.proxy.web.bind.host": HOST, "alluxio.proxy.web.hostname": HOST}
    if site.authority:
        server = interfaces.start_endpoint(site, own)
        url, options = f"https://{HOST}:{server.port}", {"root_certificate": site.authority.file.read_bytes()}
    else:
        running = proxy.running(site.new_folder(), site.cluster.client, with_keys=False, properties=own)
        server = site.enter_context(running)
        url, options = server.url, {}
    return by_obstore(url, {**pids, "gateway": [server.process.pid, *children_of(server.process.pid)]}, **options)


def by_mount(site: Site, client: interfaces.Client, pids: Pids) -> Access:
    top = os.open(client.top, os.O_PATH)  # the path into the mount's namespace is much longer than a user's
    site.callback(os.close, top)
    opened = partial(open, buffering=0, opener=partial(os.open, mode=0o666, dir_fd=top))
    (pid,) = client.pids["mount"]
    files = by_files(opened, {**pids, "gateway": [pid, *children_of(pid)]})
    return files._replace(folder=client.folder)


def mount(site: Site) -> Access:
    pids = start_cluster(site)
    return by_mount(site, interfaces.mount(site, WRITING_THROUGH), pids)


WAYS = {
    "obstore": Way("obstore", lambda site: by_obstore(site.bucket.endpoint, {})),
    "boto3": Way("boto3", boto3),
    "plain": Way("plain program", plain),
    "python": Way("Python client", python),
    "fsspec": Way("fsspec", fsspec),
    "endpoint": Way("S3 endpoint", endpoint),
    "mount": Way("mounted folder", mount),
}

# --- passes -----------------------------------------------------------------------------------------------------------


class Pass(NamedTuple):
    """Files of one size that no earlier pass has used. Figures are divided by `units`; with 0 it only warms up."""

    title: str
    seeds: dict[str, int]  # of the contents, by key
    size_bytes: int
    units: int

    def files(self) -> dict[str, bytes]:
        return {key: seeded_content(seed, self.size_bytes) for key, seed in self.seeds.items()}


def passes_of(site: Site, load: str, settings: Settings) -> Iterator[Pass]:
    count, large_mb = site.scaled(settings.files // (2 if load == "writes" else 1)), site.scaled(settings.large_mb)
    for turn in range(settings.passes + 1):
        top = "out" if load == "writes" else f"in/{turn}"
        if settings.small_kb:
            numbers = random.Random(turn).sample(range(count), count if turn else min(count, WARM_UP_FILES))
            seeds = {f"{top}/{number % FOLDERS}/{turn}-{number}.jpg": number for number in numbers}
            yield Pass(f"file of {settings.small_kb:,} kB", seeds, 1000 * settings.small_kb, count if turn else 0)
        if settings.large_mb:
            size_bytes = large_mb * MB if turn else min(large_mb * MB, WARM_UP_BYTES)
            yield Pass(f"MB of {large_mb:,} MB", {f"{top}/{turn}.bin": turn}, size_bytes, large_mb if turn else 0)


def prepare(site: Site, settings: Settings, reads: Sequence[Pass] = (), writes: Sequence[Pass] = ()) -> None:
    """Give the cluster room for all passes, and the bucket the files that they read."""
    site.masters, site.workers = settings.masters, settings.workers
    site.is_read_only, site.keeps_uploads = False, False
    total_bytes = sum(len(each.seeds) * each.size_bytes for each in (*reads, *writes))
    site.cache_bytes = settings.workers * max(site.cache_bytes, 2 * total_bytes)
    if settings.secure:
        site.use_tls(is_secure=True)
    for each in reads:
        site.bucket.fill(each.seeds, each.size_bytes)


def make_folders(site: Site, access: Access, settings: Settings) -> None:
    if access.folder:
        for number in range(min(FOLDERS, site.scaled(settings.files))):
            (access.folder / f"out/{number}").mkdir(parents=True)


def read(access: Access, key: str, expected: bytes) -> None:
    position = 0
    for piece in access.stream(key) if len(expected) > PART_BYTES else (access.whole(key),):
        assert expected.startswith(piece, position), f"{key} has wrong bytes after {position}."
        position += len(piece)
    assert position == len(expected), f"{key} has ended after {position} bytes."


def require_stored(files: Mapping[str, bytes], sums: Mapping[str, list[tuple[int, int]]]) -> None:
    for key, content in files.items():
        position = 0
        for length, crc in sums[key]:
            assert crc == crc32c(memoryview(content)[position : position + length]), f"{key} is stored with damage."
            position += length
        assert position == len(content), f"The bucket has {position} bytes of {key}."


def require_cached(site: Site, passes: Iterable[Pass]) -> None:
    """Fail if the cluster has saved itself the work of caching."""
    client = interfaces.python(site).library
    access = by_files(lambda key, mode: client.open(f"/{BUCKET}/{key}", mode), {})
    site.bucket.counts()
    for each in passes:
        in_threads(4, lambda file: read(access, *file), each.files().items())
    assert not (fetched := site.bucket.counts()["bytes"]), f"{fetched} bytes were not cached."


def busy_share(pids: Pids) -> float:
    """Return how much of a core some processes take during the next `REST_S`."""
    before_s = {pid: cpu_s_of(pid) for group in pids.values() for pid in group}
    time.sleep(REST_S if pids else 0)
    return sum(cpu_s_of(pid) - used_s for pid, used_s in before_s.items()) / REST_S


def until_resting(pids: Pids, idle_share: float) -> None:
    """Wait for the work that servers do after their reply. A cluster begins some of it only after a pause."""
    time.sleep(REST_S if "master" in pids else 0)
    for _ in range(RESTS_MAX):
        if busy_share(pids) < idle_share + RESTING_SHARE:
            return


def one_pass(site: Site, access: Access, threads: ThreadPoolExecutor, load: str, each: Pass) -> dict[str, float]:
    """Return the seconds by column."""
    files, move = each.files(), access.write if load == "writes" else partial(read, access)
    idle_share = busy_share(access.pids) if site.standbys else 0  # the heartbeats of a quorum never rest

    def work() -> float:
        wall_s = seconds(lambda: list(threads.map(move, files, files.values())))
        assert files.keys() <= site.bucket.sizes().keys(), "A write has returned before the bucket had its file."
        until_resting(access.pids, idle_share)
        return wall_s

    touch_memory(site, 3 * len(files) * each.size_bytes)
    site.bucket.counts()
    cost = cost_of(work, {**access.pids, "bucket": [site.bucket.pid]})
    if load == "writes":
        require_stored(files, site.bucket.checksums(list(files)))
    sides = {column: cost.cpu_s[role] for role, column in SIDES.items()}
    return {"wall": cost.result, **sides, "all": sum(sides.values()), "bucket": cost.cpu_s["bucket"]}


def against_peers(tables: Tables) -> Iterator[Cell]:
    for load in LOADS:
        rows = tables.values(f"{load}, us")
        for row, cells in rows.items():
            title, unit = row.split(": ")
            for name, column, peer in (("CPU", "all", "plain"), ("wall", "wall", "obstore")):
                if base := rows.get(f"{WAYS[peer].title}: {unit}"):
                    ratio = median(cells[column]) / median(base[column])
                    yield Cell(title, f"{unit}: {name} / {peer}", ratio, "{:.2f}", load)


@benchmark(WAYS, loads=LOADS, settings=Settings(), is_fresh=True, derive=against_peers)
def pass_costs(site: Site, way: Way, load: str, settings: Settings) -> Iterator[Cell]:
    """The wall time and the CPU time of all processes for writing through, and for first reads, from another host.

    Wall time ends when the bucket or the reader has the bytes. CPU time includes what the servers do afterwards.
    """
    passes = list(passes_of(site, load, settings))
    prepare(site, settings, **{load: passes})
    access = way.start(site)
    if load == "writes":
        make_folders(site, access, settings)
    with ThreadPoolExecutor(settings.threads) as threads:
        for each in passes:
            times_s = one_pass(site, access, threads, load, each)
            if each.units:
                cell = partial(Cell, f"{way.title}: {each.title}", table=f"{load}, us")
                yield from (cell(column, 1e6 * value / each.units, "{:,.0f}") for column, value in times_s.items())
                yield cell("requests", site.bucket.counts()["requests"] / each.units, "{:.2f}")
    if "master" in access.pids:
        require_cached(site, passes)
