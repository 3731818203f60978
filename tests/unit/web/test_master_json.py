"""What dashboards and scripts made for 2.9 ask a master for."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.master.cluster.config_report import ServerConfiguration
from pyalluxio.master.metastore.journal_disk import JournalDisk
from pyalluxio.web.sources.master_facts import MasterFacts
from tests.support.web.cluster_facts import GB, facts, pages, visit, workers

# What the answers of a 2.9.6 cluster had, wherever in them, besides what other tests look at.
KEYS = {
    "webui_overview": "revision systemStatus journalDiskWarnings configCheckStatus configCheckErrorNum "
    "configCheckWarnNum configCheckErrors configCheckWarns",
    "webui_masters": "id startTime gainPrimacyTime losePrimacyTime lastUpdatedTime lastCheckpointTime "
    "journalEntriesSinceCheckpoint version revision",
    "webui_mounttable": "mountPoint ufsUri ufsType ufsCapacityBytes ufsUsedBytes readOnly shared properties",
    "webui_config": "configuration whitelist configHash clusterConfigHash pathConfigHash clusterConfigLastUpdateTime "
    "pathConfigLastUpdateTime",
    "webui_metrics": "ufsReadSize ufsWriteSize ufsOps ufsOpsSaved operationMetrics rpcInvocationMetrics "
    "timeSeriesMetrics journalDiskMetrics diskPath diskPathWithSchema usedBytes totalAllocatedBytes availableBytes "
    "mountPath percentAvailable journalLastCheckpointTime journalEntriesSinceCheckpoint",
    "info": "revision ufsCapacity ufsType dataPort domainSocketPath tieredIdentity numVCpu",
}


async def ask(known: MasterFacts, address: str, **others: Any) -> Any:
    async def read() -> MasterFacts:
        return known

    answer = await visit(pages(known.conf, read, **others), address)
    assert answer.status == 200
    return answer.json


def keys_of(body: Any) -> set[str]:
    if isinstance(body, dict):
        return {*body, *(key for value in body.values() for key in keys_of(value))}
    return {key for value in body for key in keys_of(value)} if isinstance(body, list) else set()


@pytest.mark.parametrize("name", KEYS)
@pytest.mark.parametrize("own", [0, 1], ids=["leader", "standby"])
async def test_a_script_made_for_2_9_finds_its_keys(name: str, own: int) -> None:
    disk = JournalDisk("/dev/sda1", "/", 100, 60, 40)
    found = await ask(facts(own=own, journal_disk=disk), f"/api/v1/master/{name}")
    assert set(KEYS[name].split()) - keys_of(found) == set()


async def test_what_differs_between_servers_is_in_the_overview() -> None:
    name = "alluxio.jvm.monitor.info.threshold"
    servers = [
        ServerConfiguration("h1:19998", ((name, "SITE_PROPERTY", "1sec"),), "MASTER"),
        ServerConfiguration("w1:29999", ((name, "SITE_PROPERTY", "2sec"),)),
    ]
    found = await ask(facts(), "/api/v1/master/webui_overview", servers=lambda: servers)
    assert (found["configCheckStatus"], found["configCheckErrorNum"], found["configCheckWarnNum"]) == ("WARN", 0, 1)
    [[row]] = found["configCheckWarns"].values()
    assert row == {"name": name, "values": {"1sec": ["h1:19998"], "2sec": ["w1:29999"]}}


async def test_a_disk_that_fills_up_is_reported_before_it_is_full() -> None:
    """Alluxio 2.9 warns below 10 %; later it is too late to move the journal in peace."""
    known = facts(journal_disk=JournalDisk("/dev/sda1", "/", 100 * GB, 93 * GB, 7 * GB))
    [text] = (await ask(known, "/api/v1/master/webui_overview"))["journalDiskWarnings"]
    assert text == "The disk of the journal of h1:19998 has 7 GB (7 %) free."
    assert text in (await visit(pages(known.conf, lambda: _now(known)), "/")).text.replace("&#39;", "'")
    enough = facts(journal_disk=JournalDisk("/dev/sda1", "/", 100 * GB, 89 * GB, 11 * GB))
    assert (await ask(enough, "/api/v1/master/webui_overview"))["journalDiskWarnings"] == []


async def _now(known: MasterFacts) -> MasterFacts:
    return known


async def test_info_has_raw_numbers() -> None:
    body = await ask(facts(workers=workers(3, lost=1)), "/api/v1/master/info")
    assert (body["leads"], body["rpcAddress"], body["uptimeMs"]) == (True, "h1:19998", 3_600_000)
    assert body["capacity"] == {"total": 8 * GB, "used": 2 * GB}
    assert body["mountPoints"]["/"]["ufsCapacityBytes"] == 100 * GB
    assert [len(body[key]) for key in ("workers", "lostWorkers")] == [2, 1]
    assert body["workers"][0]["address"]["webPort"] == 30000
    assert body["configuration"]["alluxio.master.hostname"] == "h1"


@pytest.mark.parametrize(
    ("name", "key", "value"),
    [
        pytest.param("webui_init", "refreshInterval", 15_000, id="init"),
        pytest.param("webui_overview", "usedCapacity", "2048.00MB", id="overview: sizes as 2.9 prints them"),
        pytest.param("webui_overview", "masterRole", "LEADER", id="overview: role"),
        pytest.param("webui_overview", "diskFreeCapacity", "75.00GB", id="overview: root under storage"),
        pytest.param("webui_mounttable", "debug", False, id="mounts"),
    ],
)
async def test_answers_of_the_web_interface(name: str, key: str, value: object) -> None:
    assert (await ask(facts(), f"/api/v1/master/{name}"))[key] == value


async def test_workers_masters_and_configuration() -> None:
    found = await ask(facts(workers=workers(3, lost=1)), "/api/v1/master/webui_workers")
    assert [row["host"] for row in found["normalNodeInfos"]] == ["w0", "w1"]
    assert found["failedNodeInfos"][0]["lastHeartbeat"] == "2"
    found = await ask(facts(own=1), "/api/v1/master/webui_masters")
    assert found["primaryMasterInfo"]["address"] == {"host": "h1", "rpcPort": 19998}
    assert [row["address"]["host"] for row in found["standbyMasterInfos"]] == ["h2", "h3"]
    found = await ask(facts(), "/api/v1/master/webui_config")
    assert {"left": "alluxio.master.hostname", "middle": "h1", "right": "RUNTIME"} in found["configuration"]
