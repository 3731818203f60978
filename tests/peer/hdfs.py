"""A real HDFS on loopback: Apache Hadoop's NameNode and one DataNode, with a folder of its own for each test."""

from __future__ import annotations

import contextlib
import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from xml.sax.saxutils import escape

from hdfs_native import Client

from tests.peer import official
from tests.support.ports import free_port
from tests.support.waiting import wait_until

FOLDER_VARIABLE = "PYALLUXIO_PEER_HDFS"
NAME_NODE = "org.apache.hadoop.hdfs.server.namenode.NameNode"
DATA_NODE = "org.apache.hadoop.hdfs.server.datanode.DataNode"
START_TIMEOUT_S = 120
LOGGING = """log4j.rootLogger=WARN,A
log4j.appender.A=org.apache.log4j.ConsoleAppender
log4j.appender.A.layout=org.apache.log4j.PatternLayout
log4j.appender.A.layout.ConversionPattern=%d %p %c %m%n
"""


def jars() -> Path | None:
    """Return the folder of the servers' jars, or None where they or Java are missing."""
    folder = Path(os.environ.get(FOLDER_VARIABLE) or official.HERE.parents[1] / ".peer" / "hdfs")
    return folder if shutil.which("java") and (folder / ".complete").exists() else None


def why_missing() -> str:
    return f"needs Java and Hadoop's servers: sh tests/peer/fetch_hdfs.sh .peer/hdfs, or {FOLDER_VARIABLE}"


@dataclass(frozen=True, slots=True)
class HdfsServer:
    """One that runs; `client` is another program that uses the same files."""

    address: str  # hdfs://host:port
    client: Client

    def new_folder(self) -> str:
        """Return the address of a new folder."""
        name = f"/folder-{secrets.token_hex(4)}"
        self.client.mkdirs(name)
        return f"{self.address}{name}"


@contextlib.contextmanager
def hdfs_server(home: Path) -> Iterator[HdfsServer]:
    found = jars()
    assert found is not None, why_missing()
    conf = home / "conf"
    conf.mkdir(parents=True)
    address = f"hdfs://127.0.0.1:{free_port()}"
    (conf / "log4j.properties").write_text(LOGGING)
    _write(conf / "core-site.xml", {"fs.defaultFS": address, "hadoop.tmp.dir": str(home / "data")})
    ports = ("dfs.namenode.http-address", "dfs.datanode.address", "dfs.datanode.http.address")
    _write(
        conf / "hdfs-site.xml",
        {
            "dfs.replication": "1",
            **{key: f"127.0.0.1:{free_port()}" for key in (*ports, "dfs.datanode.ipc.address")},
        },
    )
    java = ["java", "-Xmx256m", *official.BRIEF, "-cp", f"{conf}:{found}/*"]
    with (home / "hdfs.log").open("wb") as log, contextlib.ExitStack() as running:
        subprocess.run(
            [*java, NAME_NODE, "-format", "-nonInteractive"],
            stdout=log,
            stderr=log,
            timeout=START_TIMEOUT_S,
            check=True,
        )
        for server in (NAME_NODE, DATA_NODE):
            process = subprocess.Popen([*java, server], stdout=log, stderr=log)
            running.callback(process.wait)
            running.callback(process.kill)
        client = Client(address, {"dfs.client.failover.max.attempts": "1"})

        def takes_blocks() -> bool:
            try:
                with client.create("/tried") as file:
                    file.write(b"x")
            except (OSError, RuntimeError):
                with contextlib.suppress(OSError, RuntimeError):
                    client.delete("/tried")
                return False
            return client.delete("/tried")

        wait_until(takes_blocks, START_TIMEOUT_S, "HDFS")
        yield HdfsServer(address, client)


def _write(file: Path, properties: Mapping[str, str]) -> None:
    entries = "".join(
        f"<property><name>{name}</name><value>{escape(value)}</value></property>\n"
        for name, value in properties.items()
    )
    file.write_text(f"<configuration>\n{entries}</configuration>\n")
