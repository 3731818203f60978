"""`alluxio join`: checks this host, prepares the folder of `up` for it, and then runs `up`.

The checks change nothing in the cluster, and the folder counts as joined only after them. If the start then fails, the
host leaves again. After a kill, the same command continues.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import shutil
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import click

from pyalluxio import conf
from pyalluxio.cli import interruptions
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.fs.support import bytes_of
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.up import commands, leave, sharing
from pyalluxio.client.admin.workers import IN_SERVICE, WorkerAdministration
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.conf import text_file
from pyalluxio.conf.addresses import split
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import folder_claim, starting, worker_shares
from pyalluxio.processes.local_cluster import LocalCluster
from pyalluxio.processes.setup import node_certificate
from pyalluxio.processes.setup.secure_files import AUTHORITY, CA_FILE, CA_KEY_FILE, write_file
from pyalluxio.processes.share import host_certificate, join_token, settings
from pyalluxio.processes.share.join_token import JoinToken
from pyalluxio.processes.share.settings import CLIENT, MASTER, WORKER, Share
from pyalluxio.processes.up import (
    enrollment,
    environment,
    fitting,
    host_cache,
    reenrollment,
    shared_cluster,
    systemd,
)
from pyalluxio.processes.up import storage as storages
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.storage import Storage
from pyalluxio.wire.gen.join_pb2 import ClusterDescription, HostCertificate

VARIABLE = "ALLUXIO_JOIN_TOKEN"
TOKEN_FILE_BYTES_MAX = 16_384
HEARD_WITHIN_S = 5


class _Sizing(NamedTuple):
    """The options from which a new host's workers follow."""

    cache_size: str | None
    workers: fitting.Workers


@click.command(context_settings=HELP_NAMES)
@click.argument("source", metavar="[FILE]", required=False)
@click.option("--master", "is_master", is_flag=True, help="Also run a master; it needs a master's token.")
@click.option("--mount", "mount_at", metavar="DIR", help="Also show the storage, or all of several, in this folder.")
@click.option("-o", "mount_options", multiple=True, metavar="OPTIONS", help="For the folder of --mount.")
@click.option("--cache-size", metavar="SIZE", help="Such as 20GB.  [default: half of the free disk space]")
@commands.workers_option
@click.option("--port", type=click.IntRange(1, 65535), help="Of this host's S3 endpoint, as for `up`.")
@sharing.host_option
@click.option("--via", metavar="HOST", help="A running master, if those in the token are gone.")
@sharing.systemd_option
@commands.folder_option
@click.pass_obj
def join(
    invocation: Invocation,
    /,
    source: str | None,
    is_master: bool,
    host: str | None,
    via: str | None,
    has_unit: bool,
    folder: Path | None,
    **for_up: Any,
) -> None:
    """Add this host to a cache that `up --share` has started.

    The token is in FILE (- for standard input) or in ALLUXIO_JOIN_TOKEN; otherwise the command asks for it. It decides
    whether this host becomes a master, a worker or only a client. Masters and workers use the storage's credentials of
    this shell. Afterwards, `down` and `up` stop and start this host, and `leave` removes it. On a host that has
    got a new address, or whose certificate has ended, `join` enrolls it again with its data.

    \b
    Examples:
      ALLUXIO_JOIN_TOKEN=alxj_master_... alluxio join --master
      alluxio join ~/worker.token --mount ~/lake --systemd
    """
    context, token = click.get_current_context(), read_token(source)
    interruptions.guard()
    context.meta[commands.IS_JOINING] = True
    if is_master != (token.role == MASTER):
        advice = (
            "leave out --master, or run `alluxio invite master`"
            if is_master
            else "add --master, or run `alluxio invite worker`"
        )
        raise InvalidArgument(f"This is a {token.role}'s token: {advice} on a master.")
    if via is not None:
        token = replace(token, masters=(via if ":" in via else f"{via}:{split(token.masters[0])[1]}",))
    folder, of_user = _claim(context, folder, token.role), dict(os.environ)
    environment.prepare_for_servers()
    with HostCache.locked(folder, report, may_have_moved=True) as cache:
        is_new = cache.cluster is None
        if is_new:
            _enter(cache, invocation, token, host, _Sizing(for_up["cache_size"], for_up["workers"]))
            for_up["workers"] = None
        else:
            _resume(cache, token, host)
    os.environ.update(of_user)
    try:
        with contextlib.redirect_stdout(io.StringIO()) as summary:
            context.invoke(commands.up, folder=folder, **for_up)
        members = shared_cluster.until_voting(HostCache.at(folder, report).existing)
    except BaseException:
        if is_new:
            with starting.without_interruptions(), HostCache.locked(folder, report) as cache:
                leave.undo_join(cache)
        raise
    click.echo(f"{summary.getvalue()}\nThis host has joined as a {token.role}. {shared_cluster.what_survives(members)}")
    if has_unit:
        systemd.install(folder, report)


