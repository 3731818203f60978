"""`alluxio auth certificate create`: a user's or a proxy's certificate, in a folder with a ready configuration."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from pathlib import Path

import click

from pyalluxio.cli.cluster import cluster_folder, init_secure
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.conf import Configuration, addresses, properties_file
from pyalluxio.conf.loading import SITE_FILE
from pyalluxio.errors import AlreadyExists, FailedPrecondition, InvalidArgument
from pyalluxio.processes import local_cluster
from pyalluxio.processes.setup import authority, secure_files
from pyalluxio.processes.setup.authority import AUTHORITY_DAYS, Authority
from pyalluxio.processes.setup.secure_files import CA_FILE, USER_FILE, USER_KEY_FILE, write_file
from pyalluxio.wire.auth import tls
from pyalluxio.wire.auth.callers import NODE_NAME

# No colons or commas, which separate names in ACLs and in properties.
_USER = re.compile(r"\w[\w.@+$-]*")


@click.command("create", context_settings=HELP_NAMES)
@click.argument("user")
@click.option(
    "--output", type=click.Path(file_okay=False, path_type=Path), help="The folder.  [default: ./alluxio-USER]"
)
@click.option("--days", type=click.IntRange(1, AUTHORITY_DAYS), default=365, show_default=True, help="Its life.")
@click.option("--proxy", "hosts", multiple=True, metavar="HOST", help="It is for a proxy on HOST; may be repeated.")
@click.option("--acts-for", metavar="USERS", help="Let it act for these users: names with commas, or * for all.")
@click.option(
    "--authority",
    "authority_folder",
    type=click.Path(file_okay=False, path_type=Path),
    help="The folder with ca.pem and ca.key, if it is not that of `init secure`.",
)
@click.pass_obj
def create(
    invocation: Invocation,
    user: str,
    output: Path | None,
    days: int,
    hosts: tuple[str, ...],
    acts_for: str | None,
    authority_folder: Path | None,
) -> None:
    """Create a certificate for USER, in a folder with its key and a client's configuration.

    Run it on the host that ran `init secure`. The folder can be moved to any host; ALLUXIO_CONF_DIR names it.
    Repeating the command renews the certificate, and leaves the configuration as it is.

    --acts-for adds an impersonation rule to the properties of all masters and workers. A proxy needs one for the
    users of its S3 keys.

    \b
    Examples:
      alluxio auth certificate create alice
      alluxio auth certificate create s3 --proxy s3.example.com --acts-for alice,bob
    """
    for name in [user, *([] if acts_for in (None, "*") else (acts_for or "").split(","))]:
        if not _USER.fullmatch(name):
            raise InvalidArgument(f"{name!r} is not a user name: use letters, digits and . _ @ + - $.")
    if acts_for and not re.fullmatch(r"[\w.-]+", user):
        raise InvalidArgument(f"{user!r} cannot be part of a property's name: use letters, digits and . _ -.")
    if NODE_NAME in hosts:
        raise InvalidArgument(f"{NODE_NAME} marks masters and workers: name the host of the proxy.")
    conf, meant = invocation.configuration(), invocation.meant()
    if (cache := None if meant.named else meant.cache) is not None:
        if acts_for or not (authority_folder or (cache.share and cache.existing.masters)):
            instead = "admits users by `alluxio invite client NAME`, on a master and after `alluxio up --share`"
            raise cluster_folder.refusal(invocation, cache, instead)
        conf = cache.client_configuration().with_overrides(invocation.overrides)
    source = authority_folder or secure_files.folder_of(conf) / secure_files.AUTHORITY
    signer = Authority.read(source)
    if signer is None:
        raise FailedPrecondition(
            f"There is no authority in {source}. Run this on the host that ran `alluxio init secure`, with the "
            "cluster's configuration, or name the folder with --authority."
        )
    folder = (output or Path(f"alluxio-{user}")).absolute()
    _require_free(folder, user)
    key = authority.new_key()
    names = list(dict.fromkeys([*hosts, "localhost", "127.0.0.1"])) if hosts else []
    certificate = signer.sign(authority.public_pem(key), user, days, names)
    properties = _proxy_properties(conf, user, hosts[0]) if hosts else _client_properties(conf, user)

    write_file(folder / USER_FILE, authority.certificate_pem(certificate).encode(), folder_mode=0o700)
    write_file(folder / USER_KEY_FILE, authority.key_pem(key), mode=0o600)
    write_file(folder / CA_FILE, signer.pem.encode())
    if not (folder / SITE_FILE).exists():
        write_file(folder / SITE_FILE, properties_file.write(properties.items()).encode())
    until = f"{certificate.not_valid_after_utc:%Y-%m-%d}"
    click.echo(f"Created certificate {certificate.serial_number:X} for {user}, until {until}, in {folder}.")
    if acts_for:
        _set_on_servers(invocation, {f"alluxio.master.security.impersonation.{user}.users": acts_for})
        click.echo(f"{user} may act for {acts_for} once the masters and workers have been restarted.")
    command = "process run proxy" if hosts else "fs ls /"
    click.echo(f"To use it:  ALLUXIO_CONF_DIR={shlex.quote(str(folder))} alluxio {command}")


def _require_free(folder: Path, user: str) -> None:
    """Refuse a folder with other files than those of an earlier certificate of this user."""
    try:
        if not folder.is_dir() or not any(folder.iterdir()):
            return
    except OSError as error:
        raise InvalidArgument(f"Cannot read {folder}: {error.strerror}. Name another folder with --output.") from None
    earlier = folder / USER_FILE
    if not earlier.exists() or authority.common_name(authority.read_certificates(earlier)[0]) != user:
        raise AlreadyExists(f"{folder} has other files than a certificate of {user}: name another with --output.")


def _client_properties(conf: Configuration, user: str) -> dict[str, str]:
    masters = addresses.master_rpc_addresses(conf)
    host, port = addresses.split(masters[0])
    # The official shell refuses a list of one.
    several = {addresses.RPC_ADDRESSES: ",".join(masters)}
    properties = several if len(masters) > 1 else {addresses.HOSTNAME: host, addresses.RPC_PORT: str(port)}
    for key in ("alluxio.job.master.rpc.addresses", "alluxio.job.master.rpc.port"):
        if conf.is_set_by_user(key):
            properties[key] = conf.text(key)
    return properties | {
        tls.ENABLED: "true",
        tls.CA: f"${{alluxio.conf.dir}}/{CA_FILE}",
        tls.CERTIFICATE: f"${{alluxio.conf.dir}}/{USER_FILE}",
        tls.KEY: f"${{alluxio.conf.dir}}/{USER_KEY_FILE}",
        "alluxio.network.tls.ssl.context.provider.classname": "PemSslContextProvider",
        "alluxio.security.login.username": user,
        # Otherwise Hadoop's client asks to act for the user of its operating system.
        "alluxio.security.login.impersonation.username": "_NONE_",
    }


def _proxy_properties(conf: Configuration, user: str, host: str) -> dict[str, str]:
    own = {tls.SECURE: "true", "alluxio.proxy.web.hostname": host, "alluxio.work.dir": "${alluxio.conf.dir}"}
    return _client_properties(conf, user) | own


def _set_on_servers(invocation: Invocation, properties: Mapping[str, str]) -> None:
    if (cluster := invocation.meant().named) is None:
        init_secure.set_everywhere(invocation, properties)
        return
    with local_cluster.locked(cluster.folder):
        cluster = local_cluster.open_existing(cluster.folder) or cluster
        cluster.overrides |= properties
        cluster.write()
