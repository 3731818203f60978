"""Write the sample of a release for test_released.py: a small cluster that has used each feature that stores something.

    python -m tests.support.e2e.release_sample tests/e2e/data/COMMIT.tar.gz

Run it at the release's commit, as root for the mounts. Add to it when a release stores something new; samples that
exist are never written again.
"""

from __future__ import annotations

import contextlib
import json
import os
import random
import shlex
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

from pyalluxio import FileSystem
from pyalluxio.errors import FailedPrecondition
from pyalluxio.master.ops.credentials import LIFETIME_MAX
from pyalluxio.wire.auth.tls import CERTIFICATE, KEY
from tests.support.certificates import Authority
from tests.support.e2e import mounted, proxy, secure
from tests.support.e2e.cluster import alluxio
from tests.support.e2e.released import XATTR, client_properties, connect, features, found, own_ports, run
from tests.support.e2e.shared_sample import write_shared
from tests.support.e2e.up import User
from tests.support.waiting import wait_until

MOVED = b"moved on\n"
WATCHED = "/stored/watched"
OBJECT = {"Bucket": "stored", "Key": "objects/report.csv"}
OBJECT_BODY = b"day,rows\n1,42\n"
OBJECT_HEADERS = {"ContentType": "text/csv", "CacheControl": "max-age=60", "Metadata": {"origin": "nightly"}}
LINK, LINK_TARGET = "link", "a/moved"
REVOKED_SERIAL = "ABC123"
CENTURY_MS = 36_500 * 86_400_000
# `up` stores absolute paths. So its user's home is bound to this place, in a mount namespace of its own.
UP_HOME = "/srv"
UP_FOLDER = ".local/state/pyalluxio/up"
LARGE = bytes(range(251)) * 50_000
CACHED_AT, CACHED_BYTES = 5 << 20, 1000
LINES = [b"line %d\n" % number * 300 for number in range(4)]
SESSION_TIMEOUT = "-Dalluxio.master.session.timeout="