def read_token(source: str | None) -> JoinToken:
    """Return the token of the command. Raises InvalidArgument, which never shows what was given."""
    text = os.environ.get(VARIABLE, "") if source is None else source
    if source is None and not text and sys.stdin.isatty():
        text = click.prompt("Token", hide_input=True, err=True)
    if not text.strip():
        raise InvalidArgument(f"Set {VARIABLE} to the token that `up --share` or `invite` has printed, or name a file.")
    if source is not None and source.lstrip().startswith(join_token.PREFIX):
        report(f"Warning: Other users of this host can see a token in an argument. Next time, put it in {VARIABLE}.")
    if not text.lstrip().startswith(join_token.PREFIX):
        try:
            with contextlib.nullcontext(sys.stdin.buffer) if text == "-" else Path(text).open("rb") as file:
                text = text_file.decode(file.read(TOKEN_FILE_BYTES_MAX), "The token's file").content
        except OSError as error:
            raise InvalidArgument(
                f"The token does not begin with {join_token.PREFIX}, nor is it a file with one ({error.strerror})."
            ) from None
    return JoinToken.parse(text)


def _claim(context: click.Context, named: Path | None, role: str) -> Path:
    """Return this host's folder, which no other machine can take until the command ends."""
    folder = named.expanduser().resolve() if named else reenrollment.folder_to_join(role, report)
    try:
        context.with_resource(host_cache.claimed(folder))
    except folder_claim.UsedElsewhere:
        if named:
            raise
        folder = host_cache.named_folder()  # several hosts with one home folder have begun at the same time
        context.with_resource(host_cache.claimed(folder))
    return folder


def _resume(cache: HostCache, token: JoinToken, host: str | None) -> None:
    """Accept a folder that has joined before in this role. A client gets its new token, others enroll if need be."""
    if cache.share is None or cache.share.role != token.role or enrollment.pin_in(cache.folder) != token.pin:
        what = "a private cache" if cache.share is None else f"a {cache.share.role} of a shared cache"
        how = "run `alluxio down` and remove it" if cache.share is None else "run `alluxio leave`"
        how = "delete it if it is a copy" if cache.has_moved else how
        raise FailedPrecondition(f"{cache.folder} is {what} already: first {how}, or name another folder with --dir.")
    if token.role != CLIENT:
        if host is None and cache.has_moved and not reenrollment.is_only_master(cache):
            host = asyncio.run(enrollment.find(token)).own_address
        host = sharing.own_address(host, "" if cache.has_moved else cache.share.host)
        if reenrollment.is_only_master(cache) and host != cache.share.host:
            sharing.enroll_again(cache, host)
            return
        host_certificate.renew_own(cache.folder / settings.TLS_FOLDER)
    description = asyncio.run(enrollment.describe(token, cache.folder / settings.TLS_FOLDER / CA_FILE))
    settings.write_masters(cache.folder / settings.MASTERS_FILE, description.masters)
    if token.role == CLIENT:
        write_file(cache.folder / settings.TOKEN_FILE, token.secret.encode(), mode=0o600)
        if cache.share.user != description.user:
            cache.share.user = description.user
            cache.existing.write()
        cache.stop()  # so that the endpoint logs in with it
    elif host is not None and reenrollment.is_needed(cache, host, description.masters):
        reenrollment.enroll_again(cache, token, host, description.masters)


def _enter(cache: HostCache, invocation: Invocation, token: JoinToken, host: str | None, sizing: _Sizing) -> None:
    """Make all checks, and write the folder; after a failure it is gone."""
    names = {each.name for each in cache.folder.iterdir()}
    if names - local_cluster.LEFTOVERS - ({"conf"} if local_cluster.UP_FILE in names else set()):
        raise FailedPrecondition(f"{cache.folder} contains other files: name a new or an empty folder with --dir.")
    try:
        shutil.rmtree(cache.folder / "conf", ignore_errors=True)  # of a `join` that was killed
        cache.folder.chmod(0o700)
        cache.save()
        cluster = _checked_host(cache, invocation, token, host, sizing)
        cache.save()
        cluster.write()
    except BaseException:
        with starting.without_interruptions():
            leave.remove_folder(cache.folder)
        raise


