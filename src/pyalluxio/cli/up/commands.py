"""`alluxio up` and `alluxio down`."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from pyalluxio import __version__, conf
from pyalluxio import path as paths
from pyalluxio.cli import interruptions
from pyalluxio.cli.cluster import slow_storage
from pyalluxio.cli.cluster.process import report
from pyalluxio.cli.forms import printable
from pyalluxio.cli.fs.mount import properties_of, warn_of_options
from pyalluxio.cli.fs.support import bytes_of
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.storage.opening import option_option, options_for_other_cluster
from pyalluxio.cli.up import lines, sharing
from pyalluxio.cli.up.void_options import warn_of_void_options
from pyalluxio.client.read import fallback_rules
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.sources import is_mistyped
from pyalluxio.conf.table import TABLE
from pyalluxio.conf.values import parse_age_s, parse_size_bytes
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument
from pyalluxio.fuse.kernel import device, mount_point, mount_table
from pyalluxio.fuse.kernel.options import parse as parse_mount_options
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import folder_claim
from pyalluxio.processes.local.worker_shares import WORKERS_MAX
from pyalluxio.processes.local_cluster import HOST, PROXY_PORT
from pyalluxio.processes.up import (
    cache_settings,
    environment,
    fitting,
    host_cache,
    orphans,
    settings,
    shared_cluster,
    sizes,
    systemd,
    write_types,
)
from pyalluxio.processes.up import storage as storages
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.storage import Storage
from pyalluxio.schemes import is_bucket

DEMO = "demo"
IS_JOINING = "is_joining"  # in the context: the options of `join` are only for its host
WRITE_TYPES = {
    "CACHE_THROUGH": "are in the storage when the file is closed",
    "ASYNC_THROUGH": "return once the cache has them, and are stored in the background",
    "THROUGH": "are in the storage when the file is closed, and are not cached",
}

folder_option = click.option(
    "--dir",
    "folder",
    type=click.Path(path_type=Path),
    help="The folder for the cache and its logs.  [default: that of the running cache, or ~/.local/state/pyalluxio/up]",
)


def _workers_of(context: click.Context, parameter: click.Parameter, text: str | None) -> fitting.Workers:
    if text is None or text == fitting.AUTO:
        return None if text is None else fitting.AUTO
    if not (text.isdecimal() and 1 <= int(text) <= WORKERS_MAX):
        raise click.BadParameter(f'"{printable(text)}" is neither auto nor a number from 1 to {WORKERS_MAX}.')
    return int(text)


workers_option = click.option(
    "--workers",
    metavar="N",
    callback=_workers_of,
    help="How many divide this host's cache, or auto. A change drops most cached data.  [default: auto in a new cache]",
)


@click.command(context_settings=HELP_NAMES)
@click.argument("url", metavar="[STORAGE]", required=False)
@click.option("--demo", is_flag=True, help="In place of STORAGE: time two reads of a table in a slow storage.")
@click.option("--mount", "mount_at", metavar="DIR", help="Also show the storage in this local folder.")
@click.option(
    "-o", "mount_options", multiple=True, metavar="OPTIONS", help="For the folder of --mount, as for `fuse mount`."
)
@click.option(
    "--write-type",
    type=click.Choice(list(WRITE_TYPES)),
    help="For STORAGE. With ASYNC_THROUGH, writes return before it has them.  [default: CACHE_THROUGH]",
)
@click.option(
    "--max-age",
    metavar="AGE",
    help="How long changes by other programs may stay unseen, such as 10min, 0 or immutable.  [default: 60s]",
)
@click.option(
    "--fallback/--no-fallback",
    default=None,
    help="Read the storages directly while the cache is down.  [default: only read-only buckets]",
)
@click.option("--cache-size", metavar="SIZE", help="Such as 20GB.  [default: half of the free disk space]")
@workers_option
@click.option(
    "--port", type=click.IntRange(1, 65535), help=f"Of the S3 endpoint.  [default: {host_cache.STANDARD_PORT}]"
)
@click.option("--name", help="The bucket's name at the endpoint.  [default: its own, or the folder's]")
@click.option(
    "--readonly/--writable", "is_read_only", default=None, help="Refuse writes to STORAGE, or allow them again."
)
@click.option("--anonymous/--no-anonymous", default=None, help="Read a public bucket without credentials.")
@click.option("--profile", metavar="NAME", help="The profile in ~/.aws for this bucket.  [default: that of this shell]")
@click.option("--endpoint-url", metavar="URL", help="This bucket's S3 service.  [default: that of this shell]")
@option_option
@folder_option
@sharing.with_sharing
def up(
    invocation: Invocation,
    url: str | None,
    demo: bool,
    mount_at: str | None,
    mount_options: Sequence[str],
    write_type: str | None,
    max_age: str | None,
    fallback: bool | None,
    cache_size: str | None,
    workers: fitting.Workers,
    port: int | None,
    name: str | None,
    is_read_only: bool | None,
    anonymous: bool | None,
    profile: str | None,
    endpoint_url: str | None,
    properties: Sequence[str],
    folder: Path | None,
) -> None:
    """Cache a bucket or a folder on this host, and print how to read it.

    STORAGE is s3://bucket, gs://bucket, az://container or hdfs://namenode, each with or without a folder, or a local
    folder. The credentials are those of this shell. A further STORAGE is added to the running cache; without one, the
    cache starts as it was. Every setting stays until an option changes it. The cache serves only your own programs on
    this host, until --share lets others join.

    \b
    Examples:
      alluxio up s3://my-bucket
      alluxio up gs://my-bucket/training --mount ~/training --cache-size 200GB
      alluxio up s3://my-bucket/runs --mount ~/runs --write-type ASYNC_THROUGH
      alluxio up s3://my-bucket/data --mount ~/data -o ro --max-age immutable
      alluxio up s3://other-bucket --profile lab --endpoint-url https://s3.lab.example
      alluxio up s3://my-bucket --share
      alluxio up --demo
    """
    interruptions.guard()
    if demo and url is not None:
        raise click.UsageError("Name a storage or --demo, not both.")
    if mount_options and mount_at is None:
        raise click.UsageError("-o needs the folder that it is for: add --mount DIR.")
    if is_read_only:
        warn_if_given("--write-type", because="--readonly refuses all writes")
    installation = invocation.configuration("master")
    if max_age is not None:
        properties = [*properties, _age_option(max_age)]
    if anonymous is not None:
        properties = [*properties, f"{storages.ANONYMOUS}={'true' if anonymous else ''}"]
    for key, value in ((storages.PROFILE, profile), (storages.ENDPOINT, endpoint_url)):
        if value is not None:
            if not (url or "").lower().startswith(("s3://", "s3a://")):
                raise click.UsageError("--profile and --endpoint-url need a STORAGE such as s3://my-bucket.")
            properties = [*properties, f"{key}={value}"]
    of_user = dict(os.environ)
    environment.prepare_for_servers()
    folder = folder.expanduser().resolve() if folder else host_cache.default_folder()
    before = HostCache.at(folder, report)
    orphans.require_none(folder)
    if mount_at is not None:
        mount_at = mount_table.canonical(os.path.expanduser(mount_at))  # noqa: PTH111 - a mount there may not answer
        kept = before.settings[mount_at].options if mount_at in before.settings else ""
        if of_mount := parse_mount_options([settings.mount_options(kept, mount_options)]).properties:
            conf.load("fuse", overrides=of_mount)  # refuses invalid ones
    if folder == host_cache.named_folder() and before.cluster is None:
        _report_claim(host_cache.first_folder())
    before.refresh_storages()
    if url is None and not demo:
        if not before.storages:
            raise InvalidArgument(f"Name a storage, as in `{_program()} up s3://my-bucket`, or try --demo.")
        if (
            name
            or is_read_only is not None
            or properties
            or (write_type and len(before.storages) > 1)
            or (mount_at and len(before.storages) > 1 and not before.share)
        ):
            raise click.UsageError(
                "--name, --readonly, --anonymous, --max-age and --option need their STORAGE. So do --mount and "
                "--write-type if the cache has several."
            )
    local_cluster.split_ports(invocation.overrides)  # refuses invalid ones
    port = port or (installation.integer(PROXY_PORT) if PROXY_PORT in invocation.overrides else before.port)
    update = cache_settings.fetch(before)
    given = _for_older_cache(before.properties | update.pending, write_type, installation) | invocation.overrides
    if fallback is not None:
        given[fallback_rules.ENABLED] = str(fallback).lower()
    wanted = update.pending | environment.hadoop_files(installation.text(environment.HADOOP_FILES)) | given
    fit = _for_machine(before, cache_size, workers, wanted)
    wanted = fit.properties | wanted | {PROXY_PORT: str(port)}
    wanted = {key: value for key, value in write_types.FOLLOWING.items() if key not in before.properties} | wanted
    for_checks = installation.with_overrides(wanted)

    def prepare(storage: Storage, address: Mapping[str, str]) -> Storage:
        if demo:
            return replace(storage, example=slow_storage.SAMPLE)
        return storages.prepared(storage, for_checks, port, address)

    request = None
    if demo or url is not None:
        uri = str(folder / DEMO) if url is None else storages.uri_of(url)
        if not demo and uri.startswith("/") and (folder.is_relative_to(uri) or Path(uri).is_relative_to(folder)):
            raise InvalidArgument(f"{uri} overlaps with the cache's folder {folder}: name another one with --dir.")
        defaults = slow_storage.OPTIONS if demo else options_for_other_cluster(installation, uri, {})
        # Each host has its own files for Hadoop, which its servers get as a property.
        defaults = {key: value for key, value in defaults.items() if key != environment.HADOOP_FILES}
        request = settings.Request(uri, name, is_read_only, _options(uri, properties), defaults)
    plan = settings.plan(request, before.storages.values(), prepare) if request else None
    storage = plan.named if plan else None
    if not folder.exists():  # or a refusal would leave an empty one
        _require_ready(before, port, mount_at, storage)

    with HostCache.locked(folder, report) as cache, cache.undone_on_failure():
        _require_ready(cache, port, mount_at, storage)
        was_running = bool(cache.running())
        start = partial(_start, cache, invocation, new=storage, checks=for_checks, worker_count=fit.worker_count)
        if workers is not None and cache.cluster is not None and len(cache.cluster.workers) != fit.worker_count:
            start({} if sizes.QUOTA in cache.properties else wanted)  # after a failed first start it has no settings
            _change_workers(cache, fit.worker_count)
        are_keys_proven = start(wanted)
        cache_settings.record(cache, update)
        if cache.no_leader:
            cache.is_up = True
            cache.save()
            cache.announce()
            raise shared_cluster.Leaderless(cache.no_leader)
        if not click.get_current_context().meta.get(IS_JOINING):
            cache_settings.publish(cache, given)
        if demo:
            slow_storage.write_sample(folder / DEMO)
        if was_running:
            cache.call(partial(shared_cluster.end_drain, cluster=cache.existing))
        cache.call(cache.read_storages)
        if request and cache.storages != before.storages:  # for example, another `up` had the lock first
            plan = settings.plan(request, cache.storages.values(), prepare)
        cache.call(partial(cache.attach, plan=plan))
        storage = plan.named if plan else next(reversed(cache.storages.values()), None)
        cache.end_dead_mounts()
        cache.forget_unmounted_folders(was_running=was_running and plan is not None)
        cache.save()
        if storage is None:
            raise InvalidArgument(f"All storages were unmounted: name one, as in `{_program()} up s3://my-bucket`.")
        if write_type is not None:
            cache.set_write_type(storage.path, write_type)
        shown = storage.path if plan or len(cache.storages) == 1 else cache.folders.get(mount_at or "", "/")
        mount_failures = cache.mount_folders({mount_at: shown} if mount_at else {}, mount_options)
        cache.is_up = True
        cache.save()
        cache.announce()
        if are_keys_proven:  # a shell without any must not take them from the next boot
            systemd.keep_current(cache)
    warn_of_void_options(cache, invocation, mount_options)
    if mount_failures:
        raise FailedPrecondition(
            f"{' '.join(mount_failures)} The cache runs, and `{_command('up', cache)}` tries again. With a STORAGE, "
            "it forgets the folders that are not mounted."
        )
    if plan and was_running and cache.share:
        _warn_of_workers(cache, plan.storage.path)
    if plan and storage.is_empty:
        report(f"Warning: {storage} has no files yet. If it is not meant for new ones, check its name.")
    if advice := environment.advice_on_proxy(HOST):
        report(advice)
    click.echo(_summary(cache, storage, is_found=_is_found(cache, of_user)))
    if demo:
        _show_two_reads(folder)


def _report_claim(folder: Path) -> None:
    """Say why this host begins a cache of its own: the usual folder may have files that are not stored yet."""
    if folder_claim.is_used_elsewhere(folder):
        report(f"Another host uses {folder}, so this one gets its own. {folder_claim.advice_on_takeover(folder)}")


def _warn_of_workers(cache: HostCache, path: str) -> None:
    """Check a storage with the credentials of the other hosts."""
    from pyalluxio.client.admin.storage_checks import warnings_of_workers

    for warning in cache.call(lambda fs: warnings_of_workers(fs.context, path)):
        report(f"Warning: {printable(warning)}")


def _options(uri: str, texts: Sequence[str]) -> dict[str, str]:
    """Return the options to remember, by their current names, so that a later one replaces them."""
    options = properties_of(texts)
    warn_of_options(uri, options)
    return {TABLE.successor(key) or key: value for key, value in options.items() if not is_mistyped(key)}


def _show_two_reads(folder: Path) -> None:
    """Time a first and a second read of a new copy of the sample, since the user may have read or changed the other."""
    with HostCache.locked(folder, report) as cache:
        copy = folder / "trial"
        try:
            content = slow_storage.write_sample(copy).read_bytes()
            trial = cache.call(partial(slow_storage.read_twice, folder=copy, content=content))
        except (AlluxioError, OSError) as error:
            report(f"Warning: The cache runs, but reading a sample through it failed. {error}")
            return
        finally:
            shutil.rmtree(copy, ignore_errors=True)
    click.echo(f"\n{trial.describe()}")
    if not trial.is_intact:
        click.get_current_context().exit(1)


def _age_option(max_age: str) -> str:
    try:
        parse_age_s(max_age)
    except ValueError as error:
        raise InvalidArgument(f'Invalid --max-age "{printable(max_age)}": {error}.') from None
    return f"{storages.AGE}={max_age}"


def _for_older_cache(
    kept: Mapping[str, str], write_type: str | None, installation: conf.Configuration
) -> dict[str, str]:
    """Return the properties that correct how a cache of an earlier version writes."""
    if wanted := write_types.reset_of_whole_cache(kept):
        report(
            "Warning: An earlier version gave ASYNC_THROUGH to the whole cache, which now returns to CACHE_THROUGH. "
            f"Choose it again for each storage or folder: `{_program()} up STORAGE --write-type ASYNC_THROUGH`."
        )
    # Caches of version 0.3 upload temporary folders at once, so the rename of a checkpoint would copy it.
    wait = "alluxio.master.persistence.temporary.folder.wait.time"
    return wanted | ({wait: installation.text(wait)} if write_type and kept.get(wait) == "0" else {})


def _for_machine(
    cache: HostCache, cache_size: str | None, workers: fitting.Workers, given: Mapping[str, str]
) -> fitting.Fit:
    """Return what fits a cache to this machine, and report what does not."""
    is_measured = sizes.QUOTA not in cache.properties or cache_size is not None
    if is_measured and host_cache.is_on_network(cache.folder):
        kind = host_cache.file_system_of(cache.folder)
        report(f"Warning: {cache.folder} is on a network file system ({kind}). Name a local disk with --dir.")
    is_upgraded = cache.has_old_cap and workers is None and not is_measured
    if is_upgraded and (count := fitting.fit(cache, None, fitting.AUTO, given).worker_count) > 1:
        report(
            f"This cache keeps its one worker, and so its content. With {count}, first reads would use more cores: "
            f"`{_command('up', cache)} --workers auto` changes that, and fetches most data again."
        )
    return fitting.fit(cache, None if cache_size is None else bytes_of(cache_size), workers, given)


def _change_workers(cache: HostCache, count: int) -> None:
    if cache.no_leader:
        raise shared_cluster.Leaderless(cache.no_leader)
    fitting.change_workers(cache, count)
    if cache.share is not None:
        report(f"The other hosts must reach these ports of this one: {shared_cluster.shown_ports(cache.existing)}.")


def _require_ready(cache: HostCache, port: int, mount_at: str | None, storage: Storage | None) -> None:
    """Refuse a port or a local folder that cannot be used."""
    cache.require_port(port)
    if mount_at is None:
        return
    device.require_fuse()
    if (found := mount_table.at(mount_at)) is not None:
        is_same = mount_at in cache.folders and (storage is None or cache.folders[mount_at].endswith(storage.path))
        if not is_same and mount_table.state_of(found)[0] != mount_table.CRASHED:
            raise FailedPrecondition(f"{found.source} is already mounted at {mount_at}: name another folder.")
        return
    folder = Path(mount_at)
    nearest = next(filter(os.path.exists, (folder, *folder.parents)))  # `Path.exists` raises below a closed folder
    may_create = nearest.is_dir() and os.access(nearest, os.W_OK | os.X_OK, effective_ids=True)
    if nearest != folder and not (may_create or str(nearest) in cache.folders):  # that one is mounted first
        raise FailedPrecondition(f"{mount_at} cannot be created in {nearest}: name a folder of your own with --mount.")
    if nearest == folder and (not folder.is_dir() or any(folder.iterdir())):
        raise FailedPrecondition(f"{mount_at} is not an empty folder: name a new or an empty one with --mount.")
    for used in (str(cache.folder), *(each.uri for each in (*cache.storages.values(), storage) if each)):
        if folder.is_relative_to(used) or Path(used).is_relative_to(folder):
            raise InvalidArgument(f"A mount at {mount_at} would overlap with {used}: name another folder.")


def _start(
    cache: HostCache,
    invocation: Invocation,
    wanted: Mapping[str, str],
    new: Storage | None,
    checks: conf.Configuration,
    worker_count: int,
) -> bool:
    """Start the cluster, or restart it if its properties or credentials differ; return whether these open a storage."""
    credentials, running = environment.digest(cache.salt), {process.role for process in cache.running()}
    has_servers = bool(running - {"proxy"})
    is_renewed = credentials != cache.credentials
    failures: list[tuple[Storage, AlluxioError]] = []
    endangered, is_proven = [], False
    if (is_renewed or not has_servers) and (cache.cluster is None or cache.cluster.workers):
        cache.refresh_storages()  # one that was unmounted has no say
        for each in cache.storages.values():
            try:
                if new is None or new.uri != each.uri:
                    storages.checked(each, checks)
                    is_proven = is_proven or each.uses_shell
            except AlluxioError as error:
                failures.append((each, error))
                if has_servers and cache.reaches(each):
                    endangered.append((each, error))
    _, others = local_cluster.split_ports(local_cluster.worth_keeping(wanted))
    is_upgraded = cache.runs_other_version()
    is_changed = is_upgraded or any(cache.properties.get(key) != value for key, value in others.items())
    needs_shell = new is not None and new.uses_shell
    if endangered and (is_changed or needs_shell):
        working, reason = endangered[0]
        raise FailedPrecondition(
            f"{working} would stop working with the credentials of this shell, so nothing was changed. Use a shell "
            "whose credentials suit all storages, or give a bucket its own with --profile NAME (`aws configure "
            f"--profile NAME` saves keys). The reason: {reason}"
        )
    is_endpoint_outdated = False
    if running and is_changed:
        report(f"Restarting the cache with {f'version {__version__}' if is_upgraded else 'the new settings'} ...")
        cache.stop()
    elif endangered or (failures and not (needs_shell or is_proven) and {"master", "worker"} <= running):
        # A shell without these credentials must not take them from the servers.
        refused, reason = (endangered or failures)[0]
        report(f"Warning: The cache keeps its credentials, since those of this shell do not open {refused}. {reason}")
        credentials, failures = cache.credentials, []
    elif has_servers and is_renewed:
        report("Restarting the cache with the credentials of this shell ...")
        cache.stop(("master", "worker"))
        is_endpoint_outdated = "proxy" in running and _has_fallback(cache, new)
    for each, reason in failures:
        report(f"Warning: Only what is cached of {each} can be read. {reason}")
    if credentials != cache.credentials:
        cache.supervisor.stop()  # it would pass the old ones on
    cache.start(wanted, invocation.warn, worker_count)
    if is_endpoint_outdated:  # last and alone, so that its port is closed only briefly
        cache.stop(("proxy",))
        cache.start(wanted, invocation.warn)
    cache.credentials = credentials
    cache.save()
    return is_proven or needs_shell


def _has_fallback(cache: HostCache, new: Storage | None) -> bool:
    """Return whether the endpoint may read a storage itself. Otherwise it has no use for credentials."""
    if chosen := cache.properties.get(fallback_rules.ENABLED):
        return chosen.lower() == "true"
    return any(each and each.is_read_only and is_bucket(each.uri) for each in (*cache.storages.values(), new))


def _is_found(cache: HostCache, of_user: Mapping[str, str]) -> bool:
    """Return whether clients in the user's shell find this cluster; their own configuration takes precedence."""
    with contextlib.suppress(AlluxioError):
        return master_rpc_addresses(conf.load("client", environ=of_user)) == _masters(cache)
    return False


