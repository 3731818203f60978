"""`alluxio up --share`, and what differs for `up` on a host of a shared cache.

A cache is always started as a private one first. It is then stopped, gets an authority and its public address, and is
started again. So new and old caches take the same path, and no port is ever open without secure mode.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pyalluxio import conf
from pyalluxio import path as paths
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.up import invite
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument, LoginRefused
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.folder_claim import UsedElsewhere
from pyalluxio.processes.local_cluster import TLS_PREFIX
from pyalluxio.processes.share import settings
from pyalluxio.processes.share.join_token import JoinToken
from pyalluxio.processes.share.settings import ALL_ADDRESSES, CLIENT, MASTER, WORKER, Share
from pyalluxio.processes.up import host_cache, shared_cluster, systemd
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.shared_cluster import Leaderless
from pyalluxio.ufs import registry
from pyalluxio.wire.key_folders import BOOKKEEPING
from pyalluxio.wire.server import own_user

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

OWN_TOKEN_MS = 600_000
DOWN_WAIT_S = 3.0  # for an election, or for uploads that are about to end
# The arguments of `up` that concern only this host.
_OF_THE_HOST = ("mount_at", "mount_options", "fallback", "cache_size", "workers", "port", "folder")
_LINES = """
The cache is shared. Run one of these lines on each further host, and keep them secret:

  ALLUXIO_JOIN_TOKEN={master[0]} alluxio join --master
  ALLUXIO_JOIN_TOKEN={worker[0]} alluxio join

master    reads and writes all storages, and administers the cache ({master[1]})
worker    reads and writes all storages ({worker[1]})
client    `alluxio invite client NAME` lets a colleague read; --path narrows that, --writable allows changes
others    have no access, and the cache opens no folder of your local disks
ports     {ports} must be open between the hosts

