"""A cluster on test hosts, installed from the archive as its first user would: all commands are typed on one host."""

from __future__ import annotations

import json
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.support.hosts.network import HOME, UID, Network

TIMEOUT_S = 600.0


@dataclass(slots=True)
class Cluster:
    """Installed in ~/alluxio of every host. `desk` is the host on which the commands are typed."""

    network: Network
    desk: str

    def install(self, archive: Path, masters: Sequence[str], workers: Sequence[str], site: str) -> None:
        """Unpack the archive, write `conf/`, and copy all of it to the masters and workers."""
        desk = self.network[self.desk]
        shutil.copy(archive, desk.root / HOME[1:])
        done = desk.run("tar -xzf pyalluxio-*.tar.gz && mv pyalluxio-*/ alluxio")
        assert done.returncode == 0, done.stdout
        self.name_hosts("masters", masters)
        self.name_hosts("workers", workers)
        (self.conf / "alluxio-site.properties").write_text(site)
        desk.run_as_root(f"chown -R {UID}:{UID} {HOME}")
        assert "[ OK ] Copied" in self.alluxio("init copy-dir .")

    def name_hosts(self, kind: str, hosts: Sequence[str]) -> None:
        """Write `conf/masters` or `conf/workers` of the desk, which says whom commands for all of them mean."""
        (self.conf / kind).write_text("".join(f"{host}\n" for host in hosts))

    @property
    def conf(self) -> Path:
        return self.network[self.desk].root / HOME[1:] / "alluxio/conf"

    def alluxio(self, words: str, exit_code: int = 0, at: str = "") -> str:
        """Return what a command said, typed at the desk or on another host. AssertionError: another exit code."""
        done = self.network[at or self.desk].run(f"./bin/alluxio {words}", TIMEOUT_S, f"{HOME}/alluxio")
        assert done.returncode == exit_code, done.stdout
        return str(done.stdout)

    def masters(self) -> dict[str, dict[str, object]]:
        """Return what `process status` says of each master, by its host."""
        done = self.network[self.desk].run("./bin/alluxio process status masters --json", 120, f"{HOME}/alluxio")
        return {row["host"]: row for row in json.loads(done.stdout)}
