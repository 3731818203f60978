"""`alluxio invite`: the tokens with which hosts join a shared cache."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.auth import duration_ms
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.forms import printable
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import FailedPrecondition
from pyalluxio.path import parse_own
from pyalluxio.processes.share.join_token import JoinToken, stored_hash
from pyalluxio.processes.share.settings import CLIENT, MASTER, ROLES
from pyalluxio.processes.up import enrollment, host_cache, shared_cluster
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.wire.auth.credentials import TOKEN_BYTES, TOKEN_PREFIX, utc

if TYPE_CHECKING:
    pass

DAY_MS = 86_400_000
CLIENT_DAYS = 90


@click.command(context_settings=HELP_NAMES)
@click.argument("role", type=click.Choice(ROLES))
@click.argument("name", required=False)
@click.option("--path", "paths", multiple=True, help="A folder that the client may use.  [default: today's storages]")
@click.option("--writable", is_flag=True, help="The client may also write and delete there.")
@click.option(
    "--expires",
    "lifetime_ms",
    metavar="TIME",
    callback=duration_ms,
    help=f"Such as 12h.  [default: 1d; for a client {CLIENT_DAYS}d]",
)
@click.option("--dir", "folder", type=click.Path(path_type=Path), help="The cache's folder, as for `up`.")
def invite(
    role: str, name: str | None, paths: Sequence[str], writable: bool, lifetime_ms: int | None, folder: Path | None
) -> None:
    """Create a token for `alluxio join`; on a master of a shared cache.

    Masters and workers reach all files, and stay when their token ends. A client is a colleague with a NAME, whose
    access ends with the token. `auth token list` shows the tokens, and `auth token revoke` ends one.

    \b
    Examples:
      alluxio invite worker --expires 7d
      alluxio invite client ann --path /lake/images --writable
    """
    if (role == CLIENT) != bool(name) or (role != CLIENT and (paths or writable)):
        raise click.UsageError("A client needs a NAME, and only a client has a NAME, --path and --writable.")
    cache = HostCache.at(folder.expanduser().resolve() if folder else host_cache.default_folder(), report)
    require_master(cache)
    shared_cluster.masters(cache.existing)
    if role == CLIENT:
        cache.call(cache.read_storages)
        tops = [*map(parse_own, paths)] or list(cache.storages)
        lifetime_ms = CLIENT_DAYS * DAY_MS if lifetime_ms is None else lifetime_ms
        token, facts = create(cache, role, lifetime_ms, user=name, paths=tops, is_read_only=not writable)
        rights = f"{name} may {'read, write and delete' if writable else 'read'} everything in {', '.join(tops)}"
    else:
        token, facts = create(cache, role, DAY_MS if lifetime_ms is None else lifetime_ms)
        rights = f"Any number of hosts may join as {role}s"
    report(printable(f"{rights} with this token ({facts}):"))
    click.echo(token)


def require_master(cache: HostCache) -> None:
    if cache.share is None:
        raise FailedPrecondition(f"{cache.folder} has no shared cache: start one with `alluxio up STORAGE --share`.")
    if cache.share.role != MASTER:
        raise FailedPrecondition(f"This host is a {cache.share.role} of the shared cache: run this on a master.")


def create(cache: HostCache, role: str, lifetime_ms: int = DAY_MS, **of_client: object) -> tuple[str, str]:
    """Return a new token, and a clause with its id and expiry."""
    secret = TOKEN_PREFIX + secrets.token_urlsafe(TOKEN_BYTES)
    fields = {"role": role, "secret_hash": stored_hash(role, secret), "lifetime_ms": min(lifetime_ms, 1 << 62)}
    reply = cache.call(lambda fs: shared_cluster.ask(fs, "Invite", **fields, **of_client))
    token = JoinToken(role, enrollment.pin_in(cache.folder), secret, tuple(reply.masters))
    return token.text(), f"id {reply.id}, until {utc(reply.expires_ms)}"
