"""`alluxio journal backup` (2.9: `fsadmin backup`): the namespace in one file, taken while it is in use."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.ignored_options import accepted
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import FailedPrecondition, InvalidArgument, Unavailable
from pyalluxio.passwords import without_passwords

POLL_INTERVAL_S = 0.2
SERVICE = "alluxio.grpc.meta.MetaMasterClientService"


@click.command(context_settings=HELP_NAMES)
@click.argument("directory", default="")
@click.option("--path", metavar="DIRECTORY", help="The same as the argument.")
@click.option("--local", "-local", "local", is_flag=True, help="A directory of that master's host.")
@click.option("--address", metavar="HOST:PORT", help="The RPC address of one master, which need not lead (port 19998).")
@click.option(
    "--authority",
    "authority_file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="On a master of a shared cache: also save its authority in this local file, for `journal restore`.",
)
@accepted("--allow-leader", is_flag=True, hidden=True, because="the leader keeps serving during a backup")
@accepted("--bypass-delegation", is_flag=True, hidden=True, because="backups are never delegated")
@form_options()
@click.pass_obj
def backup(
    invocation: Invocation,
    directory: str,
    path: str | None,
    local: bool,
    address: str | None,
    authority_file: Path | None,
    form: str,
) -> None:
    """Write the whole namespace to one file, without blocking clients.

    DIRECTORY is a URI, or a path in the root under storage. Its default is alluxio.master.backup.directory; in a cache
    of `up`, that is `backups` in the cache's folder. The file has no keys of storages: keep those elsewhere.
    `journal verify` says which ones a restore needs.

    \b
    Examples:
      alluxio journal backup
      alluxio journal backup s3://bucket/backups
      alluxio journal backup s3://bucket/backups --authority ~/lake.authority
      alluxio journal backup --local /var/backups --address master2:19998
    """
    if directory and path not in (None, directory):
        raise click.UsageError("DIRECTORY and --path cannot be combined: give one of them.")
    if authority_file is not None:
        _save_authority(invocation, authority_file)
    status = asyncio.run(_backup(invocation, path or directory, local, address))
    show(
        form,
        {"host": status.backupHost, "uri": without_passwords(status.backupUri), "entryCount": status.entryCount},
        lambda: [
            f"Backup Host        : {status.backupHost}",
            f"Backup URI         : {without_passwords(status.backupUri)}",
            f"Backup Entry Count : {status.entryCount}",
        ],
    )
    if not (path or directory) and status.backupUri.startswith("file://"):
        click.echo(
            f"The backup is in a folder on {status.backupHost}, and is lost with it. Copy it to another host, or name "
            "a bucket, as in `alluxio journal backup s3://BUCKET/backups`.",
            err=True,
        )


def _save_authority(invocation: Invocation, file: Path) -> None:
    from pyalluxio.processes.up import recovery

    cache = invocation.meant().cache
    if cache is None or cache.share is None or not cache.existing.masters:
        raise FailedPrecondition(
            "--authority is for a master of a cache of `up --share`: run it there, or leave it out."
        )
    file = file.resolve()
    for folder in (str(cache.folder), *cache.folders):
        if file.is_relative_to(folder):  # it would be lost with the cache, or be readable through it
            raise InvalidArgument(f"{file} is in {folder}, which belongs to the cache: name a file outside it.")
    recovery.save_authority(cache, file)
    click.echo(f"Saved the authority in {file}. Keep it secret, on another host, and apart from the backups.", err=True)


async def _backup(invocation: Invocation, directory: str, local: bool, address: str | None) -> Any:
    from pyalluxio.cli.master_calls import NoMasterServes, master_client, reported
    from pyalluxio.conf.addresses import split
    from pyalluxio.wire.gen import meta_master_pb2 as pb
    from pyalluxio.wire.methods import method

    if address is not None:
        split(address)
    client = master_client(invocation, None if address is None else [address])
    options = pb.BackupPOptions(localFileSystem=local, runAsync=True, allowLeader=True)
    request = pb.BackupPRequest(targetDirectory=directory, options=options)
    shows = sys.stderr.isatty()

    async def taken() -> Any:
        status = await client.call(method(SERVICE, "Backup"), request)
        question = pb.BackupStatusPRequest(backupId=status.backupId)
        while status.backupState != pb.Completed:
            if status.backupState not in (pb.Initiating, pb.Transitioning, pb.Running):
                raise Unavailable("Another master leads now, and the backup is lost. Repeat the command.")
            if shows:
                state = pb.BackupState.Name(status.backupState)
                click.echo(f"\rBackup state: {state} | Entries: {status.entryCount:,}", err=True, nl=False)
            await asyncio.sleep(POLL_INTERVAL_S)
            status = await client.call(method(SERVICE, "GetBackupStatus"), question)
        return status

    try:
        return await reported(client, invocation.configuration(), taken())
    except NoMasterServes as error:
        raise Unavailable(f"{error} A remaining master can take the backup: --address HOST:PORT.") from None
    finally:
        if shows:
            click.echo("\r\x1b[K", err=True, nl=False)
