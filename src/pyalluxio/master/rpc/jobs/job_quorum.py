"""The quorum that official programs see on the job port, with `-domain JOB_MASTER`.

The job service has no quorum of its own. So it shows the masters' quorum, and leaves changes to the domain `MASTER`: a
job master that an administrator removes must not be a master of the file system.
"""

from __future__ import annotations

from typing import Any, NoReturn

from pyalluxio.errors import FailedPrecondition
from pyalluxio.master.rpc.journal_admin_service import JournalMasterClientService
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.server.handlers import Call


class JobMasterQuorum:
    """`alluxio.grpc.journal.JournalMasterClientService` on the job port."""

    def __init__(self, quorum: JournalMasterClientService) -> None:
        self._quorum = quorum
        self.get_node_state = quorum.get_node_state

    async def get_quorum_info(self, request: pb.GetQuorumInfoPRequest, call: Call) -> pb.GetQuorumInfoPResponse:
        request.options.ClearField("admits")
        response = await self._quorum.get_quorum_info(request, call)
        response.domain = pb.JournalDomain.JOB_MASTER
        return response

    async def remove_quorum_server(self, request: Any, call: Call) -> NoReturn:
        _refuse()

    async def transfer_leadership(self, request: Any, call: Call) -> NoReturn:
        _refuse()

    async def reset_priorities(self, request: Any, call: Call) -> NoReturn:
        _refuse()


def _refuse() -> NoReturn:
    raise FailedPrecondition("The masters also serve jobs, and have a single quorum. Change it with the domain MASTER.")
