"""Files as programs that were made for 2.9's web interface ask for them."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.web.pages import files_json
from tests.support.web.activity_site import Site as ActiveSite
from tests.support.web.cluster_facts import facts, pages, visit
from tests.support.web.namespace_site import Site

API = "/api/v1/master"


@pytest.fixture
def site() -> Site:
    site = Site()
    for number in range(30):
        site.namespace.file(f"/d/f{number:02}")
    return site


async def browse(site: Site, query: str) -> Any:
    answer = await site.ask(f"{API}/webui_browse?{query}")
    assert answer.status == 200
    return answer.json


async def test_a_folder_by_offset(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """What comes before an offset is walked past in steps: none may be skipped or seen twice where they meet."""
    body = await browse(site, "path=/d")
    assert [info["name"] for info in body["fileInfos"]] == [f"f{number:02}" for number in range(20)]
    assert (body["ntotalFile"], body["pathInfos"][0]["absolutePath"]) == (30, "/")
    for step in (1, 7, 15, 30, 100):
        monkeypatch.setattr(files_json, "STEP", step)
        body = await browse(site, "path=/d&offset=14&limit=3")
        assert [info["name"] for info in body["fileInfos"]] == ["f14", "f15", "f16"]
        assert not (await browse(site, "path=/d&offset=30"))["fileInfos"]


async def test_a_file_with_its_end(site: Site) -> None:
    site.namespace.completed_file("/f", [6])
    site.contents.files["/f"] = b"a" * 6_000 + b"end"
    body = await browse(site, "path=/f&end=1")
    assert body["fileData"].endswith("aaaend")
    assert body["fileBlocks"][0]["blockLength"] == 6
    info = body["currentDirectory"]
    assert (info["size"], info["mode"], info["isDirectory"]) == ("6B", "-rw-r--r--", False)


@pytest.mark.parametrize(
    ("path", "key"),
    [("/nothing", "fileDoesNotExistException"), ("/closed", "accessControlException"), ("..", "invalidPathException")],
)
async def test_errors_are_answers(site: Site, path: str, key: str) -> None:
    site.namespace.directory("/closed", mode=0o700)
    site.namespace.file("/closed/hidden")
    body = await browse(site, f"path={path}")
    assert body[key]
    assert body["invalidPathError"].startswith("Error: Invalid Path")
    assert "hidden" not in str(body)


async def test_files_in_the_cache() -> None:
    site = ActiveSite()
    for number in range(5):
        site.cache(f"/f{number}", [5])
    site.cache("/closed/f", [5])
    body = (await site.ask(f"{API}/webui_data?offset=1&limit=2")).json
    assert [info["absolutePath"] for info in body["fileInfos"]] == ["/f1", "/f2"]
    assert body["inAlluxioFileNum"] == 5
    assert body["fileInfos"][0]["onTierPercentages"]["MEM"] == 100


async def test_metrics_and_logs() -> None:
    known = facts(
        gauges={"Cluster.BytesReadLocalThroughput": 1024, "Master.TotalPaths": 9},
        counters={"Cluster.BytesReadLocal": 3 << 20, "Cluster.BytesReadUfsAll": 0, "Master.CreateFileOps": 4},
    )

    async def read() -> Any:
        return known

    app = pages(known.conf, read)
    body = (await visit(app, f"{API}/webui_metrics")).json
    assert (body["totalBytesReadLocal"], body["totalBytesReadLocalThroughput"]) == ("3072.00KB", "1024B")
    assert (body["cacheHitLocal"], body["cacheMiss"]) == ("100.00", "0.00")
    assert body["rpcInvocationMetrics"] == {"CreateFileOps": {"count": 4}}
    assert body["masterUnderfsCapacityUsedPercentage"] == 25
    assert (await visit(app, f"{API}/webui_logs")).json["fileInfos"] == []
    assert "no log file" in (await visit(app, f"{API}/webui_logs?path=../x")).json["invalidPathError"]
