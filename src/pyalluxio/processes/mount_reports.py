"""Reports the versions of mounted folders to the leader, so that `status` on any host names those that are left behind.

A folder reports itself. Those before 0.7 cannot, so in a shared cache the endpoint of their host does it for them.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from pyalluxio import __version__
from pyalluxio.client.masters.session import client_name
from pyalluxio.client.moved_bytes import METRICS, REPORT_TIMEOUT_S
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.wire.gen import metric_master_pb2 as pb
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

log = logging.getLogger(__name__)

OWN_INTERVAL_S: Final = 30.0
OLDER_INTERVAL_S: Final = 3.0


async def report_own(master: MasterClient, folder: str) -> None:
    """Report the folder of this process, until this task is cancelled."""
    while True:
        await _report(master, {folder: __version__}, OWN_INTERVAL_S)
        await asyncio.sleep(OWN_INTERVAL_S)


async def report_older(master: MasterClient, cache_folder: Path) -> None:
    """Report the mounted folders of a cache of `up` until all have this version, as those that it mounts later do."""
    try:
        folders = list(json.loads(await asyncio.to_thread((cache_folder / "up.json").read_text))["folders"])
    except (OSError, ValueError, KeyError):  # `up` reports a damaged file
        return
    while folders:
        versions = await asyncio.to_thread(_versions_of, folders)
        await _report(master, {folder: each for folder, each in versions.items() if each}, OLDER_INTERVAL_S)
        folders = [folder for folder, version in versions.items() if version != __version__]
        await asyncio.sleep(OLDER_INTERVAL_S)


def _versions_of(folders: list[str]) -> dict[str, str | None]:
    """Return the version of each folder that is still mounted; None while it does not answer."""
    mounts = filter(None, map(mount_table.at, folders))
    return {mount.folder: mount_table.release_of(mount, mount_table.state_of(mount)[0]) for mount in mounts}


async def _report(master: MasterClient, versions: Mapping[str, str], interval_s: float) -> None:
    report = pb.ClientMetrics()
    for folder, version in versions.items():
        report.mountedFolders.add(name=client_name(folder), release=version, nextReportMs=int(1000 * interval_s))
    request = pb.MetricsHeartbeatPRequest(options=pb.MetricsHeartbeatPOptions(clientMetrics=[report]))
    try:
        async with asyncio.timeout(REPORT_TIMEOUT_S):
            await master.call(method(METRICS, "MetricsHeartbeat"), request)
    except (AlluxioError, TimeoutError) as error:
        log.debug("Cannot report the versions of mounted folders; trying again later: %s", error)
