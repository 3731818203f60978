"""Write the sample of a release for test_released.py: a small cluster that has used each feature that stores something.

    PYTHONPATH=SOURCE_OF_THE_RELEASE python -m tests.support.e2e.release_sample tests/e2e/data/COMMIT.tar.gz

It needs root, for the mount. Add to it when a release stores something new; samples that exist are never written again.
"""

from __future__ import annotations

import json
import random
import sys
import tarfile
import tempfile
from pathlib import Path

from pyalluxio import FileSystem
from tests.support.e2e import mounted, proxy
from tests.support.e2e.cluster import alluxio
from tests.support.e2e.released import client_properties, connect, features, found, run
from tests.support.waiting import wait_until

MOVED = b"moved on\n"
WATCHED = "/stored/watched"
OBJECT = {"Bucket": "stored", "Key": "objects/report.csv"}
OBJECT_BODY = b"day,rows\n1,42\n"
OBJECT_HEADERS = {"ContentType": "text/csv", "CacheControl": "max-age=60", "Metadata": {"origin": "nightly"}}
LINK, LINK_TARGET = "link", "a/moved"


def write_sample(archive: Path, place: Path) -> None:
    cluster = place / "masters1/cluster"
    try:
        run("start", cluster)
        client = client_properties(cluster)
        with connect(cluster) as fs:
            fill(fs, cluster / "ufs")
            with proxy.running(place / "proxy", client) as endpoint:
                endpoint.s3().put_object(**OBJECT, **OBJECT_HEADERS, Body=OBJECT_BODY, Tagging="team=data")
            with mounted.host(place / "host", client) as host:
                host.run(f"ln -s {LINK_TARGET} {host.mount(path='/stored').folder / LINK}")
            waiting = lambda: [info for info in fs.find("/stored") if info.persistence_state == "TO_BE_PERSISTED"]  # noqa: E731
            wait_until(lambda: not waiting(), 60, "all files to be persisted")
            for name, content in (("expected", found(fs)), ("features", features(fs))):
                (cluster.parent / f"{name}.json").write_text(json.dumps(content, indent=1))
        backed_up = alluxio("journal", "backup", "--local", place / "backup", overrides=client)
        assert backed_up.returncode == 0, backed_up.stderr
    finally:
        run("stop", cluster)
    # This format keeps fractions of seconds, by which stored files are compared.
    with tarfile.open(archive, "w:gz", format=tarfile.PAX_FORMAT) as tar:
        for name in ("masters1", "backup"):
            tar.add(place / name, name, filter=lambda entry: None if entry.name.endswith("/logs") else entry)


def fill(fs: FileSystem, storage: Path) -> None:
    chance = random.Random(1)
    for folder in ("/stored/a/b", "/stored/later", WATCHED):
        fs.create_directory(folder, recursive=True, write_type="CACHE_THROUGH")
    fs.write_bytes("/stored/a/first", MOVED, write_type="CACHE_THROUGH")
    fs.rename("/stored/a/first", "/stored/a/moved")
    fs.set_attribute("/stored/a/moved", pinned=True, xattr={"user.color": b"blue"})
    fs.write_bytes("/stored/a/b/memory", chance.randbytes(7000), write_type="MUST_CACHE")
    fs.write_bytes("/stored/a/b/cold", chance.randbytes(3000), write_type="THROUGH")
    fs.write_bytes("/stored/a/b/replaced", b"the first version", write_type="CACHE_THROUGH")
    fs.write_bytes("/stored/a/b/replaced", b"the second one", write_type="ASYNC_THROUGH", overwrite=True)
    assert fs.jobs.ended(fs.jobs.load("/stored/a/b")).is_complete
    assert fs.jobs.ended(fs.jobs.copy("/stored/a/b", "/stored/copy")).is_complete
    fs.start_sync(WATCHED)
    (storage / WATCHED.lstrip("/") / "outside").write_bytes(b"written by another program")
    wait_until(lambda: fs.list_status(WATCHED), 60, "the file of another program")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="release-") as name:
        write_sample(Path(sys.argv[1]), Path(name))