{survives}"""

host_option = click.option(
    "--host", metavar="ADDRESS", help="The name or address at which other hosts reach this one.  [default: its address]"
)
systemd_option = click.option("--systemd", "has_unit", is_flag=True, help="Also start the cache when the host boots.")


def with_sharing(up: Callable[..., None]) -> Callable[..., None]:
    """Give `up` the options for sharing."""

    @click.option("--share", is_flag=True, help="Let other hosts join, and print the lines for them.")
    @host_option
    @click.option("--share-keys", is_flag=True, help="Let masters and workers have the keys given with --option.")
    @systemd_option
    @click.pass_obj
    @functools.wraps(up)
    def command(
        invocation: Invocation, /, share: bool, host: str | None, share_keys: bool, has_unit: bool, **given: Any
    ) -> None:
        named, of_user = given.pop("folder"), dict(os.environ)
        folder = named.expanduser().resolve() if named else host_cache.default_folder()
        start = functools.partial(_up, functools.partial(up, invocation), host=host, share=share, share_keys=share_keys)
        try:
            start(folder, dict(given))
        except UsedElsewhere:
            if named:
                raise
            os.environ.update(of_user)
            start(folder := host_cache.named_folder(), given)  # hosts with one home folder have begun at the same time
        if has_unit:
            systemd.install(folder, report)

    return command


def _up(
    up: Callable[..., None], folder: Path, given: dict[str, Any], *, host: str | None, share: bool, share_keys: bool
) -> None:
    """Run the plain `up` with its arguments, and do what sharing needs before and after it."""
    cache, of_user = HostCache.at(folder, report), dict(os.environ)
    if (share or cache.share is not None) and (given["demo"] or given["url"]):
        _refuse_folder("The sample of --demo" if given["demo"] else given["url"])
    is_enrolled = False
    if cache.share is not None:
        is_enrolled = _prepare_shared(cache, given, host, share=share, share_keys=share_keys)
    elif share:
        address = own_address(host)
        with contextlib.redirect_stdout(io.StringIO()):
            up(**given, folder=folder)
        os.environ.update(of_user)  # which `up` has changed for its servers
        with HostCache.locked(folder, report) as cache:
            if cache.share is None:
                _make_shared(cache, address, share_keys=share_keys)
        given |= dict.fromkeys(("url", "mount_at", *_storage_options(given))) | {
            "mount_options": (),
            "properties": (),
        }
    elif host or share_keys:
        raise click.UsageError("--host and --share-keys need --share.")
    try:
        up(**given, folder=folder)
    except Leaderless as error:
        text = f"This host is up, and waits for a majority of the masters: run `alluxio up` on them. {error}"
        is_asked = share or given["url"] or given["mount_at"] or given["write_type"]
        if is_asked or any(not mount_table.at(each) for each in cache.folders):
            raise Leaderless(f"{text} Then repeat this command, which has not added or mounted anything.") from None
        click.echo(text)
    except LoginRefused as error:
        if cache.share is None or cache.share.role == CLIENT:
            raise
        raise LoginRefused(f"{error} `{cache.command_to_enroll}` enrolls this host again with its data.") from None
    else:
        if is_enrolled:
            click.echo(shared_cluster.what_survives(shared_cluster.until_voting(HostCache.at(folder, report).existing)))
    if share:
        _print_lines(HostCache.at(folder, report))


def _storage_options(given: dict[str, Any]) -> list[str]:
    """Return the names of the given arguments that would change a storage."""
    named = [name for name, value in given.items() if value not in (None, ()) and name not in (*_OF_THE_HOST, "url")]
    return [name for name in named if name != "demo" or given[name]]


def _prepare_shared(
    cache: HostCache, given: dict[str, Any], host: str | None, *, share: bool, share_keys: bool
) -> bool:
    """Check a host that is shared already, and the arguments; return whether it has enrolled again."""
    from pyalluxio.processes.up import reenrollment  # late: its libraries slow every start

    assert cache.share is not None
    is_enrolled = False
    if host is not None and cache.share.role == MASTER:
        with HostCache.locked(cache.folder, report, may_have_moved=True) as locked:
            if is_enrolled := reenrollment.is_needed(locked, address := own_address(host)):
                enroll_again(locked, address)
    elif host is not None and host.lower() != cache.share.host:
        raise FailedPrecondition(
            f"This {cache.share.role} has joined as {cache.share.host}, and needs a token for another address: run "
            f"`{cache.command_to_enroll} --host {host}`, which keeps its data."
        )
    if not is_enrolled:
        if why := cache.why_foreign() or cache.why_shut_out():
            raise FailedPrecondition(why)
        reenrollment.require_original(cache)
    if share or share_keys or given["url"] or _storage_options(given):
        invite.require_master(cache)
    if share_keys:
        with HostCache.locked(cache.folder, report) as locked:
            assert locked.share is not None
            locked.share.shares_keys = True
            locked.existing.write()
    return is_enrolled


def enroll_again(cache: HostCache, host: str) -> None:
    """Give a master an address. It needs no token, since it can make one."""
    from pyalluxio.processes.share import host_certificate
    from pyalluxio.processes.up import reenrollment

    if reenrollment.is_only_master(cache):
        reenrollment.move_only_master(cache, host)
        report(f"Other hosts find it after `alluxio join --via {host}`, with a valid token of their role.")
        return
    host_certificate.renew_own(cache.folder / settings.TLS_FOLDER)
    try:
        shared_cluster.masters(cache.existing)
    except Leaderless as error:
        raise Leaderless(
            f"A majority of the masters has to admit the new address. {error} If they have new addresses, too, first "
            "run `alluxio journal force-quorum` here."
        ) from None
    except LoginRefused as error:
        raise LoginRefused(f"{error} `alluxio join --master` enrolls this host again with its data.") from None
    token = JoinToken.parse(invite.create(cache, MASTER, OWN_TOKEN_MS)[0])
    reenrollment.enroll_again(cache, token, host, token.masters)


def own_address(given: str | None, default: str = "") -> str:
    """Return the address of this host for the others. Raises InvalidArgument, FailedPrecondition."""
    from pyalluxio.processes.share.host_certificate import check_host

    require_own_user()
    machine = conf.Machine()
    host = (
        given or default or (machine.host_name if machine.ip_address.startswith("127.") else machine.ip_address)
    ).lower()
    check_host(host)
    if not machine.is_local(host):
        raise InvalidArgument(f"{host} is not this host: give one of its names or addresses with --host.")
    return host


def require_own_user() -> None:
    if not own_user.is_available():
        raise FailedPrecondition(
            "This kernel does not say who opens a connection, so every user of this host would get your rights in a "
            "shared cache. Set up a cluster with `init secure` instead."
        )


def _refuse_folder(uri: str) -> None:
    """Also one on a network file system: a symbolic link in it could lead to any file of this host."""
    if registry.is_folder(uri):
        raise FailedPrecondition(
            f"{uri} is a folder, and a shared cache never opens local files. Share only buckets and HDFS; "
            "`alluxio fs unmount` removes a storage."
        )


def _make_shared(cache: HostCache, host: str, *, share_keys: bool) -> None:
    """Stop a running private cache, and make it the first master. It stays private until the last step."""
    from pyalluxio.processes.setup import force_quorum, node_certificate
    from pyalluxio.processes.setup.authority import Authority
    from pyalluxio.processes.setup.secure_files import AUTHORITY
    from pyalluxio.processes.share import host_certificate

    cluster, master = cache.existing, cache.existing.masters[0]
    for key in cache.properties:
        if key.startswith((TLS_PREFIX, "alluxio.master.mount.table.root.ufs")):
            raise FailedPrecondition(f"A cache with its own {key} cannot be shared: start another one with --dir.")
    for each in cache.storages.values():
        _refuse_folder(each.uri)
    for port in shared_cluster.ports_of([master])[1:]:
        if not proc.is_free(ALL_ADDRESSES, port):
            raise FailedPrecondition(f"Sharing needs port {port}, which {proc.holder_of(port)} has: stop that process.")
    owner = cache.call(functools.partial(_checked_owner, share_keys=share_keys))
    cache.unmount_folders()
    report("Restarting the cache in secure mode ...")
    cache.stop(("proxy",))
    cache.call(_drop_uploads)
    cache.stop()

    signer, tls = Authority.new(), cache.folder / settings.TLS_FOLDER
    signer.save(tls / AUTHORITY)
    node_certificate.trust(tls, signer.pem)
    serial = host_certificate.serial_of(MASTER, host, lambda serial: False)
    node_certificate.install(tls, host_certificate.issue(signer, node_certificate.request(tls), MASTER, host, serial))
    settings.write_masters(cache.folder / settings.MASTERS_FILE, [f"{host}:{master.ports['rpc']}"])
    force_quorum.rename_only_member(cluster.configuration_of(master), f"{host}:{master.ports['journal']}")
    cluster.share = Share(MASTER, host, owner, share_keys)
    cluster.write()


async def _checked_owner(fs: AsyncFileSystem, *, share_keys: bool) -> str:
    """Return the cache's superuser. Raises FailedPrecondition: sharing would copy credentials."""
    if not share_keys:
        for point in (await fs.mount_table(check_ufs=False)).values():
            shared_cluster.refuse_keys(point.ufs_uri, point.properties)
    return (await fs.get_status(paths.ROOT)).owner


