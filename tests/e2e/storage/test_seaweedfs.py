"""A cluster in front of a real SeaweedFS: its listings are compared with the keys that were stored.

Each use has a new mount, which knows as little about the service as a new leader does. `SEED=n` replays a run.
"""

from __future__ import annotations

import random
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

import pytest

from pyalluxio import FileSystem
from tests.support.e2e import cluster, proxy
from tests.support.scale import IS_FULL, rounds
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs]

MAX_AGE = "alluxio.underfs.metadata.max.age"
TRAINING_SET = ["set/train.csv", *(f"set/train/{number:04}.jpg" for number in range(1100)), "set/val/0.jpg"]
FOLDERS = ["", "a/", "a/b/", "a/b/c/", "a/b-1/", "a-b/", "a0/", "é f+/"]
KEYS = [folder + name for folder in FOLDERS for name in ("0", "a.csv", "b.x")]


@dataclass
class Site:
    servers: cluster.Cluster
    fs: FileSystem
    endpoint: Any
    storage: S3Server

    @contextmanager
    def mounted(self, bucket: str, age: str = "60s") -> Iterator[str]:
        """Mount a bucket, and yield its name at the endpoint."""
        name = f"mount-{secrets.token_hex(4)}"
        self.fs.mount(f"/{name}", f"s3://{bucket}/", properties=self.storage.options | {MAX_AGE: age})
        try:
            yield name
        finally:
            self.fs.unmount(f"/{name}")

    def files(self, name: str) -> list[str]:
        infos = self.fs.list_status(f"/{name}", recursive=True)
        return sorted(info.path.removeprefix(f"/{name}/") for info in infos if not info.is_directory)

    def run(self, *words: str) -> None:
        done = self.servers.alluxio("fs", *words)
        assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture(scope="module")