def _masters(cache: HostCache) -> list[str]:
    return master_rpc_addresses(cache.client_configuration())


def _summary(cache: HostCache, storage: Storage, *, is_found: bool) -> str:
    endpoint, master = f"http://{HOST}:{cache.port}", "" if is_found else ",".join(_masters(cache))
    mounted = [each for each, path in cache.folders.items() if path == storage.path]
    named = f"alluxio://{master}{storage.path}"
    shell = ["ls", "-l", mounted[-1]] if mounted else [_program(), "fs", "ls", storage.path if is_found else named]
    what = str(storage)
    if storage.uri == str(cache.folder / DEMO):
        what = f"A sample table in a slow storage ({slow_storage.RATE_MB} MB/s)"
    size = sizes.shown(parse_size_bytes(cache.properties[sizes.QUOTA]))
    others = [each for each in cache.storages.values() if each.path != storage.path]
    is_group = cache.existing.is_group
    rows = [
        *lines.to_paste(storage, endpoint, shell).items(),
        ("", ""),
        ("endpoint", f"{endpoint}, as s3:/{storage.path}{', read-only' * storage.is_read_only}"),
        ("client", f"{named}{'' if is_found else '    (the configuration of this shell names another cluster)'}"),
        *(("also", f"{each} as s3:/{each.path}{', read-only' * each.is_read_only}") for each in others),
        *_rows_of_writes(cache, storage),
        ("cache", f"up to {size} in {cache.folder}" + f", in {len(cache.existing.workers)} workers" * is_group),
        ("status", cache.existing.web_page),
        ("stop", _command("down", cache)),
    ]
    if not cache.existing.workers:  # a client of a shared cache
        rows = [row for row in rows if row[0] not in ("cache", "status")]
    where = "by the shared cache" if cache.share else "on this host"
    table = (printable(f"{label:<10}{text}".rstrip()) for label, text in rows)
    return "\n".join([f"{what} is cached {where}. Paste one of these lines:", "", *table])


