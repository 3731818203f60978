"""Calls that race each other in front of a bucket, while nothing fails: each succeeds, or says why it is refused."""

from __future__ import annotations

import asyncio
import os
import random
from pathlib import Path

import pytest

from pyalluxio import AsyncFileSystem
from pyalluxio.errors import FailedPrecondition
from tests.support.churn import operations
from tests.support.churn.log import Log
from tests.support.churn.place import Break, Place
from tests.support.e2e.cluster import running

pytestmark = [pytest.mark.e2e, pytest.mark.seaweedfs]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running(tmp_path_factory.mktemp("racing")) as started:
        yield started


@pytest.fixture
def bucket(cluster, seaweedfs):
    name = seaweedfs.new_bucket()
    with cluster.file_system() as fs:
        fs.mount(f"/{name}", f"s3://{name}/", properties=seaweedfs.options)
    return name


def test_a_rename_of_a_file_without_an_object(cluster, seaweedfs, bucket):
    """It failed with UNKNOWN, which a program can neither handle nor tell from a fault of the cache."""
    path, new_path = f"/{bucket}/old", f"/{bucket}/new"
    with cluster.file_system() as fs:
        with fs.create_file(path, write_type="THROUGH") as file:
            file.write(b"data")
            with pytest.raises(FailedPrecondition, match="still being written"):
                fs.rename(path, new_path)
        assert fs.read_bytes(path) == b"data"
        seaweedfs.client.delete_object(Bucket=bucket, Key="old")
        with pytest.raises(FileNotFoundError):
            fs.rename(path, new_path)
        assert fs.list_status(f"/{bucket}") == []


@pytest.mark.full
async def test_no_call_of_the_churn_is_left_in_doubt(cluster, bucket):
    """The soak needs an hour for as many rounds."""
    print(f"SEED={(seed := int(os.environ.get('SEED') or random.getrandbits(32)))}")
    mix, found = operations.mix_without([each.__name__ for each in operations.OUTSIDE]), []

    async def churn(number):
        place = Place(f"/{bucket}/{number}", Path(), [fs], random.Random(seed + number), Log(), asyncio.Lock(), Break())
        for _ in range(300):
            await place.next_round(mix)
            found.extend(place.interruptions)

    async with await AsyncFileSystem.connect(properties=cluster.client) as fs:
        await asyncio.gather(*map(churn, range(4)))
    assert not found, "\n".join(map(str, found))
