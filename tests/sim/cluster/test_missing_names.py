"""What it costs the leader and the bucket when a program probes many names that do not exist."""

from __future__ import annotations

from pyalluxio.fsspec.reads import type_of
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.data_set import OTHER, OTHERS, Site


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
