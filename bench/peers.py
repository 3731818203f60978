"""The programs that we compare with. Each raises `Missing` if this machine lacks it, and the table goes without it."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import urllib.request
import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from threading import Lock
from typing import Any, NamedTuple

from botocore.exceptions import BotoCoreError, ClientError
from fsspec.implementations.cached import CachingFileSystem
from tests.peer import official
from tests.support.certificates import Files
from tests.support.e2e.cluster import HOST
from tests.support.ports import free_port
from tests.support.waiting import wait_until

from pyalluxio.processes.local import proc

from bench.bucket import BUCKET, KEY_ID, REGION, SECRET
from bench.interfaces import Client, Properties, boto, by_folder, by_fsspec, by_s3
from bench.runner import Way
from bench.site import ROOT, START_TIMEOUT_S, Missing, Site, output_of, program

S3_PEERS = Path(os.environ.get("PYALLUXIO_S3_PEERS") or ROOT / ".peer/s3")
FETCH_SEAWEEDFS = "sh tests/peer/fetch_seaweedfs.sh .peer/seaweedfs"
RCLONE = Path(os.environ.get("PYALLUXIO_RCLONE") or ROOT / ".peer/rclone")
FETCH_RCLONE = "sh tests/peer/fetch_rclone.sh .peer/rclone"
FETCH_S3 = "sh tests/peer/fetch_s3.sh .peer/s3"
BLOCKCACHES = 128  # one fails under several threads, so each name has one of these, with a lock
OFFICIAL_MASTERS, OFFICIAL_WORKER = (19991, 19992, 19993), (29999, 30000)  # the ports in tests/peer/cluster.sh

DISK = Way("local disk", lambda site: by_folder(site.data, {}))
DIRECT = Way("direct", lambda site: by_s3(site.bucket.endpoint, {}))


def rclone(site: Site, flags: str = "") -> Client:
    """Return `rclone mount` of the bucket, with its full cache, which by default has no limit."""
    return site.once(_start_rclone, flags)


def _start_rclone(site: Site, flags: str) -> Client:
    cache = site.new_folder()
    words = ["env", "-i", f"PATH={os.environ['PATH']}"]  # rclone 1.60 fails with some of the variables of AWS
    words += [program("rclone", FETCH_RCLONE, RCLONE / "bin"), "mount", "--config=/dev/null", "--s3-no-check-bucket"]
    words += ["--s3-provider=Other", f"--s3-endpoint={site.bucket.endpoint}", f"--s3-region={REGION}"]
    words += [f"--s3-access-key-id={KEY_ID}", f"--s3-secret-access-key={SECRET}", f"--cache-dir={cache}"]
    words += ["--vfs-cache-mode=full", "--use-server-modtime"]  # otherwise each file takes a HEAD
    return _mounted(site, [*words, *flags.split(), f":s3:{BUCKET}"])._replace(cache=cache)


def mountpoint(site: Site) -> Client:
    """Return Mountpoint for Amazon S3 on the bucket, with a cache on the local disk."""
    cache = site.new_folder()
    words = ["env", "-i", f"PATH={os.environ['PATH']}", "AWS_EC2_METADATA_DISABLED=true"]
    words += [f"AWS_ACCESS_KEY_ID={KEY_ID}", f"AWS_SECRET_ACCESS_KEY={SECRET}"]
    words += [program("mount-s3", "install Mountpoint for Amazon S3"), "--foreground", f"--cache={cache}"]
    words += [f"--endpoint-url={site.bucket.endpoint}", f"--region={REGION}", "--force-path-style"]
    words += ["--maximum-throughput-gbps=10"]  # otherwise it asks EC2 for the type of the instance
    words += ["--upload-checksums=off"]  # the bucket does not decode trailers
    return _mounted(site, [*words, BUCKET])._replace(cache=cache)


def _mounted(site: Site, words: Sequence[str]) -> Client:
    """Run a command that takes its mount point as a further argument."""
    host = site.host({})
    folder = host.new_folder()
    process, here = host.start(f"exec {shlex.join([*words, str(folder)])} > output 2>&1"), host.seen_here(folder)
    return by_folder(here, {"mount": [site.supervise(process, here.is_mount, host.folder / "output")]})


def nginx(site: Site, tls: Files | None) -> tuple[int, int]:
    """Serve the site's data as /BUCKET/NAME from one process, and return its port and its id."""
    folder, port = site.new_folder(), free_port()
    settings = [f"listen {HOST}:{port} {'ssl' if tls else ''}", f"root {site.data.parent}", "access_log off"]
    settings += ["sendfile on", "tcp_nopush on", f"keepalive_requests {1 << 30}", "keepalive_timeout 1h"]
    settings += [f"{kind}_temp_path {folder}" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")]
    if tls:
        settings += [f"ssl_certificate {tls.certificate}", f"ssl_certificate_key {tls.key}", "ssl_protocols TLSv1.3"]
    main = f"daemon off; master_process off; pid {folder}/pid; events {{}}"
    (folder / "conf").write_text(f"{main} http {{ server {{ {'; '.join(settings)}; }} }}")
    words = [program("nginx", "apt-get install nginx-light"), "-e", "stderr", "-c", f"{folder}/conf"]
    return port, site.server(words, (folder / "pid").exists)


def blockcache(site: Site) -> Client:
    """Return fsspec's cache over s3fs. It has no limit, and each client has its own."""
    s3 = _s3fs(site.bucket.endpoint)
    folders = [str(site.new_folder()) for _ in range(BLOCKCACHES)]
    caches = [(CachingFileSystem(fs=s3, cache_storage=one, skip_instance_cache=True), Lock()) for one in folders]

    @contextlib.contextmanager
    def opened(name: str) -> Iterator[Any]:
        fs, lock = caches[zlib.crc32(name.encode()) % BLOCKCACHES]
        with lock, fs.open(f"{BUCKET}/{name}") as file:
            yield file

    def read(name: str) -> bytes:
        with opened(name) as file:  # `cat_file` would bypass the cache
            return file.read()

    return by_fsspec(s3, BUCKET, {})._replace(read=read, open=opened)


def s3fs(site: Site) -> Client:
    """Return s3fs on a SeaweedFS that has a copy of the site's data."""
    fs = _s3fs(seaweedfs(site), use_listings_cache=False)
    fs.put(f"{site.data}/", f"{BUCKET}/", recursive=True, batch_size=32)
    return by_fsspec(fs, BUCKET, {})


def _s3fs(url: str, **options: object) -> Any:
    try:
        from s3fs import S3FileSystem
    except ImportError:
        raise Missing("It needs s3fs: pip install s3fs") from None
    options |= {"client_kwargs": {"region_name": REGION}, "skip_instance_cache": True}
    return S3FileSystem(key=KEY_ID, secret=SECRET, endpoint_url=url, **options)


def seaweedfs(site: Site) -> str:
    """Start SeaweedFS with a bucket, and return its URL."""
    folder, ports = site.new_folder(), {name: free_port() for name in ("master", "volume", "filer", "s3")}
    identity = {"name": "bench", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    words = [program("weed", FETCH_SEAWEEDFS, ROOT / ".peer/seaweedfs/bin"), "server", f"-dir={folder}", f"-ip={HOST}"]
    words += [f"-ip.bind={HOST}", "-s3", f"-s3.config={folder / 's3.json'}", "-s3.port.iceberg=0"]
    words += ["-master.telemetry=false", "-volume.max=50", "-master.volumeSizeLimitMB=1024"]
    for name, port in ports.items():
        words += [f"-{name}.port={port}", f"-{name}.port.grpc={free_port()}"]
    return _s3_server(site, words, f"http://{HOST}:{ports['s3']}")


def _s3_server(site: Site, words: Sequence[str], url: str, **variables: str) -> str:
    """Start a server, and return its URL once it has stored an object."""
    s3 = boto(url)

    def stores() -> bool:
        with contextlib.suppress(BotoCoreError, ClientError):
            s3.create_bucket(Bucket=BUCKET)
        with contextlib.suppress(BotoCoreError, ClientError):
            return bool(s3.put_object(Bucket=BUCKET, Key="probe", Body=b"x"))
        return False

    site.server(words, stores, **variables)
    return url


def etcd(site: Site) -> tuple[str, int]:
    """Start three members with their defaults, and return the leader's URL and process id."""
    clients, peers = ([f"http://{HOST}:{free_port()}" for _ in range(3)] for _ in range(2))
    members, pids = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers)), {}
    for number, (client, peer) in enumerate(zip(clients, peers, strict=True)):
        words = [program("etcd", "apt-get install etcd-server"), "--name", f"m{number}", "--initial-cluster", members]
        words += ["--listen-client-urls", client, "--advertise-client-urls", client]
        words += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
        pids[client] = site.server(words, lambda: True)

    def leads(url: str) -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/metrics", timeout=10) as page:
            return b"\netcd_server_is_leader 1" in page.read()
        return False

    wait_until(lambda: any(map(leads, clients)), START_TIMEOUT_S, "a leader of etcd")
    leader = next(filter(leads, clients))
    return leader, pids[leader]


