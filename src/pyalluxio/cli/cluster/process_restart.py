"""`alluxio process restart`: stop and start again; masters and workers also one by one, without a pause."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.cluster import cluster_folder, process_hosts
from pyalluxio.cli.cluster.process_target import GROUP_TARGETS, target_argument
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.conf.values import parse_duration_ms
from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.hosts import host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import ManyHosts
from pyalluxio.processes.local.local_process import START_TIMEOUT_S, STOP_TIMEOUT_S

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.processes.local.starting import Outcome


@click.command(context_settings=HELP_NAMES)
@target_argument
@click.option("--rolling", is_flag=True, help="masters, workers: one by one, without interrupting the service.")
@click.option(
    "--wait", default="5m", show_default=True, help="workers --rolling: time for each until it is safe to stop."
)
@click.option(
    "--timeout", type=float, default=START_TIMEOUT_S, show_default=True, help="Seconds to wait for each process."
)
@click.pass_obj
def restart(invocation: Invocation, target: str, rolling: bool, wait: str, timeout: float) -> None:
    """Stop processes and start them again, with the configuration as it is now.

    With --rolling the standby masters are restarted first, each after the previous one has caught up and votes; then
    the leadership moves, and the old leader is restarted. Workers are restarted one by one, each after its unique
    blocks are copied elsewhere and no client uses it. Both stop at the first process that does not recover.

    \b
    Examples:
      alluxio process restart masters --rolling
      alluxio process restart workers --rolling
      alluxio process restart worker
    """
    if rolling and target not in ("masters", "workers"):
        raise click.UsageError("--rolling belongs to `process restart masters` and `process restart workers`.")
    if not rolling or target != "workers":
        warn_if_given("--wait", because="it belongs to `process restart workers --rolling`")
    if target != "proxy" or invocation.meant().named is None:
        cluster_folder.require_by_hand(
            invocation,
            "is restarted by `alluxio down && alluxio up`, on one host after the other",
            "is restarted by `process stop local` and `process start local`",
        )
    if rolling and target == "masters":
        restart_masters_one_by_one(invocation, timeout)
    elif rolling:
        restart_workers_one_by_one(invocation, parse_duration_ms(wait) / 1000, timeout)
    elif target in GROUP_TARGETS:
        restart_all_at_once(invocation, target, timeout)
    else:
        restart_here(invocation, ["master", "worker"] if target == "local" else [target], timeout)


def restart_all_at_once(invocation: Invocation, target: str, timeout_s: float) -> None:
    """Stop the processes of `target` on all hosts, then start them.

    Raises:  HostsFailed: one did not stop, or start; or one could not start, and none was stopped.
    """
    process_hosts.require_startable(invocation, target)
    not_stopped: process_hosts.HostsFailed | None = None
    try:
        process_hosts.stop(invocation, target, soft=False, timeout_s=STOP_TIMEOUT_S)
    except process_hosts.HostsFailed as failed:
        # One host that cannot be reached must not leave all others stopped.
        not_stopped = failed
    process_hosts.start(invocation, target, at_once=False, timeout_s=timeout_s)
    if not_stopped is not None:
        raise not_stopped


def restart_here(invocation: Invocation, roles: list[str], timeout_s: float) -> None:
    """Restart processes of this host; one that does not run is started."""
    from pyalluxio.cli.cluster import process
    from pyalluxio.processes.validation import startable

    for role in roles:
        # An invalid property must not end a running process.
        conf = invocation.configuration(role)
        invocation.warn(conf)
        startable.require(role, conf)
    # No output before everything is started: a caller by ssh may have disconnected, and a broken pipe would end this
    # half-way.
    for role in reversed(roles):
        process.installed_process(invocation, role).stop(timeout_s=STOP_TIMEOUT_S)
    # An interruption leaves them running, since they ran before.
    started: list[Outcome] = []
    for role in roles:
        process.start_installed(role, invocation.configuration(role), invocation.overrides, started, timeout_s)


def restart_masters_one_by_one(invocation: Invocation, timeout_s: float) -> None:
    """Restart the masters of `conf/masters` without a pause.

    Raises:  HostsFailed: a host cannot be asked.  Stopped: see `RollingRestart.run`.
    """
    from pyalluxio.processes.hosts.rolling_masters import LiveQuorum, Master, RollingRestart

    conf = invocation.configuration()
    there = ManyHosts.of(conf, invocation.overrides)
    rows = running(there, conf, "master", "journal")
    masters = [Master(host, str(row["journal"])) for host, row in rows]
    with LiveQuorum(conf, [str(row["rpc"]) for _, row in rows]) as quorum:
        RollingRestart(quorum, restart_of(there, "master", timeout_s), process_hosts.report, timeout_s).run(masters)
    process_hosts.report(f"[ OK ] Restarted {len(masters)} masters, one by one")


def restart_workers_one_by_one(invocation: Invocation, wait_s: float, timeout_s: float) -> None:
    """Restart the workers of `conf/workers` without a pause; `wait_s` is the time for each until it is safe to stop.

    Raises:  HostsFailed: a host cannot be asked.  Stopped: see `RollingRestart.run`.
    """
    from pyalluxio.processes.hosts.rolling_workers import LiveWorkers, Member, RollingRestart

    conf = invocation.configuration()
    there = ManyHosts.of(conf, invocation.overrides)
    members = [Member(host, str(row["rpc"])) for host, row in running(there, conf, "worker", "rpc")]
    with LiveWorkers(conf, wait_s) as workers:
        rolling = RollingRestart(workers, restart_of(there, "worker", timeout_s), process_hosts.report, timeout_s)
        rolling.run(members)
    process_hosts.report(f"[ OK ] Restarted {len(rolling.done)} workers, one by one")


def running(there: ManyHosts, conf: Configuration, role: str, address: str) -> list[tuple[Host, dict[str, Any]]]:
    """Return the hosts on which a healthy process of this role runs, with its row of `process status`.

    address  a column in which each must have something

    Raises:  FailedPrecondition: one is not healthy, or its host cannot be asked.
    """
    hosts = host_files.read(conf, f"{role}s")
    found = []
    for host, row in zip(hosts, process_hosts.rows_of(there, hosts, role), strict=True):
        if row["health"] == "healthy" and row.get(address):
            found.append((host, row))
        elif row["pid"] is None and row["health"] == "not running":
            process_hosts.report(f"{host}: no {role} runs there; it is left alone (`process start {role}s` starts it)")
        else:
            raise FailedPrecondition(f"Nothing was restarted. The {role} of {host} is {row['health']}")
    return found


def restart_of(there: ManyHosts, role: str, timeout_s: float) -> Callable[[Host], str]:
    """Return the function that restarts the process of a host; it returns "" once that serves, else the problem."""

    def restart_there(host: Host) -> str:
        job = there.alluxio(host, "process", "restart", role, "--timeout", f"{timeout_s:g}", name=role)
        (result,) = there.run([job], timeout_s + process_hosts.SLACK_S)
        return result.problem

    return restart_there
