"""`alluxio process`: start, stop and show masters and workers, on this host or on all."""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pyalluxio.cli import interruptions
from pyalluxio.cli.cluster import cluster_folder, process_status
from pyalluxio.cli.cluster.cluster_folder import DEFAULT_FOLDER, folder_option
from pyalluxio.cli.cluster.process_target import (
    GROUP_TARGETS,
    SAFE,
    start_argument,
    target_argument,
    target_or_local,
)
from pyalluxio.cli.forms import TEXT, form_options, show, with_states
from pyalluxio.cli.ignored_options import accepted, warn, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.processes import installation, local_cluster, security_warnings
from pyalluxio.processes.local import starting
from pyalluxio.processes.local.local_process import START_TIMEOUT_S, STOP_TIMEOUT_S, LocalProcess, StartFailed
from pyalluxio.processes.local.starting import Outcome
from pyalluxio.processes.local_cluster import LocalCluster
from pyalluxio.processes.master import backup_source
from pyalluxio.processes.meant import meant
from pyalluxio.proxy.access_keys import KEYS_FILE
from pyalluxio.wire.auth.tls import CA

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

group = LazyGroup(
    "process",
    "Start, stop and show masters and workers, on this host or on all hosts.",
    {
        "restart": Place("pyalluxio.cli.cluster.process_restart:restart", "Stop processes and start them again"),
        "run": Place("pyalluxio.cli.cluster.process_run:run", "Run a process in the foreground", hidden=True),
        "remove-worker": Place("pyalluxio.cli.cluster.remove_worker:remove_worker", "Take workers out of service"),
        "enable-worker": Place("pyalluxio.cli.cluster.remove_worker:enable_worker", "Put workers back into service"),
    },
)


def report(text: str) -> None:
    """Print progress to standard error; standard output is for scripts."""
    click.echo(text, err=True)


@group.command(context_settings=HELP_NAMES)
@start_argument
@click.option("-a", "--async", "at_once", is_flag=True, help="Do not wait until the process serves.")
@accepted("-N", "--skip-kill-prev", is_flag=True, because="a running process is never killed")
@click.option("--masters", type=click.IntRange(min=1), help="local: number of masters.  [default: 1]")
@click.option("--workers", type=click.IntRange(min=1), help="local: number of workers.  [default: 1]")
@folder_option
@click.option("--secure", is_flag=True, help="local: create certificates, and turn on secure mode.")
@form_options(has_format=False)
@click.option("--journal-backup-file", metavar="BACKUP", help="Start a new journal from this backup: file or URI.")
@click.option(
    "--timeout", type=float, default=START_TIMEOUT_S, show_default=True, help="Seconds to wait for each process."
)
@click.pass_obj
def start(
    invocation: Invocation,
    target: str,
    at_once: bool,
    masters: int | None,
    workers: int | None,
    folder: Path | None,
    secure: bool,
    form: str,
    journal_backup_file: str | None,
    timeout: float,
) -> None:
    """Start processes and wait until they serve; running ones are left alone.

    \b
    all              masters, then workers, on the hosts of conf/masters and conf/workers
    masters, workers one of the two groups
    master, worker   the process of this host, as conf/ says
    proxy, proxies   the S3 and REST endpoint of this host, or of all; `all` starts none
    local            one master and one worker as conf/ says, or with any of --masters,
                     --workers, --dir, --json a whole cluster in one folder
    safe             the master of this host, and again whenever it ends, until Ctrl-C

    \b
    Examples:
      alluxio process start all
      alluxio process start master
      alluxio process start proxy
      alluxio process start masters --journal-backup-file s3://bucket/alluxio-backup-2026-12-17-1797542361239.gz
      alluxio process start local --dir ./local --workers 2
      alluxio process start local --dir ./local --secure
      alluxio process start local --dir ./local --json -Dalluxio.user.block.size.bytes.default=8MB
    """
    # Before the folder is created, so that an interruption removes it.
    interruptions.guard()
    if journal_backup_file is not None:
        start_from_backup(invocation, target, journal_backup_file)
    if target == SAFE:
        warn_if_given("--async", because="`safe` runs until Ctrl-C")
    elif at_once:
        warn_if_given("--timeout", because="--async does not wait")
    whole = masters is not None or workers is not None or folder is not None or form != TEXT
    if whole and target != "local":
        raise click.UsageError("--masters, --workers, --dir, --json and --yaml belong to `process start local`.")
    if secure and target != "local":
        raise click.UsageError("--secure belongs to `process start local`; for other targets run `init secure` first.")
    # `local` makes a cluster of its own, and a further proxy can serve the cache.
    of_up = None if target in ("local", "proxy") else "is started by `alluxio up`"
    if folder is None and (in_force := cluster_folder.selected(invocation, target, None, of_up)) is not None:
        whole, folder = True, in_force.folder
    elif target in GROUP_TARGETS:
        from pyalluxio.cli.cluster import process_hosts

        process_hosts.start(invocation, target, at_once, timeout)
        return
    wait_s = 0.0 if at_once else timeout
    if target == SAFE:
        from pyalluxio.cli.cluster.process_watch import watch

        conf = invocation.configuration("master")
        process = installed_process(invocation, "master")
        watch(process, lambda: start_installed("master", conf, invocation.overrides, [], timeout), report)
        return
    if whole:
        cluster = start_cluster(invocation, Path(folder or DEFAULT_FOLDER), masters, workers, wait_s, secure=secure)
        show(form, cluster.describe(), lambda: [table_of(cluster)])
        return
    roles = ("master", "worker") if target == "local" else (target,)
    with starting.undone_when_interrupted(report) as started:
        if target == "local":
            prepare_installation(invocation)
        if secure:
            secure_installation(invocation)
        for role in roles:
            conf = invocation.configuration(role)
            invocation.warn(conf)
            defaults = local_cluster.defaults_of(role, conf) if target == "local" else {}
            outcome = start_installed(role, conf, {**defaults, **invocation.overrides}, started, wait_s)
            if invocation.given and outcome.ran_before:
                warn(f"-D has no effect on the running {role}: use `process restart`.")


