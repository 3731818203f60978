"""Data of released versions opens unchanged: journals, metastores, workers' folders and backups.

`data/COMMIT.tar.gz` holds clusters as `process start local` of that commit left them, a backup, and what was in them.
release_sample.py writes one.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import tarfile
from pathlib import Path

import pytest

from pyalluxio.journal.backup import entries_of
from pyalluxio.journal.entries import InodeFileEntry
from pyalluxio.master.backup.restore import SOURCE
from tests.support.e2e import mounted, proxy
from tests.support.e2e import release_sample as sample
from tests.support.e2e.mounted import needs_fuse
from tests.support.e2e.released import (
    client_properties,
    compare,
    compare_features,
    connect,
    found,
    run,
    visit,
    visit_in_own_network,
)
from tests.support.ports import free_port
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.gate]

PORTS = ("master.rpc.port", "master.web.port", "worker.rpc.port", "worker.web.port")


@pytest.fixture(params=sorted((Path(__file__).parents[1] / "data").glob("*.tar.gz")), ids=lambda file: file.name[:7])
def released(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    with tarfile.open(request.param) as archive:
        archive.extractall(tmp_path, filter="fully_trusted")  # others would change the modes
    return tmp_path


def only(commit: str) -> pytest.MarkDecorator:
    sample = Path(__file__).parents[1] / "data" / f"{commit}.tar.gz"
    return pytest.mark.parametrize("released", [sample], indirect=True, ids=[commit])


def own_ports() -> list[str]:
    return [f"-Dalluxio.{key}={free_port()}" for key in PORTS]


def test_one_master(released: Path) -> None:
    """An upgrade that cannot read the old journal, or reads it a little differently, loses the cluster."""
    visit(released / "masters1/cluster", *own_ports())


@needs_fuse
@only("f4286669")
def test_features_from_the_journal_alone(released: Path) -> None:
    """Without its metastore a master replays the old entries; the S3 endpoint and the mount read their own records."""
    cluster = released / "masters1/cluster"
    shutil.rmtree(cluster / "master1/metastore")
    try:
        run("start", cluster, *own_ports())
        client = client_properties(cluster)
        with connect(cluster) as fs:
            compare(found(fs), json.loads((cluster.parent / "expected.json").read_text()))
            compare_features(fs, cluster)
            (cluster / f"ufs{sample.WATCHED}/newer").write_bytes(b"from another program")
            names = lambda: {info.name for info in fs.list_status(sample.WATCHED)}  # noqa: E731
            wait_until(lambda: names() == {"outside", "newer"}, 60, "a new file in the watched path")
        with proxy.running(released / "proxy", client) as endpoint:
            answer = endpoint.s3().get_object(**sample.OBJECT)
            assert {name: answer[name] for name in sample.OBJECT_HEADERS} == sample.OBJECT_HEADERS
            assert answer["ETag"] == f'"{hashlib.md5(sample.OBJECT_BODY).hexdigest()}"'
            assert answer["Body"].read() == sample.OBJECT_BODY
            assert endpoint.s3().get_object_tagging(**sample.OBJECT)["TagSet"] == [{"Key": "team", "Value": "data"}]
        with mounted.host(released / "host", client) as host:
            link = host.mount(path="/stored").folder / sample.LINK
            assert host.run(f"readlink {link}; cat {link}") == f"{sample.LINK_TARGET}\n{sample.MOVED.decode()}"
    finally:
        run("stop", cluster)


@pytest.mark.full
@pytest.mark.hosts
@only("3ea65ff")
def test_three_masters(released: Path) -> None:
    """Members of a quorum find each other by what the old program wrote into their journals."""
    visit_in_own_network(released / "masters3/cluster")


def test_a_backup(released: Path) -> None:
    """A backup is needed when the journal is lost, maybe years and versions later; workers still have their blocks."""
    cluster = released / "masters1/cluster"
    shutil.rmtree(cluster / "master1")
    description = json.loads((cluster / "cluster.json").read_text())
    (cluster / "cluster.json").write_text(json.dumps(description | {"formatted": False}))
    (backup,) = (released / "backup").glob("*.gz")
    features = cluster.parent / "features.json"
    if features.exists():  # a backup has no finished jobs
        features.write_text(json.dumps({k: v for k, v in json.loads(features.read_text()).items() if k != "jobs"}))
    else:
        restore_times(cluster / "ufs/stored/a", backup)
    visit(cluster, *own_ports(), f"-D{SOURCE}={backup}")


def restore_times(folder: Path, backup: Path) -> None:
    """Give stored files their times of modification in milliseconds, of which the first sample kept the seconds.

    A restored namespace is compared with the under storage, where another time means another content.
    """
    with backup.open("rb") as file:
        prints = [entry.ufs_fingerprint for entry, _ in entries_of(file, backup) if isinstance(entry, InodeFileEntry)]
    times_ms = {int(length): int(time) for length, time in re.findall(r"len:(\d+),_modtime:(\d+)", " ".join(prints))}
    for path in folder.rglob("*"):
        if path.is_file():
            time_ns = times_ms.pop(path.stat().st_size) * 1_000_000
            os.utime(path, ns=(time_ns, time_ns))
    assert not times_ms
