"""How a process other than a master verifies the credentials of its callers: it asks the leading master."""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.wire.auth import auth_messages
from pyalluxio.wire.auth.credentials import Credential
from pyalluxio.wire.auth.verifier import Verdict, Verifier, check_interval_s
from pyalluxio.wire.gen import auth_pb2 as pb
from pyalluxio.wire.methods import method


def verifier_of(conf: Configuration) -> Verifier:
    """Return a verifier that logs in to the masters with this process's own credentials at its first question."""
    masters = MasterClient.of(conf, master_rpc_addresses(conf), channel_options(conf))

    async def ask(credentials: Sequence[Credential]) -> list[Verdict]:
        request = pb.VerifyCredentialsRequest(credentials=[pb.Credential(**each._asdict()) for each in credentials])
        reply = await masters.call(method(auth_messages.SERVICE, "VerifyCredentials"), request)
        return [auth_messages.verdict_of(verdict) for verdict in reply.verdicts]

    return Verifier(ask, check_interval_s(conf), on_close=masters.close)
