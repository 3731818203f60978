"""A cluster in front of a bucket that records its requests."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Any

from pyalluxio.client import FileSystem
from tests.support.e2e import cluster, proxy
from tests.support.storage.odd_service import Answer, OddService, Request
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until


def backdated(request: Request, answer: Answer) -> Answer:
    """A change in the second of an upload would not show in its time, so only older objects can be confirmed."""
    if "young" in request.path:
        return answer
    old = {name: "Wed, 01 Jan 2020 00:00:00 GMT" for name in answer.headers if name.lower() == "last-modified"}
    body = re.sub(rb"<LastModified>.{19}", b"<LastModified>2020-01-01T00:00:00", answer.body)
    return replace(answer, headers={**answer.headers, **old}, body=body)


@dataclass
class Front:
    """A cluster and its endpoint in front of a service whose requests are recorded."""

    service: S3Server
    recorder: OddService
    servers: cluster.Cluster
    fs: FileSystem
    s3: Any
    name: str = ""  # of the test's own bucket, which is mounted under that name

    def stored(self) -> list[str]:
        return self.service.keys(self.name)

    def content(self, key: str) -> bytes:
        return proxy.content(self.service.client, self.name, key)

    def wait_for(self, key: str) -> None:
        """Wait until the cluster has persisted a file."""
        wait_until(lambda: self.fs.get_status(f"/{self.name}/{key}", load_metadata_type="NEVER").is_persisted)

    def requests(self) -> list[str]:
        """Return the requests to the test's bucket since the last call, without the master's checks of its own."""
        seen, self.recorder.requests = self.recorder.requests, []
        return [
            f"LIST {each.query.get('prefix', '')}"
            if "list-type" in each.query
            else f"{each.method} {each.path.removeprefix(f'/{self.name}/')}"
            if "list-type" in each.query
            else f"{each.method} {each.path.partition(f'/{self.name}/')[2]}"
            for each in seen
            if each.path.startswith(f"/{self.name}") and ".alluxio_probe" not in each.target
            if each.query.get("prefix") != ".alluxio_ufs_persistence/" and "acl" not in each.query
            if not each.query.get("prefix", "").startswith(".alluxio_ufs_blocks.")
        ]

    def changes(self) -> list[str]:
        return [each for each in self.requests() if each.startswith(("PUT", "POST", "DELETE"))]

    def prefixes(self, prefix: str = "") -> list[str]:
        listing = self.s3.list_objects_v2(Bucket=self.name, Prefix=prefix, Delimiter="/")
        return [each["Prefix"] for each in listing.get("CommonPrefixes", ())]
