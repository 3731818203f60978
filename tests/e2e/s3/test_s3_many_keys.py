"""Listing a bucket of many keys that the cluster has never seen; a million with `make full`."""

from __future__ import annotations

import re
import time
import urllib.parse
from pathlib import Path

import pytest

from tests.support.e2e import cluster, proxy
from tests.support.e2e.loads import memory_mb
from tests.support.scale import rounds
from tests.support.storage.generated_bucket import Folder, generated_bucket

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.timeout(3600)]

KEY_COUNT = rounds("PYALLUXIO_LISTED_KEYS", 6000, 1_000_000)
PROXY_GROWTH_MAX_MB, MASTER_GROWTH_MAX_MB = 20, 100


def test_every_key_comes_once_in_order_and_no_process_grows(tmp_path: Path) -> None:
    """The proxy of 2.9 holds a whole listing in memory for each page."""
    half, root = KEY_COUNT // 2, "alluxio.master.mount.table.root"
    folders = [Folder("b/flat", half, 10, per_directory=half), Folder("b/tree", half, 10, per_directory=700)]
    with generated_bucket(folders) as bucket:
        options = {f"{root}.ufs": bucket.address} | {f"{root}.option.{key}": one for key, one in bucket.options.items()}
        options["alluxio.master.ufs.listing.cache.size"] = "32MB"  # a quarter of all pages, so that its bound shows
        with (
            cluster.running(tmp_path, workers=0, master=options) as servers,
            proxy.running(tmp_path / "proxy", servers.client) as endpoint,
        ):
            assert endpoint.call("HEAD", "/b").status == 200
            pids = endpoint.process.pid, servers.master.pid
            before = [memory_mb(pid) for pid in pids]
            for state in ("first", "second"):
                expected = (name.removeprefix("b/") for folder in folders for name in folder.names())
                began_s, target, growth = time.monotonic(), "/b?list-type=2", [0.0, 0.0]
                while target:
                    page = endpoint.call("GET", target, timeout_s=1800).body.decode()
                    keys = re.findall("<Key>(.*?)</Key>", page)
                    assert len(keys) == 1000 and keys == [next(expected) for _ in keys], page[:500]
                    growth = [
                        max(most, memory_mb(pid) - was) for most, pid, was in zip(growth, pids, before, strict=True)
                    ]
                    token = re.search("<NextContinuationToken>(.*?)<", page)
                    target = f"/b?continuation-token={urllib.parse.quote(token[1])}&list-type=2" if token else ""
                assert next(expected, None) is None
                print(f"{state} listing: {time.monotonic() - began_s:.1f} s; proxy and master grew by {growth} MB")
                assert growth[0] < PROXY_GROWTH_MAX_MB and growth[1] < MASTER_GROWTH_MAX_MB