def start_from_backup(invocation: Invocation, target: str, backup: str) -> None:
    """Let the masters that this command starts fill their new journals from a backup."""
    if target.startswith(("worker", "prox")):
        warn_if_given("--journal-backup-file", "-i", because="only masters have a journal")
    # The processes have another folder than this one.
    source = backup if "://" in backup else str(Path(backup).absolute())
    invocation.overrides["alluxio.master.journal.init.from.backup"] = source


def start_installed(
    role: str, conf: Configuration, overrides: dict[str, str], started: list[Outcome], wait_s: float
) -> Outcome:
    """Start a process of this installation, and report the result."""
    process = process_of(role, conf, overrides)
    if role == "master":
        backup_source.check(conf, process, overrides)
    for text in security_warnings.at_start(role, conf):
        report(f"Warning: {text}")
    try:
        outcome = starting.start(process, installation.ports_of(role, conf), started, wait_s)
    except StartFailed:
        report(f"[ FAILED ] The {role} process is not serving requests")
        raise
    if outcome.ran_before:
        report(f"The {role} process is already running (pid {outcome.identity.pid}, since {outcome.since()})")
        if role == "master" and (warning := backup_source.warning(overrides)):
            report(warning)
    elif wait_s <= 0:
        report(f"Started the {role} process (pid {outcome.identity.pid}); its health is not checked (--async)")
    else:
        report(f"Started the {role} process (pid {outcome.identity.pid}), logging to {process.logs}")
        if role == "master" and (reason := process_status.why_no_leader(str(outcome.facts["rpc"]), conf)):
            report(f"It serves as soon as there is a leader. {reason}")
        if role == "proxy":
            report(endpoint_of(str(outcome.facts["web"]), conf, is_encrypted=process.tls is not None))
        report(f"[ OK ] The {role} process is in a healthy state")
    return outcome


def endpoint_of(address: str, conf: Configuration, *, is_encrypted: bool) -> str:
    """Return how to use a proxy."""
    url, keys = f"http{'s' * is_encrypted}://{address}", conf.text_or_none(KEYS_FILE)
    if keys:
        return f"S3 endpoint: {url}, with the access keys of {keys}"
    return (
        f"S3 endpoint: {url}, with your user name as the access key, and any secret. It serves only this host until "
        f"{KEYS_FILE} is set."
    )


def prepare_installation(invocation: Invocation) -> None:
    """Prepare a new installation for a master and a worker on this host; only `process start local` does this."""
    from pyalluxio.processes.setup import format as formatting

    conf = invocation.configuration("master")
    installation.require_home(conf)
    if not conf.is_set("alluxio.master.hostname") and not conf.items("alluxio.master.embedded.journal.addresses"):
        name_this_host(invocation, Path(conf.text("alluxio.conf.dir")))
        conf = invocation.configuration("master")
    if not Path(conf.text("alluxio.master.journal.folder")).exists():
        process = installation.process_of("master", conf, invocation.overrides)
        journal, *_ = formatting.format_master(conf, process)
        report(f"{journal} does not exist: created and formatted it")


