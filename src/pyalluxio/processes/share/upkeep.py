"""Keeps a host's list of masters, its certificate and its copy of the cache's settings current.

It runs in the proxy, which every host has. It also reports the mounted folders that an upgrade has left behind.
"""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path
from typing import TYPE_CHECKING, Final

from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.leader import META_MASTER
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE, master_rpc_addresses
from pyalluxio.conf.up_cluster import CACHE_SETTINGS
from pyalluxio.errors import AlluxioError
from pyalluxio.processes import mount_reports
from pyalluxio.processes.setup import authority, secure_files
from pyalluxio.processes.share import host_certificate, settings
from pyalluxio.wire.gen import join_pb2, version_pb2
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import version_service

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

INTERVAL_S: Final = 3.0


async def run(conf: Configuration) -> None:
    """Look after the files until this task is cancelled."""
    client = MasterClient.of(conf, master_rpc_addresses(conf), channel_options(conf))
    cache_folder = secure_files.folder_of(conf).parents[1]
    reporting = asyncio.create_task(mount_reports.report_older(client, cache_folder), name="older-mounts")
    is_failing = False
    try:
        while True:
            try:
                await _refresh(conf, client)
                is_failing = False
            except AlluxioError as error:
                if not is_failing:
                    log.warning("The list of masters or the certificate cannot be renewed now: %s", error)
                is_failing = True
            await asyncio.sleep(INTERVAL_S)
    finally:
        reporting.cancel()
        await client.close()


async def _refresh(conf: Configuration, client: MasterClient) -> None:
    folder = secure_files.folder_of(conf)
    await asyncio.to_thread(host_certificate.renew_own, folder)
    question = version_pb2.GetServiceVersionPRequest(serviceType=META_MASTER, tellsOfCluster=True)
    cluster = await client.call(method(version_service.SERVICE, "getServiceVersion"), question, authenticated=False)
    if cluster.leader:  # a standby has answered, and may be behind
        client.finder.look_again()
    else:
        await asyncio.to_thread(settings.write_masters, Path(conf.text(RPC_ADDRESSES_FILE)), cluster.masters)
    if (old := await asyncio.to_thread(host_certificate.due, folder)) is not None:
        request = join_pb2.HostCertificate(certificate=authority.certificate_pem(old))
        reply = await client.call(method(settings.SERVICE, "RenewCertificate"), request)
        await asyncio.to_thread(secure_files.write_file, folder / secure_files.NODE_FILE, reply.certificate.encode())
    reply = await client.call(method(settings.SERVICE, "GetSettings"), join_pb2.Done())
    role = settings.WORKER if (folder / secure_files.NODE_FILE).exists() else settings.CLIENT
    properties = settings.passed_on(reply.properties, role)
    await asyncio.to_thread(settings.write_settings, folder.parents[1], CACHE_SETTINGS, properties)
