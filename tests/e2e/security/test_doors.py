"""Without secure mode, a cluster is not a door to its hosts: two masters, a worker and an endpoint, on test hosts.

The client's host has a private address, and two that belong to no private network. All are within the test's network.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from pyalluxio.wire.server.admission import ALLOWED
from tests.support.hosts.users import Site, site_and_listener

pytestmark = [pytest.mark.e2e, pytest.mark.hosts]

MASTERS = ["h1", "h2"]
PORTS = {"master": 19998, "jobs": 20001, "journal": 19200, "worker": 29999, "pages": 19999, "worker's pages": 30000}
PORTS["endpoint"] = 39999
FOREIGN, LISTED, OF_SUBNET = "203.0.113.5", "192.0.2.5", "198.51.100.5"
SITE = f"""
alluxio.master.embedded.journal.addresses=h1:19200,h2:19200
alluxio.master.embedded.journal.allowed.hosts=*
alluxio.master.mount.table.root.ufs=/mnt/ufs
alluxio.master.worker.connect.wait.time=1s
alluxio.worker.ramdisk.size=64MB
alluxio.worker.serving.processes=1
alluxio.worker.tieredstore.level0.dirs.path=/tmp/tier
alluxio.proxy.processes=1
alluxio.proxy.s3.keys.file=/tmp/keys
alluxio.security.login.username=alluxio
{ALLOWED}=192.0.2.0/24
"""
START = """
mkdir -p home/conf /tmp/folder && echo 'key the-secret alluxio' > /tmp/keys && chmod 600 /tmp/keys
printf %s {site} > home/conf/alluxio-site.properties
echo alluxio.master.hostname=$(hostname) >> home/conf/alluxio-site.properties
alluxio journal format -y && alluxio process start master --async
"""
# Prints the answer of each port of h1.
KNOCK = """
import grpc, http.client, json, os, subprocess
def knock(name, port):
    if port in (19999, 30000, 39999):
        connection = http.client.HTTPConnection("h1", port, timeout=60)
        connection.request("GET", "/health/live")
        return connection.getresponse().read().decode()
    call = "ratis.grpc.RaftServerProtocolService/requestVote" if port == 19200 else VERSION
    with grpc.insecure_channel(f"h1:{port}") as channel:
        try:
            return str(channel.unary_unary(f"/{call}")(b"", timeout=60))
        except grpc.RpcError as error:
            return error.details()
VERSION = "alluxio.grpc.version.ServiceVersionClientService/getServiceVersion"
print(json.dumps({name: knock(name, port) for name, port in PORTS.items()}))
"""
# Prints the outcome of each call that names a path of the servers' hosts. Every caller states the superuser's name.
NAME_PATHS = """
import asyncio, http.client, json, botocore.auth, botocore.awsrequest, botocore.credentials, pyalluxio
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.methods import method
fs = pyalluxio.FileSystem("alluxio://h1:19998,h2:19998", properties={"alluxio.security.login.username": "alluxio"})

def back_up(master, folder, **options):
    async def call():
        channel, rpc = Channel(f"{master}:19998", ChannelOptions(user="alluxio")), method(META, "Backup")
        try:
            await channel.unary(rpc, rpc.request_class(targetDirectory=folder, options=options), 60)
        finally:
            await channel.close()
    asyncio.run(call())

def by_rest():
    target = "/api/v1/paths/by-rest/mount?src=%2Fusr%2Fshare"
    request = botocore.awsrequest.AWSRequest("POST", f"http://h1:39999{target}")
    keys = botocore.credentials.Credentials("key", "the-secret")
    botocore.auth.S3SigV4Auth(keys, "s3", "us-east-1").add_auth(request)
    connection = http.client.HTTPConnection("h1", 39999, timeout=60)
    connection.request("POST", target, headers=dict(request.headers))
    assert (answer := connection.getresponse()).status == 200, answer.read()

META = "alluxio.grpc.meta.MetaMasterClientService"
KEYS = {"fs.gcs.accessKeyId": "id", "fs.gcs.secretAccessKey": "secret", "fs.gs.storage.root.url": "http://127.0.0.1:1"}
calls = {
    "mount": lambda: fs.mount("/m", "/tmp/folder", read_only=True, remount=True),
    "update": lambda: fs.update_mount("/m", shared=True),
    "option": lambda: fs.mount("/g", "gs://bucket/", properties=KEYS | {"fs.gcs.credential.path": "/tmp/keys"}),
    "backup": lambda: back_up("h1", "/tmp/backups"),
    "local backup": lambda: back_up("h2", "/tmp/backups", localFileSystem=True),
    "rest": by_rest,
}
outcomes = {}
for name in NAMES:
    try:
        calls[name]()
        outcomes[name] = "done"
    except Exception as error:
        outcomes[name] = "refused" if "own Unix user may name" in str(error) else repr(error)
print(json.dumps(outcomes))
"""


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with site_and_listener(PORTS.values(), {}) as (site, _):
        site.profile += "export ALLUXIO_HOME=~/home\n"
        for name in MASTERS:
            site.host(name)
        for name in MASTERS:
            site.run(name, START.format(site=shlex.quote(SITE)))
        site.run("h1", "alluxio process start worker && alluxio process start proxy")
        yield site


def outcomes(site: Site, host: str, names: list[str], as_user: int | None = None) -> dict[str, Any]:
    line = f"python -c {shlex.quote(f'NAMES = {names}{NAME_PATHS}')}"
    if as_user is None:
        return dict(json.loads(site.run(host, line)))
    other = f"setpriv --reuid {as_user} --regid {as_user} --clear-groups"
    return dict(
        json.loads(site.host(host).run_as_root(f"{site.profile}cd /; HOME=/none ALLUXIO_HOME=/none {other} {line}"))
    )


def test_only_the_masters_own_user_names_their_paths(site: Site) -> None:
    """Anyone who reached a master could state the superuser's name, mount /home, and read the keys in it."""
    of_masters = ["mount", "update", "backup", "local backup"]
    for host, names in (("h1", [*of_masters, "rest"]), ("h2", of_masters)):  # one leads, and the other is asked
        assert outcomes(site, host, names) == dict.fromkeys(names, "done"), host
    names = [*of_masters, "option", "rest"]
    for host, as_user in (("h1", 4712), ("h2", 4712), ("c", None)):
        assert outcomes(site, host, names, as_user) == dict.fromkeys(names, "refused"), host


def test_every_port_refuses_other_networks(site: Site) -> None:
    """A host with a public address would give the internet the rights of the superuser."""
    server, client = site.host("h1"), site.host("c")
    server.ip("address add 198.51.100.1/24 dev eth0")
    server.ip("route add default dev eth0")  # the switch has no way out
    try:
        for address in (FOREIGN, LISTED, OF_SUBNET):
            client.ip(f"address add {address}/32 dev eth0")
            client.ip(f"route replace {server.address} dev eth0 src {address}")
            answers = json.loads(site.python("c", f"PORTS = {PORTS}{KNOCK}"))
            refusing = [name for name, text in answers.items() if f"{address} is refused" in text and ALLOWED in text]
            assert refusing == (list(PORTS) if address == FOREIGN else []), answers
            if address == FOREIGN:
                client.ip(f"route replace {site.host('h2').address} dev eth0 src {address}")
                site.host("h2").ip(f"route add {address} dev eth0")
                assert ALLOWED in site.run("c", "alluxio fs ls alluxio://h1:19998,h2:19998/", code=1, timeout_s=60)
    finally:
        client.ip("route flush dev eth0 proto boot")