def secure_installation(invocation: Invocation) -> None:
    """Do what `init secure` does, for this host alone."""
    from pyalluxio.cli.cluster.init_secure import THIS_HOST, Wishes, make_secure

    if make_secure(invocation, [THIS_HOST], [THIS_HOST], Wishes()):
        raise FailedPrecondition(
            "Secure mode is set, but the running processes do not have it: run `process stop local`, then start again."
        )


def name_this_host(invocation: Invocation, conf_folder: Path) -> None:
    """Write `alluxio.master.hostname=localhost` into the site file: clients of this installation need it too."""
    path = conf_folder / "alluxio-site.properties"
    try:
        conf_folder.mkdir(parents=True, exist_ok=True, mode=0o750)
        with path.open("a") as file:
            file.write("\nalluxio.master.hostname=localhost\n")
    except OSError as error:
        raise ConfigurationError(
            f"alluxio.master.hostname is not set and {path} cannot be written ({error.strerror}): set it there."
        ) from error
    report(f"alluxio.master.hostname was not set: wrote alluxio.master.hostname=localhost to {path}")
    invocation.forget_configuration()


def start_cluster(
    invocation: Invocation,
    folder: Path,
    masters: int | None,
    workers: int | None,
    wait_s: float,
    *,
    secure: bool = False,
) -> LocalCluster:
    """Create or start the cluster of `folder` with the properties of this command; see `create_or_start`."""
    folder = folder.absolute()
    overrides = (local_cluster.secure_properties(folder) if secure else {}) | invocation.overrides
    return local_cluster.create_or_start(
        folder, masters, workers, overrides, wait_s=wait_s, report=report, warn=invocation.warn
    )


def table_of(cluster: LocalCluster) -> str:
    """Return a readable overview of the processes."""
    described = cluster.describe()
    program, conf, folder = (
        shlex.quote(str(word))
        for word in (os.environ.get("PYALLUXIO_CALLED_AS", "alluxio"), described["conf"], cluster.folder)
    )
    lines = [f"{'PROCESS':<10} {'PID':<8} {'RPC':<22} {'LOG'}"]
    for member, row in zip(cluster.members, described["masters"] + described["workers"], strict=True):
        log = cluster.process_of(member).log
        lines.append(f"{member.name:<10} {row['pid'] or '-':<8} {row['rpc']:<22} {log}")
    lines += [
        "",
        f"under storage   {described['ufs']}",
        f"status page     {cluster.web_page} (each master has one, and names the leader)",
        f"to use it       export ALLUXIO_CONF_DIR={conf}; {program} fs ls /",
    ]
    if cluster.has_own_authority:
        lines += [
            f"to add a user   {program} auth certificate create alice",
            f"to log in       {program} auth token create    (the status page asks for this token)",
            f"authority       {cluster.overrides[CA]} (for browsers and curl --cacert)",
        ]
    lines.append(f"to stop it      {program} process stop local --dir {folder}")
    return "\n".join(lines)


@group.command(context_settings=HELP_NAMES)
@target_argument
@click.option("-s", "--soft", is_flag=True, help="Never send SIGKILL.")
@folder_option
@click.option("--timeout", type=float, default=STOP_TIMEOUT_S, show_default=True, help="Seconds until SIGKILL.")
@click.pass_obj
def stop(invocation: Invocation, target: str, soft: bool, folder: Path | None, timeout: float) -> None:
    """Stop processes with SIGTERM, then SIGKILL; it is not an error if none runs.

    On all hosts, workers are stopped first, then the standby masters, and the leading master last.

    \b
    Examples:
      alluxio process stop all
      alluxio process stop worker
      alluxio process stop local --dir ./local
    """
    interruptions.guard()
    if folder is not None and target != "local":
        raise click.UsageError("--dir belongs to `process stop local`.")
    cluster = cluster_folder.selected(invocation, target, folder, "is stopped by `alluxio down`")
    if cluster is None and target in GROUP_TARGETS:
        from pyalluxio.cli.cluster import process_hosts

        process_hosts.stop(invocation, target, soft, timeout)
        return
    stopped: list[str] = []
    if cluster is not None:
        if (identity := cluster.proxy().stop(soft=soft, timeout_s=timeout)) is not None:
            stopped.append(f"proxy (pid {identity.pid})")
        stopped += [f"{name} (pid {identity.pid})" for name, identity in cluster.stop(soft=soft, timeout_s=timeout)]
    else:
        for role in ("proxy", "worker", "master") if target == "local" else (target,):
            process = installed_process(invocation, role)
            identity = process.stop(soft=soft, timeout_s=timeout)
            if identity is not None:
                stopped.append(f"{role} (pid {identity.pid})")
    if not stopped:
        if cluster is not None:
            report(f"No process to stop: nothing of the cluster in {cluster.folder} runs.")
        else:
            report(f"No process to stop: no {'cluster' if target == 'local' else target} of this installation runs.")
        if target == "local" and cluster is None and cluster_folder.default_runs():
            report(f"The cluster of ./{DEFAULT_FOLDER} runs: `process stop local --dir ./{DEFAULT_FOLDER}` stops it.")
        return
    for name in stopped:
        report(f"Stopped {name}")
    click.echo(f"Successfully killed {len(stopped)} process(es)")