class Installation(NamedTuple):
    """Masters and a worker that were started as by an operator: official ones, or ours beside them."""

    folder: Path
    addresses: list[str]

    @property
    def client(self) -> dict[str, str]:
        return client_of(self.addresses)

    def pid_files(self, role: str) -> list[Path]:
        return sorted(self.folder.rglob(f"{role}*.pid"))

    def pids(self, role: str) -> list[int]:
        return [int(re.findall(r"\d+", file.read_text())[0]) for file in self.pid_files(role)]


def client_of(addresses: Sequence[str]) -> dict[str, str]:
    """Return the properties with which a Python or Java client finds masters."""
    host, port = addresses[0].split(":")
    single = {"alluxio.master.hostname": host, "alluxio.master.rpc.port": port} if len(addresses) == 1 else {}
    return {**single, "alluxio.master.rpc.addresses": ",".join(addresses), "alluxio.security.login.username": "root"}


def require_free(ports: Sequence[int]) -> None:
    """Raise Missing if a fixed port is taken: the load would reach another cluster."""
    for port in ports:
        if not proc.is_free(HOST, port):
            raise Missing(f"It needs port {port}: stop the process that uses it.")


def jars() -> Path:
    if (folder := official.jars()) is None:
        raise Missing(f"It {official.why_missing()}")
    return folder


