"""`alluxio init secure`: give every host a certificate, and turn on secure mode.

The command calls `init secure-host` twice on each other host, with a JSON message on standard input. The first call
checks the host and asks for a certificate if it needs one. The second installs it, and sets the properties.
"""

from __future__ import annotations

import dataclasses
import json
import secrets
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import click

from pyalluxio.cli.cluster import cluster_folder, process_hosts
from pyalluxio.cli.cluster.process_hosts import report
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, ConfigurationError, FailedPrecondition, InvalidArgument
from pyalluxio.processes import installation
from pyalluxio.processes.hosts import host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import ManyHosts, Result
from pyalluxio.processes.setup import node_certificate, secure_files
from pyalluxio.processes.setup.authority import AUTHORITY_DAYS, Authority
from pyalluxio.processes.setup.node_certificate import NODE_DAYS
from pyalluxio.processes.setup.secure_files import AUTHORITY, FOLDER
from pyalluxio.wire.auth import tls
from pyalluxio.wire.server import options

MESSAGE_BYTES_MAX = 1 << 20
THIS_HOST = Host("localhost", is_local=True)

Message = dict[str, Any]


@click.command("secure", context_settings=HELP_NAMES)
@click.option("--renew", is_flag=True, help="Give every host a new key and certificate, even if its own is still good.")
@click.option(
    "--days", type=click.IntRange(1, AUTHORITY_DAYS), default=NODE_DAYS, show_default=True, help="Life of certificates."
)
@click.option("--name", "aliases", multiple=True, help="A further name of the masters, such as a load balancer's.")
@click.option("--replace", is_flag=True, help="Replace certificates of another authority; its users lose access.")
@click.pass_obj
def secure(invocation: Invocation, renew: bool, days: int, aliases: tuple[str, ...], replace: bool) -> None:
    """Turn on secure mode: TLS on every port, and only verified users.

    Creates a certificate authority on this host, gives it and each host of conf/masters and conf/workers a
    certificate, and sets the properties in their alluxio-site.properties. No key leaves its host. Journals, caches and
    running processes are not touched.

    Repeat it here after adding a host, and to renew the certificates that expire within 90 days.

    \b
    Examples:
      alluxio init secure
      alluxio init secure --renew --name alluxio.example.com
    """
    cluster_folder.require_by_hand(
        invocation,
        "gets and renews its certificates with `alluxio up --share`",
        "becomes secure with `process start local --secure`",
        prepares=True,
    )
    conf = invocation.configuration()
    masters = host_files.read(conf, "masters")
    process_hosts.warn_of_unlisted(invocation, masters)
    workers = host_files.read(conf, "workers", may_be_empty=True)
    needs_restart = make_secure(invocation, masters, workers, Wishes(renew, days, aliases, replace))
    report(f"[ OK ] Secure mode is set. Keep a private backup of {secure_files.folder_of(conf) / AUTHORITY}.")
    if needs_restart:
        click.echo("Restart the whole cluster:    alluxio process stop all && alluxio process start all")
    else:
        click.echo("Start what does not run yet:  alluxio process start all")
    click.echo("Give a user a certificate:    alluxio auth certificate create USER")
    click.echo("or a token:                   alluxio auth token create --user USER")


@dataclasses.dataclass(frozen=True, slots=True)
class Wishes:
    """The options of the command."""

    renew: bool = False
    days: int = NODE_DAYS
    aliases: Sequence[str] = ()
    replace: bool = False


def make_secure(invocation: Invocation, masters: Sequence[Host], workers: Sequence[Host], wishes: Wishes) -> bool:
    """Set up these hosts and this one; return whether a running process has other properties now.

    Raises:  HostsFailed: a host cannot be set up. The first time, nothing is changed unless all can be.
    """
    folder = secure_files.folder_of(invocation.configuration())
    existing = Authority.read(folder / AUTHORITY)
    authority = existing or Authority.new()
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    # This host always gets the properties: otherwise `init copy-dir conf` would turn secure mode off everywhere.
    hosts = host_files.union(masters, workers, [THIS_HOST])
    marker = folder / f".only-here-{secrets.token_hex(8)}"
    shared = {"folder": str(folder), "authority": authority.pem}
    questions = {}
    for host in hosts:
        is_master = any(_is_same(host, other) for other in masters)
        questions[host] = shared | {
            "step": "check",
            "is_master": is_master,
            "listed": [other.name for other in (*masters, *workers, THIS_HOST) if _is_same(host, other)],
            "aliases": list(wishes.aliases) if is_master else [],
            "marker": "" if host.is_local else str(marker),
            "renew": wishes.renew,
            "replace": wishes.replace,
        }
    secure_files.write_file(marker, b"")
    try:
        checked, failed = _ask(invocation, there, questions)
    finally:
        marker.unlink()
    if failed and existing is None:
        raise process_hosts.hosts_failed(invocation, failed, there, "Secure mode was not turned on anywhere.")
    orders = {host: shared | {"step": "install", "certificate": ""} for host in checked}
    for host, answer in checked.items():
        if answer["key"]:
            orders[host]["certificate"] = node_certificate.sign(authority, answer["key"], answer["names"], wishes.days)
    if existing is None:
        authority.save(folder / AUTHORITY)
        report(f"Created an authority in {folder / AUTHORITY}")
    installed, failed_later = _ask(invocation, there, orders)
    for host in installed:
        why, names = checked[host]["why"], ", ".join(checked[host]["names"])
        report(f"{host}: new certificate for {names} ({why})" if why else f"{host}: its certificate is still good")
    if not any(answer["why"] for answer in checked.values()):
        warn_if_given("--days", because="all hosts keep their certificates without --renew")
    invocation.forget_configuration()
    if failed or failed_later:
        advice = "The other hosts are set up. Fix this, and run `alluxio init secure` again."
        raise process_hosts.hosts_failed(invocation, [*failed, *failed_later], there, advice)
    return any(answer["needs_restart"] for answer in installed.values())


