"""`alluxio journal restore`, and `journal force-quorum` for the cache of `up`: each ends with a running host."""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import click

from pyalluxio.cli import interruptions
from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.confirmation import require_consent
from pyalluxio.cli.forms import printable
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.up import commands, invite, leave, sharing
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.journal.backup import Summary, inspect
from pyalluxio.journal.quorum.forced_recovery import Plan
from pyalluxio.master.backup.backups import taken_ms
from pyalluxio.master.backup.restore import opened
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import starting
from pyalluxio.processes.share.authority_file import AuthorityFile
from pyalluxio.processes.share.settings import MASTER, WORKER
from pyalluxio.processes.up import environment, host_cache, recovery, shared_cluster
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.schemes import scheme_of
from pyalluxio.wire.auth.credentials import id_of, utc

TOKENS_SHOWN_MAX = 50
_REVOKE_AGAIN = "Repeat each `alluxio auth token revoke ID` and `alluxio leave HOST --force`"
_LINES = """\
{done} {survives}
These lines add a host, or bring an old one back with its data; keep them secret:

  ALLUXIO_JOIN_TOKEN={master} alluxio join --master
  ALLUXIO_JOIN_TOKEN={worker} alluxio join
"""


def force_quorum(folder: Path, agree: Callable[[Plan], None]) -> None:
    """Make the master of the cache in a folder the only member, and start it."""
    interruptions.guard()
    with _as_servers(), HostCache.locked(folder, report, may_have_moved=True) as cache:
        cluster_folder.member_of(cache.existing, MASTER)
        plan = recovery.force(cache, agree)
    done = f"{plan.own_address} is now the only member of its quorum."
    if cache.has_moved:
        click.echo(f"{done} This machine has another address now: start it with `{cache.command_to_enroll}`.")
    else:
        _start(folder, done)
    if cache.share is not None:
        click.echo(f"Revocations that only the lost masters had are undone. {_REVOKE_AGAIN} of their last hours.")
        click.echo("Within half a minute, `alluxio status` names any files that only the lost hosts had.")


@click.command(context_settings=HELP_NAMES)
@click.argument("source", metavar="BACKUP")
@click.option(
    "--authority",
    "authority_file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The file of `journal backup --authority`; a master has its own.",
)
@click.option("--cache-size", metavar="SIZE", help="As for `up`.")
@sharing.host_option
@commands.folder_option
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation, although changes may be lost.")
@click.pass_obj
def restore(
    invocation: Invocation,
    source: str,
    authority_file: Path | None,
    cache_size: str | None,
    host: str | None,
    folder: Path | None,
    yes: bool,
) -> None:
    """Start a cache of `up` from a backup.

    A private cache is restored in its own folder, after `alluxio down`. A shared one is restored on an empty host or on
    one of its stopped masters. This host becomes its only master; the command refuses while another one answers. With
    the authority, the old hosts can come back with their data. For an installation by hand, use
    `process start --journal-backup-file`.

    \b
    Examples:
      alluxio journal restore ~/.local/state/pyalluxio/up/backups/alluxio-backup-2026-12-17-1797542361239.gz
      alluxio journal restore s3://lake/backups/alluxio-backup-2026-12-17-1797542361239.gz --authority lake.authority
    """
    interruptions.guard()
    source = source if scheme_of(source) else str(Path(source).absolute())
    saved = None if authority_file is None else AuthorityFile.read(authority_file)
    folder, installation = _folder_for(invocation, folder, saved), invocation.configuration("master")
    with _as_servers():
        checks = installation.with_overrides({} if saved is None else saved.properties)
        with asyncio.run(opened(source, checks)) as file:
            backup = inspect(file, source)
        before = HostCache.at(folder, report)
        is_private = before.cluster is not None and before.share is None
        if is_private:
            recovery.check_private_backup(before, backup, saved)
        else:
            recovery.check_backup(backup, saved)
        with HostCache.locked(folder, report) as cache, _removed_on_failure(cache):
            has_authority = saved is not None or cache.cluster is not None
            if cache.cluster is None:
                recovery.prepare_new_master(cache, sharing.own_address(host), backup, saved)
            elif host is not None and cache.share is not None and host.lower() != cache.share.host:
                raise FailedPrecondition(f"This master is {cache.share.host}: leave out --host, or use another --dir.")
            recovery.require_restorable(cache, saved)
            for_hosts = () if is_private else _consequences_for_hosts(backup, has_authority=has_authority)
            report("\n".join(map(printable, [*_consequences(source), *for_hosts])))
            if not yes:
                require_consent("Restore it?")
            recovery.restore(cache, source, backup)
    try:
        _start(folder, f"The backup is restored, with {backup.file_count:,} files.", cache_size=cache_size)
    finally:
        for advice in backup.missing_keys:
            report(printable(advice))


