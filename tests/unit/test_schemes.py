"""Which storages count as buckets."""

from __future__ import annotations

import pytest

from pyalluxio.schemes import is_bucket


@pytest.mark.parametrize("uri", ["s3://lake/f", "S3A://lake", "gs://lake/f", "abfss://lake@account/f"])
def test_object_stores_are_buckets(uri):
    """Their steps would time out on a slow line."""
    assert is_bucket(uri)


@pytest.mark.parametrize("uri", ["", "/data/s3://f", "file:///data", "HDFS://host/f", "none:///", "own://host/f"])
def test_other_storages_are_not(uri):
    """A call on one of them can hang, and its caller would wait for hours."""
    assert not is_bucket(uri)