def set_everywhere(invocation: Invocation, properties: Mapping[str, str]) -> None:
    """Set properties in the site files of this host and of all masters and workers. Raises HostsFailed."""
    conf = invocation.configuration()
    listed = (host_files.read(conf, group, may_be_empty=True) for group in host_files.GROUPS)
    there = ManyHosts.of(conf, invocation.overrides)
    order = {"step": "set", "properties": dict(properties)}
    _, failed = _ask(invocation, there, dict.fromkeys(host_files.union(*listed, [THIS_HOST]), order))
    if failed:
        lines = " and ".join(f"{key}={value}" for key, value in properties.items())
        raise process_hosts.hosts_failed(invocation, failed, there, f"Set {lines} there.")


def _is_same(one: Host, other: Host) -> bool:
    return (one.is_local and other.is_local) or one.name.lower() == other.name.lower()


def _ask(
    invocation: Invocation, there: ManyHosts, messages: Mapping[Host, Message]
) -> tuple[dict[Host, Message], list[Result]]:
    """Send each host its message; return the answers, and the results of the hosts that failed."""
    jobs, answers, failed = [], {}, []
    for host, message in messages.items():
        job = there.alluxio(host, "init", "secure-host", name=message["step"])
        assert isinstance(job.stdin, bytes), "it holds only properties"
        if not host.is_local:
            jobs.append(dataclasses.replace(job, stdin=job.stdin + json.dumps(message).encode()))
            continue
        try:
            answers[host] = _STEPS[message["step"]](invocation, message)
        except AlluxioError as error:
            failed.append(Result(job, error.exit_code, problem=str(error)))
    for result in there.run(jobs, process_hosts.SLACK_S):
        try:
            if not result.problem:
                # The shell of a host may print a greeting first.
                answers[result.job.host] = json.loads(result.output.strip().rpartition("\n")[2])
        except ValueError:
            failed.append(dataclasses.replace(result, problem="its answer cannot be read: install this version there."))
        else:
            failed += process_hosts.failures([result])
    return answers, failed


@click.command("secure-host", hidden=True, context_settings=HELP_NAMES)
@click.pass_obj
def secure_host(invocation: Invocation) -> None:
    """Do one step of `init secure` on this host."""
    try:
        message = json.loads(sys.stdin.buffer.read(MESSAGE_BYTES_MAX))
        step = _STEPS[message["step"]]
    except (ValueError, KeyError, TypeError):
        raise InvalidArgument("This is a step of `alluxio init secure`: run that instead.") from None
    click.echo(json.dumps(step(invocation, message)))


def _check(invocation: Invocation, message: Message) -> Message:
    folder, authority_pem = Path(message["folder"]), message["authority"]
    if message["marker"] and Path(message["marker"]).exists():
        raise FailedPrecondition(
            f"{folder} is shared with the host of the authority, but each host needs keys of its own: add "
            f"-D{FOLDER}=FOLDER with a folder on local disks."
        )
    master, worker = invocation.configuration("master"), invocation.configuration("worker")
    for conf in (master, worker):
        _require_possible(conf, folder)
        ca = conf.text_or_none(tls.CA) if conf.boolean(tls.ENABLED) else None
        # A new host may have the properties from `init copy-dir`, but not the file.
        if ca and Path(ca).exists() and not message["replace"] and not node_certificate.trusts(Path(ca), authority_pem):
            raise FailedPrecondition(
                f"It uses another authority, {ca}. Run the command on the host that has its key, or add --replace to "
                "give all hosts certificates of a new one."
            )
    names = node_certificate.own_names(message["listed"], master if message["is_master"] else None, worker)
    # An earlier --name is not forgotten at the next renewal.
    kept = [] if message["renew"] else node_certificate.current_names(folder)
    names = list(dict.fromkeys([*names, *map(str.lower, message["aliases"]), *kept]))
    why = node_certificate.why_needed(folder, authority_pem, names) or ("--renew" if message["renew"] else "")
    return {"names": names, "why": why, "key": node_certificate.request(folder) if why else ""}


def _require_possible(conf: Configuration, folder: Path) -> None:
    """Raise ConfigurationError if a property rules out secure mode, or would override the site file."""
    properties = secure_files.node_properties(folder)
    options.authenticator(conf.with_overrides(properties), options.group_mapping(conf))
    for key, setting in conf.settings().items():
        if key in properties and not setting.file and conf.text(key) != properties[key]:
            raise ConfigurationError(f"{setting.where} sets {key}, and overrides the site file: remove it there.")


def _install(invocation: Invocation, message: Message) -> Message:
    folder, conf = Path(message["folder"]), invocation.configuration("master")
    has_other_authority = not node_certificate.trusts(folder / secure_files.CA_FILE, message["authority"])
    node_certificate.trust(folder, message["authority"])
    if message["certificate"]:
        node_certificate.install(folder, message["certificate"])
    has_changed = secure_files.set_properties(conf, secure_files.node_properties(folder))
    return {"needs_restart": (has_changed or has_other_authority) and _runs_here(invocation)}


def _set(invocation: Invocation, message: Message) -> Message:
    secure_files.set_properties(invocation.configuration("master"), message["properties"])
    return {}


_STEPS = {"check": _check, "install": _install, "set": _set}


def _runs_here(invocation: Invocation) -> bool:
    try:
        return any(
            installation.process_of(role, invocation.configuration(role), {}).running() for role in ("master", "worker")
        )
    except ConfigurationError:  # without a work folder nothing was ever started
        return False
