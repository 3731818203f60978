"""What a killed client without a session leaves, such as an official one. Only an operator can remove its files."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.e2e import cluster
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

TIMEOUT_S = 60
WRITER = """
import json, os, signal, sys
from pyalluxio.client import FileSystem
from pyalluxio.client.masters.master_client import MasterClient

def without_session(master, path, options, create_file=MasterClient.create_file):
    options.ClearField("session")
    return create_file(master, path, options)

MasterClient.create_file = without_session
fs, files = FileSystem(properties=json.loads(sys.argv[1])), []
for path in sys.argv[2:]:
    files.append(fs.open(path, "wb", write_type=path.rpartition(".")[2]))
    files[-1].write(bytes(5 << 19))
    files[-1].flush()
os.kill(os.getpid(), signal.SIGKILL)
"""
WRITE_TYPES = ("MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH")


def test_the_doctor_finds_them_and_its_advice_removes_them(tmp_path: Path, s3: S3Server) -> None:
    """They would stay busy for ever. The advice must not cost a stored file that has the same name."""
    (tmp_path / "sitecustomize.py").write_text(  # instead of waiting ten minutes
        "from pyalluxio.master.sessions import leftovers\nleftovers.AGE_MS = 0\n"
    )
    master = {"alluxio.master.worker.connect.wait.time": "1s", "alluxio.user.block.size.bytes.default": "1MB"}
    with cluster.running(tmp_path, master=master, workers=0, source=tmp_path) as servers, servers.file_system() as fs:

        def reported() -> dict[str, str]:
            problems = json.loads(servers.alluxio("info", "doctor", "problems", "--json").stdout)["problems"]
            return next((each for each in problems if each["kind"] == "incomplete-files"), {})

        servers.add_worker()
        bucket = s3.new_bucket()
        s3.put(bucket, "old.THROUGH", b"old")
        fs.mount("/b", f"s3://{bucket}/", properties=s3.options)
        new = [f"{folder}/new.{write_type}" for folder in ("", "/b") for write_type in WRITE_TYPES]
        taken = [path.replace("new", "taken") for path in new]
        environ = cluster.environment({})
        command = [sys.executable, "-P", "-c", WRITER, json.dumps(servers.client), *new, *taken, "/b/old.THROUGH"]
        assert subprocess.run(command, env=environ, timeout=TIMEOUT_S, check=False).returncode == -signal.SIGKILL
        for write_type in WRITE_TYPES:  # the job is repeated without the cache
            s3.put(bucket, f"taken.{write_type}", b"theirs")
            (servers.ufs / f"taken.{write_type}").write_bytes(b"theirs")

        assert "16 files" in reported()["text"]
        servers.master.kill()
        servers.master.start()
        wait_until(lambda: "16 files" in reported().get("text", ""), TIMEOUT_S, "the next leader's report")
        [advice] = re.findall(r"`alluxio (fs rm[^`]*)`", reported()["fix"])
        done = servers.alluxio(*advice.split(), *new, *taken)
        assert done.returncode == 0, done.stdout + done.stderr

        assert not reported()
        wait_until(lambda: {file.name for file in servers.tier.rglob("*") if file.is_file()} == {".private", ".worker"})
        theirs = [f"taken.{write_type}" for write_type in sorted(WRITE_TYPES)]
        local = sorted(file.name for file in servers.ufs.rglob("*") if file.is_file())
        assert (local, sorted(s3.keys(bucket))) == (theirs, ["old.THROUGH", *theirs])
        assert {fs.read_bytes(path) for path in taken} == {b"theirs"}
        assert fs.read_bytes("/b/old.THROUGH") == b"old"
        for path in new:
            fs.write_bytes(path, b"again", write_type="CACHE_THROUGH")
