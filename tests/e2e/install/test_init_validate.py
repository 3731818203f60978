"""`init validate` on three hosts: it distinguishes a healthy cluster from one with the usual mistakes.

The hosts are addresses of loopback, each with a folder and a configuration of its own, and `ssh` is a program of the
test that runs the command with the folder of the host.
"""

from __future__ import annotations

import os
import socket
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.support.fake_ssh import FakeSsh
from tests.support.ports import free_port

pytestmark = pytest.mark.e2e

PROGRAM = Path(__file__).resolve().parents[3] / "bin/alluxio"
HOSTS = ("127.0.0.2", "127.0.0.3", "127.0.0.4")
TIMEOUT_S = 240


class Cluster:
    """Three masters, the last two with workers; the command is typed on a fourth host."""

    def __init__(self, folder: Path, fake: FakeSsh) -> None:
        self.folder = folder
        ports = {name: free_port() for name in ("rpc", "web", "journal", "job", "worker", "worker_web")}
        self.job_port = ports["job"]
        (folder / "ufs").mkdir()
        for host in (*HOSTS, "asking"):
            bind = "127.0.0.1" if host == "asking" else host
            members = ",".join(f"{each}:{ports['journal']}" for each in HOSTS)
            self.write(
                host,
                {
                    "alluxio.master.hostname": host if host != "asking" else HOSTS[0],
                    "alluxio.master.embedded.journal.addresses": members,
                    "alluxio.master.embedded.journal.port": str(ports["journal"]),
                    "alluxio.master.rpc.port": str(ports["rpc"]),
                    "alluxio.master.web.port": str(ports["web"]),
                    "alluxio.job.master.rpc.port": str(ports["job"]),
                    "alluxio.worker.rpc.port": str(ports["worker"]),
                    "alluxio.worker.web.port": str(ports["worker_web"]),
                    **{f"alluxio.{role}.bind.host": bind for role in ("master", "worker")},
                    **{f"alluxio.{role}.web.bind.host": bind for role in ("master", "worker")},
                    "alluxio.master.mount.table.root.ufs": str(folder / "ufs"),
                    "alluxio.worker.ramdisk.size": "1MB",
                    "alluxio.worker.tieredstore.level0.dirs.path": str(folder / host / "blocks"),
                },
            )
            (folder / host / "conf/masters").write_text("\n".join(HOSTS))
            (folder / host / "conf/workers").write_text("\n".join(HOSTS[1:]))
        for host in HOSTS:
            fake.does(f'exec sh -c "$(printf %s "$1" | sed "s#{folder}/asking#{folder}/{host}#g")"', host)

    def write(self, host: str, properties: Mapping[str, str]) -> None:
        """Add properties to those of a host."""
        conf = self.folder / host / "conf"
        conf.mkdir(parents=True, exist_ok=True)
        with (conf / "alluxio-site.properties").open("a") as file:
            file.write("".join(f"{name}={value}\n" for name, value in properties.items()))

    def validate(self) -> tuple[int, str]:
        environ = {name: value for name, value in os.environ.items() if not name.startswith("ALLUXIO_")}
        environ["ALLUXIO_HOME"] = str(self.folder / "asking")
        words = [str(PROGRAM), "init", "validate"]
        done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        return done.returncode, done.stdout + done.stderr


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    return Cluster(tmp_path, FakeSsh(tmp_path / "ssh", monkeypatch))


@pytest.mark.full
def test_a_healthy_cluster_and_one_with_the_usual_mistakes(cluster: Cluster) -> None:
    """Each of these costs an evening when it shows in the log of a process that does not start."""
    code, said = cluster.validate()
    assert code == 0, said
    assert [line for line in said.splitlines() if "[ OK ]" in line] == [f"[ OK ] {host}" for host in HOSTS]
    assert list((cluster.folder / "ufs").iterdir()) == []

    own_storage = cluster.folder / HOSTS[1] / "ufs"
    own_storage.mkdir()
    cluster.write(HOSTS[1], {"alluxio.master.mount.table.root.ufs": str(own_storage)})
    (cluster.folder / "a-file").touch()
    cluster.write(HOSTS[2], {"alluxio.master.journal.folder": f"{cluster.folder}/a-file/journal"})
    # Listening only on loopback keeps other hosts out.
    cluster.write(HOSTS[2], {"alluxio.worker.bind.host": "127.0.0.1"})
    with socket.create_server((HOSTS[0], cluster.job_port)):
        code, said = cluster.validate()
    assert code == 1
    assert f"the job service of this master on port {cluster.job_port} (alluxio.job.master.rpc.port): it is in" in said
    assert f"[ OK ] {HOSTS[0]}" not in said
    assert f"{HOSTS[1]} (storage): {own_storage}" in said
    assert "is not the same storage as on the other hosts" in said
    assert f"{HOSTS[2]} (folders): {cluster.folder}/a-file is not a folder, so alluxio.master.journal.folder" in said
    assert f"{HOSTS[0]}, {HOSTS[1]} (ports): {HOSTS[2]}:" in said
    assert "(alluxio.worker.rpc.port) cannot be reached from here: connection refused." in said