def _folder_for(invocation: Invocation, named: Path | None, saved: AuthorityFile | None) -> Path:
    if named is not None:
        return named.expanduser().resolve()
    if (cache := invocation.meant().cache) is not None:
        return cache.folder
    if saved is None:
        raise FailedPrecondition(
            "Nothing was changed: this host is not a master of a shared cache. Name its authority with --authority; "
            f"or, if that is lost, a folder such as `--dir {host_cache.standard_folder()}`. An installation by hand is "
            "restored by `alluxio process start masters --journal-backup-file BACKUP`. A private cache is restored "
            "only in its own folder; if that is lost, `alluxio up STORAGE` begins anew with the stored files."
        )
    return host_cache.default_folder()


def _consequences(source: str) -> Iterator[str]:
    """Yield what the user must know before confirming."""
    time_ms = taken_ms(source.rpartition("/")[2])
    yield f"The cache returns to the time of this backup{'' if time_ms is None else f', {utc(time_ms)}'}:"
    yield "  - later files are lost unless their storage has them, and workers delete their blocks."


def _consequences_for_hosts(backup: Summary, *, has_authority: bool) -> Iterator[str]:
    """Yield the further consequences in a shared cache."""
    if not has_authority:
        yield "  - without --authority the old hosts are shut out, and nothing stops the old masters: do that yourself."
    yield f"  - hosts and tokens that were revoked since then are valid again. {_REVOKE_AGAIN} since then."
    tokens = [each for each in backup.tokens if each.expires_ms > time.time() * 1000]
    yield "These tokens will be valid:" if tokens else "The backup has no valid token."
    for each in sorted(tokens, key=lambda token: -token.created_ms)[:TOKENS_SHOWN_MAX]:
        yield f"  {id_of(each.secret_hash)}  {each.user}, until {utc(each.expires_ms)}"
    if len(tokens) > TOKENS_SHOWN_MAX:
        yield f"  and {len(tokens) - TOKENS_SHOWN_MAX} more, which `alluxio auth token list` will show"


@contextlib.contextmanager
def _as_servers() -> Iterator[None]:
    """Provide the environment that `up` gives its servers."""
    of_user = dict(os.environ)
    environment.prepare_for_servers()
    try:
        yield
    finally:
        os.environ.update(of_user)


@contextlib.contextmanager
def _removed_on_failure(cache: HostCache) -> Iterator[None]:
    """Leave no half of a new host, which would have the authority's key."""
    is_new = cache.cluster is None
    if is_new and {each.name for each in cache.folder.iterdir()} - local_cluster.LEFTOVERS:
        raise FailedPrecondition(f"{cache.folder} contains other files: name a new or an empty folder with --dir.")
    try:
        yield
    except BaseException:
        if is_new:
            with starting.without_interruptions():
                leave.remove_folder(cache.folder)
        raise


def _start(folder: Path, done: str, **for_up: Any) -> None:
    """Run `up`, and print the lines for other hosts."""
    try:
        with contextlib.redirect_stdout(io.StringIO()):
            click.get_current_context().invoke(commands.up, folder=folder, **for_up)
    except AlluxioError as error:
        raise FailedPrecondition(
            f"{done} But this host has not started: correct that, and run `alluxio up`. {error}"
        ) from error
    if (cache := HostCache.at(folder, report)).share is None:
        click.echo(f"{done} The cache runs.")
        return
    survives = shared_cluster.what_survives(shared_cluster.masters(cache.existing))
    master, worker = (invite.create(cache, role)[0] for role in (MASTER, WORKER))
    click.echo(_LINES.format(done=done, survives=survives, master=master, worker=worker))
