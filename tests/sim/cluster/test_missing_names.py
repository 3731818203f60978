"""What it costs the leader and the bucket when a program probes many names that do not exist."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import NotFound
from pyalluxio.fsspec.reads import type_of
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.data_set import OTHER, OTHERS, Site
from tests.sim.cluster.workload import key_of


def test_workers_answer_where_one_request_cannot_show_an_absence(monkeypatch):
    """As in Azure, or in S3 for `img` beside `img.jpg`: each name took a HEAD, a hand-over and a call to the leader."""
    asked, head = [], SimObjects.head
    monkeypatch.setattr(SimObjects, "head", lambda objects, key: asked.append(key) or head(objects, key))

    async def script(site: Site) -> None:
        await site.own(OTHERS)
        await site.fs.list_status(OTHER, with_ids=False)
        for number in range(100):
            if number == 60:
                asked.clear()
            assert await type_of(site.fs, f"{OTHER}/none{number}") is None
        assert not asked

    Site(script).run()


def test_chunks_in_missing_folders_take_fewer_requests_than_without_the_cache(monkeypatch):
    """As in a sparse Zarr array: each took a GET of its worker, and a third of them a request of the leader, too."""
    asked = []
    for name in ("head", "fetch"):
        send = getattr(SimObjects, name)
        monkeypatch.setattr(SimObjects, name, lambda *words, send=send, **more: asked.append(1) or send(*words, **more))

    async def script(site: Site) -> None:
        await site.own(OTHERS)
        asked.clear()
        chunks = [f"{OTHER}/row{number}/0" for number in range(200)]
        for chunk in chunks:
            with pytest.raises(NotFound):
                await site.fs.read_bytes(chunk)
        assert len(asked) < 150
        site.bucket.preload(key_of(chunks[-1]), b"new", age_s=0)
        await asyncio.sleep(6.0)  # the age of listings
        assert await site.read(chunks[-1:]) == [b"new"]

    Site(script).run()
