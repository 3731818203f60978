"""Calls to the masters from commands: how long they wait for a leader, and what they print meanwhile.

Programs wait silently for two minutes, which covers a fail-over. A user needs to know that no master leads, why, and
how long the command will retry.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

import click

from pyalluxio.conf import up_cluster
from pyalluxio.errors import Unavailable

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.admin.quorum import QuorumView
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.client.masters.outage import Outage
    from pyalluxio.conf import Configuration

Result = TypeVar("Result")
Look = Callable[[], Awaitable["QuorumView"]]

RETRY_DURATION = "alluxio.user.rpc.retry.max.duration"
PRINTS_AFTER_S = 3.0
# A report shows the current state; a change is worth waiting for a restarting master.
REPORT_GIVES_UP_AFTER_S = 4.0
CHANGE_GIVES_UP_AFTER_S = 30.0
CHECK_INTERVAL_S = 0.1
# An interrupted command deletes its partial file, and this call may have to wait for the under storage.
CLEANS_UP_WITHIN_S = 5.0
# How long to wait if no master can be reached: less than a client's two minutes, since a user waits.
UNREACHABLE_MAX_MS = 5_000


def gives_up_after_s(configuration: Configuration) -> float:
    """Return how long a command on files waits for a leader; a value set by the user takes precedence."""
    if configuration.is_set_by_user(RETRY_DURATION):
        return configuration.duration_ms(RETRY_DURATION) / 1000
    return CHANGE_GIVES_UP_AFTER_S


class NoMasterServes(Unavailable):
    """No master has served for as long as the command waits; the text says why."""


async def patiently(
    work: Coroutine[Any, Any, Result], outage: Outage, look: Look, *, gives_up_after_s: float, prints_wait: bool
) -> Result:
    """Return the result of `work`; give up if no master leads for too long.

    look   asks all masters who leads
    prints_wait  print once in an outage, after some seconds, that the command waits, why, and until when

    Raises:   NoMasterServes: no master has served for `gives_up_after_s`. Also the errors of `work`.
    """
    task = asyncio.ensure_future(work)
    is_printed = False
    # Without a master there is nothing to clean up.
    pause_s = CHECK_INTERVAL_S
    try:
        while not (await asyncio.wait({task}, timeout=CHECK_INTERVAL_S))[0]:
            waited_s = outage.waited_s()
            if waited_s >= gives_up_after_s:
                view = await look()
                # A newly elected leader is about to serve: it gets the same time again.
                if view.of_leader is None or waited_s >= 2 * gives_up_after_s:
                    raise NoMasterServes(_why(view))
            elif prints_wait and not is_printed and waited_s >= PRINTS_AFTER_S:
                view = await look()
                # If no master answers at all, the command soon ends by itself.
                if view.answers and view.of_leader is None and not task.done():
                    is_printed = True
                    ends_at = time.strftime("%H:%M:%S", time.localtime(time.time() + gives_up_after_s - waited_s))
                    why = _why(view).removesuffix(".")
                    click.echo(f"{why}; retrying until {ends_at} (Ctrl-C stops).", err=True)
            elif not waited_s:
                is_printed = False
        return task.result()
    except asyncio.CancelledError:
        pause_s = CLEANS_UP_WITHIN_S
        raise
    finally:
        # More than once: an `asyncio.wait_for` that has its result in the same moment swallows a cancellation.
        while not task.done():
            task.cancel()
            await asyncio.wait({task}, timeout=pause_s)
        if not task.cancelled():
            task.exception()


def _why(view: QuorumView) -> str:
    from pyalluxio.client.admin.quorum import why_no_master_serves

    why = why_no_master_serves(view)
    if view.of_leader is not None:
        return why
    return f"No master leads: {why.removeprefix('No leader: ').removeprefix('No leading master was found. ')}"


async def reported(client: MasterClient, configuration: Configuration, work: Coroutine[Any, Any, Result]) -> Result:
    """Return the result of `work` on `client`, for a command that reports; disconnects.

    Raises:   NoMasterServes. Also the errors of `work`.
    """
    look = masters_at(client.finder.addresses, configuration)
    try:
        return await patiently(work, client.outage, look, gives_up_after_s=REPORT_GIVES_UP_AFTER_S, prints_wait=False)
    finally:
        await client.close()


def masters_at(addresses: Sequence[str], configuration: Configuration, problems_for: str | None = None) -> Look:
    """Return the question to all masters at these RPC addresses; see `QuorumAdministration.view`."""

    async def look() -> QuorumView:
        # Imported here, since it is only needed without a leader.
        from pyalluxio.client.admin.quorum import QuorumAdministration
        from pyalluxio.client.masters.connection import channel_options

        quorum = QuorumAdministration(addresses, channel_options(up_cluster.for_masters(configuration, addresses)))
        try:
            return await quorum.view(problems_for)
        finally:
            await quorum.close()

    return look


async def problems_at(addresses: Sequence[str], configuration: Configuration) -> list[dict[str, str]] | None:
    """Return the problems that the masters at these RPC addresses report, as plain data; None if they are unknown."""
    from pyalluxio.client.admin import problems
    from pyalluxio.client.admin.quorum import CALLER

    reported = problems.reported(await masters_at(addresses, configuration, CALLER)())
    return None if reported is None else [problem._asdict() for problem in reported]


def ask(invocation: Invocation, question: Callable[[MasterClient], Coroutine[Any, Any, Result]]) -> Result:
    """Return the answer of the leading master to `question`.

    Raises:   Unavailable: no master leads; the text says why. Also the errors of `question`.
    """

    async def main() -> Result:
        client = master_client(invocation)
        return await reported(client, invocation.configuration(), question(client))

    return asyncio.run(main())


def master_client(invocation: Invocation, addresses: Sequence[str] | None = None) -> MasterClient:
    """Return a client of the cluster's masters, or of those at `addresses`, for an interactive command."""
    # Imported here: `info version` and `--help` need none of it.
    from pyalluxio.client.masters.connection import channel_options
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.conf.addresses import master_rpc_addresses

    configuration = invocation.configuration()
    addresses = addresses or master_rpc_addresses(configuration)
    options = channel_options(up_cluster.for_masters(configuration, addresses))
    return MasterClient.of(configuration, addresses, options, unreachable_max_ms=UNREACHABLE_MAX_MS)
