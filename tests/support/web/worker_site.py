"""The pages of a worker, with a state that the test sets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pyalluxio.web import worker_app
from pyalluxio.web.worker_app import WorkerPages
from tests.support.configuration import conf_of
from tests.support.web.cluster_facts import GB

PAGES = {"h1:19998": "http://h1:19999/"}


def master(address: str, *, leads: bool = False, error: str | None = None) -> dict[str, Any]:
    return {"address": address, "leads": leads, "isRegistered": True, "lastContactMs": 300, "error": error}


def state(**others: Any) -> dict[str, Any]:
    return {
        "rpcAddress": "w1:29999",
        "startTimeMs": 1_800_000_000_000,
        "uptimeMs": 60_000,
        "version": "2.9.6",
        "capacity": {"total": 3 * GB, "used": GB},
        "tierCapacity": {"MEM": {"total": GB, "used": GB}, "HDD": {"total": 2 * GB, "used": 0}},
        "storageDirs": [
            {"tierAlias": "MEM", "dirPath": "/dev/shm/w", "capacityBytes": GB, "usedBytes": GB, "pinnedBytes": 0},
            {"tierAlias": "HDD", "dirPath": "/disk1/w", "capacityBytes": 2 * GB, "usedBytes": 0, "pinnedBytes": 0},
        ],
        "blockCount": 1_500,
        "masters": [master("h1:19998", leads=True), master("h2:19998")],
        "lostStorage": {"HDD": ["/disk2/w"]},
        **others,
    }


def pages(status: Any) -> Any:
    async def of_masters() -> Mapping[str, str]:
        return PAGES

    conf = conf_of({"s3a.secretKey": "hunter2"}, role="worker")
    source = WorkerPages(conf, of_masters, "w1", status, "It waits for a master to register: nobody leads.")
    return worker_app.build(source)