def _rows_of_writes(cache: HostCache, storage: Storage) -> list[tuple[str, str]]:
    """Return the row of the named storage or folder, and one for each other with a write type that differs."""

    def effect(write_type: str) -> str:
        return f"{WRITE_TYPES.get(write_type, 'are never stored')} ({write_type})"

    own = cache.call(write_types.of_paths)
    writable = [path for path, each in cache.storages.items() if not each.is_read_only]
    shown = cache.write_type if storage.is_read_only else write_types.at(own, storage.path, cache.write_type)
    first = effect(shown)
    if storage.is_read_only:
        first = "are refused" + f"; to writable storages they {first}" * any(path != storage.path for path in writable)
    further = [path for path in own if own[path] != shown and any(paths.has_prefix(path, top) for top in writable)]
    return [("writes", first), *(("", f"in {path} they {effect(own[path])}") for path in further)]


def _program() -> str:
    return os.environ.get("PYALLUXIO_CALLED_AS", "alluxio")


def _command(word: str, cache: HostCache) -> str:
    folder = [] if cache.folder == host_cache.standard_folder() else ["--dir", str(cache.folder)]
    return shlex.join([_program(), word, *folder])


@click.command(context_settings=HELP_NAMES)
@folder_option
@click.option(
    "--wait",
    "wait_s",
    type=click.FloatRange(0, 86400),
    default=120.0,
    help="Seconds to wait for files that are not stored yet (120).",
)
@click.option("-f", "--force", is_flag=True, help="Also stop if a folder is in use, or files are not stored yet.")
def down(folder: Path | None, wait_s: float, force: bool) -> None:
    """Stop the cache that `up` has started, and keep its content for the next start.

    It first unmounts the folders of `up --mount`, and waits for files that are not in their storage yet.

    \b
    Examples:
      alluxio down
      alluxio down --force --wait 0
    """
    interruptions.guard()
    folder = folder.expanduser().resolve() if folder else host_cache.default_folder()
    if HostCache.at(folder, report).cluster is None:
        _stop_orphans(folder, force=force)
        return
    with HostCache.locked(folder, report, may_have_moved=True) as cache:
        running = {process.role for process in cache.running()}
        if cache.has_moved and not running and cache.supervisor.running() is None:
            click.echo(f"Nothing to stop. {cache.why_foreign()}")
            return
        _unmount(filter(mount_table.at, cache.folders), force=force)
        doubt = "The cache was not stopped in order, so it may have files that are not stored yet" * cache.is_up
        if cache.share is not None:
            sharing.go_down(cache, wait_s, _command("up", cache), force=force)
            return
        if "master" in running:
            doubt = _wait_until_stored(cache, wait_s if "worker" in running else 0.0, force=force)
        cache.refresh_storages()
        cache.go_down(is_in_doubt=bool(doubt))
    done, again = "Stopped the cache." if running else "The cache does not run.", _command("up", cache)
    if doubt:
        click.echo(f"{done} {doubt}: keep {folder}, and run `{again}` to store them.")
    else:
        click.echo(f"{done} `{again}` starts it with its content.\nTo remove it: rm -r {shlex.quote(str(folder))}")


