"""A real SeaweedFS for tests: master, volume server, filer and S3 gateway in one process, on loopback.

Unlike moto it checks signatures, and keeps its objects in a tree of folders, which shows in its listings. Its only user
has the keys of `s3_server`.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

from tests.support.ports import free_port
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import wait_until

PROGRAM = Path(__file__).parents[3] / ".peer/seaweedfs/bin/weed"
WHY_MISSING = "needs SeaweedFS: sh tests/peer/fetch_seaweedfs.sh .peer/seaweedfs"
START_TIMEOUT_S = 120
KEY_IDS = (KEY_ID, *(f"{KEY_ID}{number}" for number in range(1, 100)))  # with one secret; for tests that renew keys

_OPTIONS = (
    "-ip=127.0.0.1",
    "-ip.bind=127.0.0.1",
    "-master.telemetry=false",
    "-master.peers=none",  # it leads without waiting for an election
    "-master.volumeSizeLimitMB=1024",
    "-volume.max=1000",  # each bucket has its own volumes
    "-volume.minFreeSpace=0",
    "-filer.localSocket=filer.sock",
    "-s3",
    "-s3.config=s3.json",
    "-s3.localSocket=s3.sock",
    "-s3.port.iceberg=0",
)


class SeaweedFs(S3Server):
    def __init__(self, s3_port: int, filer_port: int) -> None:
        super().__init__(f"http://127.0.0.1:{s3_port}")
        self._filer_port = filer_port

    def keep_empty_folders(self, bucket: str) -> None:
        """Turn off the periodic removal of emptied folders, which also deletes a new object with such a name."""
        with closing(HTTPConnection("127.0.0.1", self._filer_port, timeout=START_TIMEOUT_S)) as filer:
            filer.request("PUT", f"/buckets/{bucket}?tagging", headers={"Seaweed-X-Amz-Allow-Empty-Folders": "true"})
            assert filer.getresponse().status == 202


def is_there() -> bool:
    return PROGRAM.exists()


@contextmanager
def seaweedfs_server(folder: Path) -> Iterator[SeaweedFs]:
    """Run a new server with its files and its log in an empty folder."""
    credentials = [{"accessKey": key_id, "secretKey": SECRET} for key_id in KEY_IDS]
    identity = {"name": KEY_ID, "credentials": credentials, "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    (folder / "master.toml").write_text("[master.volume_growth]\ncopy_1 = 1\n")  # instead of seven for each bucket
    ports = {name: free_port() for name in ("master", "volume", "filer", "s3")}
    command = [str(PROGRAM), "-logtostderr", "server", f"-dir={folder}", *_OPTIONS]
    grpc_ports = {name: free_port() for name in ports}
    for name, port in ports.items():
        command += [f"-{name}.port={port}", f"-{name}.port.grpc={grpc_ports[name]}"]
    variables = {"PATH": os.defpath, "HOME": str(folder), "TMPDIR": str(folder)}
    log = folder / "weed.log"

    def is_serving() -> bool:
        assert process.poll() is None, f"SeaweedFS has ended: {log.read_text()[-2000:]}"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", ports["s3"])) == 0

    with (
        log.open("wb") as output,
        subprocess.Popen(command, cwd=folder, env=variables, stdout=output, stderr=output) as process,
    ):
        try:
            wait_until(is_serving, START_TIMEOUT_S, "the start of SeaweedFS")
            server = SeaweedFs(ports["s3"], ports["filer"])
            wait_until(lambda: _stores(server), START_TIMEOUT_S, "the first object in SeaweedFS")
            yield server
        finally:
            process.kill()  # an orderly stop waits for ten seconds
            for name, port in grpc_ports.items():  # no option moves these
                Path(f"/tmp/seaweedfs-{name}-grpc-{port}.sock").unlink(missing_ok=True)


def _stores(server: S3Server) -> bool:
    """Return whether an object can be stored; the gateway may listen before the volume server has registered."""
    try:
        server.put(server.new_bucket(), "probe")
    except server.client.exceptions.ClientError:
        return False
    return True
