"""The commands and ports of docs/operate/sharing.md, and a bucket to try them on."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.hosts import pages
from tests.support.hosts.users import Site
from tests.support.storage import seaweedfs_server
from tests.support.storage.s3_server import S3Server

PAGE = (Path(__file__).parents[3] / "docs/operate/sharing.md").read_text()
START, REPLACE = ([*pages.typed(block)] for block in pages.blocks(PAGE) if block.mark == "console")
FORCE, BACKUP, RESTORE = (
    [*pages.typed(block)]
    for block in pages.blocks((Path(__file__).parents[3] / "docs/operate/recovery.md").read_text())
    if block.heading.startswith("A shared cache")
)
PORTS = [
    port
    for first, last in re.findall(r"^\| (\d+)(?: to (\d+))? \|", PAGE, re.MULTILINE)
    for port in range(int(first), int(last or first) + 1)
]
FOLDER = ".local/state/pyalluxio/up"
FILES = {f"images/{number}": bytes([number]) * (3_000_000 if number == 0 else 50_000) for number in range(12)}
UPLOAD = """
import botocore.session
s3 = botocore.session.Session().create_client("s3", "us-east-1", endpoint_url="http://127.0.0.1:39999")
key = dict(Bucket="lake", Key={key!r})
key["UploadId"] = s3.create_multipart_upload(**key)["UploadId"]
parts = [dict(PartNumber=n, ETag=s3.upload_part(PartNumber=n, Body=b"p" * (5 << 20), **key)["ETag"]) for n in (1, 2)]
s3.complete_multipart_upload(MultipartUpload=dict(Parts=parts), **key)
"""
# Prints a certificate like the one in `old.pem` that has so many days left.
AGED = f"""
import pathlib
from pyalluxio.processes.setup import authority
from pyalluxio.processes.share import host_certificate
host_certificate.NODE_DAYS = {{days}}
signer = authority.Authority.read(pathlib.Path("{FOLDER}/conf/tls/authority"))
print(host_certificate.renewed(signer, authority.read_certificates(pathlib.Path("old.pem"))[0]))
"""


@contextmanager
def lake_server(folder: Path) -> Iterator[S3Server]:
    """Run a SeaweedFS with the bucket that the page names."""
    with seaweedfs_server.seaweedfs_server(folder) as server:
        server.client.create_bucket(Bucket="lake")
        for key, content in (FILES | {"private/plan": b"secret"}).items():
            server.put("lake", key, content)
        yield server


def token_in(text: str, role: str) -> str:
    return str(re.findall(rf"alxj_{role}_[\w-]+", text)[0])


def type_lines(site: Site, lines: list[pages.Typed], printed: str) -> list[str]:
    def filled(line: str) -> str:
        return re.sub(r"\b(MASTER|WORKER)_TOKEN", lambda match: token_in(printed, match[1].lower()), line)

    return [site.run(line.host, filled(line.command)) for line in lines]


def age_certificate(site: Site, name: str, master: str, days: float) -> None:
    """Replace a host's certificate by one that has so many days left."""
    file = f"{FOLDER}/conf/tls/node.pem"
    site.run(master, f"echo '{site.run(name, f'cat {file}')}' > old.pem")
    site.run(name, f"echo '{site.python(master, AGED.format(days=days))}' > aged && mv aged {file}")


def write_only_copy(site: Site, name: str, file: str = "") -> None:
    """Write a file that only one host has, with that host's name in it, and by default as its own name."""
    path, address = f"/lake/{file or name}", site.host(name).address
    policy = (
        "alluxio.user.file.copyfromlocal.block.location.policy.class=alluxio.client.block.policy.SpecificHostPolicy"
    )
    only = f"-Dalluxio.user.file.writetype.default=MUST_CACHE -D{policy} -Dalluxio.worker.hostname={address}"
    where = site.run(
        name, f"echo {name} > only && alluxio fs copyFromLocal only {path} {only} && alluxio fs location {path}"
    )
    assert re.findall(r"10\.77\.0\.\d+", where) == [address]
