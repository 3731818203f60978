"""A host of a shared cache that enrolls again with its data, and a copy that must not pass for it.

The cluster knows a host only by its address, which is in its certificate. Disks are cloned, machines get new addresses,
and several machines may see one home folder. No mark on a machine tells these cases apart, since a clone has all marks
of its original, and a new container none. So there is one rule: **a folder acts as its host only on the machine that
has the host's address.** Any other machine may neither start nor remove it, but has to enroll under an address of its
own, with a new key.

That never revokes the former certificate, whose owner may still run. A worker needs a token for it, or a thief could
escape a revocation by moving. A master has the authority anyway. It takes the place of its former self in the quorum,
which it may only do while that one is silent.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from pyalluxio.conf.addresses import split
from pyalluxio.errors import AlluxioError, FailedPrecondition, LoginRefused, TlsRefused, Unavailable
from pyalluxio.processes.local.starting import Report
from pyalluxio.processes.local_cluster import UP_FILE
from pyalluxio.processes.setup import force_quorum, node_certificate
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.setup.secure_files import AUTHORITY, CA_FILE
from pyalluxio.processes.share import host_certificate, settings
from pyalluxio.processes.share.join_token import JoinToken
from pyalluxio.processes.share.settings import CLIENT, MASTER, WORKER
from pyalluxio.processes.up import enrollment, host_cache, recovery, shared_cluster
from pyalluxio.processes.up.host_cache import HostCache

_AS_NEW_HOST = "If this folder is a copy, delete it, and run `alluxio join` to make this machine a new host."


def folder_to_join(role: str, report: Report) -> Path:
    """Return the folder for a `join` that names none: the usual one, unless that may belong to another machine."""
    cache, own = HostCache.at(host_cache.default_folder(), report), host_cache.named_folder()
    if cache.cluster is None or cache.folder == own or _may_continue(cache, role):
        return cache.folder
    report(
        f"{cache.folder} belongs to {cache.share.host if cache.share else cache.machine_name}, so this host uses "
        f"{own}. If that was this machine, `join` with --dir continues in the first folder, with its data."
        + (cache.advice_for_clone if cache.has_moved else "")
    )
    return own


def _may_continue(cache: HostCache, role: str) -> bool:
    share, name = cache.share, socket.gethostname()
    has_address = share is not None and share.role != CLIENT
    if not cache.has_moved and (has_address or cache.machine_name in ("", name)):
        return True
    if share is None or share.role != role:
        return False
    if cache.machine_name == name:
        return True
    # This machine is either the former one with a new name, or another one that sees its folder or a copy.
    if host_cache.is_on_network(cache.folder) or any(cache.folder.parent.glob(f"up-*/{UP_FILE}")):
        return False
    return not (has_address and enrollment.is_present(share.host, cache.existing.workers[0].ports["rpc"]))


def require_original(cache: HostCache) -> None:
    """Raise FailedPrecondition if the leader hears this host's worker, although that does not run here.

    A clone that has kept its name resolves it to itself, and so seems to have the address.
    """

    def runs_here() -> bool:
        return any(process.role == WORKER for process in cache.running())

    if cache.share is None or cache.share.role == CLIENT or runs_here():
        return
    try:
        shared_cluster.masters(cache.existing, 0.0)
        is_heard = cache.call(partial(shared_cluster.stays_heard, host=cache.share.host), host_cache.ANSWER_TIMEOUT_S)
    except AlluxioError:  # hosts have to start without a leader
        return
    if is_heard and not runs_here():
        raise FailedPrecondition(f"Another machine runs as {cache.share.host} already. {_AS_NEW_HOST}")


def is_needed(cache: HostCache, host: str, masters: Sequence[str] = ()) -> bool:
    """Return whether a master or a worker has to enroll again in order to serve at an address.

    masters  the RPC addresses of the quorum, if they are known
    """
    assert cache.share is not None
    if host != cache.share.host or cache.why_shut_out():
        return True
    if cache.share.role == MASTER and masters and host not in _hosts(masters):
        return True
    try:
        shared_cluster.why_no_leader(cache.existing, 0.0)
    except (LoginRefused, TlsRefused):
        return True
    return False


def is_only_master(cache: HostCache) -> bool:
    masters = cache.existing.masters
    return bool(masters) and force_quorum.is_only_member(cache.existing.configuration_of(masters[0]))


def move_only_master(cache: HostCache, host: str) -> None:
    """Stop the only master, and give it an address. Raises FailedPrecondition: the cluster runs elsewhere."""
    cluster, tls = cache.existing, cache.folder / settings.TLS_FOLDER
    master, signer = cluster.masters[0], Authority.read(tls / AUTHORITY)
    if signer is None:
        raise FailedPrecondition(f"{tls / AUTHORITY} has lost the authority's key: restore that folder.")
    _stop(cache)
    with contextlib.suppress(Unavailable):
        asyncio.run(enrollment.find(JoinToken(MASTER, enrollment.pin_in(cache.folder), "", (master.address("rpc"),))))
        raise FailedPrecondition(f"The master {master.host} still runs. {_AS_NEW_HOST}")
    configuration = cluster.configuration_of(master)
    serial = host_certificate.serial_of(MASTER, host, force_quorum.revoked_serials(configuration).__contains__)
    force_quorum.move_only_member(configuration, f"{host}:{master.ports['journal']}")
    certificate = host_certificate.issue(signer, node_certificate.request(tls), MASTER, host, serial)
    _adopt(cache, host, certificate, [f"{host}:{master.ports['rpc']}"])


def enroll_again(cache: HostCache, token: JoinToken, host: str, masters: Sequence[str]) -> None:
    """Stop this host, and prepare it to serve at an address. After a failure or a kill, the call can be repeated.

    masters  the RPC addresses of the quorum

    Raises:   AlluxioError.
    """
    assert cache.share is not None
    cluster, tls, former = cache.existing, cache.folder / settings.TLS_FOLDER, cache.share.host
    is_master, members = cache.share.role == MASTER, _hosts(masters)
    if is_master and host != former and host in members:
        raise FailedPrecondition(f"{host} is a master. If it is lost, first run `alluxio leave {host}` on a master.")
    is_replaced = is_master and host != former and former in members
    if is_replaced:
        _require_replaceable(cache, former)
    _stop(cache)
    ports, key = shared_cluster.ports_of(cluster.members), node_certificate.request(tls)
    reply = asyncio.run(enrollment.enroll(token, tls / CA_FILE, host, ports, key))
    if is_replaced:
        shared_cluster.end_vote(cluster, former)
        masters = [each for each in masters if split(each)[0] != former]
    if is_master and host not in members:
        aside = recovery.put_journal_aside(cache)  # it knows this master as a removed or another one
        cache.report(f"This master gets its journal from the leader. You may then delete {aside}.")
    _adopt(cache, host, reply.certificate, masters)


def _require_replaceable(cache: HostCache, former: str) -> None:
    """Raise FailedPrecondition unless the other masters can do without this one, and no other machine runs it."""
    runs_here = any(process.role == MASTER for process in cache.running())
    ends_s = time.monotonic() + shared_cluster.LEADER_WAIT_S  # until the leader notices that it has stopped
    while True:
        members = shared_cluster.masters(cache.existing)
        if runs_here or not any(each.host == former and each.answers for each in members):
            break
        if time.monotonic() > ends_s:
            raise FailedPrecondition(f"The master {former} still runs. {_AS_NEW_HOST}")
        time.sleep(shared_cluster.POLL_S)
    if 2 * sum(each.answers and each.votes for each in members if each.host != former) <= len(members):
        raise FailedPrecondition(
            f"The other masters have no majority while {former} changes its address: first start or join another one."
        )


def _stop(cache: HostCache) -> None:
    cache.unmount_folders()
    cache.stop()


def _adopt(cache: HostCache, host: str, certificate: str, masters: Sequence[str]) -> None:
    assert cache.share is not None
    node_certificate.install(cache.folder / settings.TLS_FOLDER, certificate)
    settings.write_masters(cache.folder / settings.MASTERS_FILE, masters)
    cache.share.host = host
    cache.existing.write()
    cache.report(f"This host has enrolled again as {host}, with its data.")


def _hosts(addresses: Sequence[str]) -> set[str]:
    return {split(each)[0] for each in addresses}
