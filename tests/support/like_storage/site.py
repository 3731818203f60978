"""One cache of `alluxio up` for many programs, in front of a bucket and a folder, each of which is mounted."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from pathlib import Path
from typing import Any

from botocore.config import Config
from botocore.session import Session

from tests.support.e2e import mounted
from tests.support.e2e.up import User, user_in
from tests.support.like_storage import clients
from tests.support.like_storage.calls import Bucket, Folder, outcome
from tests.support.like_storage.programs import STORAGES, Step
from tests.support.like_storage.twins import BucketTwins, FolderTwins
from tests.support.storage.amazon_front import AmazonFront, amazon_front
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.storage.seaweedfs_server import KEY_IDS
from tests.support.waiting import wait_until

MAX_AGE_S = 1
UMASK = 0o027  # not the usual one, which a fixed mode would match
PROGRAMS_AT_ONCE = 8


class Site:
    """A running cache.

    mounts   `top` in the mount namespace of the cache
    buckets  the names of the cache's bucket and of its twin
    """

    def __init__(self, top: Path, mounts: Path, user: User, front: AmazonFront, buckets: tuple[str, str]) -> None:
        self.top, self.mounts, self.user, self.front, self.buckets = top, mounts, user, front, buckets
        self.socket = top / "socket"
        self.endpoint = _s3_client(user.endpoint, KEY_ID)
        self.same_keys = _s3_client(front.endpoint, KEY_IDS[0])
        # SeaweedFS fails some of the first writes to a bucket, while it makes a volume for them.
        self.other_keys = _s3_client(front.endpoint, KEY_IDS[1], attempt_count=5)
        self.numbers = itertools.count()
        self._turns = threading.Semaphore(PROGRAMS_AT_ONCE)
        self._queue = threading.Lock()

    @contextmanager
    def turns(self, count: int) -> Iterator[None]:
        """Wait for turns in the bucket. A step takes one, and a step that has to be alone takes all."""
        with self._queue:
            for _ in range(count):
                assert self._turns.acquire(timeout=2 * clients.TIMEOUT_S), "the step of another program does not end"
        try:
            yield
        finally:
            self._turns.release(count)


class Place:
    """A new folder for one program, with its twin and its clients."""

    def __init__(self, site: Site, storage: str) -> None:
        name, top = f"p{next(site.numbers)}", site.top
        bucket = site.buckets[0] if storage == "bucket" else "folder"  # at the endpoint
        self.site, self._path = site, f"/{bucket}/{name}"
        self.twins: BucketTwins | FolderTwins
        if storage == "bucket":
            cached, alone = (Bucket(site.other_keys, each, f"{name}/") for each in site.buckets)
            self.twins = BucketTwins(site.front, cached, alone, Bucket(site.same_keys, alone.bucket, alone.prefix))
        else:
            sides = (Folder(top / each / name, top / f"beside-{each}" / name) for each in ("folder", "twin"))
            self.twins = FolderTwins(*sides)
        self._clients = {
            "endpoint": Bucket(site.endpoint, bucket, f"{name}/"),
            "mount": Folder(site.mounts / f"mounted-{storage}" / name, top / "beside-folder" / name),
            "shell": clients.Shell(site.user, self._path),
        }

    def through_cache(self, step: Step) -> Any:
        """Return the outcome of a step through its interface."""
        if step.by in self._clients:
            return outcome(self._clients[step.by], step)
        return clients.ask(self.site.socket, self._path, step)

    def turn(self) -> AbstractContextManager[None]:
        """Return what keeps the keys valid during a step."""
        return self.site.turns(1) if isinstance(self.twins, BucketTwins) else nullcontext()

    @contextmanager
    def expired(self) -> Iterator[None]:
        """Let both buckets refuse the keys of the cache, while no other program takes a step in them."""
        with self.site.turns(PROGRAMS_AT_ONCE):
            self.site.front.expired.update(self.site.buckets)
            try:
                yield
            finally:
                self.site.front.expired.clear()
            probe = Step("python", "write", f"renewed/{next(self.site.numbers)}")
            root = f"/{self.site.buckets[0]}"
            wait_until(lambda: clients.ask(self.site.socket, root, probe) is None, 60, "a write with valid keys")

    @contextmanager
    def damaged(self, name: str) -> Iterator[None]:
        """Flip a bit in the next download of an object by the cache."""
        key = self.twins.cached.bucket, self.twins.cached.prefix + name
        self.site.front.damaged.add(key)
        try:
            yield
        finally:
            self.site.front.damaged.discard(key)


def _s3_client(endpoint: str, key_id: str, attempt_count: int = 1) -> Any:
    retries = {"total_max_attempts": attempt_count}
    config = Config(retries=retries, read_timeout=clients.TIMEOUT_S, parameter_validation=False)
    keys = {"aws_access_key_id": key_id, "aws_secret_access_key": SECRET}
    return Session().create_client("s3", "us-east-1", endpoint_url=endpoint, config=config, **keys)


@contextmanager
def running(top: Path, seaweedfs: S3Server, source: Path | None = None) -> Iterator[Site]:
    """Start a cache whose only unusual setting is a short maximum age.

    source  the packages of another version, for the servers and their clients
    """
    buckets = seaweedfs.new_bucket(), seaweedfs.new_bucket()
    with ExitStack() as parts:
        parts.callback(os.umask, os.umask(UMASK))
        front = parts.enter_context(amazon_front(seaweedfs.endpoint))
        host = parts.enter_context(mounted.host(top / "host", {}))
        user = parts.enter_context(user_in(top / "home", front.endpoint))
        user.program = [*host.entering, sys.executable, "-P", "-m", "pyalluxio"]
        user.variables["PYTHONPATH"] = os.pathsep.join(map(str, [source or mounted.ROOT / "src", mounted.ROOT]))
        for name in ("folder", "twin"):
            (top / name).mkdir()
        for storage, address in zip(STORAGES, (f"s3://{buckets[0]}", top / "folder"), strict=True):
            options = "--max-age", f"{MAX_AGE_S}s", "--cache-size", "2GB"
            user.up(address, *options, "--mount", top / f"mounted-{storage}")
        parts.callback(user.alluxio, "down", "--force")  # which also ends the processes of the mounts
        site = Site(top, host.seen_here(top), user, front, buckets)
        log = parts.enter_context((top / "clients.log").open("w"))
        command = [sys.executable, "-m", "tests.support.like_storage.clients", site.socket.name]
        process = parts.enter_context(subprocess.Popen(command, env=user.variables, cwd=top, stdout=log, stderr=log))
        parts.callback(process.kill)
        wait_until(lambda: site.socket.exists() or process.poll() is not None, clients.TIMEOUT_S, "the clients' start")
        assert process.poll() is None, (top / "clients.log").read_text()
        yield site
