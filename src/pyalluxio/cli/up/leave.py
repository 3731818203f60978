"""`alluxio leave`: takes a host out of a shared cache. Its data goes first, then its vote, and last its certificate."""

from __future__ import annotations

import contextlib
import shutil
import time
from functools import partial
from pathlib import Path

import click

from pyalluxio.cli import interruptions
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.up import commands, invite
from pyalluxio.client.admin.workers import SILENT_S
from pyalluxio.errors import AlluxioError, FailedPrecondition, NotFound
from pyalluxio.fuse.kernel import mount_point
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import starting
from pyalluxio.processes.local.local_process import START_TIMEOUT_S
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.settings import CLIENT
from pyalluxio.processes.up import host_cache, reenrollment, shared_cluster, systemd
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.shared_cluster import RUNNING_WITHIN_S

DRAIN_WAIT_S = 300.0
SETTLE_S = 3.0  # until a leader without a majority has stepped down


@click.command(context_settings=HELP_NAMES)
@click.argument("host", required=False)
@click.option(
    "--wait",
    "wait_s",
    type=click.FloatRange(0, 86400),
    default=DRAIN_WAIT_S,
    help="Seconds to wait for data that only this host has (300).",
)
@click.option("-f", "--force", is_flag=True, help="Also if data is lost, or the cluster cannot be reached.")
@commands.folder_option
def leave(host: str | None, wait_s: float, force: bool, folder: Path | None) -> None:
    """Remove this host from its shared cache, and delete its folder.

    It first moves the data that only this host has, and refuses if the other masters would have no majority. On a
    master, HOST removes another host that is lost, and revokes its certificate.

    \b
    Examples:
      alluxio leave
      alluxio leave 10.0.0.7
    """
    interruptions.guard()
    folder = folder.expanduser().resolve() if folder else host_cache.default_folder()
    if (share := HostCache.at(folder, report).share) is None:
        raise FailedPrecondition(f"{folder} is not part of a shared cache; `alluxio down` stops a private one.")
    with HostCache.locked(folder, report) as cache:
        reenrollment.require_original(cache)
        if host is not None and host.lower() != share.host:
            warn_if_given("--wait", because="the data of a lost host cannot be moved")
            _remove_other(cache, host.lower(), force=force)
            return
        if share.role == CLIENT:
            warn_if_given("--wait", because="a client has no data to move")
            cache.unmount_folders(force=force)
        else:
            _depart(cache, share.host, wait_s, force=force)
        _forget(cache)
    click.echo(f"This host has left, and {folder} is deleted.")


def _depart(cache: HostCache, host: str, wait_s: float, *, force: bool) -> None:
    try:
        members = shared_cluster.masters(cache.existing)
    except AlluxioError as error:
        if not force:
            raise FailedPrecondition(f"{error} With --force, this host's data is deleted anyway.") from None
        cache.unmount_folders(force=True)
        report(f"Warning: The cluster was not informed. If it still exists, run `alluxio leave {host}` on a master.")
        return
    shared_cluster.without(members, host)
    cache.unmount_folders(force=force)
    try:
        if sum(process.role == "worker" for process in cache.running()) < len(cache.existing.workers):
            which = "A worker" if cache.existing.is_group else "The worker"
            raise FailedPrecondition(f"{which} does not run, and may have the only copy of a file: run `alluxio up`.")
        cache.drain(wait_s)
    except AlluxioError as error:
        if not force:
            raise FailedPrecondition(f"{error} With --force, that data is lost.") from None
    with starting.without_interruptions():
        try:
            _end_vote(cache, host)
        except AlluxioError:
            cache.call(partial(shared_cluster.ask, name="DrainHost", host=host, is_cancelled=True))
            raise
        cache.stop()
        cache.call(partial(shared_cluster.ask, name="RevokeHost", host=host))


def _end_vote(cache: HostCache, host: str) -> None:
    if rest := shared_cluster.end_vote(cache.existing, host):
        report(shared_cluster.what_survives(rest))


def _remove_other(cache: HostCache, host: str, *, force: bool) -> None:
    invite.require_master(cache)
    members = shared_cluster.masters(cache.existing)
    workers = cache.call(partial(shared_cluster.workers_at, host=host))
    signs = [each.answers for each in members if each.host == host]
    signs += [each.silent_s < RUNNING_WITHIN_S for each in workers]
    if not force and not signs:
        raise NotFound(
            f"No host is called {host}: `alluxio status` names them. --force revokes its certificate anyway."
        )
    if not force and any(signs):
        raise FailedPrecondition(settings.STILL_RUNS.format(host=host))
    if not force:
        cache.call(partial(shared_cluster.ask, name="DrainHost", host=host, only_checks=True))
    _end_vote(cache, host)
    if workers:
        cache.call(partial(shared_cluster.ask, name="DrainHost", host=host))
    cache.call(partial(shared_cluster.ask, name="RevokeHost", host=host))
    click.echo(f"{host} is removed, and its certificate revoked." + " Files that only it had are lost." * force)


def undo_join(cache: HostCache) -> None:
    """Take back a `join` that has failed. If that fails, too, the host stays: the quorum may need it."""
    assert cache.share is not None
    host = cache.share.host
    try:
        cache.unmount_folders(force=True)
        if cache.existing.workers and (cache.folder / "worker1").exists():
            # Whether a process has entered the cluster is only certain once it has started.
            for process in cache.running():
                with contextlib.suppress(AlluxioError):
                    starting.start(process, [], [], START_TIMEOUT_S)
            known = cache.call(partial(shared_cluster.workers_at, host=host))
            runs = any(process.role == "worker" for process in cache.running())
            if any(each.silent_s < (SILENT_S if runs else RUNNING_WITHIN_S) for each in known):
                cache.drain(DRAIN_WAIT_S)
        if cache.existing.masters and (cache.folder / "master1").exists():
            _undo_vote(cache, host)
    except AlluxioError as error:
        report(f"Warning: This host has partly joined: repeat the command, or run `alluxio leave`. {error}")
        return
    cache.stop()
    logs = Path(host_cache.state_folder(), "failed-join")
    for each in cache.folder.glob("*/logs"):
        with contextlib.suppress(OSError):
            shutil.copytree(each, logs, dirs_exist_ok=True)
    _forget(cache)
    report(f"This host has not joined. Any logs are in {logs}.")


def _undo_vote(cache: HostCache, host: str) -> None:
    """Keep a new master out of the quorum. One that is catching up may get its vote at any moment."""
    if any(each.host == host and each.votes for each in shared_cluster.masters(cache.existing)):
        _end_vote(cache, host)
        return
    cache.stop(("master",))
    time.sleep(SETTLE_S)
    if shared_cluster.why_no_leader(cache.existing):  # it has become one of two masters
        starting.start(cache.existing.process_of(cache.existing.masters[0]), [], [], START_TIMEOUT_S)
    if any(each.host == host and each.votes for each in shared_cluster.masters(cache.existing)):
        _end_vote(cache, host)


def _forget(cache: HostCache) -> None:
    cache.stop()
    cache.withdraw()
    for folder in cache.folders:
        mount_point.release(folder)
    remove_folder(cache.folder)
    systemd.remove(cache.folder)


def remove_folder(folder: Path) -> None:
    local_cluster.remove_contents(folder, whole=False)
    with contextlib.suppress(OSError):  # it may be the mount point of a disk
        folder.rmdir()