def write_sample(archive: Path, place: Path) -> None:
    write_cluster(place)
    write_secure(place)
    write_up(place)
    write_shared(place)

    def kept(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        file = place / entry.name
        names = [name for name in os.listxattr(file) if name.startswith("user.")]
        entry.pax_headers = {XATTR + name: os.getxattr(file, name).hex() for name in names}
        return None if entry.name.endswith("/logs") else entry

    # This format keeps fractions of seconds, by which stored files are compared.
    with tarfile.open(archive, "w:gz", format=tarfile.PAX_FORMAT) as tar:
        for name in ("masters1", "backup", "secure", "home", "hosts"):
            tar.add(place / name, name, filter=kept)


def write_cluster(place: Path) -> None:
    cluster = place / "masters1/cluster"
    try:
        run("start", cluster, *own_ports(), f"{SESSION_TIMEOUT}1h")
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
        leave_work(place, cluster)
    finally:
        run("stop", cluster)


def leave_work(place: Path, cluster: Path) -> None:
    """Leave appends that are not stored yet, and the session of a crashed mount with a lock and an incomplete file."""
    with connect(cluster) as fs, mounted.host(place / "crashed", client_properties(cluster)) as host:
        for name in ("growing", "locked"):
            fs.write_bytes(f"/busy/{name}", LINES[0], recursive=True, write_type="CACHE_THROUGH")
        for line in LINES[1:]:
            fs.append("/busy/growing", line, write_type="ASYNC_THROUGH", persistence_wait_ms=CENTURY_MS)
        mount = host.mount(path="/busy")
        writer = host.start(f"cd {mount.folder}; exec 8< locked; flock 8; exec 9> unfinished; echo; read || true")
        assert writer.stdout is not None and writer.stdout.readline() == "\n"
        mount.crash()
        mounted.finish(writer)
        assert not fs.get_status("/busy/unfinished").is_completed


@contextlib.contextmanager
def secure_cluster(place: Path) -> Iterator[tuple[dict[str, str], dict[str, str]]]:
    """Run the secure cluster; provide the properties of its superuser, and of a client without credentials.

    Certificates expire, so each run has a new authority, which is not part of the sample.
    """
    cluster, authority = place / "secure/cluster", Authority(place)
    node = secure.node_properties(authority) | {LIFETIME_MAX: f"{CENTURY_MS}ms"}
    try:
        run("start", cluster, *own_ports(), *(f"-D{key}={value}" for key, value in node.items()))
        client = client_properties(cluster) | node
        yield client, {key: value for key, value in client.items() if key not in (CERTIFICATE, KEY)}
    finally:
        run("stop", cluster)


def write_secure(place: Path) -> None:
    with secure_cluster(place) as (root, _), FileSystem(properties=root) as fs:
        until_level_3(fs)
        fs.create_directory("/team", mode=0o777)
        valid = fs.auth.create_token(user="alice", lifetime_ms=CENTURY_MS, read_only=True, paths=["/team"])
        revoked = fs.auth.create_token(user="alice", lifetime_ms=CENTURY_MS)
        fs.auth.revoke_token(revoked.info.id)
        fs.auth.revoke_certificate(REVOKED_SERIAL)
    (place / "secure/tokens.json").write_text(json.dumps({"valid": valid.secret, "revoked": revoked.secret}))


@contextlib.contextmanager
def up_cluster(place: Path, *words: str) -> Iterator[tuple[FileSystem, mounted.Host]]:
    """Run `alluxio up` for the user whose home is `place / "home"`; provide a client, and that user's shell."""
    user = User(Path(UP_HOME), "http://127.0.0.1:1")
    with mounted.host(place / "up-host", {}) as host:
        host.environment = user.variables
        host.run(f"mount --bind {place}/home {UP_HOME}")
        try:
            host.run(shlex.join(["alluxio", *user.up_words, *words]))
            client = client_properties(place / "home" / UP_FOLDER)
            with FileSystem(properties=client | {"alluxio.user.short.circuit.enabled": "false"}) as fs:
                yield fs, host
        finally:
            host.run("alluxio down")


def cached_part(fs: FileSystem) -> bytes:
    with fs.open_file("/data/large") as file:
        file.seek(CACHED_AT)
        return file.read(CACHED_BYTES)


def write_up(place: Path) -> None:
    (place / "home/data").mkdir(parents=True)
    (place / "home/data/large").write_bytes(LARGE)
    with up_cluster(place, f"{UP_HOME}/data", "--cache-size", "200MB") as (fs, host):
        host.run(f"cd {UP_HOME}; mkdir models; echo weights > models/first")
        host.run(f"cd {UP_HOME}; alluxio up models --readonly --max-age immutable --mount mounted -o fmask=177")
        fs.write_bytes("/data/written", MOVED)
        cached_part(fs)
        wait_until(lambda: 0 < fs.get_status("/data/large").in_alluxio_percentage < 100, 60, "a partial block")


def until_level_3(fs: FileSystem) -> None:
    """Wait until a new cluster accepts quotas and tokens."""

    def has_quota() -> bool:
        try:
            fs.quotas.set(default=True, pinned="10MB")
        except FailedPrecondition:
            return False
        return True

    wait_until(has_quota, 60, "feature level 3")


def fill(fs: FileSystem, storage: Path) -> None:
    chance = random.Random(1)
    until_level_3(fs)
    for folder in ("/stored/a/b", "/stored/later", WATCHED):
        fs.create_directory(folder, recursive=True, write_type="CACHE_THROUGH")
    fs.write_bytes("/stored/a/first", MOVED, write_type="CACHE_THROUGH")
    fs.rename("/stored/a/first", "/stored/a/moved")
    fs.set_attribute("/stored/a/moved", pinned=True, xattr={"user.color": b"blue"})
    fs.write_bytes("/stored/a/b/memory", chance.randbytes(7000), write_type="MUST_CACHE")
    fs.write_bytes("/stored/a/b/cold", chance.randbytes(3000), write_type="THROUGH")
    fs.write_bytes("/stored/a/b/replaced", b"the first version", write_type="CACHE_THROUGH")
    fs.write_bytes("/stored/a/b/replaced", b"the second one", write_type="ASYNC_THROUGH", overwrite=True)
    for write_type in ("MUST_CACHE", "CACHE_THROUGH"):
        for line in LINES:
            fs.append(f"/stored/a/{write_type}.log", line, write_type=write_type, block_size_bytes=4096)
    assert fs.jobs.ended(fs.jobs.load("/stored/a/b")).is_complete
    assert fs.jobs.ended(fs.jobs.copy("/stored/a/b", "/stored/copy")).is_complete
    fs.quotas.set(user="alice", cached="30MB", pinned="5MB")
    fs.quotas.set(folder="/stored/a", cached="50MB", priority="high")
    fs.start_sync(WATCHED)
    (storage / WATCHED.lstrip("/") / "outside").write_bytes(b"written by another program")
    wait_until(lambda: fs.list_status(WATCHED), 60, "the file of another program")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="release-") as name:
        write_sample(Path(sys.argv[1]), Path(name))