def java_options(properties: Properties) -> str:
    return " ".join(f"-D{name}={value}" for name, value in properties.items())


def official_cluster(site: Site, masters: int = 1, properties: Properties | None = None) -> Installation:
    """Start Alluxio 2.9.6 with its defaults, and one worker of 4 GB."""
    require_free([*OFFICIAL_MASTERS, *OFFICIAL_WORKER])
    folder = site.new_folder(in_memory=site.in_memory)
    script = "env", f"PROPS={java_options(properties or {})}", "bash", official.HERE / "cluster.sh", jars(), folder
    output_of(*script, "format", str(masters))
    site.callback(output_of, *script, "stop")
    return Installation(folder, output_of(*script, "start", str(masters)).split()[-1].split(","))


def official_mount(site: Site, properties: Properties) -> Client:
    """Return the official mount of an official cluster."""
    options = java_options({**official_cluster(site).client, **properties, "alluxio.fuse.jnifuse.libfuse.version": "3"})
    java = official.command(site.new_folder(), "alluxio.fuse.AlluxioFuse", "-a", "/", "-m")
    return _mounted(site, ["env", f"EXTRA={options}", *java])


def official_endpoint(site: Site, properties: Properties) -> str:
    """Start the official proxy and its cluster, both with these properties, and return the URL."""
    if not (S3_PEERS / "proxy").is_dir():
        raise Missing(f"It needs the official proxy: {FETCH_S3}")
    client, port = official_cluster(site, 1, properties).client, free_port()
    own = {"alluxio.proxy.web.port": str(port), "alluxio.proxy.web.bind.host": HOST}
    words = official.command(site.new_folder(), "alluxio.proxy.AlluxioProxy")
    variables = {"EXTRA": java_options({**client, **own, **properties}), "CLASS_PATH": f"{S3_PEERS}/proxy/*"}
    return _s3_server(site, words, f"http://{HOST}:{port}/api/v1/s3", **variables)
