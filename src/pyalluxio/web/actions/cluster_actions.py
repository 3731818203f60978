"""The actions on the leader's pages for the cluster: elect another leader, take a worker out of service.

The handlers of these calls allow them only for superusers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from pyalluxio.conf.addresses import split
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.master.rpc.journal_admin_service import SERVICE as JOURNAL
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.wire.gen import block_master_pb2 as blocks
from pyalluxio.wire.gen import journal_master_pb2 as journal
from pyalluxio.wire.gen.common_pb2 import NetAddress
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call

BLOCKS = "alluxio.grpc.block.BlockMasterClientService"
# Normally it takes some 20 ms; a master that is far behind may take half a minute, which is too long for a page.
ELECTED_S = 5.0
POLL_S = 0.05


async def elect(calls: OwnCalls, fields: Mapping[str, str], call: Call) -> str:
    """Hand the leadership over to the master whose journal is at `address`. Returns a message about the result."""
    host, port = split(fields.get("address", ""))
    target = NetAddress(host=host, rpcPort=port)
    transfer = await calls.unary(
        method(JOURNAL, "TransferLeadership"), journal.TransferLeadershipPRequest(serverAddress=target), call
    )
    asked = journal.GetTransferLeaderMessagePRequest(transferId=transfer.transferId)
    try:
        async with asyncio.timeout(ELECTED_S):
            while await _leads(calls, call):
                reply = await calls.unary(method(JOURNAL, "GetTransferLeaderMessage"), asked, call)
                if reply.transMsg.msg:
                    raise FailedPrecondition(reply.transMsg.msg)
                await asyncio.sleep(POLL_S)
    except AlluxioError:
        raise
    except TimeoutError:
        return f"{host}:{port} is still catching up; it becomes the leader afterwards, or this master keeps leading."
    return f"This master has handed the leadership over to {host}:{port}."


async def _leads(calls: OwnCalls, call: Call) -> bool:
    state = await calls.unary(method(JOURNAL, "GetNodeState"), journal.GetNodeStatePRequest(), call)
    return bool(state.node_state == journal.NodeState.PRIMARY)


async def remove_worker(calls: OwnCalls, fields: Mapping[str, str], call: Call) -> str:
    """Take the worker whose pages are at `address` out of service until it is restarted."""
    host, port = split(fields.get("address", ""))
    request = blocks.DecommissionWorkerPOptions(workerHostname=host, workerWebPort=port, canRegisterAgain=True)
    await calls.unary(method(BLOCKS, "DecommissionWorker"), request, call)
    return (
        f"{host} is out of service: it gets no new blocks, and blocks that exist only there are copied to other "
        "workers."
    )


async def enable_worker(calls: OwnCalls, fields: Mapping[str, str], call: Call) -> str:
    """Put the worker whose pages are at `address` back into service."""
    host, port = split(fields.get("address", ""))
    request = blocks.RemoveDisabledWorkerPOptions(workerHostname=host, workerWebPort=port)
    await calls.unary(method(BLOCKS, "RemoveDisabledWorker"), request, call)
    return f"{host} is in service again."


CLUSTER_ACTIONS: dict[str, Any] = {"elect": elect, "remove-worker": remove_worker, "enable-worker": enable_worker}