async def _drop_uploads(fs: AsyncFileSystem) -> None:
    """Abort unfinished multipart uploads, and unmount their storage, which is a local folder."""
    for each in await fs.list_status(f"/{BOOKKEEPING}"):
        await fs.delete(each.path, recursive=True, unchecked=True)
    await fs.unmount(f"/{BOOKKEEPING}")


def _print_lines(cache: HostCache) -> None:
    click.echo(
        _LINES.format(
            master=invite.create(cache, MASTER),
            worker=invite.create(cache, WORKER),
            ports=shared_cluster.shown_ports(cache.existing),
            survives=shared_cluster.what_survives(shared_cluster.masters(cache.existing)),
        )
    )


def go_down(cache: HostCache, wait_s: float, again: str, *, force: bool) -> None:
    """Stop one host of a shared cache. Other hosts may keep writing, so it waits only for its own workers' files."""
    notes = []
    if cache.has_moved:  # the leader would drain the machine that has the address
        notes.append(cache.why_foreign())
    elif any(process.role == WORKER for process in cache.running()):
        try:
            members = shared_cluster.masters(cache.existing, DOWN_WAIT_S)
            others = [each for each in members if each.answers and each.host != cache.existing.workers[0].host]
            if 2 * len(others) <= len(members):
                notes.append("Until then the masters have no majority, and the other hosts cannot use the cache.")
            # The leader may be about to step down, since hosts are often stopped together.
            if cache.call(functools.partial(cache.unstored_count, wait_s=min(wait_s, DOWN_WAIT_S)), 3 * DOWN_WAIT_S):
                cache.drain(wait_s)
        except AlluxioError as error:
            if isinstance(error, FailedPrecondition) and not force:
                raise FailedPrecondition(f"{error} With --force it stops anyway.") from None
            notes.append(f"Keep {cache.folder}: it may have files that are not stored yet.")
    cache.go_down()
    click.echo(" ".join([f"Stopped this host of the shared cache. `{again}` starts it with its content.", *notes]))
