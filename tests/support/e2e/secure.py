"""A real cluster in secure mode, and the credentials of its users."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pyalluxio.client import FileSystem
from pyalluxio.client.admin.auth import NewToken
from pyalluxio.client.masters import tokens
from pyalluxio.wire.auth.callers import NODE_UNIT
from pyalluxio.wire.auth.tls import CA, ENABLED, SECURE
from tests.support.certificates import Authority
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, Cluster


def node_properties(authority: Authority) -> dict[str, str]:
    """Return the properties of a master or a worker on loopback."""
    return {**authority.issue("node", HOST, "localhost", unit=NODE_UNIT).properties(), SECURE: "true"}


@dataclass(slots=True)
class SecureCluster:
    """`node` are the properties that further masters and workers need. The user root is the superuser."""

    cluster: Cluster
    authority: Authority
    node: dict[str, str]

    def anonymous(self) -> dict[str, str]:
        """Return the properties of a client that trusts the cluster, and has no credentials."""
        home = str(self.cluster.folder / "client")
        return {"alluxio.home": home, **self.cluster.client, ENABLED: "true", CA: str(self.authority.file)}

    def certified(self, user: str) -> dict[str, str]:
        """Return the properties of a client with a certificate of `user`."""
        return {**self.anonymous(), **self.authority.issued(user).properties()}

    def file_system(self, user: str) -> FileSystem:
        return FileSystem(properties=self.certified(user))

    def token(self, user: str, **limits: Any) -> NewToken:
        """Return a new token of `user`; the limits are those of `Auth.create_token`."""
        with self.file_system("root") as fs:
            return fs.auth.create_token(user=user, **limits)

    def with_token(self, secret: str) -> dict[str, str]:
        """Return the properties of a client that has a token or a JWT in a new file, and no certificate."""
        file = self.cluster.folder / f"token-{uuid.uuid4().hex}"
        file.write_text(f"{secret}\n")
        return {**self.anonymous(), tokens.FILE: str(file)}


@contextlib.contextmanager
def running(
    folder: Path,
    *,
    workers: int = 1,
    master: Mapping[str, str] | None = None,
    worker: Mapping[str, str] | None = None,
) -> Iterator[SecureCluster]:
    """Start one master and its workers, as `cluster.running` does."""
    (folder / "tls").mkdir(parents=True)
    authority = Authority(folder / "tls")
    node = node_properties(authority)
    with cluster.running(
        folder, workers=workers, master=node | dict(master or {}), worker=node | dict(worker or {})
    ) as it:
        yield SecureCluster(it, authority, node)
