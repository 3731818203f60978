"""The problems that `info doctor` finds from outside: ports without secure mode, and certificates that expire soon.

A certificate is taken from a new connection, because that is the one that clients get, whatever is on the disk.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from pyalluxio.client.admin.problems import WARNING, Problem
from pyalluxio.conf.addresses import split
from pyalluxio.processes import security_warnings
from pyalluxio.wire.auth.tls import Tls, client_context
from pyalluxio.wire.gen import block_master_pb2, meta_master_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.conf import Configuration

HANDSHAKE_TIMEOUT_S: Final = 3.0
HANDSHAKES_MAX: Final = 64
CERTIFICATE_EXPIRES: Final = "certificate-expires"
_HAS_EXPIRED: Final = 10  # OpenSSL's X509_V_ERR_CERT_HAS_EXPIRED


async def problems(client: MasterClient, conf: Configuration, *, in_safe_mode: bool) -> list[Problem]:
    """Return the warnings about the cluster of this client, and about its own certificate."""
    rpc = method("alluxio.grpc.meta.MetaMasterConfigurationService", "GetConfiguration")
    answer = await client.call(rpc, meta_master_pb2.GetConfigurationPOptions(ignorePathConf=True))
    found = []
    if text := security_warnings.exposure("master", {each.name: each.value for each in answer.clusterConfigs}.get):
        found.append(Problem("not-secure", WARNING, text, security_warnings.TURN_ON))
    if (tls := Tls.of(conf)) is not None:
        servers = list(client.finder.addresses)
        if not in_safe_mode:  # a master lists no workers until then, and the call would wait
            rpc = method("alluxio.grpc.block.BlockMasterClientService", "GetWorkerInfoList")
            workers = (await client.call(rpc, block_master_pb2.GetWorkerInfoListPOptions())).workerInfos
            servers += [f"{each.address.host}:{each.address.rpcPort}" for each in workers]
        texts = [*security_warnings.expiring_files(conf), *await _expiring_servers(tls, servers)]
        found += [Problem(CERTIFICATE_EXPIRES, WARNING, text, security_warnings.RENEW) for text in texts]
    return found


async def _expiring_servers(tls: Tls, addresses: Sequence[str]) -> list[str]:
    context = client_context(tls)
    context.set_alpn_protocols(["h2"])
    slots = asyncio.Semaphore(HANDSHAKES_MAX)

    async def examine(address: str) -> str:
        try:
            async with slots, asyncio.timeout(HANDSHAKE_TIMEOUT_S):
                _, writer = await asyncio.open_connection(*split(address), ssl=context)
        except ssl.SSLCertVerificationError as error:
            return f"The certificate of {address} has expired." if error.verify_code == _HAS_EXPIRED else ""
        except OSError:  # the masters report servers that do not answer
            return ""
        ends_s = ssl.cert_time_to_seconds(writer.get_extra_info("peercert")["notAfter"])
        writer.transport.abort()
        return security_warnings.expiry(f"of {address}", ends_s)

    return [text for text in await asyncio.gather(*map(examine, addresses)) if text]