@group.command(context_settings=HELP_NAMES)
@target_or_local
@folder_option
@form_options()
@click.pass_obj
def status(invocation: Invocation, target: str, folder: Path | None, form: str) -> None:
    """Show which processes run, whether they are healthy, and which master leads.

    The default is this host. Exit code 0 when all are healthy, else 1. Problems of the cluster, such as lost files,
    follow the table and do not change the exit code.

    \b
    Examples:
      alluxio process status
      alluxio process status all
      alluxio process status --dir ./local --json
    """
    if folder is not None and target != "local":
        raise click.UsageError("--dir belongs to `process status local`.")
    cache = None if folder is not None or (found := invocation.meant()).named else found.cache
    cluster = cache.existing if cache else cluster_folder.selected(invocation, target, folder, None)
    if cache is not None and cache.share is not None and target in GROUP_TARGETS:
        raise cluster_folder.refusal(invocation, cache, "is shared: `alluxio status` shows all its hosts")
    if cluster is None and target in GROUP_TARGETS:
        from pyalluxio.cli.cluster import process_hosts

        rows = process_hosts.status(invocation, target)
    else:
        if cluster is not None:
            processes = [cluster.process_of(member) for member in cluster.members]
        else:
            roles = ("master", "worker") if target == "local" else (target,)
            processes = [installed_process(invocation, role) for role in roles]
        if (cluster is not None or target == "local") and (proxy := running_proxy(invocation, cluster)) is not None:
            processes.append(proxy)
        if cache is not None and target not in cluster_folder.WHOLE_TARGETS:
            role = "proxy" if target == "proxies" else target.removesuffix("s")
            if role != "proxy":
                cluster_folder.member_of(cache.existing, role)
            processes = [each for each in cache.processes() if each.role == role]
        rows = [process_status.row_of(process, invocation.configuration()) for process in processes]
        conf = (
            cluster.configuration_of(cluster.masters[0]) if cluster and cluster.masters else invocation.configuration()
        )
        rows = process_status.with_problems(rows, conf)
    show(form, rows, lambda: [*with_states([process_status.table_of(rows)]), *process_status.problem_lines(rows)])
    if any(row["health"] != "healthy" for row in rows):
        click.get_current_context().exit(1)


@group.command(hidden=True, context_settings=HELP_NAMES)
@click.argument("role", type=click.Choice(installation.ROLES))
@click.pass_obj
def check(invocation: Invocation, role: str) -> None:
    """Check whether a process of this host could start, before another host restarts all."""
    from pyalluxio.processes.validation import startable

    startable.require(role, invocation.configuration(role))
    invocation.warn(invocation.configuration(role))


def installed_process(invocation: Invocation, role: str) -> LocalProcess:
    return process_of(role, invocation.configuration(role), invocation.overrides)


def process_of(role: str, conf: Configuration, overrides: dict[str, str]) -> LocalProcess:
    """Return a process of this installation; a proxy belongs to the local cluster that is in force, if any."""
    cluster = meant(overrides).named if role == "proxy" else None
    if cluster is None:
        return installation.process_of(role, conf, overrides)
    return cluster.proxy(overrides, installation.address_of(role, conf))


def running_proxy(invocation: Invocation, cluster: LocalCluster | None) -> LocalProcess | None:
    """Return the proxy of a local cluster or this installation; None if it does not run, which is not a fault."""
    proxy = installed_process(invocation, "proxy") if cluster is None else cluster.proxy()
    return None if proxy.running() is None else proxy
