"""A released cluster's folder, opened by this program: all its data is there, and it continues to work.

`python -m tests.support.e2e.released FOLDER` does it in a process of its own, for a network of its own.
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

from pyalluxio import FileSystem
from pyalluxio.client.file_info import FileInfo
from tests.support import archives
from tests.support.e2e.cluster import PROCESSES, WORKER_PROCESSES, alluxio
from tests.support.ports import free_port

NEW_CONTENT = b"written by the new program"
# A sample's jobs ended when it was written, and by default a master forgets them a day later.
KEEP_JOBS = "-Dalluxio.job.retention.time=36500d"
# The first samples have their files' times in whole seconds, so a comparison would find all of them replaced.
NO_AGE = "-Dalluxio.underfs.metadata.max.age=immutable"
AT_START = (KEEP_JOBS, NO_AGE, f"-D{PROCESSES}={WORKER_PROCESSES}")
PORTS = ("master.rpc.port", "master.web.port", "worker.rpc.port", "worker.web.port")
# Begins the names of an archive's headers that hold extended attributes, such as the checksums of blocks.
XATTR = "PYALLUXIO.xattr."


def unpack(sample: Path, folder: Path) -> None:
    with tarfile.open(sample) as archive:
        archives.unpack(archive, folder)
        for entry in archive:
            for name, value in entry.pax_headers.items():
                if name.startswith(XATTR):
                    os.setxattr(folder / entry.name, name.removeprefix(XATTR), bytes.fromhex(value))


def own_ports() -> list[str]:
    return [f"-Dalluxio.{key}={free_port()}" for key in PORTS]


def visit(folder: Path, *options: str) -> None:
    """Start the cluster of `folder`, compare it with `expected.json` beside it, write, restart and compare again.

    options   more words for `process start local`

    Raises:   AssertionError: a path is missing, or not as it was.
    """
    expected = json.loads((folder.parent / "expected.json").read_text())
    try:
        run("start", folder, *options)
        with connect(folder) as fs:
            compare(found(fs), expected)
            compare_features(fs, folder)
            # A file that was there takes new content, and a new one is made beside it.
            for path in ("/stored/a/moved", "/stored/later/new"):
                fs.write_bytes(path, NEW_CONTENT, write_type="CACHE_THROUGH", overwrite=True)
            written = found(fs)
        run("stop", folder)
        run("start", folder)
        with connect(folder) as fs:
            compare(found(fs), written)
            assert written.keys() == {*expected, "/stored/later/new"}
            for path in ("/stored/a/moved", "/stored/later/new"):
                assert fs.read_bytes(path) == NEW_CONTENT
    finally:
        run("stop", folder)


def compare_features(fs: FileSystem, folder: Path) -> None:
    """Compare what only later samples have, in `features.json`."""
    file = folder.parent / "features.json"
    if file.exists():
        expected = json.loads(file.read_text())
        compare({name: value for name, value in features(fs).items() if name in expected}, expected)


def features(fs: FileSystem) -> dict[str, Any]:
    """Return the jobs, the quotas, the watched paths and the extended attributes, in the form of `features.json`."""
    # A sample's waiting file is listed as a job during the moment in which it is persisted.
    waiting_id = fs.get_status("/busy/growing").file_id if fs.exists("/busy/growing") else None
    jobs = [(job, fs.jobs.outcome(job.number)) for job in sorted(fs.jobs.all()) if job.number != waiting_id]
    infos = fs.list_status("/stored", recursive=True)
    return {
        "jobs": [[job.number, job.name, job.state, list(job.paths), outcome.file_count] for job, outcome in jobs],
        "quotas": {
            f"{quota.kind} {quota.name}": [quota.priority, quota.cached_quota_bytes, quota.pinned_quota_bytes]
            for quota in fs.quotas.all()
            if quota.is_set
        },
        "watched": list(fs.synced_paths()),
        "xattr": {info.path: {name: value.hex() for name, value in info.xattr.items()} for info in infos if info.xattr},
    }


def compare(found: dict[str, Any], expected: dict[str, Any]) -> None:
    different = [path for path in sorted(found.keys() | expected.keys()) if found.get(path) != expected.get(path)]
    assert not different, "\n".join(f"{path}: {found.get(path)}, not {expected.get(path)}" for path in different)


def run(word: str, folder: Path, *options: str) -> None:
    done = alluxio("process", word, "local", "--dir", folder, *options, *(AT_START if word == "start" else []))
    assert done.returncode == 0, done.stdout + done.stderr


def client_properties(folder: Path) -> dict[str, str]:
    lines = (folder / "conf/alluxio-site.properties").read_text().splitlines()
    return dict(line.split("=", 1) for line in lines if not line.startswith("#"))


def connect(folder: Path) -> FileSystem:
    return FileSystem(properties=client_properties(folder))


def found(fs: FileSystem) -> dict[str, Any]:
    """Return what the cluster holds, in the form of `expected.json`."""
    return {info.path: described(fs, info) for info in fs.list_status("/stored", recursive=True)}


def described(fs: FileSystem, info: FileInfo) -> list[Any]:
    digest = None if info.is_directory else hashlib.sha256(fs.read_bytes(info.path)).hexdigest()
    return [
        info.is_directory,
        info.length,
        info.owner,
        info.group,
        info.mode,
        info.is_pinned,
        info.ttl_ms,
        [str(entry) for entry in info.acl],
        [str(entry) for entry in info.default_acl],
        digest,
    ]


def visit_in_own_network(folder: Path) -> None:
    """Do as `visit`, where every port is free: masters of a quorum keep the journal's ports that they were given."""
    inside = 'ip link set lo up && exec "$@"'
    words = [
        "unshare",
        "--net",
        "sh",
        "-c",
        inside,
        "sh",
        sys.executable,
        "-m",
        "tests.support.e2e.released",
        str(folder),
    ]
    done = subprocess.run(words, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


if __name__ == "__main__":
    visit(Path(sys.argv[1]))
