"""Our four interfaces behind one `Client`, so that a load is written once. `peers.py` has the other programs.

Each call returns a new client. Clients with the same settings share their endpoint or their mount.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import boto3
import pyarrow
from botocore.config import Config
from fsspec.implementations.local import LocalFileSystem
from pyarrow.fs import S3FileSystem
from tests.support.e2e import mounted, proxy, worker_processes
from tests.support.e2e.cluster import PROCESSES, Cluster
from tests.support.waiting import wait_until

from pyalluxio import FileSystem
from pyalluxio.cli.bench.trial import REMOTE_CLIENT
from pyalluxio.conf import Configuration
from pyalluxio.fsspec import AlluxioFileSystem
from pyalluxio.master.state import features

from bench.bucket import BUCKET, KEY_ID, REGION, SECRET
from bench.meters import Pids
from bench.runner import Way
from bench.site import START_TIMEOUT_S, Site

Properties = Mapping[str, str]

# Clients are on no worker's host, unless a way has one of these properties instead.
LOCAL_CLIENT: Properties = {}
NO_SHORT_CIRCUIT = {"alluxio.user.short.circuit.enabled": "false"}
WRITE_TYPE = "alluxio.user.file.writetype.default"


class Client(NamedTuple):
    """One program's access to the site's data. Names are keys of the bucket.

    pids          the other processes that work for this client
    library, top  its own file system object, for pandas and special calls, and the path of the data in that
    folder        where the kernel shows the data, if it does
    cache         the folder of a cache on the client's own host
    """

    read: Callable[[str], bytes]
    open: Callable[[str], Any]
    list: Callable[[str], object]
    write: Callable[[str, bytes], object]
    pids: Pids
    library: Any = None
    top: str = BUCKET
    folder: Path | None = None
    cache: Path | None = None


def python(site: Site, properties: Properties = REMOTE_CLIENT) -> Client:
    fs = connect(site, {**site.cluster.client, **properties})
    return Client(
        lambda name: fs.read_bytes(f"/{BUCKET}/{name}"),
        lambda name: fs.open_file(f"/{BUCKET}/{name}"),
        lambda name: fs.list_status(f"/{BUCKET}/{name}"),
        lambda name, content: fs.write_bytes(f"/{BUCKET}/{name}", content, recursive=True),
        pids_of(site.cluster),
        fs,
        f"/{BUCKET}",
    )


def fsspec(site: Site, properties: Properties = REMOTE_CLIENT) -> Client:
    fs = AlluxioFileSystem(properties={**site.cluster.client, **properties}, skip_instance_cache=True)
    return by_fsspec(fs, f"/{BUCKET}", pids_of(site.cluster))


def endpoint(site: Site, properties: Properties = REMOTE_CLIENT) -> Client:
    server = site.once(start_endpoint, properties)
    return by_s3(server.url, {**pids_of(site.cluster), "endpoint": [server.process.pid]})


def mount(site: Site, properties: Properties = REMOTE_CLIENT, options: str = "rw") -> Client:
    running = site.once(_start_mount, properties, options)
    return by_folder(running.here, {**pids_of(site.cluster), "mount": [running.process.pid]})


INTERFACES = {
    "python": Way("Python client", python),
    "fsspec": Way("fsspec", fsspec),
    "endpoint": Way("S3 endpoint", endpoint),
    "mount": Way("mounted folder", mount),
}


def connect(site: Site, properties: Properties) -> FileSystem:
    return site.enter_context(FileSystem(properties={"alluxio.home": str(site.new_folder()), **properties}))


def default_of(key: str) -> str:
    """Return the default of a number on this machine, where the tests' harness would set another one."""
    return str(Configuration().integer(key))


def start_as_shipped(site: Site) -> None:
    """Give workers their default number of processes, and wait until the cluster runs with all of its features."""
    count = int(site.worker.setdefault(PROCESSES, default_of(PROCESSES)))
    servers, raised = site.cluster, f"The feature level is now {features.HIGHEST}"
    wait_until(lambda: raised in servers.master.log_text(), START_TIMEOUT_S, "the highest feature level")
    for worker in servers.workers:
        worker_processes.until_serving(worker, count - 1)


def pids_of(servers: Cluster) -> Pids:
    return {"master": [servers.master.pid], "worker": [worker.pid for worker in servers.workers]}


def start_endpoint(site: Site, properties: Properties) -> proxy.Proxy:
    (keys := site.new_folder() / "bench-keys").write_text(f"{KEY_ID} {SECRET} root\n")
    own = {"alluxio.proxy.s3.keys.file": str(keys), **properties}
    return site.enter_context(proxy.running(keys.parent, site.cluster.client, properties=own))


def _start_mount(site: Site, properties: Properties, options: str) -> mounted.Mounted:
    return site.host({**site.cluster.client, **properties}).mount(options, f"/{BUCKET}")


def boto(url: str) -> Any:
    session = boto3.Session(KEY_ID, SECRET, region_name=REGION)
    return session.client("s3", endpoint_url=url, config=Config(max_pool_connections=100, proxies={}))


def by_s3(url: str, pids: Pids) -> Client:
    """Return boto3, with PyArrow's S3 client for open files."""
    s3, arrow = boto(url), S3FileSystem(endpoint_override=url, access_key=KEY_ID, secret_key=SECRET, region=REGION)
    return Client(
        lambda name: s3.get_object(Bucket=BUCKET, Key=name)["Body"].read(),
        lambda name: arrow.open_input_file(f"{BUCKET}/{name}"),
        lambda name: s3.list_objects_v2(Bucket=BUCKET, Prefix=f"{name}/"),
        lambda name, content: s3.put_object(Bucket=BUCKET, Key=name, Body=content),
        pids,
        arrow,
    )


def by_fsspec(fs: Any, top: str, pids: Pids) -> Client:
    return Client(
        lambda name: fs.cat_file(f"{top}/{name}"),
        lambda name: fs.open(f"{top}/{name}"),
        lambda name: fs.ls(f"{top}/{name}"),
        lambda name, content: fs.pipe_file(f"{top}/{name}", content),
        pids,
        fs,
        top,
    )


def by_folder(folder: Path, pids: Pids) -> Client:
    top, make_folder = str(folder), functools.cache(Path.mkdir)

    def read(name: str) -> bytes:
        with open(f"{top}/{name}", "rb") as file:  # noqa: PTH123 - pathlib would take longer than a hit
            return file.read()

    def write(name: str, content: bytes) -> None:
        make_folder((folder / name).parent, exist_ok=True)
        (folder / name).write_bytes(content)

    return Client(
        read,
        lambda name: pyarrow.OSFile(f"{top}/{name}"),
        lambda name: list((folder / name).iterdir()),
        write,
        pids,
        LocalFileSystem(),
        top,
        folder,
    )


def drop_pages(paths: Iterable[Path]) -> None:
    """Drop files from the kernel's page cache."""
    for path in filter(Path.is_file, paths):
        with suppress(FileNotFoundError), path.open("rb") as file:  # a cache may evict it meanwhile
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
