"""The part of a release's sample that needs hosts: the master, worker and client of a shared cache, and a private one.

A worker keeps its saved table of leases only at the same address and port, which these hosts provide.

Certificates expire, and private keys do not belong in a repository. So the sample lacks `conf/tls`, and the release's
own code writes those files again for each run.
"""

from __future__ import annotations

import contextlib
import json
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from pyalluxio.master.ops.credentials import LIFETIME_MAX
from tests.support.hosts.network import USER
from tests.support.hosts.users import Site, site_before
from tests.support.storage.s3_server import moto_server
from tests.support.waiting import wait_until

HOSTS = MASTER, WORKER, CLIENT, PRIVATE = "h1", "g1", "c1", "p1"
HOME = "/opt/team"
FOLDER = ".local/state/pyalluxio/up"
FILES = {f"images/{number}": bytes([number]) * 5000 for number in range(20)}
READ_ALL = f"""
import pyalluxio
with pyalluxio.FileSystem() as fs:
    for number in [*range({len(FILES)})] * 5:
        assert fs.read_bytes(f"/lake/images/{{number}}") == bytes([number]) * 5000
"""
# Unpacking has changed the inode and time of the worker's directory, by which it knows that nothing has touched it.
RESEAL = """
import pathlib
from msgspec import msgpack
from pyalluxio.worker.disk import blocks, saved_folder
(seal,) = pathlib.Path().rglob(".saved/seal")
folder = saved_folder.SavedFolder(str(seal.parents[1]))
stamps = msgpack.decode(b"".join(folder.chunks("seal")))
folder.begin("seal")
folder.append("seal", msgpack.encode({where: blocks.stamp_of(old[0]) for where, old in stamps.items()}))
folder.publish("seal")
"""
# Its arguments are the role, the address and the folder of each host.
CERTIFY = """
import pathlib, sys
from pyalluxio.processes.setup import authority, node_certificate, secure_files
from pyalluxio.processes.share import host_certificate, settings
signer = authority.Authority.new()
for role, host, folder in zip(*[iter(sys.argv[1:])] * 3):
    node_certificate.trust(tls := pathlib.Path(folder, settings.TLS_FOLDER), signer.pem)
    if role == "master":
        signer.save(tls / secure_files.AUTHORITY)
    if role != "client":
        serial = host_certificate.serial_of(role, host, lambda serial: False)
        node_certificate.install(tls, host_certificate.issue(signer, node_certificate.request(tls), role, host, serial))
"""


@contextlib.contextmanager
def hosts() -> Iterator[Site]:
    """Provide the hosts with empty homes, in front of the bucket."""
    with moto_server("127.0.0.1") as s3, site_before(s3.endpoint, [19998, 19200, 29999]) as site:
        s3.client.create_bucket(Bucket="lake")
        for key, content in (FILES | {"private/plan": b"secret"}).items():
            s3.put("lake", key, content)
        for name in HOSTS:
            site.host(name).run_as_root(f"install -d -o {USER} {HOME}")
        yield site


def home_of(site: Site, name: str) -> Path:
    return site.host(name).root / HOME.lstrip("/")


def run(site: Site, name: str, lines: str) -> str:
    return site.run(name, f"set -e; export HOME={HOME}; cd; {lines}")


def address_in(folder: Path) -> str:
    """Return the address with which a host has joined."""
    return str(json.loads((folder / "cluster.json").read_text())["share"]["host"])


def python(site: Site, name: str, program: str) -> None:
    run(site, name, f"python -c {shlex.quote(program)}")


def copy(source: Path, target: Path) -> None:
    """Copy the content of a folder with its owners, times and extended attributes."""
    target.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", f"{source}/.", target], check=True, timeout=60)


def write_shared(place: Path) -> None:
    keys = "--option s3a.accessKeyId=$AWS_ACCESS_KEY_ID --option s3a.secretKey=$AWS_SECRET_ACCESS_KEY"
    options = f"--cache-size 200MB --max-age immutable -D{LIFETIME_MAX}=36500d"
    with hosts() as site:
        for name in (MASTER, PRIVATE):
            run(site, name, f"alluxio up s3://lake {keys} {options}")
        wait_until(lambda: "Feature level 0" not in run(site, MASTER, "alluxio quorum info"), 60, "a feature level")
        printed = run(site, MASTER, "alluxio up --share --share-keys")
        printed += run(site, MASTER, "alluxio invite client ann --path /lake/images --expires 36500d")
        tokens = {found[1]: found[0] for found in re.finditer(r"alxj_([a-z]+)_[\w-]+", printed)}
        run(site, WORKER, f"alluxio join {tokens['worker']} --cache-size 200MB")
        run(site, CLIENT, f"alluxio join {tokens['client']}")
        only_copy = "only /lake/images/only -Dalluxio.user.file.writetype.default=MUST_CACHE"
        run(site, WORKER, f"echo mine > only; alluxio fs copyFromLocal {only_copy}; rm only")
        for name in HOSTS * 2:
            python(site, name, READ_ALL)
        for name in reversed(HOSTS):
            run(site, name, "alluxio down --force")
            copy(home_of(site, name), place / "hosts" / name)
            shutil.rmtree(place / "hosts" / name / FOLDER / "conf/tls", ignore_errors=name == PRIVATE)
    assert all(list((place / "hosts" / name).rglob(".saved/leases")) for name in (WORKER, PRIVATE))