def site(seaweedfs: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("cluster")
    with (
        cluster.running(folder) as servers,
        servers.file_system() as fs,
        proxy.running(folder / "proxy", servers.client) as running,
    ):
        yield Site(servers, fs, running.s3(), seaweedfs)


def listed(client: Any, bucket: str, **parameters: Any) -> list[str]:
    entries = []
    for page in client.get_paginator("list_objects_v2").paginate(Bucket=bucket, **parameters):
        files = [each["Key"] for each in page.get("Contents", ())]
        entries += sorted([*files, *(each["Prefix"] for each in page.get("CommonPrefixes", ()))])
    return entries


def as_amazon(keys: Iterable[str], prefix: str, after: str, *, is_delimited: bool) -> list[str]:
    rests = [key.removeprefix(prefix) for key in keys if key.startswith(prefix) and key > after]
    return sorted({prefix + ("".join(rest.partition("/")[:2]) if is_delimited else rest) for rest in rests})


def test_a_file_beside_a_large_folder_of_its_name(site: Site) -> None:
    """`train.csv` was missing beside 1,100 files in `train/`, without an error."""
    bucket, fs = site.storage.new_bucket(), site.fs
    site.storage.put_many(bucket, TRAINING_SET)
    with site.mounted(bucket) as name:
        assert listed(site.endpoint, name) == TRAINING_SET
    with site.mounted(bucket) as name:
        assert listed(site.endpoint, name, StartAfter="set/train.csv") == TRAINING_SET[1:]
    with site.mounted(bucket, "immutable") as name:
        assert site.files(name) == TRAINING_SET
    with site.mounted(bucket) as name:
        fs.rename(f"/{name}/set", f"/{name}/old")
        assert sorted(site.storage.keys(bucket)) == [key.replace("set", "old") for key in TRAINING_SET]
    with site.mounted(bucket) as name:
        fs.delete(f"/{name}/old", recursive=True)
    assert listed(site.storage.client, bucket, Delimiter="/") == []


@pytest.mark.full
def test_loads_find_a_file_beside_a_large_folder_of_its_name(site: Site) -> None:
    """They use the same listings, and a file that they miss is read from the bucket later."""
    bucket, fs = site.storage.new_bucket(), site.fs
    site.storage.put_many(bucket, TRAINING_SET)
    with site.mounted(bucket, "immutable") as name:
        site.run("loadMetadata", "-R", "-F", f"/{name}")
        with site.servers.file_system(**{"alluxio.user.file.metadata.load.type": "NEVER"}) as only_loaded:
            assert replace(site, fs=only_loaded).files(name) == TRAINING_SET
    with site.mounted(bucket) as name:
        site.run("load", f"/{name}/set")
        infos = fs.list_status(f"/{name}", recursive=True)
        assert [info.in_alluxio_percentage for info in infos if not info.is_directory] == [100] * len(TRAINING_SET)


@pytest.mark.parametrize("age", ["0", "60s"])
def test_listings_are_those_of_amazon(site: Site, age: str) -> None:
    """Programs that resume a listing, or merge two, rely on the order; and an emptied folder must not come back."""
    seed = rounds("SEED", random.randrange(1 << 32) if IS_FULL else 1)
    print(f"SEED={seed}")
    rng, bucket = random.Random(seed), site.storage.new_bucket()
    keys = set(rng.sample(KEYS, 12))
    site.storage.put_many(bucket, keys)
    for _ in range(rounds("PYALLUXIO_MOUNTS", 3, 40)):
        with site.mounted(bucket, age) as name:
            for _ in range(10):
                prefix, is_delimited = rng.choice([*FOLDERS, "", "", "a", "a/b"]), rng.random() < 0.5
                after = "" if is_delimited else rng.choice(["", rng.choice(KEYS)])
                more = {"Delimiter": "/"} if is_delimited else {"StartAfter": after}
                found = listed(site.endpoint, name, Prefix=prefix, MaxKeys=rng.choice([3, 1000]), **more)
                assert found == as_amazon(keys, prefix, after, is_delimited=is_delimited), (prefix, more)
                if keys and rng.random() < 0.45:
                    keys.remove(key := rng.choice(sorted(keys)))
                    site.endpoint.delete_object(Bucket=name, Key=key)
                else:
                    keys.add(key := rng.choice(KEYS))
                    if age == "0" and rng.random() < 0.5:
                        site.storage.put(bucket, key)
                    else:
                        site.endpoint.put_object(Bucket=name, Key=key, Body=b"x")
            assert site.files(name) == sorted(keys)
    assert set(site.storage.keys(bucket)) == keys


def test_a_folder_ends_with_its_last_key(site: Site) -> None:
    """The service keeps it for minutes, and the endpoint listed it as a key if only workers had known the folder."""
    bucket = site.storage.new_bucket()
    site.storage.put(bucket, "kept")
    with site.mounted(bucket) as name:
        assert listed(site.endpoint, name) == ["kept"]
        for key in (f"{number}/{rest}" for number in range(3) for rest in ("f", "d/e/f")):
            site.endpoint.put_object(Bucket=name, Key=key, Body=b"x")
            site.endpoint.delete_object(Bucket=name, Key=key)
    with site.mounted(bucket) as name:
        assert listed(site.endpoint, name) == ["kept"]


def test_folders_that_another_program_has_emptied(site: Site) -> None:
    """The service lists them for some minutes more. They must not hide files, or fail a listing or a deletion."""
    bucket, gone = site.storage.new_bucket(), [f"d/{number}/e/f" for number in range(5)]
    site.storage.put_many(bucket, [*gone, "d/z/f"])
    for key in gone:
        site.storage.client.delete_object(Bucket=bucket, Key=key)
    with site.mounted(bucket, "0") as name:
        assert site.fs.exists(f"/{name}/d")
        assert site.files(name) == ["d/z/f"]
        assert [key for key in listed(site.endpoint, name) if not key.endswith("/")] == ["d/z/f"]
        site.fs.delete(f"/{name}/d", recursive=True)
        assert site.fs.list_status(f"/{name}") == []


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "THROUGH"])
def test_a_file_of_20_mb_is_renamed(site: Site, write_type: str) -> None:
    """Its copy has another ETag there, which must not make it look replaced."""
    bucket, content = site.storage.new_bucket(), random.Random(1).randbytes(20_000_000)
    with site.mounted(bucket, "0") as name:
        site.fs.write_bytes(f"/{name}/model.tmp", content, write_type=write_type)
        file_id = site.fs.get_status(f"/{name}/model.tmp").file_id
        site.fs.rename(f"/{name}/model.tmp", f"/{name}/model")
        assert site.fs.read_bytes(f"/{name}/model") == content
        assert site.fs.get_status(f"/{name}/model").file_id == file_id
    assert site.storage.keys(bucket) == ["model"]
    assert site.storage.client.get_object(Bucket=bucket, Key="model")["Body"].read() == content