def _checked_host(
    cache: HostCache, invocation: Invocation, token: JoinToken, host: str | None, sizing: _Sizing
) -> LocalCluster:
    """Get this host's credential, and return its part of the cluster."""
    sharing.require_own_user()
    cluster, tls = (
        local_cluster.make(cache.folder, 1, 1, invocation.overrides, lambda moved: None),
        cache.folder / settings.TLS_FOLDER,
    )
    contact = asyncio.run(enrollment.find(token))
    node_certificate.trust(tls, contact.authority_pem)
    description = asyncio.run(enrollment.describe(token, tls / CA_FILE))
    settings.write_masters(cache.folder / settings.MASTERS_FILE, description.masters)
    rpc_port = split(description.masters[0])[1]
    cluster.masters[0].ports.update(rpc=rpc_port, journal=description.journal_port)
    cluster.members = {MASTER: cluster.members, WORKER: cluster.workers, CLIENT: []}[token.role]
    cluster.overrides = dict(description.properties) | cluster.overrides
    cluster.formatted = True  # an empty journal is filled by the leader, and never founds a cluster
    cluster.share = share = Share(token.role, contact.own_address, description.user, description.shares_keys)
    is_automatic = not isinstance(sizing.workers, int)
    if token.role == CLIENT:
        write_file(cache.folder / settings.TOKEN_FILE, token.secret.encode(), mode=0o600)
    else:
        share.host = sharing.own_address(host, contact.own_address)
        checks = invocation.configuration("master")
        hadoop = environment.hadoop_files(checks.text(environment.HADOOP_FILES))
        cache.storages = _checked_storages(description, checks.with_overrides(hadoop | cluster.overrides))
        size_bytes = None if sizing.cache_size is None else bytes_of(sizing.cache_size)
        cluster.set_group(fitting.fit(cache, size_bytes, sizing.workers, cluster.overrides).worker_count)
        reply = _enroll(cluster, token, share.host, may_shrink=is_automatic)
        node_certificate.install(tls, reply.certificate)
        if token.role == MASTER:
            write_file(tls / AUTHORITY / CA_FILE, contact.authority_pem.encode(), folder_mode=0o700)
            write_file(tls / AUTHORITY / CA_KEY_FILE, reply.authority_key.encode(), mode=0o600)
    configuration = conf.Configuration().with_overrides(cluster.client_properties())
    count = worker_shares.workers_beside(asyncio.run(_check_others(cache, configuration, share, rpc_port)))
    if is_automatic and count < len(cluster.workers):
        report(f"This host runs {count} worker(s), since jobs start more slowly with each further one in the cache.")
        cluster.set_group(count)
    return cluster


def _enroll(cluster: LocalCluster, token: JoinToken, host: str, *, may_shrink: bool) -> HostCertificate:
    """Return this host's certificate. may_shrink  it runs one worker if the ports of further ones are closed"""
    tls = cluster.folder / settings.TLS_FOLDER
    key = node_certificate.request(tls)

    def attempt() -> HostCertificate:
        return asyncio.run(enrollment.enroll(token, tls / CA_FILE, host, shared_cluster.ports_of(cluster.members), key))

    try:
        return attempt()
    except FailedPrecondition:
        if not (may_shrink and cluster.is_group):
            raise
    count = len(cluster.workers)
    ports = shared_cluster.shown_ports(cluster)
    cluster.set_group(1)
    certificate = attempt()
    report(
        f"Warning: This host runs one worker instead of {count}, since the leader cannot reach their ports. "
        f"For faster first reads, open {ports}, and run `alluxio up --workers auto`."
    )
    return certificate


def _checked_storages(description: ClusterDescription, checks: conf.Configuration) -> dict[str, Storage]:
    checked = {}
    for each in description.storages:
        storage = Storage(each.uri, each.path, dict(each.options), each.is_read_only)
        if keys := shared_cluster.keys_among(storage.options):
            report(f"This host gets {', '.join(keys)} of {storage} from the cache's owner.")
        try:
            checked[storage.path] = storages.checked(storage, checks)
        except AlluxioError as error:
            raise FailedPrecondition(f"This host needs its own access to {storage}. {error}") from None
    return checked


async def _check_others(cache: HostCache, configuration: conf.Configuration, share: Share, rpc_port: int) -> int:
    """Check that this host can log in, and reaches the running masters and workers; return the number of workers."""
    others = [each for each in await shared_cluster.masters_of(configuration) if each.host != share.host]
    addresses = [f"{each.host}:{rpc_port}" for each in others if each.answers]
    if share.role == MASTER:
        for each in others:
            if not each.answers:
                raise FailedPrecondition(
                    f"The master {each.host} does not answer. Start it; or, if it is lost, run `alluxio leave "
                    f"{each.host}` on another master. Then repeat this command."
                )
            addresses.append(f"{each.host}:{each.journal_port}")
    async with await AsyncFileSystem.connect(configuration=configuration, may_fall_back=False) as fs:
        workers = await WorkerAdministration(fs.context.master).workers()
        await cache.read_storages(fs)
    running = [each.rpc_address for each in workers if each.state == IN_SERVICE and each.silent_s < HEARD_WITHIN_S]
    await enrollment.require_reachable(addresses + running)
    return len(running)
