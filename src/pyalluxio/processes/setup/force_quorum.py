"""The other masters and the local state that matter for making this host's master the only member of its quorum."""

from __future__ import annotations

import asyncio
import functools
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.client.admin.quorum import QuorumAdministration, QuorumView, address_of, leader_of
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.leader import is_unreachable
from pyalluxio.conf.addresses import journal_addresses, master_rpc_addresses, own_host, own_journal_address
from pyalluxio.journal.quorum import forced_recovery
from pyalluxio.journal.quorum.forced_recovery import Plan
from pyalluxio.journal.quorum.own_name import name_in_quorum
from pyalluxio.journal.quorum.survivors import Answer, Witnesses, ask_journal
from pyalluxio.master.metastore.state_at_rest import StateAtRest
from pyalluxio.wire.auth.tls import Tls

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration


def plan(conf: Configuration) -> Plan:
    """Return the effects of forcing the quorum. Raises as `forced_recovery.plan`."""
    folder = Path(conf.text("alluxio.master.journal.folder"))
    own_address = name_in_quorum(folder, own_journal_address(conf), conf.machine.is_local)
    return forced_recovery.plan(folder, own_address, _state(conf), witnesses(conf))


def force(conf: Configuration, agreed: Plan) -> None:
    """Carry out a confirmed plan. Raises as `forced_recovery.force`."""
    forced_recovery.force(agreed, _state(conf), witnesses(conf))


def rename_only_member(conf: Configuration, address: str) -> None:
    """Give a single, stopped master another journal address. Raises as `forced_recovery.rename_only_member`."""
    forced_recovery.rename_only_member(
        Path(conf.text("alluxio.master.journal.folder")), address, _state(conf, scrubs=True)
    )


def is_only_member(conf: Configuration) -> bool:
    return forced_recovery.is_only_member(Path(conf.text("alluxio.master.journal.folder")))


def move_only_member(conf: Configuration, address: str) -> None:
    """Like `rename_only_member`, but keeps the log."""
    forced_recovery.move_only_member(Path(conf.text("alluxio.master.journal.folder")), address, _state(conf))


def revoked_serials(conf: Configuration) -> set[str]:
    """Return the serial numbers of the certificates that a stopped master knows as revoked."""
    return _state(conf).revoked_serials()


def _state(conf: Configuration, *, scrubs: bool = False) -> StateAtRest:
    return StateAtRest(Path(conf.text("alluxio.master.metastore.dir")), scrubs=scrubs)


def witnesses(conf: Configuration) -> Witnesses:
    """Return every master that the properties know by its journal or by its RPC address."""
    # This master does not run, so its own RPC address is skipped. Another master of this host with the same RPC port is
    # asked by its journal's address.
    own = f"{own_host(conf)}:{conf.integer('alluxio.master.rpc.port')}"
    others = [address for address in master_rpc_addresses(conf) if address.lower() != own.lower()]

    async def ask() -> QuorumView:
        quorum = QuorumAdministration(others, channel_options(conf))
        try:
            return await quorum.view()
        finally:
            await quorum.close()

    return Witnesses(
        tuple(journal_addresses(conf)),
        ask=functools.partial(ask_journal, tls=Tls.of(conf)),
        ask_others=lambda: answers_of(asyncio.run(ask())),
    )


def answers_of(view: QuorumView) -> list[Answer]:
    """Return the answers of the masters at these RPC addresses; one that refuses to answer is alive as well."""
    answers = []
    for answer in view.answers.values():
        # An official master answers only when it leads.
        address = answer.answeredBy or leader_of(answer)
        members = tuple(address_of(row) for row in answer.serverInfo)
        mute = {address_of(row) for row in answer.serverInfo if row.isRecovering}
        answers.append(Answer(address, members, leader_of(answer), has_vote=address not in mute))
    return answers + [Answer(address) for address, error in view.errors.items() if not is_unreachable(error)]