def _unmount(folders: Iterable[str], *, force: bool) -> None:
    from pyalluxio.cli import fuse

    for each in sorted(folders, reverse=True):  # a mount keeps the one around it in use
        try:
            click.get_current_context().invoke(fuse.unmount, folder=each, force=force)
        except FailedPrecondition as error:
            raise FailedPrecondition(f"{error} The cache keeps running.") from None


def _stop_orphans(folder: Path, *, force: bool) -> None:
    """Stop what is left of a cache whose folder was deleted."""
    mounted, processes = orphans.mounted_folders(folder), orphans.processes(folder)
    _unmount(mounted, force=force)
    for each in mounted:
        mount_point.release(each)
    for process in processes:
        process.stop()
    HostCache(folder, report).withdraw()
    if mounted or processes:
        rest = f"\nTo remove the rest: rm -r {shlex.quote(str(folder))}" if folder.exists() else ""
        click.echo(f"Stopped the cache. {folder} was deleted, with any files that were not stored yet.{rest}")
    else:
        click.echo(f"Nothing to stop: {folder} has no cache.")


def _wait_until_stored(cache: HostCache, wait_s: float, *, force: bool) -> str:
    """Return "" once all files are stored; with `force`, a clause about the others. Raises FailedPrecondition."""
    try:
        count = cache.call(partial(cache.unstored_count, wait_s=wait_s), wait_s + host_cache.ANSWER_TIMEOUT_S)
    except AlluxioError as error:
        if not force:
            raise FailedPrecondition(f"{error} Files may not be stored yet; --force stops the cache anyway.") from None
        return "The master did not answer, so there may be files that are not stored yet"
    if count and not force:
        raise FailedPrecondition(
            f"{count} file(s) are not stored yet, so the cache keeps running. `{_command('up', cache)}` renews its "
            f"credentials and restarts what has ended, and {cache.processes()[0].log} has the reason. With --force it "
            "stops, and stores them after its next start."
        )
    return f"{count} file(s) are not stored yet" if count else ""
